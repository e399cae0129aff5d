"""The Django application of sqlite_extension.py, with the input and output of sqlite_load.c.
An operation is one call of the WSGI application, whose page has ten queries and one insert.

  sqlite_django.py create|autocommit|atomic DATABASE     DATABASE is the value of DATABASES["default"] in JSON"""
import json
import random
import sys
import time
import wsgiref.util
from typing import Any

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, models, transaction
from django.http import HttpResponse
from django.template import Context, Engine
from django.test.utils import CaptureQueriesContext
from django.urls import path

MODE, DATABASE = sys.argv[1], json.loads(sys.argv[2])
AUTHORS, ARTICLES, COMMENTS = 200, 2000, 10000
settings.configure(DATABASES={"default": {**DATABASE, "CONN_MAX_AGE": None, "ATOMIC_REQUESTS": MODE == "atomic"}},
                   ROOT_URLCONF=__name__, SECRET_KEY="unused", DEBUG_PROPAGATE_EXCEPTIONS=True)
APPLICATION = get_wsgi_application()
TEMPLATE = Engine().from_string("{% for row in rows %}<p>{{ row.text }}</p>{% endfor %}{{ facts }}")


class Row(models.Model):
    text = models.TextField(default="x" * 100)

    class Meta:
        abstract, app_label = True, "blog"


class Author(Row):
    pass


class Article(Row):
    author = models.ForeignKey(Author, models.CASCADE)


class Comment(Row):
    article = models.ForeignKey(Article, models.CASCADE)
    author = models.ForeignKey(Author, models.CASCADE)


class Visit(Row):
    article = models.ForeignKey(Article, models.CASCADE)


def show_article(_: Any, number: int) -> HttpResponse:
    reader, article = Author.objects.get(pk=number * 7 % AUTHORS), Article.objects.get(pk=number)
    rows = [reader, article, article.author,
            Article.objects.filter(pk__lt=number).last(), Article.objects.filter(pk__gt=number).first(),
            *Comment.objects.filter(article=article).select_related("author"),
            *Article.objects.filter(author=article.author)[:5], *Article.objects.order_by("-pk")[:5]]
    facts = Comment.objects.filter(author=reader).count(), Article.objects.filter(author=reader).exists()
    Visit.objects.create(article=article)
    return HttpResponse(TEMPLATE.render(Context({"rows": rows, "facts": facts})))


urlpatterns = [path("<int:number>", show_article)]


def request() -> None:
    environ = {"PATH_INFO": f"/{random.randrange(ARTICLES)}"}
    wsgiref.util.setup_testing_defaults(environ)
    response = APPLICATION(environ, lambda *_: None)
    assert response.status_code == 200
    response.close()


def create() -> None:
    with connection.schema_editor() as editor:
        for model in Author, Article, Comment, Visit:
            editor.create_model(model)
    with transaction.atomic():
        Author.objects.bulk_create(Author(pk=i) for i in range(AUTHORS))
        Article.objects.bulk_create(Article(pk=i, author_id=i % AUTHORS) for i in range(ARTICLES))
        Comment.objects.bulk_create(Comment(article_id=i % ARTICLES, author_id=i % AUTHORS) for i in range(COMMENTS))
    connection.cursor().execute("ANALYZE")
    with CaptureQueriesContext(connection) as queries:
        request()
    assert [query["sql"].split()[0] for query in queries] == ["SELECT"] * 10 + ["INSERT"]


def main() -> None:
    if connection.vendor == "sqlite":
        connection.cursor().executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")
        connection._start_transaction_under_autocommit = lambda: connection.cursor().execute("BEGIN IMMEDIATE")
    if MODE != "create":  # fills the caches, as in a process that has run for some time
        for model in Author, Article, Comment:
            model.objects.filter(text="").count()
    for line in sys.stdin:
        at_ns = [time.monotonic_ns()]
        while len(at_ns) == 1 or at_ns[-1] - at_ns[0] < float(line) * 1e9:
            (create if MODE == "create" else request)()
            at_ns.append(time.monotonic_ns())
        print(*(end - start for start, end in zip(at_ns, at_ns[1:])), flush=True)


if __name__ == "__main__":
    main()
