// LD_PRELOAD: each sync of the replica's LMDB file takes a second. The journal stays fast.
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int fd) {
    char link[64], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, "replica/data.mdb")) sleep(1);
    return syscall(SYS_fdatasync, fd);
}
