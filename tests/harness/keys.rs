//! Certificates and passwords for clusters of tests.

use super::{Cluster, Protocol, Setup, chainring, output};
use chainring_client::{Login, Tls, Way};
use std::io::Write;
use std::path::Path;
use std::process::Command;

/// The password of every user.
pub const PASSWORD: &str = "open sesame";

/// Makes a certificate for this machine that is its own authority, `NAME.crt` and `NAME.key`, by
/// the command that docs/operating/security.md has.
pub fn certificate(dir: &Path, name: &str) {
    let mut openssl = Command::new("openssl");
    openssl.args("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2".split(' '));
    openssl.args(["-subj", &format!("/CN={name}")]);
    openssl.args(["-addext", "subjectAltName=IP:127.0.0.1"]);
    openssl.args(["-addext", "basicConstraints=critical,CA:FALSE"]);
    openssl.arg("-keyout").arg(dir.join(format!("{name}.key")));
    openssl.arg("-out").arg(dir.join(format!("{name}.crt")));
    assert!(output(&mut openssl).status.success());
}

/// Makes a user, or changes one, in a cluster file.
pub fn user(file: &Path, name: &str, options: &[&str]) {
    let mut command = chainring();
    command.args(["passwd", name, "--write", "--config"]).arg(file).args(options);
    let (typed, mut input) = std::io::pipe().expect("a pipe");
    writeln!(input, "{PASSWORD}").expect("a pipe has room for it");
    drop(input);
    assert!(output(command.stdin(typed)).status.success());
}

/// A cluster whose nodes speak TLS, and let in the user `app`, which may do everything.
pub fn guarded(protocol: Protocol) -> Cluster {
    Cluster::set_up(Setup {
        protocol,
        options: &["--nodes", "3"],
        before_start: Some(|file| {
            certificate(file.parent().expect("a directory"), "node");
            let text = std::fs::read_to_string(file).expect("a file of ours");
            let (head, nodes) = text.split_once("[[node]]").expect("there are nodes");
            let tls = "[tls]\ncertificate = \"node.crt\"\nkey = \"node.key\"\n";
            let text = format!("{head}{tls}\n[[node]]{nodes}");
            std::fs::write(file, text).expect("a file of ours");
            user(file, "app", &["--may", "read,write,admin"]);
        }),
        ..Setup::default()
    })
}

/// How to come in there.
pub fn way(certificate: &Path) -> Way {
    let tls = Tls::new(certificate, None, None).expect("a certificate");
    Way { login: Some(login("app")), tls: Some(tls) }
}

/// A user with the password that all have.
pub fn login(user: &str) -> Login {
    Login { user: user.to_string(), password: PASSWORD.to_string() }
}
