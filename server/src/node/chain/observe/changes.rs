//! Finds the steps that may have changed the rows in a replica's status. Reading those after every
//! commit would cost a lone write a tenth of its instructions.

use crate::node::chain::ChainProtocol;
use crate::node::protocol::{Protocol, StoreOf};
use chainring_commands::{EXPIRED_ROW, import_state};
use chainring_model::chain::{Message, msg::Update};
use chainring_model::kv::{Effects, Key, Table};
use stateright::actor::Command;
use std::sync::LazyLock;

type Emitted = Command<Message, <ChainProtocol as Protocol>::Timer, (), StoreOf<ChainProtocol>>;

/// The commit index after the last observed step, if the replica had all of its data.
#[derive(Debug, Default)]
pub(super) struct Changes(Option<u64>);

impl Changes {
    /// Returns `false` only if `out` shows each entry that was committed since the last call, and
    /// none of them writes such a row.
    pub fn observe(&mut self, committed: u64, is_whole: bool, out: &[Emitted]) -> bool {
        let before = std::mem::replace(&mut self.0, is_whole.then_some(committed));
        let Some(mut shown) = before.filter(|_| is_whole) else { return true };
        for command in out {
            if let Command::Send(_, Message::CommitNotice(Update { index, entry, .. })) = command
                && shown < committed
                && *index == shown + 1
                && entry.op.effects().is_some_and(|effects| !writes_status(effects))
            {
                shown = *index;
            }
        }
        shown != committed
    }
}

fn writes_status(effects: &Effects) -> bool {
    static ROWS: LazyLock<[Key; 2]> = LazyLock::new(|| {
        [Key::of(Table::Parts, EXPIRED_ROW.into()), Key::of(Table::Parts, import_state::ROW.into())]
    });
    ROWS.iter().any(|key| effects.write(key).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::chain::{Entry, Term};
    use chainring_model::kv::{Op, OpId};

    fn notice(index: u64, row: &[u8]) -> Emitted {
        let id = OpId { gateway: 0.into(), incarnation: 1, lane: 0, seq: index };
        let effects = Effects::new(vec![(Key::of(Table::Parts, row.into()), None)], 0, Vec::new());
        let entry = Entry { id, key: "".into(), op: Op::of_effects(effects) };
        Command::Send(
            1.into(),
            Message::CommitNotice(Update { term: Term::default(), index, entry }),
        )
    }

    #[test]
    fn rows_are_read_again_unless_each_new_entry_leaves_them_alone() {
        let mut changes = Changes::default();
        assert!(changes.observe(1, true, &[]), "they were never read");
        assert!(!changes.observe(1, true, &[]));
        assert!(!changes.observe(3, true, &[notice(2, b"other"), notice(3, b"other")]));
        assert!(changes.observe(5, true, &[notice(4, EXPIRED_ROW), notice(5, b"other")]));
        assert!(changes.observe(6, true, &[notice(6, import_state::ROW)]));
        assert!(changes.observe(8, true, &[notice(8, b"other")]), "an entry is not shown");
        assert!(changes.observe(8, false, &[]) && changes.observe(8, true, &[]));
    }
}
