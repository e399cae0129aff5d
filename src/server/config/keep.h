/* keep.h: makes the changes of CONFIG SET durable on this node. A worker thread writes the file DIR/settings, because
 * the loop must not block on the disk, and then the values take effect. Changes are written one at a time, in the order
 * of the requests. */
#ifndef HF_CONFIG_KEEP_H
#define HF_CONFIG_KEEP_H

#include "base/env.h"
#include "config/config.h"

struct hf_keeper; /* opaque */

/* A slow check that must pass before values take effect, such as loading certificates. */
struct hf_keeper_trial {
    void *data;
    /* On the loop thread: prepares the check for these pairs, or returns NULL if none is needed. */
    void *(*begin)(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n);
    /* On a thread that may block: runs the check. On failure, `err` is the error reply without "ERR ". */
    bool (*run)(void *trial, char *err, size_t err_size);
    /* On the loop thread: frees the trial. is_taken reports whether the values are in effect. */
    void (*end)(void *trial, bool is_taken);
};

/* on_change(data) is called whenever values have taken effect. All arguments are borrowed. */
struct hf_keeper *hf_keeper_open(struct hf_env *env, struct hf_config *config, void (*on_change)(void *data),
                                 void *data);
void hf_keeper_set_trial(struct hf_keeper *k, const struct hf_keeper_trial *trial);
/* Completes and answers the pending requests. Accepts NULL. */
void hf_keeper_close(struct hf_keeper *k);

/* Sets n node settings that hf_config_check has accepted; the pairs are copied. cb is called once, possibly before this
 * function returns. If `why` is NULL, the values are stored and in effect. Otherwise it is the error without "ERR ",
 * and nothing has changed. */
void hf_keeper_set(struct hf_keeper *k, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                   void (*cb)(void *arg, const char *why), void *arg);

#endif
