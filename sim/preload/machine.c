// Answers what a program asks about its machine. Every host has two processors and 16 GiB of
// memory, which `proc.c` also says.
#include "sim.h"
#include <sched.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>

static long report_usage(int who, struct rusage *usage) {
    u64 time = 0;
    if (who == RUSAGE_SELF) time = self->process->cpu_time;
    if (who == RUSAGE_THREAD) time = self->cpu_time;
    *usage = (struct rusage){.ru_utime = {time / SECOND, time % SECOND / MICRO}};
    return 0;
}

static long report_names(struct utsname *names) {
    *names = (struct utsname){.sysname = "Linux", .release = "6.1.0", .machine = "x86_64"};
    strcpy(names->nodename, self->process->host->name);
    return 0;
}

long machine_call(long number, const long *args) {
    switch (number) {
    case SYS_getrandom: fill_random((u8 *)args[0], args[1]); return args[1];
    case SYS_getrusage: return report_usage(args[0], (void *)args[1]);
    case SYS_uname: return report_names((void *)args[0]);
    case SYS_getpriority: return 20; // the kernel's way to say a niceness of 0
    case SYS_setpriority:
    case SYS_sched_setaffinity: return 0;
    case SYS_sched_getaffinity:
        if ((u32)args[1] < sizeof(u64)) return -EINVAL;
        *(u64 *)args[2] = 3;
        return sizeof(u64);
    case SYS_sysinfo:
        *(struct sysinfo *)args[0] =
            (struct sysinfo){.totalram = 16ul << 30, .freeram = 12ul << 30, .mem_unit = 1};
        return 0;
    }
    return UNHANDLED;
}

// The C library would read the real processor's number without a system call.
EXPORT int sched_getcpu(void) { return 0; }
