//! The protocol of etcd: gRPC, which is HTTP/2, and of that only what a client with small requests
//! needs. A general async client needs several times as much processor time for an operation, and
//! would take it from the members, which run on the same cores.
//!
//! A request is a HEADERS frame and a DATA frame; an operation that was carried out is answered by
//! headers, data and trailers, one that was refused by trailers alone. So no header has to be
//! decoded.

use super::{Answer, KEY, Template, Wire, value};
use std::rc::Rc;

/// The largest value that fits into one frame, with the key and the headers.
pub const LARGEST_VALUE: usize = 16_000;

/// How many bytes may be under way to a member. It takes 65,535 unasked and gives them back by the
/// quarter.
pub const LARGEST_BATCH: usize = 48_000;

/// More than a request has beside its value.
pub const REQUEST: usize = 200;

/// The types of frames.
mod frame {
    pub const DATA: u8 = 0;
    pub const HEADERS: u8 = 1;
    pub const RESET: u8 = 3;
    pub const SETTINGS: u8 = 4;
    pub const PING: u8 = 6;
    pub const GO_AWAY: u8 = 7;
    pub const WINDOW_UPDATE: u8 = 8;
}

/// A DATA or HEADERS frame that ends its stream.
const END_STREAM: u8 = 1;
/// A SETTINGS or PING frame that answers one.
const ACK: u8 = 1;
/// A HEADERS frame that has all of the headers.
const END_HEADERS: u8 = 4;

/// How long the head of a frame is.
const HEAD: usize = 9;

/// How many bytes a connection may be sent before it says that it has taken them.
const WINDOW: u32 = i32::MAX as u32;
/// What that is if nothing is said.
const USUAL_WINDOW: u32 = 65_535;

/// A connection to a member of etcd.
#[derive(Clone, Debug)]
pub struct Grpc {
    requests: Rc<Requests>,
    /// The stream of the batch's first operation; the others' follow, by two.
    first: u32,
    /// How far each operation of the batch is.
    asked: Vec<Asked>,
    /// How many bytes of data have come since that was last said.
    taken: u32,
}

/// How far an operation is.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Asked {
    /// A write that nothing is known of.
    Write,
    /// A read that nothing is known of.
    Read,
    /// What was to come has come; its end is missing.
    Answered,
    /// Its end has come, too.
    Ended,
}

/// The end of the message that answers a read: one key was found.
const ONE_FOUND: [u8; 2] = [0x20, 1];

/// What all connections say.
#[derive(Debug)]
struct Requests {
    put: Request,
    range: Request,
}

/// The two frames of a request, and where the number of the stream stands in them.
#[derive(Debug)]
struct Request {
    template: Template,
    streams: [usize; 2],
}

impl Request {
    /// A call of a method of etcd's `KV`, whose message begins with the key.
    fn new(method: &str, after_key: &[u8]) -> Self {
        let mut headers = vec![0x83, 0x86]; // from the static table: POST, http
        for (name, value) in [
            (&[0x04][..], format!("/etcdserverpb.KV/{method}").as_str()), // path
            (&[0x01], "127.0.0.1"),                                       // authority
            (&[0x0f, 0x10], "application/grpc"),                          // content-type
            (&[0x00, 0x02, b't', b'e'], "trailers"),
        ] {
            headers.extend_from_slice(name);
            headers.push(value.len() as u8); // each is short
            headers.extend_from_slice(value.as_bytes());
        }
        let message = 2 + KEY + after_key.len();
        let mut before = head(headers.len(), frame::HEADERS, END_HEADERS).to_vec();
        before.extend_from_slice(&headers);
        let data = before.len();
        before.extend_from_slice(&head(5 + message, frame::DATA, END_STREAM));
        before.push(0); // not compressed
        before.extend_from_slice(&(message as u32).to_be_bytes());
        before.extend_from_slice(&[0x0a, KEY as u8]);
        Request { template: Template::new(&before, after_key), streams: [5, data + 5] }
    }
}

/// The head of a frame, for the connection as a whole.
fn head(length: usize, kind: u8, flags: u8) -> [u8; HEAD] {
    let [_, a, b, c] = (length as u32).to_be_bytes();
    [a, b, c, kind, flags, 0, 0, 0, 0]
}

