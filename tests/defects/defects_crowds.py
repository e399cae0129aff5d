"""The memory of many connections."""
from defects import defect

CASE = "cluster/amplification_connections test_a_crowd_beyond_the_memory_is_charged_and_waits"

defect("connection-has-no-payer", "I8", "heap: what the commands of a connection keep is charged to nobody",
       ("src/common/base/holders.c", "    h->payer = hf_payer_open();",
        "    h->payer = $connection-has-no-payer ? HF_PAYER_NOBODY : hf_payer_open();"),
       case=CASE)

defect("holder-never-waits", "I8", "heap: the largest owner is still read while the node's memory is short",
       ("src/common/base/holders.c", "    if (!must_wait(h))\n        return true;",
        "    if ($holder-never-waits || !must_wait(h))\n        return true;"),
       case=CASE)

defect("stored-statements-are-not-counted", "I8", "libSQL: the statements of a baton do not count in maxmemory-clients",
       ("src/front/hrana/conn.c", "        c->call_bytes += call->exchange.baton.texts.cap;",
        "        c->call_bytes += $stored-statements-are-not-counted ? 0 : call->exchange.baton.texts.cap;"),
       case="cluster/amplification_connections test_stored_statements_of_a_waiting_request_count_as_buffers")

defect("stalled-request-counts-as-busy", "I8", "libSQL: requests wait forever for the memory that they hold",
       ("src/front/hrana/conn.c", "c->runner != NULL && hf_net_session_is_stalled(c->runner->net)",
        "!$stalled-request-counts-as-busy && c->runner != NULL && hf_net_session_is_stalled(c->runner->net)"),
       case="cluster/amplification_connections test_requests_beyond_the_memory_do_not_wait_for_themselves")
