//! Tells a pause of the disk from one of the cluster. No write is faster than a sync, and a disk
//! may stall by itself, as it does while it discards the files of an earlier measurement.

use chainring_examples::{Anything, Stop};
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// What `measure` returns, and the slowest sync of an unrelated file meanwhile.
pub fn slowest_sync_during<T>(measure: impl FnOnce() -> Anything<T>) -> Anything<(T, Duration)> {
    let stop = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let (stopping, probe) = (Stop(stop), scope.spawn(|| slowest_sync(stop)));
        let measured = measure()?;
        drop(stopping);
        Ok((measured, probe.join().map_err(|_| "the probe of the disk panicked")??))
    })
}

fn slowest_sync(stop: &AtomicBool) -> io::Result<Duration> {
    let (file, mut worst) = (tempfile::tempfile()?, Duration::ZERO);
    while !stop.load(Ordering::Relaxed) {
        let began = Instant::now();
        file.write_all_at(&[1; 4096], 0)?;
        file.sync_data()?;
        worst = worst.max(began.elapsed());
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(worst)
}
