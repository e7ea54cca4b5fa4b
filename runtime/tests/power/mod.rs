//! Simulates power cuts after each write and sync of some files.
//!
//! The C library's write and sync calls are intercepted and recorded. The possible disk images are
//! built from that recording. Each has all synced data, plus none, all, or a random subset of the
//! unsynced sectors.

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
    /// Bytes were written to a file. `through` is true for a synchronous (`O_DSYNC`) write.
    Write { file: usize, at: u64, bytes: Vec<u8>, through: bool },
    /// A file was synced, which made all earlier writes to it durable.
    Sync { file: usize },
    /// A commit has returned successfully. The number is the index of the resulting state in the
    /// test's history.
    Returned(usize),
}

/// The I/O recorder: the inodes of the watched files, their recorded events, and the faults to
/// inject.
#[derive(Default)]
pub struct Watch {
    files: Vec<u64>,
    pub events: Vec<Event>,
    /// An error to inject into the next sync of a watched file.
    pub fail_sync: Option<rustix::io::Errno>,
    /// The index of a watched file, and an error to inject into each write to it.
    pub fail_writes: Option<(usize, rustix::io::Errno)>,
    /// A one-time fault: the number of writes and syncs that succeed before a call returns EIO, and
    /// whether the failing call still takes effect.
    pub fail_once: Option<(usize, bool)>,
    /// Inodes of all files and directories that were synced, whether or not they are watched.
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

/// Resets the recorder, and starts recording I/O on these files.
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

    /// Returns `Some` if the current I/O call must fail. The flag says whether the call takes
    /// effect despite the error.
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
    /// Index, in the test's history of states, of the last commit that had returned before the
    /// power cut.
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

/// Simulates power cuts after each I/O event, and calls `check` with each resulting disk image.
/// Returns the number of images.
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

/// Replacements for the C library's write and sync functions. The linker picks these definitions
/// over the C library's.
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
                // SAFETY: `__errno_location` returns a pointer to this thread's `errno`, which is
                // valid for the thread's lifetime.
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
        // The value of `O_DSYNC` on Linux. rustix's `DSYNC` constant cannot be used, because it
        // includes additional bits.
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
    /// The caller must meet the requirements of POSIX `pwrite`.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn pwrite64(fd: c_int, from: *const c_void, n: usize, at: i64) -> isize {
        // SAFETY: the caller guarantees that `from` points to `n` readable bytes.
        write(fd, unsafe { slice::from_raw_parts(from.cast(), n) }, at as u64)
    }

    /// # Safety
    ///
    /// The caller must meet the requirements of POSIX `pwrite`.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn pwrite(fd: c_int, from: *const c_void, n: usize, at: i64) -> isize {
        // SAFETY: `pwrite64` has the same contract.
        unsafe { pwrite64(fd, from, n, at) }
    }

    /// # Safety
    ///
    /// The caller must meet the requirements of POSIX `writev`. (LMDB writes consecutive pages with
    /// a seek followed by this call.)
    #[unsafe(no_mangle)]
    unsafe extern "C" fn writev(fd: c_int, parts: *const Part, n: c_int) -> isize {
        // SAFETY: the caller guarantees that `parts` points to `n` valid entries, and that `fd`
        // stays open during the call.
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
        // Hold the lock during the sync, so that the sync really covers every write that is
        // recorded before its event.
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
