/* source.h: the running Redis or Valkey from which data is moved: its URL, its credentials, and its shards. All calls
 * block. */
#ifndef HF_FOLLOW_SOURCE_H
#define HF_FOLLOW_SOURCE_H

#include "map/slots.h"
#include "tool/options.h"

#define HF_UPSTREAM_NAME_SIZE 64
#define HF_UPSTREAM_SINGLE    "source" /* the name of the only shard of a server that is not in cluster mode */

/* NULL = not given. The credentials and TLS options of the Holdfast cluster are never used for the source. */
struct hf_upstream_options {
    const char *user, *password_file;
    const char *ca_file, *cert_file, *key_file, *sni;
    bool is_insecure;
};

/* Rows for a table of options. */
// clang-format off
#define HF_UPSTREAM_OPTIONS(o)                                                                                         \
    {"--source-user", .text = &(o)->user},                                                                             \
    {"--source-password-file", .text = &(o)->password_file},                                                           \
    {"--source-cacert", .text = &(o)->ca_file},                                                                        \
    {"--source-cert", .text = &(o)->cert_file},                                                                        \
    {"--source-key", .text = &(o)->key_file},                                                                          \
    {"--source-sni", .text = &(o)->sni},                                                                               \
    {"--source-insecure", .flag = &(o)->is_insecure}
// clang-format on
extern const char hf_upstream_options_help[];

struct hf_upstream {
    char server[HF_TOOL_SERVER_SIZE]; /* "host:port" of the URL; messages use this, never the URL */
    struct hf_tool *login;            /* credentials, TLS and timeout, for hf_tool_connect */
    /* private */
    char *url;
    struct hf_buf password;
};

/* Whether the text begins with redis://, rediss://, valkey:// or valkeys://. */
bool hf_upstream_is_url(const char *text);
/* Parses such a URL without connecting. Takes the timeout from `tool`. Prints an error and returns false if the URL or
 * an option is invalid. Call hf_upstream_close in any case. */
bool hf_upstream_open(struct hf_upstream *source, const struct hf_tool *tool, const char *url,
                      const struct hf_upstream_options *options);
void hf_upstream_close(struct hf_upstream *source);

/* Connects and authenticates to a server of the source, or to that of the URL if `server` is NULL. On failure, returns
 * NULL and fills `why`. Thread-safe. */
redisContext *hf_upstream_connect(const struct hf_upstream *source, const char *server, char *why, size_t why_size);

/* A FAILOVER that chooses a replica without a port, such as this tool, never ends and leaves no primary. If the source
 * is in that state, this aborts the failover and returns true; `why` is then empty, or has the source's refusal. */
bool hf_upstream_abort_failover(const struct hf_upstream *source, char *why, size_t why_size);

struct hf_upstream_shard {
    /* Identifies the shard's position in the Holdfast cluster. It depends only on the slots, as in "slots:0-5460", so a
     * failover preserves it and a resharding changes it. */
    char name[HF_UPSTREAM_NAME_SIZE];
    char server[HF_TOOL_SERVER_SIZE]; /* the primary */
    uint8_t slots[HF_KEY_SLOTS / 8];  /* a bitmap */
};

/* A server that is not in cluster mode is one shard with all slots. */
struct hf_upstream_shards {
    struct hf_upstream_shard *shard; /* ordered by their first slots */
    size_t n;
    bool is_cluster;
    struct hf_buf nodes; /* private: the addresses of all primaries and replicas */
};

/* Queries the shards. `shards` must be zeroed or contain an earlier result, whose nodes are then tried in addition to
 * the server of the URL. On failure, returns false, fills `why` and leaves `shards` unchanged. */
bool hf_upstream_find_shards(const struct hf_upstream *source, struct hf_upstream_shards *shards, char *why,
                             size_t why_size);
void hf_upstream_free_shards(struct hf_upstream_shards *shards);
/* Whether every primary answers and none is migrating a slot. If not, fills `why`. */
bool hf_upstream_is_settled(const struct hf_upstream *source, const struct hf_upstream_shards *shards, char *why,
                            size_t why_size);

static inline bool hf_upstream_has_key(const struct hf_upstream_shard *shard, struct hf_slice key)
{
    uint32_t slot = hf_hash_slot(key);

    return (shard->slots[slot / 8] >> slot % 8 & 1) != 0;
}

#endif
