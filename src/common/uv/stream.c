/* stream.c: TCP streams, both incoming (from listener.c) and outgoing, and incoming streams of Unix sockets.
 *
 *     RESOLVING -> CONNECTING <-> RETRYING        outgoing only; RETRYING closes the failed socket and tries the
 *          |           |              |           next address of the name, each with the full time limit
 *          |           v              |
 *          |         OPEN -> FLUSHING |           FLUSHING: closed by its owner, but still sending queued output
 *          v           v        v     v
 *          +--------> CLOSING <-------+           libuv closes the handle; on_close is called; the stream is freed
 *
 * on_close is called only from the close callback of the handle, so it comes once, last, and never from within a call
 * of the owner.
 *
 * Output that uv_try_write does not accept is appended to `out`. While a uv_write of `sending` is in progress, further
 * output collects in `out`; when the write completes, the two buffers are swapped. */
#include "uv/internal.h"
#include "uv/io.h"

#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define KEEPALIVE_S       15
#define USER_TIMEOUT_MS   10000
#define FLUSH_MS_MAX      2000
#define RESOLVE_MS_MAX    60000        /* then the owner hears that there is no address; the look-up itself goes on */
#define PROVEN_MS         2000         /* a connection that ends sooner says nothing good about the address */
#define BUF_KEEP_BYTES    (256 * 1024) /* a burst larger than this gives its memory back */
#define ALL_KEEP_BYTES    (16u << 20)  /* many streams share this instead */
#define DISCARD_BYTES_MAX (1 << 20)
#define LATE_BYTES_MAX    4096                   /* after the stint of input, a paced stream that has more is parked */
#define ITEM_BYTES        64                     /* of that stint */
#define UNPARKED_BYTES    (4 * HF_UV_READ_BYTES) /* in each turn */

enum stream_state {
    STREAM_RESOLVING,
    STREAM_CONNECTING,
    STREAM_RETRYING,
    STREAM_OPEN,
    STREAM_FLUSHING,
    STREAM_CLOSING
};

/* What an outgoing stream knows of where it goes. */
struct dialing {
    struct hf_uv_name *name; /* NULL: the address was a number */
    struct hf_uv_name_wait wait;
    struct stream *st;
    uint16_t port;
    uint64_t timeout_ms; /* for each address */
    uint64_t opened_ms;
    struct hf_uv_addresses addresses;
    size_t next;
};

struct stream {
    struct hf_stream pub; /* first: the pointer that others hold */
    struct uv_env *e;
    struct hf_list_node in_env; /* until CLOSING */
    struct hf_list_node in_parked;
    enum stream_state state;
    int rc; /* for on_close */
    uv_tcp_t tcp;
    uv_connect_t connect;
    uv_write_t write;
    struct hf_timer deadline;   /* of looking up, then of each address, later of flushing */
    struct dialing *dialing;    /* outgoing only */
    struct hf_buf out, sending; /* sending.len > 0 = a uv_write is on its way */
    struct hf_uv_watch *watch;
    bool wants_input;
    bool is_reading;
    bool is_paced;
    bool is_unix;       /* of a Unix socket with a path */
    bool has_ended;     /* the other side sends nothing more, and on_end was told so */
    int parked_bytes;   /* unless 0, its next read needs no turn */
    size_t unconfirmed; /* when it was closed */
};

static const struct hf_stream_ops stream_ops;
static void continue_close(struct stream *st);

static struct stream *stream_of(struct hf_stream *s)
{
    return (struct stream *)(void *)s;
}

struct hf_stream *hf_uv_stream_public(struct stream *st)
{
    return &st->pub;
}

/* ---- life ---------------------------------------------------------------------------------------- */

static void connect_next(struct stream *st);

static void on_tcp_closed(uv_handle_t *handle)
{
    struct stream *st = handle->data;

    if (st->state == STREAM_RETRYING) {
        connect_next(st);
        return;
    }
    HF_ASSERT(st->state == STREAM_CLOSING);
    hf_loopwork_enter(st->pub.events->on_close);
    st->pub.events->on_close(&st->pub, st->rc);
    hf_buf_free(&st->out);
    hf_buf_free(&st->sending);
    hf_free(st->dialing);
    hf_free(st);
}

