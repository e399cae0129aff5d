/* names.c: the names of objects, and what needs nothing else: listing, removal and the probe. */
#include "archive/internal.h"

#include "base/util.h"

#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>

#define NUMBER        "%020" PRIu64 /* so that names sort as their numbers do */
#define NUMBER_DIGITS 20
#define PROBE_TEXT    "Holdfast uses this object to test the store.\n"

static const char *const folders[] = {[HF_ARCHIVE_LOG] = "log",          [HF_ARCHIVE_HEAD] = "head",
                                      [HF_ARCHIVE_BASE] = "base",        [HF_ARCHIVE_PART] = "parts",
                                      [HF_ARCHIVE_SEGMENT] = "segments", [HF_ARCHIVE_POINT] = "points",
                                      [HF_ARCHIVE_SHARD] = "shard"};
static const size_t n_numbers[] = {[HF_ARCHIVE_LOG] = 1,     [HF_ARCHIVE_BASE] = 2,  [HF_ARCHIVE_PART] = 3,
                                   [HF_ARCHIVE_SEGMENT] = 3, [HF_ARCHIVE_POINT] = 2, [HF_ARCHIVE_SHARD] = 0};

bool hf_archive_is_history(struct hf_slice name)
{
    return name.len == HF_ARCHIVE_HISTORY_SIZE - 1 && hf_is_lower_hex(name);
}

void hf_archive_format_name(const char *history, const struct hf_archive_name *name, char out[HF_ARCHIVE_NAME_SIZE])
{
    const uint64_t numbers[] = {name->number, name->id, name->part};
    size_t n = (size_t)snprintf(out, HF_ARCHIVE_NAME_SIZE, "%.32s/%s", history, folders[name->kind]);

    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0] && i < n_numbers[name->kind]; i++)
        n += (size_t)snprintf(out + n, HF_ARCHIVE_NAME_SIZE - n, "%c" NUMBER, i == 0 ? '/' : '-', numbers[i]);
}

/* Parses the part of a name after its folder. */
static bool parse_name(const char *text, struct hf_archive_name *name)
{
    uint64_t *numbers[] = {&name->number, &name->id, &name->part};
    size_t n = n_numbers[name->kind];

    for (size_t i = 0; i < n; i++) {
        if (strspn(text, "0123456789") != NUMBER_DIGITS || text[NUMBER_DIGITS] != (i + 1 < n ? '-' : 0))
            return false;
        for (int k = 0; k < NUMBER_DIGITS; k++, text++)
            if (ckd_mul(numbers[i], *numbers[i], 10) || ckd_add(numbers[i], *numbers[i], *text - '0'))
                return false;
        text++;
    }
    return name->number > 0 && name->number <= ARCHIVE_NUMBER_MAX;
}

struct listing {
    enum hf_archive_kind kind;
    char prefix[HF_ARCHIVE_NAME_SIZE];
    char after[HF_ARCHIVE_NAME_SIZE]; /* where a repeated request continues */
    bool (*visit)(void *data, const struct hf_archive_name *name);
    void *data;
};

static int on_object(void *data, const struct hf_object_item *item)
{
    struct listing *l = data;
    struct hf_archive_name name = {.kind = l->kind, .bytes = item->size};
    size_t n = strlen(l->prefix);

    if (strncmp(item->name, l->prefix, n) != 0 || !parse_name(item->name + n, &name))
        return 0;
    snprintf(l->after, sizeof l->after, "%s", item->name);
    return l->visit(l->data, &name) ? 0 : 1;
}

int hf_archive_list(const struct hf_archive *a, enum hf_archive_kind kind, uint64_t from,
                    bool (*visit)(void *data, const struct hf_archive_name *name), void *data,
                    struct hf_object_call *call)
{
    struct listing l = {.kind = kind, .visit = visit, .data = data};
    struct hf_archive_name before = {.kind = kind, .number = from - 1, .id = UINT64_MAX, .part = UINT64_MAX};
    char after[HF_ARCHIVE_NAME_SIZE];
    unsigned failures = 0;
    int rc;

    snprintf(l.prefix, sizeof l.prefix, "%s/%s/", a->history, folders[kind]);
    if (from > 0)
        hf_archive_format_name(a->history, &before, l.after);
    do {
        memcpy(after, l.after, sizeof after);
        rc = a->store->list(a->store, l.prefix, *after ? after : NULL, on_object, &l, call);
    } while (archive_retries(a, &failures, rc, call));
    return rc > 0 ? 0 : rc;
}

