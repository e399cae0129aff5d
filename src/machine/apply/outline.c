/* outline.c: see outline.h. */
#include "apply/outline.h"

#include "command/carrier.h"
#include "command/nest.h"
#include "command/ops.h"
#include "entry/senders.h"
#include "sql/ops.h"
#include "sql/sql.h"
#include "store/realm_pages.h"

#include <ctype.h>
#include <stdio.h>

#define NAMES_MAX  8u
#define VISITS_MAX 100000u
#define DEPTH_MAX  (HF_NEST_DEPTH_MAX + 2) /* a carrier and SQL's wrapper are not counted there */

struct names {
    const char *at[NAMES_MAX];
    uint32_t n, n_visits;
    bool has_more;
};

static void add_name(struct names *names, const char *name)
{
    for (uint32_t i = 0; i < names->n; i++)
        if (strcmp(names->at[i], name) == 0)
            return;
    if (names->n < NAMES_MAX)
        names->at[names->n++] = name;
    else
        names->has_more = true;
}

/* Moves to the nested commands, and returns their number. */
static uint32_t find_nested(uint16_t op, struct hf_reader *in)
{
    switch (op) {
    case HF_OP_IN:
        (void)hf_carrier_read(in);
        return 1;
    case HF_OP_ONCE:
        (void)hf_read_bytes(in, 5 * sizeof(uint64_t));
        return 1;
    case HF_OP_FENCED:
        (void)hf_read_slice(in);
        (void)hf_read_u64(in);
        return 1;
    case HF_OP_SQL_AROUND:
        (void)hf_read_slice(in);
        (void)hf_read_bytes(in, 1 + 4 * sizeof(uint64_t));
        return 1;
    case HF_OP_EXEC:
        for (uint32_t n = hf_read_u32(in); n > 0 && !in->failed; n--) {
            (void)hf_read_slice(in);
            (void)hf_read_u64(in);
        }
        return hf_read_u32(in);
    default:
        return 0;
    }
}

static const char *name_of(uint16_t op, const struct hf_command *row)
{
    if (op == HF_OP_SQL || op == HF_OP_SQL_ONCE || op == HF_OP_SQL_RESULTS || op == HF_OP_SQL_QUERY_RESULTS)
        return "sql";
    return op == HF_OP_EXEC ? "multi" : row->name;
}

static void add_command(struct names *names, uint16_t op, struct hf_slice payload, unsigned depth)
{
    const struct hf_command *row = hf_command_by_op(op);
    struct hf_reader in = hf_reader(payload);

    if (op == HF_OP_READ && hf_read_u32(&in) != 0)
        row = hf_command_find(hf_read_slice(&in));
    if (row && op != HF_OP_IN && op != HF_OP_SQL_AROUND)
        add_name(names, name_of(op, row));
    names->has_more = names->has_more || ++names->n_visits > VISITS_MAX;
    for (uint32_t n = find_nested(op, &in); n > 0 && depth < DEPTH_MAX && !in.failed && !names->has_more; n--) {
        uint16_t inner = hf_read_u16(&in);

        add_command(names, inner, hf_read_slice(&in), depth + 1);
    }
}

static uint64_t realm_of(uint16_t op, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);

    if (op == HF_OP_SQL || op == HF_OP_SQL_ONCE || op == HF_OP_SQL_AROUND || op == HF_OP_SQL_AHEAD)
        return hf_realm_of_database(hf_sql_planned_database(op, payload).name);
    return op == HF_OP_IN ? hf_carrier_read(&in).realm : 0;
}

static void put_names(const struct names *names, struct hf_buf *out)
{
    for (uint32_t i = 0; i < names->n; i++) {
        hf_buf_put(out, ",", i != 0);
        for (const char *p = names->at[i]; *p; p++)
            hf_buf_put_u8(out, (uint8_t)toupper((unsigned char)*p));
    }
    if (names->has_more)
        hf_buf_printf(out, ",...");
}

/* In a realm, a space and the tenant can follow the name (R675). */
static void put_user(struct hf_slice user, struct hf_buf *out)
{
    if (user.ptr && (user.len == 0 || user.ptr[0] == ' '))
        user = hf_slice_str("default");
    for (size_t i = 0; user.ptr && i < user.len && user.ptr[i] != ' '; i++) {
        uint8_t c = user.ptr[i];

        hf_buf_printf(out, c > ' ' && c <= '~' && !strchr("\"\\%", c) ? "%c" : "%%%02X", c);
    }
}

static void move_text(struct hf_buf *text, char *out, size_t size)
{
    hf_buf_put(text, "-", text->len == 0);
    snprintf(out, size, "%.*s", (int)text->len, (const char *)text->data);
    hf_buf_free(text);
}

void hf_outline_entry(const struct hf_log_entry *e, uint32_t command, struct hf_outline *out)
{
    struct hf_slice bytes = hf_slice(e->data, e->len), payload, user = {0};
    struct hf_entry_reader reader;
    struct names names = {0};
    struct hf_buf text = {0};
    uint16_t op;

    out->n_commands = 0;
    out->realm = 0;
    if (e->type == HF_ENTRY_COMMAND && hf_entry_decode(&reader, bytes) == 0) {
        struct hf_senders_reader senders = hf_senders_reader(bytes);

        out->n_commands = reader.header.count;
        for (uint32_t i = 0; hf_entry_next(&reader, &op, &payload); i++) {
            struct hf_slice sender = hf_senders_at(&senders, i);
            uint64_t realm = realm_of(op, payload);

            if (command != 0 && command != i + 1)
                continue;
            user = names.n_visits == 0 || (user.ptr && hf_slice_eq(user, sender)) ? sender : (struct hf_slice){0};
            out->realm = names.n_visits == 0 || realm == out->realm ? realm : 0;
            add_command(&names, op, payload, 0);
        }
    }
    put_names(&names, &text);
    move_text(&text, out->commands, sizeof out->commands);
    put_user(user, &text);
    move_text(&text, out->user, sizeof out->user);
}
