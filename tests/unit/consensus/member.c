/* member.c: see member.h. */
#include "member.h"

#include "base/assert.h"
#include "base/diskwait.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct hf_fs *member_fs(struct member *m)
{
    return hf_sim_node_env(m->fake)->fs;
}

uint64_t member_id(const struct member *m)
{
    struct hf_consensus_status st;

    hf_consensus_status(m->c, &st);
    return st.node_id;
}

/* ---- the state ---------------------------------------------------------------------------------------- */

bool member_on_commit(void *data, struct hf_log_entry *e)
{
    struct member *m = data;
    uint64_t h = m->state.hash ^ (e->index * UINT64_C(0x9e3779b97f4a7c15) + e->term * 31 + (uint64_t)e->type);

    for (uint32_t i = 0; i < e->len; i++)
        h = (h ^ e->data[i]) * UINT64_C(0x100000001b3);
    m->state.index = e->index;
    m->state.term = e->term;
    m->state.hash = h | 1; /* never 0 */
    if (e->type == HF_ENTRY_CONFIGURATION) {
        HF_ASSERT(e->len <= sizeof m->state.configuration);
        m->state.configuration_index = e->index;
        m->state.configuration_len = e->len;
        memcpy(m->state.configuration, e->data, e->len);
    }
    return !m->is_paused;
}

static int read_state(struct member *m, const char *path)
{
    uint8_t *bytes;
    size_t n;
    int rc;

    hf_diskwait_begin("the state's thread is not played here");
    rc = hf_fs_read_small(member_fs(m), path, sizeof m->state, &bytes, &n);
    hf_diskwait_end();
    if (rc == 0) {
        HF_ASSERT(n == sizeof m->state);
        memcpy(&m->state, bytes, n);
        hf_free(bytes);
    }
    return rc;
}

/* The state of `from`, as a file of `m`. */
static int write_state(struct member *m, const char *path, const struct member *from)
{
    int rc;

    hf_diskwait_begin("the state's thread is not played here");
    rc = hf_fs_write_small(member_fs(m), path, &from->state, sizeof from->state);
    hf_diskwait_end();
    return rc;
}

void member_tell_durable(struct member *m)
{
    hf_consensus_state_durable(m->c, m->state.index, m->state.term, m->state.configuration_index,
                               hf_slice(m->state.configuration, m->state.configuration_len));
}

bool member_save_state(struct member *m)
{
    struct hf_consensus_status st;
    char path[64];

    hf_consensus_status(m->c, &st);
    if (st.is_installing || m->committed == m->state.index)
        return false;
    snprintf(path, sizeof path, "/n%u/state-%" PRIu64 ".db", m->number + 1, hf_consensus_file_number(m->c));
    if (write_state(m, path, m) < 0)
        return false;
    m->committed = m->state.index;
    return true;
}

/* ---- copies ------------------------------------------------------------------------------------------- */

void member_pass_copy(struct member *from, struct member *to)
{
    char path[64], why[256];

    hf_consensus_pin(from->c, from->state.index);
    if (hf_consensus_may_receive(to->c, member_id(from), from->state.index, from->state.term, why, sizeof why)) {
        snprintf(path, sizeof path, "/n%u/incoming.db", to->number + 1);
        to->has_copy = false; /* whatever a disk that fails leaves there */
        if (write_state(to, path, from) < 0)
            return;
        to->copy = from->state;
        to->has_copy = true;
    }
    if (to->has_copy)
        hf_consensus_send_install(from->c, member_id(to), to->copy.index, to->copy.term, to->copy.configuration_index,
                                  hf_slice(to->copy.configuration, to->copy.configuration_len));
}

static void on_caught_up(void *data, uint64_t member)
{
    (void)member;
    hf_consensus_pin(((struct member *)data)->c, 0);
}

static bool take_copy(void *data, uint64_t index, uint64_t term, const char **path)
{
    struct member *m = data;

    if (!m->has_copy || m->copy.index != index || m->copy.term != term)
        return false;
    m->has_copy = false;
    snprintf(m->copy_path, sizeof m->copy_path, "/n%u/incoming.db", m->number + 1);
    *path = m->copy_path;
    return true;
}

