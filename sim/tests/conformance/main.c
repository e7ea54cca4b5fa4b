// Runs all checks in a temporary directory. See `conformance.h`.
#include "conformance.h"

void show(const char *expression, long value) {
    if (value == -1) printf("%s: %s\n", expression, strerror(errno));
    else printf("%s = %ld\n", expression, value);
}

long must(const char *expression, long value) {
    if (value >= 0) return value;
    perror(expression);
    exit(1);
}

void show_read(int fd, size_t room) {
    char bytes[100];
    long size = read(fd, bytes, room);
    if (size < 0) show("read", size);
    else printf("read \"%.*s\"\n", (int)size, bytes);
}

int events_of(int fd, int wanted, int milliseconds) {
    struct pollfd one = {.fd = fd, .events = wanted};
    MUST(poll(&one, 1, milliseconds));
    one.events = POLLIN | POLLOUT | POLLRDHUP;
    MUST(poll(&one, 1, 0));
    return one.revents;
}

long now(void) {
    struct timespec time;
    MUST(clock_gettime(CLOCK_MONOTONIC, &time));
    return time.tv_sec * 1000 * MILLI + time.tv_nsec;
}

void show_end(pid_t child) {
    int status;
    MUST(waitpid(child, &status, 0));
    if (WIFEXITED(status)) printf("the child exits with %d\n", WEXITSTATUS(status));
    else printf("the child dies of signal %d\n", WTERMSIG(status));
}

int main(void) {
    static const struct {
        const char *name;
        void (*check)(void);
    } PARTS[] = {
        {"pipes", check_pipes},     {"TCP", check_tcp},
        {"UDP", check_udp},         {"epoll", check_epoll},
        {"timers", check_timers},   {"futexes", check_futexes},
        {"signals", check_signals}, {"processes", check_processes},
        {"files", check_files},
    };
    char directory[4096];
    snprintf(directory, sizeof directory, "%s/conformance", getenv("TMPDIR") ?: ".");
    MUST(mkdir(directory, 0700));
    MUST(chdir(directory));
    setvbuf(stdout, NULL, _IOLBF, 0);
    signal(SIGPIPE, SIG_IGN);
    for (size_t i = 0; i < sizeof PARTS / sizeof *PARTS; i++) {
        printf("== %s\n", PARTS[i].name);
        PARTS[i].check();
    }
    MUST(rmdir(directory));
    puts("== end");
    return 0;
}
