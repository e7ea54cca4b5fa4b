use super::operations::tests::{begin, ids, leave};
use super::*;
use crate::coordinator::msg::{Ask, Install};
use crate::coordinator::{self, Ballot, Key, Msg, Row};
use crate::store::{MapStore, Store as _};
use crate::tests::Solo;
use std::time::Duration;

type Node = Solo<MetadataActor<MapStore<Key, Row<Metadata>>>>;

fn voters(epoch: u64, nodes: &[usize]) -> Voters {
    Voters { epoch, nodes: nodes.iter().copied().map(Id::from).collect() }
}

fn zone(name: &str, moves: u32) -> Zone {
    Zone { name: Some(name.into()), moves }
}

fn file(node: usize, is_on: bool) -> Request {
    Request::File(node.into(), is_on)
}

/// Returns the version that follows, with these requests.
fn after(metadata: &Metadata, all: &[Request]) -> Metadata {
    let requests = Requests { version: metadata.version, all: all.to_vec() };
    metadata.next(&BTreeSet::new(), &[(0.into(), requests)].into()).unwrap()
}

/// What a node of four observes, if the first three are the coordinators.
fn observed() -> Observed {
    let nodes = (0..4).map(|node| (Id::from(node), zone("a", 1))).collect();
    Observed { nodes, coordinators: voters(2, &[0, 1, 2]), ..Observed::default() }
}

fn start(id: usize, observed: Observed) -> Node {
    let mut store = MapStore::default();
    MetadataActor::init(&mut store);
    Solo::start(MetadataActor::new(observed, vec![3.into()]), id, store)
}

fn decided(node: &Node) -> &Metadata {
    &node.state.as_ref().unwrap().voter.decided
}

fn ask(epoch: u64) -> coordinator::MsgOf<Metadata> {
    Msg::Ask(Ask { epoch })
}

#[test]
fn cluster_mode_follows_an_edit_of_most_voters_files_or_all_files() {
    let mut metadata = Metadata::founded(voters(1, &[0, 1, 2]));
    for (request, expected) in [
        (file(3, true), None),
        (file(0, false), None),
        (file(1, false), Some(false)),
        (file(2, true), Some(false)),
        (Request::Voters(voters(2, &[1, 2, 3])), Some(false)),
        (file(0, true), Some(false)),
        (Request::Remove(1.into()), Some(true)),
        (file(1, false), Some(true)),
        (file(2, false), Some(true)),
        (file(3, false), Some(false)),
    ] {
        metadata = after(&metadata, std::slice::from_ref(&request));
        assert_eq!(metadata.cluster_mode, expected, "after {request:?}");
    }
    let of_node = |node: usize, is_on| metadata.cluster_mode_for(node.into(), is_on);
    assert_eq!([of_node(0, true), of_node(0, false), of_node(9, true)], [Some(false), None, None]);
}

#[test]
fn a_zone_comes_from_the_nodes_own_file_or_from_a_later_move() {
    let first = Metadata::founded(voters(2, &[0, 1, 2]));
    let metadata = after(&first, &first.next_requests(0.into(), &observed()));
    assert_eq!(metadata.zones, observed().nodes);
    for (node, listed, is_taken) in [
        (0, zone("a", 1), false),
        (0, zone("b", 1), true),
        (0, zone("b", 0), false),
        (0, Zone { name: None, moves: 1 }, false),
        (0, Zone { name: None, moves: 2 }, true),
        (1, zone("b", 1), false),
        (1, zone("b", 2), true),
    ] {
        let mut observed = observed();
        observed.nodes.insert(node.into(), listed.clone());
        let expected = is_taken.then(|| Request::Zone(node.into(), listed));
        assert_eq!(metadata.next_requests(0.into(), &observed), Vec::from_iter(expected));
    }
    let unnamed = after(&first, &[Request::Zone(1.into(), Zone { name: None, moves: 1 })]);
    let named = Request::Zone(1.into(), zone("a", 1));
    assert!(unnamed.next_requests(0.into(), &observed()).contains(&named));
    for (node, moves, expected) in [(1, 0, "a"), (1, 1, "a"), (1, 2, "b"), (9, 0, "b")] {
        let listed = zone("b", moves);
        assert_eq!(metadata.zone_of(Id::from(node), &listed).name.as_deref(), Some(expected));
    }
}

#[test]
fn a_removed_node_does_not_return_with_an_old_list() {
    let first = Metadata::founded(voters(2, &[0, 1, 2]));
    let full = after(&first, &first.next_requests(3.into(), &observed()));
    let knowing = Observed { removed: [3.into()].into(), ..observed() };
    let metadata = after(&full, &full.next_requests(3.into(), &knowing));
    assert_eq!((metadata.zones.len(), metadata.files.len()), (3, 0));
    for observed in [knowing, observed()] {
        assert_eq!(metadata.next_requests(3.into(), &observed), []);
    }
}

