// Handlers, masks, and calls that a signal interrupts.
#include "conformance.h"
#include <stdatomic.h>

static atomic_int handled;
static atomic_bool has_returned;
static pthread_t handling_thread;
static pthread_t main_thread;
static int ends[2];

static void count(int signal) {
    (void)signal;
    handling_thread = pthread_self();
    handled++;
}

static void handle(int signal, int flags) {
    struct sigaction action = {.sa_handler = count, .sa_flags = flags};
    MUST(sigaction(signal, &action, NULL));
    handled = 0;
}

static void check_masks(void) {
    sigset_t one;
    sigset_t before;
    sigset_t pending;
    sigemptyset(&one);
    sigaddset(&one, SIGUSR1);
    handle(SIGUSR1, 0);
    SHOW(raise(SIGUSR1));
    SHOW(handled);
    MUST(sigprocmask(SIG_BLOCK, &one, &before));
    MUST(kill(getpid(), SIGUSR1));
    MUST(kill(getpid(), SIGUSR1));
    SHOW(handled);
    MUST(sigpending(&pending));
    SHOW(sigismember(&pending, SIGUSR1));
    SHOW(sigsuspend(&before));
    SHOW(handled);
    MUST(raise(SIGUSR1));
    SHOW(handled);
    MUST(sigprocmask(SIG_SETMASK, &before, NULL));
    SHOW(handled);
    SHOW(signal(SIGKILL, count));
}

// The main thread may not be waiting yet, so this goes on until its call has returned.
static void *interrupt(void *then_writes) {
    while (!has_returned && !(then_writes && handled >= 3)) {
        usleep(2000);
        pthread_kill(main_thread, SIGUSR1);
    }
    if (then_writes) MUST(write(ends[1], "data", 4));
    return NULL;
}

static void read_pipe(void) { show_read(ends[0], 9); }

static void poll_nothing(void) { SHOW(poll(NULL, 0, -1)); }

static void sleep_long(void) {
    struct timespec time = {.tv_sec = 3600};
    SHOW(nanosleep(&time, &time));
    SHOW(time.tv_sec > 3000);
}

static void check_interruption(void (*call)(void), int flags, bool then_writes) {
    handle(SIGUSR1, flags);
    has_returned = false;
    pthread_t sender;
    pthread_create(&sender, NULL, interrupt, then_writes ? ends : NULL);
    call();
    has_returned = true;
    pthread_join(sender, NULL);
    SHOW(pthread_equal(handling_thread, main_thread) != 0);
}

void check_signals(void) {
    main_thread = pthread_self();
    check_masks();
    MUST(pipe(ends));
    check_interruption(read_pipe, 0, false);
    check_interruption(read_pipe, SA_RESTART, true);
    check_interruption(poll_nothing, SA_RESTART, false);
    check_interruption(sleep_long, SA_RESTART, false);
    close(ends[0]);
    handle(SIGPIPE, 0);
    SHOW(write(ends[1], "x", 1));
    SHOW(handled);
    signal(SIGPIPE, SIG_IGN);
    close(ends[1]);
}
