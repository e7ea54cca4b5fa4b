//! The last check of a live move: that the cluster has the source's data, and that this stays so.
//!
//! It takes at least a second, and passes only if:
//!
//! - the source has had no write in that time, apart from expiry;
//! - the source is a primary, or has reached the offset of its primary (`--partial` accepts a
//!   primary that cannot be reached);
//! - no replica that has left the source during this import was promoted;
//! - the clocks agree within 2 s, or no key has a deadline, or `--partial` is given;
//! - each database has as many keys on both sides, allowing for clients' keys, for expiry and for
//!   `--replace`. This is skipped if something was left out, or if the source has expiring fields.
//!   A resumed import allows for every key that has ever expired in the cluster.

use super::check;
use super::lag::{DEPTH, Lag};
use super::replica::{Place, Replicas};
use super::target::Target;
use crate::cli::common::keys::DATABASES;
use crate::cli::common::source::Source;
use crate::cli::export::other::Server;
use chainring_tools::scan::now;
use std::time::{Duration, Instant};

/// How long the source must go without a write.
const QUIET: Duration = Duration::from_secs(1);

/// How long a replica may stay behind its primary, and the numbers of keys may differ.
const SETTLING: Duration = Duration::from_secs(5);

/// A replica that has left the source this recently may have been promoted.
const RECENT_SECONDS: i64 = 60;

/// What the importer has seen of the source.
#[derive(Default)]
pub struct Seen {
    pub replicas: Replicas,
    /// The offset after its last command that cannot be an expiry.
    pub last_write: u64,
}

/// A check under way.
pub struct Handover {
    /// The source or its primary, as it was at the start.
    primary: Server,
    began: Instant,
    /// When the importer first had all that the source had sent.
    caught_up: Option<Instant>,
}

impl Handover {
    pub fn start(source: &Source, partial: bool) -> Result<Self, String> {
        let mut primary = Server::connect(source.clone())?;
        for _ in 0..DEPTH {
            let doubt = "the source is a replica, which may be behind its primary";
            match primary.primary().map(|address| Server::connect(source.at(&address))) {
                Some(Ok(next)) => {
                    primary = next;
                    continue;
                }
                Some(Err(why)) if partial => show!("warning: {doubt}: {why}.\n"),
                Some(Err(why)) => return Err(format!("{doubt} (--partial accepts that): {why}")),
                None => {}
            }
            return Ok(Handover { primary, began: Instant::now(), caught_up: None });
        }
        Err("the source is a replica of replicas: name their primary with --from".into())
    }

    /// Says whether the move can be finished at `place`, or has to go on for now.
    pub fn passes(
        &mut self,
        target: &mut Target,
        (place, lag, seen): (&Place, &Lag, &Seen),
        partial: bool,
    ) -> Result<bool, String> {
        if lag.reached.is_none_or(|sample| sample.taken < self.began + QUIET) {
            return Ok(false);
        }
        let is_late = self.caught_up.get_or_insert_with(Instant::now).elapsed() > SETTLING;
        let wait = |why| if is_late { Err(why) } else { Ok(false) };
        let (address, before) = (&self.primary.source.address, target.read_state()?);
        let (now, after) = (Server::connect(self.primary.source.clone())?, target.read_state()?);
        let end = self.primary.number("master_repl_offset").unwrap_or(u64::MAX);
        if now.primary() != self.primary.primary()
            || now.field("master_replid").as_ref() != Some(&place.id)
        {
            return Err(format!("{address} has failed over: name the new primary with --from"));
        }
        if seen.last_write > end || now.is_written_since(&self.primary) == Some(true) {
            return Err(format!("{address} is still being written to: pause all of its writers"));
        }
        if place.log.offset < end {
            return wait(format!("the source is a replica that is behind: use --from {address}"));
        }
        if lag.server.primary().is_none() {
            check_replicas(&now, seen)?;
        }
        match check::clock(&now, before.time..=after.time) {
            Some(why) if partial => show!("warning: {why}.\n"),
            Some(why) => return Err(why + ", or pass --partial"),
            None => {}
        }
        // The two sides delete a hash whose last field has expired at different times.
        if target.failures().is_some() || now.may_expire_fields() {
            let why = target.failures().unwrap_or("the source has expiring fields".into());
            show!("The keys are not counted, because {why}. `import --compare` checks them.\n");
            return Ok(true);
        }
        for (db, [lasting, expiring]) in (0..DATABASES).zip(before.keys) {
            let [all, due] = ["keys", "expires"].map(|name| now.count(db, name) as i64);
            let has_more = lasting > all - due && !target.is_shared();
            if has_more || lasting < all - due || expiring + before.expired < due {
                return wait(format!(
                    "database {db} has {all} keys at the source and {} imported ones in the \
                     cluster: `import --compare` names those that differ",
                    lasting + expiring
                ));
            }
        }
        Ok(true)
    }
}

/// After a failover, the old primary calls itself one until it is told otherwise.
fn check_replicas(primary: &Server, seen: &Seen) -> Result<(), String> {
    let attached = primary.replicas();
    for (address, left) in seen.replicas.iter().filter(|it| !attached.contains(it.0)) {
        let may_be_promoted = match Server::connect(primary.source.at(address)) {
            Ok(replica) => replica.field("master_replid2") == primary.field("master_replid"),
            Err(_) => now() / 1000 - left < RECENT_SECONDS,
        };
        if may_be_promoted {
            return Err(format!(
                "the replica {address} has left the source: if that was a failover, name the new \
                 primary with --from"
            ));
        }
    }
    Ok(())
}
