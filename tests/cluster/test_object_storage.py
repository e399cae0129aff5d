#!/usr/bin/env python3
"""Requests to S3: signatures, transient errors, temporary keys, and nodes whose settings do not fit the archive. Every
service is a simulation or minio on loopback, and every node and tool has an explicit endpoint.
Run: HOLDFASTD=build/holdfastd [MINIO=path] [NEWER_LIBCURL=path] tests/cluster/test_object_storage.py [NAME ...]"""
import contextlib
import json
import os
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import tiers
from archives import Bucket, Directory, Store, start_archive, status, take_base, wait_archived
from harness import Cluster, Node, Skip, at, run_tests, tool, wait_for
from replies import error_of
from stored import cluster_here, unpacked
from stores import BUCKET, KEY, ROLE, SECRET, Cloud

PREFIX = "env=a+b"


class Simulated(Store):
    """The nodes and the tool get their credentials from `env`."""

    def __init__(self):
        super().__init__()
        self.cloud, self.url = self.enter_context(Cloud()), f"s3://{BUCKET}/{PREFIX}"
        self.node_options = ("--archive-endpoint", self.cloud.endpoint)
        self.env = {"AWS_ENDPOINT_URL": self.cloud.endpoint}

    def write(self, name, text):
        """Replaces a file atomically, and returns its path."""
        path = os.path.join(self.scratch, name)
        with open(f"{path}.new", "w", encoding="utf-8") as f:
            f.write(text)
        os.rename(f"{path}.new", path)
        return path


def cluster_for(store, *options, n=1):
    c = Cluster(n, extra=[*store.node_options, *options])
    for node in c.nodes:
        node.env = dict(store.env)
    return c


def sync(node):
    node.call("INCR", "n")
    return node.call("HF.ARCHIVE", "SYNC")


# ---- signatures and transient errors


def pages_are_signed(libcurl):
    with Simulated() as store:
        store.cloud.region = "eu-west-1"
        store.env.update(AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET, AWS_REGION="eu-west-1")
        if libcurl:
            store.env["LD_LIBRARY_PATH"] = os.path.dirname(libcurl)
        with cluster_for(store) as c:
            node = c.leader()
            history = start_archive(c, store)
            for _ in range(2 * Cloud.PAGE):
                sync(node)
            take_base(c)
            index, digest = wait_archived(c)
            with open(f"/proc/{node.proc.pid}/maps", encoding="utf-8") as f:
                assert not libcurl or os.path.realpath(libcurl) in f.read()
        assert store.cloud.names(f"{PREFIX}/{history}/head")
        assert store.restored("--index", index) == digest and not store.cloud.refusals


def test_pages_are_signed_with_the_libcurl_of_the_system():
    pages_are_signed(None)


def test_pages_are_signed_with_the_libcurl_of_debian_13():
    if not os.environ.get("NEWER_LIBCURL"):
        raise Skip("needs libcurl 8.14: set NEWER_LIBCURL")
    pages_are_signed(os.environ["NEWER_LIBCURL"])


