"""Python's sqlite3 in each of its modes, Django and SQLAlchemy. See test_extension_drivers.py."""
import sqlite3
import sys
from functools import partial

connect = partial(sqlite3.connect, "shop.db")


def verbs_of(execute, scope=None, **others):
    def block(*statements):
        with scope():
            for sql in statements:
                execute(sql)

    return {"run": lambda sql: execute(sql).close(), "one": lambda sql: int(execute(sql).fetchone() is not None),
            "all": lambda sql: len(execute(sql).fetchall()), "block": block, **others}


def implicit(db):
    return verbs_of(db.execute, lambda: db, begin=lambda: None, commit=db.commit, rollback=db.rollback)


def switched():
    """The connection reads outside a transaction first."""
    db = connect()
    db.execute("SELECT count(*) FROM sqlite_schema").fetchall()
    db.autocommit = False
    return implicit(db)


def explicit(db):
    return verbs_of(db.execute, **{word: partial(db.execute, word) for word in ("begin", "commit", "rollback")})


def django():
    from django import setup
    from django.conf import settings
    from django.db import connection, transaction

    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.db"}})
    setup()
    return verbs_of(lambda sql: connection.cursor().execute(sql), transaction.atomic)


def sqlalchemy():
    from sqlalchemy import create_engine, event, orm, pool, text

    engine = create_engine("sqlite:///shop.db", connect_args={"isolation_level": None}, poolclass=pool.QueuePool)
    event.listen(engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN IMMEDIATE"))
    session = orm.Session(engine)
    return verbs_of(lambda sql: session.execute(text(sql)), session.begin, begin=lambda: None, commit=session.commit,
                    rollback=session.rollback)


verbs = {"legacy": lambda: implicit(connect()), "isolation_none": lambda: explicit(connect(isolation_level=None)),
         "autocommit_true": lambda: explicit(connect(autocommit=True)),
         "autocommit_false": lambda: implicit(connect(autocommit=False)), "autocommit_switched": switched,
         "django": django, "sqlalchemy": sqlalchemy}[sys.argv[1]]()
for line in sys.stdin:
    verb, *statements = line.rstrip("\n").split("\t")
    act = verbs[verb]
    try:
        n_rows = act(*statements)
        print("ok", n_rows if isinstance(n_rows, int) else 0, flush=True)
    except Exception as error:
        print("error", repr(error), flush=True)
