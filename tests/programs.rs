//! Programs that others wrote for Redis, unchanged and at pinned versions, on a chain: caches,
//! sessions, locks, rate limiters and job queues. Three of them also run on a ring.
//!
//! Each script `use_NAME` in `programs/` takes the URLs of two nodes, and passes on Redis too.
//! `programs/faults.py` runs a queue while nodes fail. What cannot be installed is said to be not
//! tested, unless `CHAINRING_ALL_TOOLS` asks for it.
//!
//! The scripts `large_NAME` do the frameworks' housekeeping. `CHAINRING_SIZE=1` gives them the
//! sizes of a busy site. `CHAINRING_MEMORY` gives the nodes that setting of `memory`.
//!
//! By default the housekeeping has a hundredth of those sizes. The pinned frameworks are installed
//! once, into `target/tmp/packages`.

use crate::harness::{
    Cluster, PATIENT, Protocol, Setup, answer, chainring, has_tool, output, packages,
};
use crate::limits::{await_limits, set_memory};
use chainring::local::links::Links;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// How many jobs pass through a queue while nodes fail, unless `CHAINRING_JOBS` has a number.
const JOBS: &str = "500";

/// The size factor of the scripts `large_NAME`, unless `CHAINRING_SIZE` has one.
const SIZE: &str = "0.01";

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs").join(name)
}

fn python_packages(requirements: &str) -> Option<TempDir> {
    packages::python(&file(requirements))
}

fn node_packages() -> Option<TempDir> {
    packages::node(&file("node"))
}

/// A script that finds its packages in a directory.
fn script(name: &str, packages: &Path) -> Command {
    let mut command = Command::new(match name.rsplit('.').next() {
        Some("py") => "python3",
        Some("mjs") => "node",
        Some("php") => "php",
        _ => "ruby",
    });
    command.arg(file(name)).current_dir(packages).env("PYTHONPATH", packages);
    // Otherwise each worker would compile its framework again.
    command.env_remove("PYTHONDONTWRITEBYTECODE");
    command.env("CHAINRING_SIZE", std::env::var("CHAINRING_SIZE").as_deref().unwrap_or(SIZE));
    command
}

fn limit_memory(file: &Path) {
    if let Ok(memory) = std::env::var("CHAINRING_MEMORY") {
        set_memory(file, &memory);
    }
}

/// With these settings no command answers `UNKNOWN` because the machine is busy. A ring remembers
/// more writes of a key than any script makes.
fn wait_longer(file: &Path) {
    let text = fs::read_to_string(file).expect("a file of ours");
    let text = text.replace("deadline = 5000", "deadline = 30000");
    fs::write(file, text.replace("recent = 16", "recent = 256")).expect("a file of ours");
    limit_memory(file);
}

fn patient(protocol: Protocol) -> Cluster {
    Cluster::set_up(Setup { protocol, before_start: Some(wait_longer), ..Setup::default() })
}

/// Runs scripts one after the other, each with an empty store.
fn all_pass(scripts: &[&str], packages: &Path) {
    all_pass_on(Protocol::Chain, scripts, packages);
}

fn all_pass_on(protocol: Protocol, scripts: &[&str], packages: &Path) {
    let cluster = patient(protocol);
    let urls = [0, 2].map(|node| format!("redis://{}", cluster.resp[node]));
    for name in scripts {
        answer(|| redis::cmd("FLUSHALL").exec(&mut cluster.connect(0)));
        assert!(output(script(name, packages).args(&urls)).status.success(), "{name} failed");
    }
}

/// Runs the scripts `large_NAME`, which may take long, and expects the view to stay. With
/// `CHAINRING_SIZE` the cluster has the default timeouts.
fn all_pass_at_size(scripts: &[&str], packages: &Path) {
    let by_default = |file: &Path| {
        let text = fs::read_to_string(file).expect("a file of ours");
        assert!(text.contains(PATIENT));
        fs::write(file, text.replace(PATIENT, "")).expect("a file of ours");
        limit_memory(file);
    };
    let cluster = match std::env::var_os("CHAINRING_SIZE") {
        Some(_) => Cluster::set_up(Setup { before_start: Some(by_default), ..Setup::default() }),
        None => patient(Protocol::Chain),
    };
    await_limits(&cluster);
    let urls = [0, 2].map(|node| format!("redis://{}", cluster.resp[node]));
    let epoch = || cluster.status(1)["epoch"].as_u64().expect("a view");
    let first = epoch();
    for name in scripts {
        answer(|| redis::cmd("FLUSHALL").exec(&mut cluster.connect(0)));
        let status = script(name, packages).args(&urls).status().expect("an interpreter");
        assert!(status.success(), "{name} failed");
        assert_eq!(epoch(), first, "{name} changed the view");
    }
}

