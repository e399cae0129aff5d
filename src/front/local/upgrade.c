/* upgrade.c: HF.UPGRADE, and its search for what the next feature level would change. */
#include "acl/passwords.h"
#include "base/notices.h"
#include "command/args.h"
#include "command/budget.h"
#include "command/operation.h"
#include "command/realm.h"
#include "command/stored_map.h"
#include "datadir/configuration.h"
#include "entry/level.h"
#include "local/client.h"
#include "local/rows.h"
#include "script/script.h"
#include "topic/lookup.h"

#include <stdio.h>

#define STEP_REALMS 1024u
#define STEP_BYTES  (4u << 20) /* of scripts */

struct findings {
    struct hf_store *store;
    struct hf_reply rows;
    uint32_t n;
};

static void add_finding(void *data, const struct hf_notice *notice)
{
    struct findings *f = data;
    struct hf_realm_note note = {0};

    if (notice->realm != 0 && hf_realm_note(f->store, notice->realm, &note) == HF_REALM_DEAD)
        return;
    f->n++;
    hf_reply_array(&f->rows, 4);
    hf_reply_bulk_str(&f->rows, notice->advice);
    hf_reply_bulk(&f->rows, note.tenant);
    hf_reply_bulk_str(&f->rows, notice->subject);
    hf_reply_int(&f->rows, notice->last_ms);
}

static void check_passwords(struct findings *f)
{
    struct hf_notice notice = {.advice = "All nodes will accept each password of default that one of them accepts, and "
                                         "require one. Set the same single password everywhere."};
    struct hf_configuration members;
    struct hf_passwords p;
    uint32_t n;

    hf_passwords_read(f->store, &p);
    n = hf_passwords_count(f->store, &p);
    if (hf_configuration_decode(hf_store_meta(f->store)->configuration, &members) != 0 || p.n_nodes == 0 ||
        (n <= 1 && (p.n_nodes >= members.n || *p.cluster)))
        return;
    snprintf(notice.subject, sizeof notice.subject, "user default: %u password%s; %u node%s requirepass", n,
             n == 1 ? "" : "s", p.n_nodes, p.n_nodes == 1 ? " has" : "s have");
    add_finding(f, &notice);
}

static void check_limits(struct findings *f)
{
    static const char advice[] = "Requests will get the default of these limits. If they need more, set a value.";
    struct hf_slice value;

    if (hf_budget_is_waived(f->store) && !hf_store_setting_get(f->store, hf_slice_str(HF_SETTING_BUDGET), &value))
        add_finding(f, &(struct hf_notice){.advice = advice, .subject = "apply-memory"});
    if (hf_store_setting_get(f->store, hf_slice_str(HF_SETTING_STEPS_WAIVED), &value) &&
        !hf_store_setting_get(f->store, hf_slice_str(HF_SETTING_STEPS), &value))
        add_finding(f, &(struct hf_notice){.advice = advice, .subject = "apply-steps, for tenants"});
}

/* Returns the next realm, or 0 after the last. */
static uint64_t check_realms(struct findings *f, uint64_t realm)
{
    uint64_t bytes = 0;
    uint32_t n = 0;

    do {
        uint64_t before;

        if (realm == 0 || hf_realm_note(f->store, realm, &(struct hf_realm_note){0}) == HF_REALM_LIVE) {
            bytes += realm != 0 ? hf_store_realm_size(f->store, realm).script_bytes : 0;
            before = hf_store_enter(f->store, realm);
            hf_script_visit_returning(f->store, add_finding, f);
            hf_topic_visit_unwritable(f->store, add_finding, f);
            (void)hf_store_enter(f->store, before);
        }
        realm = hf_store_realm_next(f->store, HF_REALMS_ALL, realm);
    } while (realm != 0 && ++n < STEP_REALMS && bytes < STEP_BYTES);
    return realm;
}

static void read_findings(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct findings f = {.store = cx->store};
    bool is_held = hf_level_is_held(hf_store_level(cx->store));
    int64_t cursor;

    if (!hf_arg_int64(args, 2, &cursor) || cursor < 0) {
        hf_reply_error(out, "ERR invalid cursor");
        return;
    }
    if (is_held && cursor == 0) {
        hf_notices_visit(add_finding, &f);
        check_limits(&f);
        if (hf_stored_shard(cx->store) == 0)
            check_passwords(&f);
    }
    hf_reply_array(out, 2);
    hf_reply_int(out, is_held ? (int64_t)check_realms(&f, (uint64_t)cursor) : 0);
    hf_reply_array(out, f.n);
    hf_reply_move(out, &f.rows);
}

static void operate_finalize(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    (void)args;
    ops->finalize(ops->data, op);
}

static const struct hf_command upgrade_subcommands[] = {
    {
        .name = "hf.upgrade|finalize",
        .arity = 2,
        .flags = HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN,
        .operate = operate_finalize,
        .audit = {.kind = HF_AUDIT_MEMBERS},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Raises the feature level of this node's shard to that of its release, and returns the "
                           "level. Earlier releases then refuse the shard's data. Only the leader raises it; another "
                           "node returns TRYAGAIN until it has applied that change. Use `holdfast upgrade finalize`, "
                           "which first checks all shards and completes the archive.",
                .since = "0.6.0",
                .complexity = "One entry of the log",
                .args = ""},
    },
    {
        .name = "hf.upgrade|check",
        .arity = 3,
        .flags = HF_CMD_READ | HF_CMD_ADMIN | HF_CMD_NO_MULTI,
        .read = read_findings,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary =
                    "Returns the next cursor, and what finalizing would change in this shard and for this node's "
                    "requests: advice, tenant, subject, last time in milliseconds. The first and last cursor are 0.",
                .since = "0.7.0",
                .complexity = "O(N) for N tenants, topics and bytes of scripts",
                .args = "cursor:integer"},
    },
    HF_ROW_HELP("hf.upgrade", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_upgrade[] = {
    {
        .name = "hf.upgrade",
        .arity = -2,
        .subcommands = upgrade_subcommands,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Ends the hold of an upgrade, during which nodes can return to the previous release.",
                .since = "0.6.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {.name = NULL},
};
