//! The status of a node's actors, for `INFO`, `CHAINRING STATUS` and client connections.
//!
//! Other threads cannot read a running actor's state. An observer on the actor's thread therefore
//! copies the status to a shared `StatusRegistry` after each relevant step, and the membership view
//! whenever it changes.

mod sizes;
#[cfg(feature = "otlp")]
pub(super) mod spans;
pub(super) mod suspicions;
mod views;

pub(crate) use views::SeenView;

use self::sizes::SizeScanner;
use self::views::Views;
use crate::config::Cluster;
use crate::mutex::lock;
use crate::node::protocol::{ActorConfig, Role, Trace, Traffic};
use crate::node::session::sizes::Sizes;

use chainring_model::coordinator::View as _;
use chainring_runtime::driver::{Event, Observer, Step};
use chainring_runtime::internal::trace_added;
use chainring_runtime::trace::Tracer;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

/// The cluster configuration with all known nodes. Nodes can be added at run time.
pub(crate) type Roster = Arc<RwLock<Cluster>>;

/// A protocol's rules for deriving status and log lines from its actors' steps.
pub(crate) trait Observe: Traffic {
    /// An actor's published status, apart from its view.
    type Status: Clone + Default + Send + 'static;

    /// The observer's private state between steps.
    type ObserverState: Default + Send + 'static;

    /// The rules that turn steps into tracing spans.
    #[cfg(feature = "otlp")]
    const SPANS: spans::Rules<Self>;

    /// Formats a view for the log. `nodes` formats actor ids as the names of their nodes.
    fn describe_view(view: &Self::View, nodes: &dyn Fn(&[Id]) -> String) -> String;

    /// Updates the actor's status after a step, and logs notable events.
    fn observe(
        actor: &ActorStatus<Self>,
        notes: &mut Self::ObserverState,
        step: &Step<'_, Self::Actor>,
    );

    /// Returns whether the step that handles this message has to be observed.
    fn affects_status(_msg: &Self::Msg) -> bool {
        true
    }

    /// Returns whether the observer is waiting for this message, although `affects_status` would
    /// skip it.
    fn awaits(_notes: &Self::ObserverState, _msg: &Self::Msg) -> bool {
        false
    }
}

/// The status of each actor of a node, in the order of its actors.
pub(crate) struct StatusRegistry<P: Observe> {
    /// The actors that last as long as the node.
    actors: Vec<Arc<ActorStatus<P>>>,
    /// The gateways to the chains that were added to the cluster.
    added: Added<P>,
    roster: Roster,
    logged: Arc<Mutex<BTreeMap<u32, u64>>>,
    sizes: Arc<Sizes>,
    views: Arc<Views>,
}

type Added<P> = Arc<Mutex<Vec<Arc<ActorStatus<P>>>>>;

/// The published status and view of one actor.
pub(crate) struct ActorStatus<P: Observe> {
    pub config: ActorConfig,
    /// If the running node is about to start the actor: the file from which a replay builds it.
    started_with: Mutex<Option<String>>,
    status: Mutex<P::Status>,
    /// The newest view that the actor knows, or `None` until the actor has started.
    view: Mutex<Option<P::View>>,
    /// The view with which the actor started.
    first_view: Mutex<Option<P::View>>,
    /// The list of nodes, for finding an actor's node.
    roster: Roster,
    /// The newest logged epoch of each chain. Actors share it, so that a node logs a view once.
    logged: Arc<Mutex<BTreeMap<u32, u64>>>,
    views: Arc<Views>,
}

impl<P: Observe> StatusRegistry<P> {
    /// Creates a registry with an empty status for each actor.
    pub fn of(actors: &[(ActorConfig, P::Actor)], roster: &Roster) -> Self {
        let mut registry = StatusRegistry {
            actors: Vec::new(),
            added: Arc::default(),
            roster: Arc::clone(roster),
            logged: Arc::default(),
            sizes: Arc::default(),
            views: Arc::default(),
        };
        let cluster = roster.read().unwrap_or_else(PoisonError::into_inner);
        for (config, _) in actors {
            let status = registry.status(*config, None);
            match config.is_added_gateway(&cluster) {
                true => lock(&registry.added).push(status),
                false => registry.actors.push(status),
            }
        }
        registry
    }

    fn status(&self, config: ActorConfig, started_with: Option<String>) -> Arc<ActorStatus<P>> {
        Arc::new(ActorStatus {
            config,
            started_with: Mutex::new(started_with),
            first_view: Mutex::new(None),
            status: Mutex::default(),
            view: Mutex::new(None),
            roster: Arc::clone(&self.roster),
            logged: Arc::clone(&self.logged),
            views: Arc::clone(&self.views),
        })
    }

