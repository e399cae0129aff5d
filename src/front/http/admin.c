/* admin.c: see admin.h. A few fixed pages; GET and HEAD only; nothing is read from a request but its path and the
 * arguments of /readyz. All that is below /ui goes to the site, while the library sets the connection aside.
 *
 * One thread of the library serves all connections and never waits. A page that the node has to make is made by a
 * thread of its own, while the library sets the connections that asked for it aside. */
#include "http/admin.h"

#include "base/address.h"
#include "base/assert.h"
#include "base/mem.h"

#include <microhttpd.h>
#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define TEXT_TYPE    "text/plain; charset=utf-8"
#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"
#define JSON_TYPE    "application/json"
#define READY_LEADER "/readyz?leader"
#define READY_VOTER  "/readyz?voter"
/* How long a connection may be silent. */
#define SILENT_S 10u

/* ---- what the threads share ---------------------------------------------------------------------- */

/* An open connection. */
struct visitor {
    struct visitor *prev, *next; /* by the last request, or the arrival */
    int fd;
    bool is_waiting; /* for a page of the node: the library cannot close it then */
    bool is_leaving;
};

struct request {
    struct request *next; /* that waits for the same page */
    struct MHD_Connection *connection;
    bool is_made;
    unsigned code;
    const char *type;
    struct hf_buf body;
    /* of the site */
    bool is_of_site;
    struct hf_admin_request site;
    struct hf_admin_answer answer;
    struct hf_buf upload;
    size_t upload_max;
};

/* A page that the loop thread has to make. */
struct node_page {
    const char *url;
    unsigned (*make)(const struct hf_admin *a, const char **type, struct hf_buf *body);
    struct hf_admin *a;
    pthread_t thread;
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t cond;
    struct request *waiting;
    bool is_closing;
};

#define NODE_PAGES 6

/* A socket to listen on, with the library's thread that serves it and what belongs to that thread. */
struct door {
    struct hf_admin *a;
    struct MHD_Daemon *daemon;
    bool is_encrypted;
    unsigned connections_max;
    struct visitor *oldest, *newest;
    unsigned n_visitors, n_waiting;
};

struct hf_admin {
    const struct hf_admin_ops *ops;
    const struct hf_admin_site *site;
    struct door doors[HF_LISTEN_SOCKETS_MAX]; /* one for each address to listen at */
    size_t n_doors;
    struct node_page pages[NODE_PAGES];
    unsigned n_threads;
};

/* ---- pages of the node --------------------------------------------------------------------------- */

static unsigned no_answer(struct hf_buf *body)
{
    body->len = 0;
    hf_buf_printf(body, "the node does not answer\n");
    return MHD_HTTP_SERVICE_UNAVAILABLE;
}

static unsigned make_readiness(const struct hf_admin *a, bool (*ask)(void *data, struct hf_buf *out), const char **type,
                               struct hf_buf *body)
{
    struct hf_buf text = {0};
    bool is_ready = ask(a->ops->data, &text);

    *type = TEXT_TYPE;
    if (is_ready)
        hf_buf_printf(body, text.len == 0 ? "ready" : "ready; ");
    else if (text.len == 0)
        hf_buf_printf(body, "the node does not answer");
    hf_buf_put(body, text.data, text.len);
    hf_buf_put_u8(body, '\n');
    hf_buf_free(&text);
    return is_ready ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
}

static unsigned make_ready(const struct hf_admin *a, const char **type, struct hf_buf *body)
{
    return make_readiness(a, a->ops->is_ready, type, body);
}

static unsigned make_ready_voter(const struct hf_admin *a, const char **type, struct hf_buf *body)
{
    return make_readiness(a, a->ops->is_ready_voter, type, body);
}

/* With this address as the whole body, it is of use to scripts as well. */
static unsigned make_leader(const struct hf_admin *a, const char **type, struct hf_buf *body)
{
    bool leads = a->ops->leads(a->ops->data, body);

    *type = TEXT_TYPE;
    if (body->len == 0)
        return no_answer(body);
    hf_buf_put_u8(body, '\n');
    return leads ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
}

