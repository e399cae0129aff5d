/* replica.c: wires the parts of one node together. Commands go down through dispatch, propose and consensus. Committed
 * entries come up through propose to the state, which returns replies and durable indexes. This file determines only
 * the order of opening, notifying and closing. */
#include "apply/halt.h"
#include "base/log.h"
#include "base/mem.h"
#include "entry/level.h"
#include "records/owner.h"
#include "replica/internal.h"

#include <inttypes.h>
#include <stdio.h>

static void on_failed(void *data, int err, const char *why)
{
    struct hf_replica *node = data;

    if (node->has_failed)
        return;
    node->has_failed = true;
    if (err == HF_E_NOSPC)
        hf_space_give_up(node->space);
    if (node->config.on_failed)
        node->config.on_failed(node->config.failed_data, err, why);
}

static void set_durable(struct hf_replica *node, uint64_t index)
{
    node->durable_index = index;
    hf_gauge_set(node->durable_gauge, (int64_t)index);
    for (uint32_t i = 0; i < node->n_listeners && !node->is_closing; i++)
        if (node->listeners[i].on_durable)
            node->listeners[i].on_durable(node->listeners[i].part, index);
}

/* ---- consensus events --------------------------------------------------------------------------------- */

static bool on_commit(void *data, struct hf_log_entry *e)
{
    struct hf_replica *node = data;
    struct hf_state_entry *claimed = hf_dispatcher_watch(node->dispatcher, e, hf_propose_claim(node->proposer, e));
    bool goes_on = hf_state_feed(node->state, e, claimed);

    if (node->role.is_foreign && hf_state_halt(node->state))
        return false;
    hf_dispatcher_on_delivered(node->dispatcher, e->index);
    hf_archiver_on_commit(node->archiver, e);
    if (e->type == HF_ENTRY_CONFIGURATION)
        hf_splitter_on_members(node->splitter);
    return goes_on;
}

static void on_stored(void *data, uint64_t index)
{
    hf_state_set_stored(((struct hf_replica *)data)->state, index);
}

static void report_leader(struct hf_replica *node)
{
    hf_mesh_on_change(node->mesh);
    if (node->progress && !node->is_closing)
        hf_progress_on_leader(node->progress);
    if (node->config.on_leader && !node->is_closing)
        node->config.on_leader(node->config.leader_data);
}

static bool is_serving(const struct hf_replica *node)
{
    return hf_healer_is_serving(node->healer) && !node->role.is_foreign;
}

/* Below the floor, the leader's only duty is to raise the level (R26). */
static void report_role(struct hf_replica *node)
{
    node->is_level_served = hf_level_is_served(hf_state_level(node->state));
    for (const struct hf_replica_listener *l = node->listeners; l < node->listeners + node->n_listeners; l++)
        if (l->on_role)
            l->on_role(l->part, node->is_level_served || l->on_role == hf_operator_on_role ? node->led_term : 0);
}

static void on_role(void *data, enum hf_role role, uint64_t term, uint64_t leader_id)
{
    struct hf_replica *node = data;

    if (leader_id != 0)
        node->last_leader_id = leader_id;
    if (role == HF_ROLE_LEADER && !is_serving(node))
        role = HF_ROLE_FOLLOWER; /* a node under repair, or with the state of its parent, must not propose */
    hf_propose_on_role(node->proposer, role, term);
    hf_dispatcher_on_role(node->dispatcher);
    node->led_term = role == HF_ROLE_LEADER ? term : 0;
    report_role(node);
    report_leader(node);
}

static void on_link_up(void *data, struct hf_link *link)
{
    struct hf_replica *node = data;

    if (hf_link_channel(link) == HF_CHANNEL_STATE) {
        hf_snapshots_on_link_up(node->snapshots, link);
        return;
    }
    hf_proxy_on_link_up(node->proxy, link);
    hf_tables_on_link_up(node->tables, hf_link_node_id(link));
    hf_splitter_on_members(node->splitter);
    hf_dispatcher_on_role(node->dispatcher); /* the leader may have become reachable */
    report_leader(node);
}

static void on_link_down(void *data, struct hf_link *link)
{
    struct hf_replica *node = data;

    if (hf_link_channel(link) == HF_CHANNEL_STATE)
        hf_snapshots_on_link_down(node->snapshots, link);
    else
        hf_proxy_on_link_down(node->proxy, link);
    report_leader(node);
}

static void on_message(void *data, struct hf_link *link, uint8_t type, struct hf_slice payload)
{
    struct hf_replica *node = data;

    if (hf_link_channel(link) == HF_CHANNEL_STATE)
        hf_snapshots_on_message(node->snapshots, link, type, payload);
    else
        hf_proxy_on_message(node->proxy, link, type, payload);
}

static void on_note(void *data, uint64_t member, uint8_t type, struct hf_slice payload)
{
    struct hf_replica *node = data;

    if (type == HF_MSG_HEAL || type == HF_MSG_RIGHTS)
        hf_healer_on_message(node->healer, member, type, payload);
    else if (type == HF_MSG_SCHEMA)
        hf_tables_on_message(node->tables, member, payload);
    else if (type == HF_MSG_ARCHIVE)
        hf_archiver_on_message(node->archiver, member, payload);
    else
        hf_compare_on_message(node->compare, member, type, payload);
}

