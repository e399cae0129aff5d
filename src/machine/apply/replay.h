/* replay.h: the state machine for tools that apply a log to a store of their own, without struct hf_state. */
#ifndef HF_APPLY_REPLAY_H
#define HF_APPLY_REPLAY_H

#include "apply/apply.h"
#include "command/feed.h"

/* What to record while an entry is applied. Each pointer may be NULL. */
struct hf_apply_notes {
    struct hf_apply_result *result;
    struct hf_feed *feed;
    /* With a feed: receives its length before each command and after the last one. */
    size_t *feed_at;
    uint64_t *times_ns; /* likewise for the boot clock of env */
    struct hf_env *env;
    struct hf_records_changes *changes;
    struct hf_current *current;
    struct inline_reads *reads;
    uint64_t reads_ns;         /* their time so far, which times_ns omits */
    bool are_settings_changed; /* set, and never cleared, if the entry may have changed settings */
};

/* Like hf_apply_entry, but omits the commands after the first n_commands. */
HF_MUST_CHECK int hf_apply_commands(struct hf_store *s, const struct hf_log_entry *e, uint32_t n_commands,
                                    struct hf_apply_notes *notes, char *why, size_t why_size);
/* Passes the entry's keys, and its SQL pages if wanted, to the store. Returns about the memory that they will use. */
uint64_t hf_apply_expect(struct hf_store *s, const struct hf_log_entry *e, bool has_pages);
/* Checks a newly opened store. Returns HF_E_VERSION if its feature level is higher than this release supports. */
HF_MUST_CHECK int hf_accept_store(struct hf_store *s, const char *path, char *why, size_t why_size);

#endif
