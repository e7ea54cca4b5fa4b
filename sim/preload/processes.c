// The table of processes, how they end, and how their parents wait for them.
//
// Processes are real. No thread runs until a process that has ended is really gone, so the kernel
// can report its status and release its locks, and both happen at a time that repeats.
#include "sim.h"
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>

Process *find_process(int pid) {
    for (Process *it = world->processes; it < world->processes + PROCESSES; it++) {
        if (it->host && it->pid == pid) return it;
    }
    return NULL;
}

// Adds a child of the calling process to the world, and returns its first thread.
Thread *new_process(Host *host) {
    Process *process = world->processes;
    while (process->host) {
        if (++process == world->processes + PROCESSES) {
            fail("there are more than %d processes", PROCESSES);
        }
    }
    // The table of descriptors is large, and empty already.
    memset(process, 0, offsetof(Process, descriptors));
    process->host = host;
    process->parent = self ? self->process->pid : 0;
    process->random = scramble(derive_seed(host->seed, "process") + ++host->processes_started);
    world->run.processes++;
    return new_thread(process);
}

// Tells a process's parent that it has ended or stopped.
void tell_parent(const Process *child) {
    Process *parent = find_process(child->parent);
    if (!parent) return;
    post_signal(parent, SIGCHLD);
    wake_by_key((u64)parent, INT_MAX);
}

// Waits, in real time, until the kernel has closed a process's files and released its locks.
void await_death(int pid) {
    struct pollfd death = {.fd = real(SYS_pidfd_open, pid, 0), .events = POLLIN};
    if (death.fd == -EMFILE) fail("a process has no descriptor left for the simulator");
    if (death.fd < 0) return; // it has been reaped
    while (real(SYS_poll, &death, 1, -1) < 1) continue;
    real(SYS_close, death.fd);
}

static void remove_process(Process *process) {
    wake_all_shared_futexes();
    free_threads(process, NULL);
    close_descriptors(process);
    tell_parent(process);
    for (Process *it = world->processes; it < world->processes + PROCESSES; it++) {
        if (!it->host || it->parent != process->pid) continue;
        it->parent = 0;
        if (it->parent_death_signal) post_signal(it, it->parent_death_signal);
    }
    process->host = NULL;
}

// Ends another process as SIGKILL does.
void kill_process(Process *process) {
    if (process->pid == world->first_pid) end_run();
    real(SYS_kill, process->pid, SIGKILL);
    await_death(process->pid);
    remove_process(process);
}

// Ends this process, by a signal or else with an exit code. The first process ends the run.
_Noreturn void end_process(int signal, int code) {
    int pid = self->process->pid;
    record_call(SYS_exit_group, signal ? -signal : code);
    if (pid != world->first_pid) {
        remove_process(self->process);
        world->dying_pid = pid;
        hand_over();
    }
    if (signal) {
        real(SYS_rt_sigaction, signal, &(Action){.handler = SIG_DFL}, NULL, sizeof(u64));
        real(SYS_kill, pid, signal);
    }
    for (;;) real(SYS_exit_group, code);
}

// The kernel does not know which processes are stopped. A `pid` below 1 stands for any child.
static Process *find_stopped_child(int pid) {
    for (Process *it = world->processes; it < world->processes + PROCESSES; it++) {
        bool is_meant = it->parent == self->process->pid && (pid < 1 || it->pid == pid);
        if (it->host && is_meant && it->has_unreported_stop) return it;
    }
    return NULL;
}

// Waits until a child has ended or stopped, and returns 0 or INTERRUPTED.
static long await_any_child(void) {
    wait_for_key((u64)self->process);
    long end = wait_once(NO_DEADLINE);
    wait_for_key(0);
    return end;
}

static long wait_for_pid(int pid, int *status, int options) {
    for (;;) {
        Process *stopped = options & WUNTRACED ? find_stopped_child(pid) : NULL;
        if (stopped) {
            stopped->has_unreported_stop = false;
            if (status) *status = W_STOPCODE(SIGSTOP);
            return stopped->pid;
        }
        long result = real(SYS_wait4, pid, status, options | WNOHANG, NULL);
        if (result || options & WNOHANG) return result;
        if (await_any_child()) return INTERRUPTED;
    }
}

static long wait_for_id(int type, int id, siginfo_t *info, int options) {
    siginfo_t unwanted;
    if (!info) info = &unwanted;
    for (;;) {
        Process *stopped = options & WSTOPPED ? find_stopped_child(type == P_PID ? id : 0) : NULL;
        if (stopped) {
            stopped->has_unreported_stop = options & WNOWAIT;
            *info = (siginfo_t){.si_signo = SIGCHLD, .si_code = CLD_STOPPED};
            info->si_pid = stopped->pid;
            info->si_status = SIGSTOP;
            return 0;
        }
        long result = real(SYS_waitid, type, id, info, options | WNOHANG, NULL);
        if (result || info->si_pid || options & WNOHANG) return result;
        if (await_any_child()) return INTERRUPTED;
    }
}

long process_call(long number, const long *args) {
    switch (number) {
    case SYS_exit_group: end_process(0, args[0]);
    case SYS_wait4:
        if (args[3]) *(struct rusage *)args[3] = (struct rusage){0};
        return wait_for_pid(args[0], (int *)args[1], args[2]);
    case SYS_waitid:
        if (args[4]) *(struct rusage *)args[4] = (struct rusage){0};
        return wait_for_id(args[0], args[1], (void *)args[2], args[3]);
    case SYS_prctl:
        if ((int)args[0] != PR_SET_PDEATHSIG) return UNHANDLED;
        if ((u64)args[1] > SIGNALS) return -EINVAL;
        self->process->parent_death_signal = args[1];
        return 0;
    }
    return UNHANDLED;
}
