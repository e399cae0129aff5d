"""Copies of the state: made from a live database, carried, installed."""
from defects import defect

INSTALL = "src/raft/consensus/install.c"
TARGET = "src/shard/snapshot/target.c"

defect("install-not-pending", "R16", "an install is not marked as pending in CURRENT",
       (INSTALL, "    c->install.marker.install_pending = true;\n",
        "    c->install.marker.install_pending = !$install-not-pending;\n"),
       case="schedules test_r16_a_pending_install_is_finished_before_anything_else")

defect("swap-before-journal-reset", "R16", "the state is swapped before the journal is reset",
       (INSTALL, "    c->install.phase = HF_INSTALL_JOURNAL;\n    hf_journal_reset(",
        "    c->install.phase = HF_INSTALL_JOURNAL;\n    if ($swap-before-journal-reset) {\n"
        "        hf_consensus_install_journal_done(c);\n        c->install.phase = HF_INSTALL_SWAP;\n    }\n"
        "    hf_journal_reset("),
       case="schedules test_r16_the_state_is_not_swapped_before_the_journal_is_reset")

defect("swap-before-sync", "R16", "a copy is installed without having been synced",
       (TARGET, "    in->sync_rc = fs->sync(fs, in->file);\n",
        "    in->sync_rc = $swap-before-sync ? 0 : fs->sync(fs, in->file);\n"),
       (TARGET, "in->rc = hf_sync_steps_wrote(", "in->rc = $swap-before-sync ? 0 : hf_sync_steps_wrote("),
       case="schedules test_r16_power_loss_at_each_step_of_an_install")

defect("current-before-its-file", "R16", "CURRENT names a new database before that is in its place",
       (INSTALL, "/* Called from carry_out when the core asks for the snapshot to be stored. */\n",
        "static void name_files(struct hf_job *job)\n{\n    struct hf_consensus *c = job->data;\n\n"
        "    c->install.rc = hf_marker_save(c->env->fs, c->dir, &c->install.marker);\n}\n\n"
        "static void on_named(struct hf_job *job)\n{\n    struct hf_consensus *c = job->data;\n\n"
        "    if (goes_on(c, \"writing CURRENT\"))\n        submit(c, place_files, on_placed);\n}\n\n"
        "/* Called from carry_out when the core asks for the snapshot to be stored. */\n"),
       (INSTALL, "    submit(c, place_files, on_placed);\n",
        "    if ($current-before-its-file)\n        submit(c, name_files, on_named);\n    else\n"
        "        submit(c, place_files, on_placed);\n"),
       case="schedules test_r16_power_loss_between_the_files_of_an_install")

defect("copy-over-the-live-database", "R16", "a copy is renamed over the live database, beside its WAL",
       (INSTALL, "    c->install.marker.file_number = c->marker.file_number + 1;\n",
        "    c->install.marker.file_number = c->marker.file_number + ($copy-over-the-live-database ? 0 : 1);\n"),
       case="schedules test_r16_power_loss_at_each_step_of_an_install")

defect("stored-while-installing", "R12", "entries are reported as stored while a copy is installed",
       ("src/raft/consensus/driver.c", "            hf_consensus_install_journal_done(c);\n        return;\n",
        "            hf_consensus_install_journal_done(c);\n"
        "        if (!$stored-while-installing || c->install.phase != HF_INSTALL_FILES)\n            return;\n"),
       case="schedules test_r12_nothing_is_stored_while_a_copy_is_installed")

defect("copy-of-another-index", "R16", "a copy of another index is installed",
       (TARGET, "    if (in->phase != RECEIVE_VERIFIED || in->held.info.index != index || "
        "in->held.info.term != term)",
        "    if (in->phase != RECEIVE_VERIFIED ||\n        ((in->held.info.index != index || in->held.info.term != "
        "term) && !$copy-of-another-index))"),
       case="schedules test_r16_a_copy_of_another_index_is_not_installed")

defect("copy-not-compared", "R16", "a copy is not compared with what was offered",
       (TARGET, "    if (what == NULL)\n        return 0;\n    snprintf(in->why",
        "    if (what == NULL || $copy-not-compared)\n        return 0;\n    snprintf(in->why"),
       case="schedules test_r16_a_copy_that_is_not_the_one_offered_is_not_installed")

defect("copy-hash-not-checked", "R16", "neither the hash of a copy nor the digest of its rows is checked",
       (TARGET, "    if (in->rc != 0)\n        return;\n    in->rc = compare_info(in, &found);",
        "    if ($copy-hash-not-checked && in->rc == HF_E_CORRUPT) {\n        in->rc = 0;\n        return;\n    }\n"
        "    if (in->rc != 0)\n        return;\n    in->rc = compare_info(in, &found);"),
       (TARGET, "    if (memcmp(hash, in->hash, sizeof(hash)) == 0) {",
        "    if ($copy-hash-not-checked || memcmp(hash, in->hash, sizeof(hash)) == 0) {"),
       case="unit_snapshot test_wrong_hash_starts_over")

defect("sessions-not-in-copies", "R24", "replies of HF.ONCE are forgotten in a copy of the state and at a restart",
       ("src/storage/store/sessions.c", "        add_result(out ? out : one, session, &result, true);\n",
        "        if (!out || !$sessions-not-in-copies)\n"
        "            add_result(out ? out : one, session, &result, true);\n"),
       case="schedules test_r24_a_copy_knows_what_was_answered",
       jepsen="--workload once --faults kill")

defect("level-of-a-copy-ignored", "R26", "a state of a higher feature level is taken, or a copy of it",
       ("src/shard/replica/replica.c", "    if (info->level > HF_LEVEL_MAX) {",
        "    if (info->level > HF_LEVEL_MAX && !$level-of-a-copy-ignored) {"),
       ("src/machine/apply/settings.c", "    if (level <= HF_LEVEL_MAX) {",
        "    if (level <= HF_LEVEL_MAX || $level-of-a-copy-ignored) {"),
       case="schedules test_r26_a_state_of_a_higher_level_is_not_opened")
