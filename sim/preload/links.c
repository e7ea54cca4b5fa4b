// The paths between hosts: when a packet arrives, if at all. Each direction is a link of its own.
#include "sim.h"

#define DEFAULT_DELAY (100 * MICRO)

enum { ETHERNET_MTU = 1500, LOOPBACK_MTU = 65536 };

// Sets up the links of all possible hosts, so that a setting can apply to hosts that come later.
void init_links(void) {
    for (int from = 0; from < HOSTS; from++) {
        for (int to = 0; to < HOSTS; to++) {
            u64 mtu = from == to ? LOOPBACK_MTU : ETHERNET_MTU;
            world->links[from][to] = (Link){.delay = DEFAULT_DELAY, .mtu = mtu};
        }
    }
}

Link *link_between(const Host *from, const Host *to) {
    return &world->links[from - world->hosts][to - world->hosts];
}

// Starts the random streams of a new host's links.
void seed_links(const Host *host) {
    for (const Host *other = world->hosts; other < world->hosts + world->hosts_used; other++) {
        link_between(host, other)->random = derive_seed(derive_seed(host->seed, "to"), other->name);
        link_between(other, host)->random = derive_seed(derive_seed(other->seed, "to"), host->name);
    }
}

bool is_reachable(const Host *from, const Host *to) {
    return !from->is_off && !to->is_off && !link_between(from, to)->is_cut;
}

// Sends so many bytes in so many packets. Returns when the last arrives, or NEVER if one is lost.
u64 cross_link(Link *link, u64 size, u64 packets) {
    u64 departure = world->run.now;
    if (link->rate) {
        departure = larger(departure, link->busy_until) + size * SECOND / link->rate;
        link->busy_until = departure;
    }
    for (u64 i = 0; i < packets; i++) {
        if (draw_chance(&link->random, link->loss)) return NEVER;
    }
    // The delay varies by a tenth either way, but that alone lets no packet overtake another.
    u64 delay = link->delay - link->delay / 10 + draw_below(&link->random, link->delay / 5);
    link->last_arrival = larger(link->last_arrival, departure + delay);
    if (!draw_chance(&link->random, link->reordering)) return link->last_arrival;
    return link->last_arrival + draw_below(&link->random, link->reordering_delay);
}
