//! Shows lines of a source file in a page.

use crate::lab::page::escaped;
use chainring_proofs::source::{Handler, Source};
use chainring_spec::Specification;
use std::fmt::Write as _;

/// Renders a handler, and below it the methods that it calls, which open with a click.
pub fn of_handler(handler: &Handler) -> String {
    let Some(source) = handler.source() else { return String::new() };
    let heading = match &handler.variant {
        Some(variant) if source.function == handler.function => format!("The code for {variant}"),
        _ => "The code".to_string(),
    };
    let mut html = render(&source, &heading, "");
    for helper in handler.helpers(&source) {
        let (title, code) = (title(&helper, "It may call"), code(&helper));
        let _ =
            write!(html, "<details class=\"source\"><summary>{title}</summary>{code}</details>");
    }
    html
}

/// Renders a function of a specification, or nothing if it has none of this name.
pub fn of_specification(specification: &Specification, function: &str) -> String {
    let source = Source::of_specification(specification, function);
    source.map(|it| render(&it, "The specification", " specified")).unwrap_or_default()
}

fn render(source: &Source, heading: &str, class: &str) -> String {
    let (title, code) = (title(source, heading), code(source));
    format!("<div class=\"source{class}\"><header>{title}</header>{code}</div>")
}

fn title(Source { function, path, first, .. }: &Source, heading: &str) -> String {
    format!("<small>{path}:{first}</small>{heading}: <b>{function}</b>")
}

fn code(Source { first, lines, .. }: &Source) -> String {
    let mut html = "<pre>".to_string();
    let indentation = lines.first().map_or(0, |line| line.len() - line.trim_start().len());
    for (number, line) in (*first..).zip(lines) {
        let class = match line.trim_start() {
            code if code.starts_with("//") => "comment",
            code if code.starts_with("self.need(") => "guard",
            _ => "",
        };
        let line = escaped(line.get(indentation..).unwrap_or_default());
        let _ = write!(html, "<span class=\"{class}\" data-line=\"{number}\">{line}</span>");
    }
    html + "</pre>"
}
