#!/usr/bin/env python3
"""Exports and copies contain no deleted rows, keys or records.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_deleted_data.py [part of a test's name ...]"""
import contextlib
import glob
import json
import pathlib
import re
import sqlite3
import struct
import subprocess

import tiers
from archives import Directory, start_archive, wait_archived
from harness import Cluster, at, run_tests, tool, wait_for
from kafka_clients import MECHANISMS, Login
from kafka_wire import batch
from sql_pages import PAGE_BYTES, PAGE_SIZE, Pages, differences, from_image, to_image
from tenants import create, login, password_of
from tool_runs import succeed

SERIES = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {})"
LONG_NAME = "n" * 5000  # its root page is named in an overflow page of the schema
# Leaves deleted rows in leaves and trunks of the free list, within pages of tables, indexes and the schema, and at the
# end of overflow pages.
STATEMENTS = [
    "PRAGMA user_version = 7", "PRAGMA application_id = 11", "CREATE TABLE kept(v)", "CREATE INDEX by_v ON kept(v)",
    "CREATE TABLE keyed(k PRIMARY KEY) WITHOUT ROWID", f"CREATE TABLE {LONG_NAME}(v)",
    f"INSERT INTO {LONG_NAME} VALUES ('live')", "CREATE TABLE dropped(v DEFAULT 'SECRET')",
    f"{SERIES.format(3000)} INSERT INTO kept SELECT iif(i % 3, 'live', 'SECRET') || i FROM n",
    "INSERT INTO keyed SELECT v FROM kept",
    f"{SERIES.format(1500)} INSERT INTO dropped SELECT replace(hex(zeroblob(300)), '00', 'SECRET') FROM n",
    "DROP TABLE dropped", f"{SERIES.format(20)} INSERT INTO kept SELECT hex(zeroblob(4000 + 100 * i)) FROM n",
    "DELETE FROM kept WHERE v LIKE 'SECRET%'", "DELETE FROM keyed WHERE k LIKE 'SECRET%'"]
QUERIES = ["PRAGMA integrity_check", "PRAGMA user_version", "PRAGMA application_id", "SELECT rowid, v FROM kept",
           "SELECT * FROM keyed", f"SELECT * FROM {LONG_NAME}", "SELECT name, sql FROM sqlite_schema"]


def fill(conn):
    for statement in STATEMENTS:
        conn.call("SQL.EXEC", statement)


