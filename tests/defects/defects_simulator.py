"""Defects that a too generous allowance of the simulator would hide: slow copies, failed SQL and a lagging clock."""
from defects import defect

SOURCE = "src/shard/snapshot/source.c"
VOTER_FIRST = "schedules test_r810_a_voter_that_the_majority_needs_gets_its_copy_first"
RESERVED = "unit_snapshot test_r810_a_needed_target_has_the_rate_and_the_other_does_not_time_out"

defect("needed-voter-shares-the-rate", "R810", "a voter that the majority needs shares transfer-rate with learners",
       (SOURCE, "    } else if (s->events.is_needed != NULL &&",
        "    } else if (!$needed-voter-shares-the-rate && s->events.is_needed != NULL &&"),
       case=f"{VOTER_FIRST}, {RESERVED}")

defect("waiting-transfer-times-out", "R810", "a transfer receives nothing while the rate is reserved for a voter",
       (SOURCE, "        if (now_ms - *served_ms < s->config.idle_ms_max / 4)",
        "        if ($waiting-transfer-times-out || now_ms - *served_ms < s->config.idle_ms_max / 4)"),
       case=RESERVED)
