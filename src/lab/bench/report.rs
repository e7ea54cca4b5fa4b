//! A benchmark's results, as tables and as JSON.

use super::chart::Chart;
use super::load::Load;
use super::machine::Machine;
use super::measure::{Latency, Round, Spread};
use super::peer;
use super::systems::System;
use super::wire::Command;
use crate::lab::page::Page;
use crate::lab::table::Table;
use chainring::local::network::{Network, Traffic};
use chainring_proofs::checker::run::grouped;
use serde::Serialize;
use std::fmt;

/// A benchmark: which stores took part, and what each has shown under each load.
#[derive(Debug, Serialize)]
pub struct Report {
    /// Where it ran.
    pub machine: Machine,
    /// What all loads have in common.
    pub settings: Settings,
    /// The stores.
    pub stores: Vec<Store>,
    /// A case for each number of clients and each share of reads.
    pub cases: Vec<Case>,
}

/// What all loads have in common.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Settings {
    /// How many keys there are.
    pub keys: u64,
    /// How large their values are, in bytes.
    pub value: usize,
    /// How many operations a client has under way.
    pub pipeline: usize,
    /// The fixed request rate per second. Without it, clients send as fast as they get replies.
    pub rate: Option<u32>,
    /// How often each store was measured, in turn with the others.
    pub rounds: u32,
    /// The length of a round.
    pub seconds: f64,
    /// Whether the chains' retained logs were filled first.
    pub fill_log: bool,
    /// Whether our nodes had the `mtu` and the socket buffers of an ordinary network.
    pub ordinary_network: bool,
    /// The simulated network between the nodes of each store.
    pub network: Option<Network>,
    /// Whether all clients used the first node.
    pub one_address: bool,
}

/// A store that took part.
#[derive(Debug, Serialize)]
pub struct Store {
    /// Its name in tables.
    pub name: String,
    /// A description of the store and its guarantees.
    pub what: String,
    /// Whether it is a Chainring cluster.
    pub is_ours: bool,
    /// Whether it is Redis or Valkey.
    #[serde(skip)]
    pub may_be_peer: bool,
    /// CPU use of all its nodes while idle, in percent of a core.
    pub idle_percent: f64,
}

impl Store {
    /// Describes `system`, with its idle CPU use.
    pub fn new(system: &System, idle_percent: f64) -> Self {
        let System { name, what, is_ours, .. } = system;
        Store {
            name: name.clone(),
            what: what.clone(),
            is_ours: *is_ours,
            may_be_peer: system.may_be_peer(),
            idle_percent,
        }
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Store { name, what, idle_percent, .. } = self;
        write!(f, "{name}: {what}. Idle, it takes {idle_percent:.1} % of a core.")
    }
}

/// One load, put on each store in turn.
#[derive(Debug, Serialize)]
pub struct Case {
    /// The percentage of reads.
    pub reads: u8,
    /// The only command that was sent, with `--commands`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<Command>,
    /// How many clients there were.
    pub clients: usize,
    /// How many operations each had under way.
    pub pipeline: usize,
    /// How many keys they used.
    pub keys: u64,
    /// Each store's results, in the order of the stores.
    pub rounds: Vec<Vec<Round>>,
    /// The throughput of each Chainring cluster relative to each other store.
    pub ratios: Vec<Ratio>,
    /// The faster of Redis and Valkey, if one took part.
    pub peer: Option<String>,
    /// For each store, the bytes that all its nodes wrote to disk for each write of a client.
    pub disk_bytes_per_write: Vec<Option<f64>>,
}

/// Extracts one figure from a round.
type Of<T> = fn(&Round) -> T;

/// Two stores compared round by round: in each, one ran right after the other.
#[derive(Debug, Serialize)]
pub struct Ratio {
    /// The name of the Chainring cluster.
    pub of: String,
    /// The name of the store that it is compared with.
    pub to: String,
    /// The ratio of their operations a second, over the rounds.
    #[serde(flatten)]
    pub spread: Spread,
}

impl Case {
    /// Builds a case from each store's rounds, and the bytes that it wrote to disk during them.
    pub fn new(
        load: &Load,
        stores: &[Store],
        rounds: Vec<Vec<Round>>,
        disk_bytes: &[Option<u64>],
    ) -> Self {
        let mut ratios = Vec::new();
        for (ours, of) in stores.iter().zip(&rounds).filter(|(store, _)| store.is_ours) {
            for (other, to) in stores.iter().zip(&rounds).filter(|(store, _)| !store.is_ours) {
                let pairs = of.iter().zip(to);
                let spread = Spread::of(pairs.map(|(of, to)| of.per_second / to.per_second));
                ratios.push(Ratio { of: ours.name.clone(), to: other.name.clone(), spread });
            }
        }
        // Pops get no figure, since their disk bytes include refilling the collection.
        let is_alone = load.command.and_then(Command::filled_by).is_none();
        let per_write = |(rounds, bytes): (&Vec<Round>, &Option<u64>)| {
            let written: u64 = rounds.iter().map(|round| round.written).sum();
            bytes.filter(|_| written > 0 && is_alone).map(|bytes| bytes as f64 / written as f64)
        };
        let disk_bytes_per_write = rounds.iter().zip(disk_bytes).map(per_write).collect();
        let Load { reads, command, clients, pipeline, keys, .. } = *load;
        let peers = stores.iter().zip(&rounds).filter(|(store, _)| store.may_be_peer);
        let peer = peer::fastest(peers.map(|(store, rounds)| (&store.name[..], &rounds[..])));
        let peer = peer.map(str::to_string);
        Case { reads, command, clients, pipeline, keys, rounds, ratios, peer, disk_bytes_per_write }
    }

