/* memory_store.c: see memory_store.h. */
#include "memory_store.h"

#include "archive/internal.h"
#include "base/mem.h"

#include <stdio.h>

static struct memory_store *of(struct hf_object_store *store)
{
    return (struct memory_store *)store;
}

static size_t position(const struct memory_store *m, const char *name)
{
    size_t i = 0;

    while (i < m->n && strcmp(m->objects[i].name, name) < 0)
        i++;
    return i;
}

struct hf_buf *memory_store_find(struct memory_store *m, const char *name, bool creates)
{
    size_t i = position(m, name);

    if (i < m->n && strcmp(m->objects[i].name, name) == 0)
        return &m->objects[i].bytes;
    if (!creates)
        return NULL;
    m->objects = hf_realloc(m->objects, (m->n + 1) * sizeof *m->objects);
    memmove(&m->objects[i + 1], &m->objects[i], (m->n++ - i) * sizeof *m->objects);
    m->objects[i].bytes = (struct hf_buf){0};
    snprintf(m->objects[i].name, sizeof m->objects[i].name, "%s", name);
    return &m->objects[i].bytes;
}

void memory_store_repair(struct hf_buf *object)
{
    size_t n = object->len - ARCHIVE_HEADER_BYTES;

    hf_store_u64(object->data + 232, n);
    hf_store_u64(object->data + 240, archive_hash(object->data + ARCHIVE_HEADER_BYTES, n));
    hf_store_u64(object->data + 248, archive_hash(object->data, 248));
}

static int fail(struct hf_object_call *call, int rc)
{
    snprintf(call->why, sizeof call->why, "%s", hf_strerror(rc));
    return rc;
}

static int put(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
               struct hf_object_call *call)
{
    struct hf_buf *bytes = memory_store_find(of(store), name, true);
    struct hf_slice piece;

    for (bytes->len = 0; bytes->len < source->length; hf_buf_put(bytes, piece.ptr, piece.len))
        if (source->read(source->data, bytes->len, &piece) != 0)
            return fail(call, HF_E_IO);
    return 0;
}

static int create(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
                  struct hf_object_call *call)
{
    if (memory_store_find(of(store), name, false) && !of(store)->ignores_conditions)
        return fail(call, HF_E_EXISTS);
    return put(store, name, source, call);
}

static int read_range(struct hf_object_store *store, const char *name, uint64_t offset, size_t n_max,
                      struct hf_buf *out, uint64_t *size, struct hf_object_call *call)
{
    struct memory_store *m = of(store);
    const struct hf_buf *bytes = memory_store_find(m, name, false);
    unsigned n_reads = ++m->n_reads;

    if (m->fail_every != 0 && n_reads % m->fail_every == 0)
        return fail(call, HF_E_CONN);
    if (!bytes)
        return fail(call, HF_E_NOENT);
    if (offset < bytes->len)
        hf_buf_put(out, bytes->data + offset, bytes->len - offset < n_max ? bytes->len - offset : n_max);
    if (size)
        *size = bytes->len;
    return 0;
}

static int get(struct hf_object_store *store, const char *name, uint64_t offset, void *into, size_t n,
               struct hf_object_call *call)
{
    const struct hf_buf *bytes = memory_store_find(of(store), name, false);

    if (!bytes || offset + n > bytes->len)
        return fail(call, bytes ? HF_E_CORRUPT : HF_E_NOENT);
    memcpy(into, bytes->data + offset, n);
    return 0;
}

static int list(struct hf_object_store *store, const char *prefix, const char *after, hf_object_visit *visit,
                void *data, struct hf_object_call *call)
{
    struct memory_store *m = of(store);
    char name[HF_ARCHIVE_NAME_SIZE], last[HF_ARCHIVE_NAME_SIZE];
    size_t n = strlen(prefix);
    unsigned n_visited = 0;
    int rc = 0;

    snprintf(last, sizeof last, "%s", after ? after : "");
    for (size_t i = 0; i < m->n && rc == 0; i++) {
        char *slash;

        memcpy(name, m->objects[i].name, sizeof name);
        if (strncmp(name, prefix, n) != 0)
            continue;
        slash = strchr(name + n, '/');
        if (slash)
            slash[1] = 0;
        if (strcmp(name, last) <= 0 || (m->on_listed && !m->on_listed(name)))
            continue;
        if (++n_visited == m->fail_every)
            return fail(call, HF_E_CONN);
        memcpy(last, name, sizeof last);
        rc = visit(data, &(struct hf_object_item){name, m->objects[i].bytes.len, slash != NULL});
    }
    return rc;
}

static int remove_object(struct hf_object_store *store, const char *name, struct hf_object_call *call)
{
    struct memory_store *m = of(store);
    size_t i = position(m, name);

    (void)call;
    if (memory_store_find(m, name, false)) {
        hf_buf_free(&m->objects[i].bytes);
        memmove(&m->objects[i], &m->objects[i + 1], (--m->n - i) * sizeof *m->objects);
    }
    return 0;
}

static void close_store(struct hf_object_store *store)
{
    struct memory_store *m = of(store);

    for (size_t i = 0; i < m->n; i++)
        hf_buf_free(&m->objects[i].bytes);
    hf_free(m->objects);
}

void memory_store_init(struct memory_store *m)
{
    *m = (struct memory_store){.store = {.put = put,
                                         .create = create,
                                         .read = read_range,
                                         .list = list,
                                         .get = get,
                                         .remove = remove_object,
                                         .close = close_store}};
}
