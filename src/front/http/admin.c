/* admin.c: the HTTP thread and its connections. A connection serves one request at a time:
 *
 *     READING -> [AT_PAGE | AT_SITE] -> WRITING -> READING
 *
 * The threads use no locks. A `struct page`, and the request and answer of a connection that is AT_SITE, belong to the
 * other side until it returns them with hf_uv_call. Everything else belongs to the HTTP thread. */
#include "http/admin.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/mem.h"
#include "http/http.h"
#include "http/pages.h"
#include "tls/tls.h"
#include "uv/uv_env.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/resource.h>
#include <time.h>

#define SILENT_MS   10000u      /* without input, or without progress of a response */
#define PATIENCE_MS 2000u       /* for the node's loop to generate a page */
#define PART_BYTES  (64u << 10) /* of a response, so that the stream does not hold a second copy of it */
#define NO_ANSWER   "the node does not answer"

/* The loop gets a copy of each request for /metrics, because its connection may end meanwhile. */
struct scrape {
    struct hf_admin_request request;
    char *host, *authorization;
    enum hf_admin_access access;
};

/* The loop generates a page once for all who wait, so a blocked loop accumulates no work. */
struct page {
    struct hf_admin *admin;
    bool is_asked; /* the loop has `answer` and `scrapes` */
    uint64_t round;
    struct hf_admin_answer answer;
    struct scrape *scrapes; /* of this round */
    unsigned n_scrapes;
};

struct conn {
    struct hf_admin *admin;
    struct hf_list_node in_admin;
    struct hf_stream *stream; /* NULL: closed while AT_SITE */
    enum { READING, AT_PAGE, AT_SITE, WRITING } state;
    bool is_new;    /* its input may not have been polled yet */
    bool has_ended; /* the client sends no more */
    bool is_closing;
    atomic_bool is_aborted;
    struct hf_timer timer;
    struct hf_buf in; /* not parsed yet */

    struct hf_http_request http;
    struct hf_admin_request request;
    struct hf_buf path;
    struct hf_slice query;
    size_t body_bytes_max;
    struct page *page; /* AT_PAGE */
    uint64_t round;    /* the first that begins after the request, which must not see an earlier state */
    unsigned scrape;   /* its place in page->scrapes, once that round has begun */

    struct hf_admin_answer answer;
    size_t written; /* of its body */
};

struct hf_admin {
    struct hf_admin_config config;
    struct hf_env *env;
    pthread_t thread;
    struct hf_listener *listener;
    struct hf_tls_door door; /* has no context without TLS */
    struct hf_list conns;    /* by their last request, or their arrival */
    unsigned connections_max, n_open, n_waiting;
    struct hf_timer room;
    struct page pages[HF_HTTP_PAGES];
    bool is_stopping;
};

/* ---- the end of a connection --------------------------------------------------------------------- */

static void close_conn(struct conn *c, bool flush)
{
    c->admin->n_open -= !c->is_closing;
    c->is_closing = true;
    c->admin->env->timer_stop(c->admin->env, &c->timer);
    if (c->stream != NULL)
        hf_stream_close(c->stream, flush);
}

static void end_answer(struct conn *c)
{
    if (c->answer.on_end != NULL)
        c->answer.on_end(c->answer.data);
    hf_buf_free(&c->answer.body);
    c->answer = (struct hf_admin_answer){0};
}

static void free_conn(struct conn *c)
{
    struct hf_admin *a = c->admin;

    a->n_waiting -= c->state == AT_PAGE || c->state == AT_SITE;
    end_answer(c);
    hf_list_remove(&a->conns, &c->in_admin);
    hf_http_free(&c->http);
    hf_buf_free(&c->in);
    hf_buf_free(&c->path);
    hf_free(c);
    if (a->is_stopping && hf_list_is_empty(&a->conns))
        hf_uv_env_stop(a->env);
}

static void on_close(struct hf_stream *s, int rc)
{
    struct conn *c = s->data;

    (void)rc;
    c->stream = NULL;
    close_conn(c, false);
    if (c->state != AT_SITE)
        free_conn(c);
}

