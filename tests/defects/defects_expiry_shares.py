"""The shares of tenants in expiry, in the history for HF.WATCH, and in fetch sessions."""
from defects import defect

EXPIRY = "src/storage/store/expiry.c"
STORE = "src/storage/store/store.c"
BACKLOG = "src/front/notify/backlog.c"
MODEL = "test_store turns_depend_only_on_the_state"

defect("expiry-without-turns", "R855", "a tenant's backlog delays the expiry of all others",
       (STORE, "    s->takes_turns = ", "    s->takes_turns = !$expiry-without-turns && "),
       case="test_store a_backlog_does_not_delay_other_owners")

defect("expiry-turns-at-any-level", "R855", "owners take turns in expiry below feature level 8",
       (STORE, ">= HF_LEVEL_SHARES;", ">= ($expiry-turns-at-any-level ? 1 : HF_LEVEL_SHARES);"), case=MODEL)

defect("lane-misses-settled-row", "R856", "the cursor of a resting owner does not move back to a committed row",
       (EXPIRY, "    if (lane) /* the cursor", "    if (lane && !$lane-misses-settled-row) /* the cursor"),
       case="test_store turns_find_the_rows_that_are_committed_behind_them")

defect("round-reaches-everything", "R857", "one entry passes a tenant's whole backlog",
       (EXPIRY, "    if (round->n_resting != 0)\n", "    if (round->n_resting != 0 && !$round-reaches-everything)\n"),
       case="test_store a_round_has_a_limited_reach")

defect("lease-turn-starts-over", "R857", "each turn of a lease passes the keys that earlier turns have deleted",
       (EXPIRY, "    hf_buf_put(&l->passed, ", "    if (!$lease-turn-starts-over)\n        hf_buf_put(&l->passed, "),
       case="test_store turns_pass_each_stored_row_only_once")

defect("smallest-history-pays", "R858", "the writes of one tenant displace the history of another",
       (BACKLOG, "        if (largest->first == NULL) {\n",
        "        HF_LIST_EACH (struct hf_notify_backlog, other, &all->recent, in_recent)\n"
        "            if ($smallest-history-pays && other->first != NULL && other->bytes < largest->bytes)\n"
        "                largest = other;\n"
        "        if (largest->first == NULL) {\n"),
       case="cluster/tenant_events test_the_largest_history_loses_its_oldest_changes")

defect("forgotten-history-seems-empty", "R858", "a watch resumes in a history that the node has forgotten",
       (BACKLOG, "    if (last > all->empty.after)\n",
        "    if (last > all->empty.after && !$forgotten-history-seems-empty)\n"),
       case="cluster/tenant_events test_a_forgotten_history_is_not_taken_for_an_empty_one")

defect("waiting-fetch-keeps-session", "R859", "a tenant's waiting fetches keep all the memory of fetch sessions",
       ("src/front/kafka/fetch_session.c", "        if (held > wanted + wanted / MARGIN_DIVISOR) {\n",
        "        if (held > wanted + wanted / MARGIN_DIVISOR && !($waiting-fetch-keeps-session && victim->call)) {\n"),
       case="cluster/kafka_sessions test_the_largest_account_pays")
