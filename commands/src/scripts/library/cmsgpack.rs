//! `cmsgpack`: MessagePack with the conversions and messages of lua-cmsgpack 0.4.0, which knows
//! neither binary nor extension types.

use crate::scripts::native::{
    Call, Fail, Library, MAX_NESTING, MAX_VALUES, Outcome, VALUE, truncate,
};
use mlua::{MultiValue, Table, Value};

/// A table that lies deeper is packed as nil, which also ends cycles.
const PACKED_NESTING: usize = 16;

const NIL: u8 = 0xc0;

pub fn open(cmsgpack: &Library) -> mlua::Result<()> {
    cmsgpack.add("pack", pack)?;
    cmsgpack.add("unpack", |call| unpack(call, &call.bytes(1)?, 0, 0))?;
    cmsgpack.add("unpack_one", |call| {
        let offset = call.int_or(2, 0)?;
        unpack(call, &call.bytes(1)?, 1, offset)
    })?;
    cmsgpack.add("unpack_limit", |call| {
        let (limit, offset) = (call.int(2)?, call.int_or(3, 0)?);
        unpack(call, &call.bytes(1)?, limit, offset)
    })?;
    cmsgpack.table.raw_set("_NAME", "cmsgpack")?;
    cmsgpack.table.raw_set("_VERSION", "lua-cmsgpack 0.4.0")
}

fn pack(call: &Call) -> Outcome<Value> {
    if call.args.is_empty() {
        return Err(Fail::argument(0, "MessagePack pack needs input."));
    }
    let mut packer = Packer { call, out: Vec::new() };
    call.args.iter().try_for_each(|value| packer.value(value, 0))?;
    call.text(packer.out)
}

struct Packer<'a> {
    call: &'a Call<'a>,
    out: Vec<u8>,
}

impl Packer<'_> {
    /// A tag, and the last `width` bytes of a number in big-endian order.
    fn put(&mut self, tag: u8, number: u64, width: usize) -> Outcome<()> {
        self.out.push(tag);
        self.call.append(&mut self.out, &number.to_be_bytes()[8 - width..])
    }

    fn value(&mut self, value: &Value, depth: usize) -> Outcome<()> {
        self.call.spend(VALUE)?;
        match value {
            Value::Boolean(truth) => self.put(0xc2 + u8::from(*truth), 0, 0),
            Value::Integer(integer) => self.integer(*integer),
            Value::Number(number) if truncate(*number) as f64 == *number => {
                self.integer(truncate(*number))
            }
            Value::Number(number) if f64::from(*number as f32) == *number => {
                self.put(0xca, (*number as f32).to_bits().into(), 4)
            }
            Value::Number(number) => self.put(0xcb, number.to_bits(), 8),
            Value::String(text) => {
                let text = text.as_bytes();
                match text.len() as u64 {
                    length @ ..32 => self.put(0xa0 + length as u8, 0, 0),
                    length @ ..0x100 => self.put(0xd9, length, 1),
                    length @ ..0x1_0000 => self.put(0xda, length, 2),
                    length => self.put(0xdb, length, 4),
                }?;
                self.call.append(&mut self.out, &text)
            }
            Value::Table(table) if depth < PACKED_NESTING => self.table(table, depth + 1),
            _ => self.put(NIL, 0, 0),
        }
    }

    fn integer(&mut self, integer: i64) -> Outcome<()> {
        let (tag, width) = match integer {
            -32..0x80 => (integer as u8, 0),
            0x80..0x100 => (0xcc, 1),
            0x100..0x1_0000 => (0xcd, 2),
            0x1_0000..0x1_0000_0000 => (0xce, 4),
            0x1_0000_0000.. => (0xcf, 8),
            -0x80..-32 => (0xd0, 1),
            -0x8000..-0x80 => (0xd1, 2),
            -0x8000_0000..-0x8000 => (0xd2, 4),
            _ => (0xd3, 8),
        };
        self.put(tag, integer as u64, width)
    }

    /// A table is an array if its keys are exactly 1 to n.
    fn table(&mut self, table: &Table, depth: usize) -> Outcome<()> {
        let (mut count, mut greatest) = (0, 0);
        self.call.each(table, |key, _| {
            count += 1;
            greatest = greatest.max(key.as_u64().filter(|key| *key > 0).unwrap_or(u64::MAX));
            Ok(())
        })?;
        let is_array = greatest == count;
        let (short, long) = if is_array { (0x90, 0xdc) } else { (0x80, 0xde) };
        match count {
            ..16 => self.put(short + count as u8, 0, 0),
            16..0x1_0000 => self.put(long, count, 2),
            _ => self.put(long + 1, count, 4),
        }?;
        if is_array {
            return (1..=count).try_for_each(|place| self.value(&table.raw_get(place)?, depth));
        }
        self.call.check_order(table)?;
        self.call.each(table, |key, value| {
            self.value(&key, depth)?;
            self.value(&value, depth)
        })
    }
}

