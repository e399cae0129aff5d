"""Commands: sessions, transactions, locks, leases of keys."""
from defects import defect

ONCE = "src/machine/coord/once.c"
TXN = "src/machine/coord/txn.c"
LOCK = "src/machine/coord/lock.c"

# ---- HF.ONCE -------------------------------------------------------------------------------------------------

defect("once-executes-again", "R24", "HF.ONCE executes again what has a reply",
       (ONCE, "    } else if (hf_store_session_result(cx->store, once->session, once->seq, &kept)) {",
        "    } else if (hf_store_session_result(cx->store, once->session, once->seq, &kept) &&\n"
        "               !$once-executes-again) {"),
       (ONCE, "        hf_store_session_keep(cx->store, once->session, &result);\n",
        "        struct hf_session_result had;\n"
        "        if (!hf_store_session_result(cx->store, once->session, once->seq, &had))\n"
        "            hf_store_session_keep(cx->store, once->session, &result);\n"),
       case="schedules test_r24_a_numbered_write_has_one_answer",
       jepsen="--workload once --faults kill,pause")

defect("once-executes-what-is-acknowledged", "R24", "HF.ONCE executes what is below the lowest number",
       (ONCE, "    if (once->seq < session.lowest_seq) {",
        "    if (once->seq < session.lowest_seq && $once-executes-what-is-acknowledged) {\n"
        "        return true;\n"
        "    } else if (once->seq < session.lowest_seq) {"),
       case="schedules test_r24_a_numbered_write_has_one_answer",
       jepsen="--workload once --faults kill,pause")

defect("once-answers-another-command", "R24", "HF.ONCE answers another command with the reply of the first",
       (ONCE, "    if (kept->hash[0] != once->hash[0] || kept->hash[1] != once->hash[1])",
        "    if (!$once-answers-another-command &&\n"
        "        (kept->hash[0] != once->hash[0] || kept->hash[1] != once->hash[1]))"),
       case="schedules test_r24_a_numbered_write_has_one_answer")

defect("session-not-renewed", "R24", "a session is not renewed by its writes",
       (ONCE, "< session->ttl_ms - session->ttl_ms / 8 &&",
        "< session->ttl_ms - session->ttl_ms / 8 && !$session-not-renewed &&"),
       case="schedules test_r24_a_session_lives_as_long_as_it_is_used")

defect("session-outlives-its-end", "R24", "a session outlives its end",
       (ONCE, "    if (!hf_store_session_get(cx->store, once->session, &session)) {\n",
        "    session = (struct hf_session){.id = once->session, .ttl_ms = 1000, .lowest_seq = 1};\n"
        "    if (!hf_store_session_get(cx->store, once->session, &session) && !$session-outlives-its-end) {\n"),
       case="schedules test_r24_a_session_lives_as_long_as_it_is_used")

# ---- transactions --------------------------------------------------------------------------------------------

defect("exec-ignores-watch", "R2", "EXEC does not look at what was watched",
       (TXN, "        is_unchanged = is_unchanged && !has_changed(cx, key, version);",
        "        is_unchanged = ((is_unchanged || $exec-looks-at-the-last-key) && !has_changed(cx, key, version)) ||\n"
        "                       $exec-ignores-watch;"),
       case="schedules test_i2_a_transaction_is_off_when_a_watched_key_changed",
       jepsen="--workload bank --faults pause")

defect("exec-looks-at-the-last-key", "R2", "EXEC looks at the last key that was watched only",
       case="schedules test_i2_a_transaction_is_off_when_a_watched_key_changed")

defect("txn-runs-both-branches", "I2", "HF.TXN runs both branches",
       (TXN, "        is_kept = apply_all(cx, in, out);\n        skip_all(in);\n",
        "        struct hf_reply none = {.discard = true};\n        is_kept = apply_all(cx, in, out);\n"
        "        if ($txn-runs-both-branches)\n            apply_all(cx, in, &none);\n        else\n"
        "            skip_all(in);\n"),
       case="schedules test_i2_a_transaction_runs_one_branch")

# ---- locks ---------------------------------------------------------------------------------------------------

defect("fence-ignores-the-token", "R1", "HF.FENCED does not look at the token",
       (LOCK, "    if (is_held && row.version == token) {\n        cx->own_revision",
        "    if ((is_held && (row.version == token || $fence-ignores-the-token)) ||\n"
        "        (!is_held && $fence-without-a-holder)) {\n        cx->own_revision"),
       case="schedules test_r01_a_lock_has_one_holder_and_one_token",
       jepsen="--workload lock --faults pause")

