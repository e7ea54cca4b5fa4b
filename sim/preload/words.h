// Reads the words of one line of the control language.
//
// Each `take_…` consumes one word. If that is missing or wrong, it notes the line's first error and
// returns some value. So a command takes all its words, and acts only if `is_complete` agrees.
#pragma once
#include "sim.h"

typedef struct {
    char *rest;
    const char *error;
} Line;

void reject(Line *line, const char *error);
bool has_word(Line *line);
bool is_complete(Line *line);
bool skip_word(Line *line, const char *word);
const char *take_word(Line *line);
int take_choice(Line *line, const char *const *choices, const char *error);
Host *take_host(Line *line);
u64 take_count(Line *line);
u64 take_bytes(Line *line);
u64 take_duration(Line *line);
u64 take_chance(Line *line);
i64 take_signed(Line *line, u64 (*take)(Line *));

// These run the rest of a line and return true, or return false if they do not know the command.
bool run_link_command(const char *command, Line *line);
bool run_host_command(const char *command, Line *line);
