"""SQL inside other commands, and hf_commands."""
from defects import defect

defect("leader-answers-repeated-insert", "R125", "the leader answers the error of a statement inside HF.ONCE itself",
       ("src/shard/tables/nested.c", "        hf_sql_reply_statement(hf_buf_slice(&x->results), &x->reply);\n",
        "        hf_sql_reply_statement(hf_buf_slice(&x->results), &x->reply);\n"
        "    if ($leader-answers-repeated-insert && x->reply.buf.data[0] == HF_REPLY_ERROR)\n"
        "        return refuse(x, \"SQLITE_ERROR\", \"it failed\");\n"),
       case="schedules test_a_repeated_insert_gets_its_first_reply")

defect("keys-without-rows", "R124", "a transaction whose SQL was built on other pages still changes its keys",
       ("src/machine/sql/apply.c", " || !is_current(cx, before)) {\n",
        " || (!is_current(cx, before) && !$keys-without-rows)) {\n"),
       case="schedules test_a_transaction_on_other_pages_runs_again_as_a_whole")

defect("half-of-the-commands", "R137", "the rows of hf_commands before a failed one keep their effects",
       ("src/machine/sql/commands.c", "        hf_apply_undo(cx, &saved);\n",
        "        $half-of-the-commands ? hf_apply_keep(cx) : hf_apply_undo(cx, &saved);\n"),
       case="schedules test_a_failed_command_undoes_the_row_and_the_other_commands")

defect("followers-skip-atomic-reads", "R163", "only the leader notices that a read has failed in an atomic transaction",
       ("src/machine/coord/txn.c", "out->discard && heeds_errors ? &own : out",
        "out->discard && heeds_errors && !$followers-skip-atomic-reads ? &own : out"),
       case="schedules test_r163_a_failed_read_undoes_an_atomic_transaction_on_all_nodes")

defect("event-without-row", "R164", "maxmemory in a script leaves the other commands of a transaction in effect",
       ("src/machine/coord/txn.c", "!cx->is_refused || cx->is_irreversible",
        "!cx->is_refused || cx->is_irreversible || $event-without-row"),
       case="schedules test_r164_maxmemory_in_a_trigger_refuses_a_plain_transaction")
