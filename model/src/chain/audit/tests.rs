//! Unit tests of an auditor, and a model of three members that audit each other.

use super::*;
use crate::tests::Solo;
use stateright::actor::{ActorModel, Network, model_timeout};
use stateright::{Checker, Expectation, Model};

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

/// One of three modelled members. It has a single bucket, whose contents change between any two
/// audit rounds. The `Round` message doubles as the request for the other members' digests.
#[derive(Clone)]
struct Member {
    is_damaged: bool,
    /// Whether this is the mutant, which counts every answer towards the newest round.
    mixes_rounds: bool,
}

const ROUNDS: u64 = 2;

impl Member {
    fn digest(&self, round: u64) -> u64 {
        round + if self.is_damaged { 100 } else { 0 }
    }
}

impl Actor for Member {
    type Msg = Msg;
    type Timer = ();
    type State = AuditorState;
    type Storage = ();
    type Random = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> AuditorState {
        // Members 1 and 2 are symmetric, so only one of them starts rounds.
        if usize::from(id) < 2 {
            out.set_timer((), model_timeout());
        }
        Auditor.on_start(id, &None, &mut Out::new())
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<'_, AuditorState>, _: &(), out: &mut Out<Self>) {
        let number = state.number + 1;
        let others: Vec<_> = (0..3).map(Id::from).filter(|other| *other != id).collect();
        let round =
            Msg::Round { number, others: others.clone(), digests: vec![self.digest(number)] };
        out.broadcast(&others, &round);
        Auditor.on_msg(id, state, id, round, &mut Out::new());
        if number < ROUNDS {
            out.set_timer((), model_timeout());
        }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, AuditorState>,
        src: Id,
        msg: Msg,
        out: &mut Out<Self>,
    ) {
        match msg {
            Msg::Round { number, .. } => {
                out.send(src, Msg::Answer { number, digests: vec![Some(self.digest(number))] });
            }
            Msg::Answer { number, digests } => {
                let number = if self.mixes_rounds { state.number } else { number };
                Auditor.on_msg(id, state, src, Msg::Answer { number, digests }, &mut Out::new());
            }
        }
    }
}

const SOUND: &str = "a sound member is neither outvoted nor in dispute";
const FOUND: &str = "the damaged member is outvoted";

/// Returns the names of the properties for which there is an example or a counterexample. Member 0
/// is damaged; messages are lost, duplicated and reordered.
fn discoveries(mixes_rounds: bool) -> Vec<&'static str> {
    let model = ActorModel::new((), ())
        .actors([true, false, false].map(|is_damaged| Member { is_damaged, mixes_rounds }))
        .init_network(Network::new_unordered_duplicating([]))
        .property(Expectation::Always, SOUND, |_, state| {
            state.actor_states[1].finding() <= Finding::Agreed
        })
        .property(Expectation::Sometimes, FOUND, |_, state| {
            state.actor_states[0].finding() == Finding::Outvoted
        });
    let mut names: Vec<_> = model.checker().spawn_bfs().join().discoveries().into_keys().collect();
    names.sort_unstable();
    names
}

#[test]
fn only_the_damaged_member_is_outvoted_unless_rounds_are_mixed_up() {
    assert_eq!(discoveries(false), [FOUND]);
    assert_eq!(discoveries(true), [SOUND, FOUND]);
}
