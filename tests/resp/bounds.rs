//! What clients may cost: memory, time, and each other's patience.

use super::memory::{Client, Memory, Path, TIMEOUT, TestServer, eventually, frame};
use chainring::resp::Limits;
use chainring_commands::Rows;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

on_all_paths!(
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    who_is_closed_has_a_reply_to_each_command_that_was_read,
    large_replies_that_are_read_come_in_turn_and_those_that_are_not_are_closed,
    a_reply_that_will_not_fit_is_not_read_to_its_end,
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    commands_of_many_small_arguments_let_others_work
);

const MIB: usize = 1 << 20;

/// Small bounds, so that a test reaches them soon.
fn small() -> Limits {
    Limits {
        waiting_bytes: 2 * MIB,
        command_bytes: 2 * MIB,
        reply_bytes: 8 * MIB,
        memory_bytes: 32 * MIB,
        ..Limits::default()
    }
}

fn with_large(path: Path, values: usize) -> Memory {
    let service = Memory::new(path);
    for at in 0..values {
        service.state().set(format!("large:{at}"), Some(&vec![b'x'; MIB]));
    }
    service
}

fn mget(values: usize) -> Vec<u8> {
    let keys = (0..values).map(|at| format!("large:{at}"));
    frame(&[vec!["MGET".to_string()], keys.collect()].concat())
}

