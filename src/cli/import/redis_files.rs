//! The files of Redis and Valkey: snapshots, append-only files, and the manifest that lists those.

use crate::cli::common::keys::{self, Command, Word};
use chainring::files;
use chainring_commands::rdb::{self, Record};
use chainring_tools::log::{Log, Logged};
use std::io::{self, BufRead, ErrorKind};
use std::path::{Path, PathBuf};

/// A part of a file.
pub enum Item {
    /// A command that rebuilds a key or a library of functions.
    Key(Command),
    /// A command of a log, which must be applied once and in its order.
    Logged(Logged),
    /// The kind of an unsupported item, and its key.
    LeftOut(String, Word),
    /// The database in which the log after a snapshot begins.
    LogDatabase(u32),
}

pub type Take<'a> = &'a mut dyn FnMut(Item) -> Result<(), String>;

/// Reads a snapshot up to its checksum. `longest` is the most bytes of a value that is kept.
pub fn read_snapshot(
    name: &str,
    from: &mut dyn BufRead,
    longest: usize,
    take: Take,
) -> Result<(), String> {
    let (mut number, mut db, mut refusal) = (0, 0, None);
    let read = rdb::read_file(from, longest, &mut |record| {
        let mut command = |words: &[&[u8]], is_cut: bool| {
            let mut command = Command::new(db, words, longest);
            number += u64::from(command.is_first());
            (command.number, command.is_cut) = (number, command.is_cut || is_cut);
            Item::Key(command)
        };
        let item = match record {
            Record::Command(words) => command(words, false),
            Record::TooLong(key) => command(&[b"APPEND", key], true),
            Record::Functions(code) => command(&[b"FUNCTION", b"LOAD", b"REPLACE", code], false),
            Record::ModuleKey(key, kind) => {
                Item::LeftOut(format!("the module type {kind}"), key.into())
            }
            Record::Incomplete(key, part) => Item::LeftOut(part.into(), key.into()),
            Record::ModuleData(module) => {
                Item::LeftOut("a module's own data".into(), module.into())
            }
            Record::Property(b"repl-stream-db", number) => {
                Item::LogDatabase(String::from_utf8_lossy(number).parse().unwrap_or(0))
            }
            Record::Property(b"keydb-subexpire-key", member) => {
                Item::LeftOut("KeyDB's deadline of a member".into(), member.into())
            }
            Record::Property(..) => return Ok(()),
            Record::Database(number) => {
                db = number.try_into().unwrap_or(u32::MAX);
                return Ok(());
            }
        };
        refusal = take(item).err();
        if refusal.is_none() { Ok(()) } else { Err(ErrorKind::Other.into()) }
    });
    let advice = "Copy it again, or have the server write a new one with BGSAVE";
    read.map_err(|error| refusal.unwrap_or(explain(name, &format!("key {number}"), &error, advice)))
}

/// Reads the commands of an append-only file to its end.
pub fn read_log(
    name: &str,
    from: &mut dyn BufRead,
    longest: usize,
    take: Take,
) -> Result<(), String> {
    let mut log = Log::default();
    let failed = |log: &Log, error| {
        let advice = "Stop the server before you read it, or repair a copy with redis-check-aof";
        explain(name, &format!("byte {} of its commands", log.offset), &error, advice)
    };
    while log.is_in_transaction || !from.fill_buf().map_err(|it| failed(&log, it))?.is_empty() {
        if let Some(command) = log.next(from, longest).map_err(|error| failed(&log, error))? {
            take(Item::Logged(command))?;
        }
    }
    Ok(())
}

fn explain(name: &str, place: &str, error: &io::Error, advice: &str) -> String {
    match error.kind() {
        ErrorKind::UnexpectedEof => format!("{name} is cut short, at {place}. {advice}"),
        ErrorKind::InvalidData => {
            format!("{name} is damaged, at or before {place}: {error}. {advice}")
        }
        ErrorKind::Unsupported => format!(
            "{name} is damaged or too new: Chainring cannot read {error}. Start a server with it, \
             and use `import --from` without --follow"
        ),
        _ => keys::unreadable(name, error),
    }
}

