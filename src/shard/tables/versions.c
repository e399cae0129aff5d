/* versions.c: both messages are u8 kind, u32 version of the sender's SQLite, u64 id of a check, and a slice. In a
 * question the slice is a list of schemas; in its answer it is the error, or empty. With id 0 they only exchange the
 * versions. Messages may be lost, so questions are repeated. */
#include "tables/versions.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/names.h"
#include "base/payer.h"
#include "base/sqlite_version.h"
#include "base/worker.h"
#include "engine/schema.h"
#include "entry/entry.h"
#include "tables/tables.h"

#include <inttypes.h>
#include <stdio.h>

#define MEMBERS_MAX 16u
#define REPEAT_MS   500u
/* How long a check waits for the version of a connected member, and for the verdict of the oldest. */
#define VERSION_WAIT_MS 2000u
#define VERDICT_WAIT_MS 10000u
#define TRANSFER_MS     3000u
#define VOTERS_KEPT_MS  100u
/* A link can come up before its member accepts messages, so the exchange of versions is repeated for a minute. */
#define EXCHANGE_FIRST_MS 20u
#define EXCHANGE_MAX_MS   1000u
#define EXCHANGES_MAX     64u

enum { QUESTION, ANSWER };

struct member {
    uint64_t id;
    uint32_t version; /* 0 = unknown */
    bool is_current;  /* announced since the latest link came up */
};

/* The check that this node has asked for. */
struct check {
    uint64_t id, began_ms, asked_ms;
    uint32_t asked_version, accepted_version;
    struct hf_buf error;
};

/* The check that this node runs for the leader. */
struct parse {
    struct hf_job job;
    uint64_t member, id; /* id 0: the thread is idle */
    struct hf_buf schemas, error;
};

struct hf_versions {
    struct hf_env *env;
    struct hf_consensus *consensus;
    struct hf_worker worker;
    struct member members[MEMBERS_MAX];
    struct hf_dialect_members voters;
    uint64_t voters_expire_ms;
    struct hf_timer exchange;
    unsigned n_exchanges;
    struct check check;
    struct parse parse;
    bool is_stopped, is_transferring;
    uint64_t transfer_failed_ms;
};

/* Returns the record of a member. A new one replaces a record of a node that has left. */
static struct member *find(struct hf_versions *v, uint64_t id)
{
    struct hf_consensus_status status;

    for (struct member *m = v->members; m < v->members + MEMBERS_MAX; m++)
        if (m->id == id)
            return m;
    hf_consensus_status(v->consensus, &status);
    for (struct member *m = v->members;; m++) {
        uint32_t i = 0;

        while (i < status.n_members && status.members[i].id != m->id)
            i++;
        if (i == status.n_members || m == v->members + MEMBERS_MAX - 1) {
            *m = (struct member){.id = id};
            return m;
        }
    }
}

static void send_message(struct hf_versions *v, uint64_t member, uint8_t kind, uint64_t id, struct hf_slice body)
{
    struct hf_buf message = {0};

    hf_buf_put_u8(&message, kind);
    hf_buf_put_u32(&message, hf_dialect_version());
    hf_buf_put_u64(&message, id);
    hf_buf_put_slice(&message, body);
    hf_consensus_send_note(v->consensus, member, HF_MSG_SCHEMA, hf_buf_slice(&message));
    hf_buf_free(&message);
}

/* ---- parsing for the leader ---------------------------------------------------------------------- */

static void run_parse(struct hf_job *job)
{
    struct parse *p = &((struct hf_versions *)job->data)->parse;

    (void)hf_schema_is_readable(hf_buf_slice(&p->schemas), &p->error);
}

static void on_parsed(struct hf_job *job)
{
    struct hf_versions *v = job->data;

    if (!v->is_stopped)
        send_message(v, v->parse.member, ANSWER, v->parse.id, hf_buf_slice(&v->parse.error));
    hf_buf_free(&v->parse.schemas);
    hf_buf_free(&v->parse.error);
    v->parse.id = 0;
}

static void start_parse(struct hf_versions *v, uint64_t member, uint64_t id, struct hf_slice schemas)
{
    if (v->parse.id != 0)
        return;
    v->parse = (struct parse){.job = {.data = v, .run = run_parse, .done = on_parsed}, .member = member, .id = id};
    v->parse.job.payer = HF_PAYER_NODE;
    hf_buf_put(&v->parse.schemas, schemas.ptr, schemas.len);
    hf_worker_submit(v->env, &v->worker, &v->parse.job);
}

/* ---- messages ------------------------------------------------------------------------------------ */

