//! A state of a model as text: the fields of each actor, and what a step has changed.
//!
//! Fields are parsed from a state's `Debug` output, so actors need no extra trait.

use super::short_step;
use crate::picture::{kind, named};
use std::fmt::{self, Display, Formatter};

/// An actor in a state of a model.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ActorView {
    /// The actor's name, such as `r0`.
    pub name: String,
    /// The actor's role, such as `replica`.
    pub role: &'static str,
    /// Whether the actor has crashed and not recovered.
    pub is_down: bool,
    /// The actor's state and timers, and its disk if that differs from its memory.
    pub fields: Vec<Field>,
}

/// A part of an actor's state, before and after the last step.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Field {
    /// The field's name. An entry of a map is called `map[key]`.
    pub name: String,
    /// The value before the step, if the field existed.
    pub before: Option<String>,
    /// The value after the step, if the field exists.
    pub after: Option<String>,
}

/// The `Debug` output of each part of a model's state.
pub(crate) struct Snapshot {
    pub names: Vec<String>,
    pub actors: Vec<Printed>,
    /// The messages in flight, each formatted like `g0 > r0: Request`.
    pub messages: Vec<String>,
    /// The remaining parts of the state, such as clock and history, each with a label.
    pub rest: Vec<(&'static str, String)>,
}

/// The `Debug` output of an actor's state, timers and disk.
pub(crate) struct Printed {
    pub is_down: bool,
    pub state: String,
    pub timers: String,
    pub disk: Option<String>,
    /// Whether all saves are synced, in which case the disk need not be shown.
    pub is_synced: bool,
}

impl Field {
    /// Returns whether the last step changed the field.
    pub fn is_changed(&self) -> bool {
        self.before != self.after
    }
}

impl Snapshot {
    /// Returns each actor's fields, with their values in `before` and in this snapshot.
    pub fn since(&self, before: &Snapshot) -> Vec<ActorView> {
        let view = |((name, after), before): ((&String, &Printed), &Printed)| {
            let with_disk = before.shows_disk() || after.shows_disk();
            let [before, now] = [before, after].map(|it| it.fields(&self.names, with_disk));
            let (role, fields) = (kind(name), compare(before, now));
            ActorView { name: name.clone(), role, is_down: after.is_down, fields }
        };
        self.names.iter().zip(&self.actors).zip(&before.actors).map(view).collect()
    }

    /// Lists the differences from `before`, one line per changed field or new message.
    pub fn changes(&self, before: &Snapshot) -> String {
        let mut lines = Vec::new();
        for ActorView { name, fields, .. } in self.since(before) {
            for field in fields.into_iter().filter(Field::is_changed) {
                let [old, new] = [field.before, field.after].map(|it| it.unwrap_or("none".into()));
                lines.push(format!("{name} {}: {old} → {new}", field.name));
            }
        }
        let sent = self.messages.iter().filter(|message| !before.messages.contains(message));
        lines.extend(sent.map(|message| format!("sent {}", short_step(message))));
        lines.join("\n")
    }
}

impl Display for Snapshot {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (name, actor) in self.names.iter().zip(&self.actors) {
            writeln!(f, "{name} ({})", kind(name))?;
            for (field, value) in actor.fields(&self.names, actor.shows_disk()) {
                writeln!(f, "    {field}: {value}")?;
            }
        }
        writeln!(f, "messages in flight")?;
        self.messages.iter().try_for_each(|message| writeln!(f, "    {}", short_step(message)))?;
        let mut rest = self.rest.iter();
        let tidy = |value| abbreviated(&named(value, &self.names));
        rest.try_for_each(|(name, value)| writeln!(f, "{name}: {}", tidy(value)))
    }
}

impl Printed {
    fn shows_disk(&self) -> bool {
        self.is_down || !self.is_synced
    }

