/* ui.c: the requests below /ui, and the logins of the page.
 *
 * Requests arrive on the HTTP thread, which serves the files itself and queues all else for the loop.
 * The worker thread hf-ui parses commands and converts replies, because either can take many milliseconds. */
#include "ui/ui.h"

#include "acl/tenants.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/command.h"
#include "command/secret.h"
#include "ui/files.h"
#include "ui/guard.h"
#include "ui/json.h"
#include "ui/session.h"
#include "ui/unread.h"
#include "uv/uv_env.h"

#include <pthread.h>
#include <stdio.h>
#include <strings.h>

#define TOKEN_BYTES 32u
#define TOKEN_CHARS (2 * TOKEN_BYTES + 1)
/* How often sessions are checked for idleness, while there are any. */
#define IDLE_CHECK_MS 60000u
#define BEARER        "Bearer "

static const struct hf_admin_header headers[] = {
    {"Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "
                                "connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"},
    {"X-Content-Type-Options", "nosniff"},
    {"Referrer-Policy", "no-referrer"},
    {"Cross-Origin-Opener-Policy", "same-origin"},
    {"Cross-Origin-Resource-Policy", "same-origin"},
    {NULL, NULL},
};

/* A session, from the first attempt to log in. */
struct login {
    struct hf_list_node in_ui;
    struct hf_ui *ui;
    struct hf_ui_session *session;
    char token[TOKEN_CHARS]; /* "": not logged in */
    char address[HF_ADMIN_ADDRESS_BYTES];
    char *user;
    uint64_t used_ms;
    bool was_tried; /* counts as a wrong password until the login succeeds */
};

/* A request to /ui/run while the worker parses its body. */
struct parsing {
    struct hf_ui *ui;
    struct hf_admin_request *request;
    struct hf_job job;
    struct hf_ui_run *run;
    struct hf_buf error; /* JSON; empty if the body is valid */
};

struct hf_ui {
    struct hf_env *env;
    struct hf_net *net;
    struct hf_clients *clients;
    struct hf_ui_unread *unread;
    const char *address;
    uint64_t (*random)(void);
    struct hf_worker worker;
    struct hf_admin_site site;
    struct hf_ui_guard guard;
    struct hf_timer timer;
    pthread_mutex_t lock; /* protects the rest, and the tokens. Only the loop changes logins and is_stopped */
    struct hf_list logins;
    struct hf_admin_request *posts, **last_post; /* waiting for the loop */
    bool is_stopped;
};

/* ---- answers ------------------------------------------------------------------------------------- */

static void answer(struct hf_admin_request *r, unsigned code, struct hf_buf *body)
{
    struct hf_admin_answer a = {.code = code, .type = body != NULL ? "application/json" : NULL, .headers = headers};

    if (body != NULL) {
        a.body = *body;
        memset(body, 0, sizeof *body);
    }
    hf_admin_answer(r, &a);
}

static void answer_error(struct hf_admin_request *r, unsigned code, const char *text)
{
    struct hf_buf body = {0};

    hf_json_put_error(&body, hf_slice_str(text));
    answer(r, code, &body);
}

/* ---- files --------------------------------------------------------------------------------------- */

static void answer_file(struct hf_admin_request *r)
{
    const char *name = r->url[3] == '/' ? r->url + 4 : r->url + 3;
    const struct hf_ui_file *f = hf_ui_files;
    struct hf_admin_answer a = {.code = 200, .headers = headers};

    if (*name == 0)
        name = "index.html";
    while (f->name != NULL && strcmp(f->name, name) != 0)
        f++;
    if (f->name == NULL) {
        answer_error(r, 404, "there is no such file");
        return;
    }
    a.type = f->type;
    a.etag = f->etag;
    if (r->if_none_match != NULL && strstr(r->if_none_match, f->etag) != NULL)
        a.code = 304;
    else
        hf_buf_put(&a.body, f->bytes, f->n);
    hf_admin_answer(r, &a);
}

/* ---- sessions ------------------------------------------------------------------------------------ */

