//! All that has happened in the run of a plan. Times count from its start.

use super::hosts::Host;
use super::plan::Expectation;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

/// A command that fails later than this may have met a timeout, after it has changed something.
const REFUSAL: Duration = Duration::from_secs(5);

/// What a run claims.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Judge {
    /// Writes and reads resume wherever a quorum is connected.
    Resumes,
    /// A command that exits with 0 has taken effect, and a refused one has changed nothing.
    Commands,
    /// While `status` says `HEALTHY`, each node serves.
    Healthy,
    /// Without faults the views stop changing, and the cluster becomes healthy.
    Settles,
    /// No acknowledged write is missing, also after a power cut of all hosts.
    Durable,
    /// Collections, expiry, `WATCH` and functions answer as one plain store would.
    Plain,
    /// No node exits or leaves QUIC without a reason, and none has other data than its peers.
    Nodes,
    /// The workloads of `torture` find no violation, and no reply is invalid.
    Clients,
}

impl Judge {
    pub const ALL: [Judge; 8] = [
        Judge::Resumes,
        Judge::Commands,
        Judge::Healthy,
        Judge::Settles,
        Judge::Durable,
        Judge::Plain,
        Judge::Nodes,
        Judge::Clients,
    ];
}

impl Display for Judge {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// A stretch of time. One that has not ended ends at `Duration::MAX`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Span {
    pub began: Duration,
    pub ended: Duration,
}

impl Span {
    pub fn since(began: Duration) -> Span {
        Span { began, ended: Duration::MAX }
    }

    pub fn has_ended(self) -> bool {
        self.ended != Duration::MAX
    }

    pub fn contains(self, time: Duration) -> bool {
        (self.began..=self.ended).contains(&time)
    }

    pub fn overlaps(self, other: Span) -> bool {
        self.began <= other.ended && other.began <= self.ended
    }

    pub fn covers(self, other: Span) -> bool {
        self.began <= other.began && other.ended <= self.ended
    }
}

/// A node that has been started.
#[derive(Clone, Debug)]
pub struct Node {
    pub host: Host,
    pub chain: u32,
    /// Its replica's and its coordinator's actor.
    pub actors: [u64; 2],
    /// Until a command has removed it, or it has said that one did.
    pub listed: Span,
    /// The times at which it had a process.
    pub processes: Vec<Span>,
}

/// What a fault strikes.
#[derive(Clone, Debug, PartialEq)]
pub enum Target {
    /// The links between one host and others.
    Links(Host, Vec<Host>),
    /// The disk or the processor.
    Host(Host),
    /// The process, or the power.
    Process(Host),
    Clock,
}

/// The kind of a fault that gives links an MTU which QUIC's packets exceed.
pub const MTU_BELOW_QUIC: &str = "mtu-below-quic";

/// The kind of a fault that makes a round trip take about as long as the monitor waits, or longer.
pub const LONG_DELAY: &str = "long-delay";

/// The kind of a fault that leaves a link less than the plan's clients write.
pub const LOW_RATE: &str = "low-rate";

/// The kind under which a `CHAINRING LEAVE` is recorded among the faults.
pub const TELL_TO_LEAVE: &str = "tell-to-leave";

#[derive(Clone, Debug)]
pub struct Fault {
    /// The first word of its line, [`MTU_BELOW_QUIC`], [`LONG_DELAY`] or [`LOW_RATE`].
    pub kind: String,
    pub target: Target,
    pub span: Span,
}

/// An operator's command.
#[derive(Clone, Debug)]
pub struct Command {
    pub host: Host,
    pub words: Vec<String>,
    pub span: Span,
    /// `None` if it was killed.
    pub code: Option<i32>,
    pub output: String,
    /// The node that it has added.
    pub added: Option<u32>,
}

impl Command {
    pub fn is(&self, name: &str) -> bool {
        name.split(' ').zip(&self.words).filter(|(one, other)| one == other).count()
            == name.split(' ').count()
    }

    /// Returns the word after this one.
    pub fn after(&self, word: &str) -> Option<&str> {
        self.words.iter().skip_while(|it| *it != word).nth(1).map(String::as_str)
    }

    /// Returns the number after this word.
    pub fn number_after(&self, word: &str) -> Option<u32> {
        self.after(word)?.parse().ok()
    }
}

impl Display for Command {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}$ {}", self.host, self.words.join(" "))
    }
}

/// A view of a chain or ring. It names nodes, and calls one that was never started 0.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct View {
    pub epoch: u64,
    /// In a ring, the members before and after a change.
    pub members: BTreeSet<u32>,
    /// The members of a ring that only the change adds, and that may have no keys yet.
    pub joining: BTreeSet<u32>,
    pub learner: Option<u32>,
    pub coordinators: Vec<u32>,
    /// How many of the members every write can do with.
    pub needed: usize,
}

/// What a node has said of itself.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    pub view: View,
    /// How many chains it knows.
    pub chains: usize,
}

