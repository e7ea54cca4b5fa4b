//! Renders sequence diagrams as SVG.

use super::depict::is_definite;
use super::label::MAX_LABEL_CHARS;
use super::{EARLIER, Ending, Kind, Operation, Picture, Row};
use svg::Document;
use svg::node::element::{Circle, Group, Line, Rectangle, Style, Text, Title};

/// The vertical distance between rows, in pixels.
const ROW: f64 = 29.0;

/// The line height of the text below the diagram.
const LINE: f64 = 17.0;

/// The height of the header above the first row.
const HEAD: f64 = 34.0;

/// The height of the actors' names, below which their lifelines start.
const NAMES: f64 = 28.0;

/// The width of the column of timestamps.
const TIMES: f64 = 70.0;

/// The width of the column of step numbers, used if there are no timestamps.
const NUMBERS: f64 = 30.0;

/// The minimum and maximum width of an actor's column.
const COLUMN: std::ops::Range<f64> = 90.0..230.0;

/// The right margin, into which the last column's labels may extend.
const EDGE: f64 = 24.0;

/// The width of an operation's bar, including the gap to the same client's next bar.
const BAR: f64 = 12.0;

/// Maximum number of one client's operation bars that are drawn side by side. Further bars overlap.
const MAX_PARALLEL_BARS: usize = 4;

/// The width of a letter in a label, rounded up.
const LETTER: f64 = 6.9;

/// The default width of a full-page diagram, in pixels. A diagram with many actors is wider.
pub const WIDTH: f64 = 1360.0;

