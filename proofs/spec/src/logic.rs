//! The subset of Rust in which specifications are written, and the types that make them executable.
//!
//! A specification declares *sorts*, such as nodes or epochs, whose elements can only be compared.
//! Its `State` holds elements and [`Map`]s. The alias around a field's type says who may use it.
//! Every field that is not constant starts as zero or false. Each `impl` block has a heading:
//!
//! | heading | its functions |
//! |---|---|
//! | Claims | hold for all arguments in every reachable state |
//! | Steps | may be taken at any time, with any arguments that their guards allow |
//! | Axioms | are assumed of the constants, for all arguments |
//! | Definitions | are called by the others; those named `note_…` record history |
//! | Invariants | are in the proof: every step keeps them, and they imply the claims |
//! | Situations | are in the proof: reachability goals, each met by a recorded trace |
//!
//! An expression may use `!`, `&&`, `||`, comparisons, `if`, `let`, [`min`], [`max`], [`implies`],
//! [`is_next`] and the methods of [`Logic`]. There is no arithmetic and no recursion. A step has
//! its [guards](Logic::need) first. Then come `=`, `|=`, `&=`, `if` and [loops](Logic::each).
//!
//! A step is *local*: it touches only the [`Local`] fields of the actor given as its first
//! parameter, and never depends on the absence of a message. The build fails unless the step's
//! comment names every exception after the words "Not local:".

pub use std::cmp::{max, min};
use std::marker::PhantomData;
use std::ops;

/// A constant. The proof covers every value that the axioms allow.
pub type Given<T> = T;
/// A constant that no step can see, so a property proved about it holds for every value.
pub type Arbitrary<T> = T;
/// Per-actor state: a map whose first key is the actor that owns the entry.
pub type Local<T> = T;
/// The set of messages ever sent, or the highest value sent. A step may receive a message late,
/// twice or never.
pub type Sent<T> = T;
/// The content of a message. A separate `Sent` field records whether the message was sent.
pub type Payload<T> = T;
/// The order in which timers were set. Only `note_…` functions write it, and a step that reads it
/// is not local to one actor.
pub type Clock<T> = T;
/// Ghost state that the safety properties refer to. Only `note_…` functions write it, and no step
/// can read it.
pub type Ghost<T> = T;
/// Ghost state that only the proof can read and write.
pub type Auxiliary<T> = T;

/// The result of a step. An error names the guard that failed, and leaves the state unchanged.
pub type Step = Result<(), &'static str>;

/// The maximum number of parameters of a function, a quantifier or a map.
const MAX_ARITY: usize = 6;

/// The size of each sort in a state and, for a mutant, the protocol rule that is disabled.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Scope {
    pub(crate) sizes: [u8; 12],
    pub(crate) without: Option<&'static str>,
}

impl Scope {
    /// Sets the size of a sort, which is 1 by default. Panics if `size` is 0.
    pub fn with<S: Sort>(mut self, size: u8) -> Self {
        assert!(size > 0, "a sort needs at least one element");
        self.sizes[S::NUMBER] = size;
        self
    }

    /// Returns the size of the Cartesian product of `sorts`.
    #[inline(never)]
    pub(crate) fn count(&self, sorts: &[usize]) -> usize {
        sorts.iter().map(|sort| usize::from(self.sizes[*sort])).product()
    }

    /// Returns whether `test` holds for every tuple in the Cartesian product of `sorts`. Stops at
    /// the first failure.
    #[inline(never)] // Here and elsewhere in this file, to reduce compile time.
    pub(crate) fn every(&self, sorts: &[usize], test: &mut dyn FnMut(&[u8]) -> bool) -> bool {
        let ranks = &mut [0; MAX_ARITY][..sorts.len()];
        'tuples: while test(ranks) {
            for n in (0..sorts.len()).rev() {
                ranks[n] += 1;
                if ranks[n] < self.sizes[sorts[n]] {
                    continue 'tuples;
                }
                ranks[n] = 0;
            }
            return true;
        }
        false
    }

    /// Lists the tuples in the Cartesian product of `sorts`.
    pub(crate) fn tuples(&self, sorts: &[usize]) -> Vec<Vec<u8>> {
        let mut tuples = Vec::new();
        self.every(sorts, &mut |ranks| {
            tuples.push(ranks.to_vec());
            true
        });
        tuples
    }
}

impl Default for Scope {
    fn default() -> Self {
        Scope { sizes: [1; _], without: None }.with::<bool>(2)
    }
}

/// Quantifiers and rules. A *rule* is a named condition that a mutant lacks.
pub trait Logic {
    /// Returns the sizes of this state's sorts.
    fn scope(&self) -> &Scope;

    /// Tells whether `test` holds for all arguments.
    fn all<K, P: Predicate<K>>(&self, test: P) -> bool
    where
        Self: Sized,
    {
        self.scope().every(P::SORTS, &mut |ranks| test.holds(ranks))
    }

    /// Tells whether `test` holds for some arguments.
    fn any<K, P: Predicate<K>>(&self, test: P) -> bool
    where
        Self: Sized,
    {
        !self.scope().every(P::SORTS, &mut |ranks| !test.holds(ranks))
    }

    /// Iterates over the elements of a sort. The loop body must be a single assignment, and the
    /// iterations must be independent.
    fn each<S: Sort>(&self) -> std::iter::Map<ops::Range<u8>, fn(u8) -> S>
    where
        Self: Sized,
    {
        (0..self.scope().sizes[S::NUMBER]).map(S::from_rank)
    }

    /// Returns true, except in the mutant that lacks this rule.
    #[inline(never)]
    fn has_rule(&self, name: &str) -> bool {
        self.scope().without != Some(name)
    }

