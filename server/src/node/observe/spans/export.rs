//! Sends spans to a collector, as OTLP in JSON over HTTP.
//!
//! A dedicated thread exports the spans, and sleeps while the queue is empty. The node never waits
//! for this thread: spans that cannot be queued or delivered are dropped.
//!
//! A request is retried three times after status 429, 502, 503 or 504. After a 404, `/v1/traces` is
//! appended to the URL's path, unless that ends so already.

use super::Span;
use crate::config::Otlp;
use chainring_commands::internal::cold;
use serde_json::{Value, json};
use std::env;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Capacity of the span queue, which also bounds the spans in one request.
const QUEUE: usize = 4096;

/// How long spans are collected before they are sent in one export request.
const BATCH_DELAY: Duration = Duration::from_millis(250);

/// Timeout for connecting to the collector, and for each write and read.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of bytes read from the collector's response.
const RESPONSE_BYTES: usize = 16 << 10;

/// Maximum number of retries of a request while the collector reports that it is overloaded.
const RETRIES: u32 = 3;

/// A finished span, with its trace id and its end time.
type FinishedSpan = (u128, Span, SystemTime);

/// The queue to the exporting thread, which exits when this is dropped.
pub(super) struct Exporter(SyncSender<FinishedSpan>);

impl Exporter {
    pub fn start(otlp: Otlp, cluster: u64, node: u32) -> Self {
        let (sender, spans) = sync_channel(QUEUE);
        let thread = thread::Builder::new().name("otlp".to_string());
        if let Err(error) = thread.spawn(move || run(&otlp, &resource(cluster, node), &spans)) {
            warn!("no spans are sent, because their thread cannot start: {error}");
        }
        Exporter(sender)
    }

    /// Queues a span that has just ended.
    pub fn send(&self, trace: u128, span: Span) {
        _ = self.0.try_send((trace, span, SystemTime::now()));
    }
}

fn run(otlp: &Otlp, resource: &Value, spans: &Receiver<FinishedSpan>) {
    let headers = headers();
    let mut has_failed = false;
    while let Ok(first) = spans.recv() {
        thread::sleep(BATCH_DELAY);
        let all = std::iter::once(first).chain(spans.try_iter().take(QUEUE));
        let all: Vec<_> = all.map(encode).collect();
        let request = json!({ "resourceSpans": [{
            "resource": resource,
            "scopeSpans": [{ "scope": { "name": "chainring" }, "spans": all }],
        }] });
        let sent = export(otlp, &headers, &request.to_string());
        let collector = &otlp.authority;
        match (&sent, has_failed) {
            (Err(error), false) => {
                warn!("spans are dropped until the collector at {collector} takes them: {error}");
            }
            (Ok(()), true) => info!("the collector at {collector} takes spans again"),
            _ => {}
        }
        has_failed = sent.is_err();
    }
}

/// Reads an environment variable of the form `key=value,key=value`, with percent-encoded values.
fn pairs(variable: &str) -> Vec<(String, String)> {
    let text = env::var(variable).unwrap_or_default();
    let pairs = text.split(',').filter(|pair| !pair.trim().is_empty()).map(parse_pair);
    pairs.collect::<Option<_>>().unwrap_or_else(|| {
        warn!("{variable} is ignored: write it as key=value,key=value");
        Vec::new()
    })
}

/// Parses `key=value`. Returns `None` for anything that could break an HTTP header.
fn parse_pair(pair: &str) -> Option<(String, String)> {
    let (key, value) = pair.split_once('=')?;
    let mut parts = value.trim().split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let (hex, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(hex, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    let (key, value) = (key.trim(), String::from_utf8(bytes).ok()?);
    let is_name = !key.is_empty() && key.chars().all(|it| it.is_ascii_graphic() && it != ':');
    (is_name && !value.contains(char::is_control)).then(|| (key.to_string(), value))
}

/// Returns the extra HTTP header lines configured in the `OTEL_*` environment variables.
fn headers() -> String {
    let mut headers = pairs("OTEL_EXPORTER_OTLP_TRACES_HEADERS");
    if headers.is_empty() {
        headers = pairs("OTEL_EXPORTER_OTLP_HEADERS");
    }
    headers.into_iter().map(|(name, value)| name + ": " + &value + "\r\n").collect()
}

/// Describes the node as an OTLP resource. The environment overrides the defaults.
fn resource(cluster: u64, node: u32) -> Value {
    let defaults = [
        ("chainring.cluster", cluster.to_string()),
        // Use one service name per node, so that Jaeger shows each node in its own colour.
        ("service.name", format!("chainring-{node}")),
        ("service.namespace", "chainring".to_string()),
        ("service.instance.id", node.to_string()),
        ("service.version", env!("CARGO_PKG_VERSION").to_string()),
    ];
    let mut all = cold::map(defaults.map(|(key, text)| (key.to_string(), text)));
    all.extend(pairs("OTEL_RESOURCE_ATTRIBUTES"));
    let name = env::var("OTEL_SERVICE_NAME").ok().filter(|name| !name.is_empty());
    all.extend(name.map(|name| ("service.name".to_string(), name)));
    let all = all.iter().map(|(key, text)| json!({ "key": key, "value": { "stringValue": text } }));
    json!({ "attributes": all.collect::<Vec<_>>() })
}

fn encode((trace, span, end): FinishedSpan) -> Value {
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

/// Posts a request, and retries with backoff while the collector is overloaded.
fn export(otlp: &Otlp, headers: &str, body: &str) -> io::Result<()> {
    let (mut path, mut retries) = (otlp.path.clone(), 0);
    loop {
        match post(&otlp.authority, &path, headers, body)? {
            200..300 => return Ok(()),
            // The URL may be the collector's base URL.
            404 if !path.ends_with("/v1/traces") => {
                path = format!("{}/v1/traces", path.trim_end_matches('/'));
            }
            429 | 502..=504 if retries < RETRIES => {
                thread::sleep((BATCH_DELAY * (1 << retries)).mul_f64(1.0 + fastrand::f64()));
                retries += 1;
            }
            code => return Err(io::Error::other(format!("it answers {path} with status {code}"))),
        }
    }
}

/// Posts `body` once, and returns the status code.
fn post(authority: &str, path: &str, headers: &str, body: &str) -> io::Result<u16> {
    let mut connected = Err(io::Error::other("its name has no address"));
    for address in authority.to_socket_addrs()? {
        connected = connected.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
    }
    let mut stream = connected?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: {authority}\r\nContent-Type: application/json\r\n\
         {headers}Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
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
            (_, Some(code)) => Ok(code),
            (_, None) => {
                Err(io::Error::other("it does not answer in HTTP/1; is that its gRPC port?"))
            }
        };
    }
}
