//! Judges when nodes have to serve.

use crate::lab::torture::planned::hosts::Host;
use crate::lab::torture::planned::record::{
    Command, LONG_DELAY, LOW_RATE, MTU_BELOW_QUIC, Node, Record, Span, Target, View,
};
use std::collections::BTreeSet;
use std::time::Duration;

/// How soon writes have to resume, and the distance between the times at which that is checked.
const RESUME: Duration = Duration::from_secs(5);
const STRIDE: Duration = Duration::from_millis(500);

/// How much longer it may take after a cut that no coordinator can notice by itself.
const CUT_MARGIN: Duration = Duration::from_secs(2);

/// How much longer it may take after a link has become too narrow for QUIC.
const NARROW_MARGIN: Duration = Duration::from_secs(5);

/// How long before and after `HEALTHY` nothing may have changed, for that verdict to be judged.
pub const STEADY: Duration = Duration::from_secs(3);

/// The faults under which a healthy node may answer too late for the monitor.
const SLOW: [&str; 9] =
    ["delay", LONG_DELAY, "loss", LOW_RATE, "rate", "reorder", "slow", "stalls", "sync-time"];

/// Checks that a node serves within [`RESUME`] whenever it belongs to a quorum: sound nodes that
/// all reach each other, and have a majority of the coordinators and enough members of each chain.
pub fn resumes(record: &Record) -> Vec<Option<String>> {
    let mut checks = Vec::new();
    let mut blamed = BTreeSet::new();
    for span in spans_until(record, record.ended) {
        let sound = record.nodes.iter().filter(|(_, node)| is_sound(record, node, span));
        let sound = Vec::from_iter(sound.map(|(id, node)| (*id, node.host)));
        for &(id, host) in &sound {
            if record.has_served(id, span) {
                checks.push(None);
            } else if is_in_quorum(record, id, &sound, span) && blamed.insert(id) {
                let (faults, began) = (record.beside(span), span.began);
                let last = record.unserved.iter().rfind(|it| it.0 == id && span.contains(it.1));
                let error = last.map_or("no connection", |it| &it.2);
                checks.push(Some(format!(
                    "a node of a quorum does not serve beside {faults}: node {id} on {host}, for \
                     {RESUME:?} from {began:.1?} ({error})"
                )));
            }
        }
    }
    checks
}

/// Checks that each running member gets a write of the hot key through within [`RESUME`], while
/// there is no fault but delays.
pub fn hot_key_writers_take_turns(record: &Record) -> Vec<Option<String>> {
    let is_calm = |span: &Span| {
        let mut faults = record.faults.iter().filter(|fault| fault.span.overlaps(*span));
        faults.all(|fault| ["delay", LONG_DELAY].contains(&&*fault.kind))
    };
    let calm = spans_until(record, record.plan_ended.unwrap_or_default()).filter(is_calm);
    let calm = Vec::from_iter(calm);
    let check = |(id, writes): (&u32, &Vec<Duration>)| {
        let node = &record.nodes[id];
        let is_member = |span: &&Span| {
            let views = record.views_during(node.chain, **span);
            is_sound(record, node, **span)
                && views.is_some_and(|all| all.iter().all(|view| view.members.contains(id)))
        };
        let mut spans = calm.iter().filter(is_member).peekable();
        if spans.peek().is_none() {
            return Some(format!("the hot key cannot be judged: node {id} has no calm {RESUME:?}"));
        }
        let starved = spans.find(|span| !writes.iter().any(|time| span.contains(*time)))?;
        Some(format!("a writer of the hot key starves: node {id}, from {:.1?}", starved.began))
    };
    record.hot_writes.iter().map(check).collect()
}

/// Lists the times of length [`RESUME`] that are checked.
fn spans_until(record: &Record, end: Duration) -> impl Iterator<Item = Span> {
    let times = std::iter::successors(record.opened, |time| Some(*time + STRIDE));
    times.map(|began| Span { began, ended: began + RESUME }).take_while(move |it| it.ended <= end)
}

fn is_sound(record: &Record, node: &Node, span: Span) -> bool {
    let targets = [Target::Host(node.host), Target::Process(node.host)];
    node.listed.covers(span)
        && node.processes.iter().any(|process| process.covers(span))
        && !record.faults.iter().any(|it| targets.contains(&it.target) && it.span.overlaps(span))
}

