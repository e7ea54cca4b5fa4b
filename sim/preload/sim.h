// What the files of the library offer each other. Each function is described at its definition.
//
// A function named `…_call` serves some system calls, and returns UNHANDLED for the others.
#pragma once
#include "world.h"

// The thread that runs this code. It is null until the process has joined the simulation.
extern THREAD_LOCAL Thread *self;
// The kernel reads this at each system call. While it is 0, calls are not intercepted.
extern THREAD_LOCAL volatile char is_trapping;

// trap.c, dispatch.c, machine.c
void start_trapping(void);
long dispatch(long number, const long *args);
long machine_call(long number, const long *args);

// run.c
_Noreturn void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
_Noreturn void end_run(void);
void add_to_hash(const void *bytes, u64 size);
void record_call(long number, long result);

// random.c
u64 scramble(u64 value);
u64 derive_seed(u64 seed, const char *name);
u64 draw_below(u64 *stream, u64 bound);
u64 draw_around(u64 *stream, u64 mean);
bool draw_chance(u64 *stream, u64 probability);
void fill_random(u8 *bytes, u64 size);

// arena.c
void *allocate(u64 size);
void deallocate(void *block);

// events.c
Message *new_message(MessageKind kind, u64 size);
void push(Queue *queue, Message *message);
Message *pop(Queue *queue);
void clear(Queue *queue);
void schedule(Message *message, u64 at);
void deliver_next_event(void);

// scheduler.c
Thread *choose_thread(void);
void hand_over(void);
void park(void);
void block_until(u64 time);
void sleep_until(u64 time);
long wait_once(Deadline deadline);
void wait_for_key(u64 key);
void wake(Thread *thread);
int wake_by_key(u64 key, int most);
void stall(Thread *thread, u64 time);
void charge(u64 time);

// clocks.c
u64 nanoseconds(const struct timespec *time);
struct timespec to_timespec(u64 time);
u64 host_time(const Host *host, bool is_wall);
u64 simulated_time(const Host *host, Deadline deadline);
Deadline deadline_in(u64 time);
Deadline deadline_after(const struct timespec *timeout);
u64 true_wall_time(void);
void boot_clock(Host *host, u64 wall_time);
void set_wall_clock(Host *host, u64 time);
void set_drift(Host *host, i64 drift);
long read_clock(clockid_t clock, struct timespec *time);
long clock_call(long number, const long *args);

// threads.c, futexes.c
Thread *new_thread(Process *process);
void free_thread(Thread *thread);
void free_threads(Process *process, const Thread *spared);
long thread_call(long number, const long *args);
void wake_shared_futex(const u32 *word);
void wake_all_shared_futexes(void);
long futex_call(long number, const long *args);

// processes.c, spawn.c
Process *find_process(int pid);
Thread *new_process(Host *host);
void tell_parent(const Process *child);
void await_death(int pid);
void kill_process(Process *process);
_Noreturn void end_process(int signal, int code);
long process_call(long number, const long *args);
void join_simulation(void);
long spawn_call(long number, const long *args);

// signals.c
void reset_signal_actions(void);
void post_signal(Process *process, int signal);
void raise_signal(Thread *thread, int signal);
bool has_signal(void);
bool run_signal_handlers(void);
long signal_call(long number, const long *args);

// objects.c, descriptors.c, transfers.c
Object *new_object(ObjectKind kind, Host *host);
void free_object(Object *object);
void release_object(Object *object);
Handle handle_of(Object *object);
Object *resolve(Handle handle);
long take_error(Object *object);
u32 readiness(const Object *object);
void subscribe(Object *object);
void notify(Object *object, u32 events);
long await_ready(Object *object, u32 events, int flags);
Object *object_of(int fd);
long open_object(Object *object, int flags);
long duplicate(long number, int fd, long second, long third);
void inherit_descriptors(Process *child, const Process *parent);
void adopt_descriptors(void);
void close_descriptors(Process *process);
long descriptor_call(long number, const long *args);
u64 total_size(const struct msghdr *header);
Message *gather(MessageKind kind, const struct msghdr *header, u64 skip, u64 size);
void scatter(const struct msghdr *header, u64 skip, const void *bytes, u64 size);
long transfer_call(Object *object, long number, const long *args);

