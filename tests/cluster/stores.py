"""Object stores for tests: minio, and a proxy before it that injects faults.

    with Minio() as minio, Proxy(minio) as proxy:
        ...                                  # give proxy.endpoint, KEY and SECRET to the nodes
        proxy.fault = "down"                 # for all requests, until it is set to None
        proxy.once("lost", "PUT", "/log/")   # for the next request that matches

The faults:
    "down"      closes the connection without forwarding the request
    "hang"      holds the request until the fault changes or release() is called, and then forwards it
    "lost"      forwards the request, and closes the connection without the response
    "cut"       sends only half of the response's body
    an int      responds with this status
    a float     delays the request by this many seconds
"""
import hashlib
import hmac
import http.client
import http.server
import os
import re
import shutil
import subprocess
import tempfile
import threading
import time
import urllib.parse
import urllib.request

from harness import Skip, free_ports, wait_for

MINIO = os.environ.get("MINIO") or shutil.which("minio")
KEY, SECRET = "holdfast-test", "a/secret+of:the-test"
BUCKET = "bucket"


class Minio:
    """The methods for objects take names within the bucket."""

    def __init__(self):
        if not MINIO:
            raise Skip("needs minio: set MINIO")
        self.dir, self.port, self.proc = tempfile.mkdtemp(prefix="holdfast-minio-"), free_ports(2), None
        self.endpoint = f"http://127.0.0.1:{self.port}"
        os.makedirs(f"{self.dir}/data/{BUCKET}")

    def start(self):
        env = {"HOME": self.dir, "PATH": os.environ["PATH"], "MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET,
               "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        self.proc = subprocess.Popen([MINIO, "server", "--address", f"127.0.0.1:{self.port}", "--console-address",
                                      f"127.0.0.1:{self.port + 1}", f"{self.dir}/data"],
                                     env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        health = f"{self.endpoint}/minio/health/cluster"
        wait_for("minio", lambda: urllib.request.urlopen(health).status == 200, 120, 0.1)

    def kill(self):
        self.proc.kill()
        self.proc.wait()

    def names(self, prefix=""):
        """Sorted. minio keeps each object as a folder with the file xl.meta."""
        top = f"{self.dir}/data/{BUCKET}"
        names = (os.path.relpath(folder, top) for folder, _, files in os.walk(top) if "xl.meta" in files)
        return sorted(name for name in names if name.startswith(prefix))

    def get(self, name):
        return self._request("GET", name)

    def put(self, name, content):
        self._request("PUT", name, content)

    def delete(self, name):
        self._request("DELETE", name)

    def _request(self, method, name, body=None):
        path, now = urllib.parse.quote(f"/{BUCKET}/{name}"), time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        headers = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
        scope, signed = f"{now[:8]}/us-east-1/s3/aws4_request", ";".join(headers)
        lines = [method, path, "", *(f"{k}:{v}" for k, v in headers.items()), "", signed, "UNSIGNED-PAYLOAD"]
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256("\n".join(lines).encode()).hexdigest()])
        signature = f"AWS4{SECRET}".encode()
        for part in [*scope.split("/"), text]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        headers["Authorization"] = (f"AWS4-HMAC-SHA256 Credential={KEY}/{scope}, SignedHeaders={signed}, "
                                    f"Signature={signature.hex()}")
        with urllib.request.urlopen(urllib.request.Request(self.endpoint + path, body, headers, method=method)) as r:
            return r.read()

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.kill()
        shutil.rmtree(self.dir)


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        proxy, length = self.server.proxy, int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        fault = proxy.fault_for(self.command, self.path)
        if fault == "down" or len(body) < length:
            raise ConnectionError
        if isinstance(fault, int):
            return self.respond(fault, [], b"<Error><Code>Injected</Code><Message>by the test</Message></Error>")
        if isinstance(fault, float):
            time.sleep(fault)
        status, headers, content = self.forward(body)
        if fault == "lost":
            raise ConnectionError
        return self.respond(status, headers, content, fault == "cut")

    do_GET = do_PUT = do_DELETE = serve

    def forward(self, body):
        proxy, headers = self.server.proxy, {k: v for k, v in self.headers.items() if k.lower() != "expect"}
        upstream = http.client.HTTPConnection("127.0.0.1", proxy.minio.port)
        try:
            upstream.request(self.command, self.path, body, headers)
            response = upstream.getresponse()
            if proxy.ignores_conditions and response.status == 412:
                proxy.minio.put(self.path.split("/", 2)[2], body)
                return 200, [], b""
            return response.status, response.getheaders(), response.read()
        finally:
            upstream.close()

    def respond(self, status, headers, content, is_cut=False):
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(name, value)
        self.send_header("Content-Length", len(content))
        self.end_headers()
        self.wfile.write(content[:len(content) // 2] if is_cut else content)
        self.close_connection |= is_cut

    def handle(self):
        self.server.proxy.connections += 1
        try:
            super().handle()
        except (OSError, http.client.HTTPException):  # a fault, or a killed node or minio
            pass


class Proxy:
    def __init__(self, minio):
        self.minio = minio
        self.requests = []  # (method, path, fault)
        self.connections = 0
        self.ignores_conditions = False  # like a service without If-None-Match
        self._fault, self._rules, self._epoch, self._changed = None, [], 0, threading.Condition()
        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", free_ports(1)), _Handler)
        self._server.proxy = self
        self.endpoint = f"http://127.0.0.1:{self._server.server_port}"

    @property
    def fault(self):
        return self._fault

    @fault.setter
    def fault(self, fault):
        self._fault = fault
        self.release()

    def release(self):
        with self._changed:
            self._epoch += 1
            self._changed.notify_all()

    def once(self, fault, method="", pattern=""):
        """Returns an event that is set when a request has matched. `pattern` is a regular expression for the path."""
        matched = threading.Event()
        with self._changed:
            self._rules.append((fault, method, pattern, matched))
        return matched

    def fault_for(self, method, path):
        with self._changed:
            rule = next((r for r in self._rules if r[1] in ("", method) and re.search(r[2], path)), None)
            fault, epoch = rule[0] if rule else self._fault, self._epoch
            self.requests.append((method, path, fault))
            if rule:
                self._rules.remove(rule)
                rule[3].set()
            self._changed.wait_for(lambda: fault != "hang" or self._epoch != epoch)
        return fault

    def __enter__(self):
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.fault = "down"
        self._server.shutdown()
        self._server.server_close()
