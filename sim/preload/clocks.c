// The clocks of hosts, and sleeping.
//
// Programs never see the simulated time itself. A host's monotonic clock follows it, faster or
// slower if it drifts, and the wall clock is the monotonic one plus an offset. A thread waits for a
// reading of its host's clock, so a jump or a new drift also changes the waits that have begun.
#include "sim.h"
#include <sys/time.h>

// The true time of day at the start of a run, which is in January 2027.
#define START (1800000000 * SECOND)
// A monotonic clock starts at about this reading.
#define UPTIME (1000 * SECOND)
// Longer times count as this one, so that sums do not overflow. It is 146 years.
#define LONGEST (1ul << 62)

#define READING_COST 100

u64 nanoseconds(const struct timespec *time) {
    if (time->tv_sec < 0) return 0;
    if ((u64)time->tv_sec >= LONGEST / SECOND) return LONGEST;
    return time->tv_sec * SECOND + time->tv_nsec;
}

struct timespec to_timespec(u64 time) { return (struct timespec){time / SECOND, time % SECOND}; }

u64 true_wall_time(void) { return START + world->run.now; }

// Reads a host's wall clock or its monotonic one.
u64 host_time(const Host *host, bool is_wall) {
    const Clock *clock = &host->clock;
    u64 elapsed = world->run.now - clock->since;
    if (clock->drift) elapsed = (__uint128_t)elapsed * (CERTAIN + clock->drift) / CERTAIN;
    return clock->reading + elapsed + (is_wall ? clock->wall_offset : 0);
}

// Returns the first simulated time at which a host's clock has reached a deadline.
u64 simulated_time(const Host *host, Deadline deadline) {
    const Clock *clock = &host->clock;
    u64 start = clock->reading + (deadline.is_wall ? clock->wall_offset : 0);
    if (deadline.at >= LONGEST) return NEVER;
    if (deadline.at <= start) return clock->since;
    u64 rest = deadline.at - start;
    u64 speed = CERTAIN + clock->drift;
    if (clock->drift) rest = ((__uint128_t)rest * CERTAIN + speed - 1) / speed;
    return clock->since + rest;
}

Deadline deadline_in(u64 time) {
    return (Deadline){.at = host_time(self->process->host, false) + time};
}

Deadline deadline_after(const struct timespec *timeout) {
    return timeout ? deadline_in(nanoseconds(timeout)) : NO_DEADLINE;
}

// Makes the threads and timers of a host compute their deadlines again.
static void on_clock_change(const Host *host) {
    for (int i = 0; i < world->threads_used; i++) {
        Thread *thread = &world->threads[i];
        if (thread->process && thread->process->host == host) wake(thread);
    }
    reschedule_timers(host);
}

// Starts the monotonic clock anew, at a reading that has nothing to do with other hosts.
void boot_clock(Host *host, u64 wall_time) {
    host->clock.since = world->run.now;
    host->clock.reading = draw_around(&host->random, UPTIME);
    host->clock.wall_offset = wall_time - host->clock.reading;
    host->clock.raw_offset = host->clock.reading - world->run.now;
}

void set_wall_clock(Host *host, u64 time) {
    host->clock.wall_offset = time - host_time(host, false);
    on_clock_change(host);
}

void set_drift(Host *host, i64 drift) {
    host->clock.reading = host_time(host, false);
    host->clock.since = world->run.now;
    host->clock.drift = drift;
    on_clock_change(host);
}

static bool is_wall_clock(clockid_t clock) {
    return clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE || clock == CLOCK_TAI;
}

// Serves `clock_gettime`. It takes time, so that a loop which only watches a clock ends.
long read_clock(clockid_t clock, struct timespec *time) {
    if (clock < 0 || clock > CLOCK_TAI) return -EINVAL;
    if (!self) { // the constructor of another library asks
        *time = to_timespec(is_wall_clock(clock) ? START : 0);
        return 0;
    }
    charge(READING_COST);
    if (has_signal()) run_signal_handlers();
    const Host *host = self->process->host;
    u64 reading = host_time(host, is_wall_clock(clock));
    if (clock == CLOCK_MONOTONIC_RAW) reading = world->run.now + host->clock.raw_offset;
    if (clock == CLOCK_THREAD_CPUTIME_ID) reading = self->cpu_time;
    if (clock == CLOCK_PROCESS_CPUTIME_ID) reading = self->process->cpu_time;
    *time = to_timespec(reading);
    return 0;
}

static long sleep_for(clockid_t clock, int flags, const struct timespec *time,
                      struct timespec *rest) {
    if (time->tv_sec < 0 || (u64)time->tv_nsec >= SECOND) return -EINVAL;
    bool is_absolute = flags & TIMER_ABSTIME;
    Deadline deadline = deadline_after(time);
    if (is_absolute) deadline = (Deadline){nanoseconds(time), is_wall_clock(clock)};
    long end = 0;
    while (!end) end = wait_once(deadline);
    if (end == -ETIMEDOUT) return 0;
    if (rest && !is_absolute) *rest = to_timespec(deadline.at - deadline_in(0).at);
    return -EINTR;
}

long clock_call(long number, const long *args) {
    switch (number) {
    case SYS_clock_gettime: return read_clock(args[0], (void *)args[1]);
    case SYS_clock_getres:
        if (args[1]) *(struct timespec *)args[1] = to_timespec(1);
        return 0;
    case SYS_nanosleep: return sleep_for(CLOCK_MONOTONIC, 0, (void *)args[0], (void *)args[1]);
    case SYS_clock_nanosleep: return sleep_for(args[0], args[1], (void *)args[2], (void *)args[3]);
    }
    return UNHANDLED;
}

EXPORT int clock_gettime(clockid_t clock, struct timespec *time) {
    if (read_clock(clock, time) == 0) return 0;
    errno = EINVAL;
    return -1;
}

EXPORT int gettimeofday(struct timeval *restrict time, void *restrict zone) {
    struct timespec now;
    read_clock(CLOCK_REALTIME, &now);
    *time = (struct timeval){now.tv_sec, now.tv_nsec / MICRO};
    if (zone) *(struct timezone *)zone = (struct timezone){0};
    return 0;
}

EXPORT time_t time(time_t *copy) {
    struct timespec now;
    read_clock(CLOCK_REALTIME, &now);
    if (copy) *copy = now.tv_sec;
    return now.tv_sec;
}