static void exchange(struct hf_timer *timer)
{
    struct hf_versions *v = timer->data;
    struct hf_consensus_status status;
    bool is_complete;

    hf_consensus_status(v->consensus, &status);
    is_complete = status.n_members != 0;
    for (const struct hf_consensus_member *s = status.members; s < status.members + status.n_members; s++) {
        if (s->id == status.node_id || find(v, s->id)->is_current)
            continue;
        is_complete = false;
        send_message(v, s->id, QUESTION, 0, hf_slice(NULL, 0));
    }
    if (!is_complete && v->n_exchanges < EXCHANGES_MAX)
        v->env->timer_start(v->env, timer, hf_backoff_ms(EXCHANGE_FIRST_MS, EXCHANGE_MAX_MS, v->n_exchanges++));
}

void hf_versions_exchange(struct hf_versions *v)
{
    v->n_exchanges = 0;
    if (!v->is_stopped)
        v->env->timer_start(v->env, &v->exchange, 0);
}

void hf_versions_on_link_up(struct hf_versions *v, uint64_t member)
{
    if (v->is_stopped)
        return;
    find(v, member)->is_current = false;
    send_message(v, member, QUESTION, 0, hf_slice(NULL, 0));
    hf_versions_exchange(v);
}

static void on_verdict(struct check *c, const struct member *m, struct hf_slice error)
{
    if (error.len == 0 && m->version < c->accepted_version)
        c->accepted_version = m->version;
    if (error.len != 0 && c->error.len == 0)
        hf_buf_printf(&c->error, "member %s has SQLite %s, which cannot read the new schema: %.*s",
                      HF_NODE_LABEL(m->id), hf_sqlite_version_format(m->version).text, (int)error.len,
                      (const char *)error.ptr);
}

void hf_versions_on_message(struct hf_versions *v, uint64_t member, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);
    uint8_t kind = hf_read_u8(&in);
    uint32_t version = hf_read_u32(&in);
    uint64_t id = hf_read_u64(&in);
    struct hf_slice body = hf_read_slice(&in);
    struct member *m;

    if (in.failed || v->is_stopped)
        return;
    m = find(v, member);
    m->version = version;
    m->is_current = true;
    v->voters_expire_ms = 0;
    if (kind == QUESTION && id == 0)
        send_message(v, member, ANSWER, 0, hf_slice(NULL, 0));
    else if (kind == QUESTION)
        start_parse(v, member, id, body);
    else if (kind == ANSWER && id != 0 && id == v->check.id)
        on_verdict(&v->check, m, body);
}

/* ---- the known versions -------------------------------------------------------------------------- */

uint32_t hf_versions_of(const struct hf_versions *v, uint64_t member)
{
    for (const struct member *m = v->members; m < v->members + MEMBERS_MAX; m++)
        if (m->id == member)
            return m->version;
    return 0;
}

struct hf_dialect_members hf_versions_of_voters(struct hf_versions *v)
{
    uint64_t now_ms = v->env->boot_ms(v->env);

    if (now_ms >= v->voters_expire_ms) {
        struct hf_consensus_status status;

        hf_consensus_status(v->consensus, &status);
        v->voters = (struct hf_dialect_members){0};
        v->voters_expire_ms = now_ms + VOTERS_KEPT_MS;
        hf_dialect_add_member(&v->voters, status.node_id, hf_dialect_version());
        for (const struct hf_consensus_member *s = status.members; s < status.members + status.n_members; s++) {
            if (s->id == status.node_id || strcmp(s->role, "voter") != 0)
                continue;
            hf_dialect_add_member(&v->voters, s->id, hf_versions_of(v, s->id));
        }
    }
    return v->voters;
}

/* ---- the leader's check -------------------------------------------------------------------------- */

/* The other voters with the oldest known version, if it is older than ours. A learner may be far away, so no write
 * waits for it; it forwards its queries if it cannot parse a schema. */
struct oldest {
    uint32_t version;
    uint64_t member;
    bool is_connected; /* one of them */
    bool is_uncertain; /* a connected member has not announced its version yet */
};

static struct oldest find_oldest(struct hf_versions *v, const struct hf_consensus_status *status)
{
    struct oldest oldest = {.version = hf_dialect_version()};

    for (const struct hf_consensus_member *s = status->members; s < status->members + status->n_members; s++) {
        const struct member *m = find(v, s->id);

        if (s->id == status->node_id || strcmp(s->role, "voter") != 0)
            continue;
        oldest.is_uncertain |= s->is_connected && !m->is_current;
        if (m->version != 0 && m->version < oldest.version) {
            oldest.version = m->version;
            oldest.member = m->id;
            oldest.is_connected = false;
        }
        oldest.is_connected |= m->version == oldest.version && s->is_connected;
    }
    return oldest;
}

