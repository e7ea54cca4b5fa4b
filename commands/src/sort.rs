//! `SORT` and `SORT_RO`.

use crate::args::{integer, is, parse_float};
use crate::context::{Context, Writer};
use crate::dictionary::Dictionary;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::key_use::{Place, READS, REPLACES};
use crate::layout::Kind;
use crate::limits::KEY_BYTES;
use crate::nested;
use crate::notify::Class;
use crate::reply::Reply;
use crate::rows::Bytes;
use crate::spec::Spec;

const DIFFERS: &str = "ALPHA compares bytes, whatever the locale. The keys of BY and GET must be \
    in the chain of the sorted key.";

/// A set with up to so many members is sorted even if no order is asked for.
const SMALL_SET: u64 = 128;

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new("generic", "sort", -2, "write denyoom", |it, words| sort(it, words, true))
        .with(&[Fact::FindsKeys, Fact::OptionalDestination])
        .key_flags(READS)
        .later_key_flags(REPLACES)
        .more_keys(&[(Place::Unknown, READS), (Place::Unknown, REPLACES)])
        .movable_keys(|words| [1].into_iter().chain(destination(words)).collect())
        .also_reads()
        .differing(DIFFERS)
        .doc(
            "1.0.0",
            "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC|DESC] [ALPHA] \
             [STORE destination]",
            "Sorts the elements of a list, a set or a sorted set, and returns or stores them.",
        ),
    Spec::new("generic", "sort_ro", -2, "readonly", |it, words| sort(it, words, false))
        .with(&[Fact::FindsKeys])
        .more_keys(&[(Place::Unknown, READS)])
        .movable_keys(|_| vec![1])
        .differing(DIFFERS)
        .doc(
            "7.0.0",
            "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC|DESC] [ALPHA]",
            "Returns the elements of a list, a set or a sorted set in sorted order.",
        ),
];

/// Finds the place of the key after the last `STORE`.
fn destination(words: &[&[u8]]) -> Option<usize> {
    Options::parse(words, true).ok()?.destination
}

#[derive(Default)]
struct Options<'a> {
    by: Option<&'a [u8]>,
    /// Set by a `BY` without an asterisk.
    keeps_order: bool,
    gets: Vec<&'a [u8]>,
    offset: usize,
    count: Option<usize>,
    is_descending: bool,
    is_alphabetic: bool,
    destination: Option<usize>,
}