#[test]
fn the_voters_follow_only_a_newer_view_with_other_coordinators() {
    let metadata = Metadata::founded(voters(2, &[0, 1, 2]));
    for (coordinators, follows) in
        [(voters(3, &[0, 1, 2]), false), (voters(2, &[3]), false), (voters(3, &[3]), true)]
    {
        let requests = metadata.next_requests(0.into(), &Observed { coordinators, ..observed() });
        let expected = if follows { voters(3, &[3]) } else { voters(2, &[0, 1, 2]) };
        assert_eq!(after(&metadata, &requests).voters, expected);
    }
}

#[test]
fn of_two_restores_that_follow_the_same_one_the_first_begins() {
    let first = Metadata::founded(voters(2, &[0]));
    let begin = |id| Request::BeginRestore { id, after: first.restore.begun };
    let running = after(&first, &[begin(7), begin(8), Request::EndRestore(8)]);
    assert_eq!(running.restore, Restore { begun: running.version, running: Some(7) });
    let ended = after(&running, &[Request::EndRestore(7), begin(7)]);
    assert_eq!(ended.restore, Restore { begun: running.version, running: None });
    assert!(first.permits(&running) && !first.permits(&ended) && !running.permits(&first));
}

#[test]
fn the_metadata_is_founded_once_most_coordinators_have_none() {
    let mut node = start(0, observed());
    assert_eq!(node.fires(Timer::Round), [(1, ask(0)), (2, ask(0)), (3, ask(0))]);
    assert_eq!(node.timer(&Timer::Round).unwrap().start, Duration::from_millis(200));
    node.hears(3, ask(0));
    node.hears(2, ask(5));
    node.fires(Timer::Round);
    assert_eq!(*decided(&node), Metadata::default());

    node.hears(1, ask(0));
    let first = Metadata::founded(voters(2, &[0, 1, 2]));
    assert_eq!(first.version, 2 << 32);
    let install = Msg::Install(Install { view: first.clone() });
    assert_eq!(node.fires(Timer::Round)[..3], [1, 2, 3].map(|it| (it, install.clone())));
    node.restart();
    assert_eq!(*decided(&node), first);
}

#[test]
fn it_is_founded_again_only_if_most_voters_are_removed() {
    let old = Metadata::founded(voters(1, &[0, 8, 9]));
    for (removed, epoch) in [(vec![8], 1), (vec![8, 9], 2)] {
        let removed = removed.into_iter().map(Id::from).collect();
        let mut node = start(0, Observed { removed, ..observed() });
        node.hears(2, ask(0));
        node.hears(8, Msg::Install(Install { view: old.clone() }));
        node.fires(Timer::Round);
        assert_eq!(*decided(&node), old, "node 2 may have a newer version by now");
        node.hears(1, ask(old.version));
        assert_eq!(node.state.as_ref().unwrap().lacking.is_empty(), epoch == 1);
        node.fires(Timer::Round);
        assert_eq!(decided(&node).voters.epoch, epoch);
    }
}

#[test]
fn a_node_with_nothing_to_request_only_asks_once_a_second() {
    let first = Metadata::founded(voters(2, &[0, 1, 2]));
    let view = after(&first, &first.next_requests(3.into(), &observed()));
    let version = view.version;
    let mut node = start(3, observed());
    node.fires(Timer::Round);
    node.hears(0, Msg::Install(Install { view }));
    assert_eq!(node.timer(&Timer::Round).unwrap().start, Duration::ZERO);
    assert_eq!(node.fires(Timer::Round), [0, 1, 2].map(|it| (it, ask(version))));
    node.hears(0, ask(version));
    assert_eq!(node.timer(&Timer::Round).unwrap().start, Duration::from_secs(1));
}

#[test]
fn a_voter_decides_what_is_requested_for_its_version() {
    let first = Metadata::founded(voters(2, &[0]));
    let begin = Request::BeginRestore { id: 7, after: first.version };
    let commands = vec![begin.clone()];
    let mut node = start(0, Observed { commands, cluster_mode: true, ..Observed::default() });
    node.hears(1, Msg::Install(Install { view: first.clone() }));
    let requests = Requests { version: first.version, all: vec![file(0, true), begin] };
    let report = Msg::Report(requests.clone());
    assert_eq!(node.fires(Timer::Round), [(3, ask(first.version)), (0, report.clone())]);
    assert_eq!(first.next(&BTreeSet::new(), &BTreeMap::new()), None);
    assert!(!after(&first, &[]).heeds(0.into(), &requests));

    node.hears(0, report);
    assert_eq!(*decided(&node), after(&first, &requests.all));
}

