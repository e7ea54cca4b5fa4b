//! Writes histories in the format of Jepsen's `history.edn`: one map per line, for each invocation
//! and completion.
//!
//! Values are pairs of a key and what is said of it, as Jepsen's `independent` has them. An end is
//! `:ok`, `:fail` (it has not happened, and will not) or `:info` (it may have, or may yet); a
//! process that has had an `:info` does nothing more. Acts of the nemesis are `:info`, too.
//! Transactions are `:txn`, with values as in Elle's `list-append`.

use super::clients::Seen;
use super::nemesis::Act;
use super::workloads::{self, Edn, Histories, Sent};
use chainring_model::kv::{Op, Outcome, Value};
use chainring_proofs::history::search::{Call, Told};
use std::fmt::{self, Display, Formatter};
use std::io::{self, Write};

/// Writes a history, in the order of time.
pub fn write(
    to: &mut impl Write,
    seen: &[Seen],
    histories: &Histories,
    acts: &[Act],
) -> io::Result<()> {
    let mut events: Vec<(u64, Event<'_>)> = Vec::new();
    for seen in seen {
        events.push((seen.call.began, Event::Call(seen)));
        // Operations with unknown outcomes complete at the end of the history.
        events.push((seen.call.ended.unwrap_or(u64::MAX), Event::End(seen)));
    }
    for (sent, op) in histories.all() {
        let (ended, kind) = match sent.outcome {
            workloads::Outcome::Done => (sent.ended, "ok"),
            workloads::Outcome::Refused => (sent.ended, "fail"),
            workloads::Outcome::Unknown => (u64::MAX, "info"),
        };
        events.push((sent.began, Event::Other(sent, op, "invoke")));
        events.push((ended, Event::Other(sent, op, kind)));
    }
    for act in acts {
        events.push((act.began, Event::Act(act, "start")));
        events.push((act.ended, Event::Act(act, "stop")));
    }
    events.sort_by_key(|(time, _)| *time);
    let last = events.iter().rev().map(|(time, _)| *time).find(|time| *time < u64::MAX);
    for (index, (time, event)) in events.iter().enumerate() {
        let time = (*time).min(last.unwrap_or(0));
        writeln!(to, "{{:index {index}, :time {time}, {event}}}")?;
    }
    Ok(())
}

enum Event<'a> {
    Call(&'a Seen),
    End(&'a Seen),
    Act(&'a Act, &'static str),
    /// An event of a workload other than the registers, with its `:type`.
    Other(&'a Sent, &'a dyn Edn, &'static str),
}

impl Display for Event<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (seen, kind) = match self {
            Event::Act(act, when) => {
                let (what, when) = (&act.what, *when);
                return write!(f, ":type :info, :process :nemesis, :f :{when}, :value {what:?}");
            }
            Event::Other(Sent { process, node, .. }, op, kind) => {
                let (name, value) = op.edn(*kind == "ok");
                let who = format_args!(":process {process}, :node {node}");
                return write!(f, ":type :{kind}, {who}, :f :{name}, :value {value}");
            }
            Event::Call(seen) => (seen, "invoke"),
            Event::End(seen) if seen.is_refused => (seen, "fail"),
            Event::End(seen) if seen.call.ended.is_none() => (seen, "info"),
            Event::End(seen) => (seen, "ok"),
        };
        let Seen { process, node, key, call, .. } = seen;
        let (name, asked) = spell(&call.op);
        let is_told = matches!(self, Event::End(_)) && kind == "ok";
        let said = told(call).filter(|_| is_told).unwrap_or(asked);
        write!(
            f,
            ":type :{kind}, :process {process}, :node {node}, :f :{name}, :value [\"{key}\" {said}]"
        )
    }
}

/// An operation and its outcome, in short.
pub fn words(seen: &Seen) -> String {
    let (name, asked) = spell(&seen.call.op);
    let asked = if asked == "nil" { String::new() } else { format!(" {asked}") };
    let told = match seen.call.ended {
        None => Some("?".to_string()),
        Some(_) => told(&seen.call),
    };
    format!("{name}{asked}{}", told.map(|told| format!(" → {told}")).unwrap_or_default())
}

/// Formats the result that an operation returned, if any.
fn told(call: &Call) -> Option<String> {
    match &call.told {
        Told::Outcome(Outcome::Value(value)) => Some(text(value)),
        Told::Outcome(Outcome::Number(number)) => Some(number.to_string()),
        Told::Outcome(Outcome::Refused(_)) if call.op.is_read() => Some("nil".to_string()),
        Told::Outcome(Outcome::Refused(refusal)) => Some(format!(":{refusal:?}").to_lowercase()),
        Told::Refused => Some(":refused".to_string()),
        Told::Before(None) => Some("[:before nil]".to_string()),
        Told::Before(Some(value)) => Some(format!("[:before {}]", text(value))),
        Told::Outcome(Outcome::Done | Outcome::Unknown) | Told::Nothing => None,
    }
}

/// Returns an operation's name and arguments.
fn spell(op: &Op) -> (&'static str, String) {
    match op {
        Op::Get => ("read", "nil".to_string()),
        Op::Put(new) => ("write", text(new)),
        Op::Create(new) => ("create", text(new)),
        Op::Update(new) => ("update", text(new)),
        Op::Delete => ("delete", "nil".to_string()),
        Op::CompareAndSwap { expected, new } => {
            ("cas", format!("[{} {}]", text(expected), text(new)))
        }
        Op::Increment(by) => ("add", by.to_string()),
    }
}

fn text(value: &Value) -> String {
    format!("\"{}\"", value.escape_ascii())
}

#[cfg(test)]
mod tests {
    use super::super::asks::Key;
    use super::super::nemesis::Kind;
    use super::*;

    #[test]
    fn a_history_is_a_map_a_line_in_the_order_of_time() {
        let seen = |process, began, ended, op, told, is_refused| {
            let key = Key { counts: false, number: 1, age: 0 };
            Seen { process, node: 2, key, call: Call { op, began, ended, told }, is_refused }
        };
        let all = [
            seen(0, 5, None, Op::Put("a".into()), Told::Nothing, false),
            seen(1, 6, Some(9), Op::Get, Told::Outcome(Outcome::Value("a".into())), false),
            seen(2, 7, Some(8), Op::Delete, Told::Nothing, true),
        ];
        let acts =
            [Act { kind: Kind::Kill, count: 1, what: "2 killed".to_string(), began: 1, ended: 4 }];
        let mut written = Vec::new();
        write(&mut written, &all, &Histories::default(), &acts).expect("memory takes everything");
        let expected = r#"{:index 0, :time 1, :type :info, :process :nemesis, :f :start, :value "2 killed"}
{:index 1, :time 4, :type :info, :process :nemesis, :f :stop, :value "2 killed"}
{:index 2, :time 5, :type :invoke, :process 0, :node 2, :f :write, :value ["key:1:0" "a"]}
{:index 3, :time 6, :type :invoke, :process 1, :node 2, :f :read, :value ["key:1:0" nil]}
{:index 4, :time 7, :type :invoke, :process 2, :node 2, :f :delete, :value ["key:1:0" nil]}
{:index 5, :time 8, :type :fail, :process 2, :node 2, :f :delete, :value ["key:1:0" nil]}
{:index 6, :time 9, :type :ok, :process 1, :node 2, :f :read, :value ["key:1:0" "a"]}
{:index 7, :time 9, :type :info, :process 0, :node 2, :f :write, :value ["key:1:0" "a"]}
"#;
        assert_eq!(String::from_utf8_lossy(&written), expected);
    }
}
