//! Pins the bytes of an encrypted request and its reply.

use super::{Key, Kind, LONGEST_REPLY, Request, seal};
use crate::golden::Lines;

#[test]
fn bytes_are_what_they_were() {
    let (mut lines, key) = (Lines::default(), Key::from_bytes([7; 32]));
    let mut body = b"\x05\0hello".to_vec();
    body.resize(LONGEST_REPLY, 0);
    let mut request = seal(&key, Kind::Request, (2, 0), &body);
    lines.add("request", &request);
    lines.add("reply", &seal(&key, Kind::Reply, (3, 2), b"reply"));
    let opened = Request::open(&[key], &mut request, ([127, 0, 0, 1], 1).into());
    assert_eq!(opened.unwrap().bytes(), b"hello");
    lines.assert_pinned("requests");
}
