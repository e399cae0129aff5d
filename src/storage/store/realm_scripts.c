/* realm_scripts.c: the scripts of a realm, which are strings in its database REALM_SCRIPTS. Callers use a name or a
 * text across other calls on the store, so they get copies. These last until the script changes, the scripts of another
 * realm are read, the entry ends, or the store rests. */
#include "store/internal.h"

#include "base/hash.h"
#include "base/mem.h"
#include "store/size.h"

#include <stdlib.h>

struct copy {
    struct hf_table_link link;
    struct hf_slice name, text;
    uint8_t bytes[];
};

static struct copy *find_copy(const struct hf_store *s, struct hf_slice name)
{
    struct copy *c = hf_table_find(&s->realms.scripts, hf_hash64(name.ptr, name.len, s->key_seed));

    while (c && !hf_slice_eq(c->name, name))
        c = hf_table_find_next(&c->link);
    return c;
}

static void free_copy(struct realms *t, struct copy *c)
{
    if (c)
        hf_table_remove(&t->scripts, &c->link);
    hf_free(c);
}

void realm_scripts_forget(struct realms *t)
{
    for (struct copy *c = hf_table_first(&t->scripts), *next; c; c = next) {
        next = hf_table_next(&t->scripts, &c->link);
        hf_free(c);
    }
    hf_table_free(&t->scripts);
}

static const struct copy *copy_of(struct hf_store *s, struct hf_slice name, struct hf_slice text)
{
    struct realms *t = &s->realms;
    struct copy *old, *c;

    if (t->scripts_realm != t->entered)
        realm_scripts_forget(t);
    t->scripts_realm = t->entered;
    old = find_copy(s, name);
    if (old && hf_slice_eq(old->text, text))
        return old;
    c = hf_malloc(sizeof *c + name.len + text.len);
    c->name = hf_slice(memcpy(c->bytes, name.ptr, name.len), name.len);
    c->text = hf_slice(memcpy(c->bytes + name.len, text.ptr, text.len), text.len);
    hf_table_add(&t->scripts, &c->link, hf_hash64(name.ptr, name.len, s->key_seed));
    free_copy(t, old);
    return c;
}

static struct aside select_scripts(struct hf_store *s)
{
    return aside_begin(s, s->realms.entered, realms_head(&s->realms)->keyspaces[REALM_SCRIPTS]);
}

/* Returns NULL if there is no such script. */
static const struct copy *read_script(struct hf_store *s, struct hf_slice name)
{
    struct aside before = select_scripts(s);
    struct hf_row row;
    const struct copy *c = hf_store_get(s, name, &row) ? copy_of(s, name, row.value) : NULL;

    aside_end(s, &before);
    return s->err == 0 ? c : NULL;
}

static bool has_room(struct hf_store *s, struct hf_slice name, struct hf_slice text)
{
    const struct keyspace_sums *sums = &realms_head(&s->realms)->sums[REALM_SCRIPTS];
    uint64_t old_bytes = hf_store_key_size(s, name), n_others = sums->keys - (old_bytes != 0);

    return n_others < HF_SCRIPTS_MAX && name.len - 1 < HF_SCRIPT_NAME_MAX &&
           sums->bytes - old_bytes - n_others * HF_SIZE_PER_KEY + name.len + text.len <= HF_SCRIPTS_BYTES_MAX;
}

bool realm_script_put(struct hf_store *s, struct hf_slice name, struct hf_slice text)
{
    struct aside before;
    bool fits;

    if (s->err != 0)
        return true;
    before = select_scripts(s);
    fits = has_room(s, name, text);
    if (fits)
        hf_store_put(s, name, &(struct hf_row){.type = HF_TYPE_STRING, .value = text});
    aside_end(s, &before);
    return fits;
}

bool realm_script_delete(struct hf_store *s, struct hf_slice name)
{
    struct aside before;
    bool was_there;

    if (s->err != 0)
        return false;
    before = select_scripts(s);
    was_there = hf_store_del(s, name);
    aside_end(s, &before);
    free_copy(&s->realms, find_copy(s, name));
    return was_there;
}

bool realm_script_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text)
{
    const struct copy *c = read_script(s, name);

    if (c)
        *text = c->text;
    return c != NULL;
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

void realm_script_visit(struct hf_store *s, struct hf_slice prefix,
                        bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data)
{
    uint64_t n = 0, n_all = realms_head(&s->realms)->sums[REALM_SCRIPTS].keys;
    struct hf_slice *names = hf_calloc(n_all + 1, sizeof names[0]);
    struct hf_buf listed = {0};
    struct hf_reader in;

    keyspace_list(s, REALM_SCRIPTS, &listed);
    in = hf_reader(hf_buf_slice(&listed));
    while (hf_reader_left(&in) != 0 && n < n_all) {
        names[n] = hf_read_slice(&in);
        n += names[n].len >= prefix.len && hf_slice_eq(hf_slice(names[n].ptr, prefix.len), prefix);
    }
    store_charge(s, WORK_VISIT_KEY * n_all);
    qsort(names, n, sizeof names[0], compare_names);
    for (uint64_t i = 0; i < n; i++) {
        const struct copy *c = read_script(s, names[i]);

        store_charge(s, WORK_CHANGE + (c ? c->text.len / WORK_BYTES : 0));
        if (!c || !cb(data, c->name, c->text))
            break;
    }
    hf_free(names);
    hf_buf_free(&listed);
}
