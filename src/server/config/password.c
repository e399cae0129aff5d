/* password.c: the passwords that come from settings. requirepass guards a node until the state has it. While an upgrade
 * is held, a node requires a password if requirepass or cluster-requirepass is set, and accepts both.
 *
 * The cluster's password is part of the log, the state and all backups, so it is stored as in Redis' ACL files: '#'
 * followed by its SHA-256 in hexadecimal. CONFIG SET also accepts that form. */
#include "base/assert.h"
#include "base/util.h"
#include "config/table.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#define DIGEST_BYTES 32u
#define DIGEST_CHARS (1 + 2 * DIGEST_BYTES)

/* Compares in time that does not depend on where the texts differ. */
static bool is_same(struct hf_slice a, const char *b)
{
    size_t n = strlen(b);
    unsigned diff = (unsigned)(a.len != n);

    for (size_t i = 0; i < a.len; i++)
        diff |= (unsigned)(a.ptr[i] ^ (uint8_t)(n > 0 ? b[i % n] : 0));
    return diff == 0;
}

static void write_digest(struct hf_slice password, char out[DIGEST_CHARS + 1])
{
    uint8_t digest[DIGEST_BYTES];

    if (EVP_Digest(password.ptr, password.len, digest, NULL, EVP_sha256(), NULL) != 1)
        hf_fatal("libcrypto does not provide SHA-256");
    out[0] = '#';
    hf_format_hex(out + 1, digest, sizeof digest);
}

static bool is_digest(struct hf_slice text)
{
    if (text.len != DIGEST_CHARS || text.ptr[0] != '#')
        return false;
    for (size_t i = 1; i < text.len; i++)
        if (!strchr("0123456789abcdef", text.ptr[i]))
            return false;
    return true;
}

bool hf_config_wants_password(const struct hf_config *c)
{
    return *c->requirepass || *c->cluster_requirepass;
}

bool hf_config_takes_password(const struct hf_config *c, struct hf_slice password)
{
    char digest[DIGEST_CHARS + 1];
    bool is_own = *c->requirepass && is_same(password, c->requirepass), is_clusters;

    write_digest(password, digest);
    is_clusters = *c->cluster_requirepass && is_same(hf_slice_str(digest), c->cluster_requirepass);
    return is_own || is_clusters || !hf_config_wants_password(c);
}

void hf_config_replicated_value(struct hf_slice name, struct hf_slice value, struct hf_buf *out)
{
    char digest[DIGEST_CHARS + 1];

    if (hf_slice_is(name, "cluster-requirepass") && value.len > 0 && !is_digest(value)) {
        write_digest(value, digest);
        value = hf_slice_str(digest);
    }
    hf_buf_put(out, value.ptr, value.len);
}
