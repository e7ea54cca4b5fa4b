//! Several chains answer as one does.

use super::{grow, grown};
use crate::any_node::{ask, key_of_chain, with_long_deadline};
use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, Setup, eventually};
use chainring_commands::Spec;
use std::fs;
use std::path::Path;

fn load(options: &str, name: &str, reply: &str) -> String {
    let function = format!("redis.register_function('{name}',function()~return~'{reply}'~end)");
    format!("FUNCTION LOAD {options}#!lua~name={name}\n{function}")
}

/// Returns the rows of the table of commands.
pub(super) fn rows() -> Vec<&'static Spec> {
    let rows = chainring_commands::all().flat_map(|spec| match spec.subcommands() {
        [] => Vec::from([spec]),
        subcommands => subcommands.iter().collect(),
    });
    // `SWAPDB` is documented to differ, and the other two answer with the time.
    let is_compared = |spec: &&Spec| !["swapdb", "time", "import|inspect"].contains(&spec.name());
    let rows = Vec::from_iter(rows.filter(is_compared));
    assert!(rows.len() > 200, "{}", rows.len());
    rows
}

/// Returns a command that creates a key of a row's type.
pub(super) fn creation(spec: &Spec, key: &str) -> String {
    match spec.group() {
        "list" => format!("RPUSH {key} 1"),
        "hash" => format!("HSET {key} 1 1"),
        "set" => format!("SADD {key} 1"),
        "sorted-set" | "sorted_set" | "geo" => format!("ZADD {key} 1 1"),
        "stream" => format!("XADD {key} 1 1 1"),
        _ => format!("SET {key} 1"),
    }
}

/// Returns a row's command with the fewest arguments.
pub(super) fn call(spec: &Spec, key: &str) -> String {
    let mut words = Vec::from_iter(spec.name().split('|'));
    words.resize(words.len().max(spec.arity().unsigned_abs() as usize), "1");
    for place in spec.keys(&Vec::from_iter(words.iter().map(|word| word.as_bytes()))) {
        words[place] = key;
    }
    words.join(" ")
}

