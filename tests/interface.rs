//! Scripts and files that work with a release keep working: what it offered is in
//! `interface/list.txt`, and the program has to offer all of that. More is fine.
//!
//! Each line of the list begins with its kind, and one test finds the lines of each kind.
//! `cargo xtask release` runs the tests named `released_…` on a release's program, and adds what
//! they find to the list. Never remove a line. (`.ci/api` does the same for the Rust API.)

mod http;
mod info_page;
mod models;
mod paths;
pub mod releases;
mod settings;

use crate::harness::{Cluster, PATIENCE, Protocol, answer, run};
use chainring::config;
use chainring::status::{DifferenceStatus, LinkStatus, RingLostStatus};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const LIST: &str = include_str!("interface/list.txt");

/// While a release is recorded: the directory that gets a file with the lines of each kind.
fn recording() -> Option<PathBuf> {
    std::env::var_os("CHAINRING_RECORD").map(PathBuf::from)
}

/// What the program offers, of one kind.
struct Found {
    kind: &'static str,
    lines: BTreeSet<String>,
}

impl Found {
    fn new(kind: &'static str) -> Self {
        Found { kind, lines: BTreeSet::new() }
    }

    fn add(&mut self, line: impl AsRef<str>) {
        self.lines.insert(format!("{} {}", self.kind, line.as_ref()));
    }

    /// Adds the path of every field, with its type and without: the list has none for a field that
    /// may be null. The keys of a map by number are `*`.
    fn add_json(&mut self, path: &str, value: &Value) {
        self.add(path);
        match value {
            Value::Null => {}
            Value::Bool(_) => self.add(format!("{path}: bool")),
            Value::Number(_) => self.add(format!("{path}: number")),
            Value::String(_) => self.add(format!("{path}: string")),
            Value::Array(all) => {
                self.add(format!("{path}: array"));
                all.iter().for_each(|one| self.add_json(&format!("{path}[]"), one));
            }
            Value::Object(fields) => {
                self.add(format!("{path}: object"));
                for (name, field) in fields {
                    let name = if name.parse::<u64>().is_ok() { "*" } else { name };
                    self.add_json(&format!("{path}.{name}"), field);
                }
            }
        }
    }

    /// Adds the JSON that a command prints.
    fn add_output(&mut self, name: &str, args: &[&str]) {
        self.add_json(name, &serde_json::from_slice(&run(args).stdout).expect("JSON"));
    }

    fn missing(&self) -> Vec<&'static str> {
        let listed = LIST.lines().filter(|line| line.split(' ').next() == Some(self.kind));
        let listed: Vec<_> = listed.collect();
        let is_known = !listed.is_empty() || recording().is_some();
        assert!(is_known, "the list has no line of the kind `{}`", self.kind);
        listed.into_iter().filter(|line| !self.lines.contains(*line)).collect()
    }

    fn assert_all_is_there(&self) {
        let missing = self.missing().join("\n");
        assert!(missing.is_empty(), "a release offered these, so bring them back:\n{missing}");
        if let Some(dir) = recording() {
            assert!(!self.lines.is_empty(), "found nothing of the kind `{}`", self.kind);
            let text: String = self.lines.iter().map(|line| format!("{line}\n")).collect();
            fs::write(dir.join(self.kind), text).unwrap();
        }
    }

    /// Calls `add` until nothing is missing, since some lines appear only a while after the start.
    fn assert_all_appears(mut self, mut add: impl FnMut(&mut Found)) {
        // A recording cannot know which new lines to wait for.
        if recording().is_some() {
            std::thread::sleep(Duration::from_secs(5));
        }
        let start = Instant::now();
        add(&mut self);
        while !self.missing().is_empty() && start.elapsed() < PATIENCE / 2 {
            std::thread::sleep(Duration::from_millis(200));
            add(&mut self);
        }
        self.assert_all_is_there();
    }
}

fn help(args: &[&str]) -> String {
    String::from_utf8(run(args).stdout).expect("text")
}

/// The entries under a heading of a help text: what is typed, and its description.
fn entries<'a>(help: &'a str, heading: &str) -> Vec<(&'a str, &'a str)> {
    let section = help.split("\n\n").find_map(|section| section.strip_prefix(heading));
    let lines = section.unwrap_or_default().lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(|line| line.split_once("  ").unwrap_or((line, ""))).collect()
}

