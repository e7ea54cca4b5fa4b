//! The procedures of the manual. Their steps come at drawn times, so some come too early.

use super::faults::loss;
use super::{Draw, Kind, ZONES, address, written};

/// The keys that can move without splitting a command of a client.
const SELECTIONS: [&str; 12] = [
    "--prefix ledger:",
    "--prefix ledger:0",
    "--prefix ledger:1",
    "--prefix ledger: --slots 0-8191",
    "--prefix plain:",
    "--prefix plain:0",
    "--prefix probe:",
    "--prefix key:",
    "--prefix {list}:",
    "--prefix {jobs}:",
    "--prefix lock:",
    "--all",
];

/// Edits that each node may have by itself. They use the older names, as does a file that
/// `join --from` has fetched: a file with both names of a setting is refused.
const EDITS: [&str; 4] =
    ["mtu = 1200", "loops = 2", "timeouts.deadline = 1500", "door.connections = 500"];

pub static ALL: [Kind; 16] = [
    Kind { name: "join", events: &["join"], fits: |it| it.has_hosts_for(1), draw: join },
    Kind { name: "leave", events: &["leave", "join --id"], fits: has_several, draw: leave },
    Kind { name: "forget", events: &["leave", "forget"], fits: has_several, draw: forget },
    Kind { name: "replace", events: &["erase", "replace"], fits: can_replace, draw: replace },
    Kind { name: "coordinators", events: &["coordinators"], fits: has_several, draw: coordinators },
    Kind { name: "force-remove", events: &["force-remove"], fits: has_several, draw: force_remove },
    Kind { name: "recover", events: &["recover"], fits: can_recover, draw: recover },
    Kind { name: "add-chain", events: &["chains add"], fits: can_add_chain, draw: add_chain },
    Kind {
        name: "move-keys",
        events: &["chains move", "chains cancel"],
        fits: can_move,
        draw: move_keys,
    },
    Kind {
        name: "remove-chain",
        events: &["chains remove"],
        fits: can_add_chain,
        draw: remove_chain,
    },
    Kind { name: "zone", events: &["move"], fits: has_several, draw: change_zones },
    Kind { name: "backup", events: &["backup"], fits: |_| true, draw: back_up },
    Kind { name: "restore", events: &["restore"], fits: |_| true, draw: restore },
    Kind { name: "edit", events: &["edit"], fits: |_| true, draw: edit },
    Kind { name: "copy-file", events: &["copy-file"], fits: has_several, draw: copy_file },
    Kind { name: "upgrade", events: &["upgrade"], fits: |_| true, draw: upgrade },
];

fn has_several(draw: &Draw) -> bool {
    draw.chains[0].len() > 1
}

fn can_replace(draw: &Draw) -> bool {
    draw.chains[0].len() >= 3 && draw.has_hosts_for(1)
}

fn can_recover(draw: &Draw) -> bool {
    draw.chains[0].len() >= 3
}

fn can_add_chain(draw: &Draw) -> bool {
    !draw.is_ring && draw.has_hosts_for(3) && draw.chains.len() < 3
}

fn can_move(draw: &Draw) -> bool {
    draw.chains.len() > 1 || can_add_chain(draw)
}

/// Adds a command. It may be killed or paused, and is then often run again.
fn command_on(draw: &mut Draw, host: &str, words: &str) {
    let line = format!("{host}$ {words}");
    if !draw.chance(draw.interruptions) {
        return draw.step(line);
    }
    // Most commands take less than half a second.
    let longest = draw.pick(&[0.5, 0.5, 5.0]);
    let after = draw.between(0.002, longest);
    let lasts = draw.between(1.0, 10.0);
    if draw.chance(0.5) {
        draw.step(format!("{line} ; kill after {}", written(after)));
    } else {
        draw.step(format!("{line} ; pause after {} for {}", written(after), written(lasts)));
    }
    if draw.chance(0.75) {
        draw.now += after;
        draw.wait(0.01, 3.0);
        draw.step(line);
    }
}

/// Adds a command on a node's host or on `main`, whose file may each be out of date.
fn command(draw: &mut Draw, words: &str) {
    let host = if draw.chance(0.2) { "main".to_string() } else { draw.host().to_string() };
    command_on(draw, &host, words);
}

