//! Chooses the replicas that a group of reads asks first.
//!
//! A majority is enough, so a node that is a replica of all keys asks itself and the replicas that
//! have answered fastest. The other requests follow only if those fail or are late. That merely
//! delays messages, so no read depends on the choice.

use chainring_model::ring::group::ReadKeys;
use stateright::actor::Id;

/// One group in this many asks all replicas at once, to find the fastest.
const PROBE_INTERVAL: u32 = 32;

#[derive(Default)]
pub(super) struct Hedge {
    /// The other replicas, in the order in which they answered the last group that had an answer.
    /// Those that did not answer it follow.
    fastest: Vec<Id>,
    /// That group's number, and its number of answers.
    answered: (u64, usize),
    groups: u32,
}

impl Hedge {
    /// Removes and returns the requests that a group of so many `keys` can do without at first.
    pub fn take_spare(
        &mut self,
        requests: &mut Vec<(Id, ReadKeys)>,
        keys: usize,
        own: Id,
    ) -> Vec<(Id, ReadKeys)> {
        let is_probe = self.groups.is_multiple_of(PROBE_INTERVAL);
        self.groups = self.groups.wrapping_add(1);
        let have_all_keys = requests.iter().all(|(_, request)| request.keys.len() == keys);
        if is_probe || !have_all_keys || requests.iter().all(|(replica, _)| *replica != own) {
            return Vec::new();
        }
        let place = |id: &Id| self.fastest.iter().position(|it| it == id).unwrap_or(usize::MAX);
        requests.sort_by_key(|(replica, _)| (*replica != own, place(replica)));
        requests.split_off(requests.len() / 2 + 1)
    }

    /// Notes that another node's replica has answered the group with this number.
    pub fn note_answer(&mut self, group: u64, replica: Id) {
        let place = match self.answered {
            (last, _) if group < last => return,
            (last, answers) if group == last => answers,
            _ => 0,
        };
        self.fastest.retain(|it| *it != replica);
        self.fastest.insert(place.min(self.fastest.len()), replica);
        self.answered = (group, place + 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::kv::OpId;

    /// Returns the replicas that node 1 asks first for two keys, of which replica 0 has so many.
    fn asked(hedge: &mut Hedge, replicas: &[usize], of_first: usize) -> Vec<usize> {
        let id = OpId { gateway: 9.into(), incarnation: 1, lane: 0, seq: 1 };
        let request = |&replica: &usize| {
            let keys = vec![("k".into(), false); if replica == 0 { of_first } else { 2 }];
            (Id::from(replica), ReadKeys { epoch: 1, id, keys })
        };
        let mut requests = replicas.iter().map(request).collect();
        let spare = hedge.take_spare(&mut requests, 2, 1.into());
        assert_eq!(requests.len() + spare.len(), replicas.len());
        requests.into_iter().map(|(replica, _)| replica.into()).collect()
    }

    #[test]
    fn a_replica_of_all_keys_asks_itself_and_the_fastest_others() {
        let hedge = &mut Hedge::default();
        assert_eq!(asked(hedge, &[0, 1, 2], 2), [0, 1, 2]);
        for (group, replica) in [(2, 2), (1, 0), (2, 4), (2, 0)] {
            hedge.note_answer(group, replica.into());
        }
        assert_eq!(asked(hedge, &[0, 1, 2], 2), [1, 2]);
        assert_eq!(asked(hedge, &[0, 1, 2, 3, 4], 2), [1, 2, 4]);
        hedge.note_answer(3, 0.into());
        assert_eq!(asked(hedge, &[0, 1, 2], 2), [1, 0]);
        assert_eq!(asked(hedge, &[0, 1, 2], 1), [0, 1, 2]);
        assert_eq!(asked(hedge, &[0, 2, 3], 2), [0, 2, 3]);
        let probes = (0..2 * PROBE_INTERVAL).filter(|_| asked(hedge, &[0, 1, 2], 2).len() == 3);
        assert_eq!(probes.count(), 2);
    }
}
