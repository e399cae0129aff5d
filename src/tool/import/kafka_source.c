/* kafka_source.c: the address and the credentials of a source that speaks Kafka's protocol, and its clients. See
 * kafka.h. */
#include "import/kafka.h"

#include "base/mem.h"
#include "base/text.h"

#include <strings.h>

#define CONFIG_BYTES_MAX   (1u << 20)
#define REQUEST_MS_MAX     10000u
#define SCRAM_VERSION      0x02060100
#define PATIENCE_MS        5000u
#define CONNECT_FIRST_MS   250u
#define DOWN_PATIENCE_MS   1500u /* a name may have several addresses, which librdkafka tries in turn */
#define ADMIN_POLL_MS      100
#define ADMIN_OVERRUN_MS   5000u
#define FAIL(m, code, ...) hf_tool_fail_once(&(m)->im.exit, code, __VA_ARGS__)

int kafka_timeout_ms(const struct kafka_move *m)
{
    uint64_t ms = m->im.tool->timeout_ms;

    return (int)(ms < REQUEST_MS_MAX || (m->im.tool->is_timeout_given && ms < INT32_MAX / 2) ? ms : REQUEST_MS_MAX);
}

uint64_t kafka_patience_ms(const struct kafka_move *m)
{
    return m->im.tool->timeout_ms < PATIENCE_MS ? m->im.tool->timeout_ms : PATIENCE_MS;
}

int kafka_codec_of(struct hf_slice name)
{
    static const char *const names[] = {[HF_CODEC_NONE] = "none",
                                        [HF_CODEC_GZIP] = "gzip",
                                        [HF_CODEC_SNAPPY] = "snappy",
                                        [HF_CODEC_LZ4] = "lz4",
                                        [HF_CODEC_ZSTD] = "zstd"};

    for (int i = 0; i <= HF_CODEC_ZSTD; i++)
        if (hf_slice_is(name, names[i]))
            return i;
    return -1;
}

/* ---- the URL --------------------------------------------------------------------------------------------- */

static bool are_servers(const char *list)
{
    for (size_t n; (n = strcspn(list, ",")) != 0 && n < HF_TOOL_SERVER_SIZE; list += n + 1) {
        char server[HF_TOOL_SERVER_SIZE], host[HF_TOOL_SERVER_SIZE];
        int port;

        snprintf(server, sizeof server, "%.*s", (int)n, list);
        if (strpbrk(server, " /?#") ||
            (strchr(server, ':') && server[n - 1] != ']' && !hf_reach_split_server(server, host, sizeof host, &port)))
            return false;
        if (list[n] == 0)
            return true;
    }
    return false;
}

static const char *mechanism_of(const struct kafka_move *m)
{
    static const char *const names[] = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (!m->options->mechanism || strcasecmp(m->options->mechanism, names[i]) == 0)
            return names[i];
    return NULL;
}

/* The credentials follow the rules for Redis. */
static bool take_credentials(struct kafka_move *m, bool is_secure, const char *text, size_t n)
{
    char *url = hf_asprintf("%s://%.*ssource", is_secure ? "rediss" : "redis", (int)n, text);
    bool is_ok = hf_upstream_open(&m->login, m->im.tool, url, &m->options->source);

    hf_free(url);
    if (!is_ok)
        m->im.exit = HF_TOOL_USAGE;
    else if (!m->login.login->user && (n != 0 || m->options->source.password_file || m->options->mechanism))
        is_ok = FAIL(m, HF_TOOL_USAGE,
                     "SASL needs a user and a password: use --source-user, and --source-password-file or "
                     "HOLDFAST_SOURCE_PASSWORD");
    return is_ok;
}

bool kafka_parse_url(struct kafka_move *m, const char *url)
{
    const struct hf_upstream_options *o = &m->options->source;
    const char *rest = strstr(url, "://") + 3, *at = strrchr(rest, '@');
    size_t n_credentials = at ? (size_t)(at + 1 - rest) : 0, n = strlen(rest + n_credentials);
    bool is_secure = strncasecmp(url, "kafkas:", 7) == 0;

    m->servers = hf_strdup(rest + n_credentials);
    if (n != 0 && m->servers[n - 1] == '/')
        m->servers[n - 1] = 0;
    /* The text is not shown, because a password without its '@' looks like a port. */
    if (!are_servers(m->servers) || memchr(rest, '/', n_credentials))
        FAIL(m, HF_TOOL_USAGE, "the source must be kafka://[USER[:PASSWORD]@]HOST[:PORT][,HOST[:PORT]...]");
    else if (!is_secure && (o->ca_file || o->cert_file || o->key_file || o->is_insecure))
        FAIL(m, HF_TOOL_USAGE, "the TLS options of the source need a URL that begins with kafkas://");
    else if (o->sni)
        FAIL(m, HF_TOOL_USAGE, "--source-sni does not apply to Kafka, whose brokers each have their own name");
    else if (!mechanism_of(m))
        FAIL(m, HF_TOOL_USAGE, "--source-mechanism takes plain, scram-sha-256 or scram-sha-512");
    else
        (void)take_credentials(m, is_secure, rest, n_credentials);
    return m->im.exit == HF_TOOL_OK;
}

