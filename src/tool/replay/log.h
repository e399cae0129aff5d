/* log.h: declarations shared by the files of `holdfast log`.
 *
 *   log.c          options, the choice of the entries, and the merge of the shards
 *   log_print.c    filters, and the lines for commands
 *   log_outcome.c  what a replay reveals about the parts of a command, and the outcomes of calls
 *   log_effects.c  the lines of --effects */
#ifndef HF_REPLAY_LOG_H
#define HF_REPLAY_LOG_H

#include "replay/render.h"

#include <stdio.h>

struct hf_replay_step;

/* Each list has patterns as hf_buf_put_slice writes them. An empty list selects everything. */
struct log_filter {
    struct hf_buf keys, topics, sql_databases, commands, users, functions;
    uint64_t first_index, last_index;
    uint32_t first_command, last_command; /* in those two entries, from 1; 0 = all */
    int64_t since_ms, until_ms;
    const char *tenant; /* NULL = all, and the root */
    bool shows_all, is_root_only;
};

/* What applying has made of one command. */
struct log_outcome {
    bool is_known, has_missed;
    struct hf_slice reply; /* of the client, if apply has decided it */
    struct hf_slice feed;
    struct hf_buf parts; /* private */
};

/* The summary of a call. */
struct log_call {
    struct hf_slice function, arguments, version; /* the last has digits only, and may be empty */
    struct hf_slice outcome, message;
    struct hf_slice result; /* both, as the leader wrote them */
};

struct log_printer {
    struct log_filter filter;
    bool is_json, is_full;
    bool names_shard; /* in each position */
    uint32_t shard;
    FILE *to;
    bool is_spooled; /* each line follows its struct log_spooled */
    int64_t line_ms; /* the time of `line` */
    uint64_t n_lines, n_unreadable;
    bool lacks_outcomes; /* an entry that log_needs_replay was printed without one */
    bool has_named_key;  /* some line is not one for all keys */
    int write_error;     /* an errno; nothing more is printed after it */
    void (*before_line)(void *data);
    void *data;
    /* private */
    struct hf_renderer *renderer, *scripted;
    struct hf_buf line, name, call;
    struct log_outcome outcome;
};

struct log_spooled {
    int64_t time_ms;
    uint64_t len;
};

/* Where a line comes from. */
struct log_place {
    uint64_t index;
    uint32_t command; /* from 1; 0 = the entry itself */
    int64_t time_ms;
    struct hf_slice user; /* empty = unknown */
    uint64_t realm;
    struct hf_slice tenant; /* of the realm, or the one that a command of the root changes; empty = none or unknown */
};

/* Whether the selected lines of the entry depend on what applying it did: they belong to a call, or to records that SQL
 * or a script may have appended. */
bool log_needs_replay(struct log_printer *p, const struct hf_log_entry *e, int64_t time_ms);
/* `step` is that of the entry, with HF_FEED_PARTS, or NULL. */
void log_print_entry(struct log_printer *p, const struct hf_log_entry *e, int64_t time_ms,
                     const struct hf_replay_step *step);
void log_print_effects(struct log_printer *p, const struct hf_replay_step *step);
void log_printer_free(struct log_printer *p);

/* ---- log_outcome.c ---- */

/* For the command at this position, from 0. It borrows from the step. */
void log_outcome_load(struct log_outcome *o, const struct hf_replay_step *step, uint32_t position, uint16_t op);
/* Whether a part of that command took effect. The first argument is the outcome; NULL is the whole command. */
bool log_was_applied(const void *outcome, const void *part);
/* Renders the records that a script has appended. */
void log_render_appended(const struct log_outcome *o, const void *script, struct hf_renderer *r, hf_render_cb cb,
                         void *data);
/* Parses the summary, and replaces the leader's outcome unless the log has confirmed it. */
struct log_call log_call_of(const struct log_outcome *o, const struct hf_rendered *c, struct hf_slice summary);

/* ---- for log_effects.c ---- */

void log_render(struct log_printer *p, uint16_t op, struct hf_slice payload, hf_render_cb cb, void *data);
/* The user to show for a sender in an entry. */
struct hf_slice log_user(struct hf_slice sender, unsigned flags);
bool log_matches(const struct hf_buf *patterns, struct hf_slice text);
bool log_selects_place(const struct log_filter *f, const struct log_place *place);
/* Whether --command matches the first word of this text, or the first two. */
bool log_selects_name(const struct log_filter *f, struct hf_slice text);
/* Appends up to n_max words of a command, and further keys that match the filter. */
void log_put_words(const struct log_printer *p, struct hf_buf *out, const struct hf_rendered *c, uint32_t n_max);
/* Begins p->line with the columns or members that all lines have; the other function ends and prints it. */
void log_begin_line(struct log_printer *p, const struct log_place *place, unsigned database);
void log_end_line(struct log_printer *p);

#endif
