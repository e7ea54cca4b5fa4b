// Reads, writes, syncs and locks of real descriptors. The kernel does the work. On a simulated disk
// this adds the faults, and keeps what a power cut would put back.
#include "sim.h"
#include <sys/file.h>
#include <sys/uio.h>

// How often a process tries a lock that another one holds.
#define LOCK_INTERVAL MILLI

// Returns the host on whose disk a file or a directory is, or null.
static Host *inspect(int fd, struct stat *status) {
    return real(SYS_fstat, fd, status) ? NULL : host_of_device(status->st_dev);
}

// Gives a file the time of its host's clock, instead of the real one.
void touch(const Host *host, int fd) {
    struct timespec now = to_timespec(host_time(host, true));
    struct timespec times[] = {now, now};
    real(SYS_utimensat, fd, NULL, times, 0);
}

static long read_file(long number, const long *args) {
    struct stat status;
    Host *host = inspect(args[0], &status);
    if (host && draw_chance(&host->disk.random, host->disk.read_errors)) return -EIO;
    return pass_on(number, args);
}

// Makes a call that changes a range of a file or its length.
static long change_file(long number, const long *args, Host *host, const struct stat *status,
                        u64 offset, u64 size) {
    if (draw_chance(&host->disk.random, host->disk.write_errors)) return -EIO;
    keep_contents(host, args[0], status, offset, size);
    long result = pass_on(number, args);
    // Like ext4, a full disk first commits its journal, which frees the space of removed files.
    if (result == -ENOSPC && kept_space(host)) {
        write_back_names(host, NEVER);
        result = pass_on(number, args);
    }
    if (result >= 0) touch(host, args[0]);
    return result;
}

// Adds what a call writes to the run's hash, and returns its size.
static u64 hash_written(long number, const long *args) {
    bool is_vector = number == SYS_writev || number == SYS_pwritev;
    struct iovec buffer = {(void *)args[1], args[2]};
    const struct iovec *parts = is_vector ? (void *)args[1] : &buffer;
    u64 size = 0;
    for (int i = 0; i < (is_vector ? (int)args[2] : 1); i++) {
        add_to_hash(parts[i].iov_base, parts[i].iov_len);
        size += parts[i].iov_len;
    }
    return size;
}

static long write_file(long number, const long *args) {
    int fd = args[0];
    u64 size = hash_written(number, args);
    struct stat status;
    Host *host = inspect(fd, &status);
    if (!host || !S_ISREG(status.st_mode) || !size) return pass_on(number, args);
    long flags = real(SYS_fcntl, fd, F_GETFL);
    long offset = args[3];
    if (number == SYS_write || number == SYS_writev) offset = real(SYS_lseek, fd, 0, SEEK_CUR);
    if (flags & O_APPEND) offset = status.st_size;
    if (offset < 0 || (flags & O_ACCMODE) == O_RDONLY) return pass_on(number, args);
    long written = change_file(number, args, host, &status, offset, size);
    if (written <= 0 || !(flags & O_DSYNC)) return written;
    u64 order = world->order;
    long error = await_sync(host);
    if (error) {
        abandon_contents(host, status.st_ino, order);
        return error;
    }
    if (host->disk.syncs == SYNCS_WORK) sync_range(host, fd, &status, order, offset, written);
    return written;
}

// Serves `ftruncate`.
long resize_file(int fd, long length) {
    long args[6] = {fd, length};
    struct stat status;
    Host *host = inspect(fd, &status);
    if (!host || !S_ISREG(status.st_mode) || length < 0) return pass_on(SYS_ftruncate, args);
    u64 cut = length < status.st_size ? status.st_size - length : 0;
    return change_file(SYS_ftruncate, args, host, &status, length, cut);
}

static long allocate_space(const long *args) {
    struct stat status;
    Host *host = inspect(args[0], &status);
    long offset = args[2];
    if (!host || !S_ISREG(status.st_mode) || offset < 0) return pass_on(SYS_fallocate, args);
    bool erases = args[1] & FALLOC_FL_PUNCH_HOLE && offset < status.st_size;
    u64 erased = erases ? smaller(args[3], status.st_size - offset) : 0;
    return change_file(SYS_fallocate, args, host, &status, offset, erased);
}

// A sync covers the changes that were made before it began.
static long sync_file(int fd, bool is_whole_disk) {
    struct stat status;
    long error = real(SYS_fstat, fd, &status);
    if (error) return error;
    if (!S_ISREG(status.st_mode) && !S_ISDIR(status.st_mode)) return -EINVAL;
    Host *host = host_of_device(status.st_dev);
    if (!host) return 0;
    u64 order = world->order;
    error = await_sync(host);
    if (error) abandon_contents(host, status.st_ino, order);
    if (error || host->disk.syncs == SYNCS_LIE) return error;
    if (is_whole_disk) {
        sync_contents(host, -1, 0, order);
        sync_names(host, 0, order);
    } else if (S_ISDIR(status.st_mode)) {
        sync_names(host, status.st_ino, order);
    } else {
        sync_contents(host, fd, status.st_ino, order);
    }
    return 0;
}

// Repeats a call that tries a lock. A real wait would stop the thread that holds the lock too.
static long await_lock(long number, int fd, int command, long lock) {
    for (;;) {
        long result = real(number, fd, command, lock);
        if (result != -EAGAIN) return result;
        if (wait_once(deadline_in(LOCK_INTERVAL)) == INTERRUPTED) return INTERRUPTED;
    }
}

long file_call(long number, const long *args) {
    switch (number) {
    case SYS_read:
    case SYS_readv:
    case SYS_pread64:
    case SYS_preadv: return read_file(number, args);
    case SYS_write:
    case SYS_writev:
    case SYS_pwrite64:
    case SYS_pwritev: return write_file(number, args);
    case SYS_ftruncate: return resize_file(args[0], args[1]);
    case SYS_fallocate: return allocate_space(args);
    case SYS_fsync:
    case SYS_fdatasync: return sync_file(args[0], false);
    case SYS_syncfs: return sync_file(args[0], true);
    case SYS_sync_file_range: return 0; // it promises nothing about a power cut
    case SYS_flock:
        if (args[1] & LOCK_NB) return pass_on(number, args);
        return await_lock(number, args[0], args[1] | LOCK_NB, 0);
    case SYS_fcntl:
        if ((int)args[1] == F_SETLKW) return await_lock(number, args[0], F_SETLK, args[2]);
        if ((int)args[1] == F_OFD_SETLKW) return await_lock(number, args[0], F_OFD_SETLK, args[2]);
    }
    return UNHANDLED;
}
