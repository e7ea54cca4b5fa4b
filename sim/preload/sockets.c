// The calls that set up sockets, and their options. A socket belongs to the host of the thread that
// has opened it.
#include "sim.h"
#include <netinet/in.h>
#include <sys/time.h>

// What a socket reports as the size of its buffers.
#define BUFFER_SIZE (8 << 20)

// Named Unix sockets and netlink are missing, since they would reach out of the simulation.
long open_socket(int family, int type) {
    int plain_type = type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (family != AF_INET && family != AF_INET6) return -EAFNOSUPPORT;
    if (plain_type != SOCK_STREAM && plain_type != SOCK_DGRAM) return -ESOCKTNOSUPPORT;
    if (self->host->is_off) return -EHOSTDOWN;
    Object *socket = new_object(plain_type == SOCK_DGRAM ? UDP : TCP, self->host);
    socket->socket.family = family;
    if (family == AF_INET) memset(socket->socket.own.ip + 10, 0xff, 2); // this maps 0.0.0.0
    return open_object(socket, type);
}

// Makes a host forget its sockets without a word to their peers, as when it loses power. A process
// of another host that holds one of them gets an error.
void abandon_sockets(const Host *host) {
    for (int i = 1; i <= world->objects_used; i++) {
        Object *socket = &world->objects[i];
        bool is_socket = socket->kind == TCP || socket->kind == LISTENER || socket->kind == UDP;
        if (!is_socket || socket->host != host) continue;
        unbind_socket(socket);
        socket->generation++;
        socket->error = ENETDOWN;
        notify(socket, POLLERR);
        if (socket->kind == TCP) break_connection(socket, ENETDOWN);
    }
}

static u64 *timeout_option(Object *socket, int level, int name) {
    if (level == SOL_SOCKET && name == SO_RCVTIMEO) return &socket->socket.receive_timeout;
    if (level == SOL_SOCKET && name == SO_SNDTIMEO) return &socket->socket.send_timeout;
    return NULL;
}

// The options that are not named here are accepted, and have no effect.
static long set_option(Object *socket, int level, int name, const void *value, socklen_t size) {
    u64 *timeout = timeout_option(socket, level, name);
    if (timeout) {
        const struct timeval *time = value;
        if (size < sizeof *time) return -EINVAL;
        *timeout = nanoseconds(&(struct timespec){time->tv_sec, time->tv_usec * MICRO});
    }
    bool is_about_fragments = (level == IPPROTO_IP && name == IP_MTU_DISCOVER)
                              || (level == IPPROTO_IPV6 && name == IPV6_MTU_DISCOVER);
    if (is_about_fragments) {
        if (size < sizeof(int)) return -EINVAL;
        int mode = *(const int *)value;
        socket->socket.forbids_fragments = mode == IP_PMTUDISC_DO || mode == IP_PMTUDISC_PROBE;
    }
    return 0;
}

static int integer_option(Object *socket, int level, int name) {
    if (level != SOL_SOCKET) return 0;
    switch (name) {
    case SO_ERROR: return -take_error(socket);
    case SO_RCVBUF:
    case SO_SNDBUF: return BUFFER_SIZE;
    case SO_TYPE: return socket->kind == UDP ? SOCK_DGRAM : SOCK_STREAM;
    case SO_DOMAIN: return socket->socket.family;
    case SO_ACCEPTCONN: return socket->kind == LISTENER;
    }
    return 0;
}

static long get_option(Object *socket, int level, int name, void *value, socklen_t *room) {
    const u64 *timeout = timeout_option(socket, level, name);
    if (timeout) {
        struct timeval time = {*timeout / SECOND, *timeout % SECOND / MICRO};
        *room = smaller(*room, sizeof time);
        memcpy(value, &time, *room);
    } else {
        int number = integer_option(socket, level, name);
        *room = smaller(*room, sizeof number);
        memcpy(value, &number, *room);
    }
    return 0;
}

static long start_listening(Object *socket) {
    if (socket->kind == UDP) return -EOPNOTSUPP;
    if (socket->socket.is_connected || socket->connection.remote) return -EINVAL;
    socket->kind = LISTENER;
    return socket->socket.is_bound ? 0 : bind_socket(socket, socket->socket.own);
}

static long bind_or_connect(Object *socket, long number, const void *name, socklen_t size) {
    Address address;
    long error = import_address(name, size, &address);
    if (error) return error;
    if (number == SYS_bind) return bind_socket(socket, address);
    return socket->kind == UDP ? connect_udp(socket, address) : connect_tcp(socket, address);
}

long socket_call(Object *socket, long number, const long *args) {
    ObjectKind kind = socket->kind;
    if (kind != TCP && kind != LISTENER && kind != UDP && kind != SOCKET_PAIR) return UNHANDLED;
    void *name = (void *)args[1];
    socklen_t *room = (socklen_t *)args[2];
    switch (number) {
    case SYS_bind:
    case SYS_connect: return bind_or_connect(socket, number, name, args[2]);
    case SYS_listen: return start_listening(socket);
    case SYS_accept: return accept_tcp(socket, name, room, 0);
    case SYS_accept4: return accept_tcp(socket, name, room, args[3]);
    case SYS_shutdown:
        if (kind == UDP || kind == LISTENER) fail("only connections can be shut down");
        return shut_down_stream(socket, args[1]);
    case SYS_getsockname: export_address(socket, &socket->socket.own, name, room); return 0;
    case SYS_getpeername:
        if (!socket->socket.is_connected) return -ENOTCONN;
        export_address(socket, &socket->socket.other, name, room);
        return 0;
    case SYS_setsockopt: return set_option(socket, args[1], args[2], (void *)args[3], args[4]);
    case SYS_getsockopt:
        return get_option(socket, args[1], args[2], (void *)args[3], (void *)args[4]);
    }
    return UNHANDLED;
}
