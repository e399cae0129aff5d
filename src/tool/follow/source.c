/* source.c: the address, the credentials and the shards of a running Redis. See source.h. */
#include "follow/source.h"

#include "base/address.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/util.h"
#include "tool/info.h"

#include <stdlib.h>
#include <strings.h>

#define PORT_DEFAULT       "6379"
#define PASSWORD_BYTES_MAX (16u << 10)
#define QUERY_TIMEOUT_MS   5000u /* for one of several nodes */

const char hf_upstream_options_help[] =
    "      --source-user NAME      the user at the source, unless the URL has one\n"
    "      --source-password-file FILE\n"
    "                              its password; the default is that of the URL, or HOLDFAST_SOURCE_PASSWORD\n"
    "      --source-cacert FILE    with rediss://: the certificate authority of the source\n"
    "      --source-cert FILE, --source-key FILE\n"
    "                              the client certificate for the source, and its key\n"
    "      --source-sni NAME       the name for which the source's certificate must be valid\n"
    "      --source-insecure       do not verify the source's certificate\n";

/* ---- the URL --------------------------------------------------------------------------------------------- */

bool hf_upstream_is_url(const char *text)
{
    static const char *const schemes[] = {"redis://", "rediss://", "valkey://", "valkeys://"};

    for (size_t i = 0; i < sizeof schemes / sizeof schemes[0]; i++)
        if (strncasecmp(text, schemes[i], strlen(schemes[i])) == 0)
            return true;
    return false;
}

static bool read_password(struct hf_upstream *source, const char *path)
{
    char why[128] = "it must contain one line";

    if (hf_text_read(path, PASSWORD_BYTES_MAX, &source->password, why, sizeof why) == 0) {
        struct hf_text_cursor lines = {.rest = (char *)source->password.data};

        source->login->password = hf_text_next_line(&lines);
        if (source->login->password && !hf_text_next_line(&lines))
            return true;
    }
    return hf_tool_fail(false, "cannot read --source-password-file %s: %s", path, why);
}

bool hf_upstream_open(struct hf_upstream *source, const struct hf_tool *tool, const char *url,
                      const struct hf_upstream_options *options)
{
    struct hf_tool *login = hf_malloc(sizeof *login);
    const char *variable = getenv("HOLDFAST_SOURCE_PASSWORD"), *error = NULL;
    const char *at = strrchr(url, '@'), *colon = strchr(strstr(url, "://") + 3, ':');
    bool has_one_word = at && (!colon || colon > at) && at[-1] != '/';

    *login = (struct hf_tool){.user = options->user,
                              .port = PORT_DEFAULT,
                              .is_insecure = options->is_insecure,
                              .ca_file = options->ca_file,
                              .cert_file = options->cert_file,
                              .key_file = options->key_file,
                              .sni = options->sni,
                              .timeout_ms = tool->timeout_ms};
    *source = (struct hf_upstream){.login = login, .url = hf_strdup(url)};
    if (!hf_options_take_url(login, source->url, "the source"))
        return false;
    /* For redis-cli, redis://WORD@HOST has a password. If there is another password, the word is the user. */
    if (has_one_word && !login->user && (options->password_file || (variable && *variable))) {
        login->user = login->password;
        login->password = NULL;
    }
    if (!login->password || !*login->password)
        login->password = variable;
    if (options->password_file && !read_password(source, options->password_file))
        return false;
    hf_address_join(source->server, sizeof source->server, login->host, (unsigned)strtoul(login->port, NULL, 10));
    if (!login->is_secure &&
        (login->ca_file || login->cert_file || login->key_file || login->sni || login->is_insecure))
        error = "the TLS options of the source need a URL that begins with rediss://";
    else if (login->key_file && !login->cert_file)
        error = "--source-key needs --source-cert";
    else if (login->user && !(login->password && *login->password))
        error = "the user of the source needs a password: use --source-password-file or HOLDFAST_SOURCE_PASSWORD";
    if (error)
        hf_tool_error("%s", error);
    return !error;
}

void hf_upstream_close(struct hf_upstream *source)
{
    hf_free(source->login);
    hf_free(source->url);
    hf_buf_free(&source->password);
    *source = (struct hf_upstream){0};
}

