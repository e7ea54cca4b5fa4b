//! A client that sends pipelines as one line, and shows replies as short text.

use crate::harness::{Cluster, PATIENCE};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

pub struct Client(BufReader<TcpStream>);

impl Client {
    pub fn of(cluster: &Cluster, node: usize) -> Self {
        Self::at(cluster.resp[node])
    }

    pub fn at(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.set_nodelay(true).unwrap();
        Client(BufReader::new(stream))
    }

    /// Sends commands that are separated by `; `, in one piece. A `~` is a space in a word.
    pub fn send(&mut self, line: &str) {
        let mut bytes = String::new();
        for command in line.split("; ") {
            bytes += &format!("*{}\r\n", command.split(' ').count());
            bytes.extend(
                command
                    .split(' ')
                    .map(|word| format!("${}\r\n{}\r\n", word.len(), word.replace('~', " "))),
            );
        }
        // A connection that is closed shows when it is read.
        let _ = self.0.get_mut().write_all(bytes.as_bytes());
    }

    /// The next reply; `None` if the connection is closed.
    pub fn next(&mut self) -> Option<String> {
        let mut line = String::new();
        match self.0.read_line(&mut line) {
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => panic!("no reply"),
            Ok(0) | Err(_) => return None,
            Ok(_) => {}
        }
        let (kind, rest) = line.trim_end().split_at(1);
        Some(match (kind, rest.parse::<usize>()) {
            ("$", Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                self.0.read_exact(&mut bytes).ok()?;
                String::from_utf8_lossy(&bytes[..length]).into_owned()
            }
            ("*" | ">" | "%", Ok(count)) => {
                let count = if kind == "%" { 2 * count } else { count };
                let parts: Option<Vec<_>> = (0..count).map(|_| self.next()).collect();
                format!("{}[{}]", if kind == ">" { ">" } else { "" }, parts?.join(" "))
            }
            ("$" | "*" | "_", _) => "nil".to_string(),
            ("-", _) => format!("-{rest}"),
            _ => rest.to_string(),
        })
    }

    pub fn try_ask(&mut self, line: &str) -> Option<String> {
        self.send(line);
        let replies: Option<Vec<_>> = line.split("; ").map(|_| self.next()).collect();
        Some(replies?.join("; "))
    }

    /// The replies to these commands, separated in the same way.
    pub fn ask(&mut self, line: &str) -> String {
        self.try_ask(line).expect("the connection stays open")
    }

    #[track_caller]
    pub fn is(&mut self, line: &str, expected: &str) {
        assert_eq!(self.ask(line), expected, "{line:.200}");
    }

    #[track_caller]
    pub fn hears(&mut self, expected: &str) {
        assert_eq!(self.next().as_deref(), Some(expected));
    }

    /// A number in `INFO`.
    pub fn info(&mut self, name: &str) -> u64 {
        let info = self.ask("INFO");
        let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        value.unwrap_or_else(|| panic!("no {name} in {info}")).parse().unwrap()
    }
}
