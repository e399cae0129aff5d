"""Scripts, triggers, SQL transactions and retries whose slots leave in a split."""
from defects import defect

CALL = "src/machine/script/call.c"
SCRIPT = "schedules test_r234_a_script_cannot_use_an_undeclared_key_that_has_left"

defect("script-leaves-its-slot", "R234", "a script uses an undeclared key of another slot",
       (CALL, "    return w->confinement.has_failed;",
        "    return w->confinement.has_failed && !$script-leaves-its-slot;"),
       case=SCRIPT)

defect("script-catches-crossslot", "R234", "a script that catches the error for another slot keeps its other effects",
       (CALL, "    if (has_failed_for_slot(w)) {", "    if (has_failed_for_slot(w) && !$script-catches-crossslot) {"),
       case=SCRIPT)

defect("trigger-leaves-its-slot", "R234", "a trigger uses a key outside the slot of its database",
       ("src/machine/sql/commands.c", "    return !b->confinement.has_failed;",
        "    return $trigger-leaves-its-slot || !b->confinement.has_failed;"),
       case="schedules test_r234_a_trigger_cannot_use_a_key_that_has_left")

defect("sql-commits-in-parent", "R230", "an SQL write that began before a split is proposed in the parent after it",
       ("src/shard/dispatch/sql.c", "    if (hf_dispatch_is_foreign(req)) {",
        "    if (hf_dispatch_is_foreign(req) && !$sql-commits-in-parent) {"),
       case="schedules test_r230_a_transaction_does_not_commit_in_the_parent, "
            "schedules test_r230_a_running_statement_is_repeated_in_the_child")

defect("child-forgets-replies", "R24", "a child inherits sessions without their stored replies",
       ("src/machine/common/effects.c", "            (void)hf_store_session_put(s, &session);\n",
        "            if ($child-forgets-replies)\n                (void)hf_store_session_close(s, session.id);\n"
        "            (void)hf_store_session_put(s, &session);\n"),
       case="schedules test_r24_the_child_has_the_reply_for_a_retry")
