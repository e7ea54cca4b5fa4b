// Pipes and socket pairs.
#include "conformance.h"
#include <sys/ioctl.h>

static void check_ends(void) {
    int ends[2];
    MUST(pipe2(ends, O_NONBLOCK));
    struct stat status;
    MUST(fstat(ends[0], &status));
    SHOW(S_ISFIFO(status.st_mode));
    SHOW(write(ends[0], "x", 1));
    SHOW(lseek(ends[0], 0, SEEK_SET));
    SHOW(fcntl(ends[1], F_GETFL) & (O_ACCMODE | O_NONBLOCK));
    show_read(ends[1], 1);
    show_read(ends[0], 1);
    SHOW(write(ends[1], "hello", 5));
    int waiting;
    MUST(ioctl(ends[0], FIONREAD, &waiting));
    SHOW(waiting);
    int copy = MUST(dup(ends[1]));
    close(ends[1]);
    SHOW(events_of(ends[0], 0, 0));
    close(copy);
    SHOW(events_of(ends[0], 0, 0));
    show_read(ends[0], 2);
    show_read(ends[0], 9);
    SHOW(events_of(ends[0], 0, 0));
    show_read(ends[0], 9);
    close(ends[0]);
}

static void check_capacity(void) {
    static char bytes[100000];
    int ends[2];
    MUST(pipe2(ends, O_NONBLOCK));
    SHOW(write(ends[1], bytes, sizeof bytes) < (long)sizeof bytes);
    SHOW(write(ends[1], bytes, 1));
    SHOW(events_of(ends[1], 0, 0));
    MUST(read(ends[0], bytes, sizeof bytes));
    SHOW(events_of(ends[1], 0, 0));
    close(ends[0]);
    SHOW(events_of(ends[1], 0, 0));
    SHOW(write(ends[1], bytes, 1));
    close(ends[1]);
}

static void check_pair(void) {
    int ends[2];
    MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, ends));
    SHOW(write(ends[0], "one", 3));
    SHOW(shutdown(ends[0], SHUT_WR));
    SHOW(events_of(ends[1], 0, 0));
    show_read(ends[1], 9);
    show_read(ends[1], 9);
    SHOW(write(ends[1], "two", 3));
    close(ends[1]);
    SHOW(events_of(ends[0], 0, 0));
    show_read(ends[0], 9);
    SHOW(write(ends[0], "three", 5));
    close(ends[0]);
}

void check_pipes(void) {
    check_ends();
    check_capacity();
    check_pair();
}
