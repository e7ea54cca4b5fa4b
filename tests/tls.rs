//! Real processes and certificates as openssl makes them: their dates, what the command line trusts
//! and shows, and what it says where a handshake fails.

use crate::harness::keys::certificate;
use crate::harness::{Cluster, PATIENCE, chainring, eventually, has_tool, output};
use chainring_client::{Tls, Way, connect_by};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

const NEW_KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
const LEAF: &str = "basicConstraints=critical,CA:FALSE\nsubjectAltName=IP:127.0.0.1\n";
const LONG: (&str, &str) = ("20200101000000Z", "20990101000000Z");
const EXPIRED: (&str, &str) = ("20200101000000Z", "20210101000000Z");
const FUTURE: (&str, &str) = ("20980101000000Z", "20990101000000Z");
const NODE: &str = "certificate = \"node.crt\"\nkey = \"node.key\"\n";

fn openssl(dir: &Path, words: &str) {
    let out = output(Command::new("openssl").current_dir(dir).args(words.split(' ')));
    assert!(out.status.success());
}

/// Makes `NAME.crt` and `NAME.key` as plain `openssl req -x509` does: marked as an authority.
fn authority(dir: &Path, name: &str) {
    let files = format!("-keyout {name}.key -out {name}.crt");
    openssl(dir, &format!("req -x509 {NEW_KEY} -days 365 -subj /CN={name} {files}"));
}

/// Makes `NAME.crt` and `NAME.key`, signed by an authority.
fn signed(dir: &Path, name: &str, by: &str, (from, until): (&str, &str), extensions: &str) {
    fs::write(dir.join("index"), "").unwrap();
    let config = format!(
        "[ca]\ndefault_ca=own\n[own]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\n\
         default_md=sha256\npolicy=any\nx509_extensions=leaf\n[any]\ncommonName=supplied\n\
         [leaf]\n{extensions}"
    );
    fs::write(dir.join("signer"), config).unwrap();
    openssl(dir, &format!("req -new {NEW_KEY} -subj /CN={name} -keyout {name}.key -out request"));
    let signer = format!("-config signer -cert {by}.crt -keyfile {by}.key");
    let dates = format!("-startdate {from} -enddate {until}");
    openssl(dir, &format!("ca -batch -notext {signer} {dates} -in request -out {name}.crt"));
}

/// A chain of one node that does not run; `None` where there is no openssl.
fn stopped() -> Option<Cluster> {
    has_tool("openssl", &["version"]).then(|| {
        let mut cluster = Cluster::start(1);
        cluster.kill(0);
        cluster
    })
}

fn give_tls(cluster: &Cluster, table: &str) {
    cluster.give_file(0, |text| format!("{text}\n[tls]\n{table}"));
}

/// The exit code of a command with the node's file, and all that it said.
fn ask(cluster: &Cluster, words: &str, environment: &[(&str, &str)]) -> (i32, String) {
    let mut command = chainring();
    command.current_dir(cluster.dir.path()).envs(environment.iter().copied());
    let out = output(command.args(words.split(' ')).arg("--config").arg(cluster.file_of(0)));
    let said = [&out.stdout, &out.stderr].map(|said| String::from_utf8_lossy(said)).concat();
    (out.status.code().expect("it ends by itself"), said)
}

/// Makes sure that `status` with these flags does not know how the cluster is, and says this.
fn refused(cluster: &Cluster, flags: &str, cause: &str) {
    let (code, said) = ask(cluster, format!("status {flags}").trim_end(), &[]);
    assert!(code == 3 && said.contains(cause) && !said.contains("start node"), "{said}");
}

fn log(cluster: &Cluster) -> String {
    fs::read_to_string(cluster.log_file(0)).unwrap()
}

