"""Clients of every protocol for asyncio, so that one thread can drive thousands. They search what they receive for a
text instead of parsing it, and share the bytes of their requests."""
import asyncio
import io
import json
import re
import socket
import struct

import kafka_wire
from harness import Conn

PASSWORD = "password"
DONE = b"is-done"
KEPT_BYTES = 2048
ROOM = bytearray(1 << 18)


def commands(*all_words):
    """The commands, and one more whose reply contains DONE."""
    return b"".join(Conn.encode(*words) for words in (*all_words, ("PING", DONE)))


class Client:
    """A method raises ConnectionError if the node has closed the connection, and Refusal for an error reply that
    prevents the next step."""
    progress = 0  # of all clients

    def __init__(self, node, user, number):
        self.node, self.user, self.number = node, user, number
        self.sock, self.unread, self.errors = socket.socket(), b"", []
        self.sock.setblocking(False)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # Thousands of sockets must not exhaust the memory or the ports of the kernel.
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 16)
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    async def connect(self, port):
        await asyncio.get_running_loop().sock_connect(self.sock, ("127.0.0.1", port))

    async def send(self, data):
        await asyncio.get_running_loop().sock_sendall(self.sock, data)
        Client.progress += 1

    async def receive(self):
        loop = asyncio.get_running_loop()
        while True:
            try:
                n = self.sock.recv_into(ROOM)
                break
            except BlockingIOError:
                is_ready = asyncio.Event()
                loop.add_reader(self.sock, is_ready.set)
                try:
                    await is_ready.wait()
                finally:
                    loop.remove_reader(self.sock)
        if n == 0:
            raise ConnectionError("closed by the node")
        Client.progress += 1
        return bytes(memoryview(ROOM)[:n])

    async def take(self, n):
        parts, length = [self.unread], len(self.unread)
        while length < n:
            parts.append(await self.receive())
            length += len(parts[-1])
        data = b"".join(parts)
        self.unread = data[n:]
        return data[:n]

    async def until(self, text):
        """Discards the input up to the end of the text, and returns the last part of it."""
        while (at := self.unread.find(text)) < 0:
            self.note_errors(self.unread)
            self.unread = self.unread[-KEPT_BYTES:]
            data = await self.receive()
            self.unread += data
        before, self.unread = self.unread[:at], self.unread[at + len(text):]
        self.note_errors(before)
        return before

    def note_errors(self, data):
        pass


class Refusal(Exception):
    pass


class Redis(Client):
    async def open(self):
        await self.connect(self.node.port)
        await self.ask(commands(("HELLO", 3, "AUTH", self.user, PASSWORD)))

    def note_errors(self, data):
        if not self.errors and (found := re.search(rb"\n-[A-Z].*", data[:KEPT_BYTES] + data[-KEPT_BYTES:])):
            self.errors.append(found[0].strip())

    async def ask(self, data, last=DONE):
        """It reads while it sends, because a node stops reading a client that leaves its replies unread."""
        sending = asyncio.ensure_future(self.send(data))
        try:
            return await self.until(last)
        finally:
            sending.cancel()
            await asyncio.gather(sending, return_exceptions=True)


def kafka_request(key, version, *values):
    is_flexible, layout, _ = kafka_wire.LAYOUTS[key, version]
    return kafka_wire.request(key, version, 1, kafka_wire.encode(layout, values, is_flexible))


class Kafka(Client):
    async def open(self):
        await self.connect(self.node.kafka_port)
        await self.call(17, 1, "PLAIN")
        await self.call(36, 0, f"\0{self.user}\0{PASSWORD}".encode())

    async def response(self):
        """Of a version that is not flexible."""
        return (await self.take(*struct.unpack(">i", await self.take(4))))[4:]

    async def decoded(self, key, version):
        """For a response that begins with its error code."""
        values = kafka_wire.decode(kafka_wire.LAYOUTS[key, version][2], io.BytesIO(await self.response()), False)
        if values[0] != 0:
            raise Refusal(f"error {values[0]} of API {key}")
        return values

    async def call(self, key, version, *values):
        await self.send(kafka_request(key, version, *values))
        return await self.decoded(key, version)


class Http(Client):
    token = None

    async def post(self, path, body=None):
        """Sends a GET if there is no body."""
        body = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
        login = f"Authorization: Bearer {self.token}\r\n" if self.token else ""
        await self.send(f"{'POST' if body else 'GET'} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{login}"
                        f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n".encode())
        await self.send(body)

    async def headers(self):
        headers = await self.until(b"\r\n\r\n")
        if not headers.startswith(b"HTTP/1.1 200"):
            raise Refusal((headers[:12] + self.unread[:200]).decode())
        return headers

    async def response(self):
        body = await self.take(int(re.search(rb"(?i)content-length: (\d+)", await self.headers())[1]))
        if found := re.search(rb'"error":.{,200}', body):
            raise Refusal(found[0].decode())
        return body


class Hrana(Http):
    baton = b"null"

    async def open(self):
        await self.connect(self.node.sql_port)
        self.token = f"{self.user}:{PASSWORD}"

    async def pipeline(self, requests):
        """requests: a list, as JSON."""
        await self.post("/v3/pipeline", b'{"baton":%s,"requests":%s}' % (self.baton, requests))

    async def results(self):
        self.baton = re.search(rb'"baton":(null|"[^"]*")', await self.response())[1]


class Page(Http):
    async def open(self):
        await self.connect(self.node.http_port)
        await self.post("/ui/login", {"user": self.user, "password": PASSWORD})
        self.token = json.loads(await self.response())["token"]