/// Adds a command's arguments and flags, whether these take a value, and which values.
fn add_arguments(found: &mut Found, command: &str, help: &str) {
    let mut last = String::new();
    let mut add_values = |found: &mut Found, name: Option<String>, description: &str| {
        last = name.unwrap_or_else(|| last.clone());
        let values = description.split("[possible values: ").nth(1).unwrap_or("]");
        for value in values.split(']').next().unwrap_or_default().split_terminator(", ") {
            found.add(format!("{command} {last} = {value}"));
        }
    };
    for (place, (typed, description)) in entries(help, "Arguments:").into_iter().enumerate() {
        found.add(format!("{command} <{place}>"));
        add_values(found, Some(format!("<{place}>")), &format!("{typed} {description}"));
    }
    let from_options = help.lines().skip_while(|line| *line != "Options:");
    let headings = from_options.filter(|line| line.ends_with(':') && !line.starts_with(' '));
    for (typed, description) in headings.flat_map(|heading| entries(help, heading)) {
        // A long flag has its description on a line of its own.
        if !typed.starts_with('-') {
            add_values(found, None, typed);
            continue;
        }
        let mut flags = typed.split([' ', ',']).filter(|word| word.starts_with('-'));
        let value = if typed.contains('<') { " VALUE" } else { "" };
        flags.clone().for_each(|flag| found.add(format!("{command} {flag}{value}")));
        let aliases = description.split("[alias").nth(1).and_then(|rest| rest.split(']').next());
        for alias in aliases.unwrap_or_default().split([' ', ',']).filter(|it| it.starts_with('-'))
        {
            found.add(format!("{command} {alias}{value}"));
        }
        add_values(found, flags.next_back().map(str::to_string), description);
    }
}

