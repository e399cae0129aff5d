"""The state: applying entries, log time, the database, cutting the journal behind it."""
from defects import defect

APPLY = "src/machine/apply/apply.c"
STATE = "src/machine/apply/state.c"
COMMIT = "src/machine/apply/commit.c"
STORE = "src/storage/store/store.c"
COMPACT = "src/raft/consensus/compact.c"
TIME = "src/shard/propose/time.c"
CLOCK = "src/raft/consensus/clock.c"

# ---- a pure function of (state, entry) -----------------------------------------------------------------------

defect("apply-twice-after-restart", "I3", "entries are applied again after a restart",
       ("src/raft/consensus/driver.c", "    if (e->index > c->applied_at_start)\n",
        "    if (e->index > c->applied_at_start || $apply-twice-after-restart)\n"),
       (APPLY, "    if (err == 0 && e->index <= meta->applied_index)\n        return 0;\n"
        "    if (err == 0 && e->index != meta->applied_index + 1) {",
        "    if (err == 0 && e->index <= meta->applied_index && !$apply-twice-after-restart)\n        return 0;\n"
        "    if (err == 0 && ($apply-twice-after-restart ? e->index > meta->applied_index + 1\n"
        "                                                  : e->index != meta->applied_index + 1)) {"),
       (STORE, "    HF_ASSERT(index == s->meta.applied_index + 1);\n",
        "    if ($apply-twice-after-restart && index <= s->meta.applied_index) {\n"
        "        s->meta.applied_index = index - 1;\n        s->meta.applied_term = 0;\n    }\n"
        "    HF_ASSERT(index == s->meta.applied_index + 1);\n"),
       case="schedules test_s02_a_result_that_came_after_the_freezing_is_not_written")

defect("versions-without-position", "R1", "versions and tokens are indexes, without the position in the entry",
       (APPLY, "        cx.revision = e->index << 16 | (first + position);\n",
        "        cx.revision = $versions-without-position ? e->index << 16 : e->index << 16 | (first + position);\n"
        "        if ($revisions-differ-by-node && hf_defect_is_odd(s) && position > 1)\n"
        "            cx.revision++;\n"),
       case="schedules test_r01_two_writes_of_one_entry_have_two_versions",
       jepsen="--workload register,lock --faults pause")

defect("revisions-differ-by-node", "I2", "what entries compute differs from node to node",
       case="schedules test_r01_two_holders_of_one_entry_have_two_tokens")

defect("log-time-by-own-clock", "R4 I2", "log time by each node's own clock",
       (APPLY, "        hf_store_begin(s, e->index, e->term, reader.header.stamp_ms);\n",
        "        if ($log-time-by-own-clock && reader.header.stamp_ms != INT64_MIN)\n"
        "            reader.header.stamp_ms += (int64_t)((uintptr_t)s >> 5) % 211;\n"
        "        hf_store_begin(s, e->index, e->term, reader.header.stamp_ms);\n"),
       case="schedules test_r04_a_clock_that_is_ahead_moves_nothing")

defect("new-leader-counts-from-its-wall-clock", "R4",
       "a new leader's clock begins at its wall clock, and not where the last one was",
       (TIME, "    p->is_clock_open = true;\n",
        "    p->is_clock_open = true;\n"
        "    if (p->clock.is_known && $new-leader-counts-from-its-wall-clock)\n"
        "        hf_clock_set(&p->clock, p->env->wall_ms(p->env), now_us);\n"
        "    if (p->clock.is_known && $new-leader-counts-from-the-last-entry)\n"
        "        hf_clock_set(&p->clock, p->log_time_ms, now_us);\n"),
       case="schedules test_an_idle_lock_keeps_its_time_when_leadership_moves")

defect("new-leader-counts-from-the-last-entry", "R4",
       "a new leader's clock begins at the last entry, however long ago that was",
       case="schedules test_a_node_that_has_just_started_goes_on_counting")

defect("clock-of-an-earlier-leader-stays", "R4",
       "a node goes on with what it has counted, although a later leader began anew",
       (TIME, "    if (!p->clock.is_known || term > p->clock_term) {\n",
        "    if (!p->clock.is_known || (term > p->clock_term && !$clock-of-an-earlier-leader-stays)) {\n"),
       case="schedules test_a_clock_that_others_went_without_does_not_come_back")

defect("one-wall-clock-is-believed", "R4", "absolute times go by the leader's wall clock alone",
       (CLOCK, "    uint32_t n_voters, n = voices(c, v, &n_voters), majority = n_voters / 2 + 1;\n",
        "    uint32_t n_voters, n = voices(c, v, &n_voters), majority = n_voters / 2 + 1;\n\n"
        "    if ($one-wall-clock-is-believed)\n        return c->env->wall_ms(c->env) - than_ms;\n"),
       case="schedules test_one_wrong_clock_changes_nothing")

