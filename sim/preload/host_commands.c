// The commands of the control language that concern one host: its power, disk, clock and processor.
#include "words.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyz"

// Hosts and their power

static void declare_host(Line *line) {
    const char *name = take_word(line);
    u64 length = strlen(name);
    bool is_name = strspn(name, LETTERS) > 0 && strspn(name, LETTERS "0123456789-") == length;
    if (!is_name || length >= sizeof world->hosts->name) {
        reject(line, "a name is a small letter and at most 30 small letters, digits and hyphens");
    }
    Address address;
    if (!parse_ip(take_word(line), &address)) reject(line, "a host cannot have this address");
    if (find_host(name)) reject(line, "the name is taken");
    if (host_with_address(&address)) reject(line, "the address is taken");
    if (world->hosts_used == HOSTS) reject(line, "there are too many hosts");
    if (is_complete(line)) add_host(name, address);
}

static void enter(Line *line) {
    Host *host = take_host(line);
    if (is_complete(line)) self->host = host;
}

static void switch_off(Line *line) {
    static const char *const LOSSES[] = {"all", "some", NULL};
    Host *host = take_host(line);
    bool loses_all = !has_word(line) || take_choice(line, LOSSES, "say `all` or `some`") == 0;
    if (host == self->process->host) reject(line, "a process cannot switch off its own host");
    if (is_complete(line)) power_off(host, loses_all);
}

static void switch_on(Line *line) {
    Host *host = take_host(line);
    if (is_complete(line)) power_on(host);
}

// Disks

static void set_sync_time(Line *line) {
    Host *host = take_host(line);
    u64 time = take_duration(line);
    if (is_complete(line)) host->disk.sync_time = time;
}

static void set_sync_behaviour(Line *line) {
    static const char *const BEHAVIOURS[] = {
        [SYNCS_WORK] = "work", [SYNCS_HANG] = "hang", [SYNCS_LIE] = "lie", NULL};
    Host *host = take_host(line);
    int behaviour = take_choice(line, BEHAVIOURS, "say `work`, `hang` or `lie`");
    if (is_complete(line)) set_syncs(host, behaviour);
}

static void set_errors(Line *line) {
    static const char *const CALLS[] = {"reads", "writes", "syncs", NULL};
    Disk *disk = &take_host(line)->disk;
    u64 *chances[] = {&disk->read_errors, &disk->write_errors, &disk->sync_errors};
    int calls = take_choice(line, CALLS, "say `reads`, `writes` or `syncs`");
    u64 chance = take_chance(line);
    if (is_complete(line)) *chances[calls] = chance;
}

static void resize_disk(Line *line) {
    Host *host = take_host(line);
    u64 bytes = take_bytes(line);
    if (is_complete(line)) set_free_space(host, bytes);
}

static void set_direct_io(Line *line) {
    static const char *const ANSWERS[] = {"no", "yes", NULL};
    Host *host = take_host(line);
    bool is_offered = take_choice(line, ANSWERS, "say `yes` or `no`");
    if (is_complete(line)) host->disk.has_direct_io = is_offered;
}

static void set_loss_on_kill(Line *line) {
    Host *host = take_host(line);
    u64 chance = take_chance(line);
    if (is_complete(line)) host->disk.loss_on_kill = chance;
}

// Clocks

static void offset_clock(Line *line) {
    Host *host = take_host(line);
    i64 offset = take_signed(line, take_duration);
    if (is_complete(line)) set_wall_clock(host, true_wall_time() + offset);
}

static void jump_clock(Line *line) {
    Host *host = take_host(line);
    i64 time = host_time(host, true) + take_signed(line, take_duration);
    if (time < (i64)(86400 * SECOND) || time > 1l << 61) {
        reject(line, "the clock would leave the years from 1970 to 2042");
    }
    if (is_complete(line)) set_wall_clock(host, time);
}

static void drift_clock(Line *line) {
    Host *host = take_host(line);
    i64 drift = take_signed(line, take_chance);
    if (drift < -(i64)CERTAIN / 2) reject(line, "a clock runs at least at half the speed");
    if (is_complete(line)) set_drift(host, drift);
}

// Processors

// One process, or all processes of a host.
typedef struct {
    const Host *host;
    int pid;
} Target;

// A process that has ended is no error, since a program cannot know when one will.
static Target take_target(Line *line) {
    bool is_pid = has_word(line) && *line->rest >= '0' && *line->rest <= '9';
    if (is_pid) return (Target){.pid = smaller(take_count(line), INT_MAX)};
    return (Target){.host = take_host(line)};
}

static bool is_target(Target target, const Process *process) {
    if (!process || !process->host) return false;
    return target.host ? process->host == target.host : process->pid == target.pid;
}

static void set_stopped(Line *line, bool is_stopped) {
    Target target = take_target(line);
    if (!is_complete(line)) return;
    for (Process *it = world->processes; it < world->processes + PROCESSES; it++) {
        if (is_target(target, it)) it->is_stopped = is_stopped;
    }
}

static void pause_processes(Line *line) { set_stopped(line, true); }

static void resume_processes(Line *line) { set_stopped(line, false); }

// Stalls the threads that have a name, or else a random one. The kernel keeps 15 bytes of a name.
static void stall_thread(Line *line) {
    Target target = take_target(line);
    u64 time = take_duration(line);
    const char *name = has_word(line) ? take_word(line) : NULL;
    if (!is_complete(line)) return;
    Thread *chosen = NULL;
    u64 seen = 0;
    for (Thread *it = world->threads; it < world->threads + world->threads_used; it++) {
        if (!is_target(target, it->process)) continue;
        if (name && strncmp(it->name, name, sizeof it->name - 1) == 0) stall(it, time);
        if (!name && draw_below(&it->process->host->random, ++seen) == 0) chosen = it;
    }
    if (chosen) stall(chosen, time);
}

static void set_stalls(Line *line) {
    Host *host = take_host(line);
    u64 chance = take_chance(line);
    u64 longest = take_duration(line);
    if (!is_complete(line)) return;
    host->stall_chance = chance;
    host->longest_stall = longest;
}

static void slow_down(Line *line) {
    Host *host = take_host(line);
    u64 delay = take_duration(line);
    if (is_complete(line)) host->call_delay = delay;
}

static const struct {
    const char *name;
    void (*run)(Line *);
} COMMANDS[] = {
    {"host", declare_host},
    {"enter", enter},
    {"power-off", switch_off},
    {"power-on", switch_on},
    {"sync-time", set_sync_time},
    {"syncs", set_sync_behaviour},
    {"eio", set_errors},
    {"free-space", resize_disk},
    {"direct-io", set_direct_io},
    {"lose-on-kill", set_loss_on_kill},
    {"clock-offset", offset_clock},
    {"clock-jump", jump_clock},
    {"clock-drift", drift_clock},
    {"pause", pause_processes},
    {"resume", resume_processes},
    {"stall", stall_thread},
    {"stalls", set_stalls},
    {"slow", slow_down},
};

bool run_host_command(const char *name, Line *line) {
    for (u64 i = 0; i < LENGTH(COMMANDS); i++) {
        if (strcmp(name, COMMANDS[i].name) != 0) continue;
        COMMANDS[i].run(line);
        return true;
    }
    return false;
}
