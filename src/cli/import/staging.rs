//! The hidden directory in which `restore` builds a cluster. It is locked while its command runs,
//! so the next `restore` can remove one that an interrupted command has left.

use crate::cli::common::file::CLUSTER_FILE;
use chainring_runtime::internal::create_dir_durably;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const PREFIX: &str = ".chainring-restoring-";

/// The subdirectory with the new cluster.
const CLUSTER: &str = "cluster";

/// The subdirectory with an empty file for each entry that has been moved to the target.
const MOVED: &str = "moved";

/// A staging directory, which is removed when this is dropped.
pub(super) struct Staging {
    dir: TempDir,
    _lock: File,
    target: PathBuf,
    parent: PathBuf,
}

impl Staging {
    /// Removes what interrupted commands have left, and returns whether `target` is then empty or
    /// absent. The `lost+found` of a new volume does not count.
    pub fn make_room(target: &Path) -> io::Result<bool> {
        let parent = parent(target)?;
        for entry in fs::read_dir(&parent).into_iter().flatten().flatten() {
            let path = entry.path();
            if entry.file_name().to_string_lossy().starts_with(PREFIX)
                && entry.file_type()?.is_dir()
                && let Ok(lock) = File::open(&path)
                && lock.try_lock().is_ok()
            {
                if target.exists() {
                    move_back(&path, target)?;
                } else if path.join(MOVED).exists() {
                    continue; // its target is the parent
                }
                fs::remove_dir_all(path)?;
            }
        }
        let is_ignored = |entry: fs::DirEntry| entry.file_name() == "lost+found";
        Ok(!target.exists() || fs::read_dir(target)?.all(|entry| entry.is_ok_and(is_ignored)))
    }

    /// Creates a staging directory on the file system of `target`.
    pub fn create(target: &Path) -> io::Result<Self> {
        let parent = parent(target)?;
        create_dir_durably(&parent)?;
        let dir = TempDir::with_prefix_in(PREFIX, &parent)?;
        let lock = File::open(dir.path())?;
        lock.lock()?;
        Ok(Staging { dir, _lock: lock, target: std::path::absolute(target)?, parent })
    }

    /// Returns the path at which to build the cluster.
    pub fn cluster(&self) -> PathBuf {
        self.dir.path().join(CLUSTER)
    }

    /// Moves the cluster to the target. Its file goes last, so that a directory with a cluster file
    /// has all its stores.
    pub fn finish(self) -> io::Result<()> {
        if self.parent == self.target {
            let names = fs::read_dir(self.cluster())?.map(|entry| Ok(entry?.file_name().into()));
            let mut names = names.collect::<io::Result<Vec<PathBuf>>>()?;
            names.sort_by_key(|name| name == Path::new(CLUSTER_FILE));
            names.iter().try_for_each(|name| self.move_out(name))?;
        } else {
            fs::rename(self.cluster(), &self.target)?;
        }
        File::open(&self.parent)?.sync_all()
    }

    fn move_out(&self, name: &Path) -> io::Result<()> {
        let moved = self.dir.path().join(MOVED);
        fs::create_dir_all(&moved)?;
        File::create(moved.join(name))?;
        fs::rename(self.cluster().join(name), self.target.join(name))
    }
}

/// Returns where to stage. A target that exists may be a mount point, which cannot be replaced.
fn parent(target: &Path) -> io::Result<PathBuf> {
    let whole = std::path::absolute(target)?;
    Ok(whole.parent().filter(|_| !target.exists()).unwrap_or(&whole).to_path_buf())
}

/// Undoes a move that was interrupted before the cluster file.
fn move_back(staging: &Path, target: &Path) -> io::Result<()> {
    let cluster = staging.join(CLUSTER);
    if !cluster.join(CLUSTER_FILE).exists() || target.join(CLUSTER_FILE).exists() {
        return Ok(());
    }
    for entry in fs::read_dir(staging.join(MOVED)).into_iter().flatten() {
        let name = entry?.file_name();
        if target.join(&name).exists() && !cluster.join(&name).exists() {
            fs::rename(target.join(&name), cluster.join(&name))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_restore_is_removed_and_a_running_or_complete_one_is_not() {
        let names = ["node-1", "node-2", CLUSTER_FILE];
        for moved in 0..=names.len() {
            let volume = TempDir::new().unwrap();
            fs::create_dir(volume.path().join("lost+found")).unwrap();
            let mut staging = Staging::create(volume.path()).unwrap();
            names.iter().for_each(|it| fs::create_dir_all(staging.cluster().join(it)).unwrap());
            names[..moved].iter().for_each(|it| staging.move_out(Path::new(it)).unwrap());
            assert!(!Staging::make_room(volume.path()).unwrap() && staging.cluster().exists());

            staging.dir.disable_cleanup(true);
            staging._lock.unlock().unwrap();
            let is_complete = moved == names.len();
            assert_eq!(Staging::make_room(volume.path()).unwrap(), !is_complete);
            let left = fs::read_dir(volume.path()).unwrap().count();
            assert_eq!(left, if is_complete { 4 } else { 1 }, "after {moved} moves");
        }
    }
}
