/* rights_sql.c: a user's permissions on tables, in a form that the SQL threads can use.
 *
 * They include the owners: the users of the same realm who may change some schema. The list of owners grows only at its
 * head, and replaced rules are marked with an era, so a head and an era describe one instant without a copy. */
#include "acl/rights_internal.h"

#include "base/mem.h"

struct owner {
    struct owner *next;
    struct hf_acl_user *acl; /* borrowed */
};

struct acl_owners {
    uint32_t n_holders, n, n_replaced;
    struct owner *first;
};

/* hf_sql_rights.user */
struct sql_user {
    struct hf_acl_user *acl; /* NULL: it was deleted */
    const struct owner *first_owner;
    uint64_t era;
    struct hf_slice database;
    char name[];
};

/* ---- owners -------------------------------------------------------------------------------------- */

static struct acl_owners **owners_of(const struct hf_rights_user *u)
{
    return u->tenant != NULL ? &u->tenant->owners : &u->all->owners;
}

static bool is_owner(const struct hf_rights_user *u)
{
    const struct hf_command *exec = hf_command_find(hf_slice_str("sql.exec"));

    return hf_rights_may_write_some(u, exec, "schema:") || hf_rights_may_write_some(u, exec, "{");
}

void acl_owners_release(struct acl_owners *owners)
{
    if (owners == NULL || --owners->n_holders > 0)
        return;
    for (struct owner *o = owners->first, *next; o != NULL; o = next) {
        next = o->next;
        hf_acl_user_free(o->acl);
        hf_free(o);
    }
    hf_free(owners);
}

void acl_owners_add(const struct hf_rights_user *u)
{
    struct acl_owners *owners = *owners_of(u);
    struct owner *o;

    if (owners == NULL || !is_owner(u))
        return;
    o = hf_malloc(sizeof *o);
    *o = (struct owner){owners->first, u->acl};
    u->acl->n_borrowers++;
    owners->first = o;
    owners->n++;
}

void acl_owners_remove(const struct hf_rights_user *u)
{
    struct acl_owners **owners = owners_of(u);

    if (*owners == NULL || !is_owner(u))
        return;
    u->acl->replaced_era = u->all->era;
    if (++(*owners)->n_replaced <= (*owners)->n / 2)
        return;
    acl_owners_release(*owners);
    *owners = NULL;
}

static void collect_owners(const struct hf_rights_user *of)
{
    const struct hf_table *users = &of->all->users;

    if (of->tenant != NULL) {
        HF_LIST_EACH (struct hf_rights_user, u, &of->tenant->users, in_tenant)
            acl_owners_add(u);
        return;
    }
    for (const struct hf_rights_user *u = hf_table_first(users); u != NULL; u = hf_table_next(users, &u->link))
        if (u->tenant == NULL)
            acl_owners_add(u);
}

static struct acl_owners *hold_owners(const struct hf_rights_user *u)
{
    struct acl_owners **owners = owners_of(u);

    if (*owners == NULL) {
        *owners = hf_calloc(1, sizeof **owners);
        (*owners)->n_holders = 1;
        collect_owners(u);
    }
    (*owners)->n_holders++;
    return *owners;
}

/* ---- permissions --------------------------------------------------------------------------------- */

static bool is_claimed(const struct hf_sql_rights *rights, const char *name, const char *table)
{
    const struct sql_user *user = rights->user;

    for (const struct owner *o = user->first_owner; o != NULL; o = o->next) {
        uint64_t replaced_era = o->acl->replaced_era;

        if ((replaced_era == 0 || replaced_era > user->era) &&
            hf_acl_may_use_table(o->acl, user->database, name, HF_SQL_ACCESS_SCHEMA) &&
            !hf_acl_may_use_table(o->acl, user->database, table, HF_SQL_ACCESS_SCHEMA))
            return true;
    }
    return false;
}

static bool allows_table(const struct hf_sql_rights *rights, const char *table, enum hf_sql_access access)
{
    const struct sql_user *user = rights->user;

    return hf_acl_may_use_table(user->acl, user->database, table, access);
}

struct hf_sql_rights hf_rights_hold_sql(const struct hf_rights_user *u, struct hf_slice database)
{
    struct acl_owners *owners;
    struct sql_user *user;
    uint64_t max_steps = u != NULL && u->tenant != NULL ? u->tenant->max_steps : 0;

    if (u == NULL || u->may_all)
        return (struct hf_sql_rights){.max_steps = max_steps};
    user = hf_malloc(sizeof *user + database.len);
    user->acl = u->acl;
    user->database = hf_slice(memcpy(user->name, database.ptr, database.len), database.len);
    if (u->acl == NULL)
        return (struct hf_sql_rights){.allows = allows_table, .user = user, .id = UINT64_MAX};
    u->acl->n_borrowers++;
    owners = hold_owners(u);
    user->first_owner = owners->first;
    user->era = u->all->era;
    return (struct hf_sql_rights){allows_table, user, u->changed, is_claimed, owners, max_steps};
}

void hf_rights_release_sql(struct hf_sql_rights *rights)
{
    struct sql_user *user = rights->user;

    if (user != NULL)
        hf_acl_user_free(user->acl);
    hf_free(user);
    acl_owners_release(rights->others);
    *rights = (struct hf_sql_rights){0};
}