static void on_behind(void *data, uint64_t member, uint64_t at_least)
{
    struct hf_replica *node = data;

    if (!hf_compare_is_deciding(node->compare)) /* the copy could replace a correct state (R69) */
        hf_snapshots_send(node->snapshots, member, at_least);
}

static void on_caught_up(void *data, uint64_t member)
{
    struct hf_replica *node = data;

    hf_snapshots_stop(node->snapshots, member);
}

static bool take_copy(void *data, uint64_t index, uint64_t term, const char **path)
{
    struct hf_replica *node = data;
    struct hf_snapshot_info info;

    if (!hf_snapshots_received(node->snapshots, index, term, &info) || !hf_healer_may_install(node->healer))
        return false;
    *path = hf_snapshots_take(node->snapshots);
    return true;
}

static void on_swapped(struct hf_state_swap *swap)
{
    struct hf_replica *node = swap->data;
    bool is_keeping;

    if (node->is_closing)
        return;
    is_keeping = hf_healer_keep_disputed(node->healer);
    if (!hf_state_is_suspended(node->state)) {
        hf_compare_on_swap(node->compare, swap->meta.applied_index, swap->meta.digest);
        hf_progress_on_swap(node->progress);
        hf_propose_on_swap(node->proposer, swap->meta.log_time_ms);
        set_durable(node, swap->meta.applied_index);
    }
    if (!hf_healer_on_swapped(node->healer) && !is_keeping)
        hf_consensus_installed(node->consensus);
    hf_dispatcher_on_delivered(node->dispatcher, swap->meta.applied_index);
}

static void swap_state(void *data, const char *path)
{
    struct hf_replica *node = data;

    hf_free(node->swap_path);
    node->swap_path = hf_strdup(path);
    node->swap = (struct hf_state_swap){.data = node, .cb = on_swapped, .path = node->swap_path};
    hf_state_swap(node->state, &node->swap);
}

static void on_install(void *data, const char *path, uint64_t index)
{
    (void)index;
    swap_state(data, path);
}

static int64_t log_clock_ms(void *data)
{
    return hf_propose_clock_ms(((struct hf_replica *)data)->proposer);
}

static int64_t cluster_clock(void *data, uint64_t *term)
{
    struct hf_replica *node = data;

    return node->proposer ? hf_propose_cluster_clock(node->proposer, term) : 0;
}

static void on_cluster_clock(void *data, int64_t clock_ms, uint64_t term, bool is_leader)
{
    struct hf_replica *node = data;

    if (node->proposer)
        hf_propose_on_cluster_clock(node->proposer, clock_ms, term, is_leader);
}

static bool is_applying(void *data)
{
    const struct hf_replica *node = data;

    return node->proposer && hf_propose_is_applying(node->proposer);
}

static uint64_t state_stall_ms(void *data)
{
    return hf_state_stall_ms(((struct hf_replica *)data)->state);
}

static uint32_t state_pressure(void *data)
{
    struct hf_replica *node = data;

    return node->state ? hf_state_pressure(node->state) : 0;
}

static const struct hf_map *newest_map(void *data)
{
    const struct hf_replica *node = data;

    return node->mesh ? hf_mesh_map(node->mesh) : NULL;
}

static void on_removed(void *data, const char *why)
{
    struct hf_replica *node = data;

    if (node->config.on_removed)
        node->config.on_removed(node->config.removed_data, why);
}

static void on_damage(void *data, const char *why, const char *action)
{
    struct hf_replica *node = data;

    hf_integrity_report(node->integrity, HF_FAULT_JOURNAL, 0, why);
    hf_integrity_set_journal_action(node->integrity, action);
}

static void on_restart(void *data, bool has_failed)
{
    struct hf_replica *node = data;

    node->config.on_restart(node->config.restart_data, has_failed);
}

/* ---- state events ------------------------------------------------------------------------------------- */

static void on_durable(void *data, const struct hf_store_meta *meta)
{
    struct hf_replica *node = data;

    node->last_commit_ms = node->env->wall_ms(node->env);
    set_durable(node, meta->applied_index);
    if (!node->is_closing)
        hf_consensus_state_durable(node->consensus, meta->applied_index, meta->applied_term, meta->configuration_index,
                                   meta->configuration);
}

static void on_digest(void *data, uint64_t index, const uint8_t digest[16])
{
    struct hf_replica *node = data;

    hf_compare_on_digest(node->compare, index, digest);
    hf_evictor_on_change(node->evictor);
    if (node->archiver)
        hf_archiver_on_digest(node->archiver, index, digest);
}

static void on_room(void *data)
{
    struct hf_replica *node = data;

    if (!node->is_closing)
        hf_consensus_resume(node->consensus);
}

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_replica *node = data;

    if (node->dispatcher && !node->is_closing)
        hf_dispatcher_on_feed(node->dispatcher, records);
}

static bool has_next_entry(void *data)
{
    const struct hf_replica *node = data;

    return node->proposer && hf_propose_has_next(node->proposer);
}

static void on_next_due(void *data, int64_t due_ms)
{
    struct hf_replica *node = data;

    if (node->proposer && !node->is_closing)
        hf_propose_on_next_due(node->proposer, due_ms);
}

