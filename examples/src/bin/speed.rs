//! Measures everything that RESULTS.md says about speed, and writes it there: `just bench`, on a
//! machine that does nothing else.
//!
//! ```sh
//! cargo build --release
//! cargo run --release -p chainring-examples --bin speed -- RESULTS.md target/speed
//! ```
//!
//! Each part of the section `## Speed of a cluster` is written anew as soon as its command has
//! ended; all other text stays as it is. The directory gets the data and the page with charts of
//! each. Names of parts may follow, such as `few many`: then only these are measured.

use chainring_examples::{Anything, program};
use std::fs;
use std::io::{Write, stderr};
use std::path::Path;
use std::process::{Command, Stdio};
use textwrap::{Options, WordSplitter};

/// A part of the section: a name for its files, its title, and the options of `chainring bench`.
type Part = (&'static str, &'static str, &'static str);

/// The parts of the section.
const PARTS: [Part; 8] = [
    (
        "stores",
        "Beside etcd and Redis",
        "--protocol chain,ring --against etcd,redis --clients 1,64 --reads 0,50,100",
    ),
    (
        "pipelines",
        "Sixteen operations at once",
        "--protocol chain,ring --against redis --clients 50 --pipeline 16 --reads 0,100 --keys 100000",
    ),
    ("lengths", "What a node costs", "--nodes 1,2,3,5,7 --clients 1,64 --reads 0,100 --seconds 1"),
    (
        "settings",
        "What a trace costs, and what a second loop gives",
        "--against traced,two-loops --clients 64 --reads 0,100",
    ),
    ("few", "Ten thousand keys", "--clients 64 --reads 0,100"),
    ("many", "Ten million keys", "--clients 64 --reads 0,100 --keys 10000000"),
    ("seed", "Chains under more and more updates", "--preset seed"),
    ("generator", "The load generator", "--preset generator"),
];

/// A line of prose or of a list, broken at 100 columns. A row of a table stays as it is.
fn wrapped(line: &str) -> String {
    if line.starts_with('|') {
        return line.to_string();
    }
    let indent = if line.starts_with("- ") { "  " } else { "" };
    let options = Options::new(100).subsequent_indent(indent).break_words(false);
    textwrap::fill(line, options.word_splitter(WordSplitter::NoHyphenation))
}

/// Runs one part; what it says in the section.
fn measure((name, title, options): Part, dir: &Path) -> Anything<String> {
    writeln!(stderr(), "{title}: chainring bench {options}")?;
    let file = |ending: &str| dir.join(name).with_extension(ending);
    let mut command = Command::new(program()?);
    command.arg("bench").args(options.split(' ')).arg("--json").arg(file("json"));
    if name != "generator" {
        command.arg("--html").arg(file("html"));
    }
    let out = command.stderr(Stdio::inherit()).output()?;
    if !out.status.success() {
        return Err(format!("`chainring bench {options}` failed").into());
    }
    let said = String::from_utf8(out.stdout)?;
    let said = said.trim_end().lines().map(wrapped).collect::<Vec<_>>().join("\n");
    let command = wrapped(&format!("chainring bench {options}")).replace('\n', " \\\n    ");
    Ok(format!("```sh\n{command}\n```\n\n{said}\n"))
}

/// The text with what stands under a title replaced.
fn with_part(text: &str, title: &str, part: &str) -> Option<String> {
    let head = format!("\n### {title}\n");
    let (before, rest) = text.split_once(&head)?;
    let next = ["\n## ", "\n### "].iter().filter_map(|head| rest.find(head)).min();
    let after = next.map_or("", |next| &rest[next..]);
    Some(format!("{before}{head}\n{}\n{after}", part.trim()))
}

/// The parts of these names; all, if there are none.
fn chosen(names: &[String]) -> Result<Vec<Part>, String> {
    if names.is_empty() {
        return Ok(PARTS.to_vec());
    }
    let all = PARTS.map(|(name, ..)| name).join(", ");
    let find = |name: &String| {
        let part = PARTS.into_iter().find(|(known, ..)| known == name);
        part.ok_or_else(|| format!("there is no part `{name}`; choose of {all}"))
    };
    names.iter().map(find).collect()
}

fn main() -> Anything<()> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [results, dir, names @ ..] = &arguments[..] else {
        return Err("say which file has the section, and where data and charts go".into());
    };
    let parts = chosen(names)?;
    let changed = |title: &str, part: &str| -> Anything<String> {
        let text = with_part(&fs::read_to_string(results)?, title, part);
        Ok(text.ok_or_else(|| format!("{results} has no heading `### {title}`; add it"))?)
    };
    // What cannot be written in the end is better known now.
    for (_, title, _) in &parts {
        changed(title, "")?;
    }
    fs::create_dir_all(dir)?;
    for part @ (_, title, _) in parts {
        let said = measure(part, Path::new(dir))?;
        fs::write(results, changed(title, &said)?)?;
    }
    writeln!(stderr(), "written to {results}; data and charts are in {dir}")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prose_is_wrapped_and_tables_are_not() {
        let long = "x".repeat(96);
        assert_eq!(wrapped(&format!("- {long} a b")), format!("- {long} a\n  b"));
        assert_eq!(wrapped(&format!("{long} abcd")), format!("{long}\nabcd"));
        let row = format!("| {long} | a |");
        assert_eq!(wrapped(&row), row);
    }

    #[test]
    fn a_part_is_replaced_and_nothing_else() {
        let text = |one, two| format!("## Speed\n\n### 1\n\n{one}\n\n### 2\n\n{two}\n\n## More\n");
        let old = text("Old.", "Old.");
        assert_eq!(with_part(&old, "1", "New.\n\n"), Some(text("New.", "Old.")));
        assert_eq!(with_part(&old, "2", "New."), Some(text("Old.", "New.")));
        assert_eq!(with_part("\n### 1\n\nOld.\n", "1", "New.").unwrap(), "\n### 1\n\nNew.\n");
        assert_eq!(with_part(&old, "3", "New."), None);
    }

    #[test]
    fn parts_are_chosen_by_name() {
        assert_eq!(chosen(&[]).unwrap(), PARTS);
        assert_eq!(chosen(&["seed".into()]).unwrap(), [PARTS[6]]);
        assert!(chosen(&["sead".into()]).unwrap_err().contains("no part `sead`; choose of stores"));
    }
}
