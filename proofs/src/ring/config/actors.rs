//! Builds a model's actors. They are the production actors, with smaller limits and some features
//! disabled.

use super::{Config, InitialRegister, KEY_BEFORE};
use crate::ring::actor::Actor;
use crate::ring::actor::NodeActor;
use crate::ring::machine::OfRegister;
use crate::ring::world::ProofStore;
use chainring_model::Without;
use chainring_model::coordinator::{self, Coordinator};
use chainring_model::internal::GROUPS;
use chainring_model::ring::{
    Floors, Gateway, Key, Lists, Nested, Node, Oracle, Row, Script, Timeouts,
};
use chainring_model::shipped::{Feature, RingActors};
use chainring_model::store::Store;
use stateright::actor::{Id, model_timeout};
use std::time::Duration;

impl Config {
    /// Enables every production feature. The nodes in `repairing` compare their registers with
    /// others.
    pub(crate) fn shipped(self, repairing: impl IntoIterator<Item = usize>) -> Self {
        Config { deadlines: true, all_features: true, ..self.riders().sweeps().repairs(repairing) }
    }

    /// Returns the actor builder.
    fn builder(&self, mechanisms: Without) -> RingActors<Without> {
        let timeouts = Timeouts {
            deadline: Some(Duration::ZERO),
            keep: Some(Duration::ZERO),
            sweep: Some(model_timeout()),
            repair: Some(model_timeout()),
            views: coordinator::Timeouts { pause: 1, ..Default::default() },
            ..Timeouts::default()
        };
        let features = [
            (Feature::Deadlines, self.deadlines),
            (Feature::Riders, self.riders),
            (Feature::Sweeps, self.sweeps),
            (Feature::Repairs, self.repairs.is_some()),
            (Feature::Rewrites, self.all_features),
            (Feature::RejoinDelay, self.all_features),
            (Feature::Groups, self.traffic.has_groups()),
            (Feature::LateRefusals, self.traffic.has_groups()),
            (Feature::AwaitedPromises, self.all_features),
        ];
        let all = RingActors::new(timeouts, self.recent, mechanisms);
        let all = all.attempts(self.attempts).at_level(GROUPS);
        let off = features.into_iter().filter(|(_, is_on)| !is_on);
        off.fold(all, |builder, (feature, _)| builder.without(feature))
    }

    /// Returns the production features that this configuration disables.
    pub(crate) fn switched_off(&self) -> Vec<Feature> {
        self.builder(Without(None)).switched_off()
    }

    /// Builds the actors of a model, and their initial stores.
    pub(in crate::ring) fn node_actors(
        &self,
        mechanisms: Without,
    ) -> Vec<(Actor, Option<ProofStore>)> {
        let crash_together = self.processes().concat();
        let mortal = [self.mortal(), crash_together].concat();
        let of_role = |(id, (node, store)): (usize, _)| {
            let own = self.replica_beside(id);
            let may_crash = self.crashes > 0 && mortal.contains(&id.into());
            let traffic = self.traffic;
            (Actor { node, pipeline: None, traffic, own, is_downgraded: false, may_crash }, store)
        };
        self.roles(mechanisms).into_iter().enumerate().map(of_role).collect()
    }

    /// Returns the replica in an actor's process. The gateways follow the nodes, and the nth of
    /// each share a process.
    fn replica_beside(&self, id: usize) -> Id {
        Id::from(id % self.nodes)
    }

    /// Builds the actor of each role, and its initial store.
    pub(crate) fn roles(&self, mechanisms: Without) -> Vec<(NodeActor, Option<ProofStore>)> {
        let builder = self.builder(mechanisms);
        let view = self.view();
        let gateway = |number: usize| Id::from(self.nodes + number);
        let script = |number: usize| Id::from(self.nodes + self.gateways() + number);
        let mut actors = Vec::new();
        for number in 0..self.nodes {
            let mut store = ProofStore::default();
            Node::init(&mut store, view.clone());
            for (_, planted) in self.planted.iter().filter(|(node, _)| *node == number) {
                Node::plant(&mut store, &self.key.into(), self.register(*planted));
            }
            if self.parts && self.ring.contains(&number) {
                let before = self.before.unwrap_or(InitialRegister::value(1, "0")).register(1);
                Node::plant(&mut store, &KEY_BEFORE.into(), before);
            }
            if self.floored == Some(number) {
                let floors = Floors { version: self.recent as u64, ..Floors::default() };
                store.put(Key::Floors, Row::Floors(floors));
            }
            for other in self.crowd() {
                Node::plant(&mut store, &other, InitialRegister::value(1, "0").register(1));
            }
            let repairs = self.repairs.as_ref().is_some_and(|nodes| nodes.contains(&number));
            let own = builder.clone();
            let own = if repairs { own } else { own.without(Feature::Repairs) };
            // Modelled clients ignore a node's request to rewrite a key. A real client responds
            // with an ordinary compare-and-swap, which clients in random walks issue anyway.
            let mut node = own.node(self.clients.first().map(|_| script(0)));
            if let Some(spans) = self.fetching {
                node = node.fetching(spans);
            }
            if self.parts {
                node = node.parts(1);
            }
            actors.push((NodeActor::Node(node), Some(store)));
        }
        for number in 0..self.gateways() {
            let mut store = ProofStore::default();
            Gateway::init(&mut store, view.clone());
            let clients = self.clients.iter().enumerate();
            let own = clients.filter(|(_, client)| client.gateway == number);
            let gateway = builder.gateway(own.map(|(number, _)| script(number)).collect());
            let gateway = gateway.beside(self.replica_beside(self.nodes + number));
            actors.push((NodeActor::Gateway(gateway.executing(&OfRegister)), Some(store)));
        }
        for (number, client) in self.clients.iter().enumerate() {
            let before = &self.clients[..number];
            let lane = before.iter().filter(|other| other.gateway == client.gateway).count();
            let script = Script {
                gateway: gateway(client.gateway),
                lane: lane as u32,
                ops: client.ops.clone(),
                lists: client.lists.then(|| Lists { view: self.listed_view(), mechanisms }),
            };
            actors.push((NodeActor::Script(script), None));
        }
        if !self.plan.is_empty() {
            let plan = self.plan.iter().map(|(old, new)| (self.ring(old), self.ring(new)));
            let told = (0..self.nodes + self.gateways()).map(Id::from).collect();
            let (plan, mechanisms) = (plan.collect(), mechanisms);
            actors.push((NodeActor::Oracle(Oracle { view, plan, told, mechanisms }), None));
            return actors;
        }
        for number in 0..self.coordinators {
            let mut store = Nested(ProofStore::default());
            Coordinator::init(&mut store, view.clone());
            let followers = (0..self.gateways()).map(gateway).collect();
            let give_up = self.gives_up.contains(&number).then_some(Duration::ZERO);
            let mut coordinator = builder.coordinator(followers, give_up);
            if self.is_reconfigurable() {
                coordinator = coordinator.reconfigurable();
            }
            actors.push((NodeActor::Coordinator(coordinator), Some(store.0)));
        }
        actors
    }
}
