//! How the replicas of a ring agree to forget a tombstone.

use super::*;

/// # Steps of a purge
impl State {
    /// Reports that the node will hold no value older than `ballot`: it stores that ballot, or has
    /// no register and a floor at least as high. A copy does not count if the node has promised a
    /// higher ballot, since that promise may have shown the older value.
    pub fn send_held(&mut self, node: Node, ballot: Ballot) -> Step {
        let is_clear = self.rule("no copy below the fence", self.fence[node] <= ballot);
        let counts = !self.is_copy[node] || self.promised[node] == ballot && is_clear;
        let has_it = self.accepted[node] == ballot && self.rule("no copy below a promise", counts);
        let is_covered = self.rule("missing under a floor", ballot <= self.floor[node]);
        self.need("purge a tombstone", self.is_tombstone[ballot])?;
        self.need("held", has_it || self.is_missing(node) && is_covered)?;
        self.held[(self.epoch[node], node, ballot)] = true;
        self.note_held(node);
        Ok(())
    }

    /// Forgets a tombstone that all replicas hold, so that none can bring an older value back. The
    /// floor replaces the register's promise, which therefore must not be above the tombstone.
    pub fn purge(&mut self, node: Node) -> Step {
        let ballot = self.accepted[node];
        self.need("purge a tombstone", self.is_tombstone[ballot])?;
        self.need("all hold it", self.all_hold(self.epoch[node], ballot))?;
        self.need("nothing higher promised", self.promised[node] == ballot)?;
        self.need("purge above the fence", self.fence[node] <= ballot)?;
        self.forget(node);
        if self.has_rule("purge raises the floor") {
            self.floor[node] = max(self.floor[node], ballot);
        }
        self.note_purge(self.epoch[node], ballot);
        Ok(())
    }

    /// Raises the floor, because the node purges another key or fetches another node's floor.
    pub fn raise_floor(&mut self, node: Node, ballot: Ballot) -> Step {
        self.floor[node] = max(self.floor[node], ballot);
        Ok(())
    }
}
