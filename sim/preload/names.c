// What a power cut does to creations, renamings and removals.
//
// Each is recorded until a sync of its directory makes it durable. As POSIX allows, a sync of the
// file itself does not. Until then, a removed or replaced file is kept in the disk's lost+found. A
// power cut undoes all changes or the newest few, from the newest back. A renaming is atomic.
#include "sim.h"

// A name in a directory.
typedef struct {
    u64 directory; // its inode
    char name[NAME_MAX + 1];
} Entry;

typedef struct NameChange {
    struct NameChange *older;
    enum { CREATED, REMOVED, RENAMED, EXCHANGED } kind;
    u64 order;
    u64 time;
    Entry entry;
    Entry source;   // of a renaming; otherwise it equals `entry`
    u64 kept_inode; // what the entry named before, or 0
} NameChange;

// The path of a file in lost+found.
typedef struct {
    char text[96];
} KeptPath;

static KeptPath kept_path(const Host *host, u64 order) {
    KeptPath path;
    snprintf(path.text, sizeof path.text, ROOT "%s/lost+found/%lu", host->name, order);
    return path;
}

// Finds the entry that a path names. Returns its host, or null if it is on no simulated disk.
static Host *locate(int directory, const char *path, Entry *entry) {
    char parent[PATH_MAX];
    u64 end = strnlen(path, sizeof parent);
    if (end + 1 >= sizeof parent) return NULL;
    while (end > 0 && path[end - 1] == '/') end--;
    u64 start = end;
    while (start > 0 && path[start - 1] != '/') start--;
    if (start == end || end - start > NAME_MAX) return NULL;
    snprintf(entry->name, sizeof entry->name, "%.*s", (int)(end - start), path + start);
    memcpy(parent, path, start);
    strcpy(parent + start, ".");
    struct stat status;
    if (real(SYS_newfstatat, directory, parent, &status, 0)) return NULL;
    entry->directory = status.st_ino;
    return host_of_device(status.st_dev);
}

// Returns the host on whose disk a path would be created, or null.
Host *host_of_parent(int directory, const char *path) {
    Entry entry;
    return locate(directory, path, &entry);
}

static void record(Host *host, NameChange change) {
    write_back(host);
    NameChange *copy = allocate(sizeof *copy);
    *copy = change;
    copy->older = host->disk.name_changes;
    copy->time = world->run.now;
    host->disk.name_changes = copy;
}

// Called after a file, a link or a directory has been created.
void record_creation(int directory, const char *path) {
    NameChange change = {.kind = CREATED, .order = ++world->order};
    Host *host = locate(directory, path, &change.entry);
    change.source = change.entry;
    if (host) record(host, change);
}

static long remove_name(int directory, const char *path, int flags) {
    NameChange change = {.kind = REMOVED, .order = ++world->order};
    Host *host = locate(directory, path, &change.entry);
    struct stat old;
    bool exists = host && !real(SYS_newfstatat, directory, path, &old, AT_SYMLINK_NOFOLLOW);
    bool is_removable = exists && !S_ISDIR(old.st_mode);
    if (exists && flags & AT_REMOVEDIR) is_removable = is_empty_directory(directory, path);
    if (!is_removable) return real(SYS_unlinkat, directory, path, flags);
    KeptPath kept = kept_path(host, change.order);
    long error = real(SYS_renameat, directory, path, AT_FDCWD, kept.text);
    if (error) return error;
    change.source = change.entry;
    change.kept_inode = old.st_ino;
    record(host, change);
    return 0;
}

static long rename_name(int from_directory, const char *from, int to_directory, const char *to,
                        u32 flags) {
    bool is_exchange = flags & RENAME_EXCHANGE;
    NameChange change = {.kind = is_exchange ? EXCHANGED : RENAMED, .order = ++world->order};
    Host *host = locate(to_directory, to, &change.entry);
    struct stat moved;
    struct stat old;
    bool is_tracked = host && host == locate(from_directory, from, &change.source)
                      && !real(SYS_newfstatat, from_directory, from, &moved, AT_SYMLINK_NOFOLLOW);
    bool replaces = is_tracked && !is_exchange
                    && !real(SYS_newfstatat, to_directory, to, &old, AT_SYMLINK_NOFOLLOW);
    if (!is_tracked || (replaces && old.st_ino == moved.st_ino)) {
        return real(SYS_renameat2, from_directory, from, to_directory, to, flags);
    }
    KeptPath kept = kept_path(host, change.order);
    if (replaces) {
        change.kept_inode = old.st_ino;
        if (S_ISDIR(old.st_mode)) real(SYS_mkdir, kept.text, old.st_mode); // it must be empty
        else real(SYS_linkat, to_directory, to, AT_FDCWD, kept.text, 0);
    }
    long error = real(SYS_renameat2, from_directory, from, to_directory, to, flags);
    if (error) remove_tree(AT_FDCWD, kept.text);
    else record(host, change);
    return error;
}