/* Lets go of the name, and tells it what became of the addresses: where there was no connection is tried last the next
 * time. So is one that takes connections and then ends them, since it may belong to somebody else. */
static void leave_name(struct stream *st)
{
    struct dialing *d = st->dialing;
    uint64_t now = st->e->env.boot_ms(&st->e->env);

    if (d == NULL || d->name == NULL)
        return;
    hf_uv_name_leave(d->name, &d->wait);
    for (size_t i = 0; i < d->next; i++) {
        bool is_good = i == d->next - 1 && d->opened_ms != 0 && now - d->opened_ms >= PROVEN_MS;

        hf_uv_name_judge(d->name, &d->addresses.at[i], is_good);
    }
    hf_uv_name_put(d->name);
    d->name = NULL;
}

static size_t stream_queued(struct hf_stream *s)
{
    const struct stream *st = stream_of(s);
    size_t n = st->out.len;

    /* libuv counts down what the kernel takes of a large write. */
    if (st->sending.len > 0)
        n += uv_stream_get_write_queue_size((const uv_stream_t *)&st->tcp);
    return n;
}

/* What the kernel has of it counts until the other machine has confirmed it, also after that has ended the connection.
 */
static size_t count_unconfirmed(struct stream *st)
{
    int n = 0;
    uv_os_fd_t fd;

    if (st->is_unix) /* the kernel puts output directly into the other side's queue, and cannot take it back */
        return stream_queued(&st->pub);
    if (uv_fileno((uv_handle_t *)&st->tcp, &fd) != 0 || ioctl(fd, SIOCOUTQ, &n) != 0)
        return 0;
    return stream_queued(&st->pub) + (size_t)n;
}

/* The only way to CLOSING. Does nothing the second time. */
static void begin_close(struct stream *st, int rc)
{
    bool is_handle_closing = st->state == STREAM_RETRYING;

    if (st->state == STREAM_CLOSING)
        return;
    st->unconfirmed += count_unconfirmed(st);
    if (st->watch != NULL)
        st->watch->cb(st->watch, st->unconfirmed);
    st->watch = NULL;
    st->state = STREAM_CLOSING;
    st->rc = rc;
    st->is_reading = false;
    hf_list_remove(&st->e->streams, &st->in_env);
    if (hf_list_holds(&st->e->parked, &st->in_parked))
        hf_list_remove(&st->e->parked, &st->in_parked);
    st->e->n_streams--;
    hf_timer_heap_remove(&st->e->timers, &st->deadline);
    leave_name(st);
    if (!is_handle_closing)
        uv_close((uv_handle_t *)&st->tcp, on_tcp_closed);
}

static struct stream *stream_new(struct uv_env *e, enum stream_state state)
{
    struct stream *st = hf_calloc(1, sizeof(*st));
    int rc = uv_tcp_init(&e->loop, &st->tcp); /* makes no socket yet, cannot fail */

    HF_ASSERT(rc == 0);
    st->pub.ops = &stream_ops;
    st->pub.env = &e->env;
    st->e = e;
    st->state = state;
    st->tcp.data = st;
    st->wants_input = true;
    hf_list_prepend(&e->streams, &st->in_env);
    e->n_streams++;
    return st;
}

/* None of these is worth losing a connection for. Only streams that we dialed (to other nodes) give up on
 * unacknowledged bytes: the same limit would disconnect a client that does not read its replies for a while. */
static void set_options(struct stream *st, bool is_outgoing)
{
    unsigned timeout_ms = USER_TIMEOUT_MS;
    uv_os_fd_t fd;

    uv_tcp_nodelay(&st->tcp, 1);
    uv_tcp_keepalive(&st->tcp, 1, KEEPALIVE_S);
    if (is_outgoing && uv_fileno((uv_handle_t *)&st->tcp, &fd) == 0)
        setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
}

/* ---- input --------------------------------------------------------------------------------------- */