/* Compares in constant time. */
static bool is_token(const struct login *l, const char *token)
{
    unsigned different = 0;

    if (l->token[0] == 0 || strlen(token) != TOKEN_CHARS - 1)
        return false;
    for (size_t i = 0; i < TOKEN_CHARS; i++)
        different |= (unsigned)(l->token[i] ^ token[i]);
    return different == 0;
}

static struct login *find_login(const struct hf_ui *ui, const struct hf_admin_request *r)
{
    const char *token = r->authorization;

    if (token == NULL || strncasecmp(token, BEARER, strlen(BEARER)) != 0)
        return NULL;
    HF_LIST_EACH (struct login, l, &ui->logins, in_ui)
        if (is_token(l, token + strlen(BEARER)))
            return l;
    return NULL;
}

static void end_login(struct login *l)
{
    pthread_mutex_lock(&l->ui->lock);
    l->token[0] = 0;
    pthread_mutex_unlock(&l->ui->lock);
    hf_ui_session_close(l->session);
}

static void on_session_ended(struct hf_ui_session *s)
{
    struct login *l = hf_ui_session_data(s);
    struct hf_ui *ui = l->ui;

    pthread_mutex_lock(&ui->lock);
    hf_list_remove(&ui->logins, &l->in_ui);
    pthread_mutex_unlock(&ui->lock);
    hf_free(l->user);
    hf_free(l);
}

/* A login that has not succeeded yet displaces no session. */
static bool is_in(const struct login *l)
{
    return l->token[0] != 0 && hf_ui_session_is_open(l->session);
}

static uint32_t count_of(const struct hf_ui *ui, const char *user, struct login **oldest)
{
    uint32_t n = 0;

    *oldest = NULL;
    HF_LIST_EACH (struct login, l, &ui->logins, in_ui) {
        if (!is_in(l) || strcmp(l->user, user) != 0)
            continue;
        n++;
        if (*oldest == NULL || l->used_ms < (*oldest)->used_ms)
            *oldest = l;
    }
    return n;
}

/* A user cannot displace the sessions of others by logging in often. */
static void make_room(struct hf_ui *ui)
{
    struct login *leaves = NULL, *oldest;
    uint32_t n_open = 0, most = 0;

    HF_LIST_EACH (struct login, l, &ui->logins, in_ui) {
        uint32_t n = count_of(ui, l->user, &oldest);

        n_open += is_in(l);
        if (n > most) {
            most = n;
            leaves = oldest;
        }
    }
    if (n_open > HF_UI_SESSIONS_MAX && leaves != NULL)
        end_login(leaves);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_ui *ui = timer->data;
    uint64_t now_ms = ui->env->boot_ms(ui->env);

    HF_LIST_EACH (struct login, l, &ui->logins, in_ui)
        if (now_ms - l->used_ms >= HF_UI_IDLE_MS)
            end_login(l);
    if (!hf_list_is_empty(&ui->logins))
        ui->env->timer_start(ui->env, timer, IDLE_CHECK_MS);
}

/* ---- logging in ---------------------------------------------------------------------------------- */

static void make_token(struct login *l)
{
    uint8_t bytes[TOKEN_BYTES];
    char token[TOKEN_CHARS];

    for (size_t i = 0; i < sizeof bytes; i += 8)
        hf_store_u64(bytes + i, l->ui->random());
    hf_format_hex(token, bytes, sizeof bytes);
    pthread_mutex_lock(&l->ui->lock);
    memcpy(l->token, token, sizeof token);
    pthread_mutex_unlock(&l->ui->lock);
}

static void on_logged_in(struct hf_ui_session *s, struct hf_ui_run *run)
{
    struct login *l = hf_ui_session_data(s);
    struct hf_buf body = {0};

    if (run->is_error) {
        answer(run->request, hf_net_session_login_status(run->outcome), &run->replies);
        end_login(l);
        return;
    }
    if (l->was_tried)
        hf_ui_guard_was_right(&l->ui->guard, l->address);
    make_token(l);
    hf_buf_printf(&body, "{\"token\":\"%s\",\"user\":", l->token);
    hf_json_put_bytes(&body, hf_slice_str(l->user));
    hf_buf_put_u8(&body, '}');
    make_room(l->ui);
    answer(run->request, 200, &body);
}

