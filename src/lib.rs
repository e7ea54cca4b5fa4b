//! A Chainring process: what stands between its actors, its clients and its operators.
//!
//! The actors are `chainring-model`'s, and `chainring-runtime` runs them as it runs any stateright
//! actor. This library is the rest of a node.
//!
//! From below, and each room names only those above it in this list:
//!
//! - [`files`] reads text as editors save it, and writes files whole or not at all.
//! - [`resp`] is the Redis protocol, and knows a node as its [`Service`](resp::Service) only;
//!   [`status`] is what a node says of itself to `chainring status`; [`tell`] writes log lines, and
//!   lets nothing wait for them.
//! - [`config`] is the cluster file.
//! - [`ports`] finds free ports, and [`links`] are links that misbehave on purpose: for clusters on
//!   one machine.
//! - `protocol` says what a node has to know of a protocol: types, and pure functions of them.
//! - [`stores`] makes and opens a node's stores; [`trace`] records what its actors do, and replays
//!   it; [`gateway`] is the way of an operation to an actor, and back.
//! - `board` is what a node's actors show of themselves.
//! - `operate` answers what operators ask, and questions about all keys.
//! - `front` is a node as [`resp`] sees it, and [`node`] puts all of this together: the only file
//!   that knows all.
//!
//! # A node inside a program
//!
//! `chainring node` is a few lines around [`node::Node`], and so is any other program that has a
//! node in its process. `chainring cluster chain --only-init` makes the cluster file, its key and
//! the stores of all nodes:
//!
//! ```no_run
//! use chainring::config::Cluster;
//! use chainring::node::{Node, NodeOptions};
//! use std::path::Path;
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let base = Path::new("chainring-data"); // what the paths in the cluster file are relative to
//! let file = base.join("cluster.toml");
//! let cluster = Cluster::read(&file)?;
//! let options = NodeOptions { follow: Some(file), ..NodeOptions::default() };
//! let node = Node::start(&cluster, cluster.node(1)?, base, options).await?;
//! println!("Redis clients connect to {}", node.resp());
//! node.serve(async { drop(tokio::signal::ctrl_c().await) }).await?;
//! # Ok(())
//! # }
//! ```
//!
//! The program speaks to its node as to any other, by a Redis client. Its actors compute on one
//! thread. So give it a tokio runtime of that kind (`Builder::new_current_thread`), on a thread
//! where nothing else blocks: without a turn for a while, it loses its lease and its place. A node
//! on another machine gets its stores by [`stores::init`], once in its life, and never because they
//! are missing.

mod board;
pub mod compat;
pub mod config;
pub mod files;
mod front;
pub mod gateway;
pub mod links;
pub mod node;
mod operate;
pub mod ports;
mod protocol;
pub mod resp;
pub mod status;
pub mod stores;
pub mod tell;
pub mod trace;

#[doc(no_inline)]
pub use compat::*;
