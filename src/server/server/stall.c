/* stall.c: see stall.h. Only replays are recorded on disk. An entry therefore ends a node once when it is new and once
 * in a replay, and the next start reports it. */
#include "server/stall.h"

#include "acl/tenants.h"
#include "apply/current.h"
#include "apply/outline.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/open.h"
#include "datadir/offline.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#define SLOW_MS   3000u
#define WATCH_MS  1000u
#define REPEAT_MS 60000u /* of the line in the log */

struct suspect {
    uint64_t index; /* 0 = none */
    uint32_t command;
    struct hf_outline outline;
    char tenant[HF_TENANT_NAME_MAX + 1]; /* empty = none, or unknown */
};

#define SUSPECT_FORMAT "index=%" PRIu64 " command=%" PRIu32 " of=%" PRIu32 " commands=%s user=%s%s%s"
#define SUSPECT_FIELDS(p)                                                                                              \
    (p)->index, (p)->command, (p)->outline.n_commands, (p)->outline.commands, (p)->outline.user,                       \
        *(p)->tenant ? " tenant=" : "", (p)->tenant

struct hf_stall {
    struct hf_env *env;
    struct hf_state *state;
    struct hf_rights *rights; /* NULL before the start */
    char *path;
    struct hf_attempt found, *mapped;
    struct suspect fatal, slow;
    uint64_t elapsed_ms, logged_ms; /* in the slow entry */
    struct hf_timer timer;
    struct hf_gauge *seconds, *ends;
};

static void find_tenant(const struct hf_stall *s, struct suspect *p)
{
    const struct hf_rights_tenant *t = s->rights ? hf_tenants_of_realm(s->rights, p->outline.realm) : NULL;

    snprintf(p->tenant, sizeof p->tenant, "%.*s", t ? t->name_len : 0, t ? (const char *)t->name : "");
}

static void describe(const struct hf_stall *s, struct suspect *out, const struct hf_log_entry *e, uint32_t command)
{
    out->index = e->index;
    out->command = command;
    hf_outline_entry(e, command, &out->outline);
    find_tenant(s, out);
}

/* ---- earlier starts ------------------------------------------------------------------------------- */

static int find_fatal(void *data, struct hf_log_entry *e)
{
    struct hf_stall *s = data;

    if (e->index == s->found.fatal_position >> 16)
        describe(s, &s->fatal, e, (uint16_t)s->found.fatal_position);
    return 0;
}

struct hf_stall *hf_stall_open(struct hf_env *env, const char *dir)
{
    struct hf_stall *s = hf_calloc(1, sizeof *s);

    s->env = env;
    s->path = hf_asprintf("%s/" HF_ATTEMPT_FILE_NAME, dir);
    s->found = hf_offline_last_attempt(env->fs, dir);
    if (s->found.fatal_position != 0 && hf_offline_visit_entries(env->fs, dir, find_fatal, s) != 0)
        s->fatal.index = 0; /* the replica reports the damage */
    return s;
}

