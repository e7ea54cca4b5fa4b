// Sleeping, and timerfd.
#include "conformance.h"
#include <sys/timerfd.h>

static struct timespec at(long time) {
    return (struct timespec){time / (1000 * MILLI), time % (1000 * MILLI)};
}

static uint64_t expirations(int timer) {
    uint64_t count;
    MUST(read(timer, &count, sizeof count));
    return count;
}

static void check_sleeping(void) {
    long start = now();
    struct timespec time = at(10 * MILLI);
    SHOW(nanosleep(&time, NULL));
    SHOW(now() - start >= 10 * MILLI);
    time = at(start + 20 * MILLI);
    SHOW(clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, NULL));
    SHOW(now() - start >= 20 * MILLI);
    SHOW(poll(NULL, 0, 10));
    SHOW(now() - start >= 30 * MILLI);
    time.tv_nsec = -1;
    SHOW(nanosleep(&time, NULL));
}

void check_timers(void) {
    check_sleeping();
    int timer = MUST(timerfd_create(CLOCK_MONOTONIC, 0));
    long start = now();
    struct itimerspec setting = {.it_value = at(start + 10 * MILLI)};
    SHOW(timerfd_settime(timer, TFD_TIMER_ABSTIME, &setting, NULL));
    SHOW(expirations(timer));
    SHOW(now() - start >= 10 * MILLI);
    SHOW(events_of(timer, POLLIN, 20));

    setting = (struct itimerspec){.it_value = at(MILLI), .it_interval = at(MILLI)};
    SHOW(timerfd_settime(timer, 0, &setting, NULL));
    usleep(10000);
    SHOW(expirations(timer) >= 10);

    struct itimerspec old;
    setting = (struct itimerspec){.it_value = at(3600000 * MILLI)};
    SHOW(timerfd_settime(timer, 0, &setting, &old));
    SHOW(old.it_interval.tv_nsec);
    SHOW(events_of(timer, POLLIN, 5));
    SHOW(timerfd_gettime(timer, &old));
    SHOW(old.it_value.tv_sec / 100);
    close(timer);
}