async fn ping(client: &mut Client) {
    client.send(b"PING\r\n").await;
    client.expect(b"+PONG\r\n").await;
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
async fn a_pipeline_that_is_written_before_it_is_read_is_answered() {
    let service = Memory::default();
    service.state().set("k", Some(&[b'x'; 1000]));
    let server = TestServer::open(service, Limits::default()).await;
    let value = [b"$1000\r\n".to_vec(), vec![b'x'; 1000], b"\r\n".to_vec()].concat();
    let pong = b"+PONG\r\n".to_vec();
    for (command, reply, times) in
        [(frame(&["PING"]), pong, 1_500_000), (frame(&["GET", "k"]), value, 400_000)]
    {
        let mut client = server.connect().await;
        let commands = command.repeat(times);
        let sent = tokio::time::timeout(TIMEOUT, client.0.write_all(&commands));
        sent.await.expect("it does not stand still").expect("connected");
        let mut left = times * reply.len();
        let mut bytes = vec![0; reply.len() * 1000];
        while left > 0 {
            let some = left.min(bytes.len());
            let read = client.0.read_exact(&mut bytes[..some]);
            tokio::time::timeout(TIMEOUT, read).await.expect("in time").expect("all");
            assert!(bytes[..some].chunks(reply.len()).all(|chunk| chunk == reply));
            left -= some;
        }
    }
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
async fn who_sends_beyond_all_bounds_and_does_not_read_is_told_so_and_closed() {
    let server = TestServer::open(Memory::default(), small()).await;
    let mut client = server.connect().await;
    let (text, times) = (vec![b'x'; 1000], 60_000);
    let commands = frame(&[&b"ECHO"[..], &text]).repeat(times);
    let sent = tokio::time::timeout(TIMEOUT, client.0.write_all(&commands)).await;
    sent.expect("it does not stand still").expect("connected");
    assert!(server.info("mem_clients").await <= 8 * MIB);
    let reply = [b"$1000\r\n".to_vec(), text, b"\r\n".to_vec()].concat();
    let bytes = client.rest().await;
    let (error, whole) = (bytes.len() % reply.len(), bytes.len() / reply.len());
    let (replies, error) = bytes.split_at(bytes.len() - error);
    assert!((2000..times).contains(&whole), "{whole}");
    assert!(replies.chunks(reply.len()).all(|chunk| chunk == reply));
    let error = String::from_utf8_lossy(error);
    assert!(error.starts_with("-ERR 2097152 bytes of commands and as many"), "{error}");
}

/// `KEYS` waits for the replies before it, and was read before the client was closed.
async fn who_is_closed_has_a_reply_to_each_command_that_was_read(path: Path) {
    let server = TestServer::open(with_large(path, 1), small()).await;
    let mut client = server.connect().await;
    // Small answers first, so that all of the large ones are asked for at once.
    client.send(&frame(&["GET", "absent"]).repeat(20)).await;
    client.expect(&b"$-1\r\n".repeat(20)).await;
    // With `KEYS`, fewer than the 16 commands after which a slow connection may yield. Otherwise
    // the first replies could fill its buffer before `KEYS` is read.
    let gets = 14;
    let large = frame(&["GET", "large:0"]).repeat(gets);
    let more = frame(&[&b"ECHO"[..], &[b'x'; 1000]]).repeat(60_000);
    let commands = [large, frame(&["KEYS", "none"]), more].concat();
    let sent = tokio::time::timeout(TIMEOUT, client.0.write_all(&commands)).await;
    sent.expect("it does not stand still").expect("connected");
    let bytes = client.rest().await;
    let values = gets * (MIB + "$1048576\r\n\r\n".len());
    let said = String::from_utf8_lossy(&bytes[values.min(bytes.len())..]);
    assert!(said.starts_with("*0\r\n-ERR 2097152 bytes of commands and as many"), "{said:.200}");
}

#[tokio::test]
async fn a_command_that_was_begun_has_to_go_on_and_an_idle_connection_may_stay() {
    let limits = Limits { unfinished_time: Duration::from_millis(300), ..small() };
    let server = TestServer::open(Memory::default(), limits).await;
    let mut idle = server.connect().await;
    ping(&mut idle).await;
    for begun in [&b"*2\r\n$4\r\nECHO\r\n$1000000\r\nabc"[..], b"*2\r\n", b"PIN"] {
        let mut client = server.connect().await;
        client.send(begun).await;
        let error = b"-ERR Protocol error: a command was incomplete and no more input arrived for 0.3 s\r\n";
        assert_eq!(client.rest().await, error);
    }
    // It has waited for longer than that by now.
    ping(&mut idle).await;
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
async fn unfinished_commands_of_many_share_one_bound() {
    let server =
        TestServer::open(Memory::default(), Limits { command_bytes: 8 * MIB, ..small() }).await;
    let mut first = server.connect().await;
    ping(&mut first).await;
    let mut clients = Vec::new();
    let begun = [b"*2\r\n$4\r\nECHO\r\n$8000000\r\n".to_vec(), vec![b'x'; 4 * MIB]].concat();
    for _ in 0..40 {
        let mut client = server.connect().await;
        // A client that is closed may see that while it sends.
        let _ = client.0.write_all(&begun).await;
        clients.push(client);
        assert!(server.info("mem_clients").await <= 32 * MIB);
    }
    ping(&mut first).await;
    let closed = server.info("evicted_clients").await;
    assert!((30..=36).contains(&closed), "{closed} of 40 with 4 MiB each do not fit 32 MiB");
}

async fn large_replies_that_are_read_come_in_turn_and_those_that_are_not_are_closed(path: Path) {
    // Only a split command gathers its reply in the server.
    let path = match path {
        Path::Chains(_) => Path::Chains(2),
        Path::LevelOne(_) => Path::LevelOne(2),
        Path::Operations => path,
    };
    let limits = Limits { memory_bytes: 128 * MIB, ..small() };
    let server = TestServer::open(with_large(path, 7), limits).await;
    let readers = (0..20).map(async |_| {
        let mut client = server.connect().await;
        client.send(&mget(7)).await;
        let mut bytes = vec![0; "*7\r\n".len() + 7 * (MIB + "$1048576\r\n\r\n".len())];
        let read = client.0.read_exact(&mut bytes);
        tokio::time::timeout(TIMEOUT, read).await.expect("in time").expect("all");
    });
    futures_util::future::join_all(readers).await;
    assert_eq!(server.info("evicted_clients").await, 0);

    let server = TestServer::open(with_large(path, 7), small()).await;
    let mut unread = Vec::new();
    for _ in 0..20 {
        let mut client = server.connect().await;
        client.send(&mget(7)).await;
        unread.push(client);
    }
    let mut other = server.connect().await;
    // Those that wait for a turn hold little, and get it when the ones before them take nothing.
    eventually(async || {
        ping(&mut other).await;
        assert!(server.info("mem_clients").await <= 32 * MIB);
        server.info("evicted_clients").await > 0
    })
    .await;
}

async fn a_reply_that_will_not_fit_is_not_read_to_its_end(path: Path) {
    let service = with_large(path, 1);
    let server = TestServer::open(service.clone(), small()).await;
    let mut client = server.connect().await;
    let keys = [vec!["MGET"], vec!["large:0"; 100_000]].concat();
    client.send(&[frame(&keys), frame(&["PING"])].concat()).await;
    let error = match path {
        Path::Chains(_) => chainring_commands::limits::Limits::CHAIN.size_error("data read"),
        Path::LevelOne(_) | Path::Operations => {
            "ERR the reply would be too large; ask for fewer keys at once".into()
        }
    };
    client.expect(format!("-{error}\r\n+PONG\r\n").as_bytes()).await;
    let calls = service.state().calls;
    assert!(calls <= 8 + 2, "{calls} reads for a reply that cannot fit");
    // What is only counted is not held. `SET` stores the value in the layout of the path's level.
    client.send(&frame(&["SET", "large:0", &"x".repeat(MIB)])).await;
    client.expect(b"+OK\r\n").await;
    let keys = [vec!["EXISTS"], vec!["large:0"; 1000]].concat();
    client.send(&frame(&keys)).await;
    client.expect(b":1000\r\n").await;
}

#[tokio::test]
async fn the_reply_to_a_read_of_two_chains_is_bounded() {
    let server = TestServer::open(with_large(Path::Chains(2), 10), small()).await;
    let keys = String::from_iter((0..100).map(|n| format!(" large:{}", n % 10)));
    let reply = server.connect().await.ask(&format!("MGET{keys}")).await;
    assert!(reply.starts_with("-ERR the reply would be too large"), "{reply:.80}");
}

#[tokio::test]
async fn a_read_that_has_failed_already_asks_for_no_further_key() {
    for path in [Path::Chains(2), Path::Operations] {
        let service = Memory::new(path);
        let server = TestServer::open(service.clone(), Limits::default()).await;
        let mut client = server.connect().await;
        let keys = (0..1000).map(|at| format!("away:{at}"));
        client.send(&frame(&[vec!["MGET".to_string()], keys.collect()].concat())).await;
        let error = client.until(b"\r\n").await;
        assert!(error.starts_with(b"-TRYAGAIN "), "{}", error.escape_ascii());
        let calls = service.state().calls;
        assert!(calls <= 2, "{calls} reads, of which the first had failed");
    }
}

/// Twenty pages of long keys.
fn with_long_keys() -> Memory {
    let service = Memory::default();
    for at in 0..20_000 {
        let key = format!("{}{at:05}", "a".repeat(505));
        service.state().set(key, Some(b"1"));
    }
    service
}

/// One of the worst lists that are allowed: some hundred thousand steps for each of these keys.
fn long_list() -> Vec<u8> {
    let pattern = format!("*{}b", "?".repeat(500));
    frame(&["KEYS", pattern.as_str()])
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
async fn long_patterns_are_refused_and_long_lists_let_others_work() {
    let service = with_long_keys();
    let server = TestServer::open(service.clone(), Limits::default()).await;
    let mut other = server.connect().await;
    let mut client = server.connect().await;
    let class = format!("*[{}", "b".repeat(131_072));
    let error = b"-ERR pattern of 131074 bytes is longer than the limit of 1024 bytes\r\n";
    for command in [
        &["KEYS", class.as_str()][..],
        &["SCAN", "0", "MATCH", class.as_str()],
        &["CONFIG", "GET", class.as_str()],
    ] {
        client.send(&frame(command)).await;
        client.expect(error).await;
    }
    client.send(&long_list()).await;
    while service.state().scans == 0 {
        ping(&mut other).await;
    }
    let begun = service.server_time();
    for _ in 0..10 {
        ping(&mut other).await;
    }
    let (took, pages) = (service.server_time() - begun, service.state().scans);
    assert!(took < Duration::from_millis(500), "10 PINGs took {took:?} beside a KEYS");
    // The client goes, and its work ends.
    assert!(pages < 20, "the KEYS has ended before it was looked at");
    rustix::net::sockopt::set_socket_linger(&client.0, Some(Duration::ZERO)).expect("a socket");
    drop(client);
    eventually(async || server.info("connected_clients").await == 2).await;
    assert!(service.state().scans <= pages + 1);
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
async fn a_long_list_does_not_keep_the_door_from_closing() {
    let service = with_long_keys();
    let limits = Limits { drain_time: Duration::from_millis(100), ..Limits::default() };
    let server = TestServer::open(service.clone(), limits).await;
    let mut client = server.connect().await;
    client.send(&long_list()).await;
    eventually(async || service.state().scans > 0).await;
    let stopped = tokio::time::timeout(TIMEOUT, server.stop()).await;
    stopped.expect("it closes in time").expect("no panic");
    assert!(service.state().scans < 20, "the KEYS had ended before");
}

#[tokio::test]
async fn many_names_are_refused_and_replies_are_left_out_on_demand() {
    let server = TestServer::open(Memory::default(), Limits::default()).await;
    let mut client = server.connect().await;
    for command in ["COMMAND DOCS", "COMMAND INFO", "CONFIG GET"] {
        let words: Vec<&str> = command.split(' ').chain(vec!["x"; 100_000]).collect();
        client.send(&frame(&words)).await;
        client
            .expect(b"-ERR 100000 names exceed the limit of 256: ask for fewer at once\r\n")
            .await;
    }
    let commands = [
        &["CLIENT", "REPLY", "SKIP"][..],
        &["SET", "a", "1"],
        &["GET", "a"],
        &["CLIENT", "REPLY", "OFF"],
        &["SET", "a", "2"],
        &["MGET", "a", "b"],
        &["nonsense"],
        &["CLIENT", "REPLY", "SKIP"],
        &["PING"],
        &["PING"],
        &["CLIENT", "REPLY", "ON"],
        &["GET", "a"],
        &["CLIENT", "REPLY", "OFF"],
        &["RESET"],
    ];
    client.send(&commands.map(frame).concat()).await;
    client.expect(b"$1\r\n1\r\n+OK\r\n$1\r\n2\r\n+RESET\r\n").await;
}

#[tokio::test]
async fn what_stands_behind_a_refused_multi_is_refused() {
    let service = Memory::new(Path::Operations);
    let server = TestServer::open(service.clone(), Limits::default()).await;
    for (commands, replies) in [
        (
            &["MULTI", "SET m 1", "nonsense", "EXEC", "GET m"][..],
            &[
                "-ERR transactions are not supported: commands are refused until EXEC or DISCARD; \
                 for a conditional write of one key, use SET with IFEQ",
                "-ERR 'SET' was not executed: it follows MULTI, and transactions are not \
                 supported; send EXEC or DISCARD to continue",
                "-ERR 'nonsense' was not executed: it follows MULTI, and transactions are not \
                 supported; send EXEC or DISCARD to continue",
                "-EXECABORT Transaction discarded because of previous errors: transactions are not \
                 supported, nothing was executed",
                "$-1",
            ][..],
        ),
        (&["MULTI", "INCR m", "DISCARD", "EXISTS m"], &["-ERR tr", "-ERR 'INCR'", "+OK", ":0"]),
        (&["MULTI", "CLIENT REPLY OFF", "RESET", "PING"], &["-ERR", "-ERR", "+RESET", "+PONG"]),
        (&["CLIENT REPLY SKIP", "RESET", "PING"], &["+PONG", "+OK"]),
        (&["MULTI", "SET m 1", "QUIT", "SET m 1"], &["-ERR tr", "-ERR 'SET'", "+OK"]),
    ] {
        let mut client = server.connect().await;
        client.send((commands.join("\r\n") + "\r\nQUIT\r\n").as_bytes()).await;
        let said = String::from_utf8(client.rest().await).expect("text");
        for (said, expected) in said.lines().zip(replies) {
            assert!(said.starts_with(expected), "{said} is not {expected}");
        }
        assert!(said.lines().count() >= replies.len(), "{said}");
    }
    assert_eq!(service.state().rows.keys(), 0);
}

async fn commands_of_many_small_arguments_let_others_work(path: Path) {
    let service = Memory::new(path);
    let server = TestServer::open(service.clone(), Limits::default()).await;
    let mut client = server.connect().await;
    let mut other = server.connect().await;
    let pairs = (0..60_000).flat_map(|at| [format!("k{at}"), "v".to_string()]);
    let set = frame(&[vec!["MSET".to_string()], pairs.collect()].concat());
    let keys = (0..100_000).map(|at| format!("k{at}"));
    let delete = frame(&[vec!["DEL".to_string()], keys.collect()].concat());
    let mut writer = tokio::spawn(async move {
        client.send(&[set, delete].concat()).await;
        client.expect(b"+OK\r\n:60000\r\n").await;
    });
    let mut slowest = Duration::ZERO;
    loop {
        let begun = service.server_time();
        ping(&mut other).await;
        slowest = slowest.max(service.server_time() - begun);
        if let Ok(written) = tokio::time::timeout(Duration::from_millis(1), &mut writer).await {
            break written.expect("both commands have their replies");
        }
    }
    // Parsing one of these is the longest step, and takes some ms.
    assert!(slowest < Duration::from_millis(500), "a PING took {slowest:?}");
}

#[tokio::test]
async fn a_transaction_of_the_nodes_own_commands_stops_at_its_limits() {
    let server = TestServer::open(Memory::default(), Limits::default()).await;
    let mut client = server.connect().await;
    client.send(&frame(&["SUBSCRIBE", &"c".repeat(MIB)])).await;
    let slow = format!("PUBSUB CHANNELS *{}x\n", "?".repeat(8));
    for (step, error) in [("PUBSUB CHANNELS\n", "than one command may"), (&slow, "of CPU time")] {
        let steps = step.repeat(500);
        let replies =
            client.ask(&format!("MULTI\nSET k v\n{steps}CLIENT SETNAME last\nEXEC")).await;
        assert!(replies.contains(error), "{step}");
        assert_eq!(client.ask("GET k\nCLIENT GETNAME").await, "$-1 $-1");
    }
}

#[tokio::test]
async fn subscriptions_and_blocked_commands_count_for_the_memory_that_they_hold() {
    let classes = "[]".repeat(100);
    // Each has less than 1 MiB of text, and holds more than 2 MiB.
    for (name, count, suffix) in
        [("PSUBSCRIBE", 1000, &classes[..]), ("SUBSCRIBE", 6000, ""), ("BLPOP", 6000, "")]
    {
        let limits = Limits { memory_bytes: 2 * MIB, ..small() };
        let server = TestServer::open(Memory::default(), limits).await;
        let mut client = server.connect().await;
        let names = (0..count).map(|number| format!("{number}{suffix}"));
        client.send(&frame(&[vec![name.to_string()], names.collect()].concat())).await;
        client.rest().await;
        assert_eq!(server.info("evicted_clients").await, 1, "{name}");
    }
}

#[tokio::test]
async fn the_reply_to_keys_is_bounded_in_bytes() {
    let limits = Limits { reply_bytes: 100_000, scan_page: 1, ..small() };
    let server = TestServer::open(Memory::default(), limits).await;
    let (mut client, long) = (server.connect().await, "k".repeat(49_999));
    client.ask(&format!("SET a{long} 1\nSET b{long} 1\nSET c 1")).await;
    assert!(client.ask("KEYS [ab]*").await.starts_with("*2 "));
    assert_eq!(client.ask("KEYS *").await, "-ERR more than 100000 bytes of keys match; use SCAN");
}

#[tokio::test]
async fn the_nodes_own_commands_refuse_arguments_longer_than_a_value() {
    let server = TestServer::open(Memory::default(), small()).await;
    let (mut client, long) = (server.connect().await, "x".repeat(MIB + 1));
    for start in ["COMMAND LIST FILTERBY ACLCAT", "SCRIPT LOAD", "SUBSCRIBE", "ECHO", "PING"] {
        client.send(&frame(&start.split(' ').chain([&*long]).collect::<Vec<_>>())).await;
        let is_echo = matches!(start, "ECHO" | "PING");
        let expected = if is_echo { "$1048577 x" } else { "-ERR argument of 1048577 bytes" };
        assert!(client.ask("").await.starts_with(expected), "{start}");
    }
}
