#!/usr/bin/env python3
"""Bad input and bad surroundings: each gets a clear error or log line, the node stays up where it should, nothing
acknowledged is lost. Run: HOLDFASTD=build/holdfastd tests/cluster/test_abuse.py [part of a test's name ...]"""
import os
import random
import resource
import shutil
import signal
import socket
import subprocess
import tempfile
import threading

from harness import Cluster, Conn, Load, Node, ReplyError, run_tests, wait_for
from replies import error_if_any


def refused(node, *words):
    code, said = node.run()
    assert code != 0, "the node started although it must not"
    for w in words:
        assert w in said, f"{w!r} is not in what it said: {said[-600:]}"


def test_malformed_requests():
    with Cluster(1) as c:
        port = c.nodes[0].port
        for data, answer in [
            (b"*a\r\n", "Protocol error: invalid multibulk length"),
            (b"*1\r\n$x\r\n", "Protocol error: invalid bulk length"),
            (b"*1\r\n:1\r\n", "Protocol error: expected '$', got ':'"),
            (b"*1\r\n$-5\r\n", "Protocol error: invalid bulk length"),
            (b"GET \"unbalanced\r\n", "Protocol error: unbalanced quotes in request"),
        ]:
            conn = Conn(port)
            conn.raw(data)
            reply = conn.read()
            assert isinstance(reply, ReplyError) and answer in str(reply), (data[:30], reply)
            assert conn.sock.recv(1) == b"", "the connection must be closed after a protocol error"
            conn.close()
        assert c.nodes[0].call("PING") == "PONG"


def test_bulk_limit_at_its_edge():
    with Cluster(1, extra=["--proto-max-bulk-len", "1mb"]) as c:
        conn = c.nodes[0].conn()
        assert conn.call("SET", "k", b"x" * (1 << 20)) == "OK"
        conn.raw(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048577\r\n")
        reply = conn.read()
        assert isinstance(reply, ReplyError) and "invalid bulk length" in str(reply), reply
        assert c.nodes[0].call("STRLEN", "k") == 1 << 20


def test_a_large_value_is_not_copied_all_along_its_way():
    value = os.urandom(40 << 20)
    c = Cluster(3, extra=["--unknown-timeout", "60000"])
    for node in c.nodes:  # AddressSanitizer would keep what is freed
        node.env = {"ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=0"}
    with c:
        # On a busy machine a value of this size takes longer than a command may, and than followers may be silent.
        c.prevent_elections()
        before = [node.rss() for node in c.nodes]
        conn = next(node for node in c.nodes if node is not c.leader()).conn()
        conn.call("SELECT", 1)  # then the command travels inside another one
        assert conn.call("SET", "k", value) == "OK"
        c.same_digest()
        assert conn.call("GET", "k") == value
        for node, rss in zip(c.nodes, before):
            # The command, the entry and the rows; the sanitizer adds a copy whenever a block grows.
            assert node.rss(is_peak=True) - rss < 6 * len(value), (node.rss(is_peak=True) - rss) / len(value)
            wait_for("all but the rows to be freed", lambda: node.rss() - rss < 2.5 * len(value))


def test_garbage_on_every_port():
    rng = random.Random(5)
    with Cluster(3) as c:
        load = Load(c, writers=2).start()
        for n in c.nodes:
            for port in (n.port, n.peer_port, n.http_port):
                for data in (b"\0" * 64, rng.randbytes(4096), b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", b"HOLDFAST",
                             b"HOLDFAST" + b"\xff" * 500, b""):
                    s = socket.create_connection(("127.0.0.1", port))
                    try:
                        s.sendall(data)
                    except OSError:
                        pass
                    s.close()
        half_open = [socket.create_connection(("127.0.0.1", c.nodes[0].peer_port)) for _ in range(200)]
        load.wait_acks(200)
        for s in half_open:
            s.close()
        load.stop().verify()
        assert all(n.alive() for n in c.nodes)
        c.same_digest()


def test_ten_thousand_idle_connections():
    want = 10000
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, want + 2000), hard))
    with Cluster(3, extra=["--maxclients", str(want + 100)]) as c:
        n = c.leader()
        before = int(n.info("memory")["used_memory_rss"])
        idle = [socket.create_connection(("127.0.0.1", n.port)) for _ in range(want)]
        wait_for("all connections to be seen", lambda: int(n.info("clients")["connected_clients"]) >= want)
        grown = int(n.info("memory")["used_memory_rss"]) - before
        print(f"     {grown / want / 1024:.1f} KiB of memory a connection")
        assert n.call("SET", "k", "v") == "OK" and n.call("GET", "k") == b"v"
        for s in idle[:10]:
            s.sendall(b"PING\r\n")
            assert s.recv(7) == b"+PONG\r\n"
        for s in idle:
            s.close()
        wait_for("the connections to go", lambda: int(n.info("clients")["connected_clients"]) < 10)
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_too_many_clients():
    with Cluster(1, extra=["--maxclients", "10"]) as c:
        def admitted():
            conn = c.nodes[0].conn()     # may meet the limit while the server still closes earlier connections
            try:
                return conn if conn.call("EXISTS", "k") == 0 else None
            except (ReplyError, OSError):
                conn.close()
                return None
        conns = [wait_for(f"client {i + 1} to be let in", admitted) for i in range(10)]
        extra = c.nodes[0].conn()
        extra.send("GET", "k")
        reply = extra.read()
        assert isinstance(reply, ReplyError) and "max number of clients reached" in str(reply), reply
        assert all(conn.call("PING") == "PONG" for conn in conns)


