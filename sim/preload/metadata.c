// `stat` and its relatives. The kernel answers, and this replaces what would differ from run to
// run: the numbers of devices and mounts, and times from the real clock.
//
// A file's three times are all that of its last write. Directories and symbolic links have time 0.
#include "sim.h"
#include <sys/statfs.h>
#include <sys/sysmacros.h>

enum { DISK_MAJOR = 8, DIRECT_IO_ALIGNMENT = 512 };

// These two are newer than some systems' headers.
enum { WANTS_ALIGNMENT = 0x2000, ALIGNMENT_OFFSET = 152 };

// Returns the mode of a simulated descriptor, or the given one for a real descriptor or a path.
static u32 mode_of(int fd, const char *path, u32 mode) {
    const Object *object = path && *path ? NULL : object_of(fd);
    if (!object) return mode;
    if (object->kind == PIPE_READER || object->kind == PIPE_WRITER) return S_IFIFO | 0600;
    return object->socket.family ? S_IFSOCK | 0777 : S_IFCHR | 0600;
}

static long get_status(int fd, const char *path, struct stat *status, int flags) {
    long error = real(SYS_newfstatat, fd, path, status, flags);
    if (error) return error;
    status->st_mode = mode_of(fd, path, status->st_mode);
    const Host *host = host_of_device(status->st_dev);
    if (!host) return 0;
    status->st_dev = makedev(DISK_MAJOR, host - world->hosts);
    status->st_nlink -= kept_links(host, status->st_ino);
    if (!S_ISREG(status->st_mode)) status->st_mtim = (struct timespec){0};
    status->st_atim = status->st_mtim;
    status->st_ctim = status->st_mtim;
    return 0;
}

static long get_extended_status(const long *args) {
    struct statx *status = (void *)args[4];
    long error = pass_on(SYS_statx, args);
    if (error) return error;
    status->stx_mode = mode_of(args[0], (const char *)args[1], status->stx_mode);
    const Host *host = host_of_device(makedev(status->stx_dev_major, status->stx_dev_minor));
    if (!host) return 0;
    status->stx_dev_major = DISK_MAJOR;
    status->stx_dev_minor = host - world->hosts;
    status->stx_nlink -= kept_links(host, status->stx_ino);
    if (!S_ISREG(status->stx_mode)) status->stx_mtime = (struct statx_timestamp){0};
    status->stx_atime = status->stx_mtime;
    status->stx_ctime = status->stx_mtime;
    status->stx_btime = (struct statx_timestamp){0};
    status->stx_mask = STATX_BASIC_STATS;
    u8 *newer_fields = (u8 *)(&status->stx_dev_minor + 1);
    memset(newer_fields, 0, (u8 *)(status + 1) - newer_fields);
    if (args[3] & WANTS_ALIGNMENT && host->disk.has_direct_io) {
        u32 alignments[] = {DIRECT_IO_ALIGNMENT, DIRECT_IO_ALIGNMENT}; // of memory and of offsets
        memcpy((u8 *)status + ALIGNMENT_OFFSET, alignments, sizeof alignments);
        status->stx_mask |= WANTS_ALIGNMENT;
    }
    return 0;
}

static long get_space(long number, const long *args) {
    long error = pass_on(number, args);
    if (error) return error;
    struct statfs *space = (void *)args[1];
    memset(&space->f_fsid, 0, sizeof space->f_fsid);
    struct stat status;
    if (real(number == SYS_statfs ? SYS_stat : SYS_fstat, args[0], &status)) return 0;
    const Host *host = host_of_device(status.st_dev);
    u64 kept_blocks = host ? kept_space(host) / space->f_bsize : 0;
    space->f_bfree += kept_blocks;
    space->f_bavail += kept_blocks;
    return 0;
}

// Serves `utimensat`, for which the present is that of the host's clock.
static long set_times(const long *args) {
    const struct timespec *given = (void *)args[2];
    struct timespec times[2];
    for (int i = 0; i < 2; i++) {
        bool is_now = !given || given[i].tv_nsec == UTIME_NOW;
        times[i] = is_now ? to_timespec(host_time(self->process->host, true)) : given[i];
    }
    return real(SYS_utimensat, args[0], args[1], times, args[3]);
}

long metadata_call(long number, const long *args) {
    const char *path = (const char *)args[0];
    switch (number) {
    case SYS_stat: return get_status(AT_FDCWD, path, (void *)args[1], 0);
    case SYS_lstat: return get_status(AT_FDCWD, path, (void *)args[1], AT_SYMLINK_NOFOLLOW);
    case SYS_fstat: return get_status(args[0], "", (void *)args[1], AT_EMPTY_PATH);
    case SYS_newfstatat: return get_status(args[0], (char *)args[1], (void *)args[2], args[3]);
    case SYS_statx: return get_extended_status(args);
    case SYS_statfs:
    case SYS_fstatfs: return get_space(number, args);
    case SYS_utimensat: return set_times(args);
    }
    return UNHANDLED;
}
