/* prometheus.c: writes the job with which Prometheus scrapes the machines. See setup.h. */
#include "base/address.h"
#include "setup/setup.h"
#include "tool/tools.h"

#include <stdio.h>
#include <string.h>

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
    char why[2 * HF_SETUP_PATH_BYTES];
    struct hf_buf text = {0};
    bool has_tls = false;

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
    if (!hf_setup_replace_file(s, HF_SETUP_PROMETHEUS, 0644, &text, why, sizeof why))
        hf_buf_printf(&s->warnings, "holdfast: warning: %s\n", why);
    hf_buf_free(&text);
}
