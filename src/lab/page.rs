//! Builds a self-contained HTML page.

use super::table::Table;
use std::fmt::Write as _;

/// How the page looks.
const STYLE: &str = "body{font:16px/1.5 sans-serif;max-width:62em;margin:2em auto;padding:0 1em;\
                     color:#222;background:#fff}figure{margin:1em 0}svg{max-width:100%;height:auto}\
                     body.wide{max-width:1360px;margin:.5em auto}.wide h1{font-size:1.2em;margin:0}\
                     .wide p{margin:.3em 0}.wide ol li{font:12px/1.6 monospace;overflow-wrap:anywhere}\
                     table{border-collapse:collapse;margin:1em 0}\
                     td,th{padding:.2em .7em;border-bottom:1px solid #ddd;text-align:right}\
                     td:nth-child(2),th:nth-child(2){text-align:left}";

/// How to read the picture of a run.
pub const LEGEND: &str = include_str!("legend.html");

/// A page under construction.
pub struct Page {
    html: String,
}

impl Page {
    /// A page with this title.
    pub fn new(title: &str) -> Self {
        Self::with(title, "")
    }

    /// Creates a page for a large drawing, with a small top margin and the screen's full width.
    pub fn wide(title: &str) -> Self {
        Self::with(title, " class=\"wide\"")
    }

    fn with(title: &str, class: &str) -> Self {
        let title = escaped(title);
        let html = format!(
            "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<title>{title}</title>\n\
             <meta name=\"viewport\" content=\"width=device-width\">\n\
             <link rel=\"icon\" href=\"data:,\">\n<style>{STYLE}</style>\n\
             <body{class}>\n<h1>{title}</h1>\n"
        );
        Page { html }
    }

    /// Adds a heading.
    pub fn heading(&mut self, text: &str) {
        let _ = writeln!(self.html, "<h2>{}</h2>", escaped(text)); // a String takes everything
    }

    /// Adds a paragraph.
    pub fn paragraph(&mut self, text: &str) {
        let _ = writeln!(self.html, "<p>{}</p>", escaped(text));
    }

    /// Adds a chart.
    pub fn chart(&mut self, svg: &str) {
        let _ = writeln!(self.html, "<figure>{}</figure>", svg.trim());
    }

    /// Adds HTML without escaping it.
    pub fn raw(&mut self, html: &str) {
        self.html += html;
    }

    /// Adds a numbered list.
    pub fn list<'a>(&mut self, items: impl IntoIterator<Item = &'a str>) {
        let items = items.into_iter().map(|item| format!("<li>{}</li>\n", escaped(item)));
        let _ = writeln!(self.html, "<ol>\n{}</ol>", items.collect::<String>());
    }

    /// Adds a table.
    pub fn table(&mut self, table: &Table) {
        self.html += "<table>\n";
        let rows = table.rows.iter().map(|row| ("td", row));
        for (cell, row) in std::iter::once(("th", &table.heads)).chain(rows) {
            let cells = row.iter().map(|text| format!("<{cell}>{}</{cell}>", escaped(text)));
            let _ = writeln!(self.html, "<tr>{}</tr>", cells.collect::<String>());
        }
        self.html += "</table>\n";
    }

    /// The whole page.
    pub fn finish(self) -> String {
        self.html + "</html>\n"
    }
}

/// Escapes text for HTML.
pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
