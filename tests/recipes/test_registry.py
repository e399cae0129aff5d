#!/usr/bin/python3
"""The service registry of examples/registry keeps the guarantees of docs/recipes/registry.md."""
import itertools
import json
import pathlib
import signal
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import redis
from support import EXAMPLES, PATIENCE, Dev, check_page, run_tests, wait_for

sys.path.insert(0, str(EXAMPLES / "registry"))
from registry import LIBRARY, Change, Service, Snapshot  # noqa: E402

HOUR_MS = 3600000


def start(dev, nodes, program, *args, **options):
    env = {**dev.env, "HOLDFAST_SERVER": ",".join(nodes)}
    return dev.start(sys.executable, EXAMPLES / "registry" / program, "api", *args, env=env, **options)


def start_instance(dev, nodes, name, ttl_ms):
    return start(dev, nodes, "instance.py", name, f"{name}:80", "--ttl-ms", ttl_ms, stdout=subprocess.DEVNULL)


class Watcher:
    """watch.py, which connects to the node `first` before it tries the others."""

    def __init__(self, dev, first):
        self.dev, self.nodes = dev, dev.nodes[first - 1:] + dev.nodes[:first - 1]
        self.output = pathlib.Path(dev.dir, f"watcher-{first}")
        self.start()

    def start(self, *position):
        with self.output.open("a") as output:
            self.process = start(self.dev, self.nodes, "watch.py", *position, stdout=output)

    def events(self):
        return [json.loads(line) for line in self.output.read_text().split("\n")[:-1]]

    def kinds(self, name):
        return [event["kind"] for event in self.events() if event.get("name") == name]

    def wait(self, kind, name):
        wait_for(f"{name} to be {kind} in {self.output.name}", lambda: self.kinds(name)[-1:] == [kind])


def start_watchers(dev):
    """One on each node."""
    watchers = [Watcher(dev, number) for number in (1, 2, 3)]
    wait_for("the snapshots", lambda: all(watcher.events() for watcher in watchers))
    return watchers


def same_events(service, watchers):
    service.configure("end", "")
    for watcher in watchers:
        watcher.wait("set", "end")
    first, *others = ([*itertools.takewhile(lambda e: e.get("name") != "end", w.events())] for w in watchers)
    assert all(events == first for events in others)
    assert [event["kind"] for event in first].count("snapshot") == 1
    return first


def assert_alternate(kinds):
    assert kinds == [("up", "down")[i % 2] for i in range(len(kinds))], kinds


def test_leader_instance_and_watcher_are_killed():
    with Dev() as dev, ThreadPoolExecutor() as pool:
        service = Service(dev.client(), "api")
        service.cluster.load(LIBRARY)
        watchers = start_watchers(dev)
        start_instance(dev, dev.nodes, "steady", HOUR_MS)
        victim = start_instance(dev, dev.nodes, "victim", 2000)
        for name in ("steady", "victim"):
            watchers[0].wait("up", name)
        written, stop = {"a": [], "b": [], "c": []}, threading.Event()

        def write(writer):
            own = Service(dev.client(), "api")
            while not stop.is_set():
                value = f"{writer}{len(written[writer])}"
                own.configure("mode", value)
                written[writer].append(value)

        def wait_for_writes():
            goals = {writer: len(values) + 10 for writer, values in written.items()}
            wait_for("more writes", lambda: all(len(written[writer]) >= goal for writer, goal in goals.items()))

        writers = [pool.submit(write, writer) for writer in written]
        try:
            wait_for_writes()
            victim.kill()
            leader = dev.kill_leader()
            wait_for_writes()
            other = watchers[leader % 3]
            other.process.kill()
            other.process.wait()
            dev.dev("start", leader)
            wait_for_writes()
            other.start(other.events()[-1]["position"])
            dev.kill_leader()
            wait_for_writes()
        finally:
            stop.set()
        for writer in writers:
            writer.result(PATIENCE)

        wait_for("the end of the lease", lambda: service.lookup() == {"steady": "steady:80"})
        watchers[0].wait("down", "victim")
        values = [event["value"] for event in same_events(service, watchers) if event["kind"] == "set"]
        for writer, expected in written.items():
            assert [value for value in values if value[0] == writer] == expected, f"the values of writer {writer}"
        assert service.snapshot()[1:] == ({"steady": "steady:80"}, {"mode": values[-1], "end": ""})
        assert watchers[0].kinds("steady") == ["up"]
        assert_alternate(watchers[0].kinds("victim"))


def test_a_killed_watcher_cannot_leave_part_of_a_line():
    """Each write of the watcher arrives as one packet."""
    reader, writer = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with Dev() as dev, reader, writer:
        dev.client().load(LIBRARY)
        dev.env["PYTHONUNBUFFERED"] = "1"
        start(dev, dev.nodes, "watch.py", stdout=writer)
        reader.settimeout(PATIENCE)
        assert reader.recv(4096).endswith(b"}\n")


