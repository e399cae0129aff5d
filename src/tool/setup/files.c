/* files.c: writes the folders of the machines. See setup.h. */
#include "base/err.h"
#include "base/mem.h"
#include "setup/issuer.h"
#include "setup/setup.h"
#include "tool/tools.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#define HOST_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

/* ---- addresses ----------------------------------------------------------------------------------------- */

bool hf_setup_is_address(const char *host)
{
    uint8_t bytes[16];

    return inet_pton(AF_INET, host, bytes) == 1 || inet_pton(AF_INET6, host, bytes) == 1;
}

bool hf_setup_is_host(const char *host)
{
    return hf_setup_is_address(host) ||
           (*host && *host != '-' && strlen(host) <= HF_SETUP_HOST_BYTES && !host[strspn(host, HOST_LETTERS)]);
}

/* ---- folders --------------------------------------------------------------------------------------------- */

void hf_setup_remove_folder(const struct hf_setup *s, const char *name)
{
    char path[HF_SETUP_PATH_BYTES];
    const struct dirent *item;
    DIR *dir;

    snprintf(path, sizeof path, "%s/%s", s->dir, name);
    dir = opendir(path);
    while (dir && (item = readdir(dir)) != NULL)
        (void)unlinkat(dirfd(dir), item->d_name, 0);
    if (dir)
        closedir(dir);
    (void)rmdir(path);
}

static bool copy_file(const char *from, const char *to, mode_t mode, char *why, size_t why_size)
{
    int in = open(from, O_RDONLY | O_CLOEXEC), out = -1;
    struct stat st;
    bool ok = in >= 0 && fstat(in, &st) == 0;

    if (ok) {
        out = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
        ok = out >= 0;
    }
    for (off_t left = ok ? st.st_size : 0; ok && left > 0;) {
        ssize_t n = sendfile(out, in, NULL, (size_t)left);

        ok = n > 0;
        left -= n;
    }
    if (!ok)
        snprintf(why, why_size, "cannot copy %s to %s: %s", from, to, hf_strerror(hf_err_from_errno(errno)));
    if (in >= 0)
        close(in);
    if (out >= 0 && close(out) != 0)
        ok = false;
    return ok;
}

static bool link_or_copy(const char *from, const char *to, char *why, size_t why_size)
{
    return linkat(AT_FDCWD, from, AT_FDCWD, to, AT_SYMLINK_FOLLOW) == 0 || copy_file(from, to, 0600, why, why_size);
}

/* The folder becomes a backup of several shards that has only those of its machine. */
static bool copy_shards(const struct hf_setup *s, uint32_t machine, const char *folder, char *why, size_t why_size)
{
    char *from = hf_asprintf(HF_SET_MANIFEST, s->backup), *to = hf_asprintf(HF_SET_MANIFEST, folder);
    bool ok = link_or_copy(from, to, why, why_size);

    for (uint32_t k = machine; ok && k < s->n_shards; k += s->n) {
        hf_free(from);
        hf_free(to);
        from = hf_asprintf(HF_SET_FILE, s->backup, k);
        to = hf_asprintf(HF_SET_FILE, folder, k);
        ok = link_or_copy(from, to, why, why_size);
    }
    hf_free(from);
    hf_free(to);
    return ok;
}

/* Writes the file `name`, and the files that the settings include. */
static bool write_settings(const char *folder, const char *name, const struct hf_setup_settings *settings, char *why,
                           size_t why_size)
{
    char *path = hf_asprintf("%s/%s", folder, name);
    struct hf_buf text = {0};
    bool ok;

    hf_setup_print_settings(settings, &text);
    ok = hf_write_new_file(path, 0600, &text, why, why_size);
    for (const struct hf_setup_setting *x = settings->first; x && ok; x = x->next) {
        if (!x->has_file)
            continue;
        hf_free(path);
        path = hf_asprintf("%s/%s", folder, hf_setup_file_name(x));
        ok = hf_file_exists(path) || hf_write_new_file(path, 0600, &x->file, why, why_size);
    }
    explicit_bzero(text.data, text.len);
    hf_buf_free(&text);
    hf_free(path);
    return ok;
}

/* A node that forms the cluster is known by its id. After a repair it joins, and then needs its name. */
bool hf_setup_certify(const struct hf_setup_machine *m, const struct hf_issuer *issuer, const char *folder, char *why,
                      size_t why_size)
{
    char plain[16], *hosts;
    bool ok;

    snprintf(plain, sizeof plain, "node%u", m->id);
    hosts = !m->is_joining && strcmp(m->name, plain) != 0 ? hf_asprintf("%s,%s.%s", m->host, m->name, issuer->domain)
                                                          : hf_strdup(m->host);
    ok = hf_issuer_certify(issuer, folder, m->is_joining && !m->keeps_id ? m->name : plain + strlen("node"), hosts, why,
                           why_size);
    hf_free(hosts);
    return ok;
}

