//! Pins the bytes of questions and answers about the list of nodes, and of that list.

use super::{Answer, Members, Question};
use crate::golden::{Lines, variants};
use chainring_runtime::codec::encode;
use serde::Serialize;

fn bytes(sample: &impl Serialize) -> Vec<u8> {
    encode(sample).expect("samples are short")
}

#[test]
fn bytes_are_what_they_were() {
    let mut lines = Lines::default();
    variants! { lines.add(bytes), Question as "Question",
        Members: Of::Members(300);
        File: Of::File(300);
        Tell: Of::Tell("text".into());
        Relay: Of::Relay("text".into());
    }
    variants! { lines.add(bytes), Answer as "Answer",
        Page: Of::page("text", 1);
        Taken: Of::Taken;
        Refused: Of::refused("why");
    }
    for (name, file) in [
        ("chain", include_str!("../../../../tests/interface/chain.toml")),
        ("ring", include_str!("../../../../tests/interface/ring.toml")),
    ] {
        let listens = "udp-listen = '0.0.0.0:7000'\nresp-listen = '0.0.0.0:6000'\nmoves = 3\n";
        let mut members = Members::of_file(&format!("{file}{listens}")).unwrap();
        members.forgotten.insert(300);
        assert_eq!(Members::parse(&members.to_text()).as_ref(), Ok(&members));
        lines.add(&format!("Members({name})"), members.to_text().as_bytes());
        lines.add(&format!("Members({name})::digest"), &members.digest().to_be_bytes());
    }
    lines.assert_pinned("members");
}
