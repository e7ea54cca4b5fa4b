//! Force-removes lost members from a chain that is below `min-copies` without them.
//!
//! Coordinators remove failed members by themselves only while `min-copies` remain. Beyond that
//! they wait, since the missing disks have acknowledged writes, until an operator declares those
//! members lost.

use super::{AGAIN, CONFIRMATIONS, PATIENCE, ReformArgs, if_they_are_lost, list, once_suspected};
use crate::cli::common::Where;
use crate::cli::common::confirm::{confirm, unchanged};
use crate::cli::me;
use crate::cli::status::{self, Answer, Chain, Report};
use chainring::internal::ClusterFile;
use chainring::status::NodeStatus;
use std::process::ExitCode;
use std::time::Instant;

/// The members to force-remove from one chain.
#[derive(Debug, Eq, PartialEq)]
struct Lost {
    chain: u32,
    epoch: u64,
    nodes: Vec<u32>,
    actors: Vec<u32>,
    left: Vec<u32>,
}

/// Tells the coordinators to go on without members that are gone, and waits for their decision.
pub(super) fn run(args: &ReformArgs, cluster: &ClusterFile) -> Result<ExitCode, String> {
    let named = match &args.range {
        Some(node) => Some(node.parse().map_err(|_| format!("`{node}` is not a node id"))?),
        None if args.all => None,
        None => {
            return Err("say what to remove: a node id, or `--all`".to_string());
        }
    };
    let report = once_suspected(args.all, || look(&args.cluster, cluster), unsuspected)?;
    let lost = match named {
        Some(node) => vec![one(&report, node)?],
        None => all(&report)?,
    };
    for Lost { chain, nodes, left, .. } in &lost {
        say!("chain {chain}: to be removed: {}; remaining: {}.", list(nodes), list(left));
    }
    say!("If any of them can be restarted, do that instead: it keeps more copies of the data.");
    say!(
        "Otherwise the chain continues with the remaining members, and acknowledged writes are \
         only on"
    );
    say!("their disks until other nodes join.");
    if !args.yes {
        confirm(CONFIRMATIONS, "nothing was removed", || {
            let now = look(&args.cluster, cluster)?;
            unchanged(lost.iter().all(|it| is_still_right(it, &report, &now)))
        })?;
    }
    for lost in &lost {
        give_up(&args.cluster, cluster, lost)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns whether no member that is to be removed has returned, and the others have not all failed
/// since the plan was made. They may have been down before: that is the way to `--from`.
///
/// No write depends on this check. A member that fails after it is like one that fails just after
/// the decision, and the removed members keep their data while the coordinators hear no other one.
fn is_still_right(lost: &Lost, before: &Report, now: &Report) -> bool {
    let answering = |report: &Report| {
        let chains = report.chains.iter().filter(|it| it.chain == lost.chain);
        let members = chains.flat_map(Chain::members).filter(|it| it.unreachable.is_none());
        Vec::from_iter(members.map(|member| member.actor))
    };
    let now = answering(now);
    let have_failed = now.is_empty() && !answering(before).is_empty();
    !have_failed && !now.iter().any(|actor| lost.actors.contains(actor))
}

fn give_up(place: &Where, cluster: &ClusterFile, lost: &Lost) -> Result<(), String> {
    let (epoch, actors) = (lost.epoch.to_string(), lost.actors.iter().map(u32::to_string));
    let order = ["REFORM".to_string(), epoch].into_iter().chain(actors).collect::<Vec<_>>();
    let order: Vec<_> = order.iter().map(String::as_str).collect();
    let start = Instant::now();
    let mut refused = None;
    while start.elapsed() < PATIENCE {
        for node in cluster.nodes_of(lost.chain) {
            // An unreachable node is no error: any other node passes the order to the same
            // coordinators.
            refused = status::order(cluster, node, &order).err().or(refused);
        }
        std::thread::sleep(AGAIN);
        let now = look(place, cluster)?;
        let Some(chain) = now.chains.iter().find(|chain| chain.chain == lost.chain) else { break };
        if !chain.members().any(|member| lost.actors.contains(&member.actor)) {
            say!(
                "removed: {}. Chain {} is at epoch {}; see `{} status`.",
                list(&lost.nodes),
                lost.chain,
                chain.epoch,
                me()
            );
            return Ok(());
        }
        if chain.epoch != lost.epoch {
            return Err(format!(
                "chain {} moved to epoch {} with {} still in it: check `{} status`, and try again",
                lost.chain,
                chain.epoch,
                list(&lost.nodes),
                me()
            ));
        }
    }
    let refused = refused.map(|why| format!(" (a node said: {why})")).unwrap_or_default();
    Err(format!(
        "the coordinators did not decide within {} s: a majority of them must be up{refused}. {}",
        PATIENCE.as_secs(),
        if_they_are_lost()
    ))
}

pub(super) fn look(place: &Where, cluster: &ClusterFile) -> Result<Report, String> {
    let answers: Vec<Answer<NodeStatus>> = status::ask_all(place, cluster)?;
    Ok(Report::of(cluster, &answers))
}

/// The named node, which has to be a member that does not answer.
fn one(report: &Report, node: u32) -> Result<Lost, String> {
    for chain in &report.chains {
        let Some(member) = chain.members().find(|member| member.node == Some(node)) else {
            continue;
        };
        if member.unreachable.is_none() {
            return Err(format!("node {node} answers, so it has not failed: stop it first"));
        }
        return lost(chain, |actor| actor == member.actor);
    }
    Err(format!("node {node} is not a member of any chain; see `{} status`", me()))
}

/// Returns each chain's unreachable members that all reachable coordinators suspect.
fn all(report: &Report) -> Result<Vec<Lost>, String> {
    let mut found = Vec::new();
    for chain in &report.chains {
        let gone: Vec<_> = chain.members().filter(|member| is_gone(chain, member)).collect();
        if !gone.is_empty() {
            found.push(lost(chain, |actor| gone.iter().any(|member| member.actor == actor))?);
        }
    }
    if found.is_empty() {
        for Chain { chain, coordinators, .. } in &report.chains {
            let answering = coordinators.iter().filter(|it| it.reachable).count();
            if !coordinators.is_empty() && answering <= coordinators.len() / 2 {
                let who = if answering == 0 {
                    "no coordinator"
                } else {
                    "only a minority of the coordinators"
                };
                return Err(format!(
                    "nothing was removed: {who} of chain {chain} answers, and a majority must. {}",
                    if_they_are_lost()
                ));
            }
        }
        return Err(
            "nothing to remove: every member answers, or is heard by a coordinator".to_string()
        );
    }
    Ok(found)
}

/// Returns the unreachable members that the reachable coordinators do not all suspect yet.
fn unsuspected(report: &Report) -> Vec<u32> {
    let mut nodes = Vec::new();
    for chain in report.chains.iter().filter(|it| it.coordinators.iter().any(|it| it.reachable)) {
        let silent = chain.members().filter(|it| it.unreachable.is_some() && !is_gone(chain, it));
        nodes.extend(silent.filter_map(|member| member.node));
    }
    nodes
}

fn is_gone(chain: &Chain, member: &status::NodeOfChain) -> bool {
    let mut asked = chain.coordinators.iter().filter(|it| it.reachable).peekable();
    let suspects = |node: u32| {
        asked.peek().is_some() && asked.all(|coordinator| coordinator.suspects.contains(&node))
    };
    member.unreachable.is_some() && member.node.is_some_and(suspects)
}

fn lost(chain: &Chain, is_lost: impl Fn(u32) -> bool) -> Result<Lost, String> {
    let nodes = |lost: bool| {
        let members = chain.members().filter(|member| is_lost(member.actor) == lost);
        members.filter_map(|member| member.node).collect::<Vec<_>>()
    };
    let actors = chain.members().map(|member| member.actor).filter(|actor| is_lost(*actor));
    let (left, actors) = (nodes(false), actors.collect());
    if left.is_empty() {
        return Err(format!(
            "no member of chain {} would be left: restart one of {}, because only they have the \
             acknowledged writes (if the only member is lost with its disk: `{} force-remove \
             --from NODE --accept-loss`)",
            chain.chain,
            list(&nodes(true)),
            me()
        ));
    }
    Ok(Lost { chain: chain.chain, epoch: chain.epoch, nodes: nodes(true), actors, left })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::status::{Coordinator, NodeOfChain, Role};

    fn place(node: u32, role: Role, answers: bool) -> NodeOfChain {
        let unreachable = (!answers).then(|| "gone".to_string());
        NodeOfChain {
            node: Some(node),
            actor: node + 10,
            resp: None,
            role,
            unreachable,
            version: None,
            replica: None,
        }
    }

    #[test]
    fn only_members_that_are_gone_are_given_up_and_never_all() {
        let coordinator = |node, reachable, suspects: &[u32]| Coordinator {
            node,
            actor: node + 30,
            reachable,
            epoch: None,
            suspects: suspects.to_vec(),
            deciding: false,
            false_suspicions: 0,
        };
        let report = |nodes, coordinators| Report {
            empty: Vec::new(),
            busy: Vec::new(),
            stalled: Default::default(),
            cluster: 1,
            links: Default::default(),
            chains: vec![Chain {
                chain: 1,
                epoch: 7,
                min_copies: Some(2),
                allowed: None,
                nodes,
                coordinators,
            }],
        };
        let decide = |suspects| vec![coordinator(1, true, suspects), coordinator(2, false, &[])];
        let nodes = |first| {
            vec![
                place(1, Role::Head, first),
                place(2, Role::Tail, false),
                place(3, Role::Removed, false),
            ]
        };
        let expected = Lost { chain: 1, epoch: 7, nodes: vec![2], actors: vec![12], left: vec![1] };
        let gone = report(nodes(true), decide(&[2]));
        assert_eq!(all(&gone), Ok(vec![expected]));
        assert!(
            one(&gone, 2).is_ok()
                && one(&gone, 3).is_err_and(|why| why.contains("not a member of any chain"))
        );
        assert!(one(&gone, 1).is_err_and(|why| why.contains("answers")));
        let mut heard = report(nodes(true), decide(&[]));
        assert!(all(&heard).is_err_and(|why| why.contains("only a minority")));
        heard.chains[0].coordinators.push(coordinator(4, true, &[]));
        assert!(all(&heard).is_err_and(|why| why.contains("heard by a coordinator")));
        assert_eq!((unsuspected(&heard), unsuspected(&gone)), (vec![2], vec![]));
        let nobody = report(nodes(false), decide(&[1, 2]));
        let planned = one(&gone, 2).expect("node 2 is gone");
        assert!(is_still_right(&planned, &gone, &gone));
        assert!(!is_still_right(&planned, &gone, &nobody), "node 1 has failed meanwhile");
        assert!(is_still_right(&planned, &nobody, &nobody), "it was down before");
        assert!(all(&nobody).is_err_and(|why| why.contains("no member of chain 1 would be left")));
    }
}
