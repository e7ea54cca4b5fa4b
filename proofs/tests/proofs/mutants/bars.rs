//! Checks the linearizability of a diagram's history, using only the bars that represent client
//! operations in its SVG.
//!
//! This module is independent of the checker's histories: it tries every order of the operations.
//! Only diagrams with command batches use the checker's `Linearizations`.

use chainring_model::front::Exchange;
use chainring_model::kv::{Batch, Op, OpId, Outcome, Value};
use chainring_proofs::claim::Claim;
use chainring_proofs::history::linearizable::Linearizations;
use chainring_proofs::picture::{Picture, WIDTH};
use std::collections::BTreeSet;

/// The properties whose violation is visible in the client operations of a diagram.
pub const OF_HISTORIES: [&str; 3] =
    [Claim::Linearizable.name(), Claim::ListingsCurrent.name(), "strictly serializable"];

/// A client operation's bar, as parsed from the diagram's SVG.
#[derive(Clone, Debug)]
struct Bar {
    what: String,
    outcome: String,
    top: f64,
    bottom: f64,
    /// Whether the bar is dashed, which means that the operation may take effect at any time after
    /// its invocation, or never.
    is_dashed: bool,
}

/// Returns an error message if the diagram's operation bars do not show the violation of
/// `property`, or disagree with the checker's verdict `is_linearizable`. Violations that concern
/// only the actors' internal state need not be visible.
pub fn mistake(picture: &Picture, property: &str, is_linearizable: bool) -> Option<String> {
    let svg = picture.to_svg(WIDTH);
    let (bars, claim) = (bars(&svg), Claim::named(property));
    let is_write = |bar: &Bar| !bar.what.starts_with("GET ") && bar.what != "list keys";
    let why = if has_order(&bars) != is_linearizable {
        format!("the checker's history is linearizable: {is_linearizable}, unlike that of the bars")
    } else if OF_HISTORIES.contains(&property) {
        is_linearizable.then_some("some order explains the bars")?.into()
    } else if claim == Some(Claim::Copies) {
        let is_shown = bars.iter().any(|bar| is_write(bar) && !bar.is_dashed);
        (!is_shown).then_some("no write is acknowledged")?.into()
    } else if claim == Some(Claim::OperationsEnd) {
        let is_shown = bars.iter().any(|bar| bar.outcome == "no answer") || svg.contains("calls ");
        (!is_shown).then_some("no operation is left without an answer")?.into()
    } else {
        return None;
    };
    Some(format!("{why}: {bars:#?}"))
}

fn bars(svg: &str) -> Vec<Bar> {
    let bar = |group: &str| {
        let between = |from: &str, to: &str| {
            let (_, rest) = group.split_once(from).expect("a bar has this");
            rest.split_once(to).expect("it ends").0.trim()
        };
        let number = |from| between(from, "\"").parse::<f64>().expect("a number");
        let (_, rest) = between("<title>", "</title>").split_once(": ").expect("a client");
        let (what, outcome) = rest.split_once(" → ").expect("an outcome");
        let [what, outcome] = [what, outcome].map(String::from);
        let is_dashed = between("<rect class=\"", "\"") == "bar open";
        let top = number(" y=\"");
        Bar { what, outcome, top, bottom: top + number(" height=\""), is_dashed }
    };
    svg.split("<g class=\"operation\">").skip(1).map(bar).collect()
}

/// Returns whether the drawn operations are linearizable for each key. A key listing counts as a
/// read of every key.
fn has_order(bars: &[Bar]) -> bool {
    if bars.iter().any(|bar| bar.what.ends_with(']')) {
        return has_order_of_batches(bars);
    }
    let key = |bar: &Bar| command(&bar.what).map(|(key, ..)| key);
    let listed = bars.iter().filter_map(|bar| bar.outcome.strip_prefix("keys: "));
    let listed = listed.flat_map(|keys| keys.split(' ')).map(|key| key.replace('?', ""));
    let keys: BTreeSet<_> = bars.iter().filter_map(key).chain(listed).collect();
    keys.iter().all(|one| {
        let of_key = bars.iter().filter(|bar| key(bar).is_none_or(|key| key == *one));
        goes_on(one, None, &of_key.collect::<Vec<_>>())
    })
}

