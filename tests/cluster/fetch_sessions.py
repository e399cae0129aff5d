"""A consumer's side of a fetch session (KIP-227), built on kafka_wire.py."""
import collections
import itertools

from kafka_wire import FETCH, LAYOUTS, Kafka, records_of

NOT_FOUND, BAD_EPOCH = 70, 71
MIB = 1 << 20

Result = collections.namedtuple("Result", "error end stable first aborted data")


def offsets_in(result):
    return [offset for offset, _, _ in records_of(result.data)]


def by_topic(items):
    """From [(topic, value)] to [(topic, [value])], in the same order."""
    return [(topic, [value for _, value in run]) for topic, run in itertools.groupby(items, lambda item: item[0])]


class Session:
    """`positions` is {(topic, partition): offset}, and a request contains its differences from the previous one.
    With is_full, each request lists all positions and asks for no session."""

    def __init__(self, kafka, positions=(), version=12, is_full=False):
        self.kafka = kafka if isinstance(kafka, Kafka) else Kafka(kafka.kafka_port)
        self.positions, self.version, self.sent = dict(positions), version, {}
        self.id, self.epoch, self.error = 0, -1 if is_full else 0, 0

    def send(self, wait_ms=0, bytes_min=1, bytes_max=16 * MIB, is_committed=False, rack=""):
        known, v = self.sent if self.epoch > 0 else {}, self.version
        changed = [(topic, (index, *[-1] * (v >= 9), offset, *[-1] * (v >= 12), -1, MIB))
                   for (topic, index), offset in self.positions.items() if known.get((topic, index)) != offset]
        forgotten = [key for key in known if key not in self.positions]
        self.sent = dict(self.positions)
        self.kafka.send(FETCH, v, LAYOUTS[FETCH, v][1], (-1, wait_ms, bytes_min, bytes_max, is_committed, self.id,
                                                         self.epoch, by_topic(changed), by_topic(forgotten),
                                                         *[rack] * (v >= 11)))

    def receive(self):
        """{(topic, partition): Result} in the order of the response. After an error, the next request is full."""
        _, self.error, session, topics = self.kafka.receive(LAYOUTS[FETCH, self.version][2])
        listed = [((topic, p[0]), Result(*p[1:6], p[-1])) for topic, partitions in topics for p in partitions]
        results = dict(listed)
        if self.error != 0:
            assert session == 0 and not listed
            self.epoch = 0
        elif self.epoch > 0:
            assert session == self.id and len(results) == len(listed) and set(results) <= set(self.sent)
            self.epoch += 1
        else:
            assert [key for key, _ in listed] == list(self.sent) and (self.epoch == 0 or session == 0)
            self.id, self.epoch = session, 1 if session != 0 else self.epoch
        return results

    def fetch(self, **options):
        self.send(**options)
        return self.receive()

    def consume(self, results):
        """Moves the positions past the records, and returns {(topic, partition): [offset]} of those that have any."""
        got = {key: offsets for key, result in results.items() if (offsets := offsets_in(result))}
        self.positions.update((key, offsets[-1] + 1) for key, offsets in got.items())
        return got

    def poll(self, **options):
        results = self.fetch(**options)
        assert self.error == 0 and not any(result.error for result in results.values()), (self.error, results)
        return self.consume(results)


def from_start(topic, n):
    return {(topic, index): 0 for index in range(n)}
