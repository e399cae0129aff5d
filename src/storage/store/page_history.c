/* page_history.c: see page_history.h.
 *
 * The changes of a file form a chain: each begins at the state at which the previous one ends. A change only describes
 * how two contents differ, so it stays true if its command is undone or a content recurs. A new change removes those
 * at the end of the chain that do not lead to its own start, and a lookup begins at its snapshot's state (R690). */
#include "store/page_recorder.h"

#include "base/mem.h"
#include "base/util.h"
#include "store/internal.h"

#include <stdlib.h>
#include <string.h>

#define NUMBER_BYTES      sizeof(uint32_t)
#define NUMBERS_BYTES_MAX (HF_HISTORY_NUMBERS_MAX * NUMBER_BYTES)
#define CHANGE_BYTES_MAX  (HF_HISTORY_REPLACED_MAX / 4)
#define NOT_KEPT          UINT32_MAX

/* It omits the pages by which the file grows or shrinks. */
struct recent_change {
    struct hf_pages_state before, after;
    uint32_t numbers_len;  /* bytes of file_history.numbers */
    uint32_t replaced_len; /* bytes of file_history.replaced; 0 if they were not kept */
};

/* The buffers have the oldest change first. */
struct file_history {
    struct hf_table_link link; /* the hash is the file number */
    struct hf_list_node in_files;
    struct hf_buf changes;  /* struct recent_change */
    struct hf_buf numbers;  /* u32 */
    struct hf_buf replaced; /* the former bytes, in the format of hf_pages_diff */
};

struct page_history {
    atomic_bool is_used;
    /* the change that the state thread is recording */
    struct hf_pages_version before;
    struct hf_buf numbers, replaced;

    pthread_mutex_t mutex; /* protects the following */
    struct hf_table table;
    struct hf_list files; /* least recently watched first */
    uint64_t bytes;
};

static bool is_same(struct hf_pages_state a, struct hf_pages_state b)
{
    return a.n_pages == b.n_pages && hf_pages_sum_eq(a.sum, b.sum);
}

static struct page_history *history_of(const struct hf_pages_snapshot *snapshot)
{
    return ((const struct snapshot *)snapshot)->pages->history;
}

/* ---- files --------------------------------------------------------------------------------------- */

static size_t count_changes(const struct file_history *f)
{
    return f->changes.len / sizeof(struct recent_change);
}

static struct recent_change *change_at(const struct file_history *f, size_t i)
{
    return (struct recent_change *)(void *)f->changes.data + i;
}

static uint64_t bytes_of(const struct file_history *f)
{
    return sizeof *f + f->changes.cap + f->numbers.cap + f->replaced.cap;
}

static void remove_file(struct page_history *h, struct file_history *f)
{
    h->bytes -= bytes_of(f);
    hf_table_remove(&h->table, &f->link);
    hf_list_remove(&h->files, &f->in_files);
    hf_buf_free(&f->changes);
    hf_buf_free(&f->numbers);
    hf_buf_free(&f->replaced);
    hf_free(f);
}

static void watch(struct page_history *h, uint32_t file)
{
    struct file_history *f;

    pthread_mutex_lock(&h->mutex);
    f = hf_table_find(&h->table, file);
    if (f != NULL) {
        hf_list_remove(&h->files, &f->in_files);
    } else {
        if (h->table.n == HF_HISTORY_FILES_MAX)
            remove_file(h, HF_LIST_FIRST(struct file_history, &h->files, in_files));
        f = hf_calloc(1, sizeof *f);
        hf_table_add(&h->table, &f->link, file);
        h->bytes += bytes_of(f);
        h->is_used = true;
    }
    hf_list_append(&h->files, &f->in_files);
    pthread_mutex_unlock(&h->mutex);
}

void hf_pages_watch(const struct hf_pages_snapshot *snapshot)
{
    watch(history_of(snapshot), snapshot->file);
}

void hf_store_pages_watch(struct hf_store *s)
{
    watch(s->pages.shared->history, hf_store_pages_selected(s).file);
}

uint64_t hf_pages_history_bytes(struct hf_pages *p)
{
    uint64_t bytes;

    pthread_mutex_lock(&p->history->mutex);
    bytes = p->history->bytes;
    pthread_mutex_unlock(&p->history->mutex);
    return bytes;
}

void page_history_forget(struct page_history *h, uint32_t file)
{
    struct file_history *f;

    pthread_mutex_lock(&h->mutex);
    f = hf_table_find(&h->table, file);
    if (f != NULL)
        remove_file(h, f);
    pthread_mutex_unlock(&h->mutex);
}