/* ---- responses ----------------------------------------------------------------------------------- */

static const char *reason_of(unsigned code)
{
    static const struct {
        unsigned code;
        const char *text;
    } reasons[] = {{200, "OK"},
                   {204, "No Content"},
                   {304, "Not Modified"},
                   {400, "Bad Request"},
                   {401, "Unauthorized"},
                   {403, "Forbidden"},
                   {404, "Not Found"},
                   {405, "Method Not Allowed"},
                   {413, "Content Too Large"},
                   {415, "Unsupported Media Type"},
                   {429, "Too Many Requests"},
                   {431, "Request Header Fields Too Large"},
                   {501, "Not Implemented"},
                   {503, "Service Unavailable"}};

    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++)
        if (reasons[i].code == code)
            return reasons[i].text;
    return "Error";
}

static void put_head(const struct conn *c, struct hf_buf *out)
{
    const struct hf_admin_answer *a = &c->answer;
    time_t now = (time_t)(c->admin->env->wall_ms(c->admin->env) / 1000);
    struct tm tm;
    char date[64];

    hf_buf_printf(out, "HTTP/1.1 %u %s\r\n", a->code, reason_of(a->code));
    if (gmtime_r(&now, &tm) != NULL && strftime(date, sizeof date, "%a, %d %b %Y %H:%M:%S GMT", &tm) != 0)
        hf_buf_printf(out, "Date: %s\r\n", date);
    if (!c->http.keeps_alive || c->http.is_http_1_0)
        hf_buf_printf(out, "Connection: %s\r\n", c->http.keeps_alive ? "Keep-Alive" : "close");
    if (a->type != NULL)
        hf_buf_printf(out, "Content-Type: %s\r\n", a->type);
    hf_buf_printf(out, "Cache-Control: %s\r\n", a->etag != NULL ? "no-cache" : "no-store");
    if (a->etag != NULL)
        hf_buf_printf(out, "ETag: %s\r\n", a->etag);
    for (const struct hf_admin_header *h = a->headers; h != NULL && h->name != NULL; h++)
        hf_buf_printf(out, "%s: %s\r\n", h->name, h->value);
    if (a->code != 204)
        hf_buf_printf(out, "Content-Length: %zu\r\n", a->body.len);
    hf_buf_printf(out, "\r\n");
}

static struct hf_slice take_part(struct conn *c)
{
    size_t left = c->answer.body.len - c->written, n = left < PART_BYTES ? left : PART_BYTES;

    c->written += n;
    return hf_slice(n != 0 ? c->answer.body.data + c->written - n : NULL, n);
}

static void send_bytes(struct conn *c, struct hf_slice bytes)
{
    if (hf_stream_write(c->stream, bytes.ptr, bytes.len) != 0)
        close_conn(c, false);
}

/* Begins to send c->answer. The caller continues with advance. */
static void respond(struct conn *c)
{
    struct hf_buf first = {0};
    struct hf_slice part;

    c->admin->n_waiting -= c->state != READING;
    c->state = WRITING;
    if (c->is_closing)
        return;
    c->http.keeps_alive &= !c->admin->is_stopping;
    hf_http_recycle(&c->http.body);
    c->written = c->http.method == HF_HTTP_ONLY_HEAD ? c->answer.body.len : 0;
    put_head(c, &first);
    part = take_part(c);
    hf_buf_put(&first, part.ptr, part.len);
    send_bytes(c, hf_buf_slice(&first));
    hf_buf_free(&first);
}

static void respond_with_text(struct conn *c, unsigned code, const char *line)
{
    hf_http_page_text(&c->answer, code, line);
    respond(c);
}

/* The stream has sent everything that it was given. */
static void continue_response(struct conn *c)
{
    if (c->written != c->answer.body.len) {
        send_bytes(c, take_part(c));
        return;
    }
    end_answer(c);
    c->state = READING;
    if (!c->http.keeps_alive)
        close_conn(c, true);
    hf_http_reset(&c->http);
}

/* ---- pages of the node --------------------------------------------------------------------------- */

