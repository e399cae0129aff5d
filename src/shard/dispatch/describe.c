/* describe.c: see describe.h. */
#include "dispatch/describe.h"

#include "acl/tenants.h"
#include "command/client.h"
#include "dispatch/internal.h"

#include <inttypes.h>

void hf_lane_set_client(struct hf_lane *lane, const struct hf_client *client)
{
    lane->client = client;
}

/* A client can log in again during a transaction. */
const struct hf_client *hf_lane_client(const struct hf_lane *lane, const struct hf_rights_user *user)
{
    const struct hf_client *c = lane != NULL && !lane->is_closed ? lane->client : NULL;

    return c != NULL && user != NULL && hf_slice_eq(c->user, hf_rights_name(user)) ? c : NULL;
}

/* A tenant does not see the operators who have entered its realm (R888). */
static bool may_see(const struct hf_dispatch_req *asker, const struct hf_rights_user *user)
{
    struct hf_slice words[] = {hf_slice_str("client"), hf_slice_str("list")};
    const struct hf_command *list = hf_command_find_full(hf_slice_str("client|list"));
    uint64_t realm = asker->context.carrier.realm;

    if (asker->user == NULL || user == NULL || (realm != 0 && (user->tenant == NULL || user->tenant->realm != realm)))
        return false;
    return list != NULL && hf_rights_allow(asker->user, list, &(struct hf_args){words, 2}, NULL);
}

bool hf_lane_describe(const struct hf_lane *lane, const struct hf_rights_user *user,
                      const struct hf_dispatch_req *asker, struct hf_buf *out)
{
    const struct hf_client *c = hf_lane_client(lane, user);

    if (!may_see(asker, user))
        return false;
    hf_buf_printf(out, "user=%.*s", (int)user->name_len, (const char *)user->name);
    if (c != NULL)
        hf_buf_printf(out, " id=%" PRIu64 " addr=%s laddr=%s name=%s", c->id, c->addr, c->laddr,
                      c->name != NULL ? c->name : "");
    else if (lane != NULL && lane->is_remote)
        hf_buf_printf(out, ", connected to another node");
    return true;
}
