//! How long an answer may take on a measured link.

use crate::coordinator::{CoordinatorState, View};
use stateright::actor::Id;
use std::time::Duration;

/// The round trip from which a link, rather than a disk or a processor, sets the pace.
pub const LONG: Duration = Duration::from_millis(5);

/// The time for the steps and syncs before an answer.
const WORK: Duration = Duration::from_millis(40);

/// The bytes that a link carries in a round trip before its window has grown.
const FIRST_WINDOW: u32 = 32_768;

/// The time for a byte on a narrow link: 8 Mbit/s.
const BYTE: Duration = Duration::from_micros(1);

/// The part of a ballot's time that the coordinators' own timeout covers.
const BALLOT: Duration = Duration::from_millis(100);

/// What a node has measured of the link to another.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Link {
    /// The round trip of a short message.
    pub round_trip: Duration,
    /// How long messages wait before they are sent.
    pub queue_delay: Duration,
    /// Whether the transport repairs all loss, so that a late retry rarely costs anything.
    pub is_reliable: bool,
}

/// What a node knows about the others.
pub trait Network {
    /// Returns the link to an actor's node, unless that is this node or nothing is measured yet.
    fn link(&self, actor: Id) -> Option<Link>;

    /// Returns whether two actors run on the same node.
    fn share_node(&self, own: Id, actor: Id) -> bool;

    /// Returns the longest round trip to any node. Unlike [`Self::link`], this is cheap.
    fn farthest(&self) -> Duration;

    /// Returns whether a [`ChainShaping`](super::ChainShaping) may read pages ahead. A node tells
    /// its replica the feature level instead.
    fn reads_ahead(&self) -> bool {
        false
    }

    /// Returns the longest round trip to these actors.
    fn round_trip(&self, actors: impl IntoIterator<Item = Id>) -> Duration {
        let links = actors.into_iter().filter_map(|actor| self.link(actor));
        links.map(|link| link.round_trip).max().unwrap_or_default()
    }

    /// Returns the link to the farthest of the nearest majority of these actors. One that is not
    /// measured may be dead, and counts as the farthest.
    fn to_majority(&self, own: Id, actors: impl IntoIterator<Item = Id>) -> Link {
        let link = |it| self.link(it).or_else(|| self.share_node(own, it).then(Link::default));
        let all = Vec::from_iter(actors.into_iter().map(link));
        let mut links = Vec::from_iter(all.iter().flatten().copied());
        links.sort_by_key(|link| link.answer_time(2));
        links.get(all.len() / 2).or(links.last()).copied().unwrap_or_default()
    }
}

impl Link {
    /// Returns how long to wait for an answer that takes `hops` messages, one after the other. Each
    /// is allowed twice its usual time.
    pub(super) fn answer_time(self, hops: usize) -> Duration {
        WORK + self.round_trip * hops as u32 + self.queue_delay
    }

    /// Returns how much longer to wait if so many bytes have to cross the link.
    pub(super) fn transfer_time(self, bytes: usize) -> Duration {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let byte = if self.is_reliable { BYTE } else { BYTE / 8 };
        byte * bytes + self.round_trip * (bytes / FIRST_WINDOW)
    }
}

/// Returns until when a coordinator waits for a ballot that is under way, if its timer was `due`.
pub(crate) fn ballot_end<V: View, R, S>(
    id: Id,
    state: &CoordinatorState<V, R, S>,
    network: &impl Network,
    due: Duration,
) -> Option<Duration> {
    let link = network.to_majority(id, state.decided.coordinators().iter().copied());
    let has_begun = state.proposal.is_some() || state.accepted.is_some();
    has_begun.then(|| due + (link.round_trip * 3).saturating_sub(BALLOT))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    pub fn link(round_trip: u64) -> Link {
        Link { round_trip: ms(round_trip), queue_delay: ms(0), is_reliable: true }
    }

    /// The round trips to the first actors, in milliseconds. Pages are read ahead if there is any.
    impl<const N: usize> Network for [u64; N] {
        fn link(&self, actor: Id) -> Option<Link> {
            self.get(usize::from(actor)).copied().filter(|it| *it > 0).map(link)
        }

        fn share_node(&self, _: Id, actor: Id) -> bool {
            self.get(usize::from(actor)) == Some(&0)
        }

        fn farthest(&self) -> Duration {
            self.round_trip((0..N).map(Id::from))
        }

        fn reads_ahead(&self) -> bool {
            N > 0
        }
    }

    #[test]
    fn a_wait_grows_with_hops_queues_and_bytes() {
        assert_eq!(Link { queue_delay: ms(7), ..link(30) }.answer_time(3), ms(137));
        assert_eq!(link(30).transfer_time(80_000), ms(140));
        assert_eq!(Link { is_reliable: false, ..link(30) }.transfer_time(80_000), ms(70));
    }

    #[test]
    fn a_majority_does_not_wait_for_the_farthest() {
        let majority =
            |count| [90, 0, 30, 50].to_majority(1.into(), (0..count).map(Id::from)).round_trip;
        assert_eq!([0, 2, 3, 4, 5, 6, 8].map(majority), [0, 90, 30, 50, 50, 90, 90].map(ms));
    }
}
