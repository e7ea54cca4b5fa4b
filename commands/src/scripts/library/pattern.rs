//! A matcher for Lua's patterns that counts its steps and bounds its depth.
//!
//! As in Lua, a malformed part of a pattern is an error only when matching reaches it.

use crate::scripts::meter::Meter;

use std::ops::Range;

const MAX_CAPTURES: usize = 32;

/// How many captures and repetitions of one pattern may wait to backtrack.
const MAX_DEPTH: usize = 200;

#[derive(Debug)]
pub enum Error {
    Pattern(&'static str),
    OutOfSteps,
}

#[derive(Clone)]
pub enum Capture {
    Open(usize),
    Text(Range<usize>),
    Position(usize),
}

pub struct Matcher<'a> {
    subject: &'a [u8],
    pattern: &'a [u8],
    pub captures: Vec<Capture>,
    pub steps_left: usize,
    /// Asked now and then whether a long search may go on.
    pub meter: Option<&'a Meter>,
    depth: usize,
}

/// The end of a match, if there is one.
type Matched = Result<Option<usize>, Error>;

impl<'a> Matcher<'a> {
    pub fn new(subject: &'a [u8], pattern: &'a [u8]) -> Self {
        Matcher { subject, pattern, captures: Vec::new(), steps_left: 0, meter: None, depth: 0 }
    }

    /// Matches the whole pattern at one place of the subject.
    pub fn match_at(&mut self, start: usize) -> Matched {
        self.captures.clear();
        self.descend(start, 0)
    }

    fn spend(&mut self, steps: usize) -> Result<(), Error> {
        if steps > self.steps_left % (1 << 16)
            && let Some(meter) = self.meter
        {
            meter.check_time().map_err(|_| Error::OutOfSteps)?;
        }
        self.steps_left = self.steps_left.checked_sub(steps).ok_or(Error::OutOfSteps)?;
        Ok(())
    }

    fn descend(&mut self, at: usize, item: usize) -> Matched {
        if self.depth == MAX_DEPTH {
            return Err(Error::Pattern("pattern too complex"));
        }
        self.depth += 1;
        let matched = self.rest(at, item);
        self.depth -= 1;
        matched
    }

