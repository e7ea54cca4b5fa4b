//! Connects the cluster's operations on members and coordinators with this node's actors.

use crate::config::Protocol;
use crate::node::context::{Context, Operate};
use crate::node::protocol::Role;
use crate::resp::MembershipRequest;
use chainring_commands::internal::task::Wish;
use chainring_commands::move_state::Mode;
use chainring_model::coordinator::View as _;
use chainring_model::internal::metadata::{
    Goal, Group, Metadata, Operation, Order, Outcome, Stage, Standing,
};
use stateright::actor::Id;
use std::collections::BTreeSet;

impl<P: Operate> Context<P> {
    /// Returns what this node knows of its chain or ring, once its replica has started. `silent`
    /// are the listed nodes that do not answer.
    pub fn group(&self, mut silent: BTreeSet<Id>) -> Option<Group> {
        self.registry.with_role(Role::Replica).next()?.view()?;
        let chain = self.node.chain;
        let view = self.newest_view(chain)?;
        let (members, least) = P::members_to_keep(self, &view);
        let is_leaving = P::is_leaving(self);
        self.with_roster(|cluster| {
            // A node that is not listed keeps the id of its replica.
            let node_of = |replica: Id| {
                let node = cluster.nodes.iter().find(|node| node.replica() == replica);
                node.map_or(replica, |node| node.coordinator_actor())
            };
            let coordinators = BTreeSet::from_iter(view.coordinators().iter().copied());
            let in_view = BTreeSet::from_iter(view.members().into_iter().map(node_of));
            let is_unlisted = |node: &&Id| cluster.node_of_coordinator(**node).is_none();
            silent.extend(in_view.union(&coordinators).filter(is_unlisted));
            Some(Group {
                chain,
                epoch: view.epoch(),
                coordinators,
                members: members.into_iter().map(node_of).collect(),
                in_view,
                least,
                is_settled: view.is_settled(),
                silent,
                unsteady: BTreeSet::new(),
                is_leaving,
                serves_while_leaving: cluster.protocol == Protocol::Ring,
            })
        })
    }

    /// Works like [`Self::group`], if all these nodes are listed in this node's chain or ring.
    pub fn group_with(&self, nodes: &BTreeSet<Id>) -> Option<Group> {
        let listed = self.with_roster(|it| Vec::from_iter(it.nodes_of(self.node.chain).cloned()));
        let is_listed = |id: &Id| listed.iter().any(|node| node.coordinator_actor() == *id);
        self.group(BTreeSet::new()).filter(|_| nodes.iter().all(is_listed))
    }

    /// Passes on the order of an operation. It is repeated until a view shows its effect, and a
    /// view also explains a refusal.
    pub fn carry_out(&self, order: Order) {
        match order {
            Order::Belong(is_wanted) => drop(P::order(self, MembershipRequest::Belong(is_wanted))),
            Order::Coordinators(epoch, wanted) => {
                if let Some(view) =
                    self.newest_view(self.node.chain).filter(|it| it.epoch() == epoch)
                {
                    self.request(&view, wanted);
                }
            }
        }
    }

    /// Refuses a direct order to join that an operation would undo. Once the node has been told to
    /// leave, the operation notices such an order and ends.
    pub fn check_join(&self) -> Result<(), String> {
        let shared = &self.members.metadata;
        let own = Goal::Leave(self.node.coordinator_actor());
        let undoes = |it: &Operation| it.goal == own && it.stage == Stage::Begun;
        if shared.current().operations.running.iter().any(undoes) && !shared.are_voters_given_up() {
            return Err("its `leave` has just begun, and only a majority of the coordinators of \
                        chain 1, or of the ring, can cancel that: try again"
                .into());
        }
        Ok(())
    }

    /// Logs how the operations of this node's chain or ring have ended in a new version, since
    /// their commands may be gone.
    pub fn log_outcomes(&self, before: &Metadata, after: &Metadata) {
        for operation in before.operations.running.iter().filter(|it| it.chain == self.node.chain) {
            let command = self.command_of(operation);
            match after.operations.standing(operation.id) {
                Some(Standing::Running(_)) => {}
                Some(Standing::Ended(Outcome::Done)) => info!(command, "a command is done"),
                Some(Standing::Ended(outcome)) => {
                    warn!(command, ?outcome, "a command has ended without reaching its goal");
                }
                _ => warn!(command, "a command was dropped: run it again if it is still needed"),
            }
        }
    }

    /// Describes the operations that are under way, each as the command that would join it.
    pub fn operations(&self) -> Vec<String> {
        let metadata = self.members.metadata.current();
        let task = metadata.operations.task.as_ref().and_then(|task| Wish::decode(&task.wish));
        let running = metadata.operations.running.iter().map(|it| self.command_of(it));
        running.chain(task.as_ref().map(command_of_task)).collect()
    }

    fn command_of(&self, operation: &Operation) -> String {
        let name = match operation.goal {
            Goal::Leave(_) => "leave",
            Goal::Stay(_) => "join --id",
            Goal::Coordinators { .. } => "coordinators",
        };
        let number = |id| self.with_roster(|it| Some(it.node_of_coordinator(id)?.id));
        let numbers = BTreeSet::from_iter(operation.goal.nodes().into_iter().filter_map(number));
        numbers.iter().fold(name.to_string(), |line, number| format!("{line} {number}"))
    }
}

fn command_of_task(wish: &Wish) -> String {
    let target = wish.target + 1;
    let check = if wish.mode == Mode::Check { " --check" } else { "" };
    let more = if wish.keys.len() > 1 { " and further slots" } else { "" };
    match wish.removed() {
        Some(chain) => format!("chains remove {} --to {target}", chain + 1),
        None => format!("chains move --to {target}{check}, of {}{more}", wish.keys[0]),
    }
}
