// epoll and eventfd.
#include "conformance.h"
#include <sys/epoll.h>
#include <sys/eventfd.h>

static int watch(int epoll, int operation, int fd, uint32_t events, uint32_t label) {
    struct epoll_event event = {.events = events, .data.u32 = label};
    return epoll_ctl(epoll, operation, fd, &event);
}

static void show_ready(const char *when, int epoll, int milliseconds) {
    struct epoll_event events[4];
    int count = MUST(epoll_wait(epoll, events, 4, milliseconds));
    printf("ready %s:", when);
    for (int i = 0; i < count; i++) printf(" %u has %#x", events[i].data.u32, events[i].events);
    puts("");
}

static void check_triggers(int epoll) {
    int counter = MUST(eventfd(0, EFD_NONBLOCK));
    SHOW(watch(epoll, EPOLL_CTL_MOD, counter, EPOLLIN, 1));
    SHOW(watch(epoll, EPOLL_CTL_ADD, counter, EPOLLIN, 1));
    SHOW(watch(epoll, EPOLL_CTL_ADD, counter, EPOLLIN, 1));
    show_ready("at first", epoll, 1);
    uint32_t triggers[] = {0, EPOLLET, EPOLLONESHOT};
    for (int i = 0; i < 3; i++) {
        MUST(watch(epoll, EPOLL_CTL_MOD, counter, EPOLLIN | triggers[i], i));
        MUST(eventfd_write(counter, 2));
        show_ready("after a write", epoll, 0);
        show_ready("again", epoll, 0);
        MUST(eventfd_write(counter, 3));
        show_ready("after another write", epoll, 0);
        eventfd_t value;
        MUST(eventfd_read(counter, &value));
        SHOW(value);
        show_ready("after a read", epoll, 0);
    }
    show_read(counter, 8);
    show_read(counter, 4);
    close(counter);
}

static void check_duplicates(int epoll) {
    int ends[2];
    MUST(pipe(ends));
    int copy = MUST(dup(ends[0]));
    SHOW(watch(epoll, EPOLL_CTL_ADD, ends[0], EPOLLIN, 1));
    SHOW(watch(epoll, EPOLL_CTL_ADD, copy, EPOLLIN, 2));
    SHOW(watch(epoll, EPOLL_CTL_DEL, copy, 0, 0));
    MUST(write(ends[1], "x", 1));
    SHOW(events_of(epoll, 0, 0));
    close(ends[0]);
    show_ready("while a copy is open", epoll, 0);
    close(ends[1]);
    show_ready("without a writer", epoll, 0);
    close(copy);
    show_ready("after the last close", epoll, 0);
}

static void *post_later(void *counter) {
    usleep(5000);
    MUST(eventfd_write(*(int *)counter, 2));
    return NULL;
}

static void check_waking(int epoll) {
    int semaphore = MUST(eventfd(0, EFD_SEMAPHORE));
    MUST(watch(epoll, EPOLL_CTL_ADD, semaphore, EPOLLIN, 7));
    pthread_t poster;
    pthread_create(&poster, NULL, post_later, &semaphore);
    show_ready("after another thread's write", epoll, -1);
    pthread_join(poster, NULL);
    eventfd_t value;
    MUST(eventfd_read(semaphore, &value));
    SHOW(value);
    close(semaphore);
}

void check_epoll(void) {
    int epoll = MUST(epoll_create1(EPOLL_CLOEXEC));
    check_triggers(epoll);
    check_duplicates(epoll);
    check_waking(epoll);
    close(epoll);
}