/// Returns whether the drawn operations are linearizable when all keys form one object. Each `SET`
/// counts as a batch.
fn has_order_of_batches(bars: &[Bar]) -> bool {
    let runs = |text: &str| -> Option<Vec<Value>> {
        Some(text.split_once('[')?.1.strip_suffix(']')?.split(" | ").map(Value::from).collect())
    };
    let tops = bars.iter().enumerate().map(|(place, bar)| (bar.top, false, place));
    let solid = bars.iter().enumerate().filter(|(_, bar)| !bar.is_dashed);
    let mut ends: Vec<_> =
        tops.chain(solid.map(|(place, bar)| (bar.bottom, true, place))).collect();
    ends.sort_by(|one, other| one.partial_cmp(other).expect("numbers"));
    let mut object = Linearizations::default();
    for (_, is_bottom, place) in ends {
        let Bar { what, outcome, .. } = &bars[place];
        let id = OpId { gateway: place.into(), incarnation: 1, lane: 0, seq: 1 };
        if is_bottom {
            let reply = |run: Value| (*run != *b"ask the tail").then_some(run);
            let replies = runs(outcome).map(|runs| runs.into_iter().map(reply).collect());
            object.end(id, &replies.map_or(Outcome::Done, Outcome::of_runs));
        } else {
            let put = || vec![what.replace("SET", "set").as_str().into()];
            let mut batch = Batch::writing(runs(what).unwrap_or_else(put), Vec::new());
            batch.is_read = what.starts_with("read ");
            object.invoke(id, Op::of_batch(batch));
        }
    }
    object.is_possible()
}

/// Returns whether the operations in `left` can be linearized if `key` starts with `value`.
fn goes_on(key: &str, value: Option<&Value>, left: &[&Bar]) -> bool {
    let solid = || left.iter().filter(|bar| !bar.is_dashed);
    let can_be_next = |(place, bar): (usize, &&Bar)| {
        if solid().any(|other| other.bottom < bar.top) {
            return false;
        }
        let (after, fits) = apply(bar, key, value);
        let rest = [&left[..place], &left[place + 1..]].concat();
        (fits || bar.is_dashed) && goes_on(key, after.as_ref(), &rest)
    };
    solid().next().is_none() || left.iter().enumerate().any(can_be_next)
}

/// Applies a bar's operation to `value`. Returns the new value, and whether the drawn outcome is
/// correct.
fn apply(bar: &Bar, key: &str, value: Option<&Value>) -> (Option<Value>, bool) {
    let Some((_, op, is_exchange)) = command(&bar.what) else {
        let fits = match bar.outcome.strip_prefix("keys: ") {
            Some(keys) if keys.split(' ').any(|it| it == format!("{key}?")) => true,
            Some(keys) => keys.split(' ').any(|it| it == key) == value.is_some(),
            None => (bar.outcome == "no keys") == value.is_none(),
        };
        return (value.cloned(), fits);
    };
    let (after, outcome) = if is_exchange { Exchange(op).apply(value) } else { op.apply(value) };
    let answer = match outcome {
        Outcome::Value(value) => value.escape_ascii().to_string(),
        Outcome::Number(number) => number.to_string(),
        Outcome::Refused(why) => format!("{why:?}").to_lowercase(),
        other => format!("{other:?}").to_lowercase(),
    };
    (after, answer == bar.outcome)
}

/// Parses a bar's label into its key, its operation, and whether it is a get-and-set. Returns
/// `None` for a key listing.
fn command(what: &str) -> Option<(String, Op, bool)> {
    let plain = what.strip_suffix(" and get");
    let (key, op) = match plain.unwrap_or(what).split(' ').collect::<Vec<_>>()[..] {
        ["list", "keys"] => return None,
        ["GET", key] => (key, Op::Get),
        ["DEL", key] => (key, Op::Delete),
        ["SET", key, value] => (key, Op::Put(value.into())),
        ["SET", key, value, "NX"] => (key, Op::Create(value.into())),
        ["SET", key, value, "XX"] => (key, Op::Update(value.into())),
        ["INCRBY", key, by] => (key, Op::Increment(by.parse().expect("a number"))),
        ["SET", key, new, "IFEQ", old] => {
            (key, Op::CompareAndSwap { expected: old.into(), new: new.into() })
        }
        _ => panic!("a bar says `{what}`"),
    };
    Some((key.to_string(), op, plain.is_some()))
}

#[test]
fn a_read_is_stale_only_below_the_end_of_the_write() {
    let bar = |what: &str, outcome: &str, top, bottom| {
        let [what, outcome] = [what, outcome].map(String::from);
        Bar { is_dashed: outcome == "unknown", what, outcome, top, bottom }
    };
    for (read, stale) in [("GET x", "absent"), ("list keys", "no keys")] {
        let history =
            |outcome, top| [bar("SET x a", outcome, 0.0, 5.0), bar(read, stale, top, 9.0)];
        assert!(!has_order(&history("done", 6.0)));
        assert!(has_order(&history("done", 4.0)) && has_order(&history("unknown", 6.0)));
    }
}
