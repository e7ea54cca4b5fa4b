//! Parses requests out of untrusted bytes.
//!
//! The decoders of client libraries are unsuitable here, because they trust their peer: they
//! recurse into nested arrays, allocate by announced lengths, and start again whenever a frame is
//! incomplete.
//!
//! [`Reader`] accepts only what clients actually send: a flat array of bulk strings, or one line of
//! text. It finds the end of a command incrementally without rescanning input, rejects a length
//! beyond [`Bounds`] as soon as it is declared, and splits the command into arguments once it is
//! complete.
//!
//! No allocation is sized by a length that the client declares: the buffer grows only as data
//! arrives.

use chainring_commands::Reply;
use std::borrow::Cow;
use std::cell::Cell;
use std::ops::Range;

/// The longest inline command, in bytes, as in Redis.
const MAX_INLINE_BYTES: usize = 64 << 10;

/// The longest header line (`*…` or `$…`): a sign and the digits of a 64-bit number, with slack.
const MAX_HEADER_BYTES: usize = 32;

/// Minimum spare capacity of the input buffer for each read from the socket.
const READ_BYTES: usize = 16 << 10;
/// Capacity of the [`SPARE`] buffer. A pipeline that is read at once is committed at once.
const SPARE_BYTES: usize = 128 << 10;

thread_local! {
    /// An idle input buffer for the next connection that reads, so that most commands reuse memory
    /// that is in the CPU's cache.
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Size limits for one request.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Bounds {
    /// Maximum size of a command, including its RESP framing.
    pub(super) bytes: usize,
    /// Maximum number of arguments of a command, including its name.
    pub(super) arguments: usize,
}

impl Bounds {
    /// The limits before login, as in Redis: enough for a name and a password.
    pub(super) const BEFORE_LOGIN: Bounds = Bounds { bytes: 16 << 10, arguments: 10 };
}

/// A protocol error, with Redis's text where it has one. Parsing cannot resume, so the connection
/// ends.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub(super) enum WireError {
    /// A frame violates the format.
    #[error("ERR Protocol error: {0}")]
    Malformed(Cow<'static, str>),
    /// A command would be longer than [`Bounds::bytes`].
    #[error("ERR Protocol error: command longer than {0} bytes")]
    TooLong(usize),
    /// An HTTP request, which a web page may have made a browser send. It gets no answer.
    #[error("ERR Possible cross protocol scripting attack")]
    Http,
    /// A command was read and dropped, for lack of memory. Parsing can resume after this one.
    #[error("ERR the command is too large")]
    Skipped,
}

/// A command's name followed by its arguments, or a subslice of them.
pub(super) type Words<'a> = [&'a [u8]];

/// Buffers a connection's input and parses it into commands incrementally.
#[derive(Debug)]
pub(super) struct Reader {
    bounds: Bounds,
    /// A command beyond these limits is skipped as it arrives.
    buffered: Bounds,
    /// While a command is skipped: the bytes of its current bulk string that are yet to come.
    skipping: Option<usize>,
    /// Received bytes. The unconsumed part begins at `start`.
    buffer: Vec<u8>,
    start: usize,
    /// The number of bytes of the next frame, counted from `start`, that have been validated.
    checked: usize,
    /// How many bulk strings the next frame still needs; `None` before its header was read.
    missing: Option<usize>,
    /// The offset from `start` at which the partly received bulk string will end.
    announced: usize,
}

/// The versions of the protocol that a client can ask for by `HELLO`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Protocol {
    /// The default of a new connection.
    Resp2,
    /// Adds types for maps, sets and null.
    Resp3,
}

impl Protocol {
    /// Appends a reply to `out`, encoded in this RESP version.
    pub(super) fn encode(self, reply: &Reply, out: &mut Vec<u8>) {
        reply.encode(self == Protocol::Resp3, out, usize::MAX);
    }

    /// Returns the version number that `HELLO` uses.
    pub(super) fn number(self) -> i64 {
        match self {
            Protocol::Resp2 => 2,
            Protocol::Resp3 => 3,
        }
    }
}

impl Reader {
    pub(super) fn new(bounds: Bounds) -> Self {
        Reader {
            bounds,
            buffered: bounds,
            skipping: None,
            buffer: Vec::new(),
            start: 0,
            checked: 0,
            missing: None,
            announced: 0,
        }
    }