void page_history_clear(struct page_history *h)
{
    pthread_mutex_lock(&h->mutex);
    HF_LIST_EACH_SAFE (struct file_history, f, &h->files, in_files)
        remove_file(h, f);
    pthread_mutex_unlock(&h->mutex);
}

struct page_history *page_history_new(void)
{
    struct page_history *h = hf_calloc(1, sizeof *h);

    pthread_mutex_init(&h->mutex, NULL);
    return h;
}

void page_history_free(struct page_history *h)
{
    page_history_clear(h);
    pthread_mutex_destroy(&h->mutex);
    hf_table_free(&h->table);
    hf_buf_free(&h->numbers);
    hf_buf_free(&h->replaced);
    hf_free(h);
}

/* ---- limits -------------------------------------------------------------------------------------- */

/* Unlike hf_buf_consume, it releases the memory. */
static void cut_front(struct hf_buf *b, size_t n)
{
    struct hf_buf rest = {0};

    if (n < b->len)
        hf_buf_put(&rest, b->data + n, b->len - n);
    hf_buf_free(b);
    *b = rest;
}

static void halve_replaced(struct file_history *f)
{
    size_t len = 0;

    for (size_t i = 0; 2 * len < f->replaced.len; i++) {
        len += change_at(f, i)->replaced_len;
        change_at(f, i)->replaced_len = 0;
    }
    cut_front(&f->replaced, len);
}

static void halve_changes(struct file_history *f)
{
    size_t n = (count_changes(f) + 1) / 2, numbers_len = 0, replaced_len = 0;

    for (size_t i = 0; i < n; i++) {
        numbers_len += change_at(f, i)->numbers_len;
        replaced_len += change_at(f, i)->replaced_len;
    }
    cut_front(&f->changes, n * sizeof(struct recent_change));
    cut_front(&f->numbers, numbers_len);
    cut_front(&f->replaced, replaced_len);
}

/* Frees at least a quarter of the memory, and only in files that have more than an equal share. */
static void enforce_shares(struct page_history *h)
{
    uint64_t share = (uint64_t)HF_HISTORY_BYTES_MAX / 4 * 3 / h->table.n;

    HF_LIST_EACH (struct file_history, f, &h->files, in_files) {
        h->bytes -= bytes_of(f);
        while (bytes_of(f) > share) {
            if (f->replaced.cap > share / 2)
                halve_replaced(f);
            else
                halve_changes(f);
        }
        h->bytes += bytes_of(f);
    }
}

/* ---- recording ----------------------------------------------------------------------------------- */

bool page_history_begin(struct page_history *h, struct hf_pages_version before)
{
    bool is_watched;

    if (!h->is_used)
        return false;
    pthread_mutex_lock(&h->mutex);
    is_watched = hf_table_find(&h->table, before.file) != NULL;
    pthread_mutex_unlock(&h->mutex);
    h->before = before;
    h->numbers.len = h->replaced.len = 0;
    return is_watched;
}

void page_history_note(struct page_history *h, uint32_t number, struct hf_slice runs, const uint8_t *page)
{
    struct hf_reader in = hf_reader(runs);
    size_t count_at = h->replaced.len + NUMBER_BYTES;
    uint16_t n_runs = 0;

    if (number > h->before.state.n_pages || h->numbers.len > NUMBERS_BYTES_MAX)
        return;
    hf_buf_put_u32(&h->numbers, number);
    if (h->replaced.len > CHANGE_BYTES_MAX)
        return;
    hf_buf_put_u32(&h->replaced, number);
    hf_buf_put_u16(&h->replaced, 0);
    for (; hf_reader_left(&in) != 0 && h->replaced.len <= CHANGE_BYTES_MAX; n_runs++) {
        uint16_t offset = hf_read_u16(&in), len = hf_read_u16(&in);

        (void)hf_read_bytes(&in, len);
        hf_buf_put_u16(&h->replaced, offset);
        hf_buf_put_u16(&h->replaced, len);
        hf_buf_put(&h->replaced, page + offset, len);
    }
    hf_store_u16(h->replaced.data + count_at, n_runs);
}

/* Returns a borrowed copy of the chain, without the changes after the last one that ends at this state. */
static struct file_history chain_up_to(const struct file_history *f, struct hf_pages_state state)
{
    struct file_history chain = *f;

    for (size_t n = count_changes(f); n != 0 && !is_same(change_at(f, n - 1)->after, state); n--) {
        chain.changes.len -= sizeof(struct recent_change);
        chain.numbers.len -= change_at(f, n - 1)->numbers_len;
        chain.replaced.len -= change_at(f, n - 1)->replaced_len;
    }
    return chain;
}

