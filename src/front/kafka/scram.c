/* scram.c: see scram.h. */
#include "kafka/scram.h"

#include "base/assert.h"
#include "base/base64.h"
#include "base/util.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

/* ---- keys ----------------------------------------------------------------------------------------- */

static const EVP_MD *md_of(enum hf_scram_hash hash)
{
    return hash == HF_SCRAM_SHA_256 ? EVP_sha256() : EVP_sha512();
}

static size_t size_of(enum hf_scram_hash hash)
{
    return (size_t)EVP_MD_get_size(md_of(hash));
}

static void digest(enum hf_scram_hash hash, struct hf_slice bytes, uint8_t *out)
{
    if (EVP_Digest(bytes.ptr, bytes.len, out, NULL, md_of(hash), NULL) != 1)
        hf_fatal("libcrypto cannot compute SHA-2");
}

static void sign(enum hf_scram_hash hash, const uint8_t *key, struct hf_slice text, uint8_t *out)
{
    if (HMAC(md_of(hash), key, (int)size_of(hash), text.ptr, text.len, out, NULL) == NULL)
        hf_fatal("libcrypto cannot compute an HMAC");
}

void hf_scram_derive_keys(enum hf_scram_hash hash, const uint8_t *salted_password, uint8_t *out)
{
    uint8_t client_key[EVP_MAX_MD_SIZE];

    sign(hash, salted_password, hf_slice_str("Client Key"), client_key);
    digest(hash, hf_slice(client_key, size_of(hash)), out);
    sign(hash, salted_password, hf_slice_str("Server Key"), out + size_of(hash));
    OPENSSL_cleanse(client_key, sizeof client_key);
}

void hf_scram_put_credential(enum hf_scram_hash hash, const struct hf_credential *credential, struct hf_buf *out)
{
    static const uint8_t salt[HF_VERIFIER_SALT_BYTES];
    struct hf_verifier v = {0};

    memcpy(hash == HF_SCRAM_SHA_256 ? v.sha_256 : v.sha_512, credential->keys, 2 * hf_scram_key_bytes(hash));
    hf_buf_put(out, salt, sizeof salt);
    hf_buf_put(out, &v, sizeof v);
}

static void make_keys(enum hf_scram_hash hash, struct hf_slice password, const uint8_t *salt, uint8_t *out)
{
    uint8_t salted[EVP_MAX_MD_SIZE];

    if (PKCS5_PBKDF2_HMAC((const char *)password.ptr, (int)password.len, salt, HF_VERIFIER_SALT_BYTES,
                          HF_SCRAM_ITERATIONS, md_of(hash), (int)size_of(hash), salted) != 1)
        hf_fatal("libcrypto cannot compute PBKDF2");
    hf_scram_derive_keys(hash, salted, out);
    OPENSSL_cleanse(salted, sizeof salted);
}

void hf_scram_make_verifier(struct hf_slice password, const uint8_t salt[HF_VERIFIER_SALT_BYTES],
                            struct hf_verifier *out)
{
    char hash[HF_ACL_HASH_CHARS + 1];

    hf_acl_hash(password, hash);
    memcpy(out->hash, hash, sizeof out->hash);
    make_keys(HF_SCRAM_SHA_256, password, salt, out->sha_256);
    make_keys(HF_SCRAM_SHA_512, password, salt, out->sha_512);
}

void hf_scram_salt(struct hf_slice stored, const char *cluster_id, struct hf_slice user,
                   uint8_t out[HF_VERIFIER_SALT_BYTES])
{
    uint8_t derived[EVP_MAX_MD_SIZE];
    struct hf_buf text = {0};

    hf_buf_printf(&text, "salt %s ", cluster_id);
    hf_buf_put(&text, user.ptr, user.len);
    digest(HF_SCRAM_SHA_256, hf_buf_slice(&text), derived);
    memcpy(out, stored.len >= HF_VERIFIER_SALT_BYTES ? stored.ptr : derived, HF_VERIFIER_SALT_BYTES);
    hf_buf_free(&text);
}

/* ---- messages ------------------------------------------------------------------------------------- */

static bool is_base64_of(struct hf_slice text, struct hf_slice bytes)
{
    struct hf_buf expected = {0};
    bool is_same;

    hf_base64_encode(&expected, bytes, true);
    is_same = hf_slice_eq(text, hf_buf_slice(&expected));
    hf_buf_free(&expected);
    return is_same;
}

static bool skip(struct hf_slice *text, struct hf_slice prefix)
{
    if (text->len < prefix.len || !hf_slice_eq(hf_slice(text->ptr, prefix.len), prefix))
        return false;
    *text = hf_slice(text->ptr + prefix.len, text->len - prefix.len);
    return true;
}

/* Takes the next field if it begins with the prefix. The value is its remainder. */
static bool take(struct hf_slice *rest, const char *prefix, struct hf_slice *value)
{
    const uint8_t *comma;

    if (rest->len == 0 || !skip(rest, hf_slice_str(prefix)))
        return false;
    comma = memchr(rest->ptr, ',', rest->len);
    *value = hf_slice(rest->ptr, comma != NULL ? (size_t)(comma - rest->ptr) : rest->len);
    (void)skip(rest, *value);
    (void)skip(rest, hf_slice_str(","));
    return true;
}

