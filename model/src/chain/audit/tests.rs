//! Unit tests of an auditor.

use super::*;
use crate::tests::Solo;

/// Starts the auditor of member 0 in round 7, in which its only bucket has the digest 1.
fn auditor(others: usize) -> Solo<Auditor> {
    let mut auditor = Solo::start(Auditor, 0, ());
    auditor.hears(0, Msg::Round { number: 7, others: Id::vec_from(1..=others), digests: vec![1] });
    auditor
}

#[test]
fn only_a_majority_of_all_members_decides() {
    for (answers, finding) in [
        (&[Some(1)][..], Finding::Agreed),
        (&[Some(2)], Finding::Disputed),
        (&[None], Finding::Open),
        (&[Some(2), Some(1)], Finding::Agreed),
        (&[Some(2), Some(2)], Finding::Outvoted),
        (&[Some(2), Some(3)], Finding::Disputed),
        (&[Some(2), None], Finding::Open),
        (&[Some(2), Some(2), Some(1)], Finding::Disputed),
        (&[Some(2), Some(2), None, None], Finding::Open),
        (&[Some(2), Some(2), Some(2), None], Finding::Outvoted),
    ] {
        let mut auditor = auditor(answers.len());
        assert_eq!(auditor.state.finding(), Finding::Open);
        for (src, digest) in (1..).zip(answers) {
            auditor.hears(src, Msg::Answer { number: 7, digests: vec![*digest] });
        }
        assert_eq!(auditor.state.finding(), finding, "{answers:?}");
    }
}

#[test]
fn a_copy_outvotes_only_a_member_that_has_agreed_with_it_since() {
    for (agreed_in, finding) in [(4, Finding::Disputed), (5, Finding::Outvoted)] {
        let mut auditor = auditor(2);
        let copies = Msg::copies(agreed_in, vec![(1.into(), 0), (2.into(), 5)]);
        assert!(auditor.ignores(1, copies.clone()));
        auditor.hears(0, copies);
        for src in [1, 2] {
            auditor.hears(src, Msg::Answer { number: 7, digests: vec![Some(2)] });
        }
        assert_eq!(auditor.state.finding(), finding);
    }
}

#[test]
fn a_bucket_is_unanimous_only_if_all_have_answered_alike() {
    let mut auditor = auditor(2);
    let others = Id::vec_from(1..=2);
    auditor.hears(0, Msg::Round { number: 8, others, digests: vec![1, 2, 3, 4] });
    auditor.hears(1, Msg::Answer { number: 8, digests: vec![Some(1), Some(2), Some(3), Some(4)] });
    assert_eq!(auditor.state.unanimous_buckets(), 0);
    auditor.hears(2, Msg::Answer { number: 8, digests: vec![Some(1), Some(9), None, Some(4)] });
    assert_eq!(auditor.state.unanimous_buckets(), 2);
}

#[test]
fn the_worst_bucket_counts() {
    let mut auditor = auditor(1);
    auditor.hears(0, Msg::Round { number: 8, others: vec![1.into()], digests: vec![1, 2, 3] });
    auditor.hears(1, Msg::Answer { number: 8, digests: vec![Some(1), Some(9), None] });
    assert_eq!(auditor.state.finding(), Finding::Disputed);
}

#[test]
fn other_nodes_begin_no_round_and_only_members_answer() {
    let (auditor, answer) = (auditor(2), |number| Msg::Answer { number, digests: vec![Some(2)] });
    assert!(auditor.ignores(3, answer(7)) && auditor.ignores(1, answer(6)));
    assert!(auditor.ignores(1, Msg::Round { number: 8, others: vec![], digests: vec![] }));
}
