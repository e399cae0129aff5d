#!/usr/bin/env python3
"""The client of the SQLite extension: settings, logins, TLS, its sockets, failover, sessions, renewals and fork."""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import socket
import sqlite3
import threading

import certificates
import tenants
from extension import Program, environment, python, uri
from extension_proxy import ABORTED, COUNT, FILL, INSERT, UNKNOWN, Proxy, new_database, new_tenant, single
from harness import Cluster, at, free_ports, only_in_full, pause, run_tests, tool, wait_for
from relay import Relay, Relays
from shards import Sharded

SECRET = "a-secret-text"
IDLE_SOCKETS_MAX, CROWD = 64, 100


def lost_reply():
    return None


@contextlib.contextmanager
def proxied(**parameters):
    """A connection to a new database, whose only way to the node is a proxy."""
    with Proxy(single()) as proxy, Program([proxy]) as program:
        name = new_database(single())
        path = uri(name, nodes="given", **parameters)
        db = program.connect(path)
        db.database, db.path = name, path
        yield proxy, db


@contextlib.contextmanager
def setting(node, name, value):
    before = node.call("CONFIG", "GET", name)[1]
    node.call("CONFIG", "SET", name, value)
    try:
        yield
    finally:
        node.call("CONFIG", "SET", name, before)


def open_with(program, path=uri(), **variables):
    """The variables apply only to this connection."""
    program.run("before = dict(os.environ); os.environ.update(v)", v={f"HOLDFAST_{k}": v for k, v in variables.items()})
    try:
        return program.connect(path)
    finally:
        program.run("os.environ.clear(); os.environ.update(before)")


def refuses(program, cause, path=uri(), **variables):
    start = len(program.stderr())
    try:
        open_with(program, path, **variables)
    except sqlite3.OperationalError as e:
        message = program.stderr()[start:]
        assert e.sqlite_errorname == "SQLITE_CANTOPEN" and cause in message, (e, cause, message)
        assert SECRET not in message and "has been unavailable" not in message, message
    else:
        raise AssertionError(f"the database was opened despite: {cause}")


def fails(db, sql, code, cause):
    error, message = db.error(sql), db.value("PRAGMA holdfast_error")
    assert error.sqlite_errorcode == code and cause in message, (error.sqlite_errorname, message)


def sockets_of(pid):
    found = []
    for fd in os.listdir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            if os.readlink(f"/proc/{pid}/fd/{fd}").startswith("socket:"):
                found.append(int(fd))
    return found


def serves(node, user):
    return f" user={user} " in node.call("CLIENT", "LIST").decode()


def close_sessions(node):
    for session in node.call("HF.SESSION", "LIST"):
        node.call("HF.SESSION", "CLOSE", session)


# ---- settings and messages ----


def test_invalid_settings_are_named():
    with Program(single()) as p:
        refuses(p, "HOLDFAST_SERVER must be HOST:PORT, not 'localhost'", SERVER="localhost")
        refuses(p, "without a user or password", SERVER=f"redis://me:{SECRET}@127.0.0.1:{single().port}")
        refuses(p, "HOLDFAST_TLS must be yes or no", TLS="true")
        refuses(p, "milliseconds", uri(timeout=0))
        refuses(p, "bounded:MS", uri(consistency="bounded"))
        refuses(p, "milliseconds", SQLITE_TIMEOUT="5s")
        refuses(p, "leader, any or given", uri(nodes="all"))
        refuses(p, "user is empty", uri(user=""))
        refuses(p, "tenant is empty", uri(tenant=""))
        refuses(p, "HOLDFAST_USER", USER="")
        refuses(p, "HOLDFAST_SQLITE_TENANT", SQLITE_TENANT="")
        refuses(p, "separated by &", uri(user=f"me?password={SECRET}"))


