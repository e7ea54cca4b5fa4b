use super::*;
use crate::chain::replica::tests::*;
use crate::chain::{ActorState, Timer, View};
use crate::tests::Sent;

const OWN: usize = 1;
const PROBE: (usize, Message) = (OWN, Message::DiskProbe);

/// Returns a replica that has gone from this view to one without it, and what it has sent then.
fn removed(from: View, level: u32) -> (Tested, Sent<Actor<Ours>>) {
    let mut this = started(replica().at_level(level), OWN, from, []);
    let sent = this.installs(view(6, &[0], None));
    (this, sent)
}

fn checking() -> Tested {
    removed(view(5, &[0, OWN], None), PARTIAL_FAILURES).0
}

/// Lets an interval pass, and returns whether the replica asks to join in any case.
fn asks_to_join(this: &mut Tested) -> bool {
    let sent = this.fires(Timer::Heartbeat);
    let joins = sent.contains(&(COORDINATOR, report(Report::Join)));
    assert_ne!(joins, sent.contains(&(COORDINATOR, Message::JoinIfNeeded(6))));
    joins
}

fn is_slow(this: &Tested) -> bool {
    this.knows().has_slow_disk(OWN.into())
}

#[test]
fn only_a_replica_that_was_in_the_view_checks_its_disk() {
    for (from, level, checks) in [
        (view(5, &[0, OWN], None), 4, true),
        (view(5, &[0], Some((OWN, 5))), 4, true),
        (view(5, &[0, OWN], None), 3, false),
        (view(5, &[0], None), 4, false),
    ] {
        let (mut this, sent) = removed(from, level);
        assert_eq!(sent.contains(&PROBE), checks);
        assert_eq!(asks_to_join(&mut this), !checks);
    }
    assert!(!Message::DiskProbe.leaves_at_once(OWN.into()));
    assert!(Message::JoinIfNeeded(6).leaves_at_once(OWN.into()));
}

#[test]
fn a_replica_joins_after_ten_syncs_within_the_suspicion_timeout() {
    let mut this = checking();
    assert!(this.ignores(STRANGER, Message::DiskProbe));
    for _ in 0..9 {
        this.disk = None;
        assert_eq!(this.hears(OWN, Message::DiskProbe), [PROBE]);
        assert!(this.disk.is_some(), "the probe waits for a save");
        assert!((0..4).all(|_| !asks_to_join(&mut this) && !is_slow(&this)));
    }
    assert_eq!(this.hears(OWN, Message::DiskProbe), []);
    assert!(asks_to_join(&mut this) && this.ignores(OWN, Message::DiskProbe));
}

#[test]
fn a_probe_writes_a_row_so_that_its_save_needs_a_sync() {
    let mut this = checking();
    let ActorState::Replica(state) = &mut this.state else { panic!("it has a store") };
    state.store.delete(&Key::Started);
    this.hears(OWN, Message::DiskProbe);
    assert!(this.disk.is_some_and(|disk| disk.get(&Key::Started).is_some()));
}

#[test]
fn after_a_slow_sync_the_disk_rests_and_the_count_starts_again() {
    let mut this = checking();
    this.hears(OWN, Message::DiskProbe);
    assert!((0..5).all(|_| !asks_to_join(&mut this)) && is_slow(&this));
    asks_to_join(&mut this);
    assert_eq!(this.hears(OWN, Message::DiskProbe), []);
    let rest = (0..100).position(|_| this.fires(Timer::Heartbeat).contains(&PROBE));
    assert_eq!(rest, Some(40));
    assert!((0..9).all(|_| this.hears(OWN, Message::DiskProbe) == [PROBE]));
    assert!(!asks_to_join(&mut this) && is_slow(&this));
    this.hears(OWN, Message::DiskProbe);
    assert!(asks_to_join(&mut this) && !is_slow(&this));
}

#[test]
fn a_slow_replica_that_is_admitted_is_not_reported_and_keeps_one_probe() {
    let mut this = checking();
    (0..5).for_each(|_| _ = asks_to_join(&mut this));
    for next in [view(7, &[0], Some((OWN, 7))), view(8, &[0, OWN], None)] {
        this.installs(next);
        assert!(!is_slow(&this));
    }
    assert!(!this.installs(view(9, &[0], None)).contains(&PROBE));
}
