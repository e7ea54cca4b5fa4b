// Starts and ends threads. Each is a real thread, which runs only when the scheduler unparks it.
#include "sim.h"
#include <sched.h>
#include <sys/prctl.h>

#define START_TIME (50 * MICRO)
#define YIELD_TIME (40 * MICRO)

// Adds a parked thread to the world. It inherits from the calling thread, if there is one.
Thread *new_thread(Process *process) {
    int place = 0;
    while (place < world->threads_used && world->threads[place].process) place++;
    if (place == THREADS) fail("there are more than %d threads", THREADS);
    if (place == world->threads_used) world->threads_used++;
    Thread *thread = &world->threads[place];
    *thread = (Thread){
        .is_parked = 1,
        .process = process,
        .host = self ? self->host : process->host,
        .number = ++world->threads_started,
        .blocked_signals = self ? self->blocked_signals : 0,
    };
    world->due[place] = world->run.now + draw_around(&process->host->random, START_TIME);
    return thread;
}

void free_thread(Thread *thread) {
    thread->process = NULL;
    world->due[thread - world->threads] = NEVER;
    world->wait_keys[thread - world->threads] = 0;
    while (world->threads_used && !world->threads[world->threads_used - 1].process) {
        world->threads_used--;
    }
    if (thread->held) release_object(thread->held);
}

void free_threads(Process *process, const Thread *spared) {
    for (int i = 0; i < world->threads_used; i++) {
        Thread *thread = &world->threads[i];
        if (thread->process == process && thread != spared) free_thread(thread);
    }
}

static bool is_last_thread(void) {
    for (int i = 0; i < world->threads_used; i++) {
        const Thread *thread = &world->threads[i];
        if (thread->process == self->process && thread != self) return false;
    }
    return true;
}

static _Noreturn void end_thread(int code) {
    if (is_last_thread()) end_process(0, code);
    if (self->join_word) {
        *self->join_word = 0;
        wake_shared_futex(self->join_word);
    }
    free_thread(self);
    // The kernel unparks the next thread when this one is really gone, so its stack can be reused.
    real(SYS_set_tid_address, &choose_thread()->is_parked);
    for (;;) real(SYS_exit, code);
}

// `clone_thread` calls this in the new thread.
__attribute__((used)) void begin_thread(Thread *thread) {
    self = thread;
    park();
    start_trapping();
}

// Calls `clone`. The new thread takes its `Thread` and an address from its stack, and goes on at
// that address. It is in the C library's `clone`, which needs no register but the stack pointer and
// a result of 0.
long clone_thread(long flags, void *stack, long parent_word, long child_word, long storage);
__asm__(".pushsection .text\n"
        ".globl clone_thread\n"
        ".hidden clone_thread\n"
        "clone_thread:\n"
        "    mov %rcx, %r10\n"
        "    mov $56, %eax\n" // clone
        "    syscall\n"
        "    test %rax, %rax\n"
        "    jz 1f\n"
        "    ret\n"
        "1:  mov (%rsp), %rdi\n"
        "    call begin_thread\n"
        "    pop %rax\n"
        "    xor %eax, %eax\n"
        "    ret\n"
        ".popsection");

static long start_thread(const long *args) {
    Thread *thread = new_thread(self->process);
    if (args[0] & CLONE_CHILD_CLEARTID) thread->join_word = (u32 *)args[3];
    long *stack = (long *)args[1] - 2;
    stack[0] = (long)thread;
    stack[1] = args[6];
    long id = clone_thread(args[0], stack, args[2], args[3], args[4]);
    if (id < 0) free_thread(thread);
    else thread->id = id;
    return id;
}

long thread_call(long number, const long *args) {
    switch (number) {
    case SYS_clone: return args[0] & CLONE_THREAD ? start_thread(args) : UNHANDLED;
    case SYS_exit: end_thread(args[0]);
    case SYS_sched_yield:
        sleep_until(world->run.now + draw_around(&self->process->host->random, YIELD_TIME));
        return 0;
    case SYS_prctl: // the control language finds threads by their names
        if ((int)args[0] == PR_SET_NAME) {
            snprintf(self->name, sizeof self->name, "%.15s", (const char *)args[1]);
        }
        return UNHANDLED;
    }
    return UNHANDLED;
}
