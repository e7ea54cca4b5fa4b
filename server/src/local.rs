//! Clusters on one machine: free ports, faulty links, and nodes as child processes.

pub mod links;
// What `--network` simulates. It is not part of the stable API.
#[doc(hidden)]
pub mod network;
pub mod ports;
// The launcher of the program, its tests and `cargo xtask`. It is not part of the stable API.
#[doc(hidden)]
pub mod processes;
