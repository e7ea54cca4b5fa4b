//! Models of `import --follow`, with clients, two importers and a source that may lose data.
//!
//! A chain is its rows, on which the node's own commands run. An importer takes its decisions with
//! the command's own functions. It may stop for good or go on late after any step, which covers
//! crashes and delayed requests, and it sends each request twice. A mutant hides a fact from that
//! code, so the code has no switches.

mod chain;
mod source;
mod world;

use super::System;
use source::Write;
use stateright::{Model, Property};
use world::{Action, ClientWrite, Event, Rule, Setup, World};

const KEPT: &str = "no write of a client is undone";
const EQUAL: &str = "a finished move has the source's data";
const FINAL: &str = "a finished move is final";
const ONLY_COPY: &str = "a source that lacks writes deletes nothing";

const BASE: Setup = Setup {
    chains: 1,
    writes: &[],
    clients: &[],
    expires: false,
    replaces: false,
    fails: false,
    lacks: None,
};

/// Returns the models with their mutants.
pub(super) fn systems() -> Vec<System> {
    let clients = &[ClientWrite::Set, ClientWrite::Delete, ClientWrite::Flush];
    vec![
        System::new(
            "import-clients",
            "1 chain and 2 starts of importers; a client's write; the source deletes or flushes",
            move |lacks| Setup { writes: &[Write::Expire, Write::Flush], clients, lacks, ..BASE },
            &[
                ("clients' keys are not recorded", Rule::RecordsKeys, KEPT),
                ("an importer goes on after a flush", Rule::ChecksOwner, KEPT),
                ("a finished move is not marked", Rule::MarksFinish, FINAL),
            ],
        ),
        System::new(
            "import-expiry",
            "1 chain and 2 starts of importers with --replace; a client's SET; the source renews or \
             expires a key",
            |lacks| Setup {
                writes: &[Write::Persist],
                clients: &[ClientWrite::Set],
                expires: true,
                replaces: true,
                lacks,
                ..BASE
            },
            &[
                ("an import resumes after an expiry", Rule::NotesExpiry, EQUAL),
                ("imported keys expire by the clock", Rule::DelaysExpiry, EQUAL),
            ],
        ),
        System::new(
            "import-sources",
            "2 chains and 2 starts of importers; the source writes, and fails over, restarts \
             empty or leaves a lagging replica",
            |lacks| Setup { chains: 2, writes: &[Write::Increment], fails: true, lacks, ..BASE },
            &[
                ("any source may replace an import", Rule::ChecksLog, ONLY_COPY),
                ("a promoted source has all writes", Rule::ChecksOffset, ONLY_COPY),
                ("a replica has all writes", Rule::ChecksLag, ONLY_COPY),
                ("a chain that is ahead skips nothing", Rule::SkipsApplied, EQUAL),
            ],
        ),
    ]
}

impl Model for Setup {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World::new(self)]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend(world.actions(self));
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut next = world.clone();
        next.event = next.step(self, action);
        Some(next)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Attach(at, true) => format!("importer {at} attaches"),
            Action::Attach(at, false) => format!("importer {at} attaches, and needs a snapshot"),
            Action::Send(at, request) => format!("importer {at} sends {request}"),
            Action::Read(at) => format!("importer {at} reads a write of the source"),
            Action::Finish(at) => format!("importer {at} finds that it has all writes"),
            Action::Client(write) => format!("a client sends {}", write.command()),
            Action::Source(write) => format!("the source logs {}", write.command()),
            Action::FailOver(kept) => format!("a replica with {kept} writes replaces the source"),
            Action::LosePrimary(kept) => format!("only a replica with {kept} writes is left"),
            Action::Restart => "the source restarts empty".into(),
            Action::Wait => "the key's deadline and the import's lease pass".into(),
            Action::Sweep => "the chain deletes due keys".into(),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        type Claim = Property<Setup>;
        let mut all = vec![
            Claim::always(KEPT, |_, world| world.keeps_client_write()),
            Claim::always(EQUAL, |_, world| world.event != Some(Event::FinishedWrongly)),
            Claim::always(FINAL, |_, world| world.event != Some(Event::ChangedFinished)),
            Claim::always(ONLY_COPY, |_, world| world.event != Some(Event::DeletedOnlyCopy)),
            Claim::sometimes("a move finishes", |_, it| it.event == Some(Event::Finished)),
            Claim::sometimes("an import resumes", |_, it| it.event == Some(Event::Resumed)),
            Claim::sometimes("an import starts again", |_, it| it.event == Some(Event::Reloaded)),
            Claim::sometimes("an importer is refused", |_, it| it.event == Some(Event::Refused)),
        ];
        if !self.clients.is_empty() {
            all.push(Claim::sometimes("a conflict", |_, it| it.event == Some(Event::Conflict)));
        }
        all
    }
}