defect("set-wall-clock-is-not-logged", "R4", "that the wall clocks were set is in the log only with the next write",
       (TIME, "    if (!p->is_wall_tick_pending && wall_error_ms",
        "    if (!$set-wall-clock-is-not-logged && !p->is_wall_tick_pending && wall_error_ms"),
       case="schedules test_clocks_are_set_in_an_idle_cluster")

defect("due-key-is-dead-at-once", "R4", "a read takes a due key for dead without waiting for its tick",
       ("src/shard/dispatch/read.c",
        "    if (lane->ticking || (read->needs_tick && (lane->kind == KIND_READ || lane->kind == KIND_INDEXED))) {",
        "    if ($due-key-is-dead-at-once && read->needs_tick) {\n        hf_reply_null(&read->reply);\n"
        "        read->needs_tick = false;\n    }\n"
        "    if ((lane->ticking && ($let-through-behind-a-tick ? read->needs_tick : true)) ||\n"
        "        (read->needs_tick && (lane->kind == KIND_READ || lane->kind == KIND_INDEXED))) {"),
       case="schedules test_r04_a_key_that_was_seen_dead_stays_dead")

defect("unknown-level-is-applied", "R26", "an entry of a higher feature level is applied",
       (APPLY, "        if (level > HF_LEVEL_MAX) {\n            snprintf(why, why_size,\n"
        "                     \"entry %\" PRIu64 \" raises",
        "        if (level > HF_LEVEL_MAX && !$unknown-level-is-applied) {\n            snprintf(why, why_size,\n"
        "                     \"entry %\" PRIu64 \" raises"),
       case="schedules test_r26_an_entry_of_a_higher_level_stops_the_node")

# ---- the database --------------------------------------------------------------------------------------------

defect("durable-before-commit", "R14 I4", "the state claims to be durable before its commit",
       (STATE, "        j->is_frozen = state_freeze(j);\n",
        "        j->is_frozen = state_freeze(j);\n"
        "        if ($durable-before-commit)\n            keep_meta(j, hf_store_meta(st->store));\n"),
       (COMMIT, "    if ((j->kind == JOB_FREEZE && j->is_frozen) ||",
        "    if ($durable-before-commit && j->kind == JOB_FREEZE && j->is_frozen && st->events.on_durable)\n"
        "        st->events.on_durable(st->events.data, &j->meta);\n"
        "    if ((j->kind == JOB_FREEZE && j->is_frozen) ||"),
       case="schedules test_r15_a_commit_waits_for_room_on_the_disk")

defect("commit-error-ignored", "R15 R14", "a commit that failed counts as durable",
       ("src/storage/disk/connection.c", "    if (rc == SQLITE_DONE)\n        sqlite3_reset(c->stmt[which]);\n",
        "    if (rc == SQLITE_DONE || ($commit-error-ignored && which == STMT_COMMIT))\n"
        "        sqlite3_reset(c->stmt[which]);\n"),
       case="schedules test_r15_a_failed_commit_stops_the_node")

defect("sqlite-does-not-sync", "R14", "SQLite's commits are not synced (synchronous = NORMAL)",
       ("src/storage/disk/open.c",
        "\"PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0; PRAGMA journal_size_limit = "
        "-1;\"",
        "\"PRAGMA synchronous = %s; PRAGMA wal_autocheckpoint = 0; PRAGMA journal_size_limit = -1;\""),
       ("src/storage/disk/open.c", "PRAGMA secure_delete = OFF\",\n",
        "PRAGMA secure_delete = OFF\",\n             $sqlite-does-not-sync ? \"NORMAL\" : \"FULL\",\n"),
       case="schedules test_r14_the_journal_is_cut_behind_what_sqlite_has_for_good")

defect("store-locks-others-out", "R27", "the state database is opened with locking_mode = EXCLUSIVE",
       ("src/storage/disk/open.c", "    rc = set_wal(w->c.db, &is_wal);\n    if (rc == SQLITE_OK && !is_wal)",
        "    if ($store-locks-others-out)\n"
        "        sqlite3_exec(w->c.db, \"PRAGMA locking_mode = EXCLUSIVE\", NULL, NULL, NULL);\n"
        "    rc = set_wal(w->c.db, &is_wal);\n    if (rc == SQLITE_OK && !is_wal)"),
       case="schedules test_r16_power_loss_at_each_step_of_an_install")

defect("failed-store-answers", "R15", "a read that a failed store answered becomes a reply",
       (STATE, "    err = j->st->is_blank ? 0 : hf_store_error(j->st->store, &text);\n    if (err != 0)\n"
        "        snprintf(j->why, sizeof j->why, \"%s\", text);\n    return err;\n}\n\nstatic void note_changes",
        "    err = j->st->is_blank || $failed-store-answers ? 0 : hf_store_error(j->st->store, &text);\n"
        "    if (err != 0)\n"
        "        snprintf(j->why, sizeof j->why, \"%s\", text);\n    return err;\n}\n\nstatic void note_changes"),
       case="test_apply test_a_failed_store_answers_no_read")

