// LD_PRELOAD: makes syncs as slow as those of a cloud volume. $VOLUME is a file of `struct volume`.
// With `iops`, a sync also pays for the writes to its file since the last one. Adjacent writes
// count as one, and each file has the whole volume to itself, so this is kinder than a real volume.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { FILES = 256 };
static volatile struct volume {
    int64_t sync_ns, iops, bytes_a_second;
} *volume;
static struct debt {
    int64_t operations, bytes, end;
} debts[FILES];

__attribute__((constructor)) static void start(void) {
    volume = mmap(NULL, sizeof *volume, PROT_READ | PROT_WRITE, MAP_SHARED,
                  open(getenv("VOLUME"), O_RDWR | O_CLOEXEC), 0);
}

// Adds a write to what the next sync of its file pays for.
static ssize_t note(int fd, off_t at, ssize_t length) {
    if (at < 0 || length <= 0 || fd >= FILES) return length;
    debts[fd].operations += at != debts[fd].end, debts[fd].bytes += length,
        debts[fd].end = at + length;
    return length;
}

// Syncs, and returns when the volume would have.
static int pay(int call, int fd) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    struct debt debt = {0};
    if (fd >= 0 && fd < FILES) debt = debts[fd], debts[fd] = (struct debt){0, 0, -1};
    int64_t cost = volume->sync_ns, iops = volume->iops;
    if (iops && debt.operations * 1e9 / iops > cost) cost = debt.operations * 1e9 / iops;
    if (iops && debt.bytes * 1e9 / volume->bytes_a_second > cost)
        cost = debt.bytes * 1e9 / volume->bytes_a_second;
    int64_t until = t.tv_sec * 1000000000LL + t.tv_nsec + cost;
    int result = syscall(call, fd);
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME,
                           &(struct timespec){until / 1000000000, until % 1000000000}, NULL)) {
    }
    return result;
}

int fsync(int fd) { return pay(SYS_fsync, fd); }
int fdatasync(int fd) { return pay(SYS_fdatasync, fd); }
ssize_t pwrite(int fd, const void *bytes, size_t length, off_t at) {
    return note(fd, at, syscall(SYS_pwrite64, fd, bytes, length, at));
}
ssize_t pwrite64(int fd, const void *bytes, size_t length, off_t at) {
    return pwrite(fd, bytes, length, at);
}
ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t at) {
    return note(fd, at, syscall(SYS_pwritev, fd, parts, count, at, 0));
}
ssize_t writev(int fd, const struct iovec *parts, int count) {
    off_t at = count && parts->iov_len % 4096 == 0 ? lseek(fd, 0, SEEK_CUR) : -1; // LMDB's pages
    return note(fd, at, syscall(SYS_writev, fd, parts, count));
}
