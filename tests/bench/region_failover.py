#!/usr/bin/env python3
"""Measures how long applications are without service when their region fails, and checks that they read no old data
when it returns. The clients are node-redis with its own failover, ioredis behind HAProxy, and the C++ library.
docs/reference/performance.md explains the method. Needs Node.js 26, npm and Debian's haproxy. One round takes about two
minutes, and mostly waits. The exit status is 1 if a client misses its target or reads an old value.

    tools/build --optimized tests/bench/region_failover_load
    tests/bench/region_failover.py --write docs/reference/performance.md

Each client repeats one operation: it writes a key of its own, reads one of the keys version:0 to version:99, and pauses
for 20 ms. For each operation, it prints the Unix times in milliseconds at which the operation began and ended. Then
follows "ok VERSION REGION", or "failed MESSAGE"."""

import argparse
import collections
import contextlib
import itertools
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import time
from typing import Callable, Iterator, NamedTuple, Optional

from servers import say, wait_for, write_into

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
import npm  # noqa: E402
from cluster import HTTP_PORT_OFFSET, Cluster, insist, wait_until  # noqa: E402
from redis_server import unused_port  # noqa: E402
from resp_client import Client  # noqa: E402

KEYS = 100
BACKLOG_BYTES, PAGE_BYTES, LINK_BYTES_PER_SECOND = 20_000_000, 100_000, 1_000_000
OUTAGE_SECONDS = 20  # This exceeds every target, so the clients have to recover without their home region.
REST_SECONDS = 3
CHECK_SECONDS = 5  # node-redis checks the health at this interval.
GAP_SECONDS = 0.5  # A shorter time between two successes counts as service.
TARGET_SECONDS = {"node-redis": 12, "ioredis behind HAProxy": 12, "C++ library": 3}


class Operation(NamedTuple):
    began: float
    ended: float
    error: str = ""
    version: int = 0
    region: str = ""


def parse_operation(line: str) -> Operation:
    began, ended, outcome, rest = line.split(" ", 3)
    times = int(began) / 1000, int(ended) / 1000
    if outcome != "ok":
        return Operation(*times, error=rest.strip() or outcome)
    version, region = rest.split()
    return Operation(*times, version=int(version), region=region)


class Application:
    def __init__(self, stack: contextlib.ExitStack, command: list[str], output: pathlib.Path) -> None:
        self.output = output
        self.process = stack.enter_context(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=stack.enter_context(output.open("w"))))
        stack.callback(self.process.kill)

    def operations(self, since: float) -> list[Operation]:
        if self.process.poll() is not None:
            raise SystemExit(f"{self.process.args!r} has exited with status {self.process.returncode}")
        lines = self.output.read_text().split("\n")[:-1]
        return [one for one in map(parse_operation, lines) if one.ended > since]

    def is_home(self, since: float) -> bool:
        return [one.region for one in self.operations(since)[-1:]] == ["eu"]


class Figures(NamedTuple):
    seconds_without_service: float
    failed: int
    old_reads: int
    reads: int  # These reads had to return the latest version.


