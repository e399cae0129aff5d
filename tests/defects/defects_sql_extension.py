"""The SQLite extension and SQL.PAGES. The simulator does not contain the library, so its defects need the harness."""
from defects import defect

LIBRARY = "src/extension/extension/"
LISTS = "--extension --workload sql --faults client,pause --quiet 0.5"
BANK = "--extension --workload bank --faults client,net --clients 12 --quiet 0.5"

defect("unknown-commit-had-no-effect", "R714 R742", "the extension reports a commit without a reply as rolled back",
       (LIBRARY + "commit.c", "    result = hf_wire_commit(f->wire, &request, &reply);\n",
        "    result = hf_wire_commit(f->wire, &request, &reply);\n"
        "    if ($unknown-commit-had-no-effect && result == HF_WIRE_UNKNOWN)\n"
        "        result = HF_WIRE_LOST;\n"
        "    if ($commit-without-lock-succeeds && result == HF_WIRE_LOST) {\n"
        "        result = HF_WIRE_OK;\n"
        "        reply.is_exact = false;\n"
        "    }\n"),
       jepsen=LISTS)

defect("commit-without-lock-succeeds", "I1", "the extension acknowledges a commit that has lost its lock", jepsen=LISTS)

defect("extension-reads-without-gate", "I5", "the extension's sockets read at the level `eventual`",
       (LIBRARY + "request.c", "level_on(w, a->r->level)",
        "$extension-reads-without-gate ? (struct level){.kind = LEVEL_EVENTUAL} : level_on(w, a->r->level)"),
       jepsen="--extension --workload sql --faults partition --quiet 0.5")

defect("late-snapshot-finds-newer-pages", "R726 R745", "a step of the extension's cache ignores those of other threads",
       (LIBRARY + "cache.c", "i < n_others; i++", "i < n_others && !$late-snapshot-finds-newer-pages; i++"),
       jepsen=BANK)

defect("session-forgets-page-commit", "R699", "the reply to a successful `SQL.PAGES COMMIT` is not stored",
       ("src/machine/sql/once.c", "        keep(cx, once, ",
        "        if (!$session-forgets-page-commit)\n            keep(cx, once, "),
       case="schedules test_pages_a_commit_happens_once_wherever_the_leader_fails", jepsen=LISTS)

defect("resumed-snapshot-has-new-pages", "R693 R745", "a node returns its current pages for an earlier version",
       ("src/storage/store/page_history.c", "        restore_runs(r->replaced",
        "        if (!$resumed-snapshot-has-new-pages)\n            restore_runs(r->replaced"),
       case="test_store test_recent_changes_match_the_model", jepsen=BANK)
