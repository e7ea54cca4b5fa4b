//! Compiles the preloaded library, unless the last build had the same sources.

use super::Context;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../preload");

/// Warnings are no errors here, so that a newer compiler stops nobody. `.ci/sim` forbids them.
const FLAGS: [&str; 10] = [
    "-std=gnu11",
    "-O2",
    "-g",
    "-shared",
    "-fPIC",
    "-fvisibility=hidden",
    "-fno-strict-aliasing",
    // The library defines functions that a fortified header would redefine.
    "-U_FORTIFY_SOURCE",
    // A signal handler must not run the dynamic linker.
    "-Wl,-z,now",
    "-ldl",
];

/// Returns the path of an up-to-date library in this directory.
pub fn build(directory: &Path) -> Result<PathBuf, String> {
    let sources = sources().context(format!("the library's sources in {SOURCES}"))?;
    let digest = digest(&sources).context("the library's sources cannot be read")?;
    let library = directory.join("libsim.so");
    let digest_file = directory.join("digest");
    let is_current =
        || library.exists() && fs::read_to_string(&digest_file).is_ok_and(|it| it == digest);
    if is_current() {
        return Ok(library);
    }
    let _lock = lock(directory).context(directory.display())?;
    if !is_current() {
        let new = directory.join("new.so");
        compile(&sources, &new)?;
        fs::rename(new, &library).context(library.display())?;
        fs::write(&digest_file, &digest).context(digest_file.display())?;
    }
    Ok(library)
}

fn sources() -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(SOURCES)?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|it| it == "c" || it == "h"));
    paths.sort();
    Ok(paths)
}

fn digest(sources: &[PathBuf]) -> io::Result<String> {
    let mut hasher = DefaultHasher::new();
    FLAGS.hash(&mut hasher);
    for path in sources {
        fs::read(path)?.hash(&mut hasher);
    }
    Ok(format!("{:016x}", hasher.finish()))
}

/// Keeps launchers that start together from compiling together.
fn lock(directory: &Path) -> io::Result<File> {
    fs::create_dir_all(directory)?;
    let file = File::create(directory.join("lock"))?;
    file.lock()?;
    Ok(file)
}

fn compile(sources: &[PathBuf], output: &Path) -> Result<(), String> {
    let units = sources.iter().filter(|path| path.extension().is_some_and(|it| it == "c"));
    let status = Command::new("cc").args(units).args(FLAGS).arg("-o").arg(output).status();
    let status = status.context("the simulator needs a C compiler, and `cc` does not start")?;
    if status.success() { Ok(()) } else { Err("`cc` cannot compile the library".into()) }
}
