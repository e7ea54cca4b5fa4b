//! Keeps a node responsive during a long step.
//!
//! Nothing tells beforehand how long a command will take, and handing each one to another thread
//! would cost more than most commands do. So the step stays where it is, and everything else moves.
//! The node's thread lets go of its tokio runtime and of the loop while it runs a step. If the
//! watchdog finds the step still running a few milliseconds later, a spare thread picks up both.
//! It serves the clients, the socket and the other actors until the step ends.
//!
//! A step that exceeds the `busy` timeout is hung. The spare thread then stops too, so that health
//! probes and failure detectors see the failure.

use super::NodeError;
use super::activity::Activity;
use super::event_loop::EventLoop;
use super::host::{Jobs, STACK_BYTES};
use super::watchdog::Watchdog;
use chainring_model::busy::INTERVAL;
use chainring_runtime::clock::{BootClock, Clock};
use chainring_runtime::driver::{DriverError, Outbox};
use serde::de::DeserializeOwned;
use stateright::actor::Actor;
use std::pin::pin;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::{Notify, oneshot};

/// How often the idle spare thread returns memory that it has allocated and others have freed.
const RELEASE_INTERVAL: Duration = Duration::from_secs(1);

type Outcome = Result<(), DriverError>;

/// Runs the loop on the node's thread until the actors stop, or the returned future is dropped.
pub(super) async fn run<A, O>(
    jobs: Jobs,
    event_loop: EventLoop<A, O>,
    watchdog: Watchdog,
) -> Result<(), NodeError>
where
    A: Actor<Msg: DeserializeOwned> + 'static,
    O: Outbox<A::Msg> + 'static,
    EventLoop<A, O>: Send,
{
    let (mut done, outcome) = oneshot::channel();
    let job = move |runtime: &Runtime| {
        let _context = runtime.enter();
        let (event_loop, activity) =
            (Mutex::new((event_loop, None)), Arc::clone(&watchdog.activity));
        let shared = Shared { runtime, event_loop, activity, step_ended: Notify::new() };
        let outcome = thread::scope(|scope| {
            let (_alive, alive) = mpsc::sync_channel(0);
            let (wake, woken) = mpsc::sync_channel(1);
            let named = |name: &str| thread::Builder::new().name(name.into());
            let spare = || shared.stand_by(woken);
            (named("watchdog").spawn_scoped(scope, move || watchdog.run(&wake, &alive)))
                .and_then(|_| named("spare").stack_size(STACK_BYTES).spawn_scoped(scope, spare))
                .map_err(DriverError::Thread)?;
            shared.lead(&mut done)
        });
        drop(shared);
        _ = done.send(outcome); // the node may have stopped already
    };
    _ = jobs.send(Box::new(job)); // a failure drops `done`
    drop(jobs);
    Ok(outcome.await.map_err(|_| NodeError::EndedEarly)??)
}

/// What the node's thread shares with the spare thread.
struct Shared<'a, A: Actor + 'static, O> {
    runtime: &'a Runtime,
    /// The loop, and the error with which it has failed on the spare thread. Only the thread that
    /// holds this lock drives the runtime.
    event_loop: Mutex<(EventLoop<A, O>, Option<DriverError>)>,
    activity: Arc<Activity>,
    step_ended: Notify,
}

impl<A: Actor<Msg: DeserializeOwned> + 'static, O: Outbox<A::Msg>> Shared<'_, A, O> {
    /// Runs the loop and its detached steps.
    fn lead(&self, done: &mut oneshot::Sender<Outcome>) -> Outcome {
        let panicked =
            |_| DriverError::Panicked { place: "the spare thread", what: "see the log".into() };
        let (mut locked, mut is_resumed) = (self.event_loop.lock().map_err(panicked)?, false);
        loop {
            let mut next = self.runtime.block_on(pin!(async {
                tokio::select! {
                    biased;
                    () = done.closed() => Ok(None),
                    step = locked.0.run(is_resumed) => step,
                }
            }))?;
            if next.is_none() {
                return Ok(());
            }
            while let Some(mut step) = next {
                self.activity.step.set(self.activity.turn.get());
                drop(locked);
                step.run();
                if self.activity.step.age(BootClock.now()) >= INTERVAL {
                    self.activity.lease_is_unknown.store(true, SeqCst);
                }
                self.activity.step.set(None);
                locked = self.event_loop.try_lock().or_else(|_| {
                    self.step_ended.notify_one();
                    self.event_loop.lock().map_err(panicked)
                })?;
                locked.1.take().map_or(Ok(()), Err)?;
                next = locked.0.actors.resume(step)?;
            }
            is_resumed = true;
        }
    }

    /// Takes over each time that the watchdog calls, until the watchdog ends.
    fn stand_by(&self, woken: mpsc::Receiver<()>) {
        loop {
            match woken.recv_timeout(RELEASE_INTERVAL) {
                Ok(()) => self.take_over(),
                Err(mpsc::RecvTimeoutError::Timeout) => chainring_runtime::allocator::release(),
                Err(mpsc::RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Runs the loop and the node's tasks until the running step ends or counts as hung.
    fn take_over(&self) {
        let Activity { policy, step, .. } = &*self.activity;
        let Ok(mut locked) = self.event_loop.try_lock() else { return };
        let (event_loop, failure @ None) = &mut *locked else { return };
        let ended = async {
            while step.get().is_some() {
                self.step_ended.notified().await;
            }
        };
        let left = policy.bound.saturating_sub(step.age(BootClock.now()));
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                _ = tokio::time::timeout(left, ended) => {}
                // Beside a step, the loop neither detaches another one nor ends without an error.
                failed = event_loop.run(false) => *failure = failed.err(),
            }
        });
    }
}