    /// Sets the limits for the next command, and those within which it is buffered.
    #[inline]
    pub(super) fn within(&mut self, bounds: (Bounds, Bounds)) {
        (self.bounds, self.buffered) = bounds;
    }

    /// Returns whether a part of a command has arrived.
    pub(super) fn has_begun(&self) -> bool {
        self.waiting() > 0 || self.skipping.is_some()
    }

    /// Takes the [`SPARE`] buffer for the next read, unless the reader has a buffer.
    pub(super) fn borrow_spare(&mut self) {
        if self.buffer.capacity() == 0 && self.bounds.bytes > SPARE_BYTES {
            self.buffer = SPARE.take();
            self.buffer.reserve_exact(SPARE_BYTES);
        }
    }

    /// Returns the input buffer, with spare capacity for the next read.
    pub(super) fn space(&mut self) -> &mut Vec<u8> {
        // Compact only when over half of the buffer is consumed, since moving the rest may be
        // costly.
        if self.start > self.buffer.len() / 2 {
            self.buffer.drain(..self.start);
            self.start = 0;
        }
        // Grow by a quarter instead of doubling, since capacity counts against the memory budget.
        let length = self.buffer.len();
        if self.buffer.capacity() - length < READ_BYTES {
            self.buffer.reserve_exact(READ_BYTES.max(length / 4));
        }
        &mut self.buffer
    }

    /// Returns the buffer's spare capacity.
    pub(super) fn room(&self) -> usize {
        self.buffer.capacity() - self.buffer.len()
    }

    /// Releases the buffer if it is empty, or shrinks it if most of it is unused.
    pub(super) fn rest(&mut self) {
        let is_spare = self.buffer.capacity() == SPARE_BYTES;
        if self.waiting() == 0 || is_spare && self.waiting() < SPARE_BYTES / 2 {
            let rest = self.buffer[std::mem::take(&mut self.start)..].to_vec();
            let mut buffer = std::mem::replace(&mut self.buffer, rest);
            if is_spare {
                buffer.clear();
                SPARE.set(buffer);
            }
        } else if self.start > (4 * READ_BYTES).max(self.waiting()) {
            self.buffer = self.buffer.split_off(self.start);
            self.start = 0;
        }
    }

    /// Returns the number of unconsumed bytes.
    pub(super) fn waiting(&self) -> usize {
        self.buffer.len() - self.start
    }

    /// Returns a lower bound on the length of the partly received command.
    pub(super) fn announced(&self) -> usize {
        self.announced.max(self.waiting())
    }

    /// Returns how much of the input is known to belong to the partly received command.
    pub(super) fn partial(&self) -> usize {
        self.announced.max(self.checked).min(self.waiting())
    }

    /// Returns the buffer's allocated size.
    pub(super) fn capacity(&self) -> usize {
        self.buffer.capacity()
    }

    /// Parses the next command, or returns `None` until it is complete.
    pub(super) fn next(&mut self) -> Result<Option<Vec<&[u8]>>, WireError> {
        if self.skipping.is_some() {
            return self.skip();
        }
        loop {
            let Some(first) = self.buffer.get(self.start) else {
                return Ok(None);
            };
            let inline = *first != b'*';
            let Some(frame) = (if inline { self.line()? } else { self.frame()? }) else {
                return Ok(None);
            };
            (self.checked, self.missing, self.announced) = (0, None, 0);
            self.start = frame.end;
            // Skip empty commands: an empty line, `*0` and `*-1` get no reply.
            let bytes = &self.buffer[frame.clone()];
            let empty = if inline { bytes.trim_ascii().is_empty() } else { is_empty_array(bytes) };
            if empty {
                continue;
            }
            // Borrow again here, where the loop ends, so that the borrow can outlive the call.
            let bytes = &mut self.buffer[frame];
            return if inline { split_line(bytes) } else { split_frame(bytes) }.map(Some);
        }
    }

    /// Returns the complete array at this offset of the unconsumed input, and the offset after it.
    /// It does not check all of the framing, and looks no further than `limit`.
    pub(super) fn peek(&self, at: usize, limit: usize) -> Option<(Vec<&[u8]>, usize)> {
        let input = &self.buffer[self.start..][..self.waiting().min(limit)];
        input.get(at).filter(|it| **it == b'*' && self.skipping.is_none())?;
        let (count, mut at) = header(input, at, "").ok()??;
        let mut words = Vec::new();
        for _ in 0..count? {
            input.get(at).filter(|it| **it == b'$')?;
            let (word, end) = bulk_string(input, at)?;
            words.push(word);
            at = end;
        }
        (at <= input.len()).then_some((words, at))
    }

