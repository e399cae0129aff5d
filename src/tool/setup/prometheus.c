/* prometheus.c: writes the job with which Prometheus scrapes the machines, and provides its user. See setup.h. */
#include "base/address.h"
#include "base/mem.h"
#include "base/util.h"
#include "setup/setup.h"
#include "tool/tools.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#define PASSWORD_FILE "prometheus-password"
#define PERMISSION    "+hf.top|metrics"
#define HASH_BYTES    (2 * SHA256_DIGEST_LENGTH + 1)

/* ---- the user ------------------------------------------------------------------------------------------ */

/* The machines and the printed commands get only the hash. */
static const char *hash_of(const char *password, char out[HASH_BYTES])
{
    uint8_t hash[SHA256_DIGEST_LENGTH];

    hf_format_hex(out, SHA256((const uint8_t *)password, strlen(password), hash), sizeof hash);
    return out;
}

/* Later machines inherit the line from the folders, like any other setting. */
static void give_user(struct hf_setup *s)
{
    char hash[HASH_BYTES], none[] = "",
                           comment[] = "# For Prometheus. If you set aclfile, move this line to that file.";
    char *line = hf_asprintf("user " HF_SETUP_SCRAPER " on #%s " PERMISSION, hash_of(s->scraper.password, hash));

    hf_setup_put(&s->given,
                 &(struct hf_setup_setting){.name = "user", .value = none, .text = line, .comment = comment});
    hf_free(line);
}

/* The folders of an existing cluster get no line, because it would replace the lines that were added on a machine. A
 * restored cluster has the users of its backup. */
bool hf_setup_choose_scraper(struct hf_setup *s, bool is_new)
{
    const struct hf_setup_setting *aclfile = hf_setup_find(&s->given, "aclfile");
    bool has_line = is_new && !(aclfile && *aclfile->value);

    if (!*s->password)
        return true;
    if (!hf_setup_load_password(s, PASSWORD_FILE, s->scraper.password))
        return false;
    hf_setup_trim_password(s->scraper.password); /* as Prometheus does */
    s->scraper.is_new = !*s->scraper.password && s->task != HF_SETUP_REMOVE;
    if (s->scraper.is_new && !hf_setup_make_password(s->scraper.password))
        return false;
    s->scraper.needs_command = s->task == HF_SETUP_RESTORE || (!has_line && (is_new || s->scraper.is_new));
    if (has_line)
        give_user(s);
    return true;
}

void hf_setup_print_scraper(const struct hf_setup *s, struct hf_buf *out)
{
    char hash[HASH_BYTES];

    if (s->scraper.needs_command)
        hf_buf_printf(out,
                      "\nThen create the user of " HF_SETUP_PROMETHEUS ":\n"
                      "  holdfast cli ACL SETUSER " HF_SETUP_SCRAPER " reset on '#%s' '" PERMISSION "'\n",
                      hash_of(s->scraper.password, hash));
}

static void write_file(struct hf_setup *s, const char *name, mode_t mode, struct hf_buf *text)
{
    char why[2 * HF_SETUP_PATH_BYTES];

    if (!hf_setup_replace_file(s, name, mode, text, why, sizeof why))
        hf_buf_printf(&s->warnings, "holdfast: warning: %s\n", why);
    hf_buf_free(text);
}

/* ---- the job ------------------------------------------------------------------------------------------- */

/* Follows the machine's folder, if that is readable. Returns whether the port uses TLS. */
static bool put_target(const struct hf_setup *s, const struct hf_setup_machine *m, struct hf_buf *out)
{
    char path[HF_SETUP_PATH_BYTES], address[HF_SETUP_ADDRESS_BYTES], why[256];
    struct hf_setup_settings settings = {0};
    int port = (int)s->http_port;
    uint32_t processes = s->processes;
    bool has_tls = s->has_tls;

    snprintf(path, sizeof path, "%s/%s/holdfast.conf", s->dir, m->name);
    if (hf_setup_read_settings(path, &settings, why, sizeof why) == 0) {
        const struct hf_setup_setting *listen = hf_setup_find(&settings, "http-listen");
        const struct hf_setup_setting *tls = hf_setup_find(&settings, "http-tls");

        port = listen ? hf_address_port(listen->value) : port;
        processes = hf_setup_processes(&settings);
        has_tls = tls && strchr("yt1", *tls->value); /* yes, true or 1 */
    }
    hf_setup_free_settings(&settings);
    for (uint32_t i = 0; port > 0 && (i == 0 || i < processes); i++) {
        hf_address_join(address, sizeof address, m->host, (unsigned)port + i);
        hf_buf_printf(out, "          - \"%s\" # %s\n", address, m->name);
    }
    return has_tls;
}

void hf_setup_write_prometheus(struct hf_setup *s)
{
    struct hf_buf text = {0}, password = {0};
    bool has_tls = false;

    if (s->scraper.is_new) {
        hf_buf_printf(&password, "%s\n", s->scraper.password);
        write_file(s, PASSWORD_FILE, 0600, &password);
    }
    hf_buf_printf(&text, "# The Prometheus job for this cluster. holdfast setup rewrites this file at every call.\n"
                         "# The alert rules and the dashboard expect this job name, and a label for each cluster.\n"
                         "scrape_configs:\n"
                         "  - job_name: holdfast\n"
                         "    scrape_interval: 15s\n"
                         "    static_configs:\n"
                         "      - labels: {cluster: main}\n"
                         "        targets:\n");
    for (uint32_t i = 0; i < s->n; i++)
        has_tls |= put_target(s, &s->machines[i], &text);
    if (has_tls)
        hf_buf_printf(&text, "    scheme: https\n"
                             "    tls_config:\n"
                             "      ca_file: ca.crt # in the directory of the file that contains this job\n");
    if (*s->scraper.password)
        hf_buf_printf(&text,
                      "    basic_auth:\n"
                      "      username: " HF_SETUP_SCRAPER "\n"
                      "      password_file: " PASSWORD_FILE " # in the directory of the file that contains this job\n");
    write_file(s, HF_SETUP_PROMETHEUS, 0644, &text);
}