    fn fields(&self, names: &[String], with_disk: bool) -> Vec<(String, String)> {
        let mut fields = Vec::new();
        let mut add = |name: &str, value: &str| match entries(value) {
            Some(entries) => {
                let entry = |(key, value)| (format!("{name}[{key}]"), String::from(value));
                fields.extend(entries.into_iter().map(entry));
            }
            None => fields.push((name.to_string(), value.to_string())),
        };
        if self.is_down {
            add("down", "true");
        } else {
            let parts = parts(unwrapped(&self.state));
            let parts = parts.unwrap_or_else(|| vec![("state", &self.state)]);
            parts.into_iter().for_each(|(name, value)| add(name, value));
        }
        self.disk.iter().filter(|_| with_disk).for_each(|disk| add("disk", disk));
        fields.push(("timers".to_string(), self.timers.clone()));
        let tidy = |text: &str| abbreviated(&named(text, names));
        let rename = |(name, value): &(String, String)| (tidy(name), tidy(value));
        fields.iter().map(rename).collect()
    }
}

/// Splits a printed value into lines of `path: value`, so that each fits a page.
pub(crate) fn field_lines(path: &str, text: &str) -> Vec<String> {
    const WIDTH: usize = 100;
    match children(path, text).filter(|_| path.is_empty() || path.len() + text.len() > WIDTH) {
        Some(all) => all.iter().flat_map(|(path, text)| field_lines(path, text)).collect(),
        None => vec![abbreviated(&format!("{}: {text}", or_state(path)))],
    }
}

/// Lists the smallest parts in which two printed values differ, as `path: before → after`.
pub(crate) fn changed_fields(path: &str, before: &str, after: &str) -> Vec<String> {
    if before == after {
        return Vec::new();
    }
    let is_alike = before.split(['{', '[']).next() == after.split(['{', '[']).next();
    let (true, Some(old), Some(new)) = (is_alike, children(path, before), children(path, after))
    else {
        return vec![abbreviated(&format!("{}: {before} → {after}", or_state(path)))];
    };
    let changes = compare(old, new).into_iter().flat_map(|Field { name, before, after }| {
        let [before, after] = [before, after].map(|it| it.unwrap_or("none".into()));
        changed_fields(&name, &before, &after)
    });
    changes.collect()
}

fn or_state(path: &str) -> &str {
    if path.is_empty() { "state" } else { path }
}

/// Parses a printed struct, map or list into its parts, each with its path.
fn children(path: &str, text: &str) -> Option<Vec<(String, String)>> {
    let text = unwrapped(text);
    if let Some(list) = text.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
        let item = |(n, item): (usize, &str)| (format!("{path}[{n}]"), item.to_string());
        return (!list.is_empty())
            .then(|| split(list, ", ").into_iter().enumerate().map(item).collect());
    }
    let child = |(name, value): (&str, &str)| match path {
        _ if text.starts_with('{') => (format!("{path}[{name}]"), value.to_string()),
        "" => (name.to_string(), value.to_string()),
        _ => (format!("{path}.{name}"), value.to_string()),
    };
    Some(parts(text)?.into_iter().map(child).collect())
}

/// Shortens each number of 16 or more digits, such as a ring token, to its first five. The largest
/// number stands for "no limit", and gets its name.
fn abbreviated(text: &str) -> String {
    let (text, mut short) = (text.replace(&u64::MAX.to_string(), "u64::MAX"), String::new());
    for word in text.split_inclusive(|letter: char| !letter.is_ascii_digit()) {
        let rest = word.trim_start_matches(|letter: char| letter.is_ascii_digit());
        match word.len() - rest.len() {
            ..16 => short += word,
            _ => short.extend([&word[..5], "…", rest]),
        }
    }
    short
}

/// Pairs old and new values by field name. Removed fields come last.
fn compare(mut before: Vec<(String, String)>, after: Vec<(String, String)>) -> Vec<Field> {
    let mut fields = Vec::new();
    for (name, value) in after {
        let place = before.iter().position(|(old, _)| *old == name);
        let before = place.map(|place| before.remove(place).1);
        fields.push(Field { name, before, after: Some(value) });
    }
    let removed = |(name, value)| Field { name, before: Some(value), after: None };
    fields.extend(before.into_iter().map(removed));
    fields
}