/// Follows the lines `cut N` and `mend N`, which are about all links of a node.
fn cut_as_told(links: &Links, orders: TcpStream) {
    for line in BufReader::new(orders).lines().map_while(Result::ok) {
        let (verb, node) = line.split_once(' ').expect("a verb and a node");
        let change = if verb == "cut" { Links::cut } else { Links::mend };
        let node = node.parse().expect("a number");
        for other in 1..=3 {
            change(links, node, other);
            change(links, other, node);
        }
    }
}

fn loses_no_job(queue: &str, packages: &Path) {
    let mut cluster = patient(Protocol::Chain);
    cluster.stop();
    let jobs = std::env::var("CHAINRING_JOBS").unwrap_or_else(|_| JOBS.to_string());
    let layout = chainring::config::Cluster::read(&cluster.file()).expect("a file of ours");
    let links = Links::new(1).expect("a thread");
    links.lay(&layout).expect("free ports");
    for node in 0..3 {
        // `Links` writes only the layout, so the deadline is set again.
        let own = links.file_of(node as u32 + 1, &layout).expect("links to all");
        cluster.give_file(node, |_| own.replace("[timeouts]\n", "[timeouts]\ndeadline = 30000\n"));
        limit_memory(&cluster.file_of(node));
    }
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("it listens").port().to_string();
    std::thread::spawn(move || cut_as_told(&links, listener.accept().expect("the script").0));
    let mut faults = script("faults.py", packages);
    faults.arg(chainring().get_program()).arg(cluster.file()).arg(queue).arg(jobs);
    faults.args(["--links", &port]);
    assert!(output(&mut faults).status.success(), "{queue} failed while nodes did");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn programs_of_python_run_and_celery_loses_no_job() {
    let Some(packages) = python_packages("python/requirements.txt") else { return };
    let scripts = [
        "python/use_django.py",
        "python/use_lock.py",
        "python/use_celery.py",
        "python/use_rq.py",
        "python/use_dramatiq.py",
        "python/use_huey.py",
    ];
    all_pass(&scripts, packages.path());
    let large = [
        "python/large_commands.py",
        "python/large_django.py",
        "python/large_queues.py",
        "python/large_celery.py",
    ];
    all_pass_at_size(&large, packages.path());
    loses_no_job("celery", packages.path());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn arq_and_flask_limiter_run() {
    let Some(packages) = python_packages("python/requirements-redis5.txt") else { return };
    all_pass(&["python/use_arq.py", "python/use_flask_limiter.py"], packages.path());
    all_pass_at_size(&["python/large_limits.py"], packages.path());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn programs_of_node_run_and_bullmq_loses_no_job() {
    let Some(packages) = node_packages() else { return };
    let scripts = [
        "node/use_redlock.mjs",
        "node/use_connect_redis.mjs",
        "node/use_rate_limiter.mjs",
        "node/use_socket_io.mjs",
        "node/use_bull.mjs",
        "node/use_bullmq.mjs",
    ];
    all_pass(&scripts, packages.path());
    all_pass_at_size(&["node/large_bullmq.mjs"], packages.path());
    if has_tool("redis-server", &["--version"]) {
        let bench = ["bench", "--preset", "bullmq", "--keys", "150", "--rounds", "1"];
        let run = output(chainring().args(bench).current_dir(packages.path()));
        let table = String::from_utf8_lossy(&run.stdout).replace(' ', "");
        assert!(run.status.success() && table.contains("|processed|redis|"), "{run:?}");
    }
    if has_tool("python3", &["--version"]) {
        loses_no_job("bullmq", packages.path());
    }
}

/// `CHAINRING_PREVIOUS` names a release to start from. That gives the large key a million elements,
/// and makes all the kills.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn three_frameworks_lose_no_job_while_a_chain_is_added_and_removed() {
    let packages = python_packages("python/requirements.txt").zip(node_packages());
    let Some((python, node)) = packages else { return };
    let previous = std::env::var_os("CHAINRING_PREVIOUS").map(PathBuf::from);
    let before_start: Option<fn(&Path)> = Some(wait_longer);
    let mut cluster =
        Cluster::set_up(Setup { before_start, program: previous.as_deref(), ..Setup::default() });
    cluster.stop();
    let mut growing = script("growing.py", python.path());
    growing.current_dir(node.path());
    growing.arg(chainring().get_program()).arg(cluster.file());
    match previous {
        Some(program) => growing.arg("--previous").arg(program),
        None => growing.args(["--elements", "20000", "--step", "3"]),
    };
    assert!(growing.status().expect("an interpreter").success());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_lock_a_rate_limit_and_sessions_run_on_a_ring() {
    if let Some(packages) = python_packages("python/requirements-redis5.txt") {
        all_pass_on(Protocol::Ring, &["python/use_lock.py"], packages.path());
    }
    if let Some(packages) = node_packages() {
        let scripts = ["node/use_rate_limiter.mjs", "node/use_connect_redis.mjs"];
        all_pass_on(Protocol::Ring, &scripts, packages.path());
    }
}

/// Sidekiq is the system's package, `ruby-sidekiq` on Debian.
#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn sidekiq_runs() {
    if has_tool("sidekiq", &["--version"]) {
        let dir = TempDir::new().expect("a temporary directory");
        all_pass(&["ruby/use_sidekiq.rb"], dir.path());
        all_pass_at_size(&["ruby/large_sidekiq.rb"], dir.path());
    }
}

#[test]
#[ignore = "needs Debian's php-cli, php-redis, php-illuminate-queue and php-illuminate-redis"]
fn laravel_queues_its_due_jobs() {
    all_pass_at_size(&["php/large_laravel.php"], &file("php"));
}

/// Returns a server from conda-forge, such as `valkey 9.1`.
fn server(name: &str, version: &str) -> Option<String> {
    let finder = concat!(env!("CARGO_MANIFEST_DIR"), "/.ci/redis");
    let found = || output(Command::new(finder).args([name, version])).stdout;
    has_tool(finder, &[name, version]).then(|| String::from_utf8_lossy(&found()).trim().into())
}

/// Runs a script that moves data from other servers into a cluster.
fn moves(name: &str, cluster: &Cluster, dir: &Path, arguments: &[&str]) {
    if has_tool("python3", &["-c", "import redis"]) {
        let mut script = script(name, dir);
        script.env("CHAINRING", chainring().get_program()).env("CLUSTER_FILE", cluster.file());
        script.env("CLUSTER_PORT", cluster.resp[0].port().to_string());
        assert!(script.args(arguments).status().unwrap().success());
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_files_of_redis_and_valkey_are_imported_whole() {
    let servers = [("redis", "6.2"), ("redis", "8.8"), ("valkey", "9.1")];
    let servers: Vec<_> =
        servers.iter().filter_map(|(name, version)| server(name, version)).collect();
    let debian = has_tool("redis-server", &["--version"]).then_some("redis-server");
    let servers: Vec<_> = debian.into_iter().chain(servers.iter().map(String::as_str)).collect();
    let cluster = Cluster::made(&["--nodes", "2", "--chains", "2"]);
    moves("moving/files.py", &cluster, cluster.dir.path(), &servers);
}

/// `CHAINRING_MOVED_KEYS=1000000` gives the size of a real site.
#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_server_is_moved_while_it_is_written_to() {
    let Some((valkey, packages)) = server("valkey", "9.1").zip(node_packages()) else { return };
    if has_tool("openssl", &["version"]) {
        crate::harness::keys::certificate(packages.path(), "source");
        let keys = std::env::var("CHAINRING_MOVED_KEYS").unwrap_or("20000".into());
        let writer = file("node/busy_bullmq.mjs").display().to_string();
        let cluster = patient(Protocol::Chain);
        moves("moving/follow.py", &cluster, packages.path(), &[&valkey, &keys, "node", &writer]);
    }
}
