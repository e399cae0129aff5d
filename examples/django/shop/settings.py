"""The database, the cache and the queue use the login and the nodes that `holdfast exec` provides."""
import itertools
import os
from typing import Any
from urllib.parse import quote

import redis

NODES = os.environ["HOLDFAST_SERVER"].split(",")
LOGIN = ":".join(quote(os.environ[name], safe="") for name in ("HOLDFAST_USER", "HOLDFAST_PASSWORD"))


class AnyNode(redis.Connection):  # type: ignore[misc]
    """Each connection tries the next node, because a frozen one accepts it too. With a load balancer, the default class
    is sufficient."""
    nodes = itertools.cycle(NODES)

    def _connect(self) -> Any:
        for node in itertools.islice(self.nodes, len(NODES)):
            self.host, port = node.rsplit(":", 1)
            self.port = int(port)
            try:
                return super()._connect()
            except OSError:
                continue
        raise OSError("no node accepts connections")


DATABASES = {"default": {
    "ENGINE": "django.db.backends.sqlite3",
    "NAME": "file:default?vfs=holdfast&begin=immediate",
    "OPTIONS": {"timeout": 30},
}}
CACHES = {"default": {
    "BACKEND": "django_redis.cache.RedisCache",
    "LOCATION": f"redis://{LOGIN}@{NODES[0]}",
    "OPTIONS": {"CONNECTION_POOL_KWARGS": {"connection_class": AnyNode},
                "SOCKET_CONNECT_TIMEOUT": 2, "SOCKET_TIMEOUT": 2},
}}
CELERY_BROKER_URL = [f"redis://{LOGIN}@{node}" for node in NODES]
CELERY_BROKER_TRANSPORT_OPTIONS = {"socket_connect_timeout": 2, "socket_timeout": 10}
CELERY_BEAT_SCHEDULER = "celery.beat.Scheduler"  # it needs no file
CELERY_BEAT_SCHEDULE = {"sweep": {"task": "sweep", "schedule": float(os.environ.get("SWEEP_SECONDS", 60))}}
CELERY_IMPORTS = ["shop.orders"]

SECRET_KEY = os.urandom(32).hex()  # the example signs nothing
ALLOWED_HOSTS = ["127.0.0.1"]
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.views"