const HEALTHY: &str = "status --wait healthy";

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_certificate_that_is_not_valid_replaces_no_valid_one() {
    let Some(mut cluster) = stopped() else { return };
    let dir = cluster.dir.path().to_path_buf();
    authority(&dir, "ca");
    signed(&dir, "node", "ca", EXPIRED, LEAF);
    give_tls(&cluster, &format!("{NODE}ca = \"ca.crt\"\n"));
    cluster.restart(0);
    let expired = "certificate expired at 2021-01-01T00:00:00Z";
    eventually("a start with one says so", || log(&cluster).contains(expired));
    refused(&cluster, "", expired);
    // Nor is it trusted where it is itself the root.
    refused(&cluster, "--tls-ca node.crt", expired);

    signed(&dir, "node", "ca", LONG, LEAF);
    assert_eq!(ask(&cluster, HEALTHY, &[]).0, 0);
    for (dates, fault) in [(EXPIRED, "expired at 2021"), (FUTURE, "is not valid before 2098")] {
        signed(&dir, "node", "ca", dates, LEAF);
        let fault = format!("node.crt {fault}");
        eventually("it is refused", || log(&cluster).contains(&fault));
        let (code, said) = ask(&cluster, HEALTHY, &[]);
        assert!(code == 0 && said.contains(&fault), "{said}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_log_info_and_status_warn_before_a_certificate_ends() {
    let Some(mut cluster) = stopped() else { return };
    certificate(cluster.dir.path(), "node"); // for two days
    give_tls(&cluster, &format!("{NODE}also-plain = true\n"));
    cluster.restart(0);
    let warning = "the TLS certificate expires at ";
    eventually("the log warns", || log(&cluster).contains(warning));
    let (code, said) = ask(&cluster, HEALTHY, &[]);
    assert!(code == 0 && said.contains(&format!("warning: node 1: {warning}")), "{said}");
    let info: String = redis::cmd("INFO").query(&mut cluster.connect(0)).unwrap();
    let left = info.lines().find_map(|it| it.strip_prefix("tls_certificate_expires_in_seconds:"));
    let left: u64 = left.expect("a line").parse().unwrap();
    assert!((86_400..=2 * 86_400).contains(&left) && info.contains(warning), "{info}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_command_line_has_a_client_certificate_of_its_own() {
    let Some(mut cluster) = stopped() else { return };
    let dir = cluster.dir.path().to_path_buf();
    authority(&dir, "ca");
    authority(&dir, "other");
    signed(&dir, "node", "ca", LONG, &format!("{LEAF}extendedKeyUsage=serverAuth\n"));
    signed(&dir, "app", "ca", LONG, LEAF);
    signed(&dir, "old", "ca", EXPIRED, LEAF);
    signed(&dir, "foreign", "other", LONG, LEAF);
    fs::copy(dir.join("ca.crt"), dir.join("clients.crt")).unwrap();
    give_tls(&cluster, &format!("{NODE}ca = \"ca.crt\"\nclient-ca = \"clients.crt\"\n"));
    cluster.restart(0);
    refused(&cluster, "", "lacks `clientAuth`): give this program a client certificate");
    refused(&cluster, "--tls-cert old.crt --tls-key old.key", "old.crt (it has expired");
    refused(&cluster, "--tls-cert foreign.crt --tls-key foreign.key", "no authority in its");
    refused(&cluster, "--tls-key app.key", "a TLS key was given without a certificate");
    eventually("the node says why", || log(&cluster).contains("client's certificate has expired"));
    let (code, said) = ask(&cluster, "export keys", &[]);
    assert!(code == 1 && said.contains("--tls-cert"), "{said}");

    let flags = "--tls-cert app.crt --tls-key app.key";
    let variables = [("CHAINRING_TLS_CERT", "app.crt"), ("CHAINRING_TLS_KEY", "app.key")];
    assert_eq!(ask(&cluster, HEALTHY, &variables).0, 0);
    for command in [HEALTHY, "export keys", "import keys"] {
        assert_eq!(ask(&cluster, &format!("{command} {flags}"), &[]).0, 0, "{command}");
    }

    // A resumed session would outlive the certificate.
    let connect = format!("s_client -connect {} -cert app.crt -key app.key", cluster.resp[0]);
    let mut client = Command::new("openssl");
    client.current_dir(&dir).args(connect.split(' ')).args(["-tls1_2", "-reconnect"]);
    let said = String::from_utf8(output(client.stdin(Stdio::null())).stdout).unwrap();
    assert_eq!((said.matches("New, TLS").count(), said.matches("Reused").count()), (6, 0));

    // An authority is revoked though the node's own certificate is broken at the same time.
    fs::write(dir.join("node.key"), "").unwrap();
    fs::copy(dir.join("other.crt"), dir.join("clients.crt")).unwrap();
    eventually("it is revoked", || ask(&cluster, "status", &variables).0 == 3);
    let foreign = format!("{HEALTHY} --tls-cert foreign.crt --tls-key foreign.key");
    assert_eq!(ask(&cluster, &foreign, &[]).0, 0);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_missing_certificate_is_not_taken_for_a_running_node() {
    let mut cluster = Cluster::start(3);
    cluster.kill(2);
    give_tls(&cluster, NODE);
    eventually("the node is silent", || !ask(&cluster, "forget 3", &[]).1.contains("is running"));
    let (code, said) = ask(&cluster, "forget 3", &[]);
    assert!(code == 1 && said.contains("node.crt"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_certificate_that_the_cluster_file_names_is_trusted_for_itself() {
    let Some(mut cluster) = stopped() else { return };
    let dir = cluster.dir.path().to_path_buf();
    give_tls(&cluster, NODE);
    authority(&dir, "node");
    cluster.restart(0);
    assert_eq!(ask(&cluster, HEALTHY, &[]).0, 0, "self-signed, and marked as an authority");
    authority(&dir, "ca");
    refused(&cluster, "--tls-ca ca.crt", "self-signed and not known here");

    cluster.kill(0);
    signed(&dir, "node", "ca", LONG, LEAF);
    signed(&dir, "sibling", "ca", LONG, LEAF);
    cluster.restart(0);
    assert_eq!(ask(&cluster, HEALTHY, &[]).0, 0, "signed by an authority that is not named");
    refused(
        &cluster,
        "--tls-ca sibling.crt",
        "unknown authority: give the CA certificate with `ca`",
    );
    let tls = Tls::new(&dir.join("node.crt"), None, Some("elsewhere.example")).unwrap();
    let connected = connect_by(&Way { login: None, tls: Some(tls) }, cluster.resp[0], PATIENCE);
    let refusal = redis::cmd("PING").exec(&mut connected.unwrap()).unwrap_err();
    assert!(refusal.to_string().contains("not valid for name"), "{refusal}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn where_only_one_side_speaks_tls_or_a_certificate_is_of_no_use_that_is_said() {
    let Some(mut cluster) = stopped() else { return };
    let dir = cluster.dir.path().to_path_buf();
    authority(&dir, "node");
    cluster.restart(0);
    refused(&cluster, "--tls-ca node.crt", "no effect: the cluster file has no [tls]");
    give_tls(&cluster, NODE);
    refused(&cluster, "", "it does not speak TLS");
    cluster.kill(0);
    cluster.restart(0);
    cluster.give_file(0, |text| text);
    refused(&cluster, "", "it speaks only TLS");

    cluster.kill(0);
    give_tls(&cluster, NODE);
    let new = "req -x509 -subj /CN=node -keyout node.key -out node.crt -newkey ec -pkeyopt";
    for (how, cause) in [
        ("ec_paramgen_curve:P-521 -nodes", "P-521, for example"),
        ("ec_paramgen_curve:P-256 -passout pass:secret", "it has a passphrase"),
    ] {
        openssl(&dir, &format!("{new} {how}"));
        let said = cluster.try_restart(0).unwrap_err();
        assert!(said.contains(cause), "{said}");
    }
}
