//! At most once in the [chain](crate::chain): the requests of one request slot of a gateway.
//!
//! A gateway repeats a request until it is answered, possibly to a new head. So each replica has a
//! *deduplication table*, whose row for the slot names the last applied request. A head admits only
//! a request that is newer than that row and than the slot's newest entry in its log. The gateway
//! gives its requests rising ids, also across restarts, and has one in flight at a time.
//!
//! Two proved claims of the chain stand in for logs, terms and views:
//!
//! - By `one_entry_an_index`, the applied entries form one sequence, here the constant `history`.
//! - By `executed_on_its_prefix`, an entry is applied only if all entries that were pending at the
//!   head when it admitted the entry are applied too. Other admissions have no effect, and are left
//!   out. So here a head's pending entries are those of `history`.
//!
//! Any node that is not copying rows may act as a head or a tail, at any time. A learner that
//! resumes from its old rows needs no step for that. [`logic`](crate::logic) explains the notation.

pub(crate) mod proof;

use crate::logic::*;

/// # Claims
impl State {
    /// The slot's requests are applied in strictly rising order, so none is applied twice.
    pub fn at_most_once(&self, earlier: Index, later: Index) -> bool {
        let are_applied = earlier < later && later <= self.applied;
        implies(are_applied && self.is_of_slot(later), self.history[earlier] < self.history[later])
    }

    /// A request that the gateway has refused is never applied.
    pub fn refused_is_not_applied(&self, index: Index) -> bool {
        implies(index <= self.applied, !self.refused[self.history[index]])
    }

    /// While a request is in flight, no later one of its slot is applied. So the table does not
    /// drop an outcome that a client waits for.
    pub fn none_is_overtaken(&self, gateway: Gateway, request: Request, index: Index) -> bool {
        let is_awaited = self.in_flight[(gateway, request)];
        implies(is_awaited && index <= self.applied, self.history[index] <= request)
    }
}

sorts! {
    /// A replica.
    Node: Eq,
    /// A position in the log. The first entry has index 1.
    Index: Ord,
    /// A request's incarnation and sequence number. Zero means no request of this slot.
    Request: Ord,
    /// A gateway.
    Gateway: Eq,
    /// The number of times that a gateway has started.
    Incarnation: Ord,
}

/// The slot at its gateway, its row at each replica, and all messages sent so far.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct State {
    /// The request of the entry that is applied at each index, if any ever is.
    pub history: Given<Map<Index, Request>>,
    /// The gateway whose slot this is.
    pub owner: Given<Gateway>,
    /// The incarnation in each request's id.
    pub incarnation_of: Given<Map<Request, Incarnation>>,

    /// The gateway's incarnation. It survives a crash.
    pub incarnation: Local<Map<Gateway, Incarnation>>,
    /// The last request that the gateway has begun in this incarnation, or zero.
    pub last_request: Local<Map<Gateway, Request>>,
    /// The requests that the gateway has begun in this incarnation, and has not ended.
    pub in_flight: Local<Map<(Gateway, Request), bool>>,
    /// Whether the gateway has sent `last_request` to any head.
    pub was_sent: Local<Map<Gateway, bool>>,

    /// The highest index that the node has applied or copied.
    pub committed: Local<Map<Node, Index>>,
    /// The slot's row in the deduplication table.
    pub row: Local<Map<Node, Request>>,
    /// Whether the node is a learner that still lacks the page with the slot's row.
    pub copying: Local<Map<Node, bool>>,
    /// The tail's commit index in the first page of the node's latest copy.
    pub start: Local<Map<Node, Index>>,
    /// `committed` at the last sync.
    pub disk_committed: Local<Map<Node, Index>>,
    /// `row` at the last sync.
    pub disk_row: Local<Map<Node, Request>>,
    /// `copying` at the last sync.
    pub disk_copying: Local<Map<Node, bool>>,
    /// `start` at the last sync.
    pub disk_start: Local<Map<Node, Index>>,

    /// The `Request` messages of writes.
    pub requested: Sent<Map<Request, bool>>,
    /// The `Return` messages in which the gateway itself says that a request has had no effect.
    pub refused: Sent<Map<Request, bool>>,
    /// `Update` messages: the indexes at which a head has admitted the request of `history`.
    pub admitted: Sent<Map<Index, bool>>,
    /// The highest index that any replica has applied.
    pub applied: Sent<Index>,
    /// The `Rows` messages that cover the slot: the tail's commit index, and its row.
    pub page: Sent<Map<(Index, Request), bool>>,
    /// `Changes` messages: an entry's index, and the tail's row, or zero if that is left out.
    pub change: Sent<Map<(Index, Request), bool>>,

    // Only `proof.rs` uses the auxiliary fields.
    latest: Auxiliary<Index>,
    previous: Auxiliary<Map<Index, Index>>,
    scope: Scope,
}

