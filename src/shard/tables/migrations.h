/* migrations.h: remembers the users who have sent PRAGMA foreign_keys = OFF, for a DROP TABLE in another stream
 * (engine/foreign_keys.c). The record is a replicated setting, so the two statements may reach different nodes and
 * leaders. Each database has its own records, and those of a tenant are a row in its realm. Loop thread only. */
#ifndef HF_TABLES_MIGRATIONS_H
#define HF_TABLES_MIGRATIONS_H

#include "dispatch/dispatch.h"
#include "engine/engine.h"

/* The time for which a pragma is remembered. */
#define HF_MIGRATION_MS (60 * 60 * 1000)

struct hf_migrations {
    const struct hf_state *state;
    struct hf_slice database; /* its name in the store */
    struct hf_slice of_realm; /* the records, if it belongs to a realm */
};

/* A NULL user is `default`. now_ms is log time, or 0 if that is unknown. */
enum hf_engine_migration hf_migration_of(struct hf_migrations m, const struct hf_rights_user *user, int64_t now_ms);
/* Reports whether the record must change before a request with this pragma is answered. */
bool hf_migration_changes(struct hf_migrations m, const struct hf_rights_user *user, enum hf_engine_pragma pragma,
                          int64_t now_ms);
/* Plans that change, and writes the new records to an empty buffer. */
void hf_migration_plan(struct hf_plan *plan, struct hf_buf *records, struct hf_migrations m,
                       const struct hf_rights_user *user, enum hf_engine_pragma pragma, int64_t now_ms);

#endif