static void on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    struct hf_replica *node = data;

    if (node->is_closing)
        return;
    hf_members_set_level(node->consensus, hf_state_level(node->state));
    hf_rights_set_level(node->rights, hf_state_level(node->state));
    if (node->dispatcher)
        hf_dispatcher_on_setting(node->dispatcher, name, value);
    for (uint32_t i = 0; i < node->n_listeners; i++)
        if (node->listeners[i].on_setting)
            node->listeners[i].on_setting(node->listeners[i].part, name, value);
    hf_role_on_setting(node, name);
    if (node->led_term != 0 && node->is_level_served != hf_level_is_served(hf_state_level(node->state)))
        report_role(node);
    report_leader(node); /* readiness depends on the feature level */
}

static void on_user(void *data, struct hf_slice name, struct hf_slice text)
{
    struct hf_replica *node = data;
    uint32_t former = hf_payer_use(HF_PAYER_NODE); /* users are state, and their number is limited */

    if (!node->is_closing)
        hf_rights_set(node->rights, name, text);
    hf_payer_use(former);
}

static void on_users(void *data, struct hf_slice list)
{
    struct hf_replica *node = data;
    uint32_t former = hf_payer_use(HF_PAYER_NODE);

    if (!node->is_closing)
        hf_rights_replace(node->rights, list);
    hf_payer_use(former);
}

static void on_state_damaged(void *data, const char *why)
{
    struct hf_replica *node = data;

    if (hf_state_rewrite_status(node->state).has_checksums) /* they have rejected every earlier damaged read too */
        hf_integrity_report(node->integrity, HF_FAULT_STATE, 0, why);
    else
        hf_scrub_report(node->scrub, why);
    hf_healer_on_fault(node->healer); /* a report is ignored if this or a worse fault is known */
}

/* ---- copies of the state ------------------------------------------------------------------------------ */

static const char *live_path(void *data)
{
    struct hf_replica *node = data;

    return hf_integrity_is_state_bad(node->integrity) ? NULL : hf_state_path(node->state);
}

static int may_hold_for_copy(void *data, char *why, size_t why_size)
{
    struct hf_replica *node = data;

    if (!hf_integrity_is_state_bad(node->integrity))
        return hf_scrub_yield(node->scrub) ? 0 : HF_E_AGAIN;
    snprintf(why, why_size, "%s", hf_integrity_fault(node->integrity)->why);
    return HF_E_CORRUPT;
}

static bool may_hold_for_scrub(void *data)
{
    return hf_snapshots_release_database(((struct hf_replica *)data)->snapshots);
}

static void on_source_damaged(void *data, const char *why)
{
    hf_scrub_report(((struct hf_replica *)data)->scrub, why);
}

static void on_pin(void *data, uint64_t index)
{
    hf_consensus_pin(((struct hf_replica *)data)->consensus, index);
}

static void on_delivered(void *data, uint64_t member, const struct hf_snapshot_info *info)
{
    struct hf_replica *node = data;

    hf_consensus_send_install(node->consensus, member, info->index, info->term, info->configuration_index,
                              info->configuration);
}

static void on_send_failed(void *data, uint64_t member, const char *why)
{
    hf_healer_on_send_failed(((struct hf_replica *)data)->healer, member, why);
    HF_LOG_WARN("node", "cannot send a copy of the state to a member, retrying", "member=%" PRIu64 " reason=\"%s\"",
                member, why);
}

static bool may_receive(void *data, uint64_t member, const struct hf_snapshot_info *info, char *why, size_t why_size)
{
    struct hf_replica *node = data;
    uint64_t free_bytes = hf_space_free_bytes(node->space);
    bool has_room = free_bytes == 0 || free_bytes >= info->bytes + hf_space_min(node->space) ||
                    (hf_healer_is_serving(node->healer) && hf_space_may_borrow(node->space, info->bytes));

    if (info->level > HF_LEVEL_MAX) {
        snprintf(why, why_size,
                 "the state has feature level %" PRIu32
                 ", but this release supports at most level %u: upgrade this node",
                 info->level, HF_LEVEL_MAX);
        return false;
    }
    if (!hf_consensus_may_receive(node->consensus, member, info->index, info->term, why, why_size))
        return false;
    hf_progress_on_offer(node->progress, info->index);
    if (!has_room)
        snprintf(why, why_size,
                 "the disk has %" PRIu64 " bytes free, but the copy needs %" PRIu64
                 " in addition to min-free-disk: free some space",
                 free_bytes, info->bytes);
    return hf_healer_may_receive(node->healer, member, info, has_room, why, why_size);
}

static uint64_t next_lender(void *data, uint64_t member)
{
    return hf_healer_next_lender(((struct hf_replica *)data)->healer, member);
}

static void on_bad_segment(void *data, uint64_t segment)
{
    hf_snapshots_mend(((struct hf_replica *)data)->snapshots, segment);
}

static bool is_needed(void *data, uint64_t member)
{
    return hf_members_is_needed(((struct hf_replica *)data)->consensus, member);
}

static struct hf_link *state_link(void *data, uint64_t member)
{
    return hf_consensus_state_link(((struct hf_replica *)data)->consensus, member);
}

/* ---- integrity events --------------------------------------------------------------------------------- */

static void on_fault(void *data)
{
    struct hf_replica *node = data;
    const struct hf_fault *fault = hf_integrity_journal_fault(node->integrity);

    if (fault->kind == HF_FAULT_JOURNAL && node->consensus && !node->is_closing)
        hf_members_damaged(node->consensus, fault->why);
    if (node->archiver)
        hf_archiver_on_fault(node->archiver);
    if (node->healer)
        hf_healer_on_fault(node->healer);
}

static uint64_t applied_index(void *data)
{
    const struct hf_replica *node = data;

    return node->state ? hf_state_applied_index(node->state) : 0;
}

