use super::*;
use crate::chain::msg::{Durable, Fetch, Unsure, Update};
use crate::chain::replica::tests::{TERM, entry};

#[test]
fn each_message_is_printed_by_its_own_name() {
    let durable = Durable { term: TERM, index: 3 };
    let notice = Message::CommitNotice(Update { term: TERM, index: 3, entry: entry(3) });
    for (msg, start) in [
        (Message::Durable(durable), "Durable { term: Term"),
        (Message::Synced(durable), "Synced { term: Term"),
        (Message::Committed(durable), "Committed { term: Term"),
        (notice, "CommitNotice { term: Term"),
        (Message::CommitQuery(Unsure { epoch: 5 }), "CommitQuery { epoch: 5 }"),
        (Message::DataDiverged(5), "DataDiverged { epoch: 5 }"),
        (
            Message::ReadAhead(Fetch { since: 5, after: None }),
            "ReadAhead { since: 5, after: None }",
        ),
        (Message::Level(3), "Level(3)"),
        (Message::Leave, "Leave"),
    ] {
        assert!(format!("{msg:?}").starts_with(start), "{msg:?}");
    }
}
