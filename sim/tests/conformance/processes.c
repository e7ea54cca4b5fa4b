// Child processes: how they start, what they inherit, and how they end.
#include "conformance.h"
#include <spawn.h>
#include <sys/resource.h>

static pid_t start(void (*run)(void)) {
    pid_t child = MUST(fork());
    if (child > 0) return child;
    MUST(setrlimit(RLIMIT_CORE, &(struct rlimit){0}));
    run();
    _exit(3);
}

static void do_nothing(void) {}

static void wait_for_ever(void) {
    for (;;) pause();
}

static void crash(void) { *(volatile int *)(volatile uintptr_t){0} = 1; }

static void run_shell(void) { execl("/bin/sh", "sh", "-c", "echo from a shell; exit 4", NULL); }

static void check_ends(void) {
    show_end(start(do_nothing));
    show_end(start(abort));
    show_end(start(crash));
    show_end(start(run_shell));
    SHOW(wait(NULL));

    int status;
    pid_t child = start(wait_for_ever);
    SHOW(waitpid(child, &status, WNOHANG));
    MUST(kill(child, SIGSTOP));
    MUST(waitpid(child, &status, WUNTRACED));
    SHOW(WIFSTOPPED(status));
    MUST(kill(child, SIGCONT));
    MUST(setpgid(child, child));
    SHOW(kill(-child, SIGTERM));
    siginfo_t info;
    MUST(waitid(P_PID, child, &info, WEXITED | WNOWAIT));
    SHOW(info.si_code);
    SHOW(kill(child, 0));
    show_end(child);
    SHOW(kill(child, 0));
}

// One pipe becomes the child's output, and it inherits the other with a high number.
static void check_spawning(void) {
    int output[2];
    int input[2];
    MUST(pipe2(output, O_CLOEXEC));
    MUST(pipe2(input, O_CLOEXEC));
    MUST(dup2(input[0], 100));
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, output[1], 1);
    char *words[] = {"cat", "/dev/fd/100", NULL};
    char *no_variables[] = {NULL};
    pid_t child;
    SHOW(posix_spawn(&child, "/no/such/program", NULL, NULL, words, no_variables));
    SHOW(posix_spawnp(&child, "cat", &actions, NULL, words, no_variables));
    close(output[1]);
    MUST(write(input[1], "through cat", 11));
    show_read(output[0], 99);
    close(input[1]);
    show_read(output[0], 99);
    show_end(child);
    close(output[0]);
    close(input[0]);
    close(100);
}

void check_processes(void) {
    check_ends();
    check_spawning();
}
