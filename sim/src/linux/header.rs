//! The start of the file that holds the state of a simulation. It is `Header` in
//! `sim/preload/world.h`: three numbers for the library, and then seven from it.

use crate::options::Options;
use std::fs::File;
use std::io::{self, Read};
use std::time::Duration;

const SETTINGS: usize = 3;
const RESULTS: usize = 7;

/// What the library reports of a run.
pub struct Results {
    pub hash: u64,
    pub time: Duration,
    pub calls: u64,
    pub processes: u64,
    pub lost_sectors: u64,
    pub lost_names: u64,
    /// Whether some program has run without the library.
    pub lacks_library: bool,
}

/// Creates the file.
pub fn write(path: &str, options: &Options) -> io::Result<()> {
    let time_limit = options.time_limit.as_nanos().try_into().unwrap_or(u64::MAX);
    let settings: [u64; SETTINGS] = [options.seed, time_limit, options.trace.is_some().into()];
    let numbers = settings.into_iter().chain([0; RESULTS]);
    std::fs::write(path, Vec::from_iter(numbers.flat_map(u64::to_ne_bytes)))
}

/// Reads the results from the file.
pub fn read(path: &str) -> io::Result<Results> {
    let mut numbers = [[0; 8]; SETTINGS + RESULTS];
    File::open(path)?.read_exact(numbers.as_flattened_mut())?;
    let [.., hash, now, calls, processes, lost_sectors, lost_names, is_loading] =
        numbers.map(u64::from_ne_bytes);
    Ok(Results {
        hash,
        time: Duration::from_nanos(now),
        calls,
        processes,
        lost_sectors,
        lost_names,
        lacks_library: processes == 0 || is_loading != 0,
    })
}
