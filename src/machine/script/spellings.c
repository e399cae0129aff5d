/* spellings.c: see spellings.h. */
#include "script/spellings.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "script/machine.h"

struct spelled {
    struct hf_table_link link;
    char name[];
};

void spellings_fold(uint8_t *name, size_t len)
{
    for (size_t i = 0; i < len; i++)
        if (name[i] >= 'A' && name[i] <= 'Z')
            name[i] += 'a' - 'A';
}

static uint64_t hash_of(struct hf_slice name)
{
    uint8_t folded[SCRIPT_NAME_MAX];

    HF_ASSERT(name.len <= sizeof folded);
    memcpy(folded, name.ptr, name.len);
    spellings_fold(folded, name.len);
    return hf_hash64(folded, name.len, 0);
}

void spellings_add(struct hf_table *t, struct hf_slice name)
{
    struct spelled *s = hf_calloc(1, sizeof *s + name.len + 1);

    memcpy(s->name, name.ptr, name.len);
    hf_table_add(t, &s->link, hash_of(name));
}

bool spellings_take(struct hf_table *t, struct hf_slice name, uint8_t *out)
{
    for (struct spelled *s = hf_table_find(t, hash_of(name)); s; s = hf_table_find_next(&s->link)) {
        if (hf_slice_is(name, s->name)) {
            memcpy(out, s->name, name.len);
            hf_table_remove(t, &s->link);
            hf_free(s);
            return true;
        }
    }
    return false;
}

void spellings_free(struct hf_table *t)
{
    for (struct spelled *s = hf_table_first(t), *next; s; s = next) {
        next = hf_table_next(t, &s->link);
        hf_free(s);
    }
    hf_table_free(t);
}