static unsigned make_ready_leader(const struct hf_admin *a, const char **type, struct hf_buf *body)
{
    unsigned code = make_ready(a, type, body);
    struct hf_buf leader = {0};

    if (code == MHD_HTTP_OK && !a->ops->leads(a->ops->data, &leader)) {
        body->len = 0;
        hf_buf_printf(body, "ready, but not the leader\n");
        code = MHD_HTTP_SERVICE_UNAVAILABLE;
    }
    hf_buf_free(&leader);
    return code;
}

static unsigned make_metrics(const struct hf_admin *a, const char **type, struct hf_buf *body)
{
    *type = METRICS_TYPE;
    if (a->ops->metrics(a->ops->data, body))
        return MHD_HTTP_OK;
    *type = TEXT_TYPE;
    return no_answer(body);
}

static unsigned make_status(const struct hf_admin *a, const char **type, struct hf_buf *body)
{
    *type = JSON_TYPE;
    if (a->ops->status_json(a->ops->data, body))
        return MHD_HTTP_OK;
    *type = TEXT_TYPE;
    return no_answer(body);
}

static const struct node_page node_pages[NODE_PAGES] = {
    {.url = "/readyz", .make = make_ready},  {.url = READY_LEADER, .make = make_ready_leader},
    {.url = "/leader", .make = make_leader}, {.url = "/metrics", .make = make_metrics},
    {.url = "/status", .make = make_status}, {.url = READY_VOTER, .make = make_ready_voter},
};

/* Blocks until somebody waits, then takes all. NULL: the end. */
static struct request *take_waiting(struct node_page *p)
{
    struct request *r;

    pthread_mutex_lock(&p->lock);
    while (p->waiting == NULL && !p->is_closing)
        pthread_cond_wait(&p->cond, &p->lock);
    r = p->waiting;
    p->waiting = NULL;
    pthread_mutex_unlock(&p->lock);
    return r;
}

/* Makes the page once for all who wait, so that slow answers of the loop don't add up. */
static void *page_main(void *arg)
{
    struct node_page *p = arg;
    struct request *r, *next;

    pthread_setname_np(pthread_self(), "hf-http-page");
    while ((r = take_waiting(p)) != NULL) {
        struct hf_buf body = {0};
        const char *type;
        unsigned code = p->make(p->a, &type, &body);

        for (; r != NULL; r = next) {
            next = r->next;
            r->code = code;
            r->type = type;
            hf_buf_put(&r->body, body.data, body.len);
            r->is_made = true;
            MHD_resume_connection(r->connection); /* from here on r is the HTTP thread's */
        }
        hf_buf_free(&body);
    }
    return NULL;
}

/* False: the node is closing. */
static bool wait_for_page(struct node_page *p, struct request *r)
{
    bool is_closing;

    pthread_mutex_lock(&p->lock);
    is_closing = p->is_closing;
    if (!is_closing) {
        MHD_suspend_connection(r->connection);
        r->next = p->waiting;
        p->waiting = r;
        pthread_cond_signal(&p->cond);
    }
    pthread_mutex_unlock(&p->lock);
    return !is_closing;
}

static int open_pages(struct hf_admin *a)
{
    for (; a->n_threads < NODE_PAGES; a->n_threads++) {
        struct node_page *p = &a->pages[a->n_threads];

        *p = node_pages[a->n_threads];
        p->a = a;
        pthread_mutex_init(&p->lock, NULL);
        pthread_cond_init(&p->cond, NULL);
        if (pthread_create(&p->thread, NULL, page_main, p) != 0) {
            pthread_cond_destroy(&p->cond);
            pthread_mutex_destroy(&p->lock);
            return HF_E_LIMIT;
        }
    }
    return 0;
}

