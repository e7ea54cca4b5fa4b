//! The cluster files and keys on a plan's hosts.

use super::hosts::Host;
use super::plan::{Plan, Setting};
use crate::cli::common::file::{self, CLUSTER_FILE};
use chainring::config;
use chainring::internal::ClusterFile;
use std::fs;
use std::path::Path;

/// Writes the cluster file and the key on `main`.
pub fn write_first_file(plan: &Plan, program: &Path) -> Result<ClusterFile, String> {
    let hosts =
        Vec::from_iter(plan.hosts.iter().map(|host| format!("--host={host}={}", host.ip())));
    let mut words = vec!["plan", plan.protocol.name(), "--without-passwords"];
    words.extend(hosts.iter().chain(&plan.arguments).map(String::as_str));
    write(Host::MAIN, CLUSTER_FILE, &Host::MAIN.run(program, &words)?)?;
    plan.settings.iter().try_for_each(|setting| edit(Host::MAIN, setting))?;
    Host::MAIN.run(program, &["keygen"])?;
    file::load(&Host::MAIN.path(CLUSTER_FILE))
}

/// Copies a file to another host, and keeps its permissions.
pub fn copy(name: &str, from: Host, to: Host) -> Result<(), String> {
    let failed = |why| format!("cannot copy {name} from {from} to {to}: {why}");
    let permissions = fs::metadata(from.path(name)).map_err(failed)?.permissions();
    write(to, name, &fs::read_to_string(from.path(name)).map_err(failed)?)?;
    fs::set_permissions(to.path(name), permissions).map_err(failed)
}

/// Changes one key in a host's cluster file, once no command is changing that file.
pub fn edit(host: Host, Setting { key, value }: &Setting) -> Result<(), String> {
    let _lock = file::lock(&host.path(CLUSTER_FILE))?;
    let text = fs::read_to_string(host.path(CLUSTER_FILE)).map_err(|why| why.to_string())?;
    let mut file: toml_edit::DocumentMut = text.parse().map_err(|why| format!("{why}"))?;
    let (table, name) = match key.split_once('.') {
        Some((table, name)) => {
            (file.entry(table).or_insert(toml_edit::table()).as_table_mut(), name)
        }
        None => (Some(file.as_table_mut()), key.as_str()),
    };
    table.ok_or(format!("`{key}` is in no table"))?.insert(name, toml_edit::value(value.clone()));
    write(host, CLUSTER_FILE, &file.to_string())
}

/// Replaces a file on a host.
pub fn write(host: Host, name: &str, text: &str) -> Result<(), String> {
    let _disk = host.lock_disk();
    config::write(&host.path(name), text)
        .map_err(|why| format!("cannot write {name} on {host}: {why}"))
}
