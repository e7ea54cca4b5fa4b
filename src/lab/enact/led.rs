//! The node's side of `enact`: it takes one step at a time, on command.
//!
//! The node connects to the control socket, sends its number, and sends `ready` when its links are
//! up. Its actors start on `begin`, so that their first messages are not lost. Each further command
//! is a line of a schedule (`g0 > r0: Request { … }`, `c0: Drive`), or a prefix of one followed by
//! `…`. The reply is an error message, or `done` once the step is durable and its messages are
//! sent. `? r1: Lapse…` asks when the first such timer is due, in microseconds; the reply is
//! `never` if none is set.

use super::names;
use chainring::config::Cluster;
use chainring::node::Leader;
use chainring_proofs::picture::named;
use chainring_runtime::driver::{Choice, Lead, Offer};
use stateright::actor::Id;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Duration, Instant};

/// How long a step may take to become possible: a message may be on its way.
const PATIENCE: Duration = Duration::from_secs(1);

/// Chooses the steps of a node's actors from the commands on the control socket.
struct Led {
    socket: UnixStream,
    commands: Receiver<String>,
    /// Whether it has said that it is ready.
    is_ready: bool,
    /// The pending command, and when it arrived.
    asked: Option<(String, Instant)>,
    /// Whether the last chosen step still needs its `done`.
    is_owed: bool,
    names: Vec<String>,
    doors: Vec<Id>,
}

/// Connects to the control socket, and returns the scheduler for a node's actors.
pub fn leader(node: u32, cluster: &Cluster, socket: &Path) -> Result<Leader, String> {
    let failed =
        |error| format!("cannot connect to the control socket {}: {error}", socket.display());
    let stream = UnixStream::connect(socket).map_err(failed)?;
    writeln!(&stream, "{node}").map_err(failed)?;
    let names = names(cluster);
    let doors: Vec<_> = cluster.nodes.iter().flat_map(|node| node.doors()).collect();
    Ok(Leader(Arc::new(move || {
        let (tell, commands) = sync_channel(16);
        let heard = stream.try_clone();
        std::thread::spawn(move || {
            let lines = heard.map(|heard| BufReader::new(heard).lines());
            for line in lines.into_iter().flatten().map_while(Result::ok) {
                if tell.send(line).is_err() {
                    return; // the node has ended
                }
            }
        });
        let socket = stream
            .try_clone()
            .unwrap_or_else(|error| panic!("cannot use the control socket: {error}"));
        let (names, doors) = (names.clone(), doors.clone());
        let (is_ready, asked, is_owed) = (false, None, false);
        Box::new(Led { socket, commands, is_ready, asked, is_owed, names, doors })
    })))
}

impl Lead for Led {
    fn may_start(&mut self) -> bool {
        if !std::mem::replace(&mut self.is_ready, true) {
            self.answer("ready");
        }
        self.commands.try_recv().is_ok()
    }

    fn choose(&mut self, offers: &[Offer]) -> Option<Choice> {
        // Deliver an actor's messages to itself, and clients' requests, immediately and only once.
        let is_own = |offer: &Offer| {
            offer.src.is_some_and(|src| src == offer.id || self.doors.contains(&src))
        };
        if let Some(place) = offers.iter().position(is_own) {
            return Some(Choice { place, is_last: true });
        }
        if std::mem::take(&mut self.is_owed) {
            self.answer("done");
        }
        let (asked, since) = match self.asked.take() {
            Some(asked) => asked,
            None => (self.commands.try_recv().ok()?, Instant::now()),
        };
        let line = |offer: &Offer| {
            let name = |id: Id| self.names[usize::from(id)].as_str();
            let what = named(&offer.what, &self.names);
            match offer.src {
                Some(src) => format!("{} > {}: {what}", name(src), name(offer.id)),
                None => format!("{}: {what}", name(offer.id)),
            }
        };
        // `Committed` arrives as the message whose bytes it has.
        let wanted = without_starts(&asked.replace(": Committed ", ": Durable "));
        let is_wanted = |offer: &Offer| match wanted.strip_suffix('…') {
            Some(start) => without_starts(&line(offer)).starts_with(start),
            None => without_starts(&line(offer)) == wanted,
        };
        if let Some(asked) = asked.strip_prefix("? ") {
            let start = asked.trim_end_matches('…');
            let due = offers.iter().filter(|offer| line(offer).starts_with(start));
            let due = due.filter_map(|offer| offer.due).min();
            self.answer(&due.map_or("never".to_string(), |due| due.as_micros().to_string()));
            return None;
        }
        if let Some(place) = offers.iter().rposition(is_wanted) {
            self.is_owed = true;
            return Some(Choice { place, is_last: false });
        }
        if since.elapsed() < PATIENCE {
            self.asked = Some((asked, since));
        } else {
            let who = asked.split(": ").next().unwrap_or_default();
            let possible = offers.iter().map(line).filter(|line| line.starts_with(who));
            let possible: Vec<_> = possible.collect();
            self.answer(&match &possible[..] {
                [] => format!("there is nothing for `{who}`."),
                some => format!("there is, for `{who}`: {}", some.join("; ")),
            });
        }
        None
    }
}

/// Strips the actors' start counters from a line. They can differ from the model's, where an actor
/// may crash without the rest of its node.
fn without_starts(line: &str) -> String {
    let mut plain = String::new();
    for part in line.split_inclusive(['/', ' ']) {
        let is_start = plain.ends_with("boot: ");
        match part.strip_suffix('/').and_then(|id| id.rsplit_once('.')) {
            Some((gateway, start)) if start.chars().all(char::is_numeric) => {
                plain += &format!("{gateway}./");
            }
            _ if is_start => plain += part.trim_start_matches(char::is_alphanumeric),
            _ => plain += part,
        }
    }
    plain
}

impl Led {
    fn answer(&mut self, answer: &str) {
        let _ = writeln!(self.socket, "{answer}"); // the one that leads may have gone
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts_of_actors_do_not_count() {
        for (line, plain) in [
            (
                "g0 > r0: Request { id: 2.1/0#1, key: \"x\" }",
                "g0 > r0: Request { id: 2./0#1, key: \"x\" }",
            ),
            ("r0 > c0: Heartbeat { boot: 12, n: 1 }", "r0 > c0: Heartbeat { boot: , n: 1 }"),
            ("c0: Suspect(r1)", "c0: Suspect(r1)"),
        ] {
            assert_eq!(without_starts(line), plain);
        }
    }
}
