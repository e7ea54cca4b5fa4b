// Memory that all processes share. Blocks have sizes that are powers of two, with a free list for
// each size.
#include "sim.h"

typedef struct Block {
    struct Block *next_free;
    u64 size_class;
} Block;

// Returns memory that is not initialized.
void *allocate(u64 size) {
    if (size >= WORLD_BYTES / 2) fail("%lu bytes are too many to keep at once", size);
    u64 size_class = 64 - __builtin_clzl(sizeof(Block) + size - 1);
    Block *block = world->free_blocks[size_class];
    if (block) {
        world->free_blocks[size_class] = block->next_free;
        return block + 1;
    }
    block = (Block *)(world->arena + world->arena_used);
    world->arena_used += 1ul << size_class;
    if (sizeof(World) + world->arena_used > WORLD_BYTES) {
        fail("too many bytes are under way or not synced");
    }
    block->size_class = size_class;
    return block + 1;
}

void deallocate(void *memory) {
    Block *block = (Block *)memory - 1;
    block->next_free = world->free_blocks[block->size_class];
    world->free_blocks[block->size_class] = block;
}
