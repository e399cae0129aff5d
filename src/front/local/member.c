/* member.c: operator commands for membership (HF.MEMBER), leadership (HF.TRANSFER) and backups (HF.BACKUP). All but
 * HF.MEMBER LIST are OPERATE rows: this file checks their arguments, and hf_operator_ops replies when the operation
 * has finished. Argument errors are reported immediately and never reach another node. */
#include "command/args.h"
#include "local/client.h"
#include "local/rows.h"
#include "map/choice.h"
#include "map/map.h"

#include "base/util.h"
#include "command/local_ops.h"
#include "command/operation.h"
#include "command/status.h"

#define NAME_BYTES_MAX    64
#define ADDRESS_BYTES_MAX 255

static void refuse(struct hf_operation *op, const char *text)
{
    hf_reply_error(&op->reply, text);
    hf_operation_done(op);
}

/* ---- looking ------------------------------------------------------------------------------------- */

/* What is unknown is shown as nil. */
static void put_number(struct hf_reply *out, const char *name, bool is_known, uint64_t n)
{
    hf_reply_bulk_str(out, name);
    if (is_known)
        hf_reply_int(out, (int64_t)n);
    else
        hf_reply_null(out);
}

static void put_word(struct hf_reply *out, const char *name, const char *word)
{
    hf_reply_bulk_str(out, name);
    hf_reply_bulk_str(out, word);
}

static void put_flag(struct hf_reply *out, const char *name, bool is_set)
{
    hf_reply_bulk_str(out, name);
    hf_reply_bool(out, is_set);
}

const char *hf_role_word(const char *role)
{
    return strcmp(role, "standby") == 0 ? "learner" : role;
}

/* Only the leader knows how far the others are; every node knows it of itself. */
static void put_member(struct hf_reply *out, const struct hf_node_status *status,
                       const struct hf_node_peer_status *member, bool is_self)
{
    bool is_leader = hf_node_is_leader(status);
    uint64_t match = is_self ? status->last_index : member->match_index;

    hf_reply_map(out, 15);
    put_number(out, "id", true, member->id);
    put_word(out, "name", member->name);
    put_word(out, "role", hf_role_word(member->role));
    put_flag(out, "leader", member->id == status->leader_id);
    put_flag(out, "self", is_self);
    put_word(out, "address", member->address);
    put_word(out, "client-address", member->client_address);
    put_flag(out, "connected", member->is_connected);
    put_number(out, "match-index", is_self || is_leader, match);
    put_number(out, "lag", is_leader, member->lag_entries);
    put_number(out, "level", member->level != 0, member->level);
    put_word(out, "zone", member->zone);
    put_flag(out, "zone-critical", *member->zone && strcmp(member->zone, status->critical_zone) == 0);
    put_number(out, "lag-ms", is_leader, member->lag_ms);
    put_flag(out, "spare", member->is_spare);
}

static void local_member_list(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_node_status *status = cx->ops->status(cx->ops->data);
    bool is_member = status->self_role != NULL && status->self_role[0] != '\0';
    struct hf_node_peer_status self = {
        .id = status->node_id,
        .address = status->peer_address,
        .client_address = status->client_address,
        .role = status->self_role,
        .is_connected = true,
        .name = status->name,
        .level = status->level_max,
        .is_spare = status->is_spare,
        .zone = status->zone,
    };

    (void)args;
    hf_reply_array(out, status->n_peers + is_member);
    for (uint32_t i = 0; i < status->n_peers; i++) {
        if (is_member && self.id < status->peers[i].id) { /* in order of ids, as the peers are */
            put_member(out, status, &self, true);
            is_member = false;
        }
        put_member(out, status, &status->peers[i], false);
    }
    if (is_member)
        put_member(out, status, &self, true);
}

/* ---- members ------------------------------------------------------------------------------------- */