struct first {
    struct hf_slice header, bare; /* the two parts of the message */
    struct hf_slice user, nonce;
};

static bool parse_first(struct hf_slice text, struct first *out)
{
    struct hf_slice rest = text, identity, extension;

    *out = (struct first){0};
    if ((!skip(&rest, hf_slice_str("n,")) && !skip(&rest, hf_slice_str("y,"))) || !take(&rest, "", &identity))
        return false;
    out->header = hf_slice(text.ptr, text.len - rest.len);
    out->bare = rest;
    if (!take(&rest, "n=", &out->user) || !take(&rest, "r=", &out->nonce) || out->nonce.len == 0)
        return false;
    while (take(&rest, "", &extension))
        if (hf_slice_is(extension, "tokenauth=true"))
            return false;
    return identity.len == 0 || (skip(&identity, hf_slice_str("a=")) && hf_slice_eq(identity, out->user));
}

bool hf_scram_read_first(struct hf_slice client_first, struct hf_buf *user)
{
    struct first first;

    if (!parse_first(client_first, &first) || first.user.len == 0)
        return false;
    while (first.user.len != 0) {
        uint8_t c = first.user.ptr[0];

        if (c != '=')
            (void)skip(&first.user, hf_slice(&c, 1));
        else if (skip(&first.user, hf_slice_str("=2C")))
            c = ',';
        else if (!skip(&first.user, hf_slice_str("=3D")))
            return false;
        hf_buf_put_u8(user, c);
    }
    return true;
}

void hf_scram_challenge(struct hf_slice client_first, const char *server_nonce, struct hf_slice salt,
                        uint32_t iterations, struct hf_buf *out)
{
    struct first first;

    (void)parse_first(client_first, &first);
    hf_buf_put(out, "r=", 2);
    hf_buf_put(out, first.nonce.ptr, first.nonce.len);
    hf_buf_printf(out, "%s,s=", server_nonce);
    hf_base64_encode(out, salt, true);
    hf_buf_printf(out, ",i=%u", iterations);
}

/* Appends the text that both sides sign, and decodes the proof. librdkafka before 2.6.1 repeats its own nonce in front
 * of the server's. */
static bool parse_final(const struct hf_scram_exchange *e, struct hf_slice text, struct hf_buf *signed_text,
                        uint8_t *proof)
{
    struct hf_slice rest = text, challenge = e->server_first, binding, nonce, expected, field;
    struct first first;

    if (!parse_first(e->client_first, &first) || !take(&challenge, "r=", &expected) || !take(&rest, "c=", &binding) ||
        !is_base64_of(binding, first.header) || !take(&rest, "r=", &nonce))
        return false;
    if (!hf_slice_eq(nonce, expected) && !(skip(&nonce, first.nonce) && hf_slice_eq(nonce, expected)))
        return false;
    while (!take(&rest, "p=", &field))
        if (!take(&rest, "", &field))
            return false;
    hf_buf_put(signed_text, first.bare.ptr, first.bare.len);
    hf_buf_put_u8(signed_text, ',');
    hf_buf_put(signed_text, e->server_first.ptr, e->server_first.len);
    hf_buf_put_u8(signed_text, ',');
    hf_buf_put(signed_text, text.ptr, (size_t)(field.ptr - text.ptr) - strlen(",p="));
    return rest.len == 0 && field.len == (size_of(e->hash) + 2) / 3 * 4 &&
           EVP_DecodeBlock(proof, field.ptr, (int)field.len) >= (int)size_of(e->hash);
}

/* `keys` are the stored key and the server key. */
static bool proves(enum hf_scram_hash hash, const uint8_t *keys, struct hf_slice signed_text, const uint8_t *proof)
{
    uint8_t client_key[EVP_MAX_MD_SIZE], stored_key[EVP_MAX_MD_SIZE];

    sign(hash, keys, signed_text, client_key);
    for (size_t i = 0; i < size_of(hash); i++)
        client_key[i] ^= proof[i];
    digest(hash, hf_slice(client_key, size_of(hash)), stored_key);
    return CRYPTO_memcmp(stored_key, keys, size_of(hash)) == 0;
}

const struct hf_verifier *hf_scram_verify(const struct hf_scram_exchange *exchange, struct hf_slice client_final,
                                          struct hf_buf *out)
{
    enum hf_scram_hash hash = exchange->hash;
    uint8_t proof[EVP_MAX_MD_SIZE + 2] = {0}, signature[EVP_MAX_MD_SIZE];
    const struct hf_verifier *found = NULL;
    struct hf_buf text = {0};
    size_t end = parse_final(exchange, client_final, &text, proof) ? exchange->stored.len : 0;

    for (size_t at = HF_VERIFIER_SALT_BYTES; found == NULL && at + sizeof *found <= end; at += sizeof *found) {
        const struct hf_verifier *v = (const void *)(exchange->stored.ptr + at);
        const uint8_t *keys = hash == HF_SCRAM_SHA_256 ? v->sha_256 : v->sha_512;

        if (!proves(hash, keys, hf_buf_slice(&text), proof))
            continue;
        found = v;
        sign(hash, keys + size_of(hash), hf_buf_slice(&text), signature);
        hf_buf_put(out, "v=", 2);
        hf_base64_encode(out, hf_slice(signature, size_of(hash)), true);
    }
    hf_buf_free(&text);
    return found;
}
