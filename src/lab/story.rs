//! Tells a run in a terminal: its steps, what its clients saw, and why no order explains that.

use chainring_proofs::claim::Claim;
use chainring_proofs::picture::{Ending, Kind, Operation, Picture, Row};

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
    // A failure of the refinement check follows the property's description.
    if let Some(Ending::Falls(_, text)) = &picture.ending {
        text.lines().skip(1).for_each(|line| say!("       {line}"));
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
/// result is the one that no order allows.
fn why_no_order(operations: &[Operation]) -> Vec<String> {
    let ended = operations.iter().filter_map(|it| Some((it, it.ended.as_ref()?)));
    let Some((last, (_, result))) = ended.clone().max_by_key(|(_, (end, _))| *end) else {
        return Vec::new();
    };
    let earlier = ended.filter(|(_, (end, _))| *end < last.from);
    let earlier = Vec::from_iter(earlier.map(|(it, _)| format!("`{}`", it.what)));
    let what = &last.what;
    if earlier.is_empty() {
        return vec![format!("In no order of these operations does `{what}` return {result}.")];
    }
    vec![
        format!(
            "`{what}` began after {} had returned, so it must come later.",
            earlier.join(" and ")
        ),
        format!("In no such order of these operations does it return {result}."),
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
        let overlapping = [operation("SET x b", 0, Some((5, "OK"))), operation("DEL x", 1, None)];
        let mut all = [&overlapping[..], &[read]].concat();
        assert_eq!(
            why_no_order(&all),
            ["In no order of these operations does `GET x` return nil."]
        );
        all.push(operation("SET x a", 0, Some((3, "OK"))));
        let why = why_no_order(&all);
        assert_eq!(why[0], "`GET x` began after `SET x a` had returned, so it must come later.");
    }
}
