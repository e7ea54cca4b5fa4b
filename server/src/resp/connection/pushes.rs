//! Writes invalidations and the lines of `MONITOR` between a connection's replies.

use super::{Connection, Finished};
use crate::resp::command::Call;
use crate::resp::monitors;
use crate::resp::pushes::{Keys, Push};
use crate::resp::secrets::Secrets;
use crate::resp::wire::Protocol;
use chainring_commands::Reply;
use std::time::Duration;

/// How long pushes wait for the reply to a write. Its deadline is no bound, since busy nodes
/// postpone that.
const HOLD: Duration = Duration::from_secs(1);

/// The timer for pushes that wait for the reply to a write.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Hold {
    None,
    Running,
    /// It has run out for the write in this slot.
    Over(u64),
}

/// Shows a command to the monitors. Its reply has the number `reply`.
#[cold]
pub(super) fn show(call: &Call<'_>, reply: u64) {
    let is_hidden = call.row.flags.words.contains(&"admin") || call.secrets() == Secrets::Settings;
    let shown = (!is_hidden).then_some((call.words, call.secrets()));
    call.shared.monitors.show((call.client, reply), call.settings.db, shown);
}

impl Connection {
    /// Writes the pushes that are due until `out` has `max` bytes. Returns whether it wrote any.
    #[cold]
    pub(super) fn emit_pushes(&mut self, max: usize, has_replied: bool) -> bool {
        // As in Redis, the reply to a write precedes its invalidations, unless it takes long.
        let is_writing = self.slots.front().is_some_and(|slot| slot.writes);
        if is_writing
            && !has_replied
            && self.blocking.is_none()
            && self.hold != Hold::Over(self.first)
        {
            if std::mem::replace(&mut self.hold, Hold::Running) != Hold::Running {
                let slot = self.first;
                self.running.push(Box::pin(async move {
                    tokio::time::sleep(HOLD).await;
                    Finished::Hold(slot)
                }));
            }
            return false;
        }
        let before = self.out.len();
        while self.out.len() < max
            && self.is_between_replies()
            && !(self.closing && self.slots.is_empty())
            && let Some(push) = self.client.inbox.take(self.first)
        {
            match push {
                Push::Invalidation(keys) => self.route_invalidation(keys),
                Push::Redirected(keys) => self.write_invalidation(keys),
                Push::Line(_) if self.settings.monitoring.is_none() => {}
                Push::Line(_) if !self.client.rights().has(monitors::NEEDS) => self.client.kill(),
                Push::Line(line) => self.out.extend_from_slice(&line),
            }
        }
        self.out.len() > before
    }

    /// Ends tracking and monitoring after the last reply. A client may read its cache before it
    /// notices that the node has closed the connection, so that reply comes with an invalidation
    /// of all keys.
    #[cold]
    pub(super) fn end_pushes(&mut self) {
        if !self.has_quit {
            self.route_invalidation(None);
        }
        self.settings.tracking = None;
        self.settings.monitoring = None;
    }

    fn route_invalidation(&mut self, keys: Keys) {
        let Some(tracking) = &mut self.settings.tracking else { return };
        let keys = keys.and_then(|keys| tracking.permitted(keys));
        let is_resp3 = self.client.protocol() == Protocol::Resp3;
        match &tracking.options.redirect {
            _ if keys.as_ref().is_some_and(Vec::is_empty) => {}
            None if is_resp3 => self.write_invalidation(keys),
            None => {}
            Some(target)
                if self.shared.clients.find(target.number).is_some()
                    && target.user().as_ref().map(|it| it.name())
                        == self.client.user().as_ref().map(|it| it.name()) =>
            {
                let is_queued = target.push(0, Push::Redirected(keys));
                if !is_queued {
                    self.client.kill();
                }
            }
            Some(_) => {
                tracking.set_broken(true);
                if is_resp3 {
                    let kind = Reply::text("tracking-redir-broken");
                    let push = Reply::Array(vec![kind, Reply::Integer(tracking.redirect())]);
                    push.encode_push(true, &mut self.out);
                }
            }
        }
    }

    fn write_invalidation(&mut self, keys: Keys) {
        let is_resp3 = self.client.protocol() == Protocol::Resp3;
        // In RESP2, only a subscriber expects what it has not asked for.
        if is_resp3 || !self.settings.subscriptions.is_empty() {
            let heading: &[_] =
                if is_resp3 { &["invalidate"] } else { &["message", "__redis__:invalidate"] };
            let parts = heading.iter().map(Reply::text);
            let parts = parts.chain([keys.map_or(Reply::Nil, Reply::bulks)]);
            Reply::Array(parts.collect()).encode_push(is_resp3, &mut self.out);
        }
    }
}