static bool is_bypassed(const struct hf_replica *node)
{
    return !is_serving(node) || hf_space_is_excused(node->space);
}

static void on_serving(void *data)
{
    struct hf_replica *node = data;
    struct hf_consensus *c = node->consensus;

    hf_dispatcher_distrust_state(node->dispatcher, !is_serving(node));
    hf_dispatcher_bypass_state(node->dispatcher, is_bypassed(node));
    on_role(node, hf_consensus_role(c), hf_consensus_term(c), hf_consensus_leader(c));
}

static void on_excused(void *data)
{
    struct hf_replica *node = data;

    hf_progress_restart(node->progress);
    hf_dispatcher_bypass_state(node->dispatcher, is_bypassed(node));
}

static void on_gap(void *data)
{
    hf_dispatcher_on_gap(((struct hf_replica *)data)->dispatcher);
}

static uint32_t list_members(void *data, struct hf_compare_member out[HF_COMPARE_MEMBERS_MAX])
{
    struct hf_consensus_status status;
    uint32_t n = 0;

    hf_consensus_status(((struct hf_replica *)data)->consensus, &status);
    for (const struct hf_consensus_member *m = status.members; m < status.members + status.n_members; m++)
        if (strcmp(m->role, "spare") != 0)
            out[n++] = (struct hf_compare_member){m->id, strcmp(m->role, "voter") == 0, m->id == status.node_id};
    return n;
}

static void send_note(void *data, uint64_t member, uint8_t type, struct hf_slice payload)
{
    hf_consensus_send_note(((struct hf_replica *)data)->consensus, member, type, payload);
}

/* ---- life --------------------------------------------------------------------------------------------- */

static struct hf_node_status *take_status(void *data)
{
    struct hf_replica *node = data;

    return node->config.status ? node->config.status(node->config.status_data) : hf_replica_status_new(node);
}

static void register_stats(struct hf_replica *node)
{
    struct hf_stats *stats = node->stats;

    hf_gauge_set(
        hf_stats_gauge(stats, "build_info", "version=\"" HF_VERSION "\"", "Always 1; the label contains the release"),
        1);
    hf_gauge_set(
        hf_stats_gauge(stats, "start_time_seconds", NULL, "Start time of the node, according to its own clock"),
        node->env->wall_ms(node->env) / 1000);
}

static bool is_disk_short(void *data)
{
    return hf_space_is_short(((struct hf_replica *)data)->space);
}

static void probe_archive(void *data, const char *url, void (*cb)(void *arg, const char *why), void *arg)
{
    hf_archiver_probe(((struct hf_replica *)data)->archiver, url, cb, arg);
}

static char *archive_setting(void *data, const char *url)
{
    return hf_archiver_setting_for(((struct hf_replica *)data)->archiver, url);
}

static void open_tables(struct hf_replica *node)
{
    struct hf_tables_parts parts = {.env = node->env,
                                    .consensus = node->consensus,
                                    .state = node->state,
                                    .proposer = node->proposer,
                                    .dispatcher = node->dispatcher,
                                    .rights = node->rights,
                                    .holders = node->config.dispatch.holders,
                                    .stats = node->stats,
                                    .temp_dir = node->dir,
                                    .node_id = node->config.consensus.node_id,
                                    .seed = node->config.dispatch.seed};

    node->tables = hf_tables_open(&parts, &node->config.sql);
}

static const char *archive_key_id(void *data)
{
    return hf_archiver_key_id(((struct hf_replica *)data)->archiver);
}

static bool is_foreign(void *data)
{
    return hf_archiver_is_foreign(((struct hf_replica *)data)->archiver);
}

static void open_archiver(struct hf_replica *node)
{
    struct hf_archiver_parts parts = {.env = node->env,
                                      .dispatcher = node->dispatcher,
                                      .mesh = node->mesh,
                                      .distributor = node->distributor,
                                      .consensus = node->consensus,
                                      .state = node->state,
                                      .proposer = node->proposer,
                                      .snapshots = node->snapshots,
                                      .integrity = node->integrity,
                                      .stats = node->stats,
                                      .tier = node->config.tier.objects,
                                      .is_disk_short = is_disk_short,
                                      .data = node};

    node->archive_metrics.stats = node->stats;
    node->archiver = hf_archiver_open(&parts, &node->config.archive, &node->operator_ops);
}

static void open_compaction(struct hf_replica *node)
{
    struct hf_compaction_parts parts = {.dir = node->dir,
                                        .consensus = node->consensus,
                                        .state = node->state,
                                        .dispatcher = node->dispatcher,
                                        .snapshots = node->snapshots,
                                        .integrity = node->integrity,
                                        .scrub = node->scrub,
                                        .archiver = node->archiver,
                                        .space = node->space,
                                        .examples = hf_stats_examples(node->stats)};

    hf_state_set_rewrite_policy(node->state, &node->config.rewrite);
    node->compaction = hf_compaction_open(node->env, &parts, &node->operator_ops);
}

