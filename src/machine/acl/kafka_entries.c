/* kafka_entries.c: lists the permissions of a user as Kafka's ACLs, and deletes them by filter. */
#include "acl/internal.h"

#include "base/mem.h"
#include "base/util.h"

#define DELETED UINT16_MAX /* as the operations of a rule, until it is swept */
#define RW      (HF_ACCESS_READ | HF_ACCESS_WRITE)
#define ERR_OTHER_RULES                                                                                                \
    "The user's key patterns and commands grant this access, and the request cannot remove it without changing other " \
    "permissions. Use ACL SETUSER."

/* ---- entries ------------------------------------------------------------------------------------- */

void hf_acl_entry_put(const struct hf_acl_entry *e, struct hf_buf *out)
{
    const uint8_t head[] = {(uint8_t)e->resource, (uint8_t)e->pattern, (uint8_t)e->operation, e->name.ptr != NULL};

    hf_buf_put(out, head, sizeof head);
    hf_buf_put_slice(out, e->name);
}

struct hf_acl_entry hf_acl_entry_read(struct hf_reader *in)
{
    struct hf_acl_entry e;
    bool has_name;

    e.resource = (int8_t)hf_read_u8(in);
    e.pattern = (int8_t)hf_read_u8(in);
    e.operation = (int8_t)hf_read_u8(in);
    has_name = hf_read_u8(in) != 0;
    e.name = hf_read_slice(in);
    if (!has_name)
        e.name = hf_slice(NULL, 0);
    return e;
}

bool hf_acl_entry_matches(const struct hf_acl_entry *f, const struct hf_acl_entry *e)
{
    if ((f->resource != HF_ACL_ANY && f->resource != e->resource) ||
        (f->operation != HF_ACL_ANY && f->operation != e->operation) ||
        (f->pattern != HF_ACL_ANY && f->pattern != HF_ACL_MATCH && f->pattern != e->pattern))
        return false;
    if (f->name.ptr == NULL || hf_slice_eq(f->name, e->name))
        return true;
    return f->pattern == HF_ACL_MATCH &&
           (e->pattern == HF_ACL_PREFIXED ? hf_has_prefix(f->name, e->name) : acl_is_wildcard(e));
}

/* ---- the grants of a user ------------------------------------------------------------------------ */

/* What a selector needs for an operation. */
static const struct source {
    enum hf_acl_resource resource;
    unsigned operations, access;
    const char *command;
} sources[] = {
    {HF_ACL_TOPIC, ACL_BIT(READ), HF_ACCESS_READ, "hf.fetch"},
    {HF_ACL_TOPIC, ACL_BIT(WRITE), HF_ACCESS_WRITE, "hf.produce"},
    {HF_ACL_TOPIC, ACL_BIT(CREATE), RW, "hf.topic|create"},
    {HF_ACL_TOPIC, ACL_BIT(DELETE), RW, "hf.topic|delete"},
    {HF_ACL_TOPIC, ACL_BIT(ALTER) | ACL_BIT(ALTER_CONFIGS), RW, "hf.topic|alter"},
    {HF_ACL_TOPIC, ACL_BIT(DESCRIBE), 0, NULL},
    {HF_ACL_TOPIC, ACL_BIT(DESCRIBE_CONFIGS), HF_ACCESS_READ, "hf.topic|describe"},
    {HF_ACL_GROUP, ACL_BIT(READ), HF_ACCESS_WRITE, "hf.group|commit"},
    {HF_ACL_GROUP, ACL_BIT(DELETE), HF_ACCESS_WRITE, "hf.group|delete"},
    {HF_ACL_GROUP, ACL_BIT(DESCRIBE), 0, "hf.group|describe"},
    {HF_ACL_GROUP, ACL_BIT(DESCRIBE_CONFIGS), HF_ACCESS_READ, "hf.group|describe"},
    {HF_ACL_GROUP, ACL_BIT(ALTER_CONFIGS), RW, "config|set"},
    {HF_ACL_TRANSACTION, ACL_BIT(WRITE), HF_ACCESS_WRITE, "hf.produce"},
    {HF_ACL_TRANSACTION, ACL_BIT(DESCRIBE), 0, "hf.produce"},
    {HF_ACL_CLUSTER, ACL_BIT(DESCRIBE), 0, "acl|list"},
    {HF_ACL_CLUSTER, ACL_BIT(ALTER), 0, "acl|setuser"},
    {HF_ACL_CLUSTER, ACL_BIT(DESCRIBE_CONFIGS), 0, "config|get"},
};

