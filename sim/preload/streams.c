// Streams of bytes as a program sees them: pipes, socket pairs and TCP connections. The first two
// deliver at once. For the third, `tcp.c` carries the bytes.
#include "sim.h"

// Returns how many written bytes may wait for the reader.
static u64 window(const Object *stream) { return stream->kind == TCP ? 1 << 20 : 1 << 16; }

static bool has_room(const Object *stream) { return stream->stream.unread < window(stream); }

// Returns the events of a stream, apart from those of waiting bytes and of a pending error.
u32 stream_readiness(const Object *object) {
    const Stream *stream = &object->stream;
    u32 ready = stream->is_shut || has_room(object) ? POLLOUT : 0;
    if (object->kind == PIPE_READER) return stream->has_ended ? POLLHUP : 0;
    if (object->kind == PIPE_WRITER) return ready | (stream->is_shut ? POLLERR : 0);
    if (object->connection.is_connecting) return 0;
    if (stream->has_ended) return ready | POLLIN | POLLRDHUP | (stream->is_shut ? POLLHUP : 0);
    return ready | (object->socket.is_connected ? 0 : POLLHUP);
}

long open_stream_pair(ObjectKind first, ObjectKind second, int *fds, int flags) {
    Object *ends[] = {new_object(first, self->host), new_object(second, self->host)};
    for (int i = 0; i < 2; i++) {
        ends[i]->stream.peer = handle_of(ends[1 - i]);
        ends[i]->socket = (Socket){.family = AF_UNIX, .is_connected = true};
    }
    int one = open_object(ends[0], flags);
    int other = open_object(ends[1], flags);
    if (one < 0 || other < 0) {
        if (one < 0) return one;
        real(SYS_close, one);
        adopt_descriptors();
        return other;
    }
    fds[0] = one;
    fds[1] = other;
    return 0;
}

// Gives the writer back the room of bytes that have been read.
static void make_room(const Object *reader, u64 size) {
    Object *writer = resolve(reader->stream.peer);
    if (!writer) return;
    bool was_full = !has_room(writer);
    writer->stream.unread -= size;
    if (was_full && has_room(writer)) notify(writer, POLLOUT);
}

// Copies waiting bytes to the program's buffers, after the first `skip`, and returns their number.
static u64 take_bytes(Object *stream, const struct msghdr *header, u64 skip, bool is_peeking) {
    u64 room = total_size(header) - skip;
    u64 size = 0;
    Message *message = stream->inbox.first;
    while (message && size < room) {
        Message *next = message->next;
        u64 count = smaller(room - size, message->size - message->taken);
        scatter(header, skip + size, message->bytes + message->taken, count);
        size += count;
        if (!is_peeking) message->taken += count;
        if (message->taken == message->size) deallocate(pop(&stream->inbox));
        message = next;
    }
    if (!is_peeking) make_room(stream, size);
    return size;
}

long read_stream(Object *stream, struct msghdr *header, int flags) {
    u64 room = total_size(header);
    u64 size = 0;
    header->msg_namelen = 0;
    while (size < room) {
        long error = await_ready(stream, POLLIN, flags);
        if (size > 0 && !stream->inbox.first) break;
        if (error) return error;
        if (!stream->inbox.first && stream->error) return take_error(stream);
        if (!stream->inbox.first) return stream->stream.has_ended ? 0 : -ENOTCONN;
        size += take_bytes(stream, header, size, flags & MSG_PEEK);
        if (!(flags & MSG_WAITALL) || flags & MSG_PEEK) break;
    }
    return size;
}

static void send_piece(Object *stream, Message *piece) {
    stream->stream.unread += piece->size;
    if (stream->kind == TCP) {
        send_segment(stream, piece);
        return;
    }
    Object *reader = resolve(stream->stream.peer); // it exists, or the stream would be shut
    push(&reader->inbox, piece);
    notify(reader, POLLIN);
}

long write_stream(Object *stream, const struct msghdr *header, int flags) {
    u64 size = total_size(header);
    u64 sent = 0;
    while (sent < size) {
        long error = await_ready(stream, POLLOUT, flags);
        bool is_broken = stream->stream.is_shut || !stream->socket.is_connected;
        if (sent > 0 && (error || is_broken)) break;
        if (error) return error;
        if (stream->error) return take_error(stream);
        if (is_broken && !(flags & MSG_NOSIGNAL)) raise_signal(self, SIGPIPE);
        if (is_broken) return -EPIPE;
        // A write of up to PIPE_BUF bytes is never split.
        u64 count = smaller(size - sent, larger(window(stream) - stream->stream.unread, PIPE_BUF));
        if (stream->kind == TCP) count = smaller(count, largest_segment(stream));
        send_piece(stream, gather(DATA, header, sent, count));
        sent += count;
    }
    return sent;
}

static void end_input(Object *stream) {
    stream->stream.has_ended = true;
    notify(stream, POLLIN | POLLRDHUP);
}

long shut_down_stream(Object *stream, int how) {
    if (!stream->socket.is_connected) return -ENOTCONN;
    if (how != SHUT_WR) end_input(stream);
    if (how == SHUT_RD || stream->stream.is_shut) return 0;
    stream->stream.is_shut = true;
    notify(stream, POLLOUT);
    if (stream->kind == TCP) send_segment(stream, new_message(FIN, 0));
    else end_input(resolve(stream->stream.peer));
    return 0;
}

// Closes one end of a pipe or of a socket pair.
void close_local_stream(Object *stream) {
    Object *peer = resolve(stream->stream.peer);
    free_object(stream);
    if (!peer) return;
    peer->stream.has_ended = true;
    peer->stream.is_shut = true;
    notify(peer, POLLHUP);
}
