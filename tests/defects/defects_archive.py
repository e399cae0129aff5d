"""The archive's log: objects that are replaced or skipped, journals that are cut too early, and false claims."""
from defects import defect

UPLOAD = "src/shard/archiver/upload.c"
ARCHIVER = "src/shard/archiver/archiver.c"

defect("log-object-is-replaced", "R103", "a deposed leader replaces a log object of its successor",
       ("src/common/archive/envelope.c", "(name->kind == HF_ARCHIVE_LOG ? a->store->create",
        "(name->kind == HF_ARCHIVE_LOG && !$log-object-is-replaced ? a->store->create"),
       case="schedules test_a_late_put_of_a_deposed_leader_replaces_nothing")

defect("unknown-put-counts-as-done", "R103", "a put that timed out is assumed to have created its object",
       (UPLOAD, "    if (rc == HF_E_EXISTS)\n",
        "    if (rc == HF_E_TIMEOUT && $unknown-put-counts-as-done)\n        rc = 0;\n    if (rc == HF_E_EXISTS)\n"),
       case="schedules test_each_operation_of_an_upload_fails_once")

defect("follower-ignores-archive", "R104", "a follower cuts entries that are not archived",
       (ARCHIVER, "is_needed ? index : 0);",
        "is_needed && (a->led_term != 0 || !$follower-ignores-archive) ? index : 0);"),
       case="schedules test_followers_keep_their_journals_for_the_archive")

defect("gap-is-not-delegated", "R104", "a new leader leaves a gap although a follower has the entries",
       (UPLOAD, "    if (!archiver_notes_may_follower_have(",
        "    if ($gap-is-not-delegated || !archiver_notes_may_follower_have("),
       case="schedules test_a_follower_archives_what_a_new_leader_lacks")

defect("compaction-ignores-archive", "R104", "a compaction erases entries that are not archived",
       ("src/shard/replica/compaction.c", "    if (hf_space_is_short(c->parts.space) ||",
        "    if ($compaction-ignores-archive || hf_space_is_short(c->parts.space) ||"),
       case="schedules test_a_compaction_waits_for_the_archive")

defect("head-without-gate", "R105", "a deposed leader claims that the archive is complete",
       (UPLOAD, "    hf_consensus_gate(u->a->parts.consensus, &u->gate);\n",
        "    if ($head-without-gate)\n        on_gate(&u->gate, 0);\n    else\n"
        "        hf_consensus_gate(u->a->parts.consensus, &u->gate);\n"),
       case="schedules test_a_deposed_leader_does_not_claim_that_the_archive_is_complete")
