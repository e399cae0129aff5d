"""The segment files of topics: crashes, deletion, copies and damage."""
from defects import defect

WRITE = "src/storage/records/write.c"
FILL = "src/shard/snapshot/fill.c"
POWER_LOSS = "schedules test_a_power_loss_takes_no_block_of_a_commit"
INSTALL = "schedules test_a_copy_is_not_installed_before_its_blocks"
DAMAGE = "schedules test_a_damaged_block_is_neither_served_nor_skipped"

defect("commit-before-blocks", "R79", "the store commits before the blocks that it names are written",
       ("src/machine/apply/commit.c", "c->awaits_blocks = !hf_records_sync(",
        "c->awaits_blocks = !$commit-before-blocks && !hf_records_sync("),
       case=POWER_LOSS)

defect("segment-not-synced", "R79", "segment files are written but not synced",
       (WRITE, "int err = f->steps.unsynced_bytes != 0 ?",
        "int err = f->steps.unsynced_bytes != 0 && !$segment-not-synced ?"),
       case=POWER_LOSS)

defect("redo-point-before-blocks", "R79", "a redo file gets a point before the blocks of that state are synced",
       ("src/machine/apply/redo.c", "    if (!has_point || !f->records ||",
        "    if ($redo-point-before-blocks || !has_point || !f->records ||"),
       case="schedules test_a_redo_file_is_not_ahead_of_the_blocks")

defect("segment-deleted-before-commit", "R80", "the file of a dropped segment is deleted before the store's commit",
       ("src/storage/records/remove.c", "    push_all(&r->dropped, &changes->dropped, changes->index);\n",
        "    push_all(&r->dropped, &changes->dropped, changes->index);\n"
        "    if ($segment-deleted-before-commit && changes->dropped.len != 0)\n"
        "        hf_records_on_durable(r, changes->index);\n"),
       case="schedules test_a_file_stays_until_its_trim_is_committed")

defect("copy-holds-no-segments", "R80", "a trim deletes files that a copy or a backup still needs",
       ("src/shard/snapshot/local_copy.c", "    if (s->config.records != NULL)\n        hf_records_hold(",
        "    if (s->config.records != NULL && !$copy-holds-no-segments)\n        hf_records_hold("),
       case="schedules test_a_file_stays_until_its_backup_ends, schedules test_the_last_round_holds_its_files")

defect("append-seals", "R81", "an append seals a full tail at once, although its script may fail",
       ("src/machine/topic/seal.c", "int64_t tail_append(",
        "static void seal(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p);\n\n"
        "int64_t tail_append("),
       ("src/machine/topic/seal.c", "        note_full(cx, p);\n",
        "        $append-seals ? seal(cx, t, p) : note_full(cx, p);\n"),
       case="schedules test_a_script_that_fails_seals_nothing")

defect("block-overtakes-the-tail", "R81", "a large batch becomes a block although earlier ones are in the tail",
       ("src/machine/topic/seal.c", "    if (p->tail_bytes != 0 || hf_store_level",
        "    if ((p->tail_bytes != 0 && !$block-overtakes-the-tail) || hf_store_level"),
       case="test_topic test_a_batch_that_fills_an_empty_tail_is_a_block")

defect("copy-without-last-blocks", "R82", "a copy counts as verified without the blocks that came after the rounds",
       ("src/shard/snapshot/target.c", "    if (s->config.records == NULL) {\n        set_verified(s);",
        "    if (s->config.records == NULL || $copy-without-last-blocks) {\n        set_verified(s);"),
       case=INSTALL)

defect("fetched-blocks-not-synced", "R82", "a copy counts as verified before its blocks are durable",
       (FILL, "        if (f->unsynced_bytes == 0 || f->rc != 0)",
        "        if (f->unsynced_bytes == 0 || f->rc != 0 || $fetched-blocks-not-synced)"),
       case=INSTALL)

defect("rounds-pin-the-journal", "R83", "the journal is pinned while a member fetches segments",
       ("src/shard/snapshot/source.c", "        if (t->phase == SEND_SEGMENTS)\n            continue;",
        "        if (t->phase == SEND_SEGMENTS && !$rounds-pin-the-journal)\n            continue;"),
       case="schedules test_rounds_hold_neither_the_journal_nor_files")

defect("block-hash-not-checked", "R84", "a block is served without checking its hash",
       ("src/storage/records/file.c", "    if (err == 0 && !hf_block_matches(",
        "    if (err == 0 && !($block-hash-not-checked && got == block->length) && !hf_block_matches("),
       case=DAMAGE)

defect("damaged-block-not-repaired", "R84", "a read that finds a damaged block starts no repair",
       ("src/shard/snapshot/mend.c", "    hf_snapshots_mend(data, block->segment);",
        "    if (!$damaged-block-not-repaired)\n        hf_snapshots_mend(data, block->segment);"),
       case=DAMAGE)

defect("scrub-skips-blocks", "R84", "the scrub does not read the blocks of topics",
       ("src/shard/integrity/scrub.c", "s->step == STEP_ROWS && !s->config.records ?",
        "s->step == STEP_ROWS && (!s->config.records || $scrub-skips-blocks) ?"),
       case="schedules test_the_scrub_finds_a_damaged_block")

defect("late-block-stays", "R80", "the file of a dropped segment stays after a late block has created it again",
       ("src/storage/records/write.c", "    records_note_fetched(r, segment);\n",
        "    if (!$late-block-stays)\n        records_note_fetched(r, segment);\n"),
       case="schedules test_r80_a_late_block_does_not_bring_back_a_dropped_file")