static int open_consensus(struct hf_replica *node, char *why, size_t why_size)
{
    struct hf_consensus_events events = {.data = node,
                                         .on_commit = on_commit,
                                         .may_precede_disk = hf_state_may_precede_disk,
                                         .on_stored = on_stored,
                                         .on_role = on_role,
                                         .on_link_up = on_link_up,
                                         .on_link_down = on_link_down,
                                         .on_message = on_message,
                                         .on_note = on_note,
                                         .on_behind = on_behind,
                                         .on_caught_up = on_caught_up,
                                         .take_copy = take_copy,
                                         .on_install = on_install,
                                         .log_clock_ms = log_clock_ms,
                                         .cluster_clock = cluster_clock,
                                         .on_cluster_clock = on_cluster_clock,
                                         .state_stall_ms = state_stall_ms,
                                         .state_pressure = state_pressure,
                                         .has_next_entry = has_next_entry,
                                         .is_applying = is_applying,
                                         .applied_index = applied_index,
                                         .map = newest_map,
                                         .on_damage = on_damage,
                                         .on_restart = on_restart,
                                         .on_removed = on_removed,
                                         .on_failed = on_failed};
    struct hf_integrity_events faults = {.data = node, .applied_index = applied_index, .on_change = on_fault};

    node->integrity = hf_integrity_open(node->env, &faults, node->stats);
    hf_repairs_load(node->env->fs, node->dir, &node->repairs);
    hf_integrity_use_repairs(node->integrity, &node->repairs);
    node->config.consensus.repair = &node->config.repair;
    node->config.consensus.repairs = &node->repairs;
    return hf_members_open(node->env, &node->config.consensus, &events, node->stats, &node->consensus, why, why_size);
}

/* Parts that are not open yet are NULL. */
static struct hf_healer_parts healer_parts(struct hf_replica *node)
{
    return (struct hf_healer_parts){.dir = node->dir,
                                    .integrity = node->integrity,
                                    .compare = node->compare,
                                    .consensus = node->consensus,
                                    .state = node->state,
                                    .snapshots = node->snapshots,
                                    .rights = node->rights,
                                    .repairs = &node->repairs,
                                    .policy = &node->config.repair};
}

static int open_state(struct hf_replica *node, struct hf_store_meta *meta, char *why, size_t why_size)
{
    struct hf_state_events events = {.data = node,
                                     .on_durable = on_durable,
                                     .on_digest = on_digest,
                                     .on_setting = on_setting,
                                     .on_user = on_user,
                                     .on_users = on_users,
                                     .on_next_due = on_next_due,
                                     .on_room = on_room,
                                     .on_feed = on_feed,
                                     .on_damaged = on_state_damaged,
                                     .on_failed = on_failed};
    struct hf_compare_events comparison = {.data = node, .members = list_members, .send = send_note};
    struct hf_healer_parts parts = healer_parts(node);
    struct hf_state_config config = node->config.state;
    char *path;
    int rc = hf_records_claim(node->env->fs, node->dir, config.records_dir, node->config.consensus.seed,
                              &node->records_lock, why, why_size);

    if (rc < 0)
        return rc;
    node->compare = hf_compare_open(node->env, node->dir, node->integrity, &comparison, node->stats);
    config.store.path = path =
        hf_asprintf("%s/state-%" PRIu64 ".db", node->dir, hf_consensus_file_number(node->consensus));
    config.journal_last_index = hf_consensus_last_index(node->consensus);
    config.redo_free_bytes_min = 2 * node->config.free_bytes_min; /* the threshold of HF_SPACE_WARNING */
    rc = hf_heal_open_state(node->env, &parts, &config, &events, node->stats, &node->state, meta, why, why_size);
    hf_free(path);
    if (rc < 0)
        return rc;
    hf_state_set_level_before(node->state, hf_consensus_level_before(node->consensus));
    node->progress = hf_progress_open(node->env, node->consensus, node->state);
    return 0;
}

static int open_snapshots(struct hf_replica *node, char *why, size_t why_size)
{
    struct hf_snapshots_events events = {.data = node,
                                         .live_path = live_path,
                                         .may_hold = may_hold_for_copy,
                                         .on_damaged = on_source_damaged,
                                         .on_pin = on_pin,
                                         .on_delivered = on_delivered,
                                         .on_send_failed = on_send_failed,
                                         .is_needed = is_needed,
                                         .may_receive = may_receive,
                                         .next_lender = next_lender,
                                         .on_failed = on_failed};
    struct hf_snapshots_config config = {.dir = node->dir,
                                         .vfs = node->config.state.store.vfs,
                                         .records = hf_state_records(node->state),
                                         .rate_bytes = node->config.snapshot_rate,
                                         .chunk_bytes = node->config.snapshot_chunk_bytes,
                                         .window_bytes = node->config.snapshot_window_bytes};
    int rc = hf_snapshots_open(node->env, &config, &events, node->stats, &node->snapshots, why, why_size);

    if (rc < 0)
        return rc;
    hf_snapshots_set_link_of(node->snapshots, state_link, node);
    hf_snapshots_set_free_min(node->snapshots, node->config.free_bytes_min);
    return 0;
}

static void open_repair(struct hf_replica *node)
{
    struct hf_healer_parts parts = healer_parts(node);
    struct hf_healer_events healing = {
        .data = node, .on_serving = on_serving, .on_gap = on_gap, .on_placed = swap_state, .on_failed = on_failed};
    struct hf_scrub_events scrubbing = {
        .data = node, .live_path = live_path, .may_hold = may_hold_for_scrub, .on_bad_segment = on_bad_segment};
    struct hf_scrub_config config = {node->dir, node->config.state.store.vfs, node->config.scrub,
                                     hf_state_records(node->state)};

    node->healer = hf_healer_open(node->env, &parts, &healing);
    node->scrub = hf_scrub_open(node->env, &config, &scrubbing, node->consensus, node->integrity, node->stats);
}