impl<'a> Options<'a> {
    fn parse(words: &[&'a [u8]], may_store: bool) -> Result<Self> {
        let (mut options, mut rest) = (Options::default(), &words[2..]);
        while let [word, after @ ..] = rest {
            rest = after;
            match (&word.to_ascii_lowercase()[..], after) {
                (b"asc" | b"desc", _) => options.is_descending = is(word, "desc"),
                (b"alpha", _) => options.is_alphabetic = true,
                (b"limit", [offset, count, after @ ..]) => {
                    options.offset = integer(offset)?.try_into().unwrap_or(0);
                    (options.count, rest) = (integer(count)?.try_into().ok(), after);
                }
                (b"store", [_, after @ ..]) if may_store => {
                    (options.destination, rest) = (Some(words.len() - after.len() - 1), after);
                }
                (b"by", [pattern, after @ ..]) => {
                    options.keeps_order |= !pattern.contains(&b'*');
                    (options.by, rest) = (Some(*pattern), after);
                }
                (b"get", [pattern, after @ ..]) => {
                    options.gets.push(pattern);
                    rest = after;
                }
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(options)
    }
}

fn sort(context: &mut Context, words: &[&[u8]], may_store: bool) -> Result {
    let mut options = Options::parse(words, may_store)?;
    let elements = ordered(context, words[1], &mut options)?;
    if options.gets.is_empty() {
        options.gets.push(b"#");
    }
    let mut values = Vec::new();
    for element in &elements {
        context.hold(options.gets.len() * size_of::<Reply>())?;
        for pattern in &options.gets {
            values.push(look_up(context, pattern, element)?);
        }
    }
    let Some(at) = options.destination else {
        return Ok(Reply::Array(values.into_iter().map(Reply::bulk_or_nil).collect()));
    };
    let mut push = vec![b"RPUSH", words[at]];
    push.extend(values.iter().map(|value| value.as_deref().unwrap_or_default()));
    context.hold(push.iter().map(|word| word.len()).sum())?;
    nested::store(context, &push, Class::List, "sortstore")?;
    Ok(Reply::count(values.len()))
}

/// Returns the elements within `LIMIT`, in their final order.
fn ordered(context: &mut Context, key: &[u8], options: &mut Options) -> Result<Vec<Bytes>> {
    let elements = match context.find(key)?.map(|value| value.kind) {
        None => Vec::new(),
        Some(Kind::List) if options.keeps_order => return slice(context, b"LRANGE", key, options),
        Some(Kind::SortedSet) if options.keeps_order => {
            return slice(context, b"ZRANGE", key, options);
        }
        Some(Kind::List) => nested::strings(context, &[b"LRANGE", key, b"0", b"-1"])?,
        Some(Kind::SortedSet) => nested::strings(context, &[b"ZRANGE", key, b"0", b"-1"])?,
        Some(Kind::Set) => {
            if options.keeps_order {
                let set = Dictionary::open(context, key, Kind::Set)?.ok_or(Error::CORRUPT)?;
                if set.len() > SMALL_SET && options.destination.is_none() && !context.in_script {
                    return set.names(context, options.offset, options.count.unwrap_or(usize::MAX));
                }
                // A set has no order to keep. Redis stores this one, and gives it to scripts.
                (options.keeps_order, options.is_alphabetic, options.by) = (false, true, None);
            }
            nested::strings(context, &[b"SMEMBERS", key])?
        }
        Some(_) => return Err(Error::WRONG_TYPE),
    };
    context.spend(elements.len() * 4)?;
    let mut weighted = Vec::new();
    for element in elements {
        let weight = look_up(context, options.by.unwrap_or(b"#"), &element)?;
        weighted.push(match options.is_alphabetic {
            true => (0.0, weight, element),
            false => (weight.as_deref().map_or(Ok(0.0), number)?, Some(element.clone()), element),
        });
    }
    weighted.sort_by(|a, b| {
        let order = a.0.total_cmp(&b.0).then_with(|| a.1.cmp(&b.1));
        if options.is_descending { order.reverse() } else { order }
    });
    if matches!(context.writer, Writer::Import(_))
        && options.is_alphabetic
        && weighted.windows(2).any(|pair| pair[0].1 == pair[1].1 && pair[0].2 != pair[1].2)
    {
        return Err(Error::fixed("ERR the source's order of equal ALPHA weights is unknown"));
    }
    let kept = weighted.into_iter().skip(options.offset).take(options.count.unwrap_or(usize::MAX));
    Ok(kept.map(|(.., element)| element).collect())
}

/// Reads only the elements within `LIMIT`, through a command that takes a range of indexes.
fn slice(context: &mut Context, range: &[u8], key: &[u8], options: &Options) -> Result<Vec<Bytes>> {
    let Some(more) = options.count.unwrap_or(usize::MAX).checked_sub(1) else { return Ok(vec![]) };
    let [first, last] = [options.offset, options.offset.saturating_add(more)]
        .map(|index| (index as u64).min(1 << 62) as i64);
    let indexes = if options.is_descending { [-1 - last, -1 - first] } else { [first, last] };
    let [start, stop] = indexes.map(|index| index.to_string());
    let mut elements = nested::strings(context, &[range, key, start.as_bytes(), stop.as_bytes()])?;
    if options.is_descending {
        elements.reverse();
    }
    Ok(elements)
}

/// Reads a weight as Redis does, for which it ends at a zero byte and may be empty.
fn number(weight: &[u8]) -> Result<f64> {
    let number = match weight.split(|byte| *byte == 0).next().unwrap_or_default() {
        [] => Some(0.0),
        text => parse_float(text.trim_ascii_start()).filter(|number| !number.is_subnormal()),
    };
    // The sum turns -0 into 0.
    let number = number.map(|number| number + 0.0);
    number.ok_or(Error::fixed("ERR One or more scores can't be converted into double"))
}

/// Reads what a pattern such as `user:*` or `user:*->name` names for an element.
fn look_up(context: &mut Context, pattern: &[u8], element: &Bytes) -> Result<Option<Bytes>> {
    context.spend(1 + pattern.len() / 512)?;
    if pattern == b"#" {
        return Ok(Some(element.clone()));
    }
    let Some(star) = memchr::memchr(b'*', pattern) else { return Ok(None) };
    let rest = &pattern[star + 1..];
    let arrow = memchr::memmem::find(rest, b"->").filter(|at| at + 2 < rest.len());
    let key = [&pattern[..star], element, &rest[..arrow.unwrap_or(rest.len())]].concat();
    if key.len() > KEY_BYTES {
        return context.spend(key.len() / 512).map(|()| None);
    }
    if !context.may_access(&key) {
        return Err(Error::fixed("NOPERM No permissions to access a key"));
    }
    if context.header.home.is_some_and(|(placement, chain)| placement.place(&key) != chain) {
        return Err(Error::fixed(
            "CROSSSLOT a key of BY or GET is in another chain: give the pattern the hash tag of \
             the sorted key",
        ));
    }
    match (context.find(&key)?.map(|value| value.kind), arrow) {
        (Some(Kind::String), None) => context.string(&key),
        (Some(Kind::Hash), Some(at)) => {
            Ok(nested::bytes(nested::call(context, &[b"HGET", &key, &rest[at + 2..]])?).ok())
        }
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use crate::limits::KEY_BYTES;
    use crate::testing::Store;

    #[test]
    fn a_limit_without_sorting_selects_what_it_does_with_sorting() {
        let mut store = Store::newest();
        store.check(&[("RPUSH l 1 2 3", "3"), ("ZADD z 1 1 2 2 3 3", "3")]);
        let numbers = [-1, 0, 1, 2, 3, 4, i64::MAX];
        for start in ["l", "l DESC", "z", "z DESC"] {
            for (offset, count) in numbers.iter().flat_map(|it| numbers.map(|count| (it, count))) {
                let line = format!("SORT {start} LIMIT {offset} {count}");
                assert_eq!(store.run(&format!("{line} BY nosort")), store.run(&line), "{line}");
            }
        }
    }

    #[test]
    fn the_pages_of_an_unsorted_set_have_each_member_once() {
        for level in crate::Level::all() {
            let mut store = Store::at(level);
            store.fill("SADD s", 0..600, |n| format!("m{n}"));
            store.upgrade();
            store.run("SADD s more");
            let pages = [0, 250, 500].map(|at| store.run(&format!("SORT s BY x LIMIT {at} 250")));
            assert_eq!(pages.concat().replace("][", ", "), store.run("SMEMBERS s"));
            store.check(&[
                ("SORT s BY x LIMIT 9223372036854775807 1", "[]"),
                ("SORT s BY x LIMIT 1 2 STORE l", "2"),
                ("LRANGE l 0 -1", r#"["m1", "m10"]"#),
            ]);
        }
    }

    #[test]
    fn a_pattern_finds_nothing_where_the_name_is_too_long_for_a_key() {
        let mut store = Store::newest();
        store.run(&format!("RPUSH l {}", "x".repeat(KEY_BYTES)));
        store.check(&[("SORT l BY w* GET h*->f", "[nil]")]);
    }
}