/* Answers who waits. Nobody can wait afterwards. */
static void end_pages(struct hf_admin *a)
{
    for (unsigned i = 0; i < a->n_threads; i++) {
        struct node_page *p = &a->pages[i];

        pthread_mutex_lock(&p->lock);
        p->is_closing = true;
        pthread_cond_signal(&p->cond);
        pthread_mutex_unlock(&p->lock);
    }
    for (unsigned i = 0; i < a->n_threads; i++)
        pthread_join(a->pages[i].thread, NULL);
}

static void free_admin(struct hf_admin *a)
{
    for (unsigned i = 0; i < a->n_threads; i++) {
        pthread_cond_destroy(&a->pages[i].cond);
        pthread_mutex_destroy(&a->pages[i].lock);
    }
    hf_free(a);
}

/* ---- connections --------------------------------------------------------------------------------- */

static void unlink_visitor(struct door *d, struct visitor *v)
{
    *(v->prev != NULL ? &v->prev->next : &d->oldest) = v->next;
    *(v->next != NULL ? &v->next->prev : &d->newest) = v->prev;
}

static void link_visitor(struct door *d, struct visitor *v)
{
    v->next = NULL;
    v->prev = d->newest;
    *(v->prev != NULL ? &v->prev->next : &d->oldest) = v;
    d->newest = v;
}

/* At its limit the library accepts nobody until a connection ends by itself. So it must not come to that: with three
 * quarters open, each new one closes the one that has been silent for longest. */
static void make_room(struct door *d)
{
    struct visitor *v = d->oldest;

    if (d->n_visitors <= d->connections_max - d->connections_max / 4)
        return;
    while (v != NULL && (v->is_waiting || v->is_leaving))
        v = v->next;
    if (v == NULL)
        return;
    v->is_leaving = true;
    shutdown(v->fd, SHUT_RDWR); /* the library sees the end, and closes */
}

static void on_connection(void *data, struct MHD_Connection *connection, void **context,
                          enum MHD_ConnectionNotificationCode what)
{
    struct door *d = data;
    struct visitor *v = *context;

    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        v = hf_calloc(1, sizeof *v);
        v->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        *context = v;
        link_visitor(d, v);
        d->n_visitors++;
        make_room(d);
    } else if (v != NULL) {
        unlink_visitor(d, v);
        d->n_visitors--;
        hf_free(v);
        *context = NULL;
    }
}

