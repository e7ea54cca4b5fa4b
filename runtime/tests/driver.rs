//! Tests of the driver's guarantees. They do not depend on timing: disks block on channels, the
//! clock is manual, and every wait is for a condition.

#![expect(clippy::disallowed_methods, reason = "a test bounds what it sends")]

use std::borrow::Cow;
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use chainring_runtime::clock::ManualClock;
use chainring_runtime::disk::{Disk, DiskError, MemoryDisk};
use chainring_runtime::driver::{
    Choice, Driver, DriverConfig, DriverError, Event, Loop, Next, Observer, Offer, Outbox,
    RequestId, Router, Routes, Scheduler, SendRules, Shaper, Step, Turn,
};
use chainring_runtime::whole::WholeDisk;
use stateright::actor::{Actor, Id, Out};

const ME: usize = 1;
const PEER: usize = 2;

/// Commands to the test actor, and its replies.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
enum Msg {
    /// Save the number, and reply with it.
    Write(u32),
    /// Reply with the number, without saving.
    Say(u32),
    /// Set timer `.0` to `.1` milliseconds.
    Set(u8, u64),
    /// Set timer `.0` with a delay between `.1` and `.2` milliseconds.
    Between(u8, u64, u64),
    Cancel(u8),
    /// Make a random choice among the numbers, under this key.
    Choose(&'static str, Vec<u32>),
    /// Make the actor send the number to itself, and reply when that message arrives.
    Echo(u32),
    Panic,
    /// The actor's reply.
    Said(u32),
    Fired(u8),
    Chosen(u32),
}

struct Probe;

impl Actor for Probe {
    type Msg = Msg;
    type Timer = u8;
    type State = Vec<u32>;
    type Storage = Vec<u32>;
    type Random = u32;

    fn on_start(&self, _: Id, storage: &Option<Vec<u32>>, _: &mut Out<Self>) -> Vec<u32> {
        storage.clone().unwrap_or_default()
    }

    fn on_msg(&self, id: Id, state: &mut Cow<Vec<u32>>, _: Id, msg: Msg, o: &mut Out<Self>) {
        let peer = Id::from(PEER);
        match msg {
            Msg::Write(n) => {
                state.to_mut().push(n);
                o.save(state.to_vec());
                o.send(peer, Msg::Said(n));
            }
            Msg::Say(n) => o.send(peer, Msg::Said(n)),
            Msg::Set(timer, ms) => {
                let duration = Duration::from_millis(ms);
                o.set_timer(timer, duration..duration);
            }
            Msg::Between(timer, from, to) => {
                o.set_timer(timer, Duration::from_millis(from)..Duration::from_millis(to));
            }
            Msg::Cancel(timer) => o.cancel_timer(timer),
            Msg::Choose(key, choices) => o.choose_random(key, choices),
            Msg::Echo(n) => o.send(id, Msg::Say(n)),
            Msg::Panic => panic!("as I was told"),
            Msg::Said(_) | Msg::Fired(_) | Msg::Chosen(_) => {}
        }
    }

    fn on_timeout(&self, _: Id, _: &mut Cow<Vec<u32>>, timer: &u8, o: &mut Out<Self>) {
        o.send(Id::from(PEER), Msg::Fired(*timer));
        if *timer == 9 {
            // Timer 9 rearms itself with a zero delay, so it fires again in the next loop
            // iteration.
            o.set_timer(9, Duration::ZERO..Duration::ZERO);
        }
    }

    fn on_random(&self, _: Id, _: &mut Cow<Vec<u32>>, random: &u32, o: &mut Out<Self>) {
        o.send(Id::from(PEER), Msg::Chosen(*random));
    }
}

/// A disk that reports each commit, and blocks until the test supplies its result.
struct Gate {
    began: Sender<Vec<u32>>,
    end: Receiver<bool>,
}

impl Disk for Gate {
    type Storage = Vec<u32>;

    fn load(&mut self) -> Result<Option<Vec<u32>>, DiskError> {
        Ok(None)
    }

    fn commit(&mut self, save: Vec<u32>) -> Result<(), DiskError> {
        self.began.send(save).unwrap();
        match self.end.recv() {
            Ok(true) => Ok(()),
            _ => Err(DiskError::io(
                "sync",
                "/nowhere".as_ref(),
                io::Error::other("the disk is gone"),
            )),
        }
    }
}

fn gate() -> (Gate, Receiver<Vec<u32>>, Sender<bool>) {
    let (began, commits) = channel();
    let (verdict, end) = channel();
    (Gate { began, end }, commits, verdict)
}

struct Wire(Sender<Msg>);

impl Outbox<Msg> for Wire {
    fn send(&mut self, src: Id, dst: Id, msg: Msg) {
        assert_eq!((src, dst), (Id::from(ME), Id::from(PEER)));
        self.0.send(msg).unwrap();
    }

