//! A key moves from chain 1 to chain 2. Then chain 1 is forced back to a copy from before the move,
//! while a node with a [`Trust`] writes the key.
//!
//! Each chain is only the number of its map. The key is in chain 1 by map 0, and in chain 2 by map
//! 1. A gateway has a chain's view before it gets a reply from that view.

use super::System;
use chainring_model::chain::View;
use chainring_model::coordinator::RECOVERY_GAP;
use chainring_model::internal::Trust;
use stateright::{Model, Property};

const ONE_OWNER: &str = "a recovered chain acknowledges no write of a key that has moved away";

pub(super) fn system() -> System {
    System::new(
        "recovery",
        "2 chains and 1 move; chain 1 is recovered or re-bootstrapped once, and gains a member; \
         chain 2 fails and returns at any time; 1 node, which writes, asks the chains, misses \
         views and restarts",
        Recovery,
        &[
            ("a reply from a recovered chain is not checked", Rule::ChecksReply, ONE_OWNER),
            ("a silent chain counts as having no keys", Rule::AwaitsAll, ONE_OWNER),
            ("a recovered chain is used with its old map", Rule::AwaitsAdoption, ONE_OWNER),
            ("maps from before a recovery confirm it", Rule::AsksAfterwards, ONE_OWNER),
            ("a node that misses a re-bootstrap trusts", Rule::MissedViews, ONE_OWNER),
            ("a restart forgets a recovery", Rule::Saved, ONE_OWNER),
        ],
    )
}

#[derive(Clone, Copy, PartialEq)]
enum Rule {
    ChecksReply,
    AwaitsAll,
    AwaitsAdoption,
    AsksAfterwards,
    MissedViews,
    Saved,
}

struct Recovery(Option<Rule>);

#[derive(Clone, Debug, Hash)]
struct World {
    maps: [u32; 2],
    view: View,
    is_second_down: bool,
    /// The view that the node's gateway to chain 1 has stored.
    known: View,
    trust: Trust,
    saved: Trust,
    /// The setbacks when the node began to ask the chains, and their answers.
    answers: Option<(u64, [Option<u32>; 2])>,
    write: Option<Write>,
    has_lost_write: bool,
}

/// A write that was sent to chain 1.
#[derive(Clone, Copy, Debug, Hash)]
struct Write {
    ticket: u64,
    /// Whether the chain has taken it after the key had moved.
    is_misplaced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Move,
    Recover,
    Rebootstrap,
    Grow,
    ToggleSecond,
    Adopt,
    Install,
    Save,
    Restart,
    Ask,
    Confirm,
    Send,
    Execute,
    Reply,
}

fn first_view() -> View {
    View::new(1, vec![1.into()])
}

impl World {
    fn is_forced(&self) -> bool {
        self.view != first_view()
    }

    fn ticket(&mut self) -> Option<u64> {
        self.trust.see(&self.known);
        self.trust.ticket()
    }

    fn force(&mut self, view: View) {
        self.view = view;
        self.maps[0] = 0;
    }
}

impl Recovery {
    fn confirm(&self, world: &mut World) -> Option<()> {
        let (mut setbacks, mut maps) = world.answers.take()?;
        let own = maps[0]?;
        match self.0 {
            Some(Rule::AwaitsAll) => maps[1] = maps[1].or(Some(0)),
            Some(Rule::AwaitsAdoption) => maps[1] = maps[1].and(Some(own)),
            Some(Rule::AsksAfterwards) => setbacks = world.trust.setbacks(),
            _ => {}
        }
        world.trust.confirm(setbacks, own, &maps);
        Some(())
    }
}

impl Model for Recovery {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World {
            maps: [0, 0],
            view: first_view(),
            is_second_down: false,
            known: first_view(),
            trust: Trust::new(first_view()),
            saved: Trust::new(first_view()),
            answers: None,
            write: None,
            has_lost_write: false,
        }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        use Action::*;
        let is_reached = world.known == world.view;
        let possible = [
            (Move, !world.is_forced() && !world.is_second_down),
            (Recover, !world.is_forced()),
            (Rebootstrap, !world.is_forced()),
            (Grow, world.is_forced() && world.view.chain.len() == 1),
            (Adopt, !world.is_second_down),
            (Ask, is_reached),
            (Send, world.write.is_none()),
            (Execute, is_reached && world.maps[0] == 0),
        ];
        actions.extend(possible.into_iter().filter_map(|(action, is)| is.then_some(action)));
        actions.extend([ToggleSecond, Install, Save, Restart, Confirm, Reply]);
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        match action {
            Action::Move => world.maps = [1, 1],
            Action::Recover => world.force(View { epoch: 1 + RECOVERY_GAP, ..first_view() }),
            Action::Rebootstrap => {
                world.force(View { allowed: Some(0), ..View::new(2, vec![2.into()]) });
            }
            Action::Grow => {
                world.view.epoch += 1;
                world.view.chain.push(3.into());
                let is_capped = self.0 != Some(Rule::MissedViews);
                world.view.allowed = world.view.allowed.and(is_capped.then_some(2));
            }
            Action::ToggleSecond => world.is_second_down ^= true,
            Action::Adopt => world.maps[0] = world.maps[1],
            Action::Install => world.known = world.view.clone(),
            Action::Save => world.saved = world.trust.clone(),
            Action::Restart => {
                let is_saved = self.0 != Some(Rule::Saved);
                world.trust =
                    if is_saved { world.saved.clone() } else { Trust::new(world.known.clone()) };
                world.answers = None;
                world.write = None;
            }
            Action::Ask => {
                world.ticket();
                let second = (!world.is_second_down).then_some(world.maps[1]);
                world.answers = Some((world.trust.setbacks(), [Some(world.maps[0]), second]));
            }
            Action::Confirm => self.confirm(&mut world)?,
            Action::Send => {
                world.write = world.ticket().map(|ticket| Write { ticket, is_misplaced: false });
            }
            Action::Execute => world.write.as_mut()?.is_misplaced = world.maps[1] == 1,
            Action::Reply => {
                let Write { ticket, is_misplaced } = world.write.take()?;
                let counts = world.ticket() == Some(ticket) || self.0 == Some(Rule::ChecksReply);
                world.has_lost_write |= counts && is_misplaced;
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_OWNER, |_, world: &World| !world.has_lost_write),
            Property::sometimes("a recovered chain is used again", |_, world: &World| {
                world.maps == [1, 1] && world.trust.ticket() == Some(1)
            }),
        ]
    }
}
