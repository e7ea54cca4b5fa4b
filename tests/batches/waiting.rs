//! Clients that wait: in blocking commands, and for messages.

use super::client::Client;
use crate::harness::{Cluster, Protocol, eventually};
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
fn a_new_waiter_does_not_overtake_earlier_ones() {
    let cluster = Cluster::start(3);
    let [mut first, mut second] = blocked(&cluster, 1, "BLPOP jobs 0");
    let (mut late, mut observer) = (Client::of(&cluster, 1), Client::of(&cluster, 1));
    // What only the later client waits for is not held back.
    late.is("RPUSH own x; BLPOP jobs own 0", "1; [own x]");
    late.send("RPUSH jobs a b; BLPOP jobs 0");
    late.hears("2");
    first.hears("[jobs a]");
    second.hears("[jobs b]");
    eventually("it waits", || observer.info("blocked_clients") == 1);
    assert_eq!(observer.info("total_blocking_keys"), 1);
    observer.is("RPUSH jobs c", "1");
    late.hears("[jobs c]");
}

#[test]
fn a_push_is_answered_when_waiting_moves_have_passed_its_element_on() {
    let cluster = Cluster::start(3);
    let [mut first] = blocked(&cluster, 0, "BRPOPLPUSH a b 0");
    let (mut second, mut producer) = (Client::of(&cluster, 0), Client::of(&cluster, 0));
    second.send("BLMOVE b c LEFT LEFT 0");
    eventually("both wait", || producer.info("blocked_clients") == 2);
    let began = std::time::Instant::now();
    producer.is("RPUSH a job", "1");
    // After a second, the reply comes in any case.
    let may_be_early = began.elapsed().as_secs() >= 1;
    assert!(producer.ask("LRANGE c 0 -1") == "[job]" || may_be_early);
    first.hears("job");
    second.hears("job");
}

#[test]
fn a_waiter_is_unblocked_by_its_id() {
    let cluster = Cluster::start(1);
    let (mut waiter, mut operator) = (Client::of(&cluster, 0), Client::of(&cluster, 0));
    let unblock = format!("CLIENT UNBLOCK {}", waiter.ask("CLIENT ID"));
    let error = "-UNBLOCKED client unblocked via CLIENT UNBLOCK";
    for (how, reply) in [("", "nil"), (" ERROR", error)] {
        operator.is(&unblock, "0");
        waiter.send("BLPOP jobs 0");
        eventually("it has waited", || operator.ask(&format!("{unblock}{how}")) == "1");
        waiter.hears(reply);
    }
    waiter.is("RPUSH jobs a; LLEN jobs", "1; 1");
}

#[test]
fn subscribers_are_counted_at_all_members() {
    let mut cluster = Cluster::start(3);
    let mut clients = [0, 1, 2, 2].map(|node| Client::of(&cluster, node));
    for client in &mut clients {
        eventually("it has a lease", || client.ask("SUBSCRIBE news") == "[subscribe news 1]");
    }
    clients[1].is("SSUBSCRIBE news", "[ssubscribe news 1]");
    let mut asker = Client::of(&cluster, 0);
    asker.is("PUBSUB NUMSUB none news; PUBSUB SHARDNUMSUB news", "[none 0 news 4]; [news 1]");
    clients[1].is("MULTI; UNSUBSCRIBE news; EXEC", "OK; QUEUED; [[unsubscribe news 0]]");

    cluster.kill(2);
    eventually("the others are counted", || asker.ask("PUBSUB NUMSUB news") == "[news 1]");
}

/// On a ring, since a chain's node closes its subscribers if its lease lapses in a change of view.
#[test]
fn a_sentinel_announces_a_switch_from_a_node_that_is_gone() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    let mut client = Client::of(&cluster, 0);
    let [old, new] = [2, 0].map(|node| cluster.resp[node].to_string().replace(':', " "));
    eventually("all are there", || client.ask("CLUSTER SLOTS").contains(&old));
    client.ask("SENTINEL GET-MASTER-ADDR-BY-NAME shop; SUBSCRIBE +switch-master");
    cluster.kill(2);
    for name in ["mymaster", "chainring", "shop"] {
        client.hears(&format!("[message +switch-master {name} {old} {new}]"));
    }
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
    Client::of(&cluster, 0).is("PUBLISH news 4", "1");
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
