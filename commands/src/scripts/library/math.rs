//! `math.random`, with the generator of POSIX's `lrand48`. After `math.randomseed` it gives the
//! numbers that Redis gives.

use crate::scripts::native::{Call, Fail, Library, Outcome};

pub fn open(math: &Library) -> mlua::Result<()> {
    math.add("random", random)?;
    math.add("randomseed", |call| {
        call.state.random.set(u64::from(call.int(1)? as u32) << 16 | 0x330e);
        Ok(())
    })
}

fn random(call: &Call) -> Outcome<f64> {
    let state = call.state.random.get().wrapping_mul(0x5_deec_e66d).wrapping_add(11) % (1 << 48);
    call.state.random.set(state);
    let fraction = f64::from((state >> 17) as i32 % i32::MAX) / f64::from(i32::MAX);
    let (least, most) = match call.args.len() {
        0 => return Ok(fraction),
        1 => (1, call.int(1)?),
        2 => (call.int(1)?, call.int(2)?),
        _ => return Err(Fail::message("wrong number of arguments")),
    };
    if least > most {
        return Err(Fail::argument(call.args.len(), "interval is empty"));
    }
    Ok((fraction * (most - least + 1) as f64).floor() + least as f64)
}
