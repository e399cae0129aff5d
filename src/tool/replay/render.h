/* render.h: converts the planned commands of the log (command/ops.h) back to words. The words have the effect of those
 * that the client sent, but options may be spelled differently, and the timeout of a blocking command is 0. Passwords,
 * their hashes and verifiers are replaced. Any payload is safe to render. Requires hf_commands_init. */
#ifndef HF_REPLAY_RENDER_H
#define HF_REPLAY_RENDER_H

#include "base/secret.h"
#include "command/nest.h"

/* HF_RENDER_CALL is the summary of a function's call, with the outcome that it had on the leader. */
enum hf_render_kind { HF_RENDER_PLAIN, HF_RENDER_KEY, HF_RENDER_TOPIC, HF_RENDER_VALUE, HF_RENDER_CALL };

enum hf_render_flags {
    HF_RENDER_INTERNAL = 1 << 0,   /* bookkeeping, or a part of a transaction that changes nothing */
    HF_RENDER_BY_NODE = 1 << 1,    /* a node submits it, so the user is unknown */
    HF_RENDER_ALL_KEYS = 1 << 2,   /* it affects keys that it does not name */
    HF_RENDER_UNREADABLE = 1 << 3, /* the op is unknown or its payload is malformed */
    HF_RENDER_ON_TENANT = 1 << 4,  /* its payload begins with the name of the tenant that it changes */
    HF_RENDER_SCRIPT = 1 << 5,     /* it runs a script, whose writes are not in the log */
};

/* One command. A transaction, and a Kafka request with several records or topics, produce one for each part. */
struct hf_rendered {
    struct hf_args words;
    const uint8_t *kinds; /* enum hf_render_kind, for each word */
    unsigned flags, database;
    uint64_t realm;               /* 0 = the root */
    struct hf_slice sql_database; /* that it changes, which may be "default"; empty for other commands */
    uint16_t op;
    struct hf_slice payload;
    const void *part; /* its address for hf_feed_part; NULL for a whole command */
    /* What contains it, from the outside in: "MULTI", "HF.TXN ELSE", "HF.FENCED lock 7", "Kafka". The text is quoted.
     */
    struct hf_buf via[HF_NEST_DEPTH_MAX + 1];
    unsigned n_via;
};

/* The command is borrowed for the call. */
typedef void (*hf_render_cb)(void *data, const struct hf_rendered *command);

struct hf_renderer *hf_renderer_new(void);
void hf_renderer_free(struct hf_renderer *r);
/* A statement inside another command has a result for each path through the conditions. The renderer shows the one for
 * whose `part` this function returns true, and otherwise that of true conditions. The function may be NULL. */
void hf_renderer_choose(struct hf_renderer *r, bool (*was_applied)(const void *data, const void *part),
                        const void *data);
void hf_render(struct hf_renderer *r, uint16_t op, struct hf_slice payload, hf_render_cb cb, void *data);
/* Renders an entry without commands: a list of members, a barrier or a tick. */
void hf_render_entry(struct hf_renderer *r, const struct hf_log_entry *e, hf_render_cb cb, void *data);
bool hf_render_knows(uint16_t op);

/* Returns at most bytes_max bytes of a word, without a partial character at the end. */
struct hf_slice hf_render_cut(struct hf_slice word, size_t bytes_max);
/* Appends a word as `holdfast cli` reads it, in quotes if necessary. Control characters and invalid UTF-8 are escaped.
 * A word that is cut is followed by its length. */
void hf_render_quote(struct hf_buf *out, struct hf_slice word, size_t bytes_max);

#endif
