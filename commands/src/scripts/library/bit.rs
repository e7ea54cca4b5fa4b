//! `bit`: the operations of LuaBitOp on 32-bit integers.

use crate::scripts::native::{Call, Library, Outcome};
use mlua::Value;

pub fn open(bit: &Library) -> mlua::Result<()> {
    type Unary = fn(i32) -> i32;
    let unary: [(_, Unary); 3] =
        [("tobit", |bits| bits), ("bnot", |bits| !bits), ("bswap", i32::swap_bytes)];
    for (name, operation) in unary {
        bit.add(name, move |call| Ok(operation(bits(call, 1)?)))?;
    }
    type Binary = fn(i32, i32) -> i32;
    let folds: [(_, Binary); 3] =
        [("band", |a, b| a & b), ("bor", |a, b| a | b), ("bxor", |a, b| a ^ b)];
    for (name, operation) in folds {
        bit.add(name, move |call| {
            let mut rest = (2..=call.args.len()).rev();
            rest.try_fold(bits(call, 1)?, |all, place| Ok(operation(all, bits(call, place)?)))
        })?;
    }
    let shifts: [(_, Binary); 5] = [
        ("lshift", |bits, by| bits << by),
        ("rshift", |bits, by| (bits as u32 >> by) as i32),
        ("arshift", |bits, by| bits >> by),
        ("rol", |bits, by| bits.rotate_left(by as u32)),
        ("ror", |bits, by| bits.rotate_right(by as u32)),
    ];
    for (name, operation) in shifts {
        bit.add(name, move |call| Ok(operation(bits(call, 1)?, bits(call, 2)? & 31)))?;
    }
    bit.add("tohex", to_hex)
}

/// The low 32 bits of an argument, rounded to the nearest integer. Adding 2^52 + 2^51 moves them
/// to the end of the mantissa.
fn bits(call: &Call, place: usize) -> Outcome<i32> {
    Ok((call.number(place)? + (3_u64 << 51) as f64).to_bits() as i32)
}

/// A negative number of digits asks for capitals.
fn to_hex(call: &Call) -> Outcome<Value> {
    let value = bits(call, 1)?;
    let digits = if call.args.len() < 2 { 8 } else { bits(call, 2)? };
    let text = if digits < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    call.text(&text[8 - digits.unsigned_abs().min(8) as usize..])
}
