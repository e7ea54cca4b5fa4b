//! Records and replays traces of test actors.

use chainring_runtime::disk::MemoryDisk;
use chainring_runtime::driver::{Driver, Handle, Observer, Step};
use chainring_runtime::store::LmdbStore;
use chainring_runtime::trace::{
    self, Recording, ReplayActor, ReplayError, TraceFile, Traced, Tracer, digest_of,
};
use chainring_runtime::whole::WholeDisk;
use chainring_store::{OrderedKey, Store};
use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::path::Path;
use std::time::{Duration, Instant};

/// The only key in the test store. Its value is the running sum.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
struct Sum;

impl OrderedKey for Sum {
    fn to_bytes(&self) -> Vec<u8> {
        vec![0]
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        (bytes == [0]).then_some(Sum)
    }
}

type Sums = LmdbStore<Sum, u64>;

/// Adds each received number, multiplied by `times`, and replies with the sum.
struct Adder {
    times: u64,
}

impl Actor for Adder {
    type Msg = u64;
    type Timer = ();
    type State = Option<Sums>;
    type Storage = Sums;
    type Random = ();

    fn on_start(&self, _: Id, saved: &Option<Sums>, _: &mut Out<Self>) -> Option<Sums> {
        saved.clone()
    }

    fn on_msg(
        &self,
        _: Id,
        state: &mut Cow<Option<Sums>>,
        src: Id,
        heard: u64,
        out: &mut Out<Self>,
    ) {
        let Some(store) = state.to_mut() else { return };
        let sum = store.get(&Sum).unwrap_or(0) + heard * self.times;
        store.put(Sum, sum);
        out.save(store.clone());
        out.send(src, sum);
    }
}

/// Rebuilds an `Adder` from the factor in the trace header. `OTHERWISE` is added to the factor, to
/// simulate a changed program.
struct Adders<const OTHERWISE: u64>;

impl<const OTHERWISE: u64> Traced for Adders<OTHERWISE> {
    type Storage = Sums;
    type Msg = u64;
    type Timer = ();
    type State = Option<Sums>;
    type Actor = Adder;

    fn digest(state: &Option<Sums>, _: u64) -> u64 {
        digest_of(state)
    }

    fn stopped() -> Option<Sums> {
        None
    }

    fn actors(process: u32, about: &str) -> Result<Vec<ReplayActor<Adder>>, String> {
        let times: u64 = about.parse().map_err(|_| format!("`{about}` is no number"))?;
        let adder = Adder { times: times + OTHERWISE };
        Ok(vec![(Id::from(process as usize), adder, Some(Id::from(9)))])
    }

    fn judge(_: Id, _: &Option<Sums>, number: &u64) -> Result<bool, String> {
        if *number < 100 { Ok(true) } else { Err(format!("{number} is too much")) }
    }
}

/// An observer that records an `Adder`'s trace. It passes each timestamp through `clock`, so that a
/// test can simulate a faulty clock.
struct Watch {
    tracer: Tracer,
    clock: fn(Duration) -> Duration,
}

impl Observer<Adder> for Watch {
    fn step(&mut self, step: Step<'_, Adder>, trace: &mut Vec<u8>) {
        let now = (self.clock)(step.now);
        self.tracer.step::<Adders<0>>(&Step { now, ..step }, trace);
    }
}

/// Runs an adder on a non-empty store until it has handled `numbers` messages.
fn run(file: &Path, process: u32, numbers: u64, clock: fn(Duration) -> Duration) {
    let mut store = Sums::in_memory();
    store.put(Sum, 5);
    let id = Id::from(process as usize);
    let trace = TraceFile::append(file, process, "3").expect("a trace can be written");
    let driver = Driver::new(id, Adder { times: 3 }, MemoryDisk::holding(store));
    let actor = driver
        .observed(Watch { tracer: Tracer::default(), clock }, trace)
        .spawn(())
        .expect("it starts");
    tell(actor, numbers);
}

/// Sends `numbers` messages to an actor, waits until it has handled them, and stops it.
fn tell<M: From<u64> + Send + 'static>(actor: Handle<M>, numbers: u64) {
    for number in 0..numbers {
        assert!(actor.inbox().try_deliver(Id::from(9), number.into()));
    }
    let end = Instant::now() + Duration::from_secs(30);
    while actor.counters().steps < numbers + 1 {
        assert!(Instant::now() < end, "{:?}", actor.counters());
        std::thread::yield_now();
    }
    actor.stop();
    actor.join().expect("it ends well");
}

#[test]
fn any_actor_does_again_what_it_did_and_another_one_does_not() {
    let directory = tempfile::tempdir().expect("a directory can be made");
    let file = directory.path().join("trace");
    // Run the actor twice, appending both executions to the same trace file.
    run(&file, 1, 100, |now| now);
    run(&file, 1, 10, |now| now);
    assert_eq!(trace::about(&file).expect("it has a header"), "3");
    let files = [file];
    let seen = trace::replay::<Adders<0>>(&files, None).expect("it does the same again");
    assert_eq!((seen.files, seen.starts, seen.steps), (1, 2, 112));
    assert_eq!((seen.received, seen.from_elsewhere, seen.calls), (0, 110, 110));
    let other = trace::replay::<Adders<1>>(&files, None).expect_err("it adds otherwise");
    // Step 1 is the start and step 2 adds zero, so step 3 is the first to differ.
    assert!(matches!(other, ReplayError::Disagrees { step: 3, actor: 1, .. }), "{other}");
}

