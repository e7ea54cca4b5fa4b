//! Re-bootstraps a chain from older data, after its only member is lost with its disk.
//!
//! Writes that the member acknowledged alone are on no other disk. So the operator must name the
//! node to restart from, and accept the loss. The command is refused while the member answers this
//! program, or any coordinator of the deciding majority.

use super::{AGAIN, CONFIRMATIONS, PATIENCE, ReformArgs};
use crate::cli::common::chains::OLD_PLACEMENT;
use crate::cli::common::confirm::confirm;
use crate::cli::common::plural::count;
use crate::cli::me;
use crate::cli::status::{self, Chain, NodeOfChain};
use chainring::internal::ClusterFile;
use chainring_model::chain::encoding::REBOOTSTRAPPED;
use chainring_model::internal::INDEX_BITS;
use std::process::ExitCode;
use std::time::Instant;

/// A planned re-bootstrap: its source, and what it loses.
#[derive(Debug, Eq, PartialEq)]
struct Anew {
    chain: u32,
    epoch: u64,
    lost: u32,
    from: u32,
    committed: u64,
    keys: u64,
}

/// Tells the node to re-bootstrap the chain, and waits for the coordinators' decision.
pub(super) fn run(args: &ReformArgs, cluster: &ClusterFile, node: u32) -> Result<ExitCode, String> {
    let of_node = cluster.node(node).map_err(|error| error.to_string())?;
    let look = || -> Result<Chain, String> {
        let report = super::chain::look(&args.cluster, cluster)?;
        let chain = report.chains.into_iter().find(|chain| chain.chain == of_node.chain);
        chain.ok_or_else(|| format!("there is no chain {}", of_node.chain))
    };
    let anew = judge(&look()?, node)?;
    let Anew { chain, epoch, lost, from, committed, keys } = &anew;
    say!(
        "chain {chain}, epoch {epoch}: its only member, node {lost}, will be removed with its \
         data."
    );
    say!(
        "The chain will be re-bootstrapped from node {from}: {}, committed up to index \
         {committed}.",
        count(keys, "key", "keys")
    );
    say!(
        "Writes acknowledged after node {from} left the chain may be lost. If node {lost} can be \
         started"
    );
    say!("again with its disk, do that instead: nothing is lost then.");
    let report = super::chain::look(&args.cluster, cluster)?;
    let is_down = |it: &Chain| it.members().all(|member| member.unreachable.is_some());
    if report.chains.iter().any(|it| it.chain != *chain && is_down(it)) {
        say!("{OLD_PLACEMENT}");
    }
    if !args.yes {
        confirm(CONFIRMATIONS, "nothing was changed", || check_still_due(&look()?, &anew))?;
    }
    let start = Instant::now();
    let mut refused = None;
    let mut epoch = *epoch;
    while start.elapsed() < PATIENCE {
        refused = status::order(cluster, of_node, &["BEGINANEW", &epoch.to_string()]).err();
        std::thread::sleep(AGAIN);
        let now = look()?;
        if is_rebootstrapped(&now, &anew) {
            // A node that had left would take no lease.
            status::order(cluster, of_node, &["JOIN"]).map_err(|why| {
                format!("re-bootstrapped, but run `{} join --id {node}`: {why}", me())
            })?;
            say!(
                "re-bootstrapped: chain {chain} is at epoch {} with the data that node {from} had \
                 at index {committed}. Node {lost} was removed: if it comes back, this data \
                 replaces its own.",
                now.epoch
            );
            return Ok(ExitCode::SUCCESS);
        }
        if now.epoch != epoch {
            // The coordinators first drop the node, if it is the lost member's learner.
            check_still_due(&now, &anew)?;
            epoch = now.epoch;
        }
    }
    // Only releases before 0.1.11 say this, of any learner.
    if refused.as_ref().is_some_and(|why| why.contains("in the middle of a state transfer")) {
        return Err(format!("node {from} runs an earlier release: upgrade it, and try again"));
    }
    let refused = refused.map(|why| format!(" (node {from} said: {why})")).unwrap_or_default();
    Err(format!(
        "the coordinators did not decide within {} s: a majority of them must be up, and must not \
         hear from node {lost}{refused}. If most coordinators are lost, run `recover` first",
        PATIENCE.as_secs()
    ))
}

/// Fails unless the same re-bootstrap would be planned now.
fn check_still_due(chain: &Chain, anew: &Anew) -> Result<(), String> {
    let why = match judge(chain, anew.from) {
        Ok(now) if now == Anew { epoch: chain.epoch, ..*anew } => return Ok(()),
        Ok(_) => String::new(),
        Err(why) => format!(" ({why})"),
    };
    Err(format!(
        "chain {} has changed meanwhile{why}. Check `{} status` before you try again",
        chain.chain,
        me()
    ))
}

/// Returns whether the planned re-bootstrap has happened. The view shows that only until another
/// node joins, but the log's index keeps the epoch in which its history began.
fn is_rebootstrapped(chain: &Chain, anew: &Anew) -> bool {
    let head = chain.members().next().filter(|head| head.node == Some(anew.from));
    head.is_some_and(|head| {
        let began = head.replica.as_ref().map(|replica| replica.committed >> INDEX_BITS);
        chain.allowed == REBOOTSTRAPPED || began > Some(anew.epoch)
    })
}