static void advance(struct conn *c);
static void ask_loop(struct page *p);

static bool is_metrics(const struct page *p)
{
    return p == &p->admin->pages[HF_HTTP_PAGE_METRICS];
}

static void copy_scrapes(struct page *p)
{
    p->scrapes = hf_calloc(p->admin->n_waiting, sizeof *p->scrapes);
    HF_LIST_EACH (struct conn, c, &p->admin->conns, in_admin) {
        const struct hf_admin_request *r = &c->request;
        struct scrape *s;

        if (c->state != AT_PAGE || c->page != p)
            continue;
        HF_ASSERT(c->round == p->round && p->n_scrapes < p->admin->n_waiting);
        c->scrape = p->n_scrapes++;
        s = &p->scrapes[c->scrape];
        s->request.host = s->host = r->host != NULL ? hf_strdup(r->host) : NULL;
        s->request.authorization = s->authorization = r->authorization != NULL ? hf_strdup(r->authorization) : NULL;
        s->request.is_encrypted = r->is_encrypted;
        s->request.is_forwarded = r->is_forwarded;
        memcpy(s->request.address, r->address, sizeof r->address);
    }
}

static void clear_page(struct page *p)
{
    for (unsigned i = 0; i < p->n_scrapes; i++) {
        hf_free(p->scrapes[i].host);
        hf_free(p->scrapes[i].authorization);
    }
    hf_free(p->scrapes);
    p->scrapes = NULL;
    p->n_scrapes = 0;
    hf_buf_free(&p->answer.body);
}

static void on_page_made(void *arg)
{
    struct page *p = arg;
    bool is_wanted = false;

    HF_LIST_EACH_SAFE (struct conn, c, &p->admin->conns, in_admin) {
        if (c->state == AT_PAGE && c->page == p && c->round <= p->round) {
            c->answer = (struct hf_admin_answer){.code = p->answer.code, .type = p->answer.type};
            if (is_metrics(p))
                hf_http_page_scrape(hf_buf_slice(&p->answer.body), p->scrapes[c->scrape].access, &c->answer);
            else
                hf_buf_put(&c->answer.body, p->answer.body.data, p->answer.body.len);
            respond(c);
            advance(c);
        }
        is_wanted |= c->state == AT_PAGE && c->page == p;
    }
    clear_page(p);
    p->is_asked = false;
    if (is_wanted)
        ask_loop(p);
}

/* On the node's loop. */
static void make_page(void *arg)
{
    struct page *p = arg;
    struct hf_admin *a = p->admin;
    struct hf_node_status *status = a->config.status(a->config.data); /* also updates gauges */

    if (is_metrics(p) && a->config.measure != NULL)
        a->config.measure(a->config.data);
    hf_http_page_make((enum hf_http_page)(p - a->pages), a->config.stats, status, &p->answer);
    hf_free(status);
    for (unsigned i = 0; i < p->n_scrapes && a->config.access != NULL; i++)
        p->scrapes[i].access = a->config.access(a->config.data, &p->scrapes[i].request);
    hf_uv_call(a->env, on_page_made, p);
}

static void ask_loop(struct page *p)
{
    if (p->is_asked)
        return;
    p->is_asked = true;
    p->round++;
    if (is_metrics(p))
        copy_scrapes(p);
    hf_uv_call(p->admin->config.loop, make_page, p);
}

/* The other connections remain for requests that need not wait. */
static bool may_wait(const struct hf_admin *a)
{
    return a->n_waiting < a->connections_max / 2;
}

static void serve_page(struct conn *c)
{
    struct hf_admin *a = c->admin;
    enum hf_http_page page = hf_http_page_route(&c->request, c->query, &c->answer);

    if (page == HF_HTTP_PAGES) {
        respond(c);
    } else if (!may_wait(a)) {
        respond_with_text(c, 503, NO_ANSWER);
    } else {
        c->state = AT_PAGE;
        a->n_waiting++;
        c->page = &a->pages[page];
        c->round = c->page->round + 1;
        a->env->timer_start(a->env, &c->timer, PATIENCE_MS);
        ask_loop(c->page);
    }
}