/// Lists the files of an `appendonlydir`, or of its manifest, in the order in which they apply.
pub fn listed(path: &Path) -> Result<Vec<PathBuf>, String> {
    let manifest = if path.is_dir() { find_manifest(path)? } else { path.into() };
    let name = manifest.display();
    let text =
        files::read_text(&manifest).map_err(|error| format!("cannot read {name}: {error}"))?;
    let mut listed = Vec::new();
    for line in text.lines().map(str::trim).filter(|it| !it.is_empty() && !it.starts_with('#')) {
        let wrong = || format!("{name} is damaged: {line:?} is not `file NAME seq N type T`");
        let parts = line.strip_prefix("file ").and_then(|rest| rest.rsplit_once(" seq "));
        let parts = parts.map(|(file, rest)| (unquoted(file), rest));
        let (file, rest) = parts.filter(|(file, _)| !file.contains('/')).ok_or_else(wrong)?;
        let file = manifest.with_file_name(file);
        match rest.split(' ').skip_while(|word| *word != "type").nth(1) {
            Some("b") => listed.insert(0, file),
            Some("i") => listed.push(file),
            Some("h") => {} // replaced by the base
            _ => return Err(wrong()),
        }
    }
    // A manifest that is cut at the end of a line would hide the latest writes.
    let start = format!("{}.", manifest.with_extension("").display());
    let number = |path: &PathBuf| {
        path.to_str()?.strip_prefix(&start)?.strip_suffix(".incr.aof")?.parse::<u64>().ok()
    };
    let newest = |paths: &[PathBuf]| paths.iter().filter_map(number).max();
    if listed.is_empty() || newest(&entries(manifest.parent().unwrap_or(path))) > newest(&listed) {
        return Err(format!("{name} is cut short: copy it again from a stopped server"));
    }
    Ok(listed)
}

/// Decodes a name that Redis has quoted, with `\x` before the hex digits of each unusual byte.
fn unquoted(name: &str) -> String {
    let Some(name) = name.strip_prefix('"').and_then(|it| it.strip_suffix('"')) else {
        return name.into();
    };
    let encoded = name.replace('%', "%25").replace("\\x", "%").replace("\\\"", "\"");
    percent_encoding::percent_decode_str(&encoded).decode_utf8_lossy().into()
}

/// Returns the append-only file or directory beside a snapshot, if it was written later. Redis
/// would load that instead.
pub fn newer_log(snapshot: &Path) -> Option<PathBuf> {
    let modified = |path: &Path| path.metadata().ok().filter(|it| it.is_file())?.modified().ok();
    let saved =
        modified(snapshot).filter(|_| unpacked(snapshot).extension() == Some("rdb".as_ref()))?;
    let logs = ["appendonlydir", "appendonly.aof", "appendonly.aof.gz"]
        .map(|name| snapshot.with_file_name(name));
    logs.into_iter()
        .find(|log| entries(log).iter().chain([log]).any(|it| modified(it) > Some(saved)))
}

pub fn is_manifest(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "manifest")
}

/// Lists a directory, without the files of a rewrite that is under way, and macOS's own files.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let all = std::fs::read_dir(directory.join(".")).into_iter().flatten().flatten();
    let names = all
        .map(|it| it.file_name())
        .filter(|it| !["temp-", "._"].iter().any(|start| it.to_string_lossy().starts_with(start)));
    names.map(|name| directory.join(name)).collect()
}

/// Says whether a file is only a part of an `appendonlydir`.
pub fn is_part(path: &Path) -> bool {
    let beside = || path.parent().map(entries).unwrap_or_default();
    let has_manifest = || beside().iter().any(|it| is_manifest(&unpacked(it)));
    let kind = unpacked(path).with_extension("");
    kind.extension().is_some_and(|kind| kind == "incr" || (kind == "base" && has_manifest()))
}

/// Returns the name that a file had before gzip.
fn unpacked(path: &Path) -> PathBuf {
    if path.extension() == Some("gz".as_ref()) { path.with_extension("") } else { path.into() }
}

fn find_manifest(directory: &Path) -> Result<PathBuf, String> {
    let (name, mut found) = (directory.display(), entries(directory));
    found.retain(|path| is_manifest(path));
    match &found[..] {
        [only] => Ok(only.clone()),
        [] => Err(format!(
            "{name} is a directory without a manifest. Name Redis's dump.rdb or its \
             appendonlydir, after `gunzip -r` if that is gzipped. If \
             it is a node's directory, create a file with `export FILE --store {}`",
            crate::cli::common::file::quoted(Path::new(&name.to_string()))
        )),
        _ => Err(format!("{name} has the files of several servers: name one *.manifest in it")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gzipped_part_of_a_log_is_a_part() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(format!("appendonly.aof.{name}"));
        assert!(is_part(&path("1.incr.aof.gz")) && !is_part(&path("1.base.rdb.gz")));
        std::fs::write(path("manifest.gz"), "").unwrap();
        assert!(is_part(&path("1.base.rdb.gz")) && !is_part(&dir.path().join("dump.rdb.gz")));
    }
}
