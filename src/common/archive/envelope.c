/* envelope.c: the header that all objects share, their checksums and their encryption. */
#include "archive/internal.h"

#include "base/assert.h"
#include "base/hash.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define MAGIC       "HFARCHIV"
#define FLAG_SEALED 1u

/* Later versions must keep the magic, the version and the hash of the header in their places. */
enum {
    AT_VERSION = 8,
    AT_KIND = 10,
    AT_FLAGS = 11,
    AT_HISTORY = 16,
    AT_NUMBER = 48,
    AT_ID = 56,
    AT_PART = 64,
    AT_FIELDS = 72,
    AT_BODY_BYTES = 232, /* the bytes before this are the context of the encryption */
    AT_BODY_HASH = 240,
    AT_HASH = 248,
};

uint64_t archive_hash(const void *bytes, size_t n)
{
    return hf_hash64(bytes, n, 0);
}

bool hf_archive_is_permanent(int rc)
{
    return rc == HF_E_NOENT || rc == HF_E_CORRUPT || rc == HF_E_FOREIGN || rc == HF_E_VERSION || rc == HF_E_LOCKED;
}

int archive_fail(const struct hf_archive *a, const struct hf_archive_name *name, struct hf_object_call *call, int rc,
                 const char *format, ...)
{
    char path[HF_ARCHIVE_NAME_SIZE];
    va_list args;
    int n;

    hf_archive_format_name(a->history, name, path);
    n = snprintf(call->why, sizeof call->why, "%s ", path);
    va_start(args, format);
    vsnprintf(call->why + n, sizeof call->why - (size_t)n, format, args);
    va_end(args);
    return rc;
}

bool archive_retries(const struct hf_archive *a, unsigned *n, int rc, const struct hf_object_call *call)
{
    return rc < 0 && rc != HF_E_CANCELED && !hf_archive_is_permanent(rc) && a->should_retry &&
           a->should_retry(++*n, rc, call->why);
}

/* ---- writing ------------------------------------------------------------------------------------------- */

void archive_begin(struct hf_buf *object)
{
    object->len = 0;
    memset(hf_buf_reserve(object, ARCHIVE_HEADER_BYTES), 0, ARCHIVE_HEADER_BYTES);
    object->len = ARCHIVE_HEADER_BYTES;
}

static struct hf_slice body_of(const struct hf_buf *object)
{
    return hf_slice(object->data + ARCHIVE_HEADER_BYTES, object->len - ARCHIVE_HEADER_BYTES);
}

static void seal(const struct hf_keys *keys, struct hf_buf *object)
{
    struct hf_slice body = body_of(object);
    struct hf_buf sealed = {0};

    hf_buf_reserve(&sealed, ARCHIVE_HEADER_BYTES + HF_SEALED_BYTES(body.len));
    hf_buf_put(&sealed, object->data, ARCHIVE_HEADER_BYTES);
    hf_seal(keys, hf_slice(object->data, AT_BODY_BYTES), body, &sealed);
    hf_buf_free(object);
    *object = sealed;
}

uint64_t archive_finish(const struct hf_archive *a, const struct hf_archive_name *name, struct archive_layout layout,
                        const void *fields, struct hf_buf *object)
{
    uint8_t *h = object->data;
    struct hf_slice body;

    HF_ASSERT(strlen(a->history) == HF_ARCHIVE_HISTORY_SIZE - 1 && AT_FIELDS + 8 * layout.n <= AT_BODY_BYTES);
    memcpy(h, MAGIC, AT_VERSION);
    hf_store_u16(h + AT_VERSION, layout.version);
    h[AT_KIND] = (uint8_t)name->kind;
    h[AT_FLAGS] = a->keys ? FLAG_SEALED : 0;
    memcpy(h + AT_HISTORY, a->history, HF_ARCHIVE_HISTORY_SIZE - 1);
    hf_store_u64(h + AT_NUMBER, name->number);
    hf_store_u64(h + AT_ID, name->id);
    hf_store_u64(h + AT_PART, name->part);
    for (size_t i = 0; i < layout.n; i++) {
        uint64_t value;

        memcpy(&value, (const char *)fields + layout.offsets[i], sizeof value);
        hf_store_u64(h + AT_FIELDS + 8 * i, value);
    }
    if (a->keys)
        seal(a->keys, object);
    h = object->data;
    body = body_of(object);
    hf_store_u64(h + AT_BODY_BYTES, body.len);
    hf_store_u64(h + AT_BODY_HASH, archive_hash(body.ptr, body.len));
    hf_store_u64(h + AT_HASH, archive_hash(h, AT_HASH));
    return hf_load_u64(h + AT_HASH);
}

