"""Reads a topic with a Kafka client, and passes its records to the procedures of windows.sql."""
import json
import os
import pathlib
import sqlite3
import sys
from collections.abc import Collection
from typing import Any

from cluster import NODES, Cluster

try:
    import kafka
except ImportError:
    sys.exit("The module kafka is missing: apt-get install python3-kafka")

# `holdfast dev up` opens the Kafka port at the client port plus 2000.
BROKERS = (os.environ["KAFKA_BROKERS"].split(",") if "KAFKA_BROKERS" in os.environ else
           [f"{host}:{int(port) + 2000}" for host, port in (node.rsplit(":", 1) for node in NODES)])
BATCH = 5000  # records or deletions in one transaction
MAX_KEY = 1024  # bytes
MAX_TIME = 253_402_300_800_000  # the year 10000


class WindowsError(Exception):
    pass


def parse(value: bytes | None) -> tuple[int | None, str]:
    """Returns (time, key), or (None, reason) for a malformed record. Adapt this function to your records."""
    try:
        event = json.loads(value or b"")
        time, key = event["time"], event["key"]
    except (ValueError, RecursionError, LookupError, TypeError):
        return None, "not a JSON object with time and key"
    if type(time) is not int or not 0 <= time < MAX_TIME:
        return None, "time is not a number of milliseconds since 1970"
    # SQLite's JSON functions truncate a text at NUL, and a lone surrogate is not valid in UTF-8.
    if not isinstance(key, str) or "\0" in key or key.encode(errors="ignore")[:MAX_KEY].decode(errors="ignore") != key:
        return None, f"key is not a text of up to {MAX_KEY} bytes"
    return time, key


class Windows:
    def __init__(self, cluster: Cluster, topic: str):
        self.cluster, self.topic = cluster, topic

    def query(self, statement: str, *args: str | int, command: str = "SQL.QUERY") -> list[list[Any]]:
        types = ["TYPES", "".join("i" if isinstance(arg, int) else "t" for arg in args)] if args else []
        rows: list[list[Any]] = self.cluster.call(command, *types, statement, *args)[3]
        return rows

    def execute(self, statement: str, *args: str | int) -> None:
        self.query(statement, *args, command="SQL.EXEC")

    def load(self) -> None:
        statement = ""
        for line in pathlib.Path(__file__).with_name("windows.sql").read_text().splitlines(keepends=True):
            statement += line
            if sqlite3.complete_statement(statement):
                self.execute(statement)
                statement = ""

    def build(self, width_ms: int, skip_deleted: bool = False) -> None:
        """Creates empty counts, or replaces existing ones by a replay. Resumes an interrupted replay."""
        self.ranges()  # fails if there is no such topic
        self.execute("INSERT INTO window_build VALUES (?, ?)", self.topic, width_ms)
        self.consume("building", skip_deleted=skip_deleted)
        self.sweep()
        if self.query("SELECT width FROM window_generations WHERE topic = ? AND state = 'live'",
                      self.topic) != [[width_ms]]:
            raise WindowsError("another build or a drop has replaced this build")

    def count(self, partitions: Collection[int] = (), skip_deleted: bool = False) -> None:
        """Keeps the counts current, for the given partitions or for all. Runs until they are dropped."""
        if absent := set(partitions) - set(range(len(self.ranges()))):
            raise WindowsError(f"there is no partition {min(absent)}")
        self.consume("live", partitions, skip_deleted)
        raise WindowsError("the topic has no windows: run `build` first")

    def drop(self) -> None:
        self.execute("UPDATE window_generations SET state = 'retired' WHERE topic = ?", self.topic)
        self.cluster.call("HF.GROUP", "DELETE", f"windows.{self.topic}")
        self.sweep()

    def sweep(self) -> None:
        while rows := self.query("SELECT id FROM window_generations WHERE topic = ? AND state = 'retired'", self.topic):
            self.execute("INSERT INTO window_sweep VALUES (?, ?)", rows[0][0], BATCH)

    def offsets(self, state: str) -> dict[int, int] | None:
        """Returns the next offset by partition, or None if no generation has this state."""
        rows = self.query("SELECT part, next FROM window_generations LEFT JOIN window_offsets ON generation = id "
                          "WHERE topic = ? AND state = ?", self.topic, state)
        return {part: offset for part, offset in rows if part is not None} if rows else None

    def ranges(self) -> list[range]:
        """Returns the offsets that each partition holds."""
        return [range(part[3], part[7]) for part in self.cluster.call("HF.TOPIC", "OFFSETS", self.topic)]

    def add(self, batches: list[Any]) -> None:
        """Stores a list of (partition, first, next, records) in one transaction."""
        if batches:
            self.execute("INSERT INTO window_batch SELECT ?, value ->> 0, value ->> 1, value ->> 2, value ->> 3 "
                         "FROM json_each(?)", self.topic, json.dumps(batches, ensure_ascii=False))

    def consume(self, state: str, partitions: Collection[int] = (), skip_deleted: bool = False) -> None:
        """Reads from the stored offsets for as long as a generation has this state."""
        consumer = kafka.KafkaConsumer(bootstrap_servers=BROKERS, auto_offset_reset="none", max_poll_records=BATCH,
                                       metadata_max_age_ms=2000)  # the time in which new partitions are noticed
        try:
            while (stored := self.offsets(state)) is not None:
                starts = {kafka.TopicPartition(self.topic, part): stored.get(part, 0)
                          for part in partitions or consumer.partitions_for_topic(self.topic) or ()}
                if starts.keys() != consumer.assignment():
                    consumer.assign(list(starts))
                    for part, start in starts.items():
                        consumer.seek(part, start)
                self.step(consumer, starts, state, skip_deleted)
        finally:
            consumer.close()

    def step(self, consumer: Any, starts: dict[Any, int], state: str, skip_deleted: bool) -> None:
        for part, start in starts.items():
            if consumer.position(part) != start:  # another worker was faster
                consumer.seek(part, start)
        try:
            fetched = consumer.poll(timeout_ms=1000)
        except kafka.errors.OffsetOutOfRangeError as error:
            (part, start), = error.args[0].items()
            self.out_of_range(part.partition, start, state, skip_deleted)
            return
        self.add([(part.partition, start, consumer.position(part),
                   [(record.offset, *parse(record.value)) for record in fetched.get(part, ())])
                  for part, start in starts.items() if consumer.position(part) > start])

    def out_of_range(self, part: int, start: int, state: str, skip_deleted: bool) -> None:
        first = self.ranges()[part].start
        stored = self.offsets(state)
        if stored is None or stored.get(part, 0) != start:
            return  # another worker has counted these records
        if first <= start:
            raise WindowsError(f"partition {part} ends before offset {start}: the topic was replaced, so run `drop`")
        if not skip_deleted:
            raise WindowsError(f"offsets {start} to {first - 1} of partition {part} were deleted: "
                               "use --skip-deleted to count without them")
        self.add([(part, start, first, [(first - 1, None, "the records up to this offset were deleted")])])
