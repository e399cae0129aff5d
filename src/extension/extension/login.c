/* login.c: see login.h. */
#include "extension/login.h"

#include "extension/hash.h"

#include <stdlib.h>

#define BUCKETS 1024u
/* Unused logins are kept for their cached pages and their sessions, up to this number in each bucket. */
#define UNUSED_MAX 16u

static struct login *buckets[BUCKETS]; /* the most recently used comes first */
static uint64_t last_id;

uint32_t login_key(const struct login *l, const char *database)
{
    return hash_text(l->hash, database);
}

/* The time does not depend on where the passwords differ. */
static bool is_same_password(const char *a, const char *b)
{
    size_t n = strlen(a);
    int difference = 0;

    if (n != strlen(b))
        return false;
    for (size_t i = 0; i < n; i++)
        difference |= a[i] ^ b[i];
    return difference == 0;
}

/* Removes the login from its bucket and returns it, or else makes room for it. */
static struct login *take_out(struct login **at, const struct cluster *cluster, const struct settings *s)
{
    for (size_t n_unused = 0; *at;) {
        struct login *l = *at;

        if (l->cluster == cluster && strcmp(l->user, s->user) == 0 && strcmp(l->tenant, s->tenant) == 0 &&
            is_same_password(l->password, s->password)) {
            *at = l->next;
            return l;
        }
        if (l->n_users == 0 && ++n_unused > UNUSED_MAX) {
            *at = l->next;
            free(l);
        } else {
            at = &l->next;
        }
    }
    return NULL;
}

static struct login *new_login(struct cluster *cluster, struct settings s, uint32_t hash)
{
    const char **texts[] = {&s.user, &s.password, &s.tenant, NULL};
    struct login *l = settings_keep(sizeof *l, texts);

    if (l)
        *l = (struct login){.id = ++last_id,
                            .hash = hash,
                            .cluster = cluster,
                            .user = s.user,
                            .password = s.password,
                            .tenant = s.tenant};
    return l;
}

struct login *login_use(const struct settings *s, struct failure *f)
{
    uint32_t hash = hash_text(hash_text(2166136261u, s->user), s->tenant);
    struct login **bucket = &buckets[hash % BUCKETS], *l;
    struct cluster *cluster = cluster_find(s, f);

    if (!cluster)
        return NULL;
    l = take_out(bucket, cluster, s);
    if (!l)
        l = new_login(cluster, *s, hash);
    if (!l) {
        (void)FAIL_MEMORY(f);
        return NULL;
    }
    l->n_users++;
    l->next = *bucket;
    return *bucket = l;
}
