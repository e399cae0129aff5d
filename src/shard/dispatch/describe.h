/* describe.h: names the client of a lane in a message for another client. This header extends dispatch.h. */
#ifndef HF_DISPATCH_DESCRIBE_H
#define HF_DISPATCH_DESCRIBE_H

#include "dispatch/dispatch.h"

struct hf_client;

/* The client is borrowed until the lane is closed. */
void hf_lane_set_client(struct hf_lane *lane, const struct hf_client *client);
/* Returns NULL unless the lane's client is connected to this node as this user. Both arguments may be NULL. */
const struct hf_client *hf_lane_client(const struct hf_lane *lane, const struct hf_rights_user *user);
/* Appends who has sent a command as `user` in this lane, as far as this node knows. Returns false, and appends nothing,
 * unless CLIENT LIST would show that to the sender of `asker`. The lane may be NULL. */
bool hf_lane_describe(const struct hf_lane *lane, const struct hf_rights_user *user,
                      const struct hf_dispatch_req *asker, struct hf_buf *out);

#endif
