"""Restore points of several shards."""
from defects import defect

POINT = "src/machine/common/point.c"

defect("point-holds-no-writes", "R250", "clients write between the pause and the resume of a restore point",
       ("src/shard/dispatch/pause.c", "    if (pause.until_ms >= point_ms)",
        "    if (pause.until_ms >= point_ms || $point-holds-no-writes)"),
       case="schedules test_r250_a_write_waits_for_the_resume_of_its_shard")

defect("point-outlasts-its-pause", "R250", "a shard keeps a restore point although its pause has expired",
       (POINT, "(uint64_t)cx->now_ms < p->until_ms;",
        "((uint64_t)cx->now_ms < p->until_ms || (p->until_ms != 0 && $point-outlasts-its-pause));"),
       case="schedules test_r250_a_point_is_void_in_a_shard_whose_pause_has_expired")

defect("point-outlasts-its-term", "R250", "a shard keeps a restore point although its leader has changed in the pause",
       (POINT, "p->term == hf_store_meta(cx->store)->applied_term",
        "(p->term == hf_store_meta(cx->store)->applied_term || $point-outlasts-its-term)"),
       case="test_common a_restore_point_needs_an_unbroken_pause")

defect("resume-before-all-pause", "R250", "shard 0 logs resume although a shard has not applied the pause",
       ("src/shard/distributor/distributor.c", "    case HF_OP_POINT_PAUSE:\n",
        "    case HF_OP_POINT_PAUSE:\n        return $resume-before-all-pause ? DEMAND_NONE : DEMAND_STRICT;\n"),
       case="schedules test_r250_resume_waits_for_the_pause_of_every_shard")

defect("point-during-split", "R250", "a restore point has a parent after its split, but not the child",
       (POINT, "m && !m->split.is_pending ?", "m && (!m->split.is_pending || $point-during-split) ?"),
       case="schedules test_r250_no_point_is_made_during_a_split")

defect("change-follows-resume", "R251", "the entry of a restore point applies later changes of the common log",
       ("src/machine/common/commands.c", "        if (hf_common_point(cx->store).index == cx->revision >> 16)",
        "        if (hf_common_point(cx->store).index == cx->revision >> 16 && !$change-follows-resume)"),
       case="test_common no_change_shares_the_entry_of_a_restore_point")

POINTS, PAUSE = "src/shard/archiver/points.c", "src/shard/dispatch/pause.c"

defect("void-point-stored", "R345", "the archive stores a restore point although the pause of a shard has expired",
       (POINTS, "        if (r->point_id != p->id || r->point_index == 0) {",
        "        if ($void-point-stored && r->point_index == 0) {\n"
        "            point->shards[id].index = r->applied_index;\n            continue;\n        }\n"
        "        if (r->point_id != p->id || r->point_index == 0) {"),
       case="schedules test_r345_a_void_point_is_not_stored")

defect("point-without-base", "R346", "the archive stores a restore point before a child has a base",
       (POINTS, "    if (!r->has_base)", "    if (!r->has_base && !$point-without-base)"),
       case="schedules test_r346_no_point_precedes_the_base_of_a_child")

defect("point-before-log", "R346", "the archive stores a restore point before a shard has archived its entries",
       (POINTS, "    if (id < candidate->n_shards && r->",
        "    if (!$point-before-log && id < candidate->n_shards && r->"),
       case="schedules test_r346_a_point_waits_for_the_log_of_every_shard")

defect("prune-ignores-points", "R347", "a shard prunes by time alone, and deletes the base of the last restore point",
       ("src/shard/archiver/prune.c", "(p->is_limited && ", "(!$prune-ignores-points && p->is_limited && "),
       case="schedules test_r347_the_last_point_stays_restorable_while_a_shard_is_down")

defect("point-while-idle", "R348", "the entries of a restore point cause the next one",
       (POINTS, "} else if (is_cluster_idle(p)) {", "} else if (is_cluster_idle(p) && !$point-while-idle) {"),
       case="schedules test_r348_an_idle_cluster_makes_no_point")

defect("pending-child-archives", "R350", "the child of a split that is later canceled begins a history",
       ("src/shard/archiver/archiver.c", "!archiver_is_pending_child(a)",
        "(!archiver_is_pending_child(a) || $pending-child-archives)"),
       case="schedules test_r350_the_child_of_a_canceled_split_writes_nothing")

