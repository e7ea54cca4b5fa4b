//! `KEYS`: returns all keys that match a pattern, or an error if too many match.

use super::scan::{KeyFilter, matching};
use crate::resp::Position;
use crate::resp::command::{Action, Command, READ_SLOW};
use crate::resp::item::UNAVAILABLE;
use crate::resp::keyspace::Listing;
use crate::resp::service::DynService;
use crate::resp::shared::Shared;
use crate::resp::syntax::PATTERN;
use chainring_commands::Reply;

/// The most keys that a node returns.
const NODE_KEYS: usize = 2_000_000;

pub(super) const KEYS: Command = Command {
    name: "KEYS",
    arity: 2,
    flags: READ_SLOW,
    group: "generic",
    summary: "Returns the keys that match a pattern, with the guarantees of a full SCAN.",
    differs: Some((
        "KEYS",
        "not a snapshot, except in a transaction or a script; refused if too many keys match",
    )),
    arguments: &[PATTERN],
    run: |call| {
        let wanted = KeyFilter::of(call, Some(call.words[1]))?;
        Action::exclusive(|service, shared| async move { list(&*service, &shared, &wanted).await })
    },
    ..Command::NEW
};

async fn list(service: &dyn DynService, shared: &Shared, wanted: &KeyFilter) -> Reply {
    let limits = &shared.limits;
    let Some(_permit) = shared.budget.permit().await else {
        return Reply::error("TRYAGAIN other large replies are being read; use SCAN");
    };
    let most = if shared.takes_large_commands() { NODE_KEYS } else { limits.keys };
    let (mut keys, mut bytes) = (Vec::new(), 0);
    let mut from = Position::default();
    let (mode, KeyFilter { db, scope, text: pattern, .. }) = (&shared.mode, wanted);
    let listing = Listing { service, mode, scope: *scope, db: *db, kind: None, pattern };
    let map_number = || mode.chains().map(|executor| executor.events().maps.number());
    let mut listed_by = map_number();
    loop {
        let Some(page) = listing.page(from, limits.scan_page).await else {
            return UNAVAILABLE;
        };
        // A listing starts again when keys have moved, and must not name a key twice.
        if std::mem::replace(&mut listed_by, map_number()) != listed_by {
            (keys, bytes, from) = (Vec::new(), 0, Position::default());
            continue;
        }
        let before = keys.len();
        matching(&page, wanted, &mut keys).await;
        bytes += keys[before..].iter().map(Reply::heap_bytes).sum::<usize>();
        if bytes > limits.reply_bytes {
            let text =
                format!("ERR more than {} bytes of keys match; use SCAN", limits.reply_bytes);
            return Reply::Error(text.into());
        }
        if keys.len() > most {
            let text = format!("ERR more than {most} keys match; use SCAN");
            return Reply::Error(text.into());
        }
        match page.next {
            Some(position) => from = position,
            None => return Reply::Array(keys),
        }
        // Yield, since a service that answers at once would let this loop hold the thread.
        tokio::task::yield_now().await;
    }
}