/* ---- connections ----------------------------------------------------------------------------------------- */

/* The messages of hf_tool_connect name the options for the Holdfast cluster. */
static void rename_options(char *why, size_t why_size)
{
    static const char *const names[][2] = {{"without --tls and HOLDFAST_TLS", "with redis://"},
                                           {"without --tls", "with redis://"},
                                           {"with --tls", "with rediss://"},
                                           {" --sni", " --source-sni"},
                                           {" --cacert", " --source-cacert"}};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        char *at = strstr(why, names[i][0]), *rest = at ? hf_strdup(at + strlen(names[i][0])) : NULL;

        if (at)
            snprintf(at, why_size - (size_t)(at - why), "%s%s", names[i][1], rest);
        hf_free(rest);
    }
}

static redisContext *connect_within(const struct hf_upstream *source, const char *server, uint64_t timeout_ms,
                                    char *why, size_t why_size)
{
    redisContext *link = hf_tool_connect(source->login, server, timeout_ms, why, why_size);
    redisReply *reply = link ? redisCommand(link, "PING") : NULL;
    bool is_usable = false;

    if (link && !reply)
        snprintf(why, why_size, "no answer from %s: %s", server, hf_tool_trouble(link));
    else if (hf_tool_is_error(reply, "NOAUTH"))
        snprintf(why, why_size, "%s requires a password: use --source-password-file or HOLDFAST_SOURCE_PASSWORD",
                 server);
    else if (hf_tool_is_error(reply, "DENIED"))
        snprintf(why, why_size, "%s is in protected mode and accepts only local clients", server);
    else
        is_usable = link != NULL;
    freeReplyObject(reply);
    if (is_usable)
        return link;
    if (link)
        redisFree(link);
    rename_options(why, why_size);
    if (source->login->is_secure && !source->login->cert_file && strstr(why, "no answer from"))
        snprintf(why + strlen(why), why_size - strlen(why), "; if it requires a client certificate, use --source-cert");
    return NULL;
}

redisContext *hf_upstream_connect(const struct hf_upstream *source, const char *server, char *why, size_t why_size)
{
    return connect_within(source, server ? server : source->server, source->login->timeout_ms, why, why_size);
}

bool hf_upstream_abort_failover(const struct hf_upstream *source, char *why, size_t why_size)
{
    redisContext *link = connect_within(source, source->server, QUERY_TIMEOUT_MS, why, why_size);
    redisReply *info = link ? redisCommand(link, "INFO replication") : NULL, *reply = NULL;
    bool is_stuck = info && info->type == REDIS_REPLY_STRING && hf_slice_is(hf_info_field(info, "master_port"), "0") &&
                    hf_slice_is(hf_info_field(info, "master_failover_state"), "failover-in-progress");

    if (is_stuck) {
        reply = redisCommand(link, "FAILOVER ABORT");
        snprintf(why, why_size, "%s",
                 !reply                             ? hf_tool_trouble(link)
                 : reply->type == REDIS_REPLY_ERROR ? reply->str
                                                    : "");
    }
    freeReplyObject(reply);
    freeReplyObject(info);
    if (link)
        redisFree(link);
    return is_stuck;
}

/* ---- shards ---------------------------------------------------------------------------------------------- */

static struct hf_upstream_shard *find_or_add(struct hf_upstream_shards *shards, const char *server)
{
    struct hf_upstream_shard *shard;

    for (size_t i = 0; i < shards->n; i++)
        if (strcmp(shards->shard[i].server, server) == 0)
            return &shards->shard[i];
    shards->shard = hf_realloc(shards->shard, (shards->n + 1) * sizeof *shard);
    shard = memset(&shards->shard[shards->n++], 0, sizeof *shard);
    snprintf(shard->server, sizeof shard->server, "%s", server);
    return shard;
}

static bool has_slot(const struct hf_upstream_shard *shard, uint32_t slot)
{
    return slot < HF_KEY_SLOTS && (shard->slots[slot / 8] >> slot % 8 & 1) != 0;
}

