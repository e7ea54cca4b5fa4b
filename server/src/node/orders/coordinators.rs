//! A node's part in changing the set of coordinators. The node forwards operators' requests, offers
//! its standby coordinator to replace the coordinator of a removed node, and helps its actors
//! discover new coordinators.

use crate::node::context::{Context, Operate};
use crate::node::observe::ActorStatus;
use crate::node::protocol::Role;
use chainring_model::coordinator::msg::{Ask, Install};
use chainring_model::coordinator::{self, Msg, MsgOf, View};
use chainring_model::roster::may_recover;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Interval at which a node checks for changes to the set of coordinators.
const ROUND: Duration = Duration::from_millis(500);

impl<P: Operate> Context<P> {
    /// Returns the status of the node's coordinator, or `None` if it is only a standby.
    pub fn coordinator(&self) -> Option<&Arc<ActorStatus<P>>> {
        let actor = self.registry.with_role(Role::Coordinator).next()?;
        actor.view()?.coordinators().contains(&actor.config.id).then_some(actor)
    }

    /// Asks the current coordinators to make `actors` the coordinators of the view after `epoch`.
    pub fn change_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String> {
        let (view, wanted) = self.requested(epoch, actors)?;
        if !view.is_settled() {
            return Err("the ring is moving data: try again when it has finished".to_string());
        }
        if coordinator::changed(&view, &wanted).is_none() {
            return Err("one change adds, removes or replaces a single coordinator".to_string());
        }
        self.request(&view, wanted);
        Ok(())
    }

    /// Forcibly makes `actors` the coordinators, without consensus among the coordinators of
    /// `epoch`.
    pub fn impose_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String> {
        let (view, wanted) = self.requested(epoch, actors)?;
        if self.answering().is_some_and(|it| !may_recover(view.coordinators(), &it)) {
            return Err("nothing to recover: this node hears most coordinators".to_string());
        }
        let view = coordinator::recovered(&view, &wanted).ok_or("name at least one coordinator")?;
        warn!(
            epoch,
            "an operator is replacing the coordinators by force: the lost ones must stay off"
        );
        for coordinator in wanted {
            self.tell(coordinator, Msg::Install(Install { view: view.clone() }));
        }
        Ok(())
    }

    /// Validates a request to change the coordinators: `epoch` must be the newest, and each actor a
    /// coordinator or standby of this chain. Returns the view and the actors.
    fn requested(&self, epoch: u64, actors: &[u32]) -> Result<(P::View, BTreeSet<Id>), String> {
        let view = self.newest_view(self.node.chain).ok_or("the node's actors have not started")?;
        if view.coordinators().is_empty() {
            return Err(format!("this {} has no coordinators, and cannot get any", P::NAME));
        }
        if epoch != view.epoch() {
            let newest = view.epoch();
            return Err(format!("the newest epoch that this node knows is {newest}, not {epoch}"));
        }
        let wanted: BTreeSet<_> = actors.iter().map(|id| Id::from(*id as usize)).collect();
        let known = self.with_roster(|cluster| cluster.coordinator_actors(self.node.chain));
        match wanted.iter().find(|id| !known.contains(id) && !view.coordinators().contains(id)) {
            Some(id) => {
                Err(format!("no node of this {} has coordinator {}", P::NAME, usize::from(*id)))
            }
            None => Ok((view, wanted)),
        }
    }

    /// Returns the newest view of a chain that any actor of this node knows.
    pub fn newest_view(&self, chain: u32) -> Option<P::View> {
        let actors = self.registry.actors().into_iter().filter(|it| it.config.chain == chain);
        actors.filter_map(|actor| actor.view()).max_by_key(View::epoch)
    }

    pub(super) fn request(&self, view: &P::View, wanted: BTreeSet<Id>) {
        let Some(report) = P::View::request(view.epoch(), wanted) else { return };
        for coordinator in view.coordinators() {
            self.tell(*coordinator, Msg::Report(report.clone()));
        }
    }

    fn tell(&self, coordinator: Id, msg: MsgOf<P::View>) {
        self.own_client().send(coordinator, P::of_views(msg));
    }

    /// Proposes this node's standby coordinator as the replacement for a coordinator whose node was
    /// removed. Does nothing unless this node is a full member.
    fn offer_standby(&self, view: &P::View) {
        let (own, replica) = (self.node.coordinator_actor(), self.node.replica());
        let mut wanted: BTreeSet<_> = view.coordinators().iter().copied().collect();
        let forgotten = self.with_roster(|cluster| {
            wanted.iter().copied().find(|id| cluster.has_forgotten_coordinator(*id))
        });
        let Some(forgotten) = forgotten else { return };
        let is_member =
            view.members().contains(&replica) && !view.on_probation().contains(&replica);
        // A member in a zone without a coordinator has precedence.
        let zones = self.nodes_by_zone();
        let mut free = zones.values().filter(|nodes| {
            nodes.iter().all(|node| !wanted.contains(&node.coordinator_actor()))
                && nodes.iter().any(|node| view.members().contains(&node.replica()))
        });
        let is_preferred = free.clone().next().is_none()
            || free.any(|it| it.iter().any(|it| it.id == self.node.id));
        if is_member && is_preferred && wanted.insert(own) {
            wanted.remove(&forgotten);
            self.request(view, wanted);
        }
    }

    /// Requests the latest view from a standby coordinator, chosen round-robin, on behalf of each
    /// local replica and gateway. These actors only query the coordinators in their own view, which
    /// may all have been replaced.
    fn ask_standbys(&self, round: usize) {
        let asks = |role| matches!(role, Role::Replica | Role::Gateway);
        for actor in self.registry.actors().iter().filter(|actor| asks(actor.config.role)) {
            let Some(view) = actor.view().filter(|it| !it.coordinators().is_empty()) else {
                continue;
            };
            let mut others = self.with_roster(|it| it.coordinator_actors(actor.config.chain));
            others.retain(|other| !view.coordinators().contains(other));
            let other = round.checked_rem(others.len()).map(|place| others[place]);
            if let Some(other) = other {
                let ask = P::of_views(Msg::Ask(Ask { epoch: view.epoch() }));
                self.clients.first().send_for(actor.config.id, other, ask);
            }
        }
    }
}

/// Keeps the node's actors informed of coordinator changes, and offers the node's standby
/// coordinator when a replacement is needed. Runs until the node stops.
pub(crate) async fn watch_coordinators<P: Operate>(node: Arc<Context<P>>) {
    let mut tick = interval(ROUND);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for round in (0..usize::MAX).cycle() {
        tick.tick().await;
        node.ask_standbys(round);
        let own = node.registry.with_role(Role::Coordinator).next();
        let Some((own, view)) = own.zip(node.newest_view(node.node.chain)) else { continue };
        node.offer_standby(&view);
        // Active coordinators do not send new views to a standby, so pass the view on locally.
        if own.view().is_some_and(|known| known.epoch() < view.epoch()) {
            node.tell(own.config.id, Msg::Install(Install { view }));
        }
    }
}
