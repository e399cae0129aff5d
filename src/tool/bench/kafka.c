/* kafka.c: see kafka.h. */
#include "bench/kafka.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <unistd.h>

#define KEY_SASL_HANDSHAKE    17
#define KEY_SASL_AUTHENTICATE 36
#define RESPONSE_BYTES_MAX    (256u << 20)

bool hf_bench_kafka_fail(struct hf_bench_kafka *k, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    if (k->trouble[0] == 0)
        vsnprintf(k->trouble, sizeof k->trouble, format, args);
    va_end(args);
    return false;
}

static bool fail_transfer(struct hf_bench_kafka *k, ssize_t result)
{
    char text[256];

    if (result == 0)
        return hf_bench_kafka_fail(k, "the broker closed the connection; check --tls and the password");
    if (errno == EAGAIN)
        return hf_bench_kafka_fail(k, "the broker did not respond in time");
    if (errno != EPROTO || !k->ssl)
        return hf_bench_kafka_fail(k, "%s", strerror_r(errno, text, sizeof text));
    hf_secure_trouble(k->ssl, text, sizeof text);
    return hf_bench_kafka_fail(k, "%s", text);
}

/* ---- requests ------------------------------------------------------------------------------------ */

void hf_bench_kafka_put(struct hf_bench_kafka *k, int64_t value, size_t bytes)
{
    while (bytes-- > 0)
        hf_buf_put_u8(&k->out, (uint8_t)((uint64_t)value >> 8 * bytes));
}

void hf_bench_kafka_put_string(struct hf_bench_kafka *k, const char *text)
{
    hf_bench_kafka_put(k, (int64_t)strlen(text), 2);
    hf_buf_put(&k->out, text, strlen(text));
}

void hf_bench_kafka_patch(struct hf_bench_kafka *k, size_t position, size_t value)
{
    hf_store_u32(k->out.data + position, __builtin_bswap32((uint32_t)value));
}

void hf_bench_kafka_begin(struct hf_bench_kafka *k, int key, int version)
{
    k->out.len = 0;
    hf_bench_kafka_put(k, 0, 4);
    hf_bench_kafka_put(k, key, 2);
    hf_bench_kafka_put(k, version, 2);
    hf_bench_kafka_put(k, 0, 4); /* the correlation id: responses arrive in order */
    hf_bench_kafka_put_string(k, "holdfast-bench");
}

bool hf_bench_kafka_send(struct hf_bench_kafka *k)
{
    hf_bench_kafka_patch(k, 0, k->out.len - 4);
    for (size_t at = 0; at < k->out.len && k->trouble[0] == 0;) {
        ssize_t n = k->ssl ? hf_secure_write(k->ssl, k->out.data + at, k->out.len - at)
                           : send(k->fd, k->out.data + at, k->out.len - at, MSG_NOSIGNAL);

        if (n <= 0 && (n == 0 || errno != EINTR))
            return fail_transfer(k, n);
        at += n > 0 ? (size_t)n : 0;
    }
    return k->trouble[0] == 0;
}

/* ---- responses ----------------------------------------------------------------------------------- */

bool hf_bench_kafka_wait(struct hf_bench_kafka *k, uint64_t ns)
{
    struct timespec limit = {.tv_sec = (time_t)(ns / 1000000000), .tv_nsec = (long)(ns % 1000000000)};

    return (k->ssl && SSL_has_pending(k->ssl)) ||
           ppoll(&(struct pollfd){.fd = k->fd, .events = POLLIN}, 1, &limit, NULL) > 0;
}

static bool read_exactly(struct hf_bench_kafka *k, size_t bytes)
{
    k->in.len = 0;
    hf_buf_reserve(&k->in, bytes);
    while (k->in.len < bytes && k->trouble[0] == 0) {
        ssize_t n = k->ssl ? hf_secure_read(k->ssl, k->in.data + k->in.len, bytes - k->in.len)
                           : read(k->fd, k->in.data + k->in.len, bytes - k->in.len);

        if (n <= 0 && (n == 0 || errno != EINTR))
            fail_transfer(k, n);
        k->in.len += n > 0 ? (size_t)n : 0;
    }
    k->response = hf_reader(hf_buf_slice(&k->in));
    return k->trouble[0] == 0;
}

