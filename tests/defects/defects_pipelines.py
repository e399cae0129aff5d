"""Reads between the writes of a pipeline, and writes that are tried as reads."""
from defects import defect

INLINE = "src/shard/dispatch/inline.c"
WATCH = "src/shard/dispatch/watch.c"

defect("inline-read-runs-early", "R2", "an inline read runs before the command that precedes it in the entry",
       ("src/shard/propose/propose.c", "    req->read.position = b->n_commands;",
        "    req->read.position = b->n_commands - ($inline-read-runs-early && b->n_commands != 0);"),
       case="schedules test_r02_a_mixed_pipeline_needs_one_entry")

defect("inline-read-is-repeated", "R2", "an inline read without a reply runs again behind a later write",
       (INLINE, "    bool is_passed = fate != HF_FATE_REFUSED &&",
        "    bool is_passed = !$inline-read-is-repeated && fate != HF_FATE_REFUSED &&"),
       case="schedules test_r02_an_inline_read_is_not_repeated_behind_a_write_that_may_have_run")

defect("spare-read-follows-write", "R2", "a follower runs a forwarded read after the next write of its connection",
       (WATCH, "            place_reads(s, req, r.position + i);",
        "            if (!$read-has-no-spare)\n"
        "                place_reads(s, req, r.position + i + $spare-read-follows-write);"),
       case="schedules test_r02_inline_reads_survive_their_leader")

defect("read-has-no-spare", "R2", "a follower does not run its forwarded reads, so a failover fails them",
       case="schedules test_r02_inline_reads_survive_their_leader")

defect("inline-read-is-not-held", "R2", "a follower takes the leader's UNKNOWN as the reply to a read",
       ("src/shard/dispatch/resolve.c", "(!d->foreign && hf_inline_is_possible(req))",
        "(!$inline-read-is-not-held && !d->foreign && hf_inline_is_possible(req))"),
       case="schedules test_r02_an_inline_read_outlasts_the_timeout_of_its_leader")

defect("inline-read-skips-trial", "I8", "a read runs inline although it was long in its trial",
       (INLINE, "        req->is_short = !read->is_failed && r->tried_ns != 0;",
        "        req->is_short = $inline-read-skips-trial || (!read->is_failed && r->tried_ns != 0);"),
       case="cluster/pipelines test_a_long_read_waits_for_the_writes_before_it")

defect("inline-read-is-whole", "R46", "a cache is not told of a write later in the entry of its read",
       ("src/front/notify/tracking.c", " req->is_inline) && index != 0)",
        " (req->is_inline && !$inline-read-is-whole)) && index != 0)"),
       case="cluster/pipelines test_a_cache_learns_of_a_write_later_in_the_same_entry")

defect("guess-is-stale", "R2", "a pop is tried as a read at the level of its connection",
       ("src/shard/dispatch/guess.c", "    req->level = HF_READ_LINEARIZABLE;",
        "    if (!$guess-is-stale)\n        req->level = HF_READ_LINEARIZABLE;"),
       case="schedules test_r02_a_pop_is_not_empty_because_its_node_lags")
