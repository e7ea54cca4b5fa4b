//! A Chainring process: what stands between its actors, its clients and its operators.
//!
//! The actors are `chainring-model`'s, and `chainring-runtime` runs them as it runs any stateright
//! actor. This library is the rest of a node.
//!
//! Modules, lowest layer first. Each imports only earlier ones.
//!
//! - [`files`] reads text as editors save it, and writes files atomically.
//! - [`resp`] is the Redis protocol, and knows a node only as its [`Service`](resp::Service).
//!   [`status`] is what a node reports to `chainring status`. [`tell`] logs without blocking.
//! - [`config`] is the cluster file.
//! - [`node`] runs the actors of a chain or a ring. [`local`] has free ports and faulty links for
//!   clusters on one machine.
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
//! The program speaks to its node as to any other, by a Redis client. The node runs on threads of
//! its own, so any tokio runtime may start it. Dropping it waits briefly for those threads. A node
//! on another machine gets its stores by [`node::stores::init`], once in its life, and never
//! because they are missing.

#[doc(inline)]
pub use chainring_server::*;