    fn flush(&mut self) {}
}

fn wire() -> (Wire, Receiver<Msg>) {
    let (out, said) = channel();
    (Wire(out), said)
}

fn me<D: Disk<Storage = Vec<u32>>>(disk: D) -> Driver<Probe, Vec<D>> {
    Driver::new(Id::from(ME), Probe, disk)
}

const TIMEOUT: Duration = Duration::from_secs(20);

fn next<T>(from: &Receiver<T>) -> T {
    from.recv_timeout(TIMEOUT).expect("nothing came")
}

fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < TIMEOUT, "never: {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn no_message_leaves_before_the_saves_of_its_actor_are_durable_nor_one_of_a_step_without_a_save() {
    let (disk, commits, verdict) = gate();
    let (out, said) = wire();
    let handle = me(disk).spawn(out).unwrap();
    let inbox = handle.inbox().clone();
    let peer = Id::from(PEER);

    inbox.try_deliver(peer, Msg::Write(1));
    assert_eq!(next(&commits), [1]);
    // While the first commit blocks, more steps run, with and without saves.
    inbox.try_deliver(peer, Msg::Say(2));
    until("the second is computed", || handle.counters().steps == 3);
    inbox.try_deliver(peer, Msg::Write(3));
    inbox.try_deliver(peer, Msg::Write(4));
    until("all are computed", || handle.counters().steps == 5);
    assert!(said.try_recv().is_err());
    assert_eq!(handle.counters().released, 0);

    // The first commit releases replies 1 and 2, but not 3 and 4.
    verdict.send(true).unwrap();
    for n in [1, 2] {
        assert_eq!(next(&said), Msg::Said(n));
    }
    // The two pending saves are merged into one commit, which writes only the newest save.
    assert_eq!(next(&commits), [1, 3, 4]);
    assert!(said.try_recv().is_err());
    verdict.send(true).unwrap();
    for n in [3, 4] {
        assert_eq!(next(&said), Msg::Said(n));
    }
    // A step without a save needs no commit once the earlier saves are durable.
    inbox.try_deliver(peer, Msg::Say(5));
    assert_eq!(next(&said), Msg::Said(5));
    assert_eq!(handle.counters().commits, 2);
    handle.stop();
    handle.join().unwrap();
}

#[test]
fn a_failed_commit_sends_nothing_and_ends_the_actor() {
    let (disk, commits, verdict) = gate();
    let (out, said) = wire();
    let handle = me(disk).spawn(out).unwrap();
    let inbox = handle.inbox().clone();
    inbox.try_deliver(Id::from(PEER), Msg::Write(1));
    next(&commits);
    inbox.try_deliver(Id::from(PEER), Msg::Say(2));
    until("the second is computed", || handle.counters().steps == 3);
    verdict.send(false).unwrap();
    // The driver exits without being asked to stop.
    let error = handle.join().unwrap_err();
    assert!(matches!(error, DriverError::Commit(_)), "{error}");
    assert_eq!(said.iter().count(), 0);
    // The commit is not retried.
    assert_eq!(commits.iter().count(), 0);
    assert!(!inbox.try_deliver(Id::from(PEER), Msg::Say(3)));
}

#[test]
fn stop_releases_what_was_computed() {
    let (disk, commits, verdict) = gate();
    let (out, said) = wire();
    let handle = me(disk).spawn(out).unwrap();
    handle.inbox().try_deliver(Id::from(PEER), Msg::Write(1));
    next(&commits);
    handle.inbox().try_deliver(Id::from(PEER), Msg::Write(2));
    until("the second is computed", || handle.counters().steps == 3);
    handle.stop();
    assert!(said.try_recv().is_err());
    verdict.send(true).unwrap();
    verdict.send(true).unwrap();
    handle.join().unwrap();
    let said: Vec<_> = said.iter().collect();
    assert_eq!(said, [Msg::Said(1), Msg::Said(2)]);
}

#[test]
fn a_panic_keeps_what_went_before_and_sends_nothing_of_its_turn() {
    let (disk, commits, verdict) = gate();
    let (out, said) = wire();
    let handle = me(disk).spawn(out).unwrap();
    let inbox = handle.inbox().clone();
    inbox.try_deliver(Id::from(PEER), Msg::Write(1));
    next(&commits);
    inbox.try_deliver(Id::from(PEER), Msg::Panic);
    until("it panics", || !inbox.try_deliver(Id::from(PEER), Msg::Write(2)));
    verdict.send(true).unwrap();
    let error = handle.join().unwrap_err();
    let DriverError::Panicked { what, .. } = &error else { panic!("{error}") };
    assert_eq!(what, "as I was told");
    assert_eq!(said.iter().collect::<Vec<_>>(), [Msg::Said(1)]);
}

