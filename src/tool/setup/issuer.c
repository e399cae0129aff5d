/* issuer.c: stores the certificate authority of a cluster in a directory, and creates a self-contained folder for each
 * node and client. All nodes get the same file names, so that they can use the same settings. */
#include "setup/issuer.h"

#include "base/err.h"
#include "base/mem.h"
#include "tool/tools.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define AUTHORITY_DAYS  3650u
#define COMMON_NAME_MAX 64u

/* ---- files ----------------------------------------------------------------------------------------- */

bool hf_file_exists(const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0;
}

static bool make_dir(const char *path, char *why, size_t why_size)
{
    if (mkdir(path, 0700) == 0)
        return true;
    snprintf(why, why_size, "cannot create %s: %s", path, hf_strerror(hf_err_from_errno(errno)));
    return false;
}

bool hf_write_new_file(const char *path, mode_t mode, const struct hf_buf *text, char *why, size_t why_size)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, mode);
    bool ok = fd >= 0 && write(fd, text->data, text->len) == (ssize_t)text->len && fsync(fd) == 0;

    if (!ok)
        snprintf(why, why_size, "cannot write %s: %s", path, hf_strerror(hf_err_from_errno(errno)));
    if (fd >= 0 && close(fd) != 0)
        ok = false;
    if (fd >= 0 && !ok)
        unlink(path);
    return ok;
}

static void wipe(struct hf_buf *key)
{
    if (key->data != NULL)
        explicit_bzero(key->data, key->cap);
    hf_buf_free(key);
}

/* ---- the authority --------------------------------------------------------------------------------- */

struct places {
    char file[HF_ISSUER_PATH_BYTES], key[HF_ISSUER_PATH_BYTES];
};

static bool make_authority(struct hf_issuer *out, const char *dir, const struct places *at, const char *domain,
                           char *why, size_t why_size)
{
    uint32_t days = out->days > AUTHORITY_DAYS ? out->days : AUTHORITY_DAYS;
    struct hf_buf certificate = {0}, key = {0};
    bool ok = (hf_file_exists(dir) || make_dir(dir, why, why_size)) &&
              hf_authority_new(&out->authority, domain != NULL ? domain : HF_DOMAIN_DEFAULT, days, why, why_size);

    if (ok && (!hf_authority_text(&out->authority, &certificate) || !hf_key_text(out->authority.key, &key))) {
        snprintf(why, why_size, "out of memory");
        ok = false;
    }
    ok = ok && hf_write_new_file(at->key, 0600, &key, why, why_size) &&
         hf_write_new_file(at->file, 0644, &certificate, why, why_size);
    hf_buf_free(&certificate);
    wipe(&key);
    return ok;
}

/* Refuses an authority that has expired, and warns of one that shortens the certificates. */
static bool check_end(const struct hf_issuer *issuer, const char *file, char *why, size_t why_size)
{
    const ASN1_TIME *end = hf_authority_end(&issuer->authority);
    int days = 0, seconds = 0;
    char day[32] = "an unknown date";
    struct tm tm;

    if (ASN1_TIME_to_tm(end, &tm) == 1)
        strftime(day, sizeof day, "%Y-%m-%d", &tm);
    if (ASN1_TIME_diff(&days, &seconds, NULL, end) != 1 || (days <= 0 && seconds <= 0)) {
        snprintf(why, why_size, "the authority in %.900s expired on %s: create a new one in another directory", file,
                 day);
        return false;
    }
    if ((uint32_t)days < issuer->days)
        hf_tool_error("warning: the authority in %s expires on %s, and so do the new certificates", file, day);
    return true;
}

