//! `CHAINRING`: a node's status and backups, and operators' requests to change the membership.

use super::backup::BACKUP;
use super::chains::{ACCEPTLOSS, ALLCHAINS, CANCELMOVE, CHAINS, CLOSECHAIN, GIVEUPVOTERS, MOVE};
use super::operations::{BEGINCHANGE, BEGINTASK, OUTCOME};
use super::restore::{BEGINRESTORE, ENDRESTORE, LASTRESTORE, USERESTORE};
use crate::resp::MembershipRequest;
use crate::resp::command::{ADMIN, Action, Call, Command, CommandResult, HELP, LOCAL};
use crate::resp::secrets::Secrets;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::words::{NO_NODE, NOT_AN_INTEGER};
use chainring_commands::Reply;
use chainring_model::roster::{Objection, against_removal};
use stateright::actor::Id;

const ROW: Command = Command { flags: LOCAL, group: "server", ..Command::NEW };

pub(super) const CHAINRING: Command = Command {
    name: "CHAINRING",
    arity: -2,
    secrets: Secrets::Settings,
    summary: "Commands specific to Chainring.",
    subcommands: &[
        STATUS,
        OBJECTION,
        BACKUP,
        JOIN,
        LEAVE,
        FORCEREMOVE,
        REFORM,
        REBOOTSTRAP,
        BEGINANEW,
        COORDINATORS,
        RECOVER,
        CHAINS,
        MOVE,
        CANCELMOVE,
        CLOSECHAIN,
        ALLCHAINS,
        ACCEPTLOSS,
        GIVEUPVOTERS,
        BEGINCHANGE,
        BEGINTASK,
        OUTCOME,
        LASTRESTORE,
        BEGINRESTORE,
        USERESTORE,
        ENDRESTORE,
        HELP,
    ],
    ..ROW
};

const STATUS: Command = Command {
    name: "STATUS",
    arity: 2,
    summary: "Returns this node's view of its chains or its ring, as JSON. `chainring status` \
        asks all nodes.",
    run: status,
    ..ROW
};

const OBJECTION: Command = Command {
    name: "OBJECTION",
    arity: -4,
    summary: "Says why this replica's node must stay in the ring while only these actors answer: \
              `running`, `no-majority` or `needed`, or nil if it may be removed. It is refused if \
              this node's view is older than the epoch. `chainring replace` and `forget` use it.",
    arguments: &[
        Argument::new("epoch", Kind::Integer),
        Argument::new("replica", Kind::Integer),
        Argument::new("actor", Kind::Integer).optional().many(),
    ],
    run: objection,
    ..ROW
};

const JOIN: Command = Command {
    name: "JOIN",
    arity: 2,
    flags: ADMIN,
    summary: "Brings this node back into its chain or the ring. It fetches the data that it lacks.",
    run: |call| order(call, MembershipRequest::Belong(true)),
    ..ROW
};

const LEAVE: Command = Command {
    name: "LEAVE",
    arity: 2,
    flags: ADMIN,
    summary: "Removes this node from its chain or the ring. It stays if its chain turns out to \
              have no member to spare. `chainring leave` also hands its role as a coordinator on.",
    run: |call| order(call, MembershipRequest::Belong(false)),
    ..ROW
};

const FORCEREMOVE: Command = Command {
    name: "FORCEREMOVE",
    arity: -3,
    flags: ADMIN,
    summary: "Removes failed nodes from the view of this epoch: those with these replica ids, or \
              on a ring all. Writes that only they had are lost. `chainring force-remove` does \
              this with checks.",
    arguments: &[
        Argument::new("epoch", Kind::Integer),
        Argument::new("replica", Kind::Integer).optional().many(),
    ],
    run: reform,
    ..ROW
};

const REFORM: Command =
    Command { name: "REFORM", summary: "The older name of FORCEREMOVE.", ..FORCEREMOVE };

const REBOOTSTRAP: Command = Command {
    name: "REBOOTSTRAP",
    arity: 3,
    flags: ADMIN,
    summary: "Restarts a chain from this node's data, after its only member in the view of this \
              epoch was lost. Writes that only that member had are lost. `chainring force-remove \
              --from` does this with checks.",
    arguments: &[Argument::new("epoch", Kind::Integer)],
    run: |call| order(call, MembershipRequest::BeginAnew(epoch(call)?)),
    ..ROW
};

