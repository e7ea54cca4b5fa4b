// The control file, by which a program in the simulation injects faults. `sim/README.md` describes
// its language.
//
// A line takes effect before the write of its newline returns. A wrong line changes nothing: the
// write fails with EINVAL, and the reason goes to the writer's standard error.
#include "words.h"

enum { LONGEST_LINE = 255 };

// Returns null, or what is wrong with the line.
static const char *run_line(const char *text) {
    char words[LONGEST_LINE + 1];
    if (strlen(text) > LONGEST_LINE) return "the line is too long";
    strcpy(words, text);
    Line line = {.rest = words};
    if (!has_word(&line)) return NULL;
    const char *command = take_word(&line);
    if (!run_link_command(command, &line) && !run_host_command(command, &line)) {
        return "there is no such command";
    }
    return line.error;
}

// Runs the lines that the launcher was given, before the first program starts.
void run_setup(void) {
    long file = real(SYS_open, HOME "setup", O_RDONLY);
    long size = real(SYS_lseek, file, 0, SEEK_END);
    if (size < 0) fail("the launcher has left no file of control lines");
    char *text = allocate(size + 1);
    real(SYS_pread64, file, text, size, 0);
    real(SYS_close, file);
    text[size] = 0;
    char *rest = NULL;
    for (char *line = strtok_r(text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
        const char *error = run_line(line);
        if (error) fail("`%s`: %s", line, error);
    }
    deallocate(text);
}

static void complain(const char *line, const char *error) {
    char text[2 * LONGEST_LINE];
    snprintf(text, sizeof text, "sim: `%.*s`: %s\n", LONGEST_LINE, line, error);
    long args[6] = {2, (long)text, strlen(text)};
    Object *stream = object_of(2);
    if (!stream) file_call(SYS_write, args);
    else if (stream->kind != CONTROL) transfer_call(stream, SYS_write, args);
}

// Appends what is written to the unfinished line in the inbox, and takes both as one string.
static char *take_text(Object *control, const struct msghdr *header) {
    push(&control->inbox, gather(DATA, header, 0, total_size(header)));
    u64 size = 0;
    for (const Message *it = control->inbox.first; it; it = it->next) size += it->size;
    char *text = allocate(size + 1);
    char *end = text;
    for (const Message *it = control->inbox.first; it; it = it->next) {
        end = mempcpy(end, it->bytes, it->size);
    }
    *end = 0;
    clear(&control->inbox);
    return text;
}

long write_control(Object *control, const struct msghdr *header) {
    char *text = take_text(control, header);
    char *line = text;
    const char *error = NULL;
    for (char *end = strchr(line, '\n'); end && !error; end = strchr(line, '\n')) {
        *end = 0;
        error = run_line(line);
        if (error) complain(line, error);
        line = end + 1;
    }
    if (*line && !error) {
        Message *unfinished = new_message(DATA, strlen(line));
        memcpy(unfinished->bytes, line, unfinished->size);
        push(&control->inbox, unfinished);
    }
    deallocate(text);
    block_until(world->run.now); // the writer may have paused or stalled itself
    return error ? -EINVAL : (long)total_size(header);
}
