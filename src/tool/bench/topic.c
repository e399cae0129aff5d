/* topic.c: the options, the preparation and the report of `holdfast bench topic`. See topic.h. */
#include "bench/topic.h"

#include "base/mem.h"
#include "tool/client.h"
#include "tool/options.h"

#include <inttypes.h>
#include <poll.h>

#define KEY_METADATA      3
#define NAME_BYTES_MAX    249u
#define LETTERS_BYTES     (1u << 20)
#define DATA_BYTES_MAX    (32u << 20)
#define REQUEST_BYTES_MAX (64u << 20)
#define CLIENTS_MAX       500u
#define THREADS_MAX       4000u
#define LOOK_MS           10

struct run {
    struct hf_tool *tool;
    struct hf_bench_topic topic;
    uint64_t ns, warmup_ns;
    const char *kafka; /* NULL = ask the node */
    char bootstrap[HF_TOOL_SERVER_SIZE];
    bool is_temporary;
    struct hf_bench_client *clients; /* the producers, and then the groups; each has one for each leader */
    uint64_t n_clients;
};

static void print_help(void)
{
    printf("usage: holdfast bench topic [options]\n\n"
           "Produces and consumes records through Kafka's protocol, and reports their throughput and latency. It\n"
           "creates a topic and deletes it afterwards. The producers are idempotent and use acks=all. With several\n"
           "shards, each producer and group connects to the leader of every shard that has partitions.\n\n"
           "  -c PRODUCERS                number of producers (4). With 0, the groups read --topic from its start\n"
           "  -P REQUESTS                 requests in flight for each producer and leader (5)\n"
           "  -d BYTES                    size of the values (100)\n"
           "      --batch BYTES           size of a full batch (16384)\n"
           "      --batches N             batches in a full request, each for another partition (8)\n"
           "      --partitions N          partitions of a new topic (8)\n"
           "      --groups N              consumer groups, each of which reads all records (0)\n"
           "      --rate RECORDS          records per second, on a fixed schedule; latency is measured from when\n"
           "                              a record was due. Without it, requests are full\n"
           "      --time SECONDS          duration (5)\n"
           "      --warmup SECONDS        first produce unmeasured records for this long\n"
           "      --topic NAME            use this topic, create it if it is absent, and keep it\n"
           "      --kafka HOST:PORT       a node's address for Kafka clients, if it differs from kafka-listen\n"
           "      --json                  print one JSON object per line\n\n%s\n"
           "Examples:\n"
           "  holdfast bench topic -d 1000 --groups 3 --time 60\n"
           "  holdfast bench topic -c 1 --groups 1 --rate 200       # latency from producer to consumer\n\n"
           "Any error, including a change of a leader or a split, ends the test with exit status 1.\n",
           hf_tool_options_help);
}

static bool read_options(struct run *r, int argc, char **argv, int *code)
{
    struct hf_bench_topic *t = &r->topic;
    const struct hf_option options[] = {
        {"-c", .number = &t->producers, .low = 0, .high = CLIENTS_MAX},
        {"-P", .number = &t->pipeline, .low = 1, .high = 100},
        {"-d", .number = &t->data_size, .low = HF_BENCH_STAMP_BYTES, .high = DATA_BYTES_MAX},
        {"--batch", .number = &t->batch_bytes, .low = 1, .high = DATA_BYTES_MAX},
        {"--batches", .number = &t->batches, .low = 1, .high = 10000},
        {"--partitions", .number = &t->partitions, .low = 1, .high = 10000},
        {"--groups", .number = &t->groups, .low = 0, .high = CLIENTS_MAX},
        {"--rate", .number = &t->rate, .low = 1, .high = 100000000},
        {"--time", .needs = "a value", .take = hf_bench_take_seconds, .data = &r->ns},
        {"--warmup", .needs = "a value", .take = hf_bench_take_seconds, .data = &r->warmup_ns},
        {"--topic", .text = &t->name},
        {"--kafka", .text = &r->kafka},
        {0},
    };
    const char *why = NULL;

    if (!hf_options_parse(r->tool, options, argc, argv, print_help, NULL, 0, code))
        return false;
    if (t->producers == 0 && (t->groups == 0 || !t->name))
        why = "-c 0 needs --groups and --topic";
    else if (t->batches * (t->batch_bytes > t->data_size ? t->batch_bytes : t->data_size) > REQUEST_BYTES_MAX)
        why = "--batches with --batch or -d makes requests of more than 64 MiB";
    else if (t->name && strlen(t->name) > NAME_BYTES_MAX)
        why = "--topic is longer than 249 characters";
    if (why)
        hf_tool_error("%s", why);
    *code = HF_TOOL_USAGE;
    return !why && hf_tool_default_server(r->tool);
}