impl Grpc {
    /// A connection that writes values of this size, at most [`LARGEST_VALUE`].
    pub fn new(size: usize) -> Self {
        let mut after_key = vec![0x12];
        let mut rest = size;
        while rest >= 0x80 {
            after_key.push(0x80 | (rest & 0x7f) as u8);
            rest >>= 7;
        }
        after_key.push(rest as u8);
        after_key.extend_from_slice(&value(size));
        let (put, range) = (Request::new("Put", &after_key), Request::new("Range", &[]));
        let put = Request { template: put.template.with_value(size, 0), ..put };
        let requests = Rc::new(Requests { put, range });
        Grpc { requests, first: 1, asked: Vec::new(), taken: 0 }
    }

    /// Notes the data of an operation.
    fn on_data(&mut self, place: usize, data: &[u8], out: &mut Vec<u8>) {
        let is_answer = match self.asked[place] {
            Asked::Write => !data.is_empty(),
            Asked::Read => data.ends_with(&ONE_FOUND),
            Asked::Answered | Asked::Ended => false,
        };
        if is_answer {
            self.asked[place] = Asked::Answered;
        }
        self.taken += data.len() as u32; // a frame has less than 16 MiB
        if self.taken > WINDOW / 2 {
            out.extend_from_slice(&head(4, frame::WINDOW_UPDATE, 0));
            out.extend_from_slice(&self.taken.to_be_bytes());
            self.taken = 0;
        }
    }
}

impl Wire for Grpc {
    fn greet(&mut self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        out.extend_from_slice(&head(6, frame::SETTINGS, 0));
        out.extend_from_slice(&[0, 4]); // the window of a stream
        out.extend_from_slice(&WINDOW.to_be_bytes());
        out.extend_from_slice(&head(4, frame::WINDOW_UPDATE, 0));
        out.extend_from_slice(&(WINDOW - USUAL_WINDOW).to_be_bytes());
    }

    fn begin(&mut self) {
        self.first += 2 * self.asked.len() as u32;
        self.asked.clear();
    }

    fn ask(&mut self, out: &mut Vec<u8>, key: u64, is_write: bool) {
        let request = if is_write { &self.requests.put } else { &self.requests.range };
        let stream = self.first + 2 * self.asked.len() as u32;
        let start = request.template.append(out, key);
        for place in request.streams {
            out[start + place..][..4].copy_from_slice(&stream.to_be_bytes());
        }
        self.asked.push(if is_write { Asked::Write } else { Asked::Read });
    }

    fn end(&mut self, _out: &mut Vec<u8>) {}

