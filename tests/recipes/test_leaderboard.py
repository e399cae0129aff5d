#!/usr/bin/python3
"""examples/leaderboard: a player always sees their own score."""
import concurrent.futures
import http.client
import itertools
import json
import random
import socket
import subprocess
import sys
import threading

from support import EXAMPLES, PATIENCE, Cluster, Dev, check_page, harness, run_tests, wait_for

sys.path.insert(0, str(EXAMPLES / "leaderboard"))

import redis  # noqa: E402
from leaderboard import LIBRARY, Leaderboard  # noqa: E402

SECRET = "only the web servers know it"


def recount(scores):
    """The rows of a whole board."""
    order = sorted(scores, key=lambda player: (scores[player], player), reverse=True)
    return [(1 + sum(other > scores[player] for other in scores.values()), player, scores[player]) for player in order]


class Player:
    """Improves its score at one web server and looks for it at the next, until `stop` is set."""

    def __init__(self, name, ports):
        self.name, self.ports = name, itertools.cycle(ports)
        self.score = 0  # the last one that was acknowledged
        self.local = self.remote = self.missed = 0

    def request(self, method, query="", cookie=None):
        def attempt():
            conn = http.client.HTTPConnection("127.0.0.1", next(self.ports), timeout=PATIENCE)
            try:
                conn.request(method, f"/{self.name}{query}", headers={"Cookie": cookie} if cookie else {})
                reply = conn.getresponse()
                body = json.load(reply)
                assert reply.status == 200, body
                return body, reply.getheader("Set-Cookie", "").partition(";")[0]
            except http.client.HTTPException:  # the server was killed during its reply
                return None
            finally:
                conn.close()
        return wait_for("a web server", attempt)

    def look(self, cookie):
        view, _ = self.request("GET", cookie=cookie)
        return [self.name, self.score] in [row[1:] for row in view["rows"]], view["is_local"]

    def play(self, stop):
        while not stop.is_set():
            _, cookie = self.request("POST", f"?score={self.score + 1}")
            self.score += 1
            self.missed += not self.look(None)[0]
            assert self.look("token=1." + cookie.partition(".")[2]) == (True, False), "with a forged token"
            is_seen, is_local = self.look(cookie)
            assert is_seen, f"{self.name} does not see the score {self.score}"
            self.local += is_local
            self.remote += not is_local


def check_failures(dev, replica):
    """Kills a web server, the leader and the replica while players submit and read."""
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        ports = [dev.port + 4, dev.port + 1004]
        # Each server begins at the leader, so that its death interrupts their calls.
        first = dev.leader() - 1
        env = {**dev.env, "LEADERBOARD_SECRET": SECRET, "HOLDFAST_SERVER": ",".join(dev.nodes[first:] + dev.nodes)}
        servers = [dev.start(EXAMPLES / "leaderboard/web.py", "board", replica, port, env=env,
                             stderr=subprocess.DEVNULL) for port in ports]
        for port in ports:
            wait_for("the web server", lambda: socket.create_connection(("127.0.0.1", port)).close() is None)
        players, stop = [Player(f"player{n}", ports) for n in range(4)], threading.Event()
        games = [pool.submit(player.play, stop) for player in players]

        def advance(counter):
            """Waits until this counter has grown by two for every player. One round may have begun earlier."""
            goals = [getattr(player, counter) + 2 for player in players]
            wait_for(f"more {counter} reads", lambda: any(game.done() for game in games) or all(
                getattr(player, counter) >= goal for player, goal in zip(players, goals)))
            for game in games:
                if game.done():
                    game.result()

        try:
            advance("missed")
            advance("local")
            servers[0].kill()
            dev.kill_leader()
            advance("local")
            dev.dev("kill", 4)
            advance("remote")
            dev.dev("start", 4)  # it has missed scores
            advance("local")
        finally:
            stop.set()
        for game in games:
            game.result()
        board = Leaderboard("board", dev.client(), replica, SECRET.encode())
        assert board.top(token="invalid").rows == recount({player.name: player.score for player in players})


