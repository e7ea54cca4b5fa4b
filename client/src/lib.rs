//! A blocking connection to a front door, for programs and tests that have to know whether it
//! answers.
//!
//! It is the redis crate's commands on a socket of its own. That crate's `Connection` hands on
//! whatever a read returns; and on Linux a read with a timeout returns "Interrupted system call"
//! whenever its process was stopped and continued meanwhile (`signal(7)`, "Interruption of system
//! calls and library functions by stop signals"), be it by a terminal, by a debugger, or by a tool
//! that freezes a container. That says nothing about the operation, so it is no error here: the
//! read goes on.
//!
//! ```no_run
//! use redis::Commands;
//! use std::net::SocketAddr;
//! use std::time::Duration;
//!
//! let node: SocketAddr = "127.0.0.1:6380".parse()?;
//! let mut connection = chainring_client::connect(node, Duration::from_secs(30))?;
//! match connection.set::<_, _, ()>("greeting", "hello") {
//!     Ok(()) => println!("it is written"),
//!     Err(error) => match error.code() {
//!         Some("TRYAGAIN") => println!("nothing was changed: send it again"),
//!         Some("UNKNOWN") | None => println!("it may have been written, or may be yet: {error}"),
//!         Some(_) => println!("it was refused: {error}"),
//!     },
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! An error without a code is no answer of the node: the connection has failed, or the answer has
//! another type than was asked for. What the four ways to end ask of a program is in
//! `docs/guarantees.md`.
//!
//! # From async code
//!
//! A connection blocks its thread, so an async program gives it to a thread that may wait.
//! `examples/src/bin/tasks.rs` does that with tokio's `spawn_blocking`, and goes on at another node
//! when one dies. Any async client of Redis will do as well, if it sends no write again by itself:
//! that would be a second operation.

mod tls;

pub use tls::Tls;

use redis::{ConnectionLike, ErrorKind, Parser, RedisError, RedisResult, Value};
use rustls::{ClientConnection, StreamOwned};
use std::fmt::{self, Debug, Formatter};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// A connection to a front door. It is closed by the first error that is not an answer of the
/// server, a timeout among them; [`ConnectionLike::is_open`] tells. Nothing opens it again.
pub struct Connection {
    stream: Stream,
    parser: Parser,
    is_open: bool,
}

/// The login and TLS settings of a connection. The default has neither.
#[derive(Clone, Debug, Default)]
pub struct ConnectOptions {
    /// The user to log in as.
    pub login: Option<Login>,
    /// The TLS settings, if the server uses TLS.
    pub tls: Option<Tls>,
}

// The name of earlier releases.
pub use ConnectOptions as Way;

/// A user and the password.
#[derive(Clone)]
pub struct Login {
    /// The user's name, as the cluster file has it.
    pub user: String,
    /// The password itself.
    pub password: String,
}

impl Debug for Login {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

/// A socket, or TLS on it.
#[doc(hidden)]
pub enum Stream {
    Plain(TcpStream),
    Sealed(Box<StreamOwned<ClientConnection, TcpStream>>),
}

/// Connects to a front door. Connecting, and every read and write, fails after `patience`, which
/// may not be zero. A node that lives answers an operation within its deadline (2.5 s by
/// default), if only by `UNKNOWN`. One that waits behind many others, or large ones, takes longer.
///
/// # Errors
/// When no process listens there, or none answers in time.
pub fn connect(address: SocketAddr, patience: Duration) -> RedisResult<Connection> {
    connect_by(&ConnectOptions::default(), address, patience)
}

/// The same, at a door that has users, or that speaks TLS.
///
/// # Errors
/// When no process listens there or answers in time, its certificate is not to be believed, or it
/// does not let this user in.
pub fn connect_by(
    way: &ConnectOptions,
    address: SocketAddr,
    patience: Duration,
) -> RedisResult<Connection> {
    let stream = TcpStream::connect_timeout(&address, patience)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(patience))?;
    stream.set_write_timeout(Some(patience))?;
    let stream = match &way.tls {
        None => Stream::Plain(stream),
        Some(tls) => Stream::Sealed(Box::new(tls.begin(stream, address)?)),
    };
    let mut connection = Connection { stream, parser: Parser::new(), is_open: true };
    if let Some(Login { user, password }) = &way.login {
        redis::cmd("AUTH").arg(user).arg(password).exec(&mut connection)?;
    }
    Ok(connection)
}