def test_clients_leave_descriptors_for_files():
    """400 clients that reconnect all the time, where 300 files may be open, while the journal needs new ones."""
    with Cluster(3, extra=["--journal-segment-bytes", "1mb"]) as c:
        writer = c.leader().conn()
        for n in c.nodes:
            resource.prlimit(n.proc.pid, resource.RLIMIT_NOFILE, (300, 300))
        clients = []
        for _ in range(16):
            for n in c.nodes:
                clients += [socket.create_connection(("127.0.0.1", n.port)) for _ in range(50)]
            assert writer.call("SET", "k", b"x" * 500000) == "OK"
            while len(clients) > 3 * 400:
                clients.pop(0).close()
        for s in clients:
            s.close()
        assert all(n.alive() for n in c.nodes)
        c.same_digest()


def test_health_checks_work_when_clients_have_all_descriptors():
    with Cluster(1) as c:
        n = c.nodes[0]
        resource.prlimit(n.proc.pid, resource.RLIMIT_NOFILE, (300, 300))
        clients = [n.conn() for _ in range(300)]
        assert clients[-1].sock.recv(1) == b""
        for path in ("/healthz", "/readyz", "/metrics"):
            assert n.http(path)[0] == 200, path
        for conn in clients:
            conn.close()


def test_answers_to_a_client_that_has_ended():
    """A client that closes its sending side, as nc does at the end of its input, gets every answer."""
    with Cluster(3) as c:
        for n in c.nodes:
            conn = n.conn()
            sender = threading.Thread(target=lambda conn=conn: (
                conn.raw(b"".join(Conn.encode("SET", f"k{i}", i) for i in range(5000))),
                conn.sock.shutdown(socket.SHUT_WR)))
            sender.start()
            assert conn.file.read() == b"+OK\r\n" * 5000
            sender.join()
            conn.close()


def test_client_that_does_not_read_is_held_back():
    with Cluster(1) as c:
        n = c.nodes[0]
        value = os.urandom(1 << 20)
        n.call("SET", "big", value)
        before = int(n.info("memory")["used_memory_rss"])
        slow = n.conn()
        slow.raw(Conn.encode("GET", "big") * 300)    # 300 MB of answers, none of them read yet
        wait_for("the first answers to be made", lambda: int(n.info("stats")["total_net_output_bytes"]) > 1 << 20)
        for _ in range(200):
            assert n.call("PING") == "PONG"
        grown = int(n.info("memory")["used_memory_rss"]) - before
        # About 20 MB; AddressSanitizer keeps freed memory for a while and shows four times that. Unbounded it is 300.
        assert grown < 150 << 20, f"{grown >> 20} MB for a client that does not read"
        for _ in range(300):
            assert slow.read() == value
        slow.close()


