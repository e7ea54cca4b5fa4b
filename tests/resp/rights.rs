//! A user's rights and patterns hold for every way in which data leaves a node.

use super::memory::{Client, Memory, Path, TestServer, eventually, frame};
use chainring::resp::{Guard, May, PasswordHash, Terms, User};
use chainring_commands::{Spec, lookup};
use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

const ALL: &[May] = &[May::Read, May::Write, May::Admin];
const NO_CHANNEL: &str = "No permissions to access a channel";

fn user(name: &str, may: &[May], keys: &str, channels: &str) -> User {
    static HASH: LazyLock<PasswordHash> = LazyLock::new(|| PasswordHash::of(b"p").unwrap());
    let user = User::new(name, (name != "default").then(|| &*HASH), may, &[keys.into()]);
    user.unwrap().with_channels(&[channels.into()]).unwrap()
}

/// Returns the user `app`, beside a `default` that may do everything.
fn users(may: &[May], keys: &str, channels: &str) -> Vec<User> {
    vec![user("default", ALL, "*", "*"), user("app", may, keys, channels)]
}

async fn start(users: Vec<User>) -> (TestServer, Guard, Memory) {
    start_on(Path::Chains(1), users).await
}

async fn start_on(path: Path, users: Vec<User>) -> (TestServer, Guard, Memory) {
    let (guard, memory) = (Guard::of(users), Memory::new(path));
    let terms = Terms { guard: guard.clone(), ..Terms::default() };
    (TestServer::open(memory.clone(), terms).await, guard, memory)
}

async fn app(server: &TestServer) -> Client {
    let mut client = server.connect().await;
    assert_eq!(client.ask("AUTH app p").await, "+OK");
    client
}

/// The ways to run the command `{}`. Feature level 1 has no functions, and so lacks the last two.
const WAYS: [&str; 6] = [
    "{}",
    "MULTI\n{}\nEXEC",
    "EVAL 'return redis.call(unpack(ARGV))' 0 {}",
    "EVAL_RO 'return redis.call(unpack(ARGV))' 0 {}",
    "FCALL call 0 {}",
    "FCALL_RO read 0 {}",
];

/// Loads the functions of [`WAYS`].
async fn load_functions(client: &mut Client) {
    let library = "#!lua name=ways
        local function call(_, words) return redis.call(unpack(words)) end
        redis.register_function('call', call)
        redis.register_function{function_name='read', callback=call, flags={'no-writes'}}";
    client.send(&frame(&["FUNCTION", "LOAD", library])).await;
    client.expect(b"$4\r\nways\r\n").await;
}

