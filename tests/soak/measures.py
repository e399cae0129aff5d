"""What the soak test records of a process, a node and a directory.

Memory is allocated and resident anonymous memory, without the tier's cache. The bases of the archive count only as
files. A latency is the fastest of five writes, fetches or queries."""
import contextlib
import os
import re
import time
from pathlib import Path

from hrana_wire import CLOSE, execute
from kafka_wire import Kafka
from workloads import Sql, need


def of_directory(top):
    """The parts of an archive's bases count only as files: their size depends on how well the state compresses."""
    sizes = []
    for folder, _, names in os.walk(top):
        for name in [".", *names]:
            with contextlib.suppress(FileNotFoundError):
                sizes.append(0 if folder.endswith("/parts") else os.stat(f"{folder}/{name}").st_size)
    return {"files": len(sizes), "disk": sum(sizes)}


def latency_us(conn, request):
    """The fastest of several requests is the one that other processes have delayed least."""
    times = []
    with contextlib.closing(conn):
        for _ in range(5):
            began = time.monotonic_ns()
            request(conn)
            times.append(time.monotonic_ns() - began)
    return min(times) // 1000


def processor_ns(node):
    return time.clock_gettime_ns(~node.proc.pid << 3 | 2)  # what clock_getcpuclockid returns on Linux


def heap_bytes(proc):
    names = (path.read_text() for path in proc.glob("task/*/comm"))
    return next(int(name[5:]) << 10 for name in names if name.startswith("heap="))


def of_process(pid):
    proc = Path(f"/proc/{pid}")
    status = {name: int(n) for name, n in re.findall(r"(\w+):\s+(\d+)", (proc / "status").read_text())}
    return {"memory": status["RssAnon"] + status["VmSwap"] << 10, "mappings": (proc / "maps").read_text().count("\n"),
            "descriptors": len(os.listdir(proc / "fd")), "threads": status["Threads"]}


def of_node(node, tag):
    """`tag` names a key, a topic and a database of the node's shard. The gauges only help to explain a trend."""
    proc, process = Path(f"/proc/{node.proc.pid}"), of_process(node.proc.pid)
    gauges = {name: int(n) for name, n in re.findall(r"\nholdfast_(\w+)_bytes (\d+)", node.http("/metrics")[1])}
    cached = gauges.get("tier_cache", 0)
    assert cached <= 65 << 20  # its limit has no setting, and takes days to reach at this load
    return {**process, "memory": process["memory"] - cached, "heap": heap_bytes(proc) - cached,
            **of_directory(node.dir),
            "database": gauges["store_database"] - gauges["store_reusable"],
            "redis_us": latency_us(node.conn(), lambda conn: conn.call("INCR", tag)),
            "kafka_us": latency_us(Kafka(node.kafka_port), lambda conn: need(conn.fetch(tag, 0, 0)[0])),
            "sql_us": latency_us(Sql(node, tag), lambda conn: conn.call(execute("SELECT * FROM sqlite_master"), CLOSE)),
            "pid": node.proc.pid, "gauges": gauges}
