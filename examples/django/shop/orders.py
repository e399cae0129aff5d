"""Each change of an order commits with its event, its task and the invalidation of the cache. All can be repeated."""
import uuid
from typing import Any

from django.core.cache import cache
from django.db import transaction
from django.db.models import Count, Q, Sum

from .commit import app, command, enqueue
from .models import Order


def changed(order_id: str, event: str) -> None:
    command("HF.PRODUCE", "orders", "KEY", order_id, "VALUE", event)
    command("DEL", cache.make_key("generation"))


def place(order_id: str, cents: int) -> None:
    with transaction.atomic():
        if not Order.objects.filter(id=order_id).exists():
            changed(order_id, "placed")
            enqueue("ship", order_id)
            Order.objects.create(id=order_id, cents=cents)


@app.task(name="ship")  # type: ignore[misc]
def ship(order_id: str) -> None:
    with transaction.atomic():
        if Order.objects.filter(id=order_id, is_shipped=False).update(is_shipped=True):
            changed(order_id, "shipped")


@app.task(name="sweep")  # type: ignore[misc]
def sweep() -> None:
    """Celery loses a task if its worker or its connection fails at the wrong moment."""
    for order in Order.objects.filter(is_shipped=False):
        ship(order.id)


def totals() -> Any:
    """A result that is computed during a change is stored under a generation that no later request uses."""
    generation = cache.get_or_set("generation", uuid.uuid4().hex)
    return cache.get_or_set(f"totals:{generation}", lambda: Order.objects.aggregate(
        orders=Count("id"), shipped=Count("id", filter=Q(is_shipped=True)), cents=Sum("cents")))
