/* ui.c: see ui.h. What a browser asks for comes from the HTTP port's threads; files are answered there, all else goes
 * to the ui's own loop. */
#include "ui/ui.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/command.h"
#include "ui/files.h"
#include "ui/guard.h"
#include "ui/json.h"
#include "ui/session.h"
#include "uv/uv_env.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#define TOKEN_BYTES 32u
#define TOKEN_CHARS (2 * TOKEN_BYTES + 1)
/* How often it is looked whether a session has been idle for too long, while there are some. */
#define LOOK_MS 60000u
#define BEARER  "Bearer "
/* What stands before the replies of a request. */
#define RUN_BEGIN "{\"replies\":["

static const struct hf_admin_header headers[] = {
    {"Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "
                                "connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"},
    {"X-Content-Type-Options", "nosniff"},
    {"Referrer-Policy", "no-referrer"},
    {"Cross-Origin-Opener-Policy", "same-origin"},
    {"Cross-Origin-Resource-Policy", "same-origin"},
    {NULL, NULL},
};

/* A session, from the moment that somebody tries to log in. */
struct login {
    struct login *next;
    struct hf_ui *ui;
    struct hf_ui_session *session;
    char token[TOKEN_CHARS]; /* "": not logged in */
    char address[HF_ADMIN_ADDRESS_BYTES];
    char *user;
    uint64_t used_ms;
    bool is_ending, was_tried; /* the latter: it counts as a wrong password until it is right */
};

struct hf_ui {
    struct hf_env *env;
    struct hf_ui_node node;
    struct hf_admin_site site;
    pthread_t thread;
    pthread_mutex_t lock; /* guards is_stopped, and the tokens while they change */
    bool is_stopped;
    /* The loop thread's: */
    struct hf_ui_guard guard;
    struct login *logins;
    struct hf_timer timer;
    bool is_ending;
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

/* Takes as long wherever they differ. */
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
    struct login *l = ui->logins;

    if (token == NULL || strncasecmp(token, BEARER, strlen(BEARER)) != 0)
        return NULL;
    while (l != NULL && !is_token(l, token + strlen(BEARER)))
        l = l->next;
    return l;
}

static void end_login(struct login *l)
{
    pthread_mutex_lock(&l->ui->lock);
    l->token[0] = 0;
    pthread_mutex_unlock(&l->ui->lock);
    if (!l->is_ending)
        hf_ui_session_close(l->session);
    l->is_ending = true;
}

static void on_session_ended(struct hf_ui_session *s)
{
    struct login *l = hf_ui_session_data(s), **at;
    struct hf_ui *ui = l->ui;

    pthread_mutex_lock(&ui->lock);
    for (at = &ui->logins; *at != l; at = &(*at)->next)
        ;
    *at = l->next;
    pthread_mutex_unlock(&ui->lock);
    hf_free(l->user);
    hf_free(l);
    if (ui->is_ending && ui->logins == NULL)
        hf_uv_env_stop(ui->env);
}

/* Who only tries to get in takes nobody's place. */
static bool is_in(const struct login *l)
{
    return l->token[0] != 0 && !l->is_ending;
}

static uint32_t count_of(const struct hf_ui *ui, const char *user, struct login **oldest)
{
    uint32_t n = 0;

    *oldest = NULL;
    for (struct login *l = ui->logins; l != NULL; l = l->next) {
        if (!is_in(l) || strcmp(l->user, user) != 0)
            continue;
        n++;
        if (*oldest == NULL || l->used_ms < (*oldest)->used_ms)
            *oldest = l;
    }
    return n;
}

