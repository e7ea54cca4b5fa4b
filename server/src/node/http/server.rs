//! A minimal HTTP/1.1 server for browsers, health probes and Prometheus. It handles one request per
//! connection.
//!
//! The size of a request, the life of a connection and the number of connections are bounded.
//!
//! It answers `GET`, `HEAD` and `OPTIONS`. With `CHAINRING_HTTP_HOSTS`, a request for a host name
//! that is not listed gets 403, except under `/health/`. IP addresses are always served.

use crate::tasks::SpawnBoxed;
use std::borrow::Cow;
use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

/// Maximum combined size of the request line and headers. It is generous because browsers also send
/// cookies that were set by other ports of the same host.
const REQUEST_BYTES: usize = 32 << 10;

/// Maximum number of headers in a request.
const HEADERS: usize = 100;

/// Maximum number of open connections. At the limit a new connection evicts the oldest, so that
/// idle connections cannot block a health probe.
const CONNECTIONS: usize = 32;

/// How long a connection may take to send its request and to read the response.
const LIFETIME: Duration = Duration::from_secs(10);

/// How long the rest of a request is read after the response. Closing a socket with unread bytes
/// can make its client lose the response.
const LINGER: Duration = Duration::from_millis(500);

/// The content security policy: the page loads only its own files, and cannot be framed.
const POLICY: &str =
    "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The environment variable that restricts the `Host` header to a list of names. Without it any
/// name is served, because proxies and scrapers use names that the node cannot know.
const HOSTS_VARIABLE: &str = "CHAINRING_HTTP_HOSTS";

/// An HTTP response.
pub(super) struct Response {
    pub status: u16,
    pub content_type: &'static str,
    pub body: Cow<'static, str>,
}

impl Response {
    /// Makes a response of one line of plain text.
    pub fn text(status: u16, line: &str) -> Self {
        Response {
            status,
            content_type: "text/plain; charset=utf-8",
            body: format!("{line}\n").into(),
        }
    }

    fn encode(&self, with_body: bool) -> String {
        let Response { status, content_type, body } = self;
        let reason = match status {
            200 => "OK",
            400 => "Bad Request",
            403 => "Forbidden",
            404 => "Not Found",
            405 => "Method Not Allowed",
            431 => "Request Header Fields Too Large",
            503 => "Service Unavailable",
            _ => "Internal Server Error",
        };
        format!(
            "HTTP/1.1 {status} {reason}\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\n\
             Date: {}\r\nAllow: GET, HEAD, OPTIONS\r\nCache-Control: no-store\r\n\
             Connection: close\r\n\
             Content-Security-Policy: {POLICY}\r\nX-Content-Type-Options: nosniff\r\n\r\n{}",
            body.len(),
            httpdate::fmt_http_date(SystemTime::now().max(SystemTime::UNIX_EPOCH)),
            if with_body { body } else { "" }
        )
    }
}

/// Answers each request by calling `respond` with its path, until this future is dropped.
pub(super) async fn serve<R>(
    listener: TcpListener,
    respond: impl Fn(String) -> R + Clone + Send + 'static,
) where
    R: Future<Output = Response> + Send + 'static,
{
    let hosts = std::env::var_os(HOSTS_VARIABLE).map(|hosts| hosts.to_string_lossy().into_owned());
    let (mut tasks, mut open) = (JoinSet::new(), VecDeque::<AbortHandle>::new());
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // The process may be out of descriptors, which the Redis listener logs.
            sleep(Duration::from_millis(50)).await;
            continue;
        };
        while tasks.try_join_next().is_some() {}
        open.retain(|task| !task.is_finished());
        if open.len() >= CONNECTIONS
            && let Some(oldest) = open.pop_front()
        {
            oldest.abort();
        }
        let exchange = timeout(LIFETIME, exchange(stream, hosts.clone(), respond.clone()));
        // Ignore errors, which only mean that the client disconnected or timed out.
        open.push_back(tasks.spawn_boxed(async { drop(exchange.await) }));
        // Yield so that an evicted connection releases its file descriptor and the new task runs.
        tokio::task::yield_now().await;
    }
}

async fn exchange<R>(
    mut stream: TcpStream,
    hosts: Option<String>,
    respond: impl FnOnce(String) -> R,
) -> io::Result<()>
where
    R: Future<Output = Response>,
{
    let mut request = Vec::with_capacity(1024);
    let parsed = loop {
        let room = (REQUEST_BYTES - request.len()) as u64;
        let before = request.len();
        if (&mut stream).take(room).read_buf(&mut request).await? == 0 {
            return Ok(());
        }
        // Parse only after a newline, to avoid reparsing a slowly arriving request for every byte.
        if request[before..].contains(&b'\n')
            && let Some(parsed) = parse(&request, hosts.as_deref()).transpose()
        {
            break parsed;
        }
        if request.len() == REQUEST_BYTES {
            break Err(Response::text(431, "the request is too large"));
        }
    };
    let response = match parsed {
        Ok((path, with_body)) => respond(path).await.encode(with_body),
        Err(refusal) => refusal.encode(true),
    };
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await?;
    let (mut rest, mut nowhere) = (stream.take(1 << 20), tokio::io::sink());
    timeout(LINGER, tokio::io::copy(&mut rest, &mut nowhere)).await?.map(drop)
}

/// Returns the path of a request and whether its response has a body, or `None` if incomplete.
fn parse(bytes: &[u8], hosts: Option<&str>) -> Result<Option<(String, bool)>, Response> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS];
    let mut request = httparse::Request::new(&mut headers);
    match request.parse(bytes) {
        Ok(httparse::Status::Complete(_)) => {}
        Ok(httparse::Status::Partial) => return Ok(None),
        Err(httparse::Error::TooManyHeaders) => {
            return Err(Response::text(431, "the request has too many headers"));
        }
        Err(_) => {
            return Err(Response::text(
                400,
                "this port speaks HTTP; Redis clients use the `resp` port",
            ));
        }
    }
    let target = request.path.and_then(|target| target.split('?').next()).unwrap_or_default();
    let path = match target.strip_prefix("http://") {
        Some(url) => url.find('/').map_or("/", |at| &url[at..]),
        None => target,
    };
    let mut named = request.headers.iter().filter(|it| it.name.eq_ignore_ascii_case("host"));
    if let Some(hosts) = hosts
        && !path.starts_with("/health/")
        && !named.all(|it| is_allowed(it.value, hosts))
    {
        let why = format!("unknown host: use an IP address, or add the name to {HOSTS_VARIABLE}");
        return Err(Response::text(403, &why));
    }
    match request.method {
        // HAProxy's health check uses `OPTIONS`, so that gets the same status as `GET`.
        Some(method @ ("GET" | "HEAD" | "OPTIONS")) => {
            Ok(Some((path.to_string(), method != "HEAD")))
        }
        _ => Err(Response::text(405, "this port changes nothing: use GET")),
    }
}

/// Returns whether a `Host` header has an IP address or one of the comma-separated `hosts`. This
/// prevents DNS rebinding, by which a web page could read this port through the operator's browser.
fn is_allowed(host: &[u8], hosts: &str) -> bool {
    let host = String::from_utf8_lossy(host);
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => host.split(':').next(),
    };
    let name = name.unwrap_or_default().trim_end_matches('.');
    name.parse::<IpAddr>().is_ok()
        || hosts.split(',').any(|it| it.trim().eq_ignore_ascii_case(name))
}