static bool must_park(struct stream *st)
{
    uv_os_fd_t fd;
    int n = 0;

    if (st->is_paced && st->e->input.is_over && st->parked_bytes == 0 && uv_fileno((uv_handle_t *)&st->tcp, &fd) == 0)
        (void)ioctl(fd, FIONREAD, &n);
    st->parked_bytes = n <= LATE_BYTES_MAX ? 0 : n < HF_UV_READ_BYTES ? n : HF_UV_READ_BYTES;
    return st->parked_bytes != 0;
}

/* An empty buffer makes libuv report UV_ENOBUFS instead of reading. */
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct stream *st = handle->data;

    (void)suggested;
    *buf = uv_buf_init((char *)st->e->read_buf, must_park(st) ? 0 : HF_UV_READ_BYTES);
}

static void update_reading(struct stream *st);

static void on_read(uv_stream_t *handle, ssize_t n, const uv_buf_t *buf)
{
    struct stream *st = handle->data;

    if (n > 0) {
        hf_loopwork_enter(st->pub.events->on_data);
        st->pub.events->on_data(&st->pub, (const uint8_t *)buf->base, (size_t)n);
        if (st->is_paced)
            (void)hf_stint_count(&st->e->input, &st->e->env, (size_t)n / ITEM_BYTES);
    } else if (n == UV_ENOBUFS && st->parked_bytes != 0) {
        hf_list_append(&st->e->parked, &st->in_parked);
        update_reading(st);
    } else if (n == UV_EOF && st->pub.events->on_end != NULL) {
        st->has_ended = true;
        st->is_reading = false;
        uv_read_stop((uv_stream_t *)&st->tcp);
        hf_loopwork_enter(st->pub.events->on_end);
        st->pub.events->on_end(&st->pub);
    } else if (n < 0) {
        begin_close(st, n == UV_EOF ? 0 : hf_uv_err_to_hf((int)n));
    }
}

static void update_reading(struct stream *st)
{
    bool should =
        st->wants_input && !st->has_ended && st->state == STREAM_OPEN && !hf_list_holds(&st->e->parked, &st->in_parked);
    int rc;

    if (should == st->is_reading)
        return;
    st->is_reading = should;
    if (!should) {
        uv_read_stop((uv_stream_t *)&st->tcp);
        return;
    }
    rc = uv_read_start((uv_stream_t *)&st->tcp, on_alloc, on_read);
    if (rc != 0)
        begin_close(st, hf_uv_err_to_hf(rc));
}

void hf_uv_streams_begin_turn(struct uv_env *e)
{
    e->input = (struct hf_stint){0};
    for (int bytes = 0; bytes < UNPARKED_BYTES && !hf_list_is_empty(&e->parked);) {
        struct stream *st = HF_LIST_POP(struct stream, &e->parked, in_parked);

        bytes += st->parked_bytes;
        update_reading(st);
    }
}

void hf_io_pace(struct hf_stream *s)
{
    while (s->under != NULL)
        s = s->under;
    if (s->ops == &stream_ops)
        stream_of(s)->is_paced = true;
}

static void stream_read_stop(struct hf_stream *s)
{
    stream_of(s)->wants_input = false;
    update_reading(stream_of(s));
}

static void stream_read_start(struct hf_stream *s)
{
    stream_of(s)->wants_input = true;
    update_reading(stream_of(s));
}

bool hf_uv_socket_has_hung_up(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLRDHUP}, 1, 0) == 1;
}

bool hf_uv_stream_has_hung_up(struct hf_stream *s)
{
    uv_os_fd_t fd;

    return s->ops == &stream_ops && uv_fileno((uv_handle_t *)&stream_of(s)->tcp, &fd) == 0 &&
           hf_uv_socket_has_hung_up(fd);
}

/* ---- output -------------------------------------------------------------------------------------- */

static void on_written(uv_write_t *req, int status);

static void send_out(struct stream *st)
{
    struct hf_buf empty = st->sending;
    uv_buf_t buf;
    int rc;

    HF_ASSERT(st->sending.len == 0);
    if (st->out.len == 0)
        return;
    st->sending = st->out;
    st->out = empty;
    buf.base = (char *)st->sending.data;
    buf.len = st->sending.len; /* uv_buf_init would count in 32 bits */
    hf_loopwork_count(HF_LOOPWORK_SYSCALL_ITEMS);
    rc = uv_write(&st->write, (uv_stream_t *)&st->tcp, &buf, 1, on_written);
    if (rc != 0) {
        st->unconfirmed += st->sending.len;
        st->sending.len = 0;
        begin_close(st, hf_uv_err_to_hf(rc));
    }
}