def test_instance_is_cut_off_and_returns():
    """The instance's only node hangs. The watcher on that node continues on another."""
    with Dev() as dev:
        follower = dev.leader() % 3 + 1
        service = Service(dev.client(), "api")
        service.cluster.load(LIBRARY)
        watchers = start_watchers(dev)
        instance = start_instance(dev, [dev.nodes[follower - 1]], "a", 1500)
        watcher = watchers[follower - 1]
        watcher.wait("up", "a")
        dev.dev("pause", follower)
        try:
            watcher.wait("down", "a")
        finally:
            dev.dev("resume", follower)
        watcher.wait("up", "a")
        instance.send_signal(signal.SIGTERM)
        assert instance.wait(PATIENCE) == 0
        assert service.lookup() == {}
        same_events(service, watchers)
        assert_alternate(watcher.kinds("a"))
        assert watcher.kinds("a")[-1] == "down"


def grant(service, ttl_ms=HOUR_MS):
    return service.cluster.call("HF.LEASE", "GRANT", ttl_ms)


def history(service):
    return [tuple(change[1:]) for change in service.call("changes", "0-0")[0]]


def repeat(service, calls):
    pipeline = service.cluster.node.pipeline(transaction=False)
    for function, *args in calls:
        pipeline.execute_command("FCALL", f"registry_{function}", 4, *service.keys, *args)
    pipeline.execute()


def assert_refused(text, call, *args):
    try:
        call(*args)
    except redis.ResponseError as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"not refused: {text}")


def check_names_and_leases(service):
    old, new = grant(service), grant(service)
    assert [service.call("renew", "a", old, "host 1") for _ in range(2)] == ["up", "up"]
    assert service.call("renew", "a", new, "host 2") == "taken"
    assert_refused("another address", service.call, "renew", "a", old, "host 2")
    assert service.lookup() == {"a": "host 1"}
    service.cluster.call("HF.LEASE", "REVOKE", old)
    assert service.lookup() == {} and len(history(service)) == 1
    assert service.call("renew", "a", new, "host 2") == "up"
    service.call("leave", "a", old)
    assert service.lookup() == {"a": "host 2"}
    service.call("leave", "a", new)
    assert service.call("renew", "a", new, "host 2") == "expired"
    assert history(service) == [(kind, "a", host) for host in ("host 1", "host 2") for kind in ("up", "down")]
    assert service.cluster.call("EXISTS", *service.keys[:2]) == 0


def check_renewal_extends_the_lease(service):
    lease = grant(service)
    service.cluster.call("SET", "leased", "")
    service.cluster.call("HF.LEASE", "ATTACH", lease, "leased")
    end = service.cluster.call("PEXPIRETIME", "leased")
    wait_for("a later end", lambda: service.call("renew", "a", lease, "") == "up"
             and service.cluster.call("PEXPIRETIME", "leased") > end + 100)


def check_more_ended_leases_than_one_batch(service):
    lease = grant(service)
    repeat(service, (("renew", i, lease, "") for i in range(150)))
    service.cluster.call("HF.LEASE", "REVOKE", lease)
    assert service.call("renew", "live", grant(service), "") == "up"
    service.cluster.call("ZUNIONSTORE", service.keys[1], 1, service.keys[1], "WEIGHTS", 0)  # all are due
    assert service.snapshot().instances == {"live": ""}
    assert service.call("changes", service.snapshot().position)[1] > HOUR_MS / 2


def check_retry_does_not_undo_a_later_change(service):
    execute = service.cluster.node.execute_command

    def lose_reply(*words):
        reply = execute(*words)
        if "registry_set" not in words:
            return reply
        service.cluster.connect()
        service.configure("mode", "later")
        raise redis.ConnectionError()

    service.cluster.node.execute_command = lose_reply
    service.configure("mode", "first")
    for value in ("later", "", None, None):
        service.configure("mode", value)
    assert history(service) == [("set", "mode", "first"), ("set", "mode", "later"), ("set", "mode", ""),
                                ("unset", "mode", "")]


def check_lost_history(service):
    events = service.watch()
    assert next(events) == Snapshot("0-0", {}, {})
    repeat(service, (("set", "n", i) for i in range(3)))
    service.cluster.call("XTRIM", service.keys[3], "MAXLEN", 2)
    assert next(events)[1:] == ({}, {"n": "2"})
    service.configure("n", "3")
    service.cluster.call("XTRIM", service.keys[3], "MAXLEN", 1)  # nothing that the watcher needs
    change = next(events)
    assert change == Change(change.position, "set", "n", "3")
    service.cluster.call("DEL", *service.keys)
    assert next(events) == Snapshot("0-0", {}, {})
    assert isinstance(next(service.watch("99999999999999-0")), Snapshot)


def check_bad_arguments(service):
    assert_refused("usage: registry_set", service.call, "set", "name")
    assert_refused("usage: registry_lookup", service.cluster.call, "FCALL", "registry_lookup", 0)
    assert_refused("invalid name", service.configure, "", "value")
    assert_refused("invalid lease", service.call, "renew", "a", "007", "")
    assert_refused("invalid position", service.call, "changes", "$")
    assert_refused("longer than 65536 bytes", service.configure, "name", "x" * 65537)
    assert history(service) == []
    service.cluster.call("HSET", service.keys[2], *(word for i in range(1000) for word in (i, "")))
    assert_refused("at most 1000 settings", service.configure, "name", "value")
    service.configure("0", "x" * 65536)


def test_library():
    with Dev() as dev:
        dev.client().load(LIBRARY)
        for name, check in globals().items():
            if name.startswith("check_") and check is not check_page:
                check(Service(dev.client(), name))


def test_page():
    check_page("registry")


if __name__ == "__main__":
    run_tests(globals())