/// With neither a limit nor an offset, returns all values. Otherwise the offset of what is left
/// comes first, or -1 if nothing is.
fn unpack(call: &Call, bytes: &[u8], limit: i64, offset: i64) -> Outcome<MultiValue> {
    let length = bytes.len();
    if limit < 0 || offset < 0 {
        let text =
            format!("Invalid request to unpack with offset of {offset} and limit of {length}.");
        return Err(Fail::message(text));
    }
    let rest = bytes.get(offset as usize..).ok_or_else(|| {
        Fail::message(format!("Start offset {offset} greater than input length {length}."))
    })?;
    let takes_all = limit == 0 && offset == 0;
    let (mut unpacker, mut values) = (Unpacker { call, rest }, MultiValue::new());
    while !unpacker.rest.is_empty() && (takes_all || values.len() < limit as usize) {
        if values.len() + 8 > MAX_VALUES {
            let advice = "use unpack_one or unpack_limit instead.";
            let text = format!("stack overflow (too many return values at once; {advice})");
            return Err(Fail::message(text));
        }
        values.push_back(unpacker.value(0)?);
    }
    if !takes_all {
        let left = unpacker.rest.len();
        values.push_front(Value::Integer(if left == 0 { -1 } else { (length - left) as i64 }));
    }
    Ok(values)
}

struct Unpacker<'a> {
    call: &'a Call<'a>,
    rest: &'a [u8],
}

impl<'a> Unpacker<'a> {
    fn take(&mut self, length: u64) -> Outcome<&'a [u8]> {
        let taken = self.rest.split_off(..length as usize);
        taken.ok_or_else(|| Fail::message("Missing bytes in input."))
    }

    fn unsigned(&mut self, width: u64) -> Outcome<u64> {
        Ok(self.take(width)?.iter().fold(0, |all, byte| all << 8 | u64::from(*byte)))
    }

    fn value(&mut self, depth: usize) -> Outcome<Value> {
        self.call.spend(2 * VALUE)?;
        let tag = self.take(1)?[0];
        let (count, is_map) = match tag {
            0x80..=0x9f => (u64::from(tag & 15), tag < 0x90),
            0xdc..=0xdf => (self.unsigned(2 << (tag & 1))?, tag >= 0xde),
            _ => return self.scalar(tag),
        };
        if depth == MAX_NESTING {
            return Err(Fail::message("Too many nested data structures in input."));
        }
        let table = self.call.new_table()?;
        for place in 1..=count {
            if !is_map {
                table.raw_seti(place as usize, self.value(depth + 1)?)?;
                continue;
            }
            if let Some(name) = self.short_name()? {
                table.raw_set(name, self.value(depth + 1)?)?;
                continue;
            }
            let key = self.value(depth + 1)?;
            let value = self.value(depth + 1)?;
            match key {
                Value::Nil => return Err(Fail::Value(self.call.text("table index is nil")?)),
                Value::Number(number) if number.is_nan() => {
                    return Err(Fail::Value(self.call.text("table index is NaN")?));
                }
                _ => table.raw_set(key, value)?,
            }
        }
        Ok(Value::Table(table))
    }

    /// Takes a short string in UTF-8 if one is next. As a key, that needs no handle.
    fn short_name(&mut self) -> Outcome<Option<&'a str>> {
        let [tag @ 0xa0..=0xbf, rest @ ..] = self.rest else { return Ok(None) };
        let Some(Ok(name)) = rest.get(..usize::from(tag & 31)).map(str::from_utf8) else {
            return Ok(None);
        };
        self.call.spend(2 * VALUE)?;
        self.call.spend_bytes(name.len())?;
        self.rest = &rest[name.len()..];
        Ok(Some(name))
    }

    fn scalar(&mut self, tag: u8) -> Outcome<Value> {
        Ok(match tag {
            ..0x80 | 0xe0.. => Value::Integer((tag as i8).into()),
            NIL => Value::Nil,
            0xc2 | 0xc3 => Value::Boolean(tag == 0xc3),
            0xca => Value::Number(f32::from_bits(self.unsigned(4)? as u32).into()),
            0xcb => Value::Number(f64::from_bits(self.unsigned(8)?)),
            0xcc..=0xcf => Value::Integer(self.unsigned(1 << (tag - 0xcc))? as i64),
            0xd0..=0xd3 => {
                let width = 1 << (tag - 0xd0);
                let unused = 64 - 8 * width;
                Value::Integer((self.unsigned(width)? << unused) as i64 >> unused)
            }
            0xa0..=0xbf => self.call.text(self.take(u64::from(tag & 31))?)?,
            0xd9..=0xdb => {
                let length = self.unsigned(1 << (tag - 0xd9))?;
                self.call.text(self.take(length)?)?
            }
            _ => return Err(Fail::message("Bad data format in input.")),
        })
    }
}
