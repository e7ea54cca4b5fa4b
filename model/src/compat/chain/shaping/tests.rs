use super::*;
use crate::chain::msg::{Rows, Scan};
use crate::chain::{Key, Row};
use crate::shaping::chain::tests::{self as real, LINKS, page};
use crate::shaping::link::tests::ms;
use crate::store::MapStore;

type State = ChainState<MapStore<Key, Row>>;

fn incoming(msg: Msg) -> Incoming<Msg> {
    Envelope { src: 3.into(), dst: 2.into(), msg: Box::new(msg) }
}

fn learner(after: &str) -> State {
    real::learner(after, 7).into()
}

#[test]
fn it_asks_for_the_next_page_in_the_learners_name() {
    let mut this = ChainShaping::default();
    let tail: State = real::replica(0, |_| ()).into();
    for (last, due) in [(true, None), (false, Some(ms(102)))] {
        let msg = &Msg::Rows(Rows { last, ..page("a", 0) });
        let sent = Envelope { src: 2.into(), dst: 3.into(), msg };
        Shaping::<State, _, _>::on_send(&mut this, sent, ms(100));
        assert_eq!(Shaping::<State, _, _>::due(&this), due);
    }
    assert_eq!(this.clone().release(&|_| Some(&tail), &[0; 0], ms(102)), None);
    let fetch = Msg::Fetch(Fetch { since: 5, after: Some(Key::Data("zz".into())) });
    assert_eq!(this.release(&|_| Some(&tail), &LINKS, ms(102)), Some(incoming(fetch)));
    let set = ms(7)..ms(57);
    assert_eq!(this.postpone((2.into(), &tail), Timer::Resend, set, &LINKS, ms(0)), Some(ms(107)));
}

#[test]
fn a_learner_gets_no_page_that_is_older_than_it() {
    let rows = |after, at| incoming(Msg::Rows(page(after, at)));
    let mut this = ChainShaping::default();
    let pages = [rows("a", 0), rows("b", 7), rows("b", 6), rows("c", 6), rows("c", 7)];
    let passed = pages.map(|sent| this.hold(&learner("b"), sent, &LINKS, ms(0)).is_some());
    assert_eq!(passed, [true, true, false, false, false]);
    let scan = Box::new(Msg::Scan(Scan { ticket: 1, after: None, limit: 1 }));
    let to_other = Envelope { src: 3.into(), dst: 9.into(), msg: scan.clone() };
    assert_eq!(this.hold(&State::Stopped, to_other, &LINKS, ms(0)), Some(scan));
    let later = learner("c");
    let states = |id| (id == Id::from(2)).then_some(&later);
    assert_eq!(this.release(&states, &LINKS, ms(0)), Some(rows("c", 7)));
    let mut mutant = ChainShaping::new(Some(Rule::FreshPages));
    assert!(mutant.hold(&learner("b"), rows("b", 6), &LINKS, ms(0)).is_some());
}

#[test]
fn a_full_page_leaves_no_room_for_the_next() {
    let mut this = ChainShaping::default();
    let msg = &Msg::Rows(Rows { rows: real::row(1 << 20), ..page("a", 0) });
    Shaping::<State, _, _>::on_send(
        &mut this,
        Envelope { src: 2.into(), dst: 3.into(), msg },
        ms(0),
    );
    assert_eq!(Shaping::<State, _, _>::due(&this), None);
}
