/* kafka.c: see kafka.h. */
#include "jepsen/kafka.h"

#include "base/mem.h"

#include <arpa/inet.h>
#include <stdarg.h>
#include <sys/socket.h>
#include <unistd.h>

#define KEY_METADATA          3
#define KEY_FIND_COORDINATOR  10
#define KEY_SASL_HANDSHAKE    17
#define KEY_API_VERSIONS      18
#define KEY_SASL_AUTHENTICATE 36
#define RESPONSE_BYTES_MAX    (64 << 20)
#define ROUTES_MAX            32u
#define UNROUTED_ONE_IN       10u

/* In place of a partition. */
enum { GROUP = -1, TRANSACTION = -2 };

struct hj_kafka {
    int fds[HJ_NODES_MAX]; /* -1 = not connected */
    int32_t correlation;
    struct hf_buf bytes; /* the request, and then the response */
    struct route {
        char name[64];
        int partition;
        unsigned broker; /* as in hj_client */
    } routes[ROUTES_MAX];
    unsigned n_routes;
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

static bool receive(struct hj_kafka *k, int fd, size_t n, struct hf_reader *in)
{
    k->bytes.len = 0;
    if (recv(fd, hf_buf_reserve(&k->bytes, n), n, MSG_WAITALL) != (ssize_t)n)
        return false;
    *in = hf_reader(hf_slice(k->bytes.data, n));
    return true;
}

static bool exchange(struct hj_kafka *k, int fd, struct hf_reader *in)
{
    uint32_t sent = htonl((uint32_t)k->bytes.len - 4);
    int64_t size;

    memcpy(k->bytes.data, &sent, 4);
    if (send(fd, k->bytes.data, k->bytes.len, MSG_NOSIGNAL) != (ssize_t)k->bytes.len || !receive(k, fd, 4, in))
        return false;
    size = hj_kafka_number(in, 4);
    return size >= 4 && size <= RESPONSE_BYTES_MAX && receive(k, fd, (size_t)size, in) &&
           hj_kafka_number(in, 4) == k->correlation;
}

void hj_kafka_close(struct hj_client *c)
{
    if (c->kafka == NULL)
        return;
    for (unsigned i = 0; i < HJ_NODES_MAX; i++)
        if (c->kafka->fds[i] >= 0)
            close(c->kafka->fds[i]);
    hf_buf_free(&c->kafka->bytes);
    hf_free(c->kafka);
    c->kafka = NULL;
}

static struct hj_kafka *state_of(struct hj_client *c)
{
    if (c->kafka == NULL) {
        c->kafka = hf_calloc(1, sizeof *c->kafka);
        memset(c->kafka->fds, -1, sizeof c->kafka->fds);
    }
    return c->kafka;
}

static bool succeeds(struct hj_kafka *k, int fd)
{
    struct hf_reader in;

    return exchange(k, fd, &in) && hj_kafka_number(&in, 2) == 0;
}

static bool log_in(struct hj_kafka *k, int fd, const char *password)
{
    static const char user[] = "\0default"; /* with its final zero, the beginning of a token of PLAIN */

    begin_request(k, KEY_SASL_HANDSHAKE, 1);
    put_number(&k->bytes, (int64_t)strlen("PLAIN"), 2);
    hf_buf_printf(&k->bytes, "PLAIN");
    if (!succeeds(k, fd))
        return false;
    begin_request(k, KEY_SASL_AUTHENTICATE, 0);
    put_number(&k->bytes, (int64_t)(sizeof user + strlen(password)), 4);
    hf_buf_put(&k->bytes, user, sizeof user);
    hf_buf_printf(&k->bytes, "%s", password);
    return succeeds(k, fd);
}

/* Begins with ApiVersions, as all real clients do. */
static bool open_connection(struct hj_client *c, unsigned index)
{
    const struct hj_node *node = &c->cluster->nodes[index];
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)node->kafka_port)};
    unsigned ms = hj_choose_timeout(c);
    struct timeval timeout = {ms / 1000, (ms % 1000) * 1000};
    int fd = c->kafka->fds[index] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct hf_reader in;

    begin_request(c->kafka, KEY_API_VERSIONS, 0);
    return fd >= 0 && inet_pton(AF_INET, node->host, &at.sin_addr) == 1 &&
           setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == 0 &&
           setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0 &&
           connect(fd, (struct sockaddr *)&at, sizeof at) == 0 && exchange(c->kafka, fd, &in) &&
           (!c->cluster->o->password || log_in(c->kafka, fd, c->cluster->o->password));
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
    unsigned index = hj_target_of(c) - 1;
    va_list args;

    c->broker = 0;
    *in = (struct hf_reader){.failed = true};
    if (state_of(c)->fds[index] < 0 && !open_connection(c, index)) {
        hj_kafka_close(c);
        snprintf(c->why, sizeof c->why, "cannot connect");
        return HJ_FATE_FAILED;
    }
    begin_request(c->kafka, key, version);
    va_start(args, layout);
    put_fields(&c->kafka->bytes, layout, args);
    va_end(args);
    if (exchange(c->kafka, c->kafka->fds[index], in))
        return HJ_FATE_REPLY;
    *in = (struct hf_reader){.failed = true};
    hj_kafka_close(c);
    snprintf(c->why, sizeof c->why, "no response");
    return HJ_FATE_UNKNOWN;
}