/* ---- the site ------------------------------------------------------------------------------------ */

static bool is_for_site(const struct conn *c)
{
    const char *url = c->request.url;

    return c->admin->config.site != NULL && strncmp(url, "/ui", 3) == 0 && (url[3] == 0 || url[3] == '/');
}

static void serve_site(struct conn *c)
{
    struct hf_admin *a = c->admin;

    if (!may_wait(a)) {
        c->answer = (struct hf_admin_answer){.code = 503, .type = "application/json"};
        hf_buf_printf(&c->answer.body, "{\"error\":\"too many requests at once\"}");
        respond(c);
        return;
    }
    c->state = AT_SITE;
    a->n_waiting++;
    a->env->timer_stop(a->env, &c->timer);
    c->request.body = hf_buf_slice(&c->http.body);
    a->config.site->ask(a->config.site->data, &c->request);
}

static void on_answered(void *arg)
{
    struct conn *c = arg;

    if (c->stream == NULL) {
        free_conn(c);
        return;
    }
    respond(c);
    advance(c);
}

void hf_admin_answer(struct hf_admin_request *r, struct hf_admin_answer *answer)
{
    struct conn *c = HF_CONTAINER_OF(r, struct conn, request);

    c->answer = *answer;
    answer->body = (struct hf_buf){0};
    hf_uv_call(c->admin->env, on_answered, c);
}

static void close_aborted(void *arg)
{
    struct hf_admin *a = arg;

    HF_LIST_EACH (struct conn, c, &a->conns, in_admin)
        if (atomic_load(&c->is_aborted))
            close_conn(c, false);
}

/* The call does not refer to the connection, which may be freed before it runs. */
void hf_admin_abort(struct hf_admin_request *r)
{
    struct conn *c = HF_CONTAINER_OF(r, struct conn, request);

    atomic_store(&c->is_aborted, true);
    hf_uv_call(c->admin->env, close_aborted, c->admin);
}

/* ---- requests ------------------------------------------------------------------------------------ */

static const char *terminate(struct hf_buf *text)
{
    *hf_buf_reserve(text, 1) = 0;
    return (const char *)text->data;
}

static const char *field(struct conn *c, enum hf_http_field name)
{
    return c->http.has_field[name] ? terminate(&c->http.fields[name]) : NULL;
}

static void take_head(struct conn *c)
{
    const struct hf_admin_site *site = c->admin->config.site;
    struct hf_admin_request *r = &c->request;

    hf_list_remove(&c->admin->conns, &c->in_admin);
    hf_list_append(&c->admin->conns, &c->in_admin);
    c->query = hf_buf_slice(&c->http.target);
    hf_http_recycle(&c->path);
    hf_http_unescape(&c->path, hf_http_cut(&c->query, '?'));
    r->url = terminate(&c->path);
    r->method = c->http.method == HF_HTTP_POST    ? HF_ADMIN_POST
                : c->http.method == HF_HTTP_OTHER ? HF_ADMIN_OTHER
                                                  : HF_ADMIN_GET;
    r->host = field(c, HF_HTTP_HOST);
    r->origin = field(c, HF_HTTP_ORIGIN);
    r->authorization = field(c, HF_HTTP_AUTHORIZATION);
    r->content_type = field(c, HF_HTTP_CONTENT_TYPE);
    r->if_none_match = field(c, HF_HTTP_IF_NONE_MATCH);
    r->is_forwarded = c->http.is_forwarded;
    r->is_too_long = false;
    c->body_bytes_max = is_for_site(c) ? site->body_bytes_max(site->data, r) : 0;
    if (c->http.expects_continue && !c->http.is_http_1_0)
        send_bytes(c, hf_slice_str("HTTP/1.1 100 Continue\r\n\r\n"));
}

