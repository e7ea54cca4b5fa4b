// Futexes, and the locks and condition variables of threads and of processes.
#include "conformance.h"
#include <linux/futex.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/syscall.h>

enum { WORKERS = 4, ROUNDS = 50 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t has_changed = PTHREAD_COND_INITIALIZER;
static long turn;

static void *take_turns(void *number) {
    for (int round = 0; round < ROUNDS; round++) {
        pthread_mutex_lock(&lock);
        while (turn % WORKERS != (long)number) pthread_cond_wait(&has_changed, &lock);
        sched_yield();
        turn++;
        pthread_cond_broadcast(&has_changed);
        pthread_mutex_unlock(&lock);
    }
    return number;
}

static void check_threads(void) {
    pthread_t workers[WORKERS];
    for (long i = 0; i < WORKERS; i++) pthread_create(&workers[i], NULL, take_turns, (void *)i);
    for (int i = 0; i < WORKERS; i++) {
        void *result;
        pthread_join(workers[i], &result);
        SHOW(result);
    }
    SHOW(turn);
    struct timespec deadline;
    MUST(clock_gettime(CLOCK_REALTIME, &deadline));
    pthread_mutex_lock(&lock);
    SHOW(pthread_cond_timedwait(&has_changed, &lock, &deadline));
    pthread_mutex_unlock(&lock);
}

// LMDB has such a mutex. The child dies while the parent waits for it.
static void check_robust_mutex(void) {
    int flags = MAP_SHARED | MAP_ANONYMOUS;
    pthread_mutex_t *shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, flags, -1, 0);
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(shared, &attributes);
    int ends[2];
    MUST(pipe(ends));
    for (int unlocks = 1; unlocks >= 0; unlocks--) {
        pid_t child = MUST(fork());
        if (child == 0) {
            pthread_mutex_lock(shared);
            MUST(write(ends[1], "locked", 6));
            usleep(10000);
            if (!unlocks) _exit(0);
            pthread_mutex_unlock(shared);
            pause();
        }
        show_read(ends[0], 9);
        SHOW(pthread_mutex_lock(shared));
        pthread_mutex_unlock(shared);
        if (unlocks) MUST(kill(child, SIGKILL));
        show_end(child);
    }
    close(ends[0]);
    close(ends[1]);
}

void check_futexes(void) {
    uint32_t word = 1;
    struct timespec timeout = {.tv_nsec = 5 * MILLI};
    long start = now();
    SHOW(syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, NULL));
    SHOW(syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 1, &timeout));
    SHOW(now() - start >= 5 * MILLI);
    SHOW(syscall(SYS_futex, &word, FUTEX_WAKE_PRIVATE, 1));
    check_threads();
    check_robust_mutex();
}
