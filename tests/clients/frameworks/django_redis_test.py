"""Django's cache with django-redis, written at one node and read at another. Usage: django_redis_test.py PORT..."""
import sys

from django.conf import settings
from django.core.cache import caches


def main():
    settings.configure(CACHES={str(i): {"BACKEND": "django_redis.cache.RedisCache",
                                        "LOCATION": f"redis://127.0.0.1:{port}"}
                               for i, port in enumerate(sys.argv[1:])})
    nodes = [caches[name] for name in settings.CACHES]
    pages = {f"page:{n}": n for n in range(20)}
    for turn in range(30):
        writer, reader = nodes[turn % len(nodes)], nodes[(turn + 1) % len(nodes)]
        writer.clear()
        writer.set_many({**pages, "visits": 0})
        assert reader.get_many(pages) == pages
        with writer.lock("lock"):
            assert reader.incr("visits") == 1
        writer.delete_many(list(pages)[:5])
        assert writer.delete_pattern("page:*") == 15
        assert reader.keys("*") == ["visits"]
    print("django-redis: many keys at once, patterns, a counter and a lock")


if __name__ == "__main__":
    main()