def test_minio_accepts_temporary_keys_and_each_kind_of_request_survives_an_error():
    with Bucket() as store:
        proxy, keys = store.proxy, store.minio.temporary_keys()
        store.url += f"/{PREFIX}"
        store.node_options = ("--archive-endpoint", proxy.endpoint, "--tier-endpoint", proxy.endpoint)
        store.env = {"AWS_ACCESS_KEY_ID": keys["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": keys["SecretAccessKey"],
                     "AWS_SESSION_TOKEN": keys["SessionToken"]}
        with cluster_for(store, *tiers.QUICK, "--tier-url", f"s3://{BUCKET}/tier") as c:
            node = c.leader()
            faults = [proxy.once(*rule) for rule in [
                ("lost", "PUT", "/probe"), (503, "GET", "/head"), (429, "GET", "list-type"), (500, "PUT", "/parts/"),
                ("lost", "PUT", "/log/"), (502, "PUT", "/tier/"), ("cut", "GET", "/tier/"), (503, "DELETE", "/log/")]]
            tiers.create_tiered(c, "local.retention.bytes", 0)
            tiers.produce(node, 0, 8)
            tiers.wait_states(node, "remote")
            wait_for("the file to go", lambda: not tiers.files_of(node))
            faults.append(proxy.once(503, "GET", "/tier/"))
            code, _, errors = tool("backup", "--records", "all", "--out", f"{store.scratch}/backup", *at(node))
            assert code == 0, errors

            history = start_archive(c, store)
            faults.append(proxy.once("lost", "PUT", "/log/"))
            sync(node)
            store.run("archive", "verify", store.url)

            node.call("CONFIG", "SET", "archive-retention", 1)
            take_base(c)
            wait_for("the pruning", lambda: not store.names(f"{PREFIX}/{history}/log/{1:020}"))
            assert all(fault.is_set() for fault in faults), [request for request in proxy.requests if request[2]]
            assert "cannot be used" not in node.log_text() and "status 50" not in node.log_text()


# ---- temporary keys


def profile(keys):
    return (f"\ufeff[default]\r\naws_access_key_id = {keys['AccessKeyId']}\r\n"
            f"aws_secret_access_key = {keys['SecretAccessKey']}\r\naws_session_token = {keys['Token']}\r\n")


def select(store, issuer):
    """Selects the issuer in the variables. Returns a function that replaces what its file contains."""
    cloud = store.cloud

    def rotate():
        cloud.identity += "x"
        return store.write("file", profile(cloud.issue()) if issuer == "file" else f"{cloud.identity}\n")
    store.env.update({
        "file": {"HOLDFAST_ARCHIVE_CREDENTIALS": rotate()},
        "container": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{cloud.endpoint}/container",
                      "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": f"{store.scratch}/file"},
        "web_identity": {"AWS_WEB_IDENTITY_TOKEN_FILE": f"{store.scratch}/file", "AWS_ROLE_ARN": ROLE,
                         "AWS_ENDPOINT_URL_STS": cloud.endpoint},
        "instance": {"AWS_EC2_METADATA_SERVICE_ENDPOINT": cloud.endpoint, "HOLDFAST_ARCHIVE_CREDENTIALS": "instance"},
    }[issuer])
    return rotate


def assert_no_secrets(node):
    shown = [node.log_text(), node.call("CONFIG", "GET", "*"), node.call("INFO", "everything"), status(node)]
    assert "hidden" not in repr(shown)


def keys_are_renewed(issuer, store, rotate, c):
    cloud = store.cloud
    with c:
        node = c.leader()
        start_archive(c, store, "archive-interval", 3600000)
        n_issued = cloud.n_issued
        sync(node)
        assert cloud.n_issued == n_issued

        with cloud.lock:
            cloud.keys.clear()  # revoked before they expire
            cloud.lifetime, cloud.n_issuer_errors = 2, 1
            rotate()
        sync(node)

        n_refusals, used = len(cloud.refusals), set(cloud.used)  # the store still accepts these keys
        if issuer == "file":
            rotate()
        wait_for("the next keys", lambda: sync(node) and cloud.used - used)
        assert len(cloud.refusals) == n_refusals and "cannot be used" not in node.log_text()
        index, digest = wait_archived(c)
        assert_no_secrets(node)
    assert store.restored("--index", index) == digest


def test_keys_are_renewed_from_each_issuer():
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(4) as pool:
        runs = []
        for issuer in "file", "container", "web_identity", "instance":
            store = stack.enter_context(Simulated())
            runs.append(pool.submit(keys_are_renewed, issuer, store, select(store, issuer), cluster_for(store)))
        for run in runs:
            run.result()


def test_valid_keys_outlast_a_failure_of_their_issuer():
    with Simulated() as store:
        cloud = store.cloud
        select(store, "file")
        with cluster_for(store) as c:
            node = c.leader()
            start_archive(c, store)
            store.write("file", "[default]\naws_secret_access_key = hidden")
            wait_for("the warning", lambda: sync(node) and "the previous ones remain in use" in node.log_text())
            assert "access key or the secret key is missing" in store.refused("archive", "list", store.url)
            cloud.keys.clear()
            assert "InvalidAccessKeyId" in error_of(node, "HF.ARCHIVE", "SYNC")
            store.write("file", json.dumps(cloud.issue("SessionToken")))
            wait_archived(c)
            wait_for("the recovery", lambda: sync(node))
            assert_no_secrets(node)


