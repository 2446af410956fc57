#!/usr/bin/env python3
"""Requests at a fixed rate, whose latencies count from the time at which each request was due. A slow reply therefore
does not hide the delay of the requests behind it.

As a program, it loads a region of three nodes with values of 10 KB, of which it reads as many as it writes. It prints
the latency, where the slowest requests have waited, and the latency of bare syncs on the same disk at the same time."""

from __future__ import annotations

import argparse
import collections
import concurrent.futures
import gc
import os
import random
import re
import select
import socket
import tempfile
import time
from typing import Callable, NamedTuple, Sequence

from optimized import optimized_build
from servers import Client, atoll, say

VALUE_BYTES = 10_000
PROBE_BYTES, PROBE_PLACES, PROBE_PAUSE_SECONDS = 12_288, 64, 0.01
SLOWLOG_ENTRIES_MAX = 16_384
TAIL_SHARE = 0.02  # The 99th percentile lies in the middle of these requests.

Request = tuple[str, bytes]  # the name under which its latency is recorded, and one encoded command


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.received = b""
        self.kind, self.due = "", 0.0

    def has_reply(self) -> bool:
        """Reads what has arrived. The reply must be a status, a number or a string that exists."""
        arrived = self.socket.recv(1 << 16)
        self.received += arrived
        if not arrived or self.received.startswith((b"-", b"$-")):
            raise SystemExit("found the reply {!r}, expected a value".format(self.received[:200]))
        head, found, rest = self.received.partition(b"\r\n")
        if not found or (head.startswith(b"$") and len(rest) < int(head[1:]) + 2):
            return False
        self.received = b""
        return True


def run_paced(port: int, rate: int, seconds: float, next_request: Callable[[int], Request],
              connections: int = 50) -> dict[str, list[float]]:
    """Returns the sorted latencies of each kind of request, in milliseconds."""
    idle = collections.deque(Connection(port) for _ in range(connections))
    busy: dict[socket.socket, Connection] = {}
    latencies: dict[str, list[float]] = collections.defaultdict(list)
    gc.disable()
    began, sent, total = time.perf_counter(), 0, int(rate * seconds)
    while sent < total or busy:
        may_send = bool(idle) and sent < total
        due = began + sent / rate
        for ready in select.select(list(busy), [], [], max(0, due - time.perf_counter()) if may_send else None)[0]:
            if busy[ready].has_reply():
                done = busy.pop(ready)
                latencies[done.kind].append(1000 * (time.perf_counter() - done.due))
                idle.append(done)
        if may_send and time.perf_counter() >= due:
            connection = idle.popleft()
            (connection.kind, command), connection.due = next_request(sent), due
            connection.socket.sendall(command)
            busy[connection.socket] = connection
            sent += 1
    gc.enable()
    for connection in idle:
        connection.socket.close()
    return {kind: sorted(values) for kind, values in latencies.items()}


def percentile(ordered: Sequence[float], share: float) -> float:
    return ordered[min(len(ordered) - 1, int(share * len(ordered)))]


class Tail(NamedTuple):
    """All times are in milliseconds."""
    latencies: list[float]  # sorted
    waits: list[dict[str, float]]  # of each request, by cause; empty if the server does not explain its requests
    syncs: list[float]


def probe_syncs(seconds: float) -> list[float]:
    """Overwrites and syncs the blocks of one value at a time in the present directory, which also holds the nodes."""
    took = []
    with tempfile.TemporaryFile(dir=os.getcwd(), buffering=0) as file:
        for _ in range(PROBE_PLACES):
            file.write(bytes(PROBE_BYTES))
        os.fsync(file)
        blocks, until = os.urandom(PROBE_BYTES), time.perf_counter() + seconds
        while (began := time.perf_counter()) < until:
            os.pwrite(file.fileno(), blocks, random.randrange(PROBE_PLACES) * PROBE_BYTES)
            os.fdatasync(file)
            took.append(1000 * (time.perf_counter() - began))
            time.sleep(PROBE_PAUSE_SECONDS)
    return took


def explain_tail(ports: Sequence[int], rate: int, seconds: float, next_request: Callable[[int], Request]) -> Tail:
    """Loads the first port, whose slow log also covers the requests that the node forwards."""
    with Client(ports[0]) as client, concurrent.futures.ProcessPoolExecutor(1) as pool:
        has_log = client.call("CONFIG", "SET", "slowlog-log-slower-than", 0,
                              "slowlog-max-len", SLOWLOG_ENTRIES_MAX) == "OK"
        client.call("SLOWLOG", "RESET")
        syncs = pool.submit(probe_syncs, seconds)
        latencies = sorted(ms for kind in run_paced(ports[0], rate, seconds, next_request).values() for ms in kind)
        notes = [entry[3][-1] for entry in client.call("SLOWLOG", "GET", -1)] if has_log else []
        waits = [{cause: float(ms) for cause, ms in re.findall(r"(\w+) ([\d.]+) ms", note.decode())}
                 for note in notes if note.startswith(b"(waited: ")]
        return Tail(latencies, waits, syncs.result())


def summary(times: Sequence[float]) -> str:
    ordered = sorted(times)
    return "median {:.2f} ms, p99 {:.1f} ms".format(percentile(ordered, 0.5), percentile(ordered, 0.99))


def describe(tails: Sequence[Tail]) -> dict[str, str]:
    """Says where the slowest requests of all runs have waited, and how fast the disk was meanwhile."""
    disk = {"A plain disk sync at the same time": summary([ms for tail in tails for ms in tail.syncs])}
    waits = sorted((one for tail in tails for one in tail.waits), key=lambda one: -sum(one.values()))
    if not waits:
        return disk
    totals: dict[str, float] = collections.defaultdict(float)
    for one in waits[:max(1, int(TAIL_SHARE * len(waits)))]:
        for cause, ms in one.items():
            totals[cause] += ms
    shares = ("{} {:.0%}".format(cause.replace("_", " "), ms / sum(totals.values()))
              for cause, ms in sorted(totals.items(), key=lambda total: -total[1]))
    return {"Time inside the nodes": summary([sum(one.values()) for one in waits]),
            "What the slowest {:.0%} waited for".format(TAIL_SHARE): ", ".join(shares), **disk}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--megabytes", type=int, default=1000, help="the size of the data")
    parser.add_argument("--rate", type=int, default=1000, help="requests a second")
    parser.add_argument("--rounds", type=int, default=6, help="of five seconds each")
    parser.add_argument("--base-port", type=int, default=21000)
    options = parser.parse_args()
    draw, keys = random.Random(1), options.megabytes * 1_000_000 // VALUE_BYTES
    value = draw.randbytes(VALUE_BYTES)

    def next_request(number: int) -> Request:
        key = draw.randrange(keys)
        return "", Client.encode("GET", key) if number % 2 else Client.encode("SET", key, value)

    with atoll(options.build, ["eu"], 3, options.base_port) as system:
        say("writing {:,} keys".format(keys))
        run_paced(system.port, keys, 1, lambda key: ("", Client.encode("SET", key, value)))
        os.sync()
        tails = [explain_tail([system.port], options.rate, 5, next_request) for _ in range(options.rounds)]
    print("Latency at the client:", summary([ms for tail in tails for ms in tail.latencies]))
    for name, finding in describe(tails).items():
        print("{}: {}".format(name, finding))


if __name__ == "__main__":
    main()