static void connect_login(struct hf_ui *ui, struct hf_admin_request *r, const struct hf_json_login *who, bool is_near)
{
    struct hf_slice user = who->user_len != 0 ? hf_slice(who->user, who->user_len) : hf_slice_str("default");
    struct hf_slice words[] = {hf_slice_str("HELLO"), hf_slice_str("3"), hf_slice_str("AUTH"), user,
                               hf_slice(who->password, who->password_len)};
    struct hf_net_session_config config = {
        .address = r->address, .own_address = ui->address, .program = "holdfast-ui", .must_have_password = !is_near};
    struct login *l = hf_calloc(1, sizeof *l);
    struct hf_ui_run *run;

    l->session = hf_ui_session_open(ui->env, &ui->worker, ui->net, &config, on_session_ended, l);
    if (l->session == NULL) {
        answer_error(r, 503, "ERR max number of clients reached");
        hf_free(l);
        return;
    }
    l->ui = ui;
    l->user = hf_memdup(user.ptr, user.len + 1); /* both end with a 0 */
    l->used_ms = ui->env->boot_ms(ui->env);
    l->was_tried = who->has_password;
    snprintf(l->address, sizeof l->address, "%s", r->address);
    pthread_mutex_lock(&ui->lock);
    hf_list_prepend(&ui->logins, &l->in_ui);
    pthread_mutex_unlock(&ui->lock);
    if (!hf_timer_is_active(&ui->timer))
        ui->env->timer_start(ui->env, &ui->timer, IDLE_CHECK_MS);
    run = hf_ui_run_new(r, on_logged_in);
    hf_ui_run_add(run, &(struct hf_args){words, who->user_len != 0 || who->has_password ? 5 : 2}, NULL);
    hf_ui_session_run(l->session, run);
}

static void log_in(struct hf_ui *ui, struct hf_admin_request *r)
{
    bool is_near = hf_ui_guard_is_near(&ui->guard, r);
    struct hf_json_login who;
    const char *wrong = r->is_too_long ? "the login is too long" : hf_json_read_login(r->body, &who);

    if (wrong != NULL) {
        answer_error(r, r->is_too_long ? 413 : 400, wrong);
        return;
    }
    if (!who.has_password && !is_near)
        answer_error(r, 403,
                     "a login without a password is accepted only from the node's own machine, with an IP address, "
                     "localhost or a name of the node in the URL; log in with a user name and a password");
    else if (who.has_password && !hf_ui_guard_may_try(&ui->guard, r->address, ui->env->boot_ms(ui->env)))
        answer_error(r, 429, "too many failed logins from this address; wait a few seconds");
    else
        connect_login(ui, r, &who, is_near);
    hf_json_free_login(&who);
}

/* ---- commands ------------------------------------------------------------------------------------ */

/* The page owns the connection, and cannot deliver anything between two requests. */
static const char *refusal_of(const struct hf_args *words)
{
    struct hf_reply error = {0};
    const struct hf_command *command = hf_command_resolve(words, &error);
    struct hf_waits waits;

    hf_reply_free(&error);
    if (command == NULL)
        return NULL; /* the connection reports the error */
    if (command->flags & HF_CMD_OWN_CONNECTION)
        return "ERR this command needs a connection of its own, which this page does not have: use redis-cli, or log "
               "out to change the user";
    if (hf_tenants_is_use(command))
        return "ERR this page selects the tenant itself: open one in the view Tenants";
    if (command->waits != NULL && command->waits(words, &waits))
        return "ERR this command can block, which this page does not support: use redis-cli";
    return NULL;
}

static void on_words(void *run, const struct hf_args *words)
{
    hf_ui_run_add(run, words, refusal_of(words));
}

/* The run gets no command, so its session completes it at once with these replies. */
static void on_words_of_history(void *data, const struct hf_args *words)
{
    struct hf_buf *out = &((struct hf_ui_run *)data)->replies;

    hf_buf_printf(out, "%s%s", out->data[out->len - 1] == '[' ? "" : ",",
                  hf_command_first_secret(words) < words->n ? "true" : "false");
}