/* ---- callbacks ------------------------------------------------------------------------------------------- */

/* librdkafka delivers records without their codec, and names it only in this line of its log, before the records:
 *
 *     Enqueue 3 message(s) (30 bytes, 3 ops) on orders [0] fetch queue (qlen 0, ..., 0 aborted msgsets, lz4)
 *
 * The last word can also be "uncompressed". Without the line, the copy is not compressed. This runs on librdkafka's
 * threads. */
static void on_log(const rd_kafka_t *client, int level, const char *facility, const char *line)
{
    const char *label = strcmp(facility, "CONSUME") == 0 ? strstr(line, " ops) on ") : NULL;
    const char *word = label ? strrchr(label, ' ') + 1 : "";
    int codec = kafka_codec_of(hf_slice(word, strcspn(word, ")")));
    struct kafka_move *m;

    (void)level;
    if (!client || !label || (codec < 0 && strcmp(word, "uncompressed)") != 0))
        return;
    m = rd_kafka_opaque(client);
    label += strlen(" ops) on ");
    pthread_mutex_lock(&m->lock);
    m->has_codec_line = true;
    for (struct kafka_slot *s = m->slots; codec >= 0 && s < m->slots + KAFKA_WINDOW; s++)
        if (*s->label && strncmp(label, s->label, strlen(s->label)) == 0)
            s->codec = (enum hf_codec)codec;
    pthread_mutex_unlock(&m->lock);
}

enum hf_codec kafka_codec_of_slot(struct kafka_move *m, size_t i)
{
    enum hf_codec codec;
    bool is_known;

    if (m->codec >= 0)
        return (enum hf_codec)m->codec;
    pthread_mutex_lock(&m->lock);
    codec = m->slots[i].codec;
    is_known = m->has_codec_line;
    pthread_mutex_unlock(&m->lock);
    if (!is_known)
        kafka_warn(m, "this version of librdkafka does not report the codec of records, so the copy is not compressed; "
                      "--compression selects a codec");
    return codec;
}

static bool is_refusal(rd_kafka_resp_err_t error)
{
    return error == RD_KAFKA_RESP_ERR__AUTHENTICATION || error == RD_KAFKA_RESP_ERR__SSL;
}

static void on_error(rd_kafka_t *client, int error, const char *text, void *data)
{
    struct kafka_move *m = data;

    (void)client;
    if (error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) {
        m->is_down = true;
    } else if (!is_refusal(m->link_error)) {
        m->link_error = (rd_kafka_resp_err_t)error;
        snprintf(m->link_text, sizeof m->link_text, "%s", text);
    }
}

/* ---- clients --------------------------------------------------------------------------------------------- */

static bool set(struct kafka_move *m, rd_kafka_conf_t *conf, const char *name, const char *value)
{
    char why[512];

    return !value || rd_kafka_conf_set(conf, name, value, why, sizeof why) == RD_KAFKA_CONF_OK ||
           FAIL(m, HF_TOOL_FAILED, "librdkafka rejects its property %s", name);
}

static char *trimmed(char *text)
{
    size_t n = strlen(text += strspn(text, " \t"));

    while (n != 0 && (text[n - 1] == ' ' || text[n - 1] == '\t'))
        text[--n] = 0;
    return text;
}

/* No message quotes the file, which may contain secrets. */
static bool set_from_file(struct kafka_move *m, rd_kafka_conf_t *conf, const char *path)
{
    struct hf_text_cursor lines = {0};
    struct hf_buf text = {0};
    char why[512];

    if (hf_text_read(path, CONFIG_BYTES_MAX, &text, why, sizeof why) != 0)
        return FAIL(m, HF_TOOL_USAGE, "cannot read --source-config %s: %s", path, why);
    lines.rest = (char *)text.data;
    for (char *line; m->im.exit == HF_TOOL_OK && (line = hf_text_next_line(&lines)) != NULL;) {
        rd_kafka_conf_res_t result = RD_KAFKA_CONF_UNKNOWN;
        char *value = strchr(line, '=');

        if (*line == '#')
            continue;
        if (value) {
            *value++ = 0;
            result = rd_kafka_conf_set(conf, trimmed(line), trimmed(value), why, sizeof why);
        }
        if (result != RD_KAFKA_CONF_OK)
            FAIL(m, HF_TOOL_USAGE, "%s:%u: %s", path, lines.number,
                 result == RD_KAFKA_CONF_UNKNOWN ? "expected NAME=VALUE with a property of librdkafka"
                                                 : "librdkafka does not support this value");
    }
    hf_buf_free(&text);
    return m->im.exit == HF_TOOL_OK;
}