static struct visitor *visitor_of(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

static void set_waiting(struct door *d, struct MHD_Connection *connection, bool is_waiting)
{
    struct visitor *v = visitor_of(connection);

    if (v->is_waiting != is_waiting)
        d->n_waiting += is_waiting ? 1u : -1u;
    v->is_waiting = is_waiting;
}

/* ---- requests ------------------------------------------------------------------------------------ */

static enum MHD_Result answer(struct MHD_Connection *connection, unsigned code, const char *type,
                              const struct hf_buf *body)
{
    struct MHD_Response *r = MHD_create_response_from_buffer(body->len, body->data, MHD_RESPMEM_MUST_COPY);
    enum MHD_Result rc;

    if (!r)
        return MHD_NO;
    MHD_add_response_header(r, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    MHD_add_response_header(r, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    if (code == MHD_HTTP_METHOD_NOT_ALLOWED)
        MHD_add_response_header(r, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
    rc = MHD_queue_response(connection, code, r);
    MHD_destroy_response(r);
    return rc;
}

/* Pages that need nobody. */
static unsigned own_page(const char *url, struct hf_buf *body)
{
    if (strcmp(url, "/healthz") == 0) {
        hf_buf_printf(body, "ok\n");
        return MHD_HTTP_OK;
    }
    if (strcmp(url, "/") == 0) {
        hf_buf_printf(body, "Holdfast " HF_VERSION
                            "\n/metrics\n/healthz\n/readyz\n/readyz?leader\n/readyz?voter\n/leader\n/status\n/ui\n");
        return MHD_HTTP_OK;
    }
    hf_buf_printf(body, "not found\n");
    return MHD_HTTP_NOT_FOUND;
}

/* With a value behind it or not. */
static bool has_argument(struct MHD_Connection *connection, const char *name)
{
    return MHD_lookup_connection_value_n(connection, MHD_GET_ARGUMENT_KIND, name, strlen(name), NULL, NULL) == MHD_YES;
}

/* True: the answer is in r. False: the page is being made, and the library asks again then. */
static bool make_answer(struct door *d, struct request *r, const char *url, const char *method)
{
    struct node_page *p = NULL;

    r->type = TEXT_TYPE;
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0) {
        hf_buf_printf(&r->body, "only GET and HEAD\n");
        r->code = MHD_HTTP_METHOD_NOT_ALLOWED;
        return true;
    }
    if (strcmp(url, "/readyz") == 0 && has_argument(r->connection, "leader"))
        url = READY_LEADER;
    else if (strcmp(url, "/readyz") == 0 && has_argument(r->connection, "voter"))
        url = READY_VOTER;
    for (unsigned i = 0; i < NODE_PAGES; i++)
        if (strcmp(url, d->a->pages[i].url) == 0)
            p = &d->a->pages[i];
    if (p == NULL) {
        r->code = own_page(url, &r->body);
        return true;
    }
    /* Half of the connections stay for those who do not wait. */
    if (d->n_waiting < d->connections_max / 2 && wait_for_page(p, r)) {
        set_waiting(d, r->connection, true);
        return false;
    }
    r->code = no_answer(&r->body);
    return true;
}

/* ---- the site ------------------------------------------------------------------------------------ */

static bool is_of_site(const struct hf_admin *a, const char *url)
{
    return a->site != NULL && strncmp(url, "/ui", 3) == 0 && (url[3] == 0 || url[3] == '/');
}

/* "host:port" of the other end. Of an encrypted one hf_admin_take was told. */
static void find_address(struct MHD_Connection *connection, char out[HF_ADMIN_ADDRESS_BYTES])
{
    const struct sockaddr *sa = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    static const char mapped[] = "::ffff:"; /* IPv4 on a socket for both */
    char host[HF_ADMIN_ADDRESS_BYTES - 10], port[8];
    socklen_t size = sa->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);

    *out = 0;
    if (sa->sa_family == AF_UNIX)
        snprintf(out, HF_ADMIN_ADDRESS_BYTES, "%.79s", ((const struct sockaddr_un *)(const void *)sa)->sun_path);
    else if (getnameinfo(sa, size, host, sizeof host, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) != 0)
        return;
    else if (strncmp(host, mapped, sizeof mapped - 1) == 0 && strchr(host, '.') != NULL)
        snprintf(out, HF_ADMIN_ADDRESS_BYTES, "%s:%s", host + sizeof mapped - 1, port);
    else
        snprintf(out, HF_ADMIN_ADDRESS_BYTES, strchr(host, ':') != NULL ? "[%s]:%s" : "%s:%s", host, port);
}

static const char *header(struct MHD_Connection *connection, const char *name)
{
    return MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
}

static void begin_of_site(struct door *d, struct request *r, const char *url, const char *method)
{
    struct MHD_Connection *c = r->connection;
    struct hf_admin_request *site = &r->site;

    r->is_of_site = true;
    site->url = url;
    site->method = strcmp(method, MHD_HTTP_METHOD_POST) == 0 ? HF_ADMIN_POST : HF_ADMIN_OTHER;
    if (strcmp(method, MHD_HTTP_METHOD_GET) == 0 || strcmp(method, MHD_HTTP_METHOD_HEAD) == 0)
        site->method = HF_ADMIN_GET;
    site->host = header(c, MHD_HTTP_HEADER_HOST);
    site->origin = header(c, "Origin");
    site->authorization = header(c, MHD_HTTP_HEADER_AUTHORIZATION);
    site->content_type = header(c, MHD_HTTP_HEADER_CONTENT_TYPE);
    site->if_none_match = header(c, MHD_HTTP_HEADER_IF_NONE_MATCH);
    site->is_encrypted = d->is_encrypted;
    site->is_forwarded = header(c, "Forwarded") != NULL || header(c, "X-Forwarded-For") != NULL ||
                         header(c, "X-Forwarded-Host") != NULL || header(c, "X-Real-IP") != NULL ||
                         header(c, MHD_HTTP_HEADER_VIA) != NULL;
    find_address(c, site->address);
    r->upload_max = d->a->site->body_bytes_max(d->a->site->data, site);
}

static void take_upload(struct request *r, const char *bytes, size_t n)
{
    if (!r->is_of_site || r->site.is_too_long)
        return;
    if (n <= r->upload_max - r->upload.len) {
        hf_buf_put(&r->upload, bytes, n);
    } else {
        r->site.is_too_long = true;
        hf_buf_free(&r->upload);
    }
}

void hf_admin_answer(struct hf_admin_request *site, struct hf_admin_answer *with)
{
    struct request *r = HF_CONTAINER_OF(site, struct request, site);

    r->answer = *with;
    memset(&with->body, 0, sizeof with->body);
    r->is_made = true;
    MHD_resume_connection(r->connection); /* from here on r is the HTTP thread's */
}

/* As many may wait for the site as for the pages of the node. */
static void ask_site(struct door *d, struct request *r)
{
    if (d->n_waiting >= d->connections_max / 2) {
        r->answer = (struct hf_admin_answer){.code = MHD_HTTP_SERVICE_UNAVAILABLE, .type = JSON_TYPE};
        hf_buf_printf(&r->answer.body, "{\"error\":\"too many requests at once\"}");
        r->is_made = true;
        return;
    }
    set_waiting(d, r->connection, true);
    r->site.body = hf_buf_slice(&r->upload);
    MHD_suspend_connection(r->connection);
    d->a->site->ask(d->a->site->data, &r->site);
}

static enum MHD_Result answer_of_site(struct request *r)
{
    struct hf_admin_answer *a = &r->answer;
    struct MHD_Response *response =
        MHD_create_response_from_buffer_with_free_callback(a->body.len, a->body.data, hf_free);
    enum MHD_Result rc;

    if (!response)
        return MHD_NO;
    memset(&a->body, 0, sizeof a->body);
    if (a->type != NULL)
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, a->type);
    MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, a->etag != NULL ? "no-cache" : "no-store");
    if (a->etag != NULL)
        MHD_add_response_header(response, MHD_HTTP_HEADER_ETAG, a->etag);
    for (const struct hf_admin_header *h = a->headers; h != NULL && h->name != NULL; h++)
        MHD_add_response_header(response, h->name, h->value);
    rc = MHD_queue_response(r->connection, a->code, response);
    MHD_destroy_response(response);
    return rc;
}

