//! Finds the keys that `CLIENT TRACKING` remembers for a command or a transaction.

use crate::args::is;
use crate::codec::Reader;
use crate::fact::Fact;
use crate::run::{Header, Item, Run};
use crate::table::lookup;

pub use crate::changes::{Change, Tag};

/// What is known of an item's reads before it runs.
#[derive(Debug, Default)]
pub struct Reading<'a> {
    /// The keys of its commands that only read.
    pub keys: Vec<&'a [u8]>,
    /// Whether it calls a script, whose reads only a [`Tag`] can reveal.
    pub has_script: bool,
    /// Whether it may wait for data without a bound.
    pub may_wait: bool,
}

impl<'a> Reading<'a> {
    /// Examines an item that was encoded without a header.
    pub fn of(item: &'a [u8]) -> Self {
        let mut reading = Reading::default();
        if let Some(run) = Run::decode_items(Header::default(), &mut Reader(item)) {
            reading.add(&run.items, &run.words);
        }
        reading
    }

    fn add(&mut self, items: &[Item], all_words: &[&'a [u8]]) {
        for item in items {
            if let Item::Exec { steps, .. } = item {
                self.add(steps, all_words);
            }
            let Item::Command { words, may_block, .. } = item else { continue };
            let words = &all_words[words.clone()];
            let Some(Ok(spec)) = lookup(words[0]).map(|spec| spec.resolve(words)) else { continue };
            self.has_script |= spec.is_eval() || spec.has(Fact::CallsFunction);
            self.may_wait |= *may_block && words.iter().any(|word| is(word, "BLOCK"));
            if spec.is_read_only() {
                self.keys.extend(spec.keys(words).map(|at| words[at]));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RunWriter;
    use crate::testing::Store;

    /// Executes commands as one entry. Each has a tracker, or 0.
    fn changes(commands: &[(u64, &str)]) -> Vec<Change> {
        let store = Store::newest();
        let mut run = RunWriter::new(&store.header);
        for (tracker, line) in commands.iter().copied() {
            if tracker != 0 {
                run.tag(Tag { tracker, reply: Some(9), no_loop: true });
            }
            run.command(1, line.split('|'), false, 0);
        }
        let done = store.effects(&[run.as_bytes()]);
        let writes = &mut done.writes.iter().map(|it| (it.0, &*it.1, it.2.as_deref()));
        Change::of_entry(writes, done.messages.last().map(Vec::as_slice))
    }

    fn key(key: &str, writer: u64) -> Change {
        Change::Key { key: key.as_bytes().into(), writer }
    }

    #[test]
    fn a_write_is_a_clients_own_only_if_nobody_shares_the_key_in_its_entry() {
        let entry = [(0, "INCR|a"), (7, "MSET|a|1|b|1|c|1|d|1"), (0, "INCR|b"), (8, "INCR|c")];
        assert_eq!(changes(&entry), [key("a", 0), key("b", 0), key("c", 0), key("d", 7)]);
    }

    #[test]
    fn a_long_key_is_named_unless_it_is_deleted() {
        let long = "k".repeat(600);
        let (set, delete) = (format!("SET|{long}|v"), format!("DEL|{long}"));
        assert_eq!(changes(&[(0, &set)]), [key(&long, 0)]);
        assert_eq!(changes(&[(0, &set), (0, &delete)]), [Change::Start([b'k'; 384].into())]);
    }

    #[test]
    fn the_reads_of_a_script_are_noted_up_to_a_bound() {
        let script = |keys| format!("EVAL|for i=1,{keys} do redis.call('GET',i) end|0");
        let read = |key| Change::Read { tracker: 7, reply: 9, key };
        assert_eq!(changes(&[(7, &script(1)), (0, &script(2))]), [read(Some((*b"1").into()))]);
        let many = changes(&[(7, "EVAL|for i=1,300 do redis.call('GET',('k'):rep(999)..i) end|0")]);
        assert!(many.len() < 300 && many[0] == read(None));
    }
}