defect("fence-without-a-holder", "R1", "HF.FENCED executes when nobody holds the lock",
       case="schedules test_r01_a_lock_has_one_holder_and_one_token",
       jepsen="--workload lock --faults pause")

defect("held-lock-given-away", "R1", "a lock is given away, with a new token, while it is held",
       (LOCK, "        if (owner.len == 0 || !hf_slice_eq(old.value, owner)) {\n            hf_reply_null(out);\n"
        "            return;\n        }\n        row.version = old.version;\n",
        "        if ($held-lock-shared ? owner.len == 0\n"
        "                                : (owner.len == 0 || !hf_slice_eq(old.value, owner)) && "
        "!$held-lock-given-away) {\n"
        "            hf_reply_null(out);\n            return;\n        }\n"
        "        row.version = $held-lock-given-away || $token-rises-while-held ? cx->revision : old.version;\n"),
       case="schedules test_r01_a_lock_has_one_holder_and_one_token",
       jepsen="--workload lock --faults pause")

defect("held-lock-shared", "R1", "a lock is given to anybody with the token that it has",
       case="schedules test_r01_a_lock_has_one_holder_and_one_token",
       jepsen="--workload lock --faults pause")

defect("token-rises-while-held", "R1", "the token of a lock rises when its holder extends it",
       case="schedules test_r01_a_lock_has_one_holder_and_one_token")

# ---- leases of keys ------------------------------------------------------------------------------------------

defect("keys-outlive-their-lease", "R4", "keys outlive their lease",
       ("src/storage/store/leases.c", "    return l && !l->g.is_ended;",
        "    if (l && $lease-ends-by-node && hf_defect_is_odd(t))\n"
        "        return false;\n"
        "    return l && (!l->g.is_ended || $keys-outlive-their-lease);"),
       ("src/storage/store/internal.h", "    return lease && !lease->is_ended;",
        "    if (lease && $lease-ends-by-node && hf_defect_is_odd(&s->leases))\n"
        "        return false;\n"
        "    return lease && (!lease->is_ended || $keys-outlive-their-lease);"),
       case="schedules test_r04_all_keys_of_a_lease_end_together")

defect("lease-ends-by-node", "R4 I2", "the nodes disagree on whether a lease has ended",
       case="schedules test_r04_keys_end_with_their_lease")

defect("ended-lease-kept-alive", "R4", "a lease that has ended is kept alive",
       ("src/machine/coord/lease.c", "    if (!hf_store_lease_get(s, id, &lease))\n        return 0;\n",
        "    if (!hf_store_lease_get(s, id, &lease)) {\n        if (!$ended-lease-kept-alive)\n            return 0;\n"
        "        lease.id = id;\n        lease.ttl_ms = 1000;\n    }\n"),
       case="schedules test_r04_keys_end_with_their_lease")

# ---- commands that wait --------------------------------------------------------------------------------------

defect("taken-is-not-kept", "R44", "the state does not keep what was taken for a client that waits",
       ("src/machine/types/take.c",
        "    if (!in->failed && has_session && is_worth_keeping(hf_buf_slice(&taken.buf)))\n",
        "    if (!$taken-is-not-kept && !in->failed && has_session && is_worth_keeping(hf_buf_slice(&taken.buf)))\n"),
       case="schedules test_r44_what_was_taken_reaches_its_client_through_the_next_leader",
       jepsen="--workload wait --faults kill,partition")

defect("nothing-is-given-back", "R45", "what was taken for a client that is gone stays taken",
       ("src/shard/dispatch/wait_taken.c", "    if (d->is_stopped || d->is_closed) {\n        hf_free(t);\n"
        "        return;\n    }\n    if (d->gifts == NULL)\n",
        "    if (d->is_stopped || d->is_closed || $nothing-is-given-back) {\n        hf_free(t);\n"
        "        return;\n    }\n    if (d->gifts == NULL)\n"),
       case="schedules test_r45_what_was_taken_for_a_client_that_is_gone_comes_back")

defect("newcomers-are-served", "", "who comes while others are served takes what the next in line should have",
       ("src/shard/dispatch/wait.c", "    earlier = w->is_called ? NULL : hf_waiter_find_earlier(w, key);\n",
        "    earlier = w->is_called || $newcomers-are-served ? NULL : hf_waiter_find_earlier(w, key);\n"),
       case="schedules test_who_comes_while_others_are_served_stands_behind_those_who_wait")