    /// Returns the case's title: its share of reads, or its command.
    pub fn title(&self) -> String {
        match (self.command, self.reads) {
            (Some(command), _) => command.name(),
            (None, 0) => "Writes".to_string(),
            (None, 100) => "Reads".to_string(),
            (None, reads) => format!("{reads} % reads"),
        }
    }

    /// Returns the case's label: its number of clients, and whatever differs from `settings`.
    pub fn label(&self, settings: &Settings) -> String {
        let Case { clients, pipeline, keys, .. } = *self;
        match (pipeline == settings.pipeline, keys == settings.keys) {
            (true, true) => clients.to_string(),
            (true, false) => format!("{clients} on one key"),
            (false, _) => format!("{clients} x {pipeline}"),
        }
    }

    /// The ratio of two stores as a cell of a table; empty if they are not compared.
    pub fn ratio(&self, of: &Store, to: &Store) -> String {
        let ratio = self.ratios.iter().find(|ratio| ratio.of == of.name && ratio.to == to.name);
        ratio.map_or(String::new(), |ratio| {
            let Spread { min, median, max } = ratio.spread;
            // A round with a stall must not read as zero.
            let digits = if min < 0.01 { 5 } else { 2 };
            format!("{median:.digits$} ({min:.digits$} to {max:.digits$})")
        })
    }

    /// The row of a store, below the [heads](Self::heads).
    fn row(&self, at: usize, stores: &[Store], settings: &Settings) -> Vec<String> {
        let rounds = &self.rounds[at];
        let median = |of: &dyn Fn(&Round) -> f64| Spread::of(rounds.iter().map(of)).median;
        let mut row = vec![
            self.label(settings),
            stores[at].name.clone(),
            grouped(median(&|round| round.per_second).round() as usize),
        ];
        for other in stores.iter().filter(|store| !store.is_ours) {
            row.push(self.ratio(&stores[at], other));
        }
        for (is_there, of) in self.latencies() {
            if is_there {
                let at = |quantile: &dyn Fn(Latency) -> f64| {
                    median(&|round| of(round).map_or(f64::NAN, quantile))
                };
                row.push(format!("{:.2}, {:.2}", at(&|it| it.p50), at(&|it| it.p99)));
            }
        }
        row.push(format!("{:.0}", median(&|round| round.nodes_cpu_us)));
        row.push(format!("{:.1}", median(&|round| round.client_cpu_us)));
        row.push(format!("{:.0}", median(&|round| round.memory_mib)));
        if self.reads < 100 {
            let bytes = self.disk_bytes_per_write[at];
            row.push(bytes.map_or(String::new(), |bytes| grouped(bytes.round() as usize)));
        }
        if settings.network.is_some() {
            let wires = || rounds.iter().filter_map(|round| round.wire);
            let traffic: Traffic = wires().map(|wire| wire.traffic).sum();
            row.push(match wires().map(|wire| wire.useful_bytes).sum::<u64>() {
                0 => String::new(),
                useful => format!("{:.2}", traffic.offered_bytes as f64 / useful as f64),
            });
            row.push(format!("{:.1}", traffic.overflow_percent()));
        }
        row
    }

    /// Writes and reads, and whether this case has them.
    fn latencies(&self) -> [(bool, Of<Option<Latency>>); 2] {
        [(self.reads < 100, |round| round.writes), (self.reads > 0, |round| round.reads)]
    }

    /// What the columns hold.
    fn heads(&self, stores: &[Store], settings: &Settings) -> Vec<String> {
        let mut heads = ["clients", "store", "operations/s"].map(str::to_string).to_vec();
        let others = stores.iter().filter(|store| !store.is_ours);
        heads.extend(others.map(|store| format!("times {}", store.name)));
        let [(has_writes, _), (has_reads, _)] = self.latencies();
        heads.extend(has_writes.then(|| "writes p50, p99 ms".to_string()));
        heads.extend(has_reads.then(|| "reads p50, p99 ms".to_string()));
        heads.extend(["nodes CPU µs", "client CPU µs", "nodes MiB"].map(str::to_string));
        heads.extend(has_writes.then(|| "disk bytes/write".to_string()));
        if settings.network.is_some() {
            heads.extend(["wire bytes/useful byte", "queue drops %"].map(str::to_string));
        }
        heads
    }
}