static uint32_t first_slot(const struct hf_upstream_shard *shard)
{
    uint32_t slot = 0;

    while (slot < HF_KEY_SLOTS && !has_slot(shard, slot))
        slot++;
    return slot;
}

static int compare_shards(const void *a, const void *b)
{
    return (int)first_slot(a) - (int)first_slot(b);
}

/* The first range of slots, and a checksum if there are others. */
static void name_shard(struct hf_upstream_shard *shard)
{
    uint32_t first = first_slot(shard), last = first, other;
    int n;

    while (has_slot(shard, last + 1))
        last++;
    for (other = last + 1; other < HF_KEY_SLOTS && !has_slot(shard, other);)
        other++;
    n = snprintf(shard->name, sizeof shard->name, "slots:%u-%u", first, last);
    if (other < HF_KEY_SLOTS)
        snprintf(shard->name + n, sizeof shard->name - (size_t)n, "+%08x",
                 hf_crc32c(0, shard->slots, sizeof shard->slots));
}

static bool is_below(const redisReply *reply, long long limit)
{
    return reply->type == REDIS_REPLY_INTEGER && reply->integer >= 0 && reply->integer < limit;
}

/* A node without a host is on the host that was queried. */
static bool read_node(const redisReply *node, const char *queried, char server[HF_TOOL_SERVER_SIZE])
{
    const char *host;

    if (node->type != REDIS_REPLY_ARRAY || node->elements < 2 || !is_below(node->element[1], 65536))
        return false;
    host = node->element[0]->type == REDIS_REPLY_STRING ? node->element[0]->str : "";
    for (const char *c = host; *c; c++)
        if (*c <= ' ' || *c > '~')
            return false;
    if (*host && strcmp(host, "?") != 0)
        hf_address_join(server, HF_TOOL_SERVER_SIZE, host, (unsigned)node->element[1]->integer);
    else
        hf_address_with_port(server, HF_TOOL_SERVER_SIZE, queried, (unsigned)node->element[1]->integer);
    return true;
}

static void add_node(struct hf_upstream_shards *shards, const char *server)
{
    for (size_t at = 0; at < shards->nodes.len; at += strlen((char *)shards->nodes.data + at) + 1)
        if (strcmp((char *)shards->nodes.data + at, server) == 0)
            return;
    hf_buf_put(&shards->nodes, server, strlen(server) + 1);
}

/* One element of the reply to CLUSTER SLOTS: the first slot, the last slot, the primary, and its replicas. */
static bool read_range(const redisReply *range, const char *queried, struct hf_upstream_shards *shards)
{
    char server[HF_TOOL_SERVER_SIZE];
    struct hf_upstream_shard *shard;

    if (range->type != REDIS_REPLY_ARRAY || range->elements < 3 || !is_below(range->element[1], HF_KEY_SLOTS) ||
        !is_below(range->element[0], range->element[1]->integer + 1))
        return false;
    for (size_t i = range->elements - 1; i >= 2; i--) {
        if (!read_node(range->element[i], queried, server))
            return false;
        add_node(shards, server);
    }
    shard = find_or_add(shards, server);
    for (long long slot = range->element[0]->integer; slot <= range->element[1]->integer; slot++)
        shard->slots[slot / 8] |= (uint8_t)(1u << slot % 8);
    return true;
}

static bool read_slots(const redisReply *reply, const char *server, struct hf_upstream_shards *shards)
{
    if (reply->type != REDIS_REPLY_ARRAY || reply->elements == 0)
        return false;
    for (size_t i = 0; i < reply->elements; i++)
        if (!read_range(reply->element[i], server, shards))
            return false;
    qsort(shards->shard, shards->n, sizeof *shards->shard, compare_shards);
    for (size_t i = 0; i < shards->n; i++)
        name_shard(&shards->shard[i]);
    return true;
}

