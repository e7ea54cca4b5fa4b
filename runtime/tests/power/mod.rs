//! Simulates power cuts after each write and sync of some files.
//!
//! The C library's write and sync calls are intercepted and recorded. The record gives the possible
//! disk images: all synced data, plus none, all or random sectors of the rest.

use std::ffi::{c_int, c_void};
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::slice;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::fs::OFlags;
use tempfile::TempDir;

/// A recorded I/O event.
#[derive(Clone, Debug)]
pub enum Event {
    /// Bytes were written to a file; `through` if the call returned only when they were durable.
    Write { file: usize, at: u64, bytes: Vec<u8>, through: bool },
    /// Everything that was written before to a file became durable.
    Sync { file: usize },
    /// A commit returned, and made the state with this number durable.
    Returned(usize),
}

/// The files that are watched, by their inodes, and what happened to them.
#[derive(Default)]
pub struct Watch {
    files: Vec<u64>,
    pub events: Vec<Event>,
    /// The error that the next sync of a file returns.
    pub fail_sync: Option<rustix::io::Errno>,
    /// The error that each write to this file returns.
    pub fail_writes: Option<(usize, rustix::io::Errno)>,
    /// Number of writes and syncs until one returns EIO, and whether that one still takes effect.
    pub fail_once: Option<(usize, bool)>,
    /// The files and directories that were synced, watched or not, by their inodes.
    pub synced: Vec<u64>,
}

static WATCH: Mutex<Watch> = Mutex::new(Watch {
    files: Vec::new(),
    events: Vec::new(),
    fail_sync: None,
    fail_writes: None,
    fail_once: None,
    synced: Vec::new(),
});

/// Serializes the tests, which share one global recorder.
static TURN: Mutex<()> = Mutex::new(());

pub fn watch() -> MutexGuard<'static, Watch> {
    WATCH.lock().unwrap_or_else(PoisonError::into_inner)
}

pub fn turn() -> MutexGuard<'static, ()> {
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Watches these files from now on.
pub fn start_watching(files: &[PathBuf]) {
    let inode = |file: &PathBuf| rustix::fs::stat(file).unwrap().st_ino;
    *watch() = Watch { files: files.iter().map(inode).collect(), ..Watch::default() };
}

/// Creates a temporary directory, in memory if possible, so that syncs are fast.
pub fn quick_dir() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

impl Watch {
    fn file(&self, fd: BorrowedFd<'_>) -> Option<usize> {
        if self.files.is_empty() {
            return None;
        }
        let inode = rustix::fs::fstat(fd).ok()?.st_ino;
        self.files.iter().position(|&file| file == inode)
    }

    /// Returns `Some` if this call must fail, with whether it takes effect first.
    fn fails_now(&mut self, fd: BorrowedFd<'_>) -> Option<bool> {
        self.file(fd)?;
        let (calls, works) = self.fail_once.take()?;
        self.fail_once = calls.checked_sub(1).map(|calls| (calls, works));
        (calls == 0).then_some(works)
    }
}

/// How much of the unsynced data is lost.
#[derive(Clone, Copy, Debug)]
enum Lost {
    All,
    Nothing,
    Sectors,
}

/// The disk image after a power cut.
pub struct Cut {
    pub number: usize,
    /// Number of the last state whose commit had returned.
    pub returned: usize,
    pub files: Vec<Vec<u8>>,
}

impl Cut {
    /// Writes the image's files into `dir` under these names.
    pub fn write(&self, dir: &Path, names: &[&str]) {
        for (name, bytes) in names.iter().zip(&self.files) {
            std::fs::write(dir.join(name), bytes).unwrap();
        }
    }
}

/// Cuts the power after each event: calls `check` for each content of the files that this could
/// leave, and returns how many there were.
pub fn each_cut(
    mut durable: Vec<Vec<u8>>,
    events: &[Event],
    syncs_count: bool,
    mut check: impl FnMut(Cut),
) -> usize {
    let mut pending: Vec<(usize, usize, &Vec<u8>)> = Vec::new();
    let (mut returned, mut number) = (0, 0);
    for event in events {
        match event {
            Event::Write { file, at, bytes, .. } => pending.push((*file, *at as usize, bytes)),
            Event::Sync { file: synced } if syncs_count => pending.retain(|(file, at, bytes)| {
                let is_synced = file == synced;
                if is_synced {
                    apply(&mut durable[*file], *at, bytes);
                }
                !is_synced
            }),
            Event::Sync { .. } => {}
            Event::Returned(state) => returned = *state,
        }
        for lost in [Lost::All, Lost::Nothing, Lost::Sectors, Lost::Sectors] {
            number += 1;
            let files = left(&durable, &pending, lost, number as u64);
            check(Cut { number, returned, files });
        }
        // A synchronous write is durable once its call has returned.
        if let Event::Write { through: true, .. } = event
            && let Some((file, at, bytes)) = pending.pop()
        {
            apply(&mut durable[file], at, bytes);
        }
    }
    number
}

fn left(
    durable: &[Vec<u8>],
    pending: &[(usize, usize, &Vec<u8>)],
    lost: Lost,
    seed: u64,
) -> Vec<Vec<u8>> {
    let mut files = durable.to_vec();
    let mut rng = fastrand::Rng::with_seed(seed);
    for (file, at, bytes) in pending {
        match lost {
            Lost::All => {}
            Lost::Nothing => apply(&mut files[*file], *at, bytes),
            Lost::Sectors => {
                // Keep or lose each 512-byte sector as a whole, as a disk does.
                let mut from = 0;
                while from < bytes.len() {
                    let to = bytes.len().min((at + from + 512) / 512 * 512 - at);
                    if rng.bool() {
                        apply(&mut files[*file], at + from, &bytes[from..to]);
                    }
                    from = to;
                }
            }
        }
    }
    files
}

