// TCP, as far as a program can tell: bytes arrive in order and once, and faults turn into delays.
//
// No acknowledgements are sent. A sender looks at the link instead, and keeps a segment that would
// be lost until its retransmission timer fires. That timer backs off and gives up as in Linux. If
// only the way back is cut, one initial window still arrives. There is no congestion control.
#include "sim.h"

#define FIRST_TIMEOUT (200 * MILLI)
#define FIRST_SYN_TIMEOUT SECOND
#define LONGEST_TIMEOUT (120 * SECOND)

enum { RETRIES = 15, SYN_RETRIES = 6, HEADERS = 40, INITIAL_WINDOW = 14600, LARGEST = 65000 };

static Link *outward(const Object *socket) {
    return link_between(socket->host, socket->connection.remote);
}

// Segments are larger than packets where no fault would show the difference.
u64 largest_segment(const Object *socket) {
    const Link *link = outward(socket);
    return link->loss || link->rate ? smaller(link->mtu - HEADERS, LARGEST) : LARGEST;
}

// Ends a connection at one end, without a word to the other.
void break_connection(Object *socket, int error) {
    if (socket->connection.is_closed) {
        free_object(socket);
        return;
    }
    // After the peer's FIN, Linux reports only that writes fail.
    if (!socket->stream.has_ended) socket->error = error;
    socket->stream.has_ended = true;
    socket->stream.is_shut = true;
    socket->socket.is_connected = false;
    socket->connection.is_connecting = false;
    clear(&socket->connection.outbox);
    notify(socket, POLLHUP);
}

static void start_timer(Object *socket, u64 time) {
    Message *timer = new_message(RETRANSMISSION, 0);
    timer->receiver = handle_of(socket);
    socket->connection.awaits_timer = true;
    schedule(timer, time);
}

// Returns the wait after so many failed attempts, or NEVER if the connection is to time out.
static u64 timeout_after(const Object *socket, u32 attempts) {
    bool is_connecting = socket->connection.is_connecting;
    if (attempts > (is_connecting ? SYN_RETRIES : RETRIES)) return NEVER;
    u64 first = is_connecting ? FIRST_SYN_TIMEOUT : FIRST_TIMEOUT + 2 * outward(socket)->delay;
    return smaller(first << attempts, LONGEST_TIMEOUT);
}

// Plans the next attempt to send the first segment of the outbox.
static void retry_later(Object *socket, bool was_dropped) {
    Connection *connection = &socket->connection;
    u64 wait = timeout_after(socket, connection->attempts);
    // The acknowledgements of three later segments would reveal a single loss in one round trip.
    const Message *third = connection->outbox.first;
    for (int i = 0; i < 3 && third; i++) third = third->next;
    if (was_dropped && third && connection->attempts == 0) wait = 2 * outward(socket)->delay;
    connection->attempts++;
    start_timer(socket, world->run.now + wait);
}

static bool is_way_open(Object *socket) {
    Connection *connection = &socket->connection;
    if (!is_reachable(socket->host, connection->remote)) return false;
    if (!is_reachable(connection->remote, socket->host)) {
        return !connection->is_connecting && connection->unacknowledged < INITIAL_WINDOW;
    }
    connection->unacknowledged = 0;
    return true;
}

static void transmit_first(Object *socket) {
    Connection *connection = &socket->connection;
    Link *link = outward(socket);
    u64 size = connection->outbox.first->size;
    bool is_open = is_way_open(socket);
    u64 arrival = is_open ? cross_link(link, HEADERS + size, 1) : NEVER;
    if (arrival == NEVER) {
        retry_later(socket, is_open);
        return;
    }
    Message *segment = pop(&connection->outbox);
    segment->sender = handle_of(socket);
    segment->receiver = socket->stream.peer;
    arrival += draw_around(&link->random, link->tcp_delay);
    connection->last_arrival = larger(connection->last_arrival, arrival);
    connection->attempts = 0;
    connection->unacknowledged += size;
    schedule(segment, connection->last_arrival);
    // A connection has one segment at a time in the queue of a narrow link.
    if (link->rate) start_timer(socket, link->busy_until);
}

// Sends what can be sent now. This frees a closed socket that has nothing left.
static void transmit(Object *socket) {
    Connection *connection = &socket->connection;
    while (connection->outbox.first && !connection->awaits_timer) transmit_first(socket);
    if (connection->is_closed && !connection->outbox.first) free_object(socket);
}

void send_segment(Object *socket, Message *segment) {
    push(&socket->connection.outbox, segment);
    transmit(socket);
}

void on_retransmission(Message *timer) {
    Object *socket = resolve(timer->receiver);
    deallocate(timer);
    if (!socket) return;
    socket->connection.awaits_timer = false;
    if (timeout_after(socket, socket->connection.attempts) != NEVER) transmit(socket);
    else break_connection(socket, ETIMEDOUT);
}