#[test]
fn a_panicking_turn_says_nothing_of_what_it_did_before() {
    let (out, said) = wire();
    let driver = me(MemoryDisk::new());
    // Queue the messages before the driver starts, so that they form one batch.
    for msg in [Msg::Write(1), Msg::Say(2), Msg::Panic, Msg::Say(3)] {
        assert!(driver.inbox().try_deliver(Id::from(PEER), msg));
    }
    assert!(driver.spawn(out).unwrap().join().is_err());
    assert_eq!(said.iter().count(), 0);
}

#[test]
fn due_timers_fire_before_the_messages_of_the_turn_earliest_first() {
    let clock = ManualClock::new();
    let (out, said) = wire();
    let handle = me(MemoryDisk::new()).clock(clock.clone()).spawn(out).unwrap();
    let inbox = handle.inbox().clone();
    let tell = |msg| assert!(inbox.try_deliver(Id::from(PEER), msg));
    tell(Msg::Set(1, 30));
    tell(Msg::Set(2, 20));
    tell(Msg::Set(3, 10));
    tell(Msg::Set(4, 1000));
    tell(Msg::Set(5, 15));
    tell(Msg::Set(3, 25));
    tell(Msg::Cancel(5));
    until("they are set", || handle.counters().steps == 8);
    clock.advance(Duration::from_millis(30));
    tell(Msg::Say(7));
    assert_eq!(next(&said), Msg::Fired(2));
    assert_eq!(next(&said), Msg::Fired(3));
    assert_eq!(next(&said), Msg::Fired(1));
    assert_eq!(next(&said), Msg::Said(7));

    // Waking the loop also fires due timers. Only timer 4 is left.
    clock.advance(Duration::from_millis(969));
    inbox.wake();
    tell(Msg::Say(8));
    assert_eq!(next(&said), Msg::Said(8));
    clock.advance(Duration::from_millis(1));
    inbox.wake();
    assert_eq!(next(&said), Msg::Fired(4));
    handle.stop();
    handle.join().unwrap();
}

#[test]
fn a_timer_that_waits_for_company_fires_with_the_first_turn_of_its_range() {
    let clock = ManualClock::new();
    let (out, said) = wire();
    let waits_for_company = |_: &_, timer: &u8| *timer == 1;
    let releases = SendRules { waits_for_company, ..SendRules::default() };
    let driver = me(MemoryDisk::new()).clock(clock.clone()).releases(releases);
    let inbox = driver.inbox();
    let tell = |msg| assert!(inbox.try_deliver(Id::from(PEER), msg));
    let mut turns = driver.start(out).unwrap();
    let mut turn = || match turns.turn() {
        Ok(Next::Wait(Some(pause))) => pause.as_millis(),
        next => panic!("{next:?}"),
    };
    // If nothing else wakes the loop, a coalesced timer fires in the last quarter of its delay
    // range.
    tell(Msg::Between(1, 40, 80));
    assert!((70..80).contains(&turn()));
    // Timer 2 is not coalesced, so it waits for its random deadline even if the loop runs earlier.
    tell(Msg::Between(2, 40, 3_600_000));
    turn();
    for (pause, msg) in [(39, Msg::Say(7)), (1, Msg::Say(8))] {
        clock.advance(Duration::from_millis(pause));
        tell(msg);
        turn();
    }
    assert_eq!(said.try_iter().collect::<Vec<_>>(), [Msg::Said(7), Msg::Fired(1), Msg::Said(8)]);
}

#[test]
fn deadlines_count_from_the_reading_of_the_turn() {
    /// An actor that advances the clock inside its handler, to simulate a slow handler.
    struct Slow(ManualClock);

    impl Actor for Slow {
        type Msg = Msg;
        type Timer = u8;
        type State = ();
        type Storage = Vec<u32>;
        type Random = u32;

        fn on_start(&self, _: Id, _: &Option<Vec<u32>>, _: &mut Out<Self>) {}

        fn on_msg(&self, _: Id, _: &mut Cow<()>, _: Id, _: Msg, o: &mut Out<Self>) {
            self.0.advance(Duration::from_millis(100));
            o.set_timer(1, Duration::from_millis(50)..Duration::from_millis(50));
            o.send(Id::from(PEER), Msg::Said(0));
        }

        fn on_timeout(&self, _: Id, _: &mut Cow<()>, timer: &u8, o: &mut Out<Self>) {
            o.send(Id::from(PEER), Msg::Fired(*timer));
        }
    }

    let clock = ManualClock::new();
    let (out, said) = wire();
    let handle = Driver::new(Id::from(ME), Slow(clock.clone()), MemoryDisk::new())
        .clock(clock)
        .spawn(out)
        .unwrap();
    handle.inbox().try_deliver(Id::from(PEER), Msg::Say(0));
    assert_eq!(next(&said), Msg::Said(0));
    // The timer's 50 ms delay is measured from before the handler ran. The handler took 100 ms, so
    // the timer is already due.
    assert_eq!(next(&said), Msg::Fired(1));
}

