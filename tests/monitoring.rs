//! What a node shows of itself: its HTTP port, its live page, Redis's statistics, and spans.

mod links;
mod page;
mod port;
mod spans;
mod statistics;

use crate::harness::{Cluster, PATIENCE};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

/// A field of a node's `INFO all`.
pub fn field(cluster: &Cluster, node: usize, name: &str) -> Option<String> {
    let info: String = redis::cmd("INFO").arg("all").query(&mut cluster.connect(node)).unwrap();
    info.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.to_string()))
}

/// A node's HTTP port. Other clusters run beside this one, so it may not be the default one.
pub fn http(cluster: &Cluster, node: usize) -> SocketAddr {
    field(cluster, node, "http_address").expect("INFO has it").parse().expect("an address")
}

/// The status and the body of the response to these bytes.
fn exchange(address: SocketAddr, request: &[u8]) -> (u16, String) {
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(request).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").expect("a response");
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_string())
}

pub fn get(address: SocketAddr, path: &str) -> (u16, String) {
    exchange(address, format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes())
}

/// The value of a series, by its name and labels.
fn metric(address: SocketAddr, series: &str) -> f64 {
    let (_, text) = get(address, "/metrics");
    let value = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("no {series} in\n{text}")).parse().expect("a number")
}

/// Sends a line of words.
pub fn send<T: redis::FromRedisValue>(
    connection: &mut impl redis::ConnectionLike,
    line: &str,
) -> redis::RedisResult<T> {
    let words: Vec<_> = line.split(' ').collect();
    redis::cmd(words[0]).arg(&words[1..]).query(connection)
}
