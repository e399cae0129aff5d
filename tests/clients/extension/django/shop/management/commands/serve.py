import sys

from django.core.management import BaseCommand
from django.db import Error

from shop.orders import may_have_committed, order


class Command(BaseCommand):
    def handle(self, **_):
        for line in sys.stdin:
            try:
                order(line.strip() or None)
                print("ok", flush=True)
            except Error as error:
                print("unknown" if may_have_committed(error) else "failed", repr(error), flush=True)
