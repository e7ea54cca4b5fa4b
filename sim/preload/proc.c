// The files of /proc and /sys. Most of what they report differs from run to run, so a program gets
// only those that are listed here. Opening any other fails with EACCES.
#include "sim.h"
#include <sys/mman.h>
#include <sys/sysmacros.h>

// In a path, `#` stands for a number. A file without a text is the kernel's own.
static const struct {
    const char *path;
    const char *text;
} LISTED[] = {
    {"/proc/#/cgroup", ""},
    {"/proc/#/cmdline", NULL},
    {"/proc/#/fd", NULL},
    {"/proc/#/mountinfo", ""},
    {"/proc/#/stat", "2 (sim) S 1 0 0 0 0 0 0 0 0 0 1 1 0 0 20 0 16 0 0 0 0\n"},
    {"/proc/#/status", "VmHWM:\t65536 kB\nVmRSS:\t65536 kB\nRssAnon:\t32768 kB\nThreads:\t16\n"},
    {"/proc/#/task", NULL},
    {"/proc/meminfo", "MemTotal: 16777216 kB\nMemAvailable: 12582912 kB\n"},
    {"/proc/sys/kernel/osrelease", "6.1.0\n"},
    {"/proc/sys/net/core/somaxconn", "4096\n"},
    {"/proc/sys/vm/overcommit_memory", "0\n"},
    {"/sys/devices/system/cpu/online", "0-1\n"},
    {"/sys/devices/system/cpu/possible", "0-1\n"},
};

static bool matches(const char *pattern, const char *path) {
    for (; *pattern; pattern++) {
        u64 length = *pattern == '#' ? strspn(path, "0123456789") : *pattern == *path;
        if (length == 0) return false;
        path += length;
    }
    return *path == 0;
}

// Copies a line of /proc/locks if it is about this host's disk. The line's number and the device
// depend on what else the machine does, so they are replaced.
static void copy_lock(int to, const char *line) {
    u64 real_device = self->process->host->disk.device;
    char device[32];
    snprintf(device, sizeof device, " %02x:%02x:", major(real_device), minor(real_device));
    const char *kind = strchr(line, ':');
    const char *found = strstr(line, device);
    if (!found) return;
    char copy[200];
    snprintf(copy, sizeof copy, "1%.*s 00:00:%.80s\n", (int)smaller(found - kind, 80), kind,
             found + strlen(device));
    real(SYS_write, to, copy, strlen(copy));
}

// The kernel returns whole lines, up to a page. It is asked again only after a full page, since a
// second read repeats lines if another program has taken a lock meanwhile.
static void copy_locks(int from, int to) {
    char page[4097];
    long size;
    do {
        size = real(SYS_read, from, page, sizeof page - 1);
        page[size > 0 ? size : 0] = 0;
        char *rest = NULL;
        for (char *it = strtok_r(page, "\n", &rest); it; it = strtok_r(NULL, "\n", &rest)) {
            copy_lock(to, it);
        }
    } while (size > 3900);
}

// Puts a file with this text, or else with the host's locks, in the place of a descriptor.
static long replace(int fd, int flags, const char *text) {
    long copy = real(SYS_memfd_create, "sim", 0);
    if (copy < 0) {
        real(SYS_close, fd);
        return copy;
    }
    if (text) real(SYS_write, copy, text, strlen(text));
    else copy_locks(fd, copy);
    real(SYS_lseek, copy, 0, SEEK_SET);
    real(SYS_dup3, copy, fd, flags & O_CLOEXEC);
    real(SYS_close, copy);
    return fd;
}

// Takes a descriptor that was just opened in /proc or /sys, and returns what the program gets.
long filter_kernel_file(int fd, int flags) {
    char link[32];
    char path[128] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    real(SYS_readlink, link, path, sizeof path - 1);
    if (strcmp(path, "/proc/locks") == 0) return replace(fd, flags, NULL);
    for (u64 i = 0; i < LENGTH(LISTED); i++) {
        if (!matches(LISTED[i].path, path)) continue;
        return LISTED[i].text ? replace(fd, flags, LISTED[i].text) : fd;
    }
    real(SYS_close, fd);
    return -EACCES;
}
