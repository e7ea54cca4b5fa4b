//! Types, accessors and history for the failure detector's properties.

use crate::checker::intern::Interned;
use crate::checker::model::Checked;
use crate::checker::state::{CheckedState, System};
use crate::history::Recorder;
use chainring_model::Without;
use chainring_model::membership::msg::Gossip;
use chainring_model::membership::{Entry, Key, Member, MemberState, Msg, Row, Rumour, Timer};
use chainring_model::store::{MapStore, Store};
use stateright::actor::{ActorModelAction, Id};
use std::collections::BTreeMap;

// An alias for compatibility with earlier releases.
pub use self::TableHistory as Lives;

/// A member's in-memory store.
pub type ProofStore = MapStore<Key, Row>;

/// A failure detector with an in-memory store, in which a mutant can disable a mechanism.
pub type ProofActor = Member<ProofStore, Without>;

/// A model with only failure detectors.
pub type MembershipModel = Checked<ProofActor, TableHistory>;

/// A state of a [`MembershipModel`].
pub type State = CheckedState<ProofActor, TableHistory>;

/// The history of the member tables, as far as the invariants need it.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct TableHistory {
    /// For each pair of observer and member, the member's newest incarnation that the observer saw
    /// as dead or departed. The entry is removed once a later incarnation is seen alive.
    pub buried: BTreeMap<(Id, Id), u64>,
    /// Whether a member was seen alive again in an incarnation in which it had died.
    pub has_revived: bool,
    /// Whether an entry of a membership table reverted to an older incarnation.
    pub went_back: bool,
    /// Whether a member restarted with an incarnation that was already in use.
    pub has_reused: bool,
    /// Whether a member failed to refute a rumour about itself.
    pub was_silent: bool,
}

impl Recorder<Msg> for TableHistory {
    fn heeds(_: &Msg) -> bool {
        false
    }
}

impl TableHistory {
    /// Records a change to the membership table of the member `observer`.
    fn see(&mut self, observer: Id, before: &[(Id, Entry)], after: &[(Id, Entry)]) {
        let after: BTreeMap<_, _> = after.iter().copied().collect();
        self.went_back |= before.iter().any(|(member, before)| {
            after.get(member).is_some_and(|after| after.incarnation < before.incarnation)
        });
        // A member that is removed from the observer's table counts as seen dead by that observer.
        for (member, before) in before.iter().filter(|(member, _)| !after.contains_key(member)) {
            let buried = self.buried.entry((observer, *member)).or_default();
            *buried = before.incarnation.max(*buried);
        }
        for (member, Entry { incarnation, status, .. }) in after {
            let key = (observer, member);
            let buried = self.buried.get(&key).copied().unwrap_or(0);
            if status.is_gone() {
                self.buried.insert(key, incarnation.max(buried));
            } else if incarnation > buried {
                self.buried.remove(&key);
            } else {
                self.has_revived = true;
            }
        }
    }
}

/// Returns the entries for other members in a member's saved membership table.
pub fn saved(store: &ProofStore) -> impl Iterator<Item = (Id, Entry)> {
    store.iter().filter_map(|(key, row)| match (key, row) {
        (Key::Member(member), Row::Member(entry)) => Some((*member, *entry)),
        _ => None,
    })
}

/// Returns a member's own saved incarnation.
pub fn own(store: &ProofStore) -> u64 {
    match store.get(&Key::Own) {
        Some(Row::Own { incarnation }) => incarnation,
        _ => 0,
    }
}

/// Returns every entry that a member holds about another member, on disk or in memory, as
/// `(observer, subject, entry)`.
pub fn rows(system: &System<ProofActor, TableHistory>) -> Vec<(Id, Id, Entry)> {
    let stores = system
        .actor_storages
        .iter()
        .enumerate()
        .filter_map(|(index, store)| Some((Id::from(index), Interned::get((*store)?))));
    let stored = stores.flat_map(|(id, store)| {
        saved(store).map(move |(member, entry)| (id, member, entry)).collect::<Vec<_>>()
    });
    let believed = system.up().flat_map(|(id, state)| {
        state.table.iter().map(move |(member, entry)| (id, member, *entry))
    });
    stored.chain(believed).filter(|(id, member, _)| id != member).collect()
}

/// Returns whether all members are up and every membership table matches each member's entry about
/// itself.
pub fn agree(state: &State) -> bool {
    let members: Vec<_> = state.system.up().collect();
    members.len() == state.system.actor_states.len()
        && members.iter().all(|(id, one)| {
            members.iter().all(|(_, other)| one.table.get(*id) == other.table.get(*id))
        })
}

/// Records a step's changes to membership tables in the history.
pub fn witness(
    before: &System<ProofActor, TableHistory>,
    action: Option<&ActorModelAction<Interned<Msg>, Timer, ()>>,
    after: &System<ProofActor, TableHistory>,
) -> Option<TableHistory> {
    let mut lives = after.history.clone();
    for index in 0..after.actor_states.len() {
        let id = Id::from(index);
        if before.actor_storages[index] != after.actor_storages[index]
            && let (Some(before), Some(after)) =
                (before.actor_storages[index], after.actor_storages[index])
        {
            let rows = |store| saved(Interned::get(store)).collect::<Vec<_>>();
            lives.see(id, &rows(before), &rows(after));
            lives.went_back |= own(&before) > own(&after);
        }
        // Skip crashed members. Their in-memory tables are checked again after recovery.
        if before.actor_states[index] != after.actor_states[index] && !after.crashed[index] {
            let rows = |state: Interned<Option<MemberState<ProofStore>>>| -> Vec<_> {
                let state = Interned::get(state).iter();
                state.flat_map(|state| state.table.iter().map(|(id, it)| (id, *it))).collect()
            };
            lives.see(id, &rows(before.actor_states[index]), &rows(after.actor_states[index]));
        }
    }
    let entry_of = |system: &System<ProofActor, TableHistory>, id: Id| {
        let state = Interned::get(system.actor_states[usize::from(id)]).as_ref()?;
        state.table.get(id).copied()
    };
    match action {
        Some(ActorModelAction::Recover(id)) => {
            let known = rows(before).into_iter().filter(|(_, member, _)| member == id);
            let known = known.map(|(.., entry)| entry.incarnation);
            let before = before.actor_storages[usize::from(*id)].map_or(0, |store| own(&store));
            let newest = known.max().unwrap_or(0).max(before);
            lives.has_reused |= entry_of(after, *id).is_some_and(|own| own.incarnation <= newest);
        }
        Some(ActorModelAction::Deliver { dst, msg, .. }) => {
            if let (Msg::Gossip(Gossip { say, news }), Some(before), Some(after)) =
                (Interned::get(*msg), entry_of(before, *dst), entry_of(after, *dst))
            {
                let worse = |rumour: &&Rumour| {
                    rumour.member == *dst && rumour.entry.version() > before.version()
                };
                lives.was_silent |= news
                    .iter()
                    .chain(say.rows())
                    .filter(worse)
                    .any(|rumour| rumour.entry.version() >= after.version());
            }
        }
        Some(
            ActorModelAction::Drop(_)
            | ActorModelAction::Timeout(..)
            | ActorModelAction::Crash(_)
            | ActorModelAction::SelectRandom { .. },
        )
        | None => {}
    }
    (lives != after.history).then_some(lives)
}
