#!/usr/bin/env python3
"""Measures what a rolling restart, a killed node, a frozen node and a lost zone cost the clients of one region. Three
clients increment 100 counters each at a fixed rate: ioredis through HAProxy and the standalone port, ioredis through
the cluster port, and the C++ library. docs/reference/performance.md explains the columns of the printed table.
Needs npm and Debian's haproxy. One round takes about two minutes. Of several rounds, the worst figures count.

    tests/bench/availability.py --write docs/reference/performance.md"""

from __future__ import annotations

import argparse
import collections
import contextlib
import http.client
import math
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time
from typing import Callable, Iterator, NamedTuple

from optimized import optimized_build
from servers import say, wait_for, write_into

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from applications import FOLDER, KEYS, Counter, Request, node_folder  # noqa: E402
from cluster import WAIT_SECONDS_MAX, Cluster, wait_until  # noqa: E402
from redis_server import unused_port  # noqa: E402

SLOW_SECONDS, REST_SECONDS, DEAD_SECONDS = 1, 4, 5
SILENT_SECONDS = 15  # This exceeds every timeout of the clients, so they have to recover without the node.
HTTP_OFFSET = 1000
YEARLY_BUDGET_SECONDS = 365 * 24 * 3600 // 10_000


class Region:
    """A region of three zones. Its nodes are children of this process, because `atoll dev` would start them without the
    grace period that a load balancer needs."""

    def __init__(self, stack: contextlib.ExitStack, build: str, nodes: int) -> None:
        self.stack, self.processes = stack, {}
        self.cluster = stack.enter_context(Cluster(regions="eu", nodes=nodes, program=os.path.join(build, "atoll")))
        self.names = self.cluster.names()
        self.cluster.kill("eu")
        file = pathlib.Path(self.cluster.topology)
        text = re.sub(r"(?m)^zone = .*\n", "", file.read_text())
        for number, node in enumerate(self.names):
            text = text.replace(f'name = "{node}"', f'name = "{node}"\nzone = "zone-{number % 3}"')
            self.cluster.wipe(node)
        file.write_text(text)
        self.start(*self.names)

    def spawn(self, *command: str) -> subprocess.Popen:
        process = self.stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
        self.stack.callback(process.kill)
        return process

    def is_ready(self, node: str) -> bool:
        connection = http.client.HTTPConnection("127.0.0.1", self.cluster.port(node) + HTTP_OFFSET, timeout=5)
        with contextlib.suppress(OSError), contextlib.closing(connection):
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200
        return False

    def start(self, *nodes: str) -> None:
        for node in nodes:
            data = self.cluster.node_dir(node)
            self.processes[node] = self.spawn(
                self.cluster.program + "d", "--node", node, "--data", data, "--topology", self.cluster.topology,
                "--config", self.cluster.dir + "/atolld.toml", "--log-file", data + "/log.txt")
        self.rest()

    def rest(self) -> None:
        wait_until("all nodes are ready", lambda: all(map(self.is_ready, self.names)))
        time.sleep(REST_SECONDS)

    def send(self, number: int, *nodes: str) -> None:
        for node in nodes:
            self.processes[node].send_signal(number)
            if number in (signal.SIGTERM, signal.SIGKILL):
                self.processes[node].wait(WAIT_SECONDS_MAX)

    def start_balancer(self) -> int:
        port, file = unused_port(), pathlib.Path(self.cluster.root, "haproxy.cfg")
        servers = [f"  server {node} 127.0.0.1:{self.cluster.port(node)} port {self.cluster.port(node) + HTTP_OFFSET}\n"
                   for node in self.names]
        file.write_text("global\n  maxconn 100\n" + pathlib.Path(FOLDER, "haproxy.cfg").read_text()
                        + f"  bind 127.0.0.1:{port}\n" + "".join(servers))
        self.spawn("haproxy", "-db", "-f", str(file))
        wait_for(port)
        return port


def restart_all(region: Region) -> None:
    for node in region.names:
        region.send(signal.SIGTERM, node)
        region.start(node)


def kill_node(region: Region) -> None:
    region.send(signal.SIGKILL, "eu-1")
    time.sleep(DEAD_SECONDS)
    region.start("eu-1")


def freeze_node(region: Region) -> None:
    region.send(signal.SIGSTOP, "eu-2")
    time.sleep(SILENT_SECONDS)
    region.send(signal.SIGCONT, "eu-2")
    region.rest()


