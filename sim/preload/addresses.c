// IP addresses, ports and routes. Each host has one address, its own loopback addresses, and its
// own ports.
#include "sim.h"
#include <arpa/inet.h>
#include <netinet/in.h>

enum { FIRST_EPHEMERAL_PORT = 32768, EPHEMERAL_PORTS = 28232 };

static const Address ANY_IPV4 = {.ip = {[10] = 0xff, 0xff}};
static const Address ANY_IPV6 = {0};
static const Address LOOPBACK_IPV4 = {.ip = {[10] = 0xff, 0xff, 127, 0, 0, 1}};
static const Address LOOPBACK_IPV6 = {.ip = {[15] = 1}};

static bool has_same_ip(const Address *one, const Address *other) {
    return memcmp(one->ip, other->ip, sizeof one->ip) == 0;
}

bool is_ipv4(const Address *address) { return memcmp(address->ip, ANY_IPV4.ip, 12) == 0; }

static bool is_any(const Address *address) {
    return has_same_ip(address, &ANY_IPV4) || has_same_ip(address, &ANY_IPV6);
}

static bool is_loopback(const Address *address) {
    return is_ipv4(address) ? address->ip[12] == 127 : has_same_ip(address, &LOOPBACK_IPV6);
}

// Returns whether a socket that is bound to `own` receives what is sent to `address`.
static bool covers(const Address *own, const Address *address) {
    if (!is_any(own)) return has_same_ip(own, address);
    return !is_ipv4(own) || is_ipv4(address);
}

// Reads an address that a host can have.
bool parse_ip(const char *text, Address *address) {
    *address = ANY_IPV4;
    bool is_valid = inet_pton(AF_INET, text, address->ip + 12) == 1
                    || inet_pton(AF_INET6, text, address->ip) == 1;
    return is_valid && !is_any(address) && !is_loopback(address);
}

// Reads a program's `sockaddr`, and returns 0 or an error.
long import_address(const void *name, socklen_t size, Address *address) {
    const struct sockaddr_in *four = name;
    const struct sockaddr_in6 *six = name;
    if (size < sizeof *four) return -EINVAL;
    *address = ANY_IPV4;
    address->port = ntohs(four->sin_port);
    if (four->sin_family == AF_INET) memcpy(address->ip + 12, &four->sin_addr, 4);
    else if (four->sin_family != AF_INET6) return -EAFNOSUPPORT;
    else if (size < sizeof *six) return -EINVAL;
    else memcpy(address->ip, &six->sin6_addr, sizeof address->ip);
    return 0;
}

// Writes a `sockaddr` of a socket's family, if the program has asked for one.
void export_address(const Object *socket, const Address *address, void *name, socklen_t *room) {
    if (!name) return;
    int family = socket->socket.family;
    struct sockaddr_in four = {.sin_family = family, .sin_port = htons(address->port)};
    struct sockaddr_in6 six = {.sin6_family = family, .sin6_port = htons(address->port)};
    memcpy(&four.sin_addr, address->ip + 12, sizeof four.sin_addr);
    memcpy(&six.sin6_addr, address->ip, sizeof six.sin6_addr);
    socklen_t size = family == AF_INET6 ? sizeof six : sizeof four;
    if (family == AF_UNIX) size = sizeof four.sin_family;
    memcpy(name, family == AF_INET6 ? (void *)&six : (void *)&four, smaller(size, *room));
    *room = size;
}

Host *host_with_address(const Address *address) {
    for (Host *host = world->hosts; host < world->hosts + world->hosts_used; host++) {
        if (has_same_ip(&host->address, address)) return host;
    }
    return NULL;
}

// Finds the UDP socket or the listener that receives what is sent to an address.
Object *find_bound(const Host *host, ObjectKind kind, const Address *address) {
    for (Object *it = world->ports[address->port]; it; it = it->socket.next_on_port) {
        if (it->host == host && it->kind == kind && covers(&it->socket.own, address)) return it;
    }
    return NULL;
}

static bool is_taken(const Object *socket, const Address *address) {
    for (const Object *it = world->ports[address->port]; it; it = it->socket.next_on_port) {
        if (it->host != socket->host || (it->kind == UDP) != (socket->kind == UDP)) continue;
        if (covers(&it->socket.own, address) || covers(address, &it->socket.own)) return true;
    }
    return false;
}

static bool choose_port(const Object *socket, Address *address) {
    Host *host = socket->host;
    for (int tried = 0; tried < EPHEMERAL_PORTS; tried++) {
        host->last_port = (host->last_port + 1) % EPHEMERAL_PORTS;
        address->port = FIRST_EPHEMERAL_PORT + host->last_port;
        if (!is_taken(socket, address)) return true;
    }
    return false;
}

long bind_socket(Object *socket, Address address) {
    bool is_own = has_same_ip(&address, &socket->host->address);
    if (socket->socket.is_bound) return -EINVAL;
    if (!is_own && !is_any(&address) && !is_loopback(&address)) return -EADDRNOTAVAIL;
    if (address.port ? is_taken(socket, &address) : !choose_port(socket, &address)) {
        return -EADDRINUSE;
    }
    socket->socket.own = address;
    socket->socket.is_bound = true;
    socket->socket.next_on_port = world->ports[address.port];
    world->ports[address.port] = socket;
    return 0;
}

void unbind_socket(Object *socket) {
    if (!socket->socket.is_bound) return;
    Object **link = &world->ports[socket->socket.own.port];
    while (*link != socket) link = &(*link)->socket.next_on_port;
    *link = socket->socket.next_on_port;
    socket->socket.is_bound = false;
}

// Finds the host of a destination, and the source address that it will see. This binds the socket
// if that is still to be done. Returns 0 or an error.
long find_route(Object *socket, Address *destination, Address *source, Host **remote) {
    const Address *loopback = is_ipv4(destination) ? &LOOPBACK_IPV4 : &LOOPBACK_IPV6;
    if (is_any(destination)) memcpy(destination->ip, loopback->ip, sizeof loopback->ip);
    *remote = is_loopback(destination) ? socket->host : host_with_address(destination);
    *source = is_loopback(destination) ? *loopback : socket->host->address;
    if (socket->host->is_off) return -ENETDOWN;
    if (!*remote || is_ipv4(source) != is_ipv4(destination)) return -ENETUNREACH;
    const Address *own = &socket->socket.own;
    if (!socket->socket.is_bound && bind_socket(socket, *own)) return -EADDRNOTAVAIL;
    if (is_loopback(own) && *remote != socket->host) return -EINVAL;
    if (!is_any(own)) *source = *own;
    source->port = own->port;
    return 0;
}
