"""A worker for orders: reserve, charge, wait, ship. With --buggy, it crashes on the card "malformed"."""
import os
import signal
import sys

from cluster import Cluster
from workflow import Attempt, Next, Workflow

TOTALS = "{workflow}:totals"


def call_payment_provider(card: str, attempt: int, idempotency_key: str) -> str:
    """A simulation. The call can be repeated, so a real provider needs the key to detect duplicates."""
    if card == "flaky" and attempt < 3:
        raise TimeoutError("the payment provider did not respond")
    if card == "malformed" and "--buggy" in sys.argv:
        os.kill(os.getpid(), signal.SIGKILL)
    return f"receipt-{idempotency_key}"


def reserve(order: Attempt) -> Next:
    order.write("HINCRBY", TOTALS, "reserved", 1)
    return Next("charge")


def charge(order: Attempt) -> Next:
    order.data["receipt"] = call_payment_provider(order.data["card"], order.number, idempotency_key=order.id)
    order.write("HINCRBY", TOTALS, "charged", 1)
    return Next("ship", delay_ms=300)


def ship(order: Attempt) -> None:
    order.write("HINCRBY", TOTALS, "shipped", 1)


if __name__ == "__main__":
    Workflow(Cluster().require()).work({"reserve": reserve, "charge": charge, "ship": ship}, timeout_ms=500)
