/* load.h: estimates which tenants, users, SQL databases, topics and keys have caused the most requests, bytes and run
 * time on this node in the last 30 to 60 seconds. Its memory is fixed. Loop thread only. */
#ifndef HF_LOAD_LOAD_H
#define HF_LOAD_LOAD_H

#include "dispatch/meter.h"

struct hf_load;

/* `seed` is random. */
struct hf_load *hf_load_open(struct hf_env *env, uint64_t seed);
/* Accepts NULL. */
void hf_load_close(struct hf_load *load);
/* For hf_dispatcher_set_meter. */
struct hf_load_meter *hf_load_meter(struct hf_load *load);
/* Counts a request that no dispatcher sees with its user. Does nothing if `user` is NULL. */
void hf_load_count(struct hf_load *load, const struct hf_rights_user *user, uint64_t realm,
                   const struct hf_command *command, const struct hf_args *args, size_t reply_bytes, uint64_t ns);
/* Call it once a second. */
void hf_load_tick(struct hf_load *load);

/* These write the replies to HF.TOP, to which the caller appends n_more fields, and HF.HOTKEYS. */
void hf_load_reply_top(const struct hf_load *load, uint32_t n_max, uint32_t n_more, struct hf_reply *out);
void hf_load_reply_hot_keys(const struct hf_load *load, uint32_t n_max, struct hf_reply *out);
/* Gets the tenants with the most run time, and returns their number. The names are valid until the next command. */
uint32_t hf_load_busiest_tenants(const struct hf_load *load, struct hf_slice *names, uint32_t n_max);
/* Updates the gauges. */
void hf_load_measure(const struct hf_load *load, struct hf_stats *stats);

#endif
