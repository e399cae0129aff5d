/* ops.h: the ops of SQL tables, in the notation of command/ops.h. Their numbers and payloads are permanent.
 *
 *   sum        u64, u64
 *   change     sum before, sum after, u32 pages after, u64 id of the pages sent ahead, bytes differences
 *   commands   bytes: any schema events (pipeline/schema_events.h), and for each row of hf_commands, (bytes word)*
 *   sender     bytes user, u8 is above maxmemory
 *   database   nothing for `default`; otherwise bytes name, u32 file. It needs HF_LEVEL_DATABASES, or
 *              HF_LEVEL_TENANTS for the name of a realm's database (realm.h)
 *   creation   bytes name, bytes source (may be empty), u64 limit
 *   switches   nothing, or u8 on and u8 off (store/pages.h), which need HF_LEVEL_TRIGGERS
 *   ticket     u64 session, u64 seq, u16 seq minus the lowest unacknowledged one (65535 = unchanged), u64 hash
 *   summary    bytes: the statements, for `holdfast log` (pipeline/summary.h); empty if only free pages change.
 *              A call with several results has u8 HF_SQL_SUMMARIES and then the summary of each */
#ifndef HF_SQL_OPS_H
#define HF_SQL_OPS_H

#include "command/ops.h"

enum hf_sql_op {
    HF_OP_SQL = HF_OP_FIRST_SQL, /* summary, sender, change, commands, database */
    HF_OP_SQL_AROUND,    /* sender, sum before, sum expected, a command with HF_OP_SQL_RESULTS inside, database */
    HF_OP_SQL_RESULTS,   /* summary, then to the end (change, commands, bytes reply): one for each sum before */
    HF_OP_SQL_STATEMENT, /* bytes pipeline, [u8 kind, i64 rows]. The leader replaces it with its results */
    HF_OP_SQL_AHEAD,     /* sum of the current pages, u64 id, u32 first page, bytes pages, database */
    HF_OP_SQL_CREATE,    /* creation, switches. With a source, it begins a copy; its revision is the id */
    HF_OP_SQL_COPY,      /* creation, u64 id, u32 pages to copy; 0 abandons the copy */
    HF_OP_SQL_DROP,      /* bytes name */
    HF_OP_SQL_ALTER,     /* bytes name, u64 limit (with switches, -1 keeps it), switches */
    HF_OP_SQL_QUERY_RESULTS = HF_OP_FIRST_SQL + 9, /* as RESULTS, of SQL.QUERY in an atomic transaction; level 6 */
    HF_OP_SQL_IMPORT_PAGES = HF_OP_FIRST_SQL + 10, /* u8 replaces, u64 id, u32 first page, bytes pages, [bytes name] */
    HF_OP_SQL_IMPORT_FINISH,                       /* u8 replaces, u64 id, u32 pages, bytes sum, [bytes name] */
    HF_OP_SQL_DISMISS = HF_OP_FIRST_SQL + 12,      /* bytes name, [bytes trigger]; level 7 */
    HF_OP_SQL_ONCE,                                /* ticket, u8 flags, the payload of HF_OP_SQL; level 7 */
    HF_OP_SQL_REFUSAL,                             /* ticket, bytes user, u64 realm, bytes cause; level 7 */
    HF_OP_SQL_REALM = HF_OP_FIRST_TENANT + 18,     /* u64 realm: creates its database; level 7 */
    HF_OP_SQL_MIGRATIONS,                          /* u64 realm, bytes: the value of HF_REALM_MIGRATIONS_KEY; level 7 */
};

#define HF_SQL_SUMMARIES  1u
#define HF_SQL_ONCE_BYTES 27u /* before the payload of HF_OP_SQL */

#endif
