/* client.h: helpers for the commands about connections and nodes, some of which the front uses too. */
#ifndef HF_LOCAL_CLIENT_H
#define HF_LOCAL_CLIENT_H

#include "command/command.h"
#include "command/local_ops.h"
#include "command/status.h"

struct hf_args;

/* INFO in a realm runs as this read in the tenant's shard. The names of the sections follow one word about the client's
 * node: u64 uptime in ms, u32 version of SQLite, u32 connections, u64 their limit, u32 length and the cluster's id. */
#define HF_COMMAND_REALM_INFO "_realm-info"

/* CLIENT TRACKING and related subcommands (tracking.c). */
void hf_local_tracking(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void hf_local_trackinginfo(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void hf_local_caching(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void hf_local_getredir(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
/* The id of the client that receives this client's invalidations: 0 = no redirection, -1 = tracking is off. */
int64_t hf_tracking_redirect(const struct hf_client *c);

bool hf_client_name_is_valid(struct hf_slice name);
/* Returns a static error text if the name is not allowed, else NULL. */
const char *hf_client_name_error(struct hf_slice name);
/* Appends one line of CLIENT LIST, including the newline. now_ms is on the boot clock. */
void hf_client_describe(struct hf_buf *b, const struct hf_client *c, uint64_t now_ms);
/* Sets name, lib_name or lib_ver to a copy of the text; an empty text clears the field. */
void hf_client_set_text(char **field, struct hf_slice text);

/* Rewrites HIMPORT SET as HF.HREPLACE. The caller frees words->at; the words point into args and into the client's
 * fieldset. On failure, returns false with the reply in err. */
bool hf_client_import(struct hf_client *client, const struct hf_args *args, struct hf_args *words,
                      struct hf_reply *err);
/* Returns the number of fieldsets dropped. */
uint32_t hf_client_drop_fieldsets(struct hf_client *client);

/* Splits an address for use in a reply. If the address is unknown, returns false with an empty host and port 0. The
 * host points into the address. */
struct hf_host_port {
    struct hf_slice host;
    int port;
};
bool hf_host_port_split(const char *address, struct hf_host_port *out);
/* The member's client address, or its peer address if that is unknown. */
const char *hf_peer_address(const struct hf_node_peer_status *peer);

/* The name of a Raft role that operators see: a standby is called a learner. */
const char *hf_role_word(const char *role);

#define HF_DIGEST_TEXT_BYTES 33
/* Writes the digest as a NUL-terminated string of lower-case hex digits. */
void hf_digest_text(const struct hf_store_meta *meta, char out[HF_DIGEST_TEXT_BYTES]);

static inline bool hf_node_is_leader(const struct hf_node_status *status)
{
    return strcmp(status->role, "leader") == 0;
}

#define HF_ERR_NO_REPLICAS                                                                                             \
    "ERR Redis cannot be a replica of Holdfast; use redis-cli --rdb or holdfast export --rdb for a copy"

#endif
