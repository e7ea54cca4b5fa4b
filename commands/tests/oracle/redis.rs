//! A real Redis, on a Unix socket of its own.

use crate::value::Value;
use std::io::{BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

const PATIENCE: Duration = Duration::from_secs(30);

pub struct Server {
    child: Child,
    directory: PathBuf,
}

/// The program, or why there is none.
fn program(version: &str) -> Result<String, String> {
    if let (Ok(path), "7.2") = (env::var("CHAINRING_REDIS"), version) {
        return Ok(path);
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../.ci/redis");
    let output = Command::new(script).args(["redis", version]).output();
    let output = output.map_err(|error| format!("{script}: {error}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_string();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

impl Server {
    /// Starts a server, or says that the test is skipped.
    pub fn start(test: &str, version: &str) -> Option<Server> {
        let program = match program(version) {
            Ok(program) => program,
            Err(why) => {
                assert!(env::var("CHAINRING_ALL_TOOLS").as_deref() != Ok("1"), "{why}");
                let _ = writeln!(std::io::stderr(), "\nNOT TESTED: comparison with Redis: {why}");
                return None;
            }
        };
        let directory = env::temp_dir().join(format!("chainring-{test}-{}", std::process::id()));
        fs::create_dir_all(&directory).expect("a temporary directory");
        let child = Command::new(&program)
            .args(["--port", "0", "--unixsocket", "socket", "--save", ""])
            .args(["--enable-debug-command", "yes", "--notify-keyspace-events", "EAn"])
            .current_dir(&directory)
            .stdout(Stdio::null())
            .spawn()
            .unwrap_or_else(|error| panic!("{program}: {error}"));
        let server = Server { child, directory };
        let mut connection = server.connect();
        let info = connection.ask(&["INFO", "server"]).leaves().concat();
        assert!(
            String::from_utf8_lossy(&info).contains(&format!("redis_version:{version}.")),
            "{program} is not {version}"
        );
        // A due key then stays until a command finds it, as it does here without a sweep.
        connection.ask(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"]);
        Some(server)
    }

    pub fn connect(&self) -> Connection {
        let start = Instant::now();
        loop {
            match UnixStream::connect(self.directory.join("socket")) {
                Ok(stream) => {
                    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
                    return Connection(BufReader::new(stream));
                }
                Err(error) => assert!(start.elapsed() < PATIENCE, "Redis does not listen: {error}"),
            }
            thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait(), fs::remove_dir_all(&self.directory));
    }
}

pub struct Connection(BufReader<UnixStream>);

impl Connection {
    pub fn ask(&mut self, words: &[impl AsRef<[u8]>]) -> Value {
        let mut out = format!("*{}\r\n", words.len()).into_bytes();
        for word in words.iter().map(AsRef::as_ref) {
            out.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
        }
        self.0.get_mut().write_all(&out).expect("Redis takes a command");
        self.receive()
    }

    fn receive(&mut self) -> Value {
        Value::read(&mut self.0).expect("Redis replies")
    }

    /// The channel and payload of each message that a pattern subscriber has got since last time.
    pub fn messages(&mut self) -> Vec<Vec<Vec<u8>>> {
        let (mut next, mut messages) = (self.ask(&["PING"]).leaves(), Vec::new());
        while next[0] != b"pong" {
            messages.push(next.split_off(2));
            next = self.receive().leaves();
        }
        messages
    }
}
