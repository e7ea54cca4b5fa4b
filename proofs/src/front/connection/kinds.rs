//! The kinds of command in the connection models, and how a chain answers each.

use chainring_model::chain::Reads;
use chainring_model::front::queue::{self, Answer};

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Kind {
    Get,
    EventualGet,
    /// A read that finds an expired key, and has to delete it.
    DueGet,
    /// A read whose reply is too large for a log entry.
    LargeGet,
    /// A read whose reply is too large on any route.
    HugeGet,
    Set,
    /// A write that makes its whole batch too large for a log entry.
    HugeSet,
    /// A delete that is too large for one log entry, and is split into two commands.
    Delete,
    /// A write that is tried as a read first.
    Script,
    /// The same, but its writes are too large for a log entry.
    HugeScript,
    Push,
    Pop,
}

/// Returns all pipelines of up to three commands. `Push` stands for `Set` too.
pub(super) fn pipelines() -> Vec<Vec<Kind>> {
    use Kind::*;
    let kinds = [
        Get,
        EventualGet,
        DueGet,
        LargeGet,
        HugeGet,
        HugeSet,
        Delete,
        Script,
        HugeScript,
        Push,
        Pop,
    ];
    let mut all = vec![Vec::new()];
    for _ in 0..3 {
        let longer = all.iter().flat_map(|rest| kinds.map(|kind| [&[kind], &rest[..]].concat()));
        all = longer.chain([Vec::new()]).collect();
    }
    all.pop();
    all
}

impl Kind {
    /// Returns the chain's answer in the log or outside it, while the list has so many jobs.
    pub fn answer(self, is_logged: bool, jobs: u8) -> Answer {
        match (self, is_logged) {
            (Kind::Pop, _) if jobs == 0 => Answer::Blocked,
            (Kind::Get | Kind::EventualGet, _) | (Kind::LargeGet, false) => Answer::Reply,
            (Kind::HugeGet, _) => Answer::TooLarge,
            (_, false) => Answer::NeedsWrite,
            (Kind::LargeGet | Kind::Delete | Kind::HugeSet | Kind::HugeScript, _) => {
                Answer::TooLarge
            }
            (Kind::Set | Kind::DueGet | Kind::Script | Kind::Push | Kind::Pop, _) => Answer::Reply,
        }
    }

    /// Returns whether no route has room for the command.
    pub fn is_huge(self) -> bool {
        matches!(self, Kind::HugeGet | Kind::HugeSet | Kind::HugeScript)
    }
}

/// A command's sequence number and kind. A pipeline uses ascending even numbers, so that the second
/// part of a split command can take the next odd number.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) struct Command(pub u8, pub Kind);

impl queue::Command for Command {
    fn reads(&self) -> Option<Reads> {
        match self.1 {
            Kind::EventualGet => Some(Reads::Eventual),
            Kind::Set | Kind::HugeSet | Kind::Delete | Kind::Push => None,
            _ => Some(Reads::Any),
        }
    }

    fn writes(&self) -> bool {
        self.reads().is_none() || matches!(self.1, Kind::Script | Kind::HugeScript | Kind::Pop)
    }

    fn is_blocking_pop(&self) -> bool {
        self.1 == Kind::Pop
    }
}
