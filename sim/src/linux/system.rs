//! The system calls that the standard library lacks. This is the launcher's only unsafe code.

#![allow(unsafe_code)]

use std::ffi::{CStr, c_int, c_ulong};
use std::io;
use std::time::Duration;
use std::{mem, ptr};

const PR_SET_SYSCALL_USER_DISPATCH: c_int = 59;

fn check(result: c_int) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Whether the kernel can turn system calls into signals.
pub fn has_syscall_user_dispatch() -> bool {
    let zero: c_ulong = 0;
    // SAFETY: This switches off what is off already, and passes no pointer.
    unsafe { libc::prctl(PR_SET_SYSCALL_USER_DISPATCH, zero, zero, zero, zero) == 0 }
}

/// Returns the effective ids of this process.
pub fn user_and_group() -> (u32, u32) {
    // SAFETY: These calls have no arguments, and cannot fail.
    unsafe { (libc::geteuid(), libc::getegid()) }
}

/// Makes new namespaces of these kinds.
pub fn unshare(namespaces: c_int) -> io::Result<()> {
    // SAFETY: No pointer is passed, and namespaces do not change what descriptors refer to.
    check(unsafe { libc::unshare(namespaces) })
}

/// Mounts a file system that needs no device, or changes a mount.
pub fn mount(kind: &CStr, target: &CStr, flags: c_ulong) -> io::Result<()> {
    // SAFETY: The strings end with a zero and outlive the call, and the options may be null.
    check(unsafe { libc::mount(kind.as_ptr(), target.as_ptr(), kind.as_ptr(), flags, ptr::null()) })
}

/// Has this process killed when its parent ends.
pub fn end_with_parent() -> io::Result<()> {
    // SAFETY: No pointer is passed.
    check(unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as c_ulong) })
}

/// Makes the programs that are started from now on have the same addresses in each run.
pub fn fix_addresses() -> io::Result<()> {
    // SAFETY: No pointer is passed, and this process's own memory stays where it is.
    check(unsafe { libc::personality(libc::ADDR_NO_RANDOMIZE as c_ulong) })
}

/// Sets the usual mask for the permissions of new files.
pub fn reset_umask() {
    // SAFETY: No pointer is passed, and the call cannot fail.
    unsafe { libc::umask(0o022) };
}

/// Sets both limits on a resource, but no higher than the hard limit is.
pub fn set_limit(resource: libc::__rlimit_resource_t, wanted: u64) -> io::Result<()> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: The pointer is to a live value of the right type.
    check(unsafe { libc::getrlimit(resource, &mut limit) })?;
    limit.rlim_max = limit.rlim_max.min(wanted);
    limit.rlim_cur = limit.rlim_max;
    // SAFETY: As above.
    check(unsafe { libc::setrlimit(resource, &limit) })
}

/// Stops ignoring the signals that a shell or `nohup` has made this process ignore, since programs
/// would inherit that. The standard library does it for SIGPIPE.
pub fn reset_signals() {
    for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTERM, libc::SIGCHLD] {
        // SAFETY: The default action runs no code of this process.
        unsafe { libc::signal(signal, libc::SIG_DFL) };
    }
}

/// Keeps this thread and its children on the present processor, where a woken thread does not
/// preempt its waker. That makes a switch of threads cheapest. A failure only costs time.
pub fn stay_on_one_processor() {
    // SAFETY: Both structs consist of integers, for which zeros are valid. `CPU_SET` checks its
    // index, and the pointers are to live values of the stated size.
    unsafe {
        let mut processors: libc::cpu_set_t = mem::zeroed();
        let present = usize::try_from(libc::sched_getcpu()).unwrap_or_default();
        libc::CPU_SET(present % libc::CPU_SETSIZE as usize, &mut processors);
        libc::sched_setaffinity(0, mem::size_of_val(&processors), &processors);
        libc::sched_setscheduler(0, libc::SCHED_BATCH, &mem::zeroed());
    }
}

/// Kills every other process of the namespace whose process 1 this is.
pub fn kill_namespace() {
    assert_eq!(std::process::id(), 1, "anywhere else this would kill the user's processes");
    // SAFETY: No pointer is passed.
    unsafe { libc::kill(-1, libc::SIGKILL) };
}

/// Waits for all children, and returns the processor time that they and theirs have used.
pub fn reap_children() -> Duration {
    // SAFETY: `wait` takes null for a status that is not wanted. `rusage` consists of integers, and
    // the pointer is to a live one.
    let usage = unsafe {
        while libc::wait(ptr::null_mut()) > 0 {}
        let mut usage: libc::rusage = mem::zeroed();
        libc::getrusage(libc::RUSAGE_CHILDREN, &mut usage);
        usage
    };
    let duration = |it: libc::timeval| Duration::new(it.tv_sec as u64, it.tv_usec as u32 * 1000);
    duration(usage.ru_utime) + duration(usage.ru_stime)
}