/* The path of a command: proposer, proxy, operator and dispatcher. */
static int open_commands(struct hf_replica *node, char *why, size_t why_size)
{
    struct hf_operator_config operate = node->config.operate;
    struct hf_dispatch_config dispatch = node->config.dispatch;
    int rc = hf_proposer_open(node->env, &node->config.proposer, node->consensus, node->state, node->stats,
                              hf_state_time_ms(node->state), &node->proposer);

    dispatch.operator_ops = &node->operator_ops;
    dispatch.unknown_timeout_ms = node->config.proposer.unknown_timeout_ms;
    dispatch.rights = operate.rights = node->rights;
    operate.scrub = node->scrub;
    operate.integrity = node->integrity;
    operate.probe_archive = probe_archive;
    operate.archive_setting = archive_setting;
    operate.probe_data = node;
    if (rc == 0)
        rc = hf_proxy_open(node->env, &node->config.limits, node->stats, &node->proxy);
    if (rc == 0)
        rc = hf_operator_open(node->env, &operate, node->consensus, node->proposer, node->state, node->snapshots,
                              node->config.settings, node->stats, &node->operator);
    if (rc == 0) {
        node->operator_ops = *hf_operator_ops(node->operator);
        rc = hf_dispatcher_open(node->env, &dispatch, node->consensus, node->proposer, node->state, node->proxy,
                                take_status, node, node->stats, &node->dispatcher);
    }
    if (rc < 0)
        snprintf(why, why_size, "cannot start: %s", hf_strerror(rc));
    return rc;
}

static struct hf_node_status *own_status(void *data)
{
    return hf_replica_status_new(data);
}

static uint64_t free_bytes_min(void *data)
{
    return hf_space_min(((struct hf_replica *)data)->space);
}

static void start_compaction(void *data)
{
    (void)hf_compaction_start(((struct hf_replica *)data)->compaction);
}

static bool is_compacting(void *data)
{
    return hf_compaction_is_running(((struct hf_replica *)data)->compaction);
}

static uint64_t copy_bytes(void *data, uint64_t *topics_bytes)
{
    const struct hf_replica *node = data;

    *topics_bytes = hf_quota_topics_bytes(node->quota);
    return hf_space_copy_bytes(node->space, node->state);
}

static void open_splitter(struct hf_replica *node)
{
    struct hf_splitter_parts parts = {.env = node->env,
                                      .consensus = node->consensus,
                                      .state = node->state,
                                      .proposer = node->proposer,
                                      .dispatcher = node->dispatcher,
                                      .mesh = node->mesh,
                                      .compare = node->compare,
                                      .stats = node->stats,
                                      .seed = node->config.dispatch.seed,
                                      .data = node,
                                      .status = own_status,
                                      .free_bytes_min = free_bytes_min,
                                      .copy_bytes = copy_bytes,
                                      .compact = start_compaction,
                                      .is_compacting = is_compacting};

    node->splitter = hf_splitter_open(&parts, &node->operator_ops);
}

static void open_services(struct hf_replica *node)
{
    node->mesh = hf_mesh_open(
        &(struct hf_mesh_parts){node->env, node->consensus, node->state, node->dispatcher, node->proxy, node->stats});
    node->router = hf_router_open(
        &(struct hf_router_parts){node->env, node->mesh, node->dispatcher, node->stats, &node->config.dispatch});
    node->distributor = hf_distributor_open(node->env, node->state, node->mesh, node->dispatcher, node->stats);
    node->broker = hf_broker_open(&(struct hf_broker_parts){node->env, node->consensus, node->state, node->proposer,
                                                            node->dispatcher, node->stats, node->router, node->rights});
    node->compactor = hf_compactor_open(node->broker);
    node->scheduler = hf_scheduler_open(node->broker, node->rights);
    node->evictor = hf_evictor_open(node->env, node->state, node->proposer, node->dispatcher, node->rights,
                                    node->config.dispatch.seed);
    node->quota = hf_quota_open(&(struct hf_quota_parts){node->env, node->state, node->proposer, node->dispatcher,
                                                         node->mesh, node->router, node->evictor, node->rights,
                                                         node->stats, node->config.dispatch.seed});
    node->reaper =
        hf_reaper_open(&(struct hf_reaper_parts){node->env, node->state, node->proposer, node->dispatcher, node->mesh});
    node->config.tier.archive_key_id = archive_key_id;
    node->config.tier.is_foreign = is_foreign;
    node->config.tier.data = node;
    node->tier = hf_tier_open(node->broker, &node->config.tier);
    open_tables(node);
    open_archiver(node);
    open_splitter(node);
    hf_operator_set_dispatcher(node->operator, node->dispatcher, node->mesh);
}

/* An event reaches the proposer and the dispatcher first, so that listeners can submit commands, and then the listeners
 * in this order. The operator applies a setting to the node before the later listeners act on it. */
