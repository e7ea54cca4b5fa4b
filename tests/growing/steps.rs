//! The table of commands, on three chains in memory whose move is stopped at each step. One chain
//! is empty and down, and the server has not heard of any move.

use super::spanning::{call, creation, rows};
use crate::any_node::key_of_chain;
use crate::batches::client::Client;
use chainring::resp::{Chains, Failure, Lines, Position, ScanPage, Server, Service, Terms};
use chainring_commands::inputs::{Clock, Inputs};
use chainring_commands::internal::chain_of;
use chainring_commands::limits::Limits;
use chainring_commands::move_state::step::{Report, Step};
use chainring_commands::move_state::{Mode, Plan, Role, Route, Status};
use chainring_commands::mover::{Request, Wish, first_step, next_step};
use chainring_commands::shard_map::Selection;
use chainring_commands::{
    Answer, Answers, Header, Level, MemoryRows, Placement, RunWriter, execute_with, read_with,
};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Op, Outcome};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::UNIX_EPOCH;
use tokio::runtime::Runtime;

#[derive(Clone)]
struct InMemory(Arc<Mutex<State>>);

struct State {
    chains: Vec<MemoryRows>,
    down: Option<u32>,
    index: u64,
    /// The mover's next step, and the plan of its chain.
    next: Option<Request>,
    plan: Option<Plan>,
}

impl State {
    fn execute(&mut self, run: &[u8], is_read: bool) -> Option<Vec<u8>> {
        let chain = Some(chain_of(run).unwrap_or(0)).filter(|it| Some(*it) != self.down)?;
        let rows = &mut self.chains[chain as usize];
        let now = Clock::after(0, UNIX_EPOCH.elapsed().unwrap().as_micros() as i64);
        self.index += 1;
        Inputs::isolated(Level::NEWEST, Some(now), |inputs| {
            if is_read {
                return Some(read_with(inputs, run, rows, usize::MAX));
            }
            let done = execute_with(inputs, &[run], &[], self.index, rows);
            rows.apply(self.index, &done.writes);
            Some(done.replies.concat())
        })
    }

    fn take(&mut self, chain: u32, step: &Step) -> Option<Report> {
        let base = Placement { chains: 3, hash_tags: true }.into();
        let mut header = Header::at(Level::NEWEST, Limits::CHAIN);
        header.route = Some(Route { number: 0, chain, base });
        let mut run = RunWriter::new(&header);
        run.step(step);
        match Answers::new(&self.execute(run.as_bytes(), step.is_read())?).next() {
            Some(Answer::Report(report)) => Report::decode(report),
            other => panic!("{other:?}"),
        }
    }

    fn statuses(&mut self) -> Vec<Option<Status>> {
        (0..3).map(|chain| Some(self.take(chain, &Step::Status)?.status)).collect()
    }

    fn order(&mut self, keys: Selection, source: u32, target: u32) {
        let all = Vec::from_iter(self.statuses().into_iter().flatten());
        let wish = Wish { keys, source, target, mode: Mode::Force, watch_ms: 0 };
        self.take(0, &wish.order(&all).unwrap());
    }

    /// Takes one step of any mover, and returns its name.
    fn advance(&mut self) -> Option<String> {
        if self.next.is_none() {
            let all = self.statuses();
            let of = |own: &Status| Some((first_step(own, &all)?, own.ownership.plan().cloned()));
            let (request, plan) = all.iter().flatten().find_map(of)?;
            self.next = Some(request);
            self.plan = plan;
        }
        let (chain, step) = self.next.take()?;
        let name = format!("{step:?}").chars().take_while(char::is_ascii_alphabetic).collect();
        let report = self.take(chain, &step)?;
        self.next = next_step(self.plan.as_ref(), step, report);
        Some(name)
    }

    fn finish(&mut self) {
        while self.advance().is_some() {}
    }
}

