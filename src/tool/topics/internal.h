/* internal.h: declarations shared by `holdfast topic`, `produce`, `consume` and `group`. They use the Redis port, and
 * only commands that any client may send. Single-threaded; all calls block. */
#ifndef HF_TOPICS_INTERNAL_H
#define HF_TOPICS_INTERNAL_H

#include "tool/client.h"
#include "tool/options.h"

#define TOPICS_NO_PARTITION         UINT64_MAX
#define TOPICS_OPTION_PARTITION(to) {"--partition", .number = (to), .high = INT32_MAX}

/* ---- request.c ----------------------------------------------------------------------------------- */

/* Words in the form of RESP. */
struct topics_words {
    struct hf_buf bytes;
    uint32_t n;
    size_t last_len; /* of the word that was added last */
};
void topics_word(struct topics_words *w, struct hf_slice word);
/* Appends one word for each letter: s is a C string and i an int64_t. */
void topics_add(struct topics_words *w, const char *letters, ...);
/* The key of a record. */
struct topics_key {
    bool exists;
    uint32_t hash; /* its remainder by the number of partitions is the partition */
};
/* Returns the key that is the last word. */
struct topics_key topics_last_key(const struct topics_words *w);
/* Appends the number of words of `command` and then the words, as HF.TXN expects. Empties `command`. */
void topics_nest(struct topics_words *w, struct topics_words *command);

enum topics_request_flags {
    TOPICS_REPEATABLE = 1 << 0,   /* after a failover it is sent again, until --timeout is over */
    TOPICS_KEEPS_ERRORS = 1 << 1, /* the caller handles error replies */
};

/* Commands that are sent together, and their replies. Zero it and set `tool`. */
struct topics_request {
    struct hf_tool *tool;
    struct topics_words words; /* of the next command */
    struct hf_tool_request request;
    redisReply **replies; /* those of `request` */
};
/* Ends a command. topics_send ends the last one itself. */
void topics_end_command(struct topics_request *r);
/* Sends the commands and replaces the replies. Returns the exit code, after printing an error if it is not 0. */
int topics_send(struct topics_request *r, unsigned flags);
/* Returns `code`. */
int topics_finish(struct topics_request *r, int code);

/* Accessors that return an empty value if the reply, which may be NULL, has another form. */
int64_t topics_int(const redisReply *reply);
struct hf_slice topics_bytes(const redisReply *reply); /* the pointer is NULL unless it is a string */
/* Replaces `out` by the gaps of a partition in HF.TOPIC OFFSETS, in the form of batch/gaps.h. */
void topics_gaps(const redisReply *partition, struct hf_buf *out);
/* Prints the reply and returns HF_TOOL_FAILED if it is an error; otherwise returns HF_TOOL_OK. */
int topics_check(const redisReply *reply);

/* ---- output.c ------------------------------------------------------------------------------------ */

/* Appends a JSON string, null for a NULL pointer, or {"hex":"..."} for bytes that are not UTF-8. */
void topics_put_json(struct hf_buf *out, struct hf_slice bytes);
/* Writes the buffer to standard output and empties it. Returns false on failure, after printing an error unless errno
 * is EPIPE. */
bool topics_flush(struct hf_buf *out);
/* The same, but frees the buffer and returns the exit code. */
int topics_print(struct hf_buf *out);

/* A table for people or, in JSON, an array of objects. `columns` ends with NULL. Add the cells row by row. */
struct topics_table {
    const struct hf_tool *tool;
    const char *const *columns;
    struct hf_buf cells;
    unsigned column;  /* of the next cell */
    unsigned numbers; /* a bit for each column that has a number */
};
void topics_cell_text(struct topics_table *t, struct hf_slice text);
void topics_cell_int(struct topics_table *t, int64_t value);
/* A string or an integer; anything else is unknown. */
void topics_cell(struct topics_table *t, const redisReply *value);
/* Adds one field of a map. An end or a lag of -1, whose shard was unreachable, is unknown. */
void topics_cell_field(struct topics_table *t, const redisReply *map, const char *name);
/* Adds the fields of a map that the columns name. */
void topics_row(struct topics_table *t, const redisReply *map);
/* Appends the table and frees its cells. */
void topics_put_table(struct hf_buf *out, struct topics_table *t);
/* Appends the fields of a map as lines, or as the start of a JSON object. topics_put_part adds a table to them, and
 * topics_print_parts ends the object and prints it. */
void topics_put_fields(struct hf_buf *out, const struct hf_tool *tool, const redisReply *map, const char *const *names);
void topics_put_part(struct hf_buf *out, const char *name, struct topics_table *t);
int topics_print_parts(struct hf_buf *out, const struct hf_tool *tool);

#define TOPICS_TIME_FLAGS (HF_TIME_NEEDS_ZONE | HF_TIME_QUIET)
#define TOPICS_TIME_HELP                                                                                               \
    "TIME is an age (90s, 15m, 2h, 7d), a date or time with its zone (2026-03-01Z, 2026-03-01T14:30Z,\n"               \
    "2026-03-01T14:30:05.250+01:00), or milliseconds since 1970.\n"

/* ---- input.c ------------------------------------------------------------------------------------- */

/* Standard input, split into records. Zero it and set `delimiter`. */
struct topics_input {
    int delimiter;   /* '\n', 0, or -1 for a single record */
    uint64_t number; /* of the record returned last, from 1 */
    struct hf_buf bytes;
    size_t at, searched;
    bool has_ended;
};
enum topics_input_result { TOPICS_RECORD, TOPICS_NOT_YET, TOPICS_END, TOPICS_UNREADABLE };
/* The record is valid until the next call. TOPICS_NOT_YET is returned only without may_wait, and TOPICS_UNREADABLE
 * after printing an error. */
enum topics_input_result topics_read(struct topics_input *in, bool may_wait, struct hf_slice *record);
/* Appends the arguments of HF.PRODUCE for a line of `holdfast consume --json`. Returns NULL or what is wrong. */
const char *topics_add_json_record(struct topics_words *w, struct hf_slice line, struct topics_key *key);

#endif
