//! Clients that wait: in blocking commands, and for messages.

use super::client::Client;
use crate::harness::{Cluster, eventually};
use rustix::process::Signal;

/// Clients of a node that have begun to wait in this command, one after the other.
fn blocked<const N: usize>(cluster: &Cluster, node: usize, line: &str) -> [Client; N] {
    let mut observer = Client::of(cluster, node);
    std::array::from_fn(|earlier| {
        let mut client = Client::of(cluster, node);
        client.send(line);
        eventually("it waits", || observer.info("blocked_clients") == earlier as u64 + 1);
        client
    })
}

#[test]
fn waiters_are_served_in_order_and_one_that_has_gone_takes_nothing() {
    let cluster = Cluster::start(3);
    let (mut producer, mut observer) = (Client::of(&cluster, 0), Client::of(&cluster, 1));
    producer.is("SET ready 1", "OK");
    observer.is("GET ready", "1");
    let [gone, mut first, mut second] = blocked(&cluster, 1, "BLPOP other jobs 0; GET ready");
    drop(gone);
    eventually("the node has noticed", || observer.info("blocked_clients") == 2);
    producer.is("BLPOP jobs 0.05; BRPOP jobs 0.05", "nil; nil");
    assert_eq!(producer.info("committed"), 1, "waiting has written nothing");
    producer.is("SET jobs of~another~type; DEL jobs", "OK; 1");
    producer.is("RPUSH jobs a b c", "3");
    for (client, job) in [(&mut first, "[jobs a]"), (&mut second, "[jobs b]")] {
        client.hears(job);
        client.hears("1");
    }
    producer.is("LRANGE jobs 0 -1", "[c]");
}

#[test]
fn every_reader_of_a_stream_is_woken_also_after_a_change_of_head() {
    let mut cluster = Cluster::start(3);
    let mut producer = Client::of(&cluster, 1);
    producer.is("XADD events 1-1 old 1", "1-1");
    let mut readers: [_; 2] = blocked(&cluster, 2, "XREAD BLOCK 0 STREAMS events $");
    cluster.kill(0);
    cluster.until_role(1, 1, "head");
    producer.is("XADD events 2-1 new 2", "2-1");
    readers.iter_mut().for_each(|reader| reader.hears("[[events [[2-1 [new 2]]]]]"));
}

#[test]
fn subscribers_of_every_node_get_committed_messages_in_order() {
    let cluster = Cluster::start(3);
    let [mut head, mut middle, mut tail] = [0, 1, 2].map(|node| Client::of(&cluster, node));
    eventually("it has a lease", || head.ask("SUBSCRIBE news") == "[subscribe news 1]");
    tail.ask("HELLO 3");
    eventually("it has a lease", || tail.ask("PSUBSCRIBE n*") == ">[psubscribe n* 1]");
    middle.is("WATCH k; SET k 1; MULTI; PUBLISH news aborted; EXEC", "OK; OK; OK; QUEUED; nil");
    middle
        .ask("PUBLISH news 1; MULTI; PUBLISH news 2; EXEC; EVAL redis.call('PUBLISH','news',3) 0");
    Client::of(&cluster, 0).is("PUBLISH news 4; PUBSUB NUMSUB news", "1; [news 1]");
    for number in 1..=4 {
        head.hears(&format!("[message news {number}]"));
        tail.hears(&format!(">[pmessage n* news {number}]"));
    }
    tail.is("PUBLISH none own", "1");
    tail.hears(">[pmessage n* none own]");
    head.is("UNSUBSCRIBE", "[unsubscribe news 0]");
    head.is("SUBSCRIBE __keyevent@0__:expired", "[subscribe __keyevent@0__:expired 1]");
    middle.is("CONFIG SET notify-keyspace-events Ex; SET soon v PX 1", "OK; OK");
    head.hears("[message __keyevent@0__:expired soon]");
}

#[test]
fn a_node_that_has_missed_messages_closes_its_subscribers() {
    let cluster = Cluster::start(3);
    let mut subscriber = Client::of(&cluster, 1);
    eventually("it has a lease", || subscriber.ask("SUBSCRIBE news") == "[subscribe news 1]");
    cluster.process(1).signal(Signal::STOP);
    let mut publisher = Client::of(&cluster, 0);
    eventually("the others go on", || publisher.ask("SET k v") == "OK");
    publisher.is("PUBLISH news missed", "0");
    cluster.process(1).signal(Signal::CONT);
    assert_eq!(subscriber.next(), None);
}
