/* internal.h: declarations private to the folder quota.
 *
 *   quota.c    opening and closing; records the leader's decision in the state
 *   refuse.c   decides which writes are refused, and words the reasons
 *   holders.c  divides the last free space among the tenants and the root
 *   report.c   the metrics, and the summary in errors
 *   command.c  HF.SPACE
 *   topics.c   keeps the size of each topic
 *   tables.c   measures the tables periodically
 *   databases.c  keeps the largest and the full named SQL databases
 *   shards.c   exchanges the sizes with the leaders of the other shards */
#ifndef HF_QUOTA_INTERNAL_H
#define HF_QUOTA_INTERNAL_H

#include "base/heap.h"
#include "base/list.h"
#include "base/series.h"
#include "base/worker.h"
#include "broker/agenda.h"
#include "dispatch/space.h"
#include "engine/btree.h"
#include "quota/quota.h"

struct sized_topic {
    struct sized_topic *next_shared;
    uint64_t bytes;
    uint64_t elsewhere_bytes;  /* in other shards; only the leader knows them */
    uint64_t measured_index;   /* `bytes` includes all appends up to this log index */
    uint64_t appended_index;   /* of the last append in the feed */
    uint64_t step, step_bytes; /* what the feed has added since that step began */
    struct hf_slice name;      /* as in HF_SETTING_SHORTAGE */
    uint32_t position;
    bool is_tenants;
    uint8_t name_bytes[];
};

struct topic_sizes {
    struct hf_agenda *agenda;   /* has the topics as values; its clock is `round` */
    struct hf_heap by_size[2];  /* of the root, and of tenants */
    struct sized_topic *shared; /* those with elsewhere_bytes */
    uint64_t bytes, root_bytes;
    uint64_t n_added; /* topics of the root so far */
    struct hf_feed_listener listener;
    int64_t round;
    uint64_t step;
    bool is_in_round;
    uint64_t began_ns;   /* of the current or last round */
    uint64_t round_ms;   /* the duration of the last complete round */
    uint64_t current_ns; /* when it began; 0 = there was none */
    uint64_t changed_ns; /* of the last change that was not an append */
};

struct table_sizes {
    struct hf_btree_sizes known;
    struct hf_pages_state state; /* of the pages that were measured */
    uint64_t ended_ms, due_ms;
    struct hf_worker worker;
    struct hf_job job;
    /* These belong to the worker during a job. */
    struct hf_pages_snapshot *snapshot; /* NULL between jobs */
    struct hf_btree_sizes found;
    int err;
    uint64_t began_ms;
    atomic_bool is_canceled;
};

#define DATABASES_KEPT ((size_t)1000) /* the most that HF.SPACE returns */

struct sized_database {
    uint64_t bytes, max_bytes;
    char name[HF_PAGES_NAME_MAX + 1];
};
struct database_list {
    struct sized_database *at; /* the largest first */
    size_t n, cap;
};
struct database_lists {
    struct database_list largest, full;
};

struct database_sizes {
    struct database_lists known;
    uint64_t version; /* of hf_pages_totals, when they were measured */
    uint64_t due_ms, began_ms;
    struct hf_job job;
    /* These belong to the worker during a job. */
    struct hf_pages *pages; /* NULL between jobs */
    struct hf_slots slots;  /* of this shard; other databases are about to be deleted */
    struct database_lists found;
    bool is_current; /* `known` lacks only what hf_pages_take_resized reports */
    uint64_t n_visits;
    int err;
};

struct other_shard {
    struct hf_buf report;
    uint64_t term, version; /* of that report */
    uint64_t received;      /* the last version of this shard's report that it has */
    struct hf_call *call;   /* the exchange in flight; NULL = none */
};

struct shard_sizes {
    uint64_t topics_bytes, n_pages; /* of all other shards */
    struct other_shard others[HF_SHARDS_MAX];
    bool is_in_use, has_news;
    uint64_t n_added; /* of the topics, when this node last added up the reports */
    struct hf_buf report;
    uint64_t version;
    uint64_t index, measured_ns; /* at which the report was last checked */
    bool has_fixed_keys;         /* then */
    uint64_t due_ms;
    struct hf_command_hook hook;
};

#define HOLDERS_A_READ 128u

struct holders {
    bool is_divided;                       /* the limits below apply; otherwise a shortage applies to everyone */
    uint64_t max_bytes, reserve_max_bytes; /* for any data, and for topics and tables in the reserve for keys */
    struct hf_table known;
    struct hf_buf wanted; /* u64 realms that wait for a measurement */
    struct hf_state_read read;
    uint32_t n_reading;
    struct {
        uint64_t realm, bytes;
    } reading[HOLDERS_A_READ]; /* belongs to the state thread while n_reading is not 0 */
};

/* A statement fails at the first page that it cannot get, so the last few pages may remain unused. */
static inline bool quota_is_nearly_reached(uint64_t bytes, uint64_t limit)
{
    return limit != 0 && bytes >= limit - limit / 20;
}

enum item { ITEM_TOPIC, ITEM_TABLE, ITEM_DATABASE, ITEM_NONE, ITEM_TENANT, ITEMS };
enum kind { KIND_KEYS, KIND_TOPICS, KIND_TABLES, KIND_JOURNAL, KINDS };

/* The largest topics, tables, SQL databases or tenants, in descending order. */
struct ranking {
    struct hf_sample *at;
    size_t n, n_max;
};

