//! Pins the bytes of a message of each topic. Extensions and calls have further samples elsewhere.

use super::{CALLS, CLOCKS, EXTENSIONS, FIGURES, Listener, METADATA, STOPPING, dispatch};
use crate::golden::{Lines, variants};
use chainring_model::clocks::Msg;
use chainring_model::coordinator::{self, MsgOf};
use chainring_model::extension::Extension;
use chainring_model::internal::metadata::{
    Basis, Goal, List, Metadata, Operation, Outcome, Request, Requests, Stage, Step, Update,
    Voters, Zone,
};
use chainring_model::kv::Value;
use chainring_runtime::codec::encode;
use serde::Serialize;
use std::collections::BTreeSet;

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
        List: Of::List(List { version: 300, text: "text".into() });
        Operate: Of::Operate(Update::CancelTask(7));
    }
    let nodes = || BTreeSet::from([9.into()]);
    let basis = || Basis { epoch: 3, coordinators: nodes(), change: Some(nodes()) };
    let leave = Operation { id: 7, chain: 2, goal: Goal::Leave(9.into()), stage: Stage::Told };
    variants! { lines.add(bytes), Update as "metadata::Update",
        Begin: Of::Begin(leave, basis());
        Advance: Of::Advance(7, basis(), Step::End(Outcome::Needed));
        BeginTask: Of::BeginTask(7, vec![1, 2]);
        CancelTask: Of::CancelTask(7);
        AdvanceTask: Of::AdvanceTask { id: 7, steps: 3, progress: vec![1], is_last: true };
    }
    variants! { lines.add(bytes), Goal as "metadata::Goal",
        Leave: Of::Leave(9.into());
        Stay: Of::Stay(9.into());
        Coordinators: Of::Coordinators { wanted: nodes(), members: BTreeSet::new() };
    }
    variants! { lines.add(bytes), Outcome as "metadata::Outcome",
        Done: Of::Done;
        Joined: Of::Joined(7);
        Replaced: Of::Replaced;
        Needed: Of::Needed;
        NoSuccessor: Of::NoSuccessor;
        Unfit: Of::Unfit(9.into());
        Removed: Of::Removed(9.into());
        Busy: Of::Busy;
        Task: Of::Task(vec![1]);
    }
    lines.assert_pinned("topics");
}