def test_answer_beyond_the_output_limit_cuts_the_client_off():
    with Cluster(1, extra=["--client-output-buffer-limit", "4mb"]) as c:
        n = c.nodes[0]
        n.call("SET", "huge", os.urandom(40 << 20))

        def cut():
            text = n.http("/metrics")[1]
            return int(text.split("\nholdfast_client_output_limit_disconnections_total ")[1].split("\n")[0])
        assert cut() == 0
        s = socket.create_connection(("127.0.0.1", n.port))
        s.sendall(Conn.encode("GET", "huge"))
        wait_for("the client to be cut off", cut)
        assert n.call("STRLEN", "huge") == 40 << 20
        s.close()


def test_reply_of_many_values_ends_at_the_output_limit():
    with Cluster(1, extra=["--client-output-buffer-limit", "4mb"]) as c:
        conn = c.nodes[0].conn()
        for i in range(8):
            assert conn.call("RPUSH", "list", *[os.urandom(1000)] * 1000) == (i + 1) * 1000
            assert conn.call("MSET", *[word for k in range(3000) for word in (f"{i}:{k}".ljust(300), "v")]) == "OK"
        for words in (("LRANGE", "list", 0, -1), ("KEYS", "*"), ("SORT", "list", "ALPHA")):
            try:
                conn.call(*words)
                raise AssertionError(f"{words[0]} was answered")
            except ReplyError as e:
                assert "client-output-buffer-limit" in str(e), e
        assert len(conn.call("LRANGE", "list", 0, 3000)) == 3001
        conn.close()


def test_nobody_reads_the_log():
    """A pipe that is full from the start: the node serves and ends as if somebody read it."""
    ours, theirs = os.pipe()
    os.set_blocking(theirs, False)
    try:
        while True:
            os.write(theirs, b"\n" * 4096)
    except BlockingIOError:
        os.set_blocking(theirs, True)
    c = Cluster(1)
    node = c.nodes[0]
    node.proc = subprocess.Popen(node.command("--log-level", "debug"), stdout=theirs, stderr=theirs,
                                 stdin=subprocess.DEVNULL)
    os.close(theirs)
    try:
        node.wait_ready()
        assert node.call("SET", "k", "v") == "OK"
        assert "holdfast_log_lines_lost_total 0" in node.http("/metrics")[1], "they fit into memory"
        assert node.stop() == 0
        said = b""
        while part := os.read(ours, 65536):
            said += part
        assert not said.strip(), "the process waited for its reader"
    finally:
        if node.alive():
            node.kill()
        os.close(ours)
        shutil.rmtree(c.dir)


def test_log_file_is_rotated():
    with Cluster(1) as c:
        node, log = c.nodes[0], os.path.join(c.dir, "holdfast.log")

        def text():
            with open(log, encoding="utf-8") as f:
                return f.read()

        node.stop()
        node.start("--log-file", log).wait_ready()
        wait_for("the log file", lambda: "ready for clients" in text())
        os.rename(log, log + ".1")
        node.proc.send_signal(signal.SIGHUP)
        wait_for("a new log file", lambda: "reopened the log file" in text())
        assert node.stop() == 0
        assert " stopped " in text() and os.stat(log).st_mode & 0o007 == 0
        # Without a log file the signal changes nothing.
        node.start().wait_ready()
        node.proc.send_signal(signal.SIGHUP)
        assert node.call("PING") == "PONG"
        assert node.stop() == 0


def test_port_in_use():
    with Cluster(1) as c:
        other = Cluster(1)
        other.base, other.nodes[0].port = c.base, c.nodes[0].port
        refused(other.nodes[0], f"{c.nodes[0].port}", "already in use")