#[test]
fn a_timer_that_is_set_for_at_once_does_not_keep_messages_waiting() {
    let (out, said) = wire();
    let handle = me(MemoryDisk::new()).spawn(out).unwrap();
    let inbox = handle.inbox();
    inbox.try_deliver(Id::from(PEER), Msg::Set(9, 0));
    for _ in 0..10 {
        assert_eq!(next(&said), Msg::Fired(9));
    }
    inbox.try_deliver(Id::from(PEER), Msg::Say(1));
    // Drain without sleeping, since the timer floods the channel.
    let start = Instant::now();
    while next(&said) != Msg::Said(1) {
        assert!(start.elapsed() < TIMEOUT, "the message is never heard");
    }
    inbox.try_deliver(Id::from(PEER), Msg::Cancel(9));
    handle.stop();
    handle.join().unwrap();
}

#[test]
fn a_random_choice_comes_once_and_the_newest_of_its_key_counts() {
    let clock = ManualClock::new();
    let (out, said) = wire();
    let driver = me(MemoryDisk::new()).clock(clock.clone());
    for msg in [
        Msg::Choose("a", vec![1, 2]),
        Msg::Choose("b", vec![3]),
        Msg::Choose("a", vec![4, 5, 6]),
        Msg::Choose("b", vec![]),
    ] {
        driver.inbox().try_deliver(Id::from(PEER), msg);
    }
    let handle = driver.spawn(out).unwrap();
    until("it is asked", || handle.counters().steps == 5);
    clock.advance(Duration::from_secs(1));
    handle.inbox().wake();
    assert!(matches!(next(&said), Msg::Chosen(4..=6)));
    clock.advance(Duration::from_secs(1));
    handle.inbox().try_deliver(Id::from(PEER), Msg::Say(1));
    assert_eq!(next(&said), Msg::Said(1));
}

#[test]
fn an_actor_can_write_to_itself_and_to_its_neighbours() {
    let (out, said) = wire();
    let (listener_tx, deliveries) = channel();
    let driver = me(MemoryDisk::new());
    let neighbour = Driver::new(Id::from(PEER), Probe, MemoryDisk::new());
    let listener_tx = Mutex::new(listener_tx);
    let routes = Arc::new(Routes::new().inbox(Id::from(ME), driver.inbox()).listener(
        Id::from(PEER),
        move |src, dst, msg| {
            listener_tx.lock().unwrap().send((src, dst, msg)).unwrap();
        },
    ));
    let handle = driver.spawn(Router::new(Arc::clone(&routes), out)).unwrap();
    let neighbour = neighbour.spawn(Router::new(routes, ())).unwrap();
    handle.inbox().try_deliver(Id::from(PEER), Msg::Echo(1));
    let (me, peer) = (Id::from(ME), Id::from(PEER));
    assert_eq!(next(&deliveries), (me, peer, Msg::Said(1)));
    // The neighbour replies to its own `Id`, which reaches its inbox and not the listener.
    neighbour.inbox().try_deliver(me, Msg::Say(2));
    until("it hears itself", || neighbour.counters().steps == 3);
    assert!(deliveries.try_recv().is_err() && said.try_recv().is_err());
}

#[test]
fn a_store_that_does_not_load_is_a_refusal() {
    struct Broken;
    impl Disk for Broken {
        type Storage = Vec<u32>;
        fn load(&mut self) -> Result<Option<Vec<u32>>, DiskError> {
            Err(DiskError::Missing { path: "/nowhere".into() })
        }
        fn commit(&mut self, _: Vec<u32>) -> Result<(), DiskError> {
            unreachable!("nothing runs")
        }
    }
    let Err(error) = me(Broken).spawn(()) else { panic!("it started") };
    assert!(error.to_string().contains("/nowhere"), "{error}");
}

#[test]
fn a_file_that_another_process_has_locked_is_a_refusal() {
    let dir = tempfile::tempdir().unwrap();
    let disk = WholeDisk::<Vec<u32>>::init(dir.path().join("store")).unwrap();
    // A lock belongs to an open file, so this one excludes the disk as another process would.
    let other = std::fs::File::open(dir.path().join("store.lock")).unwrap();
    other.lock().unwrap();
    let Err(error) = me(disk).spawn(()) else { panic!("it started") };
    assert!(error.to_string().contains("another process has it open"), "{error}");
}

#[test]
fn an_actor_without_a_disk_is_a_refusal() {
    let actors = vec![(Id::from(ME), Probe), (Id::from(PEER), Probe)];
    let driver = Driver::of(actors, vec![MemoryDisk::new()], DriverConfig::default());
    let Err(error) = driver.spawn(()) else { panic!("it started") };
    assert!(error.to_string().contains(&format!("actor {PEER} cannot start")), "{error}");
}

