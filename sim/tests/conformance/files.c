// The contents, names and locks of files.
#include "conformance.h"
#include <sys/file.h>
#include <sys/mman.h>

static struct stat status_of(int fd) {
    struct stat status;
    MUST(fstat(fd, &status));
    return status;
}

static void show_file(const char *path) {
    int fd = MUST(open(path, O_RDONLY));
    show_read(fd, 99);
    close(fd);
}

static void create(const char *path, const char *text) {
    int fd = MUST(open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600));
    MUST(write(fd, text, strlen(text)));
    close(fd);
}

static void check_contents(void) {
    SHOW(open("file", O_RDONLY));
    create("file", "a longer text");
    create("file", "hello");
    SHOW(open("file", O_WRONLY | O_CREAT | O_EXCL, 0600));
    int fd = MUST(open("file", O_RDWR | O_APPEND | O_DSYNC));
    const char *map = mmap(NULL, 5, PROT_READ, MAP_SHARED, fd, 0);
    SHOW(write(fd, " world", 6));
    printf("the map has \"%s\"\n", map);
    SHOW(ftruncate(fd, 8));
    SHOW(fsync(fd));
    show_file("file");
    SHOW(posix_fallocate(fd, 0, 5000));
    SHOW(status_of(fd).st_size);
    close(fd);
    fd = MUST(open("file", O_RDONLY));
    SHOW(write(fd, "x", 1));
    SHOW(unlink("file"));
    SHOW(status_of(fd).st_nlink);
    show_read(fd, 5);
    close(fd);
}

static void check_names(void) {
    create("one", "1");
    create("two", "2");
    SHOW(mkdir("folder", 0700));
    SHOW(link("one", "folder/link"));
    SHOW(symlink("one", "symbolic"));
    SHOW(rmdir("folder"));
    SHOW(rmdir("one"));
    SHOW(unlink("folder"));
    SHOW(rename("one", "folder"));
    SHOW(rename("missing", "one"));
    SHOW(renameat2(AT_FDCWD, "one", AT_FDCWD, "two", RENAME_NOREPLACE));
    SHOW(rename("two", "one"));
    SHOW(access("two", F_OK));
    show_file("symbolic");
    int fd = MUST(open("folder/link", O_RDONLY));
    SHOW(status_of(fd).st_nlink);
    close(fd);
    SHOW(unlink("symbolic"));
    SHOW(unlink("one"));
    SHOW(unlink("folder/link"));
    SHOW(rmdir("folder/"));
}

// The parent writes while it holds the locks, which must not release them.
static void check_locks(void) {
    struct flock whole = {.l_type = F_WRLCK};
    int fd = MUST(open("locked", O_WRONLY | O_CREAT, 0600));
    SHOW(fcntl(fd, F_SETLK, &whole));
    SHOW(flock(fd, LOCK_EX));
    MUST(write(fd, "x", 1));
    int ends[2];
    MUST(pipe(ends));
    pid_t child = MUST(fork());
    if (child == 0) {
        close(fd);
        fd = MUST(open("locked", O_WRONLY));
        SHOW(fcntl(fd, F_SETLK, &whole));
        SHOW(flock(fd, LOCK_EX | LOCK_NB));
        MUST(write(ends[1], "tried", 5));
        _exit(fcntl(fd, F_SETLKW, &whole) || flock(fd, LOCK_EX));
    }
    show_read(ends[0], 9);
    usleep(5000);
    close(fd);
    show_end(child);
    SHOW(unlink("locked"));
    close(ends[0]);
    close(ends[1]);
}

void check_files(void) {
    check_contents();
    check_names();
    check_locks();
}
