//! Configurations of a ring in words, as `chainring check -v` and reports print them.

use super::{How, Mortal, Planted, Setup};
use crate::history::spell;
use crate::ring::world::PLENTY;
use std::fmt::{self, Display, Formatter};

impl Display for Setup {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} nodes", self.nodes)?;
        if self.ring.len() < self.nodes {
            write!(f, ", ring {:?}", self.ring)?;
        }
        if let Some(spans) = self.fetching {
            write!(f, ", {} replicas, spans fetched {spans} at a time", self.replicas)?;
        }
        if let Some(Planted { n, promised, .. }) = self.before {
            let promise = if promised > n { " below a promise" } else { "" };
            write!(f, ", two keys, swept one at a time, the first with tombstone#{n}{promise}")?;
        } else if self.parts {
            let which = if self.comes_first() { ", the planted one first" } else { "" };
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
            let views =
                if self.is_unbounded() { "any number of".into() } else { views.to_string() };
            write!(f, ", {count} coordinators, {views} view changes")?;
        }
        for gone in &self.gone {
            write!(f, ", {gone:?} said to be gone at any time")?;
        }
        if let Some(leaver) = self.leaver {
            let stays = if self.stays { " and is to stay at any time" } else { "" };
            write!(f, ", {leaver} leaves at any time{stays}")?;
        }
        if !self.gives_up.is_empty() {
            write!(f, ", coordinators {:?} give up at any time", self.gives_up)?;
        }
        if self.decoded().has_standby {
            f.write_str(", coordinators replaced by a standby")?;
        }
        if self.reform {
            let is_late = self.decoded().removes_during_move;
            write!(f, ", reformed {}", if is_late { "after a fetch" } else { "at any time" })?;
        }
        for client in &self.clients {
            let ops: Vec<_> = client.ops.iter().map(|(key, op)| spell(key, op)).collect();
            write!(f, ", gateway {} ({})", client.gateway, ops.join(", "))?;
            if client.lists {
                f.write_str(" whose gets are listings")?;
            }
        }
        self.fmt_planted(f)?;
        let s = if self.attempts == 1 { "" } else { "s" };
        write!(f, ", {} attempt{s} an operation", self.attempts)?;
        if let Some(rounds) = self.rounds {
            write!(f, ", {rounds} rounds of ballots")?;
        }
        if self.recent != PLENTY {
            write!(f, ", recent of {}", self.recent)?;
        }
        if self.riders {
            f.write_str(", riders")?;
        }
        write!(f, ", duplicating network{}", if self.lossy { " that loses" } else { "" })?;
        if self.crashes > 0 {
            let who = match self.mortal {
                Mortal::All => "any actor",
                Mortal::Nodes => "a node",
                Mortal::Gateways => "a gateway",
                Mortal::Whole => "a whole node",
            };
            let (crashes, s) = (self.crashes, if self.crashes == 1 { "" } else { "es" });
            match self.is_unbounded() {
                true => write!(f, ", any number of crashes of {who}")?,
                false => write!(f, ", {crashes} crash{s} of {who} with recovery")?,
            }
            if self.decoded().all_disks_slow {
                f.write_str(", slow disks everywhere")?;
            } else if self.syncs {
                f.write_str(", slow disks")?;
            }
        }
        if self.sweeps {
            f.write_str(", sweeps at any moment")?;
        }
        if let Some(nodes) = &self.repairs {
            write!(f, ", nodes {nodes:?} compare at any moment")?;
        }
        if let Some((src, dst, Planted { n, value, how, .. })) = &self.late {
            let value = value.unwrap_or("tombstone");
            let what = if *how == How::Proposed { "the proposal" } else { "copies" };
            write!(f, ", {what} of {value}#{n} under way from {src} to {dst}")?;
        }
        if self.deadlines {
            f.write_str(", deadlines at any moment")?;
        }
        Ok(())
    }
}

impl Setup {
    /// What nodes hold at the beginning.
    fn fmt_planted(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (node, Planted { n, value, voted, promised, how, .. }) in &self.planted {
            let kind = match how {
                How::Promised => {
                    write!(f, ", node {node} has promised #{n}")?;
                    continue;
                }
                How::HalfDone if *voted => "half-done",
                How::HalfDone => "copied half-done",
                How::Chosen | How::Proposed if *voted => "voted",
                How::Chosen | How::Proposed => "copied",
            };
            write!(f, ", node {node} has {kind} {}#{n}", value.unwrap_or("tombstone"))?;
            if promised > n {
                write!(f, " and promised #{promised}")?;
            }
        }
        if let Some(node) = self.floored {
            write!(f, ", node {node} has purged another key")?;
        }
        if self.crowded {
            f.write_str(", every node has many other keys")?;
        }
        Ok(())
    }
}
