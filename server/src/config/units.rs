//! Durations and sizes in the cluster file: a plain number in the key's own unit, or a string with
//! a unit, such as `"0.3s"` or `"64 MiB"`.
//!
//! Most functions are for `#[serde(deserialize_with)]`, so the fields stay plain numbers.

use bytesize::ByteSize;
use serde::de::{self, Deserialize, Deserializer, Visitor};
use std::fmt;
use std::time::Duration;
use toml::Spanned;

/// Returns the bytes of a size such as `64 MiB`, in the file or on the command line.
pub(crate) fn parse_size(text: &str) -> Option<u64> {
    // A size that was copied from a page may have a no-break space.
    let spelled = text.to_lowercase().replace(char::is_whitespace, " ").replace("bytes", "b");
    spelled.parse::<ByteSize>().ok().map(|size| size.as_u64())
}

/// A duration in milliseconds, for a key that may be left out.
pub(super) fn millis<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    Ok(Option::<Millis>::deserialize(from)?.map(|millis| millis.0))
}

/// A duration in seconds.
pub(super) fn seconds<'de, D: Deserializer<'de>>(from: D) -> Result<u32, D::Error> {
    Unit::Seconds.read(from)
}

/// A size in MiB. One in another unit is rounded to the nearest MiB.
pub(super) fn mib<'de, D: Deserializer<'de>>(from: D) -> Result<u32, D::Error> {
    Unit::Mib.read(from)
}

/// Like [`mib`], for a key that may be left out.
pub(super) fn optional_mib<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    mib(from).map(Some)
}

/// A size in bytes, with its place in the file.
pub(super) fn bytes<'de, D: Deserializer<'de>>(from: D) -> Result<Spanned<usize>, D::Error> {
    let bytes = Spanned::<Bytes>::deserialize(from)?;
    Ok(Spanned::new(bytes.span(), bytes.get_ref().0 as usize))
}

/// Like [`bytes()`], for an optional key.
pub(super) fn optional_bytes<'de, D>(from: D) -> Result<Option<Spanned<u32>>, D::Error>
where
    D: Deserializer<'de>,
{
    let bytes = Spanned::<Bytes>::deserialize(from)?;
    Ok(Some(Spanned::new(bytes.span(), bytes.get_ref().0)))
}

/// Reads a size in bytes, for a key that may be left out.
pub(super) fn size<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    Unit::Bytes.read(from).map(Some)
}

struct Millis(u32);

impl<'de> Deserialize<'de> for Millis {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Unit::Millis.read(from).map(Millis)
    }
}

struct Bytes(u32);

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Unit::Bytes.read(from).map(Bytes)
    }
}

/// The unit of a plain number.
#[derive(Clone, Copy)]
enum Unit {
    Millis,
    Seconds,
    Bytes,
    Mib,
}

impl Unit {
    fn read<'de, D: Deserializer<'de>>(self, from: D) -> Result<u32, D::Error> {
        // Binary formats are not self-describing, and hold the plain number.
        if from.is_human_readable() { from.deserialize_any(self) } else { u32::deserialize(from) }
    }

    fn name(self) -> &'static str {
        match self {
            Unit::Millis => "milliseconds",
            Unit::Seconds => "seconds",
            Unit::Bytes => "bytes",
            Unit::Mib => "MiB",
        }
    }

    /// Describes the accepted forms, for error messages.
    fn forms(self) -> String {
        let with_unit = match self {
            Unit::Millis => r#"a duration in quotes, such as "300ms" or "1.5s""#,
            Unit::Seconds => r#"a duration in quotes, such as "30s" or "5min""#,
            Unit::Bytes | Unit::Mib => r#"a size in quotes, such as "16KiB", "64MiB" or "1GB""#,
        };
        format!("a whole number of {}, or {with_unit}", self.name())
    }

    fn refuse<E: de::Error>(self, value: impl fmt::Debug, why: &str) -> E {
        E::custom(format!("{value:?} {why}: write {}", self.forms()))
    }

    fn fit<E: de::Error>(self, count: u128, written: impl fmt::Debug) -> Result<u32, E> {
        u32::try_from(count).map_err(|_| {
            E::custom(format!(
                "{written:?} is too large: the maximum is {} {}",
                u32::MAX,
                self.name()
            ))
        })
    }

    fn duration<E: de::Error>(self, text: &str, unit: Duration) -> Result<u32, E> {
        // In lower case, since `5M` would be five months.
        let spelled = text.to_lowercase().replace("milliseconds", "ms");
        let Ok(time) = humantime::parse_duration(&spelled) else {
            return Err(self.refuse(text, "is not a duration"));
        };
        if !time.as_nanos().is_multiple_of(unit.as_nanos()) {
            return Err(self.refuse(text, &format!("has a fraction of {}", self.name())));
        }
        self.fit(time.as_nanos() / unit.as_nanos(), text)
    }

    fn size<E: de::Error>(self, text: &str, unit: u128) -> Result<u32, E> {
        match parse_size(text) {
            Some(bytes) => self.fit((u128::from(bytes) + unit / 2) / unit, text),
            None => Err(self.refuse(text, "is not a size")),
        }
    }
}