static int on_folder(void *data, const struct hf_object_item *item)
{
    struct hf_slice name = hf_slice(item->name, strcspn(item->name, "/"));

    if (item->is_folder && hf_archive_is_history(name)) {
        hf_buf_put(data, name.ptr, name.len);
        hf_buf_put_u8(data, 0);
    }
    return 0;
}

int hf_archive_histories(const struct hf_archive *a, struct hf_buf *out, struct hf_object_call *call)
{
    size_t start = out->len;
    unsigned failures = 0;
    int rc;

    do {
        out->len = start;
        rc = a->store->list(a->store, "", NULL, on_folder, out, call);
    } while (archive_retries(a, &failures, rc, call));
    return rc;
}

int hf_archive_remove(const struct hf_archive *a, const struct hf_archive_name *name, struct hf_object_call *call)
{
    char path[HF_ARCHIVE_NAME_SIZE];

    hf_archive_format_name(a->history, name, path);
    return a->store->remove(a->store, path, call);
}

struct removal {
    const struct hf_archive *archive;
    struct hf_object_call call;
    uint64_t *n_deleted;
    int rc;
};

static bool remove_listed(void *data, const struct hf_archive_name *name)
{
    struct removal *r = data;

    r->rc = hf_archive_remove(r->archive, name, &r->call);
    *r->n_deleted += r->rc == 0;
    return r->rc == 0;
}

int hf_archive_remove_history(const struct hf_archive *a, uint64_t *n_deleted, struct hf_object_call *call)
{
    static const enum hf_archive_kind kinds[] = {HF_ARCHIVE_POINT, HF_ARCHIVE_BASE, HF_ARCHIVE_PART, HF_ARCHIVE_SEGMENT,
                                                 HF_ARCHIVE_LOG};
    struct removal r = {.archive = a, .call.is_canceled = call->is_canceled, .n_deleted = n_deleted};
    char probe[HF_ARCHIVE_NAME_SIZE];
    int rc = 0;

    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0] && rc == 0 && r.rc == 0; i++)
        rc = hf_archive_list(a, kinds[i], 0, remove_listed, &r, call);
    if (r.rc != 0) {
        *call = r.call;
        return r.rc;
    }
    snprintf(probe, sizeof probe, "%s/probe", a->history);
    if (rc == 0)
        rc = a->store->remove(a->store, probe, call);
    if (rc == 0)
        rc = hf_archive_remove(a, &(struct hf_archive_name){.kind = HF_ARCHIVE_SHARD}, call);
    if (rc == 0)
        rc = hf_archive_remove(a, &(struct hf_archive_name){.kind = HF_ARCHIVE_HEAD}, call);
    if (rc == 0 && a->store->remove_folder)
        a->store->remove_folder(a->store, a->history, call);
    return rc;
}

static int on_probe(void *data, const struct hf_object_item *item)
{
    return strcmp(item->name, data) == 0;
}

/* The object is never removed, so concurrent probes do not disturb each other. */
int hf_archive_probe(const struct hf_archive *a, struct hf_object_call *call)
{
    struct hf_slice text = hf_slice_str(PROBE_TEXT);
    struct hf_object_source source = hf_object_source_of(&text);
    char path[HF_ARCHIVE_NAME_SIZE];
    uint8_t byte;
    int rc;

    snprintf(path, sizeof path, "%s/probe", a->history);
    rc = a->store->create(a->store, path, &source, call);
    if (rc == 0)
        rc = a->store->create(a->store, path, &source, call);
    if (rc == 0) {
        snprintf(call->why, sizeof call->why,
                 "the store ignores conditional writes (If-None-Match), which an archive requires");
        return HF_E_INVALID;
    }
    if (rc == HF_E_EXISTS)
        rc = a->store->get(a->store, path, 0, &byte, 1, call);
    if (rc == 0)
        rc = a->store->list(a->store, path, NULL, on_probe, path, call);
    if (rc == 0) {
        snprintf(call->why, sizeof call->why, "the store does not list the object %s, which it contains", path);
        return HF_E_INVALID;
    }
    return rc > 0 ? 0 : rc;
}