/* Nobody can take the place of others by logging in often. */
static void make_room(struct hf_ui *ui)
{
    struct login *leaves = NULL, *oldest;
    uint32_t n_open = 0, most = 0;

    for (struct login *l = ui->logins; l != NULL; l = l->next) {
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

    for (struct login *l = ui->logins; l != NULL; l = l->next)
        if (!l->is_ending && now_ms - l->used_ms >= HF_UI_IDLE_MS)
            end_login(l);
    if (ui->logins != NULL)
        ui->env->timer_start(ui->env, timer, LOOK_MS);
}

/* ---- logging in ---------------------------------------------------------------------------------- */

/* The node's words decide about the code. */
static unsigned code_of(const struct hf_buf *error)
{
    static const struct {
        const char *word;
        unsigned code;
    } codes[] = {{"{\"error\":\"WRONGPASS", 401}, {"{\"error\":\"NOAUTH", 401}, {"{\"error\":\"NOPERM", 403}};

    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        if (error->len > strlen(codes[i].word) && memcmp(error->data, codes[i].word, strlen(codes[i].word)) == 0)
            return codes[i].code;
    return 503;
}

static void make_token(struct login *l)
{
    uint8_t bytes[TOKEN_BYTES];
    char token[TOKEN_CHARS];

    l->ui->node.fill_random(l->ui->node.data, bytes, sizeof bytes);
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
        answer(run->request, code_of(&run->replies), &run->replies);
        if (!run->is_lost)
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
    struct hf_ui_run *run;
    struct login *l;
    int pair[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) != 0) {
        answer_error(r, 503, "too many files are open");
        return;
    }
    l = hf_calloc(1, sizeof *l);
    l->ui = ui;
    l->user = hf_memdup(user.ptr, user.len + 1); /* both end with a 0 */
    l->used_ms = ui->env->boot_ms(ui->env);
    l->was_tried = who->has_password;
    snprintf(l->address, sizeof l->address, "%s", r->address);
    l->session = hf_ui_session_open(ui->env, pair[0], on_session_ended, l);
    pthread_mutex_lock(&ui->lock);
    l->next = ui->logins;
    ui->logins = l;
    pthread_mutex_unlock(&ui->lock);
    if (!hf_timer_is_active(&ui->timer))
        ui->env->timer_start(ui->env, &ui->timer, LOOK_MS);
    ui->node.take(ui->node.data, pair[1], r->address, is_near);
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
                     "without a password one can log in only on the machine of the node, at an address, localhost "
                     "or a name of the node; log in with a user and a password");
    else if (who.has_password && !hf_ui_guard_may_try(&ui->guard, r->address, ui->env->boot_ms(ui->env)))
        answer_error(r, 429, "too many wrong passwords came from this address; wait a few seconds");
    else
        connect_login(ui, r, &who, is_near);
    hf_json_free_login(&who);
}

/* ---- commands ------------------------------------------------------------------------------------ */

/* The connection is the session's, and nobody reads from it between two requests. */
static const char *refusal_of(const struct hf_args *words)
{
    struct hf_reply error = {0};
    const struct hf_command *command = hf_command_resolve(words, &error);
    struct hf_waits waits;

    hf_reply_free(&error);
    if (command == NULL)
        return NULL; /* the node says what is wrong */
    if (command->flags & HF_CMD_OWN_CONNECTION)
        return "ERR this command needs a connection of its own, which this page does not have: use redis-cli, or log "
               "out and in to be another user";
    if (command->waits != NULL && command->waits(words, &waits))
        return "ERR this command may wait for a long time, which this page does not: use redis-cli";
    return NULL;
}

static void on_words(void *run, const struct hf_args *words)
{
    hf_ui_run_add(run, words, refusal_of(words));
}

/* `default` was given a password since: it has to log in again, as any client has. */
static bool must_log_in(const struct hf_ui_run *run)
{
    static const char begin[] = RUN_BEGIN "{\"error\":\"NOAUTH";

    return run->replies.len >= sizeof begin && memcmp(run->replies.data, begin, sizeof begin - 1) == 0;
}

static void on_ran(struct hf_ui_session *s, struct hf_ui_run *run)
{
    if (must_log_in(run)) {
        end_login(hf_ui_session_data(s));
        answer_error(run->request, 401, "log in: a password is needed now");
        return;
    }
    hf_buf_printf(&run->replies, "]}");
    answer(run->request, 200, &run->replies);
}

