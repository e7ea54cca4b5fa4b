//! Models whose sizes and operations come from the command line.
//!
//! The name of such a model spells out its settings, as in `chain,replicas=4,ops=set_x_a+get_x`. So
//! it can stand wherever a model's name can, also in a URL.

use super::system::{ActorSystem, Config};
use crate::checker::entry::Entry;
use crate::checker::intern::Interned;
use crate::{chain, ring};
use chainring_model::kv::{Key, Op};

/// Maximum number of nodes. The ring's symmetry reduction tries every order of them.
const MAX_NODES: usize = 7;

/// The number of nodes on which a ring keeps a key.
const RING_REPLICAS: usize = 3;

/// Maximum number of clients.
const MAX_CLIENTS: usize = 6;

/// Maximum number of operations of a client, of crashes, and of view changes.
const MAX_EVENTS: usize = 8;

/// Maximum length of a value.
const MAX_VALUE_BYTES: usize = 8;

/// The setting that switches on a ring's groups, and no other feature. Only the guided run needs
/// it, so it has no flag.
const GROUPS: &str = "groups";

/// The settings of a model. Each has the name of its flag.
struct System {
    replicas: usize,
    joiners: usize,
    coordinators: usize,
    crashes: u8,
    views: u64,
    all_features: bool,
    groups: bool,
    /// The operations of each client.
    clients: Vec<Vec<(Key, Op)>>,
}

/// Returns whether a name is meant for this module.
pub fn is_custom(name: &str) -> bool {
    name.starts_with("chain,") || name.starts_with("ring,")
}

/// Builds the model that a name describes.
///
/// # Errors
/// When a setting is unknown or out of range. The sentence names its flag.
pub fn entry(name: &str) -> Result<ActorSystem, String> {
    let config = config(name)?;
    let name = Interned::get(Interned::new(name.to_string()));
    Ok(Entry::new(name, "a custom system", config).into())
}

fn config(name: &str) -> Result<Config, String> {
    match name.split_once(',') {
        Some(("chain", it)) => Ok(Config::Chain(System::parse(it, &["x", "y"])?.chain())),
        Some(("ring", it)) => Ok(Config::Ring(System::parse(it, &["x"])?.ring())),
        _ => Err(format!("`{name}` has to begin with `chain,` or `ring,`")),
    }
}

/// Builds the system that a name describes for random walks, which have all features on.
pub(crate) fn walked(name: &str) -> Result<Config, String> {
    match config(name)? {
        Config::Ring(_) => config(&format!("{name},all-features")),
        // A chain's walk switches the features on itself, and must keep the number of copies.
        chain => Ok(chain),
    }
}

/// Says why a system with crashes or view changes has no failover, if it has none.
pub fn caveat(entry: &ActorSystem) -> Option<&'static str> {
    match &entry.config {
        Config::Chain(it) if it.crashes == 0 && (it.views == 0 || it.joiners > 0) => None,
        Config::Chain(it) if it.replicas + it.joiners <= it.copies => Some(
            "This chain needs all its members for `min-copies`, so a failed node is never removed. \
             Raise --replicas, and give --views 1, to check a failover.",
        ),
        Config::Chain(it) if it.views == 0 => Some(
            "This system has no view change, so a crashed node always restarts and is never \
             removed. Add --views 1 to check a failover.",
        ),
        Config::Ring(it) if it.crashes == 0 && (it.views == 0 || it.nodes > it.ring.len()) => None,
        Config::Ring(it) if it.nodes <= RING_REPLICAS || it.views < 2 => Some(
            "In this system a failed node is never removed: a ring needs a fourth node and two \
             view changes for that. Give --replicas 4 --views 2 to check a removal.",
        ),
        _ => None,
    }
}

