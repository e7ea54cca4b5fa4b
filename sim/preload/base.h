// What every file of the library needs: the system's headers, units, and real system calls.
//
// Nearly all of the library runs inside a signal handler, while the program may hold any lock. So
// it calls only those functions of the C library that take no lock, allocate nothing and make no
// system call, such as `memcpy` and `snprintf`.
#pragma once
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>

typedef uint8_t u8;
typedef uint16_t u16;
typedef uint32_t u32;
typedef uint64_t u64;
typedef int64_t i64;

// Times are in nanoseconds.
#define MICRO 1000ul
#define MILLI 1000000ul
#define SECOND 1000000000ul
#define NEVER UINT64_MAX

// Probabilities are in billionths.
#define CERTAIN 1000000000ul

// A result which says that a system call is for another part of the library, or for the kernel.
#define UNHANDLED (-5000)
// A result which says that a signal has interrupted a call that SA_RESTART would repeat.
#define INTERRUPTED (-5001)

// Marks a function that replaces the one of the C library.
#define EXPORT __attribute__((visibility("default")))
#define THREAD_LOCAL __thread __attribute__((tls_model("initial-exec")))
#define LENGTH(array) (sizeof(array) / sizeof *(array))

// Makes a real system call, and returns its result or the negated error number. The kernel lets it
// pass, because it comes from this library's code.
#define real(...) real_padded(__VA_ARGS__, 0, 0, 0, 0, 0, 0, 0)
#define real_padded(number, a, b, c, d, e, f, ...) \
    real_call(number, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), (long)(f))

static inline long real_call(long number, long a, long b, long c, long d, long e, long f) {
    register long r10 __asm__("r10") = d;
    register long r8 __asm__("r8") = e;
    register long r9 __asm__("r9") = f;
    __asm__ volatile("syscall"
                     : "+a"(number)
                     : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                     : "rcx", "r11", "memory");
    return number;
}

// Hands a program's system call to the kernel as it is.
static inline long pass_on(long number, const long *args) {
    return real(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}

static inline u64 smaller(u64 a, u64 b) { return a < b ? a : b; }

static inline u64 larger(u64 a, u64 b) { return a > b ? a : b; }
