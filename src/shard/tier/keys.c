/* keys.c: compares this node's keys with those that the cluster needs. The key file is a setting of each node, so a
 * leader whose file differs would otherwise upload clear text, or objects that no other node can read. */
#include "tier/internal.h"

#include "entry/entry.h"
#include "value/read.h"

#include <stdio.h>

static bool is_encrypting(const struct hf_tier *t)
{
    return hf_state_level(t->parts.state) >= HF_LEVEL_TIER_KEY;
}

const char *tier_key_id(const struct hf_tier *t)
{
    return t->config.keys && is_encrypting(t) ? hf_keys_id(t->config.keys) : "";
}

static bool lacks(const struct hf_tier *t, const char *id, const char *user, char *why, size_t why_size)
{
    if (t->config.keys && hf_keys_contain(t->config.keys, id))
        return false;
    snprintf(why, why_size, "%s the key %s, but this node %s", user, id,
             t->config.keys ? "lacks it in its archive-key-file" : "has no archive-key-file");
    return true;
}

bool tier_lacks_key(const struct hf_tier *t, struct hf_slice keys, char *why, size_t why_size)
{
    struct hf_reader in = hf_reader(hf_value_field(keys, "keys"));
    const char *archive_id = t->config.archive_key_id(t->config.data);

    for (uint32_t n = hf_take_array(&in); n != 0 && !in.failed; n--) {
        struct hf_slice key = hf_take_value(&in), digits = hf_value_bulk(hf_value_field(key, "id"));
        char id[HF_KEY_ID_SIZE];

        snprintf(id, sizeof id, "%.*s", (int)digits.len, (const char *)digits.ptr);
        if (hf_value_int(hf_value_field(key, "objects")) > 0 && lacks(t, id, "objects of the tier need", why, why_size))
            return true;
    }
    if (!tier_is_writable(t) || !is_encrypting(t))
        return false;
    if (*archive_id && lacks(t, archive_id, "the archive is encrypted with", why, why_size))
        return true;
    if (t->config.keys || hf_value_int(hf_value_field(keys, "encrypted")) != 1)
        return false;
    snprintf(why, why_size, "the tier is encrypted, but this node has no archive-key-file");
    return true;
}

/* Adds this node's fields to the map that the state has returned for HF.TIER KEYS. */
bool tier_on_keys(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    const struct hf_tier *t = hook->data;
    struct hf_reply *reply = &req->reply;
    char why[sizeof(struct hf_object_call)] = "";

    if (hf_reply_first_tag(hf_buf_slice(&reply->buf)) != HF_REPLY_MAP)
        return false;
    (void)tier_lacks_key(t, hf_buf_slice(&reply->buf), why, sizeof why);
    hf_store_u32(reply->buf.data + 1, hf_load_u32(reply->buf.data + 1) + 2);
    hf_reply_bulk_str(reply, "node-key");
    if (tier_is_writable(t))
        hf_reply_bulk_str(reply, tier_key_id(t));
    else
        hf_reply_null(reply);
    hf_reply_bulk_str(reply, "node-error");
    hf_reply_bulk_str(reply, why);
    return false;
}
