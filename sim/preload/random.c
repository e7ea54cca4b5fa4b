// Random numbers. Each host, disk, link and process has a stream of its own, which is derived from
// the seed and from names. So what one of them draws does not change what another one gets.
#include "sim.h"

// Mixes the bits of a number. This is the output function of SplitMix64.
u64 scramble(u64 value) {
    value = (value ^ value >> 30) * 0xbf58476d1ce4e5b9;
    value = (value ^ value >> 27) * 0x94d049bb133111eb;
    return value ^ value >> 31;
}

static u64 draw(u64 *stream) {
    *stream += 0x9e3779b97f4a7c15;
    return scramble(*stream);
}

// Returns the start of the stream that has this name.
u64 derive_seed(u64 seed, const char *name) {
    seed = draw(&seed);
    for (; *name; name++) seed = scramble(seed + (u8)*name);
    return seed;
}

u64 draw_below(u64 *stream, u64 bound) { return bound ? draw(stream) % bound : 0; }

// Draws from half of the mean to one and a half times the mean.
u64 draw_around(u64 *stream, u64 mean) { return mean / 2 + draw_below(stream, mean); }

bool draw_chance(u64 *stream, u64 probability) {
    return probability && draw_below(stream, CERTAIN) < probability;
}

// Gives the calling process what it asks of `getrandom` or /dev/urandom.
void fill_random(u8 *bytes, u64 size) {
    for (u64 at = 0; at < size; at += sizeof(u64)) {
        u64 word = draw(&self->process->random);
        memcpy(bytes + at, &word, smaller(size - at, sizeof word));
    }
}