impl Visitor<'_> for Unit {
    type Value = u32;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.forms())
    }

    fn visit_u64<E: de::Error>(self, count: u64) -> Result<u32, E> {
        self.fit(count.into(), count)
    }

    fn visit_i64<E: de::Error>(self, count: i64) -> Result<u32, E> {
        self.visit_u64(u64::try_from(count).map_err(|_| self.refuse(count, "is negative"))?)
    }

    fn visit_f64<E: de::Error>(self, count: f64) -> Result<u32, E> {
        // Whoever writes `1.0` may well mean another unit than the key's.
        Err(self.refuse(count, "has a decimal point and no unit"))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<u32, E> {
        let text = text.trim();
        if let Ok(count) = text.parse() {
            return self.visit_u64(count);
        }
        match self {
            Unit::Millis => self.duration(text, Duration::from_millis(1)),
            Unit::Seconds => self.duration(text, Duration::from_secs(1)),
            Unit::Bytes => self.size(text, 1),
            Unit::Mib => self.size(text, 1 << 20),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(unit: Unit, value: &str) -> Result<u32, String> {
        let value = toml::de::ValueDeserializer::parse(value).unwrap();
        unit.read(value).map_err(|error| error.message().to_string())
    }

    #[test]
    fn every_spelling_is_the_plain_number() {
        for (unit, value, number) in [
            (Unit::Millis, "300", 300),
            (Unit::Millis, "'300'", 300),
            (Unit::Millis, "'300 ms'", 300),
            (Unit::Millis, "' 300MS '", 300),
            (Unit::Millis, "'300 milliseconds'", 300),
            (Unit::Millis, "'0.3s'", 300),
            (Unit::Millis, "'1s 500ms'", 1500),
            (Unit::Seconds, "'1.5min'", 90),
            (Unit::Seconds, "'5M'", 300),
            (Unit::Seconds, "'2000ms'", 2),
            (Unit::Bytes, "'64MB'", 64_000_000),
            (Unit::Bytes, "'64 MiB'", 64 << 20),
            (Unit::Bytes, "'64\u{a0}MiB'", 64 << 20),
            (Unit::Bytes, "'64Mi'", 64 << 20),
            (Unit::Bytes, "'1.5kib'", 1536),
            (Unit::Bytes, "'1400 bytes'", 1400),
            (Unit::Mib, "'64'", 64),
            (Unit::Mib, "'8GiB'", 8192),
            (Unit::Mib, "'1GB'", 954),
        ] {
            assert_eq!(read(unit, value), Ok(number), "{value}");
        }
    }

    #[test]
    fn what_is_refused_is_told_what_to_write() {
        for (unit, value, why) in [
            (Unit::Millis, "0.4", "no unit: write a whole number of milliseconds"),
            (Unit::Millis, "-1", "is negative"),
            (Unit::Millis, "'0,4s'", "is not a duration"),
            (Unit::Millis, "'64MB'", "is not a duration"),
            (Unit::Millis, "''", "is not a duration"),
            (Unit::Millis, "true", "expected a whole number of milliseconds"),
            (Unit::Millis, "'60 days'", "the maximum is 4294967295 milliseconds"),
            (Unit::Seconds, "'1500ms'", "has a fraction of seconds"),
            (Unit::Bytes, "'3s'", "is not a size: write a whole number of bytes"),
            (Unit::Bytes, "'4GiB'", "is too large"),
        ] {
            let said = read(unit, value).unwrap_err();
            assert!(said.contains(why), "{value}: {said}");
        }
    }
}