#[test]
fn a_restarted_voter_finishes_the_version_that_it_has_accepted() {
    let first = Metadata::founded(voters(2, &[0, 1, 2]));
    let promised = Ballot { round: 1, proposer: 1.into() };
    let mut store = MapStore::default();
    store.put(Key::Vote, Row::Vote { promised, accepted: Some((promised, after(&first, &[]))) });
    store.put(Key::Decided, Row::Decided(first));
    let mut node = Node::start(MetadataActor::new(observed(), Vec::new()), 0, store);
    let sent = node.fires(Timer::Voter(coordinator::Timer::Drive));
    assert!(matches!(sent[..], [(1, Msg::Prepare(_)), (2, Msg::Prepare(_))]), "{sent:?}");
}

#[test]
fn a_lone_coordinator_does_not_replace_living_voters() {
    let old = Metadata::founded(voters(1, &[1, 2, 3]));
    let mut node = start(0, Observed { coordinators: voters(2, &[0]), ..observed() });
    node.hears(1, Msg::Install(Install { view: old.clone() }));
    node.fires(Timer::Round);
    assert_eq!(*decided(&node), old);
}

#[test]
fn silent_voters_are_replaced_only_by_other_coordinators_of_a_newer_view() {
    let metadata = Metadata::founded(voters(2, &[0, 1, 2]));
    for (coordinators, removed, silent, expected) in [
        (voters(3, &[0]), ids(&[]), ids(&[1, 2]), (false, true)),
        (voters(3, &[0]), ids(&[1]), ids(&[2]), (false, true)),
        (voters(3, &[0]), ids(&[]), ids(&[2]), (true, false)),
        (voters(2, &[0]), ids(&[]), ids(&[1, 2]), (false, false)),
        (voters(2, &[0]), ids(&[1, 2]), ids(&[]), (false, true)),
        (voters(3, &[0, 1, 2]), ids(&[]), ids(&[1, 2]), (false, false)),
    ] {
        let observed = Observed { coordinators, removed, silent, ..observed() };
        assert_eq!(
            (metadata.reaches_voters(&observed), metadata.lacks_voters(&observed)),
            expected
        );
    }
}

#[test]
fn of_two_lists_that_follow_the_same_one_the_first_is_taken() {
    let first = Metadata::founded(voters(2, &[0]));
    let list = |text: &str| Request::List(List { version: first.version, text: text.into() });
    let next = after(&first, &[list("one"), list("two")]);
    assert_eq!(next.list, List { version: next.version, text: "one".into() });
    assert_eq!(after(&next, &[list("two")]).list, next.list);
}

#[test]
fn a_node_proposes_the_steps_of_its_operation_until_it_is_removed() {
    let group = Group { chain: 1, epoch: 2, is_leaving: true, ..Group::default() };
    let observed = Observed { group: Some(group.clone()), ..observed() };
    let first = Metadata::founded(voters(2, &[0, 1, 2]));
    let full = after(&first, &first.next_requests(3.into(), &observed));
    let request = Request::Operate(begin(7, 1, 2, leave(3)));
    let begun = after(&full, std::slice::from_ref(&request));
    assert!(!begun.is_changed_by(&request));
    let told = Update::Advance(7, group.basis(), Step::Enter(Stage::Told));
    assert_eq!(begun.next_requests(3.into(), &observed), [Request::Operate(told)]);

    let mut node = start(3, self::observed());
    node.hears(0, Msg::Install(Install { view: begun.clone() }));
    node.fires(Timer::Round);
    assert_eq!(node.timer(&Timer::Round).unwrap().start, Duration::from_millis(200));

    let removed = after(&begun, &[Request::Remove(3.into())]);
    assert_eq!(removed.operations.standing(7), Some(Standing::Ended(Outcome::Removed(3.into()))));
    let unaware = Metadata { operations: begun.operations, ..removed };
    assert_eq!(unaware.next_steps(3.into(), &observed), Next::default());
}

#[test]
fn a_node_leaves_only_while_it_hears_most_voters_but_stays_in_any_case() {
    let members = ids(&[0, 1, 2, 3]);
    let group = Group { chain: 1, epoch: 2, in_view: members.clone(), members, ..Group::default() };
    let first = Metadata::founded(voters(2, &[0, 1, 2]));
    let leaving = after(&first, &[Request::Operate(begin(7, 1, 2, leave(3)))]);
    let staying = after(&first, &[Request::Operate(begin(7, 1, 2, Goal::Stay(3.into())))]);
    for (silent, awaited, leaves) in
        [(&[0][..], &[4][..], true), (&[0, 1], &[], false), (&[], &[2], false)]
    {
        let group = Some(group.clone());
        let observed = Observed { silent: ids(silent), awaited: ids(awaited), group, ..observed() };
        let orders = |metadata: &Metadata| metadata.next_steps(3.into(), &observed).orders;
        assert_eq!(orders(&leaving), Vec::from_iter(leaves.then_some(Order::Belong(false))));
        assert_eq!(orders(&staying), [Order::Belong(true)]);
    }
}
