/* history.c: see history.h. Names are interned in an open-addressing table; everything else is growing arrays. */
#include "jepsen/history.h"

#include "base/assert.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>

const struct hj_function hj_functions[HJ_FN_COUNT] = {
    [HJ_READ] = {"read", 0, 2, false, true},
    [HJ_BREAD] = {"bounded-read", 1, 2, false, true},
    [HJ_WRITE] = {"write", 1, 1, false, false},
    [HJ_CAS] = {"cas", 2, 1, false, false},
    [HJ_TXN] = {"txn", 0, 0, true, false},
    [HJ_TRANSFER] = {"transfer", 3, 1, false, false},
    [HJ_BALANCES] = {"balances", 0, 0, true, true},
    [HJ_ADD] = {"add", 3, 1, false, false},
    [HJ_ACQUIRE] = {"acquire", 1, 1, false, false},
    [HJ_RELEASE] = {"release", 1, 1, false, false},
    [HJ_FENCED] = {"fenced", 1, 1, false, false},
    [HJ_LOG] = {"log", 0, 0, true, true},
    [HJ_GRANT] = {"grant", 1, 1, false, false},
    [HJ_KEEP] = {"keep-alive", 1, 1, false, false},
    [HJ_REVOKE] = {"revoke", 1, 1, false, false},
    [HJ_LACQUIRE] = {"acquire-lease", 1, 1, false, false},
    [HJ_ATTACH] = {"attach", 1, 1, false, false},
    [HJ_PRESENT] = {"present", 1, 1, false, true},
    [HJ_PRODUCE] = {"produce", 1, 1, false, false},
    [HJ_POLL] = {"poll", 2, 0, true, true},
    [HJ_COMMIT] = {"commit", 2, 1, false, false},
    [HJ_OFFSET] = {"offset", 0, 1, false, true},
    [HJ_ENQUEUE] = {"enqueue", 1, 1, false, false},
    [HJ_TAKE] = {"take", 3, 1, false, false},
    [HJ_ACK] = {"ack", 2, 1, false, false},
    [HJ_DRAIN] = {"drain", 0, 1, false, false},
    [HJ_INSERT] = {"insert", 1, 0, false, false},
    [HJ_ELEMENTS] = {"elements", 0, 0, true, true},
    [HJ_INCR] = {"incr", 1, 1, false, false},
    [HJ_WRITE_TTL] = {"write-ttl", 2, 1, false, false},
    [HJ_PUSH] = {"push", 2, 0, false, false},
    [HJ_POP] = {"pop", 0, 2, false, false},
    [HJ_RAISE] = {"raise", 2, 1, false, false},
    [HJ_PUBLISH] = {"publish", 1, 1, false, false},
    [HJ_SUBSCRIBE] = {"subscribe", 1, 0, false, true},
    [HJ_HEAR] = {"hear", 1, 0, true, true},
    [HJ_INIT] = {"init", 1, 0, false, false},
    [HJ_SEND] = {"send", 2, 1, false, false},
    [HJ_JOIN] = {"join", 1, 0, false, false},
    [HJ_PEND] = {"pend", 1, 0, false, false},
    [HJ_END] = {"end", 3, 0, false, false},
    [HJ_FETCH] = {"fetch", 2, 1, true, true},
    [HJ_EMIT] = {"emit", 1, 2, false, false},
    [HJ_AUDIT] = {"audit", 1, 2, true, true},
    [HJ_ORDER] = {"order", 3, 1, false, false},
    [HJ_ORDERS] = {"orders", 2, 0, true, true},
    [HJ_REPLACE] = {"replace", 3, 1, false, false},
    [HJ_PAY] = {"pay", 3, 2, false, false},
    [HJ_RECALL] = {"recall", 1, 2, false, false},
    [HJ_STATEMENT] = {"statement", 0, 1, true, true},
    [HJ_JOURNAL] = {"journal", 0, 0, true, true},
};

#define GROW(array, n, cap)                                                                                            \
    do {                                                                                                               \
        if ((n) == (cap)) {                                                                                            \
            (cap) = (cap) ? (cap) * 2 : 64;                                                                            \
            (array) = hf_realloc((array), (size_t)(cap) * sizeof *(array));                                            \
        }                                                                                                              \
    } while (0)

