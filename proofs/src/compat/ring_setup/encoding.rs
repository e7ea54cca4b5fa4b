//! Converts between [`Setup`] and [`Config`]. Options for which `Setup` has no field are sentinel
//! values in its other fields, or combinations of those.

use super::Setup;
use crate::checker::reduce::Pruning;
use crate::ring::traffic::Traffic;
use crate::ring::{Config, CrashTargets, Reached};

/// The sentinel value of `Setup::crashes` that selects a random walk with unlimited crashes.
const UNBOUNDED: u8 = u8::MAX;

/// The value of `Setup::coordinators` that, in a random walk, means three coordinators and a
/// standby.
const WITH_STANDBY: usize = 4;

/// The sole entry of `Setup::gives_up` in a bounded model whose last coordinator is a standby.
const STANDBY: usize = usize::MAX;

/// The sentinel value of `Setup::floored` that selects slow clients.
const SLOW_CLIENTS: usize = usize::MAX;

impl Setup {
    /// Returns the configuration that this encodes. It has no groups.
    pub(crate) fn config(&self) -> Config {
        let is_walk = self.crashes == UNBOUNDED;
        let all_crash = matches!(self.mortal, CrashTargets::All | CrashTargets::Whole);
        let has_plan = !self.plan.is_empty();
        let names_standby = self.gives_up == [STANDBY];
        Config {
            has_standby: names_standby || is_walk && !has_plan && self.coordinators == WITH_STANDBY,
            views: if has_plan { 0 } else { self.views },
            listed_view: if has_plan { self.views } else { 0 },
            removes_during_move: self.reform && self.reached.contains(&Reached::Fetched),
            gives_up: if names_standby { Vec::new() } else { self.gives_up.clone() },
            is_unbounded: is_walk,
            all_disks_slow: is_walk || self.syncs && all_crash,
            floored: self.floored.filter(|node| *node != SLOW_CLIENTS),
            slow_clients: self.floored == Some(SLOW_CLIENTS),
            traffic: Traffic::Single,
            all_features: self.deadlines && self.riders && self.sweeps && self.repairs.is_some(),
            pruning: if is_walk { Pruning::Off } else { Pruning::On },
            nodes: self.nodes,
            ring: self.ring.clone(),
            plan: self.plan.clone(),
            coordinators: self.coordinators,
            gone: self.gone.clone(),
            leaver: self.leaver,
            stays: self.stays,
            reform: self.reform,
            clients: self.clients.clone(),
            recent: self.recent,
            attempts: self.attempts,
            rounds: self.rounds,
            crashes: self.crashes,
            mortal: self.mortal,
            syncs: self.syncs,
            key: self.key,
            replicas: self.replicas,
            fetching: self.fetching,
            parts: self.parts,
            before: self.before,
            crowded: self.crowded,
            planted: self.planted.clone(),
            sweeps: self.sweeps,
            repairs: self.repairs.clone(),
            late: self.late,
            riders: self.riders,
            deadlines: self.deadlines,
            lossy: self.lossy,
            reached: self.reached.clone(),
        }
    }
}

impl From<Config> for Setup {
    /// Encodes a configuration, without the options that have no sentinel.
    fn from(config: Config) -> Self {
        let names_standby = config.has_standby && !config.is_unbounded;
        Setup {
            views: if config.plan.is_empty() { config.views } else { config.listed_view },
            gives_up: if names_standby { vec![STANDBY] } else { config.gives_up },
            floored: if config.slow_clients { Some(SLOW_CLIENTS) } else { config.floored },
            nodes: config.nodes,
            ring: config.ring,
            plan: config.plan,
            coordinators: config.coordinators,
            gone: config.gone,
            leaver: config.leaver,
            stays: config.stays,
            reform: config.reform,
            clients: config.clients,
            recent: config.recent,
            attempts: config.attempts,
            rounds: config.rounds,
            crashes: config.crashes,
            mortal: config.mortal,
            syncs: config.syncs,
            key: config.key,
            replicas: config.replicas,
            fetching: config.fetching,
            parts: config.parts,
            before: config.before,
            crowded: config.crowded,
            planted: config.planted,
            sweeps: config.sweeps,
            repairs: config.repairs,
            late: config.late,
            riders: config.riders,
            deadlines: config.deadlines,
            lossy: config.lossy,
            reached: config.reached,
        }
    }
}