static void ask(struct hf_versions *v, const struct hf_consensus_status *status, struct hf_slice schemas)
{
    const struct check *c = &v->check;

    for (const struct hf_consensus_member *s = status->members; s < status->members + status->n_members; s++) {
        const struct member *m = find(v, s->id);

        if (s->id == status->node_id)
            continue;
        if (m->version == c->asked_version && m->version < c->accepted_version)
            send_message(v, m->id, QUESTION, c->id, schemas);
        else if (!m->is_current)
            send_message(v, m->id, QUESTION, 0, hf_slice(NULL, 0));
    }
}

enum hf_schema_verdict hf_versions_check(struct hf_versions *v, uint64_t id, struct hf_slice schemas,
                                         struct hf_buf *error)
{
    uint64_t now_ms = v->env->boot_ms(v->env);
    struct check *c = &v->check;
    struct hf_consensus_status status;
    struct oldest oldest;

    if (c->id != id) {
        hf_buf_free(&c->error);
        *c = (struct check){.id = id, .began_ms = now_ms, .accepted_version = hf_dialect_version()};
    }
    hf_consensus_status(v->consensus, &status);
    oldest = find_oldest(v, &status);
    if (c->error.len != 0) {
        hf_buf_put(error, c->error.data, c->error.len);
        return HF_SCHEMA_REFUSED;
    }
    if (c->accepted_version <= oldest.version) {
        if (!oldest.is_uncertain || now_ms - c->began_ms >= VERSION_WAIT_MS)
            return HF_SCHEMA_ACCEPTED;
    } else if (!oldest.is_connected || now_ms - c->began_ms >= VERDICT_WAIT_MS) {
        hf_buf_printf(error,
                      "member %s has the oldest SQLite, %s, and must check a new schema, but does not "
                      "respond; start it or remove it",
                      HF_NODE_LABEL(oldest.member), hf_sqlite_version_format(oldest.version).text);
        return HF_SCHEMA_REFUSED;
    }
    if (c->asked_version != oldest.version || now_ms - c->asked_ms >= REPEAT_MS) {
        c->asked_version = oldest.version;
        c->asked_ms = now_ms;
        ask(v, &status, schemas);
    }
    return HF_SCHEMA_PENDING;
}

/* ---- a leader that cannot read the schema -------------------------------------------------------- */

static void on_transferred(void *data, int rc)
{
    struct hf_versions *v = data;

    v->is_transferring = false;
    v->transfer_failed_ms = rc != 0 ? v->env->boot_ms(v->env) : 0;
}

bool hf_versions_hand_over(struct hf_versions *v)
{
    struct member newest = {.version = hf_dialect_version()};
    struct hf_consensus_status status;

    if (v->is_transferring)
        return true;
    if (v->is_stopped || hf_consensus_role(v->consensus) != HF_ROLE_LEADER ||
        (v->transfer_failed_ms != 0 && v->env->boot_ms(v->env) - v->transfer_failed_ms < TRANSFER_MS))
        return false;
    hf_consensus_status(v->consensus, &status);
    for (const struct hf_consensus_member *s = status.members; s < status.members + status.n_members; s++) {
        const struct member *m = find(v, s->id);

        if (s->is_connected && strcmp(s->role, "voter") == 0 && m->version > newest.version)
            newest = *m;
    }
    if (newest.id == 0)
        return false;
    HF_LOG_WARN("sql", "the SQLite of this node cannot read the schema: transferring leadership",
                "version=%s target=%" PRIu64 " target_version=%s", hf_sqlite_version_format(hf_dialect_version()).text,
                newest.id, hf_sqlite_version_format(newest.version).text);
    v->is_transferring = true;
    hf_consensus_transfer(v->consensus, newest.id, TRANSFER_MS, on_transferred, v);
    return true;
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct hf_versions *hf_versions_open(struct hf_env *env, struct hf_consensus *consensus)
{
    struct hf_versions *v = hf_calloc(1, sizeof *v);

    v->env = env;
    v->consensus = consensus;
    v->exchange = (struct hf_timer){.data = v, .cb = exchange};
    v->worker.name = "hf-schema";
    return v;
}

void hf_versions_stop(struct hf_versions *v)
{
    v->is_stopped = true;
    v->env->timer_stop(v->env, &v->exchange);
    hf_worker_close(&v->worker);
}

void hf_versions_close(struct hf_versions *v)
{
    hf_buf_free(&v->check.error);
    hf_free(v);
}
