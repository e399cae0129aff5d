/* load.h: sends any number of statements as one transaction, in batches, so that an import takes effect as a whole or
 * not at all. Inside an open transaction it uses a savepoint. */
#ifndef HF_SHELL_LOAD_H
#define HF_SHELL_LOAD_H

#include "shell/session.h"

struct load;

/* Adds all statements, and runs again if a failover has rolled them back. Returns false after load_add has, or after
 * it has printed an error. */
typedef bool (*load_fill_cb)(struct load *l, void *data);

/* The origin of a statement, for a message. */
struct load_place {
    const char *name; /* of a file or a table; it must outlive load_run */
    uint64_t line;    /* 0 = none */
};

/* Prints any error, and returns the exit code. `changes` receives the rows that the counted statements changed. */
int load_run(struct session *s, load_fill_cb fill, void *data, uint64_t *changes);
/* A statement with arguments is counted. */
bool load_add(struct load *l, struct hf_slice sql, struct hf_slice args, struct load_place place);

/* Prints a message with its control characters escaped, because it may quote a file. */
void load_report(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Appends `before`, and then an identifier in quotes. */
void load_put_name(struct hf_buf *out, const char *before, const char *name);

#endif