def test_the_tier_has_the_same_settings_and_an_access_key_overrides_the_variables():
    with Simulated() as store, Cloud() as other:
        select(store, "instance")
        del store.env["HOLDFAST_ARCHIVE_CREDENTIALS"]
        store.env["AWS_REGION"] = other.region = "eu-west-1"
        keys = store.write("keys", profile(other.issue()))
        with cluster_for(store, *tiers.QUICK, "--tier-url", f"s3://{BUCKET}/tier", "--tier-credentials", keys,
                         "--tier-endpoint", other.endpoint, "--archive-access-key", KEY,
                         "--archive-secret-key", SECRET) as c:
            node = c.leader()
            start_archive(c, store)
            tiers.create_tiered(c, "local.retention.bytes", 0)
            tiers.produce(node, 0, 8)
            tiers.wait_states(node, "remote")
            assert other.names("tier/") and all(path.startswith(f"/{BUCKET}/") for _, path in store.cloud.requests)
            for options, cause in [(("--tier-credentials", "role"), "tier-credentials must be"),
                                   (("--archive-credentials", "none"), "mutually exclusive")]:
                code, said = node.run("--check", *options)
                assert code != 0 and cause in said, said


def test_the_variables_replace_the_defaults_of_a_node():
    with Cluster(0, room=1) as c:
        node = Node(c, 1)
        node.env = {"AWS_ENDPOINT_URL": "http://127.0.0.1:1", "AWS_ENDPOINT_URL_S3": "http://127.0.0.1:2",
                    "AWS_REGION": "not valid", "AWS_DEFAULT_REGION": "eu-west-1"}
        node.is_alone = True
        code, said = node.run("--check", "--archive-access-key", KEY, "--archive-secret-key", SECRET)
        assert code == 0 and re.search("tier-endpoint.*:2", said) and re.search("tier-region.*eu-west-1", said), said
        assert "archive-endpoint" not in said and "archive-region" not in said, said


# ---- nodes whose settings do not fit the archive


class Encrypted(Simulated):
    """`other` is a second service that would accept the nodes' requests."""

    def __init__(self):
        super().__init__()
        self.other = self.enter_context(Cloud())
        self.env.update(AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET)
        self.node_options = ("--archive-endpoint", self.cloud.endpoint, "--archive-access-key", KEY,
                             "--archive-secret-key", SECRET)
        self.encrypt()


def restart(node, *options):
    node.stop()
    node.start(*options).wait_ready()


def make_leader(c, node):
    if c.settle() is not node:
        code, _, errors = tool("transfer", node.number, *at(c.leader()))
        assert code == 0 and c.settle() is node, errors


def expect_refusal(node, cause):
    """`node` leads."""
    wait_for(f"'{cause}'", lambda: cause in status(node)["error"])
    assert cause in error_of(node, "HF.ARCHIVE", "SYNC")


def test_a_node_refuses_another_endpoint_or_encryption():
    with Encrypted() as store, cluster_for(store, n=3) as c:
        start_archive(c, store)
        node = c.followers()[0]
        restart(node, "--archive-endpoint", store.other.endpoint)
        wait_for("the report", lambda: f"the archive is at {store.cloud.endpoint}" in status(node)["node-error"])
        assert node.counter("archive_unusable") == 1 and "archive-endpoint" in "".join(tool("status", *at(node))[1:])
        assert node.call("CONFIG", "GET", "archive") == [b"archive", store.url.encode()]
        code, _, errors = tool("archive", "list", *at(node), *store.tool_options,
                               env={k: v for k, v in store.env.items() if k != "AWS_ENDPOINT_URL"})
        assert code == 0, errors

        make_leader(c, node)
        expect_refusal(node, "archive-endpoint")
        assert node.counter("archive_failing") == 1 and not store.other.requests
        node.call("SET", "k", "v")

        # In a new archive, no object could reveal the missing key.
        restart(node, "--archive-key-file", "")
        make_leader(c, node)
        keyed = c.followers()[0]
        keyed.call("CONFIG", "SET", "archive", f"s3://{BUCKET}/second")
        c.settle()
        expect_refusal(node, "has no archive-key-file")
        assert [name.rpartition("/")[2] for name in store.cloud.names("second/")] == ["probe"]
        make_leader(c, keyed)
        wait_archived(c)