/// Returns whether a chain was recovered while an added one, for which it waits, lacked a node. It
/// also waits for a chain whose removal it has missed, until the operator gives that up.
fn awaits_missing_chain(record: &Record, span: Span) -> bool {
    let taken = |name: &'static str| {
        let before = record.commands.iter().filter(|it| it.span.began <= span.ended);
        before.filter(move |it| it.is(name) && !record.is_refused(it))
    };
    let had_node = |ip: &String| {
        let mut earlier = record.nodes.values().filter(|node| node.listed.began <= span.began);
        earlier.any(|node| node.host.ip().to_string() == *ip)
    };
    let mut options = taken("chains add").flat_map(|it| it.words.windows(2));
    let gives_up = |it: &Command| it.is("recover") && it.words.contains(&"--accept-loss".into());
    let is_removing = taken("chains remove").next().is_some()
        && record.commands.iter().any(|it| gives_up(it) && span.began < it.span.ended);
    let is_missing = options.any(|it| it[0] == "--host" && !had_node(&it[1]));
    // A node that misses the views after a forced removal cannot rule out a re-bootstrap.
    let is_forced = taken("recover").chain(taken("force-remove")).next().is_some();
    is_forced && (is_missing || is_removing)
}

/// Returns whether a link between two members that are no coordinators has only just been cut.
/// By `docs/limits.md`, that stops writes for about as long as a span.
fn has_unnoticed_cut(record: &Record, span: Span) -> bool {
    let is_plain_member = |host: &Host| {
        let mut nodes = record.nodes.iter().filter(|(_, node)| node.host == *host);
        nodes.any(|(id, node)| {
            let mut views = record.views_during(node.chain, span).into_iter().flatten();
            views.any(|view| view.members.contains(id) && !view.coordinators.contains(id))
        })
    };
    let cuts = record.faults.iter().filter(|it| it.kind == "cut" && it.span.overlaps(span));
    let mut recent = cuts.filter(|it| span.began < it.span.began + CUT_MARGIN);
    recent.any(|cut| match &cut.target {
        Target::Links(from, to) => to.len() == 1 && to.iter().chain([from]).all(is_plain_member),
        _ => false,
    })
}

/// Returns whether a node has a cut link to another chain, in a cluster that may be below feature
/// level 4. Only from that level on does it go through another member of that chain.
fn lacks_route(record: &Record, node: &Node, span: Span) -> bool {
    let others = record.nodes.values().filter(|it| it.chain != node.chain);
    let others = Vec::from_iter(others.filter(|it| it.listed.overlaps(span)).map(|it| it.host));
    let mut cuts = record.faults.iter().filter(|it| it.kind == "cut" && it.span.overlaps(span));
    record.earlier_release.is_some_and(|it| it.overlaps(span))
        && cuts.any(|cut| match &cut.target {
            Target::Links(from, to) if *from == node.host => {
                to.iter().any(|it| others.contains(it))
            }
            Target::Links(from, to) => others.contains(from) && to.contains(&node.host),
            _ => false,
        })
}

/// Returns whether a host has one link that is so slow that its writes can take longer than the
/// monitor waits. Nobody is removed for that, since heartbeats still arrive.
fn has_long_link(record: &Record, host: Host, span: Span) -> bool {
    let mut long =
        record.faults.iter().filter(|it| it.kind == LONG_DELAY && it.span.overlaps(span));
    long.any(|fault| match &fault.target {
        Target::Links(from, to) => to.len() == 1 && [*from, to[0]].contains(&host),
        _ => false,
    })
}

/// Returns whether one link between two members of a chain is too narrow for its writes. Heartbeats
/// still pass, so neither member is removed, as `docs/limits.md` says.
fn has_low_rate_between_members(record: &Record, span: Span) -> bool {
    let chain_of = |host: Host| {
        let mut nodes = record.nodes.iter().filter(|(_, node)| node.host == host);
        let member = nodes.find(|(id, node)| {
            let mut views = record.views_during(node.chain, span).into_iter().flatten();
            views.any(|view| view.members.contains(id))
        });
        member.map(|(_, node)| node.chain)
    };
    let mut low = record.faults.iter().filter(|it| it.kind == LOW_RATE && it.span.overlaps(span));
    low.any(|fault| match &fault.target {
        Target::Links(from, to) if to.len() == 1 => {
            chain_of(*from).is_some_and(|chain| chain_of(to[0]) == Some(chain))
        }
        _ => false,
    })
}

