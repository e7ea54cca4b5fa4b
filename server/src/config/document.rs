//! A cluster file as a document that commands and nodes edit.
//!
//! A cluster whose file cannot be edited can never replace a node. So this also takes inline
//! arrays of tables, and a `cluster` number that is too large for TOML.

use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};
use std::ops::{Deref, DerefMut, Range};
use toml::de::{DeTable, DeValue};
use toml_edit::{Array, ArrayOfTables, DocumentMut, Item, RawString, Table, Value};

const DEFAULT_COPIES: &str = "default-min-copies";

/// The text of a cluster file, with its comments and layout.
#[derive(Debug)]
pub struct Document {
    document: DocumentMut,
    /// The `cluster` number as it was written. It may not fit a TOML integer.
    cluster: Option<String>,
}

impl Document {
    /// # Errors
    /// When the text is not TOML.
    pub fn parse(text: &str) -> Result<Self, String> {
        let cluster = cluster_number(text).map(|span| text[span].to_string());
        let document = as_plain_toml(text).parse::<DocumentMut>();
        Ok(Document { document: document.map_err(|error| error.to_string())?, cluster })
    }

    /// Returns the `[[name]]` tables. An inline array of them is rewritten in that form.
    ///
    /// # Errors
    /// When the key has another value.
    pub fn tables(&mut self, name: &str) -> Result<&mut ArrayOfTables, String> {
        if let Some((key, Item::Value(Value::Array(array)))) = self.document.get_key_value(name)
            && let Some((tables, comments)) = expand(array, text(key.leaf_decor().prefix()))
        {
            let end = format!("{}{comments}", text(Some(self.document.trailing())));
            self.document.set_trailing(end);
            self.document.remove(name);
            self.document.insert(name, Item::ArrayOfTables(tables));
        }
        let tables = self.document.entry(name).or_insert(toml_edit::array());
        let error = || format!("`{name}` in the cluster file must be a list of [[{name}]] tables");
        tables.as_array_of_tables_mut().ok_or_else(error)
    }

    /// Returns the table of a node.
    pub(crate) fn node(&mut self, id: u32) -> Result<&mut Table, String> {
        let table = self.tables("node")?.iter_mut().find(|table| is_of_node(table, id));
        table.ok_or_else(|| format!("the cluster file has no node {id}"))
    }

    /// Removes the tables of these nodes.
    pub(crate) fn remove_nodes(&mut self, ids: &[u32]) -> Result<(), String> {
        self.tables("node")?.retain(|table| !ids.iter().any(|id| is_of_node(table, *id)));
        Ok(())
    }

    /// Writes each chain's `min-copies`. That takes `default-min-copies` if they differ.
    pub(crate) fn keep_copies(&mut self, copies: &[usize]) {
        let values = || copies.iter().map(|copies| *copies as i64);
        match values().next().filter(|first| values().all(|other| other == *first)) {
            Some(all) => self.insert("min-copies", toml_edit::value(all)),
            None => self.insert(DEFAULT_COPIES, toml_edit::value(Array::from_iter(values()))),
        };
    }

    /// Removes a chain and all later ones from `default-min-copies`.
    pub(crate) fn forget_default_copies(&mut self, chain: u32) {
        if let Some(copies) = self.get_mut(DEFAULT_COPIES).and_then(Item::as_array_mut) {
            let mut chains = 1..;
            copies.retain(|_| chains.next() < Some(chain));
        }
    }

    /// Records the highest ids that were given out, so that those of forgotten nodes stay unused.
    pub(crate) fn set_highest_ids(&mut self, node: u32, actor: u32) {
        let ids = [("node", node), ("actor", actor)];
        let table = Table::from_iter(ids.map(|(key, id)| (key, i64::from(id))));
        let name = if self.contains_key("highest-ids") { "highest-ids" } else { "given-out" };
        self.insert(name, Item::Table(table));
    }
}

impl Deref for Document {
    type Target = DocumentMut;
    fn deref(&self) -> &DocumentMut {
        &self.document
    }
}

impl DerefMut for Document {
    fn deref_mut(&mut self) -> &mut DocumentMut {
        &mut self.document
    }
}

impl Display for Document {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut text = self.document.to_string();
        if let Some((number, span)) = self.cluster.as_ref().zip(cluster_number(&text)) {
            text.replace_range(span, number);
        }
        f.write_str(&text)
    }
}

/// Returns a cluster file with 0 as its `cluster` number. That has 64 bits without a sign, which
/// an untyped TOML value cannot hold.
pub(super) fn as_plain_toml(text: &str) -> Cow<'_, str> {
    match cluster_number(text) {
        Some(Range { start, end }) => format!("{}0{}", &text[..start], &text[end..]).into(),
        None => text.into(),
    }
}

