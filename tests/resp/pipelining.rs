//! Order, concurrency, bounds, and the end.

use super::memory::{Memory, Path, TestServer, eventually, frame};
use chainring::resp::Limits;
use chainring_model::kv::MAX_VALUE_BYTES;
use std::collections::BTreeSet;
use std::time::Duration;

on_all_paths!(
    operations_on_one_key_happen_in_the_order_sent,
    a_scan_sees_what_was_sent_before_it,
    what_was_sent_before_the_client_closed_its_half_is_answered,
    a_client_that_does_not_read_is_not_read,
    each_value_before_is_returned_once,
    a_scan_returns_every_key_that_is_there_throughout,
    a_shutdown_lets_operations_in_flight_answer,
    no_tryagain_invites_a_library_to_repeat_a_write_that_was_carried_out,
    what_waits_behind_a_missed_deadline_is_refused_without_a_deadline_of_its_own,
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    long_commands_of_many_clients_wait_for_memory_and_none_is_closed,
    clients_of_sentinels_can_subscribe_to_their_events
);

async fn operations_on_one_key_happen_in_the_order_sent(path: Path) {
    let service = Memory::slow(path, Duration::from_millis(2));
    let server = TestServer::open(service.clone(), Limits::default()).await;
    let mut client = server.connect().await;
    let (mut requests, mut replies) = (Vec::new(), Vec::new());
    for round in 0..50 {
        requests.extend(frame(&["INCR", "n"]));
        requests.extend(frame(&["GET", "n"]));
        let number = (round + 1).to_string();
        let length = number.len();
        replies.extend(format!(":{number}\r\n${length}\r\n{number}\r\n").into_bytes());
    }
    client.send(&requests).await;
    client.expect(&replies).await;
    assert_eq!(service.state().most_by_key, 1);
}

#[tokio::test]
async fn operations_on_different_keys_run_side_by_side_and_answer_in_order() {
    let service = Memory::slow(Path::Operations, Duration::from_millis(250));
    let limits = Limits { operations: 32, ..Limits::default() };
    let server = TestServer::open(service.clone(), limits).await;
    let mut client = server.connect().await;
    let mut requests = Vec::new();
    let mut replies = Vec::new();
    for number in 0..64 {
        let key = format!("key {number}");
        requests.extend(frame(&["INCRBY", key.as_str(), number.to_string().as_str()]));
        replies.extend(format!(":{number}\r\n").into_bytes());
    }
    client.send(&requests).await;
    client.expect(&replies).await;
    assert_eq!(service.state().most_flying, 32);
}

#[tokio::test]
async fn a_command_on_more_keys_than_may_fly_waits_for_them_in_turn() {
    for path in [Path::Chains(2), Path::Operations] {
        let service = Memory::slow(path, Duration::from_millis(1));
        let limits = Limits { operations: 4, ..Limits::default() };
        let server = TestServer::open(service.clone(), limits).await;
        let mut client = server.connect().await;
        let mut set = vec!["MSET".to_string()];
        let mut delete = vec!["DEL".to_string()];
        for number in 0..100 {
            // Some keys twice: the last value stays, and only the first delete finds it.
            let key = (number % 70).to_string();
            set.extend([key.clone(), number.to_string()]);
            delete.push(key);
        }
        client.send(&[frame(&set), frame(&["GET", "5"]), frame(&delete)].concat()).await;
        client.expect(b"+OK\r\n$2\r\n75\r\n:70\r\n").await;
        let state = service.state();
        assert!(state.calls >= (70 + 100) / 4, "{} requests", state.calls);
        if path == Path::Operations {
            assert_eq!((state.most_flying, state.most_by_key), (4, 1));
        }
    }
}

async fn a_scan_sees_what_was_sent_before_it(path: Path) {
    let service = Memory::slow(path, Duration::from_millis(20));
    let server = TestServer::open(service, Limits::default()).await;
    let mut client = server.connect().await;
    let commands =
        [&["SET", "a", "1"][..], &["SET", "b", "1"], &["DBSIZE"], &["DEL", "a"], &["DBSIZE"]];
    client.send(&commands.map(frame).concat()).await;
    client.expect(b"+OK\r\n+OK\r\n:2\r\n:1\r\n:1\r\n").await;
}

