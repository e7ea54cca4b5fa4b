//! The configuration of a `front-*` model.

use super::invariants::of_front_doors;
use super::reached::Reached;
use super::world::{Connection, FrontModel, ProofActor, Seen, witness};
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::history::linearizable::Command;
use crate::history::spell;
use chainring_model::Without;
use chainring_model::front::Exchange;
use chainring_model::kv::Key;
use stateright::actor::Id;
use std::fmt::{self, Display, Formatter};

/// A system to check: a cluster, and a connection for each client.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The commands that each client pipelines, in order.
    pub clients: Vec<Vec<(Key, Command)>>,
    /// Whether the deadline of a write may pass at any moment.
    pub deadlines: bool,
    /// The maximum number of a client's commands admitted at a time, or `None` for no limit. With a
    /// limit, a queued read may be cancelled at any moment, which makes room for another command.
    pub room: Option<usize>,
    /// The model's reachability goals.
    pub reached: Vec<Reached>,
}

impl Setup {
    /// Builds the model of this system.
    pub fn model(&self, mechanisms: Without, pruning: Pruning) -> FrontModel {
        let (mut seen, mut actors) = (Seen::default(), vec![ProofActor::Cluster]);
        for commands in &self.clients {
            seen.call(Id::from(actors.len()), commands);
            let (commands, deadlines, room) = (commands.clone(), self.deadlines, self.room);
            let connection = Connection { commands, deadlines, room, mechanisms };
            actors.push(ProofActor::Connection(connection));
        }
        let model = Checked::new(seen).pruning(pruning).witness(witness);
        let model = actors.into_iter().fold(model, |model, actor| model.actor(actor, None));
        let reached = self.reached.iter().map(|reached| reached.property());
        of_front_doors().into_iter().chain(reached).fold(model, Checked::property)
    }
}

impl Display for Setup {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("a map in place of the cluster")?;
        for commands in &self.clients {
            let commands = commands.iter().map(|(key, command)| match command {
                Command::Operation(op) => spell(key, op),
                Command::Exchange(Exchange(op)) => format!("{} and get", spell(key, op)),
            });
            write!(f, ", client ({})", commands.collect::<Vec<_>>().join(", "))?;
        }
        f.write_str(", duplicating network")?;
        if self.deadlines {
            f.write_str(", deadlines of writes at any moment")?;
        }
        if let Some(room) = self.room {
            write!(f, ", {room} commands let in at a time, waiting reads withdrawn at any moment")?;
        }
        Ok(())
    }
}
