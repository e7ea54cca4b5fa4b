//! Tells a run in a terminal: its steps, what its clients saw, and why no order explains that.

use chainring_proofs::claim::Claim;
use chainring_proofs::internal::is_definite;
use chainring_proofs::picture::{Ending, Kind, Operation, Picture, Row};
use chainring_proofs::runs::Variant;

/// Prints the run of a model up to its violation of `property`, and returns the path to there.
pub fn say_counterexample(
    variant: &Variant,
    path: &str,
    property: &str,
    is_verbose: bool,
) -> String {
    let path = variant.shortened(path, property);
    match variant.picture(&path, None) {
        Ok(picture) => say(&picture, property, is_verbose),
        Err(error) => say!("  {error}"),
    }
    path
}

/// Prints a run that violates `property`. `is_verbose` prints each message with all its fields.
pub fn say(picture: &Picture, property: &str, is_verbose: bool) {
    let steps = picture.rows.iter().filter(|row| row.is_step);
    let again = steps.clone().position(|row| row.is_again);
    for (number, row) in steps.enumerate() {
        if again == Some(number) {
            say!("       and these steps repeat forever:");
        }
        say!(
            "  {:>3}. {}",
            number + 1,
            if is_verbose { row.line.clone() } else { step(picture, row) }
        );
    }
    // A failure of the refinement check follows the property's description: first the call, and
    // in the last line the rule that it breaks.
    if let Some(Ending::Falls(_, text)) = &picture.ending
        && let failure @ [.., rule] = &Vec::from_iter(text.lines().skip(1))[..]
    {
        if is_verbose {
            say!("  The specification does not allow this call:");
            failure.iter().for_each(|line| say!("    {line}"));
        } else {
            say!("  The specification does not allow one of these steps (-v shows the call):");
            say!("    {rule}");
        }
    }
    if !picture.operations.is_empty() {
        say!("  What the clients saw:");
        picture.operations.iter().for_each(|it| say!("    {}", seen(picture, it)));
    }
    if property == Claim::Linearizable.name() || property == "strictly serializable" {
        why_no_order(&picture.operations).iter().for_each(|line| say!("  {line}"));
    }
}

/// Describes a step with the label that a picture gives it.
fn step(picture: &Picture, row: &Row) -> String {
    let actor = &picture.actors[row.actor];
    let text = match row.kind {
        _ if row.label.is_empty() => row.line.clone(),
        Kind::Heard { from, .. } | Kind::Lost { from, .. } => {
            format!("{} > {actor}: {}", picture.actors[from], row.label)
        }
        Kind::Crashed | Kind::Started | Kind::Own => format!("{actor}: {}", row.label),
    };
    if row.marks.is_empty() { text } else { format!("{text}  [{}]", row.marks.join("; ")) }
}

/// Describes an operation, with the steps in which it began and ended.
fn seen(picture: &Picture, operation: &Operation) -> String {
    let Operation { client, what, from, ended, .. } = operation;
    let client = &picture.actors[*client];
    let number = |row: usize| picture.rows[..=row].iter().filter(|row| row.is_step).count();
    match ended {
        Some((end, result)) if number(*end) == 0 => format!("{client}: {what} returned {result}"),
        Some((end, result)) => {
            format!("{client}: {what} returned {result} in step {}", number(*end))
        }
        None if number(*from) == 0 => format!("{client}: {what} has no answer"),
        None => format!("{client}: {what} began in step {}, and has no answer", number(*from)),
    }
}

/// Explains a history that is not linearizable. A run ends at its first violation, so the last
/// result is the one that cannot be added. An operation with an unknown outcome may take effect at
/// any later time, so it precedes none.
fn why_no_order(operations: &[Operation]) -> Vec<String> {
    let ended = operations.iter().filter_map(|it| Some((it, it.ended.as_ref()?)));
    let ended = ended.filter(|(_, (_, result))| is_definite(result));
    let Some((last, (_, result))) = ended.clone().max_by_key(|(_, (end, _))| *end) else {
        return Vec::new();
    };
    let earlier = ended.filter(|(_, (end, _))| *end < last.from);
    let mut earlier = Vec::from_iter(earlier.map(|(it, _)| it.what.as_str()));
    earlier.sort_unstable();
    let earlier =
        Vec::from_iter(earlier.chunk_by(|one, next| one == next).map(|same| match same {
            [what] if *what == last.what => format!("another `{what}`"),
            [what] => format!("`{what}`"),
            _ => format!("{} calls of `{}`", same.len(), same[0]),
        }));
    if earlier.is_empty() {
        return vec!["No order of these operations gives all of these results.".to_string()];
    }
    vec![
        format!(
            "A `{}` that returned {result} began after {} had returned.",
            last.what,
            earlier.join(" and ")
        ),
        "So it must come later, and no such order gives all of these results.".to_string(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::kv::Op;

    fn operation(what: &str, from: usize, ended: Option<(usize, &str)>) -> Operation {
        let ended = ended.map(|(row, result)| (row, result.to_string()));
        Operation {
            client: 0,
            lane: 0,
            key: "x".into(),
            op: Op::Get,
            what: what.into(),
            from,
            ended,
        }
    }

    #[test]
    fn only_operations_that_had_returned_must_come_earlier() {
        let read = operation("GET x", 4, Some((6, "nil")));
        let mut all = vec![
            operation("SET x b", 0, Some((5, "done"))),
            operation("DEL x", 1, None),
            operation("SET x c", 0, Some((2, "unknown"))),
            operation("SET x d", 5, Some((7, "unknown"))),
            read,
        ];
        assert_eq!(
            why_no_order(&all),
            ["No order of these operations gives all of these results."]
        );
        all.push(operation("SET x a", 0, Some((3, "done"))));
        all.push(operation("GET x", 0, Some((3, "a"))));
        assert_eq!(
            why_no_order(&all)[0],
            "A `GET x` that returned nil began after another `GET x` and `SET x a` had returned."
        );
        all.push(operation("GET x", 0, Some((2, "a"))));
        assert!(why_no_order(&all)[0].contains("after 2 calls of `GET x` and `SET x a`"));
    }
}