static void add_listeners(struct hf_replica *node)
{
    const struct hf_replica_listener listeners[] = {
        {node->mesh, NULL, hf_mesh_on_setting, NULL},
        {node->router, NULL, hf_router_on_setting, NULL},
        {node->distributor, hf_distributor_on_role, hf_distributor_on_setting, NULL},
        {node->healer, NULL, NULL, hf_healer_on_durable},
        {node->operator, hf_operator_on_role, hf_operator_on_setting, hf_operator_on_durable},
        {node->broker, hf_broker_on_role, hf_broker_on_setting, NULL},
        {node->archiver, hf_archiver_on_role, hf_archiver_on_setting, hf_archiver_on_durable},
        {node->evictor, hf_evictor_on_role, hf_evictor_on_setting, NULL},
        {node->tables, hf_tables_on_role, hf_tables_on_setting, NULL},
        {node->reaper, hf_reaper_on_role, hf_reaper_on_setting, NULL},
        {node->quota, hf_quota_on_role, hf_quota_on_setting, NULL},
        {node->splitter, hf_splitter_on_role, hf_splitter_on_setting, hf_splitter_on_durable},
    };

    static_assert(sizeof listeners <= sizeof node->listeners, "raise HF_REPLICA_LISTENERS_MAX");
    memcpy(node->listeners, listeners, sizeof listeners);
    node->n_listeners = sizeof listeners / sizeof *listeners;
}

static int start(struct hf_replica *node, const struct hf_store_meta *meta, char *why, size_t why_size)
{
    uint64_t applied = hf_state_is_suspended(node->state) ? meta->applied_index : hf_state_applied_index(node->state);
    int rc;

    add_listeners(node);
    hf_role_start(node, on_serving);
    set_durable(node, meta->applied_index);
    rc = hf_members_start(node->consensus, meta->applied_index, applied, why, why_size);
    if (rc == 0)
        hf_mesh_start(node->mesh);
    if (rc == 0 && node->role.has_forked)
        hf_members_hurry_election(node->consensus);
    if (rc == 0)
        rc = hf_healer_start(node->healer, why, why_size);
    if (rc == 0 && meta->applied_index > 0 && meta->configuration.len > 0)
        hf_consensus_state_durable(node->consensus, meta->applied_index, meta->applied_term, meta->configuration_index,
                                   meta->configuration);
    return rc;
}

int hf_replica_open(struct hf_env *env, const struct hf_replica_config *config, struct hf_stats *stats,
                    struct hf_replica **out, char *why, size_t why_size)
{
    struct hf_replica *node = hf_calloc(1, sizeof *node);
    struct hf_space_config space = {.dir = config->consensus.dir,
                                    .topics_dir = config->state.records_dir,
                                    .free_bytes_min = config->free_bytes_min,
                                    .on_excused = on_excused};
    struct hf_store_meta meta;
    uint64_t free_bytes;
    int rc;

    node->env = env;
    node->config = *config;
    node->stats = stats;
    node->dir = hf_strdup(config->consensus.dir);
    register_stats(node);
    free_bytes = hf_space_make_room(env, &space);
    rc = hf_role_open(node, why, why_size);
    if (rc == 0 && hf_replica_is_idle(node)) {
        *out = node;
        return 0;
    }
    node->applied_gauge = hf_stats_gauge(stats, "applied_index", NULL, "Highest index applied to the state");
    node->durable_gauge = hf_stats_gauge(stats, "state_durable_index", NULL, "Highest index durable in SQLite");
    node->rights = hf_rights_open();
    if (rc == 0)
        rc = open_consensus(node, why, why_size);
    if (rc == 0)
        rc = open_state(node, &meta, why, why_size);
    if (rc == 0)
        rc = open_snapshots(node, why, why_size);
    if (rc < 0)
        goto fail;
    open_repair(node);
    rc = open_commands(node, why, why_size);
    if (rc < 0)
        goto fail;
    open_services(node);
    /* The replay of the journal begins before the first sample. */
    hf_gauge_set(hf_stats_gauge(stats, "disk_free_bytes", NULL, "Free bytes on the data directory's disk"),
                 (int64_t)free_bytes);
    rc = start(node, &meta, why, why_size);
    if (rc < 0)
        goto fail;
    space.state = node->state;
    space.data = node;
    rc = hf_space_open(env, &space, node->consensus, node->dispatcher, node->quota, stats, &node->space);
    if (rc < 0) {
        snprintf(why, why_size, "cannot start the thread that checks free disk space: %s", hf_strerror(rc));
        goto fail;
    }
    open_compaction(node);
    *out = node;
    return 0;

fail:
    hf_replica_close(node);
    return rc;
}

/* A former leader keeps running until it has answered the commands that other nodes forwarded, and while they may still
 * regard it as the leader. The client of an unanswered command would receive UNKNOWN. */
#define RETIRE_QUIET_MS   50u
#define RETIRE_ANSWERS_MS 2000u

static void end_retirement(struct hf_replica *node)
{
    void (*done)(void *) = node->retired;

    node->env->timer_stop(node->env, &node->retire_timer);
    node->retired = NULL;
    if (done)
        done(node->retired_data);
}

static void on_retire_timer(struct hf_timer *timer)
{
    struct hf_replica *node = timer->data;

    if (hf_dispatcher_remotes_quiet_ms(node->dispatcher) >= RETIRE_QUIET_MS ||
        node->env->boot_ms(node->env) >= node->retire_deadline_ms)
        end_retirement(node);
    else
        node->env->timer_start(node->env, timer, RETIRE_QUIET_MS / 5);
}

static void on_transferred(void *data, int rc)
{
    struct hf_replica *node = data;

    if (rc != 0 && rc != HF_E_NOENT)
        HF_LOG_WARN("node", "cannot transfer leadership", "reason=\"%s\"", hf_strerror(rc));
    node->retire_timer.data = node;
    node->retire_timer.cb = on_retire_timer;
    node->retire_deadline_ms = node->env->boot_ms(node->env) + RETIRE_ANSWERS_MS;
    on_retire_timer(&node->retire_timer);
}

