//! The program from outside: clusters of real processes, and what its commands and its front door
//! say. All of this is one test program, because a program a file took minutes to build.
//!
//! All tests of one file: `cargo test --release --test program went_back`.
//!
//! Tests run the newest feature level, with the inputs that a node gives a batch. In all crates, a
//! test of an older level names it, as in `Store::at` or `Path::LevelOne`, and `at_each_level!`
//! runs one test at several levels.

mod any_node;
mod backups;
mod batches;
mod bench;
mod busy;
mod causes;
mod certificate;
mod check;
mod clients;
mod clocks;
mod cluster;
mod coordinators;
mod copies;
mod deployments;
mod disk;
mod distant;
mod diverged;
mod door;
mod explore;
mod exports;
mod files;
mod growing;
mod guard;
mod handover;
mod harness;
mod hash_tags;
mod interface;
mod large_entries;
mod limits;
mod links;
mod listings;
mod loops;
mod lossy;
mod lost_member;
mod manual;
mod members;
mod metadata;
mod min_copies;
mod monitoring;
mod moves;
mod networks;
mod operate;
mod operations;
mod outage;
mod outputs;
mod programs;
mod prove;
mod replay;
mod resp;
mod returns;
mod ring;
mod rolling;
mod sealed;
mod seeds;
mod service;
mod several_chains;
mod telling;
mod tls;
mod torture;
mod two_files;
mod unoptimized;
mod upgrade;
mod views;
mod went_back;
mod zones;
