//! `cjson.decode`

use super::{Settings, is_too_deep};
use crate::scripts::native::{Call, Fail, Outcome, VALUE};
use mlua::Value;

pub fn decode(call: &Call, settings: Settings) -> Outcome<Value> {
    let text = call.bytes(1)?;
    if text.len() >= 2 && text[..2].contains(&0) {
        return Err(Fail::message("JSON parser does not support UTF-16 or UTF-32"));
    }
    call.spend(text.len() / 4)?;
    let mut decoder = Decoder { call, settings, text: &text, at: 0, start: 0 };
    let first = decoder.token()?;
    let value = decoder.value(first, 0)?;
    match decoder.token()? {
        Token::End => Ok(value),
        other => Err(decoder.expected("the end", &other)),
    }
}

enum Token {
    /// One of `{}[]:,`
    Mark(u8),
    Scalar(Value),
    End,
    Invalid(&'static str),
}

struct Decoder<'a> {
    call: &'a Call<'a>,
    settings: Settings,
    text: &'a [u8],
    at: usize,
    /// Where the last token, or what is wrong with it, starts.
    start: usize,
}

impl Decoder<'_> {
    fn expected(&self, what: &str, token: &Token) -> Fail {
        let found = match token {
            Token::Mark(b'{') => "T_OBJ_BEGIN",
            Token::Mark(b'}') => "T_OBJ_END",
            Token::Mark(b'[') => "T_ARR_BEGIN",
            Token::Mark(b']') => "T_ARR_END",
            Token::Mark(b':') => "T_COLON",
            Token::Mark(_) => "T_COMMA",
            Token::Scalar(Value::String(_)) => "T_STRING",
            Token::Scalar(Value::Number(_)) => "T_NUMBER",
            Token::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Token::Scalar(_) => "T_NULL",
            Token::End => "T_END",
            Token::Invalid(why) => why,
        };
        Fail::message(format!("Expected {what} but found {found} at character {}", self.start + 1))
    }

    fn value(&mut self, first: Token, depth: usize) -> Outcome<Value> {
        match first {
            Token::Scalar(value) => Ok(value),
            Token::Mark(b'{' | b'[') if is_too_deep(depth + 1, self.settings.decode_max_depth) => {
                let (depth, at) = (depth + 1, self.at);
                let text = "Found too many nested data structures";
                Err(Fail::message(format!("{text} ({depth}) at character {at}")))
            }
            Token::Mark(b'{') => self.members(b'}', "comma or object end", depth + 1),
            Token::Mark(b'[') => self.members(b']', "comma or array end", depth + 1),
            _ => Err(self.expected("value", &first)),
        }
    }

    /// The rest of an object or an array.
    fn members(&mut self, close: u8, follows: &str, depth: usize) -> Outcome<Value> {
        let table = self.call.new_table()?;
        let mut token = self.token()?;
        if matches!(token, Token::Mark(mark) if mark == close) {
            return Ok(Value::Table(table));
        }
        for place in 1.. {
            let key = if close == b'}' { self.key(&mut token)? } else { Value::Integer(place) };
            table.raw_set(key, self.value(token, depth)?)?;
            match self.token()? {
                Token::Mark(b',') => token = self.token()?,
                Token::Mark(mark) if mark == close => break,
                other => return Err(self.expected(follows, &other)),
            }
        }
        Ok(Value::Table(table))
    }

    /// Takes a key and its colon, and leaves the next token in its place.
    fn key(&mut self, token: &mut Token) -> Outcome<Value> {
        let Token::Scalar(key @ Value::String(_)) = token else {
            return Err(self.expected("object key string", token));
        };
        let key = std::mem::take(key);
        match self.token()? {
            Token::Mark(b':') => *token = self.token()?,
            other => return Err(self.expected("colon", &other)),
        }
        Ok(key)
    }

    fn token(&mut self) -> Outcome<Token> {
        self.call.spend(VALUE)?;
        while matches!(self.text.get(self.at), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
        self.start = self.at;
        let rest = &self.text[self.at..];
        let (token, length) = match rest {
            [] | [0, ..] => (Token::End, 0),
            [mark @ (b'{' | b'}' | b'[' | b']' | b':' | b','), ..] => (Token::Mark(*mark), 1),
            [b'"', ..] => return self.string(),
            [b't', b'r', b'u', b'e', ..] => (Token::Scalar(Value::Boolean(true)), 4),
            [b'f', b'a', b'l', b's', b'e', ..] => (Token::Scalar(Value::Boolean(false)), 5),
            [b'n', b'u', b'l', b'l', ..] => (Token::Scalar(Value::NULL), 4),
            [first, ..] => {
                let starts_number = matches!(first, b'-' | b'0'..=b'9');
                let is_lenient = is_beyond_json(rest);
                let is_refused = is_lenient && self.settings.decode_invalid_numbers == 0;
                match leading_number(rest) {
                    _ if !starts_number && (!is_lenient || is_refused) => {
                        (Token::Invalid("invalid token"), 0)
                    }
                    Some((number, length)) if !is_refused => {
                        (Token::Scalar(Value::Number(number)), length)
                    }
                    _ => (Token::Invalid("invalid number"), 0),
                }
            }
        };
        self.at += length;
        Ok(token)
    }

    fn string(&mut self) -> Outcome<Token> {
        let mut out = Vec::new();
        self.at += 1;
        let why = loop {
            let rest = &self.text[self.at..];
            let plain = memchr::memchr3(b'"', b'\\', 0, rest).unwrap_or(rest.len());
            out.extend_from_slice(&rest[..plain]);
            self.at += plain;
            self.call.spend(2)?;
            let byte = match rest[plain..] {
                [b'"', ..] => {
                    self.at += 1;
                    return Ok(Token::Scalar(self.call.text(out)?));
                }
                [b'\\', b'u', ..] => {
                    let Some((character, length)) = escaped_character(&rest[plain..]) else {
                        break "invalid unicode escape code";
                    };
                    out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
                    self.at += length;
                    continue;
                }
                [b'\\', byte @ (b'"' | b'\\' | b'/'), ..] => byte,
                [b'\\', b'b', ..] => 0x08,
                [b'\\', b'f', ..] => 0x0c,
                [b'\\', b'n', ..] => b'\n',
                [b'\\', b'r', ..] => b'\r',
                [b'\\', b't', ..] => b'\t',
                [b'\\', ..] => break "invalid escape code",
                _ => break "unexpected end of string",
            };
            out.push(byte);
            self.at += 2;
        };
        self.start = self.at;
        Ok(Token::Invalid(why))
    }
}

