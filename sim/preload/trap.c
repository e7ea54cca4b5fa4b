// How a program's calls reach the simulation.
//
// Syscall user dispatch turns each system call from outside this library into SIGSYS, which also
// catches the inline calls of rustix. Clocks need no system call, so they are replaced by name and
// in a copy of the vDSO. A few frequent functions are replaced too, only to save the signal.
#include "sim.h"
#include <dlfcn.h>
#include <link.h>
#include <stdarg.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <ucontext.h>

#define SA_RESTORER 0x04000000

THREAD_LOCAL volatile char is_trapping;

// The linker puts these at the start of this library and at the end of its code.
extern const char __ehdr_start[];
extern const char __etext[];

static void on_system_call(int signal, siginfo_t *info, void *interrupted) {
    (void)signal;
    ucontext_t *context = interrupted;
    greg_t *saved = context->uc_mcontext.gregs;
    // The seventh is where a new thread goes on.
    long args[] = {saved[REG_RDI], saved[REG_RSI], saved[REG_RDX], saved[REG_R10],
                   saved[REG_R8],  saved[REG_R9],  saved[REG_RIP]};
    saved[REG_RAX] = dispatch(info->si_syscall, args);
    // The return from a signal restores the alternate stack, which would undo this call.
    if (info->si_syscall == SYS_sigaltstack) real(SYS_sigaltstack, NULL, &context->uc_stack);
}

// The C library's own code for the return from a handler would be intercepted.
void return_from_signal(void);
__asm__(".pushsection .text\n"
        ".globl return_from_signal\n"
        ".hidden return_from_signal\n"
        "return_from_signal:\n"
        "    mov $15, %eax\n" // rt_sigreturn
        "    syscall\n"
        "    ud2\n"
        ".popsection");

// Intercepts the calling thread's system calls from now on.
void start_trapping(void) {
    u64 no_signals = 0;
    real(SYS_rt_sigprocmask, SIG_SETMASK, &no_signals, NULL, sizeof no_signals);
    long error = real(SYS_prctl, PR_SET_SYSCALL_USER_DISPATCH, PR_SYS_DISPATCH_ON, __ehdr_start,
                      __etext - __ehdr_start, &is_trapping);
    if (error) fail("the kernel refuses syscall user dispatch, with error %ld", -error);
    is_trapping = 1;
}

// rustix finds `clock_gettime` in the vDSO. It gets this copy, in which that function jumps here.
static u8 *vdso_copy;

static void copy_vdso(void) {
    const ElfW(Ehdr) *image = (void *)getauxval(AT_SYSINFO_EHDR);
    if (!image) return; // then programs make the system call
    void *vdso = dlopen("linux-vdso.so.1", RTLD_LAZY | RTLD_NOLOAD);
    const u8 *function = vdso ? dlsym(vdso, "__vdso_clock_gettime") : NULL;
    u64 size = image->e_shoff + image->e_shnum * image->e_shentsize;
    u8 *copy = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (!function || copy == MAP_FAILED) fail("the vDSO cannot be copied");
    struct __attribute__((packed)) {
        u8 load[2];
        void *target;
        u8 jump[2];
    } code = {{0x48, 0xb8}, read_clock, {0xff, 0xe0}}; // mov $target, %rax; jmp *%rax
    memcpy(copy, image, size);
    memcpy(copy + (function - (const u8 *)image), &code, sizeof code);
    if (mprotect(copy, size, PROT_READ | PROT_EXEC)) fail("the copy of the vDSO cannot be run");
    vdso_copy = copy;
}

EXPORT unsigned long getauxval(unsigned long type) {
    extern unsigned long __getauxval(unsigned long);
    return type == AT_SYSINFO_EHDR && vdso_copy ? (u64)vdso_copy : __getauxval(type);
}

static void map_world(void) {
    static const char COMPLAINT[] = "sim: this library works only under its launcher\n";
    long file = real(SYS_open, HOME "world", O_RDWR);
    real(SYS_ftruncate, file, WORLD_BYTES);
    long at = real(SYS_mmap, world, WORLD_BYTES, PROT_READ | PROT_WRITE,
                   MAP_SHARED | MAP_FIXED_NOREPLACE, file, 0);
    real(SYS_close, file);
    if (at == (long)world) return;
    real(SYS_write, 2, COMPLAINT, sizeof COMPLAINT - 1);
    real(SYS_exit_group, 125);
}

__attribute__((constructor)) static void on_load(void) {
    map_world();
    if (!world->first_pid) world->first_pid = real(SYS_getpid);
    copy_vdso();
    join_simulation();
    Action action = {on_system_call, SA_SIGINFO | SA_NODEFER | SA_RESTORER, return_from_signal, 0};
    real(SYS_rt_sigaction, SIGSYS, &action, NULL, sizeof action.mask);
    start_trapping();
}

// Makes a system call without a signal, and reports an error as the C library does.
static long call_directly(long number, const long *args) {
    long result = is_trapping ? dispatch(number, args) : pass_on(number, args);
    if (result >= 0 || result < -4095) return result;
    errno = -result;
    return -1;
}

// Replaces a function of the C library by a system call with the listed arguments.
#define DIRECT(name, number, ...)                                                             \
    EXPORT long direct_##name(long a, long b, long c, long d, long e, long f) __asm__(#name); \
    long direct_##name(long a, long b, long c, long d, long e, long f) {                      \
        (void)(a | b | c | d | e | f);                                                        \
        return call_directly(number, (long[7]){__VA_ARGS__});                                 \
    }

DIRECT(read, SYS_read, a, b, c)
DIRECT(write, SYS_write, a, b, c)
DIRECT(pwrite64, SYS_pwrite64, a, b, c, d)
DIRECT(fdatasync, SYS_fdatasync, a)
DIRECT(recv, SYS_recvfrom, a, b, c, d)
DIRECT(send, SYS_sendto, a, b, c, d)
DIRECT(sendto, SYS_sendto, a, b, c, d, e, f)
DIRECT(sendmsg, SYS_sendmsg, a, b, c)
DIRECT(recvmmsg, SYS_recvmmsg, a, b, c, d, e)
DIRECT(epoll_wait, SYS_epoll_wait, a, b, c, d)
DIRECT(sched_yield, SYS_sched_yield, 0)
DIRECT(getrandom, SYS_getrandom, a, b, c) // newer C libraries would ask the vDSO

EXPORT long syscall(long number, ...) {
    long args[7] = {0};
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++) args[i] = va_arg(list, long);
    va_end(list);
    return call_directly(number, args);
}
