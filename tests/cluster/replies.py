"""Sends commands to a connection or a node and interprets the replies."""
import contextlib

from harness import Conn, ReplyError


def error_raised_by(function, *args):
    """The text of the ReplyError that the function must raise."""
    try:
        reply = function(*args)
    except ReplyError as e:
        return str(e)
    raise AssertionError(f"{args!r:.200} returned {reply!r:.200}")


def error_of(conn, *words):
    """The text of the error that the command must return."""
    return error_raised_by(conn.call, *words)


def error_if_any(function, *args):
    """The text of the ReplyError that the function raises, or "" if it succeeds."""
    try:
        function(*args)
    except ReplyError as e:
        return str(e)
    return ""


def pipeline(conn, *commands):
    """Sends the commands in one write. Returns the replies, errors included."""
    conn.raw(b"".join(Conn.encode(*words) for words in commands))
    return [conn.read() for _ in commands]


def outcomes(conn, *commands):
    """As pipeline, with the text of each error."""
    return [str(reply) if isinstance(reply, ReplyError) else reply for reply in pipeline(conn, *commands)]


def checked_pipeline(conn, commands):
    replies = pipeline(conn, *commands)
    errors = [reply for reply in replies if isinstance(reply, ReplyError)]
    assert not errors, errors[:5]
    return replies


def write_all(node, commands):
    """Runs any number of commands, which must succeed."""
    commands = list(commands)
    with contextlib.closing(node.conn()) as conn:
        for start in range(0, len(commands), 200):
            checked_pipeline(conn, commands[start:start + 200])


def outcome(conn, *words):
    """The reply, or the text of the error."""
    try:
        return conn.call(*words)
    except ReplyError as e:
        return str(e)


def answer(conn, *words):
    """The reply, which may be a ReplyError."""
    conn.send(*words)
    return conn.read()


def in_multi(conn, *commands):
    conn.call("MULTI")
    for words in commands:
        conn.call(*words)
    return answer(conn, "EXEC")


def txn_branch(commands):
    return [len(commands), *(word for words in commands for word in (len(words), *words))]


def aborts(reply, number, name, error):
    start = f"EXECABORT Transaction discarded because command {number} ({name}) failed: {error}"
    assert isinstance(reply, ReplyError) and str(reply).startswith(start), reply


def as_map(flat):
    return {k.decode(): v.decode() if isinstance(v, bytes) else v for k, v in zip(flat[::2], flat[1::2])}


def as_raw_map(flat):
    """As as_map, without decoding the values."""
    return {k.decode(): v for k, v in zip(flat[::2], flat[1::2])}


def done(node, *words):
    answer = node.call(*words)
    assert isinstance(answer, str) and answer.startswith("OK"), answer
    return answer


def rows(conn, statement, *args):
    return conn.call("SQL.QUERY", statement, *args)[3]


def execute_in(conn, database, statement):
    return conn.call("SQL.EXEC", "DATABASE", database, statement)[3]


def subscribe(node, *words):
    client = node.conn()
    client.call(*words)
    return client


def connect_as(node, *credentials):
    conn = node.conn()
    assert conn.call("AUTH", *credentials) == "OK"
    return conn


def new_user(admin, node, name, *rules):
    admin.call("ACL", "SETUSER", name, "on", ">password", *rules)
    return connect_as(node, name, "password")
