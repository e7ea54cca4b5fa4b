//! A model of a ring's listing that takes several pages: real nodes answer, and
//! [`merge`] joins the answers of any of them.
//!
//! No client writes meanwhile. One replica of each key may have missed its last write or delete.

use super::System;
use super::steps;
use crate::sorted::insertion_sort;
use chainring_commands::internal::cold;
use chainring_model::Without;
use chainring_model::internal::{Rule, mechanisms_without};
use chainring_model::kv::Key;
use chainring_model::ring::listing::{At, Page, merge};
use chainring_model::ring::msg::{Scan, Scanned};
use chainring_model::ring::place::position;
use chainring_model::ring::{self, Ballot, Content, Message, Node, RECENT, Register, Ring};
use chainring_model::ring::{Timeouts, View};
use chainring_model::shipped::RingActors;
use chainring_model::store::MapStore;
use stateright::actor::Id;
use stateright::{Model, Property};

const NODES: usize = 4;
const CLIENT: usize = NODES;
const KEYS: [&str; 4] = ["a", "b", "c", "d"];

const EXACT: &str = "a listing has each key once, and no deleted one";
const ADVANCES: &str = "each page of a listing is bounded and advances";

pub(super) fn system() -> System {
    System::new(
        "listing",
        "4 nodes and 4 keys, of which 1 may be deleted; 1 node has missed the last writes; pages \
         of 1 to 3 keys, from the answers of any nodes",
        |lacks| Listing(mechanisms_without(lacks)),
        &[("a page of a listing is made of one answer", Rule::ListQuorum, EXACT)],
    )
}

struct Listing(Without);

#[derive(Clone, Debug, Hash)]
struct World {
    deleted: Option<&'static str>,
    /// The node that has missed each key's last write.
    behind: usize,
    after: Option<At>,
    listed: Vec<Key>,
    has_ended: bool,
    is_page_wrong: bool,
}

/// A page of up to `limit` keys. Each node whose bit is set answers with up to `rows` rows.
#[derive(Clone, Debug)]
struct Ask {
    nodes: u8,
    rows: u32,
    limit: usize,
}

fn view() -> View {
    View::stable(1, Ring::with((0..NODES).map(Id::from), 2, 3))
}

fn register(n: u64, is_live: bool) -> Register {
    let ballot = Ballot { epoch: 1, n, gateway: CLIENT.into(), incarnation: 1 };
    let content = Content { version: n, value: is_live.then(|| "v".into()), recent: Vec::new() };
    Register { promised: ballot, accepted: ballot, voted: true, content }
}

impl World {
    fn answer(&self, id: usize, limit: u32) -> Option<(Id, Page)> {
        let mut disk = MapStore::<ring::Key, ring::Row>::default();
        Node::init(&mut disk, view());
        for key in KEYS {
            let is_deleted = self.deleted == Some(key);
            let last = if id == self.behind { 1 } else { 2 };
            let is_held = view().is_replica(position(key.as_bytes()), id.into());
            if is_held && (is_deleted || id != self.behind) {
                Node::plant(&mut disk, &key.into(), register(last, !is_deleted || last == 1));
            }
        }
        let actor = ring::Actor::Node(
            RingActors::new(Timeouts::default(), RECENT, Without(None)).node(None),
        );
        let scan = Message::Scan(Scan { epoch: 1, ticket: 1, after: self.after.clone(), limit });
        let sent = steps::deliver(&actor, &mut steps::start(&actor, id, disk), (CLIENT, id, scan));
        sent.into_iter().find_map(|(_, _, msg)| match msg {
            Message::Scanned(Scanned { epoch, rows, upto, .. }) => {
                Some((id.into(), Page { epoch, rows, upto }))
            }
            _ => None,
        })
    }

    fn existing(&self) -> Vec<Key> {
        let mut keys = Vec::from_iter(KEYS.into_iter().filter(|key| self.deleted != Some(key)));
        insertion_sort(&mut keys, |key| position(key.as_bytes()));
        keys.into_iter().map(Key::from).collect()
    }
}

impl Model for Listing {
    type State = World;
    type Action = Ask;

    fn init_states(&self) -> Vec<World> {
        let (after, listed, has_ended, is_page_wrong) = Default::default();
        let first = World { deleted: None, behind: 0, after, listed, has_ended, is_page_wrong };
        let deleted = KEYS.map(Some).into_iter().chain([None]);
        let pairs = deleted.flat_map(|deleted| (0..NODES).map(move |behind| (deleted, behind)));
        pairs.map(|(deleted, behind)| World { deleted, behind, ..first.clone() }).collect()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Ask>) {
        for nodes in (1..1 << NODES).filter(|_| !world.has_ended && !world.is_page_wrong) {
            for (rows, limit) in [(1, 1), (1, 3), (2, 1), (2, 2), (9, 1), (9, 3)] {
                actions.push(Ask { nodes, rows, limit });
            }
        }
    }

    fn next_state(&self, before: &World, Ask { nodes, rows, limit }: Ask) -> Option<World> {
        let asked = (0..NODES).filter(|id| nodes >> id & 1 == 1);
        let answers = cold::map(asked.filter_map(|id| before.answer(id, rows)));
        let (keys, end) = merge(&view(), before.after.as_ref(), &answers, limit, &self.0)?;
        let mut world = before.clone();
        (world.has_ended, world.after) = (end.is_none(), end.map(|key| (position(&key), key)));
        world.is_page_wrong = keys.len() > limit || !world.has_ended && world.after <= before.after;
        // A node reads each key on which the answers do not agree.
        let exists = |(key, is_agreed): &(Key, bool)| *is_agreed || before.existing().contains(key);
        world.listed.extend(keys.into_iter().filter(exists).map(|(key, _)| key));
        Some(world)
    }

    fn format_action(&self, Ask { nodes, rows, limit }: &Ask) -> String {
        let nodes = Vec::from_iter((0..NODES).filter(|id| nodes >> id & 1 == 1));
        format!("nodes {nodes:?} answer with up to {rows} rows, for a page of {limit}")
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(EXACT, |_, it| match it.has_ended {
                true => it.listed == it.existing(),
                false => it.existing().starts_with(&it.listed),
            }),
            always(ADVANCES, |_, it| !it.is_page_wrong),
            sometimes("a listing has reached its third key", |_, it| {
                !it.has_ended && it.listed.len() == 3
            }),
        ]
    }
}
