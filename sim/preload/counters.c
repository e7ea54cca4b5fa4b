// The descriptors that are read as a count: eventfd and timerfd.
#include "sim.h"
#include <sys/eventfd.h>
#include <sys/timerfd.h>

long read_counter(Object *counter, const struct msghdr *header) {
    if (total_size(header) < sizeof(u64)) return -EINVAL;
    long error = await_ready(counter, POLLIN, 0);
    if (error) return error;
    u64 value = counter->kind == SEMAPHORE ? 1 : counter->count;
    counter->count -= value;
    scatter(header, 0, &value, sizeof value);
    return sizeof value;
}

long write_counter(Object *counter, const struct msghdr *header) {
    u64 value;
    if (total_size(header) < sizeof value) return -EINVAL;
    Message *written = gather(DATA, header, 0, sizeof value);
    memcpy(&value, written->bytes, sizeof value);
    deallocate(written);
    if (value >= UINT64_MAX - counter->count) fail("a full eventfd is not simulated");
    counter->count += value;
    notify(counter, POLLIN);
    return sizeof value;
}

// Replaces a timer's event by one for its present deadline.
static void schedule_expiry(Object *timer) {
    timer->generation++;
    u64 time = simulated_time(timer->host, timer->timer.deadline);
    if (time == NEVER) return;
    Message *expiry = new_message(EXPIRY, 0);
    expiry->receiver = handle_of(timer);
    schedule(expiry, time);
}

void on_expiry(Message *expiry) {
    Object *object = resolve(expiry->receiver);
    deallocate(expiry);
    if (!object) return;
    Timer *timer = &object->timer;
    if (timer->interval) {
        u64 now = host_time(object->host, timer->deadline.is_wall);
        u64 periods = 1 + (now - timer->deadline.at) / timer->interval;
        object->count += periods;
        timer->deadline.at += periods * timer->interval;
        schedule_expiry(object);
    } else {
        object->count++;
        timer->deadline = NO_DEADLINE;
    }
    notify(object, POLLIN);
}

// Called when a host's clock has jumped or changed its speed.
void reschedule_timers(const Host *host) {
    for (int i = 1; i <= world->objects_used; i++) {
        Object *object = &world->objects[i];
        if (object->kind == TIMER && object->host == host) schedule_expiry(object);
    }
}

static long open_timer(clockid_t clock, int flags) {
    Object *object = new_object(TIMER, self->process->host);
    object->timer = (Timer){.is_wall_clock = clock == CLOCK_REALTIME, .deadline = NO_DEADLINE};
    return open_object(object, flags);
}

static long get_timer(const Object *object, struct itimerspec *setting) {
    if (!object || object->kind != TIMER) return -EINVAL;
    Deadline deadline = object->timer.deadline;
    u64 now = host_time(object->host, deadline.is_wall);
    u64 rest = deadline.at == NEVER ? 0 : larger(deadline.at, now + 1) - now;
    *setting = (struct itimerspec){to_timespec(object->timer.interval), to_timespec(rest)};
    return 0;
}

static long set_timer(Object *object, int flags, const struct itimerspec *new,
                      struct itimerspec *old) {
    if (!object || object->kind != TIMER) return -EINVAL;
    if (flags & ~TFD_TIMER_ABSTIME) fail("TFD_TIMER_CANCEL_ON_SET is not simulated");
    Timer *timer = &object->timer;
    u64 value = nanoseconds(&new->it_value);
    u64 interval = nanoseconds(&new->it_interval);
    if (old) get_timer(object, old);
    if (!value) timer->deadline = NO_DEADLINE;
    else if (flags) timer->deadline = (Deadline){value, timer->is_wall_clock};
    else timer->deadline = (Deadline){.at = host_time(object->host, false) + value};
    timer->interval = interval;
    object->count = 0;
    schedule_expiry(object);
    return 0;
}

static long open_counter(u32 value, int flags) {
    Object *counter = new_object(flags & EFD_SEMAPHORE ? SEMAPHORE : COUNTER, self->host);
    counter->count = value;
    return open_object(counter, flags);
}

long counter_call(long number, const long *args) {
    switch (number) {
    case SYS_eventfd2: return open_counter(args[0], args[1]);
    case SYS_timerfd_create: return open_timer(args[0], args[1]);
    case SYS_timerfd_gettime: return get_timer(object_of(args[0]), (void *)args[1]);
    case SYS_timerfd_settime:
        return set_timer(object_of(args[0]), args[1], (void *)args[2], (void *)args[3]);
    }
    return UNHANDLED;
}