/* Every user may run HELLO. Releases before 6.0 lack it, and have no users that could be denied CLUSTER SLOTS. */
static bool query_shards(redisContext *link, const char *server, struct hf_upstream_shards *shards, char *why,
                         size_t why_size)
{
    redisReply *hello = redisCommand(link, "HELLO 2"), *slots = NULL;
    const char *mode = hello ? hf_tool_text(hello, "mode") : "";
    bool is_ok = false;

    if (hello && strcmp(mode, "standalone") != 0)
        slots = redisCommand(link, "CLUSTER SLOTS");
    shards->is_cluster = strcmp(mode, "cluster") == 0 || (slots && slots->type == REDIS_REPLY_ARRAY);
    if (link->err) {
        snprintf(why, why_size, "no answer from %s: %s", server, hf_tool_trouble(link));
    } else if (strcmp(mode, "sentinel") == 0) {
        snprintf(why, why_size, "%s is a Sentinel; use the address of the primary", server);
    } else if (!shards->is_cluster) {
        struct hf_upstream_shard *shard = find_or_add(shards, server);

        snprintf(shard->name, sizeof shard->name, HF_UPSTREAM_SINGLE);
        memset(shard->slots, 0xff, sizeof shard->slots);
        is_ok = true;
    } else if (slots && !(is_ok = read_slots(slots, server, shards))) {
        snprintf(why, why_size, "%s does not report its shards (CLUSTER SLOTS): %s", server,
                 slots->type == REDIS_REPLY_ERROR ? slots->str : "no slots are assigned, or the reply is invalid");
    }
    freeReplyObject(hello);
    freeReplyObject(slots);
    return is_ok;
}

static bool try_node(const struct hf_upstream *source, const char *server, struct hf_upstream_shards *shards, char *why,
                     size_t why_size)
{
    uint64_t timeout_ms = source->login->timeout_ms;
    struct hf_upstream_shards found = {0};
    redisContext *link;
    bool is_ok;

    if (shards->is_cluster && timeout_ms > QUERY_TIMEOUT_MS)
        timeout_ms = QUERY_TIMEOUT_MS;
    link = connect_within(source, server, timeout_ms, why, why_size);
    if (!link)
        return false;
    add_node(&found, server); /* the next query begins with the node that has answered */
    is_ok = query_shards(link, server, &found, why, why_size);
    redisFree(link);
    hf_upstream_free_shards(is_ok ? shards : &found);
    if (is_ok)
        *shards = found;
    return is_ok;
}

bool hf_upstream_find_shards(const struct hf_upstream *source, struct hf_upstream_shards *shards, char *why,
                             size_t why_size)
{
    bool has_tried_url = false;

    for (size_t at = 0; at < shards->nodes.len; at += strlen((char *)shards->nodes.data + at) + 1) {
        const char *server = (char *)shards->nodes.data + at;

        has_tried_url = has_tried_url || strcmp(server, source->server) == 0;
        if (try_node(source, server, shards, why, why_size))
            return true;
    }
    return !has_tried_url && try_node(source, source->server, shards, why, why_size);
}

void hf_upstream_free_shards(struct hf_upstream_shards *shards)
{
    hf_free(shards->shard);
    hf_buf_free(&shards->nodes);
    *shards = (struct hf_upstream_shards){0};
}

/* A node lists the slots that it migrates as [SLOT->-NODE], and those that it imports as [SLOT-<-NODE]. */
bool hf_upstream_is_settled(const struct hf_upstream *source, const struct hf_upstream_shards *shards, char *why,
                            size_t why_size)
{
    bool is_settled = true;

    for (size_t i = 0; shards->is_cluster && is_settled && i < shards->n; i++) {
        const char *server = shards->shard[i].server;
        redisContext *link = hf_upstream_connect(source, server, why, why_size);
        redisReply *nodes = link ? redisCommand(link, "CLUSTER NODES") : NULL;

        is_settled = nodes && nodes->type == REDIS_REPLY_STRING;
        if (link && !is_settled) {
            snprintf(why, why_size, "%s does not report its slots (CLUSTER NODES): %s", server,
                     nodes && nodes->str ? nodes->str : hf_tool_trouble(link));
        } else if (is_settled && (strstr(nodes->str, "->-") || strstr(nodes->str, "-<-"))) {
            snprintf(why, why_size, "%s is migrating a slot; let the resharding finish first", server);
            is_settled = false;
        }
        freeReplyObject(nodes);
        if (link)
            redisFree(link);
    }
    return is_settled;
}
