#!/usr/bin/env python3
"""Kills one of three nodes while pipelined writes saturate the region, and starts the node again. Paced writes show how
long clients wait while the node catches up, at a node that has stayed and at the node that has returned. The reference
is the slowest of these writes before the kill. Needs redis-benchmark.

    tests/bench/restart_under_load.py --down-seconds 5 20"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import subprocess
import threading
import time
from typing import Iterator

from optimized import optimized_build
from servers import Client, wait_for

from cluster import Cluster  # The module servers has added its folder to the path.

WARM_SECONDS, PAUSE_SECONDS, RETURN_SECONDS_MAX, AFTER_SECONDS = 4, 0.002, 180, 3


class Probe(threading.Thread):
    """Writes keys of all partitions one at a time, until the end of its `with` block."""

    def __init__(self, port: int) -> None:
        super().__init__()
        self.port, self.slowest, self.failed, self.ends = port, 0.0, 0, threading.Event()

    def run(self) -> None:
        with Client(self.port) as client:
            for number in itertools.takewhile(lambda _: not self.ends.wait(PAUSE_SECONDS), itertools.count()):
                began = time.monotonic()
                self.failed += client.call("SET", f"probe:{self.port}:{number}", "value") != "OK"
                self.slowest = max(self.slowest, time.monotonic() - began)

    def __enter__(self) -> Probe:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ends.set()
        self.join()

    def __str__(self) -> str:
        return f"{self.slowest:.2f} s" + (f", {self.failed} failed" if self.failed else "")


@contextlib.contextmanager
def saturated(port: int) -> Iterator[subprocess.Popen]:
    """The load generator exits at its first error."""
    command = ["redis-benchmark", "-p", str(port), "-t", "set", "-c", "50", "-P", "16", "-d", "100", "-r", "1000000",
               "-n", "100000000", "-q"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as load:
        try:
            yield load
        finally:
            load.kill()


def measure(build: str, down_seconds: float) -> list[str]:
    with Cluster(regions="eu", program=os.path.join(build, "atoll")) as cluster, \
            saturated(cluster.port("eu-1")) as load:
        with Probe(cluster.port("eu-1")) as before:
            time.sleep(WARM_SECONDS)
        cluster.kill("eu-3")
        time.sleep(down_seconds)
        began = time.monotonic()
        with Probe(cluster.port("eu-1")) as stayed:
            cluster.start("eu-3")
            wait_for(cluster.port("eu-3"), "replication", "ready:1")
            with Probe(cluster.port("eu-3")) as returned:
                while cluster.status("eu-3")["epochs_held"] == 0 and time.monotonic() < began + RETURN_SECONDS_MAX:
                    time.sleep(0.5)
                back = time.monotonic() - began
                time.sleep(AFTER_SECONDS)
        ending = "" if load.poll() is None else ", and the load has failed"
        return [f"{down_seconds:g} s", str(before), f"{stayed}{ending}", str(returned), f"{back:.0f} s"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--down-seconds", type=float, nargs="+", default=[5, 20], help="one for each restart")
    options = parser.parse_args()
    print("| Outage | Slowest write before the outage | Slowest write at another node | Slowest write at the returned "
          "node | Partitions back after |\n" + "| --- " * 5 + "|")
    for seconds in options.down_seconds:
        print("| " + " | ".join(measure(options.build, seconds)) + " |", flush=True)


if __name__ == "__main__":
    main()
