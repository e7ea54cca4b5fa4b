//! Small numbers for the values that one handler call mentions.
//!
//! A specification only compares values, and its maps are dense. So a mapping numbers the values in
//! order, and the cost of a check does not depend on how large they are.

use chainring_spec::logic::Sort;

/// The values of one sort, in order. The least one has rank zero.
#[derive(Clone, Debug)]
pub struct Ranks<T>(Vec<T>);

impl<T: Ord> Ranks<T> {
    /// Numbers the distinct values. For an ordered sort, include the value that stands for zero.
    pub fn new(values: impl IntoIterator<Item = T>) -> Self {
        let mut ranks = Ranks(Vec::new());
        values.into_iter().for_each(|value| ranks.insert(value));
        ranks
    }

    fn insert(&mut self, value: T) {
        if let Err(place) = self.0.binary_search(&value) {
            self.0.insert(place, value);
        }
    }

    /// Returns the size of the sort. Panics if there are more than 255 values.
    pub fn size(&self) -> u8 {
        u8::try_from(self.0.len().max(1)).expect("a mapping mentions at most 255 values of a sort")
    }

    /// Returns the element that stands for a value. Panics if the value was not numbered.
    pub fn of<S: Sort>(&self, value: &T) -> S {
        self.find(value).expect("the value was numbered")
    }

    /// Returns the element that stands for a value, if it was numbered.
    pub fn find<S: Sort>(&self, value: &T) -> Option<S> {
        Some(S::from_rank(self.0.binary_search(value).ok()? as u8))
    }

    /// Returns the value that an element stands for.
    pub fn value(&self, element: impl Sort) -> &T {
        &self.0[usize::from(element.rank())]
    }

    /// Returns the values, in order.
    pub fn values(&self) -> &[T] {
        &self.0
    }
}

impl Ranks<u64> {
    /// Numbers zero, the values, and the first number of each gap between them. So `is_next` holds
    /// of two of the given values only if they are consecutive.
    pub fn with_gaps(values: impl IntoIterator<Item = u64>) -> Self {
        let mut ranks = Ranks::new(values);
        ranks.insert(0);
        for place in (0..ranks.0.len() - 1).rev() {
            ranks.insert(ranks.0[place] + 1);
        }
        ranks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consecutive_numbers_get_consecutive_ranks() {
        let ranks = Ranks::with_gaps([u64::MAX, 8, 7, 7, 10]);
        assert_eq!(ranks.values(), [0, 1, 7, 8, 9, 10, 11, u64::MAX]);
    }
}