int archive_put(const struct hf_archive *a, const struct hf_archive_name *name, struct hf_slice object,
                struct hf_object_call *call)
{
    struct hf_object_source source = hf_object_source_of(&object);
    char path[HF_ARCHIVE_NAME_SIZE];

    hf_archive_format_name(a->history, name, path);
    return (name->kind == HF_ARCHIVE_LOG ? a->store->create : a->store->put)(a->store, path, &source, call);
}

/* ---- reading ------------------------------------------------------------------------------------------- */

/* Extends o->bytes to n bytes, or to the end of the object. */
static int fetch(const struct hf_archive *a, struct archive_object *o, size_t n, struct hf_object_call *call)
{
    char path[HF_ARCHIVE_NAME_SIZE];
    size_t have = o->bytes.len;
    unsigned failures = 0;
    int rc;

    if (have >= n || (have > 0 && have == o->size))
        return 0;
    hf_archive_format_name(a->history, &o->name, path);
    do
        rc = a->store->read(a->store, path, have, n - have, &o->bytes, &o->size, call);
    while (archive_retries(a, &failures, rc, call));
    return rc == HF_E_NOENT ? archive_fail(a, &o->name, call, rc, "is missing") : rc;
}

static int check_name(const struct hf_archive *a, const struct archive_object *o, struct hf_object_call *call)
{
    const uint8_t *h = o->bytes.data;
    struct hf_archive_name own = {.kind = h[AT_KIND],
                                  .number = hf_load_u64(h + AT_NUMBER),
                                  .id = hf_load_u64(h + AT_ID),
                                  .part = hf_load_u64(h + AT_PART)};
    char history[HF_ARCHIVE_HISTORY_SIZE] = "", path[HF_ARCHIVE_NAME_SIZE];

    memcpy(history, h + AT_HISTORY, sizeof history - 1);
    if (own.kind < HF_ARCHIVE_LOG || own.kind > HF_ARCHIVE_SHARD || !hf_archive_is_history(hf_slice_str(history)))
        return archive_fail(a, &o->name, call, HF_E_CORRUPT, "has an invalid header");
    hf_archive_format_name(history, &own, path);
    if (strcmp(history, a->history) != 0)
        return archive_fail(a, &o->name, call, HF_E_FOREIGN, "belongs to another history: it was written as %s", path);
    if (own.kind != o->name.kind || own.number != o->name.number || own.id != o->name.id || own.part != o->name.part)
        return archive_fail(a, &o->name, call, HF_E_FOREIGN, "is misplaced: it was written as %s", path);
    return 0;
}

static bool is_known_version(const uint8_t *h)
{
    uint16_t version = hf_load_u16(h + AT_VERSION);

    return version == 1 ||
           (version == ARCHIVE_VERSION_EXTENTS && (h[AT_KIND] == HF_ARCHIVE_BASE || h[AT_KIND] == HF_ARCHIVE_SEGMENT));
}