void hf_replica_retire(struct hf_replica *node, uint64_t timeout_ms, void (*done)(void *data), void *data)
{
    node->retired = done;
    node->retired_data = data;
    if (hf_replica_is_idle(node))
        end_retirement(node);
    else
        hf_consensus_transfer(node->consensus, 0, timeout_ms, on_transferred, node);
}

/* Consensus is closed first, so that nothing more is committed here. The state then completes its queue while the
 * proposer still exists for its callbacks. The other parts follow, from the source of commands to their replies. */
void hf_replica_close(struct hf_replica *node)
{
    if (!node)
        return;
    node->is_closing = true;
    node->env->timer_stop(node->env, &node->retire_timer);
    hf_splitter_stop(node->splitter);
    hf_role_close(node);
    hf_compaction_stop(node->compaction);
    hf_healer_close(node->healer);
    hf_router_stop(node->router);
    if (node->dispatcher)
        hf_dispatcher_stop(node->dispatcher);
    hf_mesh_stop(node->mesh);
    hf_distributor_stop(node->distributor);
    hf_broker_stop(node->broker);
    hf_evictor_stop(node->evictor);
    hf_reaper_stop(node->reaper);
    hf_quota_stop(node->quota);
    hf_tables_stop(node->tables);
    hf_tier_stop(node->tier);
    hf_archiver_stop(node->archiver);
    hf_space_close(node->space);
    if (node->consensus)
        hf_members_close(node->consensus);
    hf_progress_close(node->progress);
    hf_scrub_close(node->scrub);
    if (node->snapshots)
        hf_snapshots_close(node->snapshots);
    if (node->state)
        hf_state_close(node->state);
    if (node->proposer)
        hf_proposer_close(node->proposer);
    hf_distributor_close(node->distributor);
    if (node->operator)
        hf_operator_close(node->operator); /* the parts above have completed its requests */
    if (node->proxy)
        hf_proxy_close(node->proxy);
    hf_mesh_close(node->mesh);
    node->mesh = NULL;
    if (node->dispatcher)
        hf_dispatcher_close(node->dispatcher);
    hf_router_close(node->router);
    hf_splitter_close(node->splitter);
    hf_tables_close(node->tables);
    hf_evictor_close(node->evictor);
    hf_reaper_close(node->reaper);
    hf_quota_close(node->quota);
    hf_compactor_close(node->compactor);
    hf_scheduler_close(node->scheduler);
    hf_broker_close(node->broker);
    hf_tier_close(node->tier);
    hf_archiver_close(node->archiver);
    node->archiver = NULL;
    if (node->records_lock)
        node->env->fs->close(node->env->fs, node->records_lock);
    hf_rights_close(node->rights);
    hf_compaction_close(node->compaction);
    hf_healer_free(node->healer);
    hf_compare_close(node->compare);
    hf_integrity_close(node->integrity);
    hf_free(node->swap_path);
    hf_free(node->dir);
    hf_free(node);
}

void hf_replica_set_repair_policy(struct hf_replica *node, struct hf_repair_policy policy)
{
    node->config.repair = policy;
}

void hf_replica_set_spare_after(struct hf_replica *node, uint64_t after_ms)
{
    if (node->consensus)
        hf_members_set_spare_after(node->consensus, after_ms);
}

struct hf_dispatcher *hf_replica_dispatcher(struct hf_replica *node)
{
    return node->dispatcher;
}

struct hf_mesh *hf_replica_mesh(struct hf_replica *node)
{
    return node->mesh;
}

struct hf_router *hf_replica_router(struct hf_replica *node)
{
    return node->router;
}

struct hf_distributor *hf_replica_distributor(struct hf_replica *node)
{
    return node->distributor;
}

struct hf_broker *hf_replica_broker(struct hf_replica *node)
{
    return node->broker;
}

struct hf_tables *hf_replica_tables(struct hf_replica *node)
{
    return node->tables;
}

struct hf_tier *hf_replica_tier(struct hf_replica *node)
{
    return node->tier;
}

struct hf_archiver *hf_replica_archiver(struct hf_replica *node)
{
    return node->archiver;
}

struct hf_rights *hf_replica_rights(struct hf_replica *node)
{
    return node->rights;
}

struct hf_consensus *hf_replica_consensus(struct hf_replica *node)
{
    return node->consensus;
}

struct hf_state *hf_replica_state(struct hf_replica *node)
{
    return node->state;
}

struct hf_proposer *hf_replica_proposer(struct hf_replica *node)
{
    return node->proposer;
}

struct hf_snapshots *hf_replica_snapshots(struct hf_replica *node)
{
    return node->snapshots;
}

struct hf_compaction *hf_replica_compaction(struct hf_replica *node)
{
    return node->compaction;
}

struct hf_operator *hf_replica_operator(struct hf_replica *node)
{
    return node->operator;
}

struct hf_scrub *hf_replica_scrub(struct hf_replica *node)
{
    return node->scrub;
}

struct hf_quota *hf_replica_quota(struct hf_replica *node)
{
    return node->quota;
}

struct hf_space *hf_replica_space(struct hf_replica *node)
{
    return node->space;
}

struct hf_integrity *hf_replica_integrity(struct hf_replica *node)
{
    return node->integrity;
}
