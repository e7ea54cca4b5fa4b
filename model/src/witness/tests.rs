//! Pasts of disks, and witnesses one by one.

use super::*;

/// A disk with as many records at its starts, and now.
fn past(starts: &[(u64, u64)], records: u64) -> Past {
    let starts = starts.iter().map(|(number, began)| Start { number: *number, began: *began });
    Past { store: 1, starts: starts.collect(), records }
}

fn lacks(own: &Past, start: u64, records: u64) -> bool {
    Witness::new([], Timeouts::default()).lacks(own, Mark { store: 1, start, records })
}

#[test]
fn a_past_lacks_what_it_had_not_when_it_went_on() {
    let own = past(&[(1, 0), (3, 400), (4, 700)], 1100);
    assert!(!lacks(&own, 1, 400) && lacks(&own, 1, 401));
    assert!(!lacks(&own, 3, 700) && lacks(&own, 3, 701));
    assert!(!lacks(&own, 4, 1100));
    assert!(lacks(&own, 2, 401), "it never had that start");
    // The journal alone went back, and the starts beside it did not.
    assert!(lacks(&past(&[(1, 0), (2, 400), (3, 100)], 500), 1, 400));
}

/// An older copy was refused, and its start was seen by a witness that knew no better. The
/// newest disk, which is brought back, has never had that start.
#[test]
fn a_start_that_was_refused_does_not_speak_against_the_newest_disk() {
    let copy = past(&[(1, 0), (3, 400)], 400);
    assert_eq!(copy.mark(), Mark { store: 1, start: 1, records: 400 });
    let newest = past(&[(1, 0), (2, 900)], 900);
    assert!(!lacks(&newest, copy.mark().start, copy.mark().records));
    // However often it was refused.
    let mut copy = copy;
    (4..100).for_each(|number| copy.start(number));
    assert_eq!((copy.starts.len(), copy.mark().start), (STARTS, 1));
    // One that served is found out.
    let served = past(&[(1, 0), (3, 400)], 401);
    assert!(lacks(&newest, served.mark().start, 901) && served.mark().start == 3);
}

#[test]
fn a_past_is_bounded_and_forgets_the_oldest_starts() {
    let mut own = past(&[], 0);
    for number in 1..100 {
        own.start(number);
        own.records += 10;
    }
    assert_eq!(own.starts.len(), STARTS);
    assert_eq!(own.mark(), Mark { store: 1, start: 99, records: 990 });
    assert!(!lacks(&own, 7, 70), "of so long ago it knows nothing");
    assert!(lacks(&own, 1000, 985));
}

#[test]
fn a_witness_takes_no_past_that_no_witness_has() {
    let witness = Witness::new([Id::from(1)], Timeouts::default());
    let state = witness.on_start(Id::from(0), &None, &mut Out::new());
    for starts in [0, STARTS + 1] {
        let (mut after, mut out) = (Cow::Borrowed(&state), Out::new());
        let ask = Ask { own: past(&vec![(1, 0); starts], 0) };
        witness.on_msg(Id::from(0), &mut after, Id::from(1), Msg::Ask(ask), &mut out);
        assert!(matches!(after, Cow::Borrowed(_)) && out.is_empty());
    }
}
