/* fake_load.c: the load is not measured. */
#include "load/load.h"

void hf_load_count(struct hf_load *load, const struct hf_rights_user *user, uint64_t realm,
                   const struct hf_command *command, const struct hf_args *args, size_t reply_bytes, uint64_t ns)
{
    (void)load, (void)user, (void)realm, (void)command, (void)args, (void)reply_bytes, (void)ns;
}

void hf_load_tick(struct hf_load *load)
{
    (void)load;
}

void hf_load_reply_top(const struct hf_load *load, uint32_t n_max, uint32_t n_more, struct hf_reply *out)
{
    (void)n_more;
    (void)load, (void)n_max;
    hf_reply_null(out);
}

void hf_load_reply_hot_keys(const struct hf_load *load, uint32_t n_max, struct hf_reply *out)
{
    hf_load_reply_top(load, n_max, 0, out);
}
