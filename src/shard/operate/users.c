/* users.c: ACL files. ACL LOAD reads this node's file and logs all of it in one command. ACL SAVE writes the users of
 * the leader's state. A separate thread reads and writes the file.
 *
 * A cluster that has no users yet takes those of the file with which a node was started: through configured.c, or here
 * while an upgrade is held. No client is served before that, so `default` never has all permissions in between. */
#include "operate/internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "command/hidden.h"
#include "command/operation.h"

#define FILE_BYTES_MAX (512u << 20)
#define TRY_AGAIN_MS   50u
#define REFUSED_MS     1000u
#define ERR_CLOSING    "UNKNOWN outcome: this node is shutting down before the operation on the ACL file has finished"
#define ERR_NO_FILE                                                                                                    \
    "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER " \
    "command: they are kept by the cluster"

struct file_call {
    struct file_call *next;
    struct hf_operator *o;
    struct hf_operation *op;
    struct hf_job job;
    int rc;
    bool is_parsed;
    struct hf_buf text, users, error; /* of the file; what it says; what is wrong with it */
};

static void end_call(struct file_call *c)
{
    struct file_call **at = &c->o->file_calls;
    struct hf_operation *op = c->op;

    while (*at != c)
        at = &(*at)->next;
    *at = c->next;
    hf_buf_free(&c->text);
    hf_buf_free(&c->users);
    hf_buf_free(&c->error);
    hf_free(c);
    hf_operation_done(op);
}

static void submit(struct hf_operator *o, const char *first, const char *second, struct hf_slice third,
                   hf_operate_cb *cb, void *data)
{
    struct hf_slice words[] = {hf_slice_str(first), hf_slice_str(second), third};

    hf_operate_submit(o, words, third.ptr ? 3 : 2, cb, data);
}

/* ---- ACL LOAD -------------------------------------------------------------------------------------- */

static void on_replaced(void *data, const struct hf_dispatch_req *req, struct hf_slice error)
{
    struct file_call *c = data;

    if (error.len != 0) {
        hf_reply_errorf(&c->op->reply, "%.*s", (int)error.len, (const char *)error.ptr);
    } else {
        hf_operate_configured_load(c->o, hf_buf_slice(&c->users));
        hf_reply_ok(&c->op->reply);
    }
    c->op->index = req->entry;
    c->op->term = req->term;
    end_call(c);
}

static void read_file(struct hf_job *job)
{
    struct file_call *c = job->data;

    c->rc = hf_fs_read_all(c->o->env->fs, c->o->aclfile, FILE_BYTES_MAX, &c->text);
    if (c->rc == 0 && !hf_acl_file_read(hf_buf_slice(&c->text), &c->users, &c->error))
        c->rc = HF_E_INVALID;
}

static void warn_if_empty(const char *path, const struct hf_buf *users)
{
    if (users->len == 0)
        HF_LOG_WARN("operate", "the ACL file has no users", "file=%s", path);
}

static void on_file_read(struct hf_job *job)
{
    struct file_call *c = job->data;

    if (c->rc == 0) {
        warn_if_empty(c->o->aclfile, &c->users);
        hf_buf_reserve(&c->users, 1);
        submit(c->o, HF_COMMAND_USERS, "all", hf_buf_slice(&c->users), on_replaced, c);
        return;
    }
    if (c->error.len != 0)
        hf_reply_errorf(&c->op->reply,
                        "ERR %s, %.*s. WARNING: ACL errors detected, no change to the previously active "
                        "ACL rules was performed",
                        c->o->aclfile, (int)c->error.len, (const char *)c->error.data);
    else
        hf_reply_errorf(&c->op->reply, "ERR Error loading ACLs, opening file '%s': %s", c->o->aclfile,
                        hf_strerror(c->rc));
    end_call(c);
}

/* ---- ACL SAVE -------------------------------------------------------------------------------------- */