const STYLE: &str = "
svg.run { font: 12px system-ui, sans-serif; background: #fff }
.run text { fill: #1c2733 } .run .name { font-weight: 600; font-size: 13px }
.run .said { paint-order: stroke; stroke: #fff; stroke-width: 4px }
.run .mark { fill: #0f766e; font-size: 11px; paint-order: stroke; stroke: #fff; stroke-width: 4px }
.run .time { fill: #6b7785; font-size: 11px }
.run .life { stroke: #cfd6dd } .run .down { stroke: #c2410c; stroke-dasharray: 2 4 }
.run .arrow { stroke: #5b6b7b; marker-end: url(#head) }
.run .dot { fill: #5b6b7b }
.run .lost { stroke: #c2410c; stroke-dasharray: 4 3 }
.run .bar { fill: #dbe7fb; stroke: #1d4ed8 } .run .open { stroke-dasharray: 4 3 }
.run .reached { fill: #0f766e; font-weight: 700 }
.run .again { stroke: #b91c1c; stroke-width: 3 }
.run .crash { fill: #c2410c; font-weight: 600 } .run .fell { fill: #b91c1c; font-weight: 700 }
";

/// The horizontal layout of a diagram.
struct Layout {
    left: f64,
    column: f64,
    /// The right edge of the last column.
    right: f64,
}

impl Layout {
    /// Computes the layout for approximately this total width.
    fn of(picture: &Picture, width: f64) -> Self {
        let has_times = picture.rows.iter().any(|row| row.at.is_some());
        let left = if has_times { TIMES } else { NUMBERS };
        let count = picture.actors.len().max(1) as f64;
        let column = ((width - left - EDGE) / count).clamp(COLUMN.start, COLUMN.end);
        Layout { left, column, right: left + column * count }
    }

    fn x(&self, actor: usize) -> f64 {
        self.left + self.column * (actor as f64 + 0.08)
    }

    fn y(row: usize) -> f64 {
        HEAD + ROW * (row as f64 + 0.7)
    }
}

/// The places that labels have taken: the left end, the right end and the baseline of each.
#[derive(Default)]
struct Labels(Vec<(f64, f64, f64)>);

impl Labels {
    /// Returns the right end of a label that is in the way of a new one, if there is one.
    fn obstacle(&self, left: f64, right: f64, y: f64) -> Option<f64> {
        let meets = |it: &&(f64, f64, f64)| it.0 < right && left < it.1 && (it.2 - y).abs() < 12.0;
        self.0.iter().find(meets).map(|it| it.1)
    }

    /// Writes a label from `x` on, or else from the next free place to the right.
    fn write(&mut self, class: &str, text: &str, mut x: f64, y: f64) -> Text {
        let (text, width) = measured(text);
        while let Some(end) = self.obstacle(x, x + width, y) {
            x = end + LETTER;
        }
        self.0.push((x, x + width, y));
        Text::new(text).set("class", class).set("x", x.round()).set("y", y)
    }

    /// Writes a label beside the lifeline at `x`: on the preferred side, unless only the other one
    /// has room. A label may cross other lifelines.
    fn beside(
        &mut self,
        layout: &Layout,
        class: &str,
        text: &str,
        at: (f64, f64),
        is_left: bool,
    ) -> Text {
        let ((x, y), (shown, width)) = (at, measured(text));
        let fits = |left: f64| {
            let is_inside = layout.left <= left && left + width <= layout.right + EDGE;
            is_inside && self.obstacle(left, left + width, y).is_none()
        };
        let end = x - 7.0;
        if !fits(end - width) || !is_left && fits(x + 8.0) {
            return self.write(class, text, x + 8.0, y);
        }
        self.0.push((end - width, end, y));
        Text::new(shown).set("class", class).set("text-anchor", "end").set("x", end).set("y", y)
    }

    fn right(&self) -> f64 {
        self.0.iter().map(|(_, right, _)| right.ceil()).fold(0.0, f64::max)
    }
}

impl Picture {
    /// Renders a self-contained SVG of approximately this width in pixels.
    pub fn to_svg(&self, width: f64) -> String {
        let layout = Layout::of(self, width);
        let (mut taken, bottom) = (Labels::default(), Layout::y(self.rows.len()));
        let bars = self.bars(&layout, bottom, &mut taken);
        let rows = || self.rows.iter().enumerate();
        let labels: Vec<_> =
            rows().map(|(n, row)| row_labels(&layout, n, row, &mut taken)).collect();
        let width = taken.right().max(layout.right + EDGE);
        let (class, ending) = self.ending_lines(width - layout.left);
        let height = bottom + if ending.is_empty() { 0.0 } else { ROW - LINE };
        let height = height + LINE * ending.len() as f64;
        let head = svg::node::element::Marker::new()
            .set("id", "head")
            .set("viewBox", "0 0 8 8")
            .set("refX", 7)
            .set("refY", 4)
            .set("markerWidth", 7)
            .set("markerHeight", 7)
            .set("orient", "auto")
            .add(
                svg::node::element::Path::new().set("d", "M0 0 L8 4 L0 8 z").set("fill", "#5b6b7b"),
            );
        let mut drawn = Document::new()
            .set("class", "run")
            .set("viewBox", (0, 0, width, height))
            .set("width", width)
            .set("height", height)
            .add(Style::new(STYLE))
            .add(svg::node::element::Definitions::new().add(head))
            .add(self.lifelines(&layout, bottom))
            .add(bars);
        // Draw the arrows first, so that labels cover them.
        drawn = rows().fold(drawn, |drawn, (number, row)| drawn.add(arrow(&layout, number, row)));
        let mut steps = 0;
        for ((number, row), labels) in rows().zip(labels) {
            drawn = drawn.add(labels);
            steps += usize::from(row.is_step);
            let when = match row.at {
                Some(at) if at.as_secs() > 0 => format!("{:.3} s", at.as_secs_f64()),
                Some(at) => format!("{:.2} ms", at.as_secs_f64() * 1000.0),
                None if row.is_step => steps.to_string(),
                None => continue,
            };
            let y = Layout::y(number) + 4.0;
            drawn = drawn.add(Text::new(when).set("class", "time").set("x", 4).set("y", y));
        }
        if let Some(first) = self.rows.iter().position(|row| row.is_again) {
            let (from, until) = (Layout::y(first) - ROW * 0.6, bottom - ROW * 0.4);
            let x = layout.right - 6.0;
            let again = Text::new("repeats forever").set("class", "fell");
            let again = again.set("x", x - 4.0).set("y", from + 4.0).set("text-anchor", "end");
            drawn = drawn.add(line("again", (x, from), (x, until))).add(again);
        }
        for (number, text) in ending.into_iter().enumerate() {
            let text = Text::new(text).set("class", class).set("x", layout.left);
            drawn = drawn.add(text.set("y", bottom + 8.0 + LINE * number as f64));
        }
        drawn.to_string()
    }

    /// Returns the CSS class of the verdict shown below the diagram, and the verdict's text wrapped
    /// to `width`.
    fn ending_lines(&self, width: f64) -> (&'static str, Vec<String>) {
        let (class, text) = match &self.ending {
            None => return ("", Vec::new()),
            Some(Ending::Falls(name, sentence)) => {
                ("fell", format!("✗ This property is violated: {sentence} ({name})"))
            }
            Some(Ending::Reached(name)) => ("reached", format!("✓ {name}")),
        };
        let most = (width / 7.4) as usize; // pixels per bold letter, rounded up
        let mut lines: Vec<String> = Vec::new();
        for word in text.split_whitespace() {
            match lines.last_mut().filter(|line| line.len() + word.len() < most) {
                Some(line) => *line += &format!(" {word}"),
                None => lines.push(word.to_string()),
            }
        }
        (class, lines)
    }

    /// Renders only the actors' names, aligned with a diagram of this width and using its style
    /// sheet. A page shows this as a sticky header.
    pub fn names_to_svg(&self, width: f64) -> String {
        let layout = Layout::of(self, width);
        let width = layout.right + EDGE;
        let mut drawn = Document::new()
            .set("class", "run")
            .set("viewBox", (0, 0, width, NAMES))
            .set("width", width)
            .set("height", NAMES);
        for (actor, name) in self.actors.iter().enumerate() {
            for text in named(&layout, actor, name) {
                drawn = drawn.add(text);
            }
        }
        drawn.to_string()
    }

    /// Draws each actor's name and lifeline, which is dashed while the actor is down.
    fn lifelines(&self, layout: &Layout, bottom: f64) -> Group {
        let mut drawn = Group::new();
        for (actor, name) in self.actors.iter().enumerate() {
            let x = layout.x(actor);
            for text in named(layout, actor, name) {
                drawn = drawn.add(text);
            }
            let (mut from, mut is_up) = (HEAD - 8.0, true);
            let own = self.rows.iter().enumerate().filter(|(_, row)| row.actor == actor);
            let changes = own.filter(|(_, row)| matches!(row.kind, Kind::Crashed | Kind::Started));
            let changes =
                changes.map(|(number, row)| (Layout::y(number), row.kind == Kind::Started));
            for (until, starts) in changes.chain([(bottom - ROW * 0.3, true)]) {
                let class = if is_up { "life" } else { "down" };
                drawn = drawn.add(line(class, (x, from), (x, until)));
                (from, is_up) = (until, starts);
            }
        }
        drawn
    }

    /// Draws the clients' operations as bars.
    fn bars(&self, layout: &Layout, bottom: f64, labels: &mut Labels) -> Group {
        let last = |it: &Operation| it.ended.as_ref().map_or(usize::MAX, |(row, _)| *row);
        // Each bar takes the first free horizontal position beside its client's lifeline.
        let mut placed: Vec<(&Operation, usize)> = Vec::new();
        for operation in &self.operations {
            let is_taken = |slot: &usize| {
                let mut others = placed.iter().filter(|(_, taken)| taken == slot);
                others.any(|(it, _)| it.client == operation.client && last(it) >= operation.from)
            };
            let slot = (0..MAX_PARALLEL_BARS).find(|slot| !is_taken(slot)).unwrap_or(0);
            placed.push((operation, slot));
        }
        let mut drawn = Group::new();
        for (operation, slot) in &placed {
            // A label goes to the right of all bars in its row.
            let beside = |row: usize| {
                let there = placed.iter().filter(|(it, _)| {
                    it.client == operation.client && (it.from..=last(it)).contains(&row)
                });
                let slots = there.map(|(_, slot)| *slot).max().unwrap_or(0);
                layout.x(operation.client) + BAR * slots as f64 + 10.0
            };
            let mut text =
                |row: usize, y: f64, text: &str| labels.write("said", text, beside(row), y);
            let x = layout.x(operation.client) + BAR * *slot as f64;
            let (top, end) = (Layout::y(operation.from) - 8.0, bottom - ROW * 0.3);
            let (until, class, outcome) = match &operation.ended {
                Some((row, outcome)) if is_definite(outcome) => {
                    (Layout::y(*row) + 8.0, "bar", outcome.as_str())
                }
                Some((row, outcome)) => (Layout::y(*row) + 8.0, "bar open", outcome.as_str()),
                None => (end, "bar open", "no answer"),
            };
            let bar = Rectangle::new().set("class", class).set("rx", 3);
            let bar = bar.set("x", x - 5.0).set("y", top).set("width", 10);
            let whole =
                format!("{}: {} → {outcome}", self.actors[operation.client], operation.what);
            let mut group = Group::new()
                .set("class", "operation")
                .add(Title::new(whole))
                .add(bar.set("height", (until - top).max(16.0)));
            // If the bar starts at one of the client's own events, that event's label already
            // occupies the row's first text line.
            let first = self.rows.get(operation.from);
            let is_taken =
                first.is_some_and(|it| it.actor == operation.client && !it.label.is_empty());
            let y = top + if is_taken { 19.0 } else { 12.0 };
            let (mut what, mut answer) = (operation.what.clone(), None);
            match &operation.ended {
                Some((row, _)) if is_taken && *row == operation.from => {
                    what += &format!(" → {outcome}")
                }
                // Put the outcome below the gateway's label, which may extend into the client's
                // column.
                Some((row, _)) => answer = Some((*row, (Layout::y(*row) + 11.0).max(y + 14.0))),
                None => {}
            }
            group = group.add(text(operation.from, y, &what));
            if let Some((row, y)) = answer {
                group = group.add(text(row, y, &format!("→ {outcome}")));
            }
            drawn = drawn.add(group);
        }
        drawn
    }
}

/// Draws an actor's name and role above its lifeline.
fn named(layout: &Layout, actor: usize, name: &str) -> [Text; 2] {
    let text = |class: &str, text: &str, y: i32| {
        Text::new(text).set("class", class).set("x", layout.x(actor) - 4.0).set("y", y)
    };
    [text("name", name, 12), text("time", kind(name), 25)]
}

/// Returns the role of a Chainring actor, given its name.
pub(crate) fn kind(name: &str) -> &'static str {
    if name == EARLIER {
        return "before this run";
    }
    match name.split_at_checked(1) {
        Some((letter, number)) if number.chars().all(char::is_numeric) => match letter {
            "r" => "replica",
            "n" => "node",
            "g" => "gateway",
            "s" => "client",
            "c" => "coordinator",
            "m" => "failure detector",
            "o" => "oracle",
            "x" => "operator",
            _ => "", // a user's own actor
        },
        _ => "",
    }
}

/// Returns a label and its width. Only a label with a long value is cut.
fn measured(text: &str) -> (String, f64) {
    let text = match text.char_indices().nth(MAX_LABEL_CHARS + 1) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_string(),
    };
    let width = LETTER * text.chars().count() as f64;
    (text, width)
}

fn line(class: &str, from: (f64, f64), to: (f64, f64)) -> Line {
    let line = Line::new().set("class", class).set("x1", from.0).set("y1", from.1);
    line.set("x2", to.0).set("y2", to.1)
}

/// Draws the arrow for a row's message.
fn arrow(layout: &Layout, number: usize, row: &Row) -> Group {
    let (Kind::Heard { from, sent } | Kind::Lost { from, sent }) = row.kind else {
        return Group::new();
    };
    if from == row.actor || row.label.is_empty() {
        return Group::new(); // a message to itself, or a call shown as a bar
    }
    let class = if matches!(row.kind, Kind::Lost { .. }) { "arrow lost" } else { "arrow" };
    let (y, to) = (Layout::y(number), layout.x(row.actor));
    // If the send is not shown, the arrow starts slightly above the arrival row.
    let start = sent.map_or(y - ROW * 0.4, Layout::y);
    let beside = if layout.x(from) > to { 5.0 } else { -5.0 };
    Group::new().add(line(class, (layout.x(from), start), (to + beside, y)))
}

/// Draws a row's label and annotations, on the side of the lifeline opposite the arrow.
fn row_labels(layout: &Layout, number: usize, row: &Row, labels: &mut Labels) -> Group {
    let (x, y) = (layout.x(row.actor), Layout::y(number));
    let is_left = match row.kind {
        Kind::Heard { from, .. } | Kind::Lost { from, .. } => from > row.actor && row.actor > 0,
        Kind::Crashed | Kind::Started | Kind::Own => false,
    };
    let class = if row.kind == Kind::Crashed { "said crash" } else { "said" };
    let dot = Circle::new().set("cx", x).set("cy", y).set("r", 2.5).set("class", "dot");
    let mut drawn = Group::new().add(Title::new(row.line.as_str())).add(dot);
    for (class, text, y) in
        [(class, &row.label, y - 3.0), ("mark", &row.marks.join(", "), y + 11.0)]
    {
        if !text.is_empty() {
            drawn = drawn.add(labels.beside(layout, class, text, (x, y), is_left));
        }
    }
    drawn
}