impl InMemory {
    fn new(chains: usize) -> Self {
        let chains = vec![MemoryRows::default(); chains];
        InMemory(Arc::new(State { chains, down: None, index: 0, next: None, plan: None }.into()))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    fn serve(&self, runtime: &Runtime) -> SocketAddr {
        let server = runtime.block_on(Server::bind("127.0.0.1:0", self.clone(), Terms::default()));
        let server = server.unwrap();
        let address = server.local_addr().unwrap();
        runtime.spawn(server.serve(std::future::pending()));
        address
    }
}

impl Service for InMemory {
    fn chains(&self) -> Option<Chains> {
        #[expect(clippy::disallowed_methods, reason = "each run has a share of the admission")]
        let (sender, mut runs) = tokio::sync::mpsc::unbounded_channel();
        let count = self.state().chains.len() as u32;
        let (chains, _) = Chains::detached_at(Level::NEWEST, count, sender, Box::new(|| None));
        let memory = self.clone();
        tokio::spawn(async move {
            while let Some(run) = runs.recv().await {
                let answers = memory.state().execute(&run.bytes, run.reads.is_some());
                _ = run.reply_to.send(answers.map(Into::into).ok_or(Failure::Unavailable));
            }
        });
        Some(chains)
    }

    async fn call(&self, _: Key, _: Op, _: Reads) -> Outcome {
        unreachable!("commands go to the chains")
    }

    async fn scan(&self, _: Position, _: usize) -> Option<ScanPage> {
        None
    }

    async fn size(&self) -> Option<u64> {
        None
    }

    fn info(&self) -> Vec<(String, Lines)> {
        Vec::new()
    }
}

/// Sends each line on a connection of its own, since some wait for the deadline.
fn ask_all(server: SocketAddr, lines: &[String]) -> Vec<String> {
    let clients = Vec::from_iter(lines.iter().map(|line| {
        let mut client = Client::at(server);
        client.send(line);
        client
    }));
    clients.into_iter().map(|mut client| client.next().unwrap()).collect()
}

/// Compares three chains with one, after so many steps of a move. Returns the last of them.
fn compare_after(steps: usize) -> Option<String> {
    let runtime = Runtime::new().unwrap();
    let prefix = format!("{{{}}}", key_of_chain(0, 3));
    let mut rows = rows();
    rows.retain(|spec| call(spec, &prefix).contains(&prefix));
    let keys = Vec::from_iter(rows.iter().map(|spec| format!("{prefix}{}", spec.name())));
    let mut creations = Vec::from_iter(rows.iter().zip(&keys).map(|(it, key)| creation(it, key)));
    creations.push(format!("SET {} 1", key_of_chain(0, 3)));
    let calls = Vec::from_iter(rows.iter().zip(&keys).map(|(spec, key)| call(spec, key)));

    let memory = InMemory::new(3);
    let one = InMemory::new(1).serve(&runtime);
    ask_all(one, &creations);
    ask_all(memory.serve(&runtime), &creations);
    let mut state = memory.state();
    state.order(Selection::ALL, 2, 1);
    state.finish();
    state.order(Selection { prefix: prefix.into_bytes(), ..Selection::ALL }, 0, 1);
    state.down = Some(2);
    let last = (0..steps).try_fold("Order".to_string(), |_, _| state.advance())?;
    let is_sealed = matches!(state.statuses()[0].as_ref()?.ownership.role, Role::Sealed(..));
    drop(state);

    let three = memory.serve(&runtime);
    let compare = |lines: &[String], may_refuse: bool| {
        let replies = lines.iter().zip(ask_all(three, lines));
        let taken = replies.filter(|(_, reply)| !(may_refuse && reply.starts_with("-TRYAGAIN")));
        let (lines, replies): (Vec<_>, Vec<_>) =
            taken.map(|(it, reply)| (it.clone(), reply)).unzip();
        for ((line, reply), expected) in lines.iter().zip(replies).zip(ask_all(one, &lines)) {
            assert_eq!(reply, expected, "{line}, after step {steps}, {last}");
        }
    };
    compare(&["DBSIZE", "KEYS *getex", "KEYS ?"].map(String::from), is_sealed);
    compare(&calls, is_sealed);
    memory.state().finish();
    // The keys that were given a second to live may be gone by now.
    let lasts = |key: &&String| !["expire", "setex"].iter().any(|name| key.contains(name));
    compare(&Vec::from_iter(keys.iter().filter(lasts).map(|key| format!("DUMP {key}"))), false);
    Some(last)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn three_chains_answer_as_one_does_at_each_step_of_a_move() {
    let steps = BTreeSet::from_iter((0..).map_while(compare_after));
    let all = "Advance Apply Begin EndOrder Erase Finish Open Order Read Seal";
    assert_eq!(Vec::from_iter(steps).join(" "), all);
}
