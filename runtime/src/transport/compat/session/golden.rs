//! Pins the bytes of each kind of datagram, with and without encryption.

use super::{Key, SessionKey, Sessions};
use crate::golden::{Lines, variants};
use crate::transport::compat::probe::Probe;
use crate::transport::wire::{self, Acknowledgement, Fragment, Handshake, Kind};
use stateright::actor::Id;

const CLUSTER: u64 = 70_000;

fn key() -> Key {
    Key::from_bytes([7; 32])
}

/// Writes a datagram of this kind, before it is sealed.
fn datagram(kind: &Kind) -> Vec<u8> {
    let (mut out, src, dst, nonce, number) = (Vec::new(), Id::from(1), Id::from(300), 2, 3);
    wire::begin(&mut out, *kind, CLUSTER);
    assert_eq!(wire::header(&out, CLUSTER).unwrap().kind, *kind);
    match kind {
        Kind::Messages => {
            let start = wire::begin_record(&mut out, src, dst);
            out.extend(b"message");
            wire::end_record(&mut out, start);
        }
        Kind::Fragment => {
            let (total, checksum, size, index) = (1003, 4, 200, 5);
            Fragment { src, dst, nonce, number, total, checksum, size, index }.write(&mut out);
            out.extend(b"end");
        }
        Kind::Acknowledgement => {
            Acknowledgement { src, dst, nonce, number, below: 4, bitmap: &[6] }.write(&mut out);
        }
        Kind::Handshake => {
            let handshake =
                Handshake { src, key: key().number(), boot_id: 2, challenge: 3, answers: (4, 5) };
            out = Sessions::new(CLUSTER, 2, &[]).sign(&(&key()).into(), &handshake);
        }
        Kind::Repeat | Kind::Missing => wire::write_fingerprint(&mut out, (src, dst, 4)),
        // The node pins the body of a greeting, and `request` the others.
        Kind::Greeting | Kind::Request | Kind::Reply => {}
    }
    out
}

#[test]
fn bytes_are_what_they_were() {
    let mut lines = Lines::default();
    variants! { lines.add(datagram), Kind as "Kind",
        Messages: Of::Messages;
        Fragment: Of::Fragment;
        Acknowledgement: Of::Acknowledgement;
        Greeting: Of::Greeting;
        Handshake: Of::Handshake;
        Request: Of::Request;
        Reply: Of::Reply;
        Repeat: Of::Repeat;
        Missing: Of::Missing;
    }
    let [mut plain, mut encrypted] = [&Kind::Messages; 2].map(datagram);
    assert!(Sessions::new(CLUSTER, 2, &[]).seal(&mut plain, ([127, 0, 0, 1], 1).into()));
    lines.add("unencrypted", &plain);
    SessionKey::new(&key(), 2, 3).seal(&mut encrypted, 300);
    lines.add("encrypted", &encrypted);

    let (src, dst) = (Id::from(1), Id::from(300));
    let probe = Probe { src, dst, is_echo: false, number: 2, mark: 3, length: 92, share: 0 };
    lines.add("Probe", &probe.datagram(CLUSTER));
    lines.add("Probe(long)", &Probe { length: 1400, ..probe }.datagram(CLUSTER)[..Probe::SHORT]);
    lines.add("Probe(echo)", &probe.echo(4).datagram(CLUSTER));
    lines.assert_pinned("datagrams");
}