/* Returns false if it needs more input. */
static bool read_request(struct conn *c, struct hf_slice *input)
{
    enum hf_http_progress progress = hf_http_parse(&c->http, input);

    /* The rest of such a body is read and dropped, because many clients read no response before they have sent it. */
    if (c->http.body.len > (c->request.is_too_long ? 0 : c->body_bytes_max)) {
        c->request.is_too_long = true;
        hf_buf_free(&c->http.body);
    }
    if (progress == HF_HTTP_HEAD) {
        take_head(c);
    } else if (progress == HF_HTTP_INVALID) {
        c->http.keeps_alive = false;
        respond_with_text(c, c->http.status, c->http.fault);
    } else if (progress == HF_HTTP_COMPLETE) {
        (is_for_site(c) ? serve_site : serve_page)(c);
    }
    return progress != HF_HTTP_MORE;
}

/* Writes and serves requests until the connection has to wait. Never frees it. */
static void advance(struct conn *c)
{
    struct hf_admin *a = c->admin;
    struct hf_slice input = hf_buf_slice(&c->in);

    while (!c->is_closing) {
        if (c->state == WRITING && hf_stream_queued(c->stream) == 0)
            continue_response(c);
        else if (c->state != READING || a->is_stopping || !read_request(c, &input))
            break;
    }
    if (!c->is_closing && c->state == READING && (c->has_ended || a->is_stopping))
        close_conn(c, true);
    if (c->is_closing)
        return;
    if (c->state == READING || c->state == WRITING)
        a->env->timer_start(a->env, &c->timer, SILENT_MS);
    if (input.len != 0) {
        hf_buf_consume(&c->in, c->in.len - input.len);
        hf_stream_read_stop(c->stream);
    } else {
        hf_http_recycle(&c->in);
        hf_stream_read_start(c->stream);
    }
}

/* ---- connections --------------------------------------------------------------------------------- */

static void on_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct conn *c = s->data;

    hf_buf_put(&c->in, bytes, n);
    advance(c);
}

static void on_drain(struct hf_stream *s)
{
    advance(s->data);
}

static void on_end(struct hf_stream *s)
{
    struct conn *c = s->data;

    c->has_ended = true;
    advance(c);
}

static void on_timeout(struct hf_timer *timer)
{
    struct conn *c = timer->data;

    if (c->state != AT_PAGE) {
        close_conn(c, false);
        return;
    }
    respond_with_text(c, 503, NO_ANSWER);
    advance(c);
}

/* A connection is spared for one turn, so that a burst of them cannot displace requests that have already arrived. */
static void make_room(struct hf_timer *timer)
{
    struct hf_admin *a = timer->data;

    HF_LIST_EACH (struct conn, c, &a->conns, in_admin) {
        bool is_full = !c->is_closing && a->n_open > a->connections_max - a->connections_max / 4;

        if (is_full && c->is_new)
            a->env->timer_start(a->env, timer, 0);
        else if (is_full && (c->state == READING || c->state == WRITING))
            close_conn(c, false);
        c->is_new = false;
    }
}

static void on_accept(void *data, struct hf_stream *s)
{
    static const struct hf_stream_events events = {
        .on_data = on_data, .on_drain = on_drain, .on_end = on_end, .on_close = on_close};
    struct hf_admin *a = data;
    struct conn *c = hf_calloc(1, sizeof *c);

    s->events = &events;
    s->data = c;
    c->admin = a;
    c->stream = s;
    c->is_new = c->http.is_tolerant = true;
    c->timer = (struct hf_timer){.data = c, .cb = on_timeout};
    c->request.is_encrypted = a->door.context != NULL;
    hf_stream_name(s, true, c->request.address, sizeof c->request.address);
    hf_list_append(&a->conns, &c->in_admin);
    a->n_open++;
    a->env->timer_start(a->env, &c->timer, SILENT_MS);
    if (!hf_timer_is_active(&a->room))
        a->env->timer_start(a->env, &a->room, 0);
}

static void on_tls_accept(void *data, struct hf_stream *s)
{
    hf_tls_door_take(&((struct hf_admin *)data)->door, s, hf_slice(NULL, 0));
}

static const struct hf_listener_events plain_events = {on_accept}, tls_events = {on_tls_accept};