/// # Steps of a gateway
impl State {
    /// Starts the gateway, which forgets its requests. They may still be applied, so it first saves
    /// a higher incarnation.
    pub fn open(&mut self, gateway: Gateway, incarnation: Incarnation) -> Step {
        self.need("newer incarnation", self.incarnation[gateway] < incarnation)?;
        self.incarnation[gateway] = incarnation;
        self.last_request[gateway] = Request::ZERO;
        for request in self.each::<Request>() {
            self.in_flight[(gateway, request)] = false;
        }
        Ok(())
    }

    /// Takes a client's request into the free slot. Its id is above all that the slot has had.
    pub fn begin(&mut self, gateway: Gateway, request: Request) -> Step {
        let is_busy = self.any(|other: Request| self.in_flight[(gateway, other)]);
        let is_current = self.incarnation_of[request] == self.incarnation[gateway];
        self.need("its own slot", gateway == self.owner)?;
        self.need("of this incarnation", is_current)?;
        self.need("newer request", self.last_request[gateway] < request)?;
        self.need("one at a time", !is_busy)?;
        self.last_request[gateway] = request;
        self.in_flight[(gateway, request)] = true;
        self.was_sent[gateway] = false;
        Ok(())
    }

    /// Sends a write to a head, for the first time or again. Any attempt may take effect, however
    /// late.
    pub fn send_request(&mut self, gateway: Gateway, request: Request) -> Step {
        self.need("request in flight", self.in_flight[(gateway, request)])?;
        self.was_sent[gateway] |= self.has_rule("remember the attempt");
        self.requested[request] = true;
        Ok(())
    }

    /// Ends a request, and frees the slot. The gateway passes on a reply, says that the outcome is
    /// unknown, or `refuses` a request that no head can have.
    pub fn end(&mut self, gateway: Gateway, request: Request, refuses: bool) -> Step {
        self.need("request in flight", self.in_flight[(gateway, request)])?;
        self.need("refuse only the unsent", implies(refuses, !self.was_sent[gateway]))?;
        self.in_flight[(gateway, request)] = false;
        self.refused[request] |= refuses;
        Ok(())
    }
}

/// # Steps of a write
impl State {
    /// Admits a request at `index`, the end of a head's log. An earlier copy of it may be applied
    /// or pending, so the head compares it with its row and with the slot's last pending entry.
    /// That entry is at `newest`, which is zero if there is none.
    pub fn admit(&mut self, node: Node, index: Index, newest: Index) -> Step {
        let committed = self.committed[node];
        let is_pending = committed < newest && self.is_of_slot(newest);
        let is_last = self.follows(max(committed, newest), index);
        self.need("request was sent", self.requested[self.history[index]])?;
        self.need("head has copied", !self.copying[node])?;
        self.need("newest of the log", (newest == Index::ZERO || is_pending) && is_last)?;
        self.need("newer than the log", self.history[newest] < self.history[index])?;
        self.need("newer than the table", self.row[node] < self.history[index])?;
        self.admitted[index] = true;
        self.note_admitted(index, newest);
        Ok(())
    }

