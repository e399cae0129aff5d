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
