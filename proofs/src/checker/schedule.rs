//! Taking a model through a schedule of actions, an adversary's: a run that is too deep to be
//! searched for is kept as a regression.
//!
//! A schedule is lines, or parts between semicolons, of these forms; `//` begins a remark. Actors
//! are called by what they are and their number among those: `r0` a replica of a chain, `n0` a node
//! of a ring, `g0` a gateway, `s0` a client's script, `c0` a coordinator, `o0` an oracle.
//!
//! ```text
//! g0 > r0: Request                deliver the Request that g0 sent to r0
//! r0 > r1 > r2: Update            r0's Update to r1, then r1's to r2
//! c0 > r0, r1, g0: Install        to each of these, in this order
//! c1, c2 > c0: Promise            from each of these
//! r0 > r1: Update epoch: 3 & #2   one that shows both of this when it is printed
//! r0: Resend                      let a timer fire; c0: Suspect(r1)
//! r0: crash                       and  r0: recover
//! r0: perform                     carry out a command, where steps have crash points
//! r0: sync                        its disk has what a message waits for, where disks are slow
//! r0: crash after 1               it crashes when its disk has one save that no message waits for
//! g0 > r0: drop Request           lose a message for good, where the network loses
//! ```
//!
//! A step must be possible and change something. Where several messages fit, the one that sorts
//! last is taken: the highest epoch, index or ballot. What is said of a message or a timer is
//! compared with how Rust prints it, but that `Id(1)` is called by its name. A message may also be
//! named as the model prints it, by its meaning: `ReadBatch` for a `Request`.

use crate::checker::checked::Action;
use crate::checker::run::{Trace, Verdict};
use crate::picture::{Depict, named};
use stateright::actor::{ActorModelAction, Id};
use stateright::{Expectation, Model};
use std::fmt::Debug;

/// What came of following a schedule.
#[derive(Clone, Debug)]
pub struct Followed {
    /// How the property fell, if it did; or how it was reached, if it is one of the *sometimes*.
    pub fell: Option<Verdict>,
    /// The step that cannot be read, or that was not possible, and what was.
    pub stuck: Option<String>,
    /// The steps that were taken.
    pub trace: Trace,
}

/// The id of the first of those who say something and are no actors of a model: operators, and
/// gateways that are gone.
pub(crate) const OUTSIDE: usize = 60;

/// What actors are called, by id: by the letter of their kind, and their number among those. Those
/// outside are `x0` and so on.
pub fn names<A: Depict>(actors: &[A]) -> Vec<String> {
    let nobody = std::iter::repeat_n('-', OUTSIDE - actors.len());
    let letters = actors.iter().map(Depict::letter).chain(nobody).chain(['x'; 4]);
    let letters: Vec<_> = letters.collect();
    let name = |(place, letter): (usize, &char)| {
        let before = letters[..place].iter().filter(|other| *other == letter).count();
        format!("{letter}{before}")
    };
    letters.iter().enumerate().map(name).collect()
}

/// Takes a model from a first state until the property `until` falls (or is reached), a step is not
/// possible, or the schedule ends. A property of dead ends falls if the schedule ends in one. A
/// model has several first states if it matters which actors are to crash: then it is the one from
/// which the schedule goes furthest.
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
    // Whether the property falls here, or is reached.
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
    for (line, pattern) in patterns {
        let steps = possible(&state);
        let find = |print: &dyn Fn(&W::Action) -> String| {
            steps.iter().rfind(|(.., action)| pattern.fits(action, &|| print(action)))
        };
        let Some((place, next, action)) = find(&released).or_else(|| find(&decoded)) else {
            let can = steps.iter().map(|(.., action)| format!("\n    {}", decoded(action)));
            let (number, can) = (trace.steps.len() + 1, can.collect::<String>());
            let stuck = format!("step {number}, `{line}`, is not possible; what is:{can}");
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

/// What is asked of a message or a timer: how it begins, and what it shows.
#[derive(Clone)]
struct What(String, Vec<String>);

impl What {
    fn parse(text: &str) -> Self {
        let (name, parts) = text.split_once(' ').unwrap_or((text, ""));
        let parts = parts.split('&').map(str::trim).filter(|part| !part.is_empty());
        What(name.to_string(), parts.map(str::to_string).collect())
    }

    /// Compares this with the message or timer in a printed step.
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

/// The steps of a schedule, each with the line that it is from.
fn parse<'a>(schedule: &'a str, names: &[String]) -> Result<Vec<(&'a str, Pattern)>, String> {
    let lines = schedule.lines().map(|line| line.split("//").next().unwrap_or_default());
    let lines = lines.flat_map(|line| line.split(';')).map(str::trim);
    let mut steps = Vec::new();
    for line in lines.filter(|line| !line.is_empty()) {
        let no_step = || format!("`{line}` is no step: write `r0: crash`, or `g0 > r0: Request`");
        let (who, what) = line.split_once(": ").ok_or_else(no_step)?;
        let stations: Result<Vec<_>, _> = who.split('>').map(|list| ids(list, names)).collect();
        let stations = stations.map_err(|why| format!("`{line}`: {why}"))?;
        steps.extend(patterns(&stations, what.trim()).into_iter().map(|step| (line, step)));
    }
    Ok(steps)
}

/// The actors of a list.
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

/// The steps of a line: of these actors, or from each list of them to the next.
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

/// A message or timer as schedules speak of it: without the wrapper of a coordinator's, and with
/// names.
fn print(value: &impl Debug, names: &[String]) -> String {
    named(&format!("{value:?}"), names)
}

/// An action as schedules speak of it.
pub fn show<Msg: Debug, Timer: Debug>(
    action: &Action<ActorModelAction<Msg, Timer, ()>>,
    names: &[String],
) -> String {
    show_with(action, names, &|_, _, msg| format!("{msg:?}"))
}

/// Chooses the model's own line for a step, unless the caller has other names for the actors.
pub(crate) fn show_decoded(own: String, released: String) -> String {
    if own.split(": ").next() == released.split(": ").next() { own } else { released }
}

/// Prints an action, with a function that prints a message from its sender to its receiver.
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