/* A name, or an id in digits: the characters of both. */
static bool is_node(struct hf_slice s)
{
    if (s.len == 0 || s.len > NAME_BYTES_MAX)
        return false;
    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = s.ptr[i];

        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == '_' ||
              c == '-'))
            return false;
    }
    return true;
}

static bool is_address(struct hf_slice s)
{
    size_t colon = s.len;
    int64_t port;

    while (colon > 0 && s.ptr[colon - 1] != ':')
        colon--;
    if (colon < 2 || s.len > ADDRESS_BYTES_MAX)
        return false;
    for (size_t i = 0; i < s.len; i++) {
        if (s.ptr[i] <= ' ' || s.ptr[i] == ',' || s.ptr[i] == '#' || s.ptr[i] == '=' || s.ptr[i] >= 127)
            return false;
    }
    return hf_parse_int64(hf_slice(s.ptr + colon, s.len - colon), &port) && port > 0 && port <= 65535;
}

#define ERR_NODE    "ERR a node must be given by its name or id: 1 to 64 letters, digits, '.', '_' or '-'"
#define ERR_ADDRESS "ERR the address must be host:port, where the node's peers reach it"

static void operate_member_add(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    int64_t number;

    if (!is_node(args->at[2]))
        refuse(op, ERR_NODE);
    else if (hf_parse_int64(args->at[2], &number))
        refuse(op, "ERR a name cannot consist only of digits, because it would be read as an id");
    else if (!is_address(args->at[3]))
        refuse(op, ERR_ADDRESS);
    else
        ops->member(ops->data, op, HF_MEMBER_ADD, args->at[2], args->at[3]);
}

static void operate_one(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args,
                        enum hf_member_op what)
{
    if (!is_node(args->at[2]))
        refuse(op, ERR_NODE);
    else
        ops->member(ops->data, op, what, args->at[2], hf_slice_str(""));
}

static void operate_member_remove(struct hf_operation *op, const struct hf_operator_ops *ops,
                                  const struct hf_args *args)
{
    operate_one(op, ops, args, HF_MEMBER_REMOVE);
}

static void operate_member_promote(struct hf_operation *op, const struct hf_operator_ops *ops,
                                   const struct hf_args *args)
{
    operate_one(op, ops, args, HF_MEMBER_PROMOTE);
}

static void operate_member_demote(struct hf_operation *op, const struct hf_operator_ops *ops,
                                  const struct hf_args *args)
{
    operate_one(op, ops, args, HF_MEMBER_DEMOTE);
}

static void operate_member_spare(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    if (!is_node(args->at[2]))
        refuse(op, ERR_NODE);
    else
        ops->member(ops->data, op, HF_MEMBER_DEMOTE, args->at[2], hf_slice_str("spare"));
}

static void operate_member_accept_loss(struct hf_operation *op, const struct hf_operator_ops *ops,
                                       const struct hf_args *args)
{
    (void)args;
    ops->member(ops->data, op, HF_MEMBER_PROMOTE, hf_slice_str(""), hf_slice_str("accept-loss"));
}

static void operate_member_choice(struct hf_operation *op, const struct hf_operator_ops *ops,
                                  const struct hf_args *args)
{
    if (args->n > 3)
        refuse(op, "ERR wrong number of arguments for 'hf.member|choice' command");
    else
        ops->member(ops->data, op, HF_MEMBER_CHOICE, hf_slice_str(""), args->n == 3 ? args->at[2] : hf_slice_str(""));
}

static void operate_member_replace(struct hf_operation *op, const struct hf_operator_ops *ops,
                                   const struct hf_args *args)
{
    if (!is_node(args->at[2]) || !is_node(args->at[3]))
        refuse(op, ERR_NODE);
    else if (hf_slice_eq(args->at[2], args->at[3]))
        refuse(op, "ERR a node cannot replace itself");
    else
        ops->member(ops->data, op, HF_MEMBER_REPLACE, args->at[2], args->at[3]);
}

