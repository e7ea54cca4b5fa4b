//! The chain's liveness properties and fairness assumptions: see
//! [`liveness`](crate::checker::liveness).
//!
//! | property | pending while |
//! |---|---|
//! | every operation ends | a client has an unfinished operation |
//! | every learner becomes a member | a running replica is outside the chain |
//! | every suspicion is refuted or decided | a coordinator suspects a member of the view that it follows |
//! | every view is known | a running member or gateway has an outdated view |
//! | every older copy is found out | a member that started with an older disk still runs |
//!
//! Besides crashes, these models bound:
//!
//! - *false suspicions*, by the number of views. Suspicions of crashed members are not bounded;
//! - *members' heartbeats*, which are numbered. If view announcements always arrive, one heartbeat
//!   per replica start is enough. If they [may be lost](PermanentFaults::announcements), a member
//!   sends a few heartbeats, which may be lost along with their replies, and then a final heartbeat
//!   once no further false suspicion is possible. The final heartbeat represents all later
//!   heartbeats, and is delivered infinitely often;
//! - *ballots*: a coordinator starts no ballot while its own proposal is pending, since it would
//!   propose the same view. (These models have one coordinator. The coordinators' own models cover
//!   consensus among several.)

pub use crate::compat::chain_setup::liveness_models as models;

use super::access::{
    Action, AnyActor, ChainModel, FIRST_EPOCH, ProofActor, SystemAccess, World, have_finished,
    newest,
};
use super::config::{
    Client, Config, CrashTargets, Fault, Features, PermanentFaults, Retention, Stored,
};
use super::reductions::{awaits_end, measured};
use crate::checker::entry::{Entry, Steps};
use crate::checker::liveness::{Deed, DeedOf, Fair};
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::{CheckedState, System, opened};
use crate::claim::Claim;
use crate::history::{History, Recorder};
use chainring_model::Without;
use chainring_model::chain::{ActorState, Message, Report, Timer, View};
use chainring_model::coordinator;
use chainring_model::kv::Op;
use stateright::actor::{ActorModelAction, Envelope, Id};

type State<A> = CheckedState<A, History>;

impl Config {
    /// Builds the liveness model, with its fairness assumptions and properties.
    pub(crate) fn node_fair(&self, mechanisms: Without) -> (ChainModel, Fair<ProofActor, History>) {
        self.build_fair(mechanisms)
    }

    /// Builds the liveness model of a node's actor, or of the released one.
    pub(crate) fn build_fair<A: AnyActor>(
        &self,
        mechanisms: Without,
    ) -> (Checked<A, History>, Fair<A, History>)
    where
        History: Recorder<A::Msg>,
        System<A, History>: SystemAccess,
        Checked<A, History>: World<State = State<A>>,
    {
        let mut model = self.build::<A>(mechanisms, Pruning::Senders);
        if self.coordinators > 0 {
            let this = self.clone();
            model = model.scope(move |system, action| {
                this.is_fair_step(system, &system.crashed, &A::action(action))
            });
            model = model.measured(measured);
        }
        if self.absent.announcements {
            // Unlike in other models, heartbeats may be lost. Lease grants still arrive
            // immediately.
            model = model.local(|envelope| {
                let msg = A::message(envelope);
                let is_a_grant = matches!(msg, Message::Views(coordinator::Msg::Lease(_)));
                is_a_grant
                    || matches!(msg, Message::Opened(_) | Message::Invoke(_) | Message::Return(_))
            });
        }
        let this = self.clone();
        let mut fair = Fair::new(move |state: &State<A>, deed: &DeedOf<A>| {
            this.is_due::<A>(&state.system.crashed, deed)
        });
        fair = fair.instant(|msg| {
            // An `Ask` means the same between any two actors.
            let sent = Envelope { src: Id::from(0), dst: Id::from(1), msg };
            matches!(A::message(sent), Message::Views(coordinator::Msg::Ask(_)))
        });
        if self.faulty_disk.is_some() {
            let this = self.clone();
            let is_open = move |state: &State<A>| this.is_undetected(&state.system);
            return (model, fair.claim(Claim::OlderCopiesFound, is_open));
        }
        let actors = World::actors(&model).into_owned();
        let is_waiting = move |state: &State<A>| !have_finished(&actors, &state.system);
        if !self.clients.is_empty() {
            fair = fair.claim(Claim::OperationsEnd, is_waiting);
        }
        if self.coordinators > 0 && (self.views > 0 || self.may_members_crash()) {
            fair =
                fair.claim(Claim::SuspicionsEnd, |state: &State<A>| is_suspecting(&state.system));
        }
        if self.coordinators > 0 {
            fair = fair.claim(Claim::ViewsKnown, |state: &State<A>| has_stale_view(&state.system));
        }
        if self.joiners > 0 || self.views > 0 && !self.absent.crashed {
            let this = self.clone();
            fair = fair.claim(Claim::LearnersJoin, move |state: &State<A>| {
                this.has_replica_outside_chain(&state.system, &state.system.crashed)
            });
        }
        (model, fair)
    }

