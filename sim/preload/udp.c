// UDP. A datagram may be lost, duplicated or overtaken. Its socket is looked up when it arrives.
#include "sim.h"
#include <netinet/in.h>
#include <netinet/udp.h>

// A link with a rate drops a datagram that would have to wait longer than this.
#define LONGEST_QUEUE (100 * MILLI)

enum { LARGEST_DATAGRAM = 65507, RECEIVE_BUFFER = 4 << 20, UDP_HEADER = 8 };

long connect_udp(Object *socket, Address destination) {
    Address source;
    Host *remote;
    long error = find_route(socket, &destination, &source, &remote);
    if (error) return error;
    socket->socket.own = source;
    socket->socket.other = destination;
    socket->socket.is_connected = true;
    return 0;
}

// Returns when a datagram arrives, or NEVER. One that is too large for the link and must not be
// fragmented is dropped without a report, as by a router whose ICMP is filtered.
static u64 arrival_of(const Object *socket, const Message *datagram, Link *link) {
    u64 ip_header = is_ipv4(&datagram->destination) ? 20 : 40;
    u64 payload = UDP_HEADER + datagram->size;
    u64 room = link->mtu - ip_header;
    u64 packets = (payload + room - 1) / room;
    if (!is_reachable(datagram->source_host, datagram->destination_host)) return NEVER;
    if (packets > 1 && socket->socket.forbids_fragments) return NEVER;
    if (link->rate && link->busy_until > world->run.now + LONGEST_QUEUE) return NEVER;
    return cross_link(link, payload + packets * ip_header, packets);
}

static void launch(const Object *socket, Message *datagram) {
    Link *link = link_between(datagram->source_host, datagram->destination_host);
    u64 arrival = arrival_of(socket, datagram, link);
    if (arrival == NEVER) {
        deallocate(datagram);
        return;
    }
    schedule(datagram, arrival);
    if (!draw_chance(&link->random, link->duplication)) return;
    Message *copy = new_message(DATAGRAM, datagram->size);
    memcpy(copy, datagram, sizeof(Message) + datagram->size);
    schedule(copy, arrival + draw_below(&link->random, link->delay));
}

// Returns the size of the datagrams into which UDP_SEGMENT splits a write, or 0.
static u64 segment_size(const struct msghdr *header) {
    struct msghdr *all = (struct msghdr *)header;
    for (struct cmsghdr *it = CMSG_FIRSTHDR(all); it; it = CMSG_NXTHDR(all, it)) {
        if (it->cmsg_level != SOL_UDP || it->cmsg_type != UDP_SEGMENT) continue;
        u16 size;
        memcpy(&size, CMSG_DATA(it), sizeof size);
        return size;
    }
    return 0;
}

long send_datagrams(Object *socket, const struct msghdr *header) {
    if (socket->error) return take_error(socket);
    if (!header->msg_name && !socket->socket.is_connected) return -EDESTADDRREQ;
    u64 size = total_size(header);
    if (size > LARGEST_DATAGRAM) return -EMSGSIZE;
    Address destination = socket->socket.other;
    Address source;
    Host *remote;
    long error = 0;
    if (header->msg_name) {
        error = import_address(header->msg_name, header->msg_namelen, &destination);
    }
    if (!error) error = find_route(socket, &destination, &source, &remote);
    if (error) return error;
    u64 step = segment_size(header) ?: size;
    u64 sent = 0;
    do {
        Message *datagram = gather(DATAGRAM, header, sent, smaller(step, size - sent));
        datagram->sender = handle_of(socket);
        datagram->source_host = socket->host;
        datagram->destination_host = remote;
        datagram->source = source;
        datagram->destination = destination;
        launch(socket, datagram);
        sent += step;
    } while (sent < size);
    return size;
}

// Only a connected socket learns that nobody listens.
static void report_closed_port(const Message *datagram) {
    const Object *sender = resolve(datagram->sender);
    if (!sender || !sender->socket.is_connected) return;
    if (!is_reachable(datagram->destination_host, datagram->source_host)) return;
    u64 arrival = cross_link(link_between(datagram->destination_host, datagram->source_host), 0, 1);
    if (arrival == NEVER) return;
    Message *report = new_message(PORT_UNREACHABLE, 0);
    report->receiver = datagram->sender;
    schedule(report, arrival);
}

static bool accepts(const Object *socket, const Message *datagram) {
    const Address *other = &socket->socket.other;
    return !socket->socket.is_connected || memcmp(other, &datagram->source, sizeof *other) == 0;
}

void on_datagram(Message *datagram) {
    Object *socket = find_bound(datagram->destination_host, UDP, &datagram->destination);
    if (socket && !accepts(socket, datagram)) socket = NULL;
    if (!socket) report_closed_port(datagram);
    if (!socket || socket->count > RECEIVE_BUFFER) {
        deallocate(datagram);
        return;
    }
    socket->count += sizeof(Message) + datagram->size;
    push(&socket->inbox, datagram);
    notify(socket, POLLIN);
}

void on_port_unreachable(Message *report) {
    Object *socket = resolve(report->receiver);
    deallocate(report);
    if (!socket) return;
    socket->error = ECONNREFUSED;
    notify(socket, POLLERR);
}

long receive_datagram(Object *socket, struct msghdr *header, int flags) {
    long error = await_ready(socket, POLLIN, flags);
    if (error) return error;
    if (socket->error) return take_error(socket);
    const Message *datagram = socket->inbox.first;
    u64 whole = datagram->size;
    u64 size = smaller(total_size(header), whole);
    scatter(header, 0, datagram->bytes, size);
    export_address(socket, &datagram->source, header->msg_name, &header->msg_namelen);
    if (size < whole) header->msg_flags = MSG_TRUNC;
    if (!(flags & MSG_PEEK)) {
        socket->count -= sizeof(Message) + whole;
        deallocate(pop(&socket->inbox));
    }
    return flags & MSG_TRUNC ? whole : size;
}
