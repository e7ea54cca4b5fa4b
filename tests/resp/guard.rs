//! Strangers, wrong passwords, and users that change.

use super::memory::{Client, Memory, Path, TestServer, frame};
use chainring::resp::{Guard, Limits, May, PasswordHash, Terms, User};
use std::time::Duration;

on_all_paths!(what_stands_around_a_refused_command);

fn user(name: &str, password: &str, may: &[May]) -> User {
    let hash = PasswordHash::of(password.as_bytes()).expect("a password");
    User::new(name, Some(&hash), may, &[]).expect("a user")
}

async fn guarded(users: Vec<User>) -> (TestServer, Guard) {
    let guard = Guard::of(users);
    let terms = Terms { guard: guard.clone(), ..Terms::default() };
    (TestServer::open(Memory::default(), terms).await, guard)
}

async fn enter(server: &TestServer, user: &str, password: &str) -> Client {
    let mut client = server.connect().await;
    client.send(&frame(&["AUTH", user, password])).await;
    client.expect(b"+OK\r\n").await;
    client
}

/// What stands behind `AUTH` in a pipeline is judged by what comes of it.
#[tokio::test]
async fn a_pipeline_waits_for_its_password() {
    let users = vec![user("app", "a", &[May::Read, May::Write]), user("reader", "r", &[May::Read])];
    let (server, _) = guarded(users).await;
    let mut client = server.connect().await;
    let value = "v".repeat(100_000); // more than a stranger may send
    let pipeline = [
        frame(&["GET", "k"]),
        frame(&["AUTH", "app", "wrong"]),
        frame(&["GET", "k"]),
        frame(&["AUTH", "app", "a"]),
        frame(&["SET", "k", &value]),
        frame(&["AUTH", "reader", "r"]),
        frame(&["SET", "k", "other"]),
        frame(&["STRLEN", "k"]),
        frame(&["AUTH", "reader", "wrong"]),
        frame(&["STRLEN", "k"]),
    ];
    client.send(&pipeline.concat()).await;
    const WRONG: &str = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";
    let expected = [
        "-NOAUTH Authentication required.\r\n",
        WRONG,
        "-NOAUTH Authentication required.\r\n",
        "+OK\r\n+OK\r\n+OK\r\n",
        "-NOPERM User reader has no permissions to run the 'set' command\r\n",
        ":100000\r\n",
        WRONG, // the client stays the user that it was
        ":100000\r\n",
    ];
    client.expect(expected.concat().as_bytes()).await;
}

/// Guesses wait for each other. A password that is known does not wait for them, and neither does
/// any command.
#[tokio::test]
async fn wrong_passwords_hold_up_no_other_client() {
    let (server, _) = guarded(vec![user("app", "a", &[May::Read, May::Admin])]).await;
    let mut known = enter(&server, "app", "a").await;
    let mut guessing = Vec::new();
    for guess in 0..40 {
        let mut client = server.connect().await;
        client.send(&frame(&["AUTH", "app", &format!("guess {guess}")])).await;
        guessing.push(client);
    }
    known.send(&frame(&["ACL", "WHOAMI"])).await;
    known.expect(b"$3\r\napp\r\n").await;
    enter(&server, "app", "a").await;
    // A second of waiting lies between two guesses soon, so most are not answered yet.
    let answered = guessing.iter_mut().filter(|client| {
        let mut reply = [0; 1];
        client.0.try_read(&mut reply).is_ok_and(|bytes| bytes > 0)
    });
    assert!(answered.count() < 20);
    // What was begun counts, whether or not its client has stayed to hear it.
    drop(guessing);
    let mut denied = 0;
    while denied == 0 {
        known.send(&frame(&["INFO", "stats"])).await;
        let info = known.until(b"pubsub_patterns:0\r\n\r\n").await;
        let info = String::from_utf8_lossy(&info).into_owned();
        let line = info.lines().find_map(|line| line.strip_prefix("acl_access_denied_auth:"));
        denied = line.expect("a line").parse::<u32>().expect("a number");
    }
    assert!(denied < 40);
}

/// A refused command is no harm to those around it; in a group it is refused with them.
async fn what_stands_around_a_refused_command(path: Path) {
    let guard = Guard::of(vec![user("reader", "r", &[May::Read])]);
    let server = TestServer::open(Memory::new(path), Terms { guard, ..Terms::default() }).await;
    let mut client = enter(&server, "reader", "r").await;
    let commands = ["GET k", "SET k v", "GET k", "MULTI", "GET k", "SET k v", "EXEC", "GET k"];
    let pipeline = commands.map(|line| frame(&line.split(' ').collect::<Vec<_>>()));
    client.send(&pipeline.concat()).await;
    client
        .expect(b"$-1\r\n-NOPERM User reader has no permissions to run the 'set' command\r\n")
        .await;
    if path != Path::Operations {
        client.expect(b"$-1\r\n+OK\r\n+QUEUED\r\n-NOPERM User reader has no permissions").await;
        client.expect(b" to run the 'set' command\r\n-EXECABORT Transaction discarded").await;
        return client.expect(b" because of previous errors.\r\n$-1\r\n").await;
    }
    client.expect(b"$-1\r\n-ERR transactions are not supported").await;
    let rest = client.until(b"nothing was executed\r\n$-1\r\n").await;
    let refused = String::from_utf8_lossy(&rest).matches("follows MULTI").count();
    assert_eq!(refused, 2);
}