static void append_change(struct page_history *h, struct file_history *f, struct hf_pages_state after)
{
    struct recent_change change = {h->before.state, after, (uint32_t)h->numbers.len,
                                   h->replaced.len <= CHANGE_BYTES_MAX ? (uint32_t)h->replaced.len : 0};

    h->bytes -= bytes_of(f);
    *f = chain_up_to(f, change.before);
    while (count_changes(f) == HF_HISTORY_CHANGES_MAX || f->numbers.len + change.numbers_len > NUMBERS_BYTES_MAX)
        halve_changes(f);
    if (f->replaced.len + change.replaced_len > HF_HISTORY_REPLACED_MAX)
        halve_replaced(f);
    hf_buf_put(&f->changes, &change, sizeof change);
    hf_buf_put(&f->numbers, h->numbers.data, change.numbers_len);
    hf_buf_put(&f->replaced, h->replaced.data, change.replaced_len);
    h->bytes += bytes_of(f);
    if (h->bytes > HF_HISTORY_BYTES_MAX)
        enforce_shares(h);
}

void page_history_end(struct page_history *h, struct hf_pages_state after)
{
    struct file_history *f;

    if (h->numbers.len > NUMBERS_BYTES_MAX)
        return;
    pthread_mutex_lock(&h->mutex);
    f = hf_table_find(&h->table, h->before.file);
    if (f != NULL)
        append_change(h, f, after);
    pthread_mutex_unlock(&h->mutex);
}

/* ---- lookups ------------------------------------------------------------------------------------- */

/* The changes between two versions. It is valid while the mutex is held. */
struct span {
    struct file_history chain;
    size_t first, numbers_at, replaced_at; /* where it begins in the chain */
    uint32_t n_pages_min;                  /* the smallest size that the file has had */
};

static bool find_span(const struct hf_pages_snapshot *snapshot, struct hf_pages_version since, struct span *s)
{
    const struct file_history *f = hf_table_find(&history_of(snapshot)->table, snapshot->file);

    if (f == NULL || since.file != snapshot->file)
        return false;
    s->chain = chain_up_to(f, snapshot->state);
    s->numbers_at = s->chain.numbers.len;
    s->replaced_at = s->chain.replaced.len;
    s->n_pages_min = snapshot->state.n_pages;
    for (s->first = count_changes(&s->chain); s->first != 0;) {
        const struct recent_change *change = change_at(f, --s->first);

        s->numbers_at -= change->numbers_len;
        s->replaced_at -= change->replaced_len;
        s->n_pages_min = (uint32_t)hf_min_u64(s->n_pages_min, change->before.n_pages);
        if (is_same(change->before, since.state))
            return true;
    }
    return false;
}

/* A radix sort, because qsort would stop the loop thread for milliseconds. */
static void sort_numbers(struct hf_buf *numbers, uint32_t highest)
{
    struct hf_buf sorted = {0};

    (void)hf_buf_append(&sorted, numbers->len);
    for (size_t digit = 0; highest != 0; digit++, highest >>= 8) {
        uint32_t starts[UINT8_MAX + 2] = {0};

        for (size_t at = 0; at < numbers->len; at += NUMBER_BYTES)
            starts[numbers->data[at + digit] + 1]++;
        for (size_t i = 1; i <= UINT8_MAX; i++)
            starts[i] += starts[i - 1];
        for (size_t at = 0; at < numbers->len; at += NUMBER_BYTES)
            memcpy(sorted.data + starts[numbers->data[at + digit]]++ * NUMBER_BYTES, numbers->data + at, NUMBER_BYTES);
        numbers->len = 0;
        hf_buf_put(numbers, sorted.data, sorted.len);
    }
    hf_buf_free(&sorted);
}

static void remove_repetitions(struct hf_buf *numbers)
{
    struct hf_reader in = hf_reader(hf_buf_slice(numbers));

    numbers->len = 0;
    for (uint32_t last = 0, number; (number = hf_read_u32(&in)) != 0; last = number)
        if (number != last)
            hf_buf_put_u32(numbers, number);
}

bool hf_pages_changed_since(const struct hf_pages_snapshot *snapshot, struct hf_pages_version since,
                            struct hf_buf *numbers)
{
    struct page_history *h = history_of(snapshot);
    uint32_t n_common = (uint32_t)hf_min_u64(since.state.n_pages, snapshot->state.n_pages);
    struct span s = {0};
    bool is_known;