def test_refusals_name_their_cause_without_waiting():
    node = single()
    node.call("ACL", "SETUSER", "plain", "on", f">{SECRET}", "~*", "+@read", "+@write")
    node.call("ACL", "SETUSER", "keyless", "on", f">{SECRET}", "+@all")
    with Program(node) as p:
        refuses(p, "password of the user plain is wrong", uri(user="plain", password=SECRET + "x"))
        refuses(p, "password of the user plain is missing", uri(user="plain"))
        refuses(p, "needs +sql.pages", USER="plain", PASSWORD=SECRET)
        refuses(p, "NOPERM", uri(user="keyless"), PASSWORD=SECRET)
        refuses(p, "NODATABASE", uri("absent"))
        refuses(p, "cannot use the tenant absent", uri(tenant="absent"))
        refuses(p, "Connection refused", SERVER=f"127.0.0.1:{free_ports(1)}")
        refuses(p, "may not be the Redis port", SERVER=f"127.0.0.1:{node.http_port}")


def test_the_default_user_needs_its_password():
    with Cluster(1, ["--requirepass", SECRET]) as c, Program(c, HOLDFAST_PASSWORD=None) as p:
        refuses(p, "set HOLDFAST_PASSWORD")
        open_with(p, PASSWORD=SECRET).execute("CREATE TABLE t(a)")
        refuses(p, "WRONGPASS", PASSWORD=SECRET + "x")  # although the pool has a socket of this user
        p.run("os.environ['REDISCLI_AUTH'] = secret", secret=SECRET)
        assert p.connect().value(COUNT) == 0


def test_an_old_cluster_is_named():
    """The relay gives the node the commands of earlier releases."""
    for is_changed_reply, text, replacement in (False, b"SQL.PAGES", b"SQL.OTHER"), (True, b"+CHECK ", b"+OTHER "):
        with Relay(single().port) as relay, Program([relay]) as p:
            relay.forward = lambda _, is_reply, data: \
                data.replace(text, replacement) if is_reply == is_changed_reply else data
            for _ in range(2):
                refuses(p, "needs Holdfast 0.6.0 or later", uri(nodes="given"))


def test_the_variables_mean_the_same_as_in_the_tool():
    node = single()
    name, _ = new_tenant(node)
    login = {"USER": name, "PASSWORD": tenants.password_of(name)}
    with Program(node) as p:
        open_with(p, SERVER=f"127.0.0.1:{free_ports(1)}, localhost:{node.port}", **login).execute(INSERT)
        open_with(p, SERVER=node.path, TLS="yes", **login).execute(INSERT)
        open_with(p, SQLITE_TENANT=name, PASSWORD="the node has none").execute(INSERT)
    env = {f"HOLDFAST_{k}": v for k, v in login.items()}
    assert tool("sql", *at(node), COUNT, env=env)[1].strip() == "3"


def tls_variables(certificate="alice", **changes):
    return {"SERVER": f"127.0.0.1:{single().tls_port}", "TLS": "yes", "CACERT": certificates.path("ca.pem"),
            "CERT": certificates.path(f"{certificate}.pem"), "KEY": certificates.path(f"{certificate}.key"), **changes}


def test_tls_carries_large_transactions_and_survives_fork():
    path = uri(new_database(single()))
    with Program(single()) as p:
        db = open_with(p, path, **tls_variables())
        db.execute(FILL.format(600))
        other = open_with(p, path, **tls_variables(SERVER=f"localhost:{single().tls_port}"))
        assert other.value("SELECT sum(length(hex(a))) FROM t") == 600 * 6000
        p.run(f"if os.fork() == 0: {other.name}.execute(sql); os._exit(0)", sql=INSERT)
        assert p.run("os.wait()[1]") == 0 and other.value(COUNT) == 601
        assert not p.run("hasattr(__import__('ctypes').CDLL(None), 'SSL_new')")


def test_tls_mistakes_are_named():
    file = certificates.path
    with Program(single()) as p:
        for cause, variables in [
                ("set HOLDFAST_TLS=yes", tls_variables(TLS="no")),
                ("unset HOLDFAST_TLS", tls_variables(SERVER=f"127.0.0.1:{single().port}")),
                ("set HOLDFAST_CACERT", tls_variables(CACERT=file("foreign.pem"))),
                ("hostname mismatch; set HOLDFAST_SNI", tls_variables(SNI="other.invalid")),
                ("address mismatch", tls_variables(SNI="127.0.0.2")),
                ("No such file", tls_variables(CACERT=file("absent.pem"))),
                ("file of HOLDFAST_KEY", tls_variables(KEY=file("server.key"))),
                ("not a path", tls_variables(KEY=f"-----BEGIN {SECRET}")),
                ("certificate required", tls_variables(CERT="")),
                ("valid client certificate", tls_variables("stranger")),
                ("certificate expired", tls_variables("expired"))]:
            refuses(p, cause, **variables)
        open_with(p, **tls_variables(CACERT=file("foreign.pem"), SQLITE_INSECURE="yes"))
        for kind in ("pem", "key"):
            shutil.copy(file(f"alice.{kind}"), file(f"expired.{kind}"))
        open_with(p, **tls_variables("expired"))  # a renewed certificate needs no restart


