//! Feature levels: how nodes of two releases with one wire version serve together.
//!
//! A release that adds a message or a kind of row raises [`NEWEST`], and uses what it adds only
//! once that level is *in use*. Each node's greeting says which level it supports, and which it
//! uses. A node raises the level in use when all nodes answer and support a higher one, or when
//! another node has done so. The level is on disk before it is used, and is never lowered. A
//! release that does not support it refuses the node's directory.

use crate::config::{self, Settings};
use crate::files;
use crate::status::NodeHealth;
use chainring_runtime::codec;
use chainring_runtime::disk::DiskError;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

/// The level that has the messages of a chain's audit.
pub(crate) const AUDIT: u32 = 1;

/// The level from which a batch stores its time, in a row of a chain or in a register of a ring.
pub(crate) const STORED_TIME: u32 = 2;

/// The level that every release of this wire version supports. A cluster starts with it.
const OLDEST: u32 = 1;

/// The level that this release supports.
const NEWEST: u32 = 2;

/// How often a silent node may hold the level back before that is a warning. The nodes of a new
/// cluster need a moment to greet each other.
const SILENT_CHECKS: u32 = 10;

/// The file in a node's directory with the level in use. Without it that is [`OLDEST`].
const FILE: &str = "level";

/// The names of the two levels in a greeting. They sort before the settings, which may be cut off.
const SUPPORTED: &str = "#level-supported";
const IN_USE: &str = "#level-in-use";

/// The levels of one node.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Levels {
    pub supported: u32,
    pub in_use: u32,
}

impl Levels {
    /// Reads the levels in a greeting.
    pub fn of(greeting: &[u8]) -> Option<Self> {
        let (said, _) = codec::decode_message::<Settings>(greeting).ok()?;
        let level = |name| said.get(name)?.parse().ok();
        Some(Levels { supported: level(SUPPORTED)?, in_use: level(IN_USE)? })
    }

    /// Returns the levels as entries of a greeting.
    pub fn said(self) -> [(String, String); 2] {
        [(SUPPORTED, self.supported), (IN_USE, self.in_use)]
            .map(|(name, level)| (name.to_string(), level.to_string()))
    }

    /// Returns the level to use, given the levels of all other nodes; `None` is a silent node.
    fn next(self, others: &[Option<Levels>]) -> u32 {
        let supported = others.iter().map(|other| other.map_or(0, |other| other.supported));
        let in_use = others.iter().flatten().map(|other| other.in_use);
        in_use.chain([self.in_use]).fold(supported.fold(self.supported, u32::min), u32::max)
    }
}

/// The feature level of a running node.
pub(crate) struct Level {
    file: PathBuf,
    levels: watch::Sender<Levels>,
    /// The calls of [`follow`](Self::follow) that remain until a low level is a warning.
    checks_left: AtomicU32,
}

impl Level {
    /// Reads the level of the node with this directory.
    ///
    /// # Errors
    /// When it cannot be read, or is higher than this release supports.
    pub fn open(dir: &Path) -> Result<Self, DiskError> {
        Self::open_supporting(dir, NEWEST)
    }

    fn open_supporting(dir: &Path, supported: u32) -> Result<Self, DiskError> {
        let file = dir.join(FILE);
        let in_use = match files::read_text(&file) {
            Ok(text) => text.trim().parse().map_err(|_| DiskError::Damaged {
                path: file.clone(),
                what: "it holds no feature level: copy this file from another node".to_string(),
            })?,
            Err(error) if error.kind() == ErrorKind::NotFound => OLDEST,
            Err(error) => return Err(DiskError::io("inspect", &file, error)),
        };
        let levels = watch::Sender::new(Levels { supported, in_use });
        let level = Level { file, levels, checks_left: SILENT_CHECKS.into() };
        level.check(in_use).map(|()| level)
    }

    /// Returns the node's current levels.
    pub fn get(&self) -> Levels {
        *self.levels.borrow()
    }

    /// Waits until a level is in use.
    pub async fn reached(&self, level: u32) {
        // The sender is `self`, so this cannot fail.
        let _ = self.levels.subscribe().wait_for(|levels| levels.in_use >= level).await;
    }

    /// Raises the level if the other nodes allow it; `None` stands for one that is silent.
    ///
    /// # Errors
    /// When one of them uses a level that this release does not support.
    pub async fn follow(&self, others: &[Option<Levels>]) -> Result<(), DiskError> {
        let (level, file) = (self.get().next(others), self.file.clone());
        self.check(level)?;
        let has_older = others.iter().flatten().any(|it| it.supported < self.get().supported);
        let left = if has_older { 0 } else { self.checks_left.load(Relaxed).saturating_sub(1) };
        self.checks_left.store(left, Relaxed);
        // If it cannot be written, as on a full disk, the node stays at its level and tries again.
        if level > self.get().in_use
            && let Ok(Ok(())) = spawn_blocking(move || write(&file, level)).await
        {
            tracing::info!(
                "all nodes support feature level {level}, and use it: a release that does not \
                 support it cannot run in this cluster any more"
            );
            self.levels.send_modify(|levels| levels.in_use = level);
        }
        Ok(())
    }

    fn check(&self, level: u32) -> Result<(), DiskError> {
        let supported = self.get().supported;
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

    /// Adds the levels to a health report, with a warning if an upgrade is not finished.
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

    #[tokio::test]
    async fn a_silent_node_becomes_a_warning_only_after_a_while() {
        let dir = tempfile::tempdir().unwrap();
        let (level, mut health) = (Level::open(dir.path()).unwrap(), NodeHealth::default());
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
        let newer = Level::open_supporting(dir.path(), 2).unwrap();
        newer.follow(&[at(2, 1), at(1, 1)]).await.unwrap();
        let mut health = NodeHealth::default();
        newer.report(&mut health);
        assert!(health.warnings[0].contains("uses level 1 until all nodes are upgraded"));
        let older = Level::open_supporting(dir.path(), 1).unwrap();

        newer.follow(&[at(2, 1), at(2, 1)]).await.unwrap();
        assert_eq!(Some(newer.get()), at(2, 2));
        let at_start = Level::open_supporting(dir.path(), 1).err().unwrap();
        let while_running = older.follow(&[at(2, 2)]).await.unwrap_err();
        for refusal in [at_start, while_running].map(|error| error.to_string()) {
            assert!(refusal.contains("feature level 2, and this program supports level 1"));
        }
    }
}
