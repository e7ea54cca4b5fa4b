//! Exchanges [`Members`] with other nodes, and answers commands that ask for them.
//!
//! Each node's greeting has a digest of what it knows. A node asks a peer whose digest differs,
//! and tells it what it lacks. It also asks a peer that is silent, which may not know this node
//! yet, or know it at an old address.

use super::{Membership, note};
use crate::config::{Settings, UNRESOLVED};
use crate::members::{Answer, Members, Question, Remote};
use chainring_runtime::codec;
use chainring_runtime::transport::Transport;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

/// The name of the digest in a greeting. It sorts before the settings, which may be cut off.
pub(crate) const DIGEST: &str = "#members";

/// How often the peers are looked at.
const LOOK: Duration = Duration::from_secs(1);

/// How long a peer may take to answer.
const PATIENCE: Duration = Duration::from_millis(600);

/// How many requests may wait. Others are lost, and sent again.
const QUEUE: usize = 64;

/// Asks the peers that may know more or less than this node; ends with the node.
pub(super) async fn ask(members: Arc<Membership>, transport: Arc<OnceLock<Transport>>) {
    let Some(transport) = transport.get() else { return };
    let mut look = interval(LOOK);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Both digests at the last exchange with each peer. Some differences stay.
    let mut exchanged: HashMap<SocketAddr, (String, u64)> = HashMap::new();
    loop {
        look.tick().await;
        let (silent, greetings) = (transport.silent(), transport.greetings());
        exchanged.retain(|peer, _| greetings.contains_key(peer) && !silent.contains(peer));
        let known = members.lock().known.clone();
        let own = known.digest();
        let mut asking = JoinSet::new();
        for node in members.cluster().nodes.iter().filter(|node| node.id != members.own.id) {
            let peer = node.udp;
            let digests = greetings.get(&peer).and_then(|it| digest(it)).map(|said| (said, own));
            let differs = digests.as_ref().is_some_and(|digests| {
                digests.0 != own.to_string() && exchanged.get(&peer) != Some(digests)
            });
            if peer != UNRESOLVED && (differs || silent.contains(&peer)) {
                let (requester, known) = (transport.requester(), known.clone());
                asking.spawn_blocking(move || {
                    let remote = Remote::ask(&requester, &peer.into(), PATIENCE).ok()?;
                    let is_told = remote.tell(&known).is_ok();
                    Some((peer, digests.filter(|_| is_told), remote))
                });
            }
        }
        while let Some(asked) = asking.join_next().await {
            let Ok(Some((peer, digests, remote))) = asked else { continue };
            exchanged.extend(digests.map(|digests| (peer, digests)));
            if let Err(why) = members.learn(remote.members()) {
                let why = format!("it cannot take the members that {peer} knows: {why}");
                note(&mut members.lock().unlearned, Some(why));
            }
        }
        members.save().await;
    }
}

fn digest(greeting: &[u8]) -> Option<String> {
    codec::decode_message::<Settings>(greeting).ok()?.0.remove(DIGEST)
}

/// Answers nodes and commands, one request after the other; ends with the node.
pub(super) async fn answer(members: Arc<Membership>, transport: Arc<OnceLock<Transport>>) {
    let Some(transport) = transport.get() else { return };
    let (queue, mut requests) = mpsc::channel(QUEUE);
    transport.on_request(move |request| _ = queue.try_send(request));
    while let Some(request) = requests.recv().await {
        let Ok((question, _)) = codec::decode_message(request.bytes()) else { continue };
        let answer = match question {
            Question::Members(from) => Answer::page(&members.lock().known.to_text(), from),
            Question::File(from) => Answer::page(&members.lock().text, from),
            Question::Tell(text) => {
                let taken = take(&members, &text);
                members.save().await;
                taken.map_or_else(|why| Answer::refused(&why), |()| Answer::Taken)
            }
        };
        if let Ok(bytes) = codec::encode(&answer) {
            transport.reply(&request, &bytes);
        }
    }
}

fn take(members: &Membership, text: &str) -> Result<(), String> {
    let told = Members::parse(text)?;
    let conflict = members.lock().known.conflict(&told);
    match conflict {
        Some(id) => Err(format!("the cluster has another node {id} already")),
        None => members.learn(&told),
    }
}
