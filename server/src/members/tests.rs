use super::*;

fn table(id: u32, replica: u32, host: &str) -> String {
    let (gateway, door, joins) = (replica + 1, replica + 2, id > 1);
    format!(
        "\n[[node]]\nid = {id}\nudp = '{host}:1' # rack {id}\nresp = '{host}:2'\n\
         replica = {replica}\ngateway = {gateway}\ndoor = {door}\njoins = {joins}\n"
    )
}

/// Returns a cluster file with node 1 and `nodes`.
fn file(nodes: &[(u32, u32, &str)]) -> String {
    let tables = nodes.iter().map(|(id, replica, host)| table(*id, *replica, host));
    let first = format!("# ours\ncluster = 7\nprotocol = 'chain'\n{}", table(1, 0, "a"));
    first + "coordinator = 3\n" + &String::from_iter(tables)
}

fn of(text: &str) -> Members {
    Members::of_file(text).unwrap()
}

fn hosts(text: &str) -> Vec<(u32, String)> {
    of(text).nodes.iter().map(|node| (node.id, node.addresses.udp.host())).collect()
}

fn moved(text: &str, id: u32, host: &str) -> Members {
    let (mut members, at) = (of(text), |port| format!("{host}:{port}").parse().unwrap());
    members.move_node(id, Addresses::new(at(1), at(2)));
    members
}

/// What `forget` tells the nodes.
fn forgotten(text: &str, id: u32) -> Members {
    let mut members = of(&Cluster::forget(text, id).unwrap());
    members.forget(Cluster::parse(text).unwrap().node(id).unwrap());
    members
}

#[test]
fn changes_come_to_the_same_in_any_order_and_when_repeated() {
    let (two, three) = (file(&[(2, 10, "b")]), file(&[(2, 10, "b"), (3, 20, "c")]));
    let stored = of(&Cluster::with_store(&two, 1, "abc").unwrap());
    let changes = [of(&two), of(&three), moved(&three, 3, "d"), forgotten(&two, 2), stored];
    let mut results = BTreeSet::new();
    for seed in 0..50 {
        let mut order: Vec<_> = changes.iter().chain(&changes).collect();
        fastrand::Rng::with_seed(seed).shuffle(&mut order);
        let mut members = of(&file(&[]));
        for change in order {
            // As on the wire: only what is new is told.
            if let Some(news) = change.news_for(&members) {
                members.merge(&Members::parse(&news.to_text()).unwrap());
            }
        }
        assert!(changes.iter().all(|change| change.news_for(&members).is_none()));
        results.insert((members.digest(), members.to_text()));
    }
    let [(_, text)] = &Vec::from_iter(results)[..] else { panic!("the order matters") };
    let applied = Members::parse(text).unwrap().apply(&two).unwrap();
    assert_eq!(hosts(&applied), [(1, "a".to_string()), (3, "d".to_string())]);
    assert!(applied.starts_with("# ours\n") && applied.contains("store = \"abc\""), "{applied}");
}

#[test]
fn a_file_keeps_its_own_addresses_unless_the_node_was_moved() {
    let (text, edited) = (file(&[(2, 10, "b")]), file(&[(2, 10, "x")]));
    assert_eq!(of(&text).apply(&edited).unwrap(), edited);
    let applied = moved(&text, 2, "y").apply(&edited).unwrap();
    assert!(applied.contains("udp = \"y:1\" # rack 2\n") && applied.contains("moves = 1"));
    assert!(moved(&text, 2, "a").apply(&text).unwrap_err().contains("already used by node 1"));
}

#[test]
fn a_replacement_may_have_the_address_of_the_node_that_it_replaces() {
    let old = file(&[(2, 10, "b")]);
    let mut members = forgotten(&old, 2);
    members.merge(&of(&file(&[(3, 20, "b")])));
    assert_eq!(hosts(&members.apply(&old).unwrap())[1..], [(3, "b".to_string())]);
}

#[test]
fn a_node_that_a_file_has_forgotten_is_not_added_to_it_again() {
    let old = file(&[(2, 10, "b")]);
    let new = Cluster::forget(&old, 2).unwrap();
    assert_eq!(of(&old).apply(&new).unwrap(), new);
}

#[test]
fn two_nodes_of_one_number_and_other_clusters_stay_apart() {
    let (one, other) = (file(&[(2, 10, "b")]), file(&[(2, 20, "c")]));
    assert_eq!(of(&one).conflict(&of(&other)), Some(2));
    assert_eq!(of(&one).conflict(&of(&one)), None);
    assert_eq!(of(&other).apply(&one).unwrap(), one);
    let mut members = of(&one);
    members.merge(&forgotten(&other, 2));
    assert_eq!(members.nodes, of(&one).nodes);
    let foreign = of(&one.replace("cluster = 7", "cluster = 8"));
    assert_eq!(foreign.apply(&file(&[])).unwrap(), file(&[]));
}

#[test]
fn the_number_of_a_forgotten_node_is_not_given_to_another() {
    let two = file(&[(2, 10, "b")]);
    let known = forgotten(&two, 2);
    let late = |text: &str| known.late_numbers(&of(text), false);
    assert_eq!(late(&file(&[(2, 20, "c")])), [2]);
    assert!(late(&file(&[(3, 20, "c")])).is_empty());
    assert!(late(&two).is_empty(), "a file that has missed the removal");
}

#[test]
fn a_skipped_number_is_late_only_where_nodes_join_in_order() {
    let known = of(&file(&[(3, 10, "b")]));
    let other = of(&file(&[(2, 20, "c"), (4, 30, "d")]));
    assert!(known.late_numbers(&other, false).is_empty());
    assert_eq!(known.late_numbers(&other, true), [2]);
}

#[test]
fn a_late_node_is_found_behind_one_that_is_known_already() {
    let agreed = of(&file(&[(4, 10, "b")]));
    let known = of(&file(&[(2, 20, "c"), (4, 10, "b"), (6, 50, "f")]));
    let late = |other: &Members| agreed.late_numbers(&known.additions(other), true);
    assert_eq!(late(&of(&file(&[(2, 20, "c"), (3, 30, "d"), (5, 40, "e")]))), [3]);

    let mut replaced = of(&file(&[(4, 60, "g")]));
    replaced.forget(agreed.config(4).unwrap());
    assert_eq!(late(&replaced), [4]);
}

#[test]
fn records_of_added_chains_are_read_in_any_order() {
    let read = |records: &[(u32, u32)]| {
        let mut text = of(&file(&[])).to_text();
        for (id, size) in records {
            text += &format!(
                "[[added-chain]]\nid = {id}\nlast-replica = {id}0\nfirst-members = {size}\n"
            );
        }
        Members::parse(&text).unwrap()
    };
    let members = read(&[(3, 1), (2, 1), (3, 3)]);
    assert_eq!(members, read(&[(2, 1), (3, 3)]));
    assert_eq!([2, 3].map(|chain| members.default_copies(chain)), [Some(1), Some(2)]);
}