# ---- sockets ----


def test_a_new_connection_and_its_query_take_two_round_trips():
    with proxied() as (proxy, db):
        db.execute(INSERT)
        db.execute(COUNT)
        db.close()
        proxy.writes.clear()
        assert db.program.run("sqlite3.connect(path, uri=True).execute(sql)", path=db.path, sql=COUNT) == [(1,)]
        assert len([w for w in proxy.writes if w != ["END"]]) <= 2 and proxy.n_accepted == 1, proxy.writes


def test_a_closed_socket_is_no_error():
    with proxied() as (proxy, db):
        db.program.run("import signal; signal.signal(signal.SIGPIPE, signal.SIG_DFL)")
        for sql in (COUNT, INSERT, "BEGIN IMMEDIATE", INSERT, "COMMIT"):
            proxy.cut()
            wait_for("the node to notice", lambda: b"sql.pages" not in single().call("CLIENT", "LIST"))
            db.execute(sql)
        assert db.value(COUNT) == 2 and db.program.stderr() == ""


def test_many_tenants_share_a_bounded_pool_but_no_socket():
    paths = [new_tenant(single())[1] for _ in range(IDLE_SOCKETS_MAX + 6)]
    with Program(single()) as p:
        p.run("dbs = [sqlite3.connect(path, uri=True, isolation_level=None) for path in paths]", paths=paths)
        p.run("for i, db in enumerate(dbs): db.execute('INSERT INTO t VALUES (?)', (i,))")
        assert p.run("[a for db in dbs for a, in db.execute('SELECT a FROM t')]") == list(range(len(paths)))
        assert len(sockets_of(p.proc.pid)) <= IDLE_SOCKETS_MAX


def test_a_dropped_tenant_is_refused_despite_the_pool():
    name, path = new_tenant(single())
    with Program(single()) as p:
        db = p.connect(path)
        db.execute(INSERT)
        single().call("HF.TENANT", "DROP", name)
        db.error(COUNT)
        assert "WRONGPASS" in db.value("PRAGMA holdfast_error")
        tenants.create(single(), name)
        db.execute("CREATE TABLE t(a)")
        assert db.value(COUNT) == 0


def test_another_cluster_is_refused():
    with proxied() as (proxy, db), Cluster(1) as other:
        new_database(other.nodes[0], db.database)
        proxy.to_port = other.nodes[0].port
        proxy.cut()
        db.error(INSERT)
        assert "another cluster" in db.value("PRAGMA holdfast_error")
        proxy.to_port = single().port
        assert db.value(COUNT) == 0


