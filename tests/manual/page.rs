//! Finds the commands on a page of the manual.

use std::fs;
use std::path::Path;

/// The languages of blocks that hold no shell commands.
const NOT_SHELL: [&str; 6] = ["js", "json", "python", "rust", "text", "toml"];

/// One command of a page.
pub struct Step {
    /// The file and the line, for messages.
    pub place: String,
    /// The machine in its prompt, or an empty string.
    pub machine: String,
    pub command: String,
    /// Text that its output has to contain.
    pub prints: String,
    pub exit_code: i32,
    /// The last `toml` block before it.
    pub toml: String,
}

/// The steps of the page at this path in the repository.
pub fn steps(path: &str) -> Vec<Step> {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path));
    parse(path, &text.unwrap_or_else(|error| panic!("{path}: {error}")))
}

pub fn parse(path: &str, text: &str) -> Vec<Step> {
    let (mut steps, mut toml, mut command) = (Vec::new(), String::new(), String::new());
    let mut block = None;
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        let place = format!("{path}:{number}");
        match (block, line.strip_prefix("```")) {
            (None, Some(language)) => {
                let is_known = language == "sh" || NOT_SHELL.contains(&language);
                assert!(is_known, "{place}: mark this block as `sh`, or as one of {NOT_SHELL:?}");
                if language == "toml" {
                    toml.clear();
                }
                block = Some(language);
            }
            (Some(_), Some(_)) => block = None,
            (Some("toml"), None) => toml.extend([line, "\n"]),
            (Some("sh"), None) if !line.is_empty() && !line.starts_with('#') => {
                command.push_str(line.trim_end_matches('\\'));
                if !line.ends_with('\\') {
                    steps.push(step(place, &std::mem::take(&mut command), &toml));
                }
            }
            (Some(_), None) => {}
            (None, None) => {
                let hidden = line.strip_prefix("<!-- test: ").and_then(|it| it.strip_suffix("-->"));
                steps.extend(hidden.map(|line| step(place, line, &toml)));
            }
        }
    }
    steps
}

fn step(place: String, line: &str, toml: &str) -> Step {
    let (line, comment) = line.split_once(" # ").unwrap_or((line, ""));
    let prompt = line.split_once("$ ").filter(|(machine, _)| machine.len() == 1);
    let (machine, command) = prompt.unwrap_or(("", line));
    let code = comment.strip_prefix("exits with ").and_then(|rest| rest.split(':').next());
    Step {
        exit_code: code.map_or(0, |code| code.trim().parse().expect("an exit code")),
        place,
        machine: machine.to_string(),
        command: command.trim().replace("cargo run -- ", "chainring "),
        prints: comment.strip_prefix("prints: ").unwrap_or_default().trim().to_string(),
        toml: toml.to_string(),
    }
}