impl Report {
    /// Groups the cases by share of reads, with a title for each group.
    fn shares(&self) -> impl Iterator<Item = (String, &[Case])> {
        let shares = self.cases.chunk_by(|one, next| one.title() == next.title());
        shares.map(|cases| (cases[0].title(), cases))
    }

    /// A row for each store under each of these loads.
    fn table(&self, cases: &[Case]) -> Table {
        let rows = cases.iter().flat_map(|case| {
            (0..self.stores.len())
                .map(|at| case.row(at, &self.stores, &self.settings))
                .collect::<Vec<_>>()
        });
        Table { heads: cases[0].heads(&self.stores, &self.settings), rows: rows.collect() }
    }

    /// A row for each load and each Chainring cluster; `None` without a peer.
    fn beside_peers(&self) -> Option<Table> {
        let mut rows = Vec::new();
        for case in &self.cases {
            let measured = |at: usize| (&self.stores[at].name[..], &case.rounds[at][..]);
            let peer = self.stores.iter().position(|it| Some(&it.name) == case.peer.as_ref())?;
            for (at, store) in self.stores.iter().enumerate().filter(|(_, store)| store.is_ours) {
                let load =
                    format!("{}, {}", case.title().to_lowercase(), case.label(&self.settings));
                let ratio = case.ratio(store, &self.stores[peer]);
                rows.push(peer::row(load, measured(at), measured(peer), ratio));
            }
        }
        Some(Table { heads: peer::HEADS.map(str::to_string).to_vec(), rows })
    }

    /// What all loads have in common, in a paragraph.
    fn setting(&self) -> String {
        let Settings { keys, value, pipeline, rate, rounds, seconds, .. } = self.settings;
        let loop_of = match rate {
            None => "each sends its next operation when it gets a reply".to_string(),
            Some(rate) => format!(
                "{rate} operations per second are scheduled; latency counts from the scheduled \
                 time"
            ),
        };
        let at_once = if pipeline == 1 { String::new() } else { format!(", {pipeline} at once") };
        let log = if self.settings.fill_log { " The chains' retained logs are full." } else { "" };
        let clients = match self.settings.one_address {
            true => "all clients use the first node",
            false => "clients are spread over the nodes",
        };
        let network = match self.settings.ordinary_network {
            true => " Chainring has the mtu and the socket buffers of an ordinary network.",
            false => "",
        };
        let simulated = self.settings.network.map_or(String::new(), |network| {
            format!(" The nodes of each store, but not the clients, are connected by {network}.")
        });
        format!(
            "{} keys, values of {value} bytes; {clients}, and \
             {loop_of}{at_once}. Medians of {rounds} rounds of {seconds} s, with the stores \
             alternating; ratios compare adjacent rounds: median (min to max). CPU is per \
             operation and disk bytes are per write, both summed over all nodes.{log}{network}\
             {simulated}",
            grouped(keys as usize)
        )
    }

    /// The report as a page of HTML.
    pub fn page(&self) -> Result<String, String> {
        let mut page = Page::new("Chainring compared with other stores");
        page.paragraph(&format!("{}.", self.machine));
        for store in &self.stores {
            page.paragraph(&store.to_string());
        }
        page.paragraph(&self.setting());
        for (title, cases) in self.shares() {
            page.heading(&title);
            let shown: [(_, Of<f64>); 3] = [
                ("operations a second", |round| round.per_second),
                ("p99 in milliseconds", Round::p99),
                ("CPU µs of all nodes for an operation", |round| round.nodes_cpu_us),
            ];
            for (up, of) in shown {
                let point =
                    |case: &Case, at: usize| Some(Spread::of(case.rounds[at].iter().map(of)));
                let line = |(at, store): (usize, &Store)| {
                    (store.name.clone(), cases.iter().map(|case| point(case, at)).collect())
                };
                let lines = self.stores.iter().enumerate().map(line).collect();
                let clients = cases.iter().map(|case| case.label(&self.settings)).collect();
                page.chart(&Chart { across: "clients", up, cases: clients, lines }.draw()?);
            }
            page.table(&self.table(cases));
        }
        if let Some(table) = self.beside_peers() {
            page.heading(peer::TITLE);
            page.table(&table);
        }
        Ok(page.finish())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}.\n", self.machine)?;
        for store in &self.stores {
            writeln!(f, "- {store}")?;
        }
        writeln!(f, "\n{}", self.setting())?;
        for (title, cases) in self.shares() {
            write!(f, "\n**{title}**\n\n{}", self.table(cases))?;
        }
        if let Some(table) = self.beside_peers() {
            write!(f, "\n**{}**\n\n{table}", peer::TITLE)?;
        }
        Ok(())
    }
}
