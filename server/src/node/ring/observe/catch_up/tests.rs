use super::*;
use chainring_model::ring::msg::Compare;
use chainring_model::ring::{ActorState, Digest, Ring, Slice};

const HALF: u64 = u64::MAX / 2;

/// The replica 0 of a ring of three, whose keys make two slices.
struct Replica {
    view: View,
    progress: Progress,
}

fn slice(number: usize) -> Slice {
    let middle = Some((HALF, "k".into()));
    let slices = [(None, middle.clone()), (middle, None)];
    slices.map(|(after, upto)| Slice { after, upto })[number].clone()
}

impl Replica {
    fn new() -> Self {
        let view = View::stable(1, Ring::with(Id::vec_from(0..3), 4, 3));
        Replica { view, progress: Progress::default() }
    }

    /// Compares a slice with both other replicas, of which these answer.
    fn compare(&mut self, number: usize, answering: &[usize]) {
        let slice = slice(number);
        let Slice { after: from, upto } = slice.clone();
        let walk = RepairCursor { from, upto, ..RepairCursor::default() };
        let epoch = self.view.epoch;
        let compare = Compare { epoch, slice: slice.clone(), digest: Digest::default() };
        let ask = |dst: usize| Command::Send(dst.into(), Message::Compare(compare.clone()));
        let mut steps = vec![(Event::Timeout { timer: Timer::Repair }, vec![ask(1), ask(2)])];
        for src in answering {
            let answer = Compared { epoch, slice: slice.clone(), rows: None, looked: None };
            let msg = Message::Compared(answer);
            steps.push((Event::Deliver { src: (*src).into(), msg }, Vec::new()));
        }
        let state = ActorState::Stopped;
        for (event, out) in &steps {
            let step = StepOf { id: 0.into(), now: Duration::ZERO, event, state: &state, out };
            assert!(self.progress.observe(&step, &self.view, &walk));
        }
    }

    fn is_next_due(&mut self, misses_keys: bool, later: Duration) -> bool {
        self.progress.is_next_due(0, misses_keys, Instant::now() + later)
    }
}

#[test]
fn a_lost_answer_leaves_a_gap_that_the_next_round_closes() {
    let mut replica = Replica::new();
    replica.compare(0, &[1]);
    assert!(replica.is_next_due(false, SILENCE), "it does not wait for ever");
    replica.compare(1, &[1, 2]);
    assert!(replica.is_next_due(false, Duration::ZERO));
    assert_eq!(replica.progress.unfinished(), Some(50));
    replica.compare(0, &[2]);
    assert!(!replica.is_next_due(false, SILENCE));
    assert_eq!(replica.progress.unfinished(), None);
    replica.progress.restart();
    assert_eq!(replica.progress.unfinished(), Some(0));
}

#[test]
fn comparisons_of_an_earlier_view_are_no_evidence() {
    let mut replica = Replica::new();
    replica.compare(0, &[1, 2]);
    replica.view.epoch += 2;
    replica.compare(1, &[1, 2]);
    assert!(replica.is_next_due(false, Duration::ZERO));
    assert_eq!(replica.progress.unfinished(), Some(50));
}

#[test]
fn copies_that_do_not_arrive_are_asked_for_a_few_more_times() {
    let mut replica = Replica::new();
    for round in 0..=REPEATS {
        assert!(replica.progress.unfinished().is_some());
        replica.compare(0, &[1, 2]);
        replica.compare(1, &[1, 2]);
        assert_eq!(replica.is_next_due(true, COPIES_TIME), round < REPEATS);
    }
    assert_eq!(replica.progress.unfinished(), None);
}
