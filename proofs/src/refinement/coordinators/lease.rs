//! The steps of a lease that a replica's call maps to.
//!
//! A heartbeat is its boot counter and its number. It is `live` while the replica's lease lists it.

use super::is_majority;
use crate::refinement::{Call, Event, Ranks, Steps, Verdict};
use chainring_model::chain::{self, Actor, ActorState, Key, Lease, Message, Row, Timer};
use chainring_model::store::Store;
use chainring_model::{Mechanisms, coordinator};
use chainring_spec::coordinators::{Epoch, Group, Heartbeat, Member, Node, Set, State, View};
use chainring_spec::logic::Scope;
use stateright::actor::{Command, Id};

const MEMBER: Member = Member(0);

/// What a replica's call does to its lease.
struct LeaseCall<'a> {
    id: Id,
    received: Option<(Id, &'a coordinator::MsgOf<chain::View>)>,
    before: &'a Lease,
    after: &'a Lease,
    /// The installed view, before and after.
    views: [&'a chain::View; 2],
    sent: Vec<&'a coordinator::msg::Heartbeat>,
    /// The lease timers that fired or were cancelled (false) or set (true), in order.
    timers: Vec<(u8, bool)>,
}

pub fn map<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, Actor<S, M>>,
    steps: &mut Steps,
) -> Verdict {
    let ActorState::Replica(after) = call.after else { return Ok(()) };
    let boot = |store: Option<&S>| match store.and_then(|store| store.get(&Key::Started)) {
        Some(Row::Incarnation(boot)) => boot,
        _ => 0,
    };
    let (before, view) = match (&call.event, call.before) {
        // Any number of the last boot may have been used.
        (Event::Start(store), _) => {
            (&Lease { boot: boot(*store), n: u64::MAX, ..Lease::default() }, &after.view)
        }
        (_, ActorState::Replica(before)) => (&before.lease, &before.view),
        _ => return Ok(()),
    };
    let (mut received, mut sent, mut timers) = (None, Vec::new(), Vec::new());
    match call.event {
        Event::Deliver(src, Message::Views(msg)) => received = Some((src, msg)),
        Event::Timeout(Timer::Lapse(slot)) => timers.push((*slot, false)),
        _ => {}
    }
    for command in call.out {
        match command {
            Command::Send(_, Message::Views(coordinator::Msg::Heartbeat(beat))) => sent.push(beat),
            Command::SetTimer(Timer::Lapse(slot), _) => timers.push((*slot, true)),
            Command::CancelTimer(Timer::Lapse(slot)) => timers.push((*slot, false)),
            _ => {}
        }
    }
    let (views, after) = ([view, &after.view], &after.lease);
    if before == after && views[0] == views[1] && sent.is_empty() && timers.is_empty() {
        return Ok(());
    }
    let is_saved = after.boot == before.boot || after.boot == boot(call.saved());
    steps.of("coordinators").need("the boot counter is saved", is_saved)?;
    LeaseCall { id: call.id, received, before, after, views, sent, timers }.map(steps)
}

impl LeaseCall<'_> {
    fn map(&self, steps: &mut Steps) -> Verdict {
        let LeaseCall { before, after, views, .. } = *self;
        let beats = Ranks::new(live(before).chain(live(after)).map(|(beat, _)| beat));
        let mut nodes = Vec::from_iter(self.received.map(|(src, _)| src));
        nodes.extend(before.counted().chain(after.counted()).flat_map(|it| &it.grants));
        let (nodes, epochs) = (Ranks::new(nodes), Ranks::new(views.map(|view| view.epoch)));
        let mut state = self.state(&beats, &nodes, &epochs);
        let epoch = epochs.of(&views[1].epoch);
        for (beat, _) in live(before).filter(|(beat, _)| live(after).all(|it| it.0 != *beat)) {
            steps.take("end_lease", state.end_lease(MEMBER, beats.of(&beat)))?;
        }
        if views[0] != views[1] {
            steps.take("follow", state.follow(MEMBER, epoch, View(1)))?;
        }
        for (number, counted) in live(after) {
            let beat = beats.of(&number);
            let timer = self.timers.iter().rfind(|(slot, _)| *slot == counted.slot);
            if let Some((_, earlier)) = live(before).find(|it| it.0 == number) {
                let runs_on = timer.is_none() && earlier.slot == counted.slot;
                steps.need("a lease ends with its heartbeat's timer", runs_on)?;
            } else {
                state.sent_in[beat] = epoch;
                steps.take("heartbeat", state.heartbeat(MEMBER, beat, epoch))?;
                steps.need("a heartbeat sets its timer", timer.is_some_and(|it| it.1))?;
            }
            if after.held.as_ref() == Some(counted) && !state.held[(MEMBER, beat)] {
                let grants = Vec::from_iter(counted.grants.iter().copied());
                grants.iter().for_each(|id| state.contains[(Set(0), nodes.of(id))] = true);
                let group = state.group[View(1)];
                state.majority[(group, Set(0))] = is_majority(&views[1].coordinators, &grants);
                steps.take("take_lease", state.take_lease(MEMBER, beat, Set(0)))?;
            }
            steps.same("live", state.live[(MEMBER, beat)], true)?;
            for id in &counted.grants {
                steps.same("granted", state.granted[(nodes.of(id), beat)], true)?;
            }
        }
        let (last, newest) = ((before.boot, before.n), (after.boot, after.n));
        steps.need("new number", last <= newest)?;
        for beat in &self.sent {
            let number = (beat.boot, beat.n);
            steps.need("new number", last < number && number <= newest)?;
            steps.same("sent_in", views[1].epoch, beat.epoch)?;
        }
        Ok(())
    }

    /// Builds the state before the call. Its two views are those before and after the call.
    fn state(&self, beats: &Ranks<(u32, u64)>, nodes: &Ranks<Id>, epochs: &Ranks<u64>) -> State {
        let LeaseCall { before, views, .. } = *self;
        let scope = Scope::default().with::<View>(2).with::<Group>(2).with::<Epoch>(2);
        let mut state =
            State::new(scope.with::<Node>(nodes.size()).with::<Heartbeat>(beats.size()));
        state.group[View(1)] = Group((views[0].coordinators != views[1].coordinators).into());
        for (rank, view) in (0..).zip(views) {
            state.includes[(View(rank), MEMBER)] = view.chain.contains(&self.id);
        }
        state.member_epoch[MEMBER] = epochs.of(&views[0].epoch);
        for number in beats.values() {
            state.sent[beats.of(number)] = *number <= (before.boot, before.n);
        }
        for (number, counted) in live(before) {
            let beat = beats.of(&number);
            state.live[(MEMBER, beat)] = true;
            state.held[(MEMBER, beat)] = before.held.as_ref() == Some(counted);
            counted.grants.iter().for_each(|id| state.granted[(nodes.of(id), beat)] = true);
            if let Some((src, coordinator::Msg::Lease(grant))) = self.received {
                state.granted[(nodes.of(&src), beat)] |= (grant.boot, grant.n) == number;
            }
        }
        if let Some((_, coordinator::Msg::Install(install))) = self.received {
            state.decided[(epochs.of(&views[1].epoch), View(1))] = install.view == *views[1];
        }
        state
    }
}

/// Returns the heartbeats whose timers run, each with its boot counter and number.
fn live(lease: &Lease) -> impl Iterator<Item = ((u32, u64), &chain::Heartbeat)> {
    lease.counted().map(|beat| ((lease.boot, beat.n), beat))
}