def stored_image(conn, database="default"):
    """The pages as the cluster has them."""
    data = b""
    while part := conn.call("SQL.EXPORT", len(data) // PAGE_BYTES + 1, "DATABASE", database)[3]:
        data += part
    return to_image(data[i:i + PAGE_BYTES] for i in range(0, len(data), PAGE_BYTES))


def content_of(path):
    with contextlib.closing(sqlite3.connect(path)) as db:
        return [db.execute(query).fetchall() for query in QUERIES]


def unpacked(path):
    """The database and the blocks of a backup."""
    def decompress(data):
        return subprocess.run(["zstd", "-dc"], input=data, capture_output=True, check=True).stdout

    data = pathlib.Path(path).read_bytes()
    frames = [data[m.end():m.end() + struct.unpack("<I", m[1])[0]]
              for m in re.finditer(rb"\x52\x2a\x4d\x18(....)(?=\x28\xb5\x2f\xfd)", data, re.DOTALL)]
    return decompress(data) + b"".join(map(decompress, frames))


def test_exports_and_copies_have_no_deleted_rows():
    with Directory() as archive, Cluster(1) as c:
        node, file, operator = c.leader(), pathlib.Path(c.dir, "file.db"), c.leader().conn()
        start_archive(c, archive)
        create(node, "acme")
        fill(node)
        fill(login(node, "acme"))
        file.write_bytes(stored_image(node))
        expected = content_of(file)
        assert file.read_bytes().count(b"SECRET") > 100000 and expected[:3] == [[("ok",)], [(7,)], [(11,)]]
        backup, export, (index, _) = f"{c.dir}/backup", f"{c.dir}/export", wait_archived(c)
        succeed("backup", *at(node), "--out", backup)
        succeed("tenant", "export", "acme", "--out", export, *at(node))
        assert b"live2999" in unpacked(export) and b"SECRET" not in unpacked(export)

        def check(what):
            assert b"SECRET" not in file.read_bytes() and content_of(file) == expected, what

        for source in at(node), (*at(node), "--tenant", "acme"), [backup], [export], [archive.url]:
            succeed("export", *source, "--sqlite", file, "--force")
            check(source)
        for name, source in ("current", []), ("saved", [backup]), ("past", ["--index", index]):
            assert not tool("database", "create", name, *source, "--from", "default", "--quiet", *at(node))[0]
            file.write_bytes(stored_image(node, name))
            check(name)
        for words in (("create", "copy", "--from", "acme"), ("import", "moved", backup, "--from", "acme"),
                      ("restore", "acme", "--index", index, "--yes")):
            succeed("tenant", *words, *at(node))
            operator.call("HF.TENANT", "USE", words[1])
            file.write_bytes(stored_image(operator))
            check(words)


def test_a_malformed_database_is_exported_as_it_is():
    with Cluster(1) as c:
        node, file, owner = c.leader(), pathlib.Path(c.dir, "file.db"), c.leader().conn()
        for statement in "CREATE TABLE t(v)", "INSERT INTO t VALUES ('needed')":
            node.call("SQL.EXEC", statement)
        pages = from_image(stored_image(node))
        client = Pages(owner)
        version = client.begin().version
        client.lock(version)
        damaged = [pages[0][:24] + struct.pack(">I", 99) + pages[0][28:], b"\xff" + pages[1][1:]]
        client.commit(version, 2, differences(pages, damaged), owner.call("HF.SESSION", "OPEN", 60000), 1)
        code, _, errors = tool("export", *at(node), "--sqlite", file)
        assert code == 0 and "malformed" in errors and file.read_bytes()[PAGE_SIZE:] == to_image(damaged[1:]), errors


def fetch_all(conn, topic, partition):
    return [(row[0], row[3]) for row in conn.call("HF.FETCH", topic, partition, "FIRST", "COUNT", 10000)[0][2]]


def test_the_export_of_a_tenant_has_no_deleted_keys_or_records():
    with Directory() as tier, Cluster(1, extra=[*tiers.QUICK, "--tier-url", tier.scratch]).with_kafka() as c:
        node, export = c.leader(), f"{c.dir}/export"
        node.call("CONFIG", "SET", "topic-block-bytes", 4000)
        wait_for("the tier", lambda: tiers.status(node)["configured"])
        create(node, "acme")
        conn, kafka = login(node, "acme"), Login(node, MECHANISMS[0]).enter("acme", password_of("acme"))
        for line in ("SET gone SECRET", "DEL gone", "SET changed SECRET", "SET changed x", "HSET hash a SECRET b 1",
                     "HDEL hash a", "RPUSH list SECRET 1", "LPOP list", "XADD stream 1 f SECRET", "XADD stream 2 f v",
                     "XADD stream 3 f SECRET", "XTRIM stream MAXLEN 2", "XDEL stream 3", "HF.TOPIC CREATE gone",
                     "HF.PRODUCE gone VALUE SECRET", "HF.TOPIC DELETE gone",
                     "HF.TOPIC CREATE t PARTITIONS 6 SET segment.bytes 30000",
                     "HF.TOPIC CREATE tiered SET segment.bytes 30000 SET remote.storage.enable true "
                     "SET local.retention.bytes 1"):
            conn.call(*line.split())
        # The number of records, and the first that is kept: in the tier, in the tail, in its only batch, in an open
        # segment, in a closed one, after all of them, and without a trim.
        trims = {("tiered", 0): (700, 122), ("t", 0): (20, 7), ("t", 1): (5, 2), ("t", 2): (150, 62),
                 ("t", 3): (700, 402), ("t", 4): (150, 150), ("t", 5): (400, 0)}
        for (topic, partition), (n, first) in trims.items():
            values = [(b"SECRET" if i < first else b"live%d." % i).ljust(100) for i in range(n)]
            for i in range(0, n, 5):
                assert kafka.produce(topic, partition, batch(values[i:i + 5]))[0] == 0
            conn.call("HF.TOPIC", "TRIM", topic, partition, first)
        wait_for("a segment only in the tier", lambda: tiers.objects_in(tier.scratch) and 1 not in tiers.files_of(node))
        expected = {place: fetch_all(conn, *place) for place in trims}
        assert [len(rows) for rows in expected.values()] == [n - first for n, first in trims.values()]

        succeed("tenant", "export", "acme", "--out", export, *at(node))
        assert b"live500." in unpacked(export) and b"SECRET" not in unpacked(export)
        assert glob.glob(f"{export}*") == [export]
        assert json.loads(succeed("backup", "verify", export, "--json"))["record_bytes"] > 0
        succeed("tenant", "import", "twin", export, *at(node))
        twin = node.conn()
        twin.call("HF.TENANT", "USE", "twin")
        assert {place: fetch_all(twin, *place) for place in trims} == expected

        restored = Cluster(1)
        own = restored.node(1)
        own.is_alone = True
        succeed("restore", export, "--dir", own.dir, "--peer-address", f"127.0.0.1:{own.peer_port}")
        with restored:
            assert {place: fetch_all(own, *place) for place in trims} == expected
            for topic, partition in trims:
                own.call("HF.PRODUCE", topic, "PARTITION", partition, "VALUE", "x" * 300000)
                assert fetch_all(own, topic, partition)[:-1] == expected[topic, partition]
                own.call("HF.TOPIC", "TRIM", topic, partition, "END")
            for topic in "t", "tiered":
                assert set(re.findall(r"b'bytes', (-?\d+)", str(own.call("HF.TOPIC", "DESCRIBE", topic)))) == {"0"}


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
