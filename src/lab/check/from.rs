//! `chainring check --from`: searches for violations from a given moment of a traced run.

use super::CheckArgs;
use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::file;
use crate::lab::draw;
use crate::lab::story;
use chainring::config::Protocol;
use chainring::node::trace::{self, ChainRole, RingRole, Watcher};
use chainring_model::Mechanism;
use chainring_model::chain::{Message, Timer};
use chainring_model::coordinator;
use chainring_proofs::chain::moment::{Future, Moment};
use chainring_proofs::checker::run::{Options, Watcher as Progress, grouped};
use chainring_proofs::picture::Ending;
use chainring_runtime::driver::{Event, Step};
use clap::Args;
use stateright::actor::{Actor, Command, Id};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// From which moment on, and what may happen then.
#[derive(Args, Debug)]
pub struct FromArgs {
    /// Explore what could still go wrong in a real run: give the files of `chainring node --trace`
    /// from all nodes of a chain that ran on one machine.
    #[arg(
        long = "from",
        value_name = "FILE",
        num_args = 1..,
        conflicts_with_all = ["models", "list", "deep", "mutants", "liveness", "certificate", "simulate"]
    )]
    pub files: Vec<PathBuf>,
    /// With --from: at which moment, in seconds since the first traced step. [default: the last]
    #[arg(long, value_name = "SECONDS", requires = "files", conflicts_with = "models", value_parser = draw::seconds)]
    at: Option<Duration>,
    /// With --from: how often a member may be suspected and removed from the view.
    #[arg(long, value_name = "N", requires = "files", conflicts_with = "models", default_value = "1", value_parser = clap::value_parser!(u64).range(0..=9))]
    suspicions: u64,
    /// With --from: for how long to explore, in seconds.
    #[arg(long, value_name = "SECONDS", requires = "files", conflicts_with = "models", default_value = "60", value_parser = draw::seconds)]
    most: Duration,
    /// With --from: where to draw what goes wrong.
    #[arg(
        long,
        value_name = "FILE",
        requires = "files",
        conflicts_with = "models",
        default_value = "run.html"
    )]
    out: PathBuf,
}

/// The state of an actor in a real node.
type State = <ChainRole as Actor>::State;

/// The state of a traced run, replayed up to some moment.
struct Seen {
    until: Option<Duration>,
    /// When the last step was taken.
    last: Duration,
    /// Each actor's latest state.
    states: BTreeMap<Id, State>,
    /// The timers that are set: since when, and for how long.
    timers: HashMap<(Id, Timer), (Duration, Range<Duration>)>,
    /// The messages in flight: how often each was sent, minus how often it was received.
    under_way: HashMap<(Id, Id, Message), i64>,
}

impl Watcher<ChainRole> for Seen {
    fn sees(&mut self, step: &Step<'_, ChainRole>, _: &State) {
        let Step { id, now, .. } = *step;
        if self.until.is_some_and(|until| now > until) {
            return;
        }
        self.last = self.last.max(now);
        match step.event {
            Event::Start { .. } => self.timers.retain(|(of, _), _| *of != id),
            Event::Deliver { src, msg } => {
                *self.under_way.entry((*src, id, msg.clone())).or_default() -= 1;
            }
            Event::Timeout { timer } => drop(self.timers.remove(&(id, *timer))),
            Event::Random { .. } => {}
        }
        for command in step.out {
            match command {
                // Messages to clients reach no actor.
                Command::Send(_, Message::Opened(_) | Message::Return(_) | Message::Scanned(_)) => {
                }
                // It arrives as the message whose bytes it has.
                Command::Send(dst, Message::Committed(it)) if *dst != id => {
                    *self.under_way.entry((id, *dst, Message::Durable(*it))).or_default() += 1;
                }
                Command::Send(dst, msg) => {
                    *self.under_way.entry((id, *dst, msg.clone())).or_default() += 1;
                }
                Command::SetTimer(timer, lasts) => {
                    self.timers.insert((id, *timer), (now, lasts.clone()));
                }
                Command::CancelTimer(timer) => drop(self.timers.remove(&(id, *timer))),
                Command::Save(_) | Command::ChooseRandom(..) => {}
            }
        }
        self.states.insert(id, step.state.clone());
    }
}

/// `--from` supports only chains.
impl Watcher<RingRole> for Seen {}

