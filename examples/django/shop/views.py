"""PUT /orders/ID with the price in cents, and GET /totals. A request that fails with status 500 can be repeated."""
from django.db import IntegrityError
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.urls import path
from django.views.decorators.http import require_http_methods

from . import orders


def put_order(request: HttpRequest, order_id: str) -> HttpResponse:
    try:
        orders.place(order_id, int(request.body))
    except (IntegrityError, OverflowError, ValueError) as error:
        return JsonResponse({"error": str(error)}, status=400)
    return JsonResponse({"id": order_id})


urlpatterns = [
    path("orders/<slug:order_id>", require_http_methods(["PUT"])(put_order)),
    path("totals", lambda request: JsonResponse(orders.totals())),
]
