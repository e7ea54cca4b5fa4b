//! Sends spans to a collector, as OTLP in JSON over HTTP.
//!
//! A thread of its own does that, and sleeps while there are none. The node never waits for it:
//! spans that it cannot take or deliver are dropped.

use super::Span;
use crate::config::Otlp;
use serde_json::{Value, json};
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How many spans may wait. One request has at most as many.
const QUEUE: usize = 4096;

/// For how long spans are gathered for a request.
const GATHERING: Duration = Duration::from_millis(250);

/// How long the collector may take to accept, to read, and to answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// How much of its response is read at the most.
const RESPONSE_BYTES: usize = 16 << 10;

/// A span that has ended then, with the id of its trace.
type Ended = (u128, Span, SystemTime);

/// The way to the thread, which ends when this is dropped.
pub(super) struct Exporter(SyncSender<Ended>);

impl Exporter {
    pub fn start(otlp: Otlp, node: u32) -> Self {
        let (sender, spans) = sync_channel(QUEUE);
        let thread = thread::Builder::new().name("otlp".to_string());
        if let Err(error) = thread.spawn(move || run(&otlp, node, &spans)) {
            tracing::warn!("no spans are sent, because their thread cannot start: {error}");
        }
        Exporter(sender)
    }

    /// A span has just ended.
    pub fn send(&self, trace: u128, span: Span) {
        _ = self.0.try_send((trace, span, SystemTime::now()));
    }
}

fn run(otlp: &Otlp, node: u32, spans: &Receiver<Ended>) {
    let mut has_failed = false;
    while let Ok(first) = spans.recv() {
        thread::sleep(GATHERING);
        let all = std::iter::once(first).chain(spans.try_iter().take(QUEUE));
        let sent = post(otlp, &request(node, all.map(encode).collect()).to_string());
        let collector = &otlp.authority;
        match (&sent, has_failed) {
            (Err(error), false) => {
                tracing::warn!(
                    "spans are dropped until the collector at {collector} takes them: {error}"
                );
            }
            (Ok(()), true) => tracing::info!("the collector at {collector} takes spans again"),
            _ => {}
        }
        has_failed = sent.is_err();
    }
}

/// An `ExportTraceServiceRequest`.
fn request(node: u32, spans: Vec<Value>) -> Value {
    let attributes = [
        // Jaeger gives each service a colour of its own.
        ("service.name", format!("chainring-{node}")),
        ("service.namespace", "chainring".to_string()),
        ("service.instance.id", node.to_string()),
        ("service.version", env!("CARGO_PKG_VERSION").to_string()),
    ];
    let attributes =
        attributes.map(|(key, text)| json!({ "key": key, "value": { "stringValue": text } }));
    json!({ "resourceSpans": [{
        "resource": { "attributes": attributes },
        "scopeSpans": [{ "scope": { "name": "chainring" }, "spans": spans }],
    }] })
}

fn encode((trace, span, end): Ended) -> Value {
    const SERVER: u8 = 2;
    const ERROR: u8 = 2;
    let nanos = |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
    // An id of zeros is invalid.
    let (root, own) =
        (format!("{:016x}", trace as u64 | 1), format!("{:016x}", fastrand::u64(1..)));
    let (id, parent) = if span.is_root { (root, String::new()) } else { (own, root) };
    let index = span.index.map(
        |index| json!({ "key": "chainring.log.index", "value": { "intValue": index.to_string() } }),
    );
    json!({
        "traceId": format!("{trace:032x}"),
        "spanId": id,
        "parentSpanId": parent,
        "name": span.name,
        "kind": SERVER,
        "startTimeUnixNano": nanos(span.start).to_string(),
        "endTimeUnixNano": nanos(end.max(span.start)).to_string(),
        "attributes": Vec::from_iter(index),
        "status": span.error.map_or(json!({}), |why| json!({ "code": ERROR, "message": why })),
    })
}

fn post(Otlp { authority, path, .. }: &Otlp, body: &str) -> io::Result<()> {
    let mut connected = Err(io::Error::other("its name has no address"));
    for address in authority.to_socket_addrs()? {
        connected = connected.or_else(|_| TcpStream::connect_timeout(&address, PATIENCE));
    }
    let mut stream = connected?;
    stream.set_write_timeout(Some(PATIENCE))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: {authority}\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes())?;
    let (mut bytes, mut filled) = (vec![0; RESPONSE_BYTES], 0);
    loop {
        let read = stream.read(&mut bytes[filled..])?;
        filled += read;
        let mut headers = [httparse::EMPTY_HEADER; 100];
        let mut response = httparse::Response::new(&mut headers);
        let parsed = response.parse(&bytes[..filled]);
        return match (parsed, response.code) {
            (Ok(httparse::Status::Partial), _) if read > 0 => continue,
            (_, Some(200..300)) => Ok(()),
            (_, Some(code)) => {
                Err(io::Error::other(format!("it answers {path} with status {code}")))
            }
            (_, None) => {
                Err(io::Error::other("it does not answer in HTTP/1; is that its gRPC port?"))
            }
        };
    }
}