/* ---- names ---- */

static uint32_t hash_text(const char *text, size_t len)
{
    uint64_t h = 1469598103934665603u;

    for (size_t i = 0; i < len; i++)
        h = (h ^ (uint8_t)text[i]) * 1099511628211u;
    return (uint32_t)(h ^ h >> 32);
}

static void names_rehash(struct hj_names *names)
{
    names->table_size = names->table_size ? names->table_size * 2 : 256;
    hf_free(names->table);
    names->table = hf_calloc(names->table_size, sizeof *names->table);
    for (uint32_t i = 0; i < names->n; i++) {
        uint32_t slot = hash_text(names->at[i], strlen(names->at[i])) & (names->table_size - 1);

        while (names->table[slot])
            slot = (slot + 1) & (names->table_size - 1);
        names->table[slot] = i + 1;
    }
}

uint32_t hj_name(struct hj_names *names, const char *text, size_t len)
{
    uint32_t slot;

    if ((names->n + 1) * 2 > names->table_size)
        names_rehash(names);
    slot = hash_text(text, len) & (names->table_size - 1);
    while (names->table[slot]) {
        const char *have = names->at[names->table[slot] - 1];

        if (strlen(have) == len && memcmp(have, text, len) == 0)
            return names->table[slot] - 1;
        slot = (slot + 1) & (names->table_size - 1);
    }
    GROW(names->at, names->n, names->cap);
    names->at[names->n] = hf_malloc(len + 1);
    memcpy(names->at[names->n], text, len);
    names->at[names->n][len] = 0;
    names->table[slot] = ++names->n;
    return names->n - 1;
}

static void names_free(struct hj_names *names)
{
    for (uint32_t i = 0; i < names->n; i++)
        hf_free(names->at[i]);
    hf_free(names->at);
    hf_free(names->table);
}

/* ---- histories ---- */

void hj_history_init(struct hj_history *h, const char *workload)
{
    memset(h, 0, sizeof *h);
    h->workload = hf_strdup(workload);
    GROW(h->mops, h->n_mops, h->cap_mops); /* so that an empty list has an address */
    GROW(h->vals, h->n_vals, h->cap_vals);
    hj_name(&h->keys, "-", 1);
    hj_name(&h->reasons, "-", 1);
}

void hj_history_free(struct hj_history *h)
{
    for (uint32_t i = 0; i < h->n_notes; i++) {
        hf_free(h->notes[i].fault);
        hf_free(h->notes[i].text);
    }
    names_free(&h->keys);
    names_free(&h->reasons);
    hf_free(h->workload);
    hf_free(h->ops);
    hf_free(h->mops);
    hf_free(h->vals);
    hf_free(h->notes);
    hf_buf_free(&h->params);
    memset(h, 0, sizeof *h);
}

uint32_t hj_invoke(struct hj_history *h, int64_t time, uint32_t process, unsigned node, enum hj_fn fn, uint32_t key,
                   const int64_t *in)
{
    struct hj_op *op;

    GROW(h->ops, h->n, h->cap);
    op = &h->ops[h->n];
    memset(op, 0, sizeof *op);
    op->begin = time;
    op->end = HJ_NEVER;
    op->process = process;
    op->node = (uint8_t)node;
    op->fn = (uint8_t)fn;
    op->key = key;
    op->first_mop = h->n_mops;
    op->out[0] = op->out[1] = HJ_NIL;
    for (unsigned i = 0; i < hj_functions[fn].n_in; i++)
        op->in[i] = in[i];
    return h->n++;
}

void hj_invoke_mop(struct hj_history *h, uint32_t op, bool is_append, uint32_t key, int64_t value)
{
    HF_ASSERT(op == h->n - 1);
    GROW(h->mops, h->n_mops, h->cap_mops);
    h->mops[h->n_mops++] = (struct hj_mop){.is_append = is_append, .is_known = is_append, .key = key, .value = value};
    h->ops[op].n_mops++;
}

void hj_complete(struct hj_history *h, uint32_t op, int64_t time, enum hj_outcome outcome, const int64_t *out,
                 const char *why)
{
    struct hj_op *o = &h->ops[op];

    HF_ASSERT(o->outcome == HJ_OPEN);
    o->end = time;
    o->outcome = (uint8_t)outcome;
    for (unsigned i = 0; outcome == HJ_OK && out && i < hj_functions[o->fn].n_out; i++)
        o->out[i] = out[i];
    if (why && *why)
        o->why = hj_name(&h->reasons, why, strcspn(why, "\r\n"));
}