/// Strips wrappers such as `Some(…)` or `Replica(…)` from a printed value.
fn unwrapped(mut text: &str) -> &str {
    while let Some((name, inner)) = text.strip_suffix(')').and_then(|it| it.split_once('('))
        && name.chars().all(char::is_alphanumeric)
        && split(inner, ", ").len() == 1
    {
        text = inner;
    }
    text
}

/// Parses the `Debug` output of a non-empty map into its keys and values.
fn entries(text: &str) -> Option<Vec<(&str, &str)>> {
    Some(unwrapped(text)).filter(|text| text.starts_with('{')).and_then(parts)
}

/// Parses `Debug` output into the fields of a struct or the entries of a map.
fn parts(text: &str) -> Option<Vec<(&str, &str)>> {
    let (_, inner) = text.strip_suffix('}')?.split_once('{')?;
    let pair = |item| match split(item, ": ")[..] {
        [name, value] => Some((name, value)),
        _ => None,
    };
    split(inner.trim(), ", ").into_iter().map(pair).collect()
}

/// Splits at each separator that is outside of all brackets and quotes.
fn split<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    let (mut items, mut start) = (Vec::new(), 0);
    let (mut depth, mut is_quoted, mut is_escaped) = (0, false, false);
    for (place, letter) in text.char_indices() {
        match letter {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ if depth == 0 && text[place..].starts_with(separator) => {
                items.push(&text[start..place]);
                start = place + separator.len();
            }
            _ => {}
        }
    }
    items.push(&text[start..]);
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(state: &str) -> Snapshot {
        let (state, timers) = (state.to_string(), "{}".to_string());
        let disk = Some("{Started: 1}".to_string());
        let actors = vec![Printed { is_down: false, state, timers, disk, is_synced: true }];
        Snapshot { names: vec!["r0".to_string()], actors, messages: Vec::new(), rest: Vec::new() }
    }

    #[test]
    fn a_step_changes_fields_and_entries_of_maps() {
        let before = of(r#"Replica(State { store: {Log(1): "a, b: \"}"}, n: 1, at: Id(0) })"#);
        let after = of(r#"Replica(State { store: {Data("x"): (1, "a")}, n: 2, at: Id(0) })"#);
        let expected = [
            r#"r0 store[Data("x")]: none → (1, "a")"#,
            "r0 n: 1 → 2",
            r#"r0 store[Log(1)]: "a, b: \"}" → none"#,
        ];
        assert_eq!(after.changes(&before), expected.join("\n"));
        assert!(after.to_string().contains("    at: r0\n"), "{after}");
    }

    #[test]
    fn a_disk_that_falls_behind_is_shown_and_has_not_changed() {
        let (before, mut after) = (of("State { n: 1 }"), of("State { n: 2 }"));
        after.actors[0].is_synced = false;
        assert_eq!(after.changes(&before), "r0 n: 1 → 2");
        assert!(after.to_string().contains("disk[Started]: 1"), "{after}");
        assert!(!before.to_string().contains("disk"), "{before}");
    }

    #[test]
    fn a_state_without_fields_is_one_field() {
        assert_eq!(of("Some(7)").changes(&of("None")), "r0 state: None → Some(7)");
        let hash = of("(1313237544801244761, 7)").changes(&of("None"));
        assert_eq!(hash, "r0 state: None → (13132…, 7)");
        assert_eq!(of(&u64::MAX.to_string()).changes(&of("0")), "r0 state: 0 → u64::MAX");
    }

    #[test]
    fn a_change_deep_in_a_plain_state_has_its_path() {
        let before =
            "World { nodes: [Node { n: 1, rows: {1: A} }, Node { n: 2 }], at: Up { n: 1 } }";
        let after = before.replace("1: A", "2: B").replace("Up", "Down");
        let expected = [
            "nodes[0].rows[2]: none → B",
            "nodes[0].rows[1]: A → none",
            "at: Up { n: 1 } → Down { n: 1 }",
        ];
        assert_eq!(changed_fields("", before, &after), expected);
        assert_eq!(field_lines("", before)[1], "at: Up { n: 1 }");
    }
}
