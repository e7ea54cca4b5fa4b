//! Schedules: scripted runs of a model. They keep runs that are too deep for a search as regression
//! tests.
//!
//! Steps are separated by newlines or semicolons, and `//` starts a comment. An actor's name is its
//! role's letter and its number in that role: `r0` is a chain replica, `n0` a ring node, `g0` a
//! gateway, `s0` a client script, `c0` a coordinator and `o0` an oracle.
//!
//! ```text
//! g0 > r0: Request                deliver the Request that g0 sent to r0
//! r0 > r1 > r2: Update            r0's Update to r1, then r1's to r2
//! c0 > r0, r1, g0: Install        to each of these, in this order
//! c1, c2 > c0: Promise            from each of these
//! r0 > r1: Update epoch: 3 & #2   one whose printed form contains both parts
//! r0: Resend                      let a timer fire; c0: Suspect(r1)
//! r0: crash                       and  r0: recover
//! r0: perform                     carry out a command, where steps have crash points
//! r0: sync                        sync the save that a message waits for, on a slow disk
//! r0: crash after 1               crash after syncing one save that no message waits for
//! g0 > r0: drop Request           lose a message for good, where the network loses
//! ```
//!
//! A step must be enabled and change the state. If several messages match, the one that sorts last
//! is taken: the highest epoch, index or ballot. Patterns are matched against the `Debug` output of
//! a message or timer, with ids such as `Id(1)` replaced by names. A message may also be named as
//! the model prints it, by its meaning: `ReadBatch` for a `Request`.

use crate::checker::checked::Action;
use crate::checker::run::{Trace, Verdict};
use crate::picture::{Depict, named};
use stateright::actor::{ActorModelAction, Id};
use stateright::{Expectation, Model};
use std::fmt::Debug;

/// The result of following a schedule.
#[derive(Clone, Debug)]
pub struct Followed {
    /// The verdict, if the target property was violated or, for a *sometimes* property, reached.
    pub fell: Option<Verdict>,
    /// An error message if a step could not be parsed or was not enabled.
    pub stuck: Option<String>,
    /// The steps that were taken.
    pub trace: Trace,
}

/// The first id for senders outside a model: operators, and gateways that no longer exist.
pub(crate) const OUTSIDE: usize = 60;

/// Returns each actor's name by id: its role's letter and its number in that role. Senders outside
/// the model are `x0`, `x1` and so on.
pub fn names<A: Depict>(actors: &[A]) -> Vec<String> {
    let nobody = std::iter::repeat_n('-', OUTSIDE.saturating_sub(actors.len()));
    let letters = actors.iter().map(Depict::letter).chain(nobody).chain(['x'; 4]);
    let letters: Vec<_> = letters.collect();
    let name = |(place, letter): (usize, &char)| {
        let before = letters[..place].iter().filter(|other| *other == letter).count();
        format!("{letter}{before}")
    };
    letters.iter().enumerate().map(name).collect()
}

/// Follows a schedule until the property `until` is violated (or reached), a step is not enabled,
/// or the schedule ends. An `eventually` property is violated if the schedule ends in a terminal
/// state that does not satisfy it. If the model has several initial states, one per choice of
/// crashing actors, returns the run that gets furthest.
///
/// # Panics
/// When the model has no property `until`.
pub fn follow<W, Msg, Timer>(
    model: &W,
    names: &[String],
    schedule: &str,
    until: Option<&str>,
) -> Followed
where
    W: Model<Action = Action<ActorModelAction<Msg, Timer, ()>>>,
    W::State: Clone,
    Msg: Clone + Debug,
    Timer: Clone + Debug,
{
    let starts = 0..model.init_states().len();
    let followed = starts.map(|start| follow_from(model, start, names, schedule, until));
    let furthest = followed.max_by_key(|it| (it.fell.is_some(), it.trace.steps.len()));
    furthest.expect("a model has a first state")
}

