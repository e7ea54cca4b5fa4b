//! What the cluster file says of TLS: the table `[tls]`.

use crate::files;
use crate::resp::TlsFiles;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The TLS settings of client listeners. Paths are relative to the cluster file.
///
/// Each machine has a certificate of its own, so the copies of the file may differ in this table.
/// What the files hold is read again when it changes.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct TlsConfig {
    /// The certificate of this machine's nodes, with any intermediate certificates, as PEM.
    pub certificate: PathBuf,
    /// Its key, as PEM.
    pub key: PathBuf,
    /// The authorities that sign clients' certificates; without it clients need none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_ca: Option<PathBuf>,
    /// Whether the same port also serves clients without TLS, for a migration.
    #[serde(default, alias = "allow-plaintext", skip_serializing_if = "std::ops::Not::not")]
    pub also_plain: bool,
    /// The authorities with which commands such as `chainring status` verify nodes. Without it,
    /// every node must present `certificate` itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
    /// The name that commands expect in the nodes' certificates, if not their address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl TlsConfig {
    /// Returns these settings with paths resolved against the directory `base`.
    pub fn at(&self, base: &Path) -> Self {
        let at = |path: &PathBuf| files::resolve(base, path);
        TlsConfig {
            certificate: at(&self.certificate),
            key: at(&self.key),
            client_ca: self.client_ca.as_ref().map(at),
            ca: self.ca.as_ref().map(at),
            ..self.clone()
        }
    }

    /// Returns the files that the client listener loads.
    pub fn files(&self) -> TlsFiles {
        TlsFiles {
            certificate: self.certificate.clone(),
            key: self.key.clone(),
            client_ca: self.client_ca.clone(),
            also_plain: self.also_plain,
        }
    }
}
