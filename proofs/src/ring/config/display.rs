//! Descriptions of ring configurations, as `chainring check -v` and reports print them.

use super::{Config, CrashTargets, InitialRegister, WriteProgress};
use crate::history::spell;
use crate::ring::world::DEFAULT_RECENT;
use std::fmt::{self, Display, Formatter};

impl Display for Config {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} nodes", self.nodes)?;
        if self.ring.len() < self.nodes {
            write!(f, ", ring {:?}", self.ring)?;
        }
        if let Some(spans) = self.fetching {
            write!(f, ", {} replicas, token ranges fetched {spans} at a time", self.replicas)?;
        }
        if let Some(InitialRegister { n, promised, .. }) = self.before {
            let promise = if promised > n { " below a promise" } else { "" };
            write!(f, ", two keys, swept one at a time, the first with tombstone#{n}{promise}")?;
        } else if self.parts {
            let which = if self.comes_first() { ", the main key first" } else { "" };
            write!(f, ", two keys, fetched one at a time{which}")?;
        }
        for (number, (old, new)) in self.plan.iter().enumerate() {
            let lead = if number == 0 { ", views at any moment" } else { "," };
            if old == new {
                write!(f, "{lead} {old:?}")?;
            } else {
                write!(f, "{lead} {old:?}+{new:?}")?;
            }
        }
        if self.coordinators > 0 {
            let (count, views) = (self.coordinators, self.views);
            let views = if self.is_unbounded { "any number of".into() } else { views.to_string() };
            write!(f, ", {count} coordinators, {views} view changes")?;
        }
        for gone in &self.gone {
            write!(f, ", {gone:?} reported as failed at any time")?;
        }
        if let Some(leaver) = self.leaver {
            let stays = if self.stays { " and may be told to stay" } else { "" };
            write!(f, ", {leaver} leaves at any time{stays}")?;
        }
        if self.gives_up.iter().any(|place| *place < self.coordinators) {
            write!(f, ", coordinators {:?} may force-remove nodes", self.gives_up)?;
        }
        if self.has_standby {
            f.write_str(", coordinators replaced by a standby")?;
        }
        if self.reform {
            let is_late = self.removes_during_move;
            write!(
                f,
                ", an operator force-removes them {}",
                if is_late { "after a fetch" } else { "at any time" }
            )?;
        }
        for client in &self.clients {
            let ops: Vec<_> = client.ops.iter().map(|(key, op)| spell(key, op)).collect();
            write!(f, ", gateway {} ({})", client.gateway, ops.join(", "))?;
            if client.lists {
                f.write_str(" whose gets are listings")?;
            }
        }
        if self.has_batches() && !self.has_runs() {
            f.write_str(", sent as batches")?;
        }
        if self.is_annotated() {
            f.write_str(", values with expiry times")?;
        }
        self.fmt_planted(f)?;
        let s = if self.attempts == 1 { "" } else { "s" };
        write!(f, ", {} attempt{s} per operation", self.attempts)?;
        if let Some(rounds) = self.rounds {
            write!(f, ", {rounds} rounds of ballots")?;
        }
        if self.recent != DEFAULT_RECENT {
            write!(f, ", registers remember the last {}", self.recent)?;
        }
        if self.riders {
            f.write_str(", one-round writes")?;
        }
        write!(f, ", duplicating network{}", if self.lossy { " with loss" } else { "" })?;
        self.fmt_crashes(f)?;
        if self.sweeps {
            f.write_str(", tombstones swept at any moment")?;
        }
        if let Some(nodes) = &self.repairs {
            write!(f, ", nodes {nodes:?} repair at any moment")?;
        }
        if let Some((src, dst, InitialRegister { n, value, how, .. })) = &self.late {
            let value = value.unwrap_or("tombstone");
            let what = if *how == WriteProgress::Proposed { "the proposal" } else { "copies" };
            write!(f, ", {what} of {value}#{n} in flight from {src} to {dst}")?;
        }
        if self.deadlines {
            f.write_str(", deadlines at any moment")?;
        }
        Ok(())
    }
}

impl Config {
    fn fmt_crashes(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.crashes > 0 {
            let who = match self.mortal {
                CrashTargets::All => "any actor",
                CrashTargets::Nodes => "a node",
                CrashTargets::Gateways => "a gateway",
                CrashTargets::Whole => "a whole node",
            };
            let (crashes, s) = (self.crashes, if self.crashes == 1 { "" } else { "es" });
            match self.is_unbounded {
                true => write!(f, ", any number of crashes of {who}")?,
                false => write!(f, ", {crashes} crash{s} of {who} with recovery")?,
            }
            if self.all_disks_slow {
                f.write_str(", slow disks everywhere")?;
            } else if self.syncs {
                f.write_str(", slow disks")?;
            }
        }
        Ok(())
    }

    /// Describes the nodes' initial registers.
    fn fmt_planted(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (node, InitialRegister { n, value, voted, promised, how, .. }) in &self.planted {
            let kind = match how {
                WriteProgress::Promised => {
                    write!(f, ", node {node} has promised #{n}")?;
                    continue;
                }
                WriteProgress::HalfDone if *voted => "half-done",
                WriteProgress::HalfDone => "copied half-done",
                WriteProgress::Chosen | WriteProgress::Proposed if *voted => "voted",
                WriteProgress::Chosen | WriteProgress::Proposed => "copied",
            };
            write!(f, ", node {node} has {kind} {}#{n}", value.unwrap_or("tombstone"))?;
            if promised > n {
                write!(f, " and promised #{promised}")?;
            }
        }
        if self.slow_clients {
            f.write_str(", slow clients")?;
        } else if let Some(node) = self.floored {
            write!(f, ", node {node} has purged another key")?;
        }
        if self.crowded {
            f.write_str(", every node has many other keys")?;
        }
        Ok(())
    }
}
