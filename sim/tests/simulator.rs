//! Tests of the simulator. They need its namespaces and its kernel, so `.ci/sim` runs them.

#![cfg(target_os = "linux")]

#[path = "simulator/chainring.rs"]
mod chainring;
#[path = "simulator/clocks.rs"]
mod clocks;
#[path = "simulator/control.rs"]
mod control;
#[path = "simulator/disks.rs"]
mod disks;
#[path = "simulator/harness.rs"]
mod harness;
#[path = "simulator/launcher.rs"]
mod launcher;
#[path = "simulator/plans.rs"]
mod plans;
#[path = "simulator/power.rs"]
mod power;
#[path = "simulator/processors.rs"]
mod processors;
#[path = "simulator/tcp.rs"]
mod tcp;
#[path = "simulator/udp.rs"]
mod udp;