    /// Returns the range of the next inline command, once it is complete.
    fn line(&mut self) -> Result<Option<Range<usize>>, WireError> {
        let rest = &self.buffer[self.start..];
        let Some(length) = rest[self.checked..].iter().position(|byte| *byte == b'\n') else {
            self.checked = rest.len();
            if rest.len() > MAX_INLINE_BYTES.min(self.bounds.bytes) {
                return malformed("too big inline request");
            }
            return Ok(None);
        };
        let length = self.checked + length + 1;
        if length > MAX_INLINE_BYTES.min(self.bounds.bytes) {
            return malformed("too big inline request");
        }
        Ok(Some(self.start..self.start + length))
    }

    /// Returns the range of the next array of bulk strings, once it is complete. Resumes where the
    /// last call stopped.
    fn frame(&mut self) -> Result<Option<Range<usize>>, WireError> {
        let rest = &self.buffer[self.start..];
        if self.missing.is_none() {
            let Some((count, after)) = header(rest, 0, "too big mbulk count string")? else {
                return Ok(None);
            };
            let count = match count {
                Some(count) if count <= 0 => 0,
                Some(count) => usize::try_from(count).unwrap_or(usize::MAX),
                None => usize::MAX,
            };
            if count > self.bounds.arguments {
                return match self.bounds {
                    Bounds::BEFORE_LOGIN => malformed("unauthenticated multibulk length"),
                    _ => malformed("invalid multibulk length"),
                };
            }
            (self.missing, self.checked) = (Some(count), after);
            if count > self.buffered.arguments {
                return self.skip();
            }
        }
        while let Some(missing @ 1..) = self.missing {
            match rest.get(self.checked) {
                None => return Ok(None),
                Some(b'$') => {}
                Some(other) => {
                    let other = char::from(*other).escape_default();
                    let text = format!("expected '$', got '{other}'");
                    return Err(WireError::Malformed(text.into()));
                }
            }
            let found = header(rest, self.checked, "too big bulk count string")?;
            let Some((length, body)) = found else {
                return Ok(None);
            };
            let Some(length) = length.and_then(|length| usize::try_from(length).ok()) else {
                return malformed("invalid bulk length");
            };
            if length > self.bounds.bytes {
                return match self.bounds {
                    Bounds::BEFORE_LOGIN => malformed("unauthenticated bulk length"),
                    _ => malformed("invalid bulk length"),
                };
            }
            // The sum cannot overflow: `body` is within the buffer.
            if body + length + 2 > self.bounds.bytes {
                return Err(WireError::TooLong(self.bounds.bytes));
            }
            let end = body + length;
            if end > self.buffered.bytes {
                return self.skip();
            }
            let Some(close) = rest.get(end..end + 2) else {
                self.announced = end + 2;
                return Ok(None);
            };
            if close != b"\r\n" {
                return malformed("expected CRLF after a bulk string");
            }
            (self.missing, self.checked) = (Some(missing - 1), end + 2);
        }
        Ok(Some(self.start..self.start + self.checked))
    }

    /// Drops what has arrived of the current array. Returns `Ok(None)` until it has ended.
    #[cold]
    fn skip<T>(&mut self) -> Result<Option<T>, WireError> {
        let left = self.skipping.get_or_insert(std::mem::take(&mut self.checked));
        self.announced = 0;
        loop {
            let dropped = (self.buffer.len() - self.start).min(*left);
            (self.start, *left) = (self.start + dropped, *left - dropped);
            let (rest, missing) = (&self.buffer[self.start..], self.missing.unwrap_or(0));
            if *left == 0 && missing == 0 {
                (self.skipping, self.missing) = (None, None);
                return Err(WireError::Skipped);
            }
            let found = match rest.first() {
                None => None,
                Some(b'$') => header(rest, 0, "too big bulk count string")?,
                Some(_) => return malformed("expected '$'"),
            };
            let Some((length, body)) = found else { return Ok(None) };
            let length = length.and_then(|length| usize::try_from(length).ok());
            let Some(length) = length.filter(|length| *length <= self.bounds.bytes) else {
                return malformed("invalid bulk length");
            };
            (*left, self.missing) = (body + length + 2, Some(missing - 1));
        }
    }
}

fn malformed<T>(text: &'static str) -> Result<T, WireError> {
    Err(WireError::Malformed(Cow::Borrowed(text)))
}

