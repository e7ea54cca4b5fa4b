//! What commands print and the files that they write. Output that is lost makes a command fail.
//!
//! While a file goes to standard output, messages go to standard error. Closing a pipe early, as
//! `head` does, is an error only if it cuts off a file such as an export.

use chainring::files::{Access, Output};
use std::fmt::Arguments;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The first error in writing to standard output.
static LOST: OnceLock<String> = OnceLock::new();
/// Whether a file goes to standard output, so that messages must not.
static IS_TAKEN: AtomicBool = AtomicBool::new(false);
/// Whether the reader of that file has closed the pipe.
static IS_CLOSED: AtomicBool = AtomicBool::new(false);

/// Prints a line. Returns whether the output is still writable.
pub fn line(text: Arguments<'_>) -> bool {
    print(format!("{text}\n").as_bytes())
}

/// Prints bytes. Returns whether the output is still writable.
pub fn print(bytes: &[u8]) -> bool {
    if IS_TAKEN.load(Relaxed) {
        return io::stderr().write_all(bytes).is_ok();
    }
    let mut stdout = io::stdout().lock();
    printed(stdout.write_all(bytes).and_then(|()| stdout.flush()))
}

/// Records the result of a write to standard output, and returns whether it succeeded. A closed
/// pipe (`chainring check | head`) does not count as lost output.
pub fn printed(written: io::Result<()>) -> bool {
    let Err(error) = written else { return true };
    if error.kind() != ErrorKind::BrokenPipe {
        LOST.get_or_init(|| format!("cannot write to standard output: {error}"));
    }
    false
}

/// Returns the error that lost some output, if any.
pub fn lost() -> Option<&'static str> {
    LOST.get().map(String::as_str)
}

/// Returns whether the reader of a [`File`] has closed its pipe, which needs no error message.
pub fn is_closed() -> bool {
    IS_CLOSED.load(Relaxed)
}

/// Writes a file at once.
pub fn write(path: &Path, bytes: impl AsRef<[u8]>) -> Result<(), String> {
    File::create(path)?.finish_with(bytes)
}

/// A file that a command was asked to write, as an [`Output`] whose errors name it. `-` is standard
/// output.
pub struct File {
    path: PathBuf,
    output: Output,
}

impl File {
    /// Begins a file that may replace another.
    pub fn create(path: &Path) -> Result<Self, String> {
        // A rename would ignore the old file's write protection.
        let is_protected = rustix::fs::access(path, rustix::fs::Access::WRITE_OK);
        if path.is_file() && is_protected == Err(rustix::io::Errno::ACCESS) {
            return Err(format!("{} is write-protected: choose another name", path.display()));
        }
        Self::with(path, Access::Usual)
    }

    /// Begins a file with these rights.
    pub fn with(path: &Path, access: Access) -> Result<Self, String> {
        let path = if path == Path::new("-") { Path::new("/dev/stdout") } else { path };
        let output = Output::create(path, access).map_err(|error| explain(path, &error))?;
        IS_TAKEN.fetch_or(output.is_stdout(), Relaxed);
        Ok(File { path: path.to_path_buf(), output })
    }

    /// Returns the destination path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the last bytes, and puts the file in its place.
    pub fn finish_with(mut self, bytes: impl AsRef<[u8]>) -> Result<(), String> {
        self.write_all(bytes.as_ref()).map_err(|error| error.to_string())?;
        self.finish()
    }

    /// Puts the file in its place.
    pub fn finish(self) -> Result<(), String> {
        self.output.finish().map_err(|error| explain(&self.path, &error))
    }

    fn named(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), explain(&self.path, error))
    }
}

impl Write for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.output.write(bytes).map_err(|error| self.named(&error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush().map_err(|error| self.named(&error))
    }
}

fn explain(path: &Path, error: &io::Error) -> String {
    let name = path.display();
    IS_CLOSED.fetch_or(error.kind() == ErrorKind::BrokenPipe && IS_TAKEN.load(Relaxed), Relaxed);
    match error.kind() {
        ErrorKind::AlreadyExists => {
            format!("{name} already exists: remove it, or choose another name")
        }
        _ => format!("cannot write {name}: {error}"),
    }
}

/// Creates the output files of two optional flags.
pub fn both(paths: [Option<&Path>; 2]) -> Result<[Option<File>; 2], String> {
    let place = |path: &Path| {
        let real = std::path::absolute(chainring::files::real_path(path).ok()?).ok()?;
        Some(real.parent()?.canonicalize().ok()?.join(real.file_name()?))
    };
    if let [Some(one), Some(other)] = paths
        && (one.is_file() || !one.exists())
        && place(one).is_some_and(|one| Some(one) == place(other))
    {
        return Err(format!(
            "two outputs would be written to {}: give them different names",
            one.display()
        ));
    }
    let [one, other] = paths.map(|path| path.map(File::create).transpose());
    Ok([one?, other?])
}

/// Prints a value as JSON.
pub fn print_json(value: &impl serde::Serialize) {
    // Reports hold strings and numbers only, which always have a JSON form.
    say!("{}", serde_json::to_string_pretty(value).unwrap_or_default());
}