bool hf_issuer_open(struct hf_issuer *out, const char *dir, const char *domain, uint32_t days, char *why,
                    size_t why_size)
{
    struct places at;
    bool has_file, has_key, ok;

    *out = (struct hf_issuer){.days = days};
    if ((size_t)snprintf(at.file, sizeof at.file, "%s/ca.crt", dir) >= sizeof at.file) {
        snprintf(why, why_size, "the name of the directory is too long");
        return false;
    }
    snprintf(at.key, sizeof at.key, "%s/ca.key", dir);
    has_file = hf_file_exists(at.file);
    has_key = hf_file_exists(at.key);
    out->is_new = !has_file && !has_key;
    if (has_file != has_key) {
        snprintf(why, why_size, "%.900s has ca.%s without ca.%s: both are needed to sign certificates", dir,
                 has_file ? "crt" : "key", has_file ? "key" : "crt");
        return false;
    }
    ok = out->is_new ? make_authority(out, dir, &at, domain, why, why_size)
                     : hf_authority_load(&out->authority, at.file, at.key, why, why_size) &&
                           check_end(out, at.file, why, why_size);
    if (!ok) {
        hf_issuer_close(out);
        return false;
    }
    hf_authority_domain(&out->authority, out->domain, sizeof out->domain);
    if (domain != NULL || !*out->domain)
        snprintf(out->domain, sizeof out->domain, "%s", domain != NULL ? domain : HF_DOMAIN_DEFAULT);
    return true;
}

void hf_issuer_close(struct hf_issuer *issuer)
{
    hf_authority_free(&issuer->authority);
}

/* ---- folders --------------------------------------------------------------------------------------- */

bool hf_issuer_certify(const struct hf_issuer *issuer, const char *folder, const char *name, const char *hosts,
                       char *why, size_t why_size)
{
    const struct hf_authority *a = &issuer->authority;
    char common[COMMON_NAME_MAX + 1];
    const char *kind = hosts ? "node" : "client", *names[HF_CERTIFICATE_HOSTS_MAX + 4];
    struct hf_subject subject = {.name = common, .names = names, .is_server = hosts != NULL, .days = issuer->days};
    char *node = hf_asprintf("%s.%s", name, issuer->domain), *copy = hf_strdup(hosts ? hosts : ""), *rest = copy;
    char *paths[3] = {hf_asprintf("%s/%s.crt", folder, kind), hf_asprintf("%s/%s.key", folder, kind),
                      hf_asprintf("%s/ca.crt", folder)};
    struct hf_buf certificate = {0}, key = {0}, ca = {0};
    bool ok;

    /* Clients can be logged in by this name: no user's name has a blank. */
    snprintf(common, sizeof common, "%s%.59s", hosts ? "node " : "", name);
    if (hosts) {
        names[subject.n_names++] = node;
        for (char *host = strtok_r(copy, ",", &rest); host != NULL; host = strtok_r(NULL, ",", &rest))
            names[subject.n_names++] = host;
        names[subject.n_names++] = "localhost"; /* for tools on the same machine */
        names[subject.n_names++] = "127.0.0.1";
        names[subject.n_names++] = "::1";
    }
    ok = hf_authority_sign(a, &subject, &certificate, &key, why, why_size) && hf_authority_text(a, &ca) &&
         make_dir(folder, why, why_size);
    if (ok && !(hf_write_new_file(paths[0], 0644, &certificate, why, why_size) &&
                hf_write_new_file(paths[1], 0600, &key, why, why_size) &&
                hf_write_new_file(paths[2], 0644, &ca, why, why_size))) {
        for (int i = 0; i < 3; i++)
            unlink(paths[i]);
        rmdir(folder);
        ok = false;
    }
    for (int i = 0; i < 3; i++)
        hf_free(paths[i]);
    hf_free(node);
    hf_free(copy);
    hf_buf_free(&certificate);
    hf_buf_free(&ca);
    wipe(&key);
    return ok;
}

bool hf_is_host(struct hf_slice s)
{
    for (size_t i = 0; i < s.len; i++)
        if (s.ptr[i] <= ' ' || s.ptr[i] >= 0x7f || strchr("=/[]*\"'\\", s.ptr[i]) != NULL)
            return false;
    return s.len > 0 && s.len <= 253;
}