fn apply(image: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    image.resize(image.len().max(at + bytes.len()), 0);
    image[at..at + bytes.len()].copy_from_slice(bytes);
}

/// Replacements for the C library's write and sync calls, which the linker prefers.
#[allow(unsafe_code)]
mod calls {
    use super::*;

    unsafe extern "C" {
        fn __errno_location() -> *mut c_int;
    }

    fn answer<T: Default>(result: rustix::io::Result<T>, number: impl Fn(T) -> isize) -> isize {
        match result {
            Ok(value) => number(value),
            Err(why) => {
                // SAFETY: the C library gives each thread a place for its last error, valid as long
                // as the thread.
                unsafe { *__errno_location() = why.raw_os_error() };
                -1
            }
        }
    }

    fn write(fd: c_int, bytes: &[u8], at: u64) -> isize {
        // SAFETY: the descriptor is the caller's, open for the duration of its call.
        let fd = unsafe { BorrowedFd::borrow_raw(fd) };
        let write = || refusal(fd).map_or_else(|| rustix::io::pwrite(fd, bytes, at), Err);
        let result = unless_it_fails(fd, write);
        if let Ok(length) = result {
            note(fd, &bytes[..length], at);
        }
        answer(result, |length| length as isize)
    }

    fn unless_it_fails(
        fd: BorrowedFd<'_>,
        write: impl FnOnce() -> rustix::io::Result<usize>,
    ) -> rustix::io::Result<usize> {
        let fails = watch().fails_now(fd);
        match fails {
            None => write(),
            Some(true) => write().and(Err(rustix::io::Errno::IO)),
            Some(false) => Err(rustix::io::Errno::IO),
        }
    }

    /// Returns the injected write error for this file, if any.
    fn refusal(fd: BorrowedFd<'_>) -> Option<rustix::io::Errno> {
        let watch = watch();
        let (file, why) = watch.fail_writes?;
        (watch.file(fd) == Some(file)).then_some(why)
    }

    fn note(fd: BorrowedFd<'_>, bytes: &[u8], at: u64) {
        // Linux's value. rustix's constant of this name includes further bits.
        const O_DSYNC: u32 = 0o10000;
        let mut watch = watch();
        if let Some(file) = watch.file(fd) {
            let flags = rustix::fs::fcntl_getfl(fd).unwrap_or(OFlags::empty());
            let through = flags.bits() & O_DSYNC != 0;
            let bytes = bytes.to_vec();
            watch.events.push(Event::Write { file, at, bytes, through });
        }
    }

    #[repr(C)]
    struct Part {
        from: *const c_void,
        length: usize,
    }

    /// # Safety
    ///
    /// As in POSIX.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn pwrite64(fd: c_int, from: *const c_void, n: usize, at: i64) -> isize {
        // SAFETY: the caller of `pwrite` says that there are `n` bytes.
        write(fd, unsafe { slice::from_raw_parts(from.cast(), n) }, at as u64)
    }

    /// # Safety
    ///
    /// As in POSIX.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn pwrite(fd: c_int, from: *const c_void, n: usize, at: i64) -> isize {
        // SAFETY: `pwrite64` has the same contract.
        unsafe { pwrite64(fd, from, n, at) }
    }

    /// # Safety
    ///
    /// As in POSIX. LMDB seeks and calls this for pages that follow each other.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn writev(fd: c_int, parts: *const Part, n: c_int) -> isize {
        // SAFETY: the caller says that there are `n` parts, each of as many bytes as it says; the
        // descriptor is its own.
        let (parts, file) =
            unsafe { (slice::from_raw_parts(parts, n as usize), BorrowedFd::borrow_raw(fd)) };
        let parts = parts.iter().map(|part| {
            // SAFETY: the caller guarantees that each part has `length` bytes.
            unsafe { slice::from_raw_parts(part.from.cast::<u8>(), part.length) }
        });
        let parts: Vec<_> = parts.map(std::io::IoSlice::new).collect();
        let at = rustix::fs::tell(file);
        let result = unless_it_fails(file, || rustix::io::writev(file, &parts));
        if let (Ok(at), Ok(length)) = (at, result) {
            let bytes: Vec<u8> = parts.iter().flat_map(|part| part.iter()).copied().collect();
            note(file, &bytes[..length], at);
        }
        answer(result, |length| length as isize)
    }

    fn sync(fd: c_int, call: impl Fn(BorrowedFd<'_>) -> rustix::io::Result<()>) -> c_int {
        // SAFETY: the descriptor is the caller's, open for the duration of its call.
        let fd = unsafe { BorrowedFd::borrow_raw(fd) };
        // Hold the lock during the sync, so that it covers every write recorded before it.
        let mut watch = watch();
        let mut result = call(fd);
        watch.synced.extend(rustix::fs::fstat(fd).map(|about| about.st_ino));
        if let Some(file) = watch.file(fd) {
            let once = watch.fails_now(fd).map(|_| rustix::io::Errno::IO);
            match watch.fail_sync.take().or(once) {
                Some(why) => result = Err(why),
                None => watch.events.push(Event::Sync { file }),
            }
        }
        answer(result, |()| 0) as c_int
    }

    #[unsafe(no_mangle)]
    extern "C" fn fdatasync(fd: c_int) -> c_int {
        sync(fd, |fd| rustix::fs::fdatasync(fd))
    }

    #[unsafe(no_mangle)]
    extern "C" fn fsync(fd: c_int) -> c_int {
        sync(fd, |fd| rustix::fs::fsync(fd))
    }
}