static void write_file(struct hf_job *job)
{
    struct file_call *c = job->data;

    c->rc = hf_fs_replace_private(c->o->env->fs, c->o->aclfile, hf_buf_slice(&c->text));
    c->is_parsed = c->rc == 0 && hf_acl_file_read(hf_buf_slice(&c->text), &c->users, &c->error);
}

static void on_file_written(struct hf_job *job)
{
    struct file_call *c = job->data;

    if (c->is_parsed) /* otherwise the next start would take the saved users for edits, and undo later commands */
        hf_operate_configured_load(c->o, hf_buf_slice(&c->users));
    if (c->rc == 0)
        hf_reply_ok(&c->op->reply);
    else
        hf_reply_errorf(&c->op->reply, "ERR There was an error trying to save the ACLs: %s cannot be written: %s",
                        c->o->aclfile, hf_strerror(c->rc));
    end_call(c);
}

static void on_list(void *data, const struct hf_dispatch_req *req, struct hf_slice error)
{
    struct file_call *c = data;
    struct hf_reader in = hf_reader(hf_buf_slice(&req->reply.buf));

    (void)hf_read_u8(&in);
    if (error.len != 0) {
        hf_reply_errorf(&c->op->reply, "%.*s", (int)error.len, (const char *)error.ptr);
        end_call(c);
        return;
    }
    for (uint32_t n = hf_read_u32(&in); n > 0 && !in.failed; n--) {
        struct hf_slice line;

        (void)hf_read_u8(&in);
        line = hf_read_slice(&in);
        hf_buf_put(&c->text, line.ptr, line.len);
        hf_buf_put_u8(&c->text, '\n');
    }
    c->job = (struct hf_job){.data = c, .run = write_file, .done = on_file_written};
    hf_worker_submit(c->o->env, &c->o->file_worker, &c->job);
}

/* ---- both ------------------------------------------------------------------------------------------ */

/* NULL: it is answered. */
static struct file_call *begin_call(struct hf_operator *o, struct hf_operation *op)
{
    struct file_call *c;

    if (o->aclfile == NULL || o->lane == NULL) {
        hf_operation_fail(op, ERR_NO_FILE);
        return NULL;
    }
    c = hf_calloc(1, sizeof *c);
    c->o = o;
    c->op = op;
    c->next = o->file_calls;
    o->file_calls = c;
    return c;
}

void hf_operate_users_load(void *data, struct hf_operation *op)
{
    struct file_call *c = begin_call(data, op);

    if (c == NULL)
        return;
    c->job = (struct hf_job){.data = c, .run = read_file, .done = on_file_read};
    hf_worker_submit(c->o->env, &c->o->file_worker, &c->job);
}

void hf_operate_users_save(void *data, struct hf_operation *op)
{
    struct file_call *c = begin_call(data, op);

    if (c != NULL)
        submit(c->o, "acl", "list", hf_slice(NULL, 0), on_list, c);
}

/* ---- the first users ------------------------------------------------------------------------------- */

static void serve(struct hf_operator *o)
{
    if (!o->is_serving)
        o->settings->ready(o->settings->data);
    o->is_serving = true;
}

static void on_imported(void *data, const struct hf_dispatch_req *req, struct hf_slice error)
{
    struct hf_operator *o = data;
    bool is_refused = error.len != 0 && hf_operate_is_definite(req->outcome);

    o->are_users_there = error.len == 0;
    if (is_refused && !o->is_refusal_told) /* `default` would have all permissions without the users */
        HF_LOG_WARN("operate", "no client is served, because the cluster refuses the users of the ACL file",
                    "reason=\"%.*s\"", (int)error.len, (const char *)error.ptr);
    o->is_refusal_told |= is_refused;
    o->env->timer_start(o->env, &o->first_users_timer, is_refused ? REFUSED_MS : TRY_AGAIN_MS);
}

