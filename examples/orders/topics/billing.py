"""Turns each order into one invoice, with Kafka's transactions. Usage: billing.py NAME KAFKA-HOST:PORT..."""
import json
import sys
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message, Producer


def until_done(call: Callable[[], Any]) -> None:
    while True:
        try:
            call()
            return
        except KafkaException as exception:
            if not exception.args[0].retriable():
                raise


def bill(consumer: Consumer, producer: Producer, orders: list[Message]) -> None:
    """The invoices and the consumer's offsets become visible together, or not at all."""
    producer.begin_transaction()
    for order in orders:
        details = json.loads(order.value())
        invoice = {"item": details["item"], "amount": details["price"]}
        producer.produce("invoices", json.dumps(invoice), order.key())
    offsets = consumer.position(consumer.assignment())
    until_done(lambda: producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata()))
    until_done(producer.commit_transaction)


def rewind(consumer: Consumer) -> None:
    for partition in consumer.committed(consumer.assignment()):
        partition.offset = max(partition.offset, 0)
        consumer.seek(partition)


def main() -> None:
    name, *addresses = sys.argv[1:]
    common: dict[str, Any] = {"bootstrap.servers": ",".join(addresses), "log_level": 2}
    producer = Producer({**common, "transactional.id": name})
    until_done(producer.init_transactions)  # aborts what an earlier process of this name has left open
    consumer = Consumer({**common, "group.id": "billing", "group.instance.id": name, "enable.auto.commit": False,
                         "auto.offset.reset": "earliest"})
    taken: list[Message] = []
    consumer.subscribe(["orders"], on_revoke=lambda *_: taken.clear())  # their next owner reads them again
    while True:
        message = consumer.poll(0.05)
        if message is not None and not message.error():
            taken.append(message)
        if taken and (message is None or len(taken) == 20):
            try:
                bill(consumer, producer, taken)
            except KafkaException as exception:
                if not exception.args[0].txn_requires_abort():
                    raise
                until_done(producer.abort_transaction)
                rewind(consumer)
            taken.clear()


main()
