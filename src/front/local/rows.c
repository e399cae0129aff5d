/* rows.c: assembles the command table, in the order in which COMMAND and docs/reference/commands.md list the rows. */
#include "local/rows.h"

#include "command/realm.h"
#include "common/common.h"
#include "coord/coord.h"
#include "coord/once.h"
#include "dump/dump.h"
#include "group/group.h"
#include "local/local.h"
#include "local/sql_nodes.h"
#include "placement/placement.h"
#include "script/cache.h"
#include "script/script.h"
#include "sql/pages.h"
#include "sql/sql.h"
#include "sql/stats.h"
#include "stream/rows.h"
#include "tenant/tenant.h"
#include "timer/timer.h"
#include "topic/tier.h"
#include "topic/topic.h"
#include "transaction/transaction.h"
#include "types/types.h"

void hf_commands_init(void)
{
    static const struct hf_command *const rows[] = {
        hf_commands_connection,   hf_commands_key,
        hf_commands_database,     hf_commands_string,
        hf_commands_hash,         hf_commands_hash_expiry,
        hf_commands_import,       hf_commands_list,
        hf_commands_set,          hf_commands_set_algebra,
        hf_commands_zset,         hf_commands_zset_range,
        hf_commands_zset_algebra, hf_commands_bitmap,
        hf_commands_bitfield,     hf_commands_hyperlog,
        hf_commands_lcs,          hf_commands_geo,
        hf_commands_sort,         hf_commands_conditional,
        hf_commands_dump,         hf_commands_blocking,
        hf_commands_stream,       hf_commands_stream_admin,
        hf_commands_stream_read,  hf_commands_stream_pending,
        hf_commands_stream_info,  hf_commands_publish,
        hf_commands_pubsub,       hf_commands_server,
        hf_commands_holdfast,     hf_commands_watch,
        hf_commands_unwatch,      hf_commands_member,
        hf_commands_sync,         hf_commands_compact,
        hf_commands_archive,      hf_commands_check,
        hf_commands_upgrade,      hf_commands_observe,
        hf_commands_consistency,  hf_commands_txn,
        hf_commands_once,         hf_commands_lease,
        hf_commands_lock,         hf_commands_cluster,
        hf_commands_sentinel,     hf_commands_script,
        hf_commands_function,     hf_commands_user,
        hf_topic_commands,        hf_tier_commands,
        hf_commands_group,        hf_commands_follow,
        hf_commands_sql,          hf_commands_sql_database,
        hf_commands_sql_import,   hf_commands_sql_export,
        hf_commands_sql_pages,    hf_commands_shard,
        hf_commands_tenant,       hf_commands_timer,
        hf_commands_sql_stats,    NULL,
    };
    static const struct hf_command *const internal[] = {hf_commands_internal,
                                                        hf_commands_internal_txn,
                                                        hf_commands_internal_database,
                                                        hf_commands_internal_evict,
                                                        hf_commands_internal_take,
                                                        hf_commands_internal_user,
                                                        hf_commands_internal_lease,
                                                        hf_commands_internal_publish,
                                                        hf_topic_internal_commands,
                                                        hf_tier_internal_commands,
                                                        hf_commands_transaction_internal,
                                                        hf_commands_group_internal,
                                                        hf_commands_sql_internal,
                                                        hf_commands_common_internal,
                                                        hf_commands_placement_internal,
                                                        hf_commands_fork_internal,
                                                        hf_commands_observe_internal,
                                                        hf_commands_internal_once,
                                                        hf_commands_script_internal,
                                                        hf_commands_tenant_internal,
                                                        hf_commands_timer_internal,
                                                        NULL};
    /* These use only keys, channels, scripts, leases and sessions. Other rows for tenants have HF_CMD_TENANT
     * themselves. */
    static const struct hf_command *const for_tenants[] = {
        hf_commands_pubsub,       hf_commands_key,
        hf_commands_database,     hf_commands_string,
        hf_commands_hash,         hf_commands_hash_expiry,
        hf_commands_import,       hf_commands_list,
        hf_commands_set,          hf_commands_set_algebra,
        hf_commands_zset,         hf_commands_zset_range,
        hf_commands_zset_algebra, hf_commands_bitmap,
        hf_commands_bitfield,     hf_commands_hyperlog,
        hf_commands_lcs,          hf_commands_geo,
        hf_commands_sort,         hf_commands_conditional,
        hf_commands_dump,         hf_commands_blocking,
        hf_commands_stream,       hf_commands_stream_admin,
        hf_commands_stream_read,  hf_commands_stream_pending,
        hf_commands_stream_info,  hf_commands_holdfast,
        hf_commands_txn,          hf_commands_internal_txn,
        hf_commands_script,       hf_commands_function,
        hf_commands_lock,         hf_commands_lease,
        hf_commands_once,         NULL,
    };

    hf_sql_pages_on_nodes(hf_local_sql_nodes);
    hf_command_table_init(rows, internal);
    hf_command_table_allow_tenants(for_tenants);
}
