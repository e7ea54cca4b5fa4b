//! Paths that are named in plain text, outside of Markdown links.

use super::files::{FOLDERS, File};
use super::markdown;
use std::path::Path;

/// Whether a path begins with one of the folders at the root.
fn is_ours(path: &str) -> bool {
    path.split_once('/').is_some_and(|(first, _)| FOLDERS.contains(&first))
}

fn exists(path: &str) -> bool {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path).exists()
}

fn is_in_path(c: char) -> bool {
    c.is_ascii_alphanumeric() || "/._-".contains(c)
}

/// The pages that a comment, a message or a script names, and that do not exist.
pub fn missing_pages(file: &File) -> Vec<String> {
    let mut found = Vec::new();
    for (number, line) in file.lines() {
        for word in line.split(|c| !is_in_path(c)) {
            let path = word.trim_start_matches(['.', '/']).trim_end_matches('.');
            let Some(name) = path.strip_suffix(".md") else { continue };
            let is_at_root = !name.is_empty() && name.chars().all(|c| c.is_ascii_uppercase());
            if (is_ours(path) || is_at_root) && !exists(path) {
                found.push(format!("{}:{number}: there is no {path}", file.path));
            }
        }
    }
    found
}

/// The files and folders that a page names in backticks, and that do not exist. A name in capitals,
/// as in `src/NAME.rs`, is a placeholder.
pub fn missing_paths(page: &File) -> Vec<String> {
    let is_missing = |path: &&str| {
        is_ours(path) && path.chars().all(is_in_path) && !path.contains("NAME") && !exists(path)
    };
    let of_line = |(number, line)| {
        let missing = markdown::code(line).filter(is_missing);
        missing.map(move |path| format!("{}:{number}: there is no {path}", page.path))
    };
    page.lines().flat_map(of_line).collect()
}

#[test]
fn what_is_missing_is_found() {
    let text = "See docs/gone.md, GONE.md, docs/glossary.md and their doc/protocol.md.\n\
                `src/gone.rs`, `src/lib.rs` and `src/NAME.rs`";
    let file = File { path: "a".to_string(), text: text.to_string() };
    assert_eq!(missing_pages(&file), ["a:1: there is no docs/gone.md", "a:1: there is no GONE.md"]);
    assert_eq!(missing_paths(&file), ["a:2: there is no src/gone.rs"]);
}
