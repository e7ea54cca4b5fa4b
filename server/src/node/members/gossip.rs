//! Exchanges the node list ([`Members`]) with peers, and serves it to the command-line tool.
//!
//! Each node's handshake greeting carries a digest of its node list. If a peer's digest differs,
//! this node fetches the peer's list and sends back what the peer lacks. It also queries
//! unresponsive peers, which may not know this node yet, have an old address for it, or have
//! removed it.

use super::{Membership, note};
use crate::config::{Settings, UNRESOLVED};
use crate::members::{Answer, Members, Question, Remote, TOO_LATE};
use chainring_model::roster::Standing;
use chainring_runtime::codec;
use chainring_runtime::transport::Transport;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// The key of the node list's digest in a handshake greeting. The `#` sorts it before the settings,
/// so it survives truncation of a long greeting.
pub(crate) const DIGEST: &str = "#members";

/// The interval between checks of the peers' digests.
const INTERVAL: Duration = Duration::from_secs(1);

/// The shorter gossip interval used in the first second after startup, while the node waits to hear
/// from its peers before serving.
const FIRST_INTERVAL: Duration = Duration::from_millis(100);

/// How long a peer may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(600);

/// Maximum number of queued requests. Further requests are dropped, and their senders retry.
const QUEUE: usize = 64;

/// Exchanges node lists with each peer that is unresponsive or announces a different digest, until
/// this node stops.
pub(super) async fn ask(members: Arc<Membership>, transport: Arc<OnceLock<Transport>>) {
    let Some(transport) = transport.get() else { return };
    let mut timer = interval(INTERVAL);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // For each peer, the digests of its node list and of ours at the last exchange. This avoids
    // repeating the exchange when the lists differ permanently.
    let mut exchanged: HashMap<SocketAddr, (String, u64)> = HashMap::new();
    let started = Instant::now();
    loop {
        timer.tick().await;
        if started.elapsed() < INTERVAL {
            timer.reset_after(FIRST_INTERVAL);
        }
        let awaited = match members.standing() {
            Standing::Serves => Vec::new(),
            Standing::Waits(nodes) => nodes,
            Standing::Removed | Standing::LostStore(_) => return,
        };
        let (silent, greetings) = (transport.silent(), transport.greetings());
        exchanged.retain(|peer, _| greetings.contains_key(peer) && !silent.contains(peer));
        let known = members.lock().known.clone();
        let own = known.digest();
        let mut asking = JoinSet::new();
        for node in members.cluster().nodes.iter().filter(|node| node.id != members.own.id) {
            let (id, peer) = (node.id, node.udp);
            let digests = greetings.get(&peer).and_then(|it| digest(it)).map(|said| (said, own));
            let differs = digests.as_ref().is_some_and(|digests| {
                digests.0 != own.to_string() && exchanged.get(&peer) != Some(digests)
            });
            if peer != UNRESOLVED && (differs || silent.contains(&peer) || awaited.contains(&id)) {
                let (requester, known) = (transport.requester(), known.clone());
                let own = members.own.clone();
                asking.spawn_blocking(move || {
                    let remote = Remote::ask(&requester, &peer.into(), ANSWER_TIMEOUT).ok();
                    let remote = remote.filter(|remote| remote.is_of(&known))?;
                    let is_removed = remote.members().has_forgotten(&own);
                    let is_relayed = !is_removed && remote.relay(&known).is_ok();
                    Some((id, peer, digests.filter(|_| is_relayed), remote))
                });
            }
        }
        let mut conflicts = Vec::new();
        let mut failures = Vec::new();
        while let Some(asked) = asking.join_next().await {
            let Ok(Some((id, peer, digests, remote))) = asked else { continue };
            members.note_record(id, peer, remote.members());
            match describe_conflict(&known, remote.members(), members.has_agreed_list()) {
                // This peer is asked again, so that the warning lasts as long as its cause.
                Some(conflict) => conflicts.push(conflict),
                None => exchanged.extend(digests.map(|digests| (peer, digests))),
            }
            let late = members.late_additions(remote.members());
            if let Err(why) = members.learn(&remote.members().without(&late)) {
                failures.push(format!("it cannot take the members that {peer} knows: {why}"));
            }
        }
        // Each round picks the same warning, which is therefore logged only once. If this node's
        // list has changed meanwhile, the next round tries again.
        if let Some(why) = failures.into_iter().min().filter(|_| members.digest() == own) {
            note(&mut members.lock().unlearned, Some(why));
        }
        note(&mut members.lock().conflict, conflicts.into_iter().min());
        members.save().await;
    }
}