/// The character of one `\uXXXX`, or of a pair of surrogates, and the length of its text.
fn escaped_character(text: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits
            .iter()
            .try_fold(0, |unit, digit| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16))
    };
    let character = char::decode_utf16([0, 6].into_iter().map_while(unit)).next()?.ok()?;
    Some((character, 6 * character.len_utf16()))
}

fn starts_with_word(text: &[u8], word: &str) -> bool {
    text.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word.as_bytes()))
}

/// Whether the text starts like a number that C reads and JSON forbids.
fn is_beyond_json(text: &[u8]) -> bool {
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    text.starts_with(b"+")
        || matches!(unsigned, [b'0', b'x' | b'X' | b'0'..=b'9', ..])
        || starts_with_word(unsigned, "inf")
        || starts_with_word(unsigned, "nan")
}

/// The number at the start of the text as C's `strtod` reads it, and its length.
fn leading_number(text: &[u8]) -> Option<(f64, usize)> {
    let sign = usize::from(matches!(text.first(), Some(b'-' | b'+')));
    let rest = &text[sign..];
    let words = [("infinity", f64::INFINITY), ("inf", f64::INFINITY), ("nan", f64::NAN)];
    let (magnitude, length) = match words.iter().find(|(word, _)| starts_with_word(rest, word)) {
        Some((word, number)) => (*number, word.len()),
        None => hexadecimal(rest).or_else(|| {
            let (_, length) = numeral(rest, 10, b'e')?;
            Some((str::from_utf8(&rest[..length]).ok()?.parse().ok()?, length))
        })?,
    };
    Some((if text[0] == b'-' { -magnitude } else { magnitude }, sign + length))
}

/// Where the digits with their point end, and where the exponent after them ends.
fn numeral(text: &[u8], radix: u32, exponent: u8) -> Option<(usize, usize)> {
    let digits = |from: usize, radix| {
        text[from..].iter().take_while(|byte| char::from(**byte).is_digit(radix)).count()
    };
    let whole = digits(0, radix);
    let fraction = (text.get(whole) == Some(&b'.')).then(|| digits(whole + 1, radix));
    if whole + fraction.unwrap_or(0) == 0 {
        return None;
    }
    let end = whole + fraction.map_or(0, |digits| digits + 1);
    if text.get(end).map(u8::to_ascii_lowercase) != Some(exponent) {
        return Some((end, end));
    }
    let from = end + 1 + usize::from(matches!(text.get(end + 1), Some(b'-' | b'+')));
    let count = digits(from, 10);
    Some((end, if count == 0 { end } else { from + count }))
}

fn hexadecimal(text: &[u8]) -> Option<(f64, usize)> {
    let text = text.get(2..).filter(|_| starts_with_word(text, "0x"))?;
    let (end, length) = numeral(text, 16, b'p')?;
    let digits = text[..end].iter().filter_map(|byte| char::from(*byte).to_digit(16));
    let mantissa = digits.fold(0.0, |all, digit| all * 16.0 + f64::from(digit));
    let fraction = text[..end].iter().position(|byte| *byte == b'.').map_or(0, |at| end - at - 1);
    let exponent = text.get(end + 1..length).and_then(|text| str::from_utf8(text).ok());
    let exponent = exponent.and_then(|text| text.parse::<f64>().ok()).unwrap_or(0.0);
    let scale = (exponent - 4.0 * fraction as f64).exp2();
    Some((if mantissa == 0.0 { 0.0 } else { mantissa * scale }, 2 + length))
}
