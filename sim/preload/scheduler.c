// Runs one thread at a time, and moves the simulated time.
//
// Each thread is due at some time, or never. All threads but one are parked on real futexes. When
// that one blocks, it delivers the events that come first, picks the thread that is due next, moves
// the time there, and unparks it. Any wait may end early, so each caller checks its condition
// again.
#include "sim.h"
#include <linux/futex.h>

// The longest time slice, and the longest time that a thread needs to wake up. Both are drawn,
// which is what varies the order of threads from seed to seed.
#define LONGEST_SLICE (200 * MICRO)
#define LONGEST_WAKE_UP (30 * MICRO)

THREAD_LOCAL Thread *self;

static u64 *due(const Thread *thread) { return &world->due[thread - world->threads]; }

static void advance_to(u64 time) {
    world->run.now = larger(world->run.now, time);
    if (world->run.now > world->run.time_limit) fail("the limit on simulated time is reached");
}

static Thread *earliest_thread(void) {
    Thread *earliest = NULL;
    u64 time = NEVER;
    for (int i = 0; i < world->threads_used; i++) {
        if (world->due[i] >= time || world->threads[i].process->is_stopped) continue;
        earliest = &world->threads[i];
        time = world->due[i];
    }
    return earliest;
}

// Returns the thread that runs next. The caller must unpark it.
Thread *choose_thread(void) {
    for (;;) {
        Thread *next = earliest_thread();
        u64 time = next ? larger(*due(next), world->run.now) : NEVER;
        if (world->events_used && world->events[0]->at <= time) {
            advance_to(world->events[0]->at);
            deliver_next_event();
            continue;
        }
        if (!next) fail("every thread waits for ever");
        advance_to(time);
        world->slice_end = time + draw_below(&next->process->host->random, LONGEST_SLICE);
        world->running = next;
        return next;
    }
}

static void unpark(Thread *thread) {
    __atomic_store_n(&thread->is_parked, 0, __ATOMIC_SEQ_CST);
    real(SYS_futex, &thread->is_parked, FUTEX_WAKE, 1);
}

// Lets the next thread run. The caller must not touch the world again.
void hand_over(void) { unpark(choose_thread()); }

// Waits for this thread's turn.
void park(void) {
    while (__atomic_load_n(&self->is_parked, __ATOMIC_SEQ_CST)) {
        real(SYS_futex, &self->is_parked, FUTEX_WAIT, 1, NULL);
    }
    if (world->dying_pid) await_death(world->dying_pid);
    world->dying_pid = 0;
}

// Lets other threads run until a simulated time, or until this one is woken.
void block_until(u64 time) {
    *due(self) = larger(time, self->stalled_until);
    Thread *next = choose_thread();
    if (next == self) return;
    self->is_parked = 1;
    unpark(next);
    park();
}

// Waits until a simulated time. Signals do not interrupt this.
void sleep_until(u64 time) {
    do block_until(time);
    while (world->run.now < time);
}

// Blocks and returns 0, unless the wait must end with -ETIMEDOUT or with INTERRUPTED.
long wait_once(Deadline deadline) {
    u64 time = simulated_time(self->process->host, deadline);
    if (time <= world->run.now) return -ETIMEDOUT;
    if (has_signal()) return INTERRUPTED;
    block_until(time);
    return 0;
}

// Makes `wake_by_key` find this thread. A key is the address of something in the world, or names a
// futex. The key 0 matches nothing.
void wait_for_key(u64 key) { world->wait_keys[self - world->threads] = key; }

void wake(Thread *thread) {
    u64 time = world->run.now + draw_below(&thread->process->host->random, LONGEST_WAKE_UP);
    *due(thread) = smaller(*due(thread), larger(time, thread->stalled_until));
}

// Wakes threads that wait for a key, clears their keys, and returns their number.
int wake_by_key(u64 key, int most) {
    int count = world->threads_used;
    int place = most < count ? draw_below(&self->process->host->random, count) : 0;
    int woken = 0;
    for (int seen = 0; seen < count && woken < most; seen++) {
        if (world->wait_keys[place] == key) {
            world->wait_keys[place] = 0;
            wake(&world->threads[place]);
            woken++;
        }
        place = place + 1 == count ? 0 : place + 1;
    }
    return woken;
}

// Keeps a thread from running for this long.
void stall(Thread *thread, u64 time) {
    thread->stalled_until = larger(thread->stalled_until, world->run.now + time);
    *due(thread) = larger(*due(thread), thread->stalled_until);
}

// Counts the processor time of a system call or of a reading of a clock. This is the only place
// where a thread that could go on is preempted.
void charge(u64 time) {
    Host *host = self->process->host;
    world->run.now += time;
    self->cpu_time += time;
    self->process->cpu_time += time;
    if (draw_chance(&host->random, host->stall_chance)) {
        // Short stalls are more frequent than long ones.
        u64 longest = host->longest_stall >> draw_below(&host->random, 8);
        sleep_until(world->run.now + draw_below(&host->random, longest));
    } else if (world->run.now >= world->slice_end) {
        block_until(world->run.now);
    }
}