void hj_answer_mop(struct hj_history *h, uint32_t op, uint32_t i, const int64_t *list, uint32_t n)
{
    struct hj_mop *m = &h->mops[h->ops[op].first_mop + i];

    HF_ASSERT(i < h->ops[op].n_mops);
    m->is_known = true;
    m->first = h->n_vals;
    m->n = n;
    for (uint32_t j = 0; j < n; j++) {
        GROW(h->vals, h->n_vals, h->cap_vals);
        h->vals[h->n_vals++] = list[j];
    }
}

void hj_index_init(struct hj_index *index, const struct hj_history *h)
{
    uint32_t n = h->keys.n, *at;

    index->first = hf_calloc(n + 1, sizeof *index->first);
    index->ops = hf_malloc((size_t)h->n * sizeof *index->ops + 1);
    for (uint32_t i = 0; i < h->n; i++)
        index->first[h->ops[i].key + 1]++;
    for (uint32_t k = 0; k < n; k++)
        index->first[k + 1] += index->first[k];
    at = hf_memdup(index->first, (n + 1) * sizeof *at);
    for (uint32_t i = 0; i < h->n; i++)
        index->ops[at[h->ops[i].key]++] = i;
    hf_free(at);
}

void hj_index_free(struct hj_index *index)
{
    hf_free(index->first);
    hf_free(index->ops);
}

void hj_note(struct hj_history *h, int64_t time, enum hj_note_kind kind, const char *fault, const char *text)
{
    GROW(h->notes, h->n_notes, h->cap_notes);
    h->notes[h->n_notes++] = (struct hj_note){time, kind, hf_strdup(fault), hf_strdup(text)};
}

void hj_param(struct hj_history *h, const char *name, int64_t value)
{
    hf_buf_printf(&h->params, "%s %" PRId64 "\n", name, value);
}

int64_t hj_param_of(const struct hj_history *h, const char *name, int64_t otherwise)
{
    size_t len = strlen(name);
    struct hf_slice left = hf_buf_slice(&h->params);

    while (left.len > 0) {
        const char *at = (const char *)left.ptr;
        size_t n = (size_t)((const char *)memchr(at, '\n', left.len) - at);

        if (n > len && memcmp(at, name, len) == 0 && at[len] == ' ')
            otherwise = strtoll(at + len + 1, NULL, 10);
        left = hf_slice(at + n + 1, left.len - n - 1);
    }
    return otherwise;
}

static void rewind_op(struct hj_history *to, const struct hj_history *h, const struct hj_op *op, bool is_near)
{
    uint32_t copy = hj_invoke(to, op->begin, op->process, op->node, (enum hj_fn)op->fn, op->key, op->in);

    for (uint32_t i = 0; i < op->n_mops; i++) {
        const struct hj_mop *m = &h->mops[op->first_mop + i];

        hj_invoke_mop(to, copy, m->is_append, m->key, m->value);
        if (!m->is_append && m->is_known && !is_near)
            hj_answer_mop(to, copy, i, h->vals + m->first, m->n);
    }
    if (is_near)
        hj_complete(to, copy, op->end, HJ_INFO, op->out, HJ_NEAR_POINT);
    else if (op->outcome != HJ_OPEN)
        hj_complete(to, copy, op->end, (enum hj_outcome)op->outcome, op->out, op->why ? h->reasons.at[op->why] : NULL);
}

void hj_history_rewind(struct hj_history *to, const struct hj_history *h, int64_t from, int64_t until)
{
    HF_ASSERT(to->keys.n == 1);
    for (uint32_t key = 1; key < h->keys.n; key++)
        hj_key(to, hj_key_text(h, key));
    for (uint32_t i = 0; i < h->n && h->ops[i].begin <= until; i++) {
        const struct hj_op *op = &h->ops[i];
        bool is_near = op->outcome == HJ_OK && op->end >= from;

        if (!is_near || !hj_functions[op->fn].is_read)
            rewind_op(to, h, op, is_near);
    }
}
