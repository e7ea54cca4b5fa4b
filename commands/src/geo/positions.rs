//! Positions and distances in arguments, in an index and in replies.

use super::grid::Point;
use crate::args::{float, is};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::nested;
use crate::reply::Reply;

pub(super) fn parse_point(longitude: &[u8], latitude: &[u8]) -> Result<Point> {
    let (longitude, latitude) = (float(longitude)?, float(latitude)?);
    Point::new(longitude, latitude).ok_or_else(|| {
        Error::new(format!("ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}"))
    })
}

/// Returns the meters in a unit.
pub(super) fn unit(word: &[u8]) -> Result<f64> {
    let units = [("m", 1.0), ("km", 1000.0), ("ft", 0.3048), ("mi", 1609.34)];
    let found = units.into_iter().find(|(name, _)| is(word, name)).map(|(_, meters)| meters);
    found.ok_or(Error::fixed("ERR unsupported unit provided. please use M, KM, FT, MI"))
}

/// Returns the number of members, or `WRONGTYPE`.
pub(super) fn count(context: &mut Context, key: &[u8]) -> Result<i64> {
    match nested::call(context, &[b"ZCARD", key])? {
        Reply::Integer(count) => Ok(count),
        _ => Err(Error::CORRUPT),
    }
}

pub(super) fn position(context: &mut Context, key: &[u8], member: &[u8]) -> Result<Option<Point>> {
    match nested::call(context, &[b"ZSCORE", key, member])? {
        Reply::Double(score) => Ok(Some(Point::of_score(score))),
        _ => Ok(None),
    }
}

pub(super) fn coordinates(point: Point, resp3: bool) -> Reply {
    let show = |degrees: f64| match resp3 {
        true => Reply::Double(degrees),
        false => Reply::text(format!("{degrees:.17}").trim_end_matches('0').trim_end_matches('.')),
    };
    Reply::Array(vec![show(point.longitude), show(point.latitude)])
}

pub(super) fn distance(length: f64) -> Reply {
    Reply::text(format!("{:.4}", (length * 1e4).round_ties_even() / 1e4))
}