bool hf_bench_kafka_receive(struct hf_bench_kafka *k)
{
    int64_t bytes = read_exactly(k, 4) ? hf_bench_kafka_get(k, 4) : 0;

    if (bytes < 4 || bytes > RESPONSE_BYTES_MAX)
        return hf_bench_kafka_fail(k, "the response is not in Kafka's protocol");
    if (!read_exactly(k, (size_t)bytes))
        return false;
    (void)hf_bench_kafka_get(k, 4);
    return true;
}

int64_t hf_bench_kafka_get(struct hf_bench_kafka *k, size_t bytes)
{
    uint64_t value = (uint64_t)(int64_t)(int8_t)hf_read_u8(&k->response);

    while (--bytes > 0)
        value = value << 8 | hf_read_u8(&k->response);
    return (int64_t)value;
}

struct hf_slice hf_bench_kafka_get_bytes(struct hf_bench_kafka *k, size_t length_bytes)
{
    int64_t n = hf_bench_kafka_get(k, length_bytes);

    return hf_read_bytes(&k->response, n > 0 ? (size_t)n : 0);
}

bool hf_bench_kafka_is_ok(struct hf_bench_kafka *k, const char *request)
{
    int error = (int)hf_bench_kafka_get(k, 2);

    if (k->response.failed)
        return hf_bench_kafka_fail(k, "the response to %s is malformed", request);
    return error == 0 ? k->trouble[0] == 0 : hf_bench_kafka_fail(k, "%s returned Kafka's error %d", request, error);
}

/* ---- connections --------------------------------------------------------------------------------- */

static bool log_in(struct hf_bench_kafka *k, const struct hf_tool *tool)
{
    const char *user = tool->user ? tool->user : "default";

    hf_bench_kafka_begin(k, KEY_SASL_HANDSHAKE, 1);
    hf_bench_kafka_put_string(k, "PLAIN");
    if (!hf_bench_kafka_send(k) || !hf_bench_kafka_receive(k) || !hf_bench_kafka_is_ok(k, "SaslHandshake"))
        return false;
    hf_bench_kafka_begin(k, KEY_SASL_AUTHENTICATE, 0);
    hf_bench_kafka_put(k, (int64_t)(2 + strlen(user) + strlen(tool->password)), 4);
    hf_buf_put_u8(&k->out, 0);
    hf_buf_put(&k->out, user, strlen(user) + 1);
    hf_buf_put(&k->out, tool->password, strlen(tool->password));
    return hf_bench_kafka_send(k) && hf_bench_kafka_receive(k) && hf_bench_kafka_is_ok(k, "SaslAuthenticate");
}

bool hf_bench_kafka_open(struct hf_bench_kafka *k, const struct hf_tool *tool, const char *address)
{
    static const struct hf_tool plain; /* without TLS or a password, a connection sends nothing */
    char host[HF_TOOL_SERVER_SIZE], text[sizeof k->trouble];
    redisContext *link;

    *k = (struct hf_bench_kafka){.fd = -1};
    if (!hf_reach_split_server(address, host, sizeof host, &(int){0}))
        return hf_bench_kafka_fail(k, "'%s' is not HOST:PORT", address);
    if ((link = hf_tool_connect(&plain, address, tool->timeout_ms, text, sizeof text)) == NULL)
        return hf_bench_kafka_fail(k, "%s", text);
    k->fd = redisFreeKeepFd(link);
    setsockopt(k->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (tool->is_secure) {
        k->ssl = hf_secure_new(tool, k->fd, host, text, sizeof text);
        if (!k->ssl)
            return hf_bench_kafka_fail(k, "%s", text);
    }
    return !tool->password || !*tool->password || log_in(k, tool);
}

void hf_bench_kafka_close(struct hf_bench_kafka *k)
{
    SSL_free(k->ssl);
    if (k->fd >= 0)
        close(k->fd);
    hf_buf_free(&k->out);
    hf_buf_free(&k->in);
}
