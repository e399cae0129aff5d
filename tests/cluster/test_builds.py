#!/usr/bin/env python3
"""Scripts give the same results on different builds, or the odd node is kept out of the cluster (R77)."""
import os
import subprocess

from harness import Cluster, at, run_tests, tool, wait_for

REFUSAL = "scripts give different results on the two nodes (probe 1)"
# A library that changes the floating-point mode of the process, as one built with -ffast-math does.
LIBRARY = "#include <fenv.h>\n__attribute__((constructor)) static void change(void) { fesetround(FE_UPWARD); }\n"


def make_odd(node):
    path = os.path.join(node.cluster.dir, "rounding.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", path, "-xc", "-", "-lm"], input=LIBRARY, text=True, check=True)
    node.env = {"LD_PRELOAD": path, "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}


def wait_refused(node):
    wait_for(f"node {node.number} to report the refusal", lambda: REFUSAL in node.info()["raft_problem"])
    node.wait_log(REFUSAL)
    assert not node.is_ready()
    assert "repair" not in node.info()["raft_problem"]


def test_a_cluster_does_not_form_with_an_odd_node():
    c = Cluster(3)
    nodes, c.nodes = c.nodes, []  # `with` would wait for a leader
    with c:
        c.nodes = nodes
        make_odd(c.node(3))
        for node in c.nodes:
            node.start().wait_listening()
        for node in c.nodes:
            wait_refused(node)
        c.node(3).kill()
        c.node(3).env = {}
        c.node(3).start()
        assert c.leader().call("SET", "k", "v") == "OK"


def test_an_odd_member_is_kept_out_until_it_is_replaced():
    with Cluster(3) as c:
        odd = c.followers()[0]
        odd.kill()
        make_odd(odd)
        odd.start().wait_listening()
        wait_refused(odd)
        others = [node for node in c.nodes if node is not odd]
        leader = c.leader(others)
        leader.call("EVAL", "redis.call('SET', 'third', 1 / 3)", 0)
        assert int(odd.info()["raft_applied_index"]) < int(leader.info()["raft_applied_index"])
        wait_for("the leader to log the reason", lambda: REFUSAL in leader.log_text())
        code, out, err = tool("status", *at(leader))
        assert code == 1 and REFUSAL in out + err, (code, out, err)

        odd.kill()
        odd.env = {}
        odd.start().wait_ready()
        assert odd.call("GET", "third") == b"0.3333333333333333"
        c.same_digest()


def test_an_odd_node_cannot_join():
    with Cluster(1, room=1) as c:
        odd = c.add("odd", start=False)
        make_odd(odd)
        odd.start().wait_listening()
        wait_refused(odd)
        assert len(c.node(1).member_rows()) == 1


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
