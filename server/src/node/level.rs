//! Agrees with the other nodes on the feature [`Level`].
//!
//! A release uses a feature only once its level is *in use*. Each node announces its supported
//! level and its level in use in its handshake greeting. A node raises the level in use when all
//! nodes respond and support a higher level, or when another node has already raised it. The level
//! is persisted before use and never lowered. A release that does not support it refuses to open
//! the node's directory.

use crate::config::{self, Settings};
use crate::files;
use crate::status::NodeHealth;
use crate::tasks::spawn_blocking;
use chainring_commands::Level;
use chainring_runtime::codec;
use chainring_runtime::disk::DiskError;
use std::io::ErrorKind;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use tokio::sync::watch;

/// Number of checks for which an unresponsive node may block a feature level upgrade before a
/// warning is reported. The nodes of a new cluster need a moment to connect.
const SILENT_CHECKS: u32 = 10;

/// The file in a node's directory that stores the feature level in use. A missing file means
/// [`Level::ONE`].
const FILE: &str = "level";

/// The keys of the supported and in-use feature levels in a handshake greeting. The `#` sorts them
/// before the settings, so they survive truncation of a long greeting.
const SUPPORTED: &str = "#level-supported";
const IN_USE: &str = "#level-in-use";

/// The highest feature level that a node supports, and the level that it currently uses. They are
/// numbers, since a peer may name a level that this release does not know.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Levels {
    pub supported: u32,
    pub in_use: u32,
}

impl Levels {
    /// Parses the feature levels from a peer's handshake greeting.
    pub fn of(greeting: &[u8]) -> Option<Self> {
        let (said, _) = codec::decode_message::<Settings>(greeting).ok()?;
        let level = |name| said.get(name)?.parse().ok();
        Some(Levels { supported: level(SUPPORTED)?, in_use: level(IN_USE)? })
    }

    /// Returns the feature levels as key-value pairs for the handshake greeting.
    pub fn said(self) -> [(String, String); 2] {
        [(SUPPORTED, self.supported), (IN_USE, self.in_use)]
            .map(|(name, level)| (name.to_string(), level.to_string()))
    }

    /// Returns the feature level to use, given the levels of all other nodes. In `others`, `None`
    /// stands for an unresponsive node.
    fn next(self, others: &[Option<Levels>]) -> u32 {
        let supported = others.iter().map(|other| other.map_or(0, |other| other.supported));
        let in_use = others.iter().flatten().map(|other| other.in_use);
        in_use.chain([self.in_use]).fold(supported.fold(self.supported, u32::min), u32::max)
    }
}

/// The feature level of a running node.
pub(crate) struct NodeLevel {
    file: PathBuf,
    supported: u32,
    in_use: AtomicU32,
    /// Signals each rise of `in_use`.
    raised: watch::Sender<()>,
    /// Number of calls to [`follow`](Self::follow) left before the node warns that it uses a lower
    /// feature level than it supports.
    checks_left: AtomicU32,
}

impl NodeLevel {
    /// Reads the feature level stored in the node directory `dir`.
    ///
    /// # Errors
    /// When it cannot be read, or is higher than this release supports.
    pub fn open(dir: &Path) -> Result<Self, DiskError> {
        Self::open_supporting(dir, Level::NEWEST.number())
    }

