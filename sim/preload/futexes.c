// Futexes, on which locks, condition variables and `pthread_join` are built.
//
// A private futex is known by its process and its address. A shared one may have another address
// in each process, so it is known only by its place within a page. Waking it wakes all that have
// the same place, which is allowed: a waiter must expect to be woken without a reason.
#include "sim.h"
#include <linux/futex.h>

#define SHARED (1ul << 63)

static u64 key_of(const u32 *word, bool is_private) {
    u64 process = self->process - world->processes + 1;
    return is_private ? process << 48 | (u64)word : SHARED | (u64)word % 4096;
}

void wake_shared_futex(const u32 *word) { wake_by_key(key_of(word, false), INT_MAX); }

// The kernel marks the robust mutexes of a process that has died, but cannot wake their waiters.
void wake_all_shared_futexes(void) {
    for (int i = 0; i < world->threads_used; i++) {
        if (world->wait_keys[i] & SHARED) wake_by_key(world->wait_keys[i], INT_MAX);
    }
}

static long await_futex(u64 key, Deadline deadline) {
    long end = 0;
    wait_for_key(key);
    while (!end && world->wait_keys[self - world->threads]) end = wait_once(deadline);
    wait_for_key(0);
    return end == INTERRUPTED && deadline.at != NEVER ? -EINTR : end;
}

long futex_call(long number, const long *args) {
    if (number != SYS_futex) return UNHANDLED;
    const u32 *word = (u32 *)args[0];
    int operation = args[1];
    u32 value = args[2];
    const struct timespec *timeout = (void *)args[3];
    bool is_private = operation & FUTEX_PRIVATE_FLAG;
    u64 key = key_of(word, is_private);
    int command = operation & FUTEX_CMD_MASK;
    if (command == FUTEX_WAKE || command == FUTEX_WAKE_BITSET) {
        int most = smaller(larger(value, 1), INT_MAX);
        return smaller(wake_by_key(key, is_private ? most : INT_MAX), most);
    }
    if (command != FUTEX_WAIT && command != FUTEX_WAIT_BITSET) {
        fail("the futex operation %d is not simulated", command);
    }
    if (*word != value) return -EAGAIN;
    if (command == FUTEX_WAIT || !timeout) return await_futex(key, deadline_after(timeout));
    return await_futex(key, (Deadline){nanoseconds(timeout), operation & FUTEX_CLOCK_REALTIME});
}
