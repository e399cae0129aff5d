/* migrations.h: remembers the users who have sent PRAGMA foreign_keys = OFF, for a DROP TABLE in another stream
 * (engine/foreign_keys.c). The record is a replicated setting, so the two statements may reach different nodes and
 * leaders. Each database has its own records. Loop thread only. */
#ifndef HF_TABLES_MIGRATIONS_H
#define HF_TABLES_MIGRATIONS_H

#include "dispatch/dispatch.h"
#include "engine/engine.h"

/* The time for which a pragma is remembered. */
#define HF_MIGRATION_MS (60 * 60 * 1000)

/* A NULL user is `default`. now_ms is log time, or 0 if that is unknown. */
enum hf_engine_migration hf_migration_of(const struct hf_state *state, const struct hf_rights_user *user,
                                         struct hf_slice database, int64_t now_ms);
/* Reports whether the record must change before a request with this pragma is answered. */
bool hf_migration_changes(const struct hf_state *state, const struct hf_rights_user *user, struct hf_slice database,
                          enum hf_engine_pragma pragma, int64_t now_ms);
/* Plans that change. */
void hf_migration_plan(struct hf_plan *plan, const struct hf_state *state, const struct hf_rights_user *user,
                       struct hf_slice database, enum hf_engine_pragma pragma, int64_t now_ms);

#endif