/* The write allocates the block, so that a full disk is an error here instead of a signal later. */
static void map_record(struct hf_stall *s)
{
    int fd = hf_open(s->path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0640);
    void *at = MAP_FAILED;

    if (fd >= 0 && write(fd, &s->found, sizeof s->found) == sizeof s->found)
        at = mmap(NULL, sizeof s->found, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (at != MAP_FAILED)
        s->mapped = at;
    else
        HF_LOG_WARN("apply", "cannot record the progress of the replay, so an entry that ends it will not be reported",
                    "file=%s error=\"%s\"", s->path, hf_strerror(hf_err_from_errno(errno)));
    if (fd >= 0)
        close(fd);
}

/* ---- the running node ----------------------------------------------------------------------------- */

static void look(struct hf_stall *s)
{
    uint32_t command;
    const struct hf_log_entry *e = hf_state_current(s->state, &command, &s->elapsed_ms);

    if (s->fatal.index != 0 && (e ? e->index - 1 : hf_state_applied_index(s->state)) >= s->fatal.index) {
        HF_LOG_INFO("apply", "the entry at which this node had ended is now applied", "index=%" PRIu64, s->fatal.index);
        s->fatal.index = 0;
    }
    if (!e || s->elapsed_ms < SLOW_MS) {
        s->slow.index = s->elapsed_ms = 0;
    } else if (e->index != s->slow.index || s->elapsed_ms - s->logged_ms >= REPEAT_MS) {
        describe(s, &s->slow, e, command);
        s->logged_ms = s->elapsed_ms;
        HF_LOG_WARN("apply", "an entry is still being applied, and all other commands wait for it",
                    SUSPECT_FORMAT " ms=%" PRIu64, SUSPECT_FIELDS(&s->slow), s->elapsed_ms);
    }
    hf_gauge_set(s->seconds, (int64_t)(s->elapsed_ms / 1000));
    hf_gauge_set(s->ends, s->fatal.index != 0 ? (int64_t)s->found.n_ends : 0);
}

/* Describing reads the whole entry, so a change of the command is followed only here. */
static void on_timer(struct hf_timer *timer)
{
    struct hf_stall *s = timer->data;
    uint64_t elapsed_ms;
    uint32_t command;
    const struct hf_log_entry *e = hf_state_current(s->state, &command, &elapsed_ms);

    if (e && e->index == s->slow.index && command != s->slow.command)
        describe(s, &s->slow, e, command);
    look(s);
    s->env->timer_start(s->env, timer, WATCH_MS);
}

void hf_stall_start(struct hf_stall *s, struct hf_replica *node, struct hf_stats *stats)
{
    uint64_t last_index = hf_consensus_last_index(hf_replica_consensus(node));

    s->state = hf_replica_state(node);
    s->rights = hf_replica_rights(node);
    find_tenant(s, &s->fatal);
    s->seconds = hf_stats_gauge(stats, "stalled_seconds", NULL,
                                "Time for which this node has been applying one entry; 0 below three seconds");
    s->ends = hf_stats_gauge(stats, "stalled_starts", NULL,
                             "Starts of this node that have ended at an entry that it has still not applied");
    if (s->fatal.index > hf_state_applied_index(s->state)) {
        HF_LOG_ERROR("apply",
                     "this node has ended while it replayed an entry, and tries it again; if all members end there, "
                     "see holdfast recover --before",
                     SUSPECT_FORMAT " starts=%" PRIu64, SUSPECT_FIELDS(&s->fatal), s->found.n_ends);
        hf_log_flush();
    } else {
        s->fatal.index = 0;
        s->found = (struct hf_attempt){0};
    }
    if (last_index > hf_state_applied_index(s->state))
        map_record(s);
    else
        (void)unlink(s->path);
    hf_state_record_attempt(s->state, s->mapped, last_index);
    s->timer = (struct hf_timer){.data = s, .cb = on_timer, .is_lax = true};
    on_timer(&s->timer);
}

/* The HTTP port shows the problem without a login, so that does not name the user. */
void hf_stall_report(struct hf_stall *s, struct hf_node_status *status)
{
    struct hf_node_stall *out = &status->stall;
    const char *separator = *status->problem ? "; " : "";
    const struct suspect *p;

    if (!s->state)
        return;
    look(s);
    p = s->slow.index != 0 ? &s->slow : &s->fatal;
    if (p->index == 0)
        return;
    snprintf(out->lines, sizeof out->lines,
             "stalled_index:%" PRIu64 "\r\nstalled_command:%" PRIu32 "\r\nstalled_commands:%s\r\nstalled_user:%s\r\n"
             "stalled_seconds:%" PRIu64 "\r\nstalled_starts:%" PRIu64 "\r\n",
             p->index, p->command, p->outline.commands, p->outline.user, s->elapsed_ms / 1000,
             p->index == s->fatal.index ? s->found.n_ends : 0);
    if (p == &s->slow)
        snprintf(out->problem, sizeof out->problem,
                 "%s%sthe node has been applying entry %" PRIu64 " for %" PRIu64 " s", status->problem, separator,
                 p->index, s->elapsed_ms / 1000);
    else
        snprintf(out->problem, sizeof out->problem, "%s%san earlier start of the node has ended at entry %" PRIu64,
                 status->problem, separator, p->index);
    status->problem = out->problem;
    status->unready |= HF_UNREADY_STALLED;
}

void hf_stall_close(struct hf_stall *s)
{
    if (!s)
        return;
    s->env->timer_stop(s->env, &s->timer);
    if (s->mapped && s->mapped->position == 0 && s->mapped->fatal_position == 0)
        (void)unlink(s->path);
    if (s->mapped)
        munmap(s->mapped, sizeof *s->mapped);
    hf_free(s->path);
    hf_free(s);
}