def test_wrong_settings_end_with_78():
    """Which deploy/holdfast.service takes for a reason not to try again."""
    with Cluster(1) as c:
        node = c.nodes[0]
        node.kill()
        path = os.path.join(c.dir, "holdfast.conf")
        for extra, says in ((["--peers", "127.0.0.1:1"], "id=host:port"), (["--id", "4"], "start it with --id 1"),
                            (["--listen", "7379"], "host:port"), (["--http-listen", "127.0.0.1:90192"], "65535"),
                            (["--config", path], "line of its own")):
            with open(path, "w", encoding="utf-8") as f:
                f.write("requirepass tulip # since May\n")
            code, said = node.run(*extra)
            assert code == 78 and says in said and "tulip" not in said, (extra, code, said)
        # --check says what was understood, with what CONFIG SET changed on this node, and starts nothing.
        with open(path, "w", encoding="utf-8") as f:
            f.write("requirepass tulip\ntimeout 600\n")
        node.start().wait_ready()
        node.call("CONFIG", "SET", "maxclients", "77")
        code, said = node.run("--check", path)
        assert code == 0 and "timeout 600" in said and "tulip" not in said, said
        assert "maxclients 77" in said and "CONFIG SET" in said, said


def test_wrong_cluster_is_refused():
    with Cluster(3) as c:
        load = Load(c, writers=2).start()
        n = c.node(3)
        n.kill()
        foreign = Cluster(1)
        node = foreign.nodes[0]
        node.number = 3
        foreign.peers = c.peers
        node.peer_port, node.port = n.peer_port, n.port
        node.start("--cluster-id", "another")
        wait_for("a refusal in the log", lambda: "another cluster" in node.log_text() or
                 "another cluster" in c.node(1).log_text())
        load.wait_acks(100)
        node.kill()
        n.start()
        load.stop().verify()
        c.same_digest()


def test_foreign_data_directory():
    with Cluster(3) as c:
        n = c.node(2)
        n.kill()
        n.number = 1
        refused(n, "belongs to node 2")
        n.number = 2
        n.start()
        c.same_digest()


def test_same_directory_twice():
    with Cluster(1) as c:
        other = Cluster(1)
        node = other.nodes[0]
        node.dir = c.nodes[0].dir
        refused(node, "another process uses this data directory")


def test_wiped_voter_stays_out_without_auto_repair():
    with Cluster(3, extra=["--auto-repair", "no"]) as c:
        c.leader().call("SET", "k", "v")
        n = next(x for x in c.nodes if x is not c.leader())
        n.kill()
        saved = n.dir + ".saved"
        os.rename(n.dir, saved)
        n.start()
        wait_for("the wiped node to say that it is refused", lambda: "refuses this node" in n.log_text())
        assert n.info()["raft_state"] == "unavailable"
        assert n.http("/readyz")[0] == 503
        n.kill()
        shutil.rmtree(n.dir)
        os.rename(saved, n.dir)
        n.start()
        c.same_digest()


def test_damaged_files_are_named():
    with Cluster(3, extra=["--auto-repair", "no"]) as c:
        c.expects_fatal = True
        conn = c.leader().conn()
        for i in range(3000):
            conn.call("SET", f"k{i}", "x" * 50) if i % 100 == 0 else conn.send("SET", f"k{i}", "x" * 50) or conn.read()
        n = next(x for x in c.nodes if x is not c.leader())
        n.kill()
        saved = n.dir + ".saved"
        shutil.copytree(n.dir, saved)
        for name in ("identity", "CURRENT"):
            with open(os.path.join(n.dir, name), "r+b") as f:
                f.seek(5)
                byte = f.read(1)
                f.seek(5)
                f.write(bytes([byte[0] ^ 0x10]))
            refused(n, name)
            shutil.rmtree(n.dir)
            shutil.copytree(saved, n.dir)
        journal = os.path.join(n.dir, "journal")
        segment = sorted(f for f in os.listdir(journal) if f.endswith(".seg"))[0]
        with open(os.path.join(journal, segment), "r+b") as f:
            f.seek(20000)
            f.write(b"\xff" * 64)
        refused(n, segment)
        shutil.rmtree(n.dir)
        shutil.copytree(saved, n.dir)
        n.start()
        c.same_digest()
        n.stop()                         # cleanly: the write-ahead log is folded into the database
        shutil.rmtree(saved)
        shutil.copytree(n.dir, saved)
        database = next(f for f in os.listdir(n.dir) if f.endswith(".db"))
        with open(os.path.join(n.dir, database), "r+b") as f:
            f.write(b"not a database at all")
        n.start()
        wait_for("the report of the damage", lambda: database in n.http("/readyz")[1])
        n.stop()
        shutil.rmtree(n.dir)
        os.rename(saved, n.dir)
        n.start()
        c.same_digest()


