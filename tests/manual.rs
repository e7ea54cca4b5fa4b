//! Runs the commands of the README and of `docs/operating/` against real processes.
//!
//! The `sh` blocks of a page run in order, in an empty directory. Every command has to succeed,
//! unless it is listed in [`NOT_RUN_HERE`]. A page can say more:
//!
//! - `# prints: TEXT` after a command: its output contains that text.
//! - `# exits with N` after a command: that is its exit code.
//! - `a$ COMMAND`: the command runs on machine `a`, which is a directory of its own.
//! - `<!-- test: COMMAND -->`: a step that readers do not see, because the text describes it.
//!   Beside shell commands there are `stop TEXT` and `kill TEXT`, which end the server whose
//!   command contains that text, and `reset`, which ends all servers and empties the directory.
//!   `$TOML` is the last `toml` block before the step.
//!
//! `cargo run --` runs the program that was built for these tests, as `chainring` does.
//! Servers such as `chainring node` keep running in the background. Addresses and ports are
//! replaced by free ones on loopback, clusters get longer timeouts, and every prompt is answered
//! with the same password.
//!
//! A page that names `a.example` runs as it is written, on [hosts](crate::harness::hosts) of its
//! own: `a.example` at 10.0.0.1 to `d.example` at 10.0.0.4. There the hidden step `b$ address IP`
//! gives a host and its name another address, `c$ lose-disk` empties a host's `/var/lib/chainring`,
//! and a page may use `curl`.

mod page;
mod shell;

use crate::harness::has_tool;
use shell::Shell;
use std::fs;
use std::path::Path;

/// The beginnings of the commands that the test of their page does not run, and the reasons.
const NOT_RUN_HERE: [(&str, &str); 5] = [
    ("cargo install --locked --path .", "it builds the program that these tests run"),
    ("cargo test --workspace", "it runs the first tier of these tests"),
    ("sudo systemctl enable ", "it needs systemd; the tests of `service` run the unit's command"),
    ("sudo sysctl -w net.core.", "it changes the machine"),
    (RE_BOOTSTRAP, "the test of `lost_member` runs it, in a chain that has lost its only member"),
];

const RE_BOOTSTRAP: &str = "chainring force-remove --from ";

/// Other programs that pages use, with an argument that makes each print its version.
const TOOLS: [(&str, &str); 4] = [
    ("redis-cli", "--version"),
    ("redis-server", "--version"),
    ("openssl", "version"),
    ("curl", "--version"),
];

macro_rules! pages {
    ($($test:ident: $path:literal,)+) => {
        const PAGES: &[&str] = &[$($path,)+];
        $(
            #[test]
            #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
            fn $test() {
                run($path);
            }
        )+
    };
}

pages! {
    readme: "README.md",
    addresses: "docs/operating/addresses.md",
    backups: "docs/operating/backups.md",
    deploy: "docs/operating/deploy.md",
    files: "docs/operating/files.md",
    growing: "docs/operating/growing.md",
    membership: "docs/operating/membership.md",
    monitoring: "docs/operating/monitoring.md",
    moving: "docs/operating/moving.md",
    recipes: "docs/operating/recipes.md",
    recovery: "docs/operating/recovery.md",
    security: "docs/operating/security.md",
    upgrading: "docs/operating/upgrading.md",
    walkthrough: "docs/operating/walkthrough.md",
}

fn run(path: &str) {
    let mut steps = page::steps(path);
    assert!(!steps.is_empty(), "{path} has no commands: remove it from `pages!`");
    steps.retain(|step| !NOT_RUN_HERE.iter().any(|(start, _)| step.command.starts_with(start)));
    let uses = |tool: &str| steps.iter().any(|step| step.command.contains(tool));
    if TOOLS.iter().any(|(tool, version)| uses(tool) && !has_tool(tool, &[version])) {
        return;
    }
    let shell = if uses("a.example") { Shell::on_hosts() } else { Some(Shell::new()) };
    let Some(mut shell) = shell else { return };
    for step in &steps {
        shell.take(step);
    }
}

/// The arguments with which the manual re-bootstraps a chain.
pub fn re_bootstrap() -> Vec<String> {
    let steps = page::steps("docs/operating/recovery.md");
    let step = steps.iter().find(|step| step.command.starts_with(RE_BOOTSTRAP));
    let words = step.expect("the page has this command").command.split_whitespace();
    words.skip(1).map(str::to_string).collect()
}

#[test]
fn every_page_with_commands_is_run_and_every_exception_is_needed() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/operating");
    for file in fs::read_dir(folder).unwrap() {
        let path = format!("docs/operating/{}", file.unwrap().file_name().display());
        let is_run = PAGES.contains(&path.as_str());
        assert!(is_run || page::steps(&path).is_empty(), "add {path} to `pages!`");
    }
    let steps: Vec<_> = PAGES.iter().flat_map(|path| page::steps(path)).collect();
    for (start, _) in NOT_RUN_HERE {
        let is_used = steps.iter().any(|step| step.command.starts_with(start));
        assert!(is_used, "no page has `{start}`: remove it from NOT_RUN_HERE");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
#[should_panic(expected = "page.md:2: `chainring --version`")]
fn a_command_that_prints_something_else_fails_its_page() {
    let steps = page::parse("page.md", "```sh\nchainring --version  # prints: etcd\n```\n");
    Shell::new().take(&steps[0]);
}

#[test]
#[should_panic(expected = "page.md:2: `docker ps` is no command that this test may run")]
fn an_unknown_program_fails_its_page() {
    Shell::new().take(&page::parse("page.md", "```sh\ndocker ps\n```\n")[0]);
}
