//! The arithmetic of `INCRBYFLOAT` and `HINCRBYFLOAT`.
//!
//! Redis computes with C's `long double`, which has a 64-bit mantissa on x86-64, and prints 17
//! decimal places. That is why 0.1 + 0.2 gives 0.3 there. This module gives the same digits on
//! every platform.

use num_bigint::{BigInt, BigUint, Sign};

const MANTISSA_BITS: u64 = 64;

/// Finite numbers are below this power of two.
const MAX_EXPONENT: i64 = 16_384;

/// A number below this power of two would be read as 0.
const MIN_EXPONENT: i64 = -16_446;

/// The longest text of a number.
pub(crate) const LONGEST: usize = 5 * 1024 - 1;

const PLACES: usize = 17;

/// A number with the precision of an x87 `long double`.
#[derive(Clone, Debug)]
pub(crate) enum Extended {
    /// A mantissa and a power of two.
    Finite(BigInt, i64),
    Infinite,
}

impl Extended {
    pub fn is_finite(&self) -> bool {
        matches!(self, Extended::Finite(..))
    }

    /// The work of parsing or adding this number, for `Context::spend`.
    pub fn work(&self) -> usize {
        match self {
            Extended::Finite(_, exponent) => 10 + exponent.unsigned_abs() as usize,
            Extended::Infinite => 0,
        }
    }
}

/// A number as C's `strtold` reads it. Infinities are allowed; NaN, overflow and underflow are not.
pub(crate) fn parse(word: &[u8]) -> Option<Extended> {
    let text = str::from_utf8(word).ok().filter(|text| text.len() <= LONGEST)?.to_ascii_lowercase();
    let sign = if text.starts_with('-') { Sign::Minus } else { Sign::Plus };
    let text = text.strip_prefix(['+', '-']).unwrap_or(&text);
    if matches!(text, "inf" | "infinity") {
        return Some(Extended::Infinite);
    }
    let (text, radix, marker) = text.strip_prefix("0x").map_or((text, 10, 'e'), |it| (it, 16, 'p'));
    let (mantissa, exponent) = text.split_once(marker).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = whole.chars().chain(fraction.chars()).map(|it| Some(it.to_digit(radix)? as u8));
    let digits = digits.collect::<Option<Vec<_>>>().filter(|digits| !digits.is_empty())?;
    let number = BigUint::from_radix_be(&digits, radix)?;
    let (exponent, places) = (i64::from(exponent.parse::<i32>().ok()?), fraction.len() as i64);
    if number == BigUint::ZERO {
        return Some(Extended::Finite(BigInt::ZERO, 0));
    }
    let (number, exponent) = if radix == 16 {
        (number, exponent - 4 * places)
    } else {
        scale(number, exponent - places)?
    };
    let (number, exponent) = round(number, exponent);
    let is_in_range =
        (MIN_EXPONENT + 1..=MAX_EXPONENT).contains(&(exponent + number.bits() as i64));
    is_in_range.then(|| Extended::Finite(BigInt::from_biguint(sign, number), exponent))
}

/// `number` times a power of ten, as a mantissa and a power of two that round to the same.
fn scale(number: BigUint, power: i64) -> Option<(BigUint, i64)> {
    let fives = u32::try_from(power.abs()).ok().filter(|power| *power <= 2 * LONGEST as u32)?;
    let fives = BigUint::from(5_u8).pow(fives);
    if power >= 0 {
        return Some((number * fives, power));
    }
    let shift = (fives.bits() + MANTISSA_BITS + 2).saturating_sub(number.bits());
    let shifted = number << shift;
    let quotient = &shifted / &fives;
    // The last bit records that there was a remainder, so that a near tie is not taken for one.
    let is_inexact = &quotient * fives != shifted;
    Some(((quotient << 1_u8) + u8::from(is_inexact), power - shift as i64 - 1))
}

fn round(number: BigUint, exponent: i64) -> (BigUint, i64) {
    let excess = number.bits().saturating_sub(MANTISSA_BITS);
    (shift_rounding(number, excess), exponent + excess as i64)
}

/// Divides by a power of two. A tie goes to the even number.
fn shift_rounding(number: BigUint, bits: u64) -> BigUint {
    let Some(half) = bits.checked_sub(1) else { return number };
    let is_up = number.bit(half) && (number.bit(bits) || number.trailing_zeros() < Some(half));
    (number >> bits) + u8::from(is_up)
}

/// The sum as Redis prints it, or `None` if it is not finite.
pub(crate) fn add(one: &Extended, other: &Extended) -> Option<String> {
    let (Extended::Finite(a, a_exponent), Extended::Finite(b, b_exponent)) = (one, other) else {
        return None;
    };
    let exponent = *a_exponent.min(b_exponent);
    let (sign, sum) =
        ((a << (a_exponent - exponent)) + (b << (b_exponent - exponent))).into_parts();
    let (sum, exponent) = round(sum, exponent);
    if exponent + sum.bits() as i64 > MAX_EXPONENT {
        return None;
    }
    let scaled = (sum * 10_u64.pow(PLACES as u32)) << exponent.max(0);
    let scaled = shift_rounding(scaled, exponent.min(0).unsigned_abs());
    let minus = if sign == Sign::Minus && scaled != BigUint::ZERO { "-" } else { "" };
    let digits = format!("{scaled:0width$}", width = PLACES + 1);
    let (whole, fraction) = digits.split_at(digits.len() - PLACES);
    let fraction = fraction.trim_end_matches('0');
    Some(format!("{minus}{whole}{}{fraction}", if fraction.is_empty() { "" } else { "." }))
}