fn follow_from<W, Msg, Timer>(
    model: &W,
    start: usize,
    names: &[String],
    schedule: &str,
    until: Option<&str>,
) -> Followed
where
    W: Model<Action = Action<ActorModelAction<Msg, Timer, ()>>>,
    W::State: Clone,
    Msg: Clone + Debug,
    Timer: Clone + Debug,
{
    let properties = model.properties();
    let property = until.map(|until| {
        let property = properties.iter().find(|property| property.name == until);
        property.unwrap_or_else(|| panic!("no property `{until}`"))
    });
    let mut state = model.init_states().remove(start);
    let mut trace = Trace { steps: Vec::new(), path: start.to_string() };
    let verdict = |trace: &Trace| {
        let expectation = property?.expectation.clone();
        Some(Verdict::new(property?.name, expectation, Some(trace.clone()), false))
    };
    // Whether the state violates the property or, for a `sometimes` property, reaches it.
    let shows = |state: &W::State| {
        property.is_some_and(|property| {
            let sought = property.expectation == Expectation::Sometimes;
            property.expectation != Expectation::Eventually
                && (property.condition)(model, state) == sought
        })
    };
    let possible = |state: &W::State| -> Vec<_> {
        let mut actions = Vec::new();
        model.actions(state, &mut actions);
        let possible = actions.into_iter().enumerate().filter_map(|(place, action)| {
            Some((place, model.next_state(state, action.clone())?, action))
        });
        possible.collect()
    };
    let patterns = match parse(schedule, names) {
        Ok(patterns) => patterns,
        Err(why) => return Followed { fell: None, stuck: Some(why), trace },
    };
    let released = |action: &W::Action| show(action, names);
    let decoded = |action: &W::Action| show_decoded(model.format_action(action), released(action));
    // The released actor prints a `Durable` as `Committed` only if it knows the receiver's view.
    let to_head = |action: &W::Action| decoded(action).replacen(": Durable ", ": Committed ", 1);
    for (line, pattern) in patterns {
        let steps = possible(&state);
        let find = |print: &dyn Fn(&W::Action) -> String| {
            steps.iter().rfind(|(.., action)| pattern.fits(action, &|| print(action)))
        };
        let by_earlier_name = |names| find(&|action| renamed(released(action), names));
        let found = find(&released).or_else(|| find(&decoded)).or_else(|| find(&to_head));
        let found = found.or_else(|| EARLIER_NAMES.into_iter().find_map(by_earlier_name));
        let Some((place, next, action)) = found else {
            let can = steps.iter().map(|(.., action)| format!("\n    {}", decoded(action)));
            let (number, can) = (trace.steps.len() + 1, can.collect::<String>());
            let stuck = format!("step {number}, `{line}`, is not possible; possible steps:{can}");
            return Followed { fell: None, stuck: Some(stuck), trace };
        };
        trace.steps.push(decoded(action));
        trace.path += &format!("/{place}");
        state = next.clone();
        if shows(&state) {
            return Followed { fell: verdict(&trace), stuck: None, trace };
        }
    }
    let is_trapped = property.is_some_and(|property| {
        property.expectation == Expectation::Eventually
            && !(property.condition)(model, &state)
            && possible(&state).is_empty()
    });
    Followed { fell: verdict(&trace).filter(|_| is_trapped), stuck: None, trace }
}

/// The names of a chain's messages, each with the one that schedules for earlier releases use.
const EARLIER_NAMES: [(&str, &str); 10] = [
    ("Synced", "Durable"),
    ("Committed", "Durable"),
    ("CommitNotice", "Update"),
    ("CommitQuery", "Unsure"),
    ("DataDiverged { epoch", "Resumed { since"),
    ("Join", "Views(Report(Join))"),
    ("Leave", "Views(Report(Leave))"),
    ("Leave", "Views(Report(Silent { epoch: 18446744073709551615 }))"),
    ("Rebootstrap", "Views(Report(Rebootstrap"),
    ("Rebootstrap", "Views(Report(BeginAnew"),
];

