//! Converts between [`Setup`] and [`Config`]. Options for which `Setup` has no field are sentinel
//! values in its other fields, or combinations of those.

use super::Setup;
use crate::chain::config::{Change, Fault, Features};
use crate::chain::{Config, CrashTargets, Stored};
use crate::checker::reduce::Pruning;

/// The sentinel value of `Setup::crashes` that selects a random walk with unlimited crashes.
const UNBOUNDED: u8 = u8::MAX;

/// The base of the sentinel values in `Setup::given_up`: `FIRST_PLAN + n` selects
/// coordinator-change scenario `n`.
const FIRST_PLAN: usize = 1 << 16;

/// `FIRST_LEAVER + n` in `Setup::given_up` names replica `n` as one that is told to leave.
const FIRST_LEAVER: usize = 1 << 15;

/// The sole entry of `suspects` if no member may be suspected. An empty list means any member.
const NO_MEMBER: usize = 9;

/// The scenarios that `FIRST_PLAN + n` selects.
const CHANGES: [Change; 12] = {
    use Change::*;
    [Only, Leases, Rivals, Removed, Shrink, Back, Recovery, Walk, Again, Overtaken, Fewer, More]
};

impl Setup {
    /// Prevents the coordinators from suspecting any member.
    #[doc(hidden)]
    pub fn without_suspects(self) -> Self {
        self.suspects([NO_MEMBER])
    }

    /// Returns the configuration that this encodes.
    pub(crate) fn config(&self) -> Config {
        let is_walk = self.crashes == UNBOUNDED;
        let plan = self.given_up.first().and_then(|it| it.checked_sub(FIRST_PLAN));
        let encoded = self.given_up.first().and_then(|it| it.checked_sub(FIRST_LEAVER));
        let coordinators_crash_alone = matches!(
            self.mortal,
            CrashTargets::All
                | CrashTargets::Members
                | CrashTargets::Coordinators
                | CrashTargets::Coordinator(_)
        );
        Config {
            is_unbounded: is_walk,
            disks_lost: self.disks_lost && self.faulty_disk().is_none(),
            faulty_disk: self.faulty_disk(),
            suspects: match self.suspects[..] {
                [] => None,
                [NO_MEMBER] if self.replicas + self.joiners <= NO_MEMBER => Some(Vec::new()),
                _ => Some(self.suspects.clone()),
            },
            slow_council: self.slow_council && coordinators_crash_alone,
            all_disks_slow: is_walk || self.slow_council && !coordinators_crash_alone,
            given_up: if encoded.is_some() { Vec::new() } else { self.given_up.clone() },
            leaver: encoded.filter(|_| plan.is_none()),
            change: plan.and_then(|number| CHANGES.get(number).copied()),
            features: self.features(),
            is_upgraded: false,
            shows_failover: false,
            pruning: if is_walk { Pruning::Off } else { Pruning::On },
            replicas: self.replicas,
            joiners: self.joiners,
            taught: self.taught,
            stored: self.stored,
            parts: self.parts,
            retained: self.retained,
            clients: self.clients.clone(),
            crashes: self.crashes,
            mortal: self.mortal,
            late: self.late,
            lossy: self.lossy,
            deadlines: self.deadlines,
            stale_gateways: self.stale_gateways,
            wary_gateways: self.wary_gateways,
            coordinators: self.coordinators,
            proposers: self.proposers,
            rival: self.rival,
            rounds: self.rounds,
            views: self.views,
            impatient: self.impatient,
            heartbeats: self.heartbeats,
            swift_leases: self.swift_leases,
            slow_clients: self.slow_clients,
            hears_late: self.hears_late,
            window: self.window,
            copies: self.copies,
            lax: self.lax,
            behind: self.behind,
            voted: self.voted,
            granted: self.granted,
            overtaken: self.overtaken,
            anew: self.anew,
            complaints: self.complaints,
            cut: self.cut,
            ends_early: self.ends_early,
            grows: self.grows,
            reached: self.reached.clone(),
            absent: self.absent,
        }
    }

    fn faulty_disk(&self) -> Option<(usize, Fault)> {
        let fault = if self.stored == Stored::Value { Fault::WentBack } else { Fault::Differs };
        match (self.mortal, self.disks_lost, self.crashes) {
            (CrashTargets::Replica(member), true, 0) => Some((member, fault)),
            _ => None,
        }
    }

    fn features(&self) -> Features {
        let is_like_a_node = self.copies > 1 && self.retained > 0;
        if self.crashes == UNBOUNDED || is_like_a_node && self.complaints && self.deadlines {
            Features::All
        } else if is_like_a_node {
            Features::LikeANode
        } else {
            Features::Few
        }
    }
}

impl From<Config> for Setup {
    /// Encodes a configuration, without the options that have no sentinel.
    fn from(config: Config) -> Self {
        let plan = config.change.map(|change| FIRST_PLAN + change as usize);
        let request = plan.or(config.leaver.map(|replica| FIRST_LEAVER + replica));
        Setup {
            disks_lost: config.disks_lost || config.faulty_disk.is_some(),
            suspects: match config.suspects {
                Some(none) if none.is_empty() => vec![NO_MEMBER],
                suspects => suspects.unwrap_or_default(),
            },
            slow_council: config.slow_council || config.all_disks_slow && !config.is_unbounded,
            given_up: request.map_or(config.given_up, |request| vec![request]),
            replicas: config.replicas,
            joiners: config.joiners,
            taught: config.taught,
            stored: config.stored,
            parts: config.parts,
            retained: config.retained,
            clients: config.clients,
            crashes: config.crashes,
            mortal: config.mortal,
            late: config.late,
            lossy: config.lossy,
            deadlines: config.deadlines,
            stale_gateways: config.stale_gateways,
            wary_gateways: config.wary_gateways,
            coordinators: config.coordinators,
            proposers: config.proposers,
            rival: config.rival,
            rounds: config.rounds,
            views: config.views,
            impatient: config.impatient,
            heartbeats: config.heartbeats,
            swift_leases: config.swift_leases,
            slow_clients: config.slow_clients,
            hears_late: config.hears_late,
            window: config.window,
            copies: config.copies,
            lax: config.lax,
            behind: config.behind,
            voted: config.voted,
            granted: config.granted,
            overtaken: config.overtaken,
            anew: config.anew,
            complaints: config.complaints,
            cut: config.cut,
            ends_early: config.ends_early,
            grows: config.grows,
            reached: config.reached,
            absent: config.absent,
        }
    }
}
