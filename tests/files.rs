//! Files as people save them are read as clean ones are, and files are written safely.

use crate::harness::keys::certificate;
use crate::harness::{Cluster, answer, chainring, eventually, has_tool, output, start};
use flate2::{Compression, write::GzEncoder};
use rustix::process::Signal;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::{Command, Output};

/// The program in a directory, which is its home, too.
fn command(dir: &Path, line: &str) -> Command {
    let mut command = chainring();
    command.args(line.split(' ')).current_dir(dir).env("HOME", dir);
    command
}

/// Runs a command that reads a few bytes from a pipe.
fn piped(command: &mut Command, input: &[u8]) -> Output {
    let (reader, mut writer) = std::io::pipe().unwrap();
    writer.write_all(input).unwrap();
    drop(writer);
    output(command.stdin(reader))
}

fn words(out: &Output) -> String {
    String::from_utf8_lossy(&[&out.stdout[..], &out.stderr].concat()).into_owned()
}

/// A text as Windows PowerShell saves it.
fn utf16(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn chmod(file: &Path, mode: u32) {
    fs::set_permissions(file, PermissionsExt::from_mode(mode)).unwrap();
}

#[test]
fn the_cluster_file_and_its_key_are_written_through_links() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, at) = (dir.path(), |name: &str| dir.path().join(name));
    let run = |line| piped(&mut command(dir, line), b"secret\n");
    assert!(run("cluster chain --only-init --resp-port 0 --dir real").status.success());
    symlink("real/cluster.toml", at("cluster.toml")).unwrap();
    symlink("real/cluster.key", at("cluster.key")).unwrap();
    chmod(&at("real/cluster.key"), 0o440);
    let read = |name| fs::read_to_string(at(name)).unwrap();
    let key = read("real/cluster.key");
    for line in ["passwd app --write", "join", "keygen"] {
        assert!(run(line).status.success(), "{line}");
    }
    assert!(at("cluster.toml").is_symlink() && at("cluster.key").is_symlink());
    let text = read("real/cluster.toml");
    assert!(text.contains("name = \"app\"") && text.contains("id = 4"), "{text}");
    assert_eq!(read("real/cluster.key").lines().count(), key.lines().count() + 1);
    assert_eq!(fs::metadata(at("cluster.key")).unwrap().permissions().mode() & 0o777, 0o440);

    fs::hard_link(at("real/cluster.toml"), at("other.toml")).unwrap();
    let out = run("passwd app --write");
    assert!(!out.status.success() && words(&out).contains("another hard link"));
    fs::remove_file(at("real/cluster.key")).unwrap();
    assert!(!run("keygen --retire").status.success() && !at("cluster.key").exists());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_export_that_is_killed_leaves_nothing() {
    let cluster = Cluster::start(1);
    let backups = cluster.dir.path().canonicalize().unwrap().join("backups");
    fs::create_dir(&backups).unwrap();
    cluster.process(0).signal(Signal::STOP); // so that no export ends by itself
    for signal in [Signal::TERM, Signal::KILL] {
        let mut export = command(cluster.dir.path(), "export backups/keys");
        let mut export = start(&mut export, &cluster.dir.path().join("log-export"));
        eventually("the export has begun its file", || {
            let open = fs::read_dir(format!("/proc/{}/fd", export.0.id())).unwrap().flatten();
            let mut files = open.filter_map(|descriptor| fs::read_link(descriptor.path()).ok());
            files.any(|file| file.parent() == Some(&backups))
        });
        export.signal(signal);
        export.0.wait().unwrap();
        assert_eq!(fs::read_dir(&backups).unwrap().count(), 0);
    }
    cluster.process(0).signal(Signal::CONT);
}

