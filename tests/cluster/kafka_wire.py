"""A small client of Kafka's protocol that sends exactly what a test says. Standard library only.

Messages are described by layouts, one letter for each field:
    ? bool   b int8   h int16   i int32   q int64   u UUID   s string   y bytes
    [...] an array of structures, as a list of tuples      {.} an array of single values, as a list
None is null, and ~ marks a field that may be null. The client adds the compact lengths and the tagged fields of
flexible versions.

    error, apis = Kafka(node.kafka_port).call(API_VERSIONS, 0, "", (), "h[hhh]")
"""
import io
import os
import socket
import struct

from harness import PATIENCE

PRODUCE, FETCH, LIST_OFFSETS, METADATA, FIND_COORDINATOR, API_VERSIONS, INIT_PRODUCER_ID = 0, 1, 2, 3, 10, 18, 22


def read_layouts():
    with open(os.path.join(os.path.dirname(__file__), "../golden/kafka/layouts.txt"), encoding="ascii") as f:
        rows = [line.replace("-", "").strip().split(" ")[1:] for line in f if not line.startswith("#")]
    return {(int(key), version): (flexible == "1", *layouts) for key, first, last, flexible, *layouts in rows
            for version in range(int(first), int(last) + 1)}


LAYOUTS = read_layouts()  # {(key, version): (is flexible, request, response)}


def is_flexible(key, version):
    return (key, version) in LAYOUTS and LAYOUTS[key, version][0]


def varint(n):
    return bytes([n]) if n < 0x80 else bytes([n & 0x7f | 0x80]) + varint(n >> 7)


def read_varint(f):
    byte = f.read(1)[0]
    return byte if byte < 0x80 else byte & 0x7f | read_varint(f) << 7


def fields_of(layout):
    """Splits a layout into its top-level fields."""
    fields, depth = [], 0
    for letter in layout.replace(" ", "").replace("~", ""):
        if depth == 0:
            fields.append("")
        fields[-1] += letter
        depth += (letter in "[{") - (letter in "]}")
    return fields


def fields_in(layout, values):
    """Yields (letter, value) for the fields of a Kafka message, without arrays of single values."""
    for field, value in zip(fields_of(layout), values):
        if field[0] == "[":
            for element in value or ():
                yield from fields_in(field[1:-1], element)
        elif field[0] != "{":
            yield field, value


def encode_field(field, value, flexible):
    if field in "?bhiq":
        return struct.pack(">" + field, value)
    if field == "u":
        return value
    value = value.encode() if isinstance(value, str) else value
    n = -1 if value is None else len(value)
    length = varint(n + 1) if flexible else struct.pack(">h" if field == "s" else ">i", n)
    if field in "sy":
        return length + (value or b"")
    element = encode if field[0] == "[" else encode_field
    return length + b"".join(element(field[1:-1], v, flexible) for v in value or ())


def encode(layout, values, flexible):
    pairs = zip(fields_of(layout), values, strict=True)
    return b"".join(encode_field(field, value, flexible) for field, value in pairs) + b"\0" * flexible


def decode_field(field, f, flexible):
    if field in "?bhiq":
        return struct.unpack(">" + field, f.read(struct.calcsize(field)))[0]
    if field == "u":
        return f.read(16)
    n = read_varint(f) - 1 if flexible else decode_field("h" if field == "s" else "i", f, False)
    if n < 0:
        return None
    if field in "sy":
        return f.read(n).decode() if field == "s" else f.read(n)
    element = decode if field[0] == "[" else decode_field
    return [element(field[1:-1], f, flexible) for _ in range(n)]


def decode(layout, f, flexible):
    values = tuple(decode_field(field, f, flexible) for field in fields_of(layout))
    for _ in range(read_varint(f) if flexible else 0):
        read_varint(f)
        f.read(read_varint(f))
    return values


def frame(data):
    return struct.pack(">i", len(data)) + data


def request(key, version, correlation, body, client_id="test"):
    header = encode("hhis", (key, version, correlation, client_id), False)
    return frame(header + b"\0" * is_flexible(key, version) + body)


# ---- record batches

def crc_of_byte(crc):
    for _ in range(8):
        crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return crc


CRC_TABLE = [crc_of_byte(byte) for byte in range(256)]


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 0xff] ^ crc >> 8
    return crc ^ 0xffffffff


def zigzag(n):
    return varint(n << 1 ^ n >> 63)


def read_zigzag(f):
    n = read_varint(f)
    return n >> 1 ^ -(n & 1)


