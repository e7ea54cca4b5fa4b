use super::*;
use crate::chain::msg::{Durable, Fetch, ScanFor, Unsure, Update};
use crate::chain::replica::tests::{TERM, entry, view};
use crate::coordinator::{Msg, msg::Install};
use crate::kv::MAX_KEY_BYTES;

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

#[test]
fn a_forwarded_scan_and_an_announced_view_have_bounds() {
    for (length, fits) in [(MAX_KEY_BYTES, true), (MAX_KEY_BYTES + 1, false)] {
        let after = Some(vec![0; length].into());
        let scan = ScanFor { client: 9.into(), ticket: 1, after, limit: 1 };
        assert_eq!(Message::ScanFor(scan).is_within_bound(), fits);
    }
    for (chain, fits) in [(&[0][..], true), (&[], false)] {
        let install = Msg::Install(Install { view: view(5, chain, None) });
        assert_eq!(Message::Views(install).is_within_bound(), fits);
    }
}
