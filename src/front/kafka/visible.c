/* visible.c: see visible.h. */
#include "kafka/visible.h"

#include "acl/reach.h"
#include "kafka/internal.h"
#include "kafka/rights.h"

#include <stdlib.h>

#define NAMES_MAX 4096u

static const struct {
    const char *command, *prefix;
} kinds[HF_NAMES_KINDS] = {{"_metadata", "topic:"}, {"_group-list", "group:"}};

struct search {
    struct hf_kafka_call *call;
    enum hf_names_kind kind;
    struct hf_buf names; /* of struct hf_slice, borrowed */
};

/* Only a permission for all names, or an ACL for the cluster, allows the empty one. */
static bool is_confined(struct hf_kafka_call *call, enum hf_names_kind kind)
{
    return !hf_kafka_sees(call, kinds[kind].command, kinds[kind].prefix, hf_slice_str(""));
}

bool hf_kafka_await_visible(struct hf_kafka_call *call, enum hf_names_kind kind, hf_kafka_step *next)
{
    uint32_t own = hf_mesh_shard(hf_kafka_flight_of(call)->conn->kafka->config.mesh);

    if (call->session->client.realm != 0 || !is_confined(call, kind) || hf_kafka_shard_with_leader(call) != own)
        return false;
    hf_kafka_word_str(call, "_metadata");
    hf_kafka_word_str(call, "NAMES");
    hf_kafka_choose_shard(call, own);
    hf_kafka_submit(call, next);
    return true;
}

static bool add_name(void *data, struct hf_slice name)
{
    struct search *s = data;

    hf_buf_put(&s->names, &name, sizeof name);
    return s->names.len <= NAMES_MAX * sizeof name;
}

static bool add_matches(void *data, struct hf_slice name, bool is_prefix)
{
    struct search *s = data;

    return is_prefix ? hf_names_find(s->call->session->broker, s->kind, s->call->req.index, name, add_name, s)
                     : add_name(s, name);
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

bool hf_kafka_find_visible(struct hf_kafka_call *call, enum hf_names_kind kind, struct hf_args *names)
{
    const struct hf_rights_user *user = call->session->login.user;
    struct search s = {.call = call, .kind = kind};
    bool is_narrow =
        is_confined(call, kind) && (user->acl == NULL || hf_acl_reach(user->acl, kinds[kind].prefix, add_matches, &s));
    struct hf_slice *found = (void *)s.names.data;
    size_t n = is_narrow ? s.names.len / sizeof *found : 0;

    if (n > 1)
        qsort(found, n, sizeof *found, compare_names);
    *names = (struct hf_args){.at = hf_kafka_alloc(call, n, sizeof *found)};
    for (size_t i = 0; i < n; i++)
        if (i == 0 || !hf_slice_eq(found[i - 1], found[i]))
            names->at[names->n++] = hf_kafka_copy(call, found[i]);
    hf_buf_free(&s.names);
    return is_narrow;
}
