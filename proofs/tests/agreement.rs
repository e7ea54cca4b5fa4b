//! The checker checked: pinned counts, and ways of exploring that must agree.

use chainring_model::Without;
use chainring_model::kv::Op;
use chainring_proofs::catalogue::{self, Effort};
use chainring_proofs::chain::{Client, Mortal, Setup};
use chainring_proofs::checker::graph::Graph;
use chainring_proofs::checker::reduce::Pruning;
use chainring_proofs::checker::run::{Options, Search};
use chainring_proofs::threads::side_by_side;
use std::collections::BTreeSet;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Verdict and exact count of unique states. A changed number means that the protocol changed, or
/// what is asked of it: look at the change and say so in the commit.
const PINNED: &[(&str, usize)] = &[
    ("coordinators", 1_041_389),
    ("coordinators-votes", 601_503),
    ("coordinators-late", 154_646),
    ("coordinators-four", 888_698),
    ("coordinators-return", 30_685),
    ("members-two", 2_967),
    ("members-crash", 7_252),
    ("members-stale", 6_126),
    ("members-confirm", 132),
    ("members-relay", 146),
    ("members-leave", 29_162),
    ("members-join", 155),
    ("members-lossy", 84_095),
    ("members-resume", 8_797),
    ("members-three", 532),
    ("disks-two", 4_512),
    ("disks-new", 582),
    ("disks-crash", 15_038),
    ("disks-three", 73_782),
    ("disks-silent", 11_647),
    ("disks-again", 92_363),
    ("disks-joined", 5_538),
    ("front-order", 1_064),
    ("front-withdrawn", 12),
    ("front-exchange", 5_016),
    ("chain-one", 467),
    ("chain-reads", 141),
    ("chain-reads-tail", 141),
    ("chain-list", 25_991),
    ("chain-list-size", 23_660),
    ("chain-list-page", 18),
    ("chain-crash", 375_071),
    ("chain-crash-head", 218),
    ("chain-keys", 3_792),
    ("sync-two", 11_867),
    ("sync-twice", 77_088),
    ("sync-three", 72_392),
    ("sync-three-twice", 568_835),
    ("sync-lossy", 4_752),
    ("sync-grow", 42_433),
    ("sync-return", 284_209),
    ("sync-late", 7_700),
    ("sync-late-grow", 17_101),
    ("sync-lost", 992),
    ("sync-council", 14_262),
    ("chain-compete", 15_016),
    ("chain-count", 87_042),
    ("chain-lanes", 11_680),
    ("chain-lanes-views", 2_898),
    ("chain-unknown", 25_404),
    ("chain-redirect", 5_079),
    ("chain-lossy", 146),
    ("chain-resume", 1_962),
    ("chain-full", 1_684),
    ("chain-torn", 220_660),
    ("chain-views", 819_174),
    ("chain-views-crash", 191_534),
    ("chain-views-node", 854_564),
    ("chain-lease", 556_731),
    ("chain-list-lease", 3_884),
    ("chain-lease-crash", 54_742),
    ("chain-lease-tail", 401),
    ("chain-lease-often", 21_819),
    ("chain-lease-voted", 51_792),
    ("chain-lease-council", 88_291),
    ("chain-lease-behind", 176_102),
    ("chain-lease-again", 88_462),
    ("chain-views-leases", 144_459),
    ("chain-lease-acceptor", 226_612),
    ("chain-lease-each", 9_673),
    ("chain-lease-overtaken", 19_346),
    ("chain-lease-rivals-crash", 98_947),
    ("chain-lease-rivals-node", 213_126),
    ("copies", 102_722),
    ("copies-crash", 184_604),
    ("copies-return", 199_984),
    ("copies-lax", 594),
    ("copies-reform", 7_493),
    ("copies-again", 9_036),
    ("copies-gateway", 1_630),
    ("copies-head", 847_086),
    ("copies-tail", 118_970),
    ("copies-probes", 1_245),
    ("chain-older-head", 252),
    ("return-differs-late", 14_913),
    ("return-differs", 131_486),
    ("chain-anew", 11_040),
    ("chain-anew-heard", 111),
    ("return-anew", 35_689),
    ("grow-copies", 24),
    ("grow-copies-deadlines", 723),
    ("chain-return-tail", 9_111),
    ("chain-return-head", 6_853),
    ("chain-silent", 55),
    ("grow-silent", 1_080),
    ("grow-lossy", 144_802),
    ("grow-one", 81_526),
    ("grow-list", 964),
    ("grow-join", 2_764),
    ("grow-keys", 4_904),
    ("grow-batch", 26_294),
    ("grow-empty", 975),
    ("grow-lanes", 6_974),
    ("grow-old", 1_303),
    ("grow-crash", 41_564),
    ("grow-again", 12_219),
    ("grow-beside", 6_199),
    ("grow-stale", 2_006),
    ("grow-two", 29_713),
    ("grow-late", 12),
    ("grow-disk", 2_215),
    ("grow-joiners", 38_604),
    ("return-away", 1_515),
    ("return-trimmed", 1_603),
    ("return-other", 1_419),
    ("return-crash", 20_846),
    ("return-learner", 16_675),
    ("return-two", 18_673),
    ("return-tail", 24_864),
    ("return-head", 24_185),
    ("return-late", 29_166),
    ("return-lossy", 17_560),
    ("return-keys", 2_622),
    ("ring-read", 4_768),
    ("ring-once", 989),
    ("ring-write", 26_977),
    ("ring-rounds", 459_588),
    ("ring-write-read", 60_000),
    ("ring-list", 29_957),
    ("ring-list-copy", 247),
    ("ring-rounds-read", 946_033),
    ("ring-compete", 11_458),
    ("ring-compete-again", 114_772),
    ("ring-recent-1", 149_688),
    ("ring-recent-2", 168_310),
    ("ring-recent-3", 172_468),
    ("ring-recent-lost", 339_154),
    ("ring-rider", 107_390),
    ("ring-rider-read", 33_403),
    ("ring-rider-again", 139_912),
    ("ring-rider-recent", 107_988),
    ("ring-rider-swap", 28_009),
    ("ring-rider-lanes", 218_396),
    ("ring-rider-crash", 54_350),
    ("ring-rider-crash-outbid", 21_310),
    ("ring-rider-unknown", 8_405),
    ("ring-rider-delete", 5_012),
    ("ring-rider-purge", 9_616),
    ("ring-rider-purge-again", 1_711_008),
    ("ring-rider-repair", 67_104),
    ("ring-rider-move", 19_154),
    ("ring-rider-move-outbid", 231_432),
    ("ring-rider-move-three", 52_521),
    ("ring-crash", 12_833),
    ("ring-crash-write", 4_908),
    ("ring-crash-gateway", 911),
    ("ring-torn", 1_123),
    ("ring-lanes", 34_162),
    ("ring-lanes-move", 237_094),
    ("ring-lossy", 6_787),
    ("ring-unknown", 9_174),
    ("ring-sync", 9_310),
    ("ring-lanes-behind", 2_466),
    ("ring-purge-again", 237_823),
    ("ring-purge-missed", 41_247),
    ("ring-purge-late", 378_171),
    ("ring-purge-write", 221_551),
    ("ring-purge-half", 21_146),
    ("ring-purge-rewrite", 42_821),
    ("ring-list-moved", 27_845),
    ("ring-purge-behind", 5_585),
    ("ring-purge-floor", 10_188),
    ("ring-purge-alone", 1_304),
    ("ring-repair", 928),
    ("ring-repair-read", 284_217),
    ("ring-repair-told", 508),
    ("ring-repair-write", 23_120),
    ("ring-repair-crash", 83_141),
    ("ring-repair-purge", 1_663),
    ("ring-repair-move", 13_203),
    ("ring-move", 98_164),
    ("ring-move-stale", 1_921),
    ("ring-move-spans", 395),
    ("ring-move-spans-write", 1_700),
    ("ring-move-write", 515_429),
    ("ring-move-half", 292_532),
    ("ring-move-over", 218),
    ("ring-move-copied", 636),
    ("ring-move-missed", 61_723),
    ("ring-parts", 138_955),
    ("ring-parts-crash", 9_006),
    ("ring-parts-half", 210),
    ("ring-move-crowd", 4_713),
    ("ring-move-merged", 252),
    ("ring-move-between", 213),
    ("ring-move-shrinks", 2_347),
    ("ring-move-newest", 11_561),
    ("ring-pair-stay-fetch", 3_065),
    ("ring-pair-writers", 17_181),
    ("ring-pair-writers-again", 1_016_761),
    ("ring-pair-back", 65_509),
    ("ring-pair-twice", 21_103),
    ("ring-pair-sweep", 313_590),
    ("ring-pair-crash", 24_821),
    ("ring-pair-join", 11_404),
    ("ring-pair-node", 230_987),
    ("ring-pair-leave", 860),
    ("ring-pair-gone", 3_852),
    ("ring-pair-late", 17_398),
    ("ring-pair-stay", 103_471),
    ("ring-pair-join-stay", 14_781),
    ("ring-reform", 40_846),
    ("ring-give-up", 20_853),
    ("ring-give-up-one", 24),
    ("ring-reform-all", 305),
];

