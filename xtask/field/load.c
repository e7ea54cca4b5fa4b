// A load generator for the Redis protocol. Unlike that of `chainring bench`, it goes on after
// errors. Usage: load ADDRESS PORT [NAME=NUMBER]...   configure() has the names. SIGTERM ends the
// run. It prints one line of JSON, with times in ms. Commands without a reply count as errors. With
// `rate`, pipelines are due at fixed times and take any idle connection; latency counts from the
// time that was due. Without it, each connection sends again when it has its replies.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { SAMPLES = 1 << 22, NOISE = 1 << 20, CLIENTS = 1000, GRACE_SECONDS = 4 };
static struct client {
    char *out, *in;
    long length, sent, held, awaited, failed;
    double since;
} clients[CLIENTS];
static struct pollfd sockets[CLIENTS];
static char **arguments, *noise;
static long count, depth, size, keys, first, in_order, reads, mset, copies, total, room;
static double rate, seconds;
static long started, busy, good, sampled;
static double last_good, longest_pause;
static float samples[SAMPLES];
static volatile sig_atomic_t is_stopped;

static void stop(int signal) { is_stopped = signal; }
static int ascending(const void *a, const void *b) {
    return (*(float *)a > *(float *)b) - (*(float *)a < *(float *)b);
}

static double now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec + t.tv_nsec / 1e9;
}

static double option(char *name, double otherwise) {
    for (char **it = arguments; *it; it++)
        if (!strncmp(*it, name, strlen(name)) && (*it)[strlen(name)] == '=')
            return atof(*it + strlen(name) + 1);
    return otherwise;
}

static void configure(void) {
    count = option("clients", 1);
    depth = option("pipeline", 1);
    size = option("size", 100); // of a value
    keys = option("keys", 10000);
    first = option("first", 0);             // the number of the first key
    in_order = option("in_order", 0);       // or else keys are random
    reads = option("reads", 0);             // GET in place of SET
    mset = option("mset", 0);               // sends a pipeline as one command
    copies = reads ? 0 : option("wait", 0); // ends each pipeline with WAIT
    total = option("total", 1e15);          // the most commands
    rate = option("rate", 0);               // pipelines a second
    seconds = option("seconds", 3);
    room = depth * (size + 1000) + 65536;
}

// Builds a client's next pipeline.
static void begin(struct client *c, double since) {
    char *at = c->out;
    if (mset) at += sprintf(at, "*%ld\r\n$4\r\nMSET\r\n", 1 + 2 * depth);
    for (long n = 0; n < depth; n++) {
        long key = first + (in_order ? started * depth + n : lrand48()) % keys;
        char *verb = reads ? "*2\r\n$3\r\nGET\r\n" : mset ? "" : "*3\r\n$3\r\nSET\r\n";
        at += sprintf(at, "%s$16\r\nk%015ld\r\n", verb, key);
        if (reads) continue;
        at += sprintf(at, "$%ld\r\n", size);
        at = stpcpy(mempcpy(at, noise + lrand48() % NOISE, size), "\r\n");
    }
    if (copies) at += sprintf(at, "*3\r\n$4\r\nWAIT\r\n$1\r\n%ld\r\n$1\r\n0\r\n", copies);
    c->since = since;
    c->awaited = (mset ? 1 : depth) + !!copies;
    c->length = at - c->out;
    c->sent = c->failed = 0;
    started++;
    busy++;
}

// Takes the reply at `at`. Returns its length, or 0 if it is incomplete.
static long reply(struct client *c, char *at, long held) {
    char *end = memchr(at, '\n', held);
    if (!end) return 0;
    long length = end - at + 1 + (at[0] == '$' && at[1] != '-' ? atol(at + 1) + 2 : 0);
    if (length > held) return 0;
    if (at[0] == '-') c->failed += mset ? depth : 1;
    if (at[0] == ':' && atol(at + 1) < copies) c->failed = depth;
    c->awaited--;
    return length;
}

static void end_pause(double at) {
    if (at - last_good > longest_pause) longest_pause = at - last_good;
    last_good = at;
}

// Reads replies, and records a pipeline that has all of them. Returns 0 if the connection is
// closed.
static int receive(struct client *c, int fd) {
    long got = read(fd, c->in + c->held, room - c->held), used = 0, length;
    if (got <= 0) return 0;
    c->held += got;
    while ((length = reply(c, c->in + used, c->held - used))) used += length;
    if (used) memmove(c->in, c->in + used, c->held -= used);
    if (c->awaited) return 1;
    busy--;
    if (sampled < SAMPLES) samples[sampled++] = (now() - c->since) * 1e3;
    if (c->failed < depth) {
        good += depth - c->failed;
        end_pause(now());
    }
    return 1;
}

static void run(double began) {
    for (;;) {
        if (is_stopped && now() - began < seconds) seconds = now() - began;
        int goes_on = now() < began + seconds && started * depth < total, watched = 0;
        if (!goes_on && (!busy || now() > began + seconds + GRACE_SECONDS)) return;
        for (int i = 0; i < count; i++) {
            struct client *c = &clients[i];
            if (!c->awaited && goes_on && started * depth < total) {
                double due = rate ? began + started / rate : now();
                if (due <= now()) begin(c, due);
            }
            long left = c->length - c->sent;
            long sent = left ? write(sockets[i].fd, c->out + c->sent, left) : 0;
            if (sent > 0) c->sent += sent;
            sockets[i].events = POLLIN | (c->sent < c->length ? POLLOUT : 0);
            if (c->awaited) watched = i + 1;
        }
        double wait = rate && goes_on && busy < count ? began + started / rate - now() : 0.1;
        struct timespec timeout = {0, wait < 0 ? 0 : wait > 0.1 ? 1e8 : wait * 1e9};
        if (ppoll(sockets, watched, &timeout, NULL) <= 0) continue;
        for (int i = 0; i < watched; i++)
            if (sockets[i].revents & ~POLLOUT && !receive(&clients[i], sockets[i].fd))
                sockets[i].fd = -1;
    }
}

int main(int argc, char **argv) {
    if (argc < 3) return 2;
    signal(SIGTERM, stop);
    signal(SIGPIPE, SIG_IGN);
    arguments = argv + 3;
    configure();
    if (count > CLIENTS) return 2;
    srand48(getpid());
    noise = malloc(size + NOISE);
    for (long i = 0; i < size + NOISE; i++) noise[i] = lrand48();
    struct sockaddr_in address = {AF_INET, htons(atoi(argv[2])), {inet_addr(argv[1])}, {0}};
    for (int i = 0; i < count; i++) {
        int fd = sockets[i].fd = socket(AF_INET, SOCK_STREAM, 0);
        if (connect(fd, (void *)&address, sizeof address)) {
            perror("load: connect");
            return 1;
        }
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
        fcntl(fd, F_SETFL, O_NONBLOCK);
        clients[i] = (struct client){.out = malloc(room), .in = malloc(room)};
    }
    double began = last_good = now();
    run(began);
    double ended = now();
    end_pause(ended);
    qsort(samples, sampled, sizeof *samples, ascending);
    printf("{\"ok\":%ld,\"errors\":%ld,\"rate\":%f,\"p50\":%f,\"p99\":%f,\"pause_ms\":%f}\n", good,
           started * depth - good, good / (ended - began), samples[sampled / 2],
           samples[sampled * 99 / 100], longest_pause * 1e3);
}
