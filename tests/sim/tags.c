/* tags.c: gives the keys of the workloads hash tags in seeds with shards. Keys that a workload uses together get the
 * same tag. A few commands still mix tags, and must fail with CROSSSLOT once the cluster is sharded. */
#include "sim/sim.h"

#include <stdlib.h>

struct marks {
    const struct hf_args *words;
    bool is_key[WORDS_MAX];
};

static bool mark_key(void *data, struct hf_slice key, bool is_prefix, unsigned access)
{
    struct marks *m = data;

    (void)is_prefix;
    (void)access;
    for (uint32_t i = 0; i < m->words->n; i++)
        m->is_key[i] |= m->words->at[i].ptr == key.ptr;
    return true;
}

static bool mark_command(void *data, const struct hf_args *words)
{
    const struct hf_command *row = hf_sim_resolve(words);

    for (uint32_t at = 0; hf_command_next_key(row, words, &at);)
        mark_key(data, words->at[at], false, 0);
    if (row->visit)
        row->visit(words, &(struct hf_inside){.data = data, .on_command = mark_command, .on_key = mark_key});
    return true;
}

/* A key is a letter and a number. */
static void add_tag(struct hf_buf *out, struct hf_slice key)
{
    uint64_t number = strtoull((const char *)key.ptr + 1, NULL, 10);

    switch (key.ptr[0]) {
    case '{':
        break;
    case 'k': /* registers */
        hf_buf_printf(out, "{k%u}", (unsigned)(number / 2));
        break;
    case 'c': /* the counter of a session */
        hf_buf_printf(out, "{c%u}", (unsigned)(number >> 16));
        break;
    case 'L':
    case 'f':
    case 'n': /* a lock, and what it protects */
        hf_buf_printf(out, "{L%u}", (unsigned)(number % LOCKS));
        break;
    default:
        hf_buf_printf(out, "{%c}", key.ptr[0]);
        break;
    }
}

void hf_sim_tag_keys(struct hf_args *words, struct hf_slice at[WORDS_MAX], struct hf_buf *bytes)
{
    struct marks m = {.words = words};
    size_t starts[WORDS_MAX + 1] = {0};

    mark_command(&m, words);
    for (uint32_t i = 0; i < words->n; i++) {
        if (m.is_key[i])
            add_tag(bytes, words->at[i]);
        hf_buf_put(bytes, words->at[i].ptr, words->at[i].len);
        starts[i + 1] = bytes->len;
    }
    for (uint32_t i = 0; i < words->n; i++)
        at[i] = hf_slice(bytes->data + starts[i], starts[i + 1] - starts[i]);
    words->at = at;
}