    /// Returns `holds`, or true in the mutant that lacks this rule.
    fn rule(&self, name: &str, holds: bool) -> bool {
        holds || !self.has_rule(name)
    }

    /// Guards a step: fails with `name` unless `holds` is true or a mutant has dropped this rule.
    fn need(&self, name: &'static str, holds: bool) -> Step {
        if self.rule(name, holds) { Ok(()) } else { Err(name) }
    }
}

/// Tells whether `conclusion` holds or `premise` does not.
pub fn implies(premise: bool, conclusion: bool) -> bool {
    !premise || conclusion
}

/// Tells whether `second` directly follows `first`.
pub fn is_next<S: Sort + Ord>(first: S, second: S) -> bool {
    first.rank().checked_add(1) == Some(second.rank())
}

/// A type whose elements are numbered from zero.
pub trait Sort: Copy {
    /// The position of this sort in its specification.
    const NUMBER: usize;
    /// Returns the element with this number.
    fn from_rank(rank: u8) -> Self;
    /// Returns the number of this element.
    fn rank(self) -> u8;
}

impl Sort for bool {
    const NUMBER: usize = 0;
    fn from_rank(rank: u8) -> Self {
        rank != 0
    }
    fn rank(self) -> u8 {
        self.into()
    }
}

/// A total function. A key outside the [`Scope`] panics.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Map<K, V> {
    pub(crate) cells: Values<V>,
    key: PhantomData<K>,
}

/// A map's storage. It is not generic over the key type, so it is compiled once for all key types.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Values<V> {
    pub(crate) values: Vec<V>,
    sizes: [u8; 3],
}

impl<V: Sort> Values<V> {
    #[inline(never)]
    fn new(scope: &Scope, sorts: &[usize]) -> Self {
        let size = |n: usize| sorts.get(n).map_or(1, |sort| scope.sizes[*sort]);
        let values = vec![V::from_rank(0); scope.count(sorts)];
        Values { values, sizes: [size(0), size(1), size(2)] }
    }

    #[inline(never)]
    fn get(&self, ranks: [u8; 3]) -> &V {
        &self.values[offset(self.sizes, ranks)]
    }

    #[inline(never)]
    fn get_mut(&mut self, ranks: [u8; 3]) -> &mut V {
        &mut self.values[offset(self.sizes, ranks)]
    }
}

fn offset(sizes: [u8; 3], [a, b, c]: [u8; 3]) -> usize {
    assert!(a < sizes[0] && b < sizes[1] && c < sizes[2], "a key is outside the scope");
    (a as usize * sizes[1] as usize + b as usize) * sizes[2] as usize + c as usize
}

impl<K: MapKey, V: Sort> Map<K, V> {
    pub(crate) fn new(scope: &Scope) -> Self {
        Map { cells: Values::new(scope, K::SORTS), key: PhantomData }
    }
}

impl<K: MapKey, V: Sort> ops::Index<K> for Map<K, V> {
    type Output = V;
    fn index(&self, key: K) -> &V {
        self.cells.get(key.ranks())
    }
}

impl<K: MapKey, V: Sort> ops::IndexMut<K> for Map<K, V> {
    fn index_mut(&mut self, key: K) -> &mut V {
        self.cells.get_mut(key.ranks())
    }
}

/// The key type of a `Map`: a sort, or a pair or triple of sorts.
#[doc(hidden)]
pub trait MapKey {
    const SORTS: &[usize];
    fn ranks(self) -> [u8; 3];
}

impl<A: Sort> MapKey for A {
    const SORTS: &[usize] = &[A::NUMBER];
    fn ranks(self) -> [u8; 3] {
        [self.rank(), 0, 0]
    }
}

impl<A: Sort, B: Sort> MapKey for (A, B) {
    const SORTS: &[usize] = &[A::NUMBER, B::NUMBER];
    fn ranks(self) -> [u8; 3] {
        [self.0.rank(), self.1.rank(), 0]
    }
}

impl<A: Sort, B: Sort, C: Sort> MapKey for (A, B, C) {
    const SORTS: &[usize] = &[A::NUMBER, B::NUMBER, C::NUMBER];
    fn ranks(self) -> [u8; 3] {
        [self.0.rank(), self.1.rank(), self.2.rank()]
    }
}

/// A closure that takes up to four arguments, each of some sort, and returns `bool`.
#[doc(hidden)]
pub trait Predicate<K> {
    const SORTS: &[usize];
    fn holds(&self, ranks: &[u8]) -> bool;
}

macro_rules! predicate {
    ($($sort:ident $n:literal),+) => {
        impl<$($sort: Sort,)+ F: Fn($($sort),+) -> bool> Predicate<($($sort,)+)> for F {
            const SORTS: &[usize] = &[$($sort::NUMBER),+];
            fn holds(&self, ranks: &[u8]) -> bool {
                self($($sort::from_rank(ranks[$n])),+)
            }
        }
    };
}
predicate!(A 0);
predicate!(A 0, B 1);
predicate!(A 0, B 1, C 2);
predicate!(A 0, B 1, C 2, D 3);

/// Declares sorts: `Name: Eq` has only equality, and `Name: Ord` a total order that starts at zero.
macro_rules! sorts {
    ($($(#[$doc:meta])* $name:ident: $kind:ident,)+) => { $(sorts!(@$kind $(#[$doc])* $name);)+ };
    (@Eq $(#[$attribute:meta])* $name:ident) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, Eq, PartialEq)]
        pub struct $name(pub u8);
    };
    (@Ord $(#[$doc:meta])* $name:ident) => {
        sorts!(@Eq $(#[$doc])* #[derive(Ord, PartialOrd)] $name);
        impl $name {
            /// The least element.
            pub const ZERO: Self = Self(0);
        }
    };
}
pub(crate) use sorts;
