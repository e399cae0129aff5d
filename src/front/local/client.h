/* client.h: what the commands about connections and nodes share. Private to the folder. */
#ifndef HF_LOCAL_CLIENT_H
#define HF_LOCAL_CLIENT_H

#include "command/command.h"
#include "command/local_ops.h"
#include "command/status.h"

struct hf_args;

/* CLIENT TRACKING and what belongs to it: tracking.c. */
void hf_local_tracking(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void hf_local_trackinginfo(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void hf_local_caching(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void hf_local_getredir(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
/* Who is told in place of this client: 0 = nobody, -1 = it does not track. */
int64_t hf_tracking_redirect(const struct hf_client *c);

bool hf_client_name_is_valid(struct hf_slice name);
/* The error for a name that may not be set, else NULL. Static storage. */
const char *hf_client_name_error(struct hf_slice name);
/* One line of CLIENT LIST, with its end; now_ms: boot clock. */
void hf_client_describe(struct hf_buf *b, const struct hf_client *c, uint64_t now_ms);
/* Replace one of name, lib_name, lib_ver; empty text clears it. Bytes are copied. */
void hf_client_set_text(char **field, struct hf_slice text);

/* HIMPORT SET as the words of HF.HREPLACE; words->at is the caller's to free, and what it names belongs to args and the
 * client. False: err has the reply. */
bool hf_client_import(struct hf_client *client, const struct hf_args *args, struct hf_args *words,
                      struct hf_reply *err);
/* Returns how many there were. */
uint32_t hf_client_drop_fieldsets(struct hf_client *client);

/* "host:port" or "[v6]:port" taken apart; false (and "" and 0) when there is no address. host is borrowed. */
struct hf_host_port {
    struct hf_slice host;
    int port;
};
bool hf_host_port_split(const char *address, struct hf_host_port *out);
/* The address clients use, or the peer address when that is not known. */
const char *hf_peer_address(const struct hf_node_peer_status *peer);

/* The word operators know for raft's role: a standby is a learner. */
const char *hf_role_word(const char *role);

#define HF_DIGEST_TEXT_BYTES 33
/* Lower-case hex with a final 0. */
void hf_digest_text(const struct hf_store_meta *meta, char out[HF_DIGEST_TEXT_BYTES]);

static inline bool hf_node_is_leader(const struct hf_node_status *status)
{
    return strcmp(status->role, "leader") == 0;
}

#endif
