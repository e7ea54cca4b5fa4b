//! Builds a model's actors. They are the production actors, with smaller limits and some features
//! disabled.

use super::{Config, Features};
use crate::chain::access::{ProofActor, ProofStore};
use crate::machine;
use chainring_model::Without;
use chainring_model::chain::{Gateway, Nested, Script, Timeouts, retained_bytes};
use chainring_model::coordinator::{self, Coordinator};
use chainring_model::internal::{PARTIAL_FAILURES, shaped};
use chainring_model::shipped::{ChainActors, Feature};
use chainring_model::store::Store;
use stateright::actor::{Id, model_timeout};
use std::time::Duration;

impl Config {
    /// Enables every production feature that a search can afford, and sets the numbers of
    /// coordinators and view changes.
    pub(crate) fn shipped(self, coordinators: usize, views: u64) -> Self {
        let config = self.like_a_node().views(coordinators, views);
        Config { complaints: true, deadlines: true, features: Features::All, ..config }
    }

    /// Applies the production settings: `min-copies = 2`, and log entries retained for returning
    /// members.
    pub(crate) fn like_a_node(self) -> Self {
        Config { features: Features::LikeANode, ..self.copies(2).retaining(8) }
    }

    /// Returns whether this configuration disables a feature. `min-copies` and log retention are
    /// set by their own fields instead.
    fn switches_off(&self, feature: Feature) -> bool {
        // Pings multiply the states beyond any search. The `partial-*` models have them instead.
        if feature == Feature::PartialFailures {
            return !self.is_unbounded;
        }
        let is_like_a_node = self.features >= Features::LikeANode;
        let off = [
            (Feature::Deadlines, !self.deadlines),
            (Feature::Complaints, !self.complaints || is_like_a_node),
            (Feature::LeaseWhenAlone, !self.anew && !is_like_a_node),
            (Feature::Probes, !is_like_a_node || self.joiners > 0),
            (Feature::ReadAhead, !self.is_upgraded),
            (Feature::RejoinDelay, true),
            (Feature::Backoff, true),
        ];
        self.features != Features::All && off.contains(&(feature, true))
    }

    /// Returns an actor builder for `min-copies = copies`. The feature `spared` is never disabled.
    fn builder(
        &self,
        mechanisms: Without,
        copies: usize,
        spared: Option<Feature>,
    ) -> ChainActors<Without> {
        let timeouts = Timeouts {
            resend: model_timeout(),
            resend_doublings: 1,
            unheard: Some(0),
            retry: model_timeout(),
            deadline: Some(Duration::ZERO),
            views: coordinator::Timeouts { pause: 1, doublings: 1, ..Default::default() },
            ..Timeouts::default()
        };
        let retained = self.retained * retained_bytes(&"x".into());
        let actors = ChainActors::new(timeouts, copies, retained, mechanisms);
        let actors =
            if self.has_only_operations() { actors } else { actors.executing(machine::INTACT) };
        let actors = shaped(actors, if self.is_upgraded { 1 } else { PARTIAL_FAILURES });
        let off = Feature::OF_CHAIN.iter().copied();
        let off = off.filter(|feature| self.switches_off(*feature) && Some(*feature) != spared);
        off.fold(actors, ChainActors::without)
    }

    /// Returns the production features that this configuration disables.
    pub(crate) fn switched_off(&self) -> Vec<Feature> {
        self.builder(Without(None), self.copies, None).switched_off()
    }

    /// Builds the actors and their initial stores.
    pub(crate) fn roles(&self, mechanisms: Without) -> Vec<(ProofActor, Option<ProofStore>)> {
        let clients = self.clients.len();
        let gateway = |client: usize| Id::from(self.all_replicas() + client);
        let script = |client: usize| Id::from(self.all_replicas() + clients + client);
        let replicas = (0..self.all_replicas()).map(|place| {
            let mut store = ProofStore::default();
            self.fill(place, &mut store);
            self.damage(place, &mut store);
            let complains = self.complaints && place >= self.replicas;
            let spared = complains.then_some(Feature::Complaints);
            let mut replica = self.builder(mechanisms, self.copies, spared).replica();
            if let Some(window) = self.window {
                replica = replica.window(window);
            }
            if let Some(parts) = self.parts {
                replica = replica.parts(parts);
            }
            if self.has_listener() {
                replica = replica.telling(gateway(0));
            }
            (ProofActor::Replica(replica), Some(store))
        });
        let gateways = self.clients.iter().enumerate().map(|(number, client)| {
            let mut store = ProofStore::default();
            Gateway::init(&mut store);
            let mut view = self.view();
            if self.stale_gateways {
                view.epoch -= 1;
                view.chain.extend(view.learner.take().map(|(learner, _)| learner));
                view.chain.reverse();
            }
            let copies = self.copies + usize::from(self.wary_gateways);
            let builder = self.builder(mechanisms, copies, None);
            let gateway = builder.gateway(script(number), client.nearest.map(Id::from), view);
            // A node has request slots for blocking pops, which retry past their deadline.
            let is_persistent = self.features == Features::All && self.has_batches();
            let gateway = if is_persistent { gateway.persistent_from(1) } else { gateway };
            (ProofActor::Gateway(gateway), Some(store))
        });
        let scripts = self.clients.iter().enumerate().map(|(number, client)| {
            let (lanes, reads) = (client.lanes.clone(), client.reads);
            let members = || (0..self.all_replicas()).map(Id::from).collect();
            let lists = client.lists.map(|limit| (members(), limit));
            let script = Script { gateway: gateway(number), reads, lanes, lists };
            (ProofActor::Script(script), None)
        });
        let coordinators = (0..self.coordinators).map(|place| {
            let mut store = Nested(ProofStore::default());
            Coordinator::init(&mut store, self.known_to(place));
            if self.voted && place == 1 {
                store.put(coordinator::Key::Vote, self.vote());
            }
            let is_lost =
                self.voted && place == 0 || self.granted && place == 1 || self.is_lost(place);
            let followers = (0..clients).map(gateway).collect();
            let copies = if self.lax && place == 0 { 1 } else { self.copies };
            let beside = (self.features == Features::All && place < self.all_replicas())
                .then(|| place.into());
            let builder = self.builder(mechanisms, copies, None);
            let mut coordinator = builder.coordinator(followers, beside, self.copies);
            if self.is_reconfigurable() {
                coordinator = coordinator.reconfigurable();
            }
            (ProofActor::Coordinator(coordinator), (!is_lost).then_some(store.0))
        });
        replicas.chain(gateways).chain(scripts).chain(coordinators).collect()
    }
}
