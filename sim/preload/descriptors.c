// Each process's table of simulated descriptors.
//
// A simulated descriptor is also a real one, on an empty file, whose offset names its object. So
// the kernel hands out the numbers, and `execve` and `posix_spawn` pass them on by its own rules.
#include "sim.h"
#include <linux/close_range.h>
#include <sys/ioctl.h>

// The offset of the object with the index 0. No real file of a run is that long.
#define FIRST_OFFSET (1l << 40)

// Returns null for a real descriptor.
Object *object_of(int fd) {
    int index = fd >= 0 && fd < DESCRIPTORS ? self->process->descriptors[fd] : 0;
    return index ? &world->objects[index] : NULL;
}

static void set_descriptor(Process *process, int fd, Object *object) {
    if (fd >= DESCRIPTORS && !object) return;
    if (fd >= DESCRIPTORS) fail("a process has more than %d descriptors", DESCRIPTORS);
    int old = process->descriptors[fd];
    process->descriptors[fd] = object ? object - world->objects : 0;
    if (object) object->references++;
    if (object && fd >= process->descriptors_used) process->descriptors_used = fd + 1;
    if (old) release_object(&world->objects[old]);
}

// Returns a descriptor for a new object, or closes the object and returns an error.
long open_object(Object *object, int flags) {
    long fd = real(SYS_open, HOME "descriptor", O_RDONLY | (flags & O_CLOEXEC));
    object->is_nonblocking = flags & O_NONBLOCK;
    object->references++;
    if (fd >= 0) {
        real(SYS_lseek, fd, FIRST_OFFSET + (object - world->objects), SEEK_SET);
        set_descriptor(self->process, fd, object);
    }
    release_object(object);
    return fd;
}

// Serves `dup` and its relatives.
long duplicate(long number, int fd, long second, long third) {
    long copy = real(number, fd, second, third);
    if (copy >= 0) set_descriptor(self->process, copy, object_of(fd));
    return copy;
}

void inherit_descriptors(Process *child, const Process *parent) {
    for (int fd = 0; fd < parent->descriptors_used; fd++) {
        int index = parent->descriptors[fd];
        if (index) set_descriptor(child, fd, &world->objects[index]);
    }
}

// Asks the kernel which objects this process holds now. `posix_spawn` may have moved some to
// numbers that its parent did not use, which are found if they are below 64.
void adopt_descriptors(void) {
    for (int fd = 0; fd < 64 || fd < self->process->descriptors_used; fd++) {
        long index = real(SYS_lseek, fd, 0, SEEK_CUR) - FIRST_OFFSET;
        bool is_simulated = index > 0 && index < OBJECTS;
        set_descriptor(self->process, fd, is_simulated ? &world->objects[index] : NULL);
    }
}

void close_descriptors(Process *process) {
    for (int fd = 0; fd < process->descriptors_used; fd++) set_descriptor(process, fd, NULL);
}

static long control_device(Object *object, u32 request, int *value) {
    switch (request) {
    case FIONBIO: object->is_nonblocking = *value; return 0;
    case FIOCLEX:
    case FIONCLEX: return UNHANDLED;
    case FIONREAD:
        *value = 0;
        for (const Message *it = object->inbox.first; it; it = it->next) {
            *value += it->size - it->taken;
            if (object->kind == UDP) break;
        }
        return 0;
    }
    return -ENOTTY;
}

static long control_flags(Object *object, int command, long flags) {
    int access = O_RDWR;
    if (object->kind == PIPE_READER) access = O_RDONLY;
    if (object->kind == PIPE_WRITER) access = O_WRONLY;
    switch (command) {
    case F_GETFL: return access | (object->is_nonblocking ? O_NONBLOCK : 0);
    case F_SETFL: object->is_nonblocking = flags & O_NONBLOCK; return 0;
    case F_GETFD:
    case F_SETFD: return UNHANDLED;
    }
    return -EINVAL;
}

// Serves the calls whose first argument is a simulated descriptor. For other calls that argument
// only looks like one.
static long object_call(Object *object, long number, const long *args) {
    switch (number) {
    case SYS_ioctl: return control_device(object, args[1], (int *)args[2]);
    case SYS_fcntl: return control_flags(object, args[1], args[2]);
    case SYS_lseek:
    case SYS_pread64:
    case SYS_preadv:
    case SYS_pwrite64:
    case SYS_pwritev: return -ESPIPE;
    case SYS_fsync:
    case SYS_fdatasync:
    case SYS_ftruncate:
    case SYS_fallocate: return -EINVAL;
    case SYS_close: set_descriptor(self->process, args[0], NULL); return UNHANDLED;
    }
    long result = transfer_call(object, number, args);
    return result == UNHANDLED ? socket_call(object, number, args) : result;
}

static long close_range_of(const long *args) {
    if (args[2] & CLOSE_RANGE_UNSHARE) return -EINVAL;
    long result = pass_on(SYS_close_range, args);
    adopt_descriptors();
    return result;
}

long descriptor_call(long number, const long *args) {
    switch (number) {
    case SYS_socket: return open_socket(args[0], args[1]);
    case SYS_socketpair:
        if ((args[1] & 0xf) == SOCK_DGRAM) fail("pairs of datagram sockets are not simulated");
        return open_stream_pair(SOCKET_PAIR, SOCKET_PAIR, (int *)args[3], args[1]);
    case SYS_pipe: return open_stream_pair(PIPE_READER, PIPE_WRITER, (int *)args[0], 0);
    case SYS_pipe2: return open_stream_pair(PIPE_READER, PIPE_WRITER, (int *)args[0], args[1]);
    case SYS_close_range: return close_range_of(args);
    case SYS_dup:
    case SYS_dup2:
    case SYS_dup3: return duplicate(number, args[0], args[1], args[2]);
    case SYS_fcntl:
        if ((int)args[1] != F_DUPFD && (int)args[1] != F_DUPFD_CLOEXEC) break;
        return duplicate(number, args[0], args[1], args[2]);
    }
    Object *object = object_of(args[0]);
    if (!object) return UNHANDLED;
    object->references++;
    self->held = object;
    long result = object_call(object, number, args);
    self->held = NULL;
    release_object(object);
    return result;
}
