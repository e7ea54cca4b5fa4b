//! How a learner of the [chain](crate::chain) copies the tail's rows while clients change them.
//!
//! The learner fetches the rows page by page. It also gets a *change* for each entry since its
//! first page: the rows of that entry's keys, as they are when the tail sends them. Pages and
//! changes overtake each other. So a row carries the index of the entry that wrote it, and the
//! higher index wins. A delete leaves a *tombstone*, until the next page arrives.
//!
//! This specification follows the row of one arbitrary key. An index stands for the value that its
//! entry writes, and zero for a missing row. By the chain's `one_entry_an_index`, the applied
//! entries form one sequence, here the constants `writes` and `deletes`.
//!
//! A node saves all its fields together, and each of these messages waits for the disk, so a crash
//! changes nothing here. [`logic`](crate::logic) explains the notation.

pub(crate) mod proof;

use crate::logic::*;

/// # Claims
impl State {
    /// A replica that has finished its copy and caught up has exactly the rows that the log gives
    /// at its commit index. So no write is lost, and no deleted row comes back.
    fn rows_are_exact(&self, node: Node) -> bool {
        let is_due = self.is_whole(node) && self.committed[node] == self.watched;
        implies(is_due, self.row[node] == self.row_of(self.latest))
    }
}

sorts! {
    /// A replica.
    Node: Eq,
    /// A key of the store. Zero is before the first key.
    Key: Ord,
    /// A position in the log. The first entry has index 1.
    Index: Ord,
    /// One state transfer from a tail to a learner.
    Transfer: Ord,
}

/// The key's row at each replica, and all messages sent so far.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct State {
    /// The key whose row this specification follows.
    pub key: Given<Key>,
    /// The end of the last page.
    pub last_key: Given<Key>,
    /// The entries that write or delete the row.
    pub writes: Given<Map<Index, bool>>,
    /// Those of them that delete it.
    pub deletes: Given<Map<Index, bool>>,
    /// The tail of each transfer.
    pub tail: Given<Map<Transfer, Node>>,
    /// The learner of each transfer.
    pub learner: Given<Map<Transfer, Node>>,

    /// The transfer of each node's installed view.
    pub transfer: Local<Map<Node, Transfer>>,
    /// The highest index that the node has applied or copied.
    pub committed: Local<Map<Node, Index>>,
    /// The index in the node's row.
    pub row: Local<Map<Node, Index>>,
    /// The index in the node's tombstone, or zero.
    pub tombstone: Local<Map<Node, Index>>,
    /// Whether the node still lacks pages.
    pub copying: Local<Map<Node, bool>>,
    /// The key up to which it has them.
    pub cursor: Local<Map<Node, Key>>,
    /// The highest commit index at which a tail has read anything that the node has copied.
    pub consistent_at: Local<Map<Node, Index>>,

    /// `Fetch` messages, each for the page after a key.
    pub fetch: Sent<Map<(Transfer, Key), bool>>,
    /// `Rows` messages that answer a `Fetch`, each with the tail's commit index.
    pub page: Sent<Map<(Transfer, Key, Index), bool>>,
    /// The tail's commit index and its row, for all `Rows` messages.
    pub shown: Sent<Map<(Index, Index), bool>>,
    /// `Changes` messages with the row: an entry's index, the tail's commit index, and its row.
    pub change: Sent<Map<(Index, Index, Index), bool>>,
    /// `Changes` messages without the row: an entry's index, and the tail's commit index.
    pub omitted: Sent<Map<(Index, Index), bool>>,
    /// The highest commit index in the messages of each transfer's tail.
    pub read_at: Sent<Map<Transfer, Index>>,

    /// The arbitrary commit index for which the safety property is stated.
    pub watched: Arbitrary<Index>,
    /// The last entry up to `watched` that writes the row, or zero.
    pub latest: Arbitrary<Index>,
    asked_at: Auxiliary<Map<Node, Index>>,
    scope: Scope,
}

/// # Steps of any replica
impl State {
    /// Applies the next entry of the log. This leaves no tombstone, so no page may follow.
    pub fn apply(&mut self, node: Node, index: Index) -> Step {
        self.need("apply in order", is_next(self.committed[node], index))?;
        self.need("apply after the copy", !self.copying[node])?;
        if self.writes[index] {
            self.row[node] = self.row_of(index);
        }
        self.committed[node] = index;
        Ok(())
    }

    /// Installs a view with a later transfer. Its learner `resumes` from the rows that it has, or
    /// deletes them and asks for the first page.
    pub fn install(&mut self, node: Node, transfer: Transfer, resumes: bool) -> Step {
        self.need("newer transfer", self.transfer[node] < transfer)?;
        self.need("resume a finished copy", implies(resumes, !self.copying[node]))?;
        self.transfer[node] = transfer;
        if self.is_learner(node) {
            self.copying[node] = !resumes;
            if !resumes {
                self.empty(node);
                self.fetch[(transfer, Key::ZERO)] = true;
            }
        }
        Ok(())
    }

    /// Deletes a leftover tombstone.
    pub fn sweep(&mut self, node: Node) -> Step {
        self.need("sweep after the copy", !self.copying[node])?;
        self.tombstone[node] = Index::ZERO;
        Ok(())
    }
}

/// # Steps of a tail
impl State {
    /// Sends the page after a key, in answer to a `Fetch`, or else read ahead.
    pub fn send_page(&mut self, node: Node, after: Key, is_answer: bool) -> Step {
        let transfer = self.transfer[node];
        let committed = self.committed[node];
        self.need("tail sends", self.tail[transfer] == node)?;
        self.need("tail is whole", self.is_whole(node))?;
        self.need("answer a fetch", implies(is_answer, self.fetch[(transfer, after)]))?;
        self.page[(transfer, after, committed)] |= is_answer;
        self.shown[(committed, self.row[node])] = true;
        self.read_at[transfer] = max(self.read_at[transfer], committed);
        Ok(())
    }

