// A host's disk. It is a real tmpfs of its own, so maps, locks and a lack of space work as they
// are. What a sync adds is simulated: the time that it takes, and that a power cut no longer undoes
// the changes. `contents.c` and `names.c` keep what is needed to undo them.
#include "sim.h"
#include <sys/mount.h>
#include <sys/statfs.h>

#define DEFAULT_SIZE (8ul << 30)
#define DEFAULT_SYNC_TIME MILLI
// A change of this age is durable without a sync. Linux usually takes half as long.
#define WRITE_BACK_AGE (60 * SECOND)

static void mount_with_size(const Host *host, u64 flags, u64 size) {
    char path[64];
    char options[64];
    snprintf(path, sizeof path, ROOT "%s", host->name);
    snprintf(options, sizeof options, "size=%lu,nr_inodes=1000000", size);
    long error = real(SYS_mount, "sim", path, "tmpfs", flags, options);
    if (error) fail("the disk of %s cannot be mounted, with error %ld", host->name, -error);
}

void mount_disk(Host *host) {
    char path[64];
    snprintf(path, sizeof path, ROOT "%s", host->name);
    real(SYS_mkdir, path, 0755);
    mount_with_size(host, 0, DEFAULT_SIZE);
    struct stat root;
    real(SYS_stat, path, &root);
    host->disk = (Disk){
        .device = root.st_dev,
        .random = derive_seed(host->seed, "disk"),
        .sync_time = DEFAULT_SYNC_TIME,
        .has_direct_io = true,
        .size = DEFAULT_SIZE,
    };
    snprintf(path, sizeof path, ROOT "%s/lost+found", host->name);
    real(SYS_mkdir, path, 0700);
    // A tmpfs of size 0 has no limit. With this file, even an empty disk can be made full.
    snprintf(path, sizeof path, ROOT "%s/lost+found/reserved", host->name);
    long reserved = real(SYS_open, path, O_WRONLY | O_CREAT, 0600);
    real(SYS_write, reserved, "", 1);
    real(SYS_close, reserved);
}

// Returns null for a file that is on no simulated disk.
Host *host_of_device(u64 device) {
    for (Host *host = world->hosts; host < world->hosts + world->hosts_used; host++) {
        if (host->disk.device == device) return host;
    }
    return NULL;
}

static u64 used_space(const Host *host) {
    char path[64];
    snprintf(path, sizeof path, ROOT "%s", host->name);
    struct statfs space;
    real(SYS_statfs, path, &space);
    return (space.f_blocks - space.f_bfree) * space.f_bsize;
}

// Resizes the disk so that this much is free.
void set_free_space(Host *host, u64 bytes) {
    // A tmpfs cannot be smaller than its files, among which are the removed ones.
    if (kept_space(host) > bytes) write_back_names(host, NEVER);
    host->disk.size = used_space(host) - kept_space(host) + bytes;
    mount_with_size(host, MS_REMOUNT, host->disk.size);
}

void set_syncs(Host *host, int behaviour) {
    host->disk.syncs = behaviour;
    wake_by_key((u64)&host->disk, INT_MAX);
}

// Waits as long as a sync takes, and returns 0 or -EIO. Signals do not interrupt this.
long await_sync(Host *host) {
    Disk *disk = &host->disk;
    sleep_until(world->run.now + draw_around(&disk->random, disk->sync_time));
    while (disk->syncs == SYNCS_HANG) {
        wait_for_key((u64)disk);
        block_until(NEVER);
    }
    wait_for_key(0);
    return draw_chance(&disk->random, disk->sync_errors) ? -EIO : 0;
}

// Makes old changes durable, which also bounds the memory that they take.
void write_back(Host *host) {
    u64 now = world->run.now;
    if (now < WRITE_BACK_AGE || now < host->disk.next_write_back) return;
    if (host->disk.syncs == SYNCS_HANG) return;
    host->disk.next_write_back = now + SECOND;
    write_back_contents(host, now - WRITE_BACK_AGE);
    write_back_names(host, now - WRITE_BACK_AGE);
}

// Undoes all changes that are not durable, or a random part of them.
void lose_unsynced(Host *host, bool loses_all) {
    write_back(host);
    // The old contents may need more space than is free.
    mount_with_size(host, MS_REMOUNT, host->disk.size + WORLD_BYTES);
    lose_contents(host, 0, loses_all);
    lose_names(host, loses_all);
    mount_with_size(host, MS_REMOUNT, larger(host->disk.size, used_space(host)));
}
