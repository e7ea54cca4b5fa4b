// Hosts, and their power. A host has an address, ports, a clock, a disk and processes.
#include "sim.h"

Host *find_host(const char *name) {
    for (Host *host = world->hosts; host < world->hosts + world->hosts_used; host++) {
        if (strcmp(host->name, name) == 0) return host;
    }
    return NULL;
}

// Adds a host that is switched on. The caller has checked its name, and that there is room.
Host *add_host(const char *name, Address address) {
    Host *host = &world->hosts[world->hosts_used++];
    snprintf(host->name, sizeof host->name, "%s", name);
    host->address = address;
    host->seed = derive_seed(world->run.seed, name);
    host->random = derive_seed(host->seed, "scheduler");
    boot_clock(host, true_wall_time());
    seed_links(host);
    mount_disk(host);
    return host;
}

// Cuts the power of a host other than that of the calling process.
void power_off(Host *host, bool loses_all) {
    if (host->is_off) return;
    host->is_off = true;
    // This comes first, or the ends of the processes would close their connections.
    abandon_sockets(host);
    for (Process *it = world->processes; it < world->processes + PROCESSES; it++) {
        if (it->host == host) kill_process(it);
    }
    lose_unsynced(host, loses_all);
}

// Lets a host run processes again. Its wall clock has gone on, and its monotonic one starts anew.
void power_on(Host *host) {
    if (!host->is_off) return;
    host->is_off = false;
    boot_clock(host, host_time(host, true));
}
