//! Pins the bytes of a message of each topic. Extensions and calls have further samples elsewhere.

use super::{CALLS, CLOCKS, EXTENSIONS, FIGURES, Listener, METADATA, STOPPING, dispatch};
use crate::golden::{Lines, variants};
use chainring_model::clocks::Msg;
use chainring_model::coordinator::{self, MsgOf};
use chainring_model::extension::Extension;
use chainring_model::internal::metadata::{Metadata, Request, Requests, Voters, Zone};
use chainring_model::kv::Value;
use chainring_runtime::codec::encode;
use serde::Serialize;

fn bytes(sample: &impl Serialize) -> Vec<u8> {
    encode(sample).expect("samples are short")
}

#[test]
fn bytes_are_what_they_were() {
    let mut lines = Lines::default();
    let requests = Requests { version: 1 << 32, all: vec![Request::EndRestore(7)] };
    let report: MsgOf<Metadata> = coordinator::Msg::Report(requests);
    let samples = [
        ("EXTENSIONS", bytes(&(EXTENSIONS, Extension::Busy))),
        ("CLOCKS", bytes(&(CLOCKS, Msg::Question { sent: 300 }))),
        ("FIGURES", bytes(&(FIGURES, br#"{"epoch":"3"}"#.to_vec()))),
        ("STOPPING", bytes(&STOPPING)),
        ("CALLS", bytes(&(CALLS, Value::from("packet")))),
        ("METADATA", bytes(&(METADATA, report))),
    ];
    samples.iter().for_each(|(name, message)| lines.add(name, message));
    // This takes one listener for each topic, so it does not compile if a topic has no sample.
    _ = dispatch(samples.map(|(_, it)| (it[0], Box::new(|_, _: &[u8]| ()) as Listener)), |_, _| ());
    variants! { lines.add(bytes), Msg as "clocks::Msg",
        Question: Of::Question { sent: 300 };
        Answer: Of::Answer { sent: 300, wall: 70_000 };
        TimeQuestion: Of::TimeQuestion { sent: 300 };
        TimeAnswer: Of::TimeAnswer { sent: 300, time: 70_000, error: 9 };
    }
    variants! { lines.add(bytes), Request as "metadata::Request",
        Voters: Of::Voters(Voters { epoch: 3, nodes: vec![9.into()] });
        Zone: Of::Zone(9.into(), Zone { name: Some("west".into()), moves: 2 });
        File: Of::File(9.into(), true);
        Remove: Of::Remove(9.into());
        BeginRestore: Of::BeginRestore { id: 7, after: 300 };
        EndRestore: Of::EndRestore(7);
    }
    lines.assert_pinned("topics");
}