/* The operations that one rule allows on one resource. */
struct grant {
    struct hf_acl_entry entry; /* without the operation */
    struct hf_buf name;        /* the entry's name, if it was unescaped */
    unsigned listed, held;     /* the same operations, unless ALL is listed for those that a pattern holds */
    struct acl_text *rule;     /* NULL for ~* and for the cluster */
    struct acl_list *list;     /* of a rule that concerns nothing else, and may therefore be removed */
    bool is_acl;               /* the rule is a Kafka ACL, not a key pattern */
    bool is_glob;              /* Kafka cannot express the pattern, so the name is its text */
    unsigned matched;          /* by a filter */
    bool remains;              /* a key pattern that is not removed */
};
struct grants {
    struct grant *at;
    uint32_t n, cap;
};

static void add(struct grants *all, const struct grant *g)
{
    if (all->n == all->cap) {
        all->cap = all->cap != 0 ? 2 * all->cap : 8;
        all->at = hf_realloc(all->at, all->cap * sizeof *g);
    }
    all->at[all->n++] = *g;
}

static void free_grants(struct grants *all)
{
    for (uint32_t i = 0; i < all->n; i++)
        hf_buf_free(&all->at[i].name);
    hf_free(all->at);
}

static struct grant grant_of(const struct acl_selector *s, enum hf_acl_resource resource, unsigned access)
{
    struct grant g = {.entry = {(int8_t)resource, HF_ACL_LITERAL, 0, hf_slice_str("*")}};
    bool has_all = resource != HF_ACL_CLUSTER;

    for (const struct source *o = sources; o < sources + sizeof sources / sizeof *o; o++) {
        if (o->resource != resource)
            continue;
        if ((access & o->access) == o->access && (o->command == NULL || acl_may_run_named(s, o->command)))
            g.held |= o->operations;
        else
            has_all = false;
    }
    g.listed = has_all ? ACL_BIT(ALL) : g.held;
    g.held |= g.listed;
    return g;
}

/* Names the grant by the part of a key pattern that follows the resource's prefix. */
static void name_grant(struct grant *g, struct hf_slice text)
{
    for (size_t i = 0; i < text.len && !g->is_glob; i++) {
        uint8_t c = text.ptr[i];

        if (c == '*' && i + 1 == text.len)
            g->entry.pattern = HF_ACL_PREFIXED;
        else if (c == '*' || c == '?' || c == '[')
            g->is_glob = true;
        else
            hf_buf_put_u8(&g->name, c == '\\' && i + 1 < text.len ? text.ptr[++i] : c);
    }
    g->entry.name = hf_buf_slice(&g->name);
    g->is_glob = g->is_glob || acl_is_wildcard(&g->entry);
    if (g->is_glob)
        g->entry.name = text;
}

static void add_patterns(struct grants *all, struct acl_selector *s, enum hf_acl_resource resource)
{
    struct acl_list *patterns = &s->grants[HF_RESOURCE_KEY].patterns;
    struct hf_slice prefix = hf_slice_str(acl_resources[resource].prefix);

    for (uint32_t i = 0; i < patterns->n; i++) {
        struct acl_text *t = &patterns->at[i];
        bool is_own = t->len > prefix.len && hf_has_prefix(acl_slice(t), prefix);
        bool is_wide = acl_test_object(t, prefix, acl_covers);
        struct grant g;

        if (!is_own && !is_wide && !acl_test_object(t, prefix, acl_matches_some))
            continue;
        g = grant_of(s, resource, t->access);
        g.rule = t;
        g.list = is_own ? patterns : NULL;
        if (g.held == 0)
            continue;
        if (!is_wide && is_own) {
            name_grant(&g, hf_slice(t->ptr + prefix.len, t->len - prefix.len));
        } else if (!is_wide) {
            g.is_glob = true;
            g.entry.name = acl_slice(t);
        }
        add(all, &g);
    }
}

static struct grants grants_of(struct hf_acl_user *u)
{
    struct grants all = {0};

