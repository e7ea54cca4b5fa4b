//! Helpers for embedding one actor in a protocol's actor enum.
//!
//! The checker and the runtime need all actors to have the same type, so each protocol joins its
//! actors in one enum, and their states in another. The coordinator and the failure detector are
//! shared between protocols, so their messages, timers and rows are wrapped in variants of the
//! protocol's types.

use stateright::actor::{Actor, Command, Out};
use std::borrow::Cow;

/// An adapter that lets a coordinator or a failure detector use a protocol's store, by wrapping its
/// keys and rows in the protocol's variants.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct Nested<S>(pub S);

/// Converts an inner actor's commands into the outer actor's. Inner actors make no random choices.
pub(crate) fn lift<A: Actor, B: Actor>(
    nested: Out<A>,
    out: &mut Out<B>,
    msg: fn(A::Msg) -> B::Msg,
    timer: fn(A::Timer) -> B::Timer,
    storage: fn(A::Storage) -> B::Storage,
) {
    for command in nested {
        match command {
            Command::Send(dst, inner) => out.send(dst, msg(inner)),
            Command::SetTimer(inner, duration) => out.set_timer(timer(inner), duration),
            Command::CancelTimer(inner) => out.cancel_timer(timer(inner)),
            Command::Save(inner) => out.save(storage(inner)),
            Command::ChooseRandom(..) => {}
        }
    }
}

/// Runs `handle` on an actor's state, unless that is `None` because the actor is stopped. A
/// borrowed state that is not changed stays borrowed, and an owned one is not copied.
pub(crate) fn with_some<T: Clone>(
    state: &mut Cow<'_, Option<T>>,
    handle: impl FnOnce(&mut Cow<'_, T>),
) {
    match state {
        Cow::Borrowed(whole) => {
            let Some(part) = whole else { return };
            let mut part = Cow::Borrowed(part);
            handle(&mut part);
            if let Cow::Owned(part) = part {
                *state = Cow::Owned(Some(part));
            }
        }
        Cow::Owned(whole) => {
            let Some(part) = whole.take() else { return };
            let mut part = Cow::Owned(part);
            handle(&mut part);
            *whole = Some(part.into_owned());
        }
    }
}

/// Runs `$call` on the state inside one variant of a state enum, or does nothing for another
/// variant. A borrowed state that is not changed stays borrowed.
///
/// In production the state is owned, and is several hundred bytes long. It is moved out of the enum
/// and back for each message, and this macro avoids any additional move.
macro_rules! with_part {
    ($state:ident, $whole:ident :: $variant:ident, |$part:ident| $call:expr) => {
        match $state {
            Cow::Borrowed(whole) => {
                if let $whole::$variant(part) = *whole {
                    let mut borrowed = Cow::Borrowed(part);
                    let $part = &mut borrowed;
                    $call;
                    if let Cow::Owned(part) = borrowed {
                        *$state = Cow::Owned($whole::$variant(part));
                    }
                }
            }
            Cow::Owned(whole) => {
                if matches!(whole, $whole::$variant(_))
                    && let $whole::$variant(part) = std::mem::replace(whole, $whole::Stopped)
                {
                    let mut owned = Cow::Owned(part);
                    let $part = &mut owned;
                    $call;
                    if let Cow::Owned(part) = owned {
                        *whole = $whole::$variant(part);
                    }
                }
            }
        }
    };
}

/// Implements `Store` of the inner key and row types for [`Nested`], given the outer variants that
/// wrap them.
macro_rules! nested_store {
    ($inner_key:ty, $inner_row:ty, $key:ident :: $keys:ident, $row:ident :: $rows:ident) => {
        impl<S: Store<$key, $row>> Store<$inner_key, $inner_row> for Nested<S> {
            fn get(&self, key: &$inner_key) -> Option<$inner_row> {
                match self.0.get(&$key::$keys(*key)) {
                    Some($row::$rows(row)) => Some(row),
                    _ => None,
                }
            }

            fn put(&mut self, key: $inner_key, row: $inner_row) {
                self.0.put($key::$keys(key), $row::$rows(row));
            }

            fn delete(&mut self, key: &$inner_key) {
                self.0.delete(&$key::$keys(*key));
            }

            fn scan(
                &self,
                from: Bound<&$inner_key>,
                to: Bound<&$inner_key>,
                limit: usize,
            ) -> Vec<($inner_key, $inner_row)> {
                let (from, to) =
                    (from.map(|key| $key::$keys(*key)), to.map(|key| $key::$keys(*key)));
                let rows = self.0.scan(from.as_ref(), to.as_ref(), usize::MAX).into_iter();
                let rows = rows.filter_map(|row| match row {
                    ($key::$keys(key), $row::$rows(row)) => Some((key, row)),
                    _ => None,
                });
                rows.take(limit).collect()
            }
        }
    };
}

pub(crate) use {nested_store, with_part};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::{self, Member};
    use crate::ring::{Actor, Key, Message, Row, Timer};
    use crate::store::MapStore;

    type Ours = MapStore<Key, Row>;

    #[test]
    fn a_timer_that_the_inner_actor_cancels_is_cancelled() {
        let mut inner = Out::<Member<Nested<Ours>>>::new();
        let mut outer = Out::<Actor<Ours>>::new();
        inner.cancel_timer(membership::Timer::Wait);
        lift(inner, &mut outer, Message::Members, Timer::Members, |Nested(store)| store);
        assert!(matches!(
            outer[..],
            [Command::CancelTimer(Timer::Members(membership::Timer::Wait))]
        ));
    }
}