/* ---- life ---------------------------------------------------------------------------------------- */

/* At most an eighth of the limit on open files. */
static unsigned connections_max(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur / 8 >= HF_ADMIN_CONNECTIONS_MAX)
        return HF_ADMIN_CONNECTIONS_MAX;
    return limit.rlim_cur / 8 < 8 ? 8 : (unsigned)(limit.rlim_cur / 8);
}

static void *run_thread(void *env)
{
    pthread_setname_np(pthread_self(), "hf-http");
    hf_uv_env_run(env);
    return NULL;
}

static void free_admin(struct hf_admin *a)
{
    hf_tls_close(a->door.tls);
    if (a->env != NULL)
        hf_uv_env_close(a->env);
    hf_tls_context_drop(a->door.context);
    for (size_t i = 0; i < HF_HTTP_PAGES; i++)
        clear_page(&a->pages[i]);
    hf_free(a);
}

int hf_admin_open(const struct hf_admin_config *config, struct hf_admin **out, char *why, size_t why_size)
{
    struct hf_admin *a = hf_calloc(1, sizeof *a);
    int rc = hf_uv_env_open(&a->env);

    a->config = *config;
    a->connections_max = connections_max();
    a->room = (struct hf_timer){.data = a, .cb = make_room};
    for (size_t i = 0; i < HF_HTTP_PAGES; i++)
        a->pages[i].admin = a;
    if (rc == 0 && config->tls != NULL) {
        a->door = (struct hf_tls_door){
            .context = hf_tls_context_share(config->tls),
            .events = &plain_events,
            .data = a,
            .plain_reply = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n"
                           "This port requires TLS: use https://\n"};
        rc = hf_tls_open(a->env, config->stats, &a->door.tls);
    }
    if (rc == 0)
        rc =
            a->env->listen(a->env, config->address, config->tls != NULL ? &tls_events : &plain_events, a, &a->listener);
    if (rc == 0)
        hf_uv_listener_prefer(a->listener); /* a failed health check would restart a node that is only busy */
    if (rc == 0 && pthread_create(&a->thread, NULL, run_thread, a->env) != 0)
        rc = HF_E_LIMIT;
    if (rc != 0) {
        snprintf(why, why_size, "cannot listen for %s on %.100s: %s", config->tls != NULL ? "HTTPS" : "HTTP",
                 config->address, rc == HF_E_INVALID ? "the address must be host:port" : hf_strerror(rc));
        free_admin(a);
        return rc;
    }
    *out = a;
    return 0;
}

struct change {
    struct hf_admin *admin;
    struct hf_tls_context *context;
};

static void on_change(void *arg)
{
    struct change *change = arg;

    hf_tls_context_drop(change->admin->door.context);
    change->admin->door.context = change->context;
    hf_free(change);
}

void hf_admin_use(struct hf_admin *a, struct hf_tls_context *cx)
{
    struct change *change;

    if (a->config.tls == NULL)
        return;
    change = hf_malloc(sizeof *change);
    *change = (struct change){a, hf_tls_context_share(cx)};
    hf_uv_call(a->env, on_change, change);
}

/* A response that its client is not reading gets only the time that a closing stream has. */
static void on_stop(void *arg)
{
    struct hf_admin *a = arg;

    a->is_stopping = true;
    a->env->listener_close(a->env, a->listener);
    hf_tls_door_close(&a->door);
    HF_LIST_EACH (struct conn, c, &a->conns, in_admin) {
        if (c->state == AT_PAGE)
            respond_with_text(c, 503, NO_ANSWER);
        while (c->state == WRITING && !c->is_closing && c->written != c->answer.body.len)
            send_bytes(c, take_part(c));
        if (c->state != AT_SITE)
            close_conn(c, true);
    }
    if (hf_list_is_empty(&a->conns))
        hf_uv_env_stop(a->env);
}

void hf_admin_close(struct hf_admin *a)
{
    if (a == NULL)
        return;
    hf_uv_call(a->env, on_stop, a);
    pthread_join(a->thread, NULL);
    free_admin(a);
}
