//! Generates ring configurations for random walks, with every production feature enabled.

use super::actor::{Actor, Model};
use super::config::{Client, Config, CrashTargets, InitialRegister};
use super::invariants::{
    ON_DISK, are_annotations_kept, are_promises_on_disk, is_at_most_once, is_durable,
    is_gone_for_good, is_held, is_listed_chosen, is_one_lineage, is_one_value_per_ballot,
    is_one_view, is_purged_chosen, is_refused_for_good,
};
use super::machine::ANNOTATED_KEY;
use super::model::{note_listing, note_views};
use super::world::access::AnyActor;
use super::world::{Access, DEFAULT_RECENT, EPOCH, ProofStore, StoredNode, decided};
use crate::checker::intern::QuickMap;
use crate::checker::walk::{Bounds, Invariant, Live, Walked};
use crate::claim::{ANNOTATIONS_KEPT, Claim, LISTED_IS_CHOSEN, PURGED_IS_CHOSEN};
use crate::history::History;
use crate::machine::{reading, writing};
use crate::simulate::dice::SeededRng;
use crate::simulate::workload::Workload;
use chainring_model::kv::Op;
use chainring_model::ring::{ActorState, Message};
use stateright::actor::{Envelope, Id};
use std::cell::RefCell;
use std::rc::Rc;

/// The choices for the maximum number of steps in a random walk. Repeating a value makes it more
/// likely.
const LENGTHS: [usize; 4] = [250, 250, 250, 1_000];

/// A limit on attempts per operation, so high that no random walk reaches it.
const ATTEMPTS: u32 = 1_000;

/// Draws a random configuration without groups. [`groups`](super::groups) runs it with them.
pub fn draw(rng: &mut SeededRng) -> Config {
    let mut workload = Workload::draw(rng);
    let gateways = rng.pick(&[2, 3, 4]);
    let clients: Vec<_> = (0..rng.pick(&[3, 3, 4]))
        .map(|number| Client {
            gateway: number % gateways,
            ops: workload.ops(rng, 3),
            // A modelled client reads only the first page of a key listing.
            lists: rng.below(4) == 0 && workload.fits_one_page(),
        })
        .collect();
    let config =
        Config::new(clients).attempts(ATTEMPTS).recent(rng.pick(&[1, 2, 3, DEFAULT_RECENT]));
    let config = match rng.below(5) {
        0 | 1 => config,
        2 | 3 => planned(config, rng),
        _ => coordinated(config, rng),
    };
    let replicas = config.replicas_of_key();
    let holders = rng.pick(&[0, 2, 2, 3]);
    let skipped = rng.below(3) as usize;
    let holders = replicas.into_iter().cycle().skip(skipped).take(holders);
    let nodes = 0..config.nodes;
    let config = config.planted(holders, InitialRegister::value(0, "1")).shipped(nodes);
    let mortal = rng.pick(&[CrashTargets::Whole, CrashTargets::All]);
    let has_standby = config.plan.is_empty() && config.coordinators == 3 && rng.below(2) == 0;
    let config = if has_standby { config.with_standby() } else { config };
    let config = Config { reached: Vec::new(), ..config.unbounded(mortal).without_groups() };
    match rng.below(8) {
        0 => with_runs(config, rng),
        // The initial registers stay in place only if every member holds every key.
        1..=3 if config.ring.len() == 3 => config.annotated(),
        4 => mixed(config),
        _ => config.in_batches(),
    }
}

/// Sends batches, but for the second client. It sends single operations, as a node does to rewrite,
/// list and flush keys.
fn mixed(config: Config) -> Config {
    let operations = config.clients[1].ops.clone();
    let mut config = config.in_batches();
    for (sent, operation) in config.clients[1].ops.iter_mut().zip(operations) {
        if *operation.0 != *ANNOTATED_KEY.as_bytes() {
            *sent = operation;
        }
    }
    config
}

/// Gives each client two batches of several commands on the key `y`, which may expire.
fn with_runs(mut config: Config, rng: &mut SeededRng) -> Config {
    for client in &mut config.clients {
        client.lists = false;
        client.ops = (0..2).map(|_| ("y".into(), draw_batch(rng))).collect();
    }
    Config { key: "y", planted: Vec::new(), ..config }
}

fn draw_batch(rng: &mut SeededRng) -> Op {
    const READS: [&str; 3] = ["get y", "late get y", "get y | late get y"];
    const WRITES: [&str; 6] =
        ["incr y", "set y 70", "pop y", "incr y, expire y", "late get y", "late incr y"];
    if rng.below(3) == 0 {
        return reading(rng.pick(&READS)).1;
    }
    let runs: Vec<_> = (0..rng.within(1..3)).map(|_| rng.pick(&WRITES)).collect();
    writing(&runs.join(" | ")).1
}

/// Adds an oracle (a scripted stand-in for the coordinators) that replaces a node once or twice.
/// Its views are known beforehand, so clients can list keys in any of them.
fn planned(config: Config, rng: &mut SeededRng) -> Config {
    let mut rings = vec![vec![0, 1, 2], vec![1, 2, 3]];
    rings.extend(rng.pick(&[None, None, Some(vec![0, 2, 3]), Some(vec![2, 3, 4])]));
    let steps = rings.windows(2).flat_map(|pair| [(&*pair[0], &*pair[1]), (&*pair[1], &*pair[1])]);
    let plan: Vec<_> = steps.collect();
    config.plan(&plan).listing_in(rng.below(plan.len() as u64 + 1))
}

