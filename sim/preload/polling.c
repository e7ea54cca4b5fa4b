// Waiting for several descriptors, with `poll` or epoll.
#include "sim.h"
#include <sys/epoll.h>

// A registration with epoll. As in Linux, it belongs to an object and a descriptor's number.
typedef struct Watch {
    Object *epoll;
    Object *target;
    int fd;
    struct epoll_event wanted;
    bool is_queued;
    bool is_disabled; // by EPOLLONESHOT
    struct Watch *next_of_target;
    struct Watch *next_ready;
} Watch;

static u32 filter(const Watch *watch, u32 events) {
    return watch->is_disabled ? 0 : events & (watch->wanted.events | POLLERR | POLLHUP);
}

static void enqueue(Watch *watch) {
    if (watch->is_queued) return;
    Object *epoll = watch->epoll;
    watch->is_queued = true;
    watch->next_ready = NULL;
    if (epoll->first_ready) epoll->last_ready->next_ready = watch;
    else epoll->first_ready = watch;
    epoll->last_ready = watch;
}

static void dequeue(Watch *watch) {
    if (!watch->is_queued) return;
    Watch **link = &watch->epoll->first_ready;
    Watch *previous = NULL;
    while (*link != watch) {
        previous = *link;
        link = &previous->next_ready;
    }
    *link = watch->next_ready;
    if (!watch->next_ready) watch->epoll->last_ready = previous;
    watch->is_queued = false;
}

static void report(Watch *watch, u32 events) {
    if (!filter(watch, events)) return;
    enqueue(watch);
    notify(watch->epoll, POLLIN);
}

void notify_watches(Object *object, u32 events) {
    for (Watch *it = object->watches; it; it = it->next_of_target) report(it, events);
}

static void remove_watch(Watch **link) {
    Watch *watch = *link;
    *link = watch->next_of_target;
    dequeue(watch);
    deallocate(watch);
}

// Removes the registrations of an object that is being closed, and those with it.
void remove_watches(Object *object) {
    while (object->watches) remove_watch(&object->watches);
    if (object->kind != EPOLL) return;
    for (int i = 1; i <= world->objects_used; i++) {
        Watch **link = &world->objects[i].watches;
        while (*link) {
            if ((*link)->epoll == object) remove_watch(link);
            else link = &(*link)->next_of_target;
        }
    }
}

static long control_epoll(Object *epoll, int operation, int fd, const struct epoll_event *wanted) {
    Object *target = object_of(fd);
    if (!epoll || epoll->kind != EPOLL || target == epoll) return -EINVAL;
    if (!target) return real(SYS_fcntl, fd, F_GETFD) < 0 ? -EBADF : -EPERM;
    Watch **link = &target->watches;
    while (*link && ((*link)->epoll != epoll || (*link)->fd != fd)) link = &(*link)->next_of_target;
    if (operation == EPOLL_CTL_ADD) {
        if (*link) return -EEXIST;
        *link = allocate(sizeof(Watch));
        **link = (Watch){.epoll = epoll, .target = target, .fd = fd};
    }
    if (!*link) return -ENOENT;
    if (operation == EPOLL_CTL_DEL) {
        remove_watch(link);
        return 0;
    }
    (*link)->wanted = *wanted;
    (*link)->is_disabled = false;
    report(*link, readiness(target));
    return 0;
}

// Takes the events that are ready. A level-triggered registration goes to the end of the queue.
static int collect(Object *epoll, struct epoll_event *events, int room) {
    const Watch *last = epoll->last_ready;
    int count = 0;
    while (epoll->first_ready && count < room) {
        Watch *watch = epoll->first_ready;
        dequeue(watch);
        u32 ready = filter(watch, readiness(watch->target));
        if (ready) {
            events[count++] = (struct epoll_event){ready, watch->wanted.data};
            if (watch->wanted.events & EPOLLONESHOT) watch->is_disabled = true;
            else if (!(watch->wanted.events & EPOLLET)) enqueue(watch);
        }
        if (watch == last) break;
    }
    return count;
}

static long await_epoll(const long *args, Deadline deadline) {
    for (;;) {
        Object *epoll = object_of(args[0]);
        if (!epoll || epoll->kind != EPOLL || (int)args[2] < 1) return -EINVAL;
        int count = collect(epoll, (void *)args[1], args[2]);
        if (count) return count;
        subscribe(epoll);
        long end = wait_once(deadline);
        if (end) return end == -ETIMEDOUT ? 0 : -EINTR;
    }
}

// A real descriptor is a file or the launcher's pipe, and always counts as ready.
static u32 descriptor_readiness(int fd) {
    const Object *object = object_of(fd);
    if (object) return readiness(object);
    if (fd < 0) return 0;
    return real(SYS_fcntl, fd, F_GETFD) < 0 ? POLLNVAL : POLLIN | POLLOUT;
}

static long await_poll(struct pollfd *all, u32 count, Deadline deadline) {
    for (;;) {
        int ready = 0;
        for (struct pollfd *it = all; it < all + count; it++) {
            u32 wanted = it->events | POLLERR | POLLHUP | POLLNVAL;
            it->revents = descriptor_readiness(it->fd) & wanted;
            ready += it->revents != 0;
        }
        if (ready) return ready;
        for (const struct pollfd *it = all; it < all + count; it++) {
            if (object_of(it->fd)) subscribe(object_of(it->fd));
        }
        long end = wait_once(deadline);
        if (end) return end == -ETIMEDOUT ? 0 : -EINTR;
    }
}

static Deadline after_milliseconds(int time) {
    return time < 0 ? NO_DEADLINE : deadline_in(time * MILLI);
}

static void refuse_mask(long mask) {
    if (mask) fail("a signal mask for `ppoll` or `epoll_pwait` is not simulated");
}

long polling_call(long number, const long *args) {
    switch (number) {
    case SYS_epoll_create: return open_object(new_object(EPOLL, self->host), 0);
    case SYS_epoll_create1: return open_object(new_object(EPOLL, self->host), args[0]);
    case SYS_epoll_ctl: return control_epoll(object_of(args[0]), args[1], args[2], (void *)args[3]);
    case SYS_epoll_wait: return await_epoll(args, after_milliseconds(args[3]));
    case SYS_epoll_pwait:
        refuse_mask(args[4]);
        return await_epoll(args, after_milliseconds(args[3]));
    case SYS_epoll_pwait2:
        refuse_mask(args[4]);
        return await_epoll(args, deadline_after((void *)args[3]));
    case SYS_poll: return await_poll((void *)args[0], args[1], after_milliseconds(args[2]));
    case SYS_ppoll:
        refuse_mask(args[3]);
        return await_poll((void *)args[0], args[1], deadline_after((void *)args[2]));
    }
    return UNHANDLED;
}
