//! How a chain answers the requests of a [`Copier`](super::Copier).

use super::{Content, DECODED_BYTES, Inventory, Patch, Request, Response};
use crate::buffer::Cursor;
use crate::codec::{Reader, from_bincode_within, put_bytes, put_optional, to_bincode};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::functions::{Library, library_of};
use crate::layout::{FUNCTION, LIBRARY, NOTIFICATIONS, PATCHES_ROW};
use crate::reply::Reply;
use crate::rows::{Bytes, Table};
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_64;

/// The most bytes of rows in a patch, unless it has only one library.
pub(super) const PATCH_BYTES: usize = 2 << 20;

/// The keys and values of rows.
type Rows = Vec<(Vec<u8>, Vec<u8>)>;

/// Returns the reply to an encoded request.
pub(crate) fn answer(context: &mut Context, request: &[u8]) -> Result {
    let request = from_bincode_within::<Request, DECODED_BYTES>(request);
    let request = request.filter(|_| context.register.is_none()).ok_or(Error::SYNTAX)?;
    // A sealed source notes no more changes, so its target would miss a patch.
    context.require_settled(None)?;
    let room = PATCH_BYTES.min(context.limits().command_bytes / 2);
    context.buffer.lift_limits();
    let response = match &request {
        Request::Digest => Response::Digest(digest(context)?),
        Request::List(content) => Response::Listed(list(context, *content)?),
        Request::Compare(inventory) => Response::Compared(compare(context, inventory, room)?),
        Request::Apply(patch) => apply(context, patch)?,
    };
    Ok(Reply::bulk(to_bincode(&response)))
}

fn digest(context: &mut Context) -> Result<u64> {
    let mut all = Vec::new();
    put_optional(&mut all, setting(context)?.as_deref());
    for library in Library::all(context)? {
        put_bytes(&mut all, &library.sha);
    }
    Ok(xxh3_64(&all))
}

fn list(context: &mut Context, content: Content) -> Result<Inventory> {
    let libraries = match content {
        Content::All => Some(Library::all(context)?),
        Content::Setting => None,
    };
    let hashes = |all: Vec<Library>| all.into_iter().map(|it| (it.name, it.sha.into())).collect();
    Ok(Inventory { patches: patches(context)?, libraries: libraries.map(hashes) })
}

fn compare(context: &mut Context, inventory: &Inventory, mut room: usize) -> Result<Patch> {
    let mut patch = Patch {
        follows: inventory.patches,
        content: if inventory.libraries.is_some() { Content::All } else { Content::Setting },
        setting: setting(context)?,
        stale: BTreeSet::new(),
        rows: Vec::new(),
        is_whole: true,
    };
    let Some(theirs) = &inventory.libraries else { return Ok(patch) };
    let mut functions = functions_by_library(context)?;
    patch.stale.extend(theirs.keys().cloned());
    for (key, value) in rows(context, LIBRARY)? {
        let name = key[1..].to_vec();
        patch.stale.remove(&name);
        if theirs.get(&name).is_some_and(|sha| value.starts_with(sha)) {
            continue;
        }
        let mut rows = functions.remove(&name).unwrap_or_default();
        rows.push((key, value));
        let bytes: usize = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
        if bytes <= room || patch.rows.is_empty() {
            room = room.saturating_sub(bytes);
            patch.rows.extend(rows);
            patch.stale.insert(name);
        } else {
            patch.is_whole = false;
        }
    }
    Ok(patch)
}

fn apply(context: &mut Context, patch: &Patch) -> Result<Response> {
    context.require_head()?;
    let is_importing = context.load_import()?.is_some_and(|import| import.is_unfinished());
    if is_importing && patch.content == Content::All {
        return Ok(Response::Importing);
    }
    if patches(context)? != patch.follows {
        return Ok(Response::Unfinished);
    }
    write(context, PATCHES_ROW, Some(&(patch.follows + 1).to_be_bytes()))?;
    if setting(context)? != patch.setting {
        write(context, &[NOTIFICATIONS], patch.setting.as_deref())?;
        context.notifications = None;
    }
    // A library that a later patch replaces may have a function of one that this patch brings.
    let new_keys: BTreeSet<_> = patch.rows.iter().map(|(key, _)| key).collect();
    for (name, functions) in functions_by_library(context)? {
        if patch.stale.contains(&name) || functions.iter().any(|(key, _)| new_keys.contains(key)) {
            functions.iter().try_for_each(|(key, _)| write(context, key, None))?;
            write(context, &[&[LIBRARY], &name[..]].concat(), None)?;
        }
    }
    for (key, value) in &patch.rows {
        if !matches!(key.first(), Some(&(FUNCTION | LIBRARY))) {
            return Err(Error::CORRUPT);
        }
        write(context, key, Some(value))?;
    }
    Ok(if patch.is_whole { Response::Applied } else { Response::Unfinished })
}

fn patches(context: &mut Context) -> Result<u64> {
    let row = context.buffer.get(Table::Parts, PATCHES_ROW)?;
    row.map_or(Ok(0), |row| Reader(&row.value).u64().ok_or(Error::CORRUPT))
}

fn setting(context: &mut Context) -> Result<Option<Vec<u8>>> {
    Ok(context.buffer.get(Table::Parts, &[NOTIFICATIONS])?.map(|row| row.value.to_vec()))
}

/// Returns the rows of each library's functions. A library has at least one.
fn functions_by_library(context: &mut Context) -> Result<BTreeMap<Vec<u8>, Rows>> {
    let mut all = BTreeMap::<_, Rows>::new();
    for (key, value) in rows(context, FUNCTION)? {
        all.entry(library_of(&value)?).or_default().push((key, value));
    }
    Ok(all)
}

fn rows(context: &mut Context, tag: u8) -> Result<Rows> {
    let mut cursor = Cursor::prefixed(Table::Parts, &[tag]);
    let mut all = Vec::new();
    while let Some((key, value)) = cursor.next(&mut context.buffer)? {
        all.push((key.to_vec(), value.to_vec()));
    }
    Ok(all)
}

fn write(context: &mut Context, key: &[u8], value: Option<&[u8]>) -> Result<()> {
    context.buffer.write(Table::Parts, key, value.map(Bytes::from))
}