class Bench:
    """Two regions of three nodes each, and the applications, whose home is eu."""

    def __init__(self, stack: contextlib.ExitStack, build: str, folder: str) -> None:
        self.cluster = cluster = stack.enter_context(
            Cluster(regions="eu,us", wan_delay="40ms", program=os.path.join(build, "atoll")))
        # The limit applies to each sending node.
        limit = LINK_BYTES_PER_SECOND // len(cluster.names("us"))
        cluster.add_to_topology("[[link]]", f"bytes_per_second_max = {limit}")
        self.us = stack.enter_context(Client(cluster.port("us-1")))
        self.version = 0
        script = ["node", folder + "/region_failover.mjs"]
        commands = ([*script, "failover", str(cluster.port("eu-1")), str(cluster.port("us-1"))],
                    [*script, "plain", str(self.start_balancer(stack))],
                    [build + "/tests/bench/region_failover_load", "-t", cluster.topology])
        self.applications = {name: Application(stack, command, pathlib.Path(cluster.root, name + ".txt"))
                             for name, command in zip(TARGET_SECONDS, commands)}
        self.wait_until_home()

    def start_balancer(self, stack: contextlib.ExitStack) -> int:
        port, file = unused_port(), pathlib.Path(self.cluster.root, "haproxy.cfg")
        lines = ["global", "  maxconn 100", "listen atoll", f"  bind 127.0.0.1:{port}", "  mode tcp",
                 "  balance leastconn", "  timeout connect 1s", "  timeout client 1h", "  timeout server 1h",
                 "  option redispatch 1", "  option allbackups", "  option httpchk GET /readyz",
                 "  default-server check inter 1s fall 2 rise 2"]
        for node in self.cluster.names():
            role = "on-marked-up shutdown-backup-sessions" if node.startswith("eu") else "backup"
            at = self.cluster.port(node)
            lines.append(f"  server {node} 127.0.0.1:{at} port {at + HTTP_PORT_OFFSET} {role}")
        file.write_text("\n".join(lines) + "\n")
        process = stack.enter_context(subprocess.Popen(["haproxy", "-db", "-f", str(file)], stderr=subprocess.DEVNULL))
        stack.callback(process.kill)
        wait_for(port)
        return port

    def wait_until_home(self) -> None:
        since = time.time()
        for name, application in self.applications.items():
            wait_until(name + " uses eu", lambda: application.is_home(since))
        # A fixed rest would start each outage at the same point between two health checks.
        time.sleep(REST_SECONDS + random.uniform(0, CHECK_SECONDS))

    def kill(self, *nodes: str) -> None:
        """Kills the nodes at the same moment, and waits for the length of an outage."""
        for node in nodes:
            os.kill(int(pathlib.Path(self.cluster.node_dir(node), "pid").read_text().split()[0]), signal.SIGKILL)
        time.sleep(OUTAGE_SECONDS)

    def write_in_us(self, backlog_bytes: int) -> None:
        """The new versions come last, so they reach eu only after the backlog."""
        for page in range(backlog_bytes // PAGE_BYTES):
            insist(self.us, "SET", f"page:{page}", os.urandom(PAGE_BYTES))
        self.version += 1
        for key in range(KEYS):
            insist(self.us, "SET", f"version:{key}", self.version)

    def bring_back(self) -> None:
        self.cluster.dev("up")
        self.wait_until_home()

    def measure(self, event: Callable[[], None]) -> dict[str, Figures]:
        began = time.time()
        event()
        ended = time.time()
        return {name: self.evaluate(name, application.operations(began), began, ended)
                for name, application in self.applications.items()}

    def evaluate(self, name: str, operations: list[Operation], began: float, ended: float) -> Figures:
        errors = collections.Counter(one.error for one in operations if one.error)
        for error, count in errors.most_common(3):
            say(f"  {name}: {count} times {error}")
        done = [one for one in operations if not one.error and one.ended < ended]
        times = [began, *(one.ended for one in done), ended]
        gaps = [later - earlier for earlier, later in zip(times, times[1:])]
        reads = [one for one in done if one.began >= began]
        stays = [next(group) for _, group in itertools.groupby(reads, lambda one: one.region)]
        say(f"  {name}: " + ", ".join(f"in {one.region} after {one.ended - began:.1f} s" for one in stays))
        return Figures(sum(gap for gap in gaps if gap > GAP_SECONDS), sum(errors.values()),
                       sum(one.version < self.version for one in reads), len(reads))

    def run_round(self) -> Iterator[tuple[str, dict[str, Figures]]]:
        yield "Killed region", self.measure(lambda: self.kill(*self.cluster.names("eu")))
        self.write_in_us(BACKLOG_BYTES)
        yield "Return with a backlog", self.measure(self.bring_back)
        yield "Lost quorum", self.measure(lambda: self.kill("eu-2", "eu-3"))
        self.write_in_us(0)
        yield "Return of the quorum", self.measure(self.bring_back)


def worst(first: Optional[Figures], second: Figures) -> Figures:
    """Keeps the longest outage and the most failures, and adds up the reads."""
    if first is None:
        return second
    return Figures(max(first.seconds_without_service, second.seconds_without_service), max(first.failed, second.failed),
                   first.old_reads + second.old_reads, first.reads + second.reads)


def table(results: dict[tuple[str, str], Figures]) -> Iterator[str]:
    yield "| Event | Client | Seconds without service | Failed operations | Old reads |"
    yield "| --- " * 5 + "|"
    for (event, client), one in results.items():
        yield f"| {event} | {client} | {one.seconds_without_service:.1f} | {one.failed} " \
              f"| {one.old_reads} of {one.reads:,} |"


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", help="the folder of the programs")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--write", metavar="FILE", help="a document whose table is replaced")
    return parser.parse_args()


def main() -> None:
    options = parse()
    if shutil.which("haproxy") is None:
        raise SystemExit("haproxy was not found: install Debian's package, and add /usr/sbin to PATH")
    if not os.path.exists(options.build + "/tests/bench/region_failover_load"):
        raise SystemExit("region_failover_load was not found: run `tools/build tests/bench/region_failover_load`")
    results: dict[tuple[str, str], Figures] = {}
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(npm.installed(HERE + "/region_failover.mjs"))
        bench = Bench(stack, options.build, folder)
        for _ in range(options.rounds):
            for event, figures in bench.run_round():
                say(event + " has been measured")
                for client, one in figures.items():
                    results[event, client] = worst(results.get((event, client)), one)
    lines = list(table(results))
    print("\n".join(lines))
    if options.write:
        write_into(options.write, "region failover", lines)
    missed = [f"{client} ({event.lower()})" for (event, client), one in results.items()
              if one.old_reads or one.seconds_without_service > TARGET_SECONDS[client]]
    if missed:
        raise SystemExit("these clients have missed a target: " + ", ".join(missed))


if __name__ == "__main__":
    main()