def test_an_unreachable_member_does_not_use_up_the_timeout():
    """As behind a load balancer. A listener with a full queue does not answer."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_connection(full.getsockname()), \
            Cluster(1, ["--advertise", f"127.0.0.1:{full.getsockname()[1]}"]) as c, \
            Proxy(c.nodes[0]) as proxy, Program([proxy]) as p:
        db = p.connect(uri(new_database(c.nodes[0]), timeout=2000))
        proxy.faults = [lambda: b"-UNKNOWN x\r\n"]
        db.execute(INSERT)
        assert not proxy.faults and db.value(COUNT) == 1


def test_an_advertised_address_of_another_cluster_is_not_used():
    with Relay(single().port) as other, Cluster(1, ["--advertise", other.address]) as c, Proxy(c.nodes[0]) as proxy, \
            Program([proxy]) as p:
        path = uri(new_database(c.nodes[0], new_database(single())))
        remote = f"0x7f000001:{proxy.port}"  # this spelling counts as another machine, whose loopback is not tried
        for n, server in enumerate([remote, proxy.address]):
            db = open_with(p, path, SERVER=server)
            proxy.faults = [lambda: b"-UNKNOWN x\r\n"]
            db.execute(INSERT)
            listed = tool("exec", "--server", server, "--links", "", "printenv", "HOLDFAST_SERVER",
                          env=environment(c, preload=False))[1]
            assert (listed.strip(), db.value(COUNT), other.n_accepted > 0) == (server, n + 1, server != remote)


# ---- commits (R714, R715) ----


def test_a_commit_is_repeated_until_its_outcome_is_final():
    def replaced(reply):
        return lambda: reply + b"\r\n"

    with proxied() as (proxy, db):
        for n, faults in enumerate([[lost_reply], [lost_reply, Proxy.LOST_REQUEST, lost_reply],
                                    [replaced(b"-UNKNOWN x"), replaced(b"-NOLEADER x")],
                                    [lost_reply, replaced(b"-NOSPACE x"), replaced(b"-SQLITE_BUSY x")],
                                    [replaced(b"garbage")]], 1):
            proxy.faults = faults
            db.script(f"BEGIN; {INSERT}; INSERT INTO hf_commands(words) VALUES (json_array('INCR', 'n')); COMMIT")
            assert not faults and db.value(COUNT) == n == int(single().call("GET", "n"))
        assert proxy.count("OPEN") == 1


def test_a_large_commit_happens_whole_or_not_at_all():
    with proxied() as (proxy, db):
        proxy.faults = [Proxy.LOST_REQUEST]
        fails(db, FILL.format(600), ABORTED, "no effect")
        proxy.faults = [lost_reply]
        db.execute(FILL.format(600))
        assert proxy.count("WRITE") >= 2 and not proxy.faults and db.value(COUNT) == 600


def test_only_an_unanswered_commit_is_unknown():
    with proxied() as (proxy, patient):
        db = patient.program.connect(patient.path + "&timeout=1500")
        proxy.faults = [lambda: setattr(proxy, "refuses", True)]
        fails(db, INSERT, UNKNOWN, "may have been committed")
        proxy.refuses = False
        db.script(f"BEGIN IMMEDIATE; {INSERT}")
        proxy.refuses = True
        proxy.cut()
        fails(db, "COMMIT", ABORTED, "no effect")
        proxy.refuses = False
        assert patient.value(COUNT) == 1


def test_a_lost_session_is_replaced_unless_a_commit_is_in_doubt():
    with proxied() as (proxy, db):
        db.execute(INSERT)
        close_sessions(single())
        db.execute(INSERT)
        proxy.faults = [lambda: close_sessions(single())]
        fails(db, INSERT, UNKNOWN, "SESSIONEXPIRED")
        db.execute(INSERT)
        assert db.value(COUNT) == 4 and proxy.count("OPEN") == 3


@contextlib.contextmanager
def unanswered_commit(proxy, program):
    """Another thread's commit loses its reply at the end of the block, and must succeed once."""
    is_held, may_go = threading.Event(), threading.Event()
    slow = program.connect(uri(new_database(single()), nodes="given"), check_same_thread=False)
    proxy.faults = [lambda: is_held.set() or (may_go.wait() and None)]
    program.run("import concurrent.futures as f; job = f.ThreadPoolExecutor().submit(eval(db).execute, sql)",
                db=slow.name, sql=INSERT)
    wait_for("the first commit", is_held.is_set)
    yield
    may_go.set()
    program.run("job.result()")
    assert slow.value(COUNT) == 1


def test_a_thread_does_not_acknowledge_the_commit_of_another():
    with proxied() as (proxy, db):
        with unanswered_commit(proxy, db.program):
            db.script(f"{INSERT}; {INSERT}")
        assert proxy.count("OPEN") == 1


def test_a_thread_does_not_close_the_session_of_another():
    """The longer timeout needs a new session. Its second commit follows any CLOSE on the same socket."""
    with proxied() as (proxy, db):
        with unanswered_commit(proxy, db.program):
            db.program.connect(db.path + "&timeout=600000").script(f"{INSERT}; {INSERT}")
        assert proxy.count("OPEN") == 2


def test_a_swallowed_reply_is_requested_again():
    only_in_full()
    with proxied(timeout=15000) as (proxy, db):
        proxy.faults = [lambda: b""]
        db.execute(INSERT)
        assert db.value(COUNT) == 1 and proxy.count("COMMIT") == 2


