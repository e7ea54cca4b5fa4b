// The commands of the control language that concern links. Each names two hosts and then its
// values: `A B` means both directions, and `A > B` only the one from A to B.
#include "words.h"

enum { SMALLEST_MTU = 68, LARGEST_MTU = 65536 };

typedef enum { CUT, HEAL, BREAK, DELAY, TCP_DELAY, LOSS, DUPLICATE, REORDER, RATE, MTU } Command;

static u64 take_mtu(Line *line) {
    u64 mtu = take_bytes(line);
    if (mtu < SMALLEST_MTU || mtu > LARGEST_MTU) reject(line, "an MTU is from 68 to 65536");
    return mtu;
}

// The name of each command, and what reads its first and its second value.
static const struct {
    const char *name;
    u64 (*take[2])(Line *);
} COMMANDS[] = {
    [CUT] = {"cut", {0}},
    [HEAL] = {"heal", {0}},
    [BREAK] = {"reset", {0}},
    [DELAY] = {"delay", {take_duration}},
    [TCP_DELAY] = {"tcp-delay", {take_duration}},
    [LOSS] = {"loss", {take_chance}},
    [DUPLICATE] = {"duplicate", {take_chance}},
    [REORDER] = {"reorder", {take_chance, take_duration}},
    [RATE] = {"rate", {take_bytes}},
    [MTU] = {"mtu", {take_mtu}},
};

// Resets the ends at `to` of the connections with `from`.
static void reset_connections(const Host *from, const Host *to) {
    for (int i = 1; i <= world->objects_used; i++) {
        Object *socket = &world->objects[i];
        if (socket->kind != TCP || socket->host != to) continue;
        if (socket->connection.remote == from) break_connection(socket, ECONNRESET);
    }
}

static void apply(Command command, const Host *from, const Host *to, const u64 *values) {
    Link *link = link_between(from, to);
    switch (command) {
    case CUT: link->is_cut = true; break;
    case HEAL: link->is_cut = false; break;
    case BREAK: reset_connections(from, to); break;
    case DELAY: link->delay = values[0]; break;
    case TCP_DELAY: link->tcp_delay = values[0]; break;
    case LOSS: link->loss = values[0]; break;
    case DUPLICATE: link->duplication = values[0]; break;
    case REORDER:
        link->reordering = values[0];
        link->reordering_delay = values[1];
        break;
    case RATE: link->rate = values[0]; break;
    case MTU: link->mtu = values[0]; break;
    }
}

// Returns null for `*`.
static const Host *take_end(Line *line) { return skip_word(line, "*") ? NULL : take_host(line); }

// A `*` stands for every other host, also for those that are added later.
static bool matches(const Host *first, const Host *second, const Host *from, const Host *to) {
    if (from == to) return first == from && second == to;
    return (!first || first == from) && (!second || second == to);
}

bool run_link_command(const char *name, Line *line) {
    u64 command = 0;
    while (command < LENGTH(COMMANDS) && strcmp(name, COMMANDS[command].name) != 0) command++;
    if (command == LENGTH(COMMANDS)) return false;
    const Host *first = take_end(line);
    bool is_one_way = skip_word(line, ">");
    const Host *second = take_end(line);
    u64 values[2] = {0};
    for (int i = 0; i < 2 && COMMANDS[command].take[i]; i++) {
        values[i] = COMMANDS[command].take[i](line);
    }
    if (!is_complete(line)) return true;
    for (const Host *from = world->hosts; from < world->hosts + HOSTS; from++) {
        for (const Host *to = world->hosts; to < world->hosts + HOSTS; to++) {
            bool is_back = !is_one_way && matches(first, second, to, from);
            if (is_back || matches(first, second, from, to)) apply(command, from, to, values);
        }
    }
    return true;
}
