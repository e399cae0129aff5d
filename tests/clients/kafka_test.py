"""A producer or a consumer with the default settings of a Python library; see test_kafka.py for what they print.
Run: kafka_test.py confluent|confluent-idempotent|kafka-python produce|consume BOOTSTRAP TOPIC [GROUP]"""
import os
import sys

library, role, bootstrap, topic = sys.argv[1:5]
group = sys.argv[-1]


def say(*words):
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


def produce_with_confluent():
    from confluent_kafka import Producer
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": library.endswith("idempotent")})
    for value in map(str.strip, sys.stdin):
        producer.produce(topic, value, value, on_delivery=lambda e, m: say("failed" if e else "acked", int(m.value())))
        producer.poll(0)
    producer.flush()


def consume_with_confluent():
    from confluent_kafka import Consumer
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic], on_assign=lambda *_: say("assigned"))
    while True:
        m = consumer.poll()
        if m.error():
            say("error", m.error())
        else:
            say("got", m.partition(), m.offset(), int(m.value()))


def produce_with_kafka_python():
    from kafka import KafkaProducer
    producer = KafkaProducer(bootstrap_servers=bootstrap)
    for value in map(str.strip, sys.stdin):
        future = producer.send(topic, value.encode(), value.encode())
        future.add_callback(lambda n, _: say("acked", n), int(value))
        future.add_errback(lambda n, _: say("failed", n), int(value))
    producer.close()


def consume_with_kafka_python():
    from kafka import ConsumerRebalanceListener, KafkaConsumer

    class Listener(ConsumerRebalanceListener):
        def on_partitions_revoked(self, revoked):
            pass

        def on_partitions_assigned(self, assigned):
            if assigned:  # it may join before it has the topic's metadata
                say("assigned")
    consumer = KafkaConsumer(bootstrap_servers=bootstrap, group_id=group, auto_offset_reset="earliest")
    consumer.subscribe([topic], listener=Listener())
    # The iterator would return a record twice if it held two responses for one offset; poll() discards the second.
    while True:
        for records in consumer.poll(1000).values():
            for m in records:
                say("got", m.partition, m.offset, int(m.value))


globals()[f"{role}_with_{'kafka_python' if library == 'kafka-python' else 'confluent'}"]()
