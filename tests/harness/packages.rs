//! Pinned packages of Python and Node.js. Each list is installed once, under `target/`.

use super::{has_tool, output};
use crate::clients::installs;
use std::fs::{self, File};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// Returns a new directory with the packages of a requirements file.
pub fn python(requirements: &Path) -> Option<TempDir> {
    // This also prints the version of Python.
    shared(requirements, "python3", &["-m", "pip", "--version"], |pip, dir| {
        pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
        pip.args(["--no-deps", "--no-compile", "--target"]).arg(dir);
        pip.arg("--requirement").arg(requirements);
    })
}

/// Returns a new directory with the `node_modules` of a project.
pub fn node(project: &Path) -> Option<TempDir> {
    shared(&project.join("package-lock.json"), "npm", &["--version"], |npm, dir| {
        for name in ["package.json", "package-lock.json"] {
            fs::copy(project.join(name), dir.join(name)).expect("a file of ours");
        }
        npm.args(["ci", "--no-audit", "--no-fund", "--ignore-scripts"]).current_dir(dir);
    })
}

/// Installs a list unless this version of the tool has done so. Returns a directory of links to the
/// result, in which a test may create its own files.
fn shared(
    list: &Path,
    tool: &str,
    version: &[&str],
    prepare: impl FnOnce(&mut Command, &Path),
) -> Option<TempDir> {
    if !has_tool(tool, version) {
        return None;
    }
    let inputs = (fs::read(list).unwrap(), output(Command::new(tool).args(version)).stdout);
    let digest = BuildHasherDefault::<DefaultHasher>::new().hash_one(inputs);
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("packages");
    let installed = root.join(format!("{tool}-{digest:016x}"));
    fs::create_dir_all(&root).unwrap();
    let lock = File::create(installed.with_extension("lock")).unwrap();
    lock.lock().unwrap();
    if !installed.exists() {
        let (partial, mut command) = (TempDir::new_in(&root).unwrap(), Command::new(tool));
        prepare(&mut command, partial.path());
        if !installs(&list.to_string_lossy(), &mut command) {
            return None;
        }
        fs::rename(partial.keep(), &installed).unwrap();
    }
    let links = TempDir::new().unwrap();
    for entry in fs::read_dir(&installed).unwrap().map(Result::unwrap) {
        std::os::unix::fs::symlink(entry.path(), links.path().join(entry.file_name())).unwrap();
    }
    Some(links)
}