// polling.c, counters.c
void notify_watches(Object *object, u32 events);
void remove_watches(Object *object);
long polling_call(long number, const long *args);
long read_counter(Object *counter, const struct msghdr *header);
long write_counter(Object *counter, const struct msghdr *header);
void on_expiry(Message *expiry);
void reschedule_timers(const Host *host);
long counter_call(long number, const long *args);

// streams.c
u32 stream_readiness(const Object *stream);
long open_stream_pair(ObjectKind first, ObjectKind second, int *fds, int flags);
long read_stream(Object *stream, struct msghdr *header, int flags);
long write_stream(Object *stream, const struct msghdr *header, int flags);
long shut_down_stream(Object *stream, int how);
void close_local_stream(Object *stream);

// addresses.c, sockets.c
bool is_ipv4(const Address *address);
bool parse_ip(const char *text, Address *address);
long import_address(const void *name, socklen_t size, Address *address);
void export_address(const Object *socket, const Address *address, void *name, socklen_t *room);
Host *host_with_address(const Address *address);
Object *find_bound(const Host *host, ObjectKind kind, const Address *address);
long bind_socket(Object *socket, Address address);
void unbind_socket(Object *socket);
long find_route(Object *socket, Address *destination, Address *source, Host **remote);
long open_socket(int family, int type);
void abandon_sockets(const Host *host);
long socket_call(Object *socket, long number, const long *args);

// links.c, udp.c, tcp.c
void init_links(void);
void seed_links(const Host *host);
Link *link_between(const Host *from, const Host *to);
bool is_reachable(const Host *from, const Host *to);
u64 cross_link(Link *link, u64 size, u64 packets);
long connect_udp(Object *socket, Address destination);
long send_datagrams(Object *socket, const struct msghdr *header);
long receive_datagram(Object *socket, struct msghdr *header, int flags);
void on_datagram(Message *datagram);
void on_port_unreachable(Message *report);
u64 largest_segment(const Object *socket);
void send_segment(Object *socket, Message *segment);
long connect_tcp(Object *socket, Address destination);
long accept_tcp(Object *listener, void *name, socklen_t *room, int flags);
void break_connection(Object *socket, int error);
void close_tcp(Object *socket);
void on_syn(Message *syn);
void on_segment(Message *segment);
void on_reset(Message *reset);
void on_retransmission(Message *timer);

// disks.c, contents.c, names.c, trees.c
void mount_disk(Host *host);
Host *host_of_device(u64 device);
void set_free_space(Host *host, u64 bytes);
void set_syncs(Host *host, int behaviour);
long await_sync(Host *host);
void write_back(Host *host);
void lose_unsynced(Host *host, bool loses_all);
void keep_contents(Host *host, int fd, const struct stat *file, u64 offset, u64 size);
void sync_contents(Host *host, int fd, u64 inode, u64 order);
void sync_range(Host *host, int fd, const struct stat *before, u64 order, u64 offset, u64 size);
void abandon_contents(Host *host, u64 inode, u64 order);
void write_back_contents(Host *host, u64 time);
void lose_contents(Host *host, int writer, bool loses_all);
Host *host_of_parent(int directory, const char *path);
void record_creation(int directory, const char *path);
void sync_names(Host *host, u64 directory, u64 order);
void write_back_names(Host *host, u64 time);
void lose_names(Host *host, bool loses_all);
u32 kept_links(const Host *host, u64 inode);
u64 kept_space(const Host *host);
long name_call(long number, const long *args);
long open_inode(const Host *host, u64 inode, int flags);
bool is_empty_directory(int parent, const char *name);
void remove_tree(int parent, const char *name);

// files.c, opening.c, proc.c, metadata.c
void touch(const Host *host, int fd);
long resize_file(int fd, long size);
long file_call(long number, const long *args);
long opening_call(long number, const long *args);
long filter_kernel_file(int fd, int flags);
long metadata_call(long number, const long *args);

// hosts.c, control.c
Host *find_host(const char *name);
Host *add_host(const char *name, Address address);
void power_off(Host *host, bool loses_all);
void power_on(Host *host);
void run_setup(void);
long write_control(Object *control, const struct msghdr *header);