struct usage {
    struct hf_sample kinds[KINDS];
    int64_t tables_free_bytes, database_free_bytes;
    uint64_t n_databases;
    uint64_t largest_topic_bytes; /* including its partitions in other shards */
    struct ranking topics, tables, databases, tenants;
    struct ranking refused; /* tenants that a low disk refuses */
};

/* Why something is refused. */
enum reason { REASON_DISK, REASON_TOPICS_RESERVE, REASON_TABLES_RESERVE, REASON_TOPICS, REASON_TOPIC, REASON_TABLES };

struct hf_quota {
    struct hf_quota_parts parts;
    struct hf_quota_limits limits;
    struct hf_quota_disks disks;
    struct hf_quota_tenants tenants;
    bool is_active, is_stopped;
    uint64_t term; /* that this node leads; 0 = none */
    struct hf_timer timer;
    uint64_t reviewed_ms;
    struct topic_sizes topics;
    struct table_sizes tables;
    struct database_sizes databases;
    struct shard_sizes shards;
    struct holders holders;
    struct hf_command_hook space_hook, usage_hook;
    struct hf_list space_commands; /* that wait for other shards */
    struct hf_sql_room sql_room;
    char usage[2][HF_SQL_ROOM_TEXT_BYTES / 2]; /* for errors: without names, and with them */
    /* The value of HF_SETTING_SHORTAGE. */
    struct hf_buf applied, proposed;
    uint32_t n_proposed;
    struct hf_plan plan;
};

/* quota.c: updates everything that depends on the sizes, the limits and the disks. */
void quota_review(struct hf_quota *q);

/* refuse.c */
enum hf_space_verdict quota_check(void *data, struct hf_dispatch_req *req, uint64_t started_ns);
void quota_refuse_for_disk(void *data, struct hf_dispatch_req *req);
enum hf_space_lack quota_find_lack(void *data, uint64_t realm);
bool quota_is_topic_full(const struct hf_quota *q, const struct sized_topic *t);
bool quota_are_topics_full(const struct hf_quota *q);
/* Appends the cause and the remedy. `topic` is the name for REASON_TOPIC. */
void quota_put_reason(const struct hf_quota *q, enum reason reason, struct hf_slice topic, struct hf_buf *to);
void quota_update_sql_room(struct hf_quota *q);

/* holders.c. Sizes may be 0 unless holders.is_divided. */
void holders_update_limits(struct hf_quota *q);
/* The shortages that apply to a holder of this size. */
struct hf_quota_disks holders_disks_for(const struct hf_quota *q, uint64_t bytes);
uint64_t holders_root_bytes(const struct hf_quota *q);
/* The last measurement, or 0 before the first. */
uint64_t holders_bytes(struct hf_quota *q, uint64_t realm);
/* Reports whether that is recent enough for a write that began at started_ns. hf_dispatcher_wake_growing follows. */
bool holders_is_measured(struct hf_quota *q, uint64_t realm, uint64_t started_ns);
/* Counts a write of a tenant. Returns false if earlier ones may have used its room, until the next measurement. */
bool holders_admit(struct hf_quota *q, uint64_t realm, uint64_t bytes);
void holders_refresh(struct hf_quota *q);
/* Ranks the tenants that have written recently, and are too large to add data. */
void holders_rank_refused(const struct hf_quota *q, struct ranking *r);
void holders_free(struct holders *all);

/* report.c */
void quota_put_bytes(struct hf_buf *to, uint64_t bytes);
void quota_update_reports(struct hf_quota *q);
/* A NULL user may see everything. */
bool quota_may_see(const struct hf_rights_user *user, enum item item, struct hf_slice name);
void quota_rank(struct ranking *r, struct hf_sample sample, const struct hf_rights_user *user, enum item item);
/* The names are borrowed until the next event. */
struct usage quota_gather(const struct hf_quota *q, const struct hf_rights_user *user, size_t n_max);
void quota_free_usage(struct usage *u);
bool quota_are_tables_full(const struct hf_quota *q, const struct usage *u);

/* command.c */
void space_command_start(struct hf_quota *q);
void space_command_stop(struct hf_quota *q);

/* topics.c */
void topic_sizes_start(struct hf_quota *q);
/* Begins a round if one is due. */
void topic_sizes_refresh(struct hf_quota *q);
/* Makes the next round measure all topics. */
void topic_sizes_doubt(struct hf_quota *q);
struct sized_topic *topic_sizes_find(const struct topic_sizes *sizes, uint64_t realm, struct hf_slice name);
/* Visits the topics of the root or of all tenants. If cb returns false, smaller ones may be skipped. */
void topic_sizes_walk(const struct topic_sizes *sizes, bool of_tenants,
                      bool (*cb)(void *data, const struct sized_topic *t), void *data);
/* Includes the partitions in other shards. */
uint64_t topic_sizes_largest(const struct topic_sizes *sizes);
void topic_sizes_free(struct topic_sizes *sizes);

/* tables.c: begins a measurement if one is due. */
void table_sizes_refresh(struct hf_quota *q);
/* Zeroed after hf_quota_stop. */
struct hf_pages_totals table_sizes_totals(const struct hf_quota *q);

/* databases.c */
void database_sizes_refresh(struct hf_quota *q);
void database_sizes_free(struct database_sizes *d);

/* shards.c */
void shard_sizes_start(struct hf_quota *q);
void shard_sizes_refresh(struct hf_quota *q);
/* Ends the exchanges, and counts nothing for the other shards any more. */
void shard_sizes_forget(struct hf_quota *q);

#endif
