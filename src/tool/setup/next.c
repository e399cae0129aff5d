/* next.c: prints the commands that the user must run after `holdfast setup`. Only the commands are indented. See
 * setup.h. */
#include "base/address.h"
#include "entry/entry.h"
#include "setup/setup.h"
#include "tool/tools.h"

#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Whether this program runs on that machine: then nothing has to be copied. */
static bool is_here(const char *host)
{
    struct addrinfo hints = {.ai_socktype = SOCK_DGRAM}, *found = NULL;
    bool is_ours = false;

    if (getaddrinfo(host, NULL, &hints, &found) != 0)
        return false;
    for (const struct addrinfo *a = found; a && !is_ours; a = a->ai_next) {
        int fd = socket(a->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

        is_ours = fd >= 0 && bind(fd, a->ai_addr, a->ai_addrlen) == 0; /* the kernel allows it for own addresses only */
        if (fd >= 0)
            close(fd);
    }
    freeaddrinfo(found);
    return is_ours;
}

static void put_path(struct hf_buf *out, const struct hf_setup *s, const char *name)
{
    char path[HF_SETUP_PATH_BYTES];

    snprintf(path, sizeof path, "%s/%s", s->dir, name);
    hf_tool_print_word(out, path);
}

void hf_setup_put_install(struct hf_buf *out, const struct hf_setup *s, const struct hf_setup_machine *m,
                          const char *folder)
{
    char install[HF_MEMBER_NAME_BYTES + 16];

    hf_buf_printf(out, "  ");
    snprintf(install, sizeof install, "%s/install", folder);
    if (is_here(m->host)) {
        hf_buf_printf(out, "sh ");
        put_path(out, s, install);
    } else {
        hf_buf_printf(out, "scp -qr ");
        put_path(out, s, folder);
        hf_buf_printf(out, strchr(m->host, ':') ? " '[%s]:'" : " %s:", m->host);
        hf_buf_printf(out, " && ssh -t %s sh %s", m->host, install);
    }
    hf_buf_put_u8(out, '\n');
}

static void put_stop(struct hf_buf *out, const struct hf_setup_machine *m)
{
    if (is_here(m->host))
        hf_buf_printf(out, "  sudo systemctl disable --quiet --now holdfast\n");
    else
        hf_buf_printf(out, "  ssh -t %s sudo systemctl disable --quiet --now holdfast\n", m->host);
}

void hf_setup_put_variables(struct hf_buf *out, const struct hf_setup *s)
{
    char address[HF_SETUP_ADDRESS_BYTES], path[HF_SETUP_PATH_BYTES], absolute[PATH_MAX];

    hf_buf_printf(out, "  export HOLDFAST_SERVER=");
    for (uint32_t i = 0; i < s->n; i++) {
        hf_address_join(address, sizeof address, s->machines[i].host, (unsigned)s->port);
        hf_buf_printf(out, "%s%s", i > 0 ? "," : "", address);
    }
    hf_buf_put_u8(out, '\n');
    if (*s->password) {
        hf_buf_printf(out, "  export HOLDFAST_PASSWORD=$(cat ");
        put_path(out, s, "password");
        hf_buf_printf(out, ")\n");
    }
    if (s->has_tls) {
        snprintf(path, sizeof path, "%s/ca.crt", s->dir);
        hf_buf_printf(out, "  export HOLDFAST_TLS=yes HOLDFAST_CACERT=");
        hf_tool_print_word(out, realpath(path, absolute) ? absolute : path); /* it is used from any directory */
        hf_buf_put_u8(out, '\n');
    }
}

static void put_removal(struct hf_buf *out, const struct hf_setup *s)
{
    /* If a site with the votes leaves, the learners of the other one must get them first. */
    bool must_move = s->processes != 0 || (s->has_learners && s->n_former > 1);

    hf_buf_printf(out, s->n_former > 1 ? "Take the machines out of the cluster:\n"
                       : must_move     ? "Move its shards to the other machines:\n"
                                       : "Remove the node from the cluster:\n");
    hf_setup_put_variables(out, s);
    if (must_move)
        hf_buf_printf(out, "  holdfast rebalance --without %s\n", s->former_machines);
    for (const struct hf_setup_machine *m = s->former; !must_move && m < s->former + s->n_former; m++) {
        if (m->is_joining && !m->keeps_id)
            hf_buf_printf(out, "  holdfast member remove %s\n", m->name);
        else
            hf_buf_printf(out, "  holdfast member remove %u\n", m->id);
    }
    hf_buf_printf(out, s->n_former > 1 ? "\nThen disable the service on those that still exist:\n"
                                       : "\nThen disable its service, if the machine still exists:\n");
    for (uint32_t i = 0; i < s->n_former; i++)
        put_stop(out, &s->former[i]);
}

/* A new cluster accepts these settings once its feature level has risen. One that is restored from the data of an
 * earlier release is held below the newest level. */
static void put_cluster_settings(struct hf_buf *out, const struct hf_setup *s)
{
    if (!s->cluster.first)
        return;
    hf_buf_printf(out, "\nThen apply the settings of the whole cluster%s:\n",
                  hf_setup_find(&s->cluster, "archive") ? ", which starts the archive" : "");
    hf_buf_printf(out, "  until holdfast status | grep 'feature level [%u-%u]'; do sleep 1; done\n", HF_LEVEL_FLOOR,
                  HF_LEVEL_MAX);
    hf_buf_printf(out, "  holdfast cli CONFIG SET");
    for (const struct hf_setup_setting *x = s->cluster.first; x; x = x->next) {
        hf_buf_printf(out, " %s ", x->name);
        hf_tool_print_word(out, x->value);
    }
    hf_buf_put_u8(out, '\n');
}

/* With the setting processes, nodes that join are idle. */
static void put_rebalance(struct hf_buf *out, const struct hf_setup *s)
{
    if (s->task == HF_SETUP_FORM || s->task == HF_SETUP_PROCESSES)
        hf_buf_printf(out, "\nThe further nodes are idle until `holdfast rebalance --shards N` splits the cluster.\n");
    else if (s->n_shards != 0) /* without the option, it might split shards */
        hf_buf_printf(out, "\nThen give each shard three voters:\n  holdfast rebalance --shards %u\n", s->n_shards);
    else
        hf_buf_printf(out, "\nThen move replicas to the new nodes:\n  holdfast rebalance\n");
}

static void put_installation(struct hf_buf *out, const struct hf_setup *s)
{
    if (s->processes > 1)
        hf_setup_print_ports(s, out);
    if (s->n_former > 0 && (s->task == HF_SETUP_RESTORE || s->has_learners)) {
        hf_buf_printf(out, "Stop the former nodes, on the machines that still exist:\n");
        for (uint32_t i = 0; i < s->n_former; i++)
            put_stop(out, &s->former[i]);
        hf_buf_put_u8(out, '\n');
    }
    hf_buf_printf(out, "%s:\n",
                  s->moment.archive             ? "Restore the archive on the first machine, and start the nodes"
                  : s->n_shards != 0            ? "Restore the shards, and start the nodes"
                  : s->task == HF_SETUP_RESTORE ? "Restore the backup on the first machine, and start the nodes"
                  : s->task == HF_SETUP_REPLACE ? "Install and start the new node"
                  : s->task == HF_SETUP_PROCESSES
                      ? "Restart one machine at a time, while holdfast status reports no problem"
                  : s->task == HF_SETUP_ADD ? "Install and start the new nodes"
                                            : "Install and start the nodes");
    for (uint32_t i = 0; i < s->n; i++)
        if (!s->machines[i].is_written || s->task == HF_SETUP_PROCESSES)
            hf_setup_put_install(out, s, &s->machines[i], s->machines[i].name);
    hf_buf_printf(out, s->task == HF_SETUP_FORM ? "\nThen write:\n" : "\nThen check the cluster:\n");
    hf_setup_put_variables(out, s);
    hf_buf_printf(out, s->task == HF_SETUP_FORM ? "  holdfast cli SET greeting hello\n" : "  holdfast status\n");
    hf_setup_print_scraper(s, out);
    if (s->processes != 0)
        put_rebalance(out, s);
    put_cluster_settings(out, s);
}

void hf_setup_print_next(const struct hf_setup *s, bool is_authority_new)
{
    struct hf_buf out = {0};

    if (is_authority_new) {
        put_path(&out, s, "ca.key");
        hf_buf_printf(&out, " is needed to add nodes: keep it safe, and do not copy it to the machines.\n\n");
    }
    if (s->task == HF_SETUP_REMOVE)
        put_removal(&out, s);
    else
        put_installation(&out, s);
    fwrite(out.data, 1, out.len, stdout);
    fflush(stdout); /* before a warning */
    hf_buf_free(&out);
}