    /// Adds the gateway to a new chain, which the running node builds from this cluster file.
    pub fn push_gateway(&self, config: ActorConfig, file: String) {
        lock(&self.added).push(self.status(config, Some(file)));
    }

    /// Removes the gateway to the last added chain.
    pub fn pop_gateway(&self) {
        lock(&self.added).pop();
    }

    /// Returns the record of which keys hold large values.
    pub fn sizes(&self) -> &Arc<Sizes> {
        &self.sizes
    }

    /// Returns the history of recent membership views seen by this node's actors.
    pub fn views(&self) -> &Views {
        &self.views
    }

    /// Returns the status of every actor.
    pub fn actors(&self) -> Vec<Arc<ActorStatus<P>>> {
        [&self.actors[..], &lock(&self.added)].concat()
    }

    /// Returns the status of the gateway to the chain with this zero-based index.
    pub fn gateway(&self, index: usize) -> Option<Arc<ActorStatus<P>>> {
        let is_it = |actor: &&Arc<ActorStatus<P>>| {
            actor.config.role == Role::Gateway && actor.config.chain as usize == index + 1
        };
        let added = || lock(&self.added).iter().find(is_it).cloned();
        self.actors.iter().find(is_it).cloned().or_else(added)
    }

    /// Returns the status of each actor that has `role`. Use [`Self::gateway`] for gateways.
    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &Arc<ActorStatus<P>>> {
        debug_assert_ne!(role, Role::Gateway);
        self.actors.iter().filter(move |actor| actor.config.role == role)
    }
}

