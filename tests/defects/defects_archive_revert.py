"""A reverted cluster that continues the history with its lost writes."""
from defects import defect

UPLOAD = "src/shard/archiver/upload.c"

defect("last-entry-decides", "R940", "a repeated barrier passes for the archived log",
       (UPLOAD, "    else if (u->is_decisive || ", "    else if ($last-entry-decides || u->is_decisive || "),
       case="cluster/stored test_an_archive_of_0_5_0_that_ends_with_the_same_barrier_has_diverged")

defect("divergence-is-forgotten", "R941", "a diverged history is continued once the journal is cut",
       (UPLOAD, "    if (archiver_has_diverged(u->a))\n",
        "    if (archiver_has_diverged(u->a) && !$divergence-is-forgotten)\n"),
       case="cluster/archive_revert test_the_finding_outlasts_the_journal")

defect("witness-is-ignored", "R941", "a history that could never be compared is continued after a gap",
       (UPLOAD, "    else if (u->mark.index != 0 && ", "    else if (!$witness-is-ignored && u->mark.index != 0 && "),
       case="cluster/archive_revert test_the_journal_is_cut_before_the_store_returns")