int archive_look(const struct hf_archive *a, struct archive_object *o, struct hf_object_call *call)
{
    int rc = fetch(a, o, ARCHIVE_HEADER_BYTES, call);
    const uint8_t *h = o->bytes.data;
    size_t n = o->bytes.len;

    if (rc != 0)
        return rc;
    if (n > 0 && memcmp(h, MAGIC, n < AT_VERSION ? n : AT_VERSION) != 0)
        return archive_fail(a, &o->name, call, HF_E_CORRUPT, "is damaged, or is not an object of an archive");
    if (n < ARCHIVE_HEADER_BYTES)
        return archive_fail(a, &o->name, call, HF_E_CORRUPT, "is truncated: it has only %zu bytes", n);
    o->hash = hf_load_u64(h + AT_HASH);
    if (o->hash != archive_hash(h, AT_HASH))
        return archive_fail(a, &o->name, call, HF_E_CORRUPT, "is damaged: a byte of its header has changed");
    if (!is_known_version(h) || (h[AT_FLAGS] & ~FLAG_SEALED) != 0)
        return archive_fail(a, &o->name, call, HF_E_VERSION, "was written by a later release of Holdfast");
    rc = check_name(a, o, call);
    if (rc != 0)
        return rc;
    o->is_sealed = h[AT_FLAGS] & FLAG_SEALED;
    o->declared_size = ARCHIVE_HEADER_BYTES + hf_load_u64(h + AT_BODY_BYTES);
    if (o->is_sealed && !a->keys)
        return archive_fail(a, &o->name, call, HF_E_LOCKED, "is encrypted, and no key file was given");
    if (!o->is_sealed && a->keys && !a->allows_plain)
        return archive_fail(a, &o->name, call, HF_E_LOCKED, "is not encrypted, although a key file is in use");
    return 0;
}

int archive_check_size(const struct hf_archive *a, const struct archive_object *o, struct hf_object_call *call)
{
    if (o->size == o->declared_size)
        return 0;
    return archive_fail(a, &o->name, call, HF_E_CORRUPT, "is %s: it has %" PRIu64 " bytes instead of %" PRIu64,
                        o->size < o->declared_size ? "truncated" : "too long", o->size, o->declared_size);
}

static int unseal(const struct hf_archive *a, struct archive_object *o, struct hf_object_call *call)
{
    struct hf_buf plain = {0};
    char why[256];
    int rc;

    hf_buf_reserve(&plain, o->bytes.len);
    hf_buf_put(&plain, o->bytes.data, ARCHIVE_HEADER_BYTES);
    rc = hf_unseal(a->keys, hf_slice(o->bytes.data, AT_BODY_BYTES), body_of(&o->bytes), &plain, why, sizeof why);
    hf_buf_free(&o->bytes);
    o->bytes = plain;
    if (rc == HF_E_PERM || rc == HF_E_VERSION)
        return archive_fail(a, &o->name, call, rc == HF_E_PERM ? HF_E_LOCKED : rc, "%s", why);
    if (rc != 0)
        return archive_fail(a, &o->name, call, HF_E_CORRUPT,
                            "was altered: its checksums match, but it is not authentic");
    return 0;
}

int archive_get(const struct hf_archive *a, struct archive_object *o, struct hf_object_call *call)
{
    /* One request reads an ordinary object, so the head cannot be replaced between two. A large file that is not an
     * object is not read to its end. */
    int rc = o->bytes.len > 0 ? 0 : fetch(a, o, ARCHIVE_FETCH_BYTES, call);

    if (rc == 0)
        rc = archive_look(a, o, call);
    if (rc == 0)
        rc = archive_check_size(a, o, call);
    if (rc == 0)
        rc = fetch(a, o, (size_t)o->size, call);
    if (rc != 0)
        return rc;
    o->body = body_of(&o->bytes);
    if (archive_hash(o->body.ptr, o->body.len) != hf_load_u64(o->bytes.data + AT_BODY_HASH))
        return archive_fail(a, &o->name, call, HF_E_CORRUPT, "is damaged: a byte of its content has changed");
    if (o->is_sealed)
        rc = unseal(a, o, call);
    o->body = body_of(&o->bytes);
    return rc;
}

void archive_load_fields(const struct archive_object *o, struct archive_layout layout, void *fields)
{
    for (size_t i = 0; i < layout.n; i++) {
        uint64_t value = hf_load_u64(o->bytes.data + AT_FIELDS + 8 * i);

        memcpy((char *)fields + layout.offsets[i], &value, sizeof value);
    }
}
