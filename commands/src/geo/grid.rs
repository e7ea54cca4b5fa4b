//! The geometry of a geospatial index. A grid of level n has 2ⁿ columns and rows. A score
//! interleaves the bits of a column and a row of level 26, so each cell is a range of scores.
//!
//! The constants are those of Redis, and so is the choice of cells, which is the order of a reply
//! that is not sorted.

use std::ops::Range;

const LEVELS: i32 = 26;
const MAX_LONGITUDE: f64 = 180.0;

/// The edge of the Web Mercator projection.
const MAX_LATITUDE: f64 = 85.051_128_78;

/// In meters.
const EARTH_RADIUS: f64 = 6_372_797.560_856;
const HALF_EQUATOR: f64 = 20_037_726.37;

/// A cell and its neighbors, as steps to the east and to the north.
const AROUND: [(i64, i64); 9] =
    [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];

/// A position in degrees.
#[derive(Clone, Copy)]
pub(super) struct Point {
    pub longitude: f64,
    pub latitude: f64,
}

/// A column or a row of a grid that reaches from `-max` to `max` degrees.
#[derive(Clone, Copy)]
struct Strip {
    number: u64,
    level: i32,
    max: f64,
}

impl Strip {
    fn at(degrees: f64, max: f64, level: i32) -> Strip {
        Strip { number: ((degrees + max) / (2.0 * max) * f64::from(1 << level)) as u64, level, max }
    }

    /// Returns a neighbor. The grid wraps around.
    fn step(self, by: i64) -> Strip {
        let moved = self.number.wrapping_add_signed(by) % (1 << self.level);
        if by == 0 { self } else { Strip { number: moved, ..self } }
    }

    fn degrees(self) -> Range<f64> {
        let edge = |number| number as f64 / f64::from(1 << self.level) * 2.0 * self.max - self.max;
        edge(self.number)..edge(self.number + 1)
    }

    /// Says whether the strip and its two neighbors cover a range.
    fn reaches(self, range: &Range<f64>) -> bool {
        self.step(-1).degrees().start <= range.start && range.end <= self.step(1).degrees().end
    }

    /// Says whether a range around a point of this strip may touch the neighbor at `step`.
    fn needs(self, step: i64, range: &Range<f64>) -> bool {
        let Range { start, end } = self.degrees();
        self.level < 2 || !(step < 0 && start < range.start || step > 0 && end > range.end)
    }
}

fn interleave(column: Strip, row: Strip) -> u64 {
    (0..32).map(|bit| ((column.number >> bit & 1) << 1 | row.number >> bit & 1) << (2 * bit)).sum()
}

impl Point {
    pub fn new(longitude: f64, latitude: f64) -> Option<Point> {
        let is_valid = longitude.abs() <= MAX_LONGITUDE && latitude.abs() <= MAX_LATITUDE;
        is_valid.then_some(Point { longitude, latitude })
    }

    /// Returns the middle of a score's cell.
    pub fn of_score(score: f64) -> Point {
        let middle = |bits: u64, max: f64| {
            let number = (0..32).map(|bit| (bits >> (2 * bit) & 1) << bit).sum();
            let Range { start, end } = Strip { number, level: LEVELS, max }.degrees();
            ((start + end) / 2.0).clamp(-max, max)
        };
        let bits = score as u64;
        Point { longitude: middle(bits >> 1, MAX_LONGITUDE), latitude: middle(bits, MAX_LATITUDE) }
    }

    fn cell(self, level: i32) -> (Strip, Strip) {
        let column = Strip::at(self.longitude, MAX_LONGITUDE, level);
        (column, Strip::at(self.latitude, MAX_LATITUDE, level))
    }

    pub fn score(self) -> u64 {
        let (column, row) = self.cell(LEVELS);
        interleave(column, row)
    }

    /// Returns the standard geohash, whose grid reaches the poles. Its last letter is always `0`.
    pub fn geohash(self) -> [u8; 11] {
        let bits =
            interleave(self.cell(LEVELS).0, Strip::at(self.latitude, 90.0, LEVELS)) >> 2 << 5;
        let letters = b"0123456789bcdefghjkmnpqrstuvwxyz";
        std::array::from_fn(|place| letters[(bits >> (50 - 5 * place)) as usize % 32])
    }

    /// Returns the distance in meters, by the haversine formula.
    pub fn distance(self, other: Point) -> f64 {
        let (from, to) = (self.latitude.to_radians(), other.latitude.to_radians());
        let east = ((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0).sin();
        if east == 0.0 {
            return EARTH_RADIUS * (to - from).abs();
        }
        let north = ((to - from) / 2.0).sin();
        let haversine = north * north + from.cos() * to.cos() * east * east;
        2.0 * EARTH_RADIUS * haversine.sqrt().min(1.0).asin()
    }
}

/// What is searched around a center, in meters.
#[derive(Clone, Copy)]
pub(super) enum Shape {
    Circle { radius: f64 },
    Rectangle { width: f64, height: f64 },
}

impl Shape {
    pub fn contains(self, center: Point, point: Point) -> bool {
        match self {
            Shape::Circle { radius } => center.distance(point) <= radius,
            Shape::Rectangle { width, height } => {
                let corner = Point { longitude: center.longitude, ..point };
                corner.distance(center) <= height / 2.0 && point.distance(corner) <= width / 2.0
            }
        }
    }

    /// Returns the scores of up to nine cells that cover the shape.
    pub fn ranges(self, center: Point) -> Vec<Range<u64>> {
        let (east, north, radius) = match self {
            Shape::Circle { radius } => (radius, radius, radius),
            Shape::Rectangle { width, height } => {
                (width / 2.0, height / 2.0, width.hypot(height) / 2.0)
            }
        };
        let north = (north / EARTH_RADIUS).to_degrees();
        // A degree of longitude is shortest at the edge that is nearer to a pole.
        let shrinks = (center.latitude.abs() + north).to_radians().cos();
        let east = (east / EARTH_RADIUS / shrinks).to_degrees();
        let longitudes = center.longitude - east..center.longitude + east;
        let latitudes = center.latitude - north..center.latitude + north;

        let doublings = (0..40).take_while(|times| radius * 2_f64.powi(*times) < HALF_EQUATOR);
        let polar = [66.0, 80.0].into_iter().filter(|limit| center.latitude.abs() > *limit);
        let mut level = (doublings.count() as i32 - 1 - polar.count() as i32).clamp(1, LEVELS);
        let (column, row) = center.cell(level);
        if level > 1 && !(column.reaches(&longitudes) && row.reaches(&latitudes)) {
            level -= 1;
        }
        let ((column, row), mut ranges) = (center.cell(level), Vec::new());
        for (east, north) in AROUND {
            let (cell, shift) =
                (interleave(column.step(east), row.step(north)), 2 * (LEVELS - level));
            let range = cell << shift..(cell + 1) << shift;
            let is_needed = column.needs(east, &longitudes) && row.needs(north, &latitudes);
            if is_needed && !ranges.contains(&range) {
                ranges.push(range);
            }
        }
        ranges
    }
}