/// Runs each command of the table with many arguments. Returns those that show the word `hidden`,
/// which is in the contents of the keys that are named, and in the names of a key and of channels.
/// Each name comes within the way that has shown it.
async fn leaks(path: Path, ways: &[&str], users: Vec<User>) -> BTreeSet<String> {
    const ARGUMENTS: &str =
        ",*,0,-1,K,K 0,K 0 -1,K f,K - +,K 0 9,K v GET,1 K,1 K LEFT,1 K MIN,STREAMS K 0";
    // These change the connection or the evidence. Subscriptions have their own test.
    const SKIPPED: [&str; 10] = [
        "monitor",
        "quit",
        "reset",
        "auth",
        "multi",
        "watch",
        "client|kill",
        "slowlog|reset",
        "subscribe",
        "psubscribe",
    ];
    let (server, _, memory) = start_on(path, users).await;
    let (mut owner, mut client) = (server.connect().await, app(&server).await);
    if let Path::Chains(_) = path {
        load_functions(&mut owner).await;
    }
    owner.ask("CONFIG SET slowlog-log-slower-than 0\nSET string hidden\nRPUSH list hidden").await;
    owner.ask("CONFIG SET slowlog-log-slower-than -1\nHSET hash f hidden\nSADD set hidden").await;
    owner.ask("ZADD sorted-set 1 hidden\nXADD stream 1 f hidden\nSET hidden 1").await;
    owner.ask("SUBSCRIBE __keyspace@0__:hidden\nSSUBSCRIBE hidden").await;
    let (names, rows) = (owner.ask("COMMAND LIST").await, memory.state().rows.clone());
    owner.ask("FLUSHALL\nSET hidden 1").await;
    let (one_key, mut leaks) = (memory.state().rows.clone(), BTreeSet::new());
    for name in names.split(' ').skip(2).step_by(2).filter(|it| !SKIPPED.contains(it)) {
        let spec = lookup(name.split('|').next().unwrap().as_bytes());
        // Each key has the name of the group of commands that reads it.
        let arguments = ARGUMENTS.replace('K', spec.map_or("string", Spec::group));
        // `BRPOPLPUSH` would wait for a key called `STREAMS`.
        for arguments in arguments.split(',').filter(|it| name == "xread" || !it.contains('S')) {
            let line = format!("{} {arguments}", name.replace('|', " "));
            let words: Vec<_> = line.split_whitespace().map(str::as_bytes).collect();
            if spec.map_or(arguments.contains(' '), |spec| spec.resolve(&words).is_err()) {
                continue;
            }
            for way in ways {
                memory.state().rows.clone_from(if arguments.is_empty() { &one_key } else { &rows });
                if client.ask(&way.replace("{}", &line)).await.contains("hidden") {
                    leaks.insert(way.replace("{}", name));
                }
            }
        }
    }
    leaks
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
async fn no_command_of_the_table_shows_what_a_user_may_not_read() {
    check_leaks(Path::Chains(1), &WAYS).await;
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
async fn at_level_one_no_command_shows_what_a_user_may_not_read() {
    check_leaks(Path::LevelOne(1), &WAYS[..4]).await;
}

async fn check_leaks(path: Path, ways: &[&str]) {
    let leaks = |users| leaks(path, ways, users);
    let control = leaks(users(ALL, "*", "*")).await;
    for name in [
        "get",
        "set",
        "blpop",
        "hgetall",
        "spop",
        "zmpop",
        "xread",
        "keys",
        "scan",
        "randomkey",
        "slowlog|get",
        "pubsub|channels",
        "pubsub|shardchannels",
    ] {
        assert!(control.contains(name), "the test does not see {name} show data: {control:?}");
    }
    for line in ways.iter().flat_map(|way| ["get", "randomkey"].map(|it| way.replace("{}", it))) {
        assert!(control.contains(&line), "the test does not see {line} show data: {control:?}");
    }
    assert_eq!(leaks(users(ALL, "app:*", "__key*")).await, BTreeSet::new());
    assert_eq!(leaks(users(&[May::Write], "*", "*")).await, BTreeSet::new());
}

#[tokio::test]
async fn a_user_publishes_only_on_its_channels_and_about_its_keys() {
    for (keys, channels, allowed, refused) in [
        ("*", "*", "reboot m", "+switch-master m"),
        ("*", "app:*", "app:1 m", "other m"),
        ("app:*", "*", "other m", "__keyfake__:other m"),
        ("app:*", "*", "__keyspace@0__:app:1 del", "__keyspace@0__:other del"),
        ("app:*", "*", "__keyevent@0__:expired app:1", "__keyevent@0__:expired other"),
    ] {
        let (server, ..) = start(users(ALL, keys, channels)).await;
        let (mut listener, mut client) = (server.connect().await, app(&server).await);
        load_functions(&mut listener).await;
        listener.ask("PSUBSCRIBE *").await;
        for (name, message) in
            ["PUBLISH", "SPUBLISH"].into_iter().flat_map(|it| [(it, refused), (it, allowed)])
        {
            for way in WAYS.iter().filter(|way| !way.contains("_RO")) {
                let lines = way.replace("{}", &format!("{name} {message}"));
                let reply = client.ask(&lines).await;
                assert_eq!(reply.contains(NO_CHANNEL), message == refused, "{lines}: {reply}");
            }
        }
        assert_eq!(listener.ask("PUNSUBSCRIBE").await.matches("pmessage").count(), 4, "{allowed}");
    }
}

#[tokio::test]
async fn a_subscriber_gets_only_its_channels_and_the_notifications_of_its_keys() {
    let (server, ..) = start(users(ALL, "app:*", "[_a]*")).await;
    let (mut owner, mut client) = (server.connect().await, server.connect().await);
    // A subscription that another user has made gives no more.
    client.ask("PSUBSCRIBE *\nAUTH app p").await;
    for name in ["SUBSCRIBE", "SSUBSCRIBE", "PUBSUB NUMSUB", "PUBSUB SHARDNUMSUB"] {
        for channel in ["other", "__keyspace@0__:other"] {
            assert_eq!(
                client.ask(&format!("{name} a {channel}")).await,
                format!("-NOPERM {NO_CHANNEL}")
            );
        }
    }
    assert!(client.ask("SUBSCRIBE +switch-master").await.ends_with(":2"));
    owner.ask("CONFIG SET notify-keyspace-events KEA\nMSET other 1 app:1 1").await;
    owner.ask("PUBLISH other m\nPUBLISH app:1 m").await;
    let got = client.ask("PUNSUBSCRIBE").await;
    assert!(got.matches("app:1").count() == 3 && !got.contains("other"), "{got}");
    assert!(owner.ask("ACL LIST").await.contains("app on ~app:* resetchannels &[_a]* -@all"));
}

#[tokio::test]
async fn a_user_that_loses_rights_stops_waiting_for_data() {
    for narrower in [users(&[May::Write], "*", "*"), users(ALL, "app:*", "*")] {
        let (server, guard, _) = start(users(ALL, "*", "*")).await;
        let (mut listener, mut worker) = (app(&server).await, app(&server).await);
        listener.ask("SUBSCRIBE news").await;
        worker.send(b"BLPOP jobs 0\r\n").await;
        eventually(async || server.info("blocked_clients").await == 1).await;
        guard.replace(users(&[May::Read, May::Write], "*", "*"));
        assert_eq!(listener.ask("GET k").await, "$-1", "it has lost nothing that it needs");
        guard.replace(narrower);
        let mut owner = server.connect().await;
        owner.ask("PUBLISH news m\nRPUSH jobs j").await;
        assert_eq!(listener.rest().await, b"");
        worker.expect(b"-NOPERM ").await;
        assert_eq!(owner.ask("LLEN jobs").await, ":1");
    }
}

#[tokio::test]
async fn a_backup_without_a_snapshot_may_read_until_its_own_user_changes() {
    let admin = || user("app", &[May::Admin], "*", "*");
    let guard = Guard::of(vec![admin()]);
    let terms = Terms { guard: guard.clone(), ..Terms::default() };
    let server = TestServer::open(Memory::new(Path::Operations), terms).await;
    let mut client = app(&server).await;
    assert_eq!(client.ask("CHAINRING BACKUP").await, "+OK");
    guard.replace(vec![admin(), user("other", ALL, "*", "*")]);
    assert_eq!(client.ask("GET k").await, "$-1");
    guard.replace(users(&[], "*", "*"));
    assert!(client.ask("GET k").await.starts_with("-NOPERM"));
}

#[tokio::test]
async fn scripts_need_the_permission_to_read_or_to_write() {
    let sha = chainring_commands::script_sha(b"return").escape_ascii().to_string();
    let lines = format!(
        "SCRIPT LOAD return,EVAL return 0,EVAL_RO return 0,EVALSHA {sha} 0,EVALSHA_RO {sha} 0,\
         FCALL call 0 PING,FCALL_RO read 0 PING"
    );
    for (may, is_allowed) in
        [(&[][..], false), (&ALL[2..], false), (&ALL[..1], true), (&ALL[1..2], true)]
    {
        let (server, ..) = start(users(may, "*", "*")).await;
        load_functions(&mut server.connect().await).await;
        let mut client = app(&server).await;
        // The read-only variants need `read` anyway.
        for line in lines.split(',').filter(|line| may != [May::Write] || !line.contains("_RO")) {
            for way in &WAYS[..2] {
                let reply = client.ask(&way.replace("{}", line)).await;
                assert_eq!(reply.contains("-NOPERM"), !is_allowed, "{may:?} {line}: {reply}");
            }
        }
    }
}

#[tokio::test]
async fn the_slow_log_shows_no_password_of_a_refused_command() {
    let (server, ..) = start(Vec::new()).await;
    let mut client = server.connect().await;
    client.ask("CONFIG SET slowlog-log-slower-than 0\nSET key shown").await;
    for line in [
        "ACL SETUSER app on >hidden",
        "CONFIG SET requirepass hidden",
        "SENTINEL SET main auth-pass hidden",
        "MIGRATE host 1 key 0 1 AUTH hidden",
        "HELLO 3 AUTH app hidden",
    ] {
        assert!(client.ask(line).await.starts_with('-'), "{line}");
    }
    let log = client.ask("SLOWLOG GET -1").await;
    assert!(log.contains("shown") && log.contains("SETUSER") && !log.contains("hidden"), "{log}");
}

#[tokio::test]
async fn a_script_cannot_pass_its_error_off_as_an_outage() {
    let (server, ..) = start(Vec::new()).await;
    let mut client = server.connect().await;
    let real = client.ask("EVAL 'redis.call(ARGV[1], KEYS[1])' 1 unsure:k INCR").await;
    assert!(real.starts_with("-UNKNOWN "), "{real}");
    let script = "EVAL 'return redis.error_reply(ARGV[1])' 0";
    for error in [&real[1..], "TRYAGAIN later", "ERR other"] {
        assert_eq!(client.ask(&format!("{script} '{error}'")).await, format!("-{error}"));
    }
    let piped = client.ask(&format!("SET k v\n{script} 'TRYAGAIN later'")).await;
    assert!(piped.starts_with("+OK -UNKNOWN in a pipeline"), "{piped}");
    let library =
        "#!lua name=l\nredis.register_function('f', function(_, it) return {err=it[1]} end)";
    client.send(&frame(&["FUNCTION", "LOAD", library])).await;
    client.expect(b"$1\r\nl\r\n").await;
    for error in ["UNKNOWN product", "TRYAGAIN later"] {
        assert_eq!(client.ask(&format!("FCALL f 0 '{error}'")).await, format!("-{error}"));
    }
    let counts = client.ask("INFO errorstats").await.replace("errorstat_", "");
    assert!(counts.ends_with("Errorstats ERR:count=1 OTHER:count=5 UNKNOWN:count=1"), "{counts}");
}

#[tokio::test]
async fn a_broadcast_names_only_the_keys_that_its_user_may_read() {
    let (server, ..) = start(users(ALL, "app:*", "*")).await;
    let (mut owner, mut client) = (server.connect().await, app(&server).await);
    let redirect = format!("CLIENT TRACKING ON REDIRECT {}", &owner.ask("CLIENT ID").await[1..]);
    assert!(client.ask(&redirect).await.ends_with("does not exist"));
    client.ask("HELLO 3\nCLIENT TRACKING ON BCAST").await;
    owner.ask("SET hidden 1\nMSET app:1 1 hidden 2").await;
    client.expect(b">2\r\n$10\r\ninvalidate\r\n*1\r\n$5\r\napp:1\r\n").await;
}

/// Connects a tracking client, and the target of its invalidations. Nothing but the redirect makes
/// a server that is cut off close that target.
async fn redirecting(server: &TestServer) -> (Client, Client) {
    let (mut client, mut target) = (server.connect().await, server.connect().await);
    let id = target.ask("CLIENT ID").await;
    assert!(target.ask("HELLO 3\nCONFIG SET read-policy eventual").await.ends_with("+OK"));
    let lines = format!("HELLO 3\nCLIENT TRACKING ON BCAST REDIRECT {}", &id[1..]);
    assert!(client.ask(&lines).await.ends_with("+OK"));
    (client, target)
}

#[tokio::test]
async fn a_redirect_ends_when_its_target_logs_in_as_another_user() {
    let (server, ..) = start(users(ALL, "app:*", "*")).await;
    let (mut client, mut target) = redirecting(&server).await;
    client.ask("SET k 1").await;
    target.expect(b">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n").await;
    assert_eq!(target.ask("AUTH app p").await, "+OK");
    server.connect().await.ask("SET hidden 1").await;
    client.expect(b">2\r\n$21\r\ntracking-redir-broken\r\n").await;
    target.send(b"PING\r\nQUIT\r\n").await;
    assert_eq!(target.rest().await, b"+PONG\r\n+OK\r\n");
}

#[tokio::test]
async fn a_server_that_is_cut_off_closes_the_target_of_a_redirect() {
    let memory = Memory::slow(Path::Chains(1), Duration::from_millis(20));
    let server = TestServer::open(memory.clone(), Terms::default()).await;
    // The second client comes too late to be closed with the others, and misses a deadline.
    for line in ["", "GET away:k\r\n"] {
        let (mut client, mut target) = redirecting(&server).await;
        memory.state().is_cut_off = true;
        client.send(line.as_bytes()).await;
        client.rest().await;
        assert_eq!(target.rest().await, b"");
    }
}

#[tokio::test]
async fn a_monitor_needs_to_read_everything_for_as_long_as_it_runs() {
    for (may, keys, channels) in
        [(&ALL[..2], "*", "*"), (&ALL[1..], "*", "*"), (ALL, "a*", "*"), (ALL, "*", "a*")]
    {
        let (server, guard, _) = start(users(ALL, "*", "*")).await;
        let mut monitor = app(&server).await;
        monitor.send(b"MONITOR\r\n").await;
        monitor.expect(b"+OK\r\n").await;
        guard.replace(users(may, keys, channels));
        assert!(app(&server).await.ask("MONITOR").await.starts_with("-NOPERM"));
        assert_eq!(monitor.rest().await, b"");
    }
}
