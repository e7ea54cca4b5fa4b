//! Certificate tests on a toy model. The tests on the real protocols are in `proofs/tests/proofs/`,
//! to avoid compiling every model again.

use super::*;
use stateright::Property;

/// An audit sample that includes every state.
const ALL: Sample = Sample { in_a_million: 1_000_000, seed: 0 };

/// A toy model in which a piece moves right or up on a grid. The field is the number of columns.
struct Board(u8);

impl Model for Board {
    type State = (u8, u8);
    type Action = (u8, u8);

    fn init_states(&self) -> Vec<(u8, u8)> {
        vec![(0, 0)]
    }

    fn actions(&self, _: &(u8, u8), actions: &mut Vec<(u8, u8)>) {
        actions.extend([(1, 0), (0, 1)]);
    }

    fn next_state(&self, (x, y): &(u8, u8), (right, up): (u8, u8)) -> Option<(u8, u8)> {
        let next = (x + right, y + up);
        (next.0 < self.0 && next.1 < 8).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("on the board", |board: &Board, (x, _)| *x < board.0),
            Property::sometimes("at the top", |_, (_, y)| *y == 7),
        ]
    }
}

#[test]
fn a_certificate_that_lacks_states_or_has_others_fails() {
    let write = |board| write::write(&board, None, ("board", String::new()));
    let verify = |board, certificate| {
        let verified = verify::verify(&board, None, certificate).map(|it| it.states);
        let audited = audit::audit(&board, ALL, certificate).map(|it| it.states);
        assert_eq!(verified.is_ok(), audited.is_ok(), "{verified:?}, {audited:?}");
        verified.map_err(|fault| fault.what)
    };
    let (whole, less) = (write(Board(8)), write(Board(7)));
    assert_eq!((verify(Board(8), &whole), verify(Board(7), &less)), (Ok(64), Ok(56)));
    let lacks = verify(Board(8), &less).expect_err("it lacks the last column");
    assert!(lacks.ends_with("the certificate lacks this state"), "{lacks}");
    let others = verify(Board(7), &whole).expect_err("it has a column that is not there");
    assert!(others.ends_with("the model has no such step"), "{others}");
}