static void run_commands(struct hf_ui *ui, struct hf_admin_request *r)
{
    struct login *l = find_login(ui, r);
    struct hf_ui_run *run;
    const char *wrong;

    if (l == NULL) {
        answer_error(r, 401, "log in: the session has ended, or there was none");
        return;
    }
    if (r->is_too_long) {
        answer_error(r, 413, "the commands are too long");
        return;
    }
    l->used_ms = ui->env->boot_ms(ui->env);
    run = hf_ui_run_new(r, on_ran);
    hf_buf_printf(&run->replies, RUN_BEGIN);
    wrong = hf_json_read_commands(r->body, HF_UI_COMMANDS_MAX, on_words, run);
    if (wrong != NULL) {
        answer_error(r, 400, wrong);
        hf_ui_run_free(run);
        return;
    }
    hf_ui_session_run(l->session, run);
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

static void on_ask(void *arg)
{
    struct hf_admin_request *r = arg;
    struct hf_ui *ui = r->data;
    const char *refusal = hf_ui_guard_refuses(&ui->guard, r);

    if (refusal != NULL)
        answer_error(r, 403, refusal);
    else if (strcmp(r->url, "/ui/login") == 0)
        log_in(ui, r);
    else if (strcmp(r->url, "/ui/run") == 0)
        run_commands(ui, r);
    else if (strcmp(r->url, "/ui/logout") == 0)
        log_out(ui, r);
    else
        answer_error(r, 404, "there is no such page to post to");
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
    /* Pages of other sites cannot send this type without being asked first. */
    if (!is_json(r->content_type)) {
        answer_error(r, 415, "the Content-Type must be application/json");
        return;
    }
    r->data = ui;
    pthread_mutex_lock(&ui->lock);
    is_stopped = ui->is_stopped;
    if (!is_stopped)
        hf_uv_call(ui->env, on_ask, r);
    pthread_mutex_unlock(&ui->lock);
    if (is_stopped)
        answer_error(r, 503, "the node is stopping");
}

/* Who is not logged in can send little. */
static size_t body_bytes_max(void *data, const struct hf_admin_request *r)
{
    struct hf_ui *ui = data;
    bool is_known;

    if (strcmp(r->url, "/ui/run") != 0)
        return r->method == HF_ADMIN_POST ? HF_UI_LOGIN_BYTES_MAX : 0;
    pthread_mutex_lock(&ui->lock);
    is_known = find_login(ui, r) != NULL;
    pthread_mutex_unlock(&ui->lock);
    return is_known ? HF_UI_RUN_BYTES_MAX : 0;
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct new_rules {
    struct hf_ui *ui;
    struct hf_ui_rules rules;
};

static void on_rules(void *arg)
{
    struct new_rules *n = arg;

    n->ui->guard.rules = n->rules;
    for (struct login *l = n->ui->logins; l != NULL && !n->rules.is_on; l = l->next)
        end_login(l);
    hf_free(n);
}

void hf_ui_set_rules(struct hf_ui *ui, const struct hf_ui_rules *rules)
{
    struct new_rules *n = hf_malloc(sizeof *n);

    *n = (struct new_rules){.ui = ui, .rules = *rules};
    pthread_mutex_lock(&ui->lock);
    if (ui->is_stopped)
        hf_free(n);
    else
        hf_uv_call(ui->env, on_rules, n);
    pthread_mutex_unlock(&ui->lock);
}

static void *ui_main(void *arg)
{
    struct hf_ui *ui = arg;

    pthread_setname_np(pthread_self(), "hf-ui");
    hf_uv_env_run(ui->env);
    return NULL;
}

int hf_ui_open(const struct hf_ui_node *node, const struct hf_ui_rules *rules, struct hf_ui **out)
{
    struct hf_ui *ui = hf_calloc(1, sizeof *ui);
    int rc = hf_uv_env_open(&ui->env);

    ui->node = *node;
    ui->guard.rules = *rules;
    ui->site = (struct hf_admin_site){.data = ui, .body_bytes_max = body_bytes_max, .ask = ask};
    ui->timer = (struct hf_timer){.data = ui, .cb = on_timer};
    pthread_mutex_init(&ui->lock, NULL);
    if (rc == 0 && pthread_create(&ui->thread, NULL, ui_main, ui) != 0)
        rc = HF_E_LIMIT;
    if (rc != 0) {
        ui->is_stopped = true;
        hf_ui_close(ui);
        return rc;
    }
    *out = ui;
    return 0;
}

const struct hf_admin_site *hf_ui_site(const struct hf_ui *ui)
{
    return &ui->site;
}

/* Behind all that was asked before. */
static void on_stop(void *arg)
{
    struct hf_ui *ui = arg;

    ui->is_ending = true;
    for (struct login *l = ui->logins; l != NULL; l = l->next)
        end_login(l);
    if (ui->logins == NULL)
        hf_uv_env_stop(ui->env);
}

void hf_ui_stop(struct hf_ui *ui)
{
    if (ui == NULL)
        return;
    pthread_mutex_lock(&ui->lock);
    ui->is_stopped = true;
    hf_uv_call(ui->env, on_stop, ui);
    pthread_mutex_unlock(&ui->lock);
    pthread_join(ui->thread, NULL);
}

void hf_ui_close(struct hf_ui *ui)
{
    if (ui == NULL)
        return;
    if (ui->env != NULL)
        hf_uv_env_close(ui->env);
    pthread_mutex_destroy(&ui->lock);
    hf_free(ui);
}
