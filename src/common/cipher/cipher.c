/* cipher.c: sealing and unsealing. cipher.h describes the format. */
#include "cipher/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdarg.h>
#include <stdio.h>

#define LENGTH_BYTES 4u
#define TAG_BYTES    16
#define NONCE_BYTES  12u

static const uint8_t magic[] = {'H', 'F', 'S', 'E', 'A', 'L', 0, 1};

enum { AT_VERSION = 7, AT_KEY_ID = 8, AT_CONTEXT = 16, AT_SALT = 24, AT_CRC = 56 };

struct stream {
    EVP_CIPHER_CTX *aes;
    uint64_t n_chunks;
    struct hf_buf pending; /* an incomplete header or chunk */
};

struct hf_sealer {
    struct stream stream;
};

struct hf_unsealer {
    struct stream stream;
    const struct hf_keys *keys;
    struct hf_buf context;
    uint64_t offset; /* of the pending bytes */
    bool has_ended;
};

/* With valid arguments, these functions fail only if memory is exhausted or the installation is broken. */
static void must(int result)
{
    if (result != 1)
        hf_fatal("OpenSSL cannot use AES-256-GCM");
}

static void stream_start(struct stream *s, const struct key *key, const uint8_t *header, struct hf_slice context,
                         bool is_sealing)
{
    uint8_t secret[KEY_BYTES];

    cipher_derive(key, "data", hf_slice(header, HF_CIPHER_HEADER_BYTES), context, secret);
    s->aes = EVP_CIPHER_CTX_new();
    must(s->aes && EVP_CipherInit_ex(s->aes, EVP_aes_256_gcm(), NULL, secret, NULL, is_sealing));
    OPENSSL_cleanse(secret, sizeof secret);
}

/* Encrypts or decrypts the next chunk. */
static void stream_transform(struct stream *s, struct hf_slice from, uint8_t *to)
{
    uint8_t nonce[NONCE_BYTES] = {0};
    int n;

    hf_store_u64(nonce, s->n_chunks++);
    must(EVP_CipherInit_ex(s->aes, NULL, NULL, NULL, nonce, -1));
    if (from.len != 0)
        must(EVP_CipherUpdate(s->aes, to, &n, from.ptr, (int)from.len));
}

/* Moves input to the pending bytes until there are n. Returns whether there are. */
static bool stream_gather(struct stream *s, struct hf_slice *input, size_t n)
{
    size_t missing = s->pending.len < n ? n - s->pending.len : 0, taken = missing < input->len ? missing : input->len;

    if (taken != 0) {
        hf_buf_put(&s->pending, input->ptr, taken);
        *input = hf_slice(input->ptr + taken, input->len - taken);
    }
    return taken == missing;
}

static void stream_free(struct stream *s)
{
    EVP_CIPHER_CTX_free(s->aes);
    hf_buf_free(&s->pending);
}

static void hash_context(const struct key *key, const uint8_t *header, struct hf_slice context, uint8_t *out)
{
    uint8_t hash[KEY_BYTES];

    cipher_derive(key, "hint", hf_slice(header + AT_SALT, AT_CRC - AT_SALT), context, hash);
    memcpy(out, hash, AT_SALT - AT_CONTEXT);
}

/* ---- sealing ------------------------------------------------------------------------------------------- */

struct hf_salt hf_salt_new(void)
{
    struct hf_salt salt;

    static_assert(sizeof salt.bytes == AT_CRC - AT_SALT, "the salt fills its field");
    if (RAND_bytes(salt.bytes, sizeof salt.bytes) != 1)
        hf_fatal("OpenSSL cannot generate random bytes");
    return salt;
}

static struct hf_sealer *begin_sealing(const struct key *key, const struct hf_salt *salt, struct hf_slice context,
                                       struct hf_buf *out)
{
    struct hf_sealer *s = hf_calloc(1, sizeof *s);
    uint8_t header[HF_CIPHER_HEADER_BYTES];

    HF_ASSERT(key != NULL);
    memcpy(header, magic, sizeof magic);
    memcpy(header + AT_KEY_ID, key->id, KEY_ID_BYTES);
    memcpy(header + AT_SALT, salt->bytes, sizeof salt->bytes);
    hash_context(key, header, context, header + AT_CONTEXT);
    hf_store_u32(header + AT_CRC, hf_crc32c(0, header, AT_CRC));
    stream_start(&s->stream, key, header, context, true);
    hf_buf_put(out, header, sizeof header);
    return s;
}