impl System {
    fn parse(settings: &str, keys: &[&str]) -> Result<Self, String> {
        let (mut replicas, mut joiners, mut coordinators, mut crashes) = (3, 0, 1, 0);
        let (mut clients, mut views, mut scripts, mut all_features) = (None, None, vec![], false);
        let mut groups = false;
        for setting in settings.split(',') {
            let (flag, value) = setting.split_once('=').unwrap_or((setting, ""));
            let within = |least: usize, most: usize| {
                let number = value.parse().ok().filter(|it| (least..=most).contains(it));
                number.ok_or_else(|| format!("--{flag} is `{value}`: choose {least} to {most}"))
            };
            match flag {
                "replicas" => replicas = within(1, MAX_NODES)?,
                "joiners" => joiners = within(0, MAX_NODES - 1)?,
                "coordinators" => coordinators = within(1, MAX_NODES)?,
                "clients" => clients = Some(within(1, MAX_CLIENTS)?),
                "crashes" => crashes = within(0, MAX_EVENTS)? as u8,
                "views" => views = Some(within(0, MAX_EVENTS)?),
                "ops" => scripts.push(script(value, keys)?),
                "all-features" if value.is_empty() => all_features = true,
                GROUPS if value.is_empty() => groups = true,
                _ => {
                    return Err(format!("`{setting}` is no setting: see `chainring check --help`"));
                }
            }
        }
        if replicas + joiners > MAX_NODES {
            return Err(format!("--replicas and --joiners may add up to {MAX_NODES} at most"));
        }
        let clients = clients.unwrap_or(scripts.len().clamp(1, MAX_CLIENTS));
        if scripts.len() > clients {
            return Err(format!("--ops is given more than once a client: there are {clients}"));
        }
        let views = views.unwrap_or(2 * joiners) as u64;
        if joiners > 0 && views == 0 {
            return Err(
                "a join takes one view change to begin and one to end: raise --views".into()
            );
        }
        if scripts.is_empty() {
            scripts = vec![script("incr_x+get_x", keys)?];
        }
        let clients = scripts.into_iter().cycle().take(clients).collect();
        Ok(System {
            replicas,
            joiners,
            coordinators,
            crashes,
            views,
            all_features,
            groups,
            clients,
        })
    }

    /// Builds a chain. The first client reads at the tail, the next one at its predecessor, and so
    /// on.
    fn chain(self) -> chain::Config {
        let clients = self.clients.into_iter().zip((0..self.replicas).rev().cycle());
        let clients = clients.map(|(ops, nearest)| chain::Client {
            lanes: vec![ops],
            ..chain::Client::new([]).near(nearest)
        });
        let config = chain::Config::new(self.replicas, clients);
        let config = match self.all_features {
            true => config.shipped(self.coordinators, self.views),
            false if self.replicas >= 3 => {
                config.like_a_node().views(self.coordinators, self.views)
            }
            false => config.retaining(8).views(self.coordinators, self.views),
        };
        let config = chain::Config {
            joiners: self.joiners,
            // A short chain keeps one copy, as in a new cluster file, so that it can lose a member.
            copies: if self.replicas < 3 && !self.all_features { 1 } else { self.replicas.min(2) },
            // A run may use up its views or ballots while a client still waits.
            ends_early: self.views > 0,
            ..config.crashes(self.crashes, chain::CrashTargets::All)
        };
        config.in_batches()
    }

    /// Builds a ring. Its first node may be reported as failed if the view can change.
    fn ring(self) -> ring::Config {
        let clients = self.clients.into_iter().enumerate();
        let clients = clients.map(|(gateway, ops)| ring::Client { gateway, ops, lists: false });
        let nodes = self.replicas + self.joiners;
        let mut config =
            ring::Config::new(clients).nodes(nodes).views(self.coordinators, self.views);
        config.ring = (0..self.replicas).collect();
        if self.views > 0 {
            config = config.gone([0]);
        }
        if self.all_features {
            config = config.shipped(0..nodes);
        } else if !self.groups {
            config = config.without_groups();
        }
        config.crashes(self.crashes, ring::CrashTargets::All).in_batches()
    }
}

/// Parses one client's operations, such as `set_x_a+get_x`.
fn script(text: &str, keys: &[&str]) -> Result<Vec<(Key, Op)>, String> {
    if text.split('+').count() > MAX_EVENTS {
        return Err(format!("--ops takes at most {MAX_EVENTS} operations"));
    }
    let parse = |text: &str| {
        operation(text, keys).ok_or_else(|| {
            format!(
                "`{}` in --ops is no operation. Write `get KEY`, `set KEY VALUE`, `incr KEY` or \
                 `del KEY`, with commas between them. KEY is {}, and VALUE has up to \
                 {MAX_VALUE_BYTES} letters or digits",
                text.replace('_', " "),
                keys.join(" or ")
            )
        })
    };
    text.split('+').map(parse).collect()
}

fn operation(text: &str, keys: &[&str]) -> Option<(Key, Op)> {
    let is_value = |it: &str| {
        (1..=MAX_VALUE_BYTES).contains(&it.len()) && it.bytes().all(|it| it.is_ascii_alphanumeric())
    };
    let words: Vec<_> = text.split('_').collect();
    let key = words.get(1).filter(|key| keys.contains(key))?;
    let op = match (&*words[0].to_ascii_lowercase(), &words[2..]) {
        ("get", []) => Op::Get,
        ("set" | "put", [value]) if is_value(value) => Op::Put((*value).into()),
        ("incr", []) | ("incrby", ["1"]) => Op::Increment(1),
        ("del", []) => Op::Delete,
        _ => return None,
    };
    Some(((*key).into(), op))
}