#[test]
fn released_commands_flags_and_variables_are_there() {
    let (mut found, main) = (Found::new("cli"), help(&["-h"]));
    add_arguments(&mut found, "chainring", &main);
    let groups = main.split("\n\n").skip(2).take_while(|it| !it.starts_with("Options:"));
    for line in groups.flat_map(|group| group.lines().skip(1)) {
        let alias = line.strip_suffix(']').and_then(|line| line.rsplit(' ').next());
        for command in line.split_whitespace().next().into_iter().chain(alias) {
            add_arguments(&mut found, command, &help(&[command, "-h"]));
        }
    }
    // Older names of flags and values are not entries of the help: they have to be accepted.
    for line in found.missing() {
        if let [_, command, flag, "=", value] = line.split(' ').collect::<Vec<_>>()[..] {
            let takes = |value| run(&[command, flag, value, "-h"]).status.success();
            if takes(value) && !takes("no-such-value") {
                found.add(format!("{command} {flag} = {value}"));
                found.add(format!("{command} {flag} VALUE"));
            }
        }
    }
    for variable in main.split_whitespace().filter(|word| word.starts_with("CHAINRING_")) {
        found.add(format!("${variable}"));
    }
    found.assert_all_is_there();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn released_exit_codes_mean_the_same() {
    let (mut found, mut cluster) = (Found::new("exit"), Cluster::start(3));
    let file = cluster.file().to_str().unwrap().to_string();
    let absent = format!("{file}.absent");
    let mut add = |when: &str, args: &[&str]| {
        found.add(format!("{} {when}", run(args).status.code().expect("no signal ends it")));
    };
    add("help", &["--help"]);
    add("no command", &[]);
    add("an unknown command", &["no-such-command"]);
    add("an unknown flag", &["status", "--no-such-flag"]);
    add("check: the model holds", &["check", "chain-reads"]);
    add("check: no such model", &["check", "no-such-model"]);
    add("check: a mutant stalls", &STALLS);
    add("verify-certificate: no such file", &["verify-certificate", &absent]);
    add("replay: no such file", &["replay", &absent]);
    add("import: no such file", &["import", &absent, "--config", &file]);
    add("export: the file exists", &["export", &file, "--config", &file]);
    add("init: the stores exist", &["init", "--config", &file, "--id", "1"]);
    add("node: no such node", &["node", "--config", &file, "--id", "9"]);
    add("status: no cluster file", &["status", "--config", &absent]);
    add("status: healthy", &["status", "--config", &file, "--wait", "healthy"]);
    cluster.kill(2);
    cluster.until_role(1, 1, "tail");
    add("status: degraded", &["status", "--config", &file, "--wait", "serving"]);
    cluster.stop();
    add("status: down", &["status", "--config", &file]);
    fs::write(cluster.data_file(0, "replica"), [0xff; 1 << 14]).unwrap();
    add("node: a damaged store", &["node", "--config", &file, "--id", "1"]);
    found.assert_all_is_there();
}

/// A check that finds a run that never ends.
const STALLS: [&str; 5] = [
    "check",
    "--liveness",
    "ends-chain-lanes",
    "--mutant",
    "a gateway sends again in its first lane alone",
];

/// The two files have every key of `Cluster`, none with its default. So a key that is read and then
/// ignored is missing when the file is written again.
#[test]
fn the_library_keeps_each_key_of_a_cluster_file() {
    fn add_keys(found: &mut Found, path: &str, value: &toml::Value) {
        match value {
            toml::Value::Table(table) => {
                table.iter().for_each(|(key, it)| add_keys(found, &format!("{path}.{key}"), it));
            }
            toml::Value::Array(all) if all.iter().all(toml::Value::is_table) => {
                all.iter().for_each(|table| add_keys(found, &format!("{path}[]"), table));
            }
            _ => found.add(format!("{path} = {value}")),
        }
    }
    let mut found = Found::new("file");
    let files = [include_str!("interface/chain.toml"), include_str!("interface/ring.toml")];
    for text in files {
        let cluster = config::Cluster::parse(text).unwrap_or_else(|why| panic!("{why}"));
        add_keys(&mut found, cluster.protocol.name(), &toml::from_str(&cluster.to_text()).unwrap());
    }
    found.assert_all_is_there();
}

/// Adds what the nodes of a running cluster say of themselves, and what `status` says of them.
fn add_cluster(found: &mut Found, cluster: &Cluster) {
    found.add_json("status", &cluster.report());
    for node in 0..cluster.resp.len() {
        let connection = &mut cluster.connect(node);
        let info: String = answer(|| redis::cmd("INFO").query(connection));
        let mut section = "";
        for line in info.lines().filter(|it| !it.is_empty() && !it.starts_with("errorstat_")) {
            match line.strip_prefix("# ") {
                Some(name) => section = name,
                None => found.add(format!("INFO {section} {}", line.split(':').next().unwrap())),
            }
        }
        let status: String = answer(|| redis::cmd("CHAINRING").arg("STATUS").query(connection));
        found.add_json("CHAINRING STATUS", &serde_json::from_str(&status).expect("JSON"));
    }
}

fn assert_fields_appear(found: Found, cluster: &Cluster) {
    answer(|| redis::cmd("SET").arg("key").arg("value").exec(&mut cluster.connect(0)));
    found.assert_all_appears(|found| add_cluster(found, cluster));
}

#[test]
fn released_fields_of_a_chain_are_there() {
    assert_fields_appear(Found::new("chain"), &Cluster::of(Protocol::Chain, 3));
}

#[test]
fn released_fields_of_a_ring_are_there() {
    assert_fields_appear(Found::new("ring"), &Cluster::of(Protocol::Ring, 3));
}

#[test]
fn released_redis_commands_and_settings_are_there() {
    let (mut found, cluster) = (Found::new("redis"), Cluster::start(1));
    let connection = &mut cluster.connect(0);
    let list = |connection: &mut chainring_client::Connection| -> Vec<String> {
        redis::cmd("COMMAND").arg("LIST").query(connection).unwrap()
    };
    list(connection).iter().for_each(|command| found.add(command));
    let ring = Cluster::of(Protocol::Ring, 1);
    list(&mut ring.connect(0)).iter().for_each(|command| found.add(format!("on a ring {command}")));
    for (name, words) in [("CONFIG GET", &["CONFIG", "GET", "*"][..]), ("HELLO", &["HELLO"])] {
        let fields: BTreeMap<String, redis::Value> =
            redis::Cmd::new().arg(words).query(connection).unwrap();
        fields.keys().for_each(|field| found.add(format!("{name} {field}")));
    }
    found.assert_all_is_there();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn released_fields_of_reports_are_there() {
    let mut found = Found::new("json");
    found.add_output("check", &["check", "--json", "chain-reads"]);
    found.add_output("check --list", &["check", "--json", "--list", "chain-reads"]);
    found.add_output("check --mutants", &["check", "--json", "--mutants", "chain-reads"]);
    found.add_output("check --liveness", &[&STALLS[..], &["--json"]].concat());
    let simulate = ["check", "--json", "--simulate", "chain", "--seeds", "0"];
    found.add_output("check --simulate", &simulate);

    let mut cluster = Cluster::traced(Protocol::Chain, 1);
    cluster.stop();
    found.add_output("replay", &["replay", "--json", cluster.trace_file(0).to_str().unwrap()]);

    // What `status` has only of a cluster that is in trouble.
    let text = String::new;
    let link = LinkStatus {
        node: Some(1),
        address: text(),
        sending: true,
        what: text(),
        remedy: text(),
        count: 1,
        last_ms_ago: 1,
    };
    found.add_json("status.links.*[]", &json!(link));
    let difference = DifferenceStatus { node: 1, setting: text(), here: text(), there: text() };
    found.add_json("CHAINRING STATUS.differences[]", &json!(difference));
    found.add_json("status.lost_ranges[]", &json!(RingLostStatus { upto: text(), gone: vec![1] }));
    found.assert_all_is_there();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn released_fields_of_a_benchmark_are_there() {
    let (mut found, dir) = (Found::new("bench"), tempfile::tempdir().unwrap());
    let file = dir.path().join("bench.json");
    let args = "bench --nodes 1 --clients 1 --reads 50 --keys 10 --rounds 1 --seconds 1 --json";
    let args: Vec<_> = args.split(' ').chain(file.to_str()).collect();
    // On a busy machine a round may end without an answer, and so without latencies.
    for _ in 0..5 {
        assert!(run(&args).status.success());
        found.add_json("--json", &serde_json::from_slice(&fs::read(&file).unwrap()).expect("JSON"));
        if found.missing().is_empty() {
            break;
        }
        fs::remove_file(&file).unwrap();
    }
    found.assert_all_is_there();
}
