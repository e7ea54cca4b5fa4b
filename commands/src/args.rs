//! Parsers of arguments, with Redis's rules and error texts.

use crate::error::{Error, Result};
use crate::limits::DATABASES;
use std::borrow::Cow;

/// Whether `word` is the option `name`, in any case.
pub(crate) fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

/// Whether one of the words from the place `from` on is `option`, in any case.
pub(crate) fn has(words: &[&[u8]], from: usize, option: &str) -> bool {
    words.iter().skip(from).any(|word| is(word, option))
}

/// A user's word for an error message.
pub(crate) fn shown(word: &[u8]) -> Cow<'_, str> {
    let end = word.iter().take(128).take_while(|byte| **byte != 0).count();
    String::from_utf8_lossy(&word[..end])
}

/// A decimal integer without a plus sign, spaces or leading zeros.
pub(crate) fn parse_integer(word: &[u8]) -> Option<i64> {
    match word {
        [b'0'] => Some(0),
        [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..] => str::from_utf8(word).ok()?.parse().ok(),
        _ => None,
    }
}

pub(crate) fn integer(word: &[u8]) -> Result<i64> {
    parse_integer(word).ok_or(Error::NOT_INTEGER)
}

/// An integer from `min` to `max`.
pub(crate) fn integer_in(word: &[u8], min: i64, max: i64) -> Result<i64> {
    Some(integer(word)?).filter(|number| (min..=max).contains(number)).ok_or_else(|| {
        Error::new(format!("ERR value is out of range, value must between {min} and {max}"))
    })
}

/// An integer of at least `min`. Anything else gets the error `text`.
pub(crate) fn at_least(word: &[u8], min: i64, text: &'static str) -> Result<i64> {
    parse_integer(word).filter(|number| *number >= min).ok_or(Error::fixed(text))
}

/// A count, which may be 0.
pub(crate) fn positive(word: &[u8]) -> Result<u64> {
    Ok(at_least(word, 0, "ERR value is out of range, must be positive")? as u64)
}

/// The number of a database.
pub(crate) fn database(word: &[u8]) -> Result<u8> {
    let db = u8::try_from(integer_in(word, i32::MIN.into(), i32::MAX.into())?);
    db.ok().filter(|db| *db < DATABASES).ok_or(Error::fixed("ERR DB index is out of range"))
}

/// A number as C's `strtod` reads it. Infinities are allowed; NaN, overflow and underflow are not.
pub(crate) fn parse_float(word: &[u8]) -> Option<f64> {
    let text = str::from_utf8(word).ok()?;
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if let Some(hex) = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) {
        return parse_hex(hex).map(|number| if text.starts_with('-') { -number } else { number });
    }
    let number: f64 = text.parse().ok()?;
    let mut mantissa = unsigned.bytes().take_while(|byte| !matches!(byte, b'e' | b'E'));
    let is_lost =
        (number.is_infinite() || number == 0.0) && mantissa.any(|byte| matches!(byte, b'1'..=b'9'));
    (!number.is_nan() && !is_lost).then_some(number)
}

/// What follows `0x` in a hexadecimal float.
fn parse_hex(text: &str) -> Option<f64> {
    let (mantissa, exponent) = text.split_once(['p', 'P']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let mut digits = whole.chars().chain(fraction.chars()).peekable();
    digits.peek()?;
    let value = digits.try_fold(0.0, |sum, it| Some(sum * 16.0 + f64::from(it.to_digit(16)?)))?;
    let exponent = exponent.parse::<i32>().ok()?.saturating_sub(4 * fraction.len() as i32);
    let number = value * 2_f64.powi(exponent);
    (number.is_finite() && (number != 0.0 || value == 0.0)).then_some(number)
}

pub(crate) fn float(word: &[u8]) -> Result<f64> {
    parse_float(word).ok_or(Error::NOT_FLOAT)
}

/// The timeout of a blocking command, given in seconds, in milliseconds. 0 is forever.
pub(crate) fn timeout_seconds(word: &[u8]) -> Result<u64> {
    let seconds =
        parse_float(word).ok_or(Error::fixed("ERR timeout is not a float or out of range"))?;
    timeout((seconds * 1000.0).ceil() as i64)
}

/// The timeout of a blocking command, given in milliseconds. 0 is forever.
pub(crate) fn timeout_ms(word: &[u8]) -> Result<u64> {
    let text = "ERR timeout is not an integer or out of range";
    timeout(parse_integer(word).ok_or(Error::fixed(text))?)
}

fn timeout(ms: i64) -> Result<u64> {
    // Redis refuses a timeout that overflows when the time of day is added.
    if ms > i64::MAX - (1 << 41) {
        return Err(Error::fixed("ERR timeout is out of range"));
    }
    ms.try_into().map_err(|_| Error::fixed("ERR timeout is negative"))
}
