#!/usr/bin/env python3
"""What keys cost that have expired and are still there, since a region is dead: a whole SCAN and a DBSIZE of a region
of three nodes, and the latencies of other requests meanwhile, without such keys and with them; then how quickly they
are removed once the dead region is back. Before, a queue: SADD and SPOP on one set that is never longer than a hundred.

    tests/bench/gone_keys.py [--build build] [--live 100000] [--gone 1000000] [--queue 1000000] [--dir DIR]"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
import threading
import time

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from resp_client import Client  # noqa: E402

BATCH = 1000


class Others:
    """Other clients: one connection that reads a key again and again, with a pause in between."""

    def __init__(self, port: int) -> None:
        self.client = Client(port, timeout=120)
        self.times: list[float] = []
        self.ended = False
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self) -> None:
        while not self.ended:
            began = time.perf_counter()
            self.client.call("GET", "live:0")
            self.times.append(time.perf_counter() - began)
            time.sleep(0.002)

    def stop(self) -> float:
        """Their p99 in milliseconds."""
        self.ended = True
        self.thread.join()
        self.client.close()
        return 1000 * sorted(self.times)[int(0.99 * (len(self.times) - 1))]


def atoll(options: argparse.Namespace, *words: str) -> str:
    done = subprocess.run([os.path.join(options.build, "atoll"), *words], check=True, capture_output=True, text=True)
    return done.stdout


def pipeline(client: Client, commands: list[tuple[object, ...]]) -> None:
    client.raw(b"".join(client.encode(*words) for words in commands))
    for words in commands:
        answer = client.read()
        assert not isinstance(answer, Exception), (words, answer)


def fill(client: Client, name: str, count: int, *more: object) -> None:
    for first in range(0, count, BATCH):
        pipeline(client, [("SET", "%s:%d" % (name, i), "v", *more) for i in range(first, min(first + BATCH, count))])


def walk(port: int) -> dict[str, float]:
    """A whole SCAN with COUNT 100, then a DBSIZE, beside another client."""
    others, client = Others(port), Client(port, timeout=600)
    began, cursor, calls = time.perf_counter(), b"0", 0
    while calls == 0 or cursor != b"0":
        cursor = client.call("SCAN", cursor, "COUNT", 100)[0]
        calls += 1
    scanned, p99 = time.perf_counter(), others.stop()
    keys = client.call("DBSIZE")
    counted = time.perf_counter()
    client.close()
    return {"scan_s": scanned - began, "calls": calls, "others_p99_ms": p99, "dbsize_s": counted - scanned,
            "keys": keys}


def removed(options: argparse.Namespace, topology: str) -> int:
    """Keys that all nodes have removed since they run."""
    command = [os.path.join(options.build, "atoll"), "status", "-t", topology, "--json"]
    report = subprocess.run(command, capture_output=True, text=True, check=False)  # 1 while a node has yet to start
    return sum(int(node.get("expired", 0)) for node in json.loads(report.stdout)["nodes"])


def rate_of_removal(options: argparse.Namespace, topology: str) -> float:
    """Keys a second, from the first removals on."""
    before = removed(options, topology)
    while (first := removed(options, topology)) == before:
        time.sleep(0.2)
    began = time.perf_counter()
    time.sleep(20)
    return (removed(options, topology) - first) / (time.perf_counter() - began)


def queue(port: int, count: int) -> tuple[float, float]:
    """Microseconds for each SADD with its SPOP: of the first thousand and of the last, the queue a hundred long."""
    client = Client(port, timeout=120)
    pipeline(client, [("SADD", "queue", "begin:%d" % i) for i in range(100)])
    took = []
    for first in range(0, count, BATCH):
        began = time.perf_counter()
        pipeline(client, [words for i in range(first, first + BATCH)
                          for words in (("SPOP", "queue"), ("SADD", "queue", "job:%d" % i))])
        took.append((time.perf_counter() - began) / BATCH * 1e6)
    client.close()
    return min(took[:5]), min(took[-5:])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--live", type=int, default=100_000)
    parser.add_argument("--gone", type=int, default=1_000_000)
    parser.add_argument("--queue", type=int, default=1_000_000)
    parser.add_argument("--base-port", type=int, default=21000)
    parser.add_argument("--dir")
    options = parser.parse_args()
    directory = options.dir or os.path.join(tempfile.mkdtemp(prefix="atoll-gone-"), "cluster")
    topology, port = os.path.join(directory, "topology.toml"), options.base_port + 1
    atoll(options, "dev", "up", "--dir", directory, "--base-port", str(options.base_port), "--regions", "eu,us")
    try:
        print("queue, SPOP and SADD: first thousand %.1f us each, last thousand %.1f us" % queue(port, options.queue),
              flush=True)
        client = Client(port, timeout=600)
        fill(client, "live", options.live)
        atoll(options, "dev", "kill", "us", "--dir", directory)
        before = walk(port)
        print("without expired keys:", json.dumps(before), flush=True)
        began = time.time()
        fill(client, "gone", BATCH, "EX", 3600)
        until = int(1000 * (began + 30 + 1.5 * (time.time() - began) * options.gone / BATCH))
        fill(client, "gone", options.gone, "PXAT", until)
        time.sleep(max(0.0, until / 1000 - time.time()) + 1)
        after = walk(port)
        print("with %d of them:" % options.gone, json.dumps(after), flush=True)
        atoll(options, "dev", "start", "us", "--dir", directory)
        print("removed a second once the region is back: %.0f" % rate_of_removal(options, topology), flush=True)
        ratio = {name: round(after[name] / max(before[name], 1e-9), 2) for name in before}
        print("ratios with to without:", json.dumps(ratio))
    finally:
        subprocess.run([os.path.join(options.build, "atoll"), "dev", "down", "--wipe", "--dir", directory],
                       capture_output=True, check=False)


if __name__ == "__main__":
    main()