#[derive(Debug, Default)]
pub struct Record {
    pub is_ring: bool,
    pub has_zones: bool,
    /// While nodes of an earlier release may run.
    pub earlier_release: Option<Span>,
    /// When clients were let in, and when the run ended.
    pub opened: Option<Duration>,
    pub ended: Duration,
    pub nodes: BTreeMap<u32, Node>,
    pub faults: Vec<Fault>,
    pub commands: Vec<Command>,
    /// What the plan expects, and when.
    pub expectations: Vec<(Expectation, Span)>,
    /// The views of each chain, with the times at which they were first seen. Epochs rise.
    pub views: BTreeMap<u32, Vec<(Duration, View)>>,
    /// When a node first reported each epoch of its chain.
    pub epochs: BTreeMap<u32, BTreeMap<u64, Duration>>,
    /// Each node's latest report.
    pub reports: BTreeMap<u32, Report>,
    /// When the first chain's nodes have reported.
    pub first_chain_reports: Vec<Duration>,
    /// When each node has served a write and a read, or has refused the write for a full disk.
    pub served: BTreeMap<u32, Vec<Duration>>,
    /// The nodes that have failed to serve, with the times and the errors.
    pub unserved: Vec<(u32, Duration, String)>,
    /// When each node has acknowledged a write of the hot key, if the plan has one.
    pub hot_writes: BTreeMap<u32, Vec<Duration>>,
    /// The runs of `status` that said `HEALTHY`.
    pub healthy: Vec<Span>,
    /// Whether a client has understood the reply to a read.
    pub has_valid_reply: bool,
    /// When the plan ended, and the operator took over.
    pub plan_ended: Option<Duration>,
    /// Whether the cluster was healthy at the end.
    pub has_healed: bool,
    /// How many checks each judge has passed, and what the others found.
    pub checks: BTreeMap<Judge, u64>,
    pub findings: Vec<(Judge, String)>,
}

impl Record {
    /// Counts a check, which has passed unless there is a finding.
    pub fn check(&mut self, judge: Judge, finding: Option<String>) {
        match finding {
            Some(text) => self.findings.push((judge, text)),
            None => *self.checks.entry(judge).or_default() += 1,
        }
    }

    /// Returns the newest view of a chain.
    pub fn view(&self, chain: u32) -> Option<&View> {
        self.views.get(&chain)?.last().map(|(_, view)| view)
    }

    /// Lists the views that a chain had during a time, unless none was known at its start.
    pub fn views_during(&self, chain: u32, span: Span) -> Option<Vec<&View>> {
        let views = self.views.get(&chain)?;
        let first = views.iter().rposition(|(seen, _)| *seen <= span.began)?;
        let during = views[first..].iter().filter(|(seen, _)| *seen <= span.ended);
        Some(during.map(|(_, view)| view).collect())
    }

    /// Returns for how much of a time a chain's views have had a node as a member.
    pub fn time_as_member(&self, chain: u32, node: u32, span: Span) -> Duration {
        let views = self.views.get(&chain).map_or(&[][..], Vec::as_slice);
        let ends = views.iter().skip(1).map(|(seen, _)| *seen).chain([Duration::MAX]);
        let with_node =
            views.iter().zip(ends).filter(|((_, view), _)| view.members.contains(&node));
        with_node
            .map(|((seen, _), end)| end.min(span.ended).saturating_sub(span.began.max(*seen)))
            .sum()
    }

    /// Lists the nodes that are in the cluster now.
    pub fn listed(&self) -> impl Iterator<Item = (u32, &Node)> {
        self.nodes.iter().filter(|(_, it)| !it.listed.has_ended()).map(|(id, node)| (*id, node))
    }

    /// Returns whether a node has taken a `CHAINRING LEAVE` by this time.
    pub fn was_told_to_leave(&self, node: &Node, by: Duration) -> bool {
        let mut orders = self.faults.iter().filter(|it| it.kind == TELL_TO_LEAVE);
        orders.any(|Fault { target, span, .. }| {
            *target == Target::Process(node.host)
                && node.listed.contains(span.began)
                && span.began <= by
        })
    }

    pub fn has_served(&self, node: u32, span: Span) -> bool {
        self.served.get(&node).is_some_and(|times| times.iter().any(|time| span.contains(*time)))
    }

    /// Lists the times at which faults, commands and processes have begun and ended.
    pub fn changes(&self) -> BTreeSet<Duration> {
        let spans = (self.faults.iter().map(|it| it.span))
            .chain(self.commands.iter().map(|it| it.span))
            .chain(self.nodes.values().flat_map(|node| node.processes.iter().copied()));
        spans.flat_map(|it| [it.began, it.ended]).filter(|time| *time != Duration::MAX).collect()
    }

    /// Returns whether a command was refused: it has failed at once, and no fault has come or gone.
    pub fn is_refused(&self, Command { code, span, .. }: &Command) -> bool {
        let disturbs = |it: &Fault| span.contains(it.span.began) || span.contains(it.span.ended);
        *code == Some(1) && span.ended - span.began < REFUSAL && !self.faults.iter().any(disturbs)
    }

    /// Names the kinds of faults during a time, for a finding.
    pub fn beside(&self, span: Span) -> String {
        let faults = self.faults.iter().filter(|it| it.span.overlaps(span));
        let faults = faults.filter(|it| it.target != Target::Clock);
        let kinds = BTreeSet::from_iter(faults.map(|fault| fault.kind.as_str()));
        if kinds.is_empty() { "no fault".into() } else { Vec::from_iter(kinds).join(", ") }
    }
}
