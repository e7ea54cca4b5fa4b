// How processes enter the simulation: as the first one, or by `fork`, `posix_spawn` or `execve`.
//
// A new process belongs to the host of the thread that starts it. Every program gets this library
// preloaded, whatever environment its parent has chosen.
#include "sim.h"
#include <dlfcn.h>
#include <linux/futex.h>
#include <sched.h>
#include <spawn.h>
#include <sys/wait.h>

#define LIBRARY HOME "libsim.so"
#define PRELOAD "LD_PRELOAD="

typedef struct {
    char *variables[1024];
    char preload[1024];
} Environment;

// Copies an environment, and adds this library to those that it preloads.
static char **with_library(char *const *old, Environment *new) {
    const char *others = "";
    u64 count = 0;
    for (; old && *old; old++) {
        if (count + 2 == LENGTH(new->variables)) fail("an environment has too many variables");
        if (strncmp(*old, PRELOAD, strlen(PRELOAD)) == 0) others = *old + strlen(PRELOAD);
        else new->variables[count++] = *old;
    }
    const char *own = strstr(others, LIBRARY) ? "" : " " LIBRARY;
    u64 length = snprintf(new->preload, sizeof new->preload, PRELOAD "%s%s", others, own);
    if (length >= sizeof new->preload) fail("LD_PRELOAD is too long");
    new->variables[count] = new->preload;
    new->variables[count + 1] = NULL;
    return new->variables;
}

static void set_pid(Thread *first, int pid) {
    first->id = pid;
    first->process->pid = pid;
}

static void join_as_first(int pid) {
    // What the launcher has inherited would change the numbers of descriptors.
    real(SYS_close_range, 3, UINT_MAX, 0);
    init_links();
    Address address;
    parse_ip("10.0.0.254", &address);
    self = new_process(add_host("main", address));
    set_pid(self, pid);
    self->is_parked = 0;
    world->running = self;
    run_setup();
}

// No other thread has run since the call of `execve`.
static void join_after_exec(void) {
    world->run.is_loading = false;
    self = world->running;
    free_threads(self->process, self);
    self->id = self->process->pid;
    self->name[0] = 0;
    self->join_word = NULL;
    self->process->host = self->host;
    adopt_descriptors();
}

static void join_after_spawn(int pid) {
    self = world->starting;
    set_pid(self, pid);
    adopt_descriptors();
    __atomic_store_n(&world->is_starting, 0, __ATOMIC_SEQ_CST);
    real(SYS_futex, &world->is_starting, FUTEX_WAKE, 1);
    park();
}

// Called when a program has been loaded. It returns at the process's turn.
void join_simulation(void) {
    int pid = real(SYS_getpid);
    if (!world->run.processes) join_as_first(pid);
    else if (find_process(pid)) join_after_exec();
    else if (world->is_starting) join_after_spawn(pid);
    else fail("process %d was started by a program that has not loaded the library", pid);
    reset_signal_actions();
}

// Waits, in real time, until a spawned process has joined.
static void await_start(int pid, const char *path) {
    struct timespec interval = to_timespec(100 * MILLI);
    while (__atomic_load_n(&world->is_starting, __ATOMIC_SEQ_CST)) {
        if (real(SYS_futex, &world->is_starting, FUTEX_WAIT, 1, &interval) != -ETIMEDOUT) continue;
        siginfo_t end = {0};
        real(SYS_waitid, P_PID, pid, &end, WEXITED | WNOHANG | WNOWAIT, NULL);
        if (end.si_pid) fail("%s has ended without loading the simulator's library", path);
    }
}

static void apply_signal_mask(Thread *child, const posix_spawnattr_t *attributes) {
    short flags = 0;
    sigset_t mask;
    if (attributes) posix_spawnattr_getflags(attributes, &flags);
    if (!(flags & POSIX_SPAWN_SETSIGMASK)) return;
    posix_spawnattr_getsigmask(attributes, &mask);
    memcpy(&child->blocked_signals, &mask, sizeof child->blocked_signals);
}

// Lets the C library's function of this name run for real, since its child shares the memory of
// the parent until it has loaded its program.
static int spawn(const char *name, pid_t *pid, const char *path,
                 const posix_spawn_file_actions_t *files, const posix_spawnattr_t *attributes,
                 char *const words[], char *const variables[]) {
    __typeof__(posix_spawn) *original = dlsym(RTLD_NEXT, name);
    if (self->host->is_off) return EHOSTDOWN;
    Environment environment;
    Thread *child = new_process(self->host);
    Process *process = child->process;
    process->descriptors_used = self->process->descriptors_used;
    apply_signal_mask(child, attributes);
    world->starting = child;
    world->is_starting = 1;
    pid_t started = 0;
    is_trapping = 0;
    int error =
        original(&started, path, files, attributes, words, with_library(variables, &environment));
    is_trapping = 1;
    if (error) {
        world->is_starting = 0;
        free_thread(child);
        process->host = NULL;
    } else {
        await_start(started, path);
        if (pid) *pid = started;
    }
    record_call(SYS_vfork, error ? -error : started);
    return error;
}

EXPORT int posix_spawn(pid_t *pid, const char *path, const posix_spawn_file_actions_t *files,
                       const posix_spawnattr_t *attributes, char *const words[],
                       char *const variables[]) {
    return spawn("posix_spawn", pid, path, files, attributes, words, variables);
}

EXPORT int posix_spawnp(pid_t *pid, const char *path, const posix_spawn_file_actions_t *files,
                        const posix_spawnattr_t *attributes, char *const words[],
                        char *const variables[]) {
    return spawn("posix_spawnp", pid, path, files, attributes, words, variables);
}

// Serves `fork`, and `vfork` as if it were that.
static long fork_process(long flags, long parent_word, long child_word) {
    if (self->host->is_off) return -EHOSTDOWN;
    Thread *child = new_process(self->host);
    memcpy(child->process->actions, self->process->actions, sizeof self->process->actions);
    inherit_descriptors(child->process, self->process);
    long pid = real(SYS_clone, flags, 0, parent_word, child_word);
    if (pid < 0) fail("the kernel refuses to fork, with error %ld", -pid);
    if (pid > 0) {
        set_pid(child, pid);
        return pid;
    }
    self = child;
    park();
    start_trapping();
    return 0;
}

// It is not inlined, so that other calls do not need its large frame.
__attribute__((noinline)) static long execute(const long *args) {
    if (self->host->is_off) return -EHOSTDOWN;
    Environment environment;
    char **variables = with_library((char **)args[2], &environment);
    world->run.is_loading = true;
    long error = real(SYS_execve, args[0], args[1], variables);
    world->run.is_loading = false;
    return error;
}

long spawn_call(long number, const long *args) {
    switch (number) {
    case SYS_fork:
    case SYS_vfork: return fork_process(SIGCHLD, 0, 0);
    case SYS_clone:
        if (args[1] || args[0] & CLONE_VM) {
            fail("a process that shares memory, as for `system` or `popen`, is not simulated");
        }
        return fork_process(args[0], args[2], args[3]);
    case SYS_execve: return execute(args);
    }
    return UNHANDLED;
}
