//! `SCAN`: a page of keys.

use crate::resp::command::{Action, Call, Command, READ_SLOW};
use crate::resp::item::UNAVAILABLE;
use crate::resp::keyspace::Listing;
use crate::resp::scope::Scope;
use crate::resp::service::DynService;
use crate::resp::shared::Shared;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::User;
use crate::resp::words::{self, SYNTAX};
use crate::resp::{Position, ScanPage};
use chainring_commands::Reply;
use chainring_commands::glob::Pattern;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(super) const SCAN: Command = Command {
    name: "SCAN",
    arity: -2,
    flags: READ_SLOW,
    group: "generic",
    since: "2.8.0",
    summary: "Returns a page of keys. A full scan returns every key that exists for its whole \
        duration, including keys acknowledged earlier through any node, and no key that is \
        absent for its whole duration. A key created or deleted meanwhile may or may not appear. \
        One page of a chain is a snapshot; several pages, and pages of a ring, are not.",
    differs: Some((
        "SCAN",
        "cursors are random numbers that all nodes keep in memory, for the newest 12,000 \
         unfinished scans; a page examines up to COUNT keys, in the order of the store; a user \
         with key patterns sees only matching keys",
    )),
    arguments: &[
        Argument::new("cursor", Kind::Integer),
        Argument::new("pattern", Kind::Pattern).token("MATCH").optional(),
        Argument::new("count", Kind::Integer).token("COUNT").optional(),
        Argument::new("type", Kind::Text).token("TYPE").optional(),
    ],
    run: |call| {
        let page = Page::of(call)?;
        Action::exclusive(|service, shared| async move { page.list(&*service, &shared).await })
    },
    ..Command::NEW
};

/// The parsed arguments of `SCAN`.
#[derive(Debug)]
struct Page {
    cursor: u64,
    wanted: KeyFilter,
    /// The number of keys to examine.
    count: usize,
    /// The type name given with the `TYPE` option.
    kind: Option<Vec<u8>>,
}

/// Selects the keys that `SCAN` or `KEYS` returns.
#[derive(Debug)]
pub(super) struct KeyFilter {
    /// The database to list.
    pub(super) db: u8,
    pub(super) scope: Scope,
    /// The pattern that keys must match.
    pattern: Option<Pattern>,
    /// The same as text. It is empty if there is none.
    pub(super) text: Vec<u8>,
    /// The user whose key patterns must allow each key.
    user: Option<Arc<User>>,
}

impl KeyFilter {
    pub(super) fn of(call: &Call<'_>, text: Option<&[u8]>) -> Result<Self, Reply> {
        let pattern = text.map(words::pattern).transpose()?;
        let text = text.unwrap_or_default().to_vec();
        let (db, scope, user) = (call.settings.db, call.scope()?, call.client.user());
        Ok(KeyFilter { db, scope, pattern, text, user })
    }

    fn has(&self, key: &[u8]) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.matches(key))
            && self.user.as_ref().is_none_or(|user| user.may_use(key))
    }
}

/// Maximum time spent filtering keys before yielding the thread.
const SLICE: Duration = Duration::from_millis(2);

const NO_CURSOR: Reply =
    Reply::error("ERR unknown cursor: it has expired; start again with SCAN 0");

impl Page {
    fn of(call: &Call<'_>) -> Result<Self, Reply> {
        let cursor = std::str::from_utf8(call.words[1]).ok();
        let cursor = cursor.filter(|cursor| cursor.bytes().all(|digit| digit.is_ascii_digit()));
        let cursor = cursor.and_then(|cursor| cursor.parse::<u64>().ok());
        let cursor = cursor.ok_or(Reply::error("ERR invalid cursor"))?;
        let wanted = KeyFilter::of(call, None)?;
        let mut page = Page { cursor, wanted, count: 10, kind: None };
        let mut pattern = None;
        for (at, pair) in call.words[2..].chunks(2).enumerate() {
            let [option, argument] = pair else {
                return Err(SYNTAX);
            };
            match &option.to_ascii_uppercase()[..] {
                // Only the last `MATCH` option applies, so only that pattern is compiled: a command
                // may repeat the option thousands of times.
                b"MATCH" => pattern = Some(argument),
                b"COUNT" => {
                    let asked = call.integer(2 * at + 3)?;
                    if asked < 1 {
                        return Err(SYNTAX);
                    }
                    let asked = usize::try_from(asked).unwrap_or(usize::MAX);
                    page.count = asked.min(call.shared.limits.scan_page);
                }
                b"TYPE" => {
                    page.kind = Some(argument[..argument.len().min(16)].to_ascii_lowercase())
                }
                _ => return Err(SYNTAX),
            }
        }
        page.wanted = KeyFilter::of(call, pattern.copied())?;
        Ok(page)
    }

    async fn list(self, service: &dyn DynService, shared: &Shared) -> Reply {
        let is_known = || self.cursor == 0 || shared.cursors().position(self.cursor).is_some();
        if let Some(executor) = shared.mode.executor().filter(|_| !is_known()) {
            executor.catch_up(&is_known).await;
        }
        let from = match self.cursor {
            0 => Position::default(),
            cursor => match shared.cursors().position(cursor) {
                Some(position) => position,
                None => return NO_CURSOR,
            },
        };
        let (mode, db, kind) = (&shared.mode, self.wanted.db, self.kind.as_deref());
        let (scope, pattern) = (self.wanted.scope, &self.wanted.text);
        let listing = Listing { service, mode, scope, db, kind, pattern };
        let Some(page) = listing.page(from, self.count).await else {
            return UNAVAILABLE;
        };
        shared.cursors().note_use(self.cursor);
        let next = page.next.clone().map_or(0, |at| shared.cursors().remember(at));
        if let Some(executor) = mode.executor() {
            executor.share_cursor(self.cursor, page.next.as_ref().map(|at| (next, at)));
        }
        let mut keys = Vec::new();
        matching(&page, &self.wanted, &mut keys).await;
        Reply::Array(vec![Reply::text(next.to_string()), Reply::Array(keys)])
    }
}

/// Appends the keys of a page that pass the filter.
pub(super) async fn matching(page: &ScanPage, wanted: &KeyFilter, into: &mut Vec<Reply>) {
    let mut end = Instant::now() + SLICE;
    for key in &page.keys {
        if wanted.has(key) {
            into.push(Reply::bulk(&key[..]));
        }
        if Instant::now() >= end {
            tokio::task::yield_now().await;
            end = Instant::now() + SLICE;
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn mistakes_are_in_redis_words() {
        assert_eq!(reply_to("SCAN 0 COUNT 5 MATCH a* TYPE hash"), "alone");
        for line in ["SCAN -1", "SCAN +1", "SCAN x", "SCAN 18446744073709551616"] {
            assert_eq!(reply_to(line), "ERR invalid cursor", "{line}");
        }
        for line in ["SCAN 0 COUNT", "SCAN 0 COUNT 0", "SCAN 0 WAT 1"] {
            assert_eq!(reply_to(line), "ERR syntax error", "{line}");
        }
        assert_eq!(reply_to("SCAN 0 COUNT x"), "ERR value is not an integer or out of range");
        let long = "x".repeat(1025);
        assert_eq!(
            reply_to(&format!("SCAN 0 MATCH {long} MATCH x")),
            "alone",
            "the last one counts"
        );
        assert!(
            reply_to(&format!("SCAN 0 MATCH x MATCH {long}")).contains("longer than the limit")
        );
    }
}
