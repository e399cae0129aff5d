/* migrations.c: the setting has one line for each user and database, the latest first: the checksum of their names, the
 * log time of the pragma, and 1 while it is in force. See migrations.h. */
#include "tables/migrations.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/hidden.h"
#include "sql/realm.h"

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

static struct hf_slice records_of(struct hf_migrations m)
{
    if (hf_realm_of_database(m.database) != 0) /* a realm has its own records, which others cannot displace (R617) */
        return m.of_realm;
    for (struct hf_reader in = hf_reader(hf_state_settings(m.state)); !in.failed && hf_reader_left(&in) != 0;) {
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
    while (text->len != 0 && take_number(text, ' ', &r->user) && take_number(text, ' ', &r->since_ms) &&
           take_number(text, '\n', &r->is_in_force))
        if (r->since_ms > now_ms - HF_MIGRATION_MS)
            return true;
    return false;
}

static bool find_record(struct hf_migrations m, const struct hf_rights_user *user, int64_t now_ms, struct record *r)
{
    for (struct hf_slice text = records_of(m); next_record(&text, now_ms, r);)
        if (r->user == key_of(user, m.database))
            return true;
    return false;
}

/* Reports whether a line that has not expired may have been displaced. */
static bool is_full(struct hf_migrations m, int64_t now_ms)
{
    struct hf_slice all = records_of(m), text = all;
    struct record r;

    while (next_record(&text, now_ms, &r))
        if (all.len - text.len + LINE_BYTES_MAX > HF_SETTING_VALUE_MAX)
            return true;
    return false;
}

enum hf_engine_migration hf_migration_of(struct hf_migrations m, const struct hf_rights_user *user, int64_t now_ms)
{
    struct record r;

    if (!find_record(m, user, now_ms, &r))
        return is_full(m, now_ms) ? HF_ENGINE_MAY_MIGRATE : HF_ENGINE_NO_MIGRATION;
    return r.is_in_force ? HF_ENGINE_MIGRATES : HF_ENGINE_MAY_MIGRATE;
}

bool hf_migration_changes(struct hf_migrations m, const struct hf_rights_user *user, enum hf_engine_pragma pragma,
                          int64_t now_ms)
{
    struct record r;

    if (pragma == HF_ENGINE_NO_PRAGMA || !may_migrate(user, m.database))
        return false;
    if (pragma == HF_ENGINE_PRAGMA_OFF)
        return true;
    if (!find_record(m, user, now_ms, &r))
        return pragma == HF_ENGINE_PRAGMA_USED;
    return pragma == HF_ENGINE_PRAGMA_ON ? r.is_in_force != 0 : !r.is_in_force && r.since_ms < now_ms - RENEW_MS;
}

static void put_record(struct hf_buf *text, struct record r)
{
    hf_buf_printf(text, "%" PRId64 " %" PRId64 " %d\n", r.user, r.since_ms, r.is_in_force != 0);
}

void hf_migration_plan(struct hf_plan *plan, struct hf_buf *records, struct hf_migrations m,
                       const struct hf_rights_user *user, enum hf_engine_pragma pragma, int64_t now_ms)
{
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SETTING), hf_slice_str(SETTING), {0}};
    struct hf_slice others = records_of(m);
    uint64_t realm = hf_realm_of_database(m.database);
    struct record r;
    int rc;

    put_record(records, (struct record){key_of(user, m.database), now_ms, pragma == HF_ENGINE_PRAGMA_OFF});
    while (records->len + LINE_BYTES_MAX <= HF_SETTING_VALUE_MAX && next_record(&others, now_ms, &r))
        if (r.user != key_of(user, m.database))
            put_record(records, r);
    if (realm != 0) {
        hf_sql_plan_migrations(plan, realm, hf_buf_slice(records));
        return;
    }
    words[2] = hf_buf_slice(records);
    rc = hf_command_plan(hf_command_internal(words[0]), plan, &(struct hf_args){words, 3});
    HF_ASSERT(rc == 0);
}
