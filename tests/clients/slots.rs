//! Clients of Redis Cluster on two chains in cluster mode, across a move and a failover.

use super::failover::until_it_says;
use super::{installs, program, run};
use crate::any_node::with_long_deadline;
use crate::harness::{Cluster, Protocol, eventually, has_tool, output, start};
use std::io::Write;
use std::process::{Command, Stdio};

/// Has the tools of Redis find two masters with all slots, and write through both.
fn use_tools(cluster: &Cluster, node: usize) {
    if !has_tool("redis-cli", &["--version"]) {
        return;
    }
    let (address, port) = (cluster.resp[node].to_string(), cluster.resp[node].port().to_string());
    eventually("it finds two masters", || {
        let said = output(Command::new("redis-cli").args(["--cluster", "info", &address]));
        said.status.success() && String::from_utf8_lossy(&said.stdout).contains("in 2 masters")
    });
    let load = ["--cluster", "-p", &port, "-t", "set,get", "-n", "500", "-c", "4", "-q"];
    run(Command::new("redis-benchmark").args(load)).unwrap_or_else(|why| panic!("{why}"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn cluster_clients_go_on_across_a_move_and_a_failover() {
    let options = ["--nodes", "6", "--chains", "2", "--cluster-mode"];
    let mut cluster = with_long_deadline(Protocol::Chain, &options);
    cluster.until_newest_level();
    use_tools(&cluster, 0);
    let (dir, mut programs) = (cluster.dir.path().to_path_buf(), Vec::new());
    if has_tool("python3", &["-c", "import redis.cluster"]) {
        programs.push(("python3", "slots.py"));
    }
    let mut npm = Command::new("npm");
    npm.args(["install", "--no-audit", "--no-fund", "--prefix", ".", "ioredis@6"]);
    if has_tool("npm", &["--version"]) && installs("ioredis", npm.current_dir(&dir)) {
        programs.push(("node", "slots.mjs"));
    }
    let mut clients = Vec::from_iter(programs.into_iter().map(|(interpreter, name)| {
        let (mut command, log) = (Command::new(interpreter), dir.join(format!("log-{name}")));
        command.arg(program(name)).arg(cluster.resp[1].port().to_string()).current_dir(&dir);
        let mut client = start(command.stdin(Stdio::piped()), &log);
        until_it_says(&mut client, &log, "ready");
        (client, log)
    }));
    let mut all_go_on = |word: &str| {
        for (client, log) in &mut clients {
            writeln!(client.0.stdin.as_mut().expect("a pipe"), "{word}").expect("it reads");
            until_it_says(client, log, word);
        }
    };
    all_go_on("begun");
    cluster.move_keys(2, "--slots 2000-8191");
    all_go_on("moved");
    use_tools(&cluster, 0);
    let nodes = crate::any_node::ask(&cluster, 1, "CLUSTER NODES");
    let is_master = |node: &usize| {
        let address = format!("{}@", cluster.resp[*node]);
        nodes.lines().any(|line| line.contains(&address) && line.contains("master"))
    };
    let master = (3..6).find(is_master).expect("the second chain has a master");
    cluster.kill(master);
    all_go_on("killed");
    use_tools(&cluster, 1);
}