    fn take(&mut self, input: &[u8], out: &mut Vec<u8>) -> Result<Option<(usize, Answer)>, String> {
        let Some(&[a, b, c, kind, flags, s0, s1, s2, s3]) = input.first_chunk::<HEAD>() else {
            return Ok(None);
        };
        let end = HEAD + u32::from_be_bytes([0, a, b, c]) as usize;
        let Some(content) = input.get(HEAD..end) else { return Ok(None) };
        let stream = u32::from_be_bytes([s0, s1, s2, s3]);
        let place = (stream.wrapping_sub(self.first) / 2) as usize;
        let is_known = place < self.asked.len();
        match kind {
            frame::DATA if is_known => self.on_data(place, content, out),
            frame::HEADERS if is_known && flags & END_STREAM != 0 => {
                if self.asked[place] != Asked::Answered {
                    let why = "an operation was refused, or a key that was written is not there";
                    return Err(why.to_string());
                }
                self.asked[place] = Asked::Ended;
                return Ok(Some((end, Answer::To(place))));
            }
            frame::HEADERS if is_known => {}
            frame::SETTINGS | frame::PING if flags & ACK != 0 => {}
            frame::SETTINGS => out.extend_from_slice(&head(0, frame::SETTINGS, ACK)),
            frame::PING => {
                out.extend_from_slice(&head(content.len(), frame::PING, ACK));
                out.extend_from_slice(content);
            }
            frame::WINDOW_UPDATE => {}
            frame::RESET if is_known && self.asked[place] != Asked::Ended => {
                let code = content.last().copied().unwrap_or_default();
                return Err(format!("the operation was broken off, with HTTP/2's error {code}"));
            }
            // A member that has answered before it saw the request end resets the stream after the
            // answer (RFC 9113, section 8.1).
            frame::RESET => {}
            frame::GO_AWAY => {
                let why = String::from_utf8_lossy(content.get(8..).unwrap_or_default());
                return Err(format!("the connection was ended: {why}"));
            }
            _ => return Err(format!("a frame of type {kind} was not expected")),
        }
        Ok(Some((end, Answer::None)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A frame of a stream.
    fn frame(kind: u8, flags: u8, stream: u32, content: &[u8]) -> Vec<u8> {
        let mut frame = head(content.len(), kind, flags).to_vec();
        frame[5..].copy_from_slice(&stream.to_be_bytes());
        frame.extend_from_slice(content);
        frame
    }

    #[test]
    fn a_request_is_headers_and_a_message_on_a_stream_of_its_own() {
        let mut grpc = Grpc::new(300);
        for streams in [[1, 3], [5, 7]] {
            let mut out = Vec::new();
            grpc.begin();
            grpc.ask(&mut out, 7, true);
            grpc.ask(&mut out, 8, false);
            let mut rest = &out[..];
            for (stream, key) in streams.into_iter().zip(["key:000000000007", "key:000000000008"]) {
                for kind in [frame::HEADERS, frame::DATA] {
                    let length = u32::from_be_bytes([0, rest[0], rest[1], rest[2]]) as usize;
                    assert_eq!((rest[3], rest[8]), (kind, stream));
                    let content = &rest[HEAD..HEAD + length];
                    if kind == frame::DATA {
                        assert_eq!(
                            content[..5],
                            [&[0], &(length as u32 - 5).to_be_bytes()[..]].concat()
                        );
                        assert_eq!(&content[7..7 + KEY], key.as_bytes());
                    }
                    rest = &rest[HEAD + length..];
                }
            }
            assert!(rest.is_empty());
        }
    }

    #[test]
    fn an_operation_is_answered_by_its_message_and_then_its_end() {
        let mut grpc = Grpc::new(3);
        let mut out = Vec::new();
        grpc.begin();
        grpc.ask(&mut out, 1, true);
        grpc.ask(&mut out, 2, false);
        out.clear();
        let end = frame(frame::HEADERS, END_STREAM, 3, &[]);
        for (frame, answer) in [
            (frame(frame::SETTINGS, 0, 0, &[]), Answer::None),
            (frame(frame::HEADERS, END_HEADERS, 3, &[1]), Answer::None),
            (frame(frame::DATA, 0, 3, &[0, 0, 0, 0, 2, 0x20, 1]), Answer::None),
            (end.clone(), Answer::To(1)),
        ] {
            assert_eq!(grpc.take(&frame[..frame.len() - 1], &mut out), Ok(None), "it is not whole");
            assert_eq!(grpc.take(&frame, &mut out), Ok(Some((frame.len(), answer))));
        }
        assert_eq!(out, head(0, frame::SETTINGS, ACK));
        let refused = frame(frame::HEADERS, END_STREAM, 1, &[]);
        assert!(grpc.take(&refused, &mut out).is_err(), "no message came before the end");
    }

    #[test]
    fn a_reset_is_an_error_only_before_the_end_of_its_operation() {
        let mut grpc = Grpc::new(3);
        let mut out = Vec::new();
        let reset = |stream| frame(frame::RESET, 0, stream, &[0; 4]);
        let ignored = Ok(Some((HEAD + 4, Answer::None)));
        grpc.begin();
        grpc.ask(&mut out, 1, true);
        grpc.take(&frame(frame::DATA, 0, 1, &[0; 5]), &mut out).unwrap();
        grpc.take(&frame(frame::HEADERS, END_STREAM, 1, &[]), &mut out).unwrap();
        assert_eq!(grpc.take(&reset(1), &mut out), ignored);
        grpc.begin();
        grpc.ask(&mut out, 2, true);
        assert_eq!(grpc.take(&reset(1), &mut out), ignored, "it is of the batch before");
        assert!(grpc.take(&reset(3), &mut out).is_err());
    }

    #[test]
    fn a_key_that_is_missing_and_a_connection_that_ends_are_errors() {
        let mut grpc = Grpc::new(3);
        let mut out = Vec::new();
        grpc.begin();
        grpc.ask(&mut out, 1, false);
        let none = frame(frame::DATA, 0, 1, &[0, 0, 0, 0, 0]);
        assert!(grpc.take(&none, &mut out).is_ok());
        assert!(grpc.take(&frame(frame::HEADERS, END_STREAM, 1, &[]), &mut out).is_err());
        let gone = frame(frame::GO_AWAY, 0, 0, b"12345678too many pings");
        let why = grpc.take(&gone, &mut out).expect_err("it is over");
        assert!(why.ends_with("too many pings"), "{why}");
    }
}