/// Returns whether a host's writes may wait for a link that has only just become too narrow for
/// QUIC. Its short packets still pass, so that nobody notices until the connection times out.
/// `docs/limits.md` allows that pause. A chain's writes need every member, so all its hosts wait.
fn awaits_narrow_link(record: &Record, host: Host, span: Span) -> bool {
    let narrow = record.faults.iter().filter(|it| it.kind == MTU_BELOW_QUIC);
    let mut recent =
        narrow.filter(|it| it.span.overlaps(span) && span.began < it.span.began + NARROW_MARGIN);
    recent.any(|fault| match &fault.target {
        Target::Links(from, to) => !record.is_ring || *from == host || to.contains(&host),
        _ => false,
    })
}

/// Returns whether these nodes can learn a chain's view of this time by themselves: one of them has
/// reported it, or they are a majority of the coordinators of the view before it.
fn can_learn_view(record: &Record, chain: u32, nodes: &[(u32, Host)], time: Duration) -> bool {
    let mut views = record.views[&chain].iter().rev().filter(|(seen, _)| *seen <= time);
    let Some(((_, view), (_, before))) = views.next().zip(views.next()) else { return true };
    let ids = || nodes.iter().map(|(id, _)| id).filter(|id| record.nodes[id].chain == chain);
    let mut reported = ids().filter_map(|id| record.epochs.get(id)?.get(&view.epoch));
    let deciders = ids().filter(|id| before.coordinators.contains(id));
    reported.any(|at| *at <= time) || 2 * deciders.count() > before.coordinators.len()
}

fn is_in_quorum(record: &Record, id: u32, sound: &[(u32, Host)], span: Span) -> bool {
    let has_fault = |one: Host, other: Host| {
        let strikes = |target: &Target| match target {
            Target::Links(from, to) => *from == one && to.contains(&other),
            _ => false,
        };
        record.faults.iter().any(|fault| fault.span.overlaps(span) && strikes(&fault.target))
    };
    let node = &record.nodes[&id];
    let stops_chain = has_unnoticed_cut(record, span)
        || awaits_narrow_link(record, node.host, span)
        || has_long_link(record, node.host, span)
        || has_low_rate_between_members(record, span)
        || lacks_route(record, node, span);
    if awaits_missing_chain(record, span) || !record.is_ring && stops_chain {
        return false;
    }
    let listed = record.nodes.values().filter(|node| node.listed.overlaps(span));
    let chains = BTreeSet::from_iter(listed.map(|node| node.chain));
    let views = chains.iter().map(|chain| record.views_during(*chain, span));
    let Some(views) = views.collect::<Option<Vec<_>>>() else { return false };
    let has_role = |view: &&View| view.members.contains(&id) || view.coordinators.contains(&id);
    let is_quorum = |nodes: &[(u32, Host)]| {
        let has = |node: &&u32| nodes.iter().any(|(id, _)| id == *node);
        let suffices = |view: &&View| {
            2 * view.coordinators.iter().filter(has).count() > view.coordinators.len()
                && view.members.iter().filter(has).count() >= view.needed
        };
        has(&&id)
            && views.iter().flatten().all(suffices)
            && chains.iter().all(|chain| can_learn_view(record, *chain, nodes, span.began))
            && nodes.iter().all(|one| nodes.iter().all(|other| !has_fault(one.1, other.1)))
    };
    let subset = |bits: u32| {
        Vec::from_iter((0..).zip(sound).filter(|(bit, _)| bits >> bit & 1 == 1).map(|it| *it.1))
    };
    views.iter().any(|of_chain| of_chain.iter().all(has_role))
        && (1..1 << sound.len()).any(|bits| is_quorum(&subset(bits)))
}

/// Checks that all nodes served around each `HEALTHY`, but for those that an operator took out.
pub fn is_healthy_only_if_serving(record: &Record) -> Vec<Option<String>> {
    let is_taken_out = |id: u32| {
        let names = ["leave", "forget", "replace"];
        record
            .commands
            .iter()
            .filter(|it| !record.is_refused(it))
            .any(|it| names.iter().any(|name| it.number_after(name) == Some(id)))
    };
    let check = |span: Span| {
        let mut nodes = record.nodes.iter().filter(|(_, node)| has_to_serve(record, node, span));
        let is_excused = |id: u32| is_taken_out(id) || has_left_on_order(record, id, span);
        let (id, _) = nodes.find(|(id, _)| !record.has_served(**id, span) && !is_excused(**id))?;
        let (faults, time) = (record.beside(span), span.began + STEADY);
        Some(format!(
            "a node does not serve while HEALTHY, beside {faults}: node {id}, at {time:.1?}"
        ))
    };
    steady_verdicts(record, record.ended).into_iter().map(check).collect()
}