/* ---- preparation --------------------------------------------------------------------------------- */

/* Frees the reply, and reports it if it is an error other than `harmless`. */
static bool is_done(const struct run *r, redisReply *reply, const char *harmless)
{
    bool is_ok = reply && (reply->type != REDIS_REPLY_ERROR || (harmless && hf_tool_is_error(reply, harmless)));

    if (!is_ok)
        hf_tool_error("%s: %s", r->tool->link_server, reply ? reply->str : hf_tool_trouble(r->tool->link));
    if (reply)
        freeReplyObject(reply);
    return is_ok;
}

/* The host of the connected node, with the port of its kafka-listen. */
static bool find_address(struct run *r)
{
    redisReply *reply = redisCommand(r->tool->link, "CONFIG GET kafka-listen");
    const char *port = reply ? strrchr(hf_tool_text(reply, "kafka-listen"), ':') : NULL;
    const char *server = r->tool->link_server;

    if (port)
        snprintf(r->bootstrap, sizeof r->bootstrap, "%.*s%s", (int)(strrchr(server, ':') - server), server, port);
    if (is_done(r, reply, NULL) && r->bootstrap[0] == 0)
        hf_tool_error("%s does not serve Kafka clients; set kafka-listen", server);
    return r->bootstrap[0] != 0;
}

static void add_partition(struct hf_bench_topic *t, uint32_t partition, int64_t leader_id)
{
    struct hf_bench_leader *leader;
    uint64_t i = 0;

    while (i < t->n_leaders && t->leaders[i].id != leader_id)
        i++;
    if (i == t->n_leaders) {
        t->leaders = hf_realloc(t->leaders, ++t->n_leaders * sizeof *t->leaders);
        t->leaders[i] = (struct hf_bench_leader){.id = leader_id};
    }
    leader = &t->leaders[i];
    leader->partitions = hf_realloc(leader->partitions, (leader->n_partitions + 1) * sizeof *leader->partitions);
    leader->partitions[leader->n_partitions++] = partition;
}

static bool read_partitions(struct hf_bench_topic *t, struct hf_bench_kafka *k)
{
    t->partitions = (uint64_t)hf_bench_kafka_get(k, 4);
    if (t->partitions == 0 || t->partitions > hf_reader_left(&k->response))
        return hf_bench_kafka_fail(k, "the response to Metadata is malformed");
    for (uint64_t i = 0; i < t->partitions; i++) {
        uint64_t partition;

        if (!hf_bench_kafka_is_ok(k, "Metadata"))
            return false;
        partition = (uint64_t)hf_bench_kafka_get(k, 4) % t->partitions;
        add_partition(t, (uint32_t)partition, hf_bench_kafka_get(k, 4));
        for (int list = 0; list < 2; list++) /* the replicas, and those in sync */
            (void)hf_read_bytes(&k->response, 4 * (size_t)(uint32_t)hf_bench_kafka_get(k, 4));
    }
    return true;
}