/// Parses the header line at offset `at`. Returns its number (`None` if invalid) and the offset
/// after the line, or `Ok(None)` if the line is incomplete.
#[inline(always)]
fn header(
    bytes: &[u8],
    at: usize,
    too_long: &'static str,
) -> Result<Option<(Option<i64>, usize)>, WireError> {
    let rest = &bytes[at + 1..];
    match short_number(rest) {
        Some((number, length)) => Ok(Some((Some(number), at + 1 + length))),
        None => any_header(rest, at, too_long),
    }
}

/// Parses the usual header of a few digits. Returns its number, and its length including CRLF.
#[inline(always)]
fn short_number(line: &[u8]) -> Option<(i64, usize)> {
    let mut number = 0;
    for (place, byte) in line.iter().enumerate().take(10) {
        if !byte.is_ascii_digit() {
            return (place > 0 && line[place..].starts_with(b"\r\n"))
                .then_some((number, place + 2));
        }
        number = number * 10 + i64::from(byte - b'0');
    }
    None
}

/// Parses a header line that the fast path of [`header`] cannot handle. `rest` starts after the
/// type byte at `at`.
#[cold]
fn any_header(
    rest: &[u8],
    at: usize,
    too_long: &'static str,
) -> Result<Option<(Option<i64>, usize)>, WireError> {
    let seen = &rest[..rest.len().min(MAX_HEADER_BYTES)];
    let Some(length) = seen.windows(2).position(|pair| pair == b"\r\n") else {
        return if seen.len() == MAX_HEADER_BYTES { malformed(too_long) } else { Ok(None) };
    };
    let digits = &seen[..length];
    let plain = digits.first().is_some_and(|first| *first == b'-' || first.is_ascii_digit());
    let number = std::str::from_utf8(digits).ok().filter(|_| plain);
    Ok(Some((number.and_then(|digits| digits.parse().ok()), at + 1 + length + 2)))
}

fn is_empty_array(frame: &[u8]) -> bool {
    !matches!(frame, [_, b'1'..=b'9', ..]) && !frame.contains(&b'$')
}

/// Splits a validated frame into its arguments.
fn split_frame(frame: &[u8]) -> Result<Vec<&[u8]>, WireError> {
    let other = || WireError::Malformed("expected an array of bulk strings".into());
    let (count, mut at) = header(frame, 0, "")?.ok_or_else(other)?;
    // Preallocating is safe: the frame was checked to have that many arguments.
    let mut arguments = Vec::with_capacity(count.and_then(|it| it.try_into().ok()).unwrap_or(0));
    while at < frame.len() {
        let (argument, end) = bulk_string(frame, at).ok_or_else(other)?;
        arguments.push(argument);
        at = end;
    }
    Ok(arguments)
}

/// Returns the bulk string whose header is at `at`, and the offset after it.
fn bulk_string(frame: &[u8], at: usize) -> Option<(&[u8], usize)> {
    let (length, begin) = header(frame, at, "").ok()??;
    let end = begin + usize::try_from(length?).ok()?;
    Some((frame.get(begin..end)?, end + 2))
}

/// Splits an inline command as Redis does: by white space, with "double quotes" (which allow `\n`,
/// `\x41` and so on) and 'single quotes' (which allow `\'`). Quoted words are unescaped in place,
/// which only shortens them.
fn split_line(line: &mut [u8]) -> Result<Vec<&[u8]>, WireError> {
    let (mut words, mut rest) = (Vec::<&[u8]>::new(), line);
    while let Some(start) = rest.iter().position(|byte| !byte.is_ascii_whitespace()) {
        rest = &mut rest[start..];
        let ends = |byte: &u8| byte.is_ascii_whitespace() || matches!(byte, b'"' | b'\'');
        let plain = rest.iter().position(ends).unwrap_or(rest.len());
        let (mut unquoted, mut end) = (Vec::new(), plain);
        if let [quote @ (b'"' | b'\''), quoted @ ..] = &rest[plain..] {
            end = rest.len() - unquote(*quote, quoted, &mut unquoted)?.len();
        }
        let (word, after) = rest.split_at_mut(end);
        let word = &mut word[..plain + unquoted.len()];
        word[plain..].copy_from_slice(&unquoted);
        words.push(word);
        rest = after;
    }
    let http = words.first().is_some_and(|name| {
        name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
    });
    if http { Err(WireError::Http) } else { Ok(words) }
}

