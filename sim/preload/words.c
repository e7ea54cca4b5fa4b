// The words of the control language: names, and numbers with units. See `words.h`.
#include "words.h"

#define SPACES " \t\r"
// No number is larger, so that sums of times do not overflow. As a duration it is ten years.
#define LARGEST (315360000 * SECOND)

typedef struct {
    const char *name;
    u64 value;
} Unit;

void reject(Line *line, const char *error) {
    if (!line->error) line->error = error;
}

// A `#` starts a comment.
bool has_word(Line *line) {
    line->rest += strspn(line->rest, SPACES);
    return *line->rest && *line->rest != '#';
}

bool is_complete(Line *line) {
    if (has_word(line)) reject(line, "the line has too many words");
    return !line->error;
}

// Consumes the next word if it is this one.
bool skip_word(Line *line, const char *word) {
    u64 length = strlen(word);
    if (!has_word(line) || strcspn(line->rest, SPACES) != length) return false;
    if (strncmp(line->rest, word, length) != 0) return false;
    line->rest += length;
    return true;
}

const char *take_word(Line *line) {
    if (!has_word(line)) {
        reject(line, "the line has too few words");
        return "";
    }
    const char *word = line->rest;
    line->rest += strcspn(word, SPACES);
    if (*line->rest) *line->rest++ = 0;
    return word;
}

// Returns the place of the next word in a list that ends with null.
int take_choice(Line *line, const char *const *choices, const char *error) {
    const char *word = take_word(line);
    for (int i = 0; choices[i]; i++) {
        if (strcmp(word, choices[i]) == 0) return i;
    }
    reject(line, error);
    return 0;
}

Host *take_host(Line *line) {
    Host *host = find_host(take_word(line));
    if (!host) reject(line, "there is no such host");
    return host ?: world->hosts;
}

// Reads a decimal number, which may have a fraction, and one of the units in a list that ends with
// null. Zero needs no unit.
static u64 take_number(Line *line, const Unit *units, const char *error) {
    const char *next = take_word(line);
    __uint128_t digits = 0;
    u64 divisor = 1;
    int count = 0;
    bool is_fraction = false;
    for (; count < 18; next++) {
        if (*next == '.' && !is_fraction) {
            is_fraction = true;
            continue;
        }
        if (*next < '0' || *next > '9') break;
        digits = digits * 10 + (*next - '0');
        if (is_fraction) divisor *= 10;
        count++;
    }
    if (count > 0 && digits == 0 && !*next) return 0;
    for (const Unit *unit = units; unit->name && count > 0; unit++) {
        __uint128_t value = digits * unit->value / divisor;
        if (strcmp(next, unit->name) == 0 && value <= LARGEST) return value;
    }
    reject(line, error);
    return 0;
}

u64 take_count(Line *line) {
    static const Unit UNITS[] = {{"", 1}, {0}};
    return take_number(line, UNITS, "a number is expected");
}

u64 take_bytes(Line *line) {
    static const Unit UNITS[] = {
        {"", 1},          {"kB", 1000},     {"MB", 1000000},  {"GB", 1000000000},
        {"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {0},
    };
    return take_number(line, UNITS, "a size is expected, such as 1500 or 64MiB");
}

u64 take_duration(Line *line) {
    static const Unit UNITS[] = {
        {"ns", 1},          {"us", MICRO},        {"ms", MILLI}, {"s", SECOND},
        {"m", 60 * SECOND}, {"h", 3600 * SECOND}, {0},
    };
    return take_number(line, UNITS, "a duration is expected, such as 20ms or 1.5s");
}

// Returns a percentage in billionths.
u64 take_chance(Line *line) {
    static const Unit UNITS[] = {{"%", CERTAIN / 100}, {0}};
    u64 chance = take_number(line, UNITS, "a percentage is expected, such as 0.5%");
    if (chance > CERTAIN) reject(line, "the percentage is above 100%");
    return chance;
}

// Reads a number of some kind that may have a sign.
i64 take_signed(Line *line, u64 (*take)(Line *)) {
    bool has_sign = has_word(line) && (*line->rest == '-' || *line->rest == '+');
    bool is_negative = has_sign && *line->rest++ == '-';
    i64 value = take(line);
    return is_negative ? -value : value;
}