/// Adds `join` or `replace` on the new node's host.
fn add_node(draw: &mut Draw, words: &str, host: char) {
    let from = address(draw.other_than(host));
    let zone =
        if draw.has_zones { format!(" --zone {}", draw.pick(&ZONES)) } else { String::new() };
    let words = format!("{words} --from {from}:7000 --udp {}:7000{zone}", address(host));
    command_on(draw, &host.to_string(), &words);
}

/// Restarts these hosts' nodes one at a time. The operator may take a long break.
fn restart(draw: &mut Draw, mut hosts: Vec<char>, step: &str) {
    draw.rng.shuffle(&mut hosts);
    for host in hosts {
        draw.wait(0.3, 1.5);
        draw.step(step.replace("HOST", &host.to_string()));
        if draw.chance(0.1) {
            return;
        }
    }
}

fn join(draw: &mut Draw) {
    let host = draw.new_host();
    let chain = draw.rng.usize(..draw.chains.len());
    let words = if draw.is_ring { "join".into() } else { format!("join --chain {}", chain + 1) };
    add_node(draw, &words, host);
    draw.chains[chain].push(host);
}

fn take_out(draw: &mut Draw) -> char {
    let host = draw.host();
    command(draw, &format!("leave id({host}) --wait --timeout 20"));
    draw.wait(0.05, 5.0);
    host
}

fn leave(draw: &mut Draw) {
    let host = take_out(draw);
    if draw.chance(0.75) {
        command(draw, &format!("join --id id({host})"));
    }
}

fn forget(draw: &mut Draw) {
    let host = take_out(draw);
    let lasts = draw.duration(3.0, 10.0);
    draw.step(format!("stop {host} for {lasts}"));
    draw.wait(0.5, 5.0);
    command(draw, &format!("forget id({host})"));
}

/// Replaces a node that has lost its disk, or one that is only down and comes back.
fn replace(draw: &mut Draw) {
    let lost = draw.pick(&draw.chains[0].clone());
    let is_erased = draw.chance(0.75);
    let lasts = draw.duration(3.0, 10.0);
    draw.step(if is_erased { format!("erase {lost}") } else { format!("kill {lost} for {lasts}") });
    draw.wait(0.5, 6.0);
    let host = if is_erased && draw.chance(0.5) { lost } else { draw.new_host() };
    draw.chains[0].retain(|it| *it != lost);
    add_node(draw, &format!("replace id({lost})"), host);
    draw.chains[0].push(host);
}

fn coordinators(draw: &mut Draw) {
    let count = draw.pick(&[1, 3, 3, 5]);
    let mut hosts = draw.pick(&draw.chains.clone());
    draw.rng.shuffle(&mut hosts);
    let which = match hosts.get(..count) {
        Some(hosts) if draw.chance(0.5) => {
            Vec::from_iter(hosts.iter().map(|it| format!("id({it})"))).join(" ")
        }
        _ => format!("--count {count}"),
    };
    command(draw, &format!("coordinators {which} --timeout 20"));
}

fn force_remove(draw: &mut Draw) {
    for _ in 0..draw.rng.usize(1..=2) {
        let fault = format!("kill {} for {}", draw.host(), draw.duration(4.0, 10.0));
        draw.step(fault);
    }
    draw.wait(0.5, 5.0);
    command(draw, "force-remove --all --yes");
}

/// All hosts lose their power, and of the first chain only one comes back. It may have been down
/// for some time, and the other chains may come back after the recovery.
fn recover(draw: &mut Draw) {
    let survivor = draw.pick(&draw.chains[0].clone());
    let earlier = if draw.chance(0.5) { draw.now * draw.rng.f64() } else { 0.0 };
    let returns = draw.between(0.1, 1.0);
    for host in draw.hosts() {
        let fault = format!("power-off {host} {}", loss(draw));
        if host == survivor {
            draw.steps
                .push((draw.now - earlier, format!("{fault} for {}", written(earlier + returns))));
        } else if draw.chains[0].contains(&host) {
            draw.step(fault);
        } else {
            let lasts = draw.duration(1.0, 20.0);
            draw.step(format!("{fault} for {lasts}"));
        }
    }
    draw.now += returns;
    draw.wait(1.0, 6.0);
    command_on(draw, &survivor.to_string(), "recover --yes");
    draw.chains[0] = vec![survivor];
}