/// Unescapes the text up to the closing quote into `word`, and returns the rest of the line.
fn unquote<'a>(quote: u8, mut rest: &'a [u8], word: &mut Vec<u8>) -> Result<&'a [u8], WireError> {
    const UNBALANCED: &str = "unbalanced quotes in request";
    loop {
        let (byte, used) = match (quote, rest) {
            (_, []) => return malformed(UNBALANCED),
            (_, [byte, after @ ..]) if *byte == quote => {
                let is_end = after.first().is_none_or(u8::is_ascii_whitespace);
                return if is_end { Ok(after) } else { malformed(UNBALANCED) };
            }
            (b'"', [b'\\', b'x', high, low, ..])
                if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
            {
                (hex(*high) << 4 | hex(*low), 4)
            }
            (b'"', [b'\\', escaped, ..]) => (unescape(*escaped), 2),
            (b'\'', [b'\\', b'\'', ..]) => (b'\'', 2),
            (_, [byte, ..]) => (*byte, 1),
        };
        word.push(byte);
        rest = &rest[used..];
    }
}

fn hex(digit: u8) -> u8 {
    match digit {
        b'0'..=b'9' => digit - b'0',
        b'a'..=b'f' => digit - b'a' + 10,
        _ => digit.wrapping_sub(b'A').wrapping_add(10),
    }
}

