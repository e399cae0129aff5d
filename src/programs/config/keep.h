/* keep.h: makes what CONFIG SET changes on this node last. The file DIR/settings is written first, by a thread, since
 * the loop waits for no disk; then the values take effect. One write at a time, in the order in which they were asked
 * for. */
#ifndef HF_CONFIG_KEEP_H
#define HF_CONFIG_KEEP_H

#include "base/env.h"
#include "config/config.h"

struct hf_keeper; /* opaque */

/* What has to be tried before values may take effect, and takes time: certificates. */
struct hf_keeper_trial {
    void *data;
    /* On the loop thread: what is to be tried for these pairs, NULL = nothing. */
    void *(*begin)(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n);
    /* On another thread, which may wait. False: the text of the error reply without "ERR ". */
    bool (*run)(void *trial, char *err, size_t err_size);
    /* On the loop thread: is_taken = the values are in effect. Frees it. */
    void (*end)(void *trial, bool is_taken);
};

/* on_change(data) comes whenever values have taken effect. All borrowed. */
struct hf_keeper *hf_keeper_open(struct hf_env *env, struct hf_config *config, void (*on_change)(void *data),
                                 void *data);
void hf_keeper_set_trial(struct hf_keeper *k, const struct hf_keeper_trial *trial);
/* Writes what is asked for still, and answers it. NULL allowed. */
void hf_keeper_close(struct hf_keeper *k);

/* n pairs that hf_config_check took, all of this node; copied. cb comes once, perhaps from inside: why NULL = they are
 * in the file and in effect; else the reason without "ERR ", and nothing changed. */
void hf_keeper_set(struct hf_keeper *k, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                   void (*cb)(void *arg, const char *why), void *arg);

#endif
