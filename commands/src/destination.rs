//! Finds the chain of an encoded item.

use crate::args::database;
use crate::codec::Reader;
use crate::fact::Fact;
use crate::ownership::whole_databases;
use crate::run::{Header, Item, Run};
use crate::shard_map::ShardMap;
use crate::spec::Spec;
use crate::table::lookup;

/// Where an item has to go.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Destination {
    /// To this chain.
    Chain(u32),
    /// To any of the [active](ShardMap::active) chains.
    Any,
    /// Nowhere: its keys are in different chains.
    Apart,
    /// Nowhere: it needs all keys of a database or the only copy of the functions, and these are
    /// in several chains.
    NeedsOneChain,
}

/// What an item needs of its chain.
#[derive(Clone, Copy)]
pub(crate) enum Need<'a> {
    Key(u8, &'a [u8]),
    Database(u8),
    /// That no other chain has a copy of the functions.
    Functions,
    /// If nothing else decides, the chain of this database, where a script may look for keys.
    Script(u8),
    /// If nothing else decides, chain 0, which puts all messages in one order.
    Channel,
}

impl Destination {
    /// Finds the destination of a command in the database `db`.
    pub fn of_command(map: &ShardMap, db: u8, spec: &Spec, words: &[&[u8]]) -> Destination {
        Destination::of_needs(map, |each| needs_of_command(db, spec, words, each))
    }

    /// Finds the destination of an item that was written without a header.
    pub fn of_item(map: &ShardMap, item: &[u8]) -> Destination {
        let run = Run::decode_items(Header::default(), &mut Reader(item));
        Destination::of_needs(map, |each| {
            if let Some(run) = &run {
                run.items.iter().for_each(|item| needs(run, item, each));
            }
        })
    }

    fn of_needs(map: &ShardMap, list: impl FnOnce(&mut dyn FnMut(Need))) -> Destination {
        let (mut found, mut preferred) = (Destination::Any, None);
        list(&mut |need| {
            let chain = match need {
                Need::Key(db, key) => Some(map.place(db, key)),
                Need::Database(db) => map.sole_owner(db),
                Need::Functions => (map.active() == [0]).then_some(0),
                Need::Script(db) => return preferred = map.sole_owner(db).or(Some(0)),
                Need::Channel => return preferred = preferred.or(Some(0)),
            };
            found = match (found, chain) {
                (Destination::NeedsOneChain, _) | (_, None) => Destination::NeedsOneChain,
                (Destination::Any, Some(chain)) => Destination::Chain(chain),
                (found, Some(chain)) if found == Destination::Chain(chain) => found,
                _ => Destination::Apart,
            };
        });
        preferred.filter(|_| found == Destination::Any).map_or(found, Destination::Chain)
    }
}

/// Decodes an item that is one command, as its database, its definition and its words.
pub fn command_in(item: &[u8]) -> Option<(u8, &'static Spec, Vec<&[u8]>)> {
    let run = Run::decode_items(Header::default(), &mut Reader(item))?;
    let [Item::Command { db, .. }] = run.items[..] else { return None };
    Some((db, resolve(&run.words)?, run.words))
}

pub(crate) fn resolve(words: &[&[u8]]) -> Option<&'static Spec> {
    lookup(words[0])?.resolve(words).ok()
}

/// Passes `each` what an item needs.
pub(crate) fn needs(run: &Run, item: &Item, each: &mut dyn FnMut(Need)) {
    let (mut db, steps) = match item {
        Item::Command { db, .. } => (*db, std::slice::from_ref(item)),
        Item::Watch { db, keys } => return keys.iter().for_each(|key| each(Need::Key(*db, key))),
        Item::Exec { db, watched, steps } => {
            watched.iter().for_each(|(db, key, _)| each(Need::Key(*db, key)));
            (*db, &steps[..])
        }
        Item::Notifications(Some(_)) => return each(Need::Functions),
        _ => return,
    };
    for step in steps {
        let Item::Command { words, .. } = step else { continue };
        let words = &run.words[words.clone()];
        match resolve(words) {
            Some(spec) if spec.has(Fact::Selects) => db = database(words[1]).unwrap_or(db),
            Some(spec) => needs_of_command(db, spec, words, each),
            None => {}
        }
    }
}

fn needs_of_command(db: u8, spec: &Spec, words: &[&[u8]], each: &mut dyn FnMut(Need)) {
    spec.keys(words).for_each(|at| each(Need::Key(db, words[at])));
    whole_databases(spec, words, db).into_iter().for_each(|db| each(Need::Database(db)));
    if spec.changes_functions() {
        each(Need::Functions);
    } else if spec.is_eval() || spec.has(Fact::CallsFunction) || spec.has(Fact::PicksKey) {
        each(Need::Script(db));
    } else if spec.group() == "pubsub" {
        each(Need::Channel);
    }
}