async fn what_was_sent_before_the_client_closed_its_half_is_answered(path: Path) {
    let limits = Limits { operations: 2, ..Limits::default() };
    let server = TestServer::open(Memory::slow(path, Duration::from_millis(2)), limits).await;
    let mut client = server.connect().await;
    let requests = frame(&["INCR", "n"]).repeat(20);
    client.send(&requests).await;
    tokio::io::AsyncWriteExt::shutdown(&mut client.0).await.expect("connected");
    let replies: String = (1..=20).map(|number| format!(":{number}\r\n")).collect();
    assert_eq!(client.rest().await, replies.as_bytes());
}

async fn a_client_that_does_not_read_is_not_read(path: Path) {
    let service = Memory::new(path);
    service.state().set("big", Some(&vec![b'x'; MAX_VALUE_BYTES]));
    let limits = Limits { operations: 8, buffered_bytes: 1 << 20, ..Limits::default() };
    let server = TestServer::open(service.clone(), limits).await;
    let client = server.connect().await;
    let (mut input, mut output) = client.0.into_split();
    const COMMANDS: usize = 200;
    let requests = frame(&["GET", "big"]).repeat(COMMANDS);
    tokio::io::AsyncWriteExt::write_all(&mut output, &requests).await.expect("connected");
    let (mut other, mut reply) =
        (server.connect().await, vec![0; MAX_VALUE_BYTES + "$1048576\r\n\r\n".len()]);
    for taken in 0..COMMANDS {
        // The server shares this thread, so each round trip gives it a chance to run ahead.
        for _ in 0..10 {
            other.send(b"PING\r\n").await;
            other.expect(b"+PONG\r\n").await;
        }
        // A few replies may wait in the server, and some in the sockets' buffers.
        let ahead = service.state().calls - taken;
        assert!(ahead < 60, "{ahead} replies of 1 MiB wait for the client");
        tokio::io::AsyncReadExt::read_exact(&mut input, &mut reply).await.expect("every reply");
    }
    assert_eq!(service.state().calls, COMMANDS);
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
async fn what_is_too_large_is_refused_and_nothing_is_stored() {
    let service = Memory::default();
    let server = TestServer::open(service.clone(), Limits::default()).await;
    let mut client = server.connect().await;
    let value = vec![b'x'; (64 << 20) + 1];
    let error = b"-ERR value of 67108865 bytes is longer than the limit of 67108864 bytes \
                  (`value-size` in [limits]); nothing was stored\r\n";
    for start in ["SET k", "MSET a 1 k", "SET k 1 IFEQ"] {
        let words = start.split(' ').map(str::as_bytes).chain([&value[..]]);
        client.send(&frame(&Vec::from_iter(words))).await;
        client.expect(error).await;
    }
    assert_eq!(service.state().calls, 0);
    client.send(&frame(&[&b"GET"[..], &value[..=64 << 10]])).await;
    client.expect(b"-ERR key of 65537 bytes is longer than the limit of 65536 bytes").await;
    client.expect(b"; nothing was stored\r\n").await;
    client.send(&frame(&[&b"SET"[..], b"k", &value[1..]])).await;
    assert_eq!(client.ask("STRLEN k").await, "+OK :67108864");
    client.send(b"*2\r\n$4\r\nECHO\r\n$400000000\r\n").await;
    assert_eq!(client.rest().await, b"-ERR Protocol error: invalid bulk length\r\n");
}

#[tokio::test]
async fn level_one_and_a_custom_service_refuse_more_than_the_fixed_limits() {
    check_fixed_limits(Path::LevelOne(1)).await;
    check_fixed_limits(Path::Operations).await;
}

async fn check_fixed_limits(path: Path) {
    let service = Memory::new(path);
    let limits = Limits { command_bytes: 4 << 20, reply_bytes: 2 << 20, ..Limits::default() };
    let server = TestServer::open(service.clone(), limits).await;
    let mut client = server.connect().await;
    let value = vec![b'x'; MAX_VALUE_BYTES + 1];
    let error =
        b"-ERR value of 1048577 bytes is longer than the limit of 1048576 bytes; nothing was \
                  stored\r\n";
    client.send(&frame(&[&b"SET"[..], b"k", &value[..]])).await;
    client.expect(error).await;
    client.send(&frame(&[&b"MSET"[..], b"a", b"1", b"k", &value[..]])).await;
    client.expect(error).await;
    client.send(&frame(&[&b"SET"[..], b"k", b"1", b"IFEQ", &value[..]])).await;
    client.expect(error).await;
    let limit = if path == Path::Operations { 510 } else { 64 << 10 };
    assert_eq!(service.state().calls, 0);
    client.send(&frame(&[&b"GET"[..], &value[..=limit]])).await;
    let error =
        format!("-ERR key of {} bytes is longer than the limit of {limit} bytes", limit + 1);
    client.expect(error.as_bytes()).await;
    client.expect(b"; nothing was stored\r\n").await;
    assert_eq!(service.state().calls, usize::from(path != Path::Operations));
    client.send(&frame(&[&b"SET"[..], b"k", &value[1..]])).await;
    client.expect(b"+OK\r\n").await;
    client.send(&frame(&["STRLEN", "k"])).await;
    client.expect(b":1048576\r\n").await;
    // Two of them are as much as a reply takes here; three are not.
    // A chain splits only a command whose reply would be too large for one read.
    let keys = if path == Path::Operations { 3 } else { 13 };
    client.send(&frame(&[vec!["MGET"], vec!["k"; keys]].concat())).await;
    client.expect(b"-ERR the reply would be too large; ask for fewer keys at once\r\n").await;
    client.send(b"*2\r\n$4\r\nECHO\r\n$5000000\r\n").await;
    let error = b"-ERR Protocol error: invalid bulk length\r\n";
    assert_eq!(client.rest().await, error);
}

async fn each_value_before_is_returned_once(path: Path) {
    let server =
        TestServer::open(Memory::slow(path, Duration::from_micros(100)), Limits::default()).await;
    let (clients, rounds) = (4, 10);
    let swaps = (0..clients).map(async |number| {
        let mut client = server.connect().await;
        let mut before = Vec::new();
        for round in 0..rounds {
            let value = format!("{number}:{round}");
            loop {
                client.send(&frame(&["SET", "k", value.as_str(), "GET"])).await;
                let reply = client.until(b"\r\n").await;
                // A lost race changed nothing, so it may be repeated.
                if reply.starts_with(b"-TRYAGAIN") {
                    continue;
                }
                if reply == b"$-1\r\n" {
                    before.push(String::new());
                } else {
                    let mut value = reply;
                    while value.iter().filter(|byte| **byte == b'\n').count() < 2 {
                        value.extend(client.until(b"\r\n").await);
                    }
                    let text = String::from_utf8(value).expect("what was written");
                    before.push(text.lines().nth(1).expect("a value").to_string());
                }
                break;
            }
        }
        before
    });
    let before: Vec<String> =
        futures_util::future::join_all(swaps).await.into_iter().flatten().collect();
    let distinct: BTreeSet<&String> = before.iter().collect();
    assert_eq!((before.len(), distinct.len()), (clients * rounds, clients * rounds));
}

async fn a_scan_returns_every_key_that_is_there_throughout(path: Path) {
    let service = Memory::new(path);
    for number in 0..500 {
        service.state().set(format!("stays {number}"), Some(b"1"));
    }
    let server = TestServer::open(service.clone(), Limits::default()).await;
    let mut seen = BTreeSet::new();
    let mut cursor = "0".to_string();
    let mut pages = 0;
    loop {
        // Each page over another connection, as pools do.
        let mut client = server.connect().await;
        client.send(&frame(&["SCAN", cursor.as_str(), "COUNT", "7"])).await;
        client.send(&frame(&["QUIT"])).await;
        let reply = String::from_utf8(client.rest().await).expect("these keys are text");
        let lines: Vec<&str> = reply.lines().collect();
        cursor = lines[2].to_string();
        seen.extend(lines[4..].iter().map(|line| line.to_string()));
        pages += 1;
        // Others come and go meanwhile, before and behind the scan.
        let mut state = service.state();
        state.set(format!("comes {pages}"), Some(b"1"));
        state.set(format!("z comes {pages}"), Some(b"1"));
        state.set(format!("comes {}", pages / 2), None);
        if cursor == "0" {
            break;
        }
        assert!(pages < 1000);
    }
    assert!((0..500).all(|number| seen.contains(&format!("stays {number}"))));
}

async fn a_shutdown_lets_operations_in_flight_answer(path: Path) {
    let service = Memory::slow(path, Duration::from_millis(200));
    let server = TestServer::open(service.clone(), Limits::default()).await;
    let mut busy = server.connect().await;
    let mut idle = server.connect().await;
    idle.send(&frame(&["PING"])).await;
    idle.expect(b"+PONG\r\n").await;
    busy.send(&frame(&["INCR", "n"]).repeat(3)).await;
    eventually(async || service.state().calls > 0).await;
    let address = server.address;
    let stopped = server.stop();
    assert_eq!(idle.rest().await, b"");
    assert_eq!(busy.rest().await, b":1\r\n:2\r\n:3\r\n");
    drop((idle, busy));
    stopped.await.expect("no panic");
    assert!(tokio::net::TcpStream::connect(address).await.is_err());
}

#[tokio::test]
async fn one_connection_too_many_is_told_so() {
    let limits = Limits { connections: 1, ..Limits::default() };
    let server = TestServer::open(Memory::default(), limits).await;
    let mut first = server.connect().await;
    first.send(&frame(&["PING"])).await;
    first.expect(b"+PONG\r\n").await;
    let mut second = server.connect().await;
    assert_eq!(second.rest().await, b"-ERR max number of clients reached\r\n");
    drop(first);
    loop {
        let mut third = server.connect().await;
        // It is told so as long as the first one's end has not been noticed.
        let _ = tokio::io::AsyncWriteExt::write_all(&mut third.0, b"PING\r\n").await;
        if third.until(b"\r\n").await == b"+PONG\r\n" {
            break;
        }
    }
}

/// The first words of the replies to commands that are sent at once.
async fn code_words(server: &TestServer, commands: &[&str]) -> Vec<String> {
    let mut client = server.connect().await;
    client.send((commands.join("\r\n") + "\r\nQUIT\r\n").as_bytes()).await;
    let said = String::from_utf8(client.rest().await).expect("text");
    let first = |line: &str| line.split(' ').next().unwrap_or_default().to_string();
    said.lines().take(commands.len()).map(first).collect()
}

async fn no_tryagain_invites_a_library_to_repeat_a_write_that_was_carried_out(path: Path) {
    let limits = Limits { operations: 4, ..Limits::default() };
    let server = TestServer::open(Memory::new(path), limits).await;
    // The commands of a run fail together.
    let (exists, writes) = match path {
        Path::Chains(_) | Path::LevelOne(_) => ("-TRYAGAIN", ["-TRYAGAIN"; 2]),
        Path::Operations => (":0", [":1", "-UNKNOWN"]),
    };
    let long = [&["GET away:1"][..], &["PING"; 9], &["INCR c"]].concat();
    for (commands, expected) in [
        (&["GET away:1"][..], &["-TRYAGAIN"][..]),
        (&["SET away:2 1", "EXISTS a", "GET away:1"], &["-TRYAGAIN", exists, "-TRYAGAIN"]),
        (&["GET away:1", "INCR a"], &["-UNKNOWN", ":1"]),
        (&["INCR b", "SET away:1 1"], &writes),
        (&["SET busy:1 1 GET", "INCR unsure:1"], &["-UNKNOWN", "-UNKNOWN"]),
        (&long, &["-UNKNOWN", "+PONG"]),
    ] {
        assert_eq!(
            code_words(&server, commands).await[..expected.len()],
            *expected,
            "{commands:?}"
        );
    }
    // A write that has its reply is of an earlier pipeline.
    let mut client = server.connect().await;
    client.send(b"INCR d\r\n").await;
    client.expect(b":1\r\n").await;
    client.send(b"GET away:1\r\n").await;
    client.expect(b"-TRYAGAIN ").await;
}

async fn what_waits_behind_a_missed_deadline_is_refused_without_a_deadline_of_its_own(path: Path) {
    let many: Vec<_> = (0..1000).map(|number| format!("SET away:{number} 1")).collect();
    let many: Vec<_> = many.iter().map(String::as_str).collect();
    for (commands, most_calls) in [(vec!["INCR away:1"; 100], 1), (many, 2 * 128)] {
        let service = Memory::slow(path, Duration::from_secs(1));
        let server = TestServer::open(service.clone(), Limits::default()).await;
        let words = code_words(&server, &commands).await;
        assert!(words.len() == commands.len() && words.iter().all(|word| word.starts_with('-')));
        let calls = service.state().calls;
        assert!(calls <= most_calls, "{calls} operations were sent");
    }
}

async fn long_commands_of_many_clients_wait_for_memory_and_none_is_closed(path: Path) {
    let service = Memory::slow(path, Duration::from_millis(200));
    let limits = Limits { memory_bytes: 128 << 20, ..Limits::default() };
    let server = TestServer::open(service.clone(), limits).await;
    let set = frame(&[&b"SET"[..], b"k", &vec![b'x'; MAX_VALUE_BYTES]]);
    let writers = (0..200).map(async |_| {
        let mut client = server.connect().await;
        client.send(&set).await;
        client.expect(b"+OK\r\n").await;
    });
    futures_util::future::join_all(writers).await;
}

#[tokio::test]
async fn connections_wait_to_be_accepted_beyond_the_usual_backlog() {
    let most = std::fs::read_to_string("/proc/sys/net/core/somaxconn").expect("Linux");
    let most = most.trim().parse::<usize>().expect("a number").min(300);
    let server = TestServer::open(Memory::default(), Limits::default()).await;
    // The server shares this thread, so it accepts none meanwhile.
    let connect =
        |_| std::net::TcpStream::connect_timeout(&server.address, Duration::from_secs(10));
    (0..most).map(connect).collect::<Result<Vec<_>, _>>().expect("the kernel takes them");
}

async fn clients_of_sentinels_can_subscribe_to_their_events(path: Path) {
    let server = TestServer::open(Memory::new(path), Limits::default()).await;
    let mut client = server.connect().await;
    for (command, reply) in [
        ("SUBSCRIBE +switch-master", "*3 $9 subscribe $14 +switch-master :1"),
        ("PSUBSCRIBE * [-+]sdown", "*3 $10 psubscribe $1 * :2 *3 $10 psubscribe $9 [-+]sdown :3"),
        ("PING", "*2 $4 pong $0 "),
        ("UNSUBSCRIBE", "*3 $11 unsubscribe $14 +switch-master :2"),
        ("UNSUBSCRIBE", "*3 $11 unsubscribe $-1 :2"),
        ("RESET", "+RESET"),
        ("PING", "+PONG"),
    ] {
        client.send(format!("{command}\r\n").as_bytes()).await;
        client.expect((reply.replace(' ', "\r\n") + "\r\n").as_bytes()).await;
    }
    client.send(b"HELLO 3\r\nSUBSCRIBE +sdown\r\n").await;
    client.until(b">3\r\n$9\r\nsubscribe\r\n$6\r\n+sdown\r\n:1\r\n").await;
    client.send(b"PSUBSCRIBE news.*\r\n").await;
    match path {
        Path::Chains(_) | Path::LevelOne(_) => {
            client.expect(b">3\r\n$10\r\npsubscribe\r\n$6\r\nnews.*\r\n:2\r\n").await
        }
        Path::Operations => {
            client.expect(b"-ERR PSUBSCRIBE is not supported here: it needs a chain").await
        }
    }
}

#[tokio::test]
async fn a_read_that_is_repeated_on_a_snapshot_keeps_its_place() {
    assert_eq!(large_read_in_a_pipeline(Path::Chains(1)).await.state().snapshot_reads, 1);
}

#[tokio::test]
async fn at_level_one_a_command_that_is_split_after_it_was_sent_keeps_its_place() {
    assert_eq!(large_read_in_a_pipeline(Path::LevelOne(1)).await.state().snapshot_reads, 0);
}

async fn large_read_in_a_pipeline(path: Path) -> Memory {
    let (service, value) = (Memory::new(path), "x".repeat(MAX_VALUE_BYTES));
    service.state().set("k", Some(value.as_bytes()));
    let server =
        TestServer::open(service.clone(), Limits { operations: 4, ..Limits::default() }).await;
    let mut client = server.connect().await;
    // Only the replica finds that the reply is too large for one read.
    let get = format!("MGET{} n absent", " k".repeat(13));
    client.send(format!("SET n 1\n{get}\nINCR n\nMSET k 1 n 3\nMGET k n\n").as_bytes()).await;
    client.expect(b"+OK\r\n*15\r\n").await;
    for _ in 0..13 {
        client.expect(format!("${MAX_VALUE_BYTES}\r\n{value}\r\n").as_bytes()).await;
    }
    client.expect(b"$1\r\n1\r\n$-1\r\n:2\r\n+OK\r\n*2\r\n$1\r\n1\r\n$1\r\n3\r\n").await;
    service
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
async fn random_pipelines_get_the_same_replies_whether_or_not_they_are_split() {
    for seed in 0..20 {
        let (mut random, mut commands) =
            (fastrand::Rng::with_seed(seed), format!("HELLO {}\n", 2 + seed % 2));
        for number in 0..200 {
            let name = random.choice(["MGET", "MSET", "DEL", "EXISTS", "INCR", "GET"]).unwrap();
            commands += name;
            for _ in 0..if ["INCR", "GET"].contains(&name) { 1 } else { random.u8(1..12) } {
                commands += &format!(" {}", random.char('a'..='j'));
                if name == "MSET" {
                    commands += &format!(" {number}");
                }
            }
            commands += "\n";
        }
        let (operations, mut replies) = (random.usize(1..40), BTreeSet::new());
        for path in [Path::Chains(1), Path::Chains(3), Path::LevelOne(3), Path::Operations] {
            let limits = Limits { operations, ..Limits::default() };
            let server = TestServer::open(Memory::new(path), limits).await;
            let mut client = server.connect().await;
            client.send(format!("{commands}QUIT\n").as_bytes()).await;
            replies.insert(client.rest().await);
        }
        assert_eq!(replies.len(), 1, "seed {seed}");
    }
}

#[tokio::test]
async fn a_key_of_another_type_does_not_hide_the_other_keys_of_a_blocked_command() {
    for (wait, push) in [
        ("BLPOP a b 0", "RPUSH b 1"),
        ("BLMPOP 0 2 a b LEFT", "RPUSH b 1"),
        ("BZPOPMIN a b 0", "ZADD b 1 1"),
        ("XREAD BLOCK 0 STREAMS a b $ $", "XADD b * f 1"),
    ] {
        let server = TestServer::open(Memory::default(), Limits::default()).await;
        let (mut worker, mut other) = (server.connect().await, server.connect().await);
        worker.send(format!("{wait}\r\n").as_bytes()).await;
        eventually(async || server.info("blocked_clients").await == 1).await;
        other.ask(&format!("SET a text\n{push}")).await;
        worker.expect(b"-WRONGTYPE ").await;
    }
}
