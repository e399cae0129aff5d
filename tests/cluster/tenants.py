"""Creates tenants, and connects as their users."""
import itertools

from harness import wait_for
from kafka_wire import Kafka
from shards import parse_slots, slot_of

SASL_HANDSHAKE, SASL_AUTHENTICATE = 17, 36


def password_of(name):
    return f"secret-of-{name}"


def create(node, name, *limits):
    """Returns the id of the realm."""
    return node.call("HF.TENANT", "CREATE", name, password_of(name), *limits)


def login(node, name, protocol=2):
    """Returns a connection as the user of a tenant, once the node knows that user."""
    conn = node.conn()
    wait_for(f"the user {name}", lambda: conn.call("ACL", "GETUSER", name))
    conn.call("HELLO", protocol, "AUTH", name, password_of(name))
    return conn


def kafka_login(node, name):
    kafka = Kafka(node.kafka_port)
    assert kafka.ask(SASL_HANDSHAKE, 1, "PLAIN")[0] == 0
    assert kafka.ask(SASL_AUTHENTICATE, 1, f"\0{name}\0{password_of(name)}".encode())[0] == 0
    return kafka


def fields_of(row):
    words = [word.decode() if isinstance(word, bytes) else word for word in row]
    return dict(zip(words[::2], words[1::2]))


def info(node, name):
    row = node.call("HF.TENANT", "INFO", name)
    return row and fields_of(row)


def listing(node, *options):
    return [fields_of(row) for row in node.call("HF.TENANT", "LIST", *options)]


def staged(node, name):
    """Returns the id of a new hidden realm, and a connection that is bound to it."""
    conn = node.conn()
    realm = conn.call("HF.TENANT", "STAGE", name)
    conn.call("HF.TENANT", "USE", name, "REALM", realm)
    return realm, conn


def switch(node, name, realm, conn):
    """Makes the result of `staged` live."""
    receipt, old = conn.call("HF.TENANT", "COMPLETE"), info(node, name)["realm"]
    node.call("HF.TENANT", "SWITCH", name, old, realm, receipt, *([] if old else [password_of(name)]))


def name_with_slot(slots, prefix="t"):
    return next(name for name in (f"{prefix}{i}" for i in itertools.count()) if slot_of(name) in slots)


def name_in(cluster, shard, prefix="t"):
    """Returns a name for a tenant in this shard."""
    return name_with_slot(set(parse_slots(cluster.listing()["shards"][shard]["slots"])), prefix)
