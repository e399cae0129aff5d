/* directories.c: combines the setting `processes` with the contents of the data directory. See supervisor.h. */
#include "supervisor/supervisor.h"

#include "base/address.h"
#include "base/mem.h"
#include "config/processes.h"
#include "datadir/identity.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

/* The directory of a socket must not exclude clients that the parent directory and unixsocketperm admit. */
#define FILES_DIR_MODE 0755

static int load_identity(const char *dir, struct hf_identity *out)
{
    struct hf_fs fs;
    char why[512];
    int rc;

    hf_uv_fs_init(&fs);
    rc = hf_identity_load_unfinished(&fs, dir, out, why, sizeof why);
    if (rc != 0)
        memset(out, 0, sizeof *out);
    return rc;
}

/* A member without a name is known by its id, and ignores a name that it is given later. "" = none. */
static void find_name(const struct hf_config *c, const struct hf_identity *id, char out[HF_MEMBER_NAME_BYTES + 1])
{
    bool is_nameless_member = id->node_id != 0 && !*id->name;
    uint64_t number = c->is_id_given || id->node_id == 0 ? c->id : id->node_id;

    *out = 0;
    if (!is_nameless_member && (*c->name || *id->name))
        snprintf(out, HF_MEMBER_NAME_BYTES + 1, "%s", *c->name ? c->name : id->name);
    else if (number != 0)
        snprintf(out, HF_MEMBER_NAME_BYTES + 1, "%" PRIu64, number);
}

/* Node 0 may have its address from `peers` or from its directory, which the other nodes do not use. */
static void find_peer_address(const struct hf_config *c, const struct hf_identity *id, char *out, size_t cap)
{
    struct hf_member listed[HF_MEMBERS_MAX];
    const struct hf_member *members = listed;
    uint64_t self = c->id;
    uint32_t n = 0;
    char why[256];

    snprintf(out, cap, "%s", c->peer_advertise);
    if (*out)
        return;
    if (!*c->peers || hf_members_parse(c->peers, listed, &n, why, sizeof why) != 0) {
        members = id->members;
        n = hf_address_is_any(c->peer_listen) ? id->n_members : 0;
        self = id->node_id;
    }
    for (uint32_t i = 0; i < n; i++)
        if (self != 0 && members[i].id == self && hf_address_is_dialable(members[i].address) &&
            hf_address_port(members[i].address) + c->processes - 1 <= UINT16_MAX)
            snprintf(out, cap, "%s", members[i].address);
}

bool hf_supervisor_find_left_out(const struct hf_config *c, char *why, size_t why_size)
{
    for (unsigned i = HF_PROCESSES_MAX - 1; i >= c->processes; i--) {
        char *dir = hf_asprintf("%s/" HF_PROCESS_DIR, c->dir, i);
        struct hf_identity id;
        int rc = load_identity(dir, &id);
        bool is_member = rc == HF_E_CORRUPT || rc == HF_E_VERSION || (id.node_id != 0 && !id.is_removed);

        if (is_member)
            snprintf(why, why_size,
                     "%s contains a member of the cluster, which runs only with processes %u or more. To lower "
                     "processes, first remove that node with holdfast member remove or holdfast rebalance --without. "
                     "If it was removed while it was down, delete its directory",
                     dir, i + 1);
        hf_free(dir);
        if (is_member)
            return true;
    }
    return false;
}

bool hf_supervisor_configure(struct hf_config *c, char *why, size_t why_size)
{
    char name[HF_MEMBER_NAME_BYTES + 1], peer_address[HF_CONFIG_LISTEN_BYTES];
    struct hf_identity id;

    if (c->process >= 0 && (!c->is_processes_given || (uint64_t)c->process >= c->processes)) {
        snprintf(why, why_size, "--process %d requires processes %d or more", c->process, c->process + 1);
        return false;
    }
    if (!c->is_processes_given)
        return true;
    (void)load_identity(c->dir, &id); /* node 0 reports a damaged file itself */
    find_name(c, &id, name);
    if (!*name) {
        snprintf(why, why_size,
                 "processes requires a name for a node that joins, because the others are named after it");
        return false;
    }
    if (!hf_config_check_processes(c, name, why, why_size))
        return false;
    if (c->process < 0)
        return !hf_supervisor_find_left_out(c, why, why_size);
    find_peer_address(c, &id, peer_address, sizeof peer_address);
    hf_config_become_node(c, (unsigned)c->process, name, peer_address);
    return true;
}

/* Creates the directory that contains `path`. For data, the new directory is made durable. */
static bool make_parent(const char *setting, const char *path, bool is_data, char *why, size_t why_size)
{
    const char *slash = strrchr(path, '/');
    char *dir = hf_asprintf("%.*s", (int)(slash - path), path), *above = hf_asprintf("%s/..", dir);
    struct hf_fs fs;
    int rc;

    hf_uv_fs_init(&fs);
    if (!is_data)
        rc = mkdir(dir, FILES_DIR_MODE) == 0 ? 0 : hf_err_from_errno(errno);
    else if ((rc = fs.mkdir(&fs, dir)) == 0)
        rc = fs.sync_dir(&fs, above);
    if (rc != 0 && rc != HF_E_EXISTS)
        snprintf(why, why_size, "%s: cannot create the directory %s: %s", setting, dir, hf_strerror(rc));
    hf_free(above);
    hf_free(dir);
    return rc == 0 || rc == HF_E_EXISTS;
}

bool hf_supervisor_make_directories(const struct hf_config *c, char *why, size_t why_size)
{
    const char *const files[][2] = {
        {"unixsocket", c->unixsocket}, {"log-file", c->log_file}, {"audit-log", c->audit_log}};
    bool ok;

    if (c->process <= 0)
        return true;
    ok = make_parent("dir", c->dir, true, why, why_size) &&
         (!*c->topics_dir || make_parent("topics-dir", c->topics_dir, true, why, why_size));
    for (size_t i = 0; ok && i < sizeof files / sizeof files[0]; i++)
        ok = !hf_config_is_own_file(files[i][1]) || make_parent(files[i][0], files[i][1], false, why, why_size);
    return ok;
}
