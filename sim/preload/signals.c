// Signals. The kernel never runs a program's handlers, since it would pick the moment. They run
// when a system call or a reading of a clock ends, in a thread that does not block the signal.
#include "sim.h"
#include <sys/wait.h>
#include <ucontext.h>

#define BIT(signal) (1ul << ((signal) - 1))
#define UNBLOCKABLE (BIT(SIGKILL) | BIT(SIGSTOP))
#define IGNORED_BY_DEFAULT (BIT(SIGCHLD) | BIT(SIGCONT) | BIT(SIGURG) | BIT(SIGWINCH))
#define STOPPING (BIT(SIGSTOP) | BIT(SIGTSTP) | BIT(SIGTTIN) | BIT(SIGTTOU))
// The kernel sends these when an instruction fails. They always end the process.
#define FAULTS (BIT(SIGSEGV) | BIT(SIGBUS) | BIT(SIGILL) | BIT(SIGFPE) | BIT(SIGTRAP))

static void on_fault(int signal) { end_process(signal, 0); }

// Called when a program has been loaded. The signals that were ignored stay so.
void reset_signal_actions(void) {
    struct sigaction fault = {.sa_handler = on_fault, .sa_flags = SA_NODEFER | SA_ONSTACK};
    for (int signal = 1; signal <= SIGNALS; signal++) {
        real(SYS_rt_sigaction, signal, NULL, &self->process->actions[signal], sizeof(u64));
        if (BIT(signal) & FAULTS) sigaction(signal, &fault, NULL);
    }
}

static bool is_ignored(const Process *process, int signal) {
    void *handler = process->actions[signal].handler;
    return handler == SIG_IGN || (handler == SIG_DFL && BIT(signal) & IGNORED_BY_DEFAULT);
}

// Makes a signal pending for a process, and wakes a thread that can take it.
void post_signal(Process *process, int signal) {
    if (is_ignored(process, signal)) return;
    process->pending_signals |= BIT(signal);
    for (int i = 0; i < world->threads_used; i++) {
        Thread *thread = &world->threads[i];
        if (thread->process != process || thread->blocked_signals & BIT(signal)) continue;
        wake(thread);
        return;
    }
}

// Makes a signal pending for one thread.
void raise_signal(Thread *thread, int signal) {
    if (is_ignored(thread->process, signal)) return;
    thread->pending_signals |= BIT(signal);
    wake(thread);
}

static u64 deliverable(void) {
    u64 pending = self->pending_signals | self->process->pending_signals;
    return pending & ~(self->blocked_signals & ~UNBLOCKABLE);
}

bool has_signal(void) { return deliverable() != 0; }

static void run_handler(int signal, Action action, bool is_for_thread) {
    u64 blocked = self->blocked_signals;
    self->blocked_signals |= action.mask | (action.flags & SA_NODEFER ? 0 : BIT(signal));
    if (action.flags & SA_RESETHAND) self->process->actions[signal].handler = SIG_DFL;
    siginfo_t info = {.si_signo = signal, .si_code = is_for_thread ? SI_TKILL : SI_USER};
    if (is_for_thread) info.si_pid = self->process->pid;
    ucontext_t context = {0};
    void (*handler)(int, siginfo_t *, void *) = action.handler;
    handler(signal, &info, &context);
    self->blocked_signals = blocked;
}

// Acts on the pending signals, and returns whether an interrupted call is to be repeated.
bool run_signal_handlers(void) {
    bool restarts = true;
    while (has_signal()) {
        int signal = __builtin_ffsl(deliverable());
        bool is_for_thread = self->pending_signals & BIT(signal);
        if (is_for_thread) self->pending_signals &= ~BIT(signal);
        else self->process->pending_signals &= ~BIT(signal);
        Action action = self->process->actions[signal];
        if (is_ignored(self->process, signal)) continue;
        if (action.handler == SIG_DFL) end_process(signal, 0);
        run_handler(signal, action, is_for_thread);
        if (!(action.flags & SA_RESTART)) restarts = false;
    }
    return restarts;
}

static void stop(Process *process) {
    if (process->is_stopped) return;
    process->is_stopped = true;
    process->has_unreported_stop = true;
    tell_parent(process);
}

