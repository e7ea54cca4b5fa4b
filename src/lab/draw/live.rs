//! What the nodes of a cluster have traced, as a picture.

use chainring::node::trace::{self, Watcher};
use chainring_model::kv::{Op, Value};
use chainring_proofs::picture::{Cause, Depict, Event, Heard, Picture, Sent};
use chainring_runtime::driver::{Event as Happened, Step};
use stateright::actor::{Command, Id};
use std::path::PathBuf;
use std::time::Duration;

/// The part of a run to draw.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    /// Its start, relative to the first traced step.
    pub from: Duration,
    /// Its duration.
    pub lasts: Duration,
    /// How many rows a picture may have.
    pub rows: usize,
}

/// Collects the steps to draw while traces are replayed.
struct Viewer {
    /// When the run began.
    began: Duration,
    /// The time of the last step, relative to `began`.
    last: Duration,
    part: Part,
    events: Vec<Event>,
    names: Vec<String>,
}

/// The longest text of a message: a value may have a mebibyte.
const LONGEST: usize = 300;

/// Replays the traces, and returns a picture of `part`.
pub fn picture(paths: &[PathBuf], part: Part) -> Result<Picture, String> {
    let began = trace::began(paths).map_err(|error| error.to_string())?;
    let last = Duration::ZERO;
    let mut viewer = Viewer { began, last, part, events: Vec::new(), names: Vec::new() };
    trace::watch(paths, &mut viewer).map_err(|error| error.to_string())?;
    let Viewer { mut events, names, last, .. } = viewer;
    events.sort_by_key(|event| event.at); // steps of one actor stay in order
    let picture = Picture::of(&names, events).first(part.rows).with_commands();
    if picture.steps().next().is_none() {
        return Err(format!(
            "nothing changes from {:.3} s on within {:.3} s, and the last traced step is at {:.3} s: give another \
             --from, or a longer --lasts",
            part.from.as_secs_f64(),
            part.lasts.as_secs_f64(),
            last.as_secs_f64()
        ));
    }
    let about = format!(
        "From {:.3} s on, at most {:.3} s: what has changed something, and the messages that it \
         came of.",
        part.from.as_secs_f64(),
        part.lasts.as_secs_f64()
    );
    Ok(Picture { title: "a traced run".to_string(), about: vec![about], ..picture })
}

/// A node's batches hold encoded commands, which a picture would show as bytes. The bar of a batch
/// gets their words instead, and the arrow of its request only its name.
fn decode_runs(heard: &mut Heard) {
    if let Some((_, _, op)) = &mut heard.begins
        && let Some(mut batch) = op.batch().cloned()
    {
        for run in &mut batch.runs {
            if let Some(words) = chainring_commands::describe(run) {
                *run = Value::from(&words[..]);
            }
        }
        *op = Op::of_batch(batch);
    }
    if let Some(label) = &mut heard.label
        && let Some((name @ ("ReadBatch" | "WriteBatch"), _)) = label.split_once(": ")
    {
        *label = name.to_string();
    }
}

impl Viewer {
    /// Sets an actor's display name.
    fn name(&mut self, id: Id, name: String) {
        let index = usize::from(id);
        if index >= self.names.len() {
            self.names.resize(index + 1, "-".to_string());
        }
        self.names[index] = name;
    }
}

impl<A: Depict<Random = ()>> Watcher<A> for Viewer {
    fn starts(&mut self, process: u32, id: Id, actor: &A) {
        self.name(id, format!("{}{process}", actor.letter()));
    }

    fn sees(&mut self, step: &Step<'_, A>, before: &A::State) {
        let at = step.now.saturating_sub(self.began);
        self.last = self.last.max(at);
        if at < self.part.from || at >= self.part.from.saturating_add(self.part.lasts) {
            return;
        }
        let mut cause = match step.event {
            Happened::Start { .. } => Cause::Starts,
            Happened::Deliver { src, msg } => {
                Cause::Hears(Heard::on::<A>(*src, msg, A::route(*src, step.id, before)))
            }
            Happened::Timeout { timer } => Cause::Fires(format!("{timer:?}")),
            Happened::Random { random: () } => return, // no actor of ours chooses anything
        };
        if let Cause::Hears(Heard { from, begins: Some(_), .. }) = &cause {
            let gateway = self.names.get(usize::from(step.id)).cloned().unwrap_or_default();
            self.name(*from, format!("clients of {gateway}"));
        }
        if let Cause::Hears(heard) = &mut cause {
            decode_runs(heard);
        }
        if let Cause::Hears(heard) = &mut cause
            && let Some((end, _)) = heard.text.char_indices().nth(LONGEST)
        {
            heard.text.truncate(end);
            heard.text.push('…');
        }
        let mut event = Event::of_run(at, step.id, cause);
        event.mark(A::marks(before, step.state));
        for command in step.out {
            if let Command::Send(dst, msg) = command {
                event.send(Sent::of::<A>(*dst, msg));
            }
        }
        self.events.push(event);
    }
}