fn unescape(byte: u8) -> u8 {
    match byte {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 8,
        b'a' => 7,
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: Bounds = Bounds { bytes: 1 << 20, arguments: 1 << 10 };

    fn read(bytes: &[u8]) -> Result<Vec<Vec<Vec<u8>>>, WireError> {
        let mut reader = Reader::new(BOUNDS);
        reader.space().extend_from_slice(bytes);
        let mut commands = Vec::new();
        while let Some(arguments) = reader.next()? {
            commands.push(arguments.into_iter().map(<[u8]>::to_vec).collect());
        }
        Ok(commands)
    }

    fn words(bytes: &[u8]) -> Vec<String> {
        let commands = read(bytes).expect("well formed");
        let words = commands.into_iter().flatten();
        words.map(|word| word.escape_ascii().to_string()).collect()
    }

    #[test]
    fn a_skipped_command_is_not_buffered_and_none_of_it_is_executed() {
        let long = format!("*3\r\n$1\r\na\r\n$600\r\n{}\r\n$0\r\n\r\n", "QUIT\r\n".repeat(100));
        let input = format!("{long}*50\r\n{}PING\r\n", "$1\r\na\r\n".repeat(50));
        for size in 1..=input.len() {
            let (mut reader, mut seen) = (Reader::new(BOUNDS), Vec::new());
            reader.within((BOUNDS, Bounds { bytes: 500, arguments: 3 }));
            for piece in input.as_bytes().chunks(size) {
                reader.space().extend_from_slice(piece);
                while let Some(next) = reader.next().transpose() {
                    seen.push(next.map(|words| words.concat()));
                }
                reader.rest();
                assert!(reader.announced() < 20);
            }
            assert_eq!(seen, [Err(WireError::Skipped), Err(WireError::Skipped), Ok("PING".into())]);
        }
    }

    #[test]
    fn arrays_and_lines_are_commands() {
        assert_eq!(words(b"*2\r\n$4\r\nECHO\r\n$2\r\n\r\n\r\n"), ["ECHO", r"\r\n"]);
        assert_eq!(words(b"PING\r\n\r\n  \nGET  k\n"), ["PING", "GET", "k"]);
        assert_eq!(words(b"SET k \"a \\x41\\n\\\"\" \r\n"), ["SET", "k", r#"a A\n\""#]);
        assert_eq!(words(b"SET k 'a\\'b\\n'\n"), ["SET", "k", r"a\'b\\n"]);
        assert_eq!(words(b"*0\r\n*-1\r\n*1\r\n$4\r\nPING\r\n"), ["PING"]);
        assert_eq!(words(b"*1\r\n$0\r\n\r\n"), [""]);
    }

    #[test]
    fn bytes_may_come_one_by_one() {
        let frames = b"*2\r\n$3\r\nGET\r\n$3\r\nk\r\n\r\nPING\r\n*1\r\n$4\r\nQUIT\r\n";
        let mut reader = Reader::new(BOUNDS);
        let mut seen = Vec::new();
        for byte in frames {
            reader.space().push(*byte);
            while let Some(arguments) = reader.next().expect("well formed") {
                seen.push(arguments.len());
            }
        }
        assert_eq!(seen, [2, 1, 1]);
    }

    #[test]
    fn nothing_is_allocated_by_an_announcement() {
        let mut reader = Reader::new(BOUNDS);
        reader.space().extend_from_slice(b"*1000\r\n$1000000\r\nbegin");
        for _ in 0..100 {
            assert_eq!(reader.next(), Ok(None));
            reader.space().push(b'x');
        }
        assert!(reader.buffer.capacity() < 3 * READ_BYTES);
    }

    #[test]
    fn absurd_lengths_are_refused_when_they_are_announced() {
        for (bytes, text) in [
            (&b"*1025\r\n"[..], "invalid multibulk length"),
            (b"*9223372036854775807\r\n", "invalid multibulk length"),
            (b"*99999999999999999999\r\n", "invalid multibulk length"),
            (b"*+1\r\n", "invalid multibulk length"),
            (b"*1\r\n$-1\r\n", "invalid bulk length"),
            (b"*1\r\n$x\r\n", "invalid bulk length"),
            (b"*1\r\n$1\r\nabc", "expected CRLF after a bulk string"),
            (b"*1\r\n*1\r\n", "expected '$', got '*'"),
            (b"*1\r\n:1\r\n", "expected '$', got ':'"),
            (b"*1000000000000000000000000000000000000000", "too big mbulk count string"),
            (b"*1\r\n$1000000000000000000000000000000000000", "too big bulk count string"),
            (b"SET \"a\n", "unbalanced quotes in request"),
            (b"SET \"a\"b\n", "unbalanced quotes in request"),
        ] {
            let expected = Err(WireError::Malformed(text.into()));
            assert_eq!(read(bytes), expected, "{}", bytes.escape_ascii());
        }
        assert_eq!(read(b"*1\r\n$1048576\r\n"), Err(WireError::TooLong(1 << 20)));
        let invalid = || Err(WireError::Malformed("invalid bulk length".into()));
        assert_eq!(read(b"*1\r\n$1048577\r\n"), invalid());
        assert_eq!(read(b"*1\r\n$9223372036854775807\r\n"), invalid());
        assert_eq!(read(b"POST / HTTP/1.1\r\n"), Err(WireError::Http));
        assert!(read(&[b'a'; MAX_INLINE_BYTES + 1]).is_err());
    }

    #[test]
    fn quotes_inside_a_word_are_quotes() {
        let words = |line: &str| {
            let mut line = line.as_bytes().to_vec();
            let words = split_line(&mut line)?;
            Ok(words.iter().map(|word| word.escape_ascii().to_string()).collect::<Vec<_>>())
        };
        assert_eq!(words(r#"SET k foo"b r""#), Ok(["SET", "k", "foob r"].map(Into::into).to_vec()));
        assert_eq!(words(r#"a "" 'it\'s'"#), Ok(["a", "", r"it\'s"].map(Into::into).to_vec()));
        for line in ["SET k it's", r#"SET k {"a":1}"#, r#"SET k "a"b"#, r#"""""#] {
            let unbalanced = WireError::Malformed("unbalanced quotes in request".into());
            assert_eq!(words(line), Err(unbalanced), "{line}");
        }
    }

    #[test]
    fn numbers_of_every_length_are_encoded() {
        let mut numbers = vec![i64::MIN, i64::MAX, 0];
        for power in 0..19 {
            let power = 10_i64.pow(power);
            numbers.extend([power - 1, power, power + 1, 1 - power, -power]);
        }
        for number in numbers {
            for protocol in [Protocol::Resp2, Protocol::Resp3] {
                let mut out = Vec::new();
                protocol.encode(&Reply::Integer(number), &mut out);
                assert_eq!(out, format!(":{number}\r\n").as_bytes());
                out.clear();
                protocol.encode(&Reply::Array(vec![Reply::Integer(number)]), &mut out);
                assert_eq!(out, format!("*1\r\n:{number}\r\n").as_bytes());
            }
        }
        for length in [0, 1, 9, 10, 99, 100, 999, 1000, 9999, 10_000, 99_999, 100_000, 1 << 20] {
            let mut out = Vec::new();
            Protocol::Resp2.encode(&Reply::bulk(vec![b'x'; length]), &mut out);
            assert_eq!(out.len(), format!("${length}\r\n\r\n").len() + length);
        }
    }
}
