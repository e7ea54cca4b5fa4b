//! What an operator meets: the verdict of `status`, mistakes that can be taken back, signals, logs.

use crate::harness::{
    Cluster, Process, Protocol, answer, chainring, eventually, output, run, start, start_cluster,
};
use redis::Commands;
use rustix::process::Signal;
use serde_json::Value;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr as UnixAddr, UnixDatagram};
use std::process::{Command, Output, Stdio};

/// All that a program said.
fn said(out: &Output) -> String {
    let [said, complained] = [&out.stdout, &out.stderr].map(|text| String::from_utf8_lossy(text));
    format!("{said}{complained}")
}

fn verdict(cluster: &Cluster) -> (String, Option<i32>) {
    let out = run(&["status", "--config", cluster.file().to_str().unwrap()]);
    (said(&out).lines().next().unwrap_or_default().to_string(), out.status.code())
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn status_says_first_how_a_chain_is_and_its_exit_code_does_too() {
    let mut cluster = Cluster::start(3);
    let file = cluster.file();
    let wait = ["status", "--wait", "healthy", "--config", file.to_str().unwrap()];
    assert!(run(&wait).status.success());
    let (word, code) = verdict(&cluster);
    assert_eq!((word.as_str(), code), ("HEALTHY: 3 of 3 copies, 3 of 3 coordinators", Some(0)));

    cluster.kill(2);
    let (word, code) = verdict(&cluster);
    assert!(word.starts_with("DEGRADED: 2 of 3 copies, 2 of 3 coordinators: the next"), "{word}");
    assert!(word.contains("node 3 is down: start it"), "{word}");
    assert_eq!(code, Some(1));
    let late = run(&[&wait[..], &["--timeout", "1"]].concat());
    assert_eq!(late.status.code(), Some(1), "{}", said(&late));

    cluster.kill(1);
    let (word, code) = verdict(&cluster);
    assert!(word.starts_with("DOWN: ") && word.contains("start nodes 2, 3"), "{word}");
    assert_eq!(code, Some(2));
    cluster.kill(0);
    let (word, code) = verdict(&cluster);
    assert!(word.starts_with("DOWN: 0 of 3 copies, 0 of 3 coordinators"), "{word}");
    assert_eq!(code, Some(2));

    cluster.restart_all();
    assert!(run(&wait).status.success());
    let report = cluster.report();
    for place in report["chains"][0]["nodes"].as_array().unwrap() {
        assert_eq!(place["version"], env!("CARGO_PKG_VERSION"), "{report}");
    }
    // A word that is mistyped says nothing of the cluster, nor does help.
    assert_eq!(run(&["status", "--wait", "helthy"]).status.code(), Some(64));
    assert_eq!(run(&["status", "--help"]).status.code(), Some(0));
    // What cannot be asked about is neither well nor down.
    let nowhere = run(&["status", "--dir", "/no/such"]);
    assert_eq!(nowhere.status.code(), Some(3));
    let said = said(&nowhere);
    assert_eq!(said.matches("/no/such/cluster.toml").count(), 1, "{said}");
    assert!(said.contains("cluster chain`"), "{said}");
}

#[test]
fn status_says_first_how_a_ring_is() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    let file = cluster.file();
    let wait = ["status", "--wait", "healthy", "--config", file.to_str().unwrap()];
    assert!(run(&wait).status.success());
    assert_eq!(verdict(&cluster).0, "HEALTHY: 3 of 3 nodes, 3 of 3 coordinators");
    cluster.kill(2);
    let (word, code) = verdict(&cluster);
    assert!(word.contains("2 of 3 nodes, 2 of 3 coordinators: the next failure stops"), "{word}");
    assert_eq!(code, Some(1));
    cluster.kill(1);
    let (word, code) = verdict(&cluster);
    assert!(word.starts_with("DOWN: 1 of 3 nodes") && word.contains("start nodes 2, 3"), "{word}");
    assert_eq!(code, Some(2));
}