/// Plans a re-bootstrap from node `from`, or explains why it is impossible.
fn judge(chain: &Chain, from: u32) -> Result<Anew, String> {
    let members: Vec<&NodeOfChain> = chain.members().collect();
    let [member] = members[..] else {
        return Err(format!(
            "chain {} has {} members, and --from needs exactly one: first remove the other failed \
             members with `{} force-remove NODE`",
            chain.chain,
            members.len(),
            me()
        ));
    };
    let lost = member.node.ok_or("its only member is not in the cluster file")?;
    if member.unreachable.is_none() {
        return Err(format!("node {lost} answers, so its data is not lost: nothing was changed"));
    }
    let place = |node: u32| chain.nodes.iter().find(|place| place.node == Some(node));
    let own = place(from).ok_or_else(|| format!("node {from} is not in chain {}", chain.chain))?;
    let Some(replica) = &own.replica else {
        let why = own.unreachable.as_deref().unwrap_or("it does not answer");
        return Err(format!("node {from} cannot be asked: {why}"));
    };
    if !replica.whole {
        return Err(format!(
            "node {from} has begun a state transfer from node {lost} and not finished it, so it \
             has no complete data: choose another node"
        ));
    }
    let newer = chain.nodes.iter().filter(|place| {
        let other = place.replica.as_ref().filter(|other| other.whole);
        other.is_some_and(|other| other.committed > replica.committed)
    });
    if let Some(NodeOfChain { node: Some(other), .. }) =
        newer.max_by_key(|place| place.replica.as_ref().map_or(0, |replica| replica.committed))
    {
        return Err(format!("node {other} has newer data than node {from}: use that one"));
    }
    Ok(Anew {
        chain: chain.chain,
        epoch: chain.epoch,
        lost,
        from,
        committed: replica.committed,
        keys: replica.keys,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::status::{Replica, Role};

    fn place(node: u32, role: Role, committed: Option<u64>) -> NodeOfChain {
        NodeOfChain {
            node: Some(node),
            actor: node,
            resp: None,
            role,
            unreachable: committed.is_none().then(|| "gone".to_string()),
            version: None,
            replica: committed.map(|committed| Replica {
                epoch: 7,
                lease: None,
                committed,
                lag: None,
                keys: 3,
                learning: None,
                learned: None,
                whole: ![2, 5].contains(&node),
                wants_to_join: true,
                unheard_by: Vec::new(),
            }),
        }
    }

    fn chain(nodes: Vec<NodeOfChain>) -> Chain {
        let coordinators = Vec::new();
        Chain { chain: 1, epoch: 7, min_copies: Some(1), allowed: None, nodes, coordinators }
    }

    #[test]
    fn only_a_new_history_at_the_named_node_counts_as_the_result() {
        let anew = Anew { chain: 1, epoch: 7, lost: 1, from: 3, committed: 40, keys: 3 };
        let is_done = |head, committed, allowed| {
            let nodes = vec![place(head, Role::Head, committed), place(4, Role::Tail, committed)];
            is_rebootstrapped(&Chain { epoch: 12, allowed, ..chain(nodes) }, &anew)
        };
        assert!(is_done(3, Some(40), REBOOTSTRAPPED), "the node has yet to install the view");
        assert!(is_done(3, Some(8 << INDEX_BITS), Some(2)));
        assert!(!is_done(4, Some(8 << INDEX_BITS), Some(2)), "another node was the source");
        assert!(!is_done(3, Some(90), Some(2)), "the lost member came back, and was removed");
        assert!(!is_done(3, Some(7 << INDEX_BITS), Some(2)), "that re-bootstrap came before");
        assert!(!is_done(3, None, Some(2)));
    }

    #[test]
    fn a_chain_begins_anew_only_where_nothing_else_is_left() {
        let alone = |first, third| {
            chain(vec![
                place(1, Role::HeadAndTail, first),
                place(2, Role::Learner, Some(99)),
                place(3, Role::Removed, Some(40)),
                place(4, Role::Removed, third),
                place(5, Role::Removed, Some(90)),
            ])
        };
        let anew = judge(&alone(None, Some(30)), 3).expect("node 1 is lost");
        assert_eq!((anew.lost, anew.from, anew.committed), (1, 3, 40));
        let mut waiting = alone(None, None);
        waiting.nodes[1] = place(6, Role::Learner, Some(45));
        assert_eq!(judge(&waiting, 6).map(|it| it.committed), Ok(45));
        for (chain, from, why) in [
            (waiting, 3, "node 6 has newer data"),
            (alone(Some(50), None), 3, "node 1 answers"),
            (alone(None, None), 2, "has begun a state transfer"),
            (alone(None, None), 4, "cannot be asked: gone"),
            (alone(None, Some(30)), 4, "node 3 has newer data"),
            (alone(None, None), 5, "has begun a state transfer"),
            (alone(None, None), 9, "is not in chain 1"),
            (chain(vec![place(1, Role::Head, None), place(2, Role::Tail, None)]), 2, "2 members"),
        ] {
            let said = judge(&chain, from).expect_err("it is refused");
            assert!(said.contains(why), "{said}");
        }
    }
}