def test_an_operator_changes_the_endpoint_and_rotates_the_key():
    with Encrypted() as store, cluster_for(store) as c:
        node, moved = c.leader(), ("--archive-endpoint", store.other.endpoint)
        history = start_archive(c, store)
        restart(node, "--archive-endpoint", store.cloud.endpoint.upper() + "/")
        wait_archived(c)
        restart(node, *moved)
        expect_refusal(node, "CONFIG SET archive")
        node.call("CONFIG", "SET", "archive", store.url)
        wait_archived(c)
        assert store.other.names(f"{PREFIX}/{history}/base/") and status(node)["endpoint"] == store.other.endpoint

        with open(store.tool_options[1], encoding="ascii") as old, open(store.key_file("new"), encoding="ascii") as new:
            both = store.write("both", new.read() + old.read())
        restart(node, *moved, "--archive-key-file", new.name)
        expect_refusal(node, "lacks it in its archive-key-file")
        restart(node, *moved, "--archive-key-file", both)
        wait_recorded(node, store, "--endpoint", store.other.endpoint, "--key-file", both)
        restart(node, *moved, "--archive-key-file", new.name)
        wait_for("a round with the new key alone", lambda: sync(node))


def wait_recorded(node, store, *options):
    def is_recorded():
        code, out, errors = tool("log", store.url, "--all", *options, env=store.env)
        assert code == 0, errors
        assert f"CONFIG SET archive {store.url}\n" in out
        return "archive.store" in out
    wait_for("the record", lambda: sync(node) and is_recorded())


def test_a_node_with_a_key_refuses_an_archive_without_encryption():
    with Directory() as store, Cluster(1) as c:
        start_archive(c, store)
        assert "line break" in error_of(c.leader(), "CONFIG", "SET", "archive", f"{store.url}\n")
        restart(c.leader(), "--archive-key-file", store.key_file())
        expect_refusal(c.leader(), "the archive is not encrypted")


def test_the_archive_of_release_0_3_is_recognized_and_then_recorded():
    with unpacked("0.3.0/bucket"), Encrypted() as store:
        store.url = f"s3://{BUCKET}/old"
        shutil.copy("key", store.tool_options[-1])
        store.cloud.objects.update({str(path.relative_to("objects")): path.read_bytes()
                                    for path in Path("objects").rglob("*") if path.is_file()})
        with Cluster(0, room=1) as trial:  # a restored cluster begins a history of its own
            copy = Node(trial, 1, extra=store.node_options)
            copy.is_alone = True
            trial.nodes.append(copy)
            store.run("restore", store.url, "--dir", copy.dir, "--peer-address", f"127.0.0.1:{copy.peer_port}",
                      "--keep-archive")
            names = store.cloud.names()
            copy.start("--archive-key-file", "").wait_ready()
            expect_refusal(copy, "does not match any history")
            assert store.cloud.names() == names
            restart(copy)
            wait_archived(trial)

        c = store.push(cluster_here(1, store.node_options))
        node, = c.nodes
        node.start("--archive-endpoint", store.other.endpoint)
        c.settle()
        expect_refusal(node, "finds no history")
        restart(node, "--archive-key-file", "")
        expect_refusal(node, "is encrypted")
        restart(node)
        wait_for("the record", lambda: status(node)["endpoint"] == store.cloud.endpoint)
        n_requests = len(store.other.requests)
        restart(node, "--archive-endpoint", store.other.endpoint)
        expect_refusal(node, f"the archive is at {store.cloud.endpoint}")
        assert len(store.other.requests) == n_requests and not store.other.names()


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_") and callable(v)])
