/* examples.c: see examples.h. */
#include "base/examples.h"

#include "base/err.h"
#include "base/mem.h"

#include <pthread.h>

struct hf_examples {
    pthread_mutex_t lock;
    struct hf_example_row *rows;
    uint32_t n;
    enum hf_examples_change change;
    uint64_t now_s;
    int erasure;
    bool is_erasure_encoded;
};

struct hf_examples *hf_examples_new(void)
{
    struct hf_examples *e = hf_calloc(1, sizeof *e);

    pthread_mutex_init(&e->lock, NULL);
    return e;
}

void hf_examples_free(struct hf_examples *e)
{
    pthread_mutex_destroy(&e->lock);
    hf_free(e->rows);
    hf_free(e);
}

void hf_examples_clear(struct hf_examples *e)
{
    pthread_mutex_lock(&e->lock);
    if (e->n != 0)
        e->change = HF_EXAMPLES_CHANGED;
    e->n = 0;
    pthread_mutex_unlock(&e->lock);
}

static void copy_text(char *out, size_t size, struct hf_slice text)
{
    size_t n = text.len < size ? text.len : size - 1;

    for (size_t i = 0; i < n; i++)
        out[i] = (char)(text.ptr[i] != 0 ? text.ptr[i] : '?');
    out[n] = 0;
}

/* Adds the row if necessary. Returns NULL if there is no room. */
static struct hf_example_row *row_of(struct hf_examples *e, const char *name, uint32_t kind)
{
    for (uint32_t i = 0; i < e->n; i++)
        if (e->rows[i].kind == kind && strncmp(e->rows[i].name, name, HF_EXAMPLE_NAME_BYTES - 1) == 0)
            return &e->rows[i];
    if (e->n == HF_EXAMPLE_ROWS_MAX)
        return NULL;
    e->rows = hf_realloc(e->rows, (e->n + 1) * sizeof *e->rows);
    e->rows[e->n] = (struct hf_example_row){.kind = kind};
    copy_text(e->rows[e->n].name, HF_EXAMPLE_NAME_BYTES, hf_slice_str(name));
    return &e->rows[e->n++];
}

static bool wants_example(const struct hf_example_row *row, struct hf_slice user)
{
    if (row->n_users == HF_EXAMPLE_USERS_MAX)
        return false;
    if (user.len >= HF_EXAMPLE_NAME_BYTES)
        user.len = HF_EXAMPLE_NAME_BYTES - 1;
    for (uint32_t i = 0; i < row->n_users; i++)
        if (hf_slice_eq(hf_slice_str(row->of[i].user), user))
            return false;
    return true;
}

static void add_example(struct hf_example_row *row, struct hf_slice user, struct hf_slice text)
{
    copy_text(row->of[row->n_users].user, HF_EXAMPLE_NAME_BYTES, user);
    copy_text(row->of[row->n_users++].text, HF_EXAMPLE_TEXT_BYTES, text);
}

/* Returns false if it needs the text, and that is NULL. */
static bool record(struct hf_examples *e, const char *name, uint32_t kind, struct hf_slice user,
                   const struct hf_slice *text)
{
    struct hf_example_row *row;
    bool is_new;

    pthread_mutex_lock(&e->lock);
    row = row_of(e, name, kind);
    is_new = row != NULL && wants_example(row, user);
    if (row != NULL && (!is_new || text != NULL)) {
        if (is_new)
            add_example(row, user, *text);
        if (e->change != HF_EXAMPLES_CHANGED)
            e->change = is_new ? HF_EXAMPLES_CHANGED : HF_EXAMPLES_COUNTED;
        row->count++;
        row->last_s = e->now_s;
    }
    pthread_mutex_unlock(&e->lock);
    return !is_new || text != NULL;
}

void hf_examples_note(struct hf_examples *e, const char *name, uint32_t kind, struct hf_slice user,
                      struct hf_slice text)
{
    (void)record(e, name, kind, user, &text);
}

