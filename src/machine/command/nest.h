/* nest.h: nested commands (EXEC, HF.TXN, HF.ONCE, HF.FENCED). The outer command plans an inner one into its own payload
 * as `command` = u16 op, bytes payload. Both are applied at the same log position, so the inner writes get the revision
 * of the outer command.
 *
 * A READ command is stored as its arguments (HF_OP_READ) and uses log time only. HF.ONCE may store its reply in the
 * state, so the replies of READ rows are also part of the replicated semantics: a new row or a changed reply needs a
 * new feature level. SQL.QUERY is the exception: the leader runs it, and the entry has its reply (sql/ops.h).
 *
 * ONCE may contain EXEC, TXN and FENCED; EXEC and TXN may contain FENCED; FENCED may contain TXN. Planning limits the
 * depth to HF_NEST_DEPTH_MAX, so apply never encounters more. */
#ifndef HF_COMMAND_NEST_H
#define HF_COMMAND_NEST_H

#include "command/command.h"

#include <string.h>

/* The kinds of commands that may be nested. */
enum hf_nest_allow {
    HF_NEST_READS = 1 << 0,     /* READ rows, except NOGATE ones */
    HF_NEST_WRAPPERS = 1 << 1,  /* WRAPS rows; each checks its own nested commands */
    HF_NEST_REFUSALS = 1 << 2,  /* a refusal by the inner plan becomes that command's reply (HF_OP_REFUSED) */
    HF_NEST_IN = 1 << 3,        /* `_in`; only where a client cannot supply the first word */
    HF_NEST_INTERNAL = 1 << 4,  /* `_exec` and `_versions`; likewise */
    HF_NEST_OUTERMOST = 1 << 5, /* HF.ONCE, SQL.RUN and HF.TOPIC RESTORE; only in the `_in` of a whole request */
    HF_NEST_REQUEST = 1 << 6,   /* any WRITE or READ; only in the `_in` that enters a realm */
};

#define HF_NEST_DEPTH_MAX 4u
/* Limits the replies of a transaction, or the reply of one nested READ command. Replies beyond the limit are replaced
 * by an error, but a single value always fits. Part of the replicated semantics. */
#define HF_NEST_REPLY_BYTES_MAX (64u << 20)
#define HF_NEST_BYTES_MAX       (1ull << 30) /* limits the payload of a command that contains others */

/* The error of an atomic transaction begins with this text and the number of the failed command, from 1. */
#define HF_ERR_ATOMIC_START "EXECABORT Transaction discarded because command "
#define HF_ERR_EXEC_REFUSED "EXECABORT Transaction discarded because of: "
#define HF_ERR_ATOMIC_PLACE "ERR HF.ATOMIC must be the first command of a transaction"

/* Resolves and plans `words`, and appends the `command` to plan->payload. Returns 0, or non-zero with plan->refusal
 * set: unknown command, wrong number of arguments, not allowed inside `outer` (the name for the message), nested too
 * deeply, or too large. */
int hf_plan_nested(struct hf_plan *plan, const struct hf_args *words, uint32_t allow, const char *outer);
/* Like hf_command_resolve, for a nested command. Returns the row, or NULL with the error in err. */
const struct hf_command *hf_nested_resolve(const struct hf_args *words, uint32_t allow, const char *outer,
                                           struct hf_reply *err);
/* Reads one `command`, runs it, and appends its flat reply to out. If out->discard is set, nothing is appended and READ
 * commands do not run. An unknown op or a malformed payload marks `in` as failed, which stops the node. */
void hf_apply_nested(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
/* Appends the error that replaces a reply beyond HF_NEST_REPLY_BYTES_MAX. */
void hf_reply_left_out(const struct hf_apply_ctx *cx, struct hf_reply *out);
/* Skips one `command`. */
void hf_skip_nested(struct hf_reader *in);

/* Reports whether this is a write that Redis lacks. No program for Redis has one, so from HF_LEVEL_WHOLE on, any error
 * undoes a transaction or script that does. The names of Holdfast's own commands have a dot. HF.HREPLACE and HF.ATOMIC
 * stand for commands of Redis. */
static inline bool hf_is_own_write(const struct hf_command *row)
{
    return (row->flags & HF_CMD_WRITE) && row->stands_for == NULL && strchr(row->name, '.') != NULL;
}

/* Reports whether the running request has tried such a write in a script, or has passed a fence. */
static inline bool hf_has_own_write(const struct hf_apply_ctx *cx)
{
    return cx->own_revision == cx->revision;
}

/* Calls match for the command, or if it wraps others for each of those, until it returns true. */
typedef bool (*hf_nested_match)(void *data, const struct hf_command *row, const struct hf_args *args);
bool hf_nested_find(const struct hf_command *cmd, const struct hf_args *args, hf_nested_match match, void *data);

/* ---- savepoints ---------------------------------------------------------------------------------- */

/* Undoes the commands of a script, of hf_commands or of a transaction: their changes of the store and their part of the
 * feed. Savepoints nest. */
struct hf_savepoint {
    uint64_t given_revision, copied_bytes;
    size_t feed_len;
    uint64_t feed_begun;
};

/* Each savepoint ends with one call of hf_apply_undo or hf_apply_keep, the innermost first. */
struct hf_savepoint hf_apply_save(struct hf_apply_ctx *cx);
void hf_apply_undo(struct hf_apply_ctx *cx, const struct hf_savepoint *saved);
/* Also clears cx->is_refused, because something may have changed. */
void hf_apply_keep(struct hf_apply_ctx *cx);

/* Reports whether a savepoint cannot undo this op. The script cache is not undone either, but a script that stays in it
 * has no effect on data. */
bool hf_op_is_irreversible(uint16_t op);

#endif