// With `lose-on-kill`, a killed process may take its unsynced writes along.
static void kill_and_lose_writes(Process *process) {
    Host *host = process->host;
    int pid = process->pid;
    kill_process(process);
    if (draw_chance(&host->disk.random, host->disk.loss_on_kill)) {
        lose_contents(host, pid, draw_below(&host->disk.random, 2));
    }
}

// Sends a signal to a process, or to one of its threads.
static void send_signal(Process *process, Thread *thread, int signal) {
    if (signal == 0) return;
    if (signal == SIGCONT) {
        process->is_stopped = false;
        process->has_unreported_stop = false;
    }
    if (signal == SIGKILL && process != self->process) kill_and_lose_writes(process);
    else if (BIT(signal) & STOPPING && process->actions[signal].handler == SIG_DFL) stop(process);
    else if (thread) raise_signal(thread, signal);
    else post_signal(process, signal);
}

static long signal_group(int group, int signal) {
    long result = -ESRCH;
    for (Process *it = world->processes; it < world->processes + PROCESSES; it++) {
        if (!it->host || real(SYS_getpgid, it->pid) != group) continue;
        send_signal(it, NULL, signal);
        result = 0;
    }
    return result;
}

static long signal_process(int pid, int signal) {
    if (pid == -1) fail("a signal to all processes is not simulated");
    if (pid <= 0) return signal_group(pid ? -pid : real(SYS_getpgrp), signal);
    Process *process = find_process(pid);
    if (process) {
        send_signal(process, NULL, signal);
        return 0;
    }
    // A child that has ended exists until its parent has waited for it.
    siginfo_t end;
    return real(SYS_waitid, P_PID, pid, &end, WEXITED | WNOHANG | WNOWAIT, NULL) ? -ESRCH : 0;
}

static long signal_thread(int id, int signal) {
    for (int i = 0; i < world->threads_used; i++) {
        Thread *thread = &world->threads[i];
        if (!thread->process || thread->id != id) continue;
        send_signal(thread->process, thread, signal);
        return 0;
    }
    return -ESRCH;
}

static long signal_any(long (*send)(int, int), int id, int signal) {
    if (signal < 0 || signal > SIGNALS) return -EINVAL;
    long result = send(id, signal);
    if (self->process->is_stopped) block_until(world->run.now);
    return result;
}

static long set_action(int signal, const Action *new, Action *old) {
    if (signal < 1 || signal > SIGNALS || (new && BIT(signal) & UNBLOCKABLE)) return -EINVAL;
    Action before = self->process->actions[signal];
    if (new) self->process->actions[signal] = *new;
    if (new && !(BIT(signal) & (FAULTS | BIT(SIGSYS)))) {
        // The kernel must know what is ignored, since `execve` keeps that.
        Action action = {.handler = new->handler == SIG_IGN ? SIG_IGN : SIG_DFL};
        real(SYS_rt_sigaction, signal, &action, NULL, sizeof(u64));
    }
    if (old) *old = before;
    return 0;
}

static long set_mask(int how, const u64 *new, u64 *old) {
    u64 before = self->blocked_signals;
    if (new && how == SIG_BLOCK) self->blocked_signals |= *new;
    else if (new && how == SIG_UNBLOCK) self->blocked_signals &= ~*new;
    else if (new && how == SIG_SETMASK) self->blocked_signals = *new;
    else if (new) return -EINVAL;
    if (old) *old = before;
    return 0;
}

static long suspend(u64 mask) {
    u64 before = self->blocked_signals;
    self->blocked_signals = mask;
    while (!wait_once(NO_DEADLINE)) continue;
    run_signal_handlers();
    self->blocked_signals = before;
    return -EINTR;
}

long signal_call(long number, const long *args) {
    switch (number) {
    case SYS_kill: return signal_any(signal_process, args[0], args[1]);
    case SYS_tgkill: return signal_any(signal_thread, args[1], args[2]);
    case SYS_rt_sigaction: return set_action(args[0], (void *)args[1], (void *)args[2]);
    case SYS_rt_sigprocmask: return set_mask(args[0], (void *)args[1], (void *)args[2]);
    case SYS_rt_sigsuspend: return suspend(*(u64 *)args[0]);
    case SYS_pause: return suspend(self->blocked_signals);
    case SYS_rt_sigpending:
        *(u64 *)args[0] = self->pending_signals | self->process->pending_signals;
        return 0;
    }
    return UNHANDLED;
}