static void operate_transfer(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    if (args->n > 2)
        refuse(op, "ERR wrong number of arguments for 'hf.transfer' command");
    else if (args->n == 2 && !is_node(args->at[1]))
        refuse(op, ERR_NODE);
    else
        ops->member(ops->data, op, HF_MEMBER_TRANSFER, args->n == 2 ? args->at[1] : hf_slice_str(""), hf_slice_str(""));
}

/* ---- backups ------------------------------------------------------------------------------------- */

static void operate_backup_start(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    bool is_stale = args->n > 2 && hf_arg_is(args, 2, "stale");
    uint32_t i = 2 + is_stale;
    enum hf_backup_records records = args->n == i + 2 && hf_arg_is(args, i, "records")
                                         ? hf_backup_records_parse(args->at[i + 1])
                                         : HF_BACKUP_UNSPECIFIED;

    if ((args->n == 4 || (args->n == 5 && hf_arg_is(args, 4, "whole"))) && hf_arg_is(args, 2, "tenant"))
        ops->backup_start_tenant(ops->data, op, args->at[3], args->n == 5);
    else if (args->n == i) /* such a client would save the database without the records of topics */
        refuse(op, "ERR this holdfast tool is too old: install the one of the server's release. Other programs must "
                   "add RECORDS NONE|LOCAL|ALL");
    else if (records == HF_BACKUP_UNSPECIFIED)
        refuse(op, "ERR syntax error: HF.BACKUP START [STALE] RECORDS NONE|LOCAL|ALL");
    else
        ops->backup_start(ops->data, op, is_stale, records);
}

static bool take_number(const struct hf_args *args, uint32_t i, uint64_t *out)
{
    int64_t n;

    if (!hf_arg_int64(args, i, &n) || n < 0)
        return false;
    *out = (uint64_t)n;
    return true;
}

#define ERR_BACKUP_ID "ERR the id of a backup is not an integer or out of range"

static void operate_backup_read(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    uint64_t id, offset, count;

    if (!take_number(args, 2, &id))
        refuse(op, ERR_BACKUP_ID);
    else if (!take_number(args, 3, &offset))
        refuse(op, HF_ERR_OFFSET);
    else if (!take_number(args, 4, &count) || count == 0)
        refuse(op, "ERR count must be an integer greater than 0");
    else
        ops->backup_read(ops->data, op, id, offset, count);
}

static void operate_backup_end(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    uint64_t id;

    if (!take_number(args, 2, &id))
        refuse(op, ERR_BACKUP_ID);
    else
        ops->backup_end(ops->data, op, id);
}

/* Returns the bits of the shards after WITHOUT, or 0 if the clause is absent or invalid. */
static uint64_t take_omitted(const struct hf_args *args)
{
    uint64_t shard, shards = 0;

    for (uint32_t i = 5; i < args->n; i++) {
        if (!hf_arg_is(args, 4, "without") || !take_number(args, i, &shard) || shard >= HF_SHARDS_MAX)
            return 0;
        shards |= UINT64_C(1) << shard;
    }
    return shards;
}

