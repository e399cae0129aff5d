/* connection.c: see connection.h. */
#include "tables/connection.h"

#include "acl/tenants.h"
#include "base/mem.h"

static uint64_t holder_owner(struct hf_holder *h)
{
    return HF_CONTAINER_OF(h, struct hf_sql_connection, holder)->owner;
}

static bool holder_is_busy(struct hf_holder *h)
{
    return !HF_CONTAINER_OF(h, struct hf_sql_connection, holder)->awaits_client;
}

/* The timers of open transactions notice the end, and nothing waits to be resumed. */
static void ignore(struct hf_holder *h)
{
    (void)h;
}

static uint64_t monotonic_ms(void *data)
{
    struct hf_env *env = data;

    return env->boot_ms(env);
}

static uint64_t monotonic_ns(void *data)
{
    struct hf_env *env = data;

    return env->boot_ns(env);
}

struct hf_sql_connection *hf_sql_connection_new(struct hf_env *env, struct hf_holders *holders, const char *temp_dir,
                                                bool is_writer)
{
    static const struct hf_holder_ops ops = {holder_owner, holder_is_busy, ignore, ignore};
    struct hf_sql_connection *c = hf_calloc(1, sizeof *c);
    uint32_t former;

    hf_holder_open(&c->holder, holders, &ops);
    c->payer = c->holder.payer;
    hf_payer_take_over(c->payer, c);
    former = hf_payer_use(c->payer);
    c->engine = hf_engine_new(&(struct hf_engine_config){.is_writer = is_writer,
                                                         .fs = env->fs,
                                                         .temp_dir = temp_dir,
                                                         .node_bytes = holders != NULL ? holders->limit_bytes : 0,
                                                         .monotonic_ms = monotonic_ms,
                                                         .monotonic_ns = monotonic_ns,
                                                         .data = env});
    (void)hf_payer_use(former);
    return c;
}

/* The blocks keep their payer, so the node's part is raised by their sum, and the holder is hidden meanwhile. */
static void set_idle(struct hf_sql_connection *c, bool is_idle)
{
    uint64_t bytes = is_idle ? hf_payer_bytes(c->payer) : 0;
    int64_t more = (int64_t)(bytes - c->idle_bytes);

    hf_payer_charge(HF_PAYER_NODE, more);
    hf_payer_charge(HF_PAYER_NOBODY, -more);
    c->idle_bytes = bytes;
    c->holder.payer = is_idle ? HF_PAYER_NOBODY : c->payer;
    c->awaits_client = c->holder.is_ended = false;
}

void hf_sql_connection_serve(struct hf_sql_connection *c, const struct hf_rights_user *user)
{
    set_idle(c, false);
    c->owner = hf_tenants_account(user);
}

void hf_sql_connection_rest(struct hf_sql_connection *c)
{
    set_idle(c, true);
}

static void free_engine(struct hf_job *job)
{
    hf_engine_free(((struct hf_sql_connection *)job->data)->engine);
}

static void on_engine_freed(struct hf_job *job)
{
    struct hf_sql_connection *c = job->data;

    hf_holder_close(&c->holder);
    hf_free(c);
}

void hf_sql_connection_close(struct hf_sql_connection *c, struct hf_env *env, struct hf_worker *closer)
{
    set_idle(c, false); /* its last owner waits if the worker lags */
    c->closing = (struct hf_job){.data = c, .run = free_engine, .done = on_engine_freed};
    hf_worker_submit(env, closer, &c->closing);
}
