"""Scripts on different builds: the arithmetic, and the probes in the hello."""
from defects import defect

NUMBERS = "src/machine/script/numbers.h"
HANDSHAKE = "src/raft/peer/handshake.c"
RESULTS = "test_script test_r77_scripts_give_their_results"

defect("modulo-is-fused", "R77", "Lua's % uses a fused multiply-add, as the library does on arm64",
       (NUMBERS, "    return a - floor(a / b) * b;\n",
        "    return $modulo-is-fused ? fma(-floor(a / b), b, a) : a - floor(a / b) * b;\n"),
       case=RESULTS)

defect("nan-is-positive", "R77", "an invalid operation returns the NaN of arm64",
       (NUMBERS, "    uint64_t bits = UINT64_C(1) << 63;\n",
        "    uint64_t bits = $nan-is-positive ? 0 : UINT64_C(1) << 63;\n"),
       case=RESULTS)

defect("probes-are-not-compared", "R77", "a node whose probes have other hashes is admitted",
       (HANDSHAKE, "        if (ours->hashes[i] != theirs->hashes[i]) {\n",
        "        if (!$probes-are-not-compared && ours->hashes[i] != theirs->hashes[i]) {\n"),
       case="unit_peer test_r77_another_probe_is_refused")