static void operate_backup_point(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    static const char *const steps[] = {"prepare", "make", "start", "cancel"};
    enum hf_backup_point_op what = HF_BACKUP_POINT_PREPARE;
    enum hf_backup_records records = args->n == 6 && hf_arg_is(args, 2, "start") && hf_arg_is(args, 4, "records")
                                         ? hf_backup_records_parse(args->at[5])
                                         : HF_BACKUP_UNSPECIFIED;
    uint64_t id, without = hf_arg_is(args, 2, "prepare") || hf_arg_is(args, 2, "make") ? take_omitted(args) : 0;

    while (what != HF_BACKUP_POINT_CANCEL && !hf_arg_is(args, 2, steps[what]))
        what++;
    if (!hf_arg_is(args, 2, steps[what]) ||
        (what == HF_BACKUP_POINT_START ? records == HF_BACKUP_UNSPECIFIED : args->n != 4 && without == 0))
        refuse(op, "ERR syntax error: HF.BACKUP POINT PREPARE|MAKE|CANCEL id, or START id RECORDS NONE|LOCAL|ALL");
    else if (!take_number(args, 3, &id) || id == 0)
        refuse(op, "ERR the id of a restore point must be an integer greater than 0");
    else
        ops->backup_point(ops->data, op, what, id, records, without);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define OPERATE (HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN)

static const struct hf_command member_subcommands[] = {
    {
        .name = "hf.member|list",
        .arity = 2,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_ADMIN | HF_CMD_OF_NODE,
        .local = local_member_list,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary =
                    "Returns a map for each member of the cluster, as this node knows it: id, name, role "
                    "(voter, learner), leader, self, address (peers), client-address, connected, match-index "
                    "and lag in log entries (nil where only the leader knows; since the election for a member that "
                    "the leader has never reached), level (nil until heard), "
                    "zone, zone-critical (the loss of that zone would cost the majority), lag-ms, spare.",
                .since = "0.1.0",
                .complexity = "O(N) for N members",
                .args = ""},
    },
    {
        .name = "hf.member|add",
        .arity = 4,
        .flags = OPERATE,
        .operate = operate_member_add,
        .audit = {.kind = HF_AUDIT_MEMBERS, .first = 2},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Reserves a place for a node that will join with this name and address.",
                .since = "0.1.0",
                .complexity = "One membership change through the log",
                .args = "name:string address:string"},
    },
    {
        .name = "hf.member|remove",
        .arity = 3,
        .flags = OPERATE,
        .operate = operate_member_remove,
        .audit = {.kind = HF_AUDIT_MEMBERS, .first = 2},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Removes a member, whose node then stops. A leader transfers leadership first. Refused if "
                           "too few voters would remain.",
                .since = "0.1.0",
                .complexity = "One membership change through the log",
                .args = "node:string"},
    },
    {
        .name = "hf.member|promote",
        .arity = 3,
        .flags = OPERATE,
        .operate = operate_member_promote,
        .audit = {.kind = HF_AUDIT_MEMBERS, .first = 2},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Promotes a learner that has caught up to voter.",
                .since = "0.1.0",
                .complexity = "One membership change through the log",
                .args = "node:string"},
    },
    {
        .name = "hf.member|demote",
        .arity = 3,
        .flags = OPERATE,
        .operate = operate_member_demote,
        .audit = {.kind = HF_AUDIT_MEMBERS, .first = 2},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Makes a voter or a spare a plain learner, which keeps its data but has no vote.",
                .since = "0.1.0",
                .complexity = "One membership change through the log",
                .args = "node:string"},
    },
    {
        .name = "hf.member|replace",
        .arity = 4,
        .flags = OPERATE,
        .operate = operate_member_replace,
        .audit = {.kind = HF_AUDIT_MEMBERS, .first = 2},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Replaces a member with a learner that has caught up: removes the old member and makes the "
                           "learner a voter.",
                .since = "0.1.0",
                .complexity = "Two membership changes through the log",
                .args = "old:string new:string"},
    },
    {
        .name = "hf.member|spare",
        .arity = 3,
        .flags = OPERATE,
        .operate = operate_member_spare,
        .audit = {.kind = HF_AUDIT_MEMBERS, .first = 2},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary =
                    "Makes a member a spare: a learner that replaces a voter that has been silent for spare-after.",
                .since = "0.3.0",
                .complexity = "One membership change through the log",
                .args = "node:string"},
    },
    {
        .name = "hf.member|accept-loss",
        .arity = 2,
        .flags = OPERATE,
        .operate = operate_member_accept_loss,
        .audit = {.kind = HF_AUDIT_MEMBERS, .first = 2},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Lets writes resume after disks were reverted, without the entries that the leader lacks.",
                .since = "0.6.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "hf.member|choice",
        .arity = -2,
        .flags = OPERATE,
        .operate = operate_member_choice,
        .audit = {.kind = HF_AUDIT_MEMBERS, .first = 2},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "For holdfast rebalance --lost: returns the end of this node's log, and stores a choice.",
                .since = "0.6.0",
                .complexity = "O(1)",
                .args = "[choice:string]"},
    },
    HF_ROW_HELP("hf.member", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

static const struct hf_command backup_subcommands[] = {
    {
        .name = "hf.backup|start",
        .arity = -2,
        .flags = OPERATE,
        .operate = operate_backup_start,
        .audit = {.kind = HF_AUDIT_BACKUP, .first = 2},
        .doc =
            {.group = HF_GROUP_HOLDFAST,
             .summary =
                 "Makes a copy of this node's state for reading, and returns a map: id, index, term, bytes, "
                 "digest, level, read-index, live-only. It contains every write that was acknowledged "
                 "before. With STALE it contains what this node has, and needs no leader. The copy is a "
                 "verified SQLite database, and is deleted when nobody reads it. It contains no deleted "
                 "data, unless the disk is too full for that (live-only 0). If topics have segment files, the map "
                 "also has records, record-bytes and remote-segments. RECORDS is required, and selects the blocks that "
                 "follow the database: none, those on the node's disk, or also those in the tier. With TENANT, which "
                 "excludes the other "
                 "options, the copy has only that tenant's data, with all records; the node must belong to its shard. "
                 "WHOLE after the name selects the state of that shard instead, which needs no disk space.",
             .since = "0.1.0",
             .complexity = "O(N) in the size of the state",
             .args = "[STALE] [RECORDS (NONE | LOCAL | ALL)] [TENANT name [WHOLE]]"},
    },
    {
        .name = "hf.backup|read",
        .arity = 5,
        .flags = OPERATE,
        .operate = operate_backup_read,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns up to count bytes of a copy, starting at an offset.",
                .since = "0.1.0",
                .complexity = "O(N) for N bytes",
                .args = "id:integer offset:integer count:integer"},
    },
    {
        .name = "hf.backup|end",
        .arity = 3,
        .flags = OPERATE,
        .operate = operate_backup_end,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Deletes a copy.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "id:integer"},
    },
    {
        .name = "hf.backup|point",
        .arity = -4,
        .flags = OPERATE,
        .operate = operate_backup_point,
        .audit = {.kind = HF_AUDIT_BACKUP, .first = 2},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Copies several shards at one instant, the restore point. Choose a random id, and send "
                           "PREPARE to one member of each shard. Then send MAKE to any node, which briefly pauses all "
                           "writes, and START to those members. START replies like HF.BACKUP START. After TRYAGAIN, "
                           "send them CANCEL, and begin again with another id. For a partial backup, add WITHOUT and "
                           "the omitted shards to PREPARE and MAKE.",
                .since = "0.4.0",
                .complexity = "START is O(N) in the size of the state",
                .args = "(PREPARE | MAKE | START | CANCEL) id:integer [RECORDS (NONE | LOCAL | ALL)] [WITHOUT "
                        "shard:integer...]"},
    },
    HF_ROW_HELP("hf.backup", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_member[] = {
    {
        .name = "hf.member",
        .arity = -2,
        .flags = 0,
        .subcommands = member_subcommands,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Lists the members of the cluster and changes them, one at a time.",
                .since = "0.1.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {
        .name = "hf.transfer",
        .arity = -1,
        .flags = OPERATE,
        .operate = operate_transfer,
        .audit = {.kind = HF_AUDIT_MEMBERS, .first = 1},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Transfers leadership to a voter, by default the most up-to-date one.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "[node:string]"},
    },
    {
        .name = "hf.backup",
        .arity = -2,
        .flags = 0,
        .subcommands = backup_subcommands,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary =
                    "Reads a copy of the state while the node is running; `holdfast backup` writes it to a file.",
                .since = "0.1.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {.name = NULL},
};