/* ---- the library's callbacks --------------------------------------------------------------------- */

static enum MHD_Result on_request(void *data, struct MHD_Connection *connection, const char *url, const char *method,
                                  const char *version, const char *upload, size_t *upload_size, void **state)
{
    struct door *d = data;
    struct request *r = *state;

    (void)version;
    if (r == NULL) { /* headers read; answer when the body has arrived, which only the site looks at */
        struct visitor *v = visitor_of(connection);

        unlink_visitor(d, v);
        link_visitor(d, v);
        r = hf_calloc(1, sizeof *r);
        r->connection = connection;
        *state = r;
        if (is_of_site(d->a, url))
            begin_of_site(d, r, url, method);
        return MHD_YES;
    }
    if (*upload_size > 0) {
        take_upload(r, upload, *upload_size);
        *upload_size = 0;
        return MHD_YES;
    }
    if (r->is_of_site && !r->is_made)
        ask_site(d, r);
    if (r->is_of_site && !r->is_made)
        return MHD_YES;
    if (r->is_made)
        set_waiting(d, connection, false);
    else if (!make_answer(d, r, url, method))
        return MHD_YES;
    return r->is_of_site ? answer_of_site(r) : answer(connection, r->code, r->type, &r->body);
}

static void on_completed(void *data, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode how)
{
    struct request *r = *state;

    (void)how;
    if (r == NULL)
        return;
    set_waiting(data, connection, false);
    hf_buf_free(&r->body);
    hf_buf_free(&r->upload);
    hf_buf_free(&r->answer.body);
    hf_free(r);
    *state = NULL;
}