/// Returns a printed step with the earlier name of its message, if that has this name.
fn renamed(step: String, (name, earlier): (&str, &str)) -> String {
    let Some((actors, msg)) = step.split_once(": ") else { return step };
    let msg = msg.strip_prefix("drop ").unwrap_or(msg);
    msg.strip_prefix(name).map_or(step.clone(), |fields| format!("{actors}: {earlier}{fields}"))
}

/// One step of a schedule.
enum Pattern {
    Deliver { src: Id, dst: Id, what: What },
    Drop { src: Id, dst: Id, what: What },
    Timeout(Id, What),
    Crash(Id),
    Recover(Id),
    Perform(Id),
    Sync(Id),
    CrashAfter(Id, usize),
}

/// A pattern for a printed message or timer: its name, and substrings that it must contain.
#[derive(Clone)]
struct What(String, Vec<String>);

impl What {
    fn parse(text: &str) -> Self {
        let (name, parts) = text.split_once(' ').unwrap_or((text, ""));
        let parts = parts.split('&').map(str::trim).filter(|part| !part.is_empty());
        What(name.to_string(), parts.map(str::to_string).collect())
    }

    /// Returns whether the pattern matches the message or timer in a printed step.
    fn fits(&self, line: &str) -> bool {
        let What(name, parts) = self;
        let text = line.split_once(": ").map_or(line, |(_, text)| text);
        let text = text.strip_prefix("drop ").unwrap_or(text);
        let whole = |rest: &str| !rest.starts_with(|next: char| next.is_alphanumeric());
        text.strip_prefix(name.as_str()).is_some_and(whole)
            && parts.iter().all(|part| text.contains(part.as_str()))
    }
}

impl Pattern {
    fn fits<Msg, Timer>(
        &self,
        action: &Action<ActorModelAction<Msg, Timer, ()>>,
        line: &dyn Fn() -> String,
    ) -> bool {
        use ActorModelAction as Step;
        let step = match (self, action) {
            (_, Action::Step(step)) => step,
            (pattern, Action::Perform(of)) => {
                return matches!(pattern, Pattern::Perform(id) if id == of);
            }
            (pattern, Action::CrashAfter(of, kept)) => {
                return matches!(pattern, Pattern::CrashAfter(id, it) if (id, it) == (of, kept));
            }
            (pattern, Action::Sync(of)) => {
                return matches!(pattern, Pattern::Sync(id) if id == of);
            }
        };
        match (self, step) {
            (Pattern::Deliver { src, dst, what }, Step::Deliver { src: from, dst: to, .. }) => {
                src == from && dst == to && what.fits(&line())
            }
            (Pattern::Drop { src, dst, what }, Step::Drop(envelope)) => {
                *src == envelope.src && *dst == envelope.dst && what.fits(&line())
            }
            (Pattern::Timeout(id, what), Step::Timeout(of, _)) => id == of && what.fits(&line()),
            (Pattern::Crash(id), Step::Crash(of)) => id == of,
            (Pattern::Recover(id), Step::Recover(of)) => id == of,
            _ => false,
        }
    }
}

/// Parses a schedule into steps, each with its source line.
fn parse<'a>(schedule: &'a str, names: &[String]) -> Result<Vec<(&'a str, Pattern)>, String> {
    let lines = schedule.lines().map(|line| line.split("//").next().unwrap_or_default());
    let lines = lines.flat_map(|line| line.split(';')).map(str::trim);
    let mut steps = Vec::new();
    for line in lines.filter(|line| !line.is_empty()) {
        let no_step =
            || format!("`{line}` is not a step: write `r0: crash`, or `g0 > r0: Request`");
        let (who, what) = line.split_once(": ").ok_or_else(no_step)?;
        let stations: Result<Vec<_>, _> = who.split('>').map(|list| ids(list, names)).collect();
        let stations = stations.map_err(|why| format!("`{line}`: {why}"))?;
        steps.extend(patterns(&stations, what.trim()).into_iter().map(|step| (line, step)));
    }
    Ok(steps)
}