    fn open_supporting(dir: &Path, supported: u32) -> Result<Self, DiskError> {
        let file = dir.join(FILE);
        let in_use = match files::read_text(&file) {
            Ok(text) => {
                text.trim().parse().map(NonZeroU32::get).map_err(|_| DiskError::Damaged {
                    path: file.clone(),
                    what: "it holds no feature level: copy this file from another node".to_string(),
                })?
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Level::ONE.number(),
            Err(error) => return Err(DiskError::io("inspect", &file, error)),
        };
        let (raised, checks_left) = (watch::Sender::new(()), SILENT_CHECKS.into());
        let level = NodeLevel { file, supported, in_use: in_use.into(), raised, checks_left };
        level.check(in_use).map(|()| level)
    }

    /// Returns the node's current feature levels.
    pub fn get(&self) -> Levels {
        Levels { supported: self.supported, in_use: self.in_use.load(Relaxed) }
    }

    /// Returns the feature level in use.
    pub fn in_use(&self) -> Level {
        Level::new(self.get().in_use).expect("an unsupported level is refused before it is used")
    }

    /// Waits until the feature level in use has a feature.
    pub async fn reached(&self, has_feature: fn(Level) -> bool) {
        // `self` owns the channel's sender, so this cannot fail.
        let _ = self.raised.subscribe().wait_for(|()| has_feature(self.in_use())).await;
    }

    /// Raises the feature level in use if the other nodes' levels allow it. In `others`, `None`
    /// stands for an unresponsive node.
    ///
    /// # Errors
    /// When another node uses a level that this release does not support.
    pub async fn follow(&self, others: &[Option<Levels>]) -> Result<(), DiskError> {
        let (level, file) = (self.get().next(others), self.file.clone());
        self.check(level)?;
        let has_older = others.iter().flatten().any(|it| it.supported < self.supported);
        let left = if has_older { 0 } else { self.checks_left.load(Relaxed).saturating_sub(1) };
        self.checks_left.store(left, Relaxed);
        // If the new level cannot be saved, as on a full disk, keep the old level and retry on the
        // next call.
        if level > self.get().in_use
            && let Ok(Ok(())) = spawn_blocking(move || write(&file, level)).await
        {
            info!(
                "all nodes support feature level {level}, and use it: a release that does not \
                 support it cannot run in this cluster any more"
            );
            self.raised.send_modify(|()| self.in_use.store(level, Relaxed));
        }
        Ok(())
    }

    fn check(&self, level: u32) -> Result<(), DiskError> {
        let supported = self.supported;
        if level <= supported {
            return Ok(());
        }
        Err(DiskError::Foreign {
            path: self.file.parent().unwrap_or(&self.file).to_path_buf(),
            what: format!(
                "the cluster uses feature level {level}, and this program supports level \
                 {supported}. Run the release that the other nodes run"
            ),
        })
    }

    /// Adds the feature levels to a health report, with a warning if an upgrade is not finished.
    pub fn report(&self, health: &mut NodeHealth) {
        let Levels { supported, in_use } = self.get();
        (health.feature_level, health.supported_feature_level) = (Some(in_use), Some(supported));
        if in_use < supported && self.checks_left.load(Relaxed) == 0 {
            health.warnings.push(format!(
                "it supports feature level {supported}, and uses level {in_use} until all nodes \
                 are upgraded and answer"
            ));
        }
    }
}

fn write(file: &Path, level: u32) -> Result<(), DiskError> {
    config::write(file, &format!("{level}\n")).map_err(|error| DiskError::io("write", file, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_is_used_when_all_support_it_or_one_uses_it() {
        let at = |supported, in_use| Some(Levels { supported, in_use });
        let next = |others: &[_]| Levels { supported: 4, in_use: 2 }.next(others);
        assert_eq!(next(&[]), 4);
        assert_eq!(next(&[at(4, 2), at(5, 2)]), 4);
        assert_eq!(next(&[at(4, 2), at(3, 2)]), 3);
        assert_eq!(next(&[at(4, 2), at(2, 2)]), 2);
        assert_eq!(next(&[at(4, 2), None]), 2);
        assert_eq!(next(&[at(4, 3), None]), 3);
        assert_eq!(next(&[at(1, 1)]), 2, "it is never lowered");
        assert_eq!(next(&[at(5, 5)]), 5, "which this node then refuses");
    }

    #[test]
    fn a_file_without_a_level_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        for text in ["", "0", "two"] {
            std::fs::write(dir.path().join(FILE), text).unwrap();
            assert!(
                matches!(NodeLevel::open(dir.path()), Err(DiskError::Damaged { .. })),
                "{text}"
            );
        }
    }

    #[tokio::test]
    async fn a_silent_node_becomes_a_warning_only_after_a_while() {
        let dir = tempfile::tempdir().unwrap();
        let (level, mut health) = (NodeLevel::open(dir.path()).unwrap(), NodeHealth::default());
        for _ in 0..SILENT_CHECKS {
            assert!(health.warnings.is_empty());
            level.follow(&[None]).await.unwrap();
            level.report(&mut health);
        }
        assert_eq!(health.warnings.len(), 1);
    }

    #[tokio::test]
    async fn an_older_release_runs_until_all_nodes_are_upgraded() {
        let at = |supported, in_use| Some(Levels { supported, in_use });
        let dir = tempfile::tempdir().unwrap();
        let newer = NodeLevel::open_supporting(dir.path(), 2).unwrap();
        newer.follow(&[at(2, 1), at(1, 1)]).await.unwrap();
        let mut health = NodeHealth::default();
        newer.report(&mut health);
        assert!(health.warnings[0].contains("uses level 1 until all nodes are upgraded"));
        let older = NodeLevel::open_supporting(dir.path(), 1).unwrap();

        newer.follow(&[at(2, 1), at(2, 1)]).await.unwrap();
        assert_eq!(Some(newer.get()), at(2, 2));
        let at_start = NodeLevel::open_supporting(dir.path(), 1).err().unwrap();
        let while_running = older.follow(&[at(2, 2)]).await.unwrap_err();
        for refusal in [at_start, while_running].map(|error| error.to_string()) {
            assert!(refusal.contains("feature level 2, and this program supports level 1"));
        }
    }
}
