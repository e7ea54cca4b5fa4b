//! Commands that the connection executes later: a change of subscriptions, which waits for earlier
//! messages, and a [setup command](Command::is_setup) that the node cannot serve yet.

use super::pipeline::invites_retry;
use super::{Connection, SlotState};
use crate::resp::backend::Unready;
use crate::resp::command::{Action, Call, Change, Command, CommandResult};
use crate::resp::item::UNAVAILABLE;
use crate::resp::wire::Words;
use chainring_commands::Reply;
use std::time::{Duration, Instant};

/// How long a change of subscriptions waits for earlier messages, if that is optional.
const BRIEF_WAIT: Duration = Duration::from_millis(500);

/// The pause between two attempts of a setup command.
const PAUSE: Duration = Duration::from_millis(100);

/// A command that waits. No later command is read meanwhile.
pub(super) struct Deferred {
    words: Vec<Vec<u8>>,
    wait: Wait,
    since: Instant,
    /// The memory that `words` holds.
    pub(super) bytes: usize,
    /// The number of input bytes buffered after this command when it began to wait.
    pub(super) buffered: Option<usize>,
}

/// What a command waits for, once the connection's earlier commands are answered.
#[derive(Clone, Copy)]
pub(super) enum Wait {
    /// The delivery of all acknowledged messages. If that `is_optional`, the change is made even if
    /// the wait fails.
    Delivery { change: Change, is_optional: bool },
    /// The end of a [`PAUSE`], after which the command's handler is called again.
    Pause,
}

impl Connection {
    /// Queues a command that has to wait.
    pub(super) fn defer(&mut self, words: &Words<'_>, wait: Wait) {
        let bytes = words.iter().map(|word| size_of::<Vec<u8>>() + word.len()).sum();
        let words = words.iter().map(|word| word.to_vec()).collect();
        self.queue(SlotState::Exclusive, false);
        self.wait(Deferred { words, wait, since: self.began, bytes, buffered: None });
    }

    fn wait(&mut self, deferred: Deferred) {
        let wait = deferred.wait;
        self.deferred = Some(Box::new(deferred));
        self.exclusive = Some(Box::new(move |service, shared| {
            Box::pin(async move {
                let has_passed = match (wait, shared.mode.chains()) {
                    (Wait::Delivery { is_optional: true, .. }, Some(executor)) => {
                        executor.await_live_chains(BRIEF_WAIT).await
                    }
                    (Wait::Delivery { .. }, Some(executor)) => {
                        executor.await_delivery(service.deadline()).await
                    }
                    (Wait::Pause, _) | (_, None) => {
                        tokio::time::sleep(PAUSE).await;
                        false
                    }
                };
                if has_passed { Reply::OK } else { UNAVAILABLE }
            })
        }));
    }

    /// Executes the deferred command, if `reply` is the result of its wait. Returns the reply to
    /// send for `slot`, or `None` if the command waits again.
    pub(super) fn resume(&mut self, slot: u64, reply: Reply) -> Option<Reply> {
        let is_its_slot = slot == self.first && self.is_listing();
        let Some(deferred) = self.deferred.take_if(|_| is_its_slot) else { return Some(reply) };
        let has_passed = reply == Reply::OK;
        self.is_delivered = has_passed && !self.stalled;
        self.late_input = self.reader.waiting().saturating_sub(deferred.buffered.unwrap_or(0));
        let (row, done) = self.execute_deferred(&deferred, has_passed);
        let wait = match done {
            Err(refusal) if invites_retry(&refusal) && !row.is_setup => {
                self.shed();
                self.leave_if_cut_off();
                return Some(refusal);
            }
            Err(refusal) if invites_retry(&refusal) && self.waits_in_vain(deferred.since) => {
                self.slots[0].silent = true;
                self.closing = true;
                return Some(refusal);
            }
            Err(refusal) if invites_retry(&refusal) => Wait::Pause,
            Ok(Action::AfterDelivery { change, is_optional, .. }) => {
                Wait::Delivery { change, is_optional }
            }
            Ok(Action::Exclusive(work)) => {
                self.exclusive = Some(work);
                return None;
            }
            Ok(Action::Reply(reply)) | Err(reply) => {
                if let Reply::Pushes(_) = reply {
                    self.slots[0].silent = false;
                    if has_passed {
                        self.confirm_after(slot, None);
                    }
                }
                return Some(reply);
            }
            Ok(Action::LastReply(_) | Action::Run(_) | Action::Split(_)) => {
                unreachable!("a setup command is answered by the node")
            }
        };
        self.is_delivered = false;
        self.wait(Deferred { wait, ..*deferred });
        None
    }

    fn execute_deferred(
        &mut self,
        deferred: &Deferred,
        has_passed: bool,
    ) -> (&'static Command, CommandResult) {
        let words: Vec<_> = deferred.words.iter().map(Vec::as_slice).collect();
        let mut call = Call {
            command: &Command::NEW,
            row: &Command::NEW,
            words: &words,
            map: self.routing.map(),
            client: &self.client,
            settings: &mut self.settings,
            service: &self.service,
            table: self.table,
            shared: &self.shared,
        };
        // The user may have lost rights during the wait.
        let done = call.resolve().and_then(|()| match deferred.wait {
            Wait::Delivery { change, is_optional } if has_passed || is_optional => {
                change(&mut call, None).map(Action::Reply)
            }
            Wait::Delivery { .. } => Err(UNAVAILABLE),
            Wait::Pause => (call.row.run)(&mut call),
        });
        (call.row, done)
    }

    /// Returns whether a setup command's client has gone, or is better off at another node. The
    /// deadline keeps a library that has no other node from reconnecting without a pause.
    fn waits_in_vain(&self, since: Instant) -> bool {
        let is_lasting = || {
            let unready = self.shared.mode.unready(&*self.service);
            let lacks_a_chain =
                self.shared.mode.chains().is_some_and(|it| it.events().lacks_a_chain());
            matches!(unready, Some(Unready::CutOff | Unready::Left | Unready::Outside))
                || lacks_a_chain
        };
        self.ended || self.closing || since.elapsed() >= self.service.deadline() && is_lasting()
    }
}