/// Adds three coordinators, and nodes that join, leave and are reported as failed.
fn coordinated(config: Config, rng: &mut SeededRng) -> Config {
    let (members, nodes) = rng.pick(&[(3, 4), (4, 4), (4, 5)]);
    let config = Config { ring: (0..members).collect(), ..config.nodes(nodes).views(3, 0) };
    let mut any = || rng.below(nodes as u64) as usize;
    let config = config.gone([any()]).gone([]);
    if any() < 2 { config.leaves(any()).stays() } else { config }
}

/// A property of a system whose registers remember so many operations, with its name.
type Judge = (&'static str, fn(&System, usize) -> bool);

/// Returns the invariants of a configuration that do not need its actors.
fn invariants(config: &Config) -> Vec<Judge> {
    let mut all: Vec<Judge> = vec![
        (Claim::Linearizable.name(), |it, _| it.history().is_linearizable()),
        (Claim::ListingsCurrent.name(), |it, _| it.history().are_listings_current()),
        (Claim::OneValuePerBallot.name(), |it, _| is_one_value_per_ballot(it)),
        (Claim::OneLineage.name(), is_one_lineage),
        (Claim::Held.name(), is_held),
        (Claim::AtMostOnce.name(), |it, _| is_at_most_once(it)),
        (Claim::RefusedForGood.name(), |it, _| is_refused_for_good(it)),
        (Claim::OneView.name(), |it, _| is_one_view(it)),
        (Claim::EpochsAdvance.name(), |it, _| it.history().decisions().advance()),
        (Claim::IncarnationsGrow.name(), |it, _| it.history().starts_grow()),
    ];
    if config.has_runs() {
        all.retain(|(name, _)| *name != Claim::Held.name());
    }
    if config.is_annotated() {
        all.push((ANNOTATIONS_KEPT, |it, _| are_annotations_kept(it)));
    }
    if config.purges_one_key_in_place() {
        all.push((Claim::GoneForGood.name(), |it, _| is_gone_for_good(it)));
        all.push((PURGED_IS_CHOSEN, is_purged_chosen));
    }
    all.push((Claim::Durable.name(), |it, _| is_durable(it, |id| it.is_ahead_of_disk(id))));
    all
}

/// Prepares a model and its invariants for a random walk.
pub fn walked(config: &Config, model: Model) -> Walked<Actor> {
    let recent = config.recent;
    let boxed = |(name, holds): Judge| -> Invariant<Actor> {
        (name, Box::new(move |it| holds(it, recent)))
    };
    let mut invariants = Vec::from_iter(invariants(config).into_iter().map(boxed));
    let actors = model.actors().to_vec();
    let has_groups = actors.iter().any(|actor| actor.traffic.has_groups());
    let is_listed = move |it: &System| {
        let synced = |id| (!it.is_ahead_of_disk(id)).then(|| &it.states[usize::from(id)]);
        is_listed_chosen(&actors, it, synced)
    };
    invariants.push((LISTED_IS_CHOSEN, Box::new(is_listed)));
    if has_groups {
        invariants.push((ON_DISK, Box::new(are_promises_on_disk)));
    }
    Walked {
        model,
        invariants,
        note_views,
        note_state: note_listing::<Actor>,
        is_finished: Actor::is_finished,
        lengths: &LENGTHS,
        bounds: None,
    }
}

/// Removes the bounds of a user's system, so that it can be walked, and returns them separately.
pub fn unbounded(config: Config) -> (Config, Bounds<Actor>) {
    let (crashes, last_epoch) = (config.crashes, EPOCH + config.views);
    let bounds = Bounds { crashes, last_epoch, decided: |store| Some(decided(store)?.epoch) };
    (Config { reached: Vec::new(), ..config.unbounded(CrashTargets::All) }, bounds)
}

type System = Live<Actor>;

impl Access for System {
    fn history(&self) -> &History {
        &self.history
    }

    fn states(&self) -> impl Iterator<Item = &ActorState<ProofStore>> {
        self.states.iter().map(Actor::state)
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.disks.iter().map(Option::as_ref)
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Message>> {
        Live::messages(self)
    }

    fn nodes(&self) -> Vec<Rc<StoredNode>> {
        cached_nodes(self.stores())
    }
}

/// Decodes the nodes' stores. Caches the last result per node, since a step changes only one store.
fn cached_nodes<'a>(disks: impl Iterator<Item = Option<&'a ProofStore>>) -> Vec<Rc<StoredNode>> {
    type Cache = QuickMap<usize, (u64, Option<Rc<StoredNode>>)>;
    thread_local! {
        static CACHE: RefCell<Cache> = RefCell::default();
    }
    CACHE.with_borrow_mut(|known| {
        let nodes = disks.enumerate().filter_map(|(id, disk)| {
            let (disk, (digest, held)) = (disk?, known.entry(id).or_default());
            if *digest != disk.digest() {
                (*digest, *held) = (disk.digest(), StoredNode::of(Id::from(id), disk).map(Rc::new));
            }
            held.clone()
        });
        nodes.collect()
    })
}
