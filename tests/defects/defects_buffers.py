"""The buffers of clients."""
from defects import defect

ACCOUNT, CONN = "src/front/client/account.c", "src/front/redis/conn.c"

defect("largest-connection-pays", "R830", "buffers: the largest connection is closed, whoever owns it",
       (ACCOUNT, " owner_of(a) == clients->pool.top)",
        " ($largest-connection-pays || owner_of(a) == clients->pool.top))"),
       case="cluster/buffers test_the_largest_owner_pays_although_another_has_the_largest_connection")

defect("large-requests-never-wait", "R831", "buffers: a large request does not wait for room",
       (ACCOUNT, "    if (!is_short || !must_wait(a)) {",
        "    if ($large-requests-never-wait || !is_short || !must_wait(a)) {"),
       case="test_net test_a_large_command_waits_unread_while_the_node_is_busy_with_others")

defect("evicted-subscriber-keeps-messages", "R832", "buffers: an evicted subscriber keeps its messages for the turn",
       (CONN, "    hf_net_requests_shed(c);",
        "    if (!$evicted-subscriber-keeps-messages)\n        hf_net_requests_shed(c);"),
       case="test_net test_an_evicted_subscriber_loses_its_messages_at_once")
