/* rows.c: the rows of HF.TENANT. */
#include "command/rows.h"
#include "command/local_ops.h"

#include "command/tenant_events.h"
#include "tenant/internal.h"

#define DOC(...) HF_DOC(HF_GROUP_HOLDFAST, "0.5.0", __VA_ARGS__)
#define READS    (HF_CMD_READ | HF_CMD_ADMIN | HF_CMD_NO_MULTI)
#define WRITES(what, op_, flags_)                                                                                      \
    .op = (op_), .level = HF_LEVEL_TENANTS, .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | (flags_),                        \
    .plan = tenant_plan_##what, .apply = tenant_apply_##what
#define CHANGES(what, op_, flags_)                                                                                     \
    WRITES(what, op_, HF_CMD_ADMIN | HF_CMD_COMMON | (flags_)), .audit = {.kind = HF_AUDIT_USERS, .first = 2, .n = 1}
#define LIMITS                                                                                                         \
    "[MAX-BYTES size:string] [EVICTION policy:string] [MAX-CONNECTIONS connections:integer] [REQUEST-RATE "            \
    "requests:integer] [BYTE-RATE rate:string] [MAX-PARTITIONS partitions:integer] [MAX-GROUPS groups:integer] "       \
    "[MAX-LEASES leases:integer] [MAX-SESSIONS sessions:integer] [MAX-STEPS steps:integer]"

static void local_use(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const char *error = HF_ERR_SYNTAX;
    int64_t realm = 0;

    if (args->n <= 3 || (args->n == 5 && hf_arg_is(args, 3, "REALM") && hf_arg_int64(args, 4, &realm) && realm > 0))
        error = cx->ops->use_tenant(cx->ops->data, cx->client, args->n > 2 ? args->at[2] : (struct hf_slice){0},
                                    (uint64_t)realm);
    if (error != NULL)
        hf_reply_error(out, error);
    else
        hf_reply_ok(out);
}

static const struct hf_command subcommands[] = {
    {.name = "hf.tenant|create",
     .arity = -4,
     CHANGES(create, HF_OP_TENANT_CREATE, HF_CMD_DENYOOM | HF_CMD_RIGHTS),
     .secret = {.from = 3},
     DOC("O(log N) for N users", "name:string password:string " LIMITS,
         "Creates a tenant, and a user with the same name. Returns the id of its realm.")},
    {.name = "hf.tenant|limit",
     .arity = -5,
     CHANGES(limit, HF_OP_TENANT_LIMIT, 0),
     DOC("O(1)", "name:string " LIMITS, "Changes the given limits of a tenant.")},
    {.name = "hf.tenant|drop",
     .arity = -3,
     CHANGES(drop, HF_OP_TENANT_DROP, HF_CMD_RIGHTS),
     DOC("O(N) for N users", "name:string [REALM id:integer]",
         "Deletes a tenant with its users and data, or only this staged realm. Returns 0 if it did not exist.")},
    {.name = "hf.tenant|list",
     .arity = -2,
     .flags = READS,
     .read = tenant_read_list,
     .slot = tenant_slot_of_list,
     DOC("O(N) for N tenants returned", "[AFTER name:string] [COUNT count:integer] [BRIEF]",
         "Returns tenants in the order of their names, 100 by default. BRIEF omits the sizes, and needs only shard "
         "0.")},
    {.name = "hf.tenant|info",
     .arity = -3,
     .flags = READS,
     .read = tenant_read_info,
     .slot = tenant_slot_of_info,
     DOC("O(1)", "name:string [BRIEF]", "Returns the shard, the limits and the size of a tenant, or null.")},
    {.name = "hf.tenant|stage",
     .arity = -3,
     CHANGES(stage, HF_OP_TENANT_STAGE, HF_CMD_DENYOOM),
     DOC("O(1)", "name:string [OVERSIZE] " LIMITS,
         "Creates a hidden realm for a new or existing tenant, and returns its id. It replaces an earlier one, and is "
         "deleted after an hour without writes. With OVERSIZE, it may exceed max-bytes. Only a new tenant takes "
         "limits.")},
    {.name = "hf.tenant|complete",
     .arity = 2,
     WRITES(complete, HF_OP_TENANT_COMPLETE, HF_CMD_ADMIN | HF_CMD_TENANT),
     DOC("O(1)", "",
         "Ends the writes to the hidden realm of this connection, and returns a receipt for HF.TENANT SWITCH.")},
    {.name = "hf.tenant|switch",
     .arity = -6,
     CHANGES(switch, HF_OP_TENANT_SWITCH, HF_CMD_RIGHTS),
     .secret = {.from = 6},
     DOC("O(1)", "name:string old:integer new:integer receipt:integer [password:string]",
         "Replaces the live realm of a tenant with the staged one. With 0 as the old realm, it creates the tenant's "
         "user.")},
    {.name = "hf.tenant|use",
     .arity = -2,
     .flags = HF_CMD_LOCAL | HF_CMD_ADMIN | HF_CMD_FRAMING | HF_CMD_NO_MULTI,
     .local = local_use,
     .audit = {.kind = HF_AUDIT_LOGIN, .first = 2, .n = 1},
     DOC("O(1)", "[name:string [REALM id:integer]]",
         "Runs this connection's further commands in a tenant, or in its staged realm. Without a name, it returns to "
         "the root.")},
    HF_ROW_HELP("hf.tenant", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_tenant[] = {
    {.name = "hf.tenant",
     .arity = -2,
     .subcommands = subcommands,
     DOC("Depends on the subcommand", "", "Manages tenants.")},
    {.name = NULL},
};

const struct hf_command hf_commands_tenant_internal[] = {
    {.name = HF_COMMAND_TENANT_EVENTS, .arity = 4, WRITES(events, HF_OP_TENANT_EVENTS, HF_CMD_COMMON)},
    {.name = HF_COMMAND_REALMS_DELETE, .arity = 2, WRITES(delete, HF_OP_REALMS_DELETE, 0)},
    {.name = NULL},
};