#[test]
fn every_model_holds_with_its_pinned_number_of_states() {
    let pinned: BTreeSet<_> = PINNED.iter().map(|(name, _)| *name).collect();
    let all = catalogue::all();
    let shallow: BTreeSet<_> =
        all.iter().filter(|e| e.effort == Effort::Default).map(|e| e.name).collect();
    assert_eq!(pinned, shallow, "every model that is not deep is pinned");
    // A search by one thread each: that is faster than two threads on one search.
    let others = side_by_side(PINNED, |(name, unique_states)| {
        let entry = catalogue::find(name).expect("pinned models are in the catalogue");
        let report = entry.run(None, &Options { threads: 1, ..Options::default() });
        assert!(report.stands(), "{report}");
        let found = report.unique_states;
        (found != *unique_states).then(|| format!("{name}: {found}, not {unique_states}\n"))
    });
    let others: String = others.into_iter().flatten().collect();
    assert!(others.is_empty(), "other numbers of states:\n{others}");
}

/// Small systems with crashes, in which nothing has to be left out to visit all states.
fn small() -> Vec<Setup> {
    let put = |value: &str| Op::Put(value.into());
    vec![
        Setup::new(2, [Client::new([put("a"), Op::Get]).near(0)]).crashes(1, Mortal::All),
        Setup::new(2, [Client::new([Op::Increment(1)]), Client::new([Op::Get]).near(0)])
            .crashes(1, Mortal::Replicas),
        Setup::new(1, [Client::new([put("a"), Op::Get]), Client::new([Op::Delete])])
            .crashes(1, Mortal::Gateways),
    ]
}

