//! The files of `examples/deploy`, without a container engine or a service manager: their own
//! commands, names, ports and mounts, on [hosts](crate::harness::hosts) in network namespaces. The
//! image is not built, and all runs as one user.

use crate::harness::hosts::Hosts;
use crate::harness::{self, Process, eventually, has_tool, output};
use chainring::config::{Cluster, Tuning};
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;

fn read(name: &str) -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/deploy").join(name);
    fs::read_to_string(file).unwrap()
}

/// The documents of a YAML file; `None` if a tool that the tests need is missing.
fn yaml(name: &str) -> Option<Vec<Value>> {
    let convert =
        "import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(sys.argv[1]))))";
    (has_tool("python3", &["-c", "import yaml"]) && has_tool("redis-cli", &["--version"])).then(
        || {
            let out = Command::new("python3").args(["-c", convert, &read(name)]).output().unwrap();
            serde_json::from_slice(&out.stdout).expect("it is YAML")
        },
    )
}

/// The commands in the comment at the top of a file.
fn steps(name: &str) -> Vec<String> {
    let text = read(name);
    let lines: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("#   ")).collect();
    lines.join("\n").replace("\\\n", "").lines().map(String::from).collect()
}

fn all(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().expect("a list").iter()
}

fn words(list: &Value) -> Vec<String> {
    all(list).map(|word| word.as_str().expect("text").to_string()).collect()
}

/// What the image runs with these arguments, on a host.
fn container(hosts: &Hosts, host: &str, args: &[String]) -> Command {
    let image = read("Dockerfile");
    let entry = image.lines().find_map(|line| line.strip_prefix("ENTRYPOINT ")).unwrap();
    let mut command = hosts.command(host, Path::new("/"));
    command.args(words(&serde_json::from_str(entry).unwrap())).args(args);
    command
}

fn start(hosts: &Hosts, host: &str, mut command: Command) -> Process {
    harness::start(&mut command, &hosts.dir(host).join("log-node"))
}

fn stop(node: &mut Process) {
    node.signal(Signal::TERM);
    assert!(node.0.wait().unwrap().success());
}

