/* keys.c: key files, and the derivation of keys. */
#include "cipher/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/util.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>

#define FILE_BYTES_MAX (1u << 20)
#define HEX_DIGITS     "0123456789abcdefABCDEF"
#define BASE64_DIGITS  "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
#define HEX_CHARS      64u
#define BASE64_CHARS   44u
#define ADVICE         "a key has 64 hexadecimal digits, as printed by `openssl rand -hex 32`"

void cipher_derive(const struct key *key, const char *label, struct hf_slice a, struct hf_slice b,
                   uint8_t out[KEY_BYTES])
{
    struct hf_buf message = {0};

    hf_buf_put(&message, label, 4);
    hf_buf_put(&message, a.ptr, a.len);
    hf_buf_put(&message, b.ptr, b.len);
    if (!HMAC(EVP_sha256(), key->secret, KEY_BYTES, message.data, message.len, out, NULL))
        hf_fatal("OpenSSL cannot compute HMAC-SHA-256");
    hf_buf_free(&message);
}

static bool parse_key(const char *line, struct key *out)
{
    size_t n = strcspn(line, " \t#");
    const char *rest = line + n + strspn(line + n, " \t");
    uint8_t bytes[KEY_BYTES + 1] = {0}, hash[KEY_BYTES];

    if (*rest != 0 && *rest != '#')
        return false;
    if (n == HEX_CHARS && strspn(line, HEX_DIGITS) == n) {
        for (size_t i = 0; i < n; i++)
            bytes[i / 2] = (uint8_t)(bytes[i / 2] << 4 | OPENSSL_hexchar2int((uint8_t)line[i]));
    } else if (n != BASE64_CHARS || strspn(line, BASE64_DIGITS) != n - 1 || line[n - 1] != '=' ||
               EVP_DecodeBlock(bytes, (const uint8_t *)line, (int)n) < 0) {
        return false;
    }
    memcpy(out->secret, bytes, KEY_BYTES);
    OPENSSL_cleanse(bytes, sizeof bytes);
    cipher_derive(out, "name", hf_slice(NULL, 0), hf_slice(NULL, 0), hash);
    memcpy(out->id, hash, KEY_ID_BYTES);
    return true;
}

static int parse_lines(struct hf_buf *text, const char *name, struct hf_keys **out, char *why, size_t why_size)
{
    struct hf_keys *keys = hf_calloc(1, sizeof *keys + (text->len / BASE64_CHARS + 1) * sizeof keys->items[0]);
    struct hf_text_cursor cursor = {.rest = (char *)text->data};
    const char *line;

    while ((line = hf_text_next_line(&cursor)) != NULL && (*line == '#' || parse_key(line, &keys->items[keys->n])))
        keys->n += *line != '#';
    if (line || keys->n == 0) {
        if (line)
            snprintf(why, why_size, "line %u of the key file %s is not a key: " ADVICE, cursor.number, name);
        else
            snprintf(why, why_size, "the key file %s contains no key: " ADVICE, name);
        hf_keys_free(keys);
        return HF_E_INVALID;
    }
    keys->name = hf_strdup(name);
    hf_format_hex(keys->first_id, keys->items[0].id, KEY_ID_BYTES);
    *out = keys;
    return 0;
}

/* `err` and `reason` are the result of decoding the text, which is erased. */
static int take_text(int err, const char *reason, struct hf_buf *text, const char *name, struct hf_keys **out,
                     char *why, size_t why_size)
{
    if (err != 0)
        snprintf(why, why_size, "cannot read the key file %s: %s%s", name, reason,
                 err == HF_E_INVALID ? "; " ADVICE : "");
    else
        err = parse_lines(text, name, out, why, why_size);
    if (text->data)
        OPENSSL_cleanse(text->data, text->cap);
    hf_buf_free(text);
    return err;
}

int hf_keys_read(const char *path, struct hf_keys **out, char *why, size_t why_size)
{
    struct hf_buf text = {0};
    char reason[160];
    int err;

    if (strlen(path) == HEX_CHARS && strspn(path, HEX_DIGITS) == HEX_CHARS) {
        snprintf(why, why_size,
                 "a key was given in place of the name of a key file; to use a file of that name, "
                 "prefix it with ./");
        return HF_E_INVALID;
    }
    err = hf_text_read(path, FILE_BYTES_MAX, &text, reason, sizeof reason);
    return take_text(err, reason, &text, path, out, why, why_size);
}

int hf_keys_parse(struct hf_slice content, const char *name, struct hf_keys **out, char *why, size_t why_size)
{
    struct hf_buf text = {0};
    char reason[160];
    int err = hf_text_decode(content, false, &text, reason, sizeof reason);

    return take_text(err, reason, &text, name, out, why, why_size);
}

const char *hf_keys_id(const struct hf_keys *keys)
{
    return keys->first_id;
}

const struct key *cipher_find(const struct hf_keys *keys, const char *id)
{
    for (size_t i = 0; i < keys->n; i++) {
        char text[HF_KEY_ID_SIZE];

        hf_format_hex(text, keys->items[i].id, sizeof keys->items[i].id);
        if (strcmp(text, id) == 0)
            return &keys->items[i];
    }
    return NULL;
}

bool hf_keys_contain(const struct hf_keys *keys, const char *id)
{
    return cipher_find(keys, id) != NULL;
}

void hf_keys_free(struct hf_keys *keys)
{
    if (!keys)
        return;
    OPENSSL_cleanse(keys->items, keys->n * sizeof keys->items[0]);
    hf_free(keys->name);
    hf_free(keys);
}
