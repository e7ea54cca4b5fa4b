//! What the cluster file says of TLS: the table `[tls]`.

use crate::files;
use crate::resp::TlsFiles;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// How front doors speak TLS. Paths are relative to the cluster file.
///
/// Each machine has a certificate of its own, so the copies of the file may differ in this table.
/// What the files hold is read again when it changes.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct TlsConfig {
    /// The certificate of this machine's nodes, and those between it and its authority, as PEM.
    pub certificate: PathBuf,
    /// Its key, as PEM.
    pub key: PathBuf,
    /// The authorities that sign clients' certificates; without it clients need none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_ca: Option<PathBuf>,
    /// Whether clients without TLS are served at the same port, too: while they change over.
    #[serde(default, alias = "allow-plaintext", skip_serializing_if = "std::ops::Not::not")]
    pub also_plain: bool,
    /// For `chainring status` and its like: the authorities that sign the nodes' certificates.
    /// Where it is left out, the certificate itself has to be every node's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
    /// For the same: the name in the nodes' certificates, where that is not their address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl TlsConfig {
    /// The same for a cluster file in this directory, with paths that can be opened.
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

    /// What a front door needs of it.
    pub fn files(&self) -> TlsFiles {
        TlsFiles {
            certificate: self.certificate.clone(),
            key: self.key.clone(),
            client_ca: self.client_ca.clone(),
            also_plain: self.also_plain,
        }
    }
}