fn until_prints(hosts: &Hosts, host: &str, line: &str, text: &str) {
    eventually(&format!("`{line}` prints {text}"), || {
        hosts.try_sh(host, line).is_some_and(|printed| printed.contains(text))
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_compose_file_runs_and_a_container_may_get_another_address() {
    let (Some(compose), Some(mut hosts)) = (yaml("compose.yaml"), Hosts::new()) else { return };
    let (services, steps) = (compose[0]["services"].as_object().unwrap(), steps("compose.yaml"));
    let step = |start| steps.iter().find_map(|step| step.strip_prefix(start)).expect(start);
    hosts.add("host", "172.18.0.1");
    let project = hosts.dir("host");
    hosts.sh(
        "host",
        &format!("mkdir cluster; chainring {}", step("docker run --rm chainring:local ")),
    );
    let parse = |text: &str| (Cluster::parse(text).unwrap().nodes, Tuning::parse(text).unwrap());
    let planned = fs::read_to_string(project.join("cluster/cluster.toml")).unwrap();
    assert_eq!(parse(&planned), parse(&read("cluster/cluster.toml")));

    for (name, service) in services {
        // node-2 is at 172.18.0.12, and init-2 at 172.18.0.22.
        let number = name.replace("node-", "1").replace("init-", "2");
        hosts.add(name, &format!("172.18.0.{number}"));
        for volume in words(&service["volumes"]) {
            let (source, target) = volume.split_once(':').unwrap();
            assert!(source.starts_with("./") || compose[0]["volumes"].get(source).is_some());
            let source = project.join(source).display().to_string();
            hosts.sh(name, &format!("mkdir -p {source}; mount --bind {source} {target}"));
        }
    }
    let run =
        |hosts: &Hosts, name: &str| container(hosts, name, &words(&services[name]["command"]));
    for name in step("docker compose --profile init up ").split(' ') {
        assert!(output(&mut run(&hosts, name)).status.success());
    }
    let names = services.keys().filter(|name| services[*name]["profiles"].is_null());
    let mut nodes: Vec<_> = names.map(|name| start(&hosts, name, run(&hosts, name))).collect();
    let (first, status) = step("docker compose exec ").split_once(' ').unwrap();
    until_prints(&hosts, first, status, "HEALTHY: 3 of 3 copies");
    let image = read("Dockerfile");
    let health = image.lines().find_map(|line| line.trim().strip_prefix("CMD ")).unwrap();
    let copied = image.lines().find_map(|line| line.strip_prefix("COPY ")?.strip_suffix(health));
    let health = format!("{}/{}", env!("CARGO_MANIFEST_DIR"), copied.unwrap());
    until_prints(&hosts, "node-3", &health, "");
    // A published port leads to this port of the container.
    let client = |name: &str| {
        let published = words(&services[name]["ports"]).remove(0);
        format!("redis-cli -h {name} -p {}", published.rsplit(':').next().unwrap())
    };
    until_prints(&hosts, "host", &format!("{} set greeting hello", client("node-1")), "OK");

    // The names have IPv4 addresses only, and no others resolve.
    let wrong = "sed 's/0.0.0.0:/[::]:/' /etc/chainring/cluster.toml > six.toml; \
                 ! chainring node --id 1 --config six.toml 2>&1";
    assert!(hosts.sh(first, wrong).contains("have only IPv4 addresses: listen on 0.0.0.0"));
    let wrong = "! chainring move 1 --resp node-9:6379 --dir /etc/chainring 2>&1";
    assert!(hosts.sh(first, wrong).contains("node 1 stays: cannot resolve node-9"));

    // Two containers are created anew, and each gets the address that the other one had.
    nodes[1..].iter_mut().for_each(stop);
    assert!(hosts.try_sh(first, &health).is_none(), "one node of three is not healthy");
    hosts.set_address("node-2", "172.18.0.13");
    hosts.set_address("node-3", "172.18.0.12");
    let _again = ["node-2", "node-3"].map(|name| start(&hosts, name, run(&hosts, name)));
    until_prints(&hosts, first, status, "HEALTHY: 3 of 3 copies");
    until_prints(&hosts, "host", &format!("{} get greeting", client("node-3")), "hello");
}

/// The pods of the StatefulSet.
struct Pods {
    hosts: Hosts,
    set: Value,
}

impl Pods {
    fn name(&self, pod: usize) -> String {
        format!("{}-{pod}", self.set["metadata"]["name"].as_str().unwrap())
    }

    fn host(&self, pod: usize) -> String {
        let service = self.set["spec"]["serviceName"].as_str().unwrap();
        format!("{}.{service}.default.svc", self.name(pod))
    }

    /// The first of a pod's `containers` or `initContainers`, with its variables expanded.
    fn container(&self, pod: usize, kind: &str) -> Command {
        let spec = &self.set["spec"]["template"]["spec"][kind][0];
        let mounts: Vec<_> = all(&spec["volumeMounts"]).map(|it| &it["mountPath"]).collect();
        assert_eq!(mounts, ["/etc/chainring", "/var/lib/chainring"]);
        let mut args = words(&spec["args"]);
        // A variable may name those before it.
        for variable in spec["env"].as_array().unwrap().iter().rev() {
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some("metadata.name") => self.name(pod),
                Some("metadata.namespace") => "default".to_string(),
                _ => variable["value"].as_str().unwrap().to_string(),
            };
            let name = format!("$({})", variable["name"].as_str().unwrap());
            args.iter_mut().for_each(|word| *word = word.replace(&name, &value));
        }
        container(&self.hosts, &self.host(pod), &args)
    }

    fn start(&self, pod: usize) -> Process {
        assert!(output(&mut self.container(pod, "initContainers")).status.success());
        start(&self.hosts, &self.host(pod), self.container(pod, "containers"))
    }

    /// Waits until a probe, sent from outside the pod, gets this status.
    fn until(&self, pod: usize, probe: &str, status: u16) {
        let spec = &self.set["spec"]["template"]["spec"]["containers"][0];
        let get = &spec[probe]["httpGet"];
        let port = all(&spec["ports"]).find(|port| port["name"] == get["port"]).unwrap();
        let (port, path) = (&port["containerPort"], get["path"].as_str().unwrap());
        let line = format!(
            "exec 3<>/dev/tcp/{}/{port}; \
             printf 'GET {path} HTTP/1.1\\r\\nHost: 10.1.0.1{pod}:{port}\\r\\n\\r\\n' >&3; \
             head -1 <&3",
            self.host(pod)
        );
        until_prints(&self.hosts, "operator", &line, &format!(" {status} "));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_statefulset_runs_with_its_names_and_probes() {
    let (Some(documents), Some(hosts)) = (yaml("statefulset.yaml"), Hosts::new()) else { return };
    let set = documents.iter().find(|it| it["kind"] == "StatefulSet").unwrap().clone();
    let service = documents.iter().find(|it| it["metadata"]["name"] == set["spec"]["serviceName"]);
    assert_eq!(service.unwrap()["spec"]["publishNotReadyAddresses"], true);
    assert_eq!(set["spec"]["replicas"], 3);
    let mode = set["spec"]["template"]["spec"]["volumes"][0]["secret"]["defaultMode"].as_u64();
    let mut pods = Pods { hosts, set };
    pods.hosts.add("operator", "10.1.0.1");
    for step in steps("statefulset.yaml").iter().filter(|step| !step.starts_with("kubectl ")) {
        pods.hosts.sh("operator", &format!("echo secret | {step}"));
    }
    let create = |pods: &mut Pods, pod: usize| {
        let host = pods.host(pod);
        pods.hosts.add(&host, &format!("10.1.0.1{pod}"));
        for file in ["cluster.toml", "cluster.key"] {
            let copy = pods.hosts.dir(&host).join("etc").join(file);
            fs::copy(pods.hosts.dir("operator").join(file), &copy).unwrap();
            fs::set_permissions(copy, fs::Permissions::from_mode(mode.unwrap() as u32)).unwrap();
        }
        pods.hosts.sh(&host, "mount -o remount,bind,ro /etc/chainring");
        pods.start(pod)
    };
    // The names of the other pods do not resolve yet.
    let mut nodes = vec![create(&mut pods, 0)];
    pods.until(0, "livenessProbe", 200);
    pods.until(0, "readinessProbe", 503);
    nodes.extend([1, 2].map(|pod| create(&mut pods, pod)));
    (0..3).for_each(|pod| pods.until(pod, "readinessProbe", 200));
    let client = |host| format!("REDISCLI_AUTH=secret redis-cli --user app -p 6379 -h {host}");
    until_prints(&pods.hosts, "operator", &format!("{} set k v", client(pods.host(0))), "OK");

    // A pod is deleted, and comes back with its volume at another address.
    let last = pods.host(2);
    stop(&mut nodes[2]);
    pods.hosts.set_address(&last, "10.1.0.22");
    nodes[2] = pods.start(2);
    pods.until(2, "readinessProbe", 200);
    until_prints(&pods.hosts, "operator", &format!("{} get k", client(last.clone())), "v");

    // Without its volume it does not.
    stop(&mut nodes[2]);
    pods.hosts.sh(&last, "rm -r /var/lib/chainring/*");
    let init = output(&mut pods.container(2, "initContainers"));
    assert!(!init.status.success() && String::from_utf8_lossy(&init.stderr).contains("is lost"));

    // Its replacement starts with the old secret.
    let login = "CHAINRING_USER=operator CHAINRING_PASSWORD=secret";
    pods.hosts.sh(&last, &format!("cp /etc/chainring/* .; {login} chainring replace 3"));
    nodes[2] = pods.start(2);
    pods.until(2, "readinessProbe", 200);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_units_commands_set_up_a_cluster_and_run_it() {
    let Some(mut hosts) = Hosts::new() else { return };
    let names = ["a.example", "b.example", "c.example"];
    names.iter().zip(1..).for_each(|(name, at)| hosts.add(name, &format!("10.0.0.{at}")));
    let steps = steps("chainring@.service");
    let steps = steps.iter().map(|step| step.trim_start_matches("sudo -u chainring "));
    let steps: Vec<_> = steps.filter(|step| step.starts_with("chainring ")).collect();
    let (init, once) = steps.split_last().unwrap();
    once.iter().for_each(|step| drop(hosts.sh(names[0], &format!("echo secret | {step}"))));
    let unit = read("chainring@.service");
    let run = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/usr/local/bin/")).unwrap();
    let started = [0, 1, 2].map(|at| {
        let (name, id) = (names[at], (at + 1).to_string());
        if at > 0 {
            hosts.sh(name, &format!("cp -p ../{}/etc/* /etc/chainring", names[0]));
        }
        hosts.sh(name, "mount -o remount,bind,ro /etc/chainring"); // ProtectSystem=strict
        hosts.sh(name, &init.replace("--id 1", &format!("--id {id}")));
        let (socket, mut node) =
            (hosts.dir(name).join("notify"), hosts.command(name, Path::new("/")));
        node.args(run.replace("%i", &id).split(' ')).env("NOTIFY_SOCKET", &socket);
        (UnixDatagram::bind(socket).unwrap(), start(&hosts, name, node))
    });
    let hear = |manager: &UnixDatagram| {
        let mut said = String::new();
        manager.set_nonblocking(true).unwrap();
        eventually("the node tells its manager", || {
            let mut bytes = [0; 64];
            let Ok(length) = manager.recv(&mut bytes) else { return false };
            said = String::from_utf8_lossy(&bytes[..length]).trim_end().to_string();
            // A node that is slow asks for more time first.
            !said.starts_with("EXTEND_TIMEOUT_USEC=")
        });
        said
    };
    started.iter().for_each(|(manager, _)| assert_eq!(hear(manager), "READY=1"));
    let login = "CHAINRING_USER=operator CHAINRING_PASSWORD=secret";
    let status = format!("{login} chainring status --config /etc/chainring/cluster.toml");
    until_prints(&hosts, names[1], &status, "HEALTHY: 3 of 3 copies");
    for (manager, mut node) in started {
        stop(&mut node);
        assert_eq!(hear(&manager), "STOPPING=1");
    }
}