bool hf_setup_write_folder(struct hf_setup *s, const struct hf_setup_machine *m, const struct hf_issuer *issuer,
                           char *why, size_t why_size)
{
    struct hf_setup_settings settings = {0}, former = {0};
    struct hf_buf script = {0};
    char folder[HF_SETUP_PATH_BYTES], path[HF_SETUP_PATH_BYTES + 32];
    bool ok, has_file = hf_setup_restores_on(s, m) && !s->moment.archive;

    snprintf(folder, sizeof folder, "%s/%s", s->dir, m->name);
    hf_setup_settings_of(s, m, issuer->domain, &settings, &former);
    hf_setup_print_install(s, m, &script);
    ok = hf_setup_certify(m, issuer, folder, why, why_size);
    ok = ok && write_settings(folder, "holdfast.conf", &settings, why, why_size);
    ok = ok && (!former.first || write_settings(folder, HF_SETUP_FORMER, &former, why, why_size));
    snprintf(path, sizeof path, "%s/install", folder);
    ok = ok && hf_write_new_file(path, 0755, &script, why, why_size);
    snprintf(path, sizeof path, "%s/holdfast.deb", folder);
    ok = ok && (!s->package || copy_file(s->package, path, 0644, why, why_size));
    snprintf(path, sizeof path, "%s/" HF_SETUP_BACKUP, folder);
    if (ok && has_file)
        ok = s->n_shards != 0 ? copy_shards(s, (uint32_t)(m - s->machines), folder, why, why_size)
                              : link_or_copy(s->backup, path, why, why_size);
    snprintf(path, sizeof path, "%s/" HF_SETUP_BACKUP_KEY, folder);
    if (ok && hf_setup_restores_on(s, m) && s->key_file)
        ok = copy_file(s->key_file, path, 0600, why, why_size);
    hf_setup_free_settings(&settings);
    hf_setup_free_settings(&former);
    hf_buf_free(&script);
    return ok;
}

/* A former machine's folder gets a name that no machine can have. Its new path goes to `to`; "" = there was none. */
static bool rename_folder(const struct hf_setup *s, const struct hf_setup_machine *m, char to[HF_SETUP_PATH_BYTES],
                          char *why, size_t why_size)
{
    char from[HF_SETUP_PATH_BYTES];
    unsigned n = 1;
    bool is_missing;

    snprintf(from, sizeof from, "%s/%s", s->dir, m->name);
    do
        snprintf(to, HF_SETUP_PATH_BYTES, "%s/%s~%u", s->dir, m->name, n++);
    while (hf_file_exists(to));
    if (rename(from, to) == 0)
        return true;
    is_missing = errno == ENOENT;
    snprintf(why, why_size, "cannot rename %s: %s", from, hf_strerror(hf_err_from_errno(errno)));
    *to = 0;
    return is_missing;
}

bool hf_setup_write_password(const struct hf_setup *s, char *why, size_t why_size)
{
    char path[HF_SETUP_PATH_BYTES];
    struct hf_buf text = {0};
    bool ok;

    snprintf(path, sizeof path, "%s/password", s->dir);
    hf_buf_printf(&text, "%s\n", s->password);
    ok = hf_write_new_file(path, 0600, &text, why, why_size);
    hf_buf_free(&text);
    return ok;
}

static bool write_folders(struct hf_setup *s, char *why, size_t why_size)
{
    bool is_new = !hf_setup_is_there(s), ok;
    char path[HF_SETUP_PATH_BYTES];
    struct hf_issuer issuer;
    uint32_t i;

    for (i = 0; i < s->n; i++) {
        snprintf(path, sizeof path, "%s/%s", s->dir, s->machines[i].name);
        if (!s->machines[i].is_written && hf_file_exists(path)) {
            snprintf(why, why_size, "%s exists; nothing was written", path);
            return false;
        }
    }
    /* A new authority would sign certificates that the running nodes refuse. */
    snprintf(path, sizeof path, "%s/ca.key", s->dir);
    if (!is_new && s->task != HF_SETUP_RESTORE && !hf_file_exists(path)) {
        snprintf(why, why_size, "%s is missing: it is needed to sign the certificate of a new machine", path);
        return false;
    }
    if (!hf_issuer_open(&issuer, s->dir, NULL, HF_CERTIFICATE_DAYS_DEFAULT, why, why_size))
        return false;
    ok = !is_new || !*s->password || hf_setup_write_password(s, why, why_size);
    for (i = 0; i < s->n && ok; i++)
        ok = s->machines[i].is_written || hf_setup_write_folder(s, &s->machines[i], &issuer, why, why_size);
    hf_issuer_close(&issuer);
    if (ok && hf_setup_save(s, why, why_size))
        return true;
    while (i-- > 0)
        if (!s->machines[i].is_written)
            hf_setup_remove_folder(s, s->machines[i].name);
    return false;
}

bool hf_setup_write(struct hf_setup *s)
{
    char renamed[HF_SETUP_MACHINES_MAX][HF_SETUP_PATH_BYTES], path[HF_SETUP_PATH_BYTES];
    char why[2 * HF_SETUP_PATH_BYTES + 256] = "";
    bool ok = true;
    uint32_t i;

    for (i = 0; i < s->n_former && ok; i++)
        ok = rename_folder(s, &s->former[i], renamed[i], why, sizeof why);
    if (ok && (s->task == HF_SETUP_REMOVE ? hf_setup_save(s, why, sizeof why) : write_folders(s, why, sizeof why)))
        return true;
    hf_tool_error("%s", why);
    while (i-- > 0) {
        snprintf(path, sizeof path, "%s/%s", s->dir, s->former[i].name);
        if (*renamed[i] && rename(renamed[i], path) != 0)
            hf_tool_error("the folder of %s is now %s", s->former[i].name, renamed[i]);
    }
    return false;
}
