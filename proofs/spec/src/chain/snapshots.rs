//! Backups and large reads, which wait for a snapshot that is new enough for every key.

use super::*;

/// # Claims
impl State {
    /// A large read's snapshot has only applied entries. If the read begins after any client has
    /// got a result, and its empty write is not below that result, the snapshot covers the result.
    /// That the write is not below it is `later_writes_go_later`.
    pub fn large_reads_see_it(&self, op: Op, written: Index, index: Index) -> bool {
        let is_real = implies(self.watched <= index, self.any(|entry: Entry| self.applied[entry]));
        let is_fresh = implies(self.is_later[op] && self.watched <= written, self.watched <= index);
        implies(self.large_reply[(op, written, index)], is_real && is_fresh)
    }
}

/// # Steps of a snapshot
impl State {
    /// Begins a backup, by noting the end of the log. With a lease, every committed entry is in it.
    ///
    /// Not local: a lease stands for knowledge of the `newest` view.
    pub fn begin_backup(&mut self, node: Node, op: Op) -> Step {
        self.need("backup was requested", self.is_read[op] && self.request[op])?;
        self.need("backup has a lease", self.has_lease(node))?;
        self.is_noted[(node, op)] = true;
        self.noted[(node, op)] = self.last[node];
        Ok(())
    }

    /// Reads the committed rows for a backup, once each noted entry is committed or dropped. The
    /// lease may have ended.
    pub fn serve_backup(&mut self, node: Node, op: Op) -> Step {
        let is_settled = min(self.noted[(node, op)], self.last[node]) <= self.committed[node];
        self.need("backup has begun", self.is_noted[(node, op)])?;
        self.need("backup waits", self.is_member(self.epoch[node], node) && is_settled)?;
        self.read_reply[(op, self.committed[node])] = true;
        Ok(())
    }

    /// Reads the committed rows for a large read, without a lease. The reader has first committed
    /// the empty write `op`, at index `written`, and the rows must reach the entry before that one.
    pub fn serve_large_read(&mut self, node: Node, op: Op, entry: Entry, written: Index) -> Step {
        let committed = self.committed[node];
        let is_written = self.op_of[entry] == op && self.write_reply[(entry, written)];
        let has_begun = self.is_large[op] && self.request[op];
        let is_reached = written <= committed || is_next(committed, written);
        self.need("large read writes first", has_begun && is_written)?;
        self.need("large read waits", self.is_member(self.epoch[node], node) && is_reached)?;
        self.large_reply[(op, written, committed)] = true;
        Ok(())
    }
}