static void shrink(const struct stream *st, struct hf_buf *b)
{
    if (b->len == 0 && (b->cap > BUF_KEEP_BYTES || b->cap * st->e->n_streams > ALL_KEEP_BYTES))
        hf_buf_free(b);
}

static void on_written(uv_write_t *req, int status)
{
    struct stream *st = HF_CONTAINER_OF(req, struct stream, write);

    hf_loopwork_enter(on_written);
    if (status != 0 && st->state != STREAM_CLOSING)
        st->unconfirmed += st->sending.len;
    st->sending.len = 0;
    shrink(st, &st->sending);
    if (st->state == STREAM_CLOSING)
        return;
    if (status != 0) {
        begin_close(st, st->state == STREAM_FLUSHING ? 0 : hf_uv_err_to_hf(status));
        return;
    }
    if (st->out.len > 0) {
        send_out(st);
        return;
    }
    if (st->state == STREAM_FLUSHING)
        continue_close(st);
    else if (st->pub.events->on_drain != NULL)
        st->pub.events->on_drain(&st->pub);
}

static int stream_write_two(struct hf_stream *s, struct hf_slice first, struct hf_slice second)
{
    struct stream *st = stream_of(s);
    bool is_idle = st->state == STREAM_OPEN && st->sending.len == 0 && st->out.len == 0;
    size_t n = first.len + second.len, sent = 0;

    if (st->state == STREAM_FLUSHING || st->state == STREAM_CLOSING)
        return HF_E_CLOSED;
    if (is_idle && n != 0) {
        /* Linux writes less than 2 GiB in one call, so the result fits. */
        const uv_buf_t bufs[] = {{(char *)first.ptr, first.len}, {(char *)second.ptr, second.len}};
        int rc = uv_try_write((uv_stream_t *)&st->tcp, bufs, second.len != 0 ? 2 : 1);

        if (rc < 0 && rc != UV_EAGAIN) {
            st->unconfirmed += n;
            begin_close(st, hf_uv_err_to_hf(rc)); /* reported by on_close */
            return 0;
        }
        sent = rc > 0 ? (size_t)rc : 0;
        hf_loopwork_count(HF_LOOPWORK_SYSCALL_ITEMS + sent / HF_LOOPWORK_ITEM_BYTES);
    }
    if (sent == n)
        return 0;
    if (sent < first.len)
        hf_buf_put(&st->out, first.ptr + sent, first.len - sent);
    sent = sent > first.len ? sent - first.len : 0;
    if (sent < second.len)
        hf_buf_put(&st->out, second.ptr + sent, second.len - sent);
    if (is_idle)
        send_out(st);
    return 0;
}

static int stream_write(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    return stream_write_two(s, hf_slice(bytes, n), hf_slice(NULL, 0));
}

static int stream_give(struct hf_stream *s, struct hf_buf *bytes)
{
    struct stream *st = stream_of(s);
    struct hf_buf empty = st->out;

    if (st->state != STREAM_OPEN || st->out.len != 0)
        return stream_write(s, bytes->data, bytes->len);
    st->out = *bytes;
    *bytes = empty;
    if (st->sending.len == 0)
        send_out(st);
    return 0;
}

/* ---- opening ------------------------------------------------------------------------------------- */

static void finish_open(struct stream *st)
{
    hf_timer_heap_remove(&st->e->timers, &st->deadline);
    st->dialing->opened_ms = st->e->env.boot_ms(&st->e->env);
    st->state = STREAM_OPEN;
    set_options(st, true);
    send_out(st); /* what was written while connecting */
    if (st->state == STREAM_OPEN && st->pub.events->on_open != NULL)
        st->pub.events->on_open(&st->pub);
    update_reading(st); /* does nothing when on_open closed it */
}

