//! Descriptions of chain configurations, as `chainring check -v` and reports print them.

use super::{Config, CrashTargets, Fault, Retention, Stored};
use crate::history::spell;
use chainring_model::chain::Reads;
use std::fmt::{self, Display, Formatter};

impl Display for Config {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} replica{}", self.replicas, plural(self.replicas))?;
        self.fmt_clients(f)?;
        if self.has_batches() && !self.has_runs() {
            f.write_str(", sent as batches")?;
        }
        match (self.joiners, self.taught) {
            (0, _) => {}
            (_, true) => f.write_str(", a learner")?,
            (1, false) => f.write_str(", 1 joining replica")?,
            (joiners, false) => write!(f, ", {joiners} joining replicas")?,
        }
        match self.stored {
            Stored::Nothing => {}
            Stored::Lost => f.write_str(", the tail has an entry that the head lost")?,
            Stored::Value => f.write_str(", a value stored")?,
            Stored::Lanes => f.write_str(", values written and deleted")?,
            Stored::Values => f.write_str(", two values stored")?,
            Stored::OldDisk => f.write_str(", two values stored, an old store at the learner")?,
            Stored::Away(since) => {
                f.write_str(", two values stored, the learner has been away, ")?;
                f.write_str(match since {
                    Retention::All => "all missed entries retained",
                    Retention::Some => "the first missed entry not retained",
                    Retention::AllOfAnother => "its log has diverged",
                })?;
            }
        }
        if let Some(parts) = self.parts {
            write!(f, ", state transfer in parts of {parts} row{}", plural(parts))?;
        }
        if self.retained > 0 {
            write!(f, ", {} entries retained", self.retained)?;
        }
        f.write_str(", duplicating network")?;
        if self.lossy {
            f.write_str(" with loss")?;
        }
        self.fmt_crashes(f)?;
        if self.deadlines {
            f.write_str(", deadlines at any moment")?;
        }
        if let Some(window) = self.window {
            write!(f, ", windows of {window}")?;
        }
        if self.hears_late {
            f.write_str(", delayed sync notices")?;
        }
        if self.slow_clients {
            f.write_str(", slow clients")?;
        }
        self.fmt_views(f)?;
        if self.anew {
            f.write_str(", re-bootstrapped by an operator at any time")?;
        }
        if self.is_rebootstrap_disputed() {
            f.write_str(" if a majority of coordinators agree, no other report delivered")?;
        }
        if self.copies > 1 {
            write!(f, ", {} copies", self.copies)?;
        }
        if self.lax {
            f.write_str(" (the first coordinator requires only one)")?;
        }
        if self.behind {
            f.write_str(", the last coordinator two views behind")?;
        }
        if self.voted {
            f.write_str(
                ", the first coordinator lost, the second restarted after voting out the head",
            )?;
        }
        if self.granted {
            f.write_str(", the second coordinator lost, its grant of heartbeat 2 delayed")?;
        }
        if self.overtaken {
            f.write_str(", its Prepare delayed")?;
        }
        if let removed @ [_, ..] = &self.given_up[..] {
            write!(f, ", {removed:?} force-removed by an operator at any time")?;
        }
        if let Some(leaver) = self.leaver {
            write!(f, ", {leaver} told to leave and to join at any time")?;
        }
        if self.complaints {
            f.write_str(", silent neighbours are reported")?;
        }
        if self.cut {
            f.write_str(", no update arrives between the first two replicas")?;
        }
        if self.late {
            f.write_str(", a late update of an earlier epoch")?;
        }
        if self.stale_gateways {
            f.write_str(", gateways with an older view")?;
        }
        if self.wary_gateways {
            f.write_str(", gateways that wait for one copy more")?;
        }
        Ok(())
    }
}

fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

impl Config {
    /// Describes the clients' operations.
    fn fmt_clients(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for client in &self.clients {
            let lanes = client.lanes.iter().map(|ops| {
                let ops: Vec<_> = ops.iter().map(|(key, op)| spell(key, op)).collect();
                format!("({})", ops.join(", "))
            });
            write!(f, ", client {}", lanes.collect::<Vec<_>>().join(" beside "))?;
            if let Some(nearest) = client.nearest {
                write!(f, " near {nearest}")?;
            }
            match client.lists {
                None => {}
                Some(0) => f.write_str(" whose gets are counts of all keys")?,
                Some(limit) => write!(f, " whose gets are listings of {limit} keys")?,
            }
            match client.reads {
                Reads::Any => {}
                Reads::Tail => f.write_str(" reading at the tail")?,
                Reads::Eventual => f.write_str(" with eventual reads")?,
            }
        }
        Ok(())
    }

    /// Describes the crashes and disk faults.
    fn fmt_crashes(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.faulty_disk {
            Some((place, Fault::WentBack)) => write!(f, ", a rolled-back disk at replica {place}")?,
            Some((place, Fault::Differs)) => write!(f, ", diverged data at replica {place}")?,
            None => {}
        }
        if self.crashes == 0 {
            return Ok(());
        }
        let who = match self.mortal {
            CrashTargets::Replica(place) => &format!("replica {place}"),
            CrashTargets::All => "any actor",
            CrashTargets::Members => "a replica or coordinator",
            CrashTargets::Coordinators => "a coordinator",
            CrashTargets::Coordinator(place) => &format!("coordinator {place}"),
            CrashTargets::Replicas => "a replica",
            CrashTargets::Gateways => "a gateway",
            CrashTargets::Whole => "a whole node",
        };
        let (crashes, s) = (self.crashes, if self.crashes == 1 { "" } else { "es" });
        if self.is_unbounded {
            return write!(f, ", any number of crashes of {who}, slow disks everywhere");
        }
        let with = if self.disks_lost { "whose disk is lost" } else { "with recovery" };
        write!(f, ", {crashes} crash{s} of {who} {with}")?;
        if self.all_disks_slow {
            f.write_str(", slow disks everywhere")?;
        } else if self.slow_council {
            f.write_str(", slow disks of coordinators")?;
        }
        Ok(())
    }

    /// Describes the coordinators and view changes.
    fn fmt_views(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.coordinators == 0 {
            return Ok(());
        }
        if let Some(plan) = self.plan() {
            return write!(f, ", {}", plan.description);
        }
        let (count, views) = (self.coordinators, self.views);
        if self.is_unbounded {
            return write!(f, ", {count} coordinator{}, any number of view changes", plural(count));
        }
        let times = if self.impatient { ", and again while a proposal waits" } else { "" };
        let who = match self.suspects.as_deref() {
            None => "anyone".to_string(),
            Some([]) => "no member".to_string(),
            Some(some) => format!("{some:?}"),
        };
        write!(f, ", {count} coordinator{}, {who} suspected at any time{times}", plural(count))?;
        if let Some(rival) = self.rival {
            write!(
                f,
                ", and [{rival}], whose leases are granted at once, by the second coordinator"
            )?;
        }
        write!(f, ", {views} view change{}", plural(views as usize))?;
        if let Some(rounds) = self.rounds {
            let s = plural(rounds as usize);
            write!(f, ", {rounds} round{s} of ballots by suspecting coordinators")?;
        }
        match self.swift_leases {
            true => f.write_str(", leases granted at once")?,
            false => write!(f, ", {} more heartbeats", self.heartbeats)?,
        }
        Ok(())
    }
}