/// Returns a line for each row, and for the commands that nodes combine.
fn lines() -> Vec<String> {
    let line = |spec| format!("{}; {}; FLUSHALL", creation(spec, "a:k"), call(spec, "a:k"));
    let mut lines = Vec::from_iter(rows().into_iter().map(line));
    let library = load("", "l", "x");
    lines.extend([
        "MSET a:k 1 b:k 2; DBSIZE; KEYS a:*; KEYS b:*; INFO keyspace; WAIT 0 0; FLUSHDB".into(),
        format!(
            "{library}; {library}; FCALL l 1 a:k; FCALL l 1 b:k; FUNCTION DELETE l; FCALL l 1 a:k"
        ),
        "CONFIG SET notify-keyspace-events Kg; CONFIG GET notify-keyspace-events".into(),
        "CLIENT TRACKING ON; GET a:k".into(),
        "SUBSCRIBE news; UNSUBSCRIBE news".into(),
    ]);
    lines
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn three_chains_answer_the_table_of_commands_as_one_does() {
    let answers = |cluster: &Cluster| {
        let ask = |line: String| format!("{line}: {}", Client::of(cluster, 0).ask(&line));
        Vec::from_iter(lines().into_iter().map(ask))
    };
    let one = with_long_deadline(Protocol::Chain, &["--nodes", "1"]);
    one.until_newest_level();
    let expected = answers(&one);
    let compare = |cluster: &Cluster, when: &str| {
        let pairs = answers(cluster).into_iter().zip(&expected);
        let different = Vec::from_iter(pairs.filter(|(answer, expected)| answer != *expected));
        assert!(different.is_empty(), "{when}: {different:#?}");
    };
    let mut three = grown(1);
    three.add_chain(1);
    three.restart(2);
    three.until_gateways();
    three.begin_move(0, "1 2 -1 a: 0 16383 SAFE 600000");
    compare(&three, "during a move, with an empty chain");
    three.cancel_move(0);
    three.move_keys(2, "--prefix a:");
    three.kill(2);
    compare(&three, "after a move, with an empty chain that is down");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_with_keys_that_is_down_changes_answers_only_into_errors() {
    let one = with_long_deadline(Protocol::Chain, &["--nodes", "1"]);
    one.until_newest_level();
    // Replies that wait for the deadline have to come well within the clients' patience.
    let before_start: Option<fn(&Path)> = Some(|file| {
        let text = fs::read_to_string(file).unwrap();
        fs::write(file, text.replace("deadline = 5000", "deadline = 15000")).unwrap();
    });
    let options = &["--nodes", "1"];
    let mut three = Cluster::set_up(Setup { options, before_start, ..Setup::default() });
    three.until_newest_level();
    grow(&mut three, 1);
    grow(&mut three, 1);
    three.move_keys(2, "--prefix a:");
    let own_key = |prefix: &str, spec: &Spec| format!("{prefix}:{}", spec.name());
    let rows = rows();
    let all = Vec::from_iter(rows.iter().map(|spec| creation(spec, &own_key("a", spec))));
    for cluster in [&one, &three] {
        Client::of(cluster, 0).ask(&all.join("; "));
    }
    three.kill(1);

    // Each of these waits for the deadline, so they are sent together.
    let mut calls = Vec::from_iter(rows.iter().map(|spec| call(spec, &own_key("a", spec))));
    calls.extend(["DBSIZE", "KEYS *"].map(String::from));
    let clients = calls.iter().map(|call| {
        let mut client = Client::of(&three, 0);
        client.send(call);
        client
    });
    let mut refused = 0;
    for (call, mut client) in calls.iter().zip(Vec::from_iter(clients)) {
        let reply = client.next().unwrap();
        if reply.starts_with("-TRYAGAIN") || reply.starts_with("-UNKNOWN") {
            refused += 1;
        } else {
            assert_eq!(reply, Client::of(&one, 0).ask(call), "{call}");
        }
    }
    assert!(refused > rows.len() / 2, "{refused}");

    for spec in rows.iter().filter(|spec| call(spec, "b:").contains("b:")) {
        let key = own_key("b", spec);
        let line = format!("{}; {}", creation(spec, &key), call(spec, &key));
        assert_eq!(Client::of(&three, 0).ask(&line), Client::of(&one, 0).ask(&line), "{line}");
    }
}

#[test]
fn of_two_loads_at_once_each_chain_runs_the_accepted_one() {
    let cluster = with_long_deadline(Protocol::Chain, &["--nodes", "2", "--chains", "2"]);
    cluster.until_newest_level();
    let mut clients = [0, 1].map(|node| Client::of(&cluster, node));
    let keys = [0, 1].map(|chain| key_of_chain(chain, 2));
    for round in 0..10 {
        let name = format!("l{round}");
        for (version, client) in clients.iter_mut().enumerate() {
            client.send(&load("", &name, &version.to_string()));
        }
        let replies = clients.each_mut().map(|client| client.next().unwrap());
        let accepted = replies.iter().position(|reply| *reply == name).expect("one is accepted");
        assert!(replies[1 - accepted].contains("already exists"), "{replies:?}");
        let calls = format!("FCALL {name} 1 {}; FCALL {name} 1 {}", keys[0], keys[1]);
        clients[round % 2].is(&calls, &format!("{accepted}; {accepted}"));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_that_was_down_gets_a_change_of_functions_by_itself() {
    let mut cluster = Cluster::made(&["--nodes", "2", "--chains", "2"]);
    cluster.until_newest_level();
    cluster.kill(1);
    let keys = [0, 1].map(|chain| key_of_chain(chain, 2));
    eventually("the first chain has it", || {
        let reply = ask(&cluster, 0, &load("REPLACE ", "l", "x"));
        assert!(reply.starts_with("-UNKNOWN"), "{reply}");
        Client::of(&cluster, 0).ask(&format!("FCALL l 1 {}", keys[0])) == "x"
    });
    cluster.restart_all();
    eventually("the second has it", || {
        Client::of(&cluster, 1).ask(&format!("FCALL l 1 {}", keys[1])) == "x"
    });
}
