"""A Django site whose sessions and cache are in django-redis. An operation is one call of the WSGI application, by one
of 200 visitors. Of ten pages, six are articles, three come whole from the cache, and one changes the session.
Usage: django_site.py PORT"""
import random
import sys
import time
import wsgiref.util
from typing import Any

from django.conf import settings
from django.core.cache import cache
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path
from django.views.decorators.cache import cache_page

VISITORS, ARTICLES = 200, 100
settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache",
                                       "LOCATION": f"redis://127.0.0.1:{sys.argv[1]}"}},
                   SESSION_ENGINE="django.contrib.sessions.backends.cache",
                   MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"], ALLOWED_HOSTS=["*"],
                   ROOT_URLCONF=__name__, SECRET_KEY="unused", DEBUG_PROPAGATE_EXCEPTIONS=True)
APPLICATION = get_wsgi_application()


def article(request: Any, number: int) -> HttpResponse:
    text = cache.get_or_set(f"article:{number}", "x" * 5000)
    teasers = cache.get_many([f"article:{(number + i) % ARTICLES}" for i in range(1, 4)])
    cache.add(f"views:{number}", 0)  # the usual form of a counter, because incr fails without the key
    return HttpResponse(f"{text} {len(teasers)} {cache.incr(f'views:{number}')} {request.session.get('cart')}")


@cache_page(60)
def listing(_request: Any, number: int) -> HttpResponse:
    return HttpResponse(str(number) * 5000)


def buy(request: Any, number: int) -> HttpResponse:
    request.session["cart"] = [*request.session.get("cart", [])[-9:], number]
    return HttpResponse()


urlpatterns = [path(f"{view.__name__}/<int:number>", view) for view in (article, listing, buy)]
cookies: dict[int, str] = {}


def visit() -> None:
    visitor = random.randrange(VISITORS)
    view = random.choices(["article", "listing", "buy"], [6, 3, 1])[0] if visitor in cookies else "buy"
    environ = {"PATH_INFO": f"/{view}/{random.randrange(ARTICLES)}", "HTTP_COOKIE": cookies.get(visitor, "")}
    wsgiref.util.setup_testing_defaults(environ)
    response = APPLICATION(environ, lambda *_: None)
    assert response.status_code == 200
    if "sessionid" in response.cookies:
        cookies[visitor] = f"sessionid={response.cookies['sessionid'].value}"
    response.close()


def main() -> None:
    for line in sys.stdin:
        end, n = time.monotonic() + float(line), 0
        while len(cookies) < VISITORS or time.monotonic() < end:
            visit()
            n += 1
        print(n, flush=True)


if __name__ == "__main__":
    main()