defect("sync-of-one-shard", "R351", "HF.ARCHIVE SYNC covers only shard 0 although the first split has finished",
       ("src/shard/archiver/requests.c", "!r->is_flush && ", "!r->is_flush && !$sync-of-one-shard && "),
       case="schedules test_r351_a_sync_of_one_shard_fails_after_the_first_split")

defect("point-refuses-point", "R352", "one restore point makes another fail",
       (POINT, "(p.id == id && p.until_ms == 0)",
        "(p.id == id ? p.until_ms == 0 : p.until_ms && $point-refuses-point)"),
       case="schedules test_r561_two_points_at_once_both_succeed")

defect("backup-voids-point", "R352", "the restore point of a backup replaces the index of the archive's point",
       (POINT, "p.index : old.archive_index", "p.index : $backup-voids-point ? 0 : old.archive_index"),
       case="schedules test_r352_a_backup_waits_for_a_point_of_the_archive")

defect("point-holds-no-producer", "R353", "Kafka clients write between the pause and the resume of a restore point",
       (PAUSE, "row->op >= HF_OP_FIRST_TOPIC", "!$point-holds-no-producer && row->op >= HF_OP_FIRST_TOPIC"),
       case="schedules test_r353_a_kafka_producer_waits_for_the_resume_of_its_shard")

defect("point-refuses-forwarded", "R354", "a leader refuses forwarded writes during a restore point, which delays them",
       (PAUSE, "lane->is_remote && hf_dispatch_has_client_pause(d)",
        "lane->is_remote && (hf_dispatch_has_client_pause(d) || $point-refuses-forwarded)"),
       case="schedules test_r354_a_forwarded_write_follows_resume_without_a_timer")

defect("failed-hold-remains", "R796", "a shard is not released after the extension of its hold has failed",
       ("src/shard/distributor/holder.c", "p->is_held = error.len != 0 ||",
        "p->is_held = (!$failed-hold-remains && error.len != 0) ||"),
       case="schedules test_r796_a_shard_is_released_after_its_hold_has_failed")

defect("next-point-cancels-release", "R796", "the next restore point cancels the releases of a failed one",
       ("src/shard/distributor/holder.c", "    release_late(h);\n",
        "    if (!$next-point-cancels-release)\n        release_late(h);\n"),
       case="schedules test_r796_the_next_point_does_not_cancel_a_release")

HOLDER = "src/shard/distributor/holder.c"

defect("point-holds-renewals", "R560", "a lease expires because a restore point delays its renewals",
       (PAUSE, "    if (req->command->op == HF_OP_LEASE_KEEPALIVE ||",
        "    if ((req->command->op == HF_OP_LEASE_KEEPALIVE && !$point-holds-renewals) ||"),
       case="schedules test_r560_a_lease_survives_a_long_hold")

defect("resume-before-all-hold", "R561", "shard 0 logs resume although a shard has not replied to its hold",
       (HOLDER, "    if (!*h->error && (yields || find_busy(h))) {",
        "    if (!*h->error && (yields || (find_busy(h) && !$resume-before-all-hold))) {"),
       case="schedules test_r560_no_shard_waits_for_a_slower_one")

defect("failed-hold-counts", "R561", "a restore point continues after a hold has failed",
       (HOLDER, "    note_error(p, error);\n", "    note_error(p, $failed-hold-counts ? hf_slice(NULL, 0) : error);\n"),
       case="schedules test_r796_a_shard_is_released_after_its_hold_has_failed")

defect("partial-point-outlasts-hold", "R562", "a shard keeps a partial restore point although its hold has expired",
       (POINT, "        else if (is_unbroken(cx, &p) &&",
        "        else if ((is_unbroken(cx, &p) || $partial-point-outlasts-hold) &&"),
       case="schedules test_r562_a_partial_point_is_void_after_its_hold_has_expired")

defect("image-completes-point", "R563", "a shard keeps a restore point whose resume has arrived in an image",
       ("src/machine/common/image.c", "        common_void_point(cx);",
        "        if (!$image-completes-point)\n            common_void_point(cx);"),
       case="test_common an_image_completes_no_restore_point")