fn add_chain(draw: &mut Draw) {
    let old = draw.hosts();
    let new = Vec::from_iter((0..draw.pick(&[1, 1, 2, 3])).map(|_| draw.new_host()));
    let mut words = "chains add".to_string();
    new.iter().for_each(|host| words += &format!(" --host {}", address(*host)));
    if draw.has_zones {
        new.iter().zip(ZONES).for_each(|(_, zone)| words += &format!(" --zone {zone}"));
    }
    let from = draw.host();
    command_on(draw, &from.to_string(), &words);
    draw.now += 1.0;
    // The manual says to copy the file, and also that nodes tell each other of new ones.
    if draw.chance(0.7) {
        old.iter()
            .filter(|to| **to != from)
            .for_each(|to| draw.step(format!("copy-file {from} {to}")));
    }
    // Only the nodes of an earlier release need this.
    if draw.header.contains("earlier") || draw.chance(0.3) {
        restart(draw, old, "stop HOST for 0s");
    }
    draw.chains.push(new);
}

fn move_keys(draw: &mut Draw) {
    if draw.chains.len() == 1 {
        add_chain(draw);
        draw.wait(1.0, 3.0);
    }
    // The chain that was added last has the fewest keys.
    let to =
        if draw.chance(0.5) { draw.chains.len() } else { draw.rng.usize(1..=draw.chains.len()) };
    let words = format!(
        "chains move --to {to} {} {}",
        draw.pick(&SELECTIONS),
        draw.pick(&["--force", "--watch 1"])
    );
    command(draw, &words);
    if draw.chance(0.15) {
        draw.wait(0.01, 2.0);
        command(draw, "chains cancel");
    }
}

fn remove_chain(draw: &mut Draw) {
    if draw.chains.len() == draw.first_chains {
        add_chain(draw);
        draw.wait(1.0, 3.0);
        move_keys(draw);
        draw.wait(0.5, 4.0);
    }
    draw.chains.pop();
    command(draw, &format!("chains remove {}", draw.chains.len() + 1));
    draw.now += 4.0;
    restart(draw, draw.hosts(), "stop HOST for 0s");
}

/// Gives all nodes zones, or one node another.
fn change_zones(draw: &mut Draw) {
    for host in if draw.has_zones { vec![draw.host()] } else { draw.hosts() } {
        let words = format!("move id({host}) --zone {}", draw.pick(&ZONES));
        command(draw, &words);
        draw.wait(0.1, 0.5);
    }
    draw.has_zones = true;
}

fn back_up(draw: &mut Draw) {
    command(draw, &format!("backup backup-{}", draw.steps.len()));
}

/// Lets the cluster start with a restore. Later ones are mistakes, which have to be refused.
fn restore(draw: &mut Draw) {
    let now = draw.now;
    if draw.header.insert("restore".into()) {
        draw.header.insert(format!("keys {}", if draw.is_ring { 300 } else { 3000 }));
        draw.now = 0.0;
    }
    command(draw, "restore /dev/shm/main/saved --into cluster.toml");
    draw.now = draw.now.max(now);
}

fn edit(draw: &mut Draw) {
    let hosts = if draw.chance(0.5) { draw.hosts() } else { vec![draw.host()] };
    let edit = draw.pick(&EDITS);
    hosts.iter().for_each(|host| draw.step(format!("edit {host} {edit}")));
    if draw.chance(0.5) {
        restart(draw, hosts, "stop HOST for 0s");
    }
}

fn copy_file(draw: &mut Draw) {
    let from = draw.host();
    let to = draw.other_than(from);
    draw.step(format!("copy-file {from} {to}"));
}

fn upgrade(draw: &mut Draw) {
    if draw.header.insert("earlier".into()) {
        restart(draw, draw.hosts(), "upgrade HOST");
    }
}