static void connect_failed(struct stream *st, int rc)
{
    if (st->dialing->next == st->dialing->addresses.n) {
        begin_close(st, rc);
        return;
    }
    hf_timer_heap_remove(&st->e->timers, &st->deadline);
    st->state = STREAM_RETRYING;
    uv_close((uv_handle_t *)&st->tcp, on_tcp_closed);
}

static void on_connected(uv_connect_t *req, int status)
{
    struct stream *st = HF_CONTAINER_OF(req, struct stream, connect);

    hf_loopwork_enter(on_connected);
    if (st->state != STREAM_CONNECTING)
        return; /* canceled by closing the handle */
    if (status == 0)
        finish_open(st);
    else
        connect_failed(st, hf_uv_err_to_hf(status));
}

static void connect_next(struct stream *st)
{
    struct dialing *d = st->dialing;
    struct sockaddr_storage addr = d->addresses.at[d->next++];
    int rc;

    if (st->state == STREAM_RETRYING) {
        rc = uv_tcp_init(&st->e->loop, &st->tcp);
        HF_ASSERT(rc == 0);
        st->tcp.data = st;
    }
    st->state = STREAM_CONNECTING;
    st->e->env.timer_start(&st->e->env, &st->deadline, d->timeout_ms);
    hf_uv_address_set_port(&addr, d->port);
    rc = uv_tcp_connect(&st->connect, &st->tcp, (const struct sockaddr *)&addr, on_connected);
    if (rc != 0)
        connect_failed(st, hf_uv_err_to_hf(rc));
}

/* All is known of the name that will be known for now. */
static void on_resolved(struct hf_uv_name_wait *w)
{
    struct dialing *d = HF_CONTAINER_OF(w, struct dialing, wait);

    d->addresses = *hf_uv_name_addresses(d->name);
    if (d->addresses.n > 0)
        connect_next(d->st);
    else
        begin_close(d->st, HF_E_CONN);
}

static void on_deadline(struct hf_timer *timer)
{
    struct stream *st = timer->data;

    if (st->state == STREAM_CONNECTING)
        connect_failed(st, HF_E_TIMEOUT);
    else
        begin_close(st, st->state == STREAM_FLUSHING ? 0 : HF_E_TIMEOUT);
}

static int stream_connect(struct hf_env *env, const char *address, uint64_t timeout_ms,
                          const struct hf_stream_events *events, void *data, struct hf_stream **out)
{
    struct uv_env *e = hf_uv_env_of(env);
    char host[HF_HOST_MAX];
    struct dialing *d;
    struct stream *st;
    uint16_t port;

    if (!hf_address_split(address, host, &port) || host[0] == '\0' || port == 0)
        return HF_E_INVALID;
    st = stream_new(e, STREAM_RESOLVING);
    st->pub.events = events;
    st->pub.data = data;
    st->deadline.data = st;
    st->deadline.cb = on_deadline;
    st->dialing = d = hf_calloc(1, sizeof(*d));
    d->st = st;
    d->port = port;
    d->timeout_ms = timeout_ms;
    d->wait.cb = on_resolved;
    if (hf_uv_address_numeric(host, port, &d->addresses.at[0])) {
        d->addresses.n = 1;
        connect_next(st);
    } else {
        d->name = hf_uv_name_get(e, host);
        if (hf_uv_name_ask(d->name, &d->wait))
            env->timer_start(env, &st->deadline, RESOLVE_MS_MAX);
        else
            on_resolved(&d->wait);
    }
    *out = &st->pub;
    return 0;
}

struct stream *hf_uv_stream_adopt(struct uv_env *e, int fd)
{
    struct stream *st = stream_new(e, STREAM_OPEN);
    struct sockaddr_un own = {0};
    socklen_t len = sizeof own;
    int rc = uv_tcp_open(&st->tcp, fd);

    HF_ASSERT(rc == 0); /* fails only for what is no socket */
    st->is_unix =
        getsockname(fd, (struct sockaddr *)&own, &len) == 0 && own.sun_family == AF_UNIX && own.sun_path[0] == '/';
    st->deadline.data = st;
    st->deadline.cb = on_deadline;
    set_options(st, false);
    return st;
}

void hf_uv_stream_start(struct stream *st)
{
    HF_ASSERT(st->pub.events != NULL);
    update_reading(st);
}

