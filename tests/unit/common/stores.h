/* stores.h: runs commands in the stores of three shards. A store that has not forked yet applies the entries of its
 * parent. */
#ifndef HF_TEST_COMMON_STORES_H
#define HF_TEST_COMMON_STORES_H

#include "apply/replay.h"
#include "command/common_head.h"

#include <check.h>

#define N_STORES  3u
#define WORDS_MAX 24u

struct shard {
    struct hf_store *store;
    char path[64];
    uint32_t log; /* whose entries it applies */
    int64_t now_ms;
    uint64_t n_elections;
};
extern struct shard shards[N_STORES];
extern struct hf_apply_result result;

void open_store(struct shard *s);
void reopen(uint32_t k);
void apply(uint32_t k, uint16_t op, struct hf_slice payload);
/* Returns the flat reply, which is valid until the next command. */
struct hf_slice run_args(uint32_t k, const struct hf_args *args);
/* Applies a write without effect in shard 0, and reports whether its reply needs a confirmation from this shard. */
bool waits_for(uint32_t shard, const struct hf_args *args);
/* Shows the scalars of a reply, separated by spaces. */
const char *text_of(struct hf_slice flat);
/* Words are separated by spaces. A tab is a space within a word. */
__attribute__((format(printf, 2, 3))) const char *run(uint32_t k, const char *format, ...);
int64_t number(const char *text);
const char *text_seen(void);
void pass_time(uint32_t k, int64_t ms);

#define assert_reply(reply, start) ck_assert_msg(strstr(reply, start) == text_seen(), "%s", text_seen())

#endif