    for (uint32_t i = 0; i < u->kafka_acls.n; i++) {
        struct acl_text *t = &u->kafka_acls.at[i];
        struct grant g = {.entry = acl_entry_of(t), .rule = t, .list = &u->kafka_acls, .is_acl = true};

        g.listed = g.held = t->operations;
        add(&all, &g);
    }
    for (struct acl_selector *s = u->selectors; s < u->selectors + u->n; s++) {
        for (enum hf_acl_resource resource = HF_ACL_TOPIC; resource <= HF_ACL_TRANSACTION; resource++) {
            struct grant g = grant_of(s, resource, RW);

            if (resource == HF_ACL_CLUSTER)
                g.entry.name = hf_slice_str(ACL_CLUSTER_NAME);
            if (resource == HF_ACL_CLUSTER || s->grants[HF_RESOURCE_KEY].has_all)
                add(&all, &g);
            else
                add_patterns(&all, s, resource);
        }
    }
    return all;
}

/* Advances g->entry to the next of these operations, or resets it after the last. */
static bool next_operation(struct grant *g, unsigned operations)
{
    while (++g->entry.operation < HF_ACL_OPERATIONS)
        if (operations >> g->entry.operation & 1)
            return true;
    g->entry.operation = 0;
    return false;
}

void hf_acl_entries_visit(const struct hf_acl_user *u, void (*cb)(void *data, const struct hf_acl_entry *entry),
                          void *data)
{
    struct hf_acl_user shallow = *u;
    struct grants all = grants_of(&shallow);

    for (uint32_t i = 0; i < all.n; i++)
        while (next_operation(&all.at[i], all.at[i].listed))
            cb(data, &all.at[i].entry);
    free_grants(&all);
}

/* ---- deletion ------------------------------------------------------------------------------------ */

static uint32_t first_match(const struct hf_acl_entry *filters, uint32_t n, const struct hf_acl_entry *entry)
{
    uint32_t i = 0;

    while (i < n && !hf_acl_entry_matches(&filters[i], entry))
        i++;
    return i;
}

/* Returns the operations of g that other rules would still allow. As in Kafka, a wider prefix or wildcard does not
 * count, because it is listed as an ACL of its own. */
static unsigned still_allowed(const struct grants *all, const struct grant *g)
{
    struct hf_buf key = {0};
    unsigned operations = 0;

    hf_buf_printf(&key, "%s", acl_resources[g->entry.resource].prefix);
    hf_buf_put(&key, g->entry.name.ptr, g->entry.name.len);
    for (const struct grant *other = all->at; other < all->at + all->n; other++) {
        if (!other->remains || other->entry.resource != g->entry.resource)
            continue;
        if ((other->entry.pattern == g->entry.pattern && hf_slice_eq(other->entry.name, g->entry.name)) ||
            (other->is_glob && hf_glob_match(acl_slice(other->rule), hf_buf_slice(&key), false)))
            operations |= other->held;
    }
    hf_buf_free(&key);
    return operations;
}

/* A key pattern is removed with all of its operations or not at all. */
static void keep_patterns(struct grants *all)
{
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        for (struct grant *g = all->at; g < all->at + all->n; g++) {
            if (g->is_acl || g->remains)
                continue;
            g->remains = g->list == NULL || g->matched != g->listed || (still_allowed(all, g) & g->held) != 0;
            has_changed = has_changed || g->remains;
        }
    }
}

static void sweep(struct acl_list *list)
{
    for (uint32_t i = list->n; i-- > 0;)
        if (list->at[i].operations == DELETED)
            acl_list_remove(list, &list->at[i]);
}

bool hf_acl_entries_delete(struct hf_acl_user *u, const struct hf_acl_entry *filters, uint32_t n_filters,
                           hf_acl_deletion_cb *cb, void *data)
{
    struct grants all = grants_of(u);
    bool has_changed = false;

    for (struct grant *g = all.at; g < all.at + all.n; g++)
        while (next_operation(g, g->listed))
            g->matched |= (unsigned)(first_match(filters, n_filters, &g->entry) < n_filters) << g->entry.operation;
    keep_patterns(&all);
    for (struct grant *g = all.at; g < all.at + all.n; g++) {
        unsigned removed = g->matched == 0 || g->remains ? 0 : g->matched & ~still_allowed(&all, g);

        while (next_operation(g, g->matched))
            cb(data, first_match(filters, n_filters, &g->entry), &g->entry,
               removed >> g->entry.operation & 1 ? NULL : ERR_OTHER_RULES);
        if (removed != 0)
            g->rule->operations = removed == g->listed ? DELETED : (uint16_t)(g->listed & ~removed);
        has_changed = has_changed || removed != 0;
    }
    free_grants(&all);
    sweep(&u->kafka_acls);
    for (uint32_t i = 0; i < u->n; i++)
        sweep(&u->selectors[i].grants[HF_RESOURCE_KEY].patterns);
    return has_changed;
}
