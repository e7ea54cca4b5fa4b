//! Real processes: what clients of one node cannot do to the others, and to the node.

use crate::harness::{Cluster, connect, eventually, start};
use redis::Commands;
use rustix::process::Signal;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn idle_connections_leave_descriptors_for_the_store() {
    let mut cluster = Cluster::start(1);
    cluster.kill(0);
    // Of 256 descriptors, more than 100 are not for clients.
    let node = cluster.command(0);
    let mut shell = Command::new("sh");
    shell.args(["-c", "ulimit -Sn 100; ulimit -Hn 256; exec \"$0\" \"$@\""]);
    shell.arg(node.get_program()).args(node.get_args());
    let mut process = start(&mut shell, &cluster.log_file(0));
    let at = cluster.resp[0];
    eventually("it serves", || TcpStream::connect(at).is_ok());
    let mut writer = connect(at);
    let _: () = writer.set("first", "1").unwrap();

    let come = |_| TcpStream::connect(at).unwrap();
    let mut idle: Vec<TcpStream> = (0..120).map(come).collect();
    for client in &mut idle {
        client.write_all(b"PING\r\n").unwrap();
        client.read_exact(&mut [0; 7]).unwrap();
    }
    // As many as may wait to be accepted come at once.
    process.signal(Signal::STOP);
    let burst = |_| TcpStream::connect_timeout(&at, Duration::from_secs(1)).ok();
    idle.extend((idle.len()..300).map_while(burst));
    process.signal(Signal::CONT);
    idle.extend((idle.len()..300).map(come));
    let mut words = String::new();
    let mut refused = 0;
    eventually("the rest is refused", || {
        for client in &mut idle {
            client.set_read_timeout(Some(Duration::from_millis(1))).unwrap();
            let _ = client.read_to_string(&mut words);
        }
        refused = words.matches("-ERR max number of clients reached\r\n").count();
        refused >= 150
    });
    assert!(refused < 250, "{refused} of 300 were refused");
    let log = std::fs::read_to_string(cluster.log_file(0)).unwrap();
    assert!(!log.contains("could not be accepted"), "they had all descriptors: {log}");

    let value = vec![b'v'; 1_000_000];
    for at in 0..100 {
        let _: () = writer.set(format!("large {at}"), &value).unwrap();
    }
    assert!(process.0.try_wait().unwrap().is_none(), "the node has ended");
    drop(idle);
    // Their places are free again.
    eventually("another one is served", || {
        let mut client = TcpStream::connect(at).unwrap();
        let mut reply = [0; 7];
        client.write_all(b"PING\r\n").is_ok()
            && client.read_exact(&mut reply).is_ok()
            && reply == *b"+PONG\r\n"
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_transaction_that_a_ring_refuses_is_not_carried_out_and_the_client_goes_on() {
    let cluster = Cluster::of(crate::harness::Protocol::Ring, 3);
    let mut client = connect(cluster.resp[0]);
    let mut transaction = redis::pipe();
    transaction.atomic().set("m", 1).ignore().incr("n", 1);
    // This library reads all replies and shows the last of the errors in words of its own.
    assert!(transaction.query::<()>(&mut client).is_err());
    assert_eq!(client.get::<_, Option<String>>("m").unwrap(), None);
    let _: () = client.set("m", 2).unwrap();
    assert_eq!(client.get::<_, i64>("m").unwrap(), 2);
}
