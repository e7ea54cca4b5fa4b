// The state of one simulation. Every process maps it at the same address, so pointers into it are
// valid everywhere, while pointers to functions are not. It needs no lock, because only one thread
// of all those processes runs at a time.
#pragma once
#include "base.h"

// The launcher mounts a private tmpfs here. Each host's disk is a directory in it.
#define ROOT "/dev/shm/"
// The files that the launcher and the library share. `supervisor.rs` has the same names.
#define HOME ROOT ".sim/"

#define WORLD_BYTES (4ul << 30)
#define world ((World *)0x300000000000)

enum {
    HOSTS = 32,
    PROCESSES = 256,
    THREADS = 2048,
    DESCRIPTORS = 16384, // of one process
    OBJECTS = 32768,
    EVENTS = 1 << 18,
    SIGNALS = 64,
    SIZE_CLASSES = 33,
};

typedef struct Host Host;
typedef struct Object Object;
typedef struct Process Process;

// Hosts

// An IP address and a port. IPv4 addresses are mapped into IPv6.
typedef struct {
    u8 ip[16];
    u16 port;
} Address;

// A host's monotonic clock showed `reading` at the simulated time `since`.
typedef struct {
    u64 since;
    u64 reading;
    i64 drift;       // in billionths
    u64 wall_offset; // the wall clock minus the monotonic one
    u64 raw_offset;  // the raw clock, which does not drift, minus the simulated time
} Clock;

// A time on one of a host's two clocks.
typedef struct {
    u64 at;
    bool is_wall;
} Deadline;

#define NO_DEADLINE ((Deadline){.at = NEVER})

typedef struct {
    u64 device; // the kernel's number of the tmpfs, which differs from run to run
    u64 random;
    u64 sync_time;
    enum { SYNCS_WORK, SYNCS_HANG, SYNCS_LIE } syncs;
    u64 read_errors; // this and the next three are probabilities
    u64 write_errors;
    u64 sync_errors;
    u64 loss_on_kill;
    bool has_direct_io;
    u64 size;
    u64 next_write_back;
    struct DirtyFile *dirty_files;
    struct NameChange *name_changes; // those that are not durable, the newest first
} Disk;

struct Host {
    char name[32];
    Address address;
    bool is_off;
    u64 seed;
    u64 random; // decides how its threads are scheduled
    u64 processes_started;
    u16 last_port;
    u64 call_delay;
    u64 stall_chance;
    u64 longest_stall;
    Clock clock;
    Disk disk;
};

// One direction of the path between two hosts, or a host's loopback interface.
typedef struct {
    u64 random;
    bool is_cut;
    u64 delay;
    u64 tcp_delay;
    u64 loss; // this and the next two are probabilities
    u64 duplication;
    u64 reordering;
    u64 reordering_delay;
    u64 rate; // in bytes a second, or 0 for no limit
    u64 mtu;
    u64 busy_until; // when the last queued packet will have left
    u64 last_arrival;
} Link;

// Processes

// The kernel's layout of `struct sigaction`.
typedef struct {
    void *handler;
    u64 flags;
    void *restorer;
    u64 mask;
} Action;

typedef struct {
    u32 is_parked;    // a real futex: the thread runs when this is 0
    Process *process; // null if this entry is free
    Host *host;       // where its new sockets, threads and processes belong
    u64 number;       // unique in the run
    int id;           // the kernel's
    char name[16];
    u64 cpu_time;
    u64 stalled_until;
    u64 blocked_signals;
    u64 pending_signals;
    u32 *join_word; // what `pthread_join` waits for
    Object *held;   // the object of the call in progress, which a `close` must not free
} Thread;

struct Process {
    Host *host; // null if this entry is free
    int pid;
    int parent;
    int parent_death_signal;
    bool is_stopped;
    bool has_unreported_stop;
    u64 random;
    u64 cpu_time;
    u64 pending_signals;
    Action actions[SIGNALS + 1];
    int descriptors_used;
    u16 descriptors[DESCRIPTORS]; // the index of each one's object, or 0 for a real one
};

// Descriptors