void hf_uv_stream_watch(struct stream *st, struct hf_uv_watch *watch)
{
    st->watch = watch;
}

struct hf_uv_watch *hf_uv_stream_watch_of(struct hf_stream *s)
{
    while (s->under != NULL)
        s = s->under;
    HF_ASSERT(s->ops == &stream_ops);
    return stream_of(s)->watch;
}

/* ---- closing ------------------------------------------------------------------------------------- */

/* All output is with the kernel. Input that nobody read would make close(2) send a reset, which can overtake
 * the last bytes we sent (an error reply, say) and destroy them: read it away first. */
static void continue_close(struct stream *st)
{
    ssize_t discarded = 0;
    uv_os_fd_t fd;

    if (uv_fileno((uv_handle_t *)&st->tcp, &fd) == 0) {
        shutdown(fd, SHUT_WR);
        /* MSG_TRUNC: thrown away in the kernel. */
        while (discarded < DISCARD_BYTES_MAX) {
            ssize_t n = recv(fd, NULL, DISCARD_BYTES_MAX, MSG_DONTWAIT | MSG_TRUNC);

            if (n <= 0)
                break;
            discarded += n;
        }
    }
    begin_close(st, 0);
}

static void stream_close(struct hf_stream *s, bool flush)
{
    struct stream *st = stream_of(s);

    if (st->state == STREAM_CLOSING || (st->state == STREAM_FLUSHING && flush))
        return;
    if (st->state != STREAM_OPEN || !flush) {
        begin_close(st, 0);
        return;
    }
    st->state = STREAM_FLUSHING;
    update_reading(st);
    if (st->sending.len > 0)
        s->env->timer_start(s->env, &st->deadline, FLUSH_MS_MAX);
    else
        continue_close(st);
}

static size_t stream_unconfirmed(struct hf_stream *s)
{
    struct stream *st = stream_of(s);
    struct tcp_info info = {0};
    socklen_t len = sizeof info;
    uv_os_fd_t fd;

    if (st->state != STREAM_OPEN)
        return st->unconfirmed;
    /* Nobody is told that the connection broke once the other side has ended its half. */
    if (st->has_ended && uv_fileno((uv_handle_t *)&st->tcp, &fd) == 0 &&
        getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 && info.tcpi_state == TCP_CLOSE)
        begin_close(st, HF_E_CONN);
    return st->state == STREAM_OPEN ? count_unconfirmed(st) : st->unconfirmed;
}

static void stream_reset(struct hf_stream *s)
{
    struct stream *st = stream_of(s);
    struct linger none = {.l_onoff = 1, .l_linger = 0};
    uv_os_fd_t fd;

    if (st->state != STREAM_CLOSING && uv_fileno((uv_handle_t *)&st->tcp, &fd) == 0)
        setsockopt(fd, SOL_SOCKET, SO_LINGER, &none, sizeof none);
    begin_close(st, 0);
}

void hf_uv_streams_cancel(struct uv_env *e)
{
    struct stream *st;

    while ((st = HF_LIST_FIRST(struct stream, &e->streams, in_env)) != NULL)
        begin_close(st, HF_E_CANCELED);
}

static void stream_name(struct hf_stream *s, bool peer, char *out, size_t cap)
{
    struct stream *st = stream_of(s);
    struct sockaddr_storage addr = {0};
    int len = sizeof(addr);

    if (peer && !st->is_unix) /* the other end of a Unix socket has no name */
        uv_tcp_getpeername(&st->tcp, (struct sockaddr *)&addr, &len);
    else
        uv_tcp_getsockname(&st->tcp, (struct sockaddr *)&addr, &len);
    hf_uv_address_format(&addr, out, cap);
}

static const struct hf_stream_ops stream_ops = {.write = stream_write,
                                                .write_two = stream_write_two,
                                                .give = stream_give,
                                                .queued = stream_queued,
                                                .unconfirmed = stream_unconfirmed,
                                                .read_stop = stream_read_stop,
                                                .read_start = stream_read_start,
                                                .close = stream_close,
                                                .reset = stream_reset,
                                                .name = stream_name};

void hf_uv_stream_init(struct uv_env *e)
{
    e->env.connect = stream_connect;
}
