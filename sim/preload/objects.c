// What simulated descriptors refer to: the life of these objects, and waiting until one is ready.
#include "sim.h"

Object *new_object(ObjectKind kind, Host *host) {
    Object *object = world->free_objects;
    if (object) world->free_objects = object->next_free;
    else if (++world->objects_used < OBJECTS) object = &world->objects[world->objects_used];
    else fail("there are more than %d sockets, pipes and timers", OBJECTS - 1);
    *object = (Object){.kind = kind, .host = host, .generation = object->generation};
    return object;
}

void free_object(Object *object) {
    clear(&object->inbox);
    clear(&object->connection.outbox);
    object->kind = UNUSED;
    object->generation++;
    object->next_free = world->free_objects;
    world->free_objects = object;
}

// Gives up a reference. The last one closes the object.
void release_object(Object *object) {
    if (--object->references > 0) return;
    if (object->kind == CONTROL && object->inbox.first) {
        fail("a line of the control file has no newline at its end");
    }
    remove_watches(object);
    unbind_socket(object);
    switch (object->kind) {
    case TCP:
    case LISTENER: close_tcp(object); break;
    case PIPE_READER:
    case PIPE_WRITER:
    case SOCKET_PAIR: close_local_stream(object); break;
    default: free_object(object);
    }
}

Handle handle_of(Object *object) { return (Handle){object, object->generation}; }

// Returns null if the object is gone.
Object *resolve(Handle handle) {
    return handle.object && handle.object->generation == handle.generation ? handle.object : NULL;
}

// Returns the pending error as a result, and clears it.
long take_error(Object *object) {
    int error = object->error;
    object->error = 0;
    return -error;
}

// Returns the events that `poll` would report.
u32 readiness(const Object *object) {
    u32 ready = (object->inbox.first ? POLLIN : 0) | (object->error ? POLLERR : 0);
    switch (object->kind) {
    case PIPE_READER:
    case PIPE_WRITER:
    case SOCKET_PAIR:
    case TCP: return ready | stream_readiness(object);
    case LISTENER: return ready;
    case UDP: return ready | POLLOUT;
    case EPOLL: return object->first_ready ? POLLIN : 0;
    case COUNTER:
    case SEMAPHORE: return POLLOUT | (object->count ? POLLIN : 0);
    case TIMER: return object->count ? POLLIN : 0;
    default: return POLLIN | POLLOUT;
    }
}

// Has the calling thread woken at the object's next change.
void subscribe(Object *object) {
    u64 place = self - world->threads;
    object->waiters[place / 64] |= 1ul << place % 64;
}

// Reports that an object may have become ready for these events.
void notify(Object *object, u32 events) {
    for (int word = 0; word * 64 < world->threads_used; word++) {
        for (u64 bits = object->waiters[word]; bits; bits &= bits - 1) {
            Thread *thread = &world->threads[word * 64 + __builtin_ctzl(bits)];
            if (thread->process) wake(thread);
        }
        object->waiters[word] = 0;
    }
    notify_watches(object, events);
}

// Waits as a call with these `MSG_` flags does. Returns 0 if the object is ready or has failed.
long await_ready(Object *object, u32 events, int flags) {
    u64 timeout = events == POLLIN ? object->socket.receive_timeout : object->socket.send_timeout;
    Deadline deadline = timeout ? deadline_in(timeout) : NO_DEADLINE;
    while (!(readiness(object) & (events | POLLERR | POLLHUP))) {
        if (object->is_nonblocking || flags & MSG_DONTWAIT) return -EAGAIN;
        subscribe(object);
        long end = wait_once(deadline);
        if (end == -ETIMEDOUT) return -EAGAIN;
        if (end) return timeout ? -EINTR : INTERRUPTED;
    }
    return 0;
}