/// Searches from the traced moment, and shows progress. Succeeds only if it finds no violation.
pub fn check(
    CheckArgs { from: args, verbose, .. }: &CheckArgs,
    crashes: u8,
    lacks: Option<Mechanism>,
    watch: impl Fn() -> Progress,
    clear: impl Fn(),
) -> Result<ExitCode, String> {
    let first = args.files.first().cloned().unwrap_or_default();
    let header = chainring_runtime::trace::about(&first).map_err(|error| error.to_string())?;
    let cluster = file::parse(header, &first)?;
    if cluster.protocol != Protocol::Chain || cluster.chains().count() != 1 {
        return Err("a model can go on from the traces of a single chain only".to_string());
    }
    let began = trace::began(&args.files).map_err(|error| error.to_string())?;
    let mut seen = Seen {
        until: args.at.map(|at| began.saturating_add(at)),
        last: began,
        states: BTreeMap::new(),
        timers: HashMap::new(),
        under_way: HashMap::new(),
    };
    trace::watch_roles(&args.files, &mut seen).map_err(|error| error.to_string())?;
    seen.forget_standbys();
    let moment = seen.moment()?;
    let FromArgs { suspicions: views, most, .. } = *args;
    let future = Future { crashes, views, copies: cluster.copies(1), most };
    let options = Options { progress: Some(watch()), ..Options::default() };
    let explored = moment.explore(lacks, future, &options);
    clear();
    let (report, picture) = explored?;
    let (states, seconds) = (grouped(report.unique_states), report.seconds);
    say!("{}: {states} states in {seconds:.1} s", report.configuration);
    let fallen = report.properties.iter().find(|verdict| !verdict.stands);
    if let (Some(verdict), Some(mut picture)) = (fallen, picture) {
        say!("`{}` can still be violated:", verdict.property);
        story::say(&picture, verdict.property, *verbose);
        picture.title = "What could still go wrong".to_string();
        picture.ending = Some(Ending::of(verdict.property));
        draw::write(&picture, &args.out)?;
        return Ok(ExitCode::FAILURE);
    }
    let extent = if report.exhaustive { "from there on" } else { "as far as it was explored" };
    say!("nothing can go wrong {extent}");
    let evidence = Evidence::of(if report.exhaustive { report.unique_states } else { 0 }, false);
    Ok(Claims::one("nothing can go wrong", evidence).exit_code(super::limits::INCOMPLETE))
}

impl Seen {
    /// Every node runs a coordinator. The model has only those that a view names.
    fn forget_standbys(&mut self) {
        let views = self.states.values().filter_map(State::view);
        let named: BTreeSet<Id> = views.flat_map(|view| view.coordinators.clone()).collect();
        let coordinators =
            self.states.iter().filter(|(_, it)| matches!(it, State::Coordinator(..)));
        let standbys: Vec<Id> =
            coordinators.map(|(id, _)| *id).filter(|id| !named.contains(id)).collect();
        let is_standby = |id: &Id| standbys.contains(id);
        self.states.retain(|id, _| !is_standby(id));
        self.timers.retain(|(id, _), _| !is_standby(id));
        self.under_way.retain(|(src, dst, _), _| !is_standby(src) && !is_standby(dst));
    }

    /// Returns the state that the run has reached. An actor with an overdue timer counts as down,
    /// since its node was killed or paused.
    fn moment(self) -> Result<Moment, String> {
        /// How late a timer may fire on a busy machine.
        const TURN: Duration = Duration::from_millis(500);
        let until = self.until.unwrap_or(self.last).min(self.last);
        let is_overdue = |(since, lasts): &(Duration, Range<Duration>)| {
            lasts.end.saturating_add(*since).saturating_add(TURN) < until
        };
        let timers = self.timers.iter();
        let overdue = timers.filter(|(_, armed)| is_overdue(armed)).map(|((id, _), _)| *id);
        let down: BTreeSet<_> = overdue.collect();
        let mut moment = Moment::default();
        for (id, state) in &self.states {
            moment.add_actor(*id, state.clone(), !down.contains(id))?;
        }
        let running = self.timers.into_iter().filter(|((id, _), _)| !down.contains(id));
        let mut timers: Vec<_> = running.collect();
        timers.sort_by_key(|((id, _), (since, _))| (*since, *id));
        for ((id, timer), (_, lasts)) in timers {
            moment.set(id, timer, as_in_models(timer).unwrap_or(lasts));
        }
        for ((src, dst, msg), count) in self.under_way {
            if count > 0 {
                moment.add_message(src, dst, msg);
            }
        }
        Ok(moment)
    }
}

/// How long a model arms a timer of a lease for. The model compares these timers by their lengths,
/// so those that it inherits must not have the lengths of another cluster file.
fn as_in_models(timer: Timer) -> Option<Range<Duration>> {
    let coordinator::Timeouts { lease, grant, .. } = coordinator::Timeouts::default();
    match timer {
        Timer::Lapse(_) => Some(lease..lease),
        Timer::Views(coordinator::Timer::Expire(_)) => Some(grant..grant),
        _ => None,
    }
}