impl<P: Observe> ActorStatus<P> {
    /// Returns a copy of the status, so that readers do not block the actor.
    pub fn status(&self) -> P::Status {
        self.status.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Changes the published status.
    pub fn update(&self, change: impl FnOnce(&mut P::Status)) {
        // A poisoned lock is harmless: the panic has ended the actor.
        change(&mut self.status.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Returns the newest view that the actor knows.
    pub fn view(&self) -> Option<P::View> {
        self.lock().clone()
    }

    /// Returns the view with which the actor started.
    pub fn first_view(&self) -> Option<P::View> {
        lock(&self.first_view).clone()
    }

    /// Notes the cluster file from which the actor is built for its restart.
    pub fn will_start_with(&self, file: String) {
        *lock(&self.started_with) = Some(file);
    }

    /// Lends the view to `look`, if there is one.
    pub fn with_view<T>(&self, look: impl FnOnce(&P::View) -> T) -> Option<T> {
        self.lock().as_ref().map(look)
    }

    /// Returns the number of the node that hosts `actor`.
    pub fn node_of(&self, actor: Id) -> Option<u32> {
        let roster = self.roster.read().unwrap_or_else(PoisonError::into_inner);
        let node = roster.nodes.iter().find(|node| roster.actors_of(node).any(|id| id == actor));
        node.map(|node| node.id)
    }

    /// Names the nodes of these actors, as in "nodes 1, 2".
    pub fn names(&self, actors: impl IntoIterator<Item = Id>) -> String {
        let name = |actor: Id| match self.node_of(actor) {
            Some(node) => node.to_string(),
            None => format!("? (actor {})", usize::from(actor)),
        };
        let names: Vec<_> = actors.into_iter().map(name).collect();
        match &names[..] {
            [] => "no node".to_string(),
            [one] => format!("node {one}"),
            several => format!("nodes {}", several.join(", ")),
        }
    }

    /// Marks a view as logged. Returns `false` if it, or a newer one, was logged before.
    fn is_news(&self, chain: u32, epoch: u64) -> bool {
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        let newest = logged.entry(chain).or_default();
        let is_news = epoch > *newest;
        *newest = epoch.max(*newest);
        is_news
    }

    fn lock(&self) -> MutexGuard<'_, Option<P::View>> {
        // The view is replaced whole, so a poisoned lock is harmless.
        self.view.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The observers of all of a node's actors, which the driver calls after a step.
pub(crate) struct ActorObservers<P: Observe> {
    watches: Vec<Watch<P>>,
    sizes: SizeScanner<P>,
    added: Added<P>,
    is_traced: bool,
}

impl<P: Observe> ActorObservers<P> {
    /// Creates an observer for each actor in the status registry, with a tracer if `is_traced`.
    pub fn of(registry: &StatusRegistry<P>, is_traced: bool) -> Self {
        let watch = |actor| Watch::new(actor, is_traced.then(Tracer::default));
        ActorObservers {
            watches: registry.actors().into_iter().map(watch).collect(),
            sizes: SizeScanner::new(Arc::clone(&registry.sizes)),
            added: Arc::clone(&registry.added),
            is_traced,
        }
    }

    /// Begins to observe an actor that starts, if the running node has added or replaced it.
    #[cold]
    fn note_start(&mut self, id: Id, trace: &mut Vec<u8>) {
        let added = lock(&self.added).clone();
        let mut actors = added.iter().chain(self.watches.iter().map(|watch| &watch.actor));
        let Some(actor) = actors.find(|it| it.config.id == id).cloned() else { return };
        let Some(file) = lock(&actor.started_with).take() else { return };
        if self.is_traced {
            trace_added(id, &file, trace);
        }
        self.watches.retain(|watch| watch.actor.config.id != id);
        self.watches.push(Watch::new(actor, self.is_traced.then(Tracer::default)));
    }
}

impl<P: Observe> Observer<P::Actor> for ActorObservers<P> {
    fn wants(&self, msg: &P::Msg) -> bool {
        let looks = |watch: &Watch<P>| watch.tracer.is_some() || P::awaits(&watch.notes, msg);
        P::affects_status(msg) || SizeScanner::<P>::wants(msg) || self.watches.iter().any(looks)
    }

    fn step(&mut self, step: Step<'_, P::Actor>, trace: &mut Vec<u8>) {
        if matches!(step.event, Event::Start { .. }) {
            self.note_start(step.id, trace);
        }
        self.sizes.observe(&step);
        if let Some(watch) = self.watches.iter_mut().find(|it| it.actor.config.id == step.id) {
            watch.step(step, trace);
        }
    }
}

/// The observer of one actor. It updates the actor's status and optionally traces its steps.
struct Watch<P: Observe> {
    actor: Arc<ActorStatus<P>>,
    tracer: Option<Tracer>,
    /// The epoch of the view last published in `actor`.
    epoch: Option<u64>,
    notes: P::ObserverState,
}

impl<P: Observe> Watch<P> {
    fn new(actor: Arc<ActorStatus<P>>, tracer: Option<Tracer>) -> Self {
        Watch { actor, tracer, epoch: None, notes: P::ObserverState::default() }
    }

    fn keep_view(&mut self, view: &P::View) {
        let epoch = view.epoch();
        if self.epoch == Some(epoch) {
            return;
        }
        self.epoch = Some(epoch);
        lock(&self.actor.first_view).get_or_insert_with(|| view.clone());
        let before = self.actor.lock().replace(view.clone());
        let ActorConfig { role, chain, .. } = self.actor.config;
        let words = || P::describe_view(view, &|ids| self.actor.names(ids.iter().copied()));
        // Epoch 0 is the placeholder of a node that has not learned of any view yet.
        if epoch > 0 {
            self.actor.views.note(chain, epoch, words);
        }
        let Some(before) = before.filter(|_| role != Role::Gateway) else {
            return;
        };
        if self.actor.is_news(chain, epoch) {
            let what = self.what_changes(&before, view);
            info!(chain, epoch, view = words(), "a new view: {what}");
        }
    }

    /// Describes the difference between two views.
    fn what_changes(&self, before: &P::View, now: &P::View) -> String {
        let members = |view: &P::View| view.members().into_iter().collect::<BTreeSet<Id>>();
        let (old, new) = (members(before), members(now));
        let mut ready = before.on_probation();
        ready.retain(|id| new.contains(id) && !now.on_probation().contains(id));
        let mut changes = Vec::new();
        for (ids, is, are) in [
            (Vec::from_iter(&old - &new), "is removed", "are removed"),
            (Vec::from_iter(&new - &old), "joins", "join"),
            (ready, "becomes a full member", "become full members"),
        ] {
            let verb = if ids.len() == 1 { is } else { are };
            let names = self.actor.names(ids.iter().copied());
            changes.extend((!ids.is_empty()).then(|| format!("{names} {verb}")));
        }
        if before.coordinators() != now.coordinators() {
            let names = self.actor.names(now.coordinators().iter().copied());
            changes.push(format!("the coordinators change to {names}"));
        }
        if changes.is_empty() { "the same nodes".to_string() } else { changes.join("; ") }
    }

    fn step(&mut self, step: Step<'_, P::Actor>, trace: &mut Vec<u8>) {
        if let Some(view) = P::view(step.state) {
            self.keep_view(view);
        }
        P::observe(&self.actor, &mut self.notes, &step);
        if let Some(tracer) = &mut self.tracer {
            tracer.step::<Trace<P>>(&step, trace);
        }
    }
}