static void on_ran(struct hf_ui_session *s, struct hf_ui_run *run)
{
    struct login *l = hf_ui_session_data(s);
    struct hf_admin_answer a = {.code = 200, .type = "application/json", .headers = headers};

    if (run->outcome == HF_OUTCOME_NEEDS_LOGIN) { /* `default` has been given a password */
        end_login(l);
        answer_error(run->request, 401, "log in: a password is now required");
        return;
    }
    hf_buf_printf(&run->replies, "],\"state\":");
    hf_ui_session_put_state(s, run, &run->replies);
    hf_buf_put_u8(&run->replies, '}');
    a.body = run->replies;
    run->replies = (struct hf_buf){0};
    hf_ui_unread_answer(&l->ui->unread, l->ui->clients, run->request, &a);
}

/* Returns NULL after answering the request if it has no open session. */
static struct login *require_login(struct hf_ui *ui, struct hf_admin_request *r)
{
    struct login *l = find_login(ui, r);

    if (l != NULL && is_in(l))
        return l;
    answer_error(r, 401, "log in: the session has ended or does not exist");
    return NULL;
}

static void parse_commands(struct hf_job *job)
{
    struct parsing *p = job->data;
    bool is_of_history = strcmp(p->request->url, "/ui/secret") == 0;
    const char *wrong = hf_json_read_commands(p->request->body, HF_UI_COMMANDS_MAX, &p->run->tenant,
                                              is_of_history ? on_words_of_history : on_words, p->run);

    if (wrong != NULL)
        hf_json_put_error(&p->error, hf_slice_str(wrong));
}

static void on_parsed(struct hf_job *job)
{
    struct parsing *p = job->data;
    struct login *l = NULL;

    if (p->error.len != 0)
        answer(p->request, 400, &p->error);
    else
        l = require_login(p->ui, p->request); /* the session may have ended meanwhile */
    if (l == NULL)
        hf_ui_run_free(p->run);
    else if (strcmp(p->request->url, "/ui/check") == 0)
        hf_ui_session_check(l->session, p->run);
    else
        hf_ui_session_run(l->session, p->run);
    hf_free(p);
}

static void run_commands(struct hf_ui *ui, struct hf_admin_request *r)
{
    struct login *l = require_login(ui, r);
    struct parsing *p;

    if (l == NULL)
        return;
    if (r->is_too_long) {
        answer_error(r, 413, "the commands are too long");
        return;
    }
    l->used_ms = ui->env->boot_ms(ui->env);
    p = hf_malloc(sizeof *p);
    *p = (struct parsing){.ui = ui,
                          .request = r,
                          .job = {.data = p, .run = parse_commands, .done = on_parsed},
                          .run = hf_ui_run_new(r, on_ran)};
    p->run->marks_blobs = strcmp(r->url, "/ui/sql") == 0;
    hf_buf_printf(&p->run->replies, "{\"replies\":[");
    hf_ui_session_charge(l->session, &p->job);
    hf_worker_submit(ui->env, &ui->worker, &p->job);
}

static void log_out(struct hf_ui *ui, struct hf_admin_request *r)
{
    struct login *l = find_login(ui, r);

    if (l != NULL)
        end_login(l);
    answer(r, 204, NULL);
}

/* ---- requests ------------------------------------------------------------------------------------ */

static bool is_json(const char *type)
{
    static const char json[] = "application/json";
    size_t n = sizeof json - 1;

    return type != NULL && strncasecmp(type, json, n) == 0 && (type[n] == 0 || type[n] == ';' || type[n] == ' ');
}

static bool has_commands(const struct hf_admin_request *r)
{
    return strcmp(r->url, "/ui/run") == 0 || strcmp(r->url, "/ui/sql") == 0 || strcmp(r->url, "/ui/check") == 0 ||
           strcmp(r->url, "/ui/secret") == 0;
}

static void serve_post(struct hf_ui *ui, struct hf_admin_request *r)
{
    const char *refusal = hf_ui_guard_refuses(&ui->guard, r);

    if (ui->is_stopped)
        answer_error(r, 503, "the node is stopping");
    else if (refusal != NULL)
        answer_error(r, 403, refusal);
    else if (strcmp(r->url, "/ui/login") == 0)
        log_in(ui, r);
    else if (has_commands(r))
        run_commands(ui, r);
    else if (strcmp(r->url, "/ui/logout") == 0)
        log_out(ui, r);
    else
        answer_error(r, 404, "this path does not accept POST");
}

