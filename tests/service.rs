//! The systemd unit of `examples/deploy`: which failures it restarts a node after.

use crate::harness::{Cluster, chainring, output};
use chainring_runtime::transport::TransportError;
use rustix::io::Errno;
use std::fs;
use std::net::UdpSocket;

const UNIT: &str = include_str!("../examples/deploy/chainring@.service");

fn setting(name: &str) -> &'static str {
    let value = |line: &'static str| line.strip_prefix(name)?.strip_prefix('=');
    UNIT.lines().find_map(value).unwrap_or_else(|| panic!("the unit has no {name}"))
}

/// Runs the unit's command for node 1, which fails; whether systemd would start it again.
fn is_restarted(cluster: &Cluster) -> bool {
    let file = cluster.file();
    let args = setting("ExecStart").split(' ').skip(1).map(|word| match word {
        "%i" => "1",
        "/etc/chainring/cluster.toml" => file.to_str().unwrap(),
        word => word,
    });
    let ended = output(chainring().args(args));
    assert!(String::from_utf8_lossy(&ended.stderr).contains("chainring: node 1"));
    ended.status.code().expect("no signal ends it").to_string()
        != setting("RestartPreventExitStatus")
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_unit_restarts_a_node_for_ever_unless_its_stores_are_refused() {
    assert_eq!((setting("Restart"), setting("StartLimitIntervalSec")), ("on-failure", "0"));
    let mut cluster = Cluster::start(1);
    cluster.stop();

    let udp = chainring::config::Cluster::read(&cluster.file()).unwrap().nodes[0].udp;
    let taken = UdpSocket::bind(udp).unwrap();
    assert!(is_restarted(&cluster), "an address may become free");
    drop(taken);

    let (here, away) = (cluster.dir.path().join("node-1"), cluster.dir.path().join("away"));
    fs::rename(&here, &away).unwrap();
    assert!(is_restarted(&cluster), "a disk may be mounted late");
    fs::rename(&away, &here).unwrap();

    fs::write(cluster.data_file(0, "replica"), [0xff; 1 << 14]).unwrap();
    assert!(!is_restarted(&cluster), "a damaged store stays damaged");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn only_an_address_in_use_is_blamed_on_another_node() {
    let address = ([127, 0, 0, 1], 1).into();
    let said = |errno: Errno| TransportError::Bind { address, source: errno.into() }.to_string();
    assert!(said(Errno::ADDRINUSE).ends_with("Is another node running there?"));
    assert!(said(Errno::ADDRNOTAVAIL).ends_with("when the interface is up"));
    assert!(said(Errno::ACCESS).ends_with("CAP_NET_BIND_SERVICE"));
}