static bool set_login(struct kafka_move *m, rd_kafka_conf_t *conf)
{
    static const char *const protocols[2][2] = {{NULL, "ssl"}, {"sasl_plaintext", "sasl_ssl"}};
    const struct hf_tool *l = m->login.login;

    return set(m, conf, "security.protocol", protocols[l->user != NULL][l->is_secure]) &&
           (!l->user || (set(m, conf, "sasl.mechanism", mechanism_of(m)) && set(m, conf, "sasl.username", l->user) &&
                         set(m, conf, "sasl.password", l->password))) &&
           set(m, conf, "ssl.ca.location", l->ca_file) && set(m, conf, "ssl.certificate.location", l->cert_file) &&
           set(m, conf, "ssl.key.location", l->key_file ? l->key_file : l->cert_file) &&
           (!l->is_insecure || (set(m, conf, "enable.ssl.certificate.verification", "false") &&
                                set(m, conf, "ssl.endpoint.identification.algorithm", "none")));
}

static bool configure(struct kafka_move *m, rd_kafka_conf_t *conf, const char *isolation)
{
    /* --source-config may change these. They bound the memory, and keep a round short. */
    static const char *const defaults[][2] = {
        {"client.id", "holdfast-import"},     {"fetch.max.bytes", "2097152"},
        {"queued.min.messages", "100000"},    {"queued.max.messages.kbytes", "16384"},
        {"fetch.wait.max.ms", "10"},          {"fetch.error.backoff.ms", "100"},
        {"reconnect.backoff.max.ms", "1000"}, {"socket.nagle.disable", "true"},
        {"socket.keepalive.enable", "true"},  {"receive.message.max.bytes", "268435456"},
    };
    static const char *const required[][2] = {
        {"enable.partition.eof", "true"},
        {"auto.offset.reset", "error"},
        {"enable.auto.commit", "false"},
        {"enable.auto.offset.store", "false"},
        {"allow.auto.create.topics", "false"},
        {"check.crcs", "true"},
        {"debug", "fetch"}, /* see on_log */
        {"log_level", "7"},
        {"log.queue", "false"},
    };
    char why[128];

    for (size_t i = 0; i < sizeof defaults / sizeof defaults[0]; i++)
        (void)set(m, conf, defaults[i][0], defaults[i][1]);
    m->must_wake = rd_kafka_conf_set(conf, "fetch.queue.backoff.ms", "5", why, sizeof why) != RD_KAFKA_CONF_OK;
    if (!set_login(m, conf) || (m->options->config_file && !set_from_file(m, conf, m->options->config_file)))
        return false;
    for (size_t i = 0; i < sizeof required / sizeof required[0]; i++)
        (void)set(m, conf, required[i][0], required[i][1]);
    (void)set(m, conf, "bootstrap.servers", m->servers);
    (void)set(m, conf, "isolation.level", isolation);
    rd_kafka_conf_set_opaque(conf, m);
    rd_kafka_conf_set_log_cb(conf, on_log);
    rd_kafka_conf_set_error_cb(conf, on_error);
    return m->im.exit == HF_TOOL_OK;
}

static rd_kafka_t *new_client(struct kafka_move *m, const char *isolation, const char *group)
{
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_t *client = NULL;
    char why[512] = "";

    if (configure(m, conf, isolation) && set(m, conf, "group.id", group))
        client = rd_kafka_new(RD_KAFKA_CONSUMER, conf, why, sizeof why);
    if (!client) {
        FAIL(m, HF_TOOL_USAGE, "cannot create a client for the source: %s", why);
        rd_kafka_conf_destroy(conf);
    }
    return client;
}

rd_kafka_t *kafka_uncommitted_client(struct kafka_move *m)
{
    if (!m->uncommitted_client)
        m->uncommitted_client = new_client(m, "read_uncommitted", NULL);
    return m->uncommitted_client;
}

/* Without a group id, librdkafka crashes when OffsetFetch returns NOT_COORDINATOR. The client never joins the group. */
rd_kafka_t *kafka_group_client(struct kafka_move *m)
{
    if (!m->group_client)
        m->group_client = new_client(m, "read_committed", "holdfast-import");
    return m->group_client;
}