def lose_zone(region: Region) -> None:
    """Machines that lose power close no connections, so the nodes are frozen until they start again."""
    zone = region.names[::3]
    region.send(signal.SIGSTOP, *zone)
    time.sleep(SILENT_SECONDS)
    region.send(signal.SIGKILL, *zone)
    region.start(*zone)


# The events, by the number of nodes in their region.
EVENTS = {3: {"Rolling restart": restart_all, "Killed node": kill_node, "Frozen node": freeze_node},
          6: {"Lost zone": lose_zone}}


class Figures(NamedTuple):
    bad_seconds: int
    failed: int
    slowest: float
    served_again: float


def evaluate(requests: list[Request], event: float) -> Figures:
    bad = [one for one in requests if one.error or one.ended - one.began > SLOW_SECONDS]
    served = [math.inf] * KEYS
    for one in requests:
        if one.began > event + 0.01 and not one.error:  # An earlier request may have overtaken the signal.
            served[one.key] = min(served[one.key], one.ended - event)
    return Figures(len({int(one.began - event) for one in bad}), sum(bool(one.error) for one in requests),
                   max(one.ended - one.began for one in requests), sorted(served)[KEYS * 99 // 100 - 1])


def measure(region: Region, commands: dict[str, list], event: Callable) -> Iterator[tuple[str, Figures]]:
    """Each event has new clients, so that the load balancer has connections to every node."""
    with contextlib.ExitStack() as stack:
        counters = {name: stack.enter_context(Counter(command)) for name, command in commands.items()}
        warm = time.time() + 1
        for counter in counters.values():
            counter.wait_for_all_keys(warm)
        began = time.time()
        event(region)
        for name, counter in counters.items():
            requests = [one for one in counter.finish() if one.ended >= began]
            for error, count in collections.Counter(one.error for one in requests if one.error).most_common(3):
                say(f"  {name}: {count} times {error}")
            yield name, evaluate(requests, began)


def clients(options: argparse.Namespace, region: Region, folder: str) -> dict[str, list]:
    return {
        "Standalone port": ["node", folder + "/standalone.mjs", "incr", "plain", options.rate, region.start_balancer()],
        "Cluster port": ["node", folder + "/ioredis.mjs", "incr", "cluster", options.rate,
                         *map(region.cluster.cluster_port, region.names)],
        "C++ library": [options.build + "/tests/bench/availability_load", "-t", region.cluster.topology, "--rate",
                        options.rate]}


def table(results: dict[tuple[str, str], list[Figures]]) -> Iterator[str]:
    yield ("| Event | Client | Bad seconds | Failed requests | Slowest request | 99 % of the keys served after "
           "| Events a year within 99.99 % |")
    yield "| --- " * 7 + "|"
    for (event, client), rounds in results.items():
        worst = Figures(*map(max, zip(*rounds)))
        served = "" if event == "Rolling restart" else f"{worst.served_again:.1f} s "
        allowed = f"{YEARLY_BUDGET_SECONDS // worst.bad_seconds:,}" if worst.bad_seconds else "no limit"
        yield f"| {event} | {client} | {worst.bad_seconds} | {worst.failed} | {worst.slowest:.2f} s | {served}" \
              f"| {allowed} |"


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--rate", type=int, default=500, help="the requests of each client in a second")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--only", metavar="PATTERN", default="", help="a regular expression for the names of events")
    parser.add_argument("--write", metavar="FILE", help="a document whose table is replaced")
    return parser.parse_args()


def main() -> None:
    options, results = parse(), collections.defaultdict(list)
    if shutil.which("haproxy") is None:
        raise SystemExit("haproxy was not found: install Debian's package, and add /usr/sbin to PATH")
    with node_folder() as folder:
        for nodes, events in EVENTS.items():
            wanted = [name for name in events if re.search(options.only, name)]
            if not wanted:
                continue
            with contextlib.ExitStack() as stack:
                region = Region(stack, options.build, nodes)
                commands = clients(options, region, folder)
                for name in wanted * options.rounds:
                    say(name)
                    for client, figures in measure(region, commands, events[name]):
                        results[name, client].append(figures)
    lines = list(table(results))
    print("\n".join(lines))
    if options.write:
        write_into(options.write, "availability", lines)


if __name__ == "__main__":
    main()
