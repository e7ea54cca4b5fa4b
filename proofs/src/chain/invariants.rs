//! The chain's safety properties. Each has its own file, which cites its source.
//!
//! | property | meaning | related reachability check |
//! |---|---|---|
//! | [`linearizable`] | some order of the operations explains all replies | every operation ended; a read found a value |
//! | [`update_propagation`] | within a term, neighbours agree on the entries that both received | a successor lags behind |
//! | [`in_process_requests`] | what a successor has committed is in its predecessor's table or log, without gaps | an update is on its way at two links at once |
//! | [`vouched`] | entries reported as durable are on every disk that the report covers | two links are busy |
//! | [`stable`] | what a predecessor has committed is in its successor's table or log | a predecessor's stable store lags behind |
//! | [`agreement`] | members with the same commit index have the same data | all members have the same non-empty data |
//! | [`retained`] | the tail retains the committed entries that its learner lacks | a tail commits during a state transfer |
//! | [`handover`] | a tail hands over to a learner that has every row | a tail lags its learner |
//! | [`held`] | every acknowledged update is in table or log of every member | an update is acknowledged |
//! | [`copies`] | every acknowledged update is on the required number of disks | one member is removed, and another is kept to preserve the copies |
//! | [`at_most_once`] | no operation is twice in a history | a duplicate was refused or answered |
//! | [`incarnations_grow`] | a gateway's incarnation numbers increase | a restart abandoned an operation |
//! | [`refused`] | a refused operation never takes effect | an update was denied |
//! | [`bounded`] | no log outgrows its window | a window is full |
//! | [`one_view`] | an epoch has one view | a view change, of head, middle and tail |
//! | [`passable`] | a coordinator votes only for views that keep enough copies for a majority | |
//! | [`leases_end`] | a member that has a lease is in its view and all later decided views | a vote is against a lease |
//! | [`nothing_given_up`] | no re-bootstrap while a majority of coordinators reach the only member | a vote waits |
//! | [`epochs_advance`] | no actor goes back to an older view | |
//! | [`durable`] | a running actor's memory matches its newest save | an actor has recovered and served |
//! | strictly serializable | of batches: [`linearizable`], with both keys as one object and each connection's commands in order | a read sees what a batch wrote |
//! | executed on its prefix | each log entry is the result of executing its batch on the preceding state | a batch is executed after an uncommitted entry |
//! | committed entries are told in order | a listener hears of committed entries only, by ascending index | a listener is told of two entries |
//! | a whole learner holds one moment | a complete learner's rows match its commit index | a learner's rows are inconsistent; they become consistent again |
//! | a change is no larger than its entry | a learner gets no more values for a batch than the batch wrote | a change leaves a row to a later entry |
//! | persist, then send | only the messages that `persist_then_send.rs` lists leave before a sync | |
//! | follows its specification | each handler call maps to allowed steps, or to none | |
//! | [`finish`] | every client has finished in each terminal state (no dead end) | |
//!
//! "Members" are those of the newest decided view, whichever view each has installed. Invariants
//! read *saved* state, so they also cover actors that are down; [`durable`] checks that memory
//! agrees with it.
//!
//! On a lossy network a retransmission is always possible, so no state is a dead end. Such models
//! are checked by [`graph`](crate::checker::graph) for *can always finish*: from every state there
//! is a path to a state in which every client has finished.
//!
//! *No dead end* and *can always finish* only find states from which the clients cannot finish.
//! [`liveness`](crate::checker::liveness) checks that work finishes on every fair infinite run.

mod agreement;
mod at_most_once;
mod bounded;
mod copies;
mod durable;
mod epochs_advance;
mod executed_on_prefix;
mod finish;
mod handover;
mod held;
mod in_process_requests;
mod incarnations_grow;
mod leases_end;
mod linearizable;
mod nothing_given_up;
mod one_moment;
mod one_view;
mod passable;
mod persist_then_send;
mod refused;
mod retained;
mod serializable;
mod small_changes;
mod stable;
mod told_committed;
mod update_propagation;
mod vouched;

pub use agreement::agreement;
pub use at_most_once::at_most_once;
pub use bounded::bounded;
pub use copies::copies;
pub use durable::durable;
pub use epochs_advance::epochs_advance;
pub(super) use executed_on_prefix::executed_on_prefix;
pub use finish::finish;
pub use handover::handover;
pub use held::held;
pub use in_process_requests::in_process_requests;
pub use incarnations_grow::incarnations_grow;
pub use leases_end::leases_end;
pub use linearizable::linearizable;
pub use nothing_given_up::nothing_given_up;
pub(super) use one_moment::{one_moment, scanned_learners};
pub use one_view::one_view;
pub use passable::passable;
pub(super) use persist_then_send::may_leave_early;
pub use refused::refused;
pub use retained::retained;
pub(super) use serializable::serializable;
pub(super) use small_changes::{changes_of_batches, small_changes};
pub use stable::stable;
pub(super) use told_committed::told_committed;
pub use update_propagation::update_propagation;
pub use vouched::vouched;

use crate::chain::access::World;
use stateright::Property;

/// Returns the chain's safety properties, and *no dead end*. Models with coordinators add
/// [`leases_end`], and those that wrongly declare a member lost add [`nothing_given_up`].
pub fn of_chain<W: World>() -> Vec<Property<W>> {
    vec![
        linearizable(),
        update_propagation(),
        in_process_requests(),
        vouched(),
        stable(),
        agreement(),
        retained(),
        handover(),
        held(),
        copies(),
        at_most_once(),
        incarnations_grow(),
        refused(),
        bounded(),
        one_view(),
        passable(),
        epochs_advance(),
        durable(),
        finish(),
    ]
}