    /// Sends the change of a committed entry. A missing row goes as a tombstone with the tail's
    /// commit index. The tail may omit a row that a later entry has written, since the learner gets
    /// that entry's change too.
    pub fn send_change(&mut self, node: Node, index: Index, omits: bool) -> Step {
        let transfer = self.transfer[node];
        let committed = self.committed[node];
        let is_spare = !self.writes[index] || index < self.row[node];
        self.need("tail sends", self.tail[transfer] == node)?;
        self.need("tail is whole", self.is_whole(node))?;
        self.need("change is committed", Index::ZERO < index && index <= committed)?;
        self.need("omit only the replaced", implies(omits, is_spare))?;
        self.change[(index, committed, self.row[node])] |= !omits;
        self.omitted[(index, committed)] |= omits;
        self.read_at[transfer] = max(self.read_at[transfer], committed);
        Ok(())
    }
}

/// # Steps of a learner
impl State {
    /// Stores the page from `after` to `end`, which the tail read at the commit index `at`, and
    /// asks for the next. The first page sets the learner's commit index. The learner `drops` some
    /// or all tombstones, so no later page may be older than they are. An answer to a later `Fetch`
    /// is not, and a page that was read ahead is checked.
    pub fn take_page(
        &mut self,
        node: Node,
        after: Key,
        end: Key,
        at: Index,
        row: Index,
        drops: bool,
    ) -> Step {
        let transfer = self.transfer[node];
        let is_fresh = self.page[(transfer, after, at)] || self.committed[node] <= at;
        self.need("from its tail", self.is_learner(node) && at <= self.read_at[transfer])?;
        self.need("page was sent", self.shown[(at, row)])?;
        self.need("page during the copy", self.copying[node])?;
        self.need("next page", after == self.cursor[node] && after < end)?;
        self.need("fresh page", is_fresh)?;
        if after == Key::ZERO {
            self.committed[node] = at;
        }
        if self.has_rule("whole after its pages") {
            self.consistent_at[node] = max(self.consistent_at[node], at);
        }
        if after < self.key && self.key <= end && row != Index::ZERO {
            self.merge(node, row);
        }
        if drops {
            self.tombstone[node] = Index::ZERO;
        }
        self.cursor[node] = end;
        self.copying[node] = end < self.last_key;
        self.fetch[(transfer, end)] = true;
        self.note_asked(node);
        Ok(())
    }

    /// Stores the change of the next entry, which the tail read at the commit index `at`. Changes
    /// begin after the first page, since that skips the entries before it.
    pub fn take_change(
        &mut self,
        node: Node,
        index: Index,
        at: Index,
        row: Index,
        omits: bool,
    ) -> Step {
        let transfer = self.transfer[node];
        let is_sent = omits && self.omitted[(index, at)] || !omits && self.change[(index, at, row)];
        self.need("from its tail", self.is_learner(node) && at <= self.read_at[transfer])?;
        self.need("change was sent", is_sent)?;
        self.need("next change", is_next(self.committed[node], index))?;
        self.need("a page comes first", !self.copying[node] || self.cursor[node] != Key::ZERO)?;
        if self.has_rule("whole after its changes") {
            self.consistent_at[node] = max(self.consistent_at[node], at);
        }
        if !omits && row != Index::ZERO {
            self.merge(node, row);
        } else if !omits && self.row[node] <= at {
            self.row[node] = Index::ZERO;
            if self.copying[node] && self.has_rule("delete leaves a tombstone") {
                self.tombstone[node] = at;
            }
        }
        self.committed[node] = index;
        Ok(())
    }
}

/// # Definitions
impl State {
    /// Returns whether the node has all pages, and all entries whose effects any of its rows has.
    pub fn is_whole(&self, node: Node) -> bool {
        !self.copying[node] && self.consistent_at[node] <= self.committed[node]
    }

    /// Stores a row, unless the node has a newer row or tombstone.
    fn merge(&mut self, node: Node, row: Index) {
        if self.rule("newer row wins", self.row[node] <= row)
            && self.rule("newer tombstone wins", self.tombstone[node] <= row)
        {
            self.row[node] = row;
            self.tombstone[node] = Index::ZERO;
        }
    }

    fn empty(&mut self, node: Node) {
        if self.has_rule("old rows go") {
            self.row[node] = Index::ZERO;
        }
        if self.has_rule("old tombstones go") {
            self.tombstone[node] = Index::ZERO;
        }
        self.committed[node] = Index::ZERO;
        self.consistent_at[node] = Index::ZERO;
        self.cursor[node] = Key::ZERO;
        self.note_asked(node);
    }

    /// Returns the row that an entry leaves if it writes the key.
    fn row_of(&self, index: Index) -> Index {
        if self.deletes[index] { Index::ZERO } else { index }
    }

    fn is_learner(&self, node: Node) -> bool {
        self.learner[self.transfer[node]] == node
    }
}

/// # Axioms
impl State {
    /// The pages cover the key.
    fn keys(&self) -> bool {
        Key::ZERO < self.key && self.key <= self.last_key
    }

    /// This only defines `latest`, which exists for every `watched`.
    fn latest_is_last(&self) -> bool {
        let is_between =
            self.any(|at: Index| self.latest < at && at <= self.watched && self.writes[at]);
        let is_write = self.latest == Index::ZERO || self.writes[self.latest];
        self.latest <= self.watched && is_write && !is_between
    }
}
