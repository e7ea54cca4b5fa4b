//! Real processes: users of a node's door, by passwords and by TLS, and what the command line does
//! where nodes have them.

use crate::harness::keys::{PASSWORD, certificate, guarded, login, user, way};
use crate::harness::{Cluster, PATIENCE, Protocol, chainring, eventually, has_tool, output};
use chainring_client::{Tls, Way, connect_by};
use redis::Commands;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output};

fn words(out: &Output) -> String {
    [&out.stdout, &out.stderr].map(|said| String::from_utf8_lossy(said)).concat()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn users_come_to_a_running_node_and_the_command_line_says_who_it_is() {
    let cluster = Cluster::start(1);
    let mut before = cluster.connect(0);
    let _: () = before.set("k", "v").unwrap();
    let status = || {
        let mut command = chainring();
        command.arg("status").arg("--config").arg(cluster.file());
        command
    };
    let said = words(&output(&mut status()));
    assert!(said.contains("anyone who can connect has full access"), "{said}");

    user(&cluster.file(), "reader", &["--may", "read"]);
    eventually("clients of before are strangers", || before.get::<_, String>("k").is_err());
    let refused = cluster.connect(0).get::<_, String>("k").unwrap_err();
    assert_eq!(refused.code(), Some("NOAUTH"), "{refused}");
    let way = Way { login: Some(login("reader")), tls: None };
    let mut reader = connect_by(&way, cluster.resp[0], PATIENCE).unwrap();
    assert_eq!(reader.get::<_, String>("k").unwrap(), "v");
    assert_eq!(reader.set::<_, _, ()>("k", "w").unwrap_err().code(), Some("NOPERM"));

    let out = output(&mut status());
    assert_eq!(out.status.code(), Some(3), "not down: nothing is known");
    assert!(words(&out).contains("set CHAINRING_USER"));
    let said = words(&output(status().env("CHAINRING_PASSWORD", "wrong")));
    assert!(said.contains("wrong user or password"), "{said}");
    let file = cluster.dir.path().join("password");
    fs::write(&file, PASSWORD).unwrap();
    let mut by_file = status();
    by_file.env("CHAINRING_USER", "reader").env("CHAINRING_PASSWORD_FILE", &file);
    fs::set_permissions(&file, PermissionsExt::from_mode(0o644)).unwrap();
    let out = output(&mut by_file);
    let said = words(&out);
    assert!(said.contains("others may read the password"), "{said}");
    assert_eq!(out.status.code(), Some(3), "not down: nothing is known");
    fs::set_permissions(&file, PermissionsExt::from_mode(0o600)).unwrap();
    let out = output(&mut by_file);
    assert!(out.status.success() && words(&out).contains("HEALTHY"));

    // The last user's table goes: that user is revoked, and the node is not open to all.
    let text = fs::read_to_string(cluster.file()).unwrap();
    let without = text.split("[[user]]").next().unwrap().to_string();
    fs::write(cluster.file(), without).unwrap();
    let log = || fs::read_to_string(cluster.log_file(0)).unwrap();
    eventually("the node has seen it", || log().contains("has no [[user]] any more"));
    assert!(reader.get::<_, String>("k").is_err(), "its connection is cut off");
    let refused = connect_by(&way, cluster.resp[0], PATIENCE).err().expect("it is revoked");
    assert_eq!(refused.code(), Some("WRONGPASS"), "{refused}");
    let refused = cluster.connect(0).get::<_, String>("k").unwrap_err();
    assert_eq!(refused.code(), Some("NOAUTH"), "{refused}");
    let said = words(&output(&mut status()));
    assert!(said.contains("whose last user was removed"), "{said}");
    fs::write(cluster.file(), text).unwrap();
    eventually("the user is back", || connect_by(&way, cluster.resp[0], PATIENCE).is_ok());
    for secret in [PASSWORD, "argon2id"] {
        assert!(!log().contains(secret), "a secret is in the log");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn administration_is_for_those_who_may() {
    let cluster = Cluster::of(Protocol::Ring, 4);
    user(&cluster.file(), "app", &["--may", "read,write"]);
    user(&cluster.file(), "operator", &["--may", "admin"]);
    let leave = |who: &str| {
        let mut command = chainring();
        command.args(["leave", "4", "--config"]).arg(cluster.file());
        command.env("CHAINRING_USER", who).env("CHAINRING_PASSWORD", PASSWORD);
        output(&mut command)
    };
    let mut refused = leave("app");
    eventually("the node knows its users", || {
        refused = leave("app");
        words(&refused).contains("needs the `admin` permission")
    });
    assert!(!refused.status.success());
    // The file is read a second after it was written, and the second user came later.
    eventually("the node knows the other one, too", || leave("operator").status.success());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_others_reach_lets_nobody_in_by_oversight() {
    let mut cluster = Cluster::start(1);
    cluster.kill(0);
    let port = cluster.resp[0].port();
    let text = fs::read_to_string(cluster.file()).unwrap();
    let text = text
        .replace(&format!("resp = \"127.0.0.1:{port}\""), &format!("resp = \"0.0.0.0:{port}\""));
    fs::write(cluster.file(), &text).unwrap();
    let out = output(&mut cluster.command(0));
    assert!(!out.status.success());
    assert!(words(&out).contains("`without-passwords = true` under [clients]"), "{}", words(&out));
    let (head, nodes) = text.split_once("[[node]]").unwrap();
    fs::write(cluster.file(), format!("{head}[door]\nwithout-passwords = true\n[[node]]{nodes}"))
        .unwrap();
    cluster.restart(0);
    let mut anybody = cluster.connect(0);
    redis::cmd("PING").exec(&mut anybody).unwrap();
    fs::write(cluster.file(), &text).unwrap();
    eventually("the permission is revoked", || redis::cmd("PING").exec(&mut anybody).is_err());
    user(&cluster.file(), "app", &[]);
    cluster.kill(0);
    cluster.restart(0);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn by_tls_come_whole_values_and_newer_certificates() {
    if !has_tool("openssl", &["version"]) {
        return;
    }
    let cluster = guarded(Protocol::Chain);
    let (dir, at) = (cluster.dir.path(), cluster.resp[0]);
    let way = way(&dir.join("node.crt"));
    let mut client = connect_by(&way, at, PATIENCE).unwrap();
    let value: Vec<u8> = (0..1_000_000_u32).map(|n| (n.wrapping_mul(n) >> 8) as u8).collect();
    let mut pipeline = redis::pipe();
    for n in 0..10 {
        pipeline.set(n, &value).ignore().get(n);
    }
    let found: Vec<Vec<u8>> = pipeline.query(&mut client).unwrap();
    assert!(found.len() == 10 && found.iter().all(|found| *found == value));

    // One that speaks no TLS is told so, in words that it can read.
    let mut plain = TcpStream::connect(at).unwrap();
    plain.write_all(b"PING\r\n").unwrap();
    let mut said = String::new();
    plain.read_to_string(&mut said).unwrap();
    assert!(said.starts_with("-ERR this port accepts TLS only"), "{said}");

    let mut status = chainring();
    status.args(["status", "--wait", "healthy", "--config"]).arg(cluster.file());
    status.env("CHAINRING_USER", "app").env("CHAINRING_PASSWORD", PASSWORD);
    assert!(words(&output(&mut status)).starts_with("HEALTHY"));

    if has_tool("redis-cli", &["--version"]) {
        let mut cli = Command::new("redis-cli");
        cli.args(["-p", &at.port().to_string(), "--tls", "--cacert"]).arg(dir.join("node.crt"));
        cli.args(["--user", "app", "ACL", "WHOAMI"]).env("REDISCLI_AUTH", PASSWORD);
        assert_eq!(words(&output(&mut cli)), "app\n");
    }

    certificate(dir, "newer");
    for end in ["key", "crt"] {
        fs::rename(dir.join(format!("newer.{end}")), dir.join(format!("node.{end}"))).unwrap();
    }
    let newer =
        Way { tls: Some(Tls::new(&dir.join("node.crt"), None, None).unwrap()), ..way.clone() };
    eventually("the newer certificate is shown", || connect_by(&newer, at, PATIENCE).is_ok());
    assert!(connect_by(&way, at, PATIENCE).is_err(), "the old one is not any more");
    let _: () = client.set("k", "who is connected stays").unwrap();
}

/// A handshake of which the rest does not come is held for its stranger, and counts.
#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn what_strangers_have_sent_of_handshakes_is_counted() {
    const STRANGERS: usize = 20;
    if !has_tool("openssl", &["version"]) {
        return;
    }
    let cluster = guarded(Protocol::Chain);
    let (way, at) = (way(&cluster.dir.path().join("node.crt")), cluster.resp[0]);
    let mut client = connect_by(&way, at, PATIENCE).unwrap();
    // A client's first message, which says that it has 65,280 bytes.
    let mut hello = vec![0; 60_000];
    hello[..4].copy_from_slice(&[1, 0, 0xff, 0]);
    let mut records = Vec::new();
    for part in hello.chunks(15_000) {
        records.extend_from_slice(&[22, 3, 1]);
        records.extend_from_slice(&u16::try_from(part.len()).unwrap().to_be_bytes());
        records.extend_from_slice(part);
    }
    let mut strangers: Vec<_> = (0..STRANGERS).map(|_| TcpStream::connect(at).unwrap()).collect();
    for stranger in &mut strangers {
        stranger.write_all(&records).unwrap();
    }
    eventually("what they have sent is counted", || {
        let info: String = redis::cmd("INFO").query(&mut client).unwrap();
        let held = info.lines().find_map(|line| line.strip_prefix("mem_clients:"));
        held.expect("a line").trim().parse::<usize>().expect("a number") > STRANGERS * 50_000
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn clients_show_certificates_where_they_have_to() {
    if !has_tool("openssl", &["version"]) {
        return;
    }
    let mut cluster = Cluster::start(1);
    cluster.kill(0);
    let (dir, at) = (cluster.dir.path().to_path_buf(), cluster.resp[0]);
    certificate(&dir, "node");
    certificate(&dir, "client");
    certificate(&dir, "stranger");
    let text = fs::read_to_string(cluster.file()).unwrap();
    let (head, nodes) = text.split_once("[[node]]").unwrap();
    let tls = "[tls]\ncertificate = \"node.crt\"\nkey = \"node.key\"\nclient-ca = \"client.crt\"\n\
               also-plain = true\n";
    fs::write(cluster.file(), format!("{head}{tls}[[node]]{nodes}")).unwrap();
    cluster.restart(0);
    let comes = |own: Option<&str>| {
        let files = own.map(|own| (dir.join(format!("{own}.crt")), dir.join(format!("{own}.key"))));
        let own = files.as_ref().map(|(certificate, key)| (&**certificate, &**key));
        let tls = Tls::new(&dir.join("node.crt"), own, None).unwrap();
        let mut client = connect_by(&Way { login: None, tls: Some(tls) }, at, PATIENCE)?;
        redis::cmd("PING").query::<String>(&mut client)
    };
    assert_eq!(comes(Some("client")).unwrap(), "PONG");
    assert!(comes(Some("stranger")).is_err() && comes(None).is_err());
    assert_eq!(redis::cmd("PING").query::<String>(&mut cluster.connect(0)).unwrap(), "PONG");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn channel_patterns_hold_in_a_running_node_and_after_its_restart() {
    let mut cluster = Cluster::start(1);
    let publish = |cluster: &Cluster, channel: &str| {
        let mut client = cluster.connect(0);
        redis::cmd("AUTH").arg("app").arg(PASSWORD).exec(&mut client)?;
        let script = "return redis.call('PUBLISH', ARGV[1], 'message')";
        redis::cmd("EVAL").arg(script).arg(0).arg(channel).exec(&mut client)
    };
    let check = |cluster: &Cluster| {
        eventually("the user may publish", || publish(cluster, "app:1").is_ok());
        let refused = publish(cluster, "other").unwrap_err().to_string();
        assert!(refused.contains("No permissions to access a channel"), "{refused}");
    };
    user(&cluster.file(), "app", &["--channels", "app:*"]);
    check(&cluster);
    cluster.kill(0);
    cluster.restart(0);
    check(&cluster);
}