static void forget(const Host *host, NameChange **link) {
    NameChange *change = *link;
    *link = change->older;
    if (change->kept_inode) remove_tree(AT_FDCWD, kept_path(host, change->order).text);
    deallocate(change);
}

// Makes a directory's changes up to `order` durable. The directory 0 stands for all.
void sync_names(Host *host, u64 directory, u64 order) {
    NameChange **link = &host->disk.name_changes;
    while (*link) {
        const NameChange *change = *link;
        u64 to = change->entry.directory;
        u64 from = change->source.directory;
        if (change->order > order || (directory && to != directory && from != directory)) {
            link = &(*link)->older;
            continue;
        }
        u64 renamed_at = change->order;
        forget(host, link);
        if (!directory || to == from) continue;
        // A move between directories depends on the earlier changes of both.
        sync_names(host, to == directory ? from : to, renamed_at);
        link = &host->disk.name_changes;
    }
}

// Makes the changes up to a simulated time durable.
void write_back_names(Host *host, u64 time) {
    NameChange **link = &host->disk.name_changes;
    while (*link && (*link)->time > time) link = &(*link)->older;
    while (*link) forget(host, link);
}

static void undo(const Host *host, const NameChange *change) {
    int to = open_inode(host, change->entry.directory, O_PATH);
    int from = open_inode(host, change->source.directory, O_PATH);
    const char *name = change->entry.name;
    KeptPath kept = kept_path(host, change->order);
    if (change->kind == CREATED) remove_tree(to, name);
    if (change->kind == RENAMED || change->kind == EXCHANGED) {
        u32 flags = change->kind == EXCHANGED ? RENAME_EXCHANGE : RENAME_NOREPLACE;
        real(SYS_renameat2, to, name, from, change->source.name, flags);
    }
    if (change->kept_inode) real(SYS_renameat2, AT_FDCWD, kept.text, to, name, RENAME_NOREPLACE);
    real(SYS_close, to);
    real(SYS_close, from);
    world->run.lost_names++;
}

void lose_names(Host *host, bool loses_all) {
    NameChange **newest = &host->disk.name_changes;
    u64 count = 0;
    for (const NameChange *it = *newest; it; it = it->older) count++;
    u64 lost = loses_all ? count : draw_below(&host->disk.random, count + 1);
    for (u64 i = 0; i < count; i++) {
        if (i < lost) undo(host, *newest);
        forget(host, newest);
    }
}

// Returns how many of a file's links are in lost+found, and must not be counted.
u32 kept_links(const Host *host, u64 inode) {
    u32 count = 0;
    for (const NameChange *it = host->disk.name_changes; it; it = it->older) {
        count += it->kept_inode == inode;
    }
    return count;
}

// Returns the space of the files that are only in lost+found. Programs see it as free.
u64 kept_space(const Host *host) {
    u64 bytes = 0;
    for (const NameChange *it = host->disk.name_changes; it; it = it->older) {
        struct stat file;
        if (!it->kept_inode || real(SYS_lstat, kept_path(host, it->order).text, &file)) continue;
        if (file.st_nlink == 1) bytes += file.st_blocks * 512;
    }
    return bytes;
}

static long create(long number, const long *args, int directory, long path) {
    long error = pass_on(number, args);
    if (!error) record_creation(directory, (const char *)path);
    return error;
}

long name_call(long number, const long *args) {
    const char *first = (const char *)args[0];
    const char *second = (const char *)args[1];
    switch (number) {
    case SYS_mkdir: return create(number, args, AT_FDCWD, args[0]);
    case SYS_mkdirat: return create(number, args, args[0], args[1]);
    case SYS_link:
    case SYS_symlink: return create(number, args, AT_FDCWD, args[1]);
    case SYS_linkat: return create(number, args, args[2], args[3]);
    case SYS_symlinkat: return create(number, args, args[1], args[2]);
    case SYS_unlink: return remove_name(AT_FDCWD, first, 0);
    case SYS_rmdir: return remove_name(AT_FDCWD, first, AT_REMOVEDIR);
    case SYS_unlinkat: return remove_name(args[0], second, args[2]);
    case SYS_rename: return rename_name(AT_FDCWD, first, AT_FDCWD, second, 0);
    case SYS_renameat: return rename_name(args[0], second, args[2], (char *)args[3], 0);
    case SYS_renameat2: return rename_name(args[0], second, args[2], (char *)args[3], args[4]);
    }
    return UNHANDLED;
}
