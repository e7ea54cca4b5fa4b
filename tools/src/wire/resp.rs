//! The protocol of Redis, which Chainring's doors speak too.

use super::{Answer, KEY, Template, Wire, value};
use std::rc::Rc;

/// A connection to a server that speaks it.
#[derive(Clone, Debug)]
pub struct Resp {
    requests: Rc<Requests>,
    /// After the writes of a batch, so many replicas are waited for.
    wait: Option<u32>,
    read_policy: Option<&'static str>,
    /// How many answers are to come to what was said before the first batch.
    unheard: usize,
    /// Which operation of the batch is answered next.
    next: usize,
    /// Whether the batch has a write.
    writes: bool,
}

/// What all connections say.
#[derive(Debug)]
struct Requests {
    set: Template,
    get: Template,
    /// How large the values are.
    size: usize,
}

impl Resp {
    /// A connection that writes values of this size; that waits, after the writes of a batch, until
    /// so many replicas have them; and that sets its `read-policy`.
    pub fn new(size: usize, wait: Option<u32>, read_policy: Option<&'static str>) -> Self {
        let behind = [format!("\r\n${size}\r\n").into_bytes(), value(size), b"\r\n".to_vec()];
        let before = format!("*3\r\n$3\r\nSET\r\n${KEY}\r\n");
        let set = Template::new(before.as_bytes(), &behind.concat()).with_value(size, 2);
        let get = Template::new(format!("*2\r\n$3\r\nGET\r\n${KEY}\r\n").as_bytes(), b"\r\n");
        let requests = Rc::new(Requests { set, get, size });
        Resp { requests, wait, read_policy, unheard: 0, next: 0, writes: false }
    }

    /// The operation that is answered now.
    fn pass(&mut self) -> usize {
        self.next += 1;
        self.next - 1
    }
}

impl Wire for Resp {
    fn greet(&mut self, out: &mut Vec<u8>) {
        if let Some(policy) = self.read_policy {
            let words = ["CONFIG", "SET", "read-policy", policy];
            out.extend_from_slice(format!("*{}\r\n", words.len()).as_bytes());
            for word in words {
                out.extend_from_slice(format!("${}\r\n{word}\r\n", word.len()).as_bytes());
            }
            self.unheard += 1;
        }
    }

    fn begin(&mut self) {
        (self.next, self.writes) = (0, false);
    }

    fn ask(&mut self, out: &mut Vec<u8>, key: u64, is_write: bool) {
        let request = if is_write { &self.requests.set } else { &self.requests.get };
        request.append(out, key);
        self.writes |= is_write;
    }

    fn end(&mut self, out: &mut Vec<u8>) {
        if let Some(replicas) = self.wait.filter(|_| self.writes) {
            // A replica's number has one digit, and 0 stands for no deadline.
            out.extend_from_slice(b"*3\r\n$4\r\nWAIT\r\n$1\r\n");
            out.push(b'0' + replicas as u8);
            out.extend_from_slice(b"\r\n$1\r\n0\r\n");
        }
    }

    fn take(
        &mut self,
        input: &[u8],
        _out: &mut Vec<u8>,
    ) -> Result<Option<(usize, Answer)>, String> {
        let Some(end) = input.iter().position(|byte| *byte == b'\n') else { return Ok(None) };
        let line = &input[..end];
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let end = end + 1;
        match line.first() {
            Some(b'+') if self.unheard > 0 => {
                self.unheard -= 1;
                Ok(Some((end, Answer::None)))
            }
            Some(b'+') => {
                let place = self.pass();
                let answer = if self.wait.is_some() { Answer::None } else { Answer::To(place) };
                Ok(Some((end, answer)))
            }
            Some(b'$') => {
                if number(line) != Some(self.requests.size) {
                    return Err("a key does not hold what was written to it".to_string());
                }
                let end = end + self.requests.size + 2;
                Ok((input.len() >= end).then(|| (end, Answer::To(self.pass()))))
            }
            Some(b':') if self.wait.is_some_and(|most| number(line) >= Some(most as usize)) => {
                Ok(Some((end, Answer::ToWrites)))
            }
            _ => Err(String::from_utf8_lossy(line).into_owned()),
        }
    }
}

/// The number behind the first byte of a line, if it is one and not negative.
fn number(line: &[u8]) -> Option<usize> {
    std::str::from_utf8(&line[1..]).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All answers that these bytes hold, and how many bytes are left.
    fn answers(resp: &mut Resp, mut input: &[u8]) -> Result<(Vec<Answer>, usize), String> {
        let mut answers = Vec::new();
        while let Some((length, answer)) = resp.take(input, &mut Vec::new())? {
            answers.push(answer);
            input = &input[length..];
        }
        Ok((answers, input.len()))
    }

    #[test]
    fn requests_are_those_of_the_protocol() {
        let mut resp = Resp::new(3, Some(2), Some("any"));
        let mut out = Vec::new();
        resp.greet(&mut out);
        resp.begin();
        resp.ask(&mut out, 70, true);
        resp.ask(&mut out, 123_456_789_012, false);
        resp.end(&mut out);
        let text = String::from_utf8(out).expect("all of it is text");
        let value = &text.split_once("70\r\n$3\r\n").expect("a value").1[..3];
        assert!(value.bytes().all(|byte| byte.is_ascii_lowercase()), "{value}");
        let config = "*4\r\n$6\r\nCONFIG\r\n$3\r\nSET\r\n$11\r\nread-policy\r\n$3\r\nany\r\n";
        let set = format!("*3\r\n$3\r\nSET\r\n$16\r\nkey:000000000070\r\n$3\r\n{value}\r\n");
        let get = "*2\r\n$3\r\nGET\r\n$16\r\nkey:123456789012\r\n";
        assert_eq!(text, format!("{config}{set}{get}*3\r\n$4\r\nWAIT\r\n$1\r\n2\r\n$1\r\n0\r\n"));
    }

    #[test]
    fn no_write_has_the_value_of_the_one_before() {
        let mut resp = Resp::new(100, None, None);
        let [one, other] = [(); 2].map(|()| {
            let mut out = Vec::new();
            resp.ask(&mut out, 7, true);
            out
        });
        let same = one.len() - 10;
        assert!(one != other && one[..same] == other[..same] && other.ends_with(b"\r\n"));
    }

    #[test]
    fn answers_are_counted_when_they_are_whole() {
        let mut resp = Resp::new(3, None, None);
        resp.begin();
        let (found, left) = answers(&mut resp, b"+OK\r\n$3\r\nabc\r\n$3\r\nab").expect("no error");
        assert_eq!((found, left), (vec![Answer::To(0), Answer::To(1)], 6));
        assert_eq!(resp.take(b"$3\r\nabc\r\n", &mut Vec::new()), Ok(Some((9, Answer::To(2)))));
    }

    #[test]
    fn a_write_that_waits_is_answered_by_the_wait() {
        let mut resp = Resp::new(3, Some(2), None);
        resp.begin();
        let (found, _) = answers(&mut resp, b"+OK\r\n$3\r\nabc\r\n:2\r\n").expect("no error");
        assert_eq!(found, [Answer::None, Answer::To(1), Answer::ToWrites]);
        assert_eq!(answers(&mut resp, b":1\r\n"), Err(":1".to_string()), "one replica is missing");
    }

    #[test]
    fn errors_and_missing_keys_end_the_run() {
        let mut resp = Resp::new(3, None, None);
        assert_eq!(answers(&mut resp, b"-ERR no\r\n"), Err("-ERR no".to_string()));
        assert!(answers(&mut resp, b"$-1\r\n").expect_err("absent").contains("does not hold"));
    }
}
