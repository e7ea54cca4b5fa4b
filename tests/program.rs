//! The program from outside: clusters of real processes, and what its commands and its front door
//! say. All of this is one test program, because a program a file took minutes to build.
//!
//! One file of it: `cargo test --release --workspace --test program went_back`.

mod backups;
mod batches;
mod bench;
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
mod diverged;
mod door;
mod explore;
mod exports;
mod files;
mod guard;
mod handover;
mod harness;
mod hash_tags;
mod interface;
mod links;
mod listings;
mod loops;
mod lossy;
mod lost_member;
mod manual;
mod members;
mod min_copies;
mod monitoring;
mod moves;
mod operate;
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
mod telling;
mod tls;
mod torture;
mod two_files;
mod upgrade;
mod views;
mod went_back;
