//! The actor that each node runs to take part in the metadata.

use super::{Metadata, Observed, Requests};
use crate::coordinator::msg::{Ask, Install};
use crate::coordinator::{self, Coordinator, Key, Msg, MsgOf, Row, StateOf, Timeouts};
use crate::nested::lift;
use crate::store::Store;
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::convert::identity;
use std::time::Duration;

/// The interval between two rounds while a node waits for a version or a view, and otherwise.
const RETRY: Duration = Duration::from_millis(200);
const INTERVAL: Duration = Duration::from_secs(1);

/// A node's part in the metadata. The node builds it anew from what it observes, before each round.
#[derive(Clone, Debug)]
pub struct MetadataActor<S> {
    observed: Observed,
    peers: Vec<Id>,
    voter: Coordinator<Metadata, S>,
}

/// The state of a [`MetadataActor`].
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct State<S> {
    /// The node's coordinator of the metadata, which is a standby unless the node is a voter.
    pub voter: StateOf<Metadata, S>,
    /// The nodes that have no newer version, while this node's lacks voters.
    pub lacking: BTreeSet<Id>,
}

/// The timers of a [`MetadataActor`].
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum Timer {
    /// Fires periodically, to ask for a newer version and to repeat the node's requests. A node may
    /// fire it early.
    Round,
    /// A timer of the consensus.
    Voter(coordinator::Timer),
}

impl<S: Store<Key, Row<Metadata>>> MetadataActor<S> {
    /// Creates the actor. In a round it also asks `peers` for a newer version. A node chooses all
    /// others in turn, so that it catches up even if all voters that it knows are gone.
    pub fn new(observed: Observed, peers: Vec<Id>) -> Self {
        let followers = observed.nodes.keys().copied().collect();
        let voter = Coordinator::new(followers, Timeouts::default()).reconfigurable();
        MetadataActor { observed, peers, voter }
    }

    /// Returns what the actor was built from.
    pub fn observed(&self) -> &Observed {
        &self.observed
    }

    /// Fills the store of a node that has no version yet.
    pub fn init(store: &mut S) {
        Coordinator::init(store, Metadata::default());
    }

    fn round(&self, id: Id, state: &mut State<S>, out: &mut Out<Self>) {
        self.found(id, state, out);
        let metadata = &state.voter.decided;
        let version = metadata.version;
        let voters = &metadata.voters.nodes;
        let coordinators = &self.observed.coordinators.nodes;
        let mut asked = BTreeSet::from_iter(voters.iter().chain(coordinators).chain(&self.peers));
        asked.remove(&id);
        out.broadcast(asked, &Msg::Ask(Ask { epoch: version }));

        let all = metadata.next_requests(id, &self.observed);
        let is_idle = all.is_empty() && metadata.operations.running.is_empty();
        let pause = if is_idle { INTERVAL } else { RETRY };
        if !all.is_empty() {
            out.broadcast(voters, &Msg::Report(Requests { version, all }));
        }
        out.set_timer(Timer::Round, pause..pause);
    }

    /// Founds the metadata if it lacks voters, and most coordinators have no newer version. A new
    /// node would otherwise replace what the others have.
    fn found(&self, id: Id, state: &mut State<S>, out: &mut Out<Self>) {
        let coordinators = &self.observed.coordinators;
        if state.voter.decided.lacks_voters(&self.observed)
            && coordinators.is_majority(|node| *node == id || state.lacking.contains(node))
        {
            let install = Msg::Install(Install { view: Metadata::founded(coordinators.clone()) });
            out.broadcast(self.observed.nodes.keys().filter(|node| **node != id), &install);
            self.receive(id, state, id, install, out);
        }
    }

    fn receive(
        &self,
        id: Id,
        state: &mut State<S>,
        src: Id,
        msg: MsgOf<Metadata>,
        out: &mut Out<Self>,
    ) {
        self.as_voter(state, out, |voter, nested| self.voter.receive(id, voter, src, msg, nested));
    }

    /// Runs a handler of the consensus. A new version brings the next round forward.
    fn as_voter(
        &self,
        state: &mut State<S>,
        out: &mut Out<Self>,
        handle: impl FnOnce(&mut Cow<'_, StateOf<Metadata, S>>, &mut Out<Coordinator<Metadata, S>>),
    ) {
        let version = state.voter.decided.version;
        let mut voter = Cow::Borrowed(&state.voter);
        let mut nested = Out::new();
        handle(&mut voter, &mut nested);
        if let Cow::Owned(voter) = voter {
            state.voter = voter;
        }
        lift(nested, out, identity, Timer::Voter, identity);
        if state.voter.decided.version > version {
            state.lacking.clear();
            out.set_timer(Timer::Round, Duration::ZERO..Duration::ZERO);
        }
    }
}

impl<S: Store<Key, Row<Metadata>>> Actor for MetadataActor<S> {
    type Msg = MsgOf<Metadata>;
    type Timer = Timer;
    /// The state is `None` without a store, because a voter that has lost its votes must not run.
    type State = Option<State<S>>;
    type Storage = S;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<S>, out: &mut Out<Self>) -> Self::State {
        let mut nested = Out::new();
        let voter = self.voter.start(id, storage.clone(), &mut nested)?;
        lift(nested, out, identity, Timer::Voter, identity);
        out.set_timer(Timer::Round, Duration::ZERO..Duration::ZERO);
        Some(State { voter, lacking: BTreeSet::new() })
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, Self::State>,
        src: Id,
        msg: Self::Msg,
        out: &mut Out<Self>,
    ) {
        let Some(state) = state.to_mut() else { return };
        if let Msg::Ask(Ask { epoch }) = msg
            && epoch <= state.voter.decided.version
            && state.voter.decided.lacks_voters(&self.observed)
        {
            state.lacking.insert(src);
        }
        self.receive(id, state, src, msg, out);
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, Self::State>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        let Some(state) = state.to_mut() else { return };
        match timer {
            Timer::Round => self.round(id, state, out),
            Timer::Voter(timer) => {
                self.as_voter(state, out, |it, nested| self.voter.timeout(id, it, timer, nested));
            }
        }
    }

    fn name(&self) -> String {
        "metadata".to_string()
    }
}