/// Returns a warning if a peer does not take a node of this one's list.
fn describe_conflict(own: &Members, other: &Members, in_order: bool) -> Option<String> {
    let Some(id) = own.conflict(other) else {
        let id = *other.late_numbers(own, in_order).first()?;
        return Some(format!(
            "a peer says that node {id} {TOO_LATE}, because the cluster has given that number or a \
             higher one to another node. If node {id} is a member, copy its cluster file to the \
             nodes that lack it, and restart them one at a time. Otherwise stop node {id}, run \
             `chainring forget {id}` with the cluster file that added it, and add a new node"
        ));
    };
    let entry = |list: &Members| {
        let replica = list.config(id)?.replica;
        Some(format!("the one at {} (replica {replica})", list.addresses(id)?.udp))
    };
    Some(format!(
        "two different nodes have the number {id}: it lists {}, and a peer {}. Keep the one that \
         is a member, if either is, and stop the other. Copy the kept node's cluster file to each \
         node that lists the other, and restart those nodes one at a time. If that file lacks \
         later nodes or changes of users, copy only its [[node]] tables with such numbers",
        entry(own)?,
        entry(other)?
    ))
}

fn digest(greeting: &[u8]) -> Option<String> {
    codec::decode_message::<Settings>(greeting).ok()?.0.remove(DIGEST)
}

/// Handles node list requests from peers and the command-line tool, until the node stops.
pub(super) async fn answer(members: Arc<Membership>, transport: Arc<OnceLock<Transport>>) {
    let Some(transport) = transport.get() else { return };
    let (queue, mut requests) = mpsc::channel(QUEUE);
    transport.on_request(move |request| _ = queue.try_send(request));
    // One change at a time waits for the voters. The senders of others repeat them.
    let mut agreeing = JoinSet::new();
    loop {
        let (request, answer) = tokio::select! {
            Some(Ok(answered)) = agreeing.join_next() => answered,
            Some(request) = requests.recv() => {
                let Ok((question, _)) = codec::decode_message(request.bytes()) else { continue };
                if let Some(list) = needs_agreement(&members, &question) {
                    if agreeing.is_empty() {
                        let members = Arc::clone(&members);
                        agreeing.spawn(async move { (request, agree(&members, &list).await) });
                    }
                    continue;
                }
                (request, answer_alone(&members, question).await)
            }
            else => return,
        };
        if let Ok(bytes) = codec::encode(&answer) {
            transport.reply(&request, &bytes);
        }
    }
}

/// Returns the list of a question that adds or removes nodes, if the cluster has to agree on that.
fn needs_agreement(members: &Membership, question: &Question) -> Option<Members> {
    let Question::Tell(text) = question else { return None };
    Members::parse(text).ok().filter(|it| members.has_agreed_list() && members.has_other_nodes(it))
}

async fn agree(members: &Membership, received: &Members) -> Answer {
    let checked = |_: &Members| {
        check(members, received, false)?;
        members.check_fit(received).map(|()| received.clone())
    };
    reply(members, members.agree(checked).await).await
}

async fn answer_alone(members: &Membership, question: Question) -> Answer {
    let take = |text: &str, is_final| {
        let received = Members::parse(text)?;
        check(members, &received, is_final)?;
        members.learn(&received)
    };
    match question {
        Question::Members(from) => {
            let text = members.lock().known.to_text();
            members.save().await; // peers rely on their store ids being saved
            Answer::page(&text, from)
        }
        Question::File(_) if members.lock().has_other_users => Answer::refused(
            "its cluster file has a change that needs a restart: restart it, or copy the file",
        ),
        Question::File(from) => Answer::page(members.lock().applied.text(), from),
        Question::Tell(text) => reply(members, take(&text, false)).await,
        Question::Relay(text) => reply(members, take(&text, true)).await,
    }
}

async fn reply(members: &Membership, taken: Result<(), String>) -> Answer {
    members.save().await;
    taken.map_or_else(|why| Answer::refused(&why), |()| Answer::Taken)
}

/// Checks a list. With `is_final`, another node has accepted its moves and removals.
fn check(members: &Membership, received: &Members, is_final: bool) -> Result<(), String> {
    if let Some(id) = members.lock().known.conflict(received) {
        return Err(format!("the cluster has another node {id} already"));
    }
    // Relays can overtake each other, so only the agreed list says in which order they came.
    let mut late = members.lock().known.late_numbers(received, !is_final);
    late.extend(members.late_additions(received));
    if let Some(id) = late.first() {
        return Err(format!(
            "node {id} {TOO_LATE}, because the cluster has given out that number or a higher one. \
             Try again. If this cluster file lists that node, first run `chainring forget {id}`, \
             or take a member's file"
        ));
    }
    if is_final {
        return Ok(());
    }
    if let Some(id) = members.lock().known.rival_move(received) {
        return Err(format!("node {id} has just been moved by another command: try again"));
    }
    members.check_removals(received)
}
