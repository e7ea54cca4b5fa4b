//! The ghost state that the chain's claims refer to. No step can read it.

use super::*;

/// # Definitions
impl State {
    pub(super) fn note_applied(&mut self, node: Node, index: Index) {
        let entry = self.log[(node, self.watched)];
        self.applied[entry] |= self.committed[node] < self.watched && self.watched <= index;
        let applies_later = self.committed[node] < self.later && self.later <= index;
        self.applied_depends |= applies_later && self.depends[node];
    }

    pub(super) fn note_executed(&mut self, node: Node, index: Index) {
        if index == self.later {
            let is_assumed = self.log[(node, self.watched)] == self.assumed;
            self.depends[node] = self.is_pending(node, self.watched) && is_assumed;
            self.update_depends[self.term[node]] |= self.depends[node];
        }
    }

    pub(super) fn note_logged(&mut self, node: Node, index: Index) {
        if index == self.later {
            self.depends[node] = self.update_depends[self.term[node]];
        }
    }

    pub(super) fn note_resent(&mut self, node: Node, term: Term) {
        self.update_depends[term] |= self.is_pending(node, self.later) && self.depends[node];
    }

    pub(super) fn note_flush(&mut self, node: Node) {
        self.disk_depends[node] = self.depends[node];
    }

    pub(super) fn note_restart(&mut self, node: Node) {
        self.depends[node] = self.disk_depends[node];
    }
}