/// Returns whether a node is outside its chain after a `CHAINRING LEAVE`.
fn has_left_on_order(record: &Record, id: u32, span: Span) -> bool {
    let node = &record.nodes[&id];
    let mut views = record.views_during(node.chain, span).into_iter().flatten();
    record.was_told_to_leave(node, span.ended) && views.any(|view| !view.members.contains(&id))
}

fn has_to_serve(record: &Record, node: &Node, span: Span) -> bool {
    node.listed.covers(span) && !awaits_narrow_link(record, node.host, span)
}

pub fn has_steady_verdict(record: &Record, now: Duration) -> bool {
    !steady_verdicts(record, now).is_empty()
}

/// Lists the times around each `HEALTHY` in which nothing has changed, nothing was slow, and some
/// node had to serve.
fn steady_verdicts(record: &Record, until: Duration) -> Vec<Span> {
    let changes = record.changes();
    let around =
        |it: &Span| Span { began: it.began.saturating_sub(STEADY), ended: it.ended + STEADY };
    let is_steady = |span: &Span| {
        record.opened.is_some_and(|opened| opened <= span.began)
            && span.ended <= until
            && changes.range(span.began..=span.ended).next().is_none()
            && record.nodes.values().any(|node| has_to_serve(record, node, *span))
            && !record.faults.iter().any(|it| it.span.overlaps(*span) && SLOW.contains(&&*it.kind))
    };
    record.healthy.iter().map(around).filter(is_steady).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::torture::planned::record::Fault;

    /// Returns a run of three nodes in which the link between the first two narrows at 10 s. One
    /// node then serves nothing for `pause` seconds, and `status` says `HEALTHY` 3.5 s into that.
    fn narrowed(is_ring: bool, paused: u32, pause: u64) -> Record {
        let hosts = Vec::from_iter(Host::all().take(3));
        let listed = Span::since(Duration::ZERO);
        let node = |host| Node { host, chain: 1, actors: [0, 1], listed, processes: vec![listed] };
        let served = |id| {
            let seconds = (0..30).filter(|it| id != paused || !(11..10 + pause).contains(it));
            (id, seconds.map(Duration::from_secs).collect())
        };
        let view = View {
            members: [1, 2, 3].into(),
            coordinators: vec![1, 2, 3],
            needed: 2,
            ..View::default()
        };
        let fault = Fault {
            kind: MTU_BELOW_QUIC.into(),
            target: Target::Links(hosts[0], vec![hosts[1]]),
            span: Span::since(Duration::from_secs(10)),
        };
        let verdict = Duration::from_millis(13_500);
        Record {
            is_ring,
            opened: Some(Duration::ZERO),
            ended: Duration::from_secs(30),
            nodes: (1..).zip(hosts.into_iter().map(node)).collect(),
            faults: vec![fault],
            views: [(1, vec![(Duration::ZERO, view)])].into(),
            served: (1..=3).map(served).collect(),
            healthy: vec![Span { began: verdict, ended: verdict }],
            ..Record::default()
        }
    }

    fn blames(checks: Vec<Option<String>>) -> bool {
        checks.iter().any(Option::is_some)
    }

    #[test]
    fn a_chain_has_ten_seconds_to_resume_after_a_link_has_become_too_narrow() {
        assert!(!blames(resumes(&narrowed(false, 3, 10))));
        assert!(blames(resumes(&narrowed(false, 3, 11))));
        assert!(blames(resumes(&narrowed(true, 2, 10))), "a ring does not need that link");

        let mut wide = narrowed(false, 3, 10);
        wide.faults[0].kind = "mtu".into();
        assert!(blames(resumes(&wide)));
        let mut later = narrowed(false, 3, 10);
        later.faults[0].span.began = Duration::from_secs(25);
        assert!(blames(resumes(&later)));
    }

    #[test]
    fn only_the_ends_of_a_link_with_a_long_delay_need_not_serve() {
        let is_blamed = |paused, kind: &str| {
            let mut record = narrowed(false, paused, 10);
            record.faults[0].kind = kind.into();
            blames(resumes(&record))
        };
        assert_eq!([1, 2, 3].map(|id| is_blamed(id, LONG_DELAY)), [false, false, true]);
        assert!(is_blamed(1, "delay"));
    }

    #[test]
    fn a_low_rate_excuses_a_chain_only_between_two_of_its_members() {
        let mut record = narrowed(false, 3, 10);
        record.faults[0].kind = "rate".into();
        assert!(blames(resumes(&record)));
        record.faults[0].kind = LOW_RATE.into();
        assert!(!blames(resumes(&record)));
        record.views.get_mut(&1).unwrap()[0].1.members.remove(&1);
        assert!(blames(resumes(&record)));
    }

    #[test]
    fn only_an_earlier_release_may_wait_for_a_cut_link_to_another_chain() {
        let mut record = narrowed(false, 1, 10);
        let span = Span { began: Duration::from_secs(11), ended: Duration::from_secs(16) };
        let excused =
            |record: &Record| [1, 2, 3].map(|id| lacks_route(record, &record.nodes[&id], span));
        record.faults[0].kind = "cut".into();
        record.earlier_release = Some(Span::since(Duration::ZERO));
        assert_eq!(excused(&record), [false; 3]);
        record.nodes.get_mut(&2).unwrap().chain = 2;
        assert_eq!(excused(&record), [true, true, false]);
        record.earlier_release = None;
        assert_eq!(excused(&record), [false; 3]);
    }

    #[test]
    fn a_new_sole_coordinator_has_to_serve_only_once_it_can_know_its_role() {
        let mut record = narrowed(false, 2, 10);
        let hosts = [1, 2, 3].map(|id| record.nodes[&id].host);
        record.faults[0].kind = "cut".into();
        record.faults[0].target = Target::Links(hosts[0], hosts[1..].into());
        let view = |epoch, coordinator| View {
            epoch,
            members: [2].into(),
            coordinators: vec![coordinator],
            needed: 1,
            ..View::default()
        };
        let changed = Duration::from_secs(12);
        record.views.insert(1, vec![(Duration::ZERO, view(1, 1)), (changed, view(2, 2))]);
        record.epochs.insert(1, [(2, changed)].into());
        assert!(!blames(resumes(&record)));
        record.epochs.insert(2, [(2, changed)].into());
        assert!(blames(resumes(&record)));
    }

    #[test]
    fn a_verdict_is_judged_but_for_the_nodes_that_a_newly_narrow_link_holds_up() {
        assert_eq!(is_healthy_only_if_serving(&narrowed(false, 3, 10)), []);
        assert_eq!(is_healthy_only_if_serving(&narrowed(true, 2, 10)), [None]);
        assert!(blames(is_healthy_only_if_serving(&narrowed(true, 3, 10))));

        let mut late = narrowed(false, 3, 15);
        let verdict = Duration::from_millis(18_500);
        late.healthy = vec![Span { began: verdict, ended: verdict }];
        assert!(blames(is_healthy_only_if_serving(&late)));
    }

    #[test]
    fn a_member_starves_if_it_writes_the_hot_key_too_rarely() {
        let seconds = Duration::from_secs;
        let starves = |writes: &[u64], leaves: u64| {
            let listed = Span::since(Duration::ZERO);
            let node = Node {
                host: Host::MAIN,
                chain: 1,
                actors: [0, 1],
                listed,
                processes: vec![listed],
            };
            let with_it = View { members: [1].into(), ..View::default() };
            let views = vec![(Duration::ZERO, with_it), (seconds(leaves), View::default())];
            let record = Record {
                opened: Some(Duration::ZERO),
                plan_ended: Some(seconds(12)),
                nodes: [(1, node)].into(),
                views: [(1, views)].into(),
                hot_writes: [(1, writes.iter().copied().map(seconds).collect())].into(),
                ..Record::default()
            };
            hot_key_writers_take_turns(&record).remove(0).is_some_and(|it| it.contains("starves"))
        };
        assert!(!starves(&[1, 5, 9], 20));
        assert!(starves(&[1, 9], 20) && starves(&[1], 20));
        assert!(!starves(&[1], 6), "a node that has left is not to blame");
    }
}
