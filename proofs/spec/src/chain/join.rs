//! How a learner copies the tail's rows, commits in its place, and becomes ready to be a member.

use super::*;

/// # Steps of a join
impl State {
    /// Sends the tail's committed data to the learner. Updates are forwarded only after the tail
    /// has handed over committing, when it can no longer commit other entries in their place.
    pub fn send_rows(&mut self, node: Node) -> Step {
        let transfer = self.transfer_of(node);
        let term = self.term[node];
        self.need("tail sends rows", self.is_tail(self.epoch[node], node))?;
        self.rows[transfer] = max(self.rows[transfer], self.committed[node]);
        let forwards = self.rule("forward after handover", self.handed_over[node]);
        self.forwarded[term] |= forwards && term != Term::ZERO;
        Ok(())
    }

    /// Gives the learner the result of the entries up to `index`, which its tail has committed.
    pub fn take_rows(&mut self, node: Node, index: Index) -> Step {
        let is_sent = index <= self.rows[self.transfer_of(node)];
        self.need("copy what was sent", self.learner[(self.epoch[node], node)] && is_sent)?;
        self.advance(node, index);
        Ok(())
    }

    /// Reports the learner's progress, after a sync, so that a crash cannot undo it.
    pub fn send_caught(&mut self, node: Node) -> Step {
        let transfer = self.transfer_of(node);
        self.need("learner reports", self.learner[(self.epoch[node], node)])?;
        if self.has_rule("caught waits for the disk") {
            self.flush(node);
        }
        self.reported[transfer] = true;
        self.caught[transfer] = max(self.caught[transfer], self.matched[node]);
        Ok(())
    }

    /// Hands committing over from the tail to its learner. The tail syncs, so that it does not
    /// resume committing after a crash.
    pub fn hand_over(&mut self, node: Node) -> Step {
        let epoch = self.epoch[node];
        self.need("tail hands over", self.is_tail(epoch, node))?;
        self.handed_over[node] = true;
        self.flush(node);
        Ok(())
    }

    /// Begins a *final* term, in which the tail sends its own log while the head is down. Only the
    /// tail begins such a term, so it has one entry for each index, like any other term. Nothing
    /// is appended in it. It lets a learner get the log, and is safe even if the head is alive.
    pub fn give_up_on_head(&mut self, node: Node, term: Term) -> Step {
        let epoch = self.epoch[node];
        let is_final = self.is_final[term] && self.epoch_of[term] == epoch;
        self.need("tail gives up", self.is_tail(epoch, node) && !self.is_head(epoch, node))?;
        self.need("final term", is_final && term >= self.term[node])?;
        self.begin_term(node, term);
        self.flush(node);
        Ok(())
    }

    /// Proposes the learner as a member. The learner has every entry that is or may be committed,
    /// and since the tail has handed over, nothing more is committed without the learner.
    pub fn send_ready(&mut self, node: Node) -> Step {
        let transfer = self.transfer_of(node);
        let has_log = self.doubt[node] <= self.caught[transfer];
        self.need("ready after handover", self.handed_over[node])?;
        self.need("learner has reported", self.reported[transfer])?;
        self.need("learner has caught up", self.committed[node] <= self.caught[transfer])?;
        self.need("learner has the log", has_log)?;
        self.ready[transfer] = true;
        Ok(())
    }
}
