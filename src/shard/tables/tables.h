/* tables.h: runs the commands that contain users' SQL, on behalf of dispatch. Loop thread only. Threads and connections
 * start at their first use.
 *
 *   writers.c     the leader's writers, one for each database in use, and their threads
 *   writer.c      the queue of writes to one database, and their way through the log
 *   database.c    whether that database exists, and is still the same
 *   realm.c       the creation and the size limit of a tenant's database; probe.c reads the state of its realm
 *   open.c        transactions that stay open between requests
 *   confirm.c     the reply to a request that only opens one
 *   lock.c        the writes of SQL.PAGES; refusal.c makes the failure of a commit final
 *   ahead.c       the new pages of large transactions
 *   marks.c       the replies of forwarded writes in the log
 *   write_job.c   the work of the threads hf-sql
 *   nested.c      statements inside MULTI, HF.TXN, HF.ONCE and HF.FENCED
 *   versions.c    the check of a new schema by the member with the oldest SQLite
 *   index_faults.c  the report of duplicates, and of indexes that cannot be rebuilt
 *   call_stats.c  the figures of functions and statements
 *   connection.c  the account of an engine's memory
 *   readers.c     requests that only read, on any node
 *   read_job.c    the work of their threads
 *   page_readers.c  the snapshots and reads of SQL.PAGES, on any node; page_job.c builds their replies */
#ifndef HF_TABLES_TABLES_H
#define HF_TABLES_TABLES_H

#include "base/sql_limits.h"
#include "dispatch/dispatch.h"

#define HF_MSG_SCHEMA 46u /* on the RAFT channel; see versions.c */

struct hf_tables;

/* The pointers are borrowed until hf_tables_close. */
struct hf_tables_parts {
    struct hf_env *env;
    struct hf_consensus *consensus;
    struct hf_state *state;
    struct hf_proposer *proposer;
    struct hf_dispatcher *dispatcher;
    struct hf_rights *rights;   /* may be NULL */
    struct hf_holders *holders; /* may be NULL */
    struct hf_stats *stats;
    const char *temp_dir;
    uint64_t node_id;
    uint64_t seed; /* different at each start */
};

/* Enables the preemption of statements, which a simulation must not. Call it once, before hf_tables_open. */
void hf_tables_setup(void);
/* Zeroed limits mean the defaults. */
struct hf_tables *hf_tables_open(const struct hf_tables_parts *parts, const struct hf_sql_limits *limits);
/* Takes effect from the next request on. */
void hf_tables_set_limits(struct hf_tables *t, const struct hf_sql_limits *limits);
/* For the figures of calls: implements CONFIG RESETSTAT, and updates the metrics. */
void hf_tables_mark_stats(struct hf_tables *t);
void hf_tables_measure(const struct hf_tables *t);
/* Writes the field `sql` of HF.TOP, with at most n_max rows in each list. */
void hf_tables_reply_top(const struct hf_tables *t, uint32_t n_max, struct hf_reply *out);

/* The functions below accept NULL, except for hf_tables_on_role and hf_tables_on_setting. */

/* led_term is 0 unless this node is the leader. */
void hf_tables_on_role(void *data, uint64_t led_term);
void hf_tables_on_setting(void *data, struct hf_slice name, struct hf_slice value);
void hf_tables_on_link_up(struct hf_tables *t, uint64_t member);
void hf_tables_on_message(struct hf_tables *t, uint64_t member, struct hf_slice payload);
/* The version of a member's SQLite, such as 3040001 for 3.40.1, or 0 if it is unknown. Member 0 is this node. */
uint32_t hf_tables_sqlite_version(const struct hf_tables *t, uint64_t member);
/* Interrupts all statements and joins the threads. Call it after hf_dispatcher_stop and before hf_state_close. */
void hf_tables_stop(struct hf_tables *t);
/* Call it after the state, the proposer and the dispatcher are closed. */
void hf_tables_close(struct hf_tables *t);

#endif