const BEGINANEW: Command =
    Command { name: "BEGINANEW", summary: "The older name of REBOOTSTRAP.", ..REBOOTSTRAP };

const COORDINATORS: Command = Command {
    name: "COORDINATORS",
    arity: -4,
    flags: ADMIN,
    summary: "Asks the coordinators of the view of this epoch to change their set to these actor \
              ids, by adding, removing or replacing one. `chainring coordinators` does this with \
              checks.",
    arguments: &[
        Argument::new("epoch", Kind::Integer),
        Argument::new("coordinator", Kind::Integer).many(),
    ],
    run: |call| done(call.service.change_coordinators(epoch(call)?, &actors(call)?)),
    ..ROW
};

const RECOVER: Command = Command {
    name: "RECOVER",
    summary: "Makes these actor ids the coordinators without consensus, after most of those in the \
              view of this epoch were lost. Acknowledged writes can be lost. `chainring recover` \
              does this with checks.",
    run: |call| done(call.service.impose_coordinators(epoch(call)?, &actors(call)?)),
    ..COORDINATORS
};

fn status(call: &mut Call<'_>) -> CommandResult {
    let status = call.service.status().ok_or(NO_NODE)?;
    Ok(Action::Reply(Reply::text(&status)))
}

fn objection(call: &mut Call<'_>) -> CommandResult {
    let epoch = epoch(call)?;
    let ids = Vec::from_iter(actors(call)?.into_iter().map(|actor| Id::from(actor as usize)));
    let view = call.shared.mode.executor().ok_or(NO_NODE)?.node().ring_view();
    let Some(view) = view.filter(|view| view.epoch >= epoch) else {
        return done(Err(format!("this node knows no ring of epoch {epoch} or later")));
    };
    let answering = ids[1..].iter().copied().collect();
    let first = against_removal(&view, ids[0], &answering).first().copied();
    Ok(Action::Reply(first.map(objection_word).map_or(Reply::Nil, Reply::text)))
}

/// Returns the reply of `CHAINRING OBJECTION` for an objection.
pub(crate) fn objection_word(objection: Objection) -> &'static str {
    match objection {
        Objection::Running => "running",
        Objection::NoMajority => "no-majority",
        Objection::Needed => "needed",
    }
}

fn reform(call: &mut Call<'_>) -> CommandResult {
    order(call, MembershipRequest::Reform(epoch(call)?, actors(call)?))
}

/// Parses the actor ids that follow the epoch.
fn actors(call: &Call<'_>) -> Result<Vec<u32>, Reply> {
    let actor = |at| u32::try_from(call.integer(at)?).map_err(|_| NOT_AN_INTEGER);
    (3..call.words.len()).map(actor).collect()
}

fn epoch(call: &Call<'_>) -> Result<u64, Reply> {
    u64::try_from(call.integer(2)?).map_err(|_| NOT_AN_INTEGER)
}

/// Submits an operator's request to the service.
fn order(call: &Call<'_>, order: MembershipRequest) -> CommandResult {
    done(call.service.order(order))
}

fn done(result: Result<(), String>) -> CommandResult {
    match result {
        Ok(()) => Ok(Action::Reply(Reply::OK)),
        Err(why) => Err(Reply::Error(format!("ERR {why}").into())),
    }
}

#[cfg(test)]
mod tests {
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn without_a_node_nobody_takes_orders() {
        let no_node = "ERR this server is not attached to a cluster node";
        for line in [
            "CHAINRING STATUS",
            "CHAINRING JOIN",
            "CHAINRING LEAVE",
            "CHAINRING REFORM 1 2",
            "CHAINRING BEGINANEW 1",
            "CHAINRING FORCEREMOVE 1 2",
            "CHAINRING REBOOTSTRAP 1",
            "CHAINRING COORDINATORS 1 2",
            "CHAINRING RECOVER 1 2",
        ] {
            assert_eq!(reply_to(line), no_node, "{line}");
        }
        for line in [
            "CHAINRING REFORM -1",
            "CHAINRING BEGINANEW -1",
            "CHAINRING REFORM x",
            "CHAINRING REFORM 1 4294967296",
        ] {
            assert_eq!(reply_to(line), "ERR value is not an integer or out of range", "{line}");
        }
    }

    #[test]
    fn only_a_node_of_a_ring_judges_a_removal_from_it() {
        let no_ring = "ERR this node knows no ring of epoch 1 or later";
        assert_eq!(reply_to("CHAINRING OBJECTION 1 2"), no_ring);
    }
}
