"""HF_TEST_TENANT=NAME runs a suite inside a tenant.

Each cluster gets that tenant, and its nodes treat a client without a login as the tenant's user (HOLDFAST_LOGIN_AS, in
builds with crash points). The programs under test therefore need no change. The root must still be empty at the end."""
import os

NAME = os.environ.get("HF_TEST_TENANT")
PASSWORD = "secret"
OPERATOR = ("default", "any")  # this user has no password

# Node.call sends these as the operator. Connections that a test opens itself are the tenant's.
ADMINISTRATION = {"ACL", "CLIENT", "CONFIG", "HF.MEMBER", "HF.SHARD", "HF.TENANT", "HF.TRANSFER", "INFO",
                  "SQL.DATABASE"}

# The tests that are omitted, by a part of their name, and what they use that a tenant does not have.
ONLY_IN_THE_ROOT = {
    "clients_that_follow_the_leader": "the cluster port",
    "clients_of_a_tenant": "the administration of tenants",
    "before_the_sentinels": "the addresses of the other Sentinel ports",
    "leave_a_leader_that_is_cut_off": "the addresses of the other Sentinel ports",
    "the_order_pipeline": "a cluster of its own",
    "a_user_is_managed": "the administration of users",
    "reaches_a_named_database": "named databases",
    "drizzle_in_two_tenants": "the administration of tenants",
}


def can_run(test):
    return not NAME or not any(part in test for part in ONLY_IN_THE_ROOT)


def call(conn, *words):
    """Runs a command on a new connection."""
    if words[0] in ADMINISTRATION:
        if words[:3] == ("CONFIG", "SET", "notify-keyspace-events"):
            return conn.call(*words)
        conn.call("AUTH", *OPERATOR)
        if words[0] == "SQL.DATABASE":
            conn.call("HF.TENANT", "USE", NAME)
        if words == ("CLIENT", "KILL", "USER", "default"):
            words = (*words[:3], NAME)
    return conn.call(*words)


def options_of_tool(words):
    return ["--user", OPERATOR[0], "--password", OPERATOR[1]] if NAME and "--server" in words else []


def check_empty_root(conn):
    assert conn.call("ACL", "WHOAMI") == NAME.encode()
    conn.call("AUTH", *OPERATOR)
    found = [conn.call("KEYS", "*"), conn.call("FUNCTION", "LIST"), conn.call("HF.TOPIC", "LIST"),
             conn.call("HF.GROUP", "LIST"), conn.call("SQL.QUERY", "SELECT name FROM sqlite_schema")[3]]
    assert not any(found), f"the test has left its tenant: {found}"
