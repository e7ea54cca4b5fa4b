use super::*;

fn three(protocol: &str) -> ClusterFile {
    let node = |id: u32| {
        format!(
            "[[node]]\nid = {id}\nudp = '127.0.0.1:700{id}'\nresp = '127.0.0.1:800{id}'\n\
             replica = {id}\ngateway = 1{id}\ndoor = 2{id}\ncoordinator = 3{id}\n"
        )
    };
    let nodes = [1, 2, 3].map(node).concat();
    ClusterFile::parse(format!("cluster = 1\nprotocol = '{protocol}'\n{nodes}")).unwrap()
}

async fn open(file: &ClusterFile, id: u32, dir: &Path) -> Arc<Membership> {
    let stored = load_metadata(dir).unwrap();
    Membership::open(file, file.tuning(), file.node(id).unwrap(), dir, &stored).await.unwrap()
}

fn warnings(members: &Membership) -> Vec<String> {
    let mut health = NodeHealth::default();
    members.report(&mut health);
    health.warnings
}

#[tokio::test]
async fn a_forgotten_first_member_causes_no_warning() {
    for file in ["chain", "ring"].map(three) {
        let dir = tempfile::tempdir().unwrap();
        let members = open(&file, 1, dir.path()).await;
        let mut newer = file.without_node(3).unwrap().members();
        newer.forget(file.node(3).unwrap());
        members.learn(&newer).unwrap();
        assert_eq!(members.cluster().nodes.len(), 2);
        assert_eq!(warnings(&members), [""; 0]);
    }
}

#[tokio::test]
async fn a_node_takes_a_list_that_raises_its_own_chains_default_of_copies_and_warns() {
    let dir = tempfile::tempdir().unwrap();
    let old = three("chain");
    let at = |port: u16| format!("127.0.0.1:{port}").parse().unwrap();
    let addresses = [7004, 7005, 7006].map(|port| Addresses::new(at(port), at(port + 1000)));
    let whole = old.with_chain(addresses.into(), 3, (dir.path(), 5)).unwrap();
    // An earlier release has told this node of its chain after node 6 was forgotten.
    let file = old.with_members(&whole.without_node(6).unwrap().members()).unwrap();
    let members = open(&file, 4, dir.path()).await;
    members.follow(&old).await.unwrap();
    assert_eq!(members.copies(2), 1);

    let mut newer = whole.members();
    newer.forget(whole.node(6).unwrap());
    members.learn(&newer).unwrap();
    assert_eq!(members.copies(2), 2);
    let warning = "its chain's min-copies is 2, but it uses 1 until it is restarted";
    assert_eq!(warnings(&members), [warning]);
}