/// Each key is to have three copies. A ring of two keeps two, and may still become smaller.
#[test]
fn a_ring_of_two_says_how_many_copies_and_keys_it_has() {
    let cluster = Cluster::of(Protocol::Ring, 2);
    let file = cluster.file();
    let leave = |id: &str| run(&["leave", id, "--wait", "--config", file.to_str().unwrap()]);
    let words = cluster.words();
    let copies = "2 members, 2 replicas per key, 3 when more nodes join, ";
    assert!(words.contains(copies) && words.contains(" MiB on disk"), "{words}");
    let mut connection = cluster.connect(0);
    let info: String = redis::cmd("INFO").query(&mut connection).unwrap();
    assert!(info.contains("\nreplicas:2\r\n"), "{info}");
    let _: () = connection.mset(&[("one", 1), ("two", 2)]).unwrap();
    eventually("they are counted", || cluster.words().contains("\nkeys in the ring: 2\n"));

    let out = leave("2");
    assert!(out.status.success(), "{}", said(&out));
    let words = cluster.words();
    assert!(words.contains("1 member, 1 replica per key, 3 when more nodes join, "), "{words}");
    let found: Vec<u32> = answer(|| connection.mget(&["one", "two"]));
    assert_eq!(found, [1, 2]);
    let out = leave("1");
    assert!(!out.status.success(), "{}", said(&out));
    assert!(said(&out).contains("no other node is in the ring: node 1 stays"), "{}", said(&out));
}

/// A verdict a second, until the pipe has no reader any more.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn status_is_watched_as_long_as_it_is_read() {
    let mut cluster = Cluster::start(1);
    let mut command = chainring();
    command.args(["status", "--watch", "--config"]).arg(cluster.file()).stdout(Stdio::piped());
    let mut watch = Process(command.spawn().unwrap());
    let mut lines = BufReader::new(watch.0.stdout.take().unwrap()).lines().map_while(Result::ok);
    let is_verdict = |line: &String| line.contains(": 1 of 1 copy, 1 of 1 coordinator");
    assert_eq!(lines.by_ref().filter(is_verdict).take(2).count(), 2);
    // A node that is added to the file meanwhile is seen.
    assert!(run(&["join", "--config", cluster.file().to_str().unwrap()]).status.success());
    assert!(lines.any(|line| line.contains(": 1 of 2 copies")));
    // A file that is being copied is half there for a moment, which ends nothing.
    std::fs::write(cluster.file(), "cluster = ").unwrap();
    cluster.kill(0);
    assert_eq!(lines.by_ref().filter(|line| line.contains("DOWN: 0 of ")).take(2).count(), 2);
    drop(lines);
    eventually("it ends", || watch.0.try_wait().unwrap().is_some());
}

