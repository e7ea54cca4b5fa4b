//! The faults of a plan, and what an operator does to its machines.

use super::files;
use super::hosts::{Host, control};
use super::monitor::PATIENCE;
use super::plan::{Control, Fault, Maintenance};
use super::record::{
    self, Command, LONG_DELAY, LOW_RATE, MTU_BELOW_QUIC, Span, TELL_TO_LEAVE, Target,
};
use super::site::{Site, TICK};
use crate::cli::common::file::CLUSTER_FILE;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How long a member that is told to leave may wait for its removal, without a lease.
const LEAVING: Duration = Duration::from_secs(7);

/// Injects a fault, and ends it after it has lasted, or else at `end`.
pub fn inject(
    site: &Site<'_>,
    fault: &Fault,
    text: &str,
    lasts: Option<Duration>,
    end: Duration,
) -> Result<(), String> {
    let damaged = match fault {
        Fault::OlderCopy(host) => Some(*host),
        Fault::Host(host, _) if text.starts_with("eio") => Some(*host),
        _ => None,
    };
    if damaged.is_some_and(|host| !risk_disk(site, host)) {
        site.note(&format!("skipped, since the cluster cannot spare that disk: {text}"));
        return Ok(());
    }
    site.note(text);
    let wait = || site.sleep_until(lasts.map_or(end, |it| site.now() + it));
    let kind = text.split(' ').next().unwrap_or(text);
    match fault {
        Fault::Links { from, to, is_one_way, control: words } => {
            let arrow = if *is_one_way { ">" } else { "" };
            let links = Vec::from_iter(to.iter().map(|to| format!("{from} {arrow} {to}")));
            let target = Target::Links(*from, to.clone());
            let kind = match words.delay().map(|it| if *is_one_way { it } else { 2 * it }) {
                Some(round_trip) if round_trip >= PATIENCE.mul_f32(0.9) => LONG_DELAY,
                _ if words.is_too_narrow_for_quic() => MTU_BELOW_QUIC,
                _ if words.is_low_rate() => LOW_RATE,
                _ => kind,
            };
            record(site, kind, target, || simulate(site, words, &links, wait))
        }
        Fault::Host(host, words) => {
            site.with(*host, |it| it.had_disk_fault |= ["eio", "free-space"].contains(&kind));
            let target =
                if kind.starts_with("clock") { Target::Clock } else { Target::Host(*host) };
            record(site, kind, target, || simulate(site, words, &[host.to_string()], wait))
        }
        Fault::Kill(host) => keep_down(site, kind, *host, || {
            site.with(*host, |machine| site.end_process(*host, machine));
            wait();
            Ok(())
        }),
        Fault::Stop(host) => restart(site, *host, wait),
        Fault::PowerOff(host, loss) => cut_power(site, *host, loss, wait),
        Fault::OlderCopy(host) => go_back(site, *host, wait),
    }
}

/// Does what an operator does to a machine. A disk's fault may keep it from being done.
pub fn perform(site: &Site<'_>, task: &Maintenance, text: &str) -> Result<(), String> {
    let done = match task {
        Maintenance::Erase(host) if risk_disk(site, *host) => erase(site, *host),
        Maintenance::Erase(_) => Err("the cluster cannot spare that disk".into()),
        Maintenance::Upgrade(host) => upgrade(site, *host),
        Maintenance::CopyFile { from, to } => copy_file(site, *from, *to),
        Maintenance::Edit(hosts, setting) => (hosts.iter())
            .filter(|host| host.path(CLUSTER_FILE).exists())
            .try_for_each(|host| files::edit(*host, setting)),
        Maintenance::TellToLeave(host) => tell_to_leave(site, *host),
    };
    site.note(&done.map_or_else(|why| format!("skipped, since {why}: {text}"), |()| text.into()));
    Ok(())
}

fn tell_to_leave(site: &Site<'_>, host: Host) -> Result<(), String> {
    let node = site.with(host, |it| it.node.clone()).ok_or("that host has no node")?;
    chainring_client::connect(node.resp, PATIENCE)
        .and_then(|mut it| redis::cmd("CHAINRING").arg("LEAVE").exec(&mut it))
        .map_err(|why| format!("its node does not take the order ({why})"))?;
    record(site, TELL_TO_LEAVE, Target::Process(host), || std::thread::sleep(LEAVING));
    Ok(())
}

/// Records a fault for as long as `lasting` runs.
fn record<T>(site: &Site<'_>, kind: &str, target: Target, lasting: impl FnOnce() -> T) -> T {
    let index = {
        let faults = &mut site.record().faults;
        faults.push(record::Fault { kind: kind.into(), target, span: Span::since(site.now()) });
        faults.len() - 1
    };
    let result = lasting();
    site.record().faults[index].span.ended = site.now();
    result
}

/// Has the simulator inject a fault into each of these links or hosts.
fn simulate(
    site: &Site<'_>,
    words: &Control,
    places: &[String],
    wait: impl FnOnce(),
) -> Result<(), String> {
    let tell = |command: &str, arguments: &str| {
        places.iter().try_for_each(|place| control(&format!("{command} {place} {arguments}")))
    };
    tell(&words.begin[0], &words.begin[1])?;
    wait();
    match words.end[0].as_str() {
        "delay" => tell("delay", &format!("{}us", site.plan.delay.as_micros())),
        "sync-time" => tell("sync-time", &format!("{}us", site.plan.sync_time.as_micros())),
        command => tell(command, &words.end[1]),
    }
}