/* Sets the addresses of the leaders that are known so far. */
static void read_brokers(struct hf_bench_topic *t, struct hf_bench_kafka *k)
{
    for (int64_t n = hf_bench_kafka_get(k, 4); n > 0 && !k->response.failed; n--) {
        int64_t id = hf_bench_kafka_get(k, 4);
        struct hf_slice host = hf_bench_kafka_get_bytes(k, 2);
        int port = (int)hf_bench_kafka_get(k, 4);
        bool is_ipv6 = host.len != 0 && memchr(host.ptr, ':', host.len) != NULL;

        (void)hf_bench_kafka_get_bytes(k, 2);
        for (uint64_t i = 0; i < t->n_leaders && host.len != 0; i++)
            if (t->leaders[i].id == id)
                snprintf(t->leaders[i].address, sizeof t->leaders[i].address, "%s%.*s%s:%d", is_ipv6 ? "[" : "",
                         (int)host.len, (const char *)host.ptr, is_ipv6 ? "]" : "", port);
    }
}

/* Sets the number of partitions and their leaders. */
static bool read_metadata(struct hf_bench_topic *t, struct hf_bench_kafka *k)
{
    struct hf_reader brokers = k->response;

    read_brokers(t, k);
    (void)hf_read_bytes(&k->response, 4 + 4); /* the controller, and the number of topics */
    if (!hf_bench_kafka_is_ok(k, "Metadata"))
        return false;
    (void)hf_bench_kafka_get_bytes(k, 2);
    (void)hf_bench_kafka_get(k, 1);
    if (!read_partitions(t, k))
        return false;
    k->response = brokers;
    read_brokers(t, k);
    for (uint64_t i = 0; i < t->n_leaders; i++)
        if (t->leaders[i].address[0] == 0)
            return hf_bench_kafka_fail(k, "partition %u has no leader that serves Kafka clients",
                                       t->leaders[i].partitions[0]);
    if ((t->producers + t->groups) * t->n_leaders > THREADS_MAX)
        return hf_bench_kafka_fail(k, "%" PRIu64 " leaders would need more than %u connections; lower -c or --groups",
                                   t->n_leaders, THREADS_MAX);
    return true;
}

static bool find_leaders(struct run *r)
{
    struct hf_bench_kafka k;

    if (hf_bench_kafka_open(&k, r->tool, r->kafka ? r->kafka : r->bootstrap)) {
        hf_bench_kafka_begin(&k, KEY_METADATA, 1);
        hf_bench_kafka_put(&k, 1, 4);
        hf_bench_kafka_put_string(&k, r->topic.name);
        if (hf_bench_kafka_send(&k) && hf_bench_kafka_receive(&k))
            read_metadata(&r->topic, &k);
    }
    if (k.trouble[0] != 0)
        hf_tool_error("%s", k.trouble);
    hf_bench_kafka_close(&k);
    return k.trouble[0] == 0;
}

static bool connect_clients(struct run *r)
{
    struct hf_bench_topic *t = &r->topic;
    bool is_ok = true;

    r->clients = hf_calloc((t->producers + t->groups) * t->n_leaders, sizeof *r->clients);
    while (is_ok && r->n_clients < (t->producers + t->groups) * t->n_leaders) {
        uint64_t number = r->n_clients / t->n_leaders;
        bool is_producer = number < t->producers;
        struct hf_bench_client *c = &r->clients[r->n_clients];

        c->topic = t;
        c->number = (uint32_t)(is_producer ? number : number - t->producers);
        c->leader = &t->leaders[r->n_clients % t->n_leaders];
        c->next = hf_calloc(t->partitions, sizeof *c->next);
        r->n_clients++;
        is_ok = hf_bench_kafka_open(&c->link, r->tool, c->leader->address) &&
                (is_producer ? hf_bench_producer_init(c) : hf_bench_consumer_init(c));
    }
    return is_ok;
}

/* ---- the report ---------------------------------------------------------------------------------- */

struct row {
    char name[32];
    uint64_t n_records, ns;
    uint64_t lag; /* of a group, at the end */
    struct hf_bench_latency *latency;
};

