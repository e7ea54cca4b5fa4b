//! Pins the bytes of greetings, and the cluster's number in the header of each datagram.

use super::{DIGEST, DISK, Levels, MEMORY, greeting};
use crate::config::Cluster;
use crate::golden::Lines;
use chainring_commands::shard_map::Hashing;

#[test]
fn bytes_are_what_they_were() {
    let mut lines = Lines::default();
    for (name, file, hash_tags) in [
        ("chain", include_str!("../../../../../tests/interface/chain.toml"), true),
        ("ring", include_str!("../../../../../tests/interface/ring.toml"), false),
    ] {
        let cluster = Cluster::parse(file).unwrap();
        let hashing = if hash_tags { Hashing::Tag } else { Hashing::Key };
        lines.add(
            &format!("settings({name})"),
            &greeting(&cluster.settings_with(&Default::default(), hashing)),
        );
        lines.add(&format!("number({name})"), &cluster.wire_number_with(hashing).to_le_bytes());
    }
    let levels = Levels { supported: 2, in_use: 1 };
    let announced = greeting(&levels.said().into());
    assert_eq!(Levels::of(&announced), Some(levels));
    lines.add("levels", &announced);
    for (name, (key, value)) in
        [("members", (DIGEST, "300")), ("disk", DISK), ("memory", (MEMORY, "512"))]
    {
        lines.add(name, &greeting(&[(key.to_string(), value.to_string())].into()));
    }
    lines.assert_pinned("greetings");
}
