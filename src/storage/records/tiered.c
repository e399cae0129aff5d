/* tiered.c: see tiered.h. */
#include "records/tiered.h"

#include "base/util.h"

#include <inttypes.h>
#include <stdio.h>

#define PIECE_BYTES        ((uint64_t)HF_TIERED_PIECE_BYTES)
#define SEALED_PIECE_BYTES HF_SEALED_BYTES(PIECE_BYTES)
#define WRITE_BYTES        (512u << 10) /* a directory makes a system call for each read of the source */
#define KEY_DIGITS         (HF_KEY_ID_SIZE - 1)

bool hf_tiered_key_id(const char *name, char id[HF_KEY_ID_SIZE])
{
    const char *dot = strchr(name, '.');

    if (!dot || strspn(dot + 1, "0123456789abcdef") != KEY_DIGITS ||
        strcmp(dot + 1 + KEY_DIGITS, HF_TIERED_SUFFIX) != 0)
        return false;
    if (id)
        snprintf(id, HF_KEY_ID_SIZE, "%.*s", (int)KEY_DIGITS, dot + 1);
    return true;
}

uint64_t hf_tiered_bytes(const char *name, uint64_t length)
{
    uint64_t rest = length % PIECE_BYTES;

    if (!hf_tiered_key_id(name, NULL))
        return length;
    return length / PIECE_BYTES * SEALED_PIECE_BYTES + (rest != 0 ? HF_SEALED_BYTES(rest) : 0);
}

const char *hf_tiered_strerror(int err)
{
    return err == HF_E_LOCKED ? "the node's archive-key-file lacks the key of the object in the tier"
                              : hf_strerror(err);
}

static bool has_key(const struct hf_keys *keys, const char *name, const char *id, struct hf_object_call *call)
{
    if (keys && hf_keys_contain(keys, id))
        return true;
    snprintf(call->why, sizeof call->why, "%s is encrypted with the key %s, but %s", name, id,
             keys ? "the key file lacks it" : "no key file is set");
    return false;
}

static struct hf_slice context_of(const char *name, uint64_t position, struct hf_buf *buf)
{
    buf->len = 0;
    hf_buf_put_u64(buf, position);
    hf_buf_put(buf, name, strlen(name));
    return hf_buf_slice(buf);
}

/* ---- writing ------------------------------------------------------------------------------------- */

struct sealing {
    const struct hf_object_source *segment;
    const struct hf_keys *keys;
    const char *name;
    char id[HF_KEY_ID_SIZE];
    struct hf_salt salt; /* a store may read the source twice, and must then get the same bytes */
    uint64_t position;   /* of the next piece */
    struct hf_slice unused;
    struct hf_buf plain, context, sealed;
};

static int seal_piece(struct sealing *s)
{
    uint64_t length = hf_min_u64(s->segment->length - s->position, PIECE_BYTES);

    s->plain.len = 0;
    while (s->plain.len < length) {
        int err = s->unused.len == 0 ? s->segment->read(s->segment->data, s->position + s->plain.len, &s->unused) : 0;
        size_t n = (size_t)hf_min_u64(s->unused.len, length - s->plain.len);

        if (err != 0)
            return err;
        hf_buf_put(&s->plain, s->unused.ptr, n);
        s->unused = hf_slice(s->unused.ptr + n, s->unused.len - n);
    }
    hf_seal_with(s->keys, s->id, &s->salt, context_of(s->name, s->position, &s->context), hf_buf_slice(&s->plain),
                 &s->sealed);
    s->position += length;
    return 0;
}

static int read_sealed(void *data, uint64_t offset, struct hf_slice *out)
{
    struct sealing *s = data;
    int err = 0;

    if (offset == 0)
        s->position = s->unused.len = 0;
    s->sealed.len = 0;
    while (err == 0 && s->position < s->segment->length && s->sealed.len < WRITE_BYTES)
        err = seal_piece(s);
    *out = hf_buf_slice(&s->sealed);
    return err;
}

int hf_tiered_put(struct hf_object_store *store, const struct hf_keys *keys, const char *name,
                  const struct hf_object_source *segment, struct hf_object_call *call)
{
    struct sealing s = {.segment = segment, .keys = keys, .name = name};
    struct hf_object_source source = {hf_tiered_bytes(name, segment->length), read_sealed, &s};
    int err;

    if (!hf_tiered_key_id(name, s.id))
        return store->put(store, name, segment, call);
    if (!has_key(keys, name, s.id, call))
        return HF_E_LOCKED;
    s.salt = hf_salt_new();
    err = store->put(store, name, &source, call);
    hf_buf_free(&s.plain);
    hf_buf_free(&s.context);
    hf_buf_free(&s.sealed);
    return err;
}

/* ---- reading ------------------------------------------------------------------------------------- */

/* `sealed` begins with the piece that contains `position`. */
static int open_pieces(const struct hf_keys *keys, const char *name, struct hf_slice sealed, uint64_t position,
                       uint8_t *into, size_t n, struct hf_object_call *call)
{
    struct hf_buf plain = {0}, context = {0};
    int result = 0;

    for (size_t done = 0, length; done < n; done += length) {
        uint64_t skipped = (position + done) % PIECE_BYTES, start = position + done - skipped;
        struct hf_slice piece = hf_slice(sealed.ptr, (size_t)hf_min_u64(sealed.len, SEALED_PIECE_BYTES));
        char why[200] = "is truncated";
        int err;

        length = (size_t)hf_min_u64(n - done, PIECE_BYTES - skipped);
        plain.len = 0;
        err = hf_unseal(keys, context_of(name, start, &context), piece, &plain, why, sizeof why);
        if (err == 0 && plain.len >= skipped + length) {
            memcpy(into + done, plain.data + skipped, length);
        } else if (result == 0) { /* the name has told the key and the format, so every failure is damage */
            snprintf(call->why, sizeof call->why, "%s is damaged: the piece for byte %" PRIu64 " %s", name, start, why);
            result = HF_E_CORRUPT;
        }
        if (piece.len != 0)
            sealed = hf_slice(sealed.ptr + piece.len, sealed.len - piece.len);
    }
    hf_buf_free(&plain);
    hf_buf_free(&context);
    return result;
}

int hf_tiered_get(struct hf_object_store *store, const struct hf_keys *keys, const char *name, uint64_t position,
                  void *into, size_t n, struct hf_object_call *call)
{
    uint64_t first = position / PIECE_BYTES, n_pieces = (position + n - 1) / PIECE_BYTES + 1 - first;
    struct hf_buf sealed = {0};
    char id[HF_KEY_ID_SIZE];
    int err;

    if (!hf_tiered_key_id(name, id))
        return store->get(store, name, position, into, n, call);
    if (!has_key(keys, name, id, call))
        return HF_E_LOCKED;
    err = store->read(store, name, first * SEALED_PIECE_BYTES, (size_t)(n_pieces * SEALED_PIECE_BYTES), &sealed, NULL,
                      call);
    if (err == 0)
        err = open_pieces(keys, name, hf_buf_slice(&sealed), position, into, n, call);
    hf_buf_free(&sealed);
    return err;
}