static void print_row(const struct run *r, const struct row *row)
{
    const struct hf_bench_latency *l = row->latency;
    double rate = row->ns != 0 ? (double)row->n_records * 1e9 / (double)row->ns : 0;
    double megabytes = rate * (double)r->topic.data_size / 1e6;

    if (r->tool->style == HF_TOOL_JSON)
        printf("{\"test\":\"%s\",\"records\":%" PRIu64 ",\"seconds\":%.3f,\"per_s\":%.1f,\"mb_per_s\":%.3f,"
               "\"p50_ms\":%.3f,\"p99_ms\":%.3f,\"max_ms\":%.3f,\"lag\":%" PRIu64 "}\n",
               row->name, row->n_records, (double)row->ns / 1e9, rate, megabytes, hf_bench_latency_ms(l, 0.5),
               hf_bench_latency_ms(l, 0.99), (double)l->most / 1e6, row->lag);
    else
        printf("%-10s  %10.0f  %8.1f  %8.2f  %8.2f  %8.2f  %9" PRIu64 "\n", row->name, rate, megabytes,
               hf_bench_latency_ms(l, 0.5), hf_bench_latency_ms(l, 0.99), (double)l->most / 1e6, row->lag);
}

static uint64_t measured_ns(const struct hf_bench_topic *t, uint64_t ended)
{
    ended = ended < t->end ? ended : t->end;
    return ended > t->counted_from ? ended - t->counted_from : 0;
}

/* Combines n clients. Returns the number of their records at the end. */
static uint64_t add_clients(const struct run *r, uint64_t first, uint64_t n, const uint64_t *at_end, struct row *row)
{
    uint64_t n_all = 0;

    memset(row->latency, 0, sizeof *row->latency);
    row->n_records = row->ns = 0;
    for (uint64_t i = first; i < first + n; i++) {
        uint64_t ns = measured_ns(&r->topic, r->clients[i].ended);

        row->n_records += r->clients[i].n_counted;
        row->ns = ns > row->ns ? ns : row->ns;
        hf_bench_latency_merge(row->latency, &r->clients[i].latency);
        n_all += at_end[i];
    }
    return n_all;
}

static void print_report(const struct run *r, const uint64_t *at_end, uint64_t ended)
{
    const struct hf_bench_topic *t = &r->topic;
    struct row row = {.name = "produce", .latency = hf_malloc(sizeof *row.latency)};
    uint64_t n_produced = add_clients(r, 0, t->producers * t->n_leaders, at_end, &row);

    if (r->tool->style != HF_TOOL_JSON)
        printf("%" PRIu64 " producers, %" PRIu64 " partitions, values of %" PRIu64 " bytes\n\n"
               "TEST         RECORDS/S      MB/S       P50       P99    MAX MS        LAG\n",
               t->producers, t->partitions, t->data_size);
    row.ns = measured_ns(t, ended);
    if (t->producers != 0)
        print_row(r, &row);
    for (uint64_t i = 0; i < t->groups; i++) {
        uint64_t n_read = add_clients(r, (t->producers + i) * t->n_leaders, t->n_leaders, at_end, &row);

        row.lag = n_produced > n_read ? n_produced - n_read : 0;
        snprintf(row.name, sizeof row.name, "group %" PRIu64, i + 1);
        print_row(r, &row);
    }
    hf_free(row.latency);
}

/* ---- the run ------------------------------------------------------------------------------------- */

static void make_letters(struct hf_bench_topic *t)
{
    struct hf_prng random;

    hf_prng_seed(&random, hf_bench_now());
    while (t->letters.len < LETTERS_BYTES + t->data_size)
        hf_buf_put_u8(&t->letters, (uint8_t)('a' + hf_prng_below(&random, 26)));
}

