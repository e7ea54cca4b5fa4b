//! Values that cross each threshold of the stored layout, and arguments that reach into them.

use crate::draw::{Draw, Words, line};

/// The most elements of a collection. So many make a tree of three levels.
const ELEMENTS: usize = 2500;

/// The same for a stream, which takes a command for each.
pub const ENTRIES: usize = 1300;

/// The lengths around which a member, a name or a value is stored in another way.
const LENGTHS: [usize; 9] = [23, 24, 25, 383, 384, 385, 1019, 1024, 1025];

/// The same for a string, and for the window in which its bits are counted.
const STRINGS: [usize; 6] = [4000, 4000, 20_416, 20_416, 40_832, 262_144];

/// Makes an element. Long ones differ only at their ends.
fn element(number: usize) -> String {
    format!("{number:e>0$}", LENGTHS.get(number % 50).unwrap_or(&5))
}

/// Draws a number near one of [`STRINGS`], in bytes or in bits.
fn near_edge(draw: &mut Draw, unit: usize) -> usize {
    STRINGS[draw.below(STRINGS.len())] * unit + draw.below(4 * unit) - 2 * unit
}

fn text(draw: &mut Draw) -> String {
    let len = near_edge(draw, 1);
    format!("t{}", draw.below(999_999)).repeat(len / 2 + 1)[..len].to_string()
}

/// Makes the commands that fill the keys which a seed favors.
pub fn fill(draw: &mut Draw, seed: u64) -> Vec<Words> {
    let len = [60, 300, 700, ELEMENTS][draw.below(4)];
    let many = |start: &str, words: fn(usize) -> String| {
        let key = start.split(' ').nth(1).expect("a key");
        let words = Vec::from_iter((0..len).map(words)).join(" ");
        vec![format!("DEL {key}"), format!("{start} {words}")]
    };
    let lines = match if seed % 8 == 7 { draw.below(7) as u64 } else { seed % 8 } {
        0 | 1 => vec![format!("MSET a1 {} a2 {}", text(draw), text(draw))],
        2 => many("RPUSH l1", |n| element(n % 900)),
        3 => many("HSET h1", |n| format!("{} {}", element(n), element(n * 7))),
        4 => many("SADD s1", element),
        5 if draw.one_in(4) => many("ZADD lex", |n| format!("0 {}", element(n))),
        5 => many("ZADD z1", |n| format!("{} {}", n / 8 * 8, element(n))),
        _ => {
            let adds = (1..len.min(ENTRIES)).map(|n| format!("XADD x1 {n} f {}", element(n)));
            ["DEL x1".into()].into_iter().chain(adds).collect()
        }
    };
    lines.iter().map(|text| line(text)).collect()
}

/// Draws the word for a placeholder, if its usual words reach only small values.
pub fn placeholder(draw: &mut Draw, name: &str) -> Option<String> {
    let most = [40, 300, 700, ELEMENTS][draw.below(4)];
    let number = draw.below(most);
    Some(match (draw.group, name) {
        ("string", "value") => text(draw),
        ("string" | "bitmap", "start" | "end") | ("string", "offset") => {
            near_edge(draw, 1).to_string()
        }
        ("bitmap", "offset" | "bits") => near_edge(draw, 8).to_string(),
        (_, "value" | "element" | "member") if draw.one_in(100) => text(draw),
        (_, "value" | "element" | "pivot" | "member" | "field") => element(number),
        (_, "lex") => format!("{}{}", ["[", "("][draw.below(2)], element(number)),
        (_, "stop" | "index") if draw.one_in(2) => format!("-{number}"),
        ("stream", "count") => number.to_string(),
        (_, "start" | "count") => (number / [1, 20, 20][draw.below(3)]).to_string(),
        (_, "stop" | "index" | "score" | "min" | "max" | "id" | "bound") => number.to_string(),
        _ => return None,
    })
}