// Tells a socket, no earlier than at `time`, that its peer does not know the connection.
static void send_reset(Handle receiver, u64 time) {
    const Object *socket = resolve(receiver);
    if (!socket) return;
    const Link *back = link_between(socket->connection.remote, socket->host);
    Message *reset = new_message(RESET, 0);
    reset->receiver = receiver;
    schedule(reset, larger(time, world->run.now + back->delay + back->tcp_delay));
}

// If a reset cannot pass, the socket would retransmit and get another. So it is tried again.
void on_reset(Message *reset) {
    Object *socket = resolve(reset->receiver);
    if (socket && is_reachable(socket->connection.remote, socket->host)) {
        break_connection(socket, socket->connection.is_connecting ? ECONNREFUSED : ECONNRESET);
    } else if (socket && timeout_after(socket, reset->attempts) == NEVER) {
        break_connection(socket, ETIMEDOUT);
    } else if (socket) {
        schedule(reset, world->run.now + timeout_after(socket, reset->attempts++));
        return;
    }
    deallocate(reset);
}

long connect_tcp(Object *socket, Address destination) {
    if (socket->connection.is_connecting) return -EALREADY;
    if (socket->socket.is_connected || socket->kind == LISTENER) return -EISCONN;
    if (socket->stream.is_shut) return socket->error ? take_error(socket) : -ECONNABORTED;
    Address source;
    Host *remote;
    long error = find_route(socket, &destination, &source, &remote);
    if (error) return error;
    socket->socket.own = source;
    socket->socket.other = destination;
    socket->connection.remote = remote;
    socket->connection.is_connecting = true;
    send_segment(socket, new_message(SYN, 0));
    error = await_ready(socket, POLLOUT, 0);
    if (error) return error == -EAGAIN ? -EINPROGRESS : -EINTR;
    return take_error(socket);
}

// A listener's inbox holds a SYN for each connection that is not accepted yet.
void on_syn(Message *syn) {
    const Object *client = resolve(syn->sender);
    Object *listener = NULL;
    if (client) listener = find_bound(client->connection.remote, LISTENER, &client->socket.other);
    if (!listener) {
        send_reset(syn->sender, 0);
        deallocate(syn);
        return;
    }
    Object *server = new_object(TCP, listener->host);
    server->socket.family = listener->socket.family;
    server->socket.own = client->socket.other;
    server->socket.other = client->socket.own;
    server->socket.is_connected = true;
    server->stream.peer = syn->sender;
    server->connection.remote = client->host;
    send_segment(server, new_message(SYN_ACK, 0));
    syn->receiver = handle_of(server);
    push(&listener->inbox, syn);
    notify(listener, POLLIN);
}

// Only the listener can free such a socket, so the handle's generation does not matter.
static Object *take_connection(Object *listener) {
    Message *syn = pop(&listener->inbox);
    Object *server = syn->receiver.object;
    deallocate(syn);
    return server;
}

long accept_tcp(Object *listener, void *name, socklen_t *room, int flags) {
    if (listener->kind != LISTENER) return -EINVAL;
    long error = await_ready(listener, POLLIN, 0);
    if (error) return error;
    if (listener->error) return take_error(listener);
    Object *server = take_connection(listener);
    export_address(server, &server->socket.other, name, room);
    return open_object(server, flags);
}

void on_segment(Message *segment) {
    Object *socket = resolve(segment->receiver);
    bool is_open = socket && !socket->connection.is_closed;
    if (is_open && segment->kind == DATA && socket->socket.is_connected) {
        push(&socket->inbox, segment);
        notify(socket, POLLIN);
        return;
    }
    if (is_open && segment->kind == SYN_ACK && socket->connection.is_connecting) {
        socket->connection.is_connecting = false;
        socket->socket.is_connected = true;
        socket->stream.peer = segment->sender;
        notify(socket, POLLOUT);
    } else if (is_open && segment->kind == FIN) {
        socket->stream.has_ended = true;
        notify(socket, POLLIN | POLLRDHUP);
    } else if (segment->kind != FIN) {
        send_reset(segment->sender, 0);
    }
    deallocate(segment);
}

static void abort_connection(Object *socket) {
    if (socket->socket.is_connected) {
        send_reset(socket->stream.peer, socket->connection.last_arrival);
    }
    free_object(socket);
}

// Closes a listener or a connection. Unread bytes turn the orderly end into a reset.
void close_tcp(Object *socket) {
    while (socket->kind == LISTENER && socket->inbox.first) {
        abort_connection(take_connection(socket));
    }
    if (!socket->socket.is_connected || socket->inbox.first) {
        abort_connection(socket);
        return;
    }
    socket->connection.is_closed = true;
    if (!socket->stream.is_shut) push(&socket->connection.outbox, new_message(FIN, 0));
    transmit(socket);
}