#[test]
fn hints_name_the_program_as_it_was_typed() {
    let cluster = Cluster::start(1);
    let link = cluster.dir.path().join("keyring");
    std::os::unix::fs::symlink(chainring().get_program(), &link).unwrap();
    let out = output(Command::new(&link).arg("status").arg("--config").arg(cluster.file()));
    assert!(said(&out).contains(&format!("`{} passwd` adds a user", link.display())));
    assert!(!said(&out).contains("chainring passwd"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn what_a_wrong_join_wrote_can_be_taken_back() {
    let mut cluster = Cluster::start(3);
    let file = cluster.file();
    let file = file.to_str().unwrap();
    for _ in 0..2 {
        assert!(run(&["join", "--config", file]).status.success());
    }
    cluster.add();
    let forget = |id: &str| run(&["forget", id, "--config", file]);
    for (id, why) in [("1", "node 1 is running"), ("9", "has no node 9")] {
        let out = forget(id);
        assert!(!out.status.success() && said(&out).contains(why), "{}", said(&out));
    }
    // One that runs is not forgotten, nor one that is a member and does not.
    cluster.restart(4);
    let out = forget("5");
    assert!(!out.status.success() && said(&out).contains("node 5 is running"), "{}", said(&out));
    cluster.until_role(1, 4, "tail");
    cluster.kill(4);
    let mut out = forget("5");
    eventually("it is left out", || {
        let is_over = out.status.success();
        assert!(is_over || said(&out).contains("member"), "{}", said(&out));
        if !is_over {
            out = forget("5");
        }
        is_over
    });
    assert!(forget("4").status.success());
    let text = std::fs::read_to_string(file).unwrap();
    assert_eq!(text.matches("[[node]]").count(), 3, "{text}");

    // Nodes that run take it, and the next newcomer too, which has numbers that no node ever had.
    assert!(run(&["join", "--config", file]).status.success());
    let text = std::fs::read_to_string(file).unwrap();
    assert!(text.contains("id = 6"), "{text}");
    eventually("every node knows", || {
        (0..3).all(|node| {
            let log = std::fs::read_to_string(cluster.log_file(node)).unwrap();
            log.contains("was removed from the cluster") && log.contains("node=6")
        })
    });
}

/// While a node is down, another cluster may take its port. That one takes no order of the first
/// one's operator, and neither gives its keys for the first one's nor gets them.
#[test]
fn another_cluster_at_a_nodes_address_is_left_alone() {
    let cluster = Cluster::of(Protocol::Ring, 1);
    let _: () = answer(|| cluster.connect(0).set("key", "theirs"));
    let text = std::fs::read_to_string(cluster.file()).unwrap();
    let lines = text.lines();
    let lines = lines.map(|line| if line.starts_with("cluster = ") { "cluster = 1" } else { line });
    let file = cluster.dir.path().join("other.toml");
    std::fs::write(&file, lines.collect::<Vec<_>>().join("\n")).unwrap();
    let (file, own) = (file.to_str().unwrap(), cluster.file());
    let keys = cluster.dir.path().join("keys");
    let keys = keys.to_str().unwrap();
    let export = ["export", keys, "--config"];
    let out = run(&[&export[..], &[file]].concat());
    assert!(!out.status.success(), "{}", said(&out));
    assert!(run(&[&export[..], &[own.to_str().unwrap()]].concat()).status.success());
    for command in [&["import", keys, "--replace"][..], &["join", "--id", "1"]] {
        let out = run(&[command, &["--config", file]].concat());
        assert!(!out.status.success(), "{}", said(&out));
        assert!(said(&out).contains("is used by node 1 of cluster"), "{}", said(&out));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn who_leaves_a_ring_hears_what_that_waits_for() {
    let cluster = Cluster::of(Protocol::Ring, 4);
    let file = cluster.file();
    let leave = |id: &str| run(&["leave", id, "--wait", "--config", file.to_str().unwrap()]);
    let out = leave("4");
    assert!(out.status.success(), "{}", said(&out));
    assert!(said(&out).contains("node 4 is leaving: "), "{}", said(&out));
    assert!(said(&out).contains("node 4 is outside the ring"), "{}", said(&out));
    assert!(said(&leave("4")).contains("node 4 is not in the ring, and stays outside"));
    // As small as it may be: it says so, rather than that it is leaving.
    let out = leave("3");
    assert!(!out.status.success(), "{}", said(&out));
    assert!(said(&out).contains("it cannot shrink: node 3 stays"), "{}", said(&out));
}

#[test]
fn a_cluster_keeps_its_file_and_says_who_goes_on_without_it() {
    let dir = tempfile::tempdir().unwrap();
    let (mut cluster, _, _) = start_cluster(Protocol::Chain, dir.path(), 3);
    let file = dir.path().join("cluster.toml");
    let before = std::fs::read_to_string(&file).unwrap();
    let at = before.lines().find_map(|line| line.strip_prefix("resp = ")).unwrap().to_string();
    cluster.signal(Signal::TERM);
    assert!(cluster.0.wait().unwrap().success());
    // A node that was started by hand already has its port, so the cluster says which, and starts
    // nothing.
    let mut command = chainring();
    command.args(["node", "--with-parent", "--id", "1", "--config"]).arg(&file);
    let node = start(&mut command, &dir.path().join("log-1"));
    let at = at.trim_matches('"').parse().unwrap();
    eventually("it serves", || std::net::TcpStream::connect::<std::net::SocketAddr>(at).is_ok());
    let out = run(&["cluster", "chain", "--dir", dir.path().to_str().unwrap()]);
    assert!(!out.status.success(), "{}", said(&out));
    assert!(said(&out).contains("node 1 cannot bind UDP"), "{}", said(&out));
    drop(node);
    let (cluster, _, _) = start_cluster(Protocol::Chain, dir.path(), 3);
    assert_eq!(std::fs::read_to_string(&file).unwrap(), before);
    drop(cluster);
}

#[test]
fn a_member_brought_back_by_hand_is_named_when_the_cluster_ends() {
    use std::io::Read;
    let dir = tempfile::tempdir().unwrap();
    let (cluster, resp, mut lines) = start_cluster(Protocol::Chain, dir.path(), 3);
    let pid = rustix::process::Pid::from_child(&cluster.0);
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
    let of_node = |pid: &&str| {
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.ends_with(b"--id\x003\x00")
    };
    let third: i32 = children.split_whitespace().find(of_node).unwrap().parse().unwrap();
    let third = rustix::process::Pid::from_raw(third).unwrap();
    rustix::process::kill_process(third, Signal::KILL).unwrap();
    // Its port closes before its stores are free.
    let status = || std::fs::read_to_string(format!("/proc/{third}/status"));
    let is_zombie =
        |status: String| status.contains("(zombie)") && status.contains("Threads:\t1\n");
    eventually("it is gone", || status().map_or(true, is_zombie));
    let mut command = chainring();
    command
        .args(["node", "--with-parent", "--id", "3", "--config"])
        .arg(dir.path().join("cluster.toml"));
    let _node = start(&mut command, &dir.path().join("log-3"));
    eventually("it serves", || std::net::TcpStream::connect(resp[2]).is_ok());
    cluster.signal(Signal::TERM);
    let mut rest = String::new();
    lines.read_to_string(&mut rest).unwrap();
    assert!(rest.contains("node 3 is still running: it was started separately"), "{rest}");
}

#[test]
fn a_mistake_on_the_command_line_leaves_nothing_behind() {
    let dir = tempfile::tempdir().unwrap();
    let new = dir.path().join("z1");
    let new_text = new.to_str().unwrap();
    for (args, what) in [
        (vec!["cluster", "chain", "--tokens", "5", "--dir", new_text], "apply only to a ring"),
        (vec!["cluster", "ring", "--chains", "2", "--dir", new_text], "--chains does not apply"),
        (vec!["cluster", "chain", "--resp-port", "65535", "--dir", new_text], "leaves no ports"),
        (vec!["cluster", "chain", "--dir", "/etc/passwd"], "/etc/passwd is a file"),
    ] {
        let out = run(&args);
        assert_eq!(out.status.code(), Some(1), "{args:?}: {}", said(&out));
        assert!(said(&out).contains(what), "{args:?}: {}", said(&out));
        assert!(!new.exists(), "{args:?}");
    }
    // Fewer nodes than copies are possible, and said.
    let options = ["--nodes", "2", "--only-init", "--resp-port", "0", "--dir", new_text];
    let out = run(&[&["cluster", "ring"], &options[..]].concat());
    assert!(out.status.success(), "{}", said(&out));
    assert!(said(&out).contains("there are 2 copies of a key, not 3"), "{}", said(&out));
}

#[test]
fn a_node_that_has_lost_its_coordinators_store_is_told_so_by_both() {
    let mut cluster = Cluster::start(3);
    cluster.stop();
    let dir = cluster.dir.path().join("node-3");
    std::fs::remove_dir_all(dir.join("coordinator")).unwrap();
    let config = cluster.file();
    for out in [
        output(&mut cluster.command(2)),
        run(&["init", "--config", config.to_str().unwrap(), "--id", "3"]),
    ] {
        assert_eq!(out.status.code(), Some(1), "{}", said(&out));
        assert!(
            said(&out).contains("the node's coordinator store is missing from"),
            "{}",
            said(&out)
        );
        assert!(said(&out).contains("chainring replace"), "{}", said(&out));
    }
}

/// As where `init` was run by another user than the node. (A link to itself stands for that here:
/// root may read everything.)
#[test]
fn a_store_that_cannot_be_looked_at_is_not_called_lost() {
    let mut cluster = Cluster::start(1);
    cluster.stop();
    let dir = cluster.dir.path().join("node-1");
    std::fs::rename(&dir, cluster.dir.path().join("aside")).unwrap();
    std::os::unix::fs::symlink(&dir, &dir).unwrap();
    let out = output(&mut cluster.command(0));
    assert_eq!(out.status.code(), Some(1), "{}", said(&out));
    assert!(said(&out).contains("could not inspect"), "{}", said(&out));
    assert!(!said(&out).contains("lost"), "{}", said(&out));
}

#[test]
fn a_store_of_another_protocol_is_called_that() {
    let mut cluster = Cluster::start(1);
    cluster.stop();
    let text = std::fs::read_to_string(cluster.file()).unwrap();
    let (before, after) = text.split_once("[timeouts]").unwrap();
    let nodes = after.split_once("[[node]]").unwrap().1;
    let before = before.replace("protocol = \"chain\"", "protocol = \"ring\"");
    std::fs::write(cluster.file(), format!("{before}[[node]]{nodes}")).unwrap();
    let out = output(&mut cluster.command(0));
    assert_eq!(out.status.code(), Some(1), "{}", said(&out));
    assert!(said(&out).contains("belongs to a chain"), "{}", said(&out));
    assert!(!said(&out).contains("damaged"), "{}", said(&out));
}

#[test]
fn a_hangup_ends_no_node() {
    let mut cluster = Cluster::start(1);
    let log = || std::fs::read_to_string(cluster.log_file(0)).unwrap();
    for times in 1..=2 {
        cluster.process(0).signal(Signal::HUP);
        eventually("it has heard", || log().matches("SIGHUP").count() == times);
    }
    assert_eq!(verdict(&cluster).1, Some(0));
    cluster.stop();
}

/// A store of many keys takes seconds to open. (A pipe that no program writes to takes for ever.)
#[test]
fn a_node_can_be_ended_while_it_opens_its_stores() {
    let mut cluster = Cluster::start(1);
    cluster.stop();
    let data = cluster.data_file(0, "replica");
    std::fs::remove_file(&data).unwrap();
    let mode = rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR;
    rustix::fs::mknodat(rustix::fs::CWD, &data, rustix::fs::FileType::Fifo, mode, 0).unwrap();
    for signal in [Signal::TERM, Signal::INT] {
        let mut node = start(&mut cluster.command(0), &cluster.log_file(0));
        let status = format!("/proc/{}/status", node.0.id());
        // A handler shows there a moment before it works, so wait for the one that is set up last.
        eventually("it hears signals", || {
            let status = std::fs::read_to_string(&status).unwrap();
            let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
            let caught = u64::from_str_radix(caught.trim(), 16).unwrap();
            [signal, Signal::HUP].iter().all(|it| (caught >> (it.as_raw() - 1)) & 1 == 1)
        });
        node.signal(signal);
        eventually("it ends", || node.0.try_wait().unwrap().is_some());
        assert!(node.0.wait().unwrap().success());
    }
}

#[test]
fn settings_of_the_log_that_cannot_be_meant_are_said() {
    let check = |name: &str, value: &str| {
        said(&output(chainring().args(["check", "chain-lossy"]).env(name, value)))
    };
    let text = check("CHAINRING_LOG", "inof");
    assert!(text.contains("CHAINRING_LOG: `inof` is neither a level"), "{text}");
    let text = check("CHAINRING_LOG_FORMAT", "yaml");
    assert!(text.contains("`yaml` is neither `text` nor `json`"), "{text}");
    assert!(!check("CHAINRING_LOG", "debug").contains("CHAINRING_LOG"));
}

#[test]
fn logs_are_json_where_that_is_asked_for() {
    let mut cluster = Cluster::start(1);
    cluster.stop();
    let log = cluster.log_file(0);
    std::fs::write(&log, "").unwrap();
    let file = File::options().append(true).open(&log).unwrap();
    let mut command = cluster.command(0);
    command.env("CHAINRING_LOG_FORMAT", "json").stdout(Stdio::null()).stderr(file);
    let node = Process(command.spawn().unwrap());
    let text = || std::fs::read_to_string(&log).unwrap();
    eventually("it serves", || text().contains("serving"));
    drop(node);
    for line in text().lines() {
        let entry: Value = serde_json::from_str(line).expect(line);
        assert!(entry["level"].is_string() && entry["message"].is_string(), "{entry}");
    }
}

/// Which node, after how long a silence, and once a node, whichever of its actors has found out.
#[test]
fn a_log_says_once_who_is_missed_and_for_how_long() {
    let mut cluster = Cluster::start(3);
    let file = cluster.file();
    let wait = ["status", "--wait", "healthy", "--config", file.to_str().unwrap()];
    assert!(run(&wait).status.success());
    cluster.kill(1);
    let log = |node: usize| std::fs::read_to_string(cluster.log_file(node)).unwrap();
    let out = "a new view: node 2 is removed";
    eventually("both have heard of the view", || {
        [0, 2].iter().all(|node| log(*node).contains(out))
    });
    let suspected = |log: String| {
        let line = log.lines().find(|line| line.contains("node 2 is suspected: no message"));
        line?.split("silence_ms=").nth(1)?.trim().parse::<u64>().ok()
    };
    let silence = [0, 2].into_iter().find_map(|node| suspected(log(node)));
    assert!(silence >= Some(1_200), "{silence:?}: {}", log(0));
    for node in [0, 2] {
        assert_eq!(log(node).matches(out).count(), 1, "{}", log(node));
        assert!(!log(node).contains("Id("), "{}", log(node));
    }
}

#[test]
fn a_new_store_is_named_in_the_file_if_that_is_asked_for() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("cluster.toml");
    let hosts = ["--host", "a=127.0.0.2", "--host", "b=127.0.0.3", "--host", "c=127.0.0.4"];
    let out = run(&[&["plan", "chain"], &hosts[..]].concat());
    assert!(out.status.success(), "{}", said(&out));
    std::fs::write(&file, &out.stdout).unwrap();
    let path = file.to_str().unwrap();
    let init = |id: &str| run(&["init", "--write", "--config", path, "--id", id]);
    std::thread::scope(|scope| {
        let inits = ["1", "2", "3"].map(|id| scope.spawn(move || init(id)));
        assert!(inits.into_iter().all(|done| done.join().unwrap().status.success()));
    });
    let text = std::fs::read_to_string(&file).unwrap();
    assert_eq!(text.matches("store = ").count(), 3, "{text}");
    assert!(text.contains("[[node]] # b"), "{text}");
    // Its stores are made once.
    let again = init("2");
    assert!(!again.status.success() && said(&again).contains("already"), "{}", said(&again));
}

/// What systemd is told with `Type=notify`, at a path and at an abstract name.
#[test]
fn a_node_tells_its_service_manager_when_it_serves_and_when_it_ends() {
    let mut cluster = Cluster::start(1);
    cluster.stop();
    let path = cluster.dir.path().join("notify");
    tells(&cluster, path.to_str().unwrap(), &UnixDatagram::bind(&path).unwrap());
    let name = UnixAddr::from_abstract_name(path.to_str().unwrap()).unwrap();
    tells(&cluster, &format!("@{}", path.display()), &UnixDatagram::bind_addr(&name).unwrap());
}

/// Starts and ends the first node under a service manager that listens there.
fn tells(cluster: &Cluster, at: &str, manager: &UnixDatagram) {
    manager.set_read_timeout(Some(crate::harness::PATIENCE)).unwrap();
    let mut command = cluster.command(0);
    let mut node = start(command.env("NOTIFY_SOCKET", at), &cluster.log_file(0));
    let told = || {
        let mut bytes = [0; 64];
        let length = manager.recv(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes[..length]).trim().to_string()
    };
    // A node that is slow asks for more time first.
    let first = std::iter::repeat_with(told).find(|it| !it.starts_with("EXTEND_TIMEOUT_USEC="));
    assert_eq!(first.unwrap(), "READY=1");
    assert!(std::net::TcpStream::connect(cluster.resp[0]).is_ok(), "it serves");
    node.signal(Signal::TERM);
    assert_eq!(told(), "STOPPING=1");
    assert!(node.0.wait().unwrap().success());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_check_says_what_it_has_found_and_which_model_was_meant() {
    let out = run(&["check", "chain-raeds"]);
    assert!(said(&out).contains("`chain-reads`"), "{}", said(&out));
    let out = run(&["check", "chain-reads"]);
    let text = said(&out);
    assert!(text.contains("\nok    chain-reads "), "{text}");
    assert!(text.contains("\n1 model holds, exhaustively: 141 unique states in "), "{text}");
    let out = run(&["check", "--list", "--json"]);
    let list: Value = serde_json::from_slice(&out.stdout).expect("JSON");
    let views = list.as_array().unwrap().iter().find(|it| it["name"] == "chain-views").unwrap();
    assert!(views["unique_states"].as_u64() > Some(100_000), "{views}");
    let out = run(&["check", "chain-lossy", "--mutants", "--json"]);
    let catches: Value = serde_json::from_slice(&out.stdout).expect("JSON");
    assert!(catches.as_array().is_some_and(|it| !it.is_empty()), "{catches}");

    // A search that stops at a failure has not judged the rest.
    let out = run(&["check", "chain-count", "--mutants", "--json"]);
    let catches: Value = serde_json::from_slice(&out.stdout).expect("JSON");
    let first = &catches[0]["report"];
    let findings = first["properties"].as_array().unwrap().iter().map(|it| &it["finding"]);
    let findings: Vec<_> = findings.filter_map(Value::as_str).collect();
    assert!(findings.contains(&"falls") && findings.contains(&"not judged (stopped)"), "{first}");
    assert!(!findings.contains(&"never reached"), "{first}");
}

#[test]
fn shells_and_man_know_the_command_line() {
    for shell in ["bash", "zsh", "fish"] {
        let out = run(&["completions", shell]);
        assert!(out.status.success() && said(&out).contains("forget"), "{shell}");
    }
    let dir = tempfile::tempdir().unwrap();
    let out = run(&["man", "--dir", dir.path().to_str().unwrap()]);
    assert!(out.status.success(), "{}", said(&out));
    for page in ["chainring.1", "chainring-status.1", "chainring-reform.1"] {
        let text = std::fs::read_to_string(dir.path().join(page)).expect(page);
        assert!(text.contains(".TH"), "{text}");
    }
}
