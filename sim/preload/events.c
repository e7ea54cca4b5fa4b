// Messages, their queues, and the heap of those that arrive at a later simulated time.
#include "sim.h"

Message *new_message(MessageKind kind, u64 size) {
    Message *message = allocate(sizeof(Message) + size);
    *message = (Message){.kind = kind, .size = size};
    return message;
}

void push(Queue *queue, Message *message) {
    message->next = NULL;
    if (queue->first) queue->last->next = message;
    else queue->first = message;
    queue->last = message;
}

// Takes the first message of a queue that is not empty.
Message *pop(Queue *queue) {
    Message *first = queue->first;
    queue->first = first->next;
    return first;
}

void clear(Queue *queue) {
    while (queue->first) deallocate(pop(queue));
}

static bool precedes(const Message *one, const Message *other) {
    return one->at < other->at || (one->at == other->at && one->order < other->order);
}

// Makes a message arrive at a simulated time. Those of the same time keep their order.
void schedule(Message *message, u64 at) {
    if (world->events_used == EVENTS) fail("too many packets and timers are under way");
    message->at = at;
    message->order = ++world->order;
    int place = world->events_used++;
    while (place > 0 && precedes(message, world->events[(place - 1) / 2])) {
        world->events[place] = world->events[(place - 1) / 2];
        place = (place - 1) / 2;
    }
    world->events[place] = message;
}

static Message *take_earliest(void) {
    Message **heap = world->events;
    Message *earliest = heap[0];
    Message *last = heap[--world->events_used];
    int place = 0;
    for (int child = 1; child < world->events_used; child = 2 * place + 1) {
        if (child + 1 < world->events_used && precedes(heap[child + 1], heap[child])) child++;
        if (!precedes(heap[child], last)) break;
        heap[place] = heap[child];
        place = child;
    }
    heap[place] = last;
    return earliest;
}

// Hands the earliest event to its handler, which then owns the message.
void deliver_next_event(void) {
    Message *message = take_earliest();
    switch (message->kind) {
    case DATAGRAM: on_datagram(message); break;
    case PORT_UNREACHABLE: on_port_unreachable(message); break;
    case SYN: on_syn(message); break;
    case SYN_ACK:
    case DATA:
    case FIN: on_segment(message); break;
    case RESET: on_reset(message); break;
    case RETRANSMISSION: on_retransmission(message); break;
    case EXPIRY: on_expiry(message); break;
    }
}
