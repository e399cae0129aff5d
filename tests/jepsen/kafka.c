/* kafka.c: see kafka.h. */
#include "jepsen/kafka.h"

#include "base/mem.h"

#include <arpa/inet.h>
#include <stdarg.h>
#include <sys/socket.h>
#include <unistd.h>

#define KEY_API_VERSIONS   18
#define RESPONSE_BYTES_MAX (64 << 20)

struct hj_kafka {
    int fd;
    int32_t correlation;
    struct hf_buf bytes; /* the request, and then the response */
};

static unsigned size_of(char type)
{
    return type == 'b' ? 1 : type == 'h' ? 2 : type == 'q' ? 8 : 4;
}

static void put_number(struct hf_buf *out, int64_t value, unsigned bytes)
{
    while (bytes-- > 0)
        hf_buf_put_u8(out, (uint8_t)((uint64_t)value >> 8 * bytes));
}

int64_t hj_kafka_number(struct hf_reader *in, unsigned bytes)
{
    uint64_t value = (uint64_t)(int64_t)(int8_t)hf_read_u8(in);

    while (--bytes > 0)
        value = value << 8 | hf_read_u8(in);
    return (int64_t)value;
}

void hj_kafka_skip(struct hf_reader *in, const char *layout)
{
    for (; *layout != '\0'; layout++) {
        int64_t value = hj_kafka_number(in, *layout == 's' ? 2 : size_of(*layout));

        if ((*layout == 's' || *layout == 'y') && value > 0)
            (void)hf_read_bytes(in, (size_t)value);
        in->failed |= *layout == '1' && value != 1;
    }
}

static void begin_request(struct hj_kafka *k, int key, int version)
{
    k->bytes.len = 0;
    put_number(&k->bytes, 0, 4);
    put_number(&k->bytes, key, 2);
    put_number(&k->bytes, version, 2);
    put_number(&k->bytes, ++k->correlation, 4);
    put_number(&k->bytes, -1, 2);
}

static bool receive(struct hj_kafka *k, size_t n, struct hf_reader *in)
{
    k->bytes.len = 0;
    if (recv(k->fd, hf_buf_reserve(&k->bytes, n), n, MSG_WAITALL) != (ssize_t)n)
        return false;
    *in = hf_reader(hf_slice(k->bytes.data, n));
    return true;
}

static bool exchange(struct hj_kafka *k, struct hf_reader *in)
{
    uint32_t sent = htonl((uint32_t)k->bytes.len - 4);
    int64_t size;

    memcpy(k->bytes.data, &sent, 4);
    if (send(k->fd, k->bytes.data, k->bytes.len, MSG_NOSIGNAL) != (ssize_t)k->bytes.len || !receive(k, 4, in))
        return false;
    size = hj_kafka_number(in, 4);
    return size >= 4 && size <= RESPONSE_BYTES_MAX && receive(k, (size_t)size, in) &&
           hj_kafka_number(in, 4) == k->correlation;
}

void hj_kafka_close(struct hj_client *c)
{
    if (c->kafka == NULL)
        return;
    if (c->kafka->fd >= 0)
        close(c->kafka->fd);
    hf_buf_free(&c->kafka->bytes);
    hf_free(c->kafka);
    c->kafka = NULL;
}

/* Begins with ApiVersions, as all real clients do. */
static bool open_connection(struct hj_client *c)
{
    const struct hj_node *node = &c->cluster->nodes[c->node];
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)node->kafka_port)};
    unsigned ms = hj_choose_timeout(c);
    struct timeval timeout = {ms / 1000, (ms % 1000) * 1000};
    struct hj_kafka *k = c->kafka = hf_calloc(1, sizeof *k);
    struct hf_reader in;

    k->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    begin_request(k, KEY_API_VERSIONS, 0);
    return k->fd >= 0 && inet_pton(AF_INET, node->host, &at.sin_addr) == 1 &&
           setsockopt(k->fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == 0 &&
           setsockopt(k->fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0 &&
           connect(k->fd, (struct sockaddr *)&at, sizeof at) == 0 && exchange(k, &in);
}

static void put_fields(struct hf_buf *out, const char *layout, va_list args)
{
    for (; *layout != '\0'; layout++) {
        if (*layout == 's') {
            const char *text = va_arg(args, const char *);

            put_number(out, text ? (int64_t)strlen(text) : -1, 2);
            hf_buf_put(out, text, text ? strlen(text) : 0);
        } else if (*layout == 'y') {
            struct hf_slice bytes = va_arg(args, struct hf_slice);

            put_number(out, (int64_t)bytes.len, 4);
            hf_buf_put(out, bytes.ptr, bytes.len);
        } else if (*layout == 'q') {
            put_number(out, va_arg(args, int64_t), 8);
        } else {
            put_number(out, *layout == '1' ? 1 : va_arg(args, int), size_of(*layout));
        }
    }
}

enum hj_fate hj_kafka_ask(struct hj_client *c, struct hf_reader *in, int key, int version, const char *layout, ...)
{
    va_list args;

    *in = (struct hf_reader){.failed = true};
    if (c->kafka == NULL && !open_connection(c)) {
        hj_kafka_close(c);
        snprintf(c->why, sizeof c->why, "cannot connect");
        return HJ_FATE_FAILED;
    }
    begin_request(c->kafka, key, version);
    va_start(args, layout);
    put_fields(&c->kafka->bytes, layout, args);
    va_end(args);
    if (exchange(c->kafka, in))
        return HJ_FATE_REPLY;
    *in = (struct hf_reader){.failed = true};
    hj_kafka_close(c);
    snprintf(c->why, sizeof c->why, "no response");
    return HJ_FATE_UNKNOWN;
}