    /// Returns whether an action is within the bounds that the [module](self) lists.
    fn is_fair_step(&self, system: &impl SystemAccess, crashed: &[bool], action: &Action) -> bool {
        let state = |id: Id| system.state(id);
        match action {
            ActorModelAction::Deliver { src, dst, msg } => match (state(*dst), &**msg) {
                (
                    ActorState::Coordinator(state, _),
                    Message::Views(coordinator::Msg::Report(Report::Silent { .. })),
                ) => {
                    self.allows_false_suspicion(&state.decided)
                        || state.decided.learner() == Some(*src)
                }
                _ => true,
            },
            ActorModelAction::Timeout(id, timer) => match (timer, state(*id)) {
                (Timer::Heartbeat, ActorState::Replica(state)) => {
                    let is_numbered =
                        state.view.chain.contains(id) || state.view.learner() == Some(*id);
                    let is_settled =
                        || newest(system).is_some_and(|view| !self.allows_false_suspicion(&view));
                    // Hold back the last allowed heartbeat until no false suspicion can follow it.
                    let (n, last) = (state.lease.n, self.heartbeats);
                    !is_numbered || n < last || n == last && is_settled()
                }
                (Timer::Follow, _) => self.absent.announcements,
                (Timer::Lapse(_), _) => {
                    self.view().coordinators.iter().any(|other| awaits_end(system, *other, *id))
                }
                (Timer::Views(timer), ActorState::Coordinator(state, _)) => match timer {
                    coordinator::Timer::Suspect(member) => {
                        let remains = |id: &Id| id != member && !state.suspects.contains(id);
                        let is_down = crashed[usize::from(*member)];
                        self.is_suspect(usize::from(*member))
                            && state.proposal.is_none()
                            && state.decided.chain.iter().any(remains)
                            && (is_down
                                || !self.absent.crashed
                                    && self.allows_false_suspicion(&state.decided))
                    }
                    coordinator::Timer::Expire(member) => awaits_end(system, *id, *member),
                    coordinator::Timer::GiveUp => false, // only rings set this timer
                    coordinator::Timer::Drive => state.proposal.is_none(),
                },
                _ => true,
            },
            // The member that `min-copies` makes irremovable may crash only in the first view, and
            // never recovers.
            ActorModelAction::Crash(_) if self.features >= Features::LikeANode => {
                newest(system).is_some_and(|view| view.epoch == FIRST_EPOCH)
            }
            ActorModelAction::Recover(_) if self.features >= Features::LikeANode => false,
            _ => true,
        }
    }

    fn may_members_crash(&self) -> bool {
        let are_mortal = match self.mortal {
            CrashTargets::All
            | CrashTargets::Members
            | CrashTargets::Replicas
            | CrashTargets::Replica(_) => true,
            CrashTargets::Coordinators
            | CrashTargets::Coordinator(_)
            | CrashTargets::Gateways
            | CrashTargets::Whole => false,
        };
        self.crashes > 0 && are_mortal
    }