#[test]
fn a_clock_that_goes_back_is_found_out() {
    let directory = tempfile::tempdir().expect("a directory can be made");
    let file = directory.path().join("trace");
    run(&file, 1, 100, |now| Duration::MAX - now);
    let found = trace::replay::<Adders<0>>(&[file], None).expect_err("no clock does that");
    assert!(matches!(found, ReplayError::Untimely { actor: 1, .. }), "{found}");
}

#[test]
fn a_client_that_calls_wrongly_is_found_out() {
    let directory = tempfile::tempdir().expect("a directory can be made");
    let file = directory.path().join("trace");
    run(&file, 7, 101, |now| now);
    let found = trace::replay::<Adders<0>>(&[file], None).expect_err("the last number is too much");
    // The actor's startup counts as step 1, so message 101 is step 102.
    assert!(matches!(found, ReplayError::WrongCall { step: 102, node: 7, .. }), "{found}");
}

/// Keeps the greatest number received, in a `WholeDisk`.
struct Greatest;

impl Actor for Greatest {
    type Msg = u64;
    type Timer = ();
    type State = u64;
    type Storage = u64;
    type Random = ();

    fn on_start(&self, _: Id, saved: &Option<u64>, _: &mut Out<Self>) -> u64 {
        saved.unwrap_or(0)
    }

    fn on_msg(&self, _: Id, state: &mut Cow<u64>, src: Id, heard: u64, out: &mut Out<Self>) {
        if heard > **state {
            *state.to_mut() = heard;
            out.save(heard);
        }
        out.send(src, **state);
    }
}

/// Describes a process with one `Greatest` for tracing.
struct Alone;

impl Traced for Alone {
    type Storage = u64;
    type Msg = u64;
    type Timer = ();
    type State = u64;
    type Actor = Greatest;

    fn digest(state: &u64, _: u64) -> u64 {
        *state
    }

    fn stopped() -> u64 {
        0
    }

    fn actors(process: u32, _: &str) -> Result<Vec<ReplayActor<Greatest>>, String> {
        Ok(vec![(Id::from(process as usize), Greatest, None)])
    }
}

#[test]
fn an_actor_whose_storage_is_a_value_does_again_what_it_did() {
    let directory = tempfile::tempdir().expect("a directory can be made");
    let (file, disk) = (directory.path().join("trace"), directory.path().join("disk"));
    WholeDisk::<u64>::init(&disk).expect("a disk can be made");
    // Start the actor twice, so that the second execution begins with the value that the first has
    // saved.
    for numbers in [10, 5] {
        let disk = WholeDisk::open(&disk).expect("the disk is there");
        let trace = TraceFile::append(&file, 1, "").expect("a trace can be written");
        let driver = Driver::new(Id::from(1), Greatest, disk);
        let driver = driver.observed(Recording::<Alone>::new(), trace);
        tell(driver.spawn(()).expect("it starts"), numbers);
    }
    let seen = trace::replay::<Alone>(&[file], None).expect("it does the same again");
    assert_eq!((seen.files, seen.starts, seen.steps), (1, 2, 17));
}

/// A number, and a note that its encoding leaves out.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
struct Noted(u64, #[serde(skip)] bool);

impl From<u64> for Noted {
    fn from(number: u64) -> Self {
        Noted(number, false)
    }
}

/// Answers each number with a note. It also describes its process for tracing.
struct Notes;

impl Actor for Notes {
    type Msg = Noted;
    type Timer = ();
    type State = ();
    type Storage = u64;
    type Random = ();

    fn on_start(&self, _: Id, _: &Option<u64>, _: &mut Out<Self>) {}

    fn on_msg(&self, _: Id, _: &mut Cow<()>, src: Id, heard: Noted, out: &mut Out<Self>) {
        out.send(src, Noted(heard.0, true));
    }
}

impl Traced for Notes {
    type Storage = u64;
    type Msg = Noted;
    type Timer = ();
    type State = ();
    type Actor = Notes;

    fn digest((): &(), _: u64) -> u64 {
        0
    }

    fn stopped() {}

    fn actors(process: u32, _: &str) -> Result<Vec<ReplayActor<Notes>>, String> {
        Ok(vec![(Id::from(process as usize), Notes, None)])
    }
}

#[test]
fn a_part_of_a_message_that_is_not_encoded_is_not_compared() {
    let directory = tempfile::tempdir().expect("a directory can be made");
    let file = directory.path().join("trace");
    let trace = TraceFile::append(&file, 1, "").expect("a trace can be written");
    let driver = Driver::new(Id::from(1), Notes, MemoryDisk::holding(0));
    tell(driver.observed(Recording::<Notes>::new(), trace).spawn(()).expect("it starts"), 2);
    assert_eq!(trace::replay::<Notes>(&[file], None).expect("it does the same again").steps, 3);
}
