"""The waits of the SQLite extension."""
from defects import defect

LIBRARY, TESTS = "src/extension/extension/", "cluster/extension_waits "
JUMP = TESTS + "test_r886_a_busy_handler_that_does_not_return"
HOLDER = TESTS + "test_r888_the_holder_is_named_only_to_those_who_may_list_it"

defect("abandoned-request-is-reused", "R886", "a socket is used again while the reply to a LOCK is outstanding",
       (LIBRARY + "request.c", "    if (w->parked != 0)", "    if (w->parked != 0 && !$abandoned-request-is-reused)"),
       case=JUMP)

defect("abandoned-request-gets-the-writer", "R886", "the request of a busy handler that has left stays in the queue",
       (LIBRARY + "pool.c", "    if (p->use == SOCKET_BUSY)\n",
        "    if (p->use == SOCKET_BUSY || (p->use == SOCKET_PARKED && $abandoned-request-gets-the-writer))\n"),
       case=JUMP)

defect("interrupted-commit-had-no-effect", "R887", "an interrupt reports a commit that was sent as rolled back",
       (LIBRARY + "request.c", "a->r->is_final && !w->socket->channel.out.failed;",
        "a->r->is_final && !w->socket->channel.out.failed &&\n"
        "        !($interrupted-commit-had-no-effect && w->failure.result == HF_WIRE_INTERRUPTED);"),
       case=TESTS + "test_r887_an_interrupted_commit_is_unknown_once_it_is_sent")

defect("tenant-sees-the-holder", "R888", "a tenant learns the address of an operator who has its writer",
       ("src/shard/dispatch/describe.c", "(realm != 0 && ", "(realm != 0 && !$tenant-sees-the-holder && "),
       case=HOLDER)

defect("any-user-sees-the-holder", "R888", "a user without CLIENT LIST learns who has the writer",
       ("src/shard/dispatch/describe.c", "    return list != NULL &&",
        "    return $any-user-sees-the-holder ? true : list != NULL &&"),
       case=HOLDER)
