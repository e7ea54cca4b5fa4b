use super::*;

fn one_chain() -> String {
    let node = |id: u32| {
        format!(
            "[[node]]\nid = {id}\nudp = '127.0.0.1:700{id}'\nresp = '127.0.0.1:800{id}'\n\
             replica = {id}\ngateway = 1{id}\ndoor = 2{id}\ncoordinator = 3{id}\n"
        )
    };
    format!("cluster = 1\nprotocol = 'chain'\n{}", [1, 2, 3].map(node).concat())
}

#[tokio::test]
async fn a_node_takes_a_list_that_raises_its_own_chains_default_of_copies_and_warns() {
    let dir = tempfile::tempdir().unwrap();
    let old = ClusterFile::parse(one_chain()).unwrap();
    let at = |port: u16| format!("127.0.0.1:{port}").parse().unwrap();
    let addresses = [7004, 7005, 7006].map(|port| Addresses::new(at(port), at(port + 1000)));
    let whole = old.with_chain(addresses.into(), 3, (dir.path(), 5)).unwrap();
    // An earlier release has told this node of its chain after node 6 was forgotten.
    let file = old.with_members(&whole.without_node(6).unwrap().members()).unwrap();
    let node = file.node(4).unwrap();
    let stored = load_metadata(dir.path()).unwrap();
    let members = Membership::open(&file, file.tuning(), node, dir.path(), &stored).await.unwrap();
    members.follow(&old).await.unwrap();
    assert_eq!(members.copies(2), 1);

    let mut newer = whole.members();
    newer.forget(whole.node(6).unwrap());
    members.learn(&newer).unwrap();
    let mut health = NodeHealth::default();
    members.report(&mut health);
    assert_eq!(members.copies(2), 2);
    let warning = "its chain's min-copies is 2, but it uses 1 until it is restarted";
    assert_eq!(health.warnings, [warning]);
}