/* While an upgrade is held, a start does not apply the file. */
static void compare_with_file(struct hf_operator *o)
{
    if (o->first_users.len != 0 && hf_operate_has_node_passwords(o) &&
        hf_rights_differ(o->config.rights, hf_buf_slice(&o->first_users)))
        HF_LOG_WARN("operate",
                    "the users of this file differ from those of the cluster, which remain in effect: see ACL LOAD "
                    "and ACL SAVE",
                    "file=%s", o->config.users_source);
    hf_buf_free(&o->first_users);
}

static void on_default_user(void *data, const struct hf_dispatch_req *req, struct hf_slice error)
{
    struct hf_operator *o = data;

    if (error.len == 0)
        hf_buf_put(&o->leaders_default, req->reply.buf.data, req->reply.buf.len);
    o->env->timer_start(o->env, &o->first_users_timer, error.len == 0 ? 0 : TRY_AGAIN_MS);
}

/* A node that lags may not know that `default` has got a password. */
static bool knows_default_user(const struct hf_operator *o)
{
    struct hf_reply ours = {0};
    bool is_same;

    hf_rights_show_default(o->config.rights, &ours);
    is_same = hf_slice_eq(hf_buf_slice(&ours.buf), hf_buf_slice(&o->leaders_default));
    hf_reply_free(&ours);
    return is_same;
}

/* Until this node knows of users, its file's or others, and has caught up with the leader. */
static void look_at_users(struct hf_operator *o)
{
    if (o->first_users.len == 0 || hf_rights_has_users(o->config.rights) || !hf_operate_has_node_passwords(o)) {
        bool is_behind = o->config.rights != NULL && hf_state_reported_index(o->state) < o->leader_index;
        bool is_pending = hf_operate_configured_is_pending(o);

        if (is_behind && o->leaders_default.len == 0) {
            submit(o, "acl", "getuser", hf_slice_str("default"), on_default_user, o);
            return;
        }
        if (!is_behind && !is_pending)
            compare_with_file(o);
        if ((!is_behind || knows_default_user(o)) && !is_pending && !hf_operate_password_is_pending(o))
            serve(o);
        if (!o->is_serving || o->first_users.len != 0)
            o->env->timer_start(o->env, &o->first_users_timer, TRY_AGAIN_MS);
        return;
    }
    if (o->are_users_there) /* the own state is on its way */
        o->env->timer_start(o->env, &o->first_users_timer, TRY_AGAIN_MS);
    else
        submit(o, HF_COMMAND_USERS, "first", hf_buf_slice(&o->first_users), on_imported, o);
}

static void on_timer(struct hf_timer *timer)
{
    look_at_users(timer->data);
}

void hf_operate_users_ready(struct hf_operator *o)
{
    hf_operate_rescue(o);
    look_at_users(o);
}

/* ---- life ------------------------------------------------------------------------------------------ */

void hf_operate_users_open(struct hf_operator *o)
{
    o->file_worker.name = HF_THREAD_EXTERNAL;
    o->aclfile = o->config.aclfile && *o->config.aclfile ? hf_strdup(o->config.aclfile) : NULL;
    hf_buf_put(&o->first_users, o->config.first_users.ptr, o->config.first_users.len);
    if (o->aclfile != NULL)
        warn_if_empty(o->aclfile, &o->first_users);
    o->first_users_timer = (struct hf_timer){.data = o, .cb = on_timer};
}

void hf_operate_users_close(struct hf_operator *o)
{
    o->env->timer_stop(o->env, &o->first_users_timer);
    o->env->timer_stop(o->env, &o->rescue_timer);
    hf_worker_close(&o->file_worker);
    while (o->file_calls) {
        hf_reply_error(&o->file_calls->op->reply, ERR_CLOSING);
        end_call(o->file_calls);
    }
    hf_buf_free(&o->first_users);
    hf_buf_free(&o->leaders_default);
    hf_free(o->aclfile);
}
