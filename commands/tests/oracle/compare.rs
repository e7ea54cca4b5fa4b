//! Removes from two replies what may rightly differ.

use crate::value::Value;

/// Commands whose reply is a random choice, each with a command that lists the candidates.
pub const RANDOM: &[(&str, &str)] = &[
    ("spop", "SMEMBERS key"),
    ("srandmember", "SMEMBERS key"),
    ("hrandfield", "HGETALL key"),
    ("zrandmember", "ZRANGE key 0 -1 WITHSCORES"),
    ("randomkey", "KEYS *"),
];

/// Fields of `XINFO` that hold times, or describe Redis's own data structure.
const UNSTABLE: &str = "radix-tree-keys radix-tree-nodes idle inactive seen-time active-time";

/// Prepares the replies to the command `name` for comparison. A time to live or a deadline may
/// differ by `slack_ms`.
pub fn normalize(name: &str, ours: &mut Value, theirs: &mut Value, slack_ms: i64) {
    if let "httl" | "hpttl" | "hexpiretime" | "hpexpiretime" = name {
        let fields = ours.items().iter_mut().zip(theirs.items());
        fields.for_each(|(ours, theirs)| normalize(&name[1..], ours, theirs, slack_ms));
    }
    let slack = match name {
        "pttl" | "pexpiretime" => slack_ms,
        "ttl" | "expiretime" => slack_ms / 1000 + 1,
        _ => 0,
    };
    if let (Some(a @ 0..), Some(b @ 0..)) = (ours.integer(), theirs.integer())
        && (a - b).abs() <= slack
    {
        *ours = theirs.clone();
    }
    if name.starts_with('z') || name.starts_with("bz") {
        adopt_long_scores(ours, theirs);
    }
    for value in [ours, theirs] {
        if name.starts_with("geo") {
            round_coordinates(value);
        }
        if let Value::Leaf(b'-', text) = value
            && let Some(at) = text.windows(32).position(|part| part == [b'w'; 32])
        {
            // An error here quotes only the start of a long word.
            text.truncate(at);
        }
        if name.starts_with('z') || name.starts_with("bz") {
            unify_scores(value, name == "zscan");
        }
        match name {
            "keys" | "smembers" | "sinter" | "sunion" | "sdiff" | "hkeys" | "hvals" => {
                value.items().sort();
            }
            "hgetall" => sort_pairs(value),
            "scan" | "sscan" => value.items().iter_mut().for_each(|page| page.items().sort()),
            "hscan" | "zscan" => value.items().iter_mut().for_each(sort_pairs),
            "time" => value.blank(),
            "xpending" => blank_delivery_times(value),
            _ if name.starts_with("xinfo") => blank_unstable(value),
            _ => {}
        }
    }
}

/// Redis does not always find the shortest text of a score: 5.25e+21 is 5249999999999999000000.
fn adopt_long_scores(ours: &mut Value, theirs: &mut Value) {
    let score = |text: &[u8]| str::from_utf8(text).ok()?.parse::<f64>().ok();
    if let (Value::Leaf(_, text), Value::Leaf(_, long)) = (&mut *ours, &*theirs)
        && long.len() > 16
        && score(text).is_some_and(|it| score(long) == Some(it))
    {
        text.clone_from(long);
    }
    ours.items().iter_mut().zip(theirs.items()).for_each(|(a, b)| adopt_long_scores(a, b));
}

/// Whether Redis keeps the sign of a zero, and how `ZSCAN` prints a score, depend on how it has
/// encoded the sorted set.
fn unify_scores(value: &mut Value, reprints: bool) {
    if let Value::Leaf(_, text) = value
        && let Some(score) = str::from_utf8(text).ok().and_then(|text| text.parse::<f64>().ok())
        && (reprints || text == b"-0")
    {
        *text = (score + 0.0).to_string().into_bytes();
    }
    value.items().iter_mut().for_each(|item| unify_scores(item, reprints));
}

/// In RESP3 Redis prints a coordinate with 17 decimals, and Chainring as any other double.
fn round_coordinates(value: &mut Value) {
    if let Value::Leaf(b',', text) = value {
        let degrees: f64 = String::from_utf8_lossy(text).parse().expect("a double");
        *text = format!("{degrees:.17}").into_bytes();
    }
    value.items().iter_mut().for_each(round_coordinates);
}

fn sort_pairs(value: &mut Value) {
    value.items().as_chunks_mut::<2>().0.sort();
}

/// In each pending entry, the time is the last item but one.
fn blank_delivery_times(entries: &mut Value) {
    for entry in entries.items() {
        if let [_, .., time @ Value::Leaf(b':', _), _] = entry.items() {
            time.blank();
        }
    }
}

fn blank_unstable(value: &mut Value) {
    for [name, field] in value.items().as_chunks_mut().0 {
        let Value::Leaf(_, name) = name else { continue };
        // -1 stands for "never".
        if UNSTABLE.split(' ').any(|it| it.as_bytes() == name) && field.integer() != Some(-1) {
            field.blank();
        } else if name == b"pending" {
            blank_delivery_times(field);
        }
    }
    value.items().iter_mut().for_each(blank_unstable);
}
