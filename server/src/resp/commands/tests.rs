//! Tests of the command table, and helpers that run a command without a connection or a cluster.

use super::{COMMANDS, OF_CHAINS};
use crate::resp::command::{Action, Call, Command, CommandResult};
use crate::resp::service::DynService;
use crate::resp::settings::Settings;
use crate::resp::shared::{Limits, Shared};
use crate::resp::users::Rights;
use crate::resp::{Executor, Lines, Position, ScanPage, Service, compat};
use chainring_commands::shard_map::{Base, ShardMap};
use chainring_commands::{Level, Reply};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Op, Outcome, Refusal};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// A service that is always unavailable.
#[derive(Clone)]
struct Nowhere;

impl Service for Nowhere {
    async fn call(&self, _: Key, _: Op, _: Reads) -> Outcome {
        Outcome::Refused(Refusal::Unavailable)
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

/// Runs a command as a new connection with id 1, and returns its immediate reply as text.
pub(super) fn reply_to(line: &str) -> String {
    match done(line, true) {
        Ok(Action::Reply(reply)) | Err(reply) => text(reply),
        Ok(Action::LastReply(reply)) => format!("{}, and closes", text(reply)),
        Ok(Action::Exclusive(_)) => "alone".to_string(),
        Ok(Action::Split(_) | Action::Run(_) | Action::AfterDelivery { .. }) => {
            panic!("{line} asks the cluster")
        }
    }
}

fn done(line: &str, has_chains: bool) -> CommandResult {
    let words: Vec<_> = line.split(' ').map(str::as_bytes).collect();
    #[expect(clippy::disallowed_methods, reason = "nothing is sent")]
    let (runs, _) = tokio::sync::mpsc::unbounded_channel();
    let executor =
        has_chains.then(|| Executor::detached_at(Level::NEWEST, 1, runs, Box::new(|| None)).0);
    let shared = Shared::new(Limits::default().into(), executor);
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 6379));
    let client = shared.clients.register(1, 0, (address, address));
    shared.guard.log_in_default(&client);
    let service: Arc<dyn DynService> = Arc::new(Nowhere);
    let mut call = Call {
        command: &Command::NEW,
        row: &Command::NEW,
        words: &words,
        map: &ShardMap::new(Base::ONE),
        client: &client,
        settings: &mut Settings::default(),
        service: &service,
        table: if has_chains { &OF_CHAINS } else { &compat::TABLE },
        shared: &shared,
    };
    call.resolve()?;
    (call.row.run)(&mut call)
}

fn text(reply: Reply) -> String {
    match reply {
        Reply::Error(text) => text.into_owned(),
        reply => format!("{reply:?}"),
    }
}

fn complaint(line: &str) -> Option<String> {
    done(line, true).err().map(text)
}

#[test]
fn the_table_has_no_name_twice_and_says_something_of_each() {
    let subcommands = COMMANDS.iter().map(|command| command.subcommands.iter().collect());
    for table in std::iter::once(COMMANDS.to_vec()).chain(subcommands) {
        for command in &table {
            assert_eq!(table.iter().filter(|other| other.name == command.name).count(), 1);
            assert!(!command.summary.is_empty(), "{}", command.name);
            assert_eq!(command.name, command.name.to_ascii_uppercase());
        }
    }
}

/// A user's key patterns are enforced only for the key positions declared in the command table.
#[test]
fn what_reads_or_writes_names_its_keys_or_is_known_to_concern_all() {
    let all = ["KEYS", "SCAN", "DBSIZE", "FLUSHALL", "FLUSHDB", "MONITOR"];
    for command in &compat::TABLE.commands {
        let needs = command.flags.needs;
        let touches = needs.has(Rights::READ) || needs.has(Rights::WRITE);
        let names = command.keys.0 > 0;
        assert_eq!(touches, names || all.contains(&command.name), "{}", command.name);
    }
}

/// A handler may assume only that its arguments match the arity in the command table.
#[test]
fn no_command_panics_at_the_fewest_words_that_its_row_allows_or_at_a_few_more() {
    for (table, has_chains) in [(&OF_CHAINS, true), (&compat::TABLE, false)] {
        for (name, row) in table.rows() {
            let name = name.replace('|', " ");
            let fewest = row.arity.unsigned_abs() as usize;
            for filler in ["1", "x", "get"] {
                for more in 0..4 {
                    let given = name.split(' ').count();
                    let fillers = (fewest + more).saturating_sub(given);
                    let line = format!("{name}{}", format!(" {filler}").repeat(fillers));
                    let _ = done(&line, has_chains);
                }
            }
        }
    }
}

#[test]
fn complaints_are_in_redis_words() {
    assert_eq!(complaint("get k"), None);
    assert_eq!(complaint("Client SetName x"), None);
    let arity = |name| Some(format!("ERR wrong number of arguments for '{name}' command"));
    assert_eq!(complaint("GET"), arity("get"));
    assert_eq!(complaint("GET a b"), arity("get"));
    assert_eq!(complaint("CLIENT"), arity("client"));
    assert_eq!(complaint("CLIENT SETNAME"), arity("client|setname"));
    let text = "ERR unknown subcommand 'wat'. Try CLIENT HELP.";
    assert_eq!(complaint("client wat"), Some(text.to_string()));
    let text = "ERR unknown command 'WAT', with args beginning with: 'l' 'a' ";
    assert_eq!(complaint("WAT l a"), Some(text.to_string()));
}
