//! `GEOSEARCH`, and the commands that search with another syntax.

use super::grid::{Point, Shape};
use super::positions::{self, coordinates, distance, parse_point, position, unit};
use crate::args::{integer, is, parse_float, shown};
use crate::context::{Context, Writer};
use crate::error::{Error, Result};
use crate::nested;
use crate::notify::Class;
use crate::reply::{Reply, format_double};
use crate::rows::Bytes;

/// The syntax of a search.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Form {
    AroundPoint { may_store: bool },
    AroundMember { may_store: bool },
    Search,
    SearchStore,
}

/// Finds the place of the key after the last `STORE` or `STOREDIST` of a `GEORADIUS`.
pub(super) fn destination(words: &[&[u8]]) -> Option<usize> {
    let (mut places, mut found) = (5..words.len(), None);
    while places.any(|at| is(words[at], "store") || is(words[at], "storedist")) {
        found = places.next().or(found);
    }
    found
}

#[derive(Default)]
struct Query<'a> {
    key: &'a [u8],
    exists: bool,
    /// It stays unknown if it is a member of a key that does not exist.
    center: Option<Point>,
    is_from_member: Option<bool>,
    shape: Option<Shape>,
    /// The meters in the unit of distances.
    unit: f64,
    is_descending: Option<bool>,
    count: Option<usize>,
    takes_any: bool,
    with_distance: bool,
    with_hash: bool,
    with_coordinates: bool,
    destination: Option<&'a [u8]>,
    stores_distance: bool,
}

struct Found {
    member: Bytes,
    score: f64,
    distance: f64,
}

pub(super) fn search(context: &mut Context, words: &[&[u8]], form: Form) -> Result {
    let query = Query::parse(context, words, form)?;
    let found = query.run(context)?;
    let Some(destination) = query.destination else {
        return Ok(Reply::Array(
            found.into_iter().map(|it| query.show(it, context.resp3)).collect(),
        ));
    };
    let score =
        |it: &Found| if query.stores_distance { it.distance / query.unit } else { it.score };
    let scores: Vec<_> = found.iter().map(score).map(format_double).collect();
    let mut add = vec![b"ZADD", destination];
    add.extend(scores.iter().zip(&found).flat_map(|(score, it)| [score.as_bytes(), &it.member]));
    let event = if form == Form::SearchStore { "geosearchstore" } else { "georadiusstore" };
    nested::store(context, &add, Class::SortedSet, event)?;
    Ok(Reply::count(found.len()))
}