/* ---- life ---------------------------------------------------------------------------------------- */

/* No more than an eighth of the files that may be open. */
static unsigned connections_max(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur / 8 >= HF_ADMIN_CONNECTIONS_MAX)
        return HF_ADMIN_CONNECTIONS_MAX;
    return limit.rlim_cur / 8 < 8 ? 8 : (unsigned)(limit.rlim_cur / 8);
}

/* fd is the library's from now on, unless this fails; MHD_INVALID_SOCKET: it listens nowhere. */
static bool open_door(struct hf_admin *a, int fd)
{
    struct door *d = &a->doors[a->n_doors];

    d->a = a;
    d->is_encrypted = fd == MHD_INVALID_SOCKET;
    d->connections_max = connections_max();
    d->daemon = MHD_start_daemon(
        MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_AUTO | MHD_ALLOW_SUSPEND_RESUME |
            (fd == MHD_INVALID_SOCKET ? MHD_USE_NO_LISTEN_SOCKET : 0),
        0, NULL, NULL, on_request, d, MHD_OPTION_CONNECTION_LIMIT, d->connections_max, MHD_OPTION_CONNECTION_TIMEOUT,
        SILENT_S, MHD_OPTION_NOTIFY_CONNECTION, on_connection, d, MHD_OPTION_NOTIFY_COMPLETED, on_completed, d,
        fd == MHD_INVALID_SOCKET ? MHD_OPTION_END : MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_END);
    if (d->daemon != NULL)
        a->n_doors++;
    return d->daemon != NULL;
}

int hf_admin_open(const char *address, const struct hf_admin_ops *ops, const struct hf_admin_site *site,
                  struct hf_admin **out, char *why, size_t why_size)
{
    /* Sockets of our own: the library does not always tell why it could not make one. */
    struct hf_listen_sockets sockets = {.n = 1, .fd = {MHD_INVALID_SOCKET}};
    struct hf_admin *a;
    int rc = address != NULL ? hf_listen_open(address, SOMAXCONN, &sockets) : 0;

    if (rc == HF_E_INVALID) {
        snprintf(why, why_size, "cannot understand the HTTP address %.100s: it must be host:port", address);
        return rc;
    }
    if (rc < 0) {
        snprintf(why, why_size, "cannot listen for HTTP on %.100s: %s", address, hf_strerror(rc));
        return rc;
    }
    a = hf_calloc(1, sizeof *a);
    a->ops = ops;
    a->site = site;
    rc = open_pages(a);
    while (rc == 0 && sockets.n > 0 && open_door(a, sockets.fd[sockets.n - 1]))
        sockets.n--;
    if (sockets.n > 0) {
        snprintf(why, why_size, "cannot start the HTTP server on %.100s", address != NULL ? address : "no address");
        while (address != NULL && sockets.n > 0)
            close(sockets.fd[--sockets.n]);
        hf_admin_close(a);
        return HF_E_SYS;
    }
    *out = a;
    return 0;
}

void hf_admin_take(struct hf_admin *a, int fd, const char *address)
{
    struct sockaddr_un from = {.sun_family = AF_UNIX};

    snprintf(from.sun_path, sizeof from.sun_path, "%s", address);
    /* When it refuses, it has closed the socket. */
    (void)MHD_add_connection(a->doors[0].daemon, fd, (const struct sockaddr *)&from, sizeof from);
}

void hf_admin_close(struct hf_admin *a)
{
    if (!a)
        return;
    end_pages(a); /* the library cannot stop while a connection is set aside */
    while (a->n_doors > 0)
        MHD_stop_daemon(a->doors[--a->n_doors].daemon);
    free_admin(a);
}
