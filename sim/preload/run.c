// The run as a whole: its hash, its trace, and how it ends when the simulation cannot go on.
#include "sim.h"
#include <stdarg.h>

// Returns whether all of the text was written.
static bool append_to_file(const char *path, const char *text) {
    long size = strlen(text);
    long file = real(SYS_open, path, O_WRONLY | O_CREAT | O_APPEND, 0644);
    long written = real(SYS_write, file, text, size);
    real(SYS_close, file);
    return written == size;
}

// Kills the first process, for which the launcher waits. No thread runs after this.
_Noreturn void end_run(void) {
    real(SYS_kill, world->first_pid, SIGKILL);
    for (;;) real(SYS_pause);
}

// Ends the run, and leaves the reason for the launcher to print.
_Noreturn void fail(const char *format, ...) {
    char reason[400];
    va_list values;
    va_start(values, format);
    vsnprintf(reason, sizeof reason, format, values);
    va_end(values);
    real(SYS_close, 0); // the process may have no other descriptor left
    append_to_file(HOME "failure", reason);
    end_run();
}

// Adds bytes to the hash by which two runs are compared.
void add_to_hash(const void *bytes, u64 size) {
    const u8 *next = bytes;
    u64 hash = world->run.hash ^ size;
    while (size > 0) {
        u64 word = 0;
        u64 count = smaller(size, sizeof word);
        if (count == sizeof word) memcpy(&word, next, sizeof word); // this one is a single load
        else memcpy(&word, next, count);
        hash = ((hash << 23 | hash >> 41) ^ word) * 0x9e3779b97f4a7c15;
        next += count;
        size -= count;
    }
    world->run.hash = scramble(hash);
}

// Adds a finished system call to the hash and to the trace.
void record_call(long number, long result) {
    u64 facts[] = {world->run.now, self->number, number, result};
    world->run.calls++;
    add_to_hash(facts, sizeof facts);
    if (!world->run.is_traced) return;
    char line[200];
    snprintf(line, sizeof line, "%lu.%09lu %s process %d thread %d call %ld = %ld hash %016lx\n",
             world->run.now / SECOND, world->run.now % SECOND, self->process->host->name,
             self->process->pid, self->id, number, result, world->run.hash);
    // A descriptor that stayed open would be visible to the program.
    if (!append_to_file(HOME "trace", line)) fail("the trace cannot be written");
}