impl<'a> Query<'a> {
    fn parse(context: &mut Context, words: &[&'a [u8]], form: Form) -> Result<Self> {
        let key = words[if form == Form::SearchStore { 2 } else { 1 }];
        let mut query =
            Query { key, exists: positions::count(context, key)? > 0, ..Self::default() };
        let mut at = match form {
            Form::AroundPoint { .. } => {
                query.center = Some(parse_point(words[2], words[3])?);
                query.set_circle(words[4], words[5]).map(|()| 6)?
            }
            Form::AroundMember { .. } if query.exists => {
                query.set_member(context, words[2])?;
                query.set_circle(words[3], words[4]).map(|()| 5)?
            }
            Form::AroundMember { .. } => 5,
            Form::Search => 2,
            Form::SearchStore => {
                query.destination = Some(words[1]);
                3
            }
        };
        let is_search = matches!(form, Form::Search | Form::SearchStore);
        let may_store = matches!(
            form,
            Form::AroundPoint { may_store: true } | Form::AroundMember { may_store: true }
        );
        while let [word, rest @ ..] = &words[at..] {
            at += 1;
            match (&word.to_ascii_lowercase()[..], rest) {
                (b"withdist", _) => query.with_distance = true,
                (b"withhash", _) => query.with_hash = true,
                (b"withcoord", _) => query.with_coordinates = true,
                (b"any", _) => query.takes_any = true,
                (b"asc" | b"desc", _) => query.is_descending = Some(is(word, "desc")),
                (b"count", [count, ..]) => match integer(count)? {
                    ..1 => return Err(Error::fixed("ERR COUNT must be > 0")),
                    count => (query.count, at) = (Some(count as usize), at + 1),
                },
                (b"store" | b"storedist", [key, ..]) if may_store => {
                    query.stores_distance = is(word, "storedist");
                    (query.destination, at) = (Some(*key), at + 1);
                }
                (b"storedist", _) if form == Form::SearchStore => query.stores_distance = true,
                (name, _) if is_search => at += query.parse_area(context, name, rest)?,
                _ => return Err(Error::SYNTAX),
            }
        }
        query.check(words[0], is_search).map(|()| query)
    }

    /// Takes an option that gives the center or the shape, and returns its number of arguments.
    fn parse_area(&mut self, context: &mut Context, name: &[u8], rest: &[&[u8]]) -> Result<usize> {
        match (name, rest, self.is_from_member, self.shape) {
            (b"frommember", [member, ..], None | Some(true), _) => {
                self.set_member(context, member).map(|()| 1)
            }
            (b"fromlonlat", [x, y, ..], None | Some(false), _) => {
                (self.center, self.is_from_member) = (Some(parse_point(x, y)?), Some(false));
                Ok(2)
            }
            (b"byradius", [radius, unit, ..], _, None | Some(Shape::Circle { .. })) => {
                self.set_circle(radius, unit).map(|()| 2)
            }
            (b"bybox", [width, height, name, ..], _, None | Some(Shape::Rectangle { .. })) => {
                let (width, height) = (length(width, "width")?, length(height, "height")?);
                if width < 0.0 || height < 0.0 {
                    return Err(Error::fixed("ERR height or width cannot be negative"));
                }
                self.unit = unit(name)?;
                let (width, height) = (width * self.unit, height * self.unit);
                self.shape = Some(Shape::Rectangle { width, height });
                Ok(3)
            }
            _ => Err(Error::SYNTAX),
        }
    }

    fn set_member(&mut self, context: &mut Context, member: &[u8]) -> Result<()> {
        (self.center, self.is_from_member) = (position(context, self.key, member)?, Some(true));
        if self.exists && self.center.is_none() {
            return Err(Error::fixed("ERR could not decode requested zset member"));
        }
        Ok(())
    }

    fn set_circle(&mut self, radius: &[u8], name: &[u8]) -> Result<()> {
        let radius = length(radius, "radius")?;
        if radius < 0.0 {
            return Err(Error::fixed("ERR radius cannot be negative"));
        }
        self.unit = unit(name)?;
        self.shape = Some(Shape::Circle { radius: radius * self.unit });
        Ok(())
    }

    /// Refuses options that do not go together.
    fn check(&self, name: &[u8], is_search: bool) -> Result<()> {
        let needs = |what| format!("exactly one of {what} can be specified for {}", shown(name));
        let has_details = self.with_distance || self.with_hash || self.with_coordinates;
        let why = if self.destination.is_some() && has_details {
            let what = if is_search { "GEOSEARCHSTORE" } else { "STORE option in GEORADIUS" };
            format!("{what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
        } else if is_search && self.is_from_member.is_none() {
            needs("FROMMEMBER or FROMLONLAT")
        } else if is_search && self.shape.is_none() {
            needs("BYRADIUS and BYBOX")
        } else if self.takes_any && self.count.is_none() {
            "the ANY argument requires COUNT argument".into()
        } else {
            return Ok(());
        };
        Err(Error::new(format!("ERR {why}")))
    }

    fn run(&self, context: &mut Context) -> Result<Vec<Found>> {
        let (count, mut found) = (self.count.unwrap_or(usize::MAX), Vec::new());
        let Some((center, shape)) = self.center.zip(self.shape) else { return Ok(found) };
        let enough = if self.takes_any { count } else { usize::MAX };
        for range in shape.ranges(center) {
            let (min, max) = (range.start.to_string(), format!("({}", range.end));
            let mut read = 0;
            // Pages double, since many points of a cell may lie outside the shape.
            while found.len() < enough {
                let page = enough.max(read).min(isize::MAX as usize);
                let [offset, limit] = [read, page].map(|number| number.to_string());
                let rest = [&*min, &max, "WITHSCORES", "LIMIT", &offset, &limit].map(str::as_bytes);
                let points =
                    nested::scored(context, &[&[b"ZRANGEBYSCORE", self.key], &rest[..]].concat())?;
                let is_last = points.len() < page;
                read += points.len();
                for (member, score) in points {
                    context.spend(2)?;
                    let point = Point::of_score(score);
                    if shape.contains(center, point) {
                        found.push(Found { member, score, distance: center.distance(point) });
                    }
                }
                if is_last {
                    break;
                }
            }
        }
        found.truncate(enough);
        if self.is_descending.is_some() || (self.count.is_some() && !self.takes_any) {
            let sign = if self.is_descending == Some(true) { -1.0 } else { 1.0 };
            found.sort_by(|a, b| (sign * a.distance).total_cmp(&(sign * b.distance)));
            let cuts_a_tie =
                found.get(count).is_some_and(|it| it.distance == found[count - 1].distance);
            if cuts_a_tie && matches!(context.writer, Writer::Import(_)) {
                return Err(Error::fixed("ERR the source's order of equal distances is unknown"));
            }
        }
        found.truncate(count);
        Ok(found)
    }

    fn show(&self, found: Found, resp3: bool) -> Reply {
        let mut parts = vec![Reply::Bulk(found.member)];
        parts.extend(self.with_distance.then(|| distance(found.distance / self.unit)));
        parts.extend(self.with_hash.then_some(Reply::Integer(found.score as i64)));
        parts.extend(
            self.with_coordinates.then(|| coordinates(Point::of_score(found.score), resp3)),
        );
        if parts.len() == 1 { parts.remove(0) } else { Reply::Array(parts) }
    }
}

fn length(word: &[u8], what: &str) -> Result<f64> {
    parse_float(word).ok_or_else(|| Error::new(format!("ERR need numeric {what}")))
}
