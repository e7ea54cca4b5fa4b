//! Which subscriptions a message reaches, and the counts of another node's subscriptions.

use crate::resp::topic::Topic;
use chainring_commands::MessageKind;
use chainring_commands::glob::Pattern;
use std::collections::BTreeMap;

/// The steps that matching a channel may take for each pattern, and beyond that for all together.
const STEPS_EACH: usize = 1 << 13;
const STEPS_SHARED: usize = 1 << 24;

/// A value for each channel, pattern and shard channel that has subscribers at one node.
#[derive(Default)]
pub(super) struct Audiences<T>([BTreeMap<Vec<u8>, Audience<T>>; 3]);

struct Audience<T> {
    /// The compiled pattern, and the most steps that it takes for each byte of a channel.
    pattern: Option<(Pattern, usize)>,
    value: T,
}

/// How a message reaches a group of subscribers.
#[derive(Debug, PartialEq)]
pub(super) enum Match<'a> {
    Name,
    Pattern(&'a [u8]),
    /// The pattern was not tried, because that could hold up the node.
    TooCostly,
}

impl<T: Default> Audiences<T> {
    /// Returns the value of a name, which it adds if necessary.
    pub fn entry(&mut self, topic: Topic, name: &[u8]) -> &mut T {
        let new = || {
            let pattern = (topic == Topic::Pattern).then(|| Pattern::new(name).ok()).flatten();
            // Only what follows a star is tried at several places.
            let repeated = || name.splitn(2, |byte| *byte == b'*').nth(1).map_or(0, <[u8]>::len);
            Audience { pattern: pattern.map(|it| (it, repeated())), value: T::default() }
        };
        &mut self.0[topic as usize].entry(name.to_vec()).or_insert_with(new).value
    }

    pub fn get(&self, topic: Topic, name: &[u8]) -> Option<&T> {
        self.0[topic as usize].get(name).map(|it| &it.value)
    }

    pub fn get_mut(&mut self, topic: Topic, name: &[u8]) -> Option<&mut T> {
        self.0[topic as usize].get_mut(name).map(|it| &mut it.value)
    }

    pub fn remove(&mut self, topic: Topic, name: &[u8]) {
        self.0[topic as usize].remove(name);
    }

    /// Lists the names of one kind, with their values.
    pub fn of(&self, topic: Topic) -> impl ExactSizeIterator<Item = (&[u8], &T)> {
        self.0[topic as usize].iter().map(|(name, it)| (&name[..], &it.value))
    }

    /// Finds the groups of subscribers that a message reaches.
    pub fn matching<'a>(
        &'a self,
        kind: MessageKind,
        channel: &'a [u8],
    ) -> impl Iterator<Item = (Match<'a>, &'a T)> {
        let [channels, patterns, shards] = &self.0;
        let (named, patterns) = match kind {
            MessageKind::Plain => (channels, Some(patterns)),
            MessageKind::Sharded => (shards, None),
        };
        let mut steps = STEPS_SHARED;
        let matching = patterns.into_iter().flatten().filter_map(move |(name, it)| {
            let (pattern, per_byte) = it.pattern.as_ref()?;
            let cost = channel.len().saturating_mul(*per_byte).saturating_sub(STEPS_EACH);
            if cost > steps {
                return Some((Match::TooCostly, &it.value));
            }
            steps -= cost;
            pattern.matches(channel).then_some((Match::Pattern(name), &it.value))
        });
        named.get(channel).map(|it| (Match::Name, &it.value)).into_iter().chain(matching)
    }

    /// Sums `size` over the groups that a message reaches.
    pub fn receivers(&self, kind: MessageKind, channel: &[u8], size: fn(&T) -> usize) -> usize {
        let reached = self.matching(kind, channel).filter(|(how, _)| *how != Match::TooCostly);
        reached.map(|(_, group)| size(group)).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_costly_pattern_is_not_tried_on_a_long_channel() {
        let mut audiences = Audiences::<()>::default();
        let costly = format!("*{}", "a".repeat(1000));
        for pattern in [&costly, "a*", "a*a", "b*"] {
            audiences.entry(Topic::Pattern, pattern.as_bytes());
        }
        for (bytes, first) in
            [(1000, Match::Pattern(costly.as_bytes())), (20_000, Match::TooCostly)]
        {
            let channel = vec![b'a'; bytes];
            let found = audiences.matching(MessageKind::Plain, &channel).map(|(how, ())| how);
            assert!(found.eq([first, Match::Pattern(b"a*"), Match::Pattern(b"a*a")]));
        }
    }
}
