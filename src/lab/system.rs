//! The flags that describe a custom system, for `chainring check` and `chainring explore`.

use chainring_proofs::internal::catalogue::{ActorSystem, custom};
use clap::Args;

const HEADING: &str = "Your own system (after `chain` or `ring`)";

/// The sizes and the operations of a system.
#[derive(Args, Debug)]
pub struct SystemArgs {
    /// How many members the first view has. A ring keeps a key on three of them. [default: 3]
    #[arg(long, value_name = "N", help_heading = HEADING)]
    replicas: Option<u8>,
    /// How many clients there are, each with its own gateway. [default: one for each --ops, or 1]
    #[arg(long, value_name = "N", help_heading = HEADING)]
    clients: Option<u8>,
    /// A client's operations: `get KEY`, `set KEY VALUE`, `incr KEY` or `del KEY`, with commas
    /// between them. KEY is x, or on a chain also y. Repeat the flag for clients that differ.
    /// [default: "incr x, get x"]
    #[arg(long, value_name = "LIST", help_heading = HEADING)]
    ops: Vec<String>,
    /// How many crashes there may be, each with a restart. Also for `check --from`. [default: 0]
    #[arg(long, value_name = "N", help_heading = HEADING)]
    pub crashes: Option<u8>,
    /// How many view changes there may be. [default: two for each joiner]
    #[arg(long, value_name = "N", help_heading = HEADING)]
    views: Option<u8>,
    /// How many further nodes ask to join. [default: 0]
    #[arg(long, value_name = "N", help_heading = HEADING)]
    joiners: Option<u8>,
    /// How many coordinators decide the views. [default: 1]
    #[arg(long, value_name = "N", help_heading = HEADING)]
    coordinators: Option<u8>,
    /// Switch on deadlines, repairs and the other features of a node that multiply the states.
    #[arg(long, help_heading = HEADING)]
    all_features: bool,
}

impl SystemArgs {
    /// Builds the custom model that the flags or a name describe, if they describe one.
    pub fn entry(&self, models: &[String]) -> Result<Option<ActorSystem>, String> {
        let settings = self.settings();
        match models {
            _ if settings.is_empty() && !models.iter().any(|it| custom::is_custom(it)) => Ok(None),
            [model] => custom::entry(&format!("{model}{settings}")).map(Some),
            _ => Err("a custom system is checked alone: name only `chain` or `ring`".into()),
        }
    }

    /// Spells the flags as the part of a model's name that follows the protocol.
    pub fn settings(&self) -> String {
        let numbers = [
            ("replicas", self.replicas),
            ("joiners", self.joiners),
            ("coordinators", self.coordinators),
            ("clients", self.clients),
            ("crashes", self.crashes),
            ("views", self.views),
        ];
        let numbers = numbers.into_iter().filter_map(|(flag, n)| Some(format!(",{flag}={}", n?)));
        let words = |op: &str| op.split_whitespace().collect::<Vec<_>>().join("_");
        let ops = self.ops.iter().map(|list| list.split(',').map(words).collect::<Vec<_>>());
        let features = self.all_features.then(|| ",all-features".to_string());
        numbers.chain(ops.map(|ops| format!(",ops={}", ops.join("+")))).chain(features).collect()
    }
}