def test_a_session_that_could_expire_during_a_commit_is_replaced():
    name, path = new_tenant(single())
    conn = tenants.login(single(), name)
    with Program(single()) as p:
        db = p.connect(path)
        assert db.value(COUNT) == 0 and conn.call("HF.SESSION", "LIST") == []
        db.script(f"{INSERT}; {INSERT}; {INSERT}")
        [first] = conn.call("HF.SESSION", "LIST")
        assert tenants.fields_of(conn.call("HF.SESSION", "INFO", first))["results"] == 1
        p.connect(path + "&timeout=600000").execute(INSERT)
        [second] = conn.call("HF.SESSION", "LIST")
        assert second != first
        single().call("HF.TENANT", "LIMIT", name, "MAX-SESSIONS", 1)
        p.connect(path + "&timeout=6000000").execute(INSERT)  # in the old one
        other = p.connect(path + "&nodes=any")
        other.error(INSERT)
        assert "cannot open a session" in other.value("PRAGMA holdfast_error")


def test_short_processes_do_not_exhaust_the_sessions():
    name, path = new_tenant(single())
    conn = tenants.login(single(), name)
    insert = f"db = sqlite3.connect({path!r}, uri=True); db.executescript('{INSERT}; {INSERT}')"
    python(single(), insert)
    wait_for("the end of the session", lambda: conn.call("HF.SESSION", "LIST") == [])
    for _ in range(CROWD):
        conn.call("HF.SESSION", "OPEN")
    python(single(), insert + "; os._exit(0)")
    wait_for("the end of the session", lambda: len(conn.call("HF.SESSION", "LIST")) == CROWD)


def test_a_new_process_can_delete_rows_of_a_full_tenant():
    node = single()
    name, path = new_tenant(node)
    conn = tenants.login(node, name)
    conn.call("SQL.EXEC", FILL.format(600))
    conn.call("SET", "key", "x" * (2 << 20))
    node.call("HF.TENANT", "LIMIT", name, "MAX-BYTES", 1 << 20)
    with Program(node) as p:
        db = p.connect(path)
        db.execute("DELETE FROM t")
        assert db.value(COUNT) == 0


# ---- the background thread ----


def test_a_lock_is_renewed_only_while_its_process_runs():
    node = single()
    with setting(node, "sql-idle-timeout", 1000), proxied() as (proxy, db):
        db.script(f"BEGIN IMMEDIATE; {INSERT}")
        waiter = node.conn()
        waiter.send("SQL.EXEC", "DATABASE", db.database, INSERT)
        wait_for("renewals beyond the timeout", lambda: proxy.count("LOCK") > 6)
        db.execute("COMMIT")
        waiter.read()
        db.script(f"BEGIN IMMEDIATE; {INSERT}")
        pause(db.program.proc)
        waiter.call("SQL.EXEC", "DATABASE", db.database, INSERT)
        db.program.proc.send_signal(signal.SIGCONT)
        fails(db, "COMMIT", ABORTED, "no effect")
        assert db.value(COUNT) == 3


def test_renewals_do_not_extend_the_transaction_timeout():
    with setting(single(), "sql-transaction-timeout", 300), proxied() as (_, db):
        db.script(f"BEGIN IMMEDIATE; {INSERT}")
        single().call("SQL.EXEC", "DATABASE", db.database, INSERT)
        fails(db, "COMMIT", ABORTED, "no effect")


def test_a_snapshot_is_renewed_and_ended_lazily():
    node = single()
    with setting(node, "sql-idle-timeout", 1000), proxied() as (proxy, db):
        node.call("SQL.EXEC", "DATABASE", db.database, FILL.format(300))
        db.script("BEGIN; SELECT * FROM sqlite_schema")
        node.call("SQL.EXEC", "DATABASE", db.database, "UPDATE t SET a = zeroblob(3000)")  # too much to reconstruct
        proxy.writes.clear()
        wait_for("renewals beyond the timeout", lambda: proxy.count("READ") > 5)
        assert db.value(f"{COUNT} WHERE a != zeroblob(3000)") == 300
        db.execute("COMMIT")
        wait_for("the end of the snapshot", lambda: proxy.count("END") == 1)


