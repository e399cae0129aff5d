#!/usr/bin/python3
"""A web server in the replica's region. It has no state: the token is in the player's cookie.

    LEADERBOARD_SECRET=... web.py BOARD REPLICA PORT

    POST /PLAYER?score=N    records a score and sets the cookie
    GET /PLAYER             returns the player's rank and neighbours

A real server takes the player from its login, and the score from its game."""
import json
import os
import re
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, unquote

from cluster import Cluster  # first, because it reports a missing redis module
from leaderboard import LIBRARY, Leaderboard
import redis


class Handler(BaseHTTPRequestHandler):
    board: Leaderboard

    def do_POST(self) -> None:
        score = parse_qs(self.path.partition("?")[2]).get("score", [""])[0]
        try:
            token = self.board.submit(self.player(), int(score))
        except ValueError:
            self.reply(400, {"error": "the score must be an integer"})
        except redis.ResponseError as error:
            self.reply(400 if "the score must be" in str(error) else 500, {"error": str(error)})
        else:
            self.reply(200, {}, f"token={token}; Path=/; HttpOnly; SameSite=Lax")

    def do_GET(self) -> None:
        cookie = re.search(r"(?:^|; *)token=([^;]*)", self.headers.get("Cookie", ""))
        self.reply(200, self.board.around(self.player(), cookie[1] if cookie else None)._asdict())

    def player(self) -> str:
        return unquote(self.path.partition("?")[0][1:])

    def reply(self, status: int, body: dict[str, Any], cookie: str = "") -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Cache-Control", "no-store")
        if cookie:
            self.send_header("Set-Cookie", cookie)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode() + b"\n")


if __name__ == "__main__":
    if len(sys.argv) != 4 or not sys.argv[3].isdecimal() or not os.environ.get("LEADERBOARD_SECRET"):
        sys.exit(__doc__)
    voters = Cluster().require()
    voters.load(LIBRARY)
    Handler.board = Leaderboard(sys.argv[1], voters, sys.argv[2], os.environb[b"LEADERBOARD_SECRET"])
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[3])), Handler).serve_forever()