def batch(records, producer=-1, epoch=-1, sequence=-1, attributes=0, timestamp=1700000000000):
    """An uncompressed batch. A record is a value or a pair of key and value. Attribute 0x10 is "transactional"."""
    data = b""
    for delta, record in enumerate(records):
        parts = record if isinstance(record, tuple) else (None, record)
        fields = b"".join(zigzag(-1) if p is None else zigzag(len(p)) + p for p in parts)
        body = b"\0\0" + zigzag(delta) + fields + b"\0"
        data += zigzag(len(body)) + body
    data = struct.pack(">hiqqqhii", attributes, len(records) - 1, timestamp, timestamp, producer, epoch, sequence,
                       len(records)) + data
    return struct.pack(">qiibI", 0, len(data) + 9, -1, 2, crc32c(data)) + data


def batch_at(offset, records=(), span=1):
    """For HF.TOPIC RESTORE: a batch that covers at least `span` offsets, even without records."""
    data = bytearray(batch(records))
    struct.pack_into(">q", data, 0, offset)
    struct.pack_into(">i", data, 23, max(span, len(records)) - 1)
    struct.pack_into(">I", data, 17, crc32c(data[21:]))
    return bytes(data)


def records_of(data):
    """[(offset, key, value)] of uncompressed batches, without control batches."""
    records = []
    while data:
        base, length, crc, attributes, count = struct.unpack_from(">qi5xIh34xi", data)
        assert crc == crc32c(data[21:12 + length]) and attributes & 7 == 0
        f, data = io.BytesIO(data[61:12 + length]), data[12 + length:]
        for _ in range(0 if attributes & 0x20 else count):
            record = io.BytesIO(f.read(read_zigzag(f))[1:])
            read_zigzag(record)
            offset = base + read_zigzag(record)
            records.append((offset, *(None if (n := read_zigzag(record)) < 0 else record.read(n) for _ in range(2))))
    return records


class Kafka:
    """A blocking connection. `wrap` can turn the socket into one with TLS."""

    def __init__(self, port, timeout=PATIENCE, wrap=lambda sock: sock):
        self.sock = wrap(socket.create_connection(("127.0.0.1", port), timeout))
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.sock.makefile("rb")
        self.correlation, self.pending = 0, []

    def close(self):
        self.file.close()
        self.sock.close()

    def send(self, key, version, layout, values, has_response=True):
        self.correlation += 1
        self.sock.sendall(request(key, version, self.correlation, encode(layout, values, is_flexible(key, version))))
        if has_response:
            self.pending.append((self.correlation, key, version))

    def read_frame(self):
        """Raises ConnectionError if the server has closed the connection."""
        length = self.file.read(4)
        if len(length) < 4:
            raise ConnectionError("closed by the server")
        return self.file.read(struct.unpack(">i", length)[0])

    def receive(self, layout):
        """The response to the oldest request, all of which the layout must cover."""
        correlation, key, version = self.pending.pop(0)
        f, flexible = io.BytesIO(self.read_frame()), is_flexible(key, version)
        assert decode("i", f, flexible and key != API_VERSIONS) == (correlation,)
        values = decode(layout, f, flexible)
        assert f.read() == b"", f"the response is longer than its layout: {values}"
        return values

    def call(self, key, version, layout, values, response_layout):
        self.send(key, version, layout, values)
        return self.receive(response_layout)

    def ask(self, key, version, *values):
        """`call` with Kafka's own layouts."""
        _, layout, response_layout = LAYOUTS[key, version]
        return self.call(key, version, layout, values, response_layout)

    def is_closed(self):
        """Waits for a response or for the end of the connection."""
        try:
            self.read_frame()
        except ConnectionError:
            return True
        return False

    def metadata(self, *topics, create=False):
        """({id: (host, port)}, controller, {topic: (error, [leader of each partition])}). No topics means all."""
        _, brokers, _, controller, found = self.call(METADATA, 4, "{s}?", (topics or None, create),
                                                     "i[isis]si[hs?[hii{i}{i}]]")
        return ({b[0]: b[1:3] for b in brokers}, controller, {t[1]: (t[0], [p[2] for p in t[3]]) for t in found})

    def send_produce(self, topic, partition, data, acks=-1, transactional_id=None):
        self.send(PRODUCE, 7, "shi[s[iy]]", (transactional_id, acks, 30000, [(topic, [(partition, data)])]), acks != 0)

    def receive_produce(self):
        """(error, base offset)"""
        return self.receive("[s[ihqqq]]i")[0][0][1][0][1:3]

    def produce(self, topic, partition, data, transactional_id=None):
        self.send_produce(topic, partition, data, transactional_id=transactional_id)
        return self.receive_produce()

    def fetch(self, topic, partition, offset, wait_ms=0, is_committed=False, max_bytes=1 << 20):
        """(error, end offset, [(offset, key, value)])"""
        values = (-1, wait_ms, 1, max_bytes, is_committed, [(topic, [(partition, offset, max_bytes)])])
        _, error, end, _, _, data = self.call(FETCH, 4, "iiiib[s[iqi]]", values, "i[s[ihqq[qq]y]]")[1][0][1][0]
        return error, end, records_of(data or b"")