def test_an_unused_turn_is_returned():
    """SQLite asks for the writer of CREATE TABLE after its snapshot. Without a busy timeout, it does not retry."""
    with proxied() as (proxy, patient):
        db = patient.program.connect(patient.path, timeout=0)
        proxy.before_lock = lambda: single().call("SQL.EXEC", "DATABASE", patient.database, INSERT)
        assert db.error("CREATE TABLE u(a)").sqlite_errorname == "SQLITE_BUSY"
        wait_for("the end of the turn", lambda: proxy.count("UNLOCK") == 1)
        other = db.program.connect(uri(new_database(single()), nodes="given"))  # it borrows the same socket
        db.program.run(f"try: {db.name}.execute('CREATE TABLE v(a)')\nexcept sqlite3.Error: {other.name}.execute(sql)",
                       sql=COUNT)
        wait_for("the end of the turn", lambda: len(proxy.unlocked) == 2)
        assert proxy.unlocked == [patient.database.encode()] * 2, proxy.unlocked


def test_the_thread_blocks_signals_and_does_not_wake_for_each_query():
    with Program(single()) as p:
        db = p.connect(uri(new_database(single())))
        p.run(f"for _ in range(1000): {db.name}.execute(sql).fetchall()", sql=COUNT)
        texts = (path.read_text() for path in pathlib.Path(f"/proc/{p.proc.pid}/task").glob("*/status"))
        [status] = [dict(re.findall(r"(\w+):\t(.*)", text)) for text in texts if "Name:\tholdfast" in text]
        assert int(status["voluntary_ctxt_switches"]) < 500, status
        assert int(status["SigBlk"], 16) >> (signal.SIGTERM - 1) & 1


# ---- the program (R718) ----


def test_a_child_shares_no_socket_session_or_lock():
    with proxied() as (proxy, db):
        p = db.program
        db.execute(INSERT)
        p.run(f"if os.fork() == 0: {db.name}.execute(sql); __import__('ctypes').CDLL(None).exit(0)", sql=INSERT)
        assert p.run("os.wait()[1]") == 0
        db.script(f"BEGIN IMMEDIATE; {INSERT}")
        child = p.run(f"os.fork() or ({db.name}.close(), os.kill(os.getpid(), {signal.SIGSTOP:d}))")
        try:
            p.run(f"os.waitpid({child}, os.WUNTRACED)")
            assert sockets_of(child) == []
        finally:
            os.kill(child, signal.SIGKILL)
        db.execute("COMMIT")
        assert db.value(COUNT) == proxy.count("COMMIT") == 3
        assert [proxy.count(name) for name in ("OPEN", "CLOSE", "UNLOCK")] == [2, 1, 0]


def test_threads_work_among_signals():
    run = python(single(), f"""
        import signal, threading
        signal.signal(signal.SIGALRM, lambda *_: None)
        signal.setitimer(signal.ITIMER_REAL, 0.0005, 0.0005)
        def work():
            for _ in range(15):
                sqlite3.connect(sys.argv[1], uri=True, timeout=60).executescript("{INSERT}; {COUNT}")
        threads = [threading.Thread(target=work) for _ in range(3)]
        for thread in threads:
            thread.start()
        work()
        for thread in threads:
            thread.join()
        signal.setitimer(signal.ITIMER_REAL, 0)
        print(*sqlite3.connect(sys.argv[1], uri=True).execute("{COUNT}").fetchone())
        """, uri(new_database(single())))
    assert (run.stdout, run.stderr) == ("60\n", "")


def test_a_descriptor_that_the_program_has_reused_is_left_alone():
    python(single(), f"""
        import select, socket
        db = sqlite3.connect(sys.argv[1], uri=True, isolation_level=None)
        db.execute("{INSERT}")
        os.closerange(3, 1000)
        ours = [end for _ in range(4) for end in socket.socketpair(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)]
        os.close(0)
        db.execute("{INSERT}")
        assert db.execute("{COUNT}").fetchall() == [(2,)] and not select.select(ours, [], [], 0)[0]
        assert os.dup(1) == 0 and not os.get_inheritable(ours[-1].fileno() + 1)
        """, uri(new_database(single())))


