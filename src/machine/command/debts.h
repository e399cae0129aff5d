/* debts.h: which shards must have which changes of the common log before a command may succeed (R470). Shard 0 reports
 * that in the feed, so it also holds inside transactions, scripts and triggers. The functions with a context do nothing
 * in other shards, or without shards. */
#ifndef HF_COMMAND_DEBTS_H
#define HF_COMMAND_DEBTS_H

#include "command/command.h"

#define HF_DEBTS_KEY  hf_slice("Ld", 2) /* in HF_DATABASE_BROKER */
#define HF_DEBTS_EACH UINT64_MAX

/* The command waits until these shards, as bits, have the change of this entry. */
void hf_debts_await(struct hf_apply_ctx *cx, uint64_t shards);
/* The same, and it also waits for what earlier calls with this name have awaited (R471). */
void hf_debts_await_named(struct hf_apply_ctx *cx, struct hf_slice name, uint64_t shards);
/* For a name that is not used again. Its record stays if a shard has not confirmed it, since names share records. */
void hf_debts_forget_named(struct hf_apply_ctx *cx, struct hf_slice name);
/* After HF.ONCE has run its command, and when it repeats the reply: the repetition waits for the same shards. */
void hf_debts_keep_once(struct hf_apply_ctx *cx, uint64_t session, uint64_t seq);
void hf_debts_repeat_once(struct hf_apply_ctx *cx, uint64_t session, uint64_t seq);
/* Returns the shards that the nested commands of this command have awaited. */
uint64_t hf_debts_so_far(struct hf_apply_ctx *cx);
/* Call it when a recovery has restarted the log: every name awaits each shard until that confirms a later position. */
void hf_debts_recover(struct hf_apply_ctx *cx);

/* Reports whether applying the command, or one inside it, may await a shard. SQL can do so only by its rows of
 * hf_commands, so it counts only with `counts_sql`. Any thread. */
bool hf_debts_are_possible(const struct hf_command *row, const struct hf_args *args, bool counts_sql);

struct hf_debt {
    uint64_t revision; /* of the command, with positions that begin at 0 */
    uint64_t shards;
    uint64_t position; /* or the end of the log, if that is lower */
    bool is_named;     /* later commands may wait for it too */
};
/* Decodes the name of an HF_FEED_BROKER record. Returns false for other bytes. Any thread. */
bool hf_debt_decode(struct hf_slice bytes, struct hf_debt *out);

#endif
