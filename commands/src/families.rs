//! The table of the commands that work on data, which are all but those that run scripts.

use crate::spec::Spec;
use crate::{
    bits, expiry, hashes, keys, lists, memory, server, sets, sorted_sets, streams, strings,
};
use crate::{dump, geo, hyperloglog, sort};
use std::sync::LazyLock;

/// The size of the hash table, which is several times the number of commands.
const SLOTS: usize = 1024;

/// Every command, family by family.
pub(crate) fn all() -> impl Iterator<Item = &'static Spec> {
    let families = [
        strings::COMMANDS,
        bits::COMMANDS,
        keys::COMMANDS,
        expiry::COMMANDS,
        dump::COMMANDS,
        sort::COMMANDS,
        server::COMMANDS,
        memory::COMMANDS,
        lists::COMMANDS,
        hashes::COMMANDS,
        hashes::expiry::COMMANDS,
        sets::COMMANDS,
        sorted_sets::COMMANDS,
        streams::COMMANDS,
        hyperloglog::COMMANDS,
        geo::COMMANDS,
    ];
    families.into_iter().flatten()
}

/// The command with this name, in any case.
pub(crate) fn lookup(name: &[u8]) -> Option<&'static Spec> {
    static TABLE: LazyLock<[Option<&Spec>; SLOTS]> = LazyLock::new(|| {
        let mut table = [None; SLOTS];
        for spec in all() {
            let free = slots(spec.name().as_bytes()).find(|slot| table[*slot].is_none());
            table[free.expect("there are more slots than commands")] = Some(spec);
        }
        table
    });
    let mut candidates = slots(name).map_while(|slot| TABLE[slot]);
    candidates.find(|spec| name.eq_ignore_ascii_case(spec.name().as_bytes()))
}

/// The slots in which a name may be, in the order of linear probing.
fn slots(name: &[u8]) -> impl Iterator<Item = usize> + use<> {
    let mix = |hash: usize, byte: &u8| (hash * 33 + usize::from(byte | 0x20)) % SLOTS;
    let first = name.iter().take(32).fold(0, mix);
    (first..SLOTS).chain(0..first)
}
