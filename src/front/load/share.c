/* share.c: adds a sample to its user and tenant, and to the SQL database, topics and keys of its command. Each of those
 * counts the request. The commands of a transaction share its bytes and time by their sizes, and the keys of a command
 * equally. */
#include "load/internal.h"

#include "base/mem.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/placed.h"
#include "sql/sql.h"
#include "value/read.h"

#define PARTS_EXACT 16u /* of one command. Of the others, about as many are sampled */
/* See topic/topic.h. */
#define PARTITION_WORDS  4u
#define FETCH_HEAD_WORDS 5u

/* Something that is being divided into parts. */
struct whole {
    struct hf_load *load;
    struct hf_slice tenant;
    struct load_sums sums;
    unsigned database, depth;
    uint64_t size; /* of all parts, in any unit */
    uint32_t n_parts;
};

static void add(const struct whole *w, enum load_kind kind, struct hf_slice name, bool is_write)
{
    struct load_row row = {name, w->tenant, kind == LOAD_KEYS ? w->database : 0, w->sums};

    row.sums.writes = is_write ? row.sums.of[HF_QUANTITY_REQUESTS] : 0;
    load_table_add(&w->load->now->tables[kind], w->load->seed, &row);
}

/* SQL.RUN keeps its WRITE row if it goes to another shard. */
static bool writes(const struct hf_command *row, const struct hf_args *args)
{
    return (row->flags & HF_CMD_WRITE) &&
           !((row->flags & HF_CMD_SQL) && row->seems_to_read && row->seems_to_read(args));
}

/* Returns false if the part is skipped. Those that are not make up for it. */
static bool take_part(struct whole *w, uint64_t size, struct whole *part)
{
    double weight = 1, share = size < w->size ? (double)size / (double)w->size : 1;

    if (w->n_parts++ >= PARTS_EXACT && size * PARTS_EXACT < w->size) {
        if (hf_prng_below(&w->load->prng, w->size) >= size * PARTS_EXACT)
            return false;
        weight = 1 / (share * PARTS_EXACT);
    }
    *part = (struct whole){.load = w->load, .tenant = w->tenant, .database = w->database, .depth = w->depth + 1};
    for (int q = 0; q < HF_QUANTITIES; q++)
        part->sums.of[q] = w->sums.of[q] * weight * (q == HF_QUANTITY_REQUESTS ? 1 : share);
    return true;
}

static void share_keys(struct whole w, const struct hf_command *row, const struct hf_args *args)
{
    struct whole part;

    for (uint32_t at = 0; hf_command_next_key(row, args, &at);)
        w.size++;
    for (uint32_t at = 0, n = 0; hf_command_next_key(row, args, &at); n++)
        if (take_part(&w, 1, &part))
            add(&part, LOAD_KEYS, args->at[at], hf_command_access(row, args, n) & HF_ACCESS_WRITE);
}

/* For Kafka's requests, in which the partitions of a topic are adjacent. */
static void share_partitions(struct whole w, const struct hf_metered *what, bool is_write)
{
    const struct hf_args *args = what->args;
    struct hf_reader reply = hf_reader(what->reply);
    uint32_t n_values = hf_take_array(&reply);
    struct whole part;
    uint64_t bytes = 0;

    w.size = hf_meter_bytes(args) + what->reply.len;
    for (uint32_t at = is_write ? 1 : FETCH_HEAD_WORDS, n = 0; at + PARTITION_WORDS <= args->n; at += PARTITION_WORDS) {
        bytes += hf_meter_bytes(&(struct hf_args){args->at + at, PARTITION_WORDS});
        if (n++ < n_values)
            bytes += hf_take_value(&reply).len;
        if (at + PARTITION_WORDS < args->n && hf_slice_eq(args->at[at], args->at[at + PARTITION_WORDS]))
            continue;
        if (take_part(&w, bytes, &part))
            add(&part, LOAD_TOPICS, args->at[at], is_write);
        bytes = 0;
    }
}

static void share_command(struct whole w, const struct hf_command *row, const struct hf_args *args);

static bool share_nested(void *data, const struct hf_args *words)
{
    const struct hf_command *row;
    struct whole part;

    if (words->n == 0 || !take_part(data, hf_meter_bytes(words), &part))
        return true;
    row = hf_command_resolve(words, &(struct hf_reply){.discard = true});
    if (row == NULL)
        row = hf_command_resolve_internal(words);
    if (row != NULL)
        share_command(part, row, words);
    return true;
}

/* The command may be invalid, except for its number of words. */
static void share_command(struct whole w, const struct hf_command *row, const struct hf_args *args)
{
    bool is_write = writes(row, args);
    struct hf_carrier carrier;

    if (row->flags & HF_CMD_SQL) {
        add(&w, LOAD_DATABASES, hf_sql_database_name(args), is_write);
    } else if (row->placing != NULL) {
        if (row->placing->name_at < args->n)
            add(&w, LOAD_TOPICS, args->at[row->placing->name_at], is_write);
    } else {
        share_keys(w, row, args);
    }
    /* A carrier can precede each level. */
    if (!(row->flags & HF_CMD_WRAPS) || row->visit == NULL || w.depth > 2 * HF_NEST_DEPTH_MAX)
        return;
    if (row->op == HF_OP_IN && hf_carrier_parse(args->at[1], &carrier))
        w.database = carrier.database;
    w.size = hf_meter_bytes(args);
    row->visit(args, &(struct hf_inside){.data = &w, .on_command = share_nested});
}

/* The rows run in database 0. Their user and SQL database have been charged with the whole entry. */
static void share_rows(struct whole w, struct hf_slice rows)
{
    struct hf_reader in = hf_reader(rows);
    struct hf_args words = {0};

    w.database = 0;
    w.size = rows.len;
    w.sums.of[HF_QUANTITY_REQUESTS] = w.sums.of[HF_QUANTITY_BYTES] / (double)rows.len;
    while (hf_sql_next_command(&in, &words))
        (void)share_nested(&w, &words);
    hf_free(words.at);
}

void load_share(struct hf_load *load, const struct hf_metered *what, struct load_sums sums)
{
    struct whole w = {.load = load, .sums = sums, .database = what->database};
    bool is_write = writes(what->command, what->args);
    struct hf_slice database;

    if (what->rows.len == 0)
        add(&w, LOAD_USERS, hf_rights_name(what->user), is_write);
    if (what->realm != 0) {
        const struct hf_rights_tenant *tenant = hf_tenants_of_realm(what->user->all, what->realm);

        if (tenant == NULL) /* a hidden or dead realm, whose load must not count for a namesake */
            return;
        if (what->rows.len == 0)
            add(&w, LOAD_TENANTS, hf_tenants_name(tenant), is_write);
        w.tenant = hf_tenants_name(tenant);
    }
    if (what->rows.len != 0)
        share_rows(w, what->rows);
    else if (what->command == load->produce || what->command == load->fetch)
        share_partitions(w, what, is_write);
    else if (!what->is_sql)
        share_command(w, what->command, what->args);
    else if (hf_sql_find_database(what->command, what->args, &database))
        add(&w, LOAD_DATABASES, database, is_write);
}