    /// Returns whether the bounds allow a false suspicion in this view.
    fn allows_false_suspicion(&self, view: &View) -> bool {
        view.epoch < FIRST_EPOCH + self.views
    }

    /// Returns whether weak fairness applies to an event.
    fn is_due<A: AnyActor>(&self, crashed: &[bool], deed: &DeedOf<A>) -> bool {
        use coordinator::{Msg::Heartbeat, Msg::Install, Timer::Suspect};
        match deed {
            Deed::Syncs(_) => true,
            Deed::Fires(_, Timer::Deadline(_)) | Deed::Crashes(..) => false,
            Deed::Fires(_, Timer::Views(Suspect(member))) => crashed[usize::from(*member)],
            Deed::Fires(..) => true,
            Deed::Recovers(id) => !self.absent.crashed || usize::from(*id) >= self.all_replicas(),
            // Messages always arrive here: the first probe for a rolled-back disk, and its reply,
            // stand in for the retries that would precede later heartbeats.
            Deed::Arrives(_) if self.faulty_disk.is_some() => true,
            // The last allowed heartbeat represents all later heartbeats, so it is delivered
            // infinitely often.
            Deed::Arrives(envelope) => {
                let msg = A::message(opened(envelope));
                if let Message::Views(Heartbeat(heartbeat)) = msg {
                    return heartbeat.n > self.heartbeats;
                }
                matches!(msg, Message::Views(Install(_))) && !self.absent.announcements
            }
        }
    }

    /// Returns whether a running replica is outside the newest chain.
    fn has_replica_outside_chain(&self, system: &impl SystemAccess, crashed: &[bool]) -> bool {
        let Some(newest) = newest(system) else { return false };
        let mut replicas = (0..self.all_replicas()).map(Id::from);
        replicas.any(|id| !newest.chain.contains(&id) && !crashed[usize::from(id)])
    }
}

/// Returns whether a coordinator suspects a member of the view that it follows.
fn is_suspecting(system: &impl SystemAccess) -> bool {
    system.states().any(|state| match state {
        ActorState::Coordinator(state, _) => {
            state.suspects.iter().any(|id| state.decided.chain.contains(id))
        }
        _ => false,
    })
}

/// Returns whether a running gateway, member or learner has not installed the newest view.
fn has_stale_view(system: &impl SystemAccess) -> bool {
    let Some(newest) = newest(system) else { return false };
    let concerns = |id: Id| newest.chain.contains(&id) || newest.learner() == Some(id);
    system.states().enumerate().any(|(id, state)| match state {
        ActorState::Replica(state) => concerns(Id::from(id)) && state.view.epoch < newest.epoch,
        ActorState::Gateway(state) => state.view.epoch < newest.epoch,
        _ => false,
    })
}

fn entry(name: &'static str, about: &'static str, config: Config) -> Entry<Config> {
    Entry { steps: Steps::Fair, ..Entry::new(name, about, config.in_batches()) }
}

fn put(value: &str) -> Op {
    Op::Put(value.into())
}

/// Returns the chain's liveness models.
pub(crate) fn built_in() -> Vec<Entry<Config>> {
    [of_sound_chains(), of_outages()].concat()
}

/// Returns the models in which a member is down but needed for `min-copies`, or a disk was rolled
/// back.
fn of_outages() -> Vec<Entry<Config>> {
    let absent = PermanentFaults { announcements: false, crashed: true };
    let two = Config { absent, ..Config::new(2, [Client::new([Op::Increment(1)])]) };
    let two = two.like_a_node().teaching(8).views(1, 0);
    let older = |place| Config::new(3, []).like_a_node().faulty(place, Fault::WentBack);
    vec![
        entry(
            "ends-copies-head",
            "both copies are required: the head dies, and the tail has an unsettled entry",
            two.clone().stored(Stored::Lost).suspects([0]).crashes(1, CrashTargets::Replica(0)),
        ),
        entry(
            "ends-copies-tail",
            "the tail dies, and the head transfers the state to the learner instead",
            Config { complaints: true, clients: Vec::new(), ..two }
                .stored(Stored::Value)
                .suspects([1])
                .crashes(1, CrashTargets::Replica(1)),
        ),
        entry("ends-older-head", "the head of an idle chain starts with an older disk", older(0)),
        entry("ends-older-tail", "the tail of an idle chain starts with an older disk", older(2)),
    ]
}

