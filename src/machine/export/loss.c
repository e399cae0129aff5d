/* loss.c: counts and describes what an RDB file lacks. */
#include "export/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define EXAMPLES_MAX      3u
#define EXAMPLE_CHARS_MAX 64u

static const struct {
    const char *name, *one, *many, *consequence;
    enum hf_rdb_format kept_by;
} losses[HF_LOSSES] = {
    [HF_LOSS_FIELD_EXPIRY] = {"field_expiry", "hash with expiring fields", "hashes with expiring fields",
                              "the fields do not expire before redis-7.4 and valkey-9", HF_RDB_REDIS_7_4},
    [HF_LOSS_PRODUCERS] = {"stream_producers", "stream with idempotent producers", "streams with idempotent producers",
                           "their ids and settings are omitted before redis-8.6", HF_RDB_REDIS_8_6},
    [HF_LOSS_RELEASED] = {"released_entries", "stream with entries released by XNACK",
                          "streams with entries released by XNACK",
                          "the entries are pending for the consumer \"released\" before redis-8.8", HF_RDB_REDIS_8_8},
    [HF_LOSS_PORTABILITY] = {"unportable_streams", "stream with a value whose encoding differs between releases",
                             "streams with values whose encoding differs between releases",
                             "do not load this file into Redis 8.8, Valkey 9.1 or later; use holdfast export with "
                             "--target redis-8.8 or valkey-9.1 for those"},
    [HF_LOSS_LOCKS] = {"locks", "lock", "locks", "omitted"},
    [HF_LOSS_LEASED_KEYS] = {"leased_keys", "key on a lease", "keys on leases",
                             "written with the current end of the lease as expiry"},
    [HF_LOSS_LEASES] = {"leases", "lease", "leases", "omitted"},
    [HF_LOSS_SESSIONS] = {"sessions", "session", "sessions", "omitted"},
    [HF_LOSS_TOPICS] = {"topics", "topic", "topics", "omitted, with all records and consumer groups"},
    [HF_LOSS_TABLES] = {"sql_databases", "SQL database", "SQL databases", "omitted; use holdfast export --sqlite"},
    [HF_LOSS_TIMERS] = {"timers", "timer", "timers", "omitted; holdfast timer list --json returns them"},
    [HF_LOSS_TENANTS] = {"tenants", "tenant", "tenants", "omitted, with all keys; use holdfast tenant export"},
    [HF_LOSS_USERS] = {"users", "user", "users", "omitted; ACL LIST returns the rules"},
    [HF_LOSS_SCRIPTS] = {"scripts", "cached script", "cached scripts", "omitted; clients load scripts again"},
};

void export_note_loss(struct hf_export *e, enum hf_export_loss loss, unsigned database, struct hf_slice name)
{
    char *examples = e->losses[loss].examples;
    size_t i, used = strlen(examples);
    struct hf_buf text = {0};

    if (losses[loss].kept_by > e->needed)
        e->needed = losses[loss].kept_by;
    if (++e->losses[loss].n > EXAMPLES_MAX)
        return;
    hf_buf_printf(&text, "%s\"", used != 0 ? ", " : "");
    for (i = 0; i < name.len && text.len < EXAMPLE_CHARS_MAX; i++) {
        uint8_t c = name.ptr[i];

        if (c < ' ' || c > '~')
            hf_buf_printf(&text, "\\x%02x", c);
        else
            hf_buf_printf(&text, "%s%c", c == '"' || c == '\\' ? "\\" : "", c);
    }
    hf_buf_printf(&text, "\"%s", i < name.len ? "..." : "");
    if (database != 0)
        hf_buf_printf(&text, " in database %u", database);
    snprintf(examples + used, HF_EXPORT_EXAMPLES_SIZE - used, "%.*s", (int)text.len, (const char *)text.data);
    hf_buf_free(&text);
}

const char *hf_export_loss_name(enum hf_export_loss loss)
{
    return losses[loss].name;
}

void hf_export_describe_loss(const struct hf_export *e, enum hf_export_loss loss, struct hf_buf *out)
{
    uint64_t n = e->losses[loss].n;

    hf_buf_printf(out, "%" PRIu64 " %s", n, n == 1 ? losses[loss].one : losses[loss].many);
    if (e->losses[loss].examples[0] != '\0')
        hf_buf_printf(out, " (%s%s)", e->losses[loss].examples, n > EXAMPLES_MAX ? ", ..." : "");
    hf_buf_printf(out, ": %s", losses[loss].consequence);
}