bool hf_examples_count(struct hf_examples *e, const char *name, uint32_t kind, struct hf_slice user)
{
    return record(e, name, kind, user, NULL);
}

struct hf_example_row *hf_examples_list(struct hf_examples *e, uint32_t *n)
{
    struct hf_example_row *rows;

    pthread_mutex_lock(&e->lock);
    rows = hf_calloc(e->n + 1, sizeof *rows);
    *n = 0;
    for (uint32_t i = 0; i < e->n; i++)
        if (e->rows[i].count != 0)
            rows[(*n)++] = e->rows[i];
    pthread_mutex_unlock(&e->lock);
    return rows;
}

enum hf_examples_change hf_examples_tick(struct hf_examples *e, uint64_t now_s)
{
    enum hf_examples_change change;

    pthread_mutex_lock(&e->lock);
    e->now_s = now_s;
    change = e->change;
    e->change = HF_EXAMPLES_SAME;
    pthread_mutex_unlock(&e->lock);
    return change;
}

void hf_examples_encode(struct hf_examples *e, struct hf_buf *out)
{
    uint32_t n;
    struct hf_example_row *rows;

    pthread_mutex_lock(&e->lock);
    e->is_erasure_encoded = true;
    pthread_mutex_unlock(&e->lock);
    rows = hf_examples_list(e, &n);
    for (const struct hf_example_row *row = rows; row < rows + n; row++) {
        hf_buf_put_slice(out, hf_slice_str(row->name));
        hf_buf_put_u32(out, row->kind);
        hf_buf_put_u64(out, row->count);
        hf_buf_put_u64(out, row->last_s);
        hf_buf_put_u8(out, (uint8_t)row->n_users);
        for (uint32_t i = 0; i < row->n_users; i++) {
            hf_buf_put_slice(out, hf_slice_str(row->of[i].user));
            hf_buf_put_slice(out, hf_slice_str(row->of[i].text));
        }
    }
    hf_free(rows);
}

static bool read_row(struct hf_reader *in, struct hf_example_row *row)
{
    *row = (struct hf_example_row){0};
    copy_text(row->name, sizeof row->name, hf_read_slice(in));
    row->kind = hf_read_u32(in);
    row->count = hf_read_u64(in);
    row->last_s = hf_read_u64(in);
    for (unsigned n = hf_read_u8(in); n != 0; n--) {
        struct hf_slice user = hf_read_slice(in), text = hf_read_slice(in);

        if (row->n_users < HF_EXAMPLE_USERS_MAX)
            add_example(row, user, text);
    }
    return !in->failed;
}

void hf_examples_decode(struct hf_examples *e, struct hf_slice bytes)
{
    struct hf_reader in = hf_reader(bytes);
    struct hf_example_row stored, *row;

    pthread_mutex_lock(&e->lock);
    while (read_row(&in, &stored) && (row = row_of(e, stored.name, stored.kind)) != NULL)
        *row = stored;
    pthread_mutex_unlock(&e->lock);
}

void hf_examples_on_saved(struct hf_examples *e, int err)
{
    pthread_mutex_lock(&e->lock);
    if (e->is_erasure_encoded && e->erasure == HF_E_AGAIN)
        e->erasure = err;
    pthread_mutex_unlock(&e->lock);
}

void hf_examples_erase(struct hf_examples *e)
{
    pthread_mutex_lock(&e->lock);
    for (uint32_t i = 0; i < e->n; i++)
        e->rows[i].n_users = 0;
    if (e->rows != NULL && e->now_s != 0) { /* the file may also have rows that were just cleared */
        e->change = HF_EXAMPLES_CHANGED;
        e->erasure = HF_E_AGAIN;
        e->is_erasure_encoded = false;
    }
    pthread_mutex_unlock(&e->lock);
}

int hf_examples_erasure(struct hf_examples *e)
{
    int erasure;

    pthread_mutex_lock(&e->lock);
    erasure = e->erasure;
    pthread_mutex_unlock(&e->lock);
    return erasure;
}