/// Appends a `[[node]]` table to a cluster file. The result is not checked.
pub(super) fn append_node(text: &str, table: &str) -> String {
    let inline = Document::parse(text).ok().filter(|it| it.get("node").is_some_and(Item::is_array));
    let expanded = inline.and_then(|mut it| it.tables("node").is_ok().then(|| it.to_string()));
    let text = expanded.as_deref().unwrap_or(text);
    format!("{}\n\n{table}", text.trim_end())
}

fn is_of_node(table: &Table, id: u32) -> bool {
    table.get("id").and_then(Item::as_integer) == Some(id.into())
}

fn cluster_number(text: &str) -> Option<Range<usize>> {
    let table = DeTable::parse(text).ok()?;
    let value = table.get_ref().get("cluster")?;
    matches!(value.get_ref(), DeValue::Integer(_)).then(|| value.span())
}

/// Converts an array of inline tables, and puts the comments of each above its header. Also returns
/// the comments that belong to no table.
fn expand(array: &Array, above: &str) -> Option<(ArrayOfTables, String)> {
    let mut around = vec![String::new(); array.len().max(1)];
    around[0] += above;
    for (at, value) in array.iter().enumerate() {
        let (before, after) = (text(value.decor().prefix()), text(value.decor().suffix()));
        let (beside_previous, before) = before.split_once('\n').unwrap_or_default();
        around[at.saturating_sub(1)] += beside_previous;
        around[at].extend(["\n", before]);
        let table = value.as_inline_table()?;
        for (keys, value) in table.get_values() {
            around[at].extend(keys.iter().map(|key| text(key.leaf_decor().prefix())));
            around[at] += text(value.decor().suffix());
        }
        around[at].extend([text(Some(table.preamble())), after]);
    }
    around.last_mut()?.extend([text(Some(array.trailing())), text(array.decor().suffix())]);
    let mut comments = around.iter().map(|text| {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        lines.fold("\n".to_string(), |all, line| all + line + "\n")
    });
    let mut tables = ArrayOfTables::new();
    for (value, comments) in array.iter().zip(&mut comments) {
        let mut table = value.as_inline_table()?.clone().into_table();
        table.decor_mut().set_prefix(comments);
        tables.push(table);
    }
    Some((tables, comments.collect()))
}

fn text(raw: Option<&RawString>) -> &str {
    raw.and_then(RawString::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Cluster;
    use crate::config::names::Names;

    const FILE: &str = "\
cluster = 0xffff_ffff_ffff_fffe # random
# the nodes
node = [
  { id = 1, udp = '10.0.0.1:1', resp = '10.0.0.1:2', replica = 0, gateway = 1, listener = 2, coordinator = 3 }, # old
  # rack 2
  { id = 2, udp = '10.0.0.2:1', resp = '10.0.0.2:2', replica = 4, gateway = 5, listener = 6 }, # new
]
protocol = 'chain'

[timeouts]
deadline = 7000
";

    #[test]
    fn a_file_keeps_its_meaning_and_comments_when_its_nodes_become_tables() {
        let mut document = Document::parse(FILE).unwrap();
        assert_eq!(document.to_string(), FILE);
        assert_eq!(document.tables("node").unwrap().len(), 2);
        let text = document.to_string();
        assert_eq!(Cluster::parse(&text).unwrap(), Cluster::parse(FILE).unwrap());
        assert!(text.starts_with("cluster = 0xffff_ffff_ffff_fffe # random\n"), "{text}");
        assert!(text.contains("# the nodes\n# old\n[[node]]\nid = 1\n"), "{text}");
        assert!(text.contains("# rack 2\n# new\n[[node]]\nid = 2\n"), "{text}");
        assert!(document.tables("protocol").unwrap_err().contains("[[protocol]]"));
    }

    #[test]
    fn comments_in_an_empty_array_and_inside_a_table_stay() {
        for text in ["#1\nuser = [ #2\n#3\n] #4\n", "user = [{ #1\na = 1, #2\n#3\nb = 2 #4\n}]\n"] {
            let mut document = Document::parse(text).unwrap();
            document.tables("user").unwrap();
            assert!(document.to_string().contains("#1\n#2\n#3\n#4\n"), "{document}");
        }
    }

    #[test]
    fn a_node_is_appended_to_an_inline_array_and_forgotten_from_it() {
        let third = "[[node]]\nid = 3\nudp = '10.0.0.3:1'\nresp = '10.0.0.3:2'\nreplica = 8\n\
            gateway = 9\ndoor = 10\njoins = true\n";
        let ids = |text: &str| {
            let cluster = Cluster::parse(text).unwrap();
            assert_eq!(cluster.cluster, u64::MAX - 1);
            Vec::from_iter(cluster.nodes.iter().map(|node| node.id))
        };
        let text = append_node(FILE, &Names::of(FILE).in_node(third.to_string()));
        assert!(text.contains("listener = 10"), "{text}");
        assert_eq!(ids(&text), [1, 2, 3]);
        assert_eq!(ids(&Cluster::forget(FILE, 2).unwrap()), [1]);
    }
}