def test_disk_full_while_writing():
    if os.geteuid() != 0:
        print("     needs root for a small mount; not run")
        return
    mount = tempfile.mkdtemp(prefix="holdfast-full-")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=160m", "tmpfs", mount], check=True)
    try:
        small = ["--journal-segment-bytes", "4mb", "--journal-retain-bytes", "4mb", "--snapshot-journal-bytes", "4mb",
                 "--min-free-disk", "80mb", "--commit-bytes", "8mb"]
        with Cluster(1, extra=small, dir=mount) as c:
            n = c.nodes[0]
            conn = n.conn()
            written, refusal = 0, None
            for i in range(4000):
                try:
                    conn.call("SET", f"k{i}", os.urandom(100000))
                    written += 1
                except ReplyError as e:
                    refusal = str(e)
                    break
            assert refusal and refusal.startswith("NOSPACE"), refusal
            assert conn.call("GET", "k0") is not None
            assert n.http("/readyz")[0] == 503
            for i in range(written):
                conn.call("DEL", f"k{i}") if i % 2 else None
            assert conn.call("EXISTS", "k0", "k1") == 1
            assert n.alive()
            n.kill()
            n.start()
            c.leader()
            assert n.call("EXISTS", "k0", "k1") == 1
            n.kill()
    finally:
        subprocess.run(["umount", mount], check=False)
        shutil.rmtree(mount, ignore_errors=True)


def test_low_disk_of_a_needed_follower_holds_writes_back():
    if os.geteuid() != 0:
        print("     needs root for a small mount; not run")
        return
    small = ["--journal-segment-bytes", "4mb", "--journal-retain-bytes", "4mb", "--snapshot-journal-bytes", "4mb",
             "--min-free-disk", "80mb", "--commit-bytes", "8mb"]
    with Cluster(2, extra=small) as c:  # the majority needs both
        follower = next(n for n in c.nodes if n is not c.leader())
        follower.stop()
        mount = tempfile.mkdtemp(prefix="holdfast-low-")
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=300m", "tmpfs", mount], check=True)
        try:
            ballast = os.path.join(mount, "ballast")
            shutil.copytree(follower.dir, os.path.join(mount, "data"))
            follower.dir = os.path.join(mount, "data")
            follower.start()
            conn = c.leader().conn()
            wait_for("writes to be accepted", lambda: conn.call("SET", "k", "v") == "OK")
            fs = os.statvfs(mount)
            with open(ballast, "wb") as f:   # leaves 60 MB, below the threshold
                f.write(bytes(fs.f_bavail * fs.f_frsize - (60 << 20)))
            text = wait_for("writes to be refused", lambda: error_if_any(conn.call, "SET", "k", "v"))
            assert text.startswith("NOSPACE") and f"node {follower.number}" in text, text
            assert conn.call("GET", "k") == b"v" and conn.call("DEL", "k") == 1
            os.unlink(ballast)
            wait_for("writes to be accepted again", lambda: conn.call("SET", "k", "v2") == "OK")
            c.same_digest()
            follower.stop()
        finally:
            subprocess.run(["umount", mount], check=False)
            shutil.rmtree(mount, ignore_errors=True)


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