#[tokio::test]
async fn strangers_may_say_little_and_have_to_say_it_soon() {
    let guard = Guard::of(vec![user("app", "a", &[])]);
    // To look at a password may take longer than strangers may stay; a known one takes no time.
    let usual = Terms { guard: guard.clone(), ..Terms::default() };
    enter(&TestServer::open(Memory::default(), usual).await, "app", "a").await;
    let terms = Terms {
        limits: Limits { unfinished_time: Duration::from_millis(300), ..Limits::default() },
        guard,
        tls: None,
    };
    let server = TestServer::open(Memory::default(), terms).await;
    for (bytes, reply) in [
        (&b"*11\r\n"[..], &b"-ERR Protocol error: unauthenticated multibulk length\r\n"[..]),
        (b"*1\r\n$16385\r\n", b"-ERR Protocol error: unauthenticated bulk length\r\n"),
        (
            b"PING\r\n",
            b"-NOAUTH Authentication required.\r\n-NOAUTH the client did not log in within 0.3 s\r\n",
        ),
    ] {
        let mut client = server.connect().await;
        client.send(bytes).await;
        let said = client.rest().await;
        assert_eq!(said.escape_ascii().to_string(), reply.escape_ascii().to_string());
    }
    let mut stays = enter(&server, "app", "a").await;
    // It outlasts a client that came later and did not log in.
    assert!(server.connect().await.rest().await.starts_with(b"-NOAUTH the client did not"));
    stays.send(b"PING\r\n").await;
    stays.expect(b"+PONG\r\n").await;
}

/// Where strangers have all places but one, users come in all the same and stay; where users have
/// them all, no other client comes in.
#[tokio::test]
async fn strangers_give_their_places_to_clients_that_come() {
    const NO_AUTH: &[u8] = b"-NOAUTH Authentication required.\r\n";
    let limits = Limits { connections: 3, ..Limits::default() };
    let guard = Guard::of(vec![user("app", "a", &[May::Read])]);
    let server = TestServer::open(Memory::default(), Terms { limits, guard, tls: None }).await;
    let mut users = vec![enter(&server, "app", "a").await];
    let mut strangers = [server.connect().await, server.connect().await];
    for stranger in &mut strangers {
        stranger.send(b"PING\r\n").await;
        stranger.expect(NO_AUTH).await;
    }
    let [mut first, mut second] = strangers;
    users.push(enter(&server, "app", "a").await);
    assert_eq!(first.rest().await, b"");
    second.send(b"PING\r\n").await;
    second.expect(NO_AUTH).await;
    users.push(enter(&server, "app", "a").await);
    assert_eq!(second.rest().await, b"");
    let late = server.connect().await.rest().await;
    assert_eq!(late, b"-ERR max number of clients reached\r\n");
    for user in &mut users {
        user.send(b"PING\r\n").await;
        user.expect(b"+PONG\r\n").await;
    }
}

#[tokio::test]
async fn users_change_while_they_are_connected() {
    let (one, other) = (user("one", "1", &[May::Read]), user("other", "2", &[May::Read]));
    let (server, guard) = guarded(vec![one, other]).await;
    let mut one = enter(&server, "one", "1").await;
    let mut other = enter(&server, "other", "2").await;
    one.send(&frame(&["SET", "k", "v"])).await;
    one.expect(b"-NOPERM User one has no permissions to run the 'set' command\r\n").await;

    // Another hash is another password, of whatever it is made.
    let newer = || vec![user("other", "2", &[May::Read])];
    assert!(guard.replace(newer()));
    assert_eq!(one.rest().await, b"");
    assert_eq!(other.rest().await, b"");
    let mut other = enter(&server, "other", "2").await;
    let mut gone = server.connect().await;
    gone.send(&frame(&["AUTH", "one", "1"])).await;
    gone.expect(b"-WRONGPASS invalid username-password pair or user is disabled.\r\n").await;

    // With the same hash only what they may do changes, and they stay.
    let hash = PasswordHash::of(b"2").expect("a password");
    let with = |may: &[May]| vec![User::new("other", Some(&hash), may, &[]).expect("a user")];
    guard.replace(with(&[May::Read]));
    assert_eq!(other.rest().await, b"");
    let mut other = enter(&server, "other", "2").await;
    assert!(!guard.replace(with(&[May::Read])), "nothing is new");
    assert!(guard.replace(with(&[May::Read, May::Write])));
    other.send(&frame(&["SET", "k", "v"])).await;
    other.expect(b"+OK\r\n").await;
}
