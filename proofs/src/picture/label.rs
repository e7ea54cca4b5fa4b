//! Short labels for messages and timers.

/// Maximum number of characters in a label. Only long values and lists reach it.
pub(super) const MAX_LABEL_CHARS: usize = 80;

/// The fields that labels omit: they are only sequence numbers of operations, restarts, terms and
/// heartbeats.
const OMITTED_FIELDS: [&str; 4] = ["id", "boot", "last", "n"];

/// Rewrites a printed message or timer for display: strips the `Views` wrapper, and replaces ids
/// with actor names.
pub fn named(text: &str, names: &[String]) -> String {
    let inner = text.strip_prefix("Views(").and_then(|rest| rest.strip_suffix(')'));
    let mut text = inner.unwrap_or(text).to_string();
    for (id, name) in names.iter().enumerate() {
        text = text.replace(&format!("Id({id})"), name);
    }
    text
}

/// Abbreviates a printed message to its name and as many fields as fit. Numbers keep their field
/// names, and empty fields are dropped.
pub(crate) fn short(text: &str, names: &[String]) -> String {
    let mut label = String::new();
    for word in words(&named(text, names)) {
        if label.chars().count() + word.chars().count() >= MAX_LABEL_CHARS {
            return label + " …";
        }
        if !label.is_empty() {
            label.push(' ');
        }
        label += word;
    }
    label
}

/// Describes a timer by what its actor does when it fires.
pub(crate) fn timer(text: &str, names: &[String]) -> String {
    const WORDS: [(&str, &str); 11] = [
        ("Heartbeat", "sends a heartbeat"),
        ("Lapse", "a lease ends"),
        ("Expire", "grant expires for"),
        ("Suspect", "times out on"),
        ("Drive", "proposes"),
        ("Resend", "sends again"),
        ("Retry", "asks again"),
        ("Backoff", "tries again"),
        ("Deadline", "gives up"),
        ("Follow", "asks for views"),
        ("Silence", "notices silence"),
    ];
    let short = short(text, names);
    let (first, rest) = short.split_once(' ').unwrap_or((&short, ""));
    match WORDS.iter().find(|(name, _)| *name == first) {
        // Keep the timer's argument if it is an actor's name, but drop it if it is a number.
        Some((_, words)) if rest.starts_with(char::is_alphabetic) => format!("{words} {rest}"),
        Some((_, words)) => (*words).to_string(),
        None => short,
    }
}

/// Extracts the informative words from `Debug` output.
fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let (mut rest, mut is_shown) = (text, true);
    while let Some(first) = rest.chars().next() {
        let (word, behind) = rest.split_at(length(rest).max(first.len_utf8()));
        rest = behind;
        let value = behind.strip_prefix(": ");
        let is_number = value.is_some_and(|it| it.starts_with(char::is_numeric));
        let is_type = behind.starts_with(" {") && !words.is_empty();
        let is_large = word.len() > 12 && word.chars().all(char::is_numeric);
        let is_nothing = ["None", "Some", "Any", "false", "true"].contains(&word);
        if first != '"' && !is_part(first) {
            continue;
        }
        if value.is_some() {
            is_shown = !OMITTED_FIELDS.contains(&word);
        }
        if is_shown && !(value.is_some() && !is_number || is_type || is_large || is_nothing) {
            words.push(word.trim_matches('"'));
        }
        is_shown |= value.is_none(); // an omitted field ends after one word
    }
    words
}

fn is_part(letter: char) -> bool {
    letter.is_alphanumeric() || "_/#.-…*@".contains(letter)
}

/// Returns the length of the first word or quoted string.
fn length(text: &str) -> usize {
    if let Some(said) = text.strip_prefix('"') {
        return said.find('"').map_or(text.len(), |end| end + 2);
    }
    let is_end = |(place, letter): &(usize, char)| {
        let goes_on = *letter == ':' && text[place + 1..].starts_with(is_part);
        !is_part(*letter) && !goes_on
    };
    text.char_indices().find(is_end).map_or(text.len(), |(place, _)| place)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_said_is_said_in_few_words() {
        let names = ["r0", "r1", "g0"].map(String::from);
        for (text, wanted) in [
            ("Timeout", "Timeout"),
            ("Suspect(Id(1))", "Suspect r1"),
            ("Request { id: 2.1/0#1, key: \"x\", op: Put(\"a\"), reads: Any }", "Request x Put a"),
            (
                "Views(Install { view: View { epoch: 3, chain: [Id(0)], learner: None } })",
                "Install epoch 3 r0",
            ),
            (
                "Update { term: Term { epoch: 2, boot: 1, last: 0 }, index: 1, \
                 entry: Entry { id: 2.1/0#1, key: \"x\", op: Put(\"a\") } }",
                "Update epoch 2 index 1 x Put a",
            ),
            (
                "Vote { epoch: 1, id: 3.1/0#1, accepted: 1:1@0.1, voted: true, value: Some(\"1\") }",
                "Vote epoch 1 accepted 1:1@0.1 1",
            ),
            ("Reply { id: 2.1/0#1, outcome: Refused(Absent) }", "Reply Refused Absent"),
        ] {
            assert_eq!(short(text, &names), wanted);
        }
    }
}
