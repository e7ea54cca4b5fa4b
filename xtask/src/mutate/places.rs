//! Places in a source file, and what is put around them.

use proc_macro2::Span;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Range;

/// How many characters of code are shown at the most.
const SHOWN: usize = 60;

/// What [arms](Point::is_arm) are called begins with this.
pub const ARM: &str = "arm ";

/// A mutation, or an arm, and where it is.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Point {
    /// What switches it on. Never 0.
    pub number: usize,
    /// The file, relative to the root.
    pub file: String,
    /// How many points of the file come before it. That stays so while the file's code does.
    pub rank: usize,
    /// The line, from 1.
    pub line: usize,
    /// The column, from 0.
    pub column: usize,
    /// The function.
    pub function: String,
    /// What is different.
    pub what: String,
}

impl Point {
    /// What it is called as long as its file is the same.
    pub fn place(&self) -> String {
        let Point { file, line, column, what, .. } = self;
        format!("{file}:{line}:{column}: {what}")
    }

    /// Whether it is no mutation: it only notes that its code was run.
    pub fn is_arm(&self) -> bool {
        self.what.starts_with(ARM)
    }
}

/// A source file.
pub struct Source<'a> {
    /// Its name, relative to the root.
    pub path: &'a str,
    /// What is in it.
    pub text: &'a str,
    /// The [places](Point::place) of mutations that do not compile.
    pub broken: &'a BTreeSet<String>,
    /// The mechanisms that are asked for at one place alone: to mutate the answer would make the
    /// mutant that lacks them.
    pub single: &'a BTreeSet<String>,
    /// The [hooks](super::code::hooks): calls of these are not mutated.
    pub hooks: &'a BTreeSet<String>,
}

impl Source<'_> {
    /// Code in one line, and not all of it if it is long.
    pub fn shown(&self, span: Span) -> String {
        let text = &self.text[span.byte_range()];
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        match text.char_indices().nth(SHOWN) {
            Some((end, _)) => format!("{}…", &text[..end]),
            None => text,
        }
    }

    /// Code with another word at one place of it, on one line.
    pub fn with(&self, whole: Span, word: Span, by: &str) -> String {
        let (whole, word) = (whole.byte_range(), word.byte_range());
        let (before, after) =
            (&self.text[whole.start..word.start], &self.text[word.end..whole.end]);
        let text = format!("{before}{by}{after}");
        let code = text.lines().filter_map(|line| line.split("//").next()); // no comment
        code.collect::<Vec<_>>().join(" ")
    }
}

/// The mutations of a file.
pub struct Edits {
    next: usize,
    /// All that compile.
    pub points: Vec<Point>,
    /// For each of them, what is put around a place.
    wraps: Vec<(Range<usize>, String, String)>,
}

impl Edits {
    /// None yet; their numbers will begin here.
    pub fn new(first: usize) -> Self {
        Edits { next: first, points: Vec::new(), wraps: Vec::new() }
    }

    /// Another mutation, which puts text around a place that knows its number. What was added first
    /// is the outer one.
    pub fn add(
        &mut self,
        of: &Source<'_>,
        (at, function): (Span, &str),
        what: String,
        around: impl FnOnce(usize) -> (String, String),
    ) {
        let (number, start) = (self.next, at.start());
        let (file, function) = (of.path.to_string(), function.to_string());
        let (rank, line, column) = (self.points.len(), start.line, start.column);
        let point = Point { number, file, rank, line, column, function, what };
        if !of.broken.contains(&point.place()) {
            let (before, after) = around(number);
            self.wraps.push((at.byte_range(), before, after));
            self.points.push(point);
            self.next += 1;
        }
    }

    /// The text with all of it, and where each point is in that. Every line stays where it was.
    pub fn applied(&self, text: &str) -> (String, Vec<Range<usize>>) {
        let mut inserts = Vec::new();
        for (order, (Range { start, end }, before, after)) in self.wraps.iter().enumerate() {
            // At one place, what ends there comes first, the innermost of it before the others.
            inserts.push(((*end, 0, usize::MAX - start, usize::MAX - order), order, after));
            inserts.push(((*start, 1, usize::MAX - end, order), order, before));
        }
        inserts.sort();
        let mut places = vec![0..0; self.wraps.len()];
        let (mut applied, mut done) = (String::new(), 0);
        for ((place, is_start, ..), order, insert) in inserts {
            applied += &text[done..place];
            done = place;
            if is_start == 1 {
                places[order].start = applied.len();
            }
            applied += insert;
            places[order].end = applied.len();
        }
        (applied + &text[done..], places)
    }
}
