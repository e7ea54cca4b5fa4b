// Forwards IPv4 packets between TUN devices, with delay, jitter, loss, a rate and a drop-tail queue
// for each direction of each pair. TCP and UDP are treated alike, and a link never reorders.
// Usage: links TABLE FD...   Host N has the N-th descriptor, and an address that ends in N.
// TABLE is a file of `struct link`, which hosts.py changes and reads while this runs.
#define _GNU_SOURCE
#include <fcntl.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { HOSTS = 8, MTU = 1500, TICK_NS = 50000 };
struct link {
    int64_t delay_ns, jitter_ns, loss_ppm, bits_a_second, queue_bytes;
    int64_t packets, bytes, late;
};
struct packet {
    struct packet *next;
    int64_t due;
    int length;
    unsigned char data[MTU];
};
static struct queue {
    struct packet *first, *last;
    int64_t free_at, last_due;
} queues[HOSTS][HOSTS];
static volatile struct link (*links)[HOSTS];
static struct packet *spare;

static int64_t now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000000LL + t.tv_nsec;
}

// Queues the first spare packet, or drops it.
static void admit(int from, int to) {
    volatile struct link *link = &links[from][to];
    struct queue *queue = &queues[from][to];
    struct packet *packet = spare;
    int64_t at = now(), rate = link->bits_a_second;
    link->packets++;
    link->bytes += packet->length;
    if (lrand48() % 1000000 < link->loss_ppm) return;
    if (rate) {
        if (queue->free_at < at) queue->free_at = at;
        if ((queue->free_at - at) * (rate / 8e9) + packet->length > link->queue_bytes) return;
        at = queue->free_at += packet->length * 8e9 / rate;
    }
    at += link->delay_ns + drand48() * link->jitter_ns;
    packet->due = queue->last_due = at > queue->last_due ? at : queue->last_due;
    spare = packet->next, packet->next = NULL;
    *(queue->first ? &queue->last->next : &queue->first) = packet;
    queue->last = packet;
}

// Takes up to 64 packets of each host in turn, delivers those that are due, and waits.
int main(int argc, char **argv) {
    int hosts = argc - 2;
    struct pollfd devices[HOSTS] = {0};
    links = mmap(NULL, HOSTS * sizeof *links, PROT_READ | PROT_WRITE, MAP_SHARED,
                 open(argv[1], O_RDWR), 0);
    for (int host = 1; host <= hosts; host++)
        devices[host] = (struct pollfd){atoi(argv[host + 1]), POLLIN, 0};
    prctl(PR_SET_TIMERSLACK, 1000), srand48(now());
    for (;;) {
        int64_t next = now() + 500000000;
        for (int from = 1; from <= hosts; from++) {
            for (int count = 0; devices[from].revents && count < 64; count++) {
                if (!spare) spare = calloc(1, sizeof *spare);
                if ((spare->length = read(devices[from].fd, spare->data, MTU)) < 0) break;
                int to = spare->data[19];
                if (spare->data[0] >> 4 == 4 && to >= 1 && to <= hosts) admit(from, to);
            }
            for (int to = 1; to <= hosts; to++) {
                struct queue *queue = &queues[from][to];
                for (int count = 0; queue->first && queue->first->due <= now() && count < 64;
                     count++) {
                    struct packet *packet = queue->first;
                    links[from][to].late += now() - packet->due > 5000000;
                    if (write(devices[to].fd, packet->data, packet->length) < 0)
                        perror("links: write");
                    queue->first = packet->next, packet->next = spare, spare = packet;
                }
                if (queue->first && queue->first->due < next) next = queue->first->due;
            }
        }
        int64_t wait = next - now();
        ppoll(devices + 1, hosts,
              &(struct timespec){0, wait <= 0        ? 0
                                    : wait < TICK_NS ? TICK_NS
                                                     : wait},
              NULL);
    }
}
