/* import.c: HIMPORT, which creates many hashes with the same fields. HIMPORT PREPARE stores the field names, a
 * fieldset, in the connection. Other nodes do not have it, so the Redis front rewrites HIMPORT SET as HF.HREPLACE
 * with all names (hf_client_import). */
#include "local/client.h"
#include "local/rows.h"

#include "base/mem.h"
#include "command/local_ops.h"

#include <stdlib.h>

/* Of one connection. */
#define FIELDSETS_MAX       1024u
#define FIELDSETS_BYTES_MAX (4u << 20) /* of all names */

struct hf_fieldset {
    struct hf_fieldset *next;
    uint32_t n;          /* fields */
    struct hf_buf words; /* its name, then those of the fields */
};

/* Where the fieldset of this name hangs, or the end. */
static struct hf_fieldset **find(struct hf_client *client, struct hf_slice name)
{
    struct hf_fieldset **at = &client->fieldsets;

    while (*at != NULL) {
        struct hf_reader words = hf_reader(hf_buf_slice(&(*at)->words));

        if (hf_slice_eq(hf_read_slice(&words), name))
            break;
        at = &(*at)->next;
    }
    return at;
}

static bool drop(struct hf_fieldset **at)
{
    struct hf_fieldset *set = *at;

    if (set == NULL)
        return false;
    *at = set->next;
    hf_buf_free(&set->words);
    hf_free(set);
    return true;
}

uint32_t hf_client_drop_fieldsets(struct hf_client *client)
{
    uint32_t n = 0;

    while (drop(&client->fieldsets))
        n++;
    return n;
}

static int compare_names(const void *a, const void *b)
{
    const struct hf_slice *left = a, *right = b;

    return hf_slice_cmp(*left, *right);
}

static bool has_double(const struct hf_slice *names, uint32_t n)
{
    struct hf_slice *sorted = hf_memdup(names, n * sizeof *names);
    bool is_double = false;

    qsort(sorted, n, sizeof *sorted, compare_names);
    for (uint32_t i = 1; i < n && !is_double; i++)
        is_double = hf_slice_eq(sorted[i - 1], sorted[i]);
    hf_free(sorted);
    return is_double;
}

static bool has_room(const struct hf_client *client, size_t bytes)
{
    uint32_t n = 1;

    for (const struct hf_fieldset *set = client->fieldsets; set != NULL; set = set->next, n++)
        bytes += set->words.len;
    return n <= FIELDSETS_MAX && bytes <= FIELDSETS_BYTES_MAX;
}

static void local_prepare(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_fieldset *set, **old = find(cx->client, args->at[2]);
    size_t bytes = 0;

    if (has_double(args->at + 3, args->n - 3)) {
        hf_reply_error(out, "ERR duplicate field name in fieldset");
        return;
    }
    for (uint32_t i = 2; i < args->n; i++)
        bytes += 4 + args->at[i].len;
    if (!has_room(cx->client, bytes)) {
        hf_reply_errorf(out, "ERR too many fieldsets: a connection can have at most %u, of %u bytes in total",
                        FIELDSETS_MAX, FIELDSETS_BYTES_MAX);
        return;
    }
    drop(old);
    set = hf_calloc(1, sizeof *set);
    set->n = args->n - 3;
    for (uint32_t i = 2; i < args->n; i++)
        hf_buf_put_slice(&set->words, args->at[i]);
    set->next = cx->client->fieldsets;
    cx->client->fieldsets = set;
    hf_reply_ok(out);
}

static void local_discard(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_reply_int(out, drop(find(cx->client, args->at[2])));
}

static void local_discardall(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    hf_reply_int(out, hf_client_drop_fieldsets(cx->client));
}

bool hf_client_import(struct hf_client *client, const struct hf_args *args, struct hf_args *words, struct hf_reply *err)
{
    const struct hf_fieldset *set = *find(client, args->at[3]);
    struct hf_reader names;

    if (set == NULL) {
        hf_reply_error(err, "ERR no such fieldset");
        return false;
    }
    if (set->n != args->n - 4) {
        hf_reply_error(err, "ERR value count does not match fieldset field count");
        return false;
    }
    words->n = 2 + 2 * set->n;
    words->at = hf_malloc(words->n * sizeof *words->at);
    words->at[0] = hf_slice_str("HF.HREPLACE");
    words->at[1] = args->at[2];
    names = hf_reader(hf_buf_slice(&set->words));
    (void)hf_read_slice(&names);
    for (uint32_t i = 0; i < set->n; i++) {
        words->at[2 + 2 * i] = hf_read_slice(&names);
        words->at[3 + 2 * i] = args->at[4 + i];
    }
    return true;
}

/* ---- rows ---------------------------------------------------------------------------------------- */

static const struct hf_command subcommands[] = {
    {
        .name = "himport|prepare",
        .arity = -4,
        .flags = HF_CMD_LOCAL | HF_CMD_NO_MULTI | HF_CMD_TENANT,
        .local = local_prepare,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Defines a fieldset, a list of field names for HIMPORT SET on this connection.",
                .since = "8.10.0",
                .complexity = "O(N log N) for N fields",
                .args = "fieldset-name:string field:string..."},
    },
    {
        .name = "himport|set",
        .arity = -5,
        .flags = HF_CMD_TENANT,
        .keys = HF_KEY_AT_2,
        .special = HF_SPECIAL_IMPORT,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Creates or replaces a hash with the fields of a fieldset and the given values.",
                .since = "8.10.0",
                .complexity = "O(N log N) for N fields",
                .args = "key:key fieldset-name:string value:string..."},
    },
    {
        .name = "himport|discard",
        .arity = 3,
        .flags = HF_CMD_LOCAL | HF_CMD_NO_MULTI | HF_CMD_TENANT,
        .local = local_discard,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Deletes a fieldset of this connection. Returns 1, or 0 if it does not exist.",
                .since = "8.10.0",
                .complexity = "O(1)",
                .args = "fieldset-name:string"},
    },
    {
        .name = "himport|discardall",
        .arity = 2,
        .flags = HF_CMD_LOCAL | HF_CMD_NO_MULTI | HF_CMD_TENANT,
        .local = local_discardall,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Deletes all fieldsets of this connection and returns their number.",
                .since = "8.10.0",
                .complexity = "O(N) for N fieldsets",
                .args = ""},
    },
    HF_ROW_HELP("himport", HF_GROUP_HASH),
    {.name = NULL},
};

const struct hf_command hf_commands_import[] = {
    {
        .name = "himport",
        .arity = -2,
        .subcommands = subcommands,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Creates many hashes with the same fields, whose names are sent only once.",
                .since = "8.10.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {.name = NULL},
};
