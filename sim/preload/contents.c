// What a power cut does to the contents and the lengths of files.
//
// Before each change, the old sectors and the old length are kept, until a sync makes the change
// durable. A power cut puts back all of them, or each sector with a chance of one half.
#include "sim.h"

enum { SECTOR = 512, PAGE = 4096 };

// The state of a range of a file before one change.
typedef struct Undo {
    struct Undo *older;
    u64 order;
    u64 time;
    bool is_abandoned; // a sync has failed to write the change, and no later one will
    u64 length;        // of the file
    u64 offset;
    u64 size;
    u8 bytes[];
} Undo;

typedef struct DirtyFile {
    struct DirtyFile *next;
    u64 inode;
    int last_writer;
    Undo *newest;
} DirtyFile;

static u64 round_up(u64 value, u64 unit) { return (value + unit - 1) / unit * unit; }

static DirtyFile *find_dirty(const Host *host, u64 inode) {
    DirtyFile *file = host->disk.dirty_files;
    while (file && file->inode != inode) file = file->next;
    return file;
}

static void forget_clean_files(Host *host) {
    DirtyFile **link = &host->disk.dirty_files;
    while (*link) {
        DirtyFile *file = *link;
        if (file->newest) {
            link = &file->next;
        } else {
            *link = file->next;
            deallocate(file);
        }
    }
}

static void remove_undo(Undo **link) {
    Undo *undo = *link;
    *link = undo->older;
    deallocate(undo);
}

// Reads through the program's own descriptor: closing another would release its `fcntl` locks.
static void read_padded(int fd, u8 *bytes, u64 size, u64 offset) {
    long count = real(SYS_pread64, fd, bytes, size, offset);
    if (count < 0) fail("a file that is written cannot be read, with error %ld", -count);
    memset(bytes + count, 0, size - count);
}

// Called before a range of a file or its length changes.
void keep_contents(Host *host, int fd, const struct stat *status, u64 offset, u64 size) {
    write_back(host);
    DirtyFile *file = find_dirty(host, status->st_ino);
    if (!file) {
        file = allocate(sizeof *file);
        *file = (DirtyFile){.next = host->disk.dirty_files, .inode = status->st_ino};
        host->disk.dirty_files = file;
    }
    u64 start = offset / SECTOR * SECTOR;
    u64 kept = size ? round_up(offset + size, SECTOR) - start : 0;
    Undo *undo = allocate(sizeof *undo + kept);
    *undo = (Undo){
        .older = file->newest,
        .order = ++world->order,
        .time = world->run.now,
        .length = status->st_size,
        .offset = start,
        .size = kept,
    };
    read_padded(fd, undo->bytes, kept, start);
    file->newest = undo;
    file->last_writer = self->process->pid;
}

// Makes the present contents of a range's pages durable, by changing what would be put back.
static void pin_range(Undo *first, int fd, u64 offset, u64 size) {
    for (Undo *undo = first; undo; undo = undo->older) {
        u64 start = larger(undo->offset, offset / PAGE * PAGE);
        u64 end = smaller(undo->offset + undo->size, round_up(offset + size, PAGE));
        if (start < end) read_padded(fd, undo->bytes + (start - undo->offset), end - start, start);
    }
}

// Makes the write with this order durable, as O_DSYNC does. If it has reached the end of the file,
// that length is durable too, even if the file was longer at its last sync.
void sync_range(Host *host, int fd, const struct stat *before, u64 order, u64 offset, u64 size) {
    DirtyFile *file = find_dirty(host, before->st_ino);
    if (!file) return;
    pin_range(file->newest, fd, offset, size);
    u64 end = offset + size;
    bool has_set_length = end >= (u64)before->st_size;
    for (Undo *undo = file->newest; undo; undo = undo->older) {
        if (undo->order <= order) undo->length = has_set_length ? end : larger(undo->length, end);
    }
}

static Undo *newest_abandoned(const DirtyFile *file) {
    Undo *undo = file->newest;
    while (undo && !undo->is_abandoned) undo = undo->older;
    return undo;
}

// Forgets the changes up to an order and a time. The abandoned ones stay, but must not undo these.
// They are all older than the others.
static void make_durable(const Host *host, DirtyFile *file, int fd, u64 order, u64 time) {
    Undo *abandoned = newest_abandoned(file);
    int own = abandoned && fd < 0 ? open_inode(host, file->inode, O_RDONLY) : -1;
    if (own >= 0) fd = own;
    Undo **link = &file->newest;
    while (*link != abandoned) {
        Undo *undo = *link;
        if (undo->order > order || undo->time > time) {
            link = &undo->older;
            continue;
        }
        if (abandoned && fd >= 0) pin_range(abandoned, fd, undo->offset, undo->size);
        remove_undo(link);
    }
    if (own >= 0) real(SYS_close, own);
}

// Makes a file's changes up to `order` durable. The inode 0 stands for all files, without an `fd`.
void sync_contents(Host *host, int fd, u64 inode, u64 order) {
    for (DirtyFile *file = host->disk.dirty_files; file; file = file->next) {
        if (!inode || file->inode == inode) make_durable(host, file, fd, order, NEVER);
    }
    forget_clean_files(host);
}

// Makes the changes up to a simulated time durable.
void write_back_contents(Host *host, u64 time) {
    for (DirtyFile *file = host->disk.dirty_files; file; file = file->next) {
        make_durable(host, file, -1, NEVER, time);
    }
    forget_clean_files(host);
}

// After a failed sync, Linux counts the pages as clean. They can still be read, but a later sync
// succeeds without writing them.
void abandon_contents(Host *host, u64 inode, u64 order) {
    DirtyFile *file = find_dirty(host, inode);
    for (Undo *undo = file ? file->newest : NULL; undo; undo = undo->older) {
        if (undo->order <= order) undo->is_abandoned = true;
    }
}

static void restore(Host *host, const DirtyFile *file, int fd, bool loses_all) {
    u64 *random = &host->disk.random;
    u64 length = real(SYS_lseek, fd, 0, SEEK_END);
    u64 lengths_seen = 1;
    for (const Undo *undo = file->newest; undo; undo = undo->older) {
        for (u64 at = 0; at < undo->size; at += SECTOR) {
            if (!loses_all && draw_below(random, 2)) continue;
            real(SYS_pwrite64, fd, undo->bytes + at, SECTOR, undo->offset + at);
            world->run.lost_sectors++;
        }
        // Each length that the file has had since its last sync is equally likely.
        if (undo->is_abandoned) continue;
        if (loses_all || draw_below(random, ++lengths_seen) == 0) length = undo->length;
    }
    real(SYS_ftruncate, fd, length);
    touch(host, fd);
}

// Undoes changes of the files that a process has written last, or of all if `writer` is 0.
void lose_contents(Host *host, int writer, bool loses_all) {
    for (DirtyFile *file = host->disk.dirty_files; file; file = file->next) {
        if (writer && file->last_writer != writer) continue;
        long fd = open_inode(host, file->inode, O_WRONLY);
        if (fd >= 0) {
            restore(host, file, fd, loses_all);
            real(SYS_close, fd);
        }
        while (file->newest) remove_undo(&file->newest);
    }
    forget_clean_files(host);
}
