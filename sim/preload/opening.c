// Opens files. What a path leads to is decided from the file that the kernel has opened, so that
// relative paths and symbolic links make no difference.
#include "sim.h"
#include <linux/magic.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>

static long open_on_disk(Host *host, int directory, const char *path, int flags, int mode,
                         bool is_new) {
    // The old contents are read through this descriptor. Older kernels refuse O_DIRECT on a tmpfs.
    int changed = flags & ~(O_TRUNC | O_DIRECT);
    if ((flags & O_ACCMODE) == O_WRONLY) changed = (changed & ~O_ACCMODE) | O_RDWR;
    long fd = real(SYS_openat, directory, path, changed, mode);
    if (fd < 0) return fd;
    if (is_new) record_creation(directory, path);
    if (is_new || (flags & O_TMPFILE) == O_TMPFILE) touch(host, fd);
    long error = flags & O_TRUNC && !is_new ? resize_file(fd, 0) : 0;
    if (error) real(SYS_close, fd);
    return error ?: fd;
}

static bool is_at(const struct stat *file, const char *path) {
    struct stat other;
    if (real(SYS_stat, path, &other)) return false;
    return file->st_dev == other.st_dev && file->st_ino == other.st_ino;
}

// Serves a path such as /dev/stdout or /dev/fd/3 that leads to a simulated descriptor.
static long reopen(const char *path, int flags) {
    static const char *const STANDARD[] = {"stdin", "stdout", "stderr"};
    const char *slash = strrchr(path, '/');
    const char *name = slash ? slash + 1 : path;
    int fd = -1;
    for (int i = 0; i < 3; i++) {
        if (strcmp(name, STANDARD[i]) == 0) fd = i;
    }
    for (; *name >= '0' && *name <= '9' && fd < DESCRIPTORS; name++) {
        fd = (fd < 0 ? 0 : fd * 10) + (*name - '0');
    }
    if (!object_of(fd)) return -ENXIO;
    return duplicate(SYS_fcntl, fd, flags & O_CLOEXEC ? F_DUPFD_CLOEXEC : F_DUPFD, 0);
}

static long open_elsewhere(int directory, const char *path, int flags, int mode) {
    long fd = real(SYS_openat, directory, path, flags, mode);
    struct statfs system;
    if (fd < 0 || real(SYS_fstatfs, fd, &system)) return fd;
    bool is_of_kernel = system.f_type == PROC_SUPER_MAGIC || system.f_type == SYSFS_MAGIC
                        || system.f_type == CGROUP_SUPER_MAGIC
                        || system.f_type == CGROUP2_SUPER_MAGIC;
    return is_of_kernel ? filter_kernel_file(fd, flags) : fd;
}

static long open_path(int directory, const char *path, int flags, int mode) {
    struct stat file;
    if (real(SYS_newfstatat, directory, path, &file, 0)) {
        Host *host = flags & O_CREAT ? host_of_parent(directory, path) : NULL;
        if (host) return open_on_disk(host, directory, path, flags, mode, true);
        return open_elsewhere(directory, path, flags, mode);
    }
    Host *host = host_of_device(file.st_dev);
    if (host) return open_on_disk(host, directory, path, flags, mode, false);
    bool is_random = file.st_rdev == makedev(1, 8) || file.st_rdev == makedev(1, 9);
    if (S_ISCHR(file.st_mode) && is_random) {
        return open_object(new_object(RANDOM, self->host), flags);
    }
    if (is_at(&file, HOME "control")) return open_object(new_object(CONTROL, self->host), flags);
    if (is_at(&file, HOME "descriptor")) return reopen(path, flags);
    return open_elsewhere(directory, path, flags, mode);
}

long opening_call(long number, const long *args) {
    switch (number) {
    case SYS_open: return open_path(AT_FDCWD, (const char *)args[0], args[1], args[2]);
    case SYS_openat: return open_path(args[0], (const char *)args[1], args[2], args[3]);
    case SYS_creat:
        return open_path(AT_FDCWD, (const char *)args[0], O_WRONLY | O_CREAT | O_TRUNC, args[1]);
    }
    return UNHANDLED;
}