static void on_install_task(struct hf_task *task)
{
    struct member *m = task->data;

    if (read_state(m, m->state_path) < 0) { /* the owner of the state would stop the node */
        m->on_failed(m, HF_E_IO, "cannot read the copy that it installs");
        return;
    }
    m->committed = m->state.index;
    m->n_installs++;
    if (m->on_installed)
        m->on_installed(m);
    hf_consensus_installed(m->c);
}

static void on_install(void *data, const char *path, uint64_t index)
{
    struct member *m = data;

    (void)index;
    snprintf(m->state_path, sizeof m->state_path, "%s", path);
    m->install_task = (struct hf_task){.data = m, .cb = on_install_task};
    hf_sim_node_env(m->fake)->post(hf_sim_node_env(m->fake), &m->install_task);
}

/* ---- life --------------------------------------------------------------------------------------------- */

void member_on_failed(void *data, int err, const char *why)
{
    struct member *m = data;

    m->has_failed = true;
    snprintf(m->why, sizeof m->why, "%s (%d)", why, err);
}

void member_on_removed(void *data, const char *why)
{
    struct member *m = data;

    m->is_removed = true;
    snprintf(m->why, sizeof m->why, "%s", why);
}

struct hf_consensus_events member_events(struct member *m)
{
    return (struct hf_consensus_events){.data = m,
                                        .on_commit = member_on_commit,
                                        .on_caught_up = on_caught_up,
                                        .take_copy = take_copy,
                                        .on_install = on_install,
                                        .on_removed = member_on_removed,
                                        .on_failed = member_on_failed};
}

void member_switch_on(struct member *m, struct hf_sim_world *w)
{
    m->fake = hf_sim_node_new(w, m->number);
    if (m->disk)
        hf_sim_node_set_fs(m->fake, m->disk);
    m->disk = NULL;
    memset(&m->state, 0, sizeof m->state);
    m->has_copy = m->has_failed = m->is_removed = m->is_paused = false;
    m->committed = 0;
    m->stats = hf_stats_new();
}

static int open_state(struct member *m)
{
    char path[64];
    int rc;

    snprintf(path, sizeof path, "/n%u/state-%" PRIu64 ".db", m->number + 1, hf_consensus_file_number(m->c));
    rc = read_state(m, path);
    m->committed = m->state.index;
    return rc == HF_E_NOENT ? 0 : rc;
}

int member_start(struct member *m, const struct hf_consensus_config *config, const struct hf_consensus_events *events)
{
    struct hf_consensus_config own = *config;
    char dir[16], address[16];
    int rc;

    snprintf(dir, sizeof dir, "/n%u", m->number + 1);
    snprintf(address, sizeof address, "n%u:1", m->number + 1);
    m->on_failed = events->on_failed;
    own.dir = dir;
    if (!own.listen_address)
        own.listen_address = address;
    rc = hf_members_open(hf_sim_node_env(m->fake), &own, events, m->stats, &m->c, m->why, sizeof m->why);
    if (rc < 0) {
        m->c = NULL;
        return rc;
    }
    rc = open_state(m);
    if (rc < 0)
        snprintf(m->why, sizeof m->why, "cannot read the state (%d)", rc);
    return rc < 0 ? rc : hf_members_start(m->c, m->state.index, m->state.index, m->why, sizeof m->why);
}

void member_stop(struct member *m, enum member_end how)
{
    if (!m->fake)
        return;
    if (how == MEMBER_CRASHED)
        hf_sim_node_crash(m->fake, &m->disk);
    if (how == MEMBER_ENDED)
        hf_sim_node_exit(m->fake, &m->disk);
    hf_sim_node_env(m->fake)->unpost(hf_sim_node_env(m->fake), &m->install_task);
    hf_members_close(m->c);
    m->c = NULL;
    if (how == MEMBER_CLOSED)
        m->disk = hf_sim_node_take_fs(m->fake);
    hf_sim_node_free(m->fake);
    hf_stats_free(m->stats);
    m->fake = NULL;
}
