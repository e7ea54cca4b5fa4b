// A program that makes system calls and prints their results. It must print the same inside and
// outside the simulator. So it prints no port, process number or time, and it waits for events
// instead of assuming how long they take.
#pragma once
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define MILLI 1000000l

// Prints an expression and its value, and the error if that value is -1.
#define SHOW(expression) show(#expression, (long)(expression))
// Ends the program if a step fails that only prepares another.
#define MUST(expression) must(#expression, (long)(expression))

void show(const char *expression, long value);
long must(const char *expression, long value);
// Reads once, and prints the result and the bytes.
void show_read(int fd, size_t room);
// Returns the events of a descriptor, after waiting up to `milliseconds` for those that are wanted.
int events_of(int fd, int wanted, int milliseconds);
long now(void);
void show_end(pid_t child);

void check_pipes(void);
void check_tcp(void);
void check_udp(void);
void check_epoll(void);
void check_timers(void);
void check_futexes(void);
void check_signals(void);
void check_processes(void);
void check_files(void);
