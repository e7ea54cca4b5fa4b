//! Raises the file descriptor limit, and derives the maximum number of client connections from it.
//!
//! If a growing store cannot open a file, the whole node stops, whereas a refused connection
//! affects only one client. Some descriptors are therefore reserved for the stores, the log and the
//! UDP socket.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// File descriptors reserved for the node itself: a fixed number, plus some per actor and per
/// event loop.
const RESERVE: u64 = 128;
const FOR_EACH_ACTOR: u64 = 4;
const FOR_EACH_LOOP: u64 = 4;

/// Raises the soft limit on file descriptors to the hard limit. Returns the resulting limit, or
/// `None` if there is none.
pub fn raise() -> Option<u64> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current != maximum {
        // This needs no privilege. If it fails anyway, the old limit stays.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    }
    getrlimit(Resource::Nofile).current
}

/// Returns how many of `wanted` connections fit within the descriptor `limit` after the node's
/// reserve, but at least one.
pub fn connections(wanted: usize, actors: usize, loops: u32, limit: Option<u64>) -> usize {
    let further_loops = u64::from(loops.saturating_sub(1));
    let reserve = RESERVE + FOR_EACH_ACTOR * actors as u64 + FOR_EACH_LOOP * further_loops;
    let room = limit.map_or(u64::MAX, |limit| limit.saturating_sub(reserve));
    wanted.min(usize::try_from(room).unwrap_or(usize::MAX)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_never_take_the_reserve() {
        assert_eq!(connections(10_000, 3, 1, None), 10_000);
        assert_eq!(connections(10_000, 3, 1, Some(1 << 20)), 10_000);
        assert_eq!(connections(10_000, 3, 1, Some(1024)), 1024 - 128 - 12);
        assert_eq!(connections(10_000, 3, 33, Some(1024)), 1024 - 128 - 12 - 128);
        assert_eq!(connections(10, 3, 1, Some(1024)), 10);
        assert_eq!(connections(10_000, 3, 1, Some(64)), 1);
    }

    #[test]
    fn the_soft_limit_becomes_the_hard_one() {
        let limit = raise();
        assert_eq!(limit, getrlimit(Resource::Nofile).maximum);
    }
}
