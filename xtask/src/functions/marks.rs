//! The mark that a function leaves when it is first entered.
//!
//! `cargo xtask functions` puts this file into its copy of `model/store/`, as the module `marks`.
//! A mark is an empty file in the folder that `FUNCTION_MARKS` names. So many processes share one
//! folder, a killed node loses no mark, and torture's limit on the size of files stops none.

use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The environment variable that names the folder.
pub const FOLDER: &str = "FUNCTION_MARKS";

/// Leaves the mark `name`, unless this process already has.
#[inline]
pub fn enter(is_marked: &AtomicBool, name: &str) {
    if !is_marked.load(Relaxed) {
        mark(name);
        is_marked.store(true, Relaxed);
    }
}

#[cold]
fn mark(name: &str) {
    // The process of `torture` is the clients and the judge. Only those that it starts count.
    let is_judge = std::env::args_os().nth(1).is_some_and(|command| command == "torture");
    if let Some(folder) = std::env::var_os(FOLDER).filter(|_| !is_judge) {
        File::create(Path::new(&folder).join(name)).expect("the folder of marks can be written");
    }
}