struct hf_sealer *hf_sealer_new(const struct hf_keys *keys, struct hf_slice context, struct hf_buf *out)
{
    struct hf_salt salt = hf_salt_new();

    return begin_sealing(&keys->items[0], &salt, context, out);
}

static void seal_chunk(struct stream *s, struct hf_buf *out)
{
    size_t n = s->pending.len;
    uint8_t *chunk = hf_buf_reserve(out, n + HF_CIPHER_CHUNK_OVERHEAD), *tag = chunk + LENGTH_BYTES + n;
    int none;

    hf_store_u16(chunk, (uint16_t)n);
    hf_store_u16(chunk + 2, (uint16_t)~n);
    stream_transform(s, hf_buf_slice(&s->pending), chunk + LENGTH_BYTES);
    must(EVP_CipherFinal_ex(s->aes, tag, &none));
    must(EVP_CIPHER_CTX_ctrl(s->aes, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES, tag));
    out->len += n + HF_CIPHER_CHUNK_OVERHEAD;
    s->pending.len = 0;
}

void hf_sealer_write(struct hf_sealer *s, struct hf_slice plain, struct hf_buf *out)
{
    while (stream_gather(&s->stream, &plain, HF_CIPHER_CHUNK_BYTES))
        seal_chunk(&s->stream, out);
}

void hf_sealer_finish(struct hf_sealer *s, struct hf_buf *out)
{
    seal_chunk(&s->stream, out);
}

void hf_sealer_free(struct hf_sealer *s)
{
    if (s)
        stream_free(&s->stream);
    hf_free(s);
}

void hf_seal_with(const struct hf_keys *keys, const char *id, const struct hf_salt *salt, struct hf_slice context,
                  struct hf_slice plain, struct hf_buf *out)
{
    struct hf_sealer *s;

    hf_buf_reserve(out, HF_SEALED_BYTES(plain.len));
    s = begin_sealing(cipher_find(keys, id), salt, context, out);
    hf_sealer_write(s, plain, out);
    hf_sealer_finish(s, out);
    hf_sealer_free(s);
}

void hf_seal(const struct hf_keys *keys, struct hf_slice context, struct hf_slice plain, struct hf_buf *out)
{
    struct hf_salt salt = hf_salt_new();

    hf_seal_with(keys, keys->first_id, &salt, context, plain, out);
}

/* ---- unsealing ----------------------------------------------------------------------------------------- */

static __attribute__((format(printf, 4, 5))) int fail(char *why, size_t why_size, int err, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    vsnprintf(why, why_size, format, ap);
    va_end(ap);
    return err;
}

static bool has_valid_crc(const uint8_t *header)
{
    return hf_load_u32(header + AT_CRC) == hf_crc32c(0, header, AT_CRC);
}

bool hf_is_sealed(struct hf_slice beginning, char *key_id)
{
    uint8_t header[HF_CIPHER_HEADER_BYTES];
    bool has_magic = beginning.len >= AT_VERSION && memcmp(beginning.ptr, magic, AT_VERSION) == 0;

    if (key_id)
        *key_id = 0;
    if (beginning.len < sizeof header)
        return has_magic;
    if (has_magic && key_id && has_valid_crc(beginning.ptr))
        hf_format_hex(key_id, beginning.ptr + AT_KEY_ID, KEY_ID_BYTES);
    memcpy(header, beginning.ptr, sizeof header);
    memcpy(header, magic, sizeof magic);
    return has_magic || has_valid_crc(header);
}

struct hf_unsealer *hf_unsealer_new(const struct hf_keys *keys, struct hf_slice context)
{
    struct hf_unsealer *u = hf_calloc(1, sizeof *u);

    u->keys = keys;
    hf_buf_put(&u->context, context.ptr, context.len);
    return u;
}

