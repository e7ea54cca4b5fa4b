//! The steps that a node's call maps to.
//!
//! The specification `recent` lets a missing register have any version, and leaves out purges. So
//! this module also checks the *version floor*, by which a retry after a purge finds that the list
//! of recent operations no longer tells its outcome.

use super::facts::{Abstract, Evidence, Fact, OWN};
use super::replica::{At, Fields, Replica};
use super::{Exchange, LISTING, exemption, keys, views};
use crate::refinement::{Steps, Verdict};
use chainring_model::ring::{Ballot, Content, Message, Register};
use chainring_spec::ring::{self as spec, Node};

pub fn map(io: &Exchange, before: &Replica, after: &Replica, steps: &mut Steps) -> Verdict {
    io.follows_views(&before.view, &after.view, steps)?;
    if let Some(exemption) = exemption(&before.view, &after.view) {
        return steps.exempt(exemption);
    }
    let is_saved = || io.saved.and_then(Replica::read).is_some_and(|it| it.mirrors(after));
    steps.need(
        "views, floors, fetches and ceilings are saved",
        before.mirrors(after) || is_saved(),
    )?;
    steps.need("the version floor never falls", before.floors.version <= after.floors.version)?;
    let asked = io.received.and_then(|(_, msg)| msg.operation());
    for msg in &io.sent {
        let answers = msg.operation().is_none_or(|id| Some(id) == asked);
        steps.need("an answer names the operation that asked", answers)?;
        if let Message::Rows(page) = msg {
            steps.same("the floors of a page", after.floors, page.floors)?;
        }
        if matches!(msg, Message::Scanned(page) if !page.rows.is_empty()) {
            steps.exempt(&LISTING)?;
        }
    }
    let reported = io.sent.iter().find_map(|msg| views::stabilized(msg));
    steps.need("report in the epoch", reported.is_none_or(|epoch| epoch == after.view.epoch))?;
    let call = NodeCall { io, before, after, reports: reported.is_some() };
    for (at, evidence) in keys::concerned(io, before, after) {
        call.map(&at, evidence, steps)?;
    }
    Ok(())
}

struct NodeCall<'a> {
    io: &'a Exchange<'a>,
    before: &'a Replica<'a>,
    after: &'a Replica<'a>,
    /// Whether the node reports that it has fetched all keys.
    reports: bool,
}

