/* migrations.c: the setting has one line for each user and database, the latest first: the checksum of their names, the
 * log time of the pragma, and 1 while it is in force. See migrations.h. */
#include "tables/migrations.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/hidden.h"
#include "store/realm_pages.h"

#include <inttypes.h>

#define SETTING "sql.migrations"
/* A client that sends the pragma with each write renews its line at this interval. */
#define RENEW_MS       (60 * 1000)
#define LINE_BYTES_MAX 40u

struct record {
    int64_t user, since_ms, is_in_force;
};

static int64_t key_of(const struct hf_rights_user *user, struct hf_slice database)
{
    struct hf_slice name = user != NULL ? hf_rights_name(user) : hf_slice_str("default");
    uint32_t key = hf_crc32c(0, name.ptr, name.len);

    return hf_pages_is_default(database) ? key : hf_crc32c(hf_crc32c(key, "", 1), database.ptr, database.len);
}

static bool may_migrate(const struct hf_rights_user *user, struct hf_slice database)
{
    char *prefix = hf_pages_is_default(database) || hf_realm_of_database(database) != 0
                       ? hf_strdup("schema:")
                       : hf_asprintf("{%.*s}:schema:", (int)database.len, (const char *)database.ptr);
    bool may = hf_rights_may_write_some(user, hf_command_find(hf_slice_str("sql.exec")), prefix);

    hf_free(prefix);
    return may;
}

static struct hf_slice records_of(const struct hf_state *state)
{
    for (struct hf_reader in = hf_reader(hf_state_settings(state)); !in.failed && hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in), value = hf_read_slice(&in);

        if (hf_slice_is(name, SETTING))
            return value;
    }
    return hf_slice_str("");
}

static bool take_number(struct hf_slice *text, char separator, int64_t *out)
{
    const uint8_t *end = memchr(text->ptr, separator, text->len);
    struct hf_slice digits = hf_slice(text->ptr, end != NULL ? (size_t)(end - text->ptr) : 0);

    if (!hf_parse_int64(digits, out))
        return false;
    *text = hf_slice(text->ptr + digits.len + 1, text->len - digits.len - 1);
    return true;
}

/* Skips those that have expired. */
static bool next_record(struct hf_slice *text, int64_t now_ms, struct record *r)
{
    while (take_number(text, ' ', &r->user) && take_number(text, ' ', &r->since_ms) &&
           take_number(text, '\n', &r->is_in_force))
        if (r->since_ms > now_ms - HF_MIGRATION_MS)
            return true;
    return false;
}

static bool find_record(const struct hf_state *state, const struct hf_rights_user *user, struct hf_slice database,
                        int64_t now_ms, struct record *r)
{
    for (struct hf_slice text = records_of(state); next_record(&text, now_ms, r);)
        if (r->user == key_of(user, database))
            return true;
    return false;
}

/* Reports whether a line that has not expired may have been displaced. */
static bool is_full(const struct hf_state *state, int64_t now_ms)
{
    struct hf_slice all = records_of(state), text = all;
    struct record r;

    while (next_record(&text, now_ms, &r))
        if (all.len - text.len + LINE_BYTES_MAX > HF_SETTING_VALUE_MAX)
            return true;
    return false;
}

enum hf_engine_migration hf_migration_of(const struct hf_state *state, const struct hf_rights_user *user,
                                         struct hf_slice database, int64_t now_ms)
{
    struct record r;

    if (hf_state_level(state) < HF_LEVEL_PRAGMAS) /* no pragma is recorded */
        return HF_ENGINE_MAY_MIGRATE;
    if (!find_record(state, user, database, now_ms, &r))
        return is_full(state, now_ms) ? HF_ENGINE_MAY_MIGRATE : HF_ENGINE_NO_MIGRATION;
    return r.is_in_force ? HF_ENGINE_MIGRATES : HF_ENGINE_MAY_MIGRATE;
}

bool hf_migration_changes(const struct hf_state *state, const struct hf_rights_user *user, struct hf_slice database,
                          enum hf_engine_pragma pragma, int64_t now_ms)
{
    struct record r;

    if (pragma == HF_ENGINE_NO_PRAGMA || hf_state_level(state) < HF_LEVEL_PRAGMAS || !may_migrate(user, database))
        return false;
    if (pragma == HF_ENGINE_PRAGMA_OFF)
        return true;
    if (!find_record(state, user, database, now_ms, &r))
        return pragma == HF_ENGINE_PRAGMA_USED;
    return pragma == HF_ENGINE_PRAGMA_ON ? r.is_in_force != 0 : !r.is_in_force && r.since_ms < now_ms - RENEW_MS;
}

static void put_record(struct hf_buf *text, struct record r)
{
    hf_buf_printf(text, "%" PRId64 " %" PRId64 " %d\n", r.user, r.since_ms, r.is_in_force != 0);
}

void hf_migration_plan(struct hf_plan *plan, const struct hf_state *state, const struct hf_rights_user *user,
                       struct hf_slice database, enum hf_engine_pragma pragma, int64_t now_ms)
{
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SETTING), hf_slice_str(SETTING), {0}};
    struct hf_slice others = records_of(state);
    struct hf_buf text = {0};
    struct record r;
    int rc;

    put_record(&text, (struct record){key_of(user, database), now_ms, pragma == HF_ENGINE_PRAGMA_OFF});
    while (text.len + LINE_BYTES_MAX <= HF_SETTING_VALUE_MAX && next_record(&others, now_ms, &r))
        if (r.user != key_of(user, database))
            put_record(&text, r);
    words[2] = hf_buf_slice(&text);
    rc = hf_command_plan(hf_command_internal(words[0]), plan, &(struct hf_args){words, 3});
    HF_ASSERT(rc == 0);
    hf_buf_free(&text);
}
