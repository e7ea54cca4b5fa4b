//! Several chains answer as one does.

use super::grown;
use crate::any_node::{ask, key_of_chain, with_long_deadline};
use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, eventually};
use chainring_commands::Spec;

fn load(options: &str, name: &str, reply: &str) -> String {
    let function = format!("redis.register_function('{name}',function()~return~'{reply}'~end)");
    format!("FUNCTION LOAD {options}#!lua~name={name}\n{function}")
}

/// Returns commands that create a key of a row's type, and use it with the fewest arguments.
fn line_of(spec: &Spec) -> String {
    let create = match spec.group() {
        "list" => "RPUSH a:k 1",
        "hash" => "HSET a:k 1 1",
        "set" => "SADD a:k 1",
        "sorted-set" | "sorted_set" | "geo" => "ZADD a:k 1 1",
        "stream" => "XADD a:k 1 1 1",
        _ => "SET a:k 1",
    };
    let mut words = Vec::from_iter(spec.name().split('|'));
    words.resize(words.len().max(spec.arity().unsigned_abs() as usize), "1");
    for place in spec.keys(&Vec::from_iter(words.iter().map(|word| word.as_bytes()))) {
        words[place] = "a:k";
    }
    format!("{create}; {}; FLUSHALL", words.join(" "))
}

/// Returns a line for each row of the table of commands, and for the commands that nodes combine.
fn lines() -> Vec<String> {
    let rows = chainring_commands::all().flat_map(|spec| match spec.subcommands() {
        [] => Vec::from([spec]),
        subcommands => subcommands.iter().collect(),
    });
    // `SWAPDB` is documented to differ, and the other two answer with the time.
    let is_compared = |spec: &&Spec| !["swapdb", "time", "import|inspect"].contains(&spec.name());
    let mut lines = Vec::from_iter(rows.filter(is_compared).map(line_of));
    assert!(lines.len() > 200, "{}", lines.len());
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