fn of_sound_chains() -> Vec<Entry<Config>> {
    let one = || Client::new([Op::Increment(1)]);
    let announcements = PermanentFaults { announcements: true, crashed: false };
    let crashed = PermanentFaults { announcements: false, crashed: true };
    vec![
        entry(
            "ends-chain",
            "any message may be lost, and any actor may crash and come back: every operation ends",
            Config::new(2, [Client::new([Op::Increment(1), Op::Get]), Client::new([put("a")])])
                .crashes(1, CrashTargets::All),
        ),
        entry(
            "ends-chain-three",
            "message loss and a crash in a chain with a middle replica",
            Config::new(3, [Client::new([Op::Increment(1), Op::Get]).near(1)])
                .crashes(1, CrashTargets::All),
        ),
        entry(
            "ends-chain-full",
            "windows of one entry: a write that does not fit is retried until it does",
            Config { window: Some(1), ..Config::new(2, [one(), one()]) },
        ),
        entry(
            "ends-chain-full-crash",
            "windows of one entry, which a crash refills with a committed entry",
            Config { window: Some(1), ..Config::new(2, [one(), one()]) }
                .crashes(1, CrashTargets::Replicas),
        ),
        entry(
            "ends-chain-lanes",
            "two request slots of one gateway: each retries its own operation",
            Config::new(1, [one().beside(one())]),
        ),
        entry(
            "ends-chain-views",
            "a member is suspected wrongly, is removed, and becomes a member again",
            Config::new(2, [one()]).views(1, 1).retaining(8),
        ),
        entry(
            "ends-chain-gone",
            "a member crashes and need not come back: it is suspected, and removed",
            Config { absent: crashed, ..Config::new(3, [one()]) }
                .views(1, 1)
                .crashes(1, CrashTargets::Replicas),
        ),
        entry(
            "ends-chain-alone",
            "one of two members dies, and the survivor commits its log",
            Config { absent: crashed, ..Config::new(2, [one()]) }
                .views(1, 1)
                .crashes(1, CrashTargets::Replicas),
        ),
        entry(
            "ends-chain-told",
            "view announcements are lost: heartbeats and gateways' queries recover them",
            Config { absent: announcements, ..Config::new(2, [one()]) }
                .views(1, 1)
                .suspects([1])
                .retaining(8),
        ),
        entry(
            "ends-chain-back",
            "view announcements are lost, and a restarted gateway must query the view",
            Config { absent: announcements, ..Config::new(2, [one()]) }
                .views(1, 1)
                .suspects([1])
                .retaining(8)
                .crashes(1, CrashTargets::Gateways),
        ),
        entry(
            "ends-grow",
            "a learner fetches rows and changes, and it, the tail or the coordinator crashes",
            Config::new(1, [one()])
                .stored(Stored::Value)
                .teaching(1)
                .views(1, 0)
                .crashes(1, CrashTargets::Members),
        ),
        entry(
            "ends-grow-join",
            "a new replica asks to join, copies the data, and becomes a member",
            Config::new(1, [one()]).joining(1).views(1, 0).crashes(1, CrashTargets::Coordinators),
        ),
        entry(
            "ends-return",
            "a removed member resumes from its old data, and rejoins",
            Config::new(1, [one()])
                .stored(Stored::Away(Retention::All))
                .teaching(2)
                .retaining(8)
                .views(1, 0)
                .crashes(1, CrashTargets::Members),
        ),
    ]
}