/// Parses a comma-separated list of actor names.
fn ids(list: &str, names: &[String]) -> Result<Vec<Id>, String> {
    let id = |name: &str| {
        let place = names.iter().position(|known| known == name);
        place.map(Id::from).ok_or_else(|| format!("the model has no actor `{name}`"))
    };
    let ids: Vec<_> = list.split(',').map(str::trim).map(id).collect::<Result<_, _>>()?;
    if ids.len() > names.len() {
        return Err("a list names more actors than the model has".to_string());
    }
    Ok(ids)
}

/// Expands one schedule line into steps. `stations` holds the line's `>`-separated lists of actors.
/// A single list yields one step per actor. Otherwise there is one step per message, from each
/// actor in a list to each actor in the next list.
fn patterns(stations: &[Vec<Id>], what: &str) -> Vec<Pattern> {
    if let [alone] = stations {
        let step = |id: &Id| match what {
            "crash" => Pattern::Crash(*id),
            "recover" => Pattern::Recover(*id),
            "perform" => Pattern::Perform(*id),
            "sync" => Pattern::Sync(*id),
            other => match other.strip_prefix("crash after ").map(str::parse) {
                Some(Ok(count)) => Pattern::CrashAfter(*id, count),
                _ => Pattern::Timeout(*id, What::parse(other)),
            },
        };
        return alone.iter().map(step).collect();
    }
    let mut steps = Vec::new();
    for hop in stations.windows(2) {
        let pairs = hop[0].iter().flat_map(|src| hop[1].iter().map(move |dst| (*src, *dst)));
        steps.extend(pairs.map(|(src, dst)| match what.strip_prefix("drop ") {
            Some(what) => Pattern::Drop { src, dst, what: What::parse(what) },
            None => Pattern::Deliver { src, dst, what: What::parse(what) },
        }));
    }
    steps
}

/// Formats a message or timer for a schedule, with actor names and without the `Views` wrapper.
fn print(value: &impl Debug, names: &[String]) -> String {
    named(&format!("{value:?}"), names)
}

/// Formats an action as a schedule line.
pub fn show<Msg: Debug, Timer: Debug>(
    action: &Action<ActorModelAction<Msg, Timer, ()>>,
    names: &[String],
) -> String {
    show_with(action, names, &|_, _, msg| format!("{msg:?}"))
}

/// Chooses between two descriptions of a step: `own`, which the model printed, and `released`,
/// which uses the caller's actor names. Returns `own` unless the actor names differ.
pub(crate) fn show_decoded(own: String, released: String) -> String {
    if own.split(": ").next() == released.split(": ").next() { own } else { released }
}

/// Formats an action as a schedule line. `message` formats a message, given its sender and
/// receiver.
pub(crate) fn show_with<Msg, Timer: Debug>(
    action: &Action<ActorModelAction<Msg, Timer, ()>>,
    names: &[String],
    message: &dyn Fn(Id, Id, &Msg) -> String,
) -> String {
    let name = |id: &Id| names.get(usize::from(*id)).map_or("somebody", String::as_str);
    let step = match action {
        Action::Step(step) => step,
        Action::Perform(id) => return format!("{}: perform", name(id)),
        Action::Sync(id) => return format!("{}: sync", name(id)),
        Action::CrashAfter(id, count) => return format!("{}: crash after {count}", name(id)),
    };
    match step {
        ActorModelAction::Deliver { src, dst, msg } => {
            format!("{} > {}: {}", name(src), name(dst), named(&message(*src, *dst, msg), names))
        }
        ActorModelAction::Drop(envelope) => {
            let (src, dst) = (name(&envelope.src), name(&envelope.dst));
            let text = message(envelope.src, envelope.dst, &envelope.msg);
            format!("{src} > {dst}: drop {}", named(&text, names))
        }
        ActorModelAction::Timeout(id, timer) => format!("{}: {}", name(id), print(timer, names)),
        ActorModelAction::Crash(id) => format!("{}: crash", name(id)),
        ActorModelAction::Recover(id) => format!("{}: recover", name(id)),
        ActorModelAction::SelectRandom { actor, random, .. } => {
            format!("{}: choose {random:?}", name(actor))
        }
    }
}
