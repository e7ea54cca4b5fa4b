//! The configuration of a model of the failure detector.

use super::invariants::of_members;
use super::reached::Reached;
use super::world::{MembershipModel, ProofStore, TableHistory, witness};
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::schedule::OUTSIDE;
use chainring_commands::internal::cold;
use chainring_model::Without;
use chainring_model::membership::{Member, Msg, Timeouts, Timer};
use stateright::actor::{ActorModelAction, Envelope, Id};
use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

/// The configuration of a model of the failure detector.
#[derive(Clone, Debug)]
pub struct Setup {
    /// For each member, the maximum number of probe periods that it runs after each start or
    /// restart.
    pub periods: Vec<u64>,
    /// The members that may initiate a full sync of membership tables, any number of times.
    pub comparing: Vec<usize>,
    /// Maximum number of times that a probe is retried with the help of other members.
    pub tries: u32,
    /// Maximum number of crashes in a run. A crashed member can recover.
    pub crashes: u8,
    /// The members that may crash.
    pub mortal: Vec<usize>,
    /// The member that receives no messages, if any.
    pub cut_off: Option<usize>,
    /// The member that may leave, if any.
    pub leaver: Option<usize>,
    /// Whether the last member is new: no other member knows it, and it knows only the first
    /// member.
    pub newcomer: bool,
    /// Whether the network may drop messages permanently.
    pub lossy: bool,
    /// The reachability goals, each of which some run must reach.
    pub reached: Vec<Reached>,
}

impl Setup {
    /// Creates a fault-free configuration with one member per element of `periods`. The element is
    /// that member's maximum number of probe periods.
    pub fn new(periods: impl IntoIterator<Item = u64>) -> Self {
        Setup {
            periods: periods.into_iter().collect(),
            comparing: Vec::new(),
            tries: 0,
            crashes: 0,
            mortal: Vec::new(),
            cut_off: None,
            leaver: None,
            newcomer: false,
            lossy: false,
            reached: Vec::new(),
        }
    }

    /// Sets the members that may initiate a full sync of membership tables.
    pub fn comparing(mut self, members: impl IntoIterator<Item = usize>) -> Self {
        self.comparing = members.into_iter().collect();
        self
    }

    /// Sets the maximum number of crashes and the members that may crash.
    pub fn crashes(mut self, crashes: u8, mortal: impl IntoIterator<Item = usize>) -> Self {
        (self.crashes, self.mortal) = (crashes, mortal.into_iter().collect());
        self
    }

    /// Sets the reachability goals, each of which some run must reach.
    pub fn reached(mut self, reached: impl IntoIterator<Item = Reached>) -> Self {
        self.reached = reached.into_iter().collect();
        self
    }

    fn ids(&self) -> impl Iterator<Item = Id> {
        (0..self.periods.len()).map(Id::from)
    }

    /// Returns the id of the storage node that a member represents.
    fn node(member: Id) -> Id {
        Id::from(10 + usize::from(member))
    }

    /// Returns the seed members that the member `of` knows at start-up.
    fn seeds(&self, of: Id) -> BTreeMap<Id, Id> {
        let last = Id::from(self.periods.len() - 1);
        let knows = |other: &Id| match self.newcomer {
            false => true,
            true if of == last => usize::from(*other) == 0,
            true => *other != last,
        };
        cold::map(self.ids().filter(knows).map(|other| (other, Self::node(other))))
    }

    /// Returns settings with minimal suspicion time and no repeated gossip.
    fn timeouts(&self) -> Timeouts {
        let (tries, relays) = (self.tries, 1);
        Timeouts { tries, relays, suspicion: 0..0, retell: 0, ..Timeouts::default() }
    }

    /// Builds the model for this configuration, with its properties.
    pub fn model(&self, mechanisms: Without, pruning: Pruning) -> MembershipModel {
        let mortal: Vec<_> = self.mortal.iter().copied().map(Id::from).collect();
        let mut model =
            Checked::new(TableHistory::default()).crashes(self.crashes, mortal).pruning(pruning);
        if self.lossy {
            model = model.lossy();
        }
        for id in self.ids() {
            let mut store = ProofStore::default();
            Member::<_>::init(&mut store);
            let (node, seeds) = (Self::node(id), self.seeds(id));
            let timeouts = self.timeouts();
            // Reports go to a coordinator outside the model.
            let member = Member::with(node, seeds, Some(OUTSIDE.into()), timeouts, mechanisms);
            model = model.actor(member, Some(store));
        }
        if let Some(leaver) = self.leaver.map(Id::from) {
            model = model.in_flight([Envelope { src: leaver, dst: leaver, msg: Msg::Leave }]);
        }
        let this = self.clone();
        let model = model.witness(witness).scope(move |system, action| match action {
            ActorModelAction::Timeout(id, Timer::Probe) => {
                let index = usize::from(*id);
                let Some(state) = &*system.actor_states[index] else { return false };
                state.round < this.periods[index]
            }
            ActorModelAction::Timeout(id, Timer::Exchange) => {
                this.comparing.contains(&usize::from(*id))
            }
            ActorModelAction::Deliver { dst, .. } => this.cut_off != Some(usize::from(*dst)),
            ActorModelAction::Drop(_)
            | ActorModelAction::Timeout(..)
            | ActorModelAction::Crash(_)
            | ActorModelAction::Recover(_)
            | ActorModelAction::SelectRandom { .. } => true,
        });
        let model = of_members().into_iter().fold(model, Checked::property);
        let model = model.persisting_before_sending(|_, _| false);
        self.reached.iter().map(|reached| reached.property()).fold(model, Checked::property)
    }
}

impl Display for Setup {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let list = |numbers: &[usize]| {
            let names: Vec<_> = numbers.iter().map(|number| format!("m{number}")).collect();
            names.join(", ")
        };
        let periods: Vec<_> = self.periods.iter().map(u64::to_string).collect();
        let network = if self.lossy { "lossy, duplicating" } else { "duplicating" };
        let (count, periods) = (self.periods.len(), periods.join(", "));
        write!(f, "{count} members with at most {periods} probe periods per start")?;
        if self.newcomer {
            write!(f, ", the last one new")?;
        }
        if self.tries > 0 {
            write!(f, ", probes retried")?;
        }
        if !self.comparing.is_empty() {
            write!(f, ", table exchanges started by {}", list(&self.comparing))?;
        }
        if let Some(cut_off) = self.cut_off {
            write!(f, ", m{cut_off} cut off")?;
        }
        if let Some(leaver) = self.leaver {
            write!(f, ", m{leaver} may leave")?;
        }
        write!(f, ", {network} network")?;
        if self.crashes > 0 {
            let s = if self.crashes == 1 { "" } else { "es" };
            write!(f, ", {} crash{s} of {} with recovery", self.crashes, list(&self.mortal))?;
        }
        Ok(())
    }
}