    if (hf_pages_version_eq(since, hf_pages_version_of(snapshot)))
        return true;
    pthread_mutex_lock(&h->mutex);
    is_known = find_span(snapshot, since, &s) && n_common - s.n_pages_min <= HF_HISTORY_NUMBERS_MAX;
    for (size_t at = s.numbers_at; is_known && at < s.chain.numbers.len; at += NUMBER_BYTES)
        if (hf_load_u32(s.chain.numbers.data + at) <= s.n_pages_min)
            hf_buf_put(numbers, s.chain.numbers.data + at, NUMBER_BYTES);
    pthread_mutex_unlock(&h->mutex);
    if (!is_known)
        return false;
    sort_numbers(numbers, s.n_pages_min);
    remove_repetitions(numbers);
    for (uint32_t n = s.n_pages_min; n < n_common; n++) /* cut off, and added again */
        hf_buf_put_u32(numbers, n + 1);
    return true;
}

/* ---- earlier versions ---------------------------------------------------------------------------- */

struct former {
    uint32_t number;
    uint32_t at; /* in `replaced`, or NOT_KEPT */
};

struct hf_pages_rewind {
    struct hf_buf replaced;
    uint32_t n_pages_min;
    size_t n;
    struct former formers[]; /* by number, and then the latest first */
};

static int compare_formers(const void *a, const void *b)
{
    const struct former *x = a, *y = b;

    if (x->number != y->number)
        return x->number < y->number ? -1 : 1;
    return x->at > y->at ? -1 : x->at < y->at;
}

/* Lists only the pages whose bytes were not kept. */
static struct hf_pages_rewind *copy_span(const struct span *s)
{
    const struct file_history *chain = &s->chain;
    size_t at = s->numbers_at;
    struct hf_pages_rewind *r = hf_calloc(1, sizeof *r + (chain->numbers.len - at) / NUMBER_BYTES * sizeof *r->formers);

    r->n_pages_min = s->n_pages_min;
    if (s->replaced_at < chain->replaced.len)
        hf_buf_put(&r->replaced, chain->replaced.data + s->replaced_at, chain->replaced.len - s->replaced_at);
    for (size_t i = s->first; i < count_changes(chain); i++) {
        const struct recent_change *change = change_at(chain, i);

        for (size_t k = 0; change->replaced_len == 0 && k < change->numbers_len; k += NUMBER_BYTES)
            r->formers[r->n++] = (struct former){hf_load_u32(chain->numbers.data + at + k), NOT_KEPT};
        at += change->numbers_len;
    }
    return r;
}

struct hf_pages_rewind *hf_pages_rewind_new(const struct hf_pages_snapshot *snapshot, struct hf_pages_version to)
{
    struct page_history *h = history_of(snapshot);
    struct hf_pages_rewind *r;
    struct hf_reader in;
    struct hf_slice runs;
    struct span s;

    pthread_mutex_lock(&h->mutex);
    r = find_span(snapshot, to, &s) ? copy_span(&s) : NULL;
    pthread_mutex_unlock(&h->mutex);
    if (r == NULL)
        return NULL;
    in = hf_reader(hf_buf_slice(&r->replaced));
    for (struct former f = {0}; hf_pages_diff_next(&in, &f.number, &runs); f.at = (uint32_t)(in.p - r->replaced.data))
        r->formers[r->n++] = f;
    qsort(r->formers, r->n, sizeof *r->formers, compare_formers);
    return r;
}

static void restore_runs(const uint8_t *diff, uint8_t *page)
{
    const uint8_t *run = diff + NUMBER_BYTES + 2;

    for (unsigned n = hf_load_u16(diff + NUMBER_BYTES); n != 0; n--) {
        size_t len = hf_load_u16(run + 2);

        memcpy(page + hf_load_u16(run), run + 4, len);
        run += 4 + len;
    }
}

bool hf_pages_rewind(const struct hf_pages_rewind *r, uint32_t number, uint8_t *page)
{
    size_t low = 0;

    for (size_t high = r->n; low < high;) {
        size_t middle = (low + high) / 2;

        if (r->formers[middle].number < number)
            low = middle + 1;
        else
            high = middle;
    }
    for (; low < r->n && r->formers[low].number == number; low++) {
        if (r->formers[low].at == NOT_KEPT)
            return false;
        restore_runs(r->replaced.data + r->formers[low].at, page);
    }
    return number <= r->n_pages_min;
}

uint64_t hf_pages_rewind_bytes(const struct hf_pages_rewind *r)
{
    return r != NULL ? sizeof *r + r->n * sizeof *r->formers + r->replaced.cap : 0;
}

void hf_pages_rewind_free(struct hf_pages_rewind *r)
{
    if (r != NULL)
        hf_buf_free(&r->replaced);
    hf_free(r);
}