/// Keeps a host's node from being started while `lasting` runs.
fn keep_down<T>(site: &Site<'_>, kind: &str, host: Host, lasting: impl FnOnce() -> T) -> T {
    site.with(host, |it| it.holds += 1);
    let result = record(site, kind, Target::Process(host), lasting);
    site.with(host, |it| it.holds -= 1);
    result
}

/// Stops a node with SIGTERM. It starts again after `meanwhile`.
pub fn restart(site: &Site<'_>, host: Host, meanwhile: impl FnOnce()) -> Result<(), String> {
    keep_down(site, "stop", host, || {
        site.terminate(&[host]);
        meanwhile();
        Ok(())
    })
}

/// Restarts a node with the current program.
pub fn upgrade(site: &Site<'_>, host: Host) -> Result<(), String> {
    restart(site, host, || site.with(host, |it| it.program = site.programs.current.clone()))
}

pub fn cut_power(
    site: &Site<'_>,
    host: Host,
    loss: &str,
    wait: impl FnOnce(),
) -> Result<(), String> {
    let due = site.now();
    let disk = host.lock_disk();
    if site.now() > due + TICK {
        site.note(&format!("the power of {host} fails now, after the operator's writes"));
    }
    keep_down(site, "power-off", host, || {
        let mut done = Ok(());
        site.with(host, |machine| {
            machine.power_cuts += 1;
            site.end_process_by(host, machine, |_| {
                done = control(&format!("power-off {host} {loss}"))
            });
        });
        drop(disk);
        wait();
        done?;
        site.with(host, |machine| {
            machine.power_cuts -= 1;
            if machine.power_cuts == 0 { control(&format!("power-on {host}")) } else { Ok(()) }
        })
    })
}

/// Notes that a host's disk may lose data, if it has a node and the cluster can bear that.
fn risk_disk(site: &Site<'_>, host: Host) -> bool {
    let listed = Vec::from_iter(site.record().listed().map(|(_, node)| (node.host, node.chain)));
    let is_at_risk = |host: Host| site.with(host, |it| it.is_gone || it.may_be_damaged);
    let Some((_, chain)) = listed.iter().find(|(of, _)| *of == host) else { return false };
    let is_redundant = (site.record().view(*chain))
        .is_some_and(|it| it.coordinators.len() >= 3 && it.members.len() >= 3 && it.needed >= 2);
    let can_spare = is_redundant && !listed.iter().any(|(of, _)| *of != host && is_at_risk(*of));
    site.with(host, |it| it.may_be_damaged |= can_spare);
    can_spare
}

/// Kills a node for good, and deletes its data.
pub fn erase(site: &Site<'_>, host: Host) -> Result<(), String> {
    site.with(host, |machine| {
        site.end_process(host, machine);
        machine.is_gone = true;
    });
    let Some(dir) = directory(site, host).filter(|dir| dir.exists()) else { return Ok(()) };
    let _disk = host.lock_disk();
    let erased = fs::remove_dir_all(&dir).and_then(|()| sync_name(&dir));
    erased.map_err(|why| format!("its data cannot be deleted ({why})"))
}

/// Makes the creation or removal of a directory survive a power cut.
fn sync_name(dir: &Path) -> io::Result<()> {
    dir.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

fn directory(site: &Site<'_>, host: Host) -> Option<PathBuf> {
    site.with(host, |it| Some(it.node.as_ref()?.directory(&host.path(""))))
}

/// Copies a cluster file, unless it lacks the node that would have to start from it.
fn copy_file(site: &Site<'_>, from: Host, to: Host) -> Result<(), String> {
    let cluster = crate::cli::common::file::load(&from.path(CLUSTER_FILE));
    let cluster = cluster.map_err(|_| "there is no such file")?;
    if site.with(to, |it| it.node.as_ref().is_some_and(|node| cluster.node(node.id).is_err())) {
        return Err("that file lacks the host's node".into());
    }
    let adds_node = |it: &Command| it.is("join") || it.is("replace");
    let is_running = |it: &&Command| it.host == to && !it.span.has_ended();
    if site.record().commands.iter().filter(is_running).any(adds_node) {
        return Err("a command is adding the host's node to its file".into());
    }
    files::copy(CLUSTER_FILE, from, to)
}

/// Copies a node's directory, and after the wait puts the copy in its place.
fn go_back(site: &Site<'_>, host: Host, wait: impl FnOnce()) -> Result<(), String> {
    let Some(dir) = directory(site, host) else { return Ok(()) };
    let copy = host.path(format!("copy-{}", site.now().as_micros()));
    let while_down = |change: &dyn Fn() -> io::Result<()>| {
        keep_down(site, "older-copy", host, || {
            site.with(host, |machine| site.end_process(host, machine));
            let _disk = host.lock_disk();
            change()
        })
    };
    let copied = while_down(&|| copy_tree(&dir, &copy).and_then(|()| sync_name(&copy)));
    wait();
    let put_back = || {
        fs::remove_dir_all(&dir)?;
        fs::rename(&copy, &dir)?;
        sync_name(&dir)
    };
    let can_go_back = directory(site, host).as_ref() == Some(&dir) && risk_disk(site, host);
    if let Err(why) = copied.and_then(|()| if can_go_back { while_down(&put_back) } else { Ok(()) })
    {
        site.note(&format!("skipped, since the older copy on {host} cannot be put back: {why}"));
    }
    Ok(())
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            copy_tree(&from.join(&name), &to.join(&name))?;
        }
    } else {
        fs::write(to, fs::read(from)?)?;
    }
    File::open(to)?.sync_all()
}