    /// Applies the next entry. Every replica records the request, since any may become the head.
    /// This overwrites even a newer row that a learner has copied.
    pub fn apply(&mut self, node: Node, index: Index) -> Step {
        self.need("apply in order", is_next(self.committed[node], index))?;
        self.need("apply the admitted", implies(self.is_of_slot(index), self.admitted[index]))?;
        if self.is_of_slot(index) && self.has_rule("apply records the request") {
            self.row[node] = self.history[index];
        }
        self.committed[node] = index;
        self.applied = max(self.applied, index);
        self.note_applied(index);
        Ok(())
    }

    /// Writes the row and the commit index to disk together.
    pub fn sync(&mut self, node: Node) -> Step {
        if self.has_rule("table is durable") {
            self.disk_row[node] = self.row[node];
        }
        self.disk_committed[node] = self.committed[node];
        self.disk_copying[node] = self.copying[node];
        self.disk_start[node] = self.start[node];
        Ok(())
    }

    /// Crashes the node and restarts it from its disk.
    pub fn restart(&mut self, node: Node) -> Step {
        self.row[node] = self.disk_row[node];
        self.committed[node] = self.disk_committed[node];
        self.copying[node] = self.disk_copying[node];
        self.start[node] = self.disk_start[node];
        Ok(())
    }
}

/// # Steps of a join
impl State {
    /// Empties a learner, which takes its commit index from the tail's first page.
    pub fn begin_copy(&mut self, node: Node, index: Index) -> Step {
        self.need("copy what is committed", index <= self.applied)?;
        self.row[node] = Request::ZERO;
        self.committed[node] = index;
        self.copying[node] = true;
        self.start[node] = index;
        Ok(())
    }

    /// Sends the page that covers the slot. Only a complete table may be passed on.
    pub fn send_page(&mut self, node: Node) -> Step {
        self.need("tail has copied", !self.copying[node])?;
        self.page[(self.committed[node], self.row[node])] = true;
        Ok(())
    }

    /// Stores the page that covers the slot. The tail read it no earlier than the first page, so it
    /// reflects the entries up to `start`, for which the learner gets no changes.
    pub fn take_page(&mut self, node: Node, index: Index, row: Request) -> Step {
        self.need("page of this transfer", self.page[(index, row)] && self.start[node] <= index)?;
        self.merge(node, row);
        self.copying[node] = false;
        Ok(())
    }

    /// Sends the current row for a committed entry. The tail may omit a row that another entry has
    /// written: the learner gets that entry too.
    pub fn send_change(&mut self, node: Node, index: Index, omits: bool) -> Step {
        let row = if omits { Request::ZERO } else { self.row[node] };
        self.need("tail has copied", !self.copying[node])?;
        self.need("change is committed", index <= self.committed[node])?;
        self.need("omit only the replaced", implies(omits, self.history[index] < self.row[node]))?;
        self.change[(index, row)] = true;
        Ok(())
    }

    /// Stores the change of the next entry. A skipped change might be the slot's last.
    pub fn take_change(&mut self, node: Node, index: Index, row: Request) -> Step {
        let is_due = is_next(self.committed[node], index);
        self.need("next change", self.change[(index, row)] && is_due)?;
        self.merge(node, row);
        self.committed[node] = index;
        Ok(())
    }
}

/// # Definitions
impl State {
    /// Keeps the newer row, since pages and changes overtake each other.
    fn merge(&mut self, node: Node, row: Request) {
        if self.rule("newer row wins", self.row[node] < row) {
            self.row[node] = row;
        }
    }

    /// Returns whether `high` is above `low`, with no entry of the slot between them.
    fn follows(&self, low: Index, high: Index) -> bool {
        low < high && !self.any(|at: Index| low < at && at < high && self.is_of_slot(at))
    }

    fn is_of_slot(&self, index: Index) -> bool {
        self.history[index] != Request::ZERO
    }
}

/// # Axioms
impl State {
    /// There is no entry at index zero.
    pub fn beginning(&self) -> bool {
        !self.is_of_slot(Index::ZERO)
    }

    /// Requests are ordered first by their incarnations.
    pub fn incarnations(&self) -> bool {
        self.all(|low: Request, high: Request| {
            implies(self.incarnation_of[low] < self.incarnation_of[high], low < high)
        })
    }
}
