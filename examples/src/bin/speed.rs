//! Measures everything that RESULTS.md says about speed, and writes it there: `just bench`, on a
//! machine that does nothing else.
//!
//! ```sh
//! cargo build --release
//! cargo run --release -p chainring-examples --bin speed -- RESULTS.md target/speed
//! ```
//!
//! The section `## Speed of a cluster` is written anew, from what each command below prints; all
//! other text stays as it is. The directory gets the data and the page with charts of each.

use chainring_examples::{Anything, program};
use std::fs;
use std::io::{Write, stderr};
use std::path::Path;
use std::process::{Command, Stdio};
use textwrap::{Options, WordSplitter};

/// Where the section begins.
const HEAD: &str = "## Speed of a cluster\n";

/// What the section says before its parts.
const INTRODUCTION: &str = "\
Written by `just bench`, from what the commands print. [Benchmarks](docs/benchmarks.md) says what is
compared, and how to read the tables.";

/// The parts of the section: a name for the files, a title, and the options of `chainring bench`.
const PARTS: [(&str, &str, &str); 8] = [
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
fn measure((name, title, options): (&str, &str, &str), dir: &Path) -> Anything<String> {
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
    Ok(format!("### {title}\n\n```sh\n{command}\n```\n\n{said}\n"))
}

/// The text with its section replaced.
fn with_section(text: &str, section: &str) -> Option<String> {
    let (before, rest) = text.split_once(HEAD)?;
    let after = rest.find("\n## ").map_or("", |next| &rest[next..]);
    Some(format!("{before}{HEAD}\n{}\n{after}", section.trim()))
}

fn main() -> Anything<()> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [results, dir] = &arguments[..] else {
        return Err("say which file has the section, and where data and charts go".into());
    };
    let text = fs::read_to_string(results)?;
    with_section(&text, "").ok_or_else(|| format!("{results} has no section `{}`", HEAD.trim()))?;
    fs::create_dir_all(dir)?;
    let mut section = format!("{INTRODUCTION}\n\n");
    for part in PARTS {
        section += &measure(part, Path::new(dir))?;
        section.push('\n');
        // If a later part fails, this one need not be measured again.
        fs::write(Path::new(dir).join("section.md"), &section)?;
    }
    let text = with_section(&text, &section).ok_or("the section has gone")?;
    fs::write(results, text)?;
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
    fn the_section_is_replaced_and_nothing_else() {
        let text = "# Results\n\n## Speed of a cluster\n\nOld.\n\n### Part\n\nOld.\n\n## Failures\n\nStay.\n";
        let with = "# Results\n\n## Speed of a cluster\n\nNew.\n\n## Failures\n\nStay.\n";
        assert_eq!(with_section(text, "New.\n\n").as_deref(), Some(with));
        assert_eq!(with_section(with, "New.").as_deref(), Some(with), "a second time");
        assert_eq!(
            with_section("## Speed of a cluster\n\nOld.\n", "New.").as_deref(),
            Some("## Speed of a cluster\n\nNew.\n")
        );
        assert_eq!(with_section("# Results\n", "New."), None);
    }
}
