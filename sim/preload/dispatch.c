// Decides who serves a system call: a part of this library, or the kernel. A call that nobody
// knows ends the run, since it might wait for real or give a result that does not repeat.
#include "sim.h"

#define CALL_COST MICRO

// These do not wait, and repeat their results on a private tmpfs and with private process numbers.
static const u16 FOR_THE_KERNEL[] = {
    // Files
    SYS_access, SYS_faccessat, SYS_faccessat2, SYS_chdir, SYS_fchdir, SYS_getcwd, SYS_chmod,
    SYS_fchmod, SYS_fchmodat, SYS_chown, SYS_fchown, SYS_fchownat, SYS_lchown, SYS_umask,
    SYS_getdents64, SYS_readlink, SYS_readlinkat, SYS_close, SYS_lseek, SYS_fadvise64, SYS_fcntl,
    SYS_ioctl, SYS_getxattr, SYS_lgetxattr, SYS_fgetxattr, SYS_setxattr, SYS_fsetxattr,
    SYS_listxattr, SYS_llistxattr, SYS_flistxattr, SYS_fremovexattr, SYS_mincore, SYS_msync,
    // Processes
    SYS_getpid, SYS_getppid, SYS_gettid, SYS_getuid, SYS_geteuid, SYS_getgid, SYS_getegid,
    SYS_getresuid, SYS_getresgid, SYS_getgroups, SYS_setuid, SYS_setgid, SYS_setgroups, SYS_getpgrp,
    SYS_getpgid, SYS_setpgid, SYS_setsid, SYS_prctl, SYS_prlimit64, SYS_getrlimit, SYS_setrlimit,
    SYS_set_robust_list, SYS_sigaltstack, SYS_rseq,
    // Every socket is simulated, so the kernel only reports that a descriptor is none.
    SYS_getsockname, SYS_getpeername, SYS_getsockopt, SYS_setsockopt, SYS_sendto, SYS_sendmsg,
    SYS_recvfrom, SYS_recvmsg, SYS_shutdown,
};

// Programs do without these if the kernel lacks them.
static const u16 MISSING[] = {
    SYS_clone3, SYS_pidfd_open, SYS_copy_file_range, SYS_sendfile, SYS_splice, SYS_openat2,
};

// Allocators make these calls while they hold spin locks, so no other thread may run during one.
static const u16 OF_MEMORY[] = {
    SYS_mmap, SYS_munmap, SYS_mremap, SYS_mprotect, SYS_madvise, SYS_brk,
};

// The first comes first because it takes all calls on simulated descriptors.
static long (*const PARTS[])(long, const long *) = {
    descriptor_call, futex_call,  polling_call, counter_call, file_call,
    clock_call,      thread_call, process_call, spawn_call,   signal_call,
    opening_call,    name_call,   metadata_call, machine_call,
};

static bool is_among(long number, const u16 *list, u64 length) {
    for (u64 i = 0; i < length; i++) {
        if (list[i] == number) return true;
    }
    return false;
}

static long serve(long number, const long *args) {
    for (u64 i = 0; i < LENGTH(PARTS); i++) {
        long result = PARTS[i](number, args);
        if (result != UNHANDLED) return result;
    }
    if (is_among(number, FOR_THE_KERNEL, LENGTH(FOR_THE_KERNEL))) return pass_on(number, args);
    if (is_among(number, MISSING, LENGTH(MISSING))) return -ENOSYS;
    fail("system call %ld is not simulated", number);
}

// Serves a system call, and then runs the handlers of the signals that have arrived.
long dispatch(long number, const long *args) {
    if (is_among(number, OF_MEMORY, LENGTH(OF_MEMORY))) return pass_on(number, args);
    for (;;) {
        Host *host = self->process->host;
        charge(CALL_COST);
        if (host->call_delay) {
            sleep_until(world->run.now + draw_around(&host->random, host->call_delay));
        }
        long result = serve(number, args);
        record_call(number, result);
        bool restarts = run_signal_handlers();
        if (result != INTERRUPTED) return result;
        if (!restarts) return -EINTR;
    }
}
