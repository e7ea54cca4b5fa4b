//! Finds the faults, commands and warnings that no run of a search has had.

use crate::draw::Kind;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The sources of a node.
const SOURCES: [&str; 2] = ["runtime/src", "server/src"];

/// What has occurred.
#[derive(Default)]
pub struct Coverage {
    /// The faults, and the commands that have succeeded.
    events: BTreeSet<String>,
    warnings: BTreeSet<String>,
}

impl Coverage {
    /// Reads the output of a run.
    pub fn add(&mut self, output: &str) {
        for line in output.lines() {
            if let Some(warning) = line.strip_prefix("warning: ") {
                self.warnings.insert(warning.chars().filter(|it| !it.is_ascii_digit()).collect());
            } else if let Some((_, event)) = line.split_once(" s  ") {
                let event = match event.split_once("$ ") {
                    Some((host, command)) if !host.contains(' ') => {
                        command.split_once(": exit 0").map(|(command, _)| command)
                    }
                    _ => Some(event),
                };
                let words = event.into_iter().flat_map(|it| it.split(' ').take(2));
                self.events.insert(Vec::from_iter(words).join(" "));
            }
        }
    }

    pub fn print_missing(&self, kinds: &[&Kind]) {
        let has = |event: &str| {
            self.events.iter().any(|it| format!("{it} ").starts_with(&format!("{event} ")))
        };
        let events = kinds.iter().flat_map(|kind| kind.events).filter(|event| !has(event));
        let events = Vec::from_iter(BTreeSet::from_iter(events.copied()));
        let listed = if events.is_empty() { "none".into() } else { events.join(", ") };
        println!("faults that never occurred, and commands that never succeeded: {listed}");
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        println!("warnings that no node has logged:");
        for file in SOURCES.iter().flat_map(|folder| files(&root.join(folder))) {
            let source = fs::read_to_string(&file).unwrap_or_default();
            let is_missing = |text: &String| !self.warnings.iter().any(|it| it.contains(text));
            for text in warnings(&source).into_iter().filter(is_missing) {
                println!("  {}: {text}", file.strip_prefix(&root).unwrap_or(&file).display());
            }
        }
    }
}

fn files(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.into()] };
    let paths = BTreeSet::from_iter(entries.flatten().map(|entry| entry.path()));
    paths.iter().flat_map(|path| files(path)).collect()
}

/// Returns the longest fixed part of the first line of each warning in a source file. One that
/// has no fixed part is left out.
fn warnings(source: &str) -> Vec<String> {
    let fixed_part = |call: &str| {
        let literal = call.split(");").next()?.split('"').nth(1)?.split('\\').next()?;
        let parts = literal.split('{').map(|part| part.split_once('}').map_or(part, |it| it.1));
        let longest = parts.max_by_key(|part| part.len())?.trim();
        (longest.len() >= 8).then(|| longest.chars().filter(|it| !it.is_ascii_digit()).collect())
    };
    source.split("warn!(").skip(1).filter_map(fixed_part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_counts_once_it_has_succeeded() {
        let mut coverage = Coverage::default();
        coverage
            .add("1 s  a$ leave 2\n2 s  a$ leave 2: exit 1: no\n3 s  b$ chains add: exit 0: ok");
        coverage.add("4 s  skipped, since it is off: a$ join\n5 s  kill a for 1s");
        let events = Vec::from_iter(coverage.events.iter().filter(|it| !it.is_empty()));
        assert_eq!(events, ["chains add", "kill a", "skipped, since"]);
    }

    #[test]
    fn a_warning_is_known_by_its_longest_fixed_part() {
        let source = r#"warn!(%peer, "{node} has lost 2 packets to {peer}"); warn!("{why}");"#;
        assert_eq!(warnings(source), ["has lost  packets to"]);
    }
}