void kafka_close_group_client(struct kafka_move *m)
{
    if (m->group_client)
        rd_kafka_destroy(m->group_client);
    m->group_client = NULL;
}

/* With --replace, a move from the cluster to itself would delete its topics. */
static bool is_other_cluster(struct kafka_move *m)
{
    char *id = rd_kafka_clusterid(m->client, 0);
    bool is_same = id && *id && strcmp(id, m->im.tool->client.cluster) == 0;

    snprintf(m->source_id, sizeof m->source_id, "%s", id && *id ? id : "unknown");
    for (char *c = m->source_id; *c; c++)
        if (*c <= ' ' || *c > '~')
            *c = '?';
    if (id)
        rd_kafka_mem_free(m->client, id);
    return !is_same || FAIL(m, HF_TOOL_USAGE, "%s belongs to the cluster into which it would be imported", m->servers);
}

/* Earlier releases send their nonce twice. Kafka 4 refuses that with the same error as a wrong password. */
static bool has_faulty_scram(const struct kafka_move *m)
{
    char mechanism[32] = "";
    size_t size = sizeof mechanism;

    (void)rd_kafka_conf_get(rd_kafka_conf(m->client), "sasl.mechanisms", mechanism, &size);
    return strncmp(mechanism, "SCRAM", strlen("SCRAM")) == 0 && rd_kafka_version() < SCRAM_VERSION;
}

bool kafka_connect(struct kafka_move *m)
{
    uint64_t began_ms = hf_tool_now_ms(), waited_ms = 0;
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR__TIMED_OUT;
    const struct rd_kafka_metadata *metadata;

    if (m->im.exit != HF_TOOL_OK || (m->client = new_client(m, "read_committed", NULL)) == NULL)
        return false;
    while (!is_refusal(m->link_error) && waited_ms < (m->is_down ? DOWN_PATIENCE_MS : m->im.tool->timeout_ms) &&
           !hf_tool_is_stopped()) {
        error = rd_kafka_metadata(m->client, 0, NULL, &metadata, (int)(CONNECT_FIRST_MS + waited_ms / 2));
        if (error == RD_KAFKA_RESP_ERR_NO_ERROR) {
            rd_kafka_metadata_destroy(metadata);
            return is_other_cluster(m);
        }
        (void)rd_kafka_poll(m->client, 10);
        waited_ms = hf_tool_now_ms() - began_ms;
    }
    if (m->link_error == RD_KAFKA_RESP_ERR__AUTHENTICATION && has_faulty_scram(m))
        hf_tool_error("SCRAM with Kafka 4 needs librdkafka 2.6.1 or later, and this is %s, so even a correct password "
                      "can be refused. Use a newer library, as in Debian 13 and Holdfast's container image, or another "
                      "--source-mechanism",
                      rd_kafka_version_str());
    return FAIL(m, HF_TOOL_NO_SERVER, "cannot connect to the source %s: %s", m->servers,
                *m->link_text ? m->link_text
                : m->is_down  ? "it closes the connection; it may require kafkas:// or --source-user"
                              : rd_kafka_err2str(error));
}

void kafka_close(struct kafka_move *m)
{
    if (m->client)
        rd_kafka_destroy(m->client);
    if (m->uncommitted_client)
        rd_kafka_destroy(m->uncommitted_client);
    kafka_close_group_client(m);
    hf_upstream_close(&m->login);
    hf_free(m->servers);
}

/* ---- the admin API --------------------------------------------------------------------------------------- */

void kafka_admin_begin(struct kafka_move *m, rd_kafka_t *client, struct kafka_admin *a, rd_kafka_admin_op_t operation)
{
    char why[128];

    *a = (struct kafka_admin){rd_kafka_AdminOptions_new(client, operation), rd_kafka_queue_new(client), NULL};
    (void)rd_kafka_AdminOptions_set_request_timeout(a->options, kafka_timeout_ms(m), why, sizeof why);
}

rd_kafka_resp_err_t kafka_admin_wait(struct kafka_move *m, struct kafka_admin *a)
{
    uint64_t end_ms = hf_tool_now_ms() + (uint64_t)kafka_timeout_ms(m) + ADMIN_OVERRUN_MS;

    while (!a->result && hf_tool_now_ms() < end_ms)
        a->result = rd_kafka_queue_poll(a->queue, ADMIN_POLL_MS);
    return a->result ? rd_kafka_event_error(a->result) : RD_KAFKA_RESP_ERR__TIMED_OUT;
}

void kafka_admin_free(struct kafka_admin *a)
{
    if (a->result)
        rd_kafka_event_destroy(a->result);
    rd_kafka_queue_destroy(a->queue);
    rd_kafka_AdminOptions_destroy(a->options);
}
