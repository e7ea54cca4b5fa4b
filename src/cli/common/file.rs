//! Finds, locks and reads the cluster file, with the same error messages for all commands.

use chainring::config::{self, ConfigError};
use chainring::files;
use chainring::internal::ClusterFile;
use std::fs::File;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

pub use chainring::local::processes::CLUSTER_FILE;

/// The default directory of `chainring cluster`.
pub const USUAL_DIR: &str = "chainring-data";

/// The cluster file that `--config` or `--dir` names; either may be the file or its directory.
/// Without them it is the one in the usual directory, or else the one in the working directory.
pub fn find(config: Option<&Path>, dir: Option<&Path>) -> PathBuf {
    let (usual, here) = (Path::new(USUAL_DIR).join(CLUSTER_FILE), Path::new(CLUSTER_FILE));
    match (config, dir) {
        (Some(dir), _) if dir.is_dir() => dir.join(CLUSTER_FILE),
        (Some(file), _) => file.to_path_buf(),
        (None, Some(file)) if file.is_file() => file.to_path_buf(),
        (None, Some(dir)) => dir.join(CLUSTER_FILE),
        // Fall back only if the default file is absent, not if it is unreadable.
        (None, None) if is_absent(&usual) && here.exists() => here.to_path_buf(),
        (None, None) => {
            if here.exists() && here.canonicalize().ok() != usual.canonicalize().ok() {
                static SAID: std::sync::Once = std::sync::Once::new();
                SAID.call_once(|| {
                    chainring::tell::complain(format_args!(
                        "note: using {}. For ./{CLUSTER_FILE}, pass --config {CLUSTER_FILE}",
                        usual.display()
                    ));
                });
            }
            usual
        }
    }
}

fn is_absent(file: &Path) -> bool {
    file.symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
}

/// Keeps two programs from changing a cluster file or its key at the same time, by whichever links
/// they name it. Its directory is what is locked, since the file gets replaced, or may be new.
pub fn lock(file: &Path) -> Result<File, String> {
    let unread = |source| explain(&ConfigError::Read { path: file.to_path_buf(), source }, file);
    let real = files::real_path(file).map_err(unread)?;
    base_of(&real).metadata().map_err(unread)?;
    let failed = |error| format!("cannot lock {}: {error}", base_of(&real).display());
    let directory = File::open(base_of(&real)).map_err(failed)?;
    directory.lock().map_err(failed)?;
    Ok(directory)
}

/// Reads a cluster file.
pub fn load(path: &Path) -> Result<ClusterFile, String> {
    let failed = |source| ConfigError::Read { path: path.to_path_buf(), source };
    parse(files::read_text(path).map_err(|error| explain(&failed(error), path))?, path)
}

/// Parses `text` as the contents of `path`, and makes the certificates' paths absolute.
pub fn parse(text: String, path: &Path) -> Result<ClusterFile, String> {
    let file = ClusterFile::parse(text).map_err(|error| explain(&error, path))?;
    // Where there is no current directory, relative paths would lead nowhere either way.
    Ok(file.in_directory(&std::path::absolute(base_of(path)).unwrap_or_default()))
}

/// Replaces a cluster file.
pub fn save(path: &Path, file: &ClusterFile) -> Result<(), String> {
    let written = config::write(path, file.text());
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// The directory of a cluster file.
pub fn base_of(file: &Path) -> &Path {
    match file.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Formats an error of a cluster file, with the file's path.
pub fn explain(error: &ConfigError, file: &Path) -> String {
    match error {
        ConfigError::Read { source, .. } if source.kind() == std::io::ErrorKind::NotFound => {
            format!(
                "{error}. Start a cluster (`{} cluster chain`), or point to an existing one with \
                 --dir or --config",
                crate::cli::me()
            )
        }
        ConfigError::Read { .. } => error.to_string(), // names the file
        error => format!("{error} ({})", file.display()),
    }
}

/// Returns a warning if all users of this machine can read the hashes. The file's mode is not
/// changed, since nodes may run as another user.
pub fn open_to_all(file: &Path) -> Option<String> {
    let mode = std::fs::metadata(file).ok()?.permissions().mode();
    (mode & 0o004 != 0).then(|| {
        format!(
            "note: every user of this machine can read {0} and attack the password hashes in it. \
             To prevent that, `chgrp` the file to the group of the user that runs the nodes, and \
             `chmod 640 {0}`",
            file.display()
        )
    })
}

/// Writes a path as one word of a shell command.
pub fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy();
    shlex::try_quote(&text).map_or_else(|_| text.to_string(), Into::into)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{Permissions, set_permissions};

    #[test]
    fn a_file_that_is_yet_to_be_written_is_locked_where_its_link_leads() {
        let dir = tempfile::tempdir().expect("a directory");
        let link = dir.path().join(CLUSTER_FILE);
        let shared = dir.path().join("shared");
        std::os::unix::fs::symlink(shared.join(CLUSTER_FILE), &link).expect("it is ours");
        assert!(lock(&link).is_err_and(|why| why.contains("Start a cluster")));
        std::fs::create_dir(&shared).expect("it is ours");
        let _lock = lock(&link).expect("the directory exists");
        assert!(File::open(shared).expect("it exists").try_lock().is_err());
    }

    #[test]
    fn hashes_that_all_can_read_are_worth_a_note() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        for (mode, is_open) in [(0o644, true), (0o640, false), (0o600, false)] {
            set_permissions(file.path(), Permissions::from_mode(mode)).expect("it is ours");
            assert_eq!(open_to_all(file.path()).is_some(), is_open, "{mode:o}");
        }
    }
}
