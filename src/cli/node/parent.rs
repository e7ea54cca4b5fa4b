//! Ends a node with the process that started it.

use rustix::process::Signal;
use std::io;

/// Has this process get SIGTERM when its parent ends.
#[cfg(target_os = "linux")]
pub fn end_with_parent() -> io::Result<()> {
    Ok(rustix::process::set_parent_process_death_signal(Some(Signal::TERM))?)
}

/// The fallback for systems without a parent-death signal: watches for a change of the parent.
#[cfg(not(target_os = "linux"))]
pub fn end_with_parent() -> io::Result<()> {
    use rustix::process::{getpid, getppid, kill_process};

    let parent = getppid();
    let watch = move || {
        while getppid() == parent {
            std::thread::sleep(std::time::Duration::from_millis(200));
        }
        kill_process(getpid(), Signal::TERM)
    };
    std::thread::Builder::new().name("parent".to_string()).spawn(watch).map(drop)
}