# ---- several nodes ----


def test_a_tenant_learns_the_members_and_follows_the_leader():
    with Cluster(3) as c:
        leader, follower = c.leader(), c.followers()[0]
        name, path = new_tenant(follower)
        wait_for("the end of the test's login", lambda: not serves(follower, name))
        with Program(follower) as p:
            p.connect(path + "&nodes=any").execute(INSERT)
            assert serves(follower, name) and not serves(leader, name)
            db = p.connect(path)
            db.execute(INSERT)
            assert serves(leader, name)
            follower.kill()
            leader.stop()
            leader.start()
            db.execute(INSERT)
            assert db.value(COUNT) == 3


def test_a_snapshot_and_a_commit_survive_the_only_given_node():
    with Cluster(3) as c, Proxy(leader := c.leader()) as proxy, Program([proxy]) as p:
        name = new_database(leader)
        leader.call("SQL.EXEC", "DATABASE", name, FILL.format(100))
        reader, writer = p.connect(uri(name)), p.connect(uri(name))
        reader.script("BEGIN; SELECT * FROM sqlite_schema")
        proxy.faults = [lambda: leader.kill() and None]
        writer.execute(INSERT)
        assert not leader.alive() and (reader.value(COUNT), writer.value(COUNT)) == (100, 101)


def test_a_frozen_leader_is_left_before_the_timeout():
    with Cluster(3) as c, Program(leader := c.leader()) as p:
        db = p.connect(uri(new_database(leader), timeout=3600000))
        db.script(f"BEGIN IMMEDIATE; {INSERT}")
        leader.pause()
        db.execute("COMMIT")
        db.execute(INSERT)
        leader.resume()
        c.same_digest()
        assert db.value(COUNT) == 2


def test_a_leader_that_is_cut_off_is_left():
    only_in_full()
    c = Cluster(3)
    with Relays(c) as relays, c, Program(leader := c.leader()) as p:
        db = p.connect(uri(new_database(leader)))
        db.script(f"BEGIN IMMEDIATE; {INSERT}")
        relays.isolate(leader)
        db.execute("COMMIT")
        relays.heal()
        assert db.value(COUNT) == 1


def test_a_transaction_that_begins_with_the_writer_passes_the_read_gate():
    """A leader without a majority still grants the lock until it steps down."""
    with Cluster(2) as c, Program(leader := c.leader(), HOLDFAST_SQLITE_NODES="given") as p:
        path = uri(new_database(leader), begin="immediate")
        p.connect(path).execute(INSERT)
        db = p.connect(path + "&timeout=1500")
        assert db.value(COUNT) == 1
        db.execute("BEGIN")
        c.followers()[0].kill()
        fails(db, COUNT, sqlite3.SQLITE_ABORT, "unavailable")


def test_a_pooled_socket_does_not_keep_a_lower_read_level():
    """R719"""
    with Cluster(2) as c, Program(follower := c.followers()[0], HOLDFAST_SQLITE_NODES="given") as p:
        name = new_database(follower)
        strict, session, bounded, eventual = (p.connect(uri(name, consistency=level, timeout=1500))
                                              for level in ("linearizable", "session", "bounded:600000", "eventual"))
        assert session.value(COUNT) == bounded.value(COUNT) == 0
        next(node for node in c.nodes if node is not follower).kill()
        assert session.value(COUNT) == bounded.value(COUNT) == eventual.value(COUNT) == 0
        fails(strict, COUNT, ABORTED, "unavailable")
        assert eventual.value(COUNT) == 0
        fails(session, COUNT, ABORTED, "unavailable")  # its socket is gone, and with it what it has seen


def test_a_tenant_reaches_the_leader_of_its_shard():
    with Sharded(2, 1) as c, Program(first := c.leader_of(0)[0]) as p:
        name = tenants.name_in(c, 1)
        tenants.create(first, name)
        p.connect(uri(user=name, password=tenants.password_of(name))).script(f"CREATE TABLE t(a); {INSERT}")
        assert serves(c.leader_of(1)[0], name)
        for shard in (0, 1):
            leader = first.call("SQL.PAGES", "NODES", c.key_in(shard))[3]
            assert leader.decode() == f"127.0.0.1:{c.leader_of(shard)[0].port}"


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
