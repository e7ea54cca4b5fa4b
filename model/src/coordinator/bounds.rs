//! Validation of a coordinator's incoming messages.

use super::{Msg, MsgOf, View};
use crate::coordinator::msg::{Accept, Install, Prepare, Promise};
use stateright::actor::Id;

/// Returns whether to accept a message. Consensus messages must come from a coordinator, and their
/// epochs must be small enough not to overflow.
pub(super) fn is_believable<V: View>(decided: &V, src: Id, msg: &MsgOf<V>) -> bool {
    let is_one_of_them = || decided.coordinators().contains(&src);
    let is_epoch = |view: &V| view.epoch() < u64::MAX / 2;
    match msg {
        Msg::Heartbeat(_) | Msg::Lease(_) | Msg::Ask(_) | Msg::Report(_) => true,
        Msg::Install(Install { view })
        | Msg::Prepare(Prepare { decided: view, .. })
        | Msg::Accept(Accept { view, .. }) => is_one_of_them() && is_epoch(view),
        Msg::Promise(Promise { accepted, .. }) => {
            is_one_of_them() && accepted.as_ref().is_none_or(|(_, view)| is_epoch(view))
        }
        Msg::Accepted(_) | Msg::Unheard(_) => is_one_of_them(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::View;
    use crate::coordinator::msg::{Accepted, Ask, Ballot};

    /// Returns each kind of message that carries a view.
    fn words(view: View) -> Vec<MsgOf<View>> {
        let ballot = Ballot { round: 1, proposer: Id::from(9) };
        vec![
            Msg::Install(Install { view: view.clone() }),
            Msg::Prepare(Prepare { decided: view.clone(), ballot }),
            Msg::Accept(Accept { ballot, view: view.clone() }),
            Msg::Promise(Promise { epoch: 2, ballot, accepted: Some((ballot, view)) }),
        ]
    }

    #[test]
    fn views_are_accepted_only_from_coordinators_and_within_bounds() {
        let (coordinator, replica) = (Id::from(9), Id::from(0));
        let decided = View::new(1, vec![replica]).decided_by(vec![coordinator]);
        let next = |epoch| words(View { epoch, ..decided.clone() });
        let is_believed = |src, msg: &MsgOf<View>| is_believable(&decided, src, msg);
        assert!(next(2).iter().all(|msg| is_believed(coordinator, msg)));
        assert!(!next(2).iter().any(|msg| is_believed(replica, msg)));
        assert!(!next(u64::MAX / 2).iter().any(|msg| is_believed(coordinator, msg)));
        let accepted = Msg::Accepted(Accepted {
            epoch: 2,
            ballot: Ballot { round: 1, proposer: coordinator },
        });
        assert!(is_believed(coordinator, &accepted) && !is_believed(replica, &accepted));
        assert!(is_believed(replica, &Msg::Ask(Ask { epoch: 2 })));
    }
}
