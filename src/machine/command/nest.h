/* nest.h: commands inside other commands (EXEC, HF.TXN, HF.ONCE, HF.FENCED). The outer command's plan plans the inner
 * one into its own payload as `command` = u16 op, bytes payload; its apply runs it at the same place of the log, so the
 * inner writes get the outer's revision. Private to the folder.
 *
 * READ commands are carried as their words (HF_OP_READ) and judge by log time only. Their replies may be kept in the
 * state (HF.ONCE), so what a READ row answers is part of the replicated semantics too: one that is new or answers
 * something else needs a new feature level.
 *
 * How deep: EXEC and TXN and FENCED may stand in ONCE, FENCED in EXEC and TXN, TXN in FENCED; HF_NEST_DEPTH_MAX levels
 * in all, which plan checks, so that apply meets no more. */
#ifndef HF_COMMAND_NEST_H
#define HF_COMMAND_NEST_H

#include "command/command.h"

/* Which commands may stand inside. */
enum hf_nest_allow {
    HF_NEST_READS = 1 << 0,    /* READ rows (but no NOGATE ones) */
    HF_NEST_WRAPPERS = 1 << 1, /* WRAPS rows; each checks what may stand in itself */
    HF_NEST_REFUSALS = 1 << 2, /* a refusal by the inner plan becomes that command's reply (HF_OP_REFUSED) */
    HF_NEST_IN = 1 << 3,       /* `_in`, and */
    HF_NEST_INTERNAL = 1 << 4, /* `_exec` and `_versions`: only where no words of a client can come first */
};

#define HF_NEST_DEPTH_MAX 4u
/* Replies of a transaction, or of one READ command: what stands in place of a value behind so many bytes. One value
 * always fits. Part of the replicated semantics. */
#define HF_NEST_REPLY_BYTES_MAX (64u << 20)
#define HF_NEST_BYTES_MAX       (1ull << 30) /* of the payload of a command that holds others */

/* Resolve and plan `words`, and append the `command` to plan->payload. 0, or non-zero with plan->refusal: unknown
 * command, wrong number of arguments, not allowed inside `outer` (a name for the text), nested too deep, too large. */
int hf_plan_nested(struct hf_plan *plan, const struct hf_args *words, uint32_t allow, const char *outer);
/* As has_handler rows resolve, for what stands inside: the row, or NULL with the reply in err. */
const struct hf_command *hf_nested_resolve(const struct hf_args *words, uint32_t allow, const char *outer,
                                           struct hf_reply *err);
/* Read one `command` and run it; its one flat value is appended to out (nothing with out->discard: then READ commands
 * do not run at all). An unknown op or a malformed payload marks `in` as failed, which stops the node. */
void hf_apply_nested(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
/* Appends the error that replaces a reply beyond HF_NEST_REPLY_BYTES_MAX. */
void hf_reply_left_out(const struct hf_apply_ctx *cx, struct hf_reply *out);
/* Read past one `command`. */
void hf_skip_nested(struct hf_reader *in);

#endif
