//! The faults of networks, processes, disks and clocks.

use super::{Draw, Kind};

const fn kind(name: &'static str, events: &'static [&'static str], draw: fn(&mut Draw)) -> Kind {
    Kind { name, events, fits: |_| true, draw }
}

/// A fault that needs several nodes.
const fn of_links(
    name: &'static str,
    events: &'static [&'static str],
    draw: fn(&mut Draw),
) -> Kind {
    Kind { name, events, fits: |it| it.hosts().len() > 1, draw }
}

/// A fault of one disk or clock, which needs three nodes in each chain.
const fn of_one(name: &'static str, events: &'static [&'static str], draw: fn(&mut Draw)) -> Kind {
    Kind { name, events, fits: |it| it.chains.iter().all(|hosts| hosts.len() >= 3), draw }
}

pub static ALL: [Kind; 22] = [
    of_links("isolate", &["cut"], |it| {
        let host = it.host();
        lasting(it, format!("cut {host} *"));
    }),
    of_links("cut", &["cut"], |it| of_link(it, "cut", |_| String::new())),
    of_links("delay", &["delay"], |it| of_link(it, "delay", |it| it.duration(0.02, 1.0))),
    of_links("loss", &["loss"], |it| of_link(it, "loss", |it| percent(it, 1.0, 70.0))),
    of_links("duplicate", &["duplicate"], |it| {
        of_link(it, "duplicate", |it| percent(it, 1.0, 70.0))
    }),
    of_links("reorder", &["reorder"], |it| {
        of_link(it, "reorder", |it| {
            format!("{} {}", percent(it, 1.0, 70.0), it.duration(0.001, 1.0))
        });
    }),
    of_links("rate", &["rate"], |it| {
        of_link(it, "rate", |it| format!("{:.0}", it.between(5e3, 1e6)))
    }),
    of_links("mtu", &["mtu"], |it| {
        of_link(it, "mtu", |it| it.pick(&[600, 1000, 1280]).to_string())
    }),
    kind("kill", &["kill"], |it| of_host(it, "kill", |_| String::new())),
    kind("stop", &["stop"], |it| of_host(it, "stop", |_| String::new())),
    kind("pause", &["pause"], |it| of_host(it, "pause", |_| String::new())),
    kind("power-off", &["power-off"], |it| of_host(it, "power-off", loss)),
    kind("outage", &["power-off"], |it| {
        for host in it.hosts() {
            let fault = format!("power-off {host} {} for {}", loss(it), it.duration(0.1, 4.0));
            it.step(fault);
            it.wait(0.0001, 0.05);
        }
    }),
    kind("stalls", &["stalls"], |it| {
        of_host(it, "stalls", |it| {
            format!("{} {}", percent(it, 0.01, 1.0), it.duration(0.005, 1.0))
        });
    }),
    kind("slow", &["slow"], |it| of_host(it, "slow", |it| it.duration(0.00005, 0.005))),
    kind("sync-time", &["sync-time"], |it| of_host(it, "sync-time", |it| it.duration(0.05, 3.0))),
    kind("syncs", &["syncs"], |it| of_host(it, "syncs", |_| "hang".into())),
    kind("free-space", &["free-space"], |it| {
        of_host(it, "free-space", |it| it.pick(&["0", "1MiB", "200MiB"]).into());
    }),
    of_one("eio", &["eio"], |it| {
        let calls = it.pick(&["reads", "writes", "syncs"]);
        let host = it.unlucky;
        let fault = format!("eio {host} {calls} {}", percent(it, 1.0, 100.0));
        lasting(it, fault);
    }),
    of_one("older-copy", &["older-copy"], |it| lasting(it, format!("older-copy {}", it.unlucky))),
    of_one("clock-jump", &["clock-jump"], |it| {
        let host = it.unlucky;
        let fault = format!("clock-jump {host} {}{}", sign(it), it.duration(0.05, 3000.0));
        lasting(it, fault);
    }),
    of_one("clock-drift", &["clock-drift"], |it| {
        let host = it.unlucky;
        // Expiry assumes at most 10 ms of drift while another fault keeps answers from the node.
        let most = if it.workload == Some("locks") { 0.1 } else { 10.0 };
        let fault = format!("clock-drift {host} {}{}", sign(it), percent(it, 0.01, most));
        lasting(it, fault);
    }),
];

/// Adds a fault that lasts from a moment to longer than any timeout.
fn lasting(draw: &mut Draw, fault: String) {
    let lasts = if draw.chance(0.3) { draw.duration(6.0, 10.0) } else { draw.duration(0.05, 6.0) };
    draw.step(format!("{} for {lasts}", fault.trim_end()));
}

/// Adds a fault of one link or of all links of a host, in one direction or both.
fn of_link(draw: &mut Draw, name: &str, arguments: fn(&mut Draw) -> String) {
    let from = draw.host();
    let to = if draw.chance(0.3) { '*' } else { draw.other_than(from) };
    let arrow = draw.pick(&["", "> "]);
    let fault = format!("{name} {from} {arrow}{to} {}", arguments(draw));
    lasting(draw, fault);
}

fn of_host(draw: &mut Draw, name: &str, arguments: fn(&mut Draw) -> String) {
    let fault = format!("{name} {} {}", draw.host(), arguments(draw));
    lasting(draw, fault);
}

fn percent(draw: &mut Draw, least: f64, most: f64) -> String {
    format!("{:.2}%", draw.between(least, most))
}

fn sign(draw: &mut Draw) -> char {
    draw.pick(&['+', '-'])
}

pub fn loss(draw: &mut Draw) -> String {
    draw.pick(&["all", "some"]).into()
}