/* ---- routes ---- */

static struct hf_slice read_string(struct hf_reader *in)
{
    int64_t len = hj_kafka_number(in, 2);

    return hf_read_bytes(in, len > 0 ? (size_t)len : 0);
}

/* Reads a host and a port. Returns 1 + the index of that node, or 0. */
static unsigned read_address(const struct hj_cluster *cluster, struct hf_reader *in)
{
    struct hf_slice host = read_string(in);
    int64_t port = hj_kafka_number(in, 4);

    for (unsigned i = 0; i < cluster->n && !in->failed; i++)
        if (port == cluster->nodes[i].kafka_port && hf_slice_eq(host, hf_slice_str(cluster->nodes[i].host)))
            return i + 1;
    return 0;
}

static void skip_ids(struct hf_reader *in)
{
    for (int64_t n = hj_kafka_number(in, 4); n > 0 && !in->failed; n--)
        hj_kafka_skip(in, "i");
}

static unsigned find_leader(struct hj_client *c, const char *topic, int partition)
{
    int64_t ids[HJ_NODES_MAX + 1] = {0}, leader = -1; /* by the result of read_address */
    struct hf_reader in;

    (void)hj_kafka_ask(c, &in, KEY_METADATA, 1, "1s", topic);
    for (int64_t n = hj_kafka_number(&in, 4); n > 0 && !in.failed; n--) {
        int64_t id = hj_kafka_number(&in, 4);

        ids[read_address(c->cluster, &in)] = id;
        hj_kafka_skip(&in, "s");
    }
    hj_kafka_skip(&in, "i1hsb");
    for (int64_t n = hj_kafka_number(&in, 4); n > 0 && !in.failed; n--) {
        int64_t error = hj_kafka_number(&in, 2), index = hj_kafka_number(&in, 4), id = hj_kafka_number(&in, 4);

        if (error == 0 && index == partition)
            leader = id;
        skip_ids(&in);
        skip_ids(&in);
    }
    for (unsigned i = 1; i <= HJ_NODES_MAX && leader > 0 && !in.failed; i++)
        if (ids[i] == leader)
            return i;
    return 0;
}

static unsigned find_coordinator(struct hj_client *c, const char *name, bool is_transaction)
{
    struct hf_reader in;
    int64_t error;

    (void)hj_kafka_ask(c, &in, KEY_FIND_COORDINATOR, 1, "sb", name, is_transaction);
    hj_kafka_skip(&in, "i");
    error = hj_kafka_number(&in, 2);
    hj_kafka_skip(&in, "si");
    return error == 0 ? read_address(c->cluster, &in) : 0;
}

unsigned hj_kafka_coordinator(struct hj_client *c, const char *group)
{
    return find_coordinator(c, group, false);
}

void hj_kafka_route(struct hj_client *c, const char *topic, int partition)
{
    struct hj_kafka *k;
    struct route *route;

    if (!c->cluster->o->shards || hf_prng_below(&c->rng, UNROUTED_ONE_IN) == 0)
        return;
    k = state_of(c);
    for (route = k->routes; route < k->routes + k->n_routes; route++) {
        if (route->partition == partition && strcmp(route->name, topic) == 0) {
            c->broker = route->broker;
            return;
        }
    }
    c->broker =
        partition >= 0 ? find_leader(c, topic, partition) : find_coordinator(c, topic, partition == TRANSACTION);
    if (c->broker == 0)
        return;
    k->n_routes %= ROUTES_MAX;
    route = &k->routes[k->n_routes++];
    *route = (struct route){.partition = partition, .broker = c->broker};
    snprintf(route->name, sizeof route->name, "%s", topic);
}

void hj_kafka_route_coordinator(struct hj_client *c, const char *name, bool is_transaction)
{
    hj_kafka_route(c, name, is_transaction ? TRANSACTION : GROUP);
}