// A reference to an object that may have been freed since.
typedef struct {
    Object *object;
    u32 generation;
} Handle;

typedef enum {
    DATAGRAM,
    PORT_UNREACHABLE,
    SYN,
    SYN_ACK,
    DATA,
    FIN,
    RESET,
    RETRANSMISSION, // the timer of a TCP sender
    EXPIRY,         // of a timerfd
} MessageKind;

// A packet, a piece of a stream, or the expiry of a timer. While it is under way, it is an event.
typedef struct Message {
    struct Message *next;
    MessageKind kind;
    u64 at;    // when it arrives
    u64 order; // decides between events of the same time
    Handle sender;
    Handle receiver;
    Host *source_host;
    Host *destination_host;
    Address source;
    Address destination;
    u32 attempts;
    u32 size;
    u32 taken; // the bytes that have been read
    u8 bytes[];
} Message;

typedef struct {
    Message *first;
    Message *last;
} Queue;

typedef struct {
    int family;
    bool is_bound;
    bool is_connected;
    bool forbids_fragments;
    Address own;
    Address other;
    Object *next_on_port;
    u64 receive_timeout;
    u64 send_timeout;
} Socket;

// One end of a pipe, of a socket pair or of a TCP connection.
typedef struct {
    Handle peer;
    u64 unread;     // the bytes that it has written and the peer has not read
    bool has_ended; // nothing more will arrive
    bool is_shut;   // nothing more can be written
} Stream;

typedef struct {
    Host *remote;
    bool is_connecting;
    bool is_closed; // the program has closed it, but it still has something to send
    bool awaits_timer;
    Queue outbox;
    u32 attempts;
    u64 unacknowledged;
    u64 last_arrival;
} Connection;

typedef struct {
    bool is_wall_clock;
    Deadline deadline;
    u64 interval;
} Timer;

typedef enum {
    UNUSED,
    PIPE_READER,
    PIPE_WRITER,
    SOCKET_PAIR,
    TCP,
    LISTENER,
    UDP,
    EPOLL,
    COUNTER,
    SEMAPHORE,
    TIMER,
    RANDOM,
    CONTROL,
} ObjectKind;

// What a simulated descriptor refers to.
struct Object {
    ObjectKind kind;
    u32 references;
    u32 generation; // raising it cancels the object's events and handles
    Host *host;
    Object *next_free;
    bool is_nonblocking;
    int error;
    Queue inbox;
    u64 count; // the value of an eventfd or a timerfd, or the bytes that wait at a UDP socket
    Socket socket;
    Stream stream;
    Connection connection;
    Timer timer;
    struct Watch *watches;     // its registrations with epoll
    struct Watch *first_ready; // of an epoll instance
    struct Watch *last_ready;
    u64 waiters[THREADS / 64]; // a bit for each thread
};

// The run

// The start of the world's file, which the launcher writes and reads. See `header.rs`.
typedef struct {
    u64 seed;
    u64 time_limit;
    u64 is_traced;
    u64 hash;
    u64 now;
    u64 calls;
    u64 processes;
    u64 lost_sectors;
    u64 lost_names;
    u64 is_loading; // `execve` has started a program that has not joined yet
} Header;

typedef struct {
    Header run;
    u64 order; // numbers events and changes of disks
    u64 slice_end;
    u64 threads_started;
    int first_pid;
    int dying_pid; // a process that must really be gone before another thread runs
    Thread *running;
    Thread *starting; // the first thread of the process that `posix_spawn` waits for
    u32 is_starting;  // a real futex

    int hosts_used;
    Host hosts[HOSTS];
    Link links[HOSTS][HOSTS];

    // The scheduler scans these two, so they are not fields of `Thread`.
    u64 due[THREADS];
    u64 wait_keys[THREADS];
    int threads_used;
    Thread threads[THREADS];
    Process processes[PROCESSES];

    int objects_used;
    Object objects[OBJECTS]; // the first is never used
    Object *free_objects;
    Object *ports[65536];

    int events_used;
    Message *events[EVENTS]; // a binary heap

    void *free_blocks[SIZE_CLASSES];
    u64 arena_used;
    _Alignas(64) u8 arena[];
} World;