static void measure(struct run *r)
{
    struct hf_bench_topic *t = &r->topic;
    uint64_t *at_end = hf_calloc(r->n_clients, sizeof *at_end), n_started = 0, ended;

    make_letters(t);
    t->begun = hf_bench_now();
    t->counted_from = t->begun + r->warmup_ns;
    t->end = t->counted_from + r->ns;
    t->n_running = r->n_clients;
    for (struct hf_bench_client *c = r->clients; n_started < r->n_clients; c++, n_started++) {
        if (pthread_create(&c->thread, NULL,
                           n_started < t->producers * t->n_leaders ? hf_bench_produce : hf_bench_consume, c) != 0) {
            t->is_over = !hf_bench_kafka_fail(&c->link, "cannot start a thread");
            break;
        }
    }
    while (hf_bench_now() + 1000000ull * LOOK_MS < t->end && t->n_running > 0 && !t->is_over && !hf_tool_is_stopped())
        poll(NULL, 0, LOOK_MS);
    if (hf_tool_is_stopped())
        t->is_over = true;
    ended = t->is_over ? hf_bench_now() : t->end;
    for (uint64_t i = 0; i < r->n_clients; i++)
        at_end[i] = r->clients[i].n_all;
    for (uint64_t i = 0; i < n_started; i++)
        pthread_join(r->clients[i].thread, NULL);
    print_report(r, at_end, ended);
    hf_free(at_end);
}

/* Reports the first failure of a client. */
static bool close_clients(struct run *r)
{
    bool is_ok = true;

    for (uint64_t i = 0; i < r->n_clients; i++) {
        struct hf_bench_client *c = &r->clients[i];

        if (is_ok && c->link.trouble[0] != 0)
            hf_tool_error("%s", c->link.trouble);
        is_ok &= c->link.trouble[0] == 0;
        hf_bench_kafka_close(&c->link);
        hf_free(c->next);
    }
    hf_free(r->clients);
    for (uint64_t i = 0; i < r->topic.n_leaders; i++)
        hf_free(r->topic.leaders[i].partitions);
    hf_free(r->topic.leaders);
    hf_buf_free(&r->topic.letters);
    return is_ok;
}

/* The first connection may have been idle for longer than the node allows. */
static bool clean_up(struct run *r)
{
    char group[HF_BENCH_GROUP_BYTES];
    bool is_ok = true;

    if (!hf_tool_connect_any(r->tool))
        return false;
    for (uint32_t i = 0; is_ok && i < r->topic.groups; i++) {
        hf_bench_group_name(&r->topic, i, group);
        is_ok = is_done(r, redisCommand(r->tool->link, "HF.GROUP DELETE %s", group), NULL);
    }
    if (r->is_temporary)
        is_ok &= is_done(r, redisCommand(r->tool->link, "HF.TOPIC DELETE %s", r->topic.name), NULL);
    return is_ok;
}

static int run_on_topic(struct run *r)
{
    struct hf_bench_topic *t = &r->topic;
    bool is_ok;

    if (!r->kafka && !find_address(r))
        return HF_TOOL_FAILED;
    hf_tool_catch_signals();
    if (t->producers != 0 &&
        !is_done(r, redisCommand(r->tool->link, "HF.TOPIC CREATE %s PARTITIONS %d", t->name, (int)t->partitions),
                 r->is_temporary ? NULL : "TOPICEXISTS"))
        return HF_TOOL_FAILED;
    if (t->producers == 0 && !is_done(r, redisCommand(r->tool->link, "HF.TOPIC DESCRIBE %s", t->name), NULL))
        return HF_TOOL_FAILED;
    is_ok = find_leaders(r);
    if (is_ok && connect_clients(r))
        measure(r);
    is_ok &= close_clients(r);
    is_ok &= clean_up(r);
    return is_ok ? HF_TOOL_OK : HF_TOOL_FAILED;
}

int hf_bench_topic(struct hf_tool *tool, int argc, char **argv)
{
    struct run r = {
        .tool = tool,
        .topic = {.partitions = 8, .data_size = 100, .batch_bytes = 16384, .batches = 8, .producers = 4, .pipeline = 5},
        .ns = 5000000000u};
    int code;

    if (!read_options(&r, argc, argv, &code))
        return code;
    r.is_temporary = !r.topic.name;
    snprintf(r.topic.label, sizeof r.topic.label, "bench.%" PRIx64, hf_bench_now());
    if (r.is_temporary)
        r.topic.name = r.topic.label;
    if (!hf_tool_open(tool))
        return HF_TOOL_NO_SERVER;
    code = run_on_topic(&r);
    hf_tool_disconnect(tool);
    return code;
}
