/* describe.c: formats a user as in ACL LIST and ACL files. The state stores this text, so the format must not
 * change. */
#include "acl/internal.h"

#include <inttypes.h>

static void put_str(struct hf_buf *out, const char *text)
{
    hf_buf_put(out, text, strlen(text));
}

static void put_list(struct hf_buf *out, const struct acl_list *l, const char *before)
{
    for (uint32_t i = 0; i < l->n; i++) {
        put_str(out, i == 0 ? "" : " ");
        put_str(out, before);
        hf_buf_put(out, l->at[i].ptr, l->at[i].len);
    }
}

static void put_commands(const struct acl_selector *s, struct hf_buf *out)
{
    put_str(out, s->begins_with_all ? "+@all" : "-@all");
    put_str(out, s->rules.n != 0 ? " " : "");
    put_list(out, &s->rules, "");
}

static void put_keys(const struct acl_selector *s, struct hf_buf *out)
{
    const struct acl_grant *keys = &s->grants[HF_RESOURCE_KEY];
    static const char *const before[] = {"%~", "%R~", "%W~", "~"};

    if (keys->has_all)
        put_str(out, "~*");
    for (uint32_t i = 0; i < keys->patterns.n; i++) {
        put_str(out, i == 0 ? "" : " ");
        put_str(out, before[keys->patterns.at[i].access]);
        hf_buf_put(out, keys->patterns.at[i].ptr, keys->patterns.at[i].len);
    }
}

static void put_channels(const struct acl_selector *s, struct hf_buf *out)
{
    const struct acl_grant *channels = &s->grants[HF_RESOURCE_CHANNEL];

    if (channels->has_all)
        put_str(out, "&*");
    put_list(out, &channels->patterns, "&");
}

static void put_selector(const struct acl_selector *s, struct hf_buf *out)
{
    const struct acl_grant *keys = &s->grants[HF_RESOURCE_KEY], *channels = &s->grants[HF_RESOURCE_CHANNEL];

    put_keys(s, out);
    put_str(out, keys->has_all || keys->patterns.n != 0 ? " " : "");
    put_str(out, channels->has_all ? "" : "resetchannels ");
    put_channels(s, out);
    put_str(out, channels->has_all || channels->patterns.n != 0 ? " " : "");
    put_commands(s, out);
}

void hf_acl_user_describe(const struct hf_acl_user *u, struct hf_buf *out)
{
    put_str(out, u->is_on ? "on " : "off ");
    put_str(out, u->is_without_password ? "nopass " : "");
    put_str(out, u->skips_sanitizing ? "skip-sanitize-payload " : "sanitize-payload ");
    put_list(out, &u->passwords, "#");
    put_str(out, u->passwords.n != 0 ? " " : "");
    if (u->tenant != NULL)
        hf_buf_printf(out, ACL_TENANT_RULE "%s ", u->tenant);
    if (u->rates.requests != 0)
        hf_buf_printf(out, "request-rate=%" PRIu64 " ", u->rates.requests);
    if (u->rates.bytes != 0)
        hf_buf_printf(out, "byte-rate=%" PRIu64 " ", u->rates.bytes);
    if (u->rates.connections != 0)
        hf_buf_printf(out, "max-connections=%" PRIu64 " ", u->rates.connections);
    acl_put_kafka_rules(u, out);
    put_selector(&u->selectors[0], out);
    for (uint32_t i = 1; i < u->n; i++) {
        put_str(out, " (");
        put_selector(&u->selectors[i], out);
        put_str(out, ")");
    }
}

/* ---- ACL GETUSER --------------------------------------------------------------------------------- */

static void reply_part(struct hf_reply *out, const char *name, const struct acl_selector *s,
                       void (*put)(const struct acl_selector *s, struct hf_buf *out))
{
    struct hf_buf text = {0};

    put(s, &text);
    hf_reply_bulk_str(out, name);
    hf_reply_bulk(out, hf_buf_slice(&text));
    hf_buf_free(&text);
}

static void reply_selector(struct hf_reply *out, const struct acl_selector *s)
{
    reply_part(out, "commands", s, put_commands);
    reply_part(out, "keys", s, put_keys);
    reply_part(out, "channels", s, put_channels);
}

static void reply_rate(struct hf_reply *out, const char *name, uint64_t rate)
{
    if (rate == 0)
        return;
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, (int64_t)rate);
}

void hf_acl_user_show(const struct hf_acl_user *u, struct hf_reply *out)
{
    struct hf_buf kafka = {0};

    acl_put_kafka_rules(u, &kafka);
    hf_reply_map(out, 6u + (u->rates.requests != 0) + (u->rates.bytes != 0) + (u->rates.connections != 0) +
                          (kafka.len != 0) + (u->tenant != NULL));
    hf_reply_bulk_str(out, "flags");
    hf_reply_set(out, 2u + u->is_without_password);
    hf_reply_bulk_str(out, u->is_on ? "on" : "off");
    if (u->is_without_password)
        hf_reply_bulk_str(out, "nopass");
    hf_reply_bulk_str(out, u->skips_sanitizing ? "skip-sanitize-payload" : "sanitize-payload");
    hf_reply_bulk_str(out, "passwords");
    hf_reply_array(out, u->passwords.n);
    for (uint32_t i = 0; i < u->passwords.n; i++)
        hf_reply_bulk(out, acl_slice(&u->passwords.at[i]));
    reply_selector(out, &u->selectors[0]);
    hf_reply_bulk_str(out, "selectors");
    hf_reply_array(out, u->n - 1);
    for (uint32_t i = 1; i < u->n; i++) {
        hf_reply_map(out, 3);
        reply_selector(out, &u->selectors[i]);
    }
    if (u->tenant != NULL) {
        hf_reply_bulk_str(out, "tenant");
        hf_reply_bulk_str(out, u->tenant);
    }
    reply_rate(out, "request-rate", u->rates.requests);
    reply_rate(out, "byte-rate", u->rates.bytes);
    reply_rate(out, "max-connections", u->rates.connections);
    if (kafka.len != 0) {
        hf_reply_bulk_str(out, "kafka");
        hf_reply_bulk(out, hf_slice(kafka.data, kafka.len - 1));
    }
    hf_buf_free(&kafka);
}
