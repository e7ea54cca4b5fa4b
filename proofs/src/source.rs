//! The source of a handler, or of a function of a specification. Not a stable API.
//!
//! The files are compiled into the program. They are formatted by rustfmt, so the indentation tells
//! where a function or an arm of a `match` ends.

use chainring_model::sources::FILES;
use chainring_spec::Specification;
use std::ops::Range;

/// Consecutive lines of a source file.
#[derive(Clone, Debug, PartialEq)]
pub struct Source {
    /// The name of the function that the lines are, or are a part of.
    pub function: &'static str,
    /// The file's path in the repository.
    pub path: &'static str,
    /// The number of the first line, counted from 1.
    pub first: usize,
    /// The lines.
    pub lines: Vec<&'static str>,
}

/// The place in `model/` where an actor takes an event.
#[derive(Clone, Debug, PartialEq)]
pub struct Handler {
    /// The actor's module, such as `chain/replica`.
    pub module: &'static str,
    /// The function of that module that gets the event.
    pub function: &'static str,
    /// The variant of the message or timer, if the function is a dispatcher.
    pub variant: Option<String>,
}

impl Handler {
    /// Finds the `on_…` function that the dispatcher calls for the variant. If the dispatcher does
    /// the work itself, returns its arms for the variant.
    pub fn source(&self) -> Option<Source> {
        let entry = self.find(self.function)?;
        let Some(variant) = &self.variant else { return Some(entry) };
        let text = |arm: &Range<usize>| entry.lines[arm.clone()].join("\n");
        let mut arms = entry.arms();
        arms.retain(|arm| is_arm_for(&text(arm), variant));
        // An empty arm ignores the event under some condition, if another arm handles it.
        if arms.iter().any(|arm| !text(arm).contains("=> {}")) {
            arms.retain(|arm| !text(arm).contains("=> {}"));
        }
        if let [only] = &arms[..]
            && let Some(called) = methods_called(&text(only)).find(|it| it.starts_with("on_"))
        {
            return self.find(called);
        }
        let (Some(first), Some(last)) = (arms.first(), arms.last()) else { return Some(entry) };
        let lines = entry.lines[first.start..last.end].to_vec();
        Some(Source { first: entry.first + first.start, lines, ..entry })
    }

    /// Finds the methods of the actor that a source calls, directly or not, and that can send or
    /// save. Some handlers leave most of their work to these.
    pub fn helpers(&self, source: &Source) -> Vec<Source> {
        let (mut found, mut next) = (vec![source.clone()], 0);
        while let Some(code) = found.get(next).map(|it| it.lines.join("\n")) {
            for name in methods_called(&code) {
                if found.iter().all(|it| it.function != name) {
                    let has_out = |it: &Source| it.lines.iter().any(|it| it.contains("&mut Out<"));
                    found.extend(self.find(name).filter(has_out));
                }
            }
            next += 1;
        }
        found.split_off(1)
    }

    fn find(&self, function: &str) -> Option<Source> {
        let module = format!("model/src/{}", self.module);
        let mut files = FILES.iter().filter(|(path, _)| path.starts_with(&module));
        files.find_map(|(path, text)| Source::of_function(path, text, function))
    }
}

impl Source {
    /// Finds a step, a claim or another function of a specification.
    pub fn of_specification(specification: &Specification, function: &str) -> Option<Self> {
        let mut files = specification.files().iter();
        files.find_map(|(path, text)| Source::of_function(path, text, function))
    }

    /// Finds a method, with its comment.
    fn of_function(path: &'static str, text: &'static str, name: &str) -> Option<Self> {
        let lines: Vec<_> = text.contains(&format!("fn {name}")).then(|| text.lines().collect())?;
        let declared = |(place, line): (usize, &&'static str)| {
            let (before, rest) = line.split_once("fn ")?;
            let function = identifier(rest);
            (function == name && !before.contains("//")).then_some((place, function))
        };
        let (start, function) = lines.iter().enumerate().find_map(declared)?;
        let closing = format!("{}}}", " ".repeat(indentation(lines[start])));
        let end = start + lines[start..].iter().position(|line| *line == closing)?;
        let is_preamble = |line: &&&str| line.trim_start().starts_with(['/', '#']);
        let start = start - lines[..start].iter().rev().take_while(is_preamble).count();
        Some(Source { function, path, first: start + 1, lines: lines[start..=end].to_vec() })
    }

    /// Returns the lines of each arm of a dispatcher's `match`, without the comments above it.
    fn arms(&self) -> Vec<Range<usize>> {
        let is_match = |line: &&str| ["match msg {", "match timer {"].contains(&line.trim());
        let Some(start) = self.lines.iter().position(is_match) else { return Vec::new() };
        let (depth, mut arms) = (indentation(self.lines[start]), Vec::<Range<usize>>::new());
        for (place, line) in self.lines.iter().enumerate().skip(start + 1) {
            let is_outer = indentation(line) == depth + 4;
            if line.is_empty() || is_outer && line.trim_start().starts_with("//") {
                continue;
            } else if indentation(line) <= depth {
                break;
            } else if is_outer && line.trim_start().starts_with(char::is_alphabetic) {
                arms.push(place..place + 1);
            } else if let Some(arm) = arms.last_mut() {
                arm.end = place + 1;
            }
        }
        arms
    }
}

/// Lists the methods of `self` that some code calls.
pub fn methods_called(code: &str) -> impl Iterator<Item = &str> {
    let uses = ["self.", "Self::"].into_iter().flat_map(|receiver| code.split(receiver).skip(1));
    uses.filter(|rest| rest[identifier(rest).len()..].starts_with('(')).map(identifier)
}

/// Returns the name at the start of a text.
pub(crate) fn identifier(text: &str) -> &str {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap_or(text)
}

fn is_arm_for(arm: &str, variant: &str) -> bool {
    let pattern = arm.split("=>").next().and_then(|it| it.split(" if ").next()).unwrap_or(arm);
    pattern.split("::").skip(1).any(|name| identifier(name) == variant)
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}