#[test]
fn breadth_first_and_depth_first_and_our_own_graph_agree() {
    for setup in small() {
        let model = || setup.model(Without(None), Pruning::On);
        let search =
            |search| setup.check(None, Pruning::On, &Options { search, ..Options::default() });
        let (breadth, depth) = (search(Search::Breadth), search(Search::Depth));
        assert!(breadth.stands() && depth.stands(), "{breadth}{depth}");
        assert_eq!(breadth.unique_states, depth.unique_states, "{setup}");
        assert_eq!(breadth.states, depth.states, "{setup}");
        assert_eq!(Graph::of(&model()).states().count(), depth.unique_states, "{setup}");
    }
}

#[test]
fn pruned_and_unpruned_agree_on_verdicts_and_on_the_set_of_histories() {
    let (mut pruned_states, mut unpruned_states) = (0, 0);
    for setup in small() {
        let explored = |pruning| {
            let report = setup.check(None, pruning, &Options::default());
            let graph = Graph::of(&setup.model(Without(None), pruning));
            let histories = graph.states().map(|state| state.system.history.digest());
            (report, histories.collect::<BTreeSet<_>>())
        };
        let (pruned, pruned_histories) = explored(Pruning::On);
        let (unpruned, unpruned_histories) = explored(Pruning::Off);
        assert!(pruned.stands() && unpruned.stands(), "{pruned}{unpruned}");
        assert_eq!(pruned_histories, unpruned_histories, "{setup}");
        assert!(pruned_histories.len() > 3, "something has happened in {setup}");
        pruned_states += pruned.unique_states;
        unpruned_states += unpruned.unique_states;
    }
    // Not of each system: what was dropped can be sent again, to a receiver that is down.
    assert!(pruned_states < unpruned_states, "{pruned_states} and {unpruned_states}");
}

#[test]
fn what_was_called_obsolete_stays_obsolete() {
    // A middle replica forgets what its predecessor has said of its disk.
    let middle = Setup::new(3, [Client::new([Op::Increment(1)])]).crashes(1, Mortal::Replica(1));
    for setup in small().into_iter().chain([middle]) {
        let model = setup.model(Without(None), Pruning::Audit);
        let graph = Graph::of(&model);
        assert!(graph.states().all(|state| model.audit(state)), "{setup}");
        assert!(graph.states().any(|state| !state.retired.is_empty()), "{setup}");
    }
}

/// Local messages that arrive at once make no history that slow ones do not, and the same verdicts.
#[test]
fn clients_that_hear_at_once_stand_for_those_that_hear_later() {
    for setup in small() {
        let explored = |slow_clients| {
            let setup = Setup { slow_clients, ..setup.clone() };
            let report = setup.check(None, Pruning::On, &Options::default());
            let graph = Graph::of(&setup.model(Without(None), Pruning::On));
            let histories = graph.states().map(|state| state.system.history.digest());
            (report, histories.collect::<BTreeSet<_>>())
        };
        let (at_once, at_once_histories) = explored(false);
        let (slow, slow_histories) = explored(true);
        assert!(at_once.stands() && slow.stands(), "{at_once}{slow}");
        assert!(at_once_histories.is_subset(&slow_histories), "{setup}");
        assert!(at_once.unique_states < slow.unique_states, "{at_once}{slow}");
    }
}