impl NodeCall<'_> {
    /// Checks the call for one key.
    fn map(&self, at: &At, evidence: [Evidence; 2], steps: &mut Steps) -> Verdict {
        let NodeCall { io, before, after, .. } = *self;
        let registers = [before, after].map(|node| node.register(io.id, at));
        let is_written = registers[0] != registers[1] || before.unsaved(at).is_some();
        if registers[1].is_some() && is_written && after.unsaved(at).is_none() {
            let saved = io.saved.and_then(|store| store.register(at));
            steps.need("a register is saved", saved == registers[1])?;
        }
        let old = before.fields(at, registers[0].as_ref());
        let new = after.fields(at, registers[1].as_ref());
        let missing = Content { version: before.floors.version, ..Content::default() };
        let [mut known, mut claimed] = evidence;
        if registers[0].is_none() {
            known.content(Ballot::default(), &missing);
        }
        let sent = claimed.facts.len();
        before.held(at, &mut known.facts);
        after.held(at, &mut claimed.facts);
        for (evidence, register) in [&mut known, &mut claimed].into_iter().zip(&registers) {
            register.iter().for_each(|it| evidence.content(it.accepted, &it.content));
        }
        let mut it = self.state(at, [&old, &new], [&known.facts, &claimed.facts]);
        for (ballot, content) in known.contents.iter().filter(|it| it.0 != Ballot::default()) {
            it.state.is_tombstone[it.ballots.of(ballot)] = content.value.is_none();
        }
        let version = registers[0].as_ref().map_or(0, |it| it.content.version);
        if let Some(ceiling) = before.ceiling().filter(|_| io.is_start) {
            let node = it.nodes.of(&io.id);
            let (saved, ceiling) = (it.state.promised[node], it.ballots.of(&ceiling));
            steps.take("restart", it.state.restart(node, saved, ceiling))?;
        }
        self.change(&mut it, (at, version), [&old, &new], &known.facts, steps)?;
        let node: Node = it.nodes.of(&io.id);
        for fact in &claimed.facts[..sent] {
            let (step, result) = match fact {
                Fact::Reply(epoch, ..) => {
                    it.state.ends_in[OWN] = it.epochs.of(epoch);
                    ("send_reply", it.state.send_reply(node, OWN))
                }
                _ if *it.cell(*fact) => continue,
                Fact::Promise(of, ..) => ("prepare", it.state.prepare(node, it.ballots.of(of))),
                Fact::Vote(..) => ("answer", it.state.answer(node)),
                Fact::Rows(..) => ("send_rows", it.state.send_rows(node)),
                Fact::Held(.., of) => ("send_held", it.state.send_held(node, it.ballots.of(of))),
                Fact::Stabilized(..) | Fact::Shown(..) | Fact::Proposed(_) | Fact::Request => {
                    continue;
                }
            };
            steps.take(step, result)?;
        }
        if it.state.floor[node] < it.ballots.of(&new.floor) {
            steps.take("raise_floor", it.state.raise_floor(node, it.ballots.of(&new.floor)))?;
        }
        if self.reports && it.state.must_fetch(it.state.epoch[node], node) {
            claimed.facts.push(Fact::Stabilized(after.view.epoch, io.id));
        }
        let Abstract { state, ballots, .. } = &it;
        steps.same("promised", *ballots.value(state.promised[node]), new.promised)?;
        steps.same("accepted", *ballots.value(state.accepted[node]), new.accepted)?;
        steps.same("is_copy", state.is_copy[node], new.is_copy)?;
        steps.same("floor", *ballots.value(state.floor[node]), new.floor)?;
        steps.same("fence", *ballots.value(state.fence[node]), new.fence)?;
        let sources = || it.nodes_with(&|state, from| state.source[(node, from)]);
        steps.same("source", state.fetching[node].then(sources), new.sources)?;
        it.confirm(&known, &claimed, steps)?;
        self.check_unsaved(&mut it, at, steps)
    }

    /// Checks that the node may restart after the call, if it has a promise only in memory.
    fn check_unsaved(&self, it: &mut Abstract, at: &At, steps: &mut Steps) -> Verdict {
        let Some(register) = self.after.unsaved(at) else { return Ok(()) };
        let stored = self.after.store.register(at);
        let promised = stored.as_ref().map(|it| it.promised).unwrap_or_default();
        let is_saved = match stored {
            Some(stored) => stored == Register { promised, ..register.clone() },
            None => register.accepted == Ballot::default(),
        };
        steps.need("all of a register but its promise is saved", is_saved)?;
        let [saved, ceiling] =
            [promised, self.after.ceiling().unwrap_or_default()].map(|of| it.ballots.of(&of));
        steps.take("restart", it.state.restart(it.nodes.of(&self.io.id), saved, ceiling))
    }

    /// Builds the state before the call.
    fn state(&self, at: &At, [old, new]: [&Fields; 2], facts: [&[Fact]; 2]) -> Abstract {
        let mut nodes = old.sources.clone().unwrap_or_default();
        nodes.push(self.io.id);
        let mut ballots =
            [old, new].map(|it| [it.promised, it.accepted, it.floor, it.fence]).concat();
        ballots.extend([self.before, self.after].into_iter().filter_map(Replica::ceiling));
        let stored = self.after.unsaved(at).and_then(|_| self.after.store.register(at));
        ballots.extend(stored.map(|it| it.promised));
        let views = [&*self.before.view, &*self.after.view];
        let mut it = Abstract::new(at.0, views, facts, nodes, ballots);
        let Abstract { state, nodes, epochs, ballots, .. } = &mut it;
        let (node, epoch): (Node, _) = (nodes.of(&self.io.id), epochs.of(&views[0].epoch));
        state.newest = epochs.of(&views[1].epoch); // see `follows_views`
        state.epoch[node] = epoch;
        state.promised[node] = ballots.of(&old.promised);
        state.accepted[node] = ballots.of(&old.accepted);
        state.is_copy[node] = old.is_copy;
        state.floor[node] = ballots.of(&old.floor);
        state.fence[node] = ballots.of(&old.fence);
        state.fetching[node] = old.sources.is_some();
        old.sources.iter().flatten().for_each(|id| state.source[(node, nodes.of(id))] = true);
        // Only `finish_fetch` ends a fetch within an epoch.
        state.stabilized[(epoch, node)] = state.must_fetch(epoch, node) && old.sources.is_none();
        // The gateway has sent the `Accept` only if its ballot `is_requested`.
        if let Some((_, Message::Accept(accept))) = self.io.received
            && let Some(ballot) = ballots.find::<spec::Ballot>(&accept.ballot)
        {
            state.op_of[ballot] = OWN;
        }
        it
    }

    /// Takes the steps that change the view, the stored value or the progress of a fetch. `version`
    /// is that of the register before the call.
    fn change(
        &self,
        it: &mut Abstract,
        (at, version): (&At, u64),
        [old, new]: [&Fields; 2],
        known: &[Fact],
        steps: &mut Steps,
    ) -> Verdict {
        let NodeCall { io, before, after, .. } = *self;
        let node: Node = it.nodes.of(&io.id);
        let is_changed = (old.accepted, old.is_copy) != (new.accepted, new.is_copy);
        let is_missing = new.promised == Ballot::default();
        let Abstract { state, nodes, epochs, ballots, .. } = it;
        match (io.received, known.first()) {
            _ if before.view != after.view => {
                let epoch = epochs.of(&after.view.epoch);
                let keeps = !is_missing && !state.includes[(state.old[epoch], node)];
                steps.take("install", state.install(node, epoch, keeps))?;
            }
            (Some((_, Message::Rows(page))), Some(Fact::Rows(_, from, ballot)))
                if before.transfer(at.0) != after.transfer(at.0) =>
            {
                let (from, ballot) = (nodes.of(from), ballots.of(ballot));
                steps.take("take_rows", state.take_rows(node, from, ballot, !new.is_copy))?;
                let is_taken = page.floors.version <= after.floors.version;
                steps.need("a fetch takes over the version floor", is_taken)?;
            }
            _ if !is_changed => {}
            _ if is_missing => {
                steps.take("send_held", state.send_held(node, ballots.of(&old.accepted)))?;
                steps.take("purge", state.purge(node))?;
                let is_beyond = version + io.recent <= after.floors.version;
                steps.need("a purge raises the version floor by `recent`", is_beyond)?;
            }
            (_, Some(Fact::Rows(_, from, ballot))) => {
                steps.take("repair", state.repair(node, nodes.of(from), ballots.of(ballot)))?;
            }
            _ => steps.take("accept", state.accept(node, ballots.of(&new.accepted)))?,
        }
        if state.fetching[node] && new.sources.is_none() {
            let sources = it.set(&|state, from| state.source[(node, from)]);
            steps.take("finish_fetch", it.state.finish_fetch(node, sources))?;
        }
        Ok(())
    }
}