def check_ranks(board):
    draw = random.Random(1)
    scores = {f"p{n}": draw.randrange(-4, 5) for n in range(30)} | {"": 2**53 - 1, "zoë \r\n": 1 - 2**53}
    for player, score in scores.items():
        board.submit(player, score)
    token = board.submit("p0", -5)  # not the best score
    rows = recount(scores)
    assert board.top(1000, player="p0", token=token)[:2] == (len(rows), rows)
    for i, (_, player, _) in enumerate(rows):
        assert board.around(player).rows == rows[max(i - 2, 0):i + 3]
        assert board.top(3, offset=i).rows == rows[i:i + 3]
    assert board.around("nobody")[:2] == board.top(offset=2**32)[:2] == (len(rows), [])


def check_bad_arguments(board):
    calls = [(f"score must be an integer from {1 - 2**53} to {2**53 - 1}", board.submit, "p0", score)
             for score in (2**53, -2**53, 1.5, "inf", "nan", "0x10", " 1", "")]
    calls += [("neighbours must be", board.around, "p0", None, 501), ("count must be", board.top, 0),
              ("count must be", board.top, 1001), ("offset must be", board.top, 1, -1),
              ("usage: leaderboard_submit", board.voters.call, "FCALL", "leaderboard_submit", 0, "p0", 1)]
    for text, function, *args in calls:
        try:
            function(*args)
        except redis.ResponseError as error:
            assert text in str(error), error
        else:
            raise AssertionError(f"{args} were accepted")
    assert board.around("p0").is_local


def check_tokens(board, replica):
    other_board = Leaderboard("other", board.voters, replica, board.secret)
    other_secret = Leaderboard(board.key, board.voters, replica, b"guess")
    position, _, signature = board.submit("ada", 0).partition(".")
    for score, forged in enumerate(("", ".", "é.\udc80", position, f"0.{signature}", f"{2**62}.{signature}",
                                    board.submit("bob", 0), other_board.submit("ada", 0),
                                    other_secret.submit("ada", 0)), 100):
        board.submit("ada", score)
        assert board.around("ada", forged, 0)[1:] == ([(2, "ada", score)], False), forged


def check_slow_replicas(dev, replica):
    impatient = Leaderboard("slow", dev.client(), replica, b"secret", wait_ms=1)
    for score in range(20):  # on a busy machine, the replica can be faster than this process
        view = impatient.around("ada", impatient.submit("ada", score))
        assert view.rows == [(1, "ada", score)]
        if not view.is_local:
            break
    assert not view.is_local and impatient.skip_until > 0
    wait_for("the replica to be used again", lambda: impatient.around("ada").is_local)
    dev.dev("pause", 4)
    assert impatient.around("ada", impatient.submit("ada", 99))[1:] == ([(1, "ada", 99)], False)
    dev.dev("resume", 4)


def test_players_see_their_scores():
    """The checks share a cluster, because starting one with a replica takes seconds."""
    with Dev() as dev:
        dev.dev("add", "--learner", "--delay", 150)
        replica, voters = f"127.0.0.1:{dev.port + 3}", dev.client()
        voters.load(LIBRARY)
        board = Leaderboard("ranks", voters, replica, SECRET.encode(), wait_ms=int(PATIENCE * 1000))
        check_ranks(board)
        check_bad_arguments(board)
        check_tokens(board, replica)
        check_slow_replicas(dev, replica)
        check_failures(dev, replica)


def test_rank_among_a_million_players():
    """Three players share each score. One node is enough, and loads them faster."""
    count, batch = 1_000_002, 5000

    def row(n):
        return count - 2 - n // 3 * 3, f"p{n:07}", n // 3

    with harness.Cluster(1) as cluster:
        address = f"127.0.0.1:{cluster.leader().port}"
        node = Cluster([address], socket_timeout=PATIENCE)
        node.load(LIBRARY)
        for first in range(0, count, batch):
            rows = map(row, range(first, min(first + batch, count)))
            node.call("ZADD", "board", *(word for _, player, score in rows for word in (score, player)))
        board = Leaderboard("board", node, address, SECRET.encode(), wait_ms=int(PATIENCE * 1000))
        for n in 2, count - 3, *random.Random(1).sample(range(2, count - 2), 100):
            assert board.around(row(n)[1])[:2] == (count, [row(n + i) for i in (2, 1, 0, -1, -2)])
        assert board.around("p0000000", board.submit("p0000000", count), 0).rows == [(1, "p0000000", count)]


def test_page():
    check_page("leaderboard")


if __name__ == "__main__":
    run_tests(globals())