/// An observer that writes one line of text to the trace for each step.
struct Lines;

impl Observer<Probe> for Lines {
    fn step(&mut self, step: Step<'_, Probe>, trace: &mut Vec<u8>) {
        let event = match step.event {
            Event::Start { storage } => format!("start {storage:?}"),
            Event::Deliver { msg, .. } => format!("{msg:?}"),
            Event::Timeout { timer } => format!("timer {timer}"),
            Event::Random { random } => format!("random {random}"),
        };
        let line = format!("{event} -> {:?} {:?}\n", step.state, step.out);
        trace.extend_from_slice(line.as_bytes());
    }
}

#[derive(Clone, Default)]
struct Page(Arc<Mutex<Vec<u8>>>);

impl Page {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

impl io::Write for Page {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn the_trace_is_written_before_the_commit() {
    let (disk, commits, verdict) = gate();
    let (out, said) = wire();
    let page = Page::default();
    let handle = me(disk).observed(Lines, page.clone()).spawn(out).unwrap();
    handle.inbox().try_deliver(Id::from(PEER), Msg::Write(1));
    next(&commits);
    assert_eq!(
        page.text(),
        "start None -> [] []\nWrite(1) -> [1] [Save([1]), Send(Id(2), Said(1))]\n"
    );
    verdict.send(true).unwrap();
    assert_eq!(next(&said), Msg::Said(1));
    handle.stop();
    handle.join().unwrap();
}

#[test]
fn a_trace_that_cannot_be_written_ends_the_actor() {
    struct Full;
    impl io::Write for Full {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::StorageFull.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let (out, said) = wire();
    let driver = me(MemoryDisk::new()).observed(Lines, Full);
    driver.inbox().try_deliver(Id::from(PEER), Msg::Say(1));
    let result = driver.spawn(out).unwrap().join();
    assert!(matches!(result, Err(DriverError::Trace(_))));
    assert_eq!(said.iter().count(), 0);
}

#[test]
fn what_leaves_at_once_waits_for_no_sync_and_nothing_passes_a_barrier() {
    run_barrier(true);
    run_barrier(false);
}

/// Sends messages before and after a barrier message, which forces a disk sync. The commit of the
/// barrier's save succeeds only if `syncs` is true.
fn run_barrier(syncs: bool) {
    let (disk, commits, verdict) = gate();
    let (out, said) = wire();
    let releases = SendRules {
        leaves_at_once: |_, _, _, msg| matches!(msg, Msg::Said(1 | 3)),
        barrier: |_, msg| matches!(msg, Msg::Write(3)),
        ..SendRules::default()
    };
    let handle = me(disk).releases(releases).spawn(out).unwrap();
    let inbox = handle.inbox();
    inbox.try_deliver(Id::from(PEER), Msg::Write(1));
    // The reply is sent without waiting for the save, but the save must still be committed.
    assert_eq!(next(&said), Msg::Said(1));
    assert_eq!(next(&commits), [1]);
    verdict.send(true).unwrap();

    for msg in [Msg::Write(2), Msg::Write(3), Msg::Say(4)] {
        inbox.try_deliver(Id::from(PEER), msg);
    }
    // The saves before the barrier and the barrier's own save are separate commits.
    assert_eq!(next(&commits), [1, 2]);
    assert!(said.try_recv().is_err());
    verdict.send(true).unwrap();
    assert_eq!(next(&commits), [1, 2, 3]);
    assert_eq!(next(&said), Msg::Said(2));
    // The reply to the barrier message also waits for the commit, even though `leaves_at_once` is
    // true for that reply.
    verdict.send(syncs).unwrap();
    if syncs {
        assert_eq!([next(&said), next(&said)], [3, 4].map(Msg::Said));
    } else {
        handle.join().unwrap_err();
        assert_eq!(said.try_recv().ok(), None, "a message passed the barrier");
    }
}

#[test]
fn of_what_is_said_in_a_turn_only_the_newest_is_sent_where_it_covers_the_rest() {
    let (out, said) = wire();
    let number = |msg: &Msg| if let Msg::Said(n) = msg { *n } else { 0 };
    let covers = |_: &_, earlier: &Msg, later: &Msg| match (earlier, later) {
        (Msg::Said(n), Msg::Said(m)) => n / 10 == m / 10,
        _ => false,
    };
    let driver = me(MemoryDisk::new()).releases(SendRules { covers, ..SendRules::default() });
    // Queue the messages before the driver starts, so that they form one batch.
    for n in [11, 21, 12, 13, 22] {
        assert!(driver.inbox().try_deliver(Id::from(PEER), Msg::Say(n)));
    }
    let handle = driver.spawn(out).unwrap();
    until("all are handled", || handle.counters().steps == 6);
    handle.stop();
    handle.join().unwrap();
    assert_eq!(said.iter().map(|msg| number(&msg)).collect::<Vec<_>>(), [13, 22]);
}

#[test]
fn a_flood_is_counted_and_the_order_is_kept() {
    let (out, said) = wire();
    let config = DriverConfig { inbox_messages: 100, batch: 7, ..DriverConfig::default() };
    let driver = Driver::with(Id::from(ME), Probe, MemoryDisk::new(), config);
    let inbox = driver.inbox();
    let taken: Vec<u32> = (0..300)
        .filter(|n| {
            let msg = if n % 3 == 0 { Msg::Write(*n) } else { Msg::Say(*n) };
            inbox.try_deliver(Id::from(PEER), msg)
        })
        .collect();
    assert_eq!(taken.len(), 100);
    let handle = driver.spawn(out).unwrap();
    for n in taken {
        assert_eq!(next(&said), Msg::Said(n));
    }
    let counters = handle.counters();
    assert_eq!((counters.inbox_lost, counters.steps), (200, 101));
    assert!(counters.batches >= 15);
}

/// A scheduler that picks each step that the test names, as soon as it is offered.
struct Scripted {
    chosen: Receiver<(&'static str, bool)>,
    next: Option<(&'static str, bool)>,
}

impl Scheduler for Scripted {
    fn choose(&mut self, offers: &[Offer]) -> Option<Choice> {
        let (what, is_last) = self.next.take().or_else(|| self.chosen.try_recv().ok())?;
        let place = offers.iter().position(|offer| offer.what == what);
        if place.is_none() {
            self.next = Some((what, is_last));
        }
        Some(Choice { place: place?, is_last })
    }
}

#[test]
fn actors_that_are_led_do_what_is_chosen_and_nothing_else() {
    let (choose, chosen) = channel();
    let (out, said) = wire();
    let lead = Box::new(Scripted { chosen, next: None });
    let driver = me(MemoryDisk::new()).led(lead);
    let inbox = driver.inbox();
    let mut running = driver.start(out).unwrap();
    for msg in [Msg::Set(7, 3_600_000), Msg::Say(1), Msg::Write(2)] {
        inbox.try_deliver(Id::from(PEER), msg);
    }
    // Deliver the last queued message out of order and twice, then fire a timer an hour early.
    for (what, is_last, heard) in [
        ("Write(2)", false, Some(Msg::Said(2))),
        ("Write(2)", true, Some(Msg::Said(2))),
        ("Set(7, 3600000)", true, None),
        ("7", true, Some(Msg::Fired(7))),
    ] {
        choose.send((what, is_last)).unwrap();
        running.turn().unwrap();
        assert_eq!(said.try_recv().ok(), heard);
    }
    choose.send(("Write(2)", true)).unwrap();
    running.turn().unwrap();
    assert!(said.try_recv().is_err(), "it was offered again");
    assert_eq!(running.counters().steps, 5, "a start, and what was chosen");
}

/// A shaper that drops `Said(0)`, lets a `Say` supersede a queued `Say` with the same or a lower
/// number, and defers `Echo` until the actor has handled a `Write`.
struct Deduplicator;

impl Shaper<Probe> for Deduplicator {
    fn drops(&self, _: Id, msg: &Msg) -> bool {
        *msg == Msg::Said(0)
    }

    fn repeats(&self, earlier: &Msg, later: &Msg) -> bool {
        matches!((earlier, later), (Msg::Say(earlier), Msg::Say(later)) if earlier <= later)
    }

    fn defers(&self, msg: &Msg) -> bool {
        matches!(msg, Msg::Echo(_))
    }

    fn is_ready(&self, _: Id, state: &Vec<u32>) -> bool {
        !state.is_empty()
    }
}

#[test]
fn a_shaper_drops_repeated_requests_and_defers_others_for_a_bounded_time() {
    let (clock, (out, said)) = (ManualClock::new(), wire());
    let driver = me(MemoryDisk::new()).clock(clock.clone()).shaped(Deduplicator);
    let inbox = driver.inbox();
    let mut turns = driver.start(out).unwrap();
    let mut turn = |messages: Vec<(usize, Msg)>| {
        for (src, msg) in messages {
            inbox.try_deliver(Id::from(src), msg);
        }
        (turns.turn().unwrap(), said.try_iter().collect::<Vec<_>>())
    };
    let asked = [(PEER, 1), (7, 1), (PEER, 5), (PEER, 2), (8, 0)];
    let (_, answers) = turn(asked.map(|(src, n)| (src, Msg::Say(n))).to_vec());
    assert_eq!(answers, [1, 5, 2].map(Msg::Said));

    let longest = Duration::from_millis(50);
    assert_eq!(turn(vec![(PEER, Msg::Echo(3))]), (Next::Wait(Some(longest)), vec![]));
    clock.advance(longest);
    assert_eq!(turn(vec![]).1, [Msg::Said(3)]);

    let mut answers = turn(vec![(PEER, Msg::Echo(4)), (PEER, Msg::Write(6))]).1;
    until("both are answered, with the clock standing still", || {
        answers.extend(turn(vec![]).1);
        answers.len() == 2
    });
    assert_eq!(answers, [6, 4].map(Msg::Said));
}

/// A shaper that batches `Echo(n)` messages, each with cost `n`. It treats the number in the last
/// `Write` as the actor's amount of work in flight.
struct Pacer;

impl Shaper<Probe> for Pacer {
    fn work(&self, msg: &Msg) -> usize {
        if let Msg::Echo(work) = msg { *work as usize } else { 0 }
    }

    fn under_way(&self, _: Id, state: &Vec<u32>) -> usize {
        state.last().map_or(0, |work| *work as usize)
    }
}

#[test]
fn paced_messages_wait_for_as_much_work_as_is_under_way_but_not_for_long() {
    let (clock, (out, said)) = (ManualClock::new(), wire());
    let driver = me(MemoryDisk::new()).clock(clock.clone()).shaped(Pacer);
    let inbox = driver.inbox();
    let mut turns = driver.start(out).unwrap();
    let mut turn = |messages: &[Msg]| {
        messages.iter().for_each(|msg| assert!(inbox.try_deliver(Id::from(PEER), msg.clone())));
        (turns.turn().unwrap(), said.try_iter().collect::<Vec<_>>())
    };
    assert_eq!(turn(&[Msg::Echo(1)]).1, [Msg::Said(1)], "nothing is under way");
    let mut answers = turn(&[Msg::Write(5)]).1;
    until("the write is answered", || {
        answers.extend(turn(&[]).1);
        answers == [Msg::Said(5)]
    });

    let longest = Duration::from_millis(2);
    assert_eq!(turn(&[Msg::Echo(2)]), (Next::Wait(Some(longest)), vec![]));
    assert_eq!(turn(&[Msg::Echo(2), Msg::Say(9)]).1, [Msg::Said(9)]);
    assert_eq!(turn(&[Msg::Echo(1), Msg::Echo(3)]).1, [2, 2, 1, 3].map(Msg::Said));

    assert_eq!(turn(&[Msg::Echo(4)]).1, []);
    clock.advance(longest);
    assert_eq!(turn(&[]).1, [Msg::Said(4)]);

    // A held message is released once the work in flight drops to its cost or below.
    assert_eq!(turn(&[Msg::Echo(3)]).1, []);
    let mut answers = turn(&[Msg::Write(2)]).1;
    until("both are answered, with the clock standing still", || {
        answers.extend(turn(&[]).1);
        answers == [2, 3].map(Msg::Said)
    });
}

/// A shaper that detaches every step, and takes `Say(n)` for a request if `n` is below 10. Its
/// actor is ready after a write. It postpones timer 1 by a second.
struct Detacher;

impl Shaper<Probe> for Detacher {
    fn may_take_long(&self, _: &Vec<u32>, _: &Msg) -> bool {
        true
    }

    fn request(&self, msg: &Msg) -> Option<RequestId> {
        let Msg::Say(n @ ..10) = msg else { return None };
        Some((Id::from(PEER), 0, u64::from(*n)))
    }

    fn is_ready(&self, _: Id, state: &Vec<u32>) -> bool {
        !state.is_empty()
    }

    fn postpone(
        &self,
        _: &Vec<u32>,
        timer: &u8,
        set: std::ops::Range<Duration>,
    ) -> Option<Duration> {
        (*timer == 1).then(|| set.end + Duration::from_secs(1))
    }
}

/// Runs a turn with its detached steps, and calls `meanwhile` during each of them.
fn detaching_turn<O: Outbox<Msg>>(
    turns: &mut Loop<Probe, O>,
    mut meanwhile: impl FnMut(&mut Loop<Probe, O>),
) -> Result<Next, DriverError> {
    let mut next = match turns.begin_turn()? {
        Turn::Paused(step) => Some(step),
        Turn::Done(next) => return Ok(next),
    };
    while let Some(mut step) = next {
        meanwhile(turns);
        step.run();
        next = turns.resume(step)?;
    }
    turns.end_turn()
}

fn until_idle<O: Outbox<Msg>>(turns: &mut Loop<Probe, O>) {
    until("the loop sleeps", || {
        let next = detaching_turn(turns, |_| ()).unwrap();
        ![Next::Now, Next::Wait(Some(Duration::ZERO))].contains(&next)
    });
}

#[test]
fn other_actors_go_on_during_a_long_timer_and_the_other_timers_precede_messages() {
    let clock = ManualClock::new();
    let (sender, said) = channel();
    let peer = Id::from(PEER);
    let actors = vec![(Id::from(ME), Probe), (Id::from(7), Probe)];
    let disks = vec![MemoryDisk::new(), MemoryDisk::new()];
    let driver = Driver::of(actors, disks, DriverConfig::default());
    let driver = driver.clock(clock.clone()).shaped(Detacher);
    let slow = driver.inbox();
    let other = driver.inboxes().last().unwrap().1;
    let routes = Routes::new().listener(peer, move |_, _, msg| sender.send(msg).unwrap());
    let mut turns = driver.start(Router::new(Arc::new(routes), ())).unwrap();
    chainring_runtime::internal::detach_timers(&mut turns, |_, timer| *timer == 2);
    let said = || said.try_iter().collect::<Vec<_>>();
    slow.try_deliver(peer, Msg::Set(2, 100));
    slow.try_deliver(peer, Msg::Set(3, 101));
    until_idle(&mut turns);

    clock.advance(Duration::from_millis(101));
    slow.try_deliver(peer, Msg::Say(20));
    let long_step = |turns: &mut Loop<_, _>| {
        other.try_deliver(peer, Msg::Say(70));
        until_idle(turns);
    };
    detaching_turn(&mut turns, long_step).unwrap();
    assert_eq!(said(), [Msg::Said(70), Msg::Fired(2)]);
    until_idle(&mut turns);
    assert_eq!(said(), [Msg::Fired(3), Msg::Said(20)]);
}

#[test]
fn other_actors_go_on_during_a_long_step_and_requests_then_come_last_and_once() {
    let (clock, (sender, said), peer) = (ManualClock::new(), channel(), Id::from(PEER));
    let actors = vec![(Id::from(ME), Probe), (Id::from(7), Probe)];
    let config = DriverConfig { inbox_bytes: 100, ..DriverConfig::default() };
    let driver = Driver::of(actors, vec![MemoryDisk::new(), MemoryDisk::new()], config);
    let driver = driver.clock(clock.clone()).shaped(Detacher);
    let (slow, other) = (driver.inbox(), driver.inboxes().last().unwrap().1);
    let routes = Routes::new().listener(peer, move |_, _, msg| sender.send(msg).unwrap());
    let mut turns = driver.start(Router::new(Arc::new(routes), ())).unwrap();
    let said = || said.try_iter().collect::<Vec<_>>();
    [0, 1].into_iter().for_each(|timer| _ = slow.try_deliver(peer, Msg::Set(timer, 100)));
    until_idle(&mut turns);
    clock.advance(Duration::from_millis(99));

    slow.try_deliver(peer, Msg::Say(1));
    let long_step = |turns: &mut Loop<_, _>| {
        std::thread::sleep(Duration::from_millis(50));
        clock.advance(Duration::from_millis(1));
        other.try_deliver(peer, Msg::Say(70));
        for (n, bytes) in [(1, 1), (2, 1), (3, 60), (2, 1), (4, 60), (20, 1)] {
            assert!(slow.try_deliver_sized(peer, Msg::Say(n), bytes));
            until_idle(turns);
        }
        assert_eq!((said(), slow.lost()), (vec![Msg::Said(70)], 1));
    };
    detaching_turn(&mut turns, long_step).unwrap();
    assert_eq!(said(), [Msg::Said(1)]);
    until_idle(&mut turns);
    assert_eq!(said(), [Msg::Fired(0), Msg::Said(20)], "requests wait until the actor is ready");
    slow.try_deliver(peer, Msg::Write(30));
    let mut answers = Vec::new();
    until("all are answered", || {
        until_idle(&mut turns);
        answers.extend(said());
        answers.len() >= 3
    });
    assert_eq!((answers, turns.is_behind()), ([30, 2, 3].map(Msg::Said).to_vec(), false));
    clock.advance(Duration::from_secs(1));
    until_idle(&mut turns);
    assert_eq!(said(), [Msg::Fired(1)]);
}

#[test]
fn a_slow_turn_ends_early_and_a_detached_panic_stops_the_actors() {
    let (out, said) = wire();
    let driver = me(MemoryDisk::new()).shaped(Detacher);
    for msg in [Msg::Say(10), Msg::Panic] {
        driver.inbox().try_deliver(Id::from(PEER), msg);
    }
    let mut turns = driver.start(out).unwrap();
    let slow = detaching_turn(&mut turns, |_| std::thread::sleep(Duration::from_millis(5)));
    assert_eq!((slow.unwrap(), next(&said)), (Next::Now, Msg::Said(10)));
    let error = detaching_turn(&mut turns, |_| ()).unwrap_err();
    assert!(error.to_string().ends_with("a handler panicked: as I was told"), "{error}");
}
