//! Clients that wait: in blocking commands, and for messages.

use super::client::Client;
use crate::harness::{Cluster, PATIENT, Protocol, Setup, eventually};
use crate::limits::await_limits;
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
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_sentinel_that_has_left_its_chain_announces_a_switch_to_a_member() {
    let mut cluster = Cluster::start(4);
    cluster.until_newest_level();
    cluster.operate("leave 4 --wait").unwrap();
    let mut client = Client::of(&cluster, 3);
    client.ask("SUBSCRIBE +switch-master");
    cluster.kill(0);
    let [old, second, third] = [0, 1, 2].map(|it| cluster.resp[it].to_string().replace(':', " "));
    let switch = client.next().unwrap();
    assert!(switch.contains(&format!("mymaster {old} ")), "{switch}");
    assert!(switch.contains(&second) || switch.contains(&third), "{switch}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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
    await_limits(&cluster);
    let [mut head, mut middle, mut tail] = [0, 1, 2].map(|node| Client::of(&cluster, node));
    eventually("it has a lease", || head.ask("SUBSCRIBE news") == "[subscribe news 1]");
    tail.ask("HELLO 3");
    eventually("it has a lease", || tail.ask("PSUBSCRIBE n*") == ">[psubscribe n* 1]");
    middle.is("WATCH k; SET k 1; MULTI; PUBLISH news aborted; EXEC", "OK; OK; OK; QUEUED; nil");
    middle
        .ask("PUBLISH news 1; MULTI; PUBLISH news 2; EXEC; EVAL redis.call('PUBLISH','news',3) 0");
    Client::of(&cluster, 0).is("PUBLISH news 4", "2");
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
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_has_missed_messages_closes_its_subscribers() {
    let cluster = Cluster::start(3);
    let mut subscriber = Client::of(&cluster, 1);
    eventually("it has a lease", || subscriber.ask("SUBSCRIBE news") == "[subscribe news 1]");
    cluster.process(1).signal(Signal::STOP);
    let mut publisher = Client::of(&cluster, 0);
    eventually("the others go on", || publisher.ask("SET k v") == "OK");
    eventually("it is not counted", || publisher.ask("PUBLISH news missed") == "0");
    cluster.process(1).signal(Signal::CONT);
    assert_eq!(subscriber.next(), None);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_subscription_has_exactly_the_messages_acknowledged_while_it_stood() {
    let cluster = Cluster::start(3);
    await_limits(&cluster);
    let (mut head, mut tail) = (Client::of(&cluster, 0), Client::of(&cluster, 2));
    for (prefix, publish, heading) in
        [("", "PUBLISH", "message"), ("p", "PUBLISH", "pmessage c"), ("s", "SPUBLISH", "smessage")]
    {
        for _ in 0..20 {
            tail.is(&format!("{publish} c before"), "0");
            head.is(&format!("{prefix}subscribe c"), &format!("[{prefix}subscribe c 1]"));
            tail.is(&format!("{publish} c during"), "1");
            head.is(&format!("{prefix}unsubscribe"), &format!("[{heading} c during]"));
            head.hears(&format!("[{prefix}unsubscribe c 0]"));
        }
    }
    head.send("PUBLISH c before; SUBSCRIBE b; SUBSCRIBE c; PUBLISH c during; UNSUBSCRIBE c; GET k");
    for reply in ["0", "[subscribe b 1]", "[subscribe c 2]", "1", "[message c during]"] {
        head.hears(reply);
    }
    head.hears("[unsubscribe c 1]");
    head.hears("nil");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_message_does_not_overtake_the_reply_to_its_own_publish() {
    let cluster = Cluster::start(3);
    await_limits(&cluster);
    let mut client = Client::of(&cluster, 0);
    for _ in 0..100 {
        client.send("SUBSCRIBE c; PUBLISH c own; UNSUBSCRIBE c");
        for reply in ["[subscribe c 1]", "1", "[message c own]", "[unsubscribe c 0]"] {
            client.hears(reply);
        }
    }
}

/// Celery waits for a result in this way.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_read_after_an_unconfirmed_subscription_has_the_write_whose_message_that_misses() {
    let cluster = Cluster::start(3);
    await_limits(&cluster);
    let [mut subscriber, mut reader, mut worker] = [0; 3].map(|node| Client::of(&cluster, node));
    subscriber.is("SUBSCRIBE other", "[subscribe other 1]");
    for key in 0..100 {
        let earlier = "UNSUBSCRIBE done; ".repeat(key % 3 * 10);
        worker.send(&format!("MULTI; SET {key} v; PUBLISH {key} v; EXEC"));
        subscriber.send(&format!("PING; {earlier}SUBSCRIBE {key}"));
        // The reply shows that the node has these commands.
        subscriber.next();
        let (read, found) = [("GET", "v"), ("MGET absent", "[nil v]")][key % 2];
        let mut has_result = reader.ask(&format!("{read} {key}")) == found;
        (0..4).for_each(|_| _ = worker.next());
        subscriber.send(&format!("UNSUBSCRIBE {key}"));
        let last = format!("[unsubscribe {key} 1]");
        while let Some(push) = subscriber.next().filter(|push| *push != last) {
            has_result |= push == format!("[message {key} v]");
        }
        assert!(has_result, "{key}");
    }
}

/// Starts a chain of two with a short deadline. The head has the only coordinator, and a pause
/// changes no view.
fn never_failing_over() -> Cluster {
    fn set_timeouts(file: &std::path::Path) {
        let timeouts = "min-copies = 2\n[timeouts]\nsuspect = 60000\ndeadline = 1000\n";
        let text = std::fs::read_to_string(file).unwrap().replace(PATIENT, timeouts);
        std::fs::write(file, text).unwrap();
    }
    let options = &["--nodes", "2", "--coordinators", "1"];
    Cluster::set_up(Setup { options, before_start: Some(set_timeouts), ..Setup::default() })
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_lapsed_lease_closes_no_subscriber() {
    let cluster = never_failing_over();
    let [mut subscriber, mut other] = [1, 1].map(|node| Client::of(&cluster, node));
    eventually("it has a lease", || subscriber.ask("SUBSCRIBE news") == "[subscribe news 1]");
    cluster.process(0).signal(Signal::STOP);
    eventually("the lease has lapsed", || other.ask("GET k").starts_with("-TRYAGAIN"));
    other.is("SUBSCRIBE +sdown", "[subscribe +sdown 1]");
    assert!(subscriber.ask("UNSUBSCRIBE").starts_with("-TRYAGAIN"), "it may have been removed");
    cluster.process(0).signal(Signal::CONT);
    eventually("the chain serves", || other.ask("PUBLISH news after") == "1");
    subscriber.hears("[message news after]");
}

/// redis-py does not wait for a confirmation before the program goes on to publish.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_subscription_starts_before_it_is_confirmed() {
    let cluster = never_failing_over();
    let [mut subscriber, mut other] = [0, 0].map(|node| Client::of(&cluster, node));
    eventually("the chain serves", || other.ask("SET k old; PUBLISH b old") == "OK; 0");
    cluster.process(1).signal(Signal::STOP);
    let stalled = other.ask("SET k new; PUBLISH b before");
    assert!(stalled.starts_with("-UNKNOWN"), "{stalled}");
    eventually("both have started", || {
        subscriber = Client::of(&cluster, 0);
        let name = subscriber.ask("CLIENT ID");
        subscriber.send(&format!("SUBSCRIBE b; SUBSCRIBE {name}; GET k"));
        (0..50).any(|_| other.ask(&format!("PUBSUB CHANNELS {name}")) != "[]")
    });
    other.send("PUBLISH b after");
    cluster.process(1).signal(Signal::CONT);
    subscriber.hears("[subscribe b 1]");
    assert!(subscriber.next().unwrap().ends_with(" 2]"));
    let mut rest = [(); 2].map(|()| subscriber.next().unwrap());
    rest.sort();
    assert_eq!(rest, ["[message b after]", "new"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_blocking_pop_learns_its_outcome_after_the_deadline() {
    let cluster = never_failing_over();
    let mut other = Client::of(&cluster, 0);
    let fill = "DEL a b; RPUSH a 1 2; RPUSH b 1 2; ZADD z 1 x 2 y; ZCARD z";
    eventually("the jobs are there", || !other.ask(fill).contains('-'));
    eventually("they are clean", || other.info("committed") == other.info("received"));
    cluster.process(1).signal(Signal::STOP);
    let [mut list, mut set, gone] = ["BRPOP a 0", "BZPOPMIN z 0.01", "BLPOP b 0"].map(|pop| {
        let (mut worker, logged) = (Client::of(&cluster, 0), other.info("received"));
        worker.send(pop);
        eventually("the pop is in the log", || other.info("received") > logged);
        worker
    });
    drop(gone);
    assert!(other.ask("SET k v").starts_with("-UNKNOWN"), "other writes keep their deadline");
    eventually("the closed connection is freed", || other.info("connected_clients") == 3);
    cluster.process(1).signal(Signal::CONT);
    list.hears("[a 2]");
    set.hears("[z x 1]");
    // The job of a worker that disconnects during its pop is lost, without any error reply.
    eventually("each pop ran once", || other.ask("LLEN a; ZCARD z; LLEN b") == "1; 1; 1");
}
