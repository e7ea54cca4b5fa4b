// Reading and writing simulated descriptors. Each of the many calls for that becomes a `msghdr`,
// which goes to the code for the kind of object.
#include "sim.h"

u64 total_size(const struct msghdr *header) {
    u64 size = 0;
    for (u64 i = 0; i < header->msg_iovlen; i++) size += header->msg_iov[i].iov_len;
    return size;
}

// Copies between a buffer and a range of the program's buffers, which must be long enough.
static void copy(const struct msghdr *header, u64 skip, u8 *bytes, u64 size, bool is_to_program) {
    for (const struct iovec *part = header->msg_iov; size > 0; part++) {
        u64 skipped = smaller(skip, part->iov_len);
        u64 count = smaller(size, part->iov_len - skipped);
        u8 *place = (u8 *)part->iov_base + skipped;
        if (count && is_to_program) memcpy(place, bytes, count);
        if (count && !is_to_program) memcpy(bytes, place, count);
        skip -= skipped;
        bytes += count;
        size -= count;
    }
}

// Makes a message of a range of what the program writes, and adds it to the run's hash.
Message *gather(MessageKind kind, const struct msghdr *header, u64 skip, u64 size) {
    Message *message = new_message(kind, size);
    copy(header, skip, message->bytes, size, false);
    add_to_hash(message->bytes, size);
    return message;
}

// Copies bytes to the program's buffers, after the first `skip` of them.
void scatter(const struct msghdr *header, u64 skip, const void *bytes, u64 size) {
    copy(header, skip, (u8 *)bytes, size, true);
}

static long read_random(const struct msghdr *header) {
    for (u64 i = 0; i < header->msg_iovlen; i++) {
        fill_random(header->msg_iov[i].iov_base, header->msg_iov[i].iov_len);
    }
    return total_size(header);
}

static long receive(Object *object, struct msghdr *header, int flags) {
    header->msg_controllen = 0;
    header->msg_flags = 0;
    switch (object->kind) {
    case PIPE_READER:
    case SOCKET_PAIR:
    case TCP: return read_stream(object, header, flags);
    case UDP: return receive_datagram(object, header, flags);
    case COUNTER:
    case SEMAPHORE:
    case TIMER: return read_counter(object, header);
    case RANDOM: return read_random(header);
    case LISTENER: return -ENOTCONN;
    case PIPE_WRITER: return -EBADF;
    default: return -EINVAL;
    }
}

static long transmit(Object *object, struct msghdr *header, int flags) {
    switch (object->kind) {
    case SOCKET_PAIR:
        if (header->msg_controllen) fail("passing descriptors is not simulated");
        return write_stream(object, header, flags);
    case PIPE_WRITER:
    case TCP: return write_stream(object, header, flags);
    case UDP: return send_datagrams(object, header);
    case COUNTER:
    case SEMAPHORE: return write_counter(object, header);
    case CONTROL: return write_control(object, header);
    case PIPE_READER: return -EBADF;
    default: return -EINVAL;
    }
}

static long receive_from(Object *object, struct msghdr *header, const long *args) {
    socklen_t *room = (socklen_t *)args[5];
    header->msg_name = (void *)args[4];
    if (header->msg_name) header->msg_namelen = *room;
    long result = receive(object, header, args[3]);
    if (header->msg_name && result >= 0) *room = header->msg_namelen;
    return result;
}

// Serves `recvmmsg`, without its timeout, and `sendmmsg`.
static long transfer_many(Object *object, bool is_receiving, const long *args) {
    struct mmsghdr *all = (void *)args[1];
    int flags = args[3];
    for (u32 count = 0; count < (u32)args[2]; count++) {
        if (count > 0 && object->error) return count; // the next call reports it
        struct msghdr *header = &all[count].msg_hdr;
        long size = is_receiving ? receive(object, header, flags) : transmit(object, header, flags);
        if (size < 0) return count > 0 ? count : size;
        all[count].msg_len = size;
        if (flags & MSG_WAITFORONE) flags |= MSG_DONTWAIT;
    }
    return (u32)args[2];
}

long transfer_call(Object *object, long number, const long *args) {
    struct iovec buffer = {(void *)args[1], args[2]};
    struct msghdr plain = {.msg_iov = &buffer, .msg_iovlen = 1};
    struct msghdr vectors = {.msg_iov = (void *)args[1], .msg_iovlen = (u32)args[2]};
    switch (number) {
    case SYS_read: return receive(object, &plain, 0);
    case SYS_readv: return receive(object, &vectors, 0);
    case SYS_recvfrom: return receive_from(object, &plain, args);
    case SYS_recvmsg: return receive(object, (void *)args[1], args[2]);
    case SYS_recvmmsg: return transfer_many(object, true, args);
    case SYS_write: return transmit(object, &plain, 0);
    case SYS_writev: return transmit(object, &vectors, 0);
    case SYS_sendto:
        plain.msg_name = (void *)args[4];
        plain.msg_namelen = args[5];
        return transmit(object, &plain, args[3]);
    case SYS_sendmsg: return transmit(object, (void *)args[1], args[2]);
    case SYS_sendmmsg: return transfer_many(object, false, args);
    }
    return UNHANDLED;
}