impl Stream {
    /// Returns the socket, to change its timeouts.
    pub fn socket(&self) -> &TcpStream {
        match self {
            Stream::Plain(socket) => socket,
            Stream::Sealed(stream) => &stream.sock,
        }
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Stream::Plain(stream) => stream.read(buffer),
            Stream::Sealed(stream) => stream.read(buffer),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Stream::Plain(stream) => stream.write(bytes),
            Stream::Sealed(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Stream::Plain(stream) => stream.flush(),
            Stream::Sealed(stream) => stream.flush(),
        }
    }
}

/// Reads on after an interruption.
struct Steady<R>(R);

impl<R: Read> Read for Steady<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.0.read(buffer) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                done => return done,
            }
        }
    }
}

impl Connection {
    /// Returns the bare stream, for a protocol other than requests and replies.
    #[doc(hidden)]
    pub fn into_stream(self) -> Stream {
        self.stream
    }

    /// Sends commands, and reads so many answers.
    fn ask(&mut self, packed: &[u8], count: usize) -> RedisResult<Vec<Value>> {
        if !self.is_open {
            return Err(RedisError::from((ErrorKind::Io, "the connection failed earlier")));
        }
        let mut asked = || {
            self.stream.write_all(packed)?; // which goes on after interruptions by itself
            self.stream.flush()?;
            (0..count).map(|_| self.parser.parse_value(Steady(&mut self.stream))).collect()
        };
        let answers: RedisResult<_> = asked();
        self.is_open = answers.is_ok();
        answers
    }
}

impl ConnectionLike for Connection {
    fn req_packed_command(&mut self, packed: &[u8]) -> RedisResult<Value> {
        Ok(self.ask(packed, 1)?.remove(0)) // of exactly one
    }

    fn req_packed_commands(
        &mut self,
        packed: &[u8],
        offset: usize,
        count: usize,
    ) -> RedisResult<Vec<Value>> {
        let mut answers = self.ask(packed, offset + count)?;
        Ok(answers.split_off(offset))
    }

    fn get_db(&self) -> i64 {
        0
    }

    fn check_connection(&mut self) -> bool {
        redis::cmd("PING").exec(self).is_ok()
    }

    fn is_open(&self) -> bool {
        self.is_open
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    const PATIENCE: Duration = Duration::from_secs(30);

    /// What is read from a script: an interruption, or bytes.
    struct Scripted(Vec<Option<&'static [u8]>>);

    impl Read for Scripted {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            match self.0.pop() {
                None => Ok(0),
                Some(None) => Err(io::ErrorKind::Interrupted.into()),
                Some(Some(bytes)) => {
                    buffer[..bytes.len()].copy_from_slice(bytes);
                    Ok(bytes.len())
                }
            }
        }
    }

    #[test]
    fn an_interruption_is_no_end_of_an_answer() {
        let script = || Scripted(vec![Some(b"lo\r\n"), None, Some(b"+hel"), None]);
        assert!(Parser::new().parse_value(script()).is_err(), "the parser alone gives up");
        let read = Parser::new().parse_value(Steady(script()));
        assert_eq!(read, Ok(Value::SimpleString("hello".into())));
    }

    #[test]
    fn answers_come_in_order_and_errors_are_answers() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut asked = [0; 14];
            stream.read_exact(&mut asked).unwrap();
            assert_eq!(&asked, b"*1\r\n$4\r\nPING\r\n");
            stream.write_all(b"-ERR not now\r\n").unwrap();
            stream.read_exact(&mut [0; 28]).unwrap();
            stream.write_all(b":1\r\n:2\r\n").unwrap();
        });
        let mut connection = connect(address, PATIENCE).unwrap();
        let refused = redis::cmd("PING").exec(&mut connection).unwrap_err();
        assert_eq!(refused.detail(), Some("not now"));
        let both: (u8, u8) = redis::pipe().cmd("PING").cmd("PING").query(&mut connection).unwrap();
        assert_eq!(both, (1, 2));
        server.join().unwrap();
        assert!(!connection.check_connection(), "no process is there any more");
        assert!(!connection.is_open());
        let closed = redis::cmd("PING").exec(&mut connection).unwrap_err();
        assert!(closed.to_string().contains("failed earlier"), "{closed}");
    }
}