#[test]
fn a_file_on_standard_output_is_all_that_is_there() {
    let dir = tempfile::tempdir().unwrap();
    let draw = |out: &str| command(dir.path(), &format!("draw chain-one --path 0 --out {out}"));
    assert!(output(&mut draw("page.html")).status.success());
    let page = fs::read_to_string(dir.path().join("page.html")).unwrap();
    assert!(output(&mut draw("-")).stdout == page.as_bytes());
    let log = dir.path().join("log");
    fs::write(&log, "before\n").unwrap();
    let appended = File::options().append(true).open(&log).unwrap();
    assert!(output(draw("/dev/stdout").stdout(appended)).status.success());
    assert!(fs::read_to_string(&log).unwrap() == format!("before\n{page}"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_backup_comes_through_pipes_and_gzip() {
    let cluster = Cluster::start(1);
    let (dir, mut connection) = (cluster.dir.path(), cluster.connect(0));
    answer(|| redis::cmd("SET").arg("k").arg("v").exec(&mut connection));
    let plain = output(&mut command(dir, "export /dev/stdout")).stdout;
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(&plain).unwrap();
    let packed = packed.finish().unwrap();
    fs::write(dir.join("keys.gz"), &packed).unwrap();
    for (line, input, is_whole) in [
        ("import -", &plain[..], true),
        ("import /dev/stdin", &packed, true),
        ("import ~/keys.gz", &[], true),
        ("import -", &plain[..plain.len() - 1], false),
        ("import -", &packed[..packed.len() - 1], false),
    ] {
        answer(|| redis::cmd("DEL").arg("k").exec(&mut connection));
        let out = piped(&mut command(dir, line), input);
        assert_eq!(
            (out.status.success(), words(&out).contains("not whole")),
            (is_whole, !is_whole)
        );
        let value: Option<String> = answer(|| redis::cmd("GET").arg("k").query(&mut connection));
        assert_eq!(value.as_deref(), is_whole.then_some("v"), "{line}");
    }
}

#[test]
fn a_cluster_is_found_however_it_is_named_and_saved() {
    let mut cluster = Cluster::start(1);
    let dir = cluster.dir.path().to_path_buf();
    for file in [cluster.file(), dir.join("cluster.key")] {
        fs::write(&file, utf16(&fs::read_to_string(&file).unwrap())).unwrap();
    }
    chmod(&dir.join("cluster.key"), 0o440);
    cluster.kill(0);
    cluster.restart(0);
    for place in ["", " --config .", " --dir cluster.toml", " --config=~/cluster.toml"] {
        let line = format!("status --wait serving --timeout 1min{place}");
        assert!(output(&mut command(&dir, &line)).status.success(), "{line}");
    }
    // The usual directory goes first, and one that is named is the only one.
    assert_eq!(output(&mut command(&dir, "status --dir chainring-data")).status.code(), Some(3));
    fs::create_dir(dir.join("chainring-data")).unwrap();
    fs::write(dir.join("chainring-data/cluster.toml"), b"\n# B\xfcro").unwrap();
    let said = words(&output(&mut command(&dir, "status")));
    assert!(said.contains("chainring-data/cluster.toml: line 2 has a character"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_certificate_and_its_key_are_taken_as_windows_saves_them() {
    if !has_tool("openssl", &["version"]) {
        return;
    }
    let mut cluster = Cluster::start(1);
    cluster.kill(0);
    let dir = cluster.dir.path().to_path_buf();
    certificate(&dir, "node");
    let read = |name| fs::read_to_string(dir.join(name)).unwrap();
    fs::write(dir.join("node.crt"), format!("\u{feff}{}", read("node.crt"))).unwrap();
    fs::write(dir.join("node.key"), utf16(&read("node.key"))).unwrap();
    let tls = "[tls]\ncertificate = '~/node.crt'\nkey = 'node.key'\nclient-ca = 'node.crt'\n";
    fs::write(cluster.file(), read("cluster.toml") + tls).unwrap();
    let _node = start(&mut command(&dir, "node --id 1"), &dir.join("log-tls"));
    assert!(output(&mut command(&dir, "status --wait serving")).status.success());
}

#[test]
fn a_password_is_taken_as_it_was_saved_or_the_cause_is_named() {
    let cluster = Cluster::start(1);
    let (dir, file) = (cluster.dir.path(), cluster.dir.path().join("password"));
    let mut passwd = command(dir, "passwd app --write --keys app:*");
    assert!(piped(&mut passwd, &utf16("sécret\n")).status.success());
    eventually("the node has the user", || {
        redis::cmd("GET").arg("k").exec(&mut cluster.connect(0)).is_err()
    });
    let as_app = |line| {
        let mut command = command(dir, line);
        command.env("CHAINRING_USER", "app\r").env("CHAINRING_PASSWORD", "");
        output(command.env("CHAINRING_PASSWORD_FILE", "\"~/password\""))
    };
    for (saved, expected) in [
        (utf16("sécret\n"), "HEALTHY"),
        ("sécret \n".into(), "CHAINRING_PASSWORD_FILE begins or ends with whitespace"),
        ("\"sécret\"".into(), "has quotes around it"),
        ("app\nsécret\n".into(), "has several lines"),
        (Vec::new(), "the file is empty"),
        ("\u{feff}sécret\r\n\r\n".into(), "HEALTHY"),
    ] {
        let _ = fs::remove_file(&file);
        fs::write(&file, saved).unwrap();
        chmod(&file, 0o440);
        assert!(words(&as_app("status")).contains(expected), "{expected}");
    }
    let out = as_app("export -");
    assert!(!out.status.success() && words(&out).contains("outside the user's patterns"));
}