defect("digest-ignores-expiry", "I2", "the digest does not cover when a key expires",
       ("src/storage/store/cache.c", "    struct hf_hash128 h =\n        hf_hash128(r->canon, CANON_HEADER + "
        "(size_t)row_key_len(r) + type_digest_len(row_type(r), r->value_len));\n",
        "    uint8_t expiry[8];\n    struct hf_hash128 h;\n\n    memcpy(expiry, r->canon + 8, sizeof expiry);\n"
        "    if ($digest-ignores-expiry)\n        memset(r->canon + 8, 0, sizeof expiry);\n"
        "    h = hf_hash128(r->canon, CANON_HEADER + (size_t)row_key_len(r) + "
        "type_digest_len(row_type(r), r->value_len));\n"
        "    memcpy(r->canon + 8, expiry, sizeof expiry);\n"),
       ("src/storage/store/verify.c", "    h = hf_hash128(p, CANON_HEADER + key.len + value.len);\n",
        "    if ($digest-ignores-expiry)\n        memset(p + 8, 0, 8);\n"
        "    h = hf_hash128(p, CANON_HEADER + key.len + value.len);\n"),
       case="schedules test_i2_the_digest_covers_when_a_key_expires")

defect("digest-has-shape", "I2", "the digest of a hash depends on how its fields are spread over nodes of the tree",
       ("src/storage/disk/row.h", "    return type_has_items(type) && value_len > SUM_DIGEST_BYTES ?",
        "    return type_has_items(type) && value_len > SUM_DIGEST_BYTES && !$digest-has-shape ?"),
       case="schedules test_s09_no_answer_tells_the_shape_of_a_tree, "
            "test_store test_random_entries_match_sorted_arrays")

defect("fields-expire-by-cache", "I2", "which of the keys and fields that are due goes first depends on what a node "
       "has in memory",
       ("src/storage/store/expiry.c", "    return changed && (!stored || row_compare_place(",
        "    return changed && (!stored || $fields-expire-by-cache || row_compare_place("),
       case="schedules test_s07_what_is_due_goes_in_one_order_on_all_nodes, "
            "test_store test_random_entries_match_sorted_arrays")

defect("chunks-before-their-level", "R26", "long strings are kept in chunks while an older node may be a member",
       ("src/storage/store/long.c", "hf_store_level(s) >= HF_LEVEL_CHUNKS;",
        "(hf_store_level(s) >= HF_LEVEL_CHUNKS || $chunks-before-their-level);"),
       case="schedules test_s10_a_long_string_changes_its_form_after_the_upgrade, "
            "test_store test_a_stored_string_changes_its_form_when_it_is_written")

defect("chunks-change-places", "I2", "verification does not see where the parts of a long string stand",
       ("src/storage/disk/tree_node.c", "    hf_store_u64(bytes + 8, position);\n",
        "    hf_store_u64(bytes + 8, $chunks-change-places ? 0 : position);\n"),
       case="test_store test_verify_finds_a_damaged_string")

# ---- cutting the journal -------------------------------------------------------------------------------------

defect("journal-cut-too-early", "I4", "the journal is cut behind what was applied, not behind what is durable",
       (COMPACT, "    hf_journal_truncate_prefix(c->journal, from - 1);\n",
        "    hf_journal_truncate_prefix(c->journal, $journal-cut-too-early ? c->delivered_index : from - 1);\n"),
       case="schedules test_r17_one_copy_is_enough_under_load")

defect("journal-cut-before-members-have-it", "R17", "the journal is cut without asking what others need",
       (COMPACT, "    if (needed < from) {\n",
        "    if (needed < from && !$journal-cut-before-members-have-it) {\n"),
       case="schedules test_r17_one_copy_is_enough_under_load")

defect("journal-cut-behind-a-copy", "R17", "the journal is not kept behind a copy of the state on its way",
       (COMPACT, "    if (c->pin_index != 0 && hf_consensus_is_leader(c))\n",
        "    if (c->pin_index != 0 && hf_consensus_is_leader(c) && !$journal-cut-behind-a-copy)\n"),
       case="schedules test_r17_one_copy_is_enough_under_load")

defect("writes-never-slowed", "R17", "writes are not slowed when a copy on its way keeps much of the journal",
       (COMPACT, "    if (over == 0)\n        return;\n",
        "    if (over == 0 || $writes-never-slowed)\n        return;\n"),
       case="schedules test_r17_writes_slow_down_behind_a_copy")

defect("marker-not-synced", "R16", "CURRENT and identity are replaced without a sync",
       ("src/common/base/fs.c", "        rc = fs->write(fs, f, 0, bytes.ptr, bytes.len);\n    if (rc == 0)\n",
        "        rc = fs->write(fs, f, 0, bytes.ptr, bytes.len);\n    if (rc == 0 && !$marker-not-synced)\n"),
       case="schedules test_r16_power_loss_at_each_step_of_an_install")
