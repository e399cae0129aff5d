"""A small client of Hrana, libSQL's protocol. Standard library only."""
import http.client
import json

from harness import PATIENCE

ENDLESS = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c"
CLOSE = {"type": "close"}


class Refused(Exception):
    """args: the HTTP status (200 for the error of a statement), the code and the message."""


def execute(sql, *args):
    return {"type": "execute", "stmt": {"sql": sql, "args": args}}


class Stream:
    """A Hrana stream on one HTTP connection."""

    def __init__(self, node, token=None, prefix="", baton=None, tls=None):
        self.http = (http.client.HTTPSConnection("127.0.0.1", node.sql_port, timeout=PATIENCE, context=tls) if tls else
                     http.client.HTTPConnection("127.0.0.1", node.sql_port, timeout=PATIENCE))
        self.headers = {"Authorization": f"Bearer {token}"} if token else {}
        self.prefix, self.baton, self.token = prefix, baton, None

    def fetch(self, path, body=None):
        """Returns the status and the body of any endpoint. With a body, the method is POST."""
        self.http.request("GET" if body is None else "POST", self.prefix + path,
                          None if body is None else json.dumps(body).encode(), self.headers)
        response = self.http.getresponse()
        data = response.read()
        is_json = response.getheader("Content-Type") == "application/json"
        is_cursor = response.status == 200 and path.endswith("/cursor")  # a document on each line
        return response.status, json.loads(data) if is_json and not is_cursor else data

    def send(self, *requests):
        body = json.dumps({"baton": self.baton, "requests": requests})
        self.http.request("POST", self.prefix + "/v3/pipeline", body.encode(), self.headers)

    def body(self):
        response = self.http.getresponse()
        body = response.read()
        assert response.getheader("Content-Type") == "application/json"
        if response.status != 200:
            raise Refused(response.status, json.loads(body)["code"], json.loads(body)["message"])
        self.token = response.getheader("Holdfast-Token")
        return body

    def receive(self):
        answer = json.loads(self.body())
        self.baton = answer["baton"]
        for result in answer["results"]:
            if result["type"] == "error":
                raise Refused(200, result["error"]["code"], result["error"]["message"])
        return [result["response"] for result in answer["results"]]

    def call(self, *requests):
        self.send(*requests)
        return self.receive()

    def sql(self, sql, *args):
        return [[value.get("value") for value in row] for row in self.call(execute(sql, *args))[0]["result"]["rows"]]


def refusal(function, *args, part=slice(2)):
    try:
        function(*args)
    except Refused as e:
        return e.args[part]
    raise AssertionError("it was not refused")