    /// Matches the pattern from `item` on against the subject from `at` on.
    fn rest(&mut self, mut at: usize, mut item: usize) -> Matched {
        loop {
            self.spend(1)?;
            let step = match self.pattern[item..] {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.subject.len()).then_some(at)),
                [b'(', b')', ..] => return self.open(Capture::Position(at), at, item + 2),
                [b'(', ..] => return self.open(Capture::Open(at), at, item + 1),
                [b')', ..] => return self.close(at, item + 1),
                [b'%', b'b', open, close, ..] => {
                    self.balanced(at, open, close)?.map(|end| (end, item + 4))
                }
                [b'%', b'b', ..] => return Err(Error::Pattern("unbalanced pattern")),
                [b'%', b'f', b'[', ..] => self.frontier(at, item + 2)?.map(|next| (at, next)),
                [b'%', b'f', ..] => {
                    return Err(Error::Pattern("missing '[' after '%f' in pattern"));
                }
                [b'%', digit @ b'0'..=b'9', ..] => {
                    self.again(at, digit)?.map(|end| (end, item + 2))
                }
                _ => {
                    let class = self.class(item)?;
                    let next = item + class.len();
                    match self.pattern.get(next) {
                        Some(b'*') => return self.longest(at, class, 0, next + 1),
                        Some(b'+') => return self.longest(at, class, 1, next + 1),
                        Some(b'-') => return self.shortest(at, class, next + 1),
                        Some(b'?') => {
                            if self.accepts(class, at)?
                                && let Some(end) = self.descend(at + 1, next + 1)?
                            {
                                return Ok(Some(end));
                            }
                            Some((at, next + 1))
                        }
                        _ => self.accepts(class, at)?.then_some((at + 1, next)),
                    }
                }
            };
            let Some(next) = step else { return Ok(None) };
            (at, item) = next;
        }
    }

    /// The text of the class at `item`: a byte, an escape, or a set in brackets.
    fn class(&mut self, item: usize) -> Result<&'a [u8], Error> {
        let rest = &self.pattern[item..];
        match rest {
            [b'%'] => Err(Error::Pattern("malformed pattern (ends with '%')")),
            [b'%', ..] => Ok(&rest[..2]),
            [b'[', ..] => {
                // The first member may be a closing bracket.
                let mut end = if rest.get(1) == Some(&b'^') { 2 } else { 1 };
                loop {
                    let member = rest.get(end);
                    let member = member.ok_or(Error::Pattern("malformed pattern (missing ']')"))?;
                    end += if *member == b'%' { 2 } else { 1 };
                    if rest.get(end) == Some(&b']') {
                        self.spend(end / 4)?;
                        return Ok(&rest[..=end]);
                    }
                }
            }
            _ => Ok(&rest[..1]),
        }
    }

    fn accepts(&mut self, class: &[u8], at: usize) -> Result<bool, Error> {
        self.spend(class.len() / 4)?;
        Ok(self.subject.get(at).is_some_and(|byte| is_in(class, *byte)))
    }

    fn longest(&mut self, at: usize, class: &[u8], least: usize, next: usize) -> Matched {
        let mut end = at;
        while self.accepts(class, end)? {
            end += 1;
            self.spend(end % 2)?;
        }
        for end in (at + least..=end).rev() {
            if let Some(end) = self.descend(end, next)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn shortest(&mut self, mut at: usize, class: &[u8], next: usize) -> Matched {
        loop {
            let matched = self.descend(at, next)?;
            if matched.is_some() || !self.accepts(class, at)? {
                return Ok(matched);
            }
            at += 1;
        }
    }

    fn open(&mut self, capture: Capture, at: usize, next: usize) -> Matched {
        if self.captures.len() == MAX_CAPTURES {
            return Err(Error::Pattern("too many captures"));
        }
        self.captures.push(capture);
        let matched = self.descend(at, next)?;
        if matched.is_none() {
            self.captures.pop();
        }
        Ok(matched)
    }

    fn close(&mut self, at: usize, next: usize) -> Matched {
        let innermost = self.captures.iter().enumerate().rev().find_map(|(place, capture)| {
            if let Capture::Open(start) = capture { Some((place, *start)) } else { None }
        });
        let (place, start) = innermost.ok_or(Error::Pattern("invalid pattern capture"))?;
        self.captures[place] = Capture::Text(start..at);
        let matched = self.descend(at, next)?;
        if matched.is_none() {
            self.captures[place] = Capture::Open(start);
        }
        Ok(matched)
    }

    /// `%bxy`
    fn balanced(&mut self, at: usize, open: u8, close: u8) -> Matched {
        if self.subject.get(at) != Some(&open) {
            return Ok(None);
        }
        let mut unclosed = 1;
        for end in at + 1..self.subject.len() {
            self.spend(end % 2)?;
            if self.subject[end] == close {
                unclosed -= 1;
                if unclosed == 0 {
                    return Ok(Some(end + 1));
                }
            } else if self.subject[end] == open {
                unclosed += 1;
            }
        }
        Ok(None)
    }

    /// `%f[set]`. Returns the next item. Both ends of the subject count as a zero byte.
    fn frontier(&mut self, at: usize, item: usize) -> Matched {
        let set = self.class(item)?;
        let before = at.checked_sub(1).map_or(0, |before| self.subject[before]);
        let after = self.subject.get(at).copied().unwrap_or(0);
        Ok((!is_in(set, before) && is_in(set, after)).then_some(item + set.len()))
    }

    /// `%1` to `%9`
    fn again(&mut self, at: usize, digit: u8) -> Matched {
        match self.captures.get(usize::from(digit.wrapping_sub(b'1'))).cloned() {
            Some(Capture::Text(range)) => {
                let text = &self.subject[range];
                self.spend(text.len() / 64)?;
                Ok(self.subject[at..].starts_with(text).then_some(at + text.len()))
            }
            Some(Capture::Position(_)) => Ok(None),
            Some(Capture::Open(_)) | None => Err(Error::Pattern("invalid capture index")),
        }
    }
}

fn is_in(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', name] => is_in_named(*name, byte),
        [b'[', b'^', members @ .., b']'] => !is_in_set(members, byte),
        [b'[', members @ .., b']'] => is_in_set(members, byte),
        _ => class == [byte],
    }
}

fn is_in_set(mut members: &[u8], byte: u8) -> bool {
    loop {
        let (is_member, rest) = match members {
            [] => return false,
            [b'%', name, rest @ ..] => (is_in_named(*name, byte), rest),
            // A range took the escape's first half, so Lua reads this one with the bracket.
            [b'%'] => return byte == b']',
            [first, b'-', last, rest @ ..] => ((*first..=*last).contains(&byte), rest),
            [member, rest @ ..] => (*member == byte, rest),
        };
        if is_member {
            return true;
        }
        members = rest;
    }
}

/// A capital letter names the complement. Any other escaped byte stands for itself.
fn is_in_named(name: u8, byte: u8) -> bool {
    let is_member = match name.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return name == byte,
    };
    is_member != name.is_ascii_uppercase()
}
