//! Geospatial commands. An index is a sorted set whose scores are geohashes, as in Redis.

mod grid;
mod positions;
mod search;

use crate::args::is;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::key_use::{Place, READS, REPLACES};
use crate::nested;
use crate::notify::Class;
use crate::reply::Reply;
use crate::spec::{Handler, Spec};
use grid::Point;
use positions::{coordinates, distance, parse_point, position, unit};
use search::{Form, destination, search};

const WRITE: &str = "write denyoom";

const fn row(name: &'static str, arity: i32, flags: &'static str, handler: Handler) -> Spec {
    Spec::new("geo", name, arity, flags, handler)
}

pub(crate) static COMMANDS: &[Spec] = &[
    row("geoadd", -5, WRITE, geoadd).doc(
        "3.2.0",
        "key [NX|XX] [CH] longitude latitude member [longitude latitude member ...]",
        "Adds members with their positions to a geospatial index.",
    ),
    row("geodist", -4, "readonly", geodist).doc(
        "3.2.0",
        "key member member [M|KM|FT|MI]",
        "Returns the distance between two members.",
    ),
    row("geohash", -2, "readonly", geohash).doc(
        "3.2.0",
        "key [member ...]",
        "Returns the positions of members as geohash strings.",
    ),
    row("geopos", -2, "readonly", geopos).doc(
        "3.2.0",
        "key [member ...]",
        "Returns the longitudes and latitudes of members.",
    ),
    row("geosearch", -7, "readonly", |it, words| search(it, words, Form::Search)).doc(
        "6.2.0",
        "key <FROMMEMBER member|FROMLONLAT longitude latitude> \
         <BYRADIUS radius unit|BYBOX width height unit> [ASC|DESC] [COUNT count [ANY]] \
         [WITHCOORD] [WITHDIST] [WITHHASH]",
        "Returns the members in a circle or a rectangle.",
    ),
    row("geosearchstore", -8, WRITE, |it, words| search(it, words, Form::SearchStore))
        .key_flags(REPLACES)
        .later_key_flags(READS)
        .keys_at(1, 2, 1)
        .also_reads()
        .doc(
            "6.2.0",
            "destination source <FROMMEMBER member|FROMLONLAT longitude latitude> \
             <BYRADIUS radius unit|BYBOX width height unit> [ASC|DESC] [COUNT count [ANY]] \
             [STOREDIST]",
            "Stores the members in a circle or a rectangle.",
        ),
    row("georadius", -6, WRITE, |it, words| {
        search(it, words, Form::AroundPoint { may_store: true })
    })
    .with(&[Fact::OptionalDestination])
    .key_flags(READS)
    .later_key_flags(REPLACES)
    .more_keys(&[(Place::After("STORE", 6), REPLACES), (Place::After("STOREDIST", 6), REPLACES)])
    .movable_keys(|words| [1].into_iter().chain(destination(words)).collect())
    .also_reads()
    .doc(
        "3.2.0",
        "key longitude latitude radius unit [WITHCOORD] [WITHDIST] [WITHHASH] \
             [COUNT count [ANY]] [ASC|DESC] [STORE key|STOREDIST key]",
        "Returns or stores the members around a position.",
    ),
    row("georadius_ro", -6, "readonly", |it, words| {
        search(it, words, Form::AroundPoint { may_store: false })
    })
    .doc(
        "3.2.10",
        "key longitude latitude radius unit [WITHCOORD] [WITHDIST] [WITHHASH] \
         [COUNT count [ANY]] [ASC|DESC]",
        "Returns the members around a position.",
    ),
    row("georadiusbymember", -5, WRITE, |it, words| {
        search(it, words, Form::AroundMember { may_store: true })
    })
    .with(&[Fact::OptionalDestination])
    .key_flags(READS)
    .later_key_flags(REPLACES)
    .more_keys(&[(Place::After("STORE", 5), REPLACES), (Place::After("STOREDIST", 5), REPLACES)])
    .movable_keys(|words| [1].into_iter().chain(destination(words)).collect())
    .also_reads()
    .doc(
        "3.2.0",
        "key member radius unit [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] \
             [ASC|DESC] [STORE key|STOREDIST key]",
        "Returns or stores the members around a member.",
    ),
    row("georadiusbymember_ro", -5, "readonly", |it, words| {
        search(it, words, Form::AroundMember { may_store: false })
    })
    .doc(
        "3.2.10",
        "key member radius unit [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] \
             [ASC|DESC]",
        "Returns the members around a member.",
    ),
];

fn geoadd(context: &mut Context, words: &[&[u8]]) -> Result {
    let is_option = |word: &&&[u8]| ["nx", "xx", "ch"].iter().any(|name| is(word, name));
    let (options, members) = words[2..].split_at(words[2..].iter().take_while(is_option).count());
    let has = |name| options.iter().any(|word| is(word, name));
    let (members @ [_, ..], []) = members.as_chunks() else { return Err(Error::SYNTAX) };
    if has("nx") && has("xx") {
        return Err(Error::SYNTAX);
    }
    let scores = members.iter().map(|[x, y, _]| Ok(parse_point(x, y)?.score().to_string()));
    let scores = scores.collect::<Result<Vec<_>>>()?;
    let mut add = [&[b"ZADD", words[1], b"CH"], options].concat();
    add.extend(scores.iter().zip(members).flat_map(|(score, it)| [score.as_bytes(), it[2]]));
    let before = positions::count(context, words[1])?;
    let changed = nested::call(context, &add)?;
    if changed != Reply::Integer(0) {
        if before == 0 {
            context.notify(Class::New, "new", words[1])?;
        }
        context.notify(Class::SortedSet, "zadd", words[1])?;
    }
    Ok(if has("ch") {
        changed
    } else {
        Reply::count(positions::count(context, words[1])? - before)
    })
}

fn geodist(context: &mut Context, words: &[&[u8]]) -> Result {
    let meters = match words[4..] {
        [] => 1.0,
        [name] => unit(name)?,
        _ => return Err(Error::SYNTAX),
    };
    let both = position(context, words[1], words[2])?.zip(position(context, words[1], words[3])?);
    Ok(both.map_or(Reply::Nil, |(a, b)| distance(a.distance(b) / meters)))
}

fn geohash(context: &mut Context, words: &[&[u8]]) -> Result {
    each(context, words, &|point| Reply::bulk_or_nil(point.map(Point::geohash)))
}

fn geopos(context: &mut Context, words: &[&[u8]]) -> Result {
    let resp3 = context.resp3;
    each(context, words, &|point| point.map_or(Reply::NilArray, |it| coordinates(it, resp3)))
}

/// Shows the position of each member that a command names.
fn each(context: &mut Context, words: &[&[u8]], show: &dyn Fn(Option<Point>) -> Reply) -> Result {
    positions::count(context, words[1])?;
    let shown = words[2..].iter().map(|member| position(context, words[1], member).map(show));
    shown.collect::<Result<_>>().map(Reply::Array)
}
