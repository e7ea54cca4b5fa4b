// TCP and UDP on the loopback interface.
#include "conformance.h"
#include <netinet/in.h>
#include <sys/time.h>

enum { BULK = 5000000, PATIENCE = 10000 };

static int bound(int type, struct sockaddr_in *address) {
    int fd = MUST(socket(AF_INET, type, 0));
    socklen_t size = sizeof *address;
    *address = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    MUST(bind(fd, (struct sockaddr *)address, size));
    MUST(getsockname(fd, (struct sockaddr *)address, &size));
    return fd;
}

static int connect_to(int fd, const struct sockaddr_in *address) {
    return connect(fd, (const struct sockaddr *)address, sizeof *address);
}

static int pending_error(int fd) {
    int error;
    socklen_t size = sizeof error;
    MUST(getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size));
    return error;
}

static void connect_pair(int *client, int *server) {
    struct sockaddr_in address;
    int listener = bound(SOCK_STREAM, &address);
    MUST(listen(listener, 1));
    *client = MUST(socket(AF_INET, SOCK_STREAM, 0));
    MUST(connect_to(*client, &address));
    *server = MUST(accept(listener, NULL, NULL));
    close(listener);
}

static void check_connecting(void) {
    struct sockaddr_in address;
    int listener = bound(SOCK_STREAM | SOCK_NONBLOCK, &address);
    int client = MUST(socket(AF_INET, SOCK_STREAM, 0));
    SHOW(bind(client, (struct sockaddr *)&address, sizeof address));
    show_read(client, 1);
    SHOW(write(client, "x", 1));
    SHOW(connect_to(client, &address));
    close(client);
    client = MUST(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0));
    SHOW(connect_to(client, &address));
    SHOW(events_of(client, POLLOUT, PATIENCE));
    SHOW(pending_error(client));
    close(client);

    MUST(listen(listener, 1));
    SHOW(accept(listener, NULL, NULL));
    client = MUST(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0));
    SHOW(connect_to(client, &address));
    SHOW(events_of(client, POLLOUT, PATIENCE));
    SHOW(pending_error(client));
    SHOW(events_of(listener, POLLIN, PATIENCE));
    struct sockaddr_in seen;
    socklen_t size = sizeof seen;
    int server = MUST(accept(listener, (struct sockaddr *)&seen, &size));
    MUST(getsockname(client, (struct sockaddr *)&address, &size));
    SHOW(memcmp(&seen, &address, size));
    close(server);
    close(client);
    close(listener);
}

static void check_orderly_end(void) {
    int client;
    int server;
    char bytes[9];
    connect_pair(&client, &server);
    struct timeval timeout = {.tv_usec = 10000};
    MUST(setsockopt(client, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout));
    show_read(client, 1);
    SHOW(write(client, "abc", 3));
    SHOW(write(client, "def", 3));
    SHOW(shutdown(client, SHUT_WR));
    SHOW(write(client, "x", 1));
    SHOW(events_of(server, POLLRDHUP, PATIENCE));
    SHOW(recv(server, bytes, sizeof bytes, MSG_PEEK));
    show_read(server, 4);
    show_read(server, 4);
    show_read(server, 4);
    SHOW(write(server, "reply", 5));
    close(server);
    SHOW(events_of(client, POLLRDHUP, PATIENCE));
    show_read(client, 9);
    show_read(client, 9);
    close(client);
}

static void check_resets(void) {
    int client;
    int server;
    connect_pair(&client, &server);
    SHOW(write(client, "unread", 6));
    SHOW(events_of(server, POLLIN, PATIENCE));
    close(server);
    SHOW(events_of(client, POLLIN, PATIENCE));
    show_read(client, 9);
    show_read(client, 9);
    SHOW(write(client, "x", 1));
    close(client);

    connect_pair(&client, &server);
    close(server);
    show_read(client, 9);
    SHOW(write(client, "late", 4));
    SHOW(events_of(client, 0, PATIENCE) & POLLHUP);
    SHOW(write(client, "later", 5));
    close(client);
}

static void *send_bulk(void *socket) {
    static uint8_t bytes[BULK];
    for (int i = 0; i < BULK; i++) bytes[i] = i % 251;
    MUST(write(*(int *)socket, bytes, BULK));
    close(*(int *)socket);
    return NULL;
}

static void check_bulk(void) {
    static uint8_t bytes[BULK + 1];
    int client;
    int server;
    connect_pair(&client, &server);
    pthread_t sender;
    pthread_create(&sender, NULL, send_bulk, &client);
    SHOW(recv(server, bytes, sizeof bytes, MSG_WAITALL));
    int wrong = 0;
    for (int i = 0; i < BULK; i++) wrong += bytes[i] != i % 251;
    SHOW(wrong);
    pthread_join(sender, NULL);
    close(server);
}

void check_tcp(void) {
    check_connecting();
    check_orderly_end();
    check_resets();
    check_bulk();
}

static void check_batches(int from, int to) {
    char bytes[2][9] = {"one", "three"};
    struct iovec parts[] = {{bytes[0], 3}, {bytes[1], 5}};
    struct mmsghdr all[2] = {0};
    for (int i = 0; i < 2; i++) {
        all[i].msg_hdr = (struct msghdr){.msg_iov = &parts[i], .msg_iovlen = 1};
    }
    SHOW(sendmmsg(from, all, 2, 0));
    parts[1].iov_len = 4;
    SHOW(recvmmsg(to, all, 2, 0, NULL));
    SHOW(all[0].msg_len);
    SHOW(all[1].msg_len);
    SHOW(all[1].msg_hdr.msg_flags);
}

void check_udp(void) {
    static char bytes[70000];
    struct sockaddr_in first;
    struct sockaddr_in second;
    int one = bound(SOCK_DGRAM, &first);
    int other = bound(SOCK_DGRAM, &second);
    SHOW(write(one, "x", 1));
    SHOW(recv(other, bytes, 1, MSG_DONTWAIT));
    SHOW(connect_to(one, &second));
    SHOW(write(one, bytes, sizeof bytes));
    SHOW(write(one, "hello", 5));
    SHOW(send(one, "", 0, 0));
    struct sockaddr_in seen;
    socklen_t size = sizeof seen;
    SHOW(recvfrom(other, bytes, 2, MSG_PEEK | MSG_TRUNC, (struct sockaddr *)&seen, &size));
    SHOW(memcmp(&seen, &first, size));
    show_read(other, 2);
    show_read(other, 9);
    check_batches(one, other);
    close(other);
    SHOW(write(one, "x", 1));
    SHOW(events_of(one, 0, PATIENCE));
    show_read(one, 9);
    close(one);
}