static void serve_posts(void *arg)
{
    struct hf_ui *ui = arg;
    struct hf_admin_request *r, *next;

    pthread_mutex_lock(&ui->lock);
    r = ui->posts;
    ui->posts = NULL;
    ui->last_post = &ui->posts;
    pthread_mutex_unlock(&ui->lock);
    for (; r != NULL; r = next) {
        next = r->next;
        serve_post(ui, r);
    }
}

static void ask(void *data, struct hf_admin_request *r)
{
    struct hf_ui *ui = data;
    bool is_stopped;

    if (r->method == HF_ADMIN_GET) {
        answer_file(r);
        return;
    }
    if (r->method != HF_ADMIN_POST) {
        answer_error(r, 405, "only GET, HEAD and POST");
        return;
    }
    /* Pages of other sites cannot send this type without a preflight request. */
    if (!is_json(r->content_type)) {
        answer_error(r, 415, "the Content-Type must be application/json");
        return;
    }
    r->next = NULL;
    pthread_mutex_lock(&ui->lock);
    is_stopped = ui->is_stopped;
    if (!is_stopped) {
        *ui->last_post = r;
        ui->last_post = &r->next;
        hf_uv_call(ui->env, serve_posts, ui);
    }
    pthread_mutex_unlock(&ui->lock);
    if (is_stopped)
        answer_error(r, 503, "the node is stopping");
}

/* A client that is not logged in may send only a small body. */
static size_t body_bytes_max(void *data, const struct hf_admin_request *r)
{
    struct hf_ui *ui = data;
    bool is_known;

    if (!has_commands(r))
        return r->method == HF_ADMIN_POST ? HF_UI_LOGIN_BYTES_MAX : 0;
    pthread_mutex_lock(&ui->lock);
    is_known = find_login(ui, r) != NULL;
    pthread_mutex_unlock(&ui->lock);
    return is_known ? HF_UI_RUN_BYTES_MAX : 0;
}

/* ---- life ---------------------------------------------------------------------------------------- */

static void end_logins(struct hf_ui *ui)
{
    HF_LIST_EACH (struct login, l, &ui->logins, in_ui)
        end_login(l);
}

void hf_ui_set_rules(struct hf_ui *ui, const struct hf_ui_rules *rules)
{
    ui->guard.rules = *rules;
    if (!rules->is_on)
        end_logins(ui);
}

int hf_ui_open(const struct hf_ui_config *config, struct hf_ui **out)
{
    struct hf_ui *ui = hf_calloc(1, sizeof *ui);
    int rc;

    ui->worker.name = "hf-ui";
    rc = hf_worker_open(config->env, &ui->worker);
    if (rc < 0) {
        hf_free(ui);
        return rc;
    }
    ui->env = config->env;
    ui->net = config->net;
    ui->clients = config->clients;
    ui->address = config->address;
    ui->random = config->random;
    ui->guard.rules = config->rules;
    ui->site = (struct hf_admin_site){.data = ui, .body_bytes_max = body_bytes_max, .ask = ask};
    ui->timer = (struct hf_timer){.data = ui, .cb = on_timer};
    ui->last_post = &ui->posts;
    pthread_mutex_init(&ui->lock, NULL);
    *out = ui;
    return 0;
}

const struct hf_admin_site *hf_ui_site(const struct hf_ui *ui)
{
    return &ui->site;
}

struct hf_ui_guard *hf_ui_guard(struct hf_ui *ui)
{
    return &ui->guard;
}

void hf_ui_stop(struct hf_ui *ui)
{
    if (ui == NULL || ui->is_stopped)
        return;
    pthread_mutex_lock(&ui->lock);
    ui->is_stopped = true;
    pthread_mutex_unlock(&ui->lock);
    serve_posts(ui);
    end_logins(ui);
    ui->env->timer_stop(ui->env, &ui->timer);
    hf_worker_close(&ui->worker); /* completes the runs and frees the logins */
}

void hf_ui_close(struct hf_ui *ui)
{
    if (ui == NULL)
        return;
    hf_ui_unread_sweep(&ui->unread);
    pthread_mutex_destroy(&ui->lock);
    hf_free(ui);
}
