"""Scripts in Lua."""
from defects import defect

CALL = "src/machine/script/call.c"
MACHINE = "src/machine/script/machine.c"
ANSWERS = "test_command test_script_gives_its_answers"

defect("failed-script-stays", "I2", "what a script had written before its error stays",
       (CALL, "run(&w, request, hf_prng_next(&cx->prng), is_heard, &is_code_right, &own)",
        "(run(&w, request, hf_prng_next(&cx->prng), is_heard, &is_code_right, &own) || $failed-script-stays)"),
       case=ANSWERS)

defect("scripts-hear-of-others", "I2", "random numbers of a script go on where the node's last one ended",
       (MACHINE, "    m->random = 0; ", "    if (!$scripts-hear-of-others)\n        m->random = 0; "),
       case=ANSWERS)

defect("function-loses-its-place", "R2", "reads behind a function that turns out to write are not done again",
       ("src/shard/dispatch/read.c", "    if (d->is_stopped || (reached_index(d) >= index && "
        "req->lane->n_awaiting == 0))\n",
        "    if (d->is_stopped || (reached_index(d) >= index &&\n"
        "                          (req->lane->n_awaiting == 0 || $function-loses-its-place)))\n"),
       case="unit_dispatch test_function_that_writes_after_all_elsewhere")
