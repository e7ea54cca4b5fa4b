// Walks the directories of a disk. The records of changes know files by their inodes, which a
// renaming does not change, so a power cut has to search for them.
#include "sim.h"
#include <dirent.h>

typedef struct {
    int fd;
    long size;
    long at;
    _Alignas(struct dirent64) char buffer[1024];
} Listing;

// Returns the next entry other than "." and "..", or null.
static const struct dirent64 *next_entry(Listing *listing) {
    for (;;) {
        if (listing->at == listing->size) {
            long size = real(SYS_getdents64, listing->fd, listing->buffer, sizeof listing->buffer);
            if (size <= 0) return NULL;
            listing->size = size;
            listing->at = 0;
        }
        const struct dirent64 *entry = (void *)(listing->buffer + listing->at);
        listing->at += entry->d_reclen;
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) return entry;
    }
}

static int open_directory(int parent, const char *name) {
    return real(SYS_openat, parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
}

static long search(int parent, const char *name, u64 inode, int flags) {
    Listing listing = {.fd = open_directory(parent, name)};
    long found = -ENOENT;
    while (found < 0) {
        const struct dirent64 *entry = next_entry(&listing);
        if (!entry) break;
        if (entry->d_ino == inode) found = real(SYS_openat, listing.fd, entry->d_name, flags);
        else if (entry->d_type == DT_DIR) found = search(listing.fd, entry->d_name, inode, flags);
    }
    real(SYS_close, listing.fd);
    return found;
}

// Opens a file or a directory of a host's disk, or returns an error if it has no name.
long open_inode(const Host *host, u64 inode, int flags) {
    char root[64];
    snprintf(root, sizeof root, ROOT "%s", host->name);
    struct stat status;
    real(SYS_stat, root, &status);
    if (status.st_ino == inode) return real(SYS_open, root, flags);
    return search(AT_FDCWD, root, inode, flags);
}

bool is_empty_directory(int parent, const char *name) {
    Listing listing = {.fd = open_directory(parent, name)};
    bool is_empty = listing.fd >= 0 && !next_entry(&listing);
    real(SYS_close, listing.fd);
    return is_empty;
}

// Removes a file, or a directory with all that is in it.
void remove_tree(int parent, const char *name) {
    if (real(SYS_unlinkat, parent, name, 0) != -EISDIR) return;
    Listing listing = {.fd = open_directory(parent, name)};
    for (const struct dirent64 *it = next_entry(&listing); it; it = next_entry(&listing)) {
        remove_tree(listing.fd, it->d_name);
    }
    real(SYS_close, listing.fd);
    real(SYS_unlinkat, parent, name, AT_REMOVEDIR);
}
