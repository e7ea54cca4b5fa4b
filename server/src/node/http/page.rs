//! Serves the live status page: its static files, and the cluster state that its JavaScript polls.

use super::peers::Peers;
use super::server::Response;
use super::source::Source;
use serde_json::json;
use std::time::Duration;

/// How long a request for `/state.json` waits for the other nodes' statistics.
const TIMEOUT: Duration = Duration::from_millis(60);

/// Number of evenly spaced ring positions whose owner the page draws.
const POSITIONS: u64 = 720;

/// Returns the static file at `path`, if there is one.
pub(super) fn file(path: &str) -> Option<Response> {
    let (content_type, body) = match path {
        "/" => ("text/html; charset=utf-8", include_str!("page/index.html")),
        "/page.css" => ("text/css; charset=utf-8", include_str!("page/page.css")),
        "/page.js" => ("text/javascript; charset=utf-8", include_str!("page/page.js")),
        "/draw.js" => ("text/javascript; charset=utf-8", include_str!("page/draw.js")),
        "/icon.svg" => ("image/svg+xml", include_str!("page/icon.svg")),
        _ => return None,
    };
    Some(Response { status: 200, content_type, body: body.into() })
}

/// Requests fresh statistics from the other nodes.
pub(super) async fn refresh(peers: &Peers) {
    peers.ask(TIMEOUT, |others| others.values().all(|peer| peer.silent_since.is_none())).await;
}

/// Renders `/state.json`. Only the status page reads it, so its format need not be stable.
pub(super) fn state(source: &Source, peers: &Peers) -> Response {
    let (own, mut others) = (source.node.config().id, peers.others());
    let nodes = source.node.nodes().into_iter().map(|(id, chain)| {
        let peer = others.remove(&id).unwrap_or_default();
        let silent_ms = peer.silent_since.map_or(0, |since| since.elapsed().as_millis() as u64);
        let fields = if id == own { peers.own() } else { peer.fields };
        json!({ "id": id, "chain": chain, "silent_ms": silent_ms, "fields": fields })
    });
    let state = json!({
        "protocol": if source.server.chains().is_some() { "chain" } else { "ring" },
        "node": own,
        "nodes": nodes.collect::<Vec<_>>(),
        "views": source.node.views(),
        "owners": source.node.owners(POSITIONS),
    });
    Response { status: 200, content_type: "application/json", body: state.to_string().into() }
}
