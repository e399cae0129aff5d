"""The librdkafka clients of test_upgrade_load.py, which need another interpreter. An idempotent producer writes numbers
to `source`, and a member of a group copies them to `copy` in transactions, some of which it aborts.
Each line of the input is answered with the number of commits. At its end, both topics must have each number once.
Usage: upgrade_kafka.py ADDRESSES USER PASSWORD PARTITIONS"""
import itertools
import os
import sys
import threading
import traceback

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

ADDRESSES, USER, PASSWORD, PARTITIONS = *sys.argv[1:4], int(sys.argv[4])
CONFIG = {"bootstrap.servers": ADDRESSES, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256",
          "sasl.username": USER, "sasl.password": PASSWORD, "reconnect.backoff.max.ms": 500, "log_level": 0}
CONSUMER = {**CONFIG, "auto.offset.reset": "earliest", "enable.auto.commit": False, "isolation.level": "read_committed"}
INTERVAL = 0.05


def retrying(call, *args):
    while True:
        try:
            return call(*args)
        except KafkaException as e:
            if not e.args[0].retriable():
                raise


def receive(consumer):
    messages = consumer.consume(100, 0.2)
    assert not any(m.error() for m in messages), [m.error() for m in messages]
    return messages


class Clients:
    def __init__(self):
        self.stopping, self.produced, self.copied, self.commits = threading.Event(), None, 0, 0

    def produce(self):
        producer, outcomes, n = Producer({**CONFIG, "enable.idempotence": True}), [], 0
        while not self.stopping.wait(INTERVAL):
            producer.produce("source", str(n), partition=n % PARTITIONS, on_delivery=lambda e, _: outcomes.append(e))
            producer.poll(0)
            n += 1
        producer.flush()
        assert outcomes == [None] * n, [e for e in outcomes if e]
        self.produced = n

    def copy(self):
        """The member never rewinds, so the upgrade must neither abort a transaction nor expel the member."""
        consumer = Consumer({**CONSUMER, "group.id": "copier"})
        consumer.subscribe(["source"])
        producer = Producer({**CONFIG, "transactional.id": "copier", "transaction.timeout.ms": 300000})
        retrying(producer.init_transactions)
        while self.copied != self.produced:
            messages = receive(consumer)
            if not messages:
                continue
            ends = {m.partition(): TopicPartition("source", m.partition(), m.offset() + 1) for m in messages}
            for end in [producer.abort_transaction] * (self.commits % 3 == 0) + [producer.commit_transaction]:
                producer.begin_transaction()
                for m in messages:
                    producer.produce("copy", m.value(), partition=m.partition())
                retrying(producer.send_offsets_to_transaction, list(ends.values()), consumer.consumer_group_metadata())
                producer.flush()
                retrying(end)
            self.copied += len(messages)
            self.commits += 1
        assert sum(p.offset for p in consumer.committed(consumer.assignment())) == self.produced
        consumer.close()

    def check(self, group):
        """Reads both topics with the consumer group protocol, until it has all records."""
        consumer = Consumer({**CONSUMER, "group.id": group, "group.protocol": "consumer"})
        consumer.subscribe(["source", "copy"])
        expected = {(topic, p): itertools.count(p, PARTITIONS) for topic in ("source", "copy")
                    for p in range(PARTITIONS)}
        n = 0
        while self.produced is None or n < 2 * self.produced:
            for m in receive(consumer):
                assert int(m.value()) == next(expected[m.topic(), m.partition()]), (m.topic(), m.offset(), m.value())
                n += 1
        consumer.close()


def exit_at_failure(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main():
    threading.excepthook = exit_at_failure
    clients = Clients()
    threads = [threading.Thread(target=run) for run in (clients.produce, clients.copy, lambda: clients.check("early"))]
    for thread in threads:
        thread.start()
    for _ in sys.stdin:
        print(clients.commits, flush=True)
    clients.stopping.set()
    for thread in threads:
        thread.join()
    clients.check("late")
    print(f"{clients.produced} records in {clients.commits} transactions")


if __name__ == "__main__":
    main()
