/* secret.c: loads the secret that the nodes of a cluster share (peer-secret), from the settings or from a separate
 * file. Both sources fill the same members of struct hf_config. */
#include "base/mem.h"
#include "base/text.h"
#include "config/table.h"

#include <stdio.h>
#include <string.h>

/* Whoever sees two nodes meet can try secrets at home: it has to be one that nobody finds that way. */
#define SECRET_MIN     16u
#define FILE_BYTES_MAX (16u << 10)

/* The present secret, and on a second line perhaps a former one. */
static bool read_file(struct hf_config *c, char *err, size_t err_size)
{
    struct hf_buf text = {0};
    char why[128] = "";
    bool is_read = hf_text_read(c->peer_secret_file, FILE_BYTES_MAX, &text, why, sizeof why) == 0;
    struct hf_text_cursor lines = {.rest = (char *)text.data};
    const char *secret = hf_text_next_line(&lines), *former = hf_text_next_line(&lines);

    if (is_read && (secret == NULL || hf_text_next_line(&lines) != NULL)) {
        snprintf(why, sizeof why, "it must contain one or two lines: the secret, and optionally the previous one");
    } else if (is_read) {
        hf_free(c->peer_secret);
        hf_free(c->peer_secret_former);
        c->peer_secret = hf_strdup(secret);
        c->peer_secret_former = hf_strdup(former != NULL ? former : "");
    }
    if (*why)
        snprintf(err, err_size, "cannot read peer-secret-file %s: %s", c->peer_secret_file, why);
    hf_buf_free(&text);
    return *why == 0;
}

bool hf_config_read_secrets(struct hf_config *c, char *err, size_t err_size)
{
    if (*c->peer_secret_file && (*c->peer_secret || *c->peer_secret_former)) {
        snprintf(err, err_size, "peer-secret-file cannot be combined with peer-secret or peer-secret-former");
        return false;
    }
    if (*c->peer_secret_file && !read_file(c, err, err_size))
        return false;
    if (!*c->peer_secret && *c->peer_secret_former) {
        snprintf(err, err_size, "peer-secret-former requires peer-secret");
        return false;
    }
    if ((*c->peer_secret && strlen(c->peer_secret) < SECRET_MIN) ||
        (*c->peer_secret_former && strlen(c->peer_secret_former) < SECRET_MIN)) {
        snprintf(err, err_size,
                 "a peer-secret must have at least %u characters and be hard to guess: generate one with openssl rand "
                 "-hex 32",
                 SECRET_MIN);
        return false;
    }
    return true;
}