static int take_header(struct hf_unsealer *u, char *why, size_t why_size)
{
    const uint8_t *header = u->stream.pending.data;
    uint8_t hash[AT_SALT - AT_CONTEXT];
    char id[HF_KEY_ID_SIZE];
    const struct key *key;

    if (!hf_is_sealed(hf_buf_slice(&u->stream.pending), id))
        return fail(why, why_size, HF_E_INVALID, "is not encrypted");
    if (!*id)
        return fail(why, why_size, HF_E_CORRUPT, "is damaged: a byte of its encryption header has changed");
    if (header[AT_VERSION] != magic[AT_VERSION])
        return fail(why, why_size, HF_E_VERSION, "is encrypted in format %u, which needs a later release",
                    header[AT_VERSION]);
    if (!u->keys)
        return fail(why, why_size, HF_E_PERM, "is encrypted with key %s, and no key file was given", id);
    if ((key = cipher_find(u->keys, id)) == NULL)
        return fail(why, why_size, HF_E_PERM, "is encrypted with key %s, but %s contains the wrong key%s (%s%s)", id,
                    u->keys->name, u->keys->n > 1 ? "s" : "", u->keys->first_id, u->keys->n > 1 ? ", ..." : "");
    hash_context(key, header, hf_buf_slice(&u->context), hash);
    if (memcmp(hash, header + AT_CONTEXT, sizeof hash) != 0)
        return fail(why, why_size, HF_E_FOREIGN, "was encrypted under another name or for another purpose");
    stream_start(&u->stream, key, header, hf_buf_slice(&u->context), false);
    return 0;
}

static int take_chunk(struct hf_unsealer *u, size_t n, struct hf_buf *out, char *why, size_t why_size)
{
    struct stream *s = &u->stream;
    uint8_t *plain = hf_buf_reserve(out, n), *sealed = s->pending.data + LENGTH_BYTES;
    int none;

    stream_transform(s, hf_slice(sealed, n), plain);
    must(EVP_CIPHER_CTX_ctrl(s->aes, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, sealed + n));
    if (EVP_CipherFinal_ex(s->aes, plain + n, &none) != 1)
        return fail(why, why_size, HF_E_CORRUPT,
                    "is damaged: the key is correct, but a byte between offsets %" PRIu64 " and %" PRIu64
                    " has changed",
                    u->offset, u->offset + s->pending.len - 1);
    out->len += n;
    u->has_ended = n < HF_CIPHER_CHUNK_BYTES;
    return 0;
}

int hf_unsealer_write(struct hf_unsealer *u, struct hf_slice sealed, struct hf_buf *out, char *why, size_t why_size)
{
    struct stream *s = &u->stream;
    int err = 0;

    while (err == 0 && sealed.len != 0) {
        if (u->has_ended)
            return fail(why, why_size, HF_E_CORRUPT, "is damaged: it has bytes after its end at offset %" PRIu64,
                        u->offset);
        if (!stream_gather(s, &sealed, s->aes ? LENGTH_BYTES : HF_CIPHER_HEADER_BYTES))
            break;
        if (s->aes) {
            size_t n = hf_load_u16(s->pending.data);

            if (n > HF_CIPHER_CHUNK_BYTES || (n ^ hf_load_u16(s->pending.data + 2)) != UINT16_MAX)
                return fail(why, why_size, HF_E_CORRUPT,
                            "is damaged: the key is correct, but the chunk length at offset %" PRIu64 " has changed",
                            u->offset);
            if (!stream_gather(s, &sealed, n + HF_CIPHER_CHUNK_OVERHEAD))
                break;
            err = take_chunk(u, n, out, why, why_size);
        } else {
            err = take_header(u, why, why_size);
        }
        u->offset += s->pending.len;
        s->pending.len = 0;
    }
    return err;
}

int hf_unsealer_finish(const struct hf_unsealer *u, char *why, size_t why_size)
{
    if (u->has_ended)
        return 0;
    return fail(why, why_size, HF_E_CORRUPT, "is truncated: it ends after %" PRIu64 " bytes",
                u->offset + u->stream.pending.len);
}

void hf_unsealer_free(struct hf_unsealer *u)
{
    if (!u)
        return;
    stream_free(&u->stream);
    hf_buf_free(&u->context);
    hf_free(u);
}

int hf_unseal(const struct hf_keys *keys, struct hf_slice context, struct hf_slice sealed, struct hf_buf *out,
              char *why, size_t why_size)
{
    struct hf_unsealer *u = hf_unsealer_new(keys, context);
    size_t before = out->len;
    int err;

    hf_buf_reserve(out, sealed.len);
    if ((err = hf_unsealer_write(u, sealed, out, why, why_size)) != 0 ||
        (err = hf_unsealer_finish(u, why, why_size)) != 0)
        out->len = before;
    hf_unsealer_free(u);
    return err;
}
