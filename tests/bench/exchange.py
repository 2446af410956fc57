#!/usr/bin/env python3
"""Measures what an exchange between regions costs, and prints a table. Each figure is a ratio within one run.

    tests/bench/exchange.py [--build build] [--keys 300000] [--only changed|clients|lost|restarts] [--dir DIR]

changed   Two regions are cut, 1,000 keys are overwritten in eu, and the link heals. Compares the bytes on the link and
          the seconds until the regions are equal: with the updates still in eu's outbox, and after its log dropped
          them, which makes the regions exchange partitions.
clients   The same exchange beside GETs at a fixed rate in us. Compares their p99 during the exchange, or for 3 s if it
          is shorter, with the 15 s before the link heals.
lost      One of three regions loses its disk. Compares the bytes that reach it until all regions are equal with those
          of one copy: what reaches it where it has a link to one region alone.
restarts  SETs of 100 bytes in eu, one after the other. Compares the bytes on the link for each of them in a new
          cluster and after 30 restarts of both nodes, which write to all partitions after each start.

Regions have one node each, 40 ms apart. Bytes are TCP payload of the connections between regions, in both directions,
as `ss` counts them. If a part fails, the logs of its nodes are kept, and a line on standard error says where."""

from __future__ import annotations

import argparse
import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from typing import Callable, Iterable, NamedTuple

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from resp_client import Client  # noqa: E402

CHANGED = 1000
VALUE_BYTES = 96
BATCH = 500  # commands in one pipeline
OUTBOX_BYTES_MIN = 1 << 20  # the least that a topology file may say
LARGE_VALUE_BYTES = 16 << 20  # fills a segment of the log alone, so that the segments before it can go
LEFT_BYTES_MAX = 64 << 10  # in an outbox that counts as empty
EQUAL_WITHIN_SECONDS = 180
HEARTBEAT_BYTES_MAX = 2000  # in a second, between all regions
GETS_A_SECOND = 200
SETS = 500
RESTARTS = 30


class Row(NamedTuple):
    what: str
    reference: str
    measured: str
    ratio: float


def say(text: str) -> None:
    print("{} {}".format(time.strftime("%H:%M:%S"), text), file=sys.stderr, flush=True)


def key(number: int) -> str:
    return "key:{:08d}".format(number)


def value(source: random.Random, size: int = VALUE_BYTES) -> str:
    return "{:0{}x}".format(source.getrandbits(4 * size), size)


class Link:
    """Counts the bytes on the connections to these peer ports. A node sends on the connections that it has opened, so
    these are the bytes that reach the nodes behind the ports."""

    def __init__(self, ports: Iterable[int]) -> None:
        self.filter = "( {} )".format(" or ".join("sport = :{}".format(port) for port in ports))
        self.seen: dict[tuple[str, str], int] = {}

    def count(self) -> int:
        """Includes connections that have closed, as they were at the last call."""
        lines = subprocess.run(["ss", "-tinHO", "state", "established", self.filter], check=True, capture_output=True,
                               text=True).stdout.splitlines()
        for line in lines:
            _, _, local, peer = line.split()[:4]
            self.seen[local, peer] = sum(int(n) for n in re.findall(r"\bbytes_(?:sent|received):(\d+)", line))
        return sum(self.seen.values())

    def is_quiet(self) -> bool:
        """Whether it carries heartbeats alone. Acknowledgements and markers follow updates for some seconds."""
        before = self.count()
        time.sleep(1)
        return self.count() - before < HEARTBEAT_BYTES_MAX


class Cluster:
    """Regions of one node each on loopback. Leaving the context ends them and removes their files."""

    def __init__(self, options: argparse.Namespace, regions: list[str]) -> None:
        self.program, self.base_port, self.regions = os.path.join(options.build, "atoll"), options.base_port, regions
        self.parent = tempfile.mkdtemp(prefix="atoll-exchange-", dir=options.dir)
        self.directory = os.path.join(self.parent, "dev")
        self.topology = os.path.join(self.directory, "topology.toml")

    def __enter__(self) -> Cluster:
        try:
            self.dev("up", "--regions", ",".join(self.regions), "--nodes", "1", "--base-port", str(self.base_port))
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def __exit__(self, kind: object, error: object, trace: object) -> None:
        if isinstance(error, Exception):
            self.keep_logs()
        self.dev("down", "--wipe", check=False)
        shutil.rmtree(self.parent, ignore_errors=True)

    def keep_logs(self) -> None:
        nodes = [region + "-1" for region in self.regions]
        logs = {node: os.path.join(self.directory, node, "log.txt") for node in nodes}
        if any(os.path.exists(log) for log in logs.values()):
            kept = tempfile.mkdtemp(prefix="atoll-exchange-logs-")
            for node, log in logs.items():
                if os.path.exists(log):
                    shutil.copy(log, os.path.join(kept, node + ".txt"))
            say("failed; the logs of the nodes are in " + kept)

    def run(self, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        done = subprocess.run([self.program, *words], capture_output=True, text=True, check=False)
        if check and done.returncode != 0:
            raise RuntimeError("atoll {} ended with {}: {}".format(" ".join(words), done.returncode, done.stderr))
        return done

    def dev(self, *words: str, check: bool = True) -> None:
        self.run("dev", *words, "--dir", self.directory, check=check)

    def client(self, region: str) -> Client:
        return Client(self.base_port + 100 * self.regions.index(region) + 1, timeout=120)

    def link(self, *regions: str) -> Link:
        """What reaches `regions`, or all of them."""
        return Link(self.base_port + 2000 + 100 * self.regions.index(region) + 1 for region in regions or self.regions)

    def equal(self) -> bool:
        return self.run("digest", "-t", self.topology, check=False).returncode == 0

    def status(self) -> list[dict[str, int]]:
        nodes: list[dict[str, int]] = json.loads(self.run("status", "-t", self.topology, "--json", check=False).stdout)[
            "nodes"]
        return nodes

    def wait_until_equal(self, each_time: Callable[[], object] = lambda: None) -> None:
        began = time.monotonic()
        while not self.equal():
            if time.monotonic() - began > EQUAL_WITHIN_SECONDS:
                raise RuntimeError("regions differ after {} s: {}".format(
                    EQUAL_WITHIN_SECONDS, self.run("digest", "-t", self.topology, check=False).stdout))
            each_time()
            time.sleep(0.05)

    def settle(self) -> None:
        """Waits until all regions are equal and know it."""
        self.wait_until_equal()
        wait_for("empty outboxes", lambda: all(node.get("outbox_entries") == 0 for node in self.status()))
        wait_for("quiet link", self.link().is_quiet)

    def limit_outbox(self) -> None:
        self.dev("down")
        with open(self.topology, encoding="utf-8") as file:
            text = file.read()
        with open(self.topology, "w", encoding="utf-8") as file:
            file.write(re.sub(r"outbox_bytes_max = \d+", "outbox_bytes_max = {}".format(OUTBOX_BYTES_MIN), text))
        self.dev("up")
        self.settle()

    def drop_outbox(self) -> None:
        """Makes eu's log drop all earlier updates by a large value, then that one by small ones."""
        with self.client("eu") as client:
            write(client, [("large", "x" * LARGE_VALUE_BYTES)])

            def is_dropped() -> bool:
                write(client, [("large", "x")])
                return self.status()[0]["outbox_bytes"] < LEFT_BYTES_MAX
            wait_for("a log without the large value", is_dropped)
            client.call("DEL", "large")


def wait_for(what: str, is_there: Callable[[], bool]) -> None:
    began = time.monotonic()
    while not is_there():
        if time.monotonic() - began > 60:
            raise RuntimeError("found no {} within 60 s".format(what))
        time.sleep(0.2)


def pipeline(client: Client, commands: list[tuple[str, ...]]) -> list[object]:
    answers: list[object] = []
    for first in range(0, len(commands), BATCH):
        batch = commands[first:first + BATCH]
        client.raw(b"".join(client.encode(*words) for words in batch))
        answers += [client.read() for _ in batch]
    return answers


def write(client: Client, pairs: list[tuple[str, str]]) -> None:
    for answer in pipeline(client, [("SET", *pair) for pair in pairs]):
        if answer != "OK":
            raise RuntimeError("SET answered {!r}".format(answer))


def fill(cluster: Cluster, keys: int) -> None:
    say("filling {} with {:,} keys".format(", ".join(cluster.regions), keys))
    source = random.Random(1)
    with cluster.client("eu") as client:
        for first in range(0, keys, 10 * BATCH):
            write(client, [(key(n), value(source)) for n in range(first, min(first + 10 * BATCH, keys))])
    cluster.settle()


def check_keys(cluster: Cluster, keys: int, changed: dict[str, str]) -> None:
    """Asks us for the keys that it should have: equal regions may have lost the same update."""
    with cluster.client("us") as client:
        found = client.call("DBSIZE")
        values = pipeline(client, [("GET", name) for name in changed])
    wrong = sum(got != text.encode() for got, text in zip(values, changed.values()))
    if found != keys or wrong:
        raise RuntimeError("us has {} keys, expected {}; {} of {} changed keys have another value".format(
            found, keys, wrong, len(changed)))


def change(cluster: Cluster, keys: int, seed: int) -> dict[str, str]:
    """Cuts the link and overwrites keys in eu."""
    cluster.dev("cut", "eu", "us")
    source = random.Random(seed)
    changed = {key(n): value(source) for n in source.sample(range(keys), CHANGED)}
    with cluster.client("eu") as client:
        write(client, list(changed.items()))
    return changed


def heal(cluster: Cluster) -> tuple[int, float]:
    """Returns the bytes and seconds until the regions are equal."""
    link = cluster.link()
    before, began = link.count(), time.monotonic()
    cluster.dev("heal", "eu", "us")
    cluster.wait_until_equal(link.count)
    seconds, count = time.monotonic() - began, link.count() - before
    say("equal after {:.1f} s and {:,} bytes".format(seconds, count))
    return count, seconds


def measure_changed(cluster: Cluster, keys: int) -> list[Row]:
    """Leaves the cluster with small outboxes."""
    say("changing {:,} keys during a cut, outbox whole".format(CHANGED))
    changed = change(cluster, keys, 2)
    whole_bytes, whole_seconds = heal(cluster)
    check_keys(cluster, keys, changed)
    cluster.settle()
    cluster.limit_outbox()
    say("changing {:,} keys during a cut, outbox dropped".format(CHANGED))
    changed = change(cluster, keys, 3)
    cluster.drop_outbox()
    dropped_bytes, dropped_seconds = heal(cluster)
    check_keys(cluster, keys, changed)
    cluster.settle()
    return [Row("changed: bytes until equal", "outbox whole: {:,}".format(whole_bytes),
                "outbox dropped: {:,}".format(dropped_bytes), dropped_bytes / whole_bytes),
            Row("changed: seconds until equal", "outbox whole: {:.2f}".format(whole_seconds),
                "outbox dropped: {:.2f}".format(dropped_seconds), dropped_seconds / whole_seconds)]


class Readers:
    """GETs of random keys in us at a fixed rate. A latency counts from when its GET was due."""

    def __init__(self, cluster: Cluster, keys: int) -> None:
        self.client, self.keys, self.ended = cluster.client("us"), keys, False
        self.latencies: list[tuple[float, float]] = []  # when it was due, seconds
        self.failed: object = None
        self.thread = threading.Thread(target=self.run)

    def __enter__(self) -> Readers:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended = True
        self.thread.join()
        self.client.close()

    def run(self) -> None:
        source, due = random.Random(4), time.monotonic()
        while not self.ended and self.failed is None:
            time.sleep(max(0.0, due - time.monotonic()))
            answer = self.client.call("GET", key(source.randrange(self.keys)))
            if not isinstance(answer, bytes):
                self.failed = answer
            self.latencies.append((due, time.monotonic() - due))
            due += 1 / GETS_A_SECOND

    def p99_ms(self, begin: float, end: float) -> float:
        if self.failed is not None:
            raise RuntimeError("GET answered {!r}".format(self.failed))
        latencies = sorted(latency for due, latency in self.latencies if begin <= due < end)
        return 1000 * latencies[int(0.99 * (len(latencies) - 1))]


def measure_clients(cluster: Cluster, keys: int) -> list[Row]:
    """Expects small outboxes."""
    say("changing {:,} keys during a cut, outbox dropped, beside clients".format(CHANGED))
    changed = change(cluster, keys, 5)
    cluster.drop_outbox()

    def look_until(end: float) -> None:
        """Asks for digests as often as during the exchange: they cost the node something, too."""
        while time.monotonic() < end:
            cluster.equal()
            cluster.link().count()
            time.sleep(0.05)

    with Readers(cluster, keys) as readers:
        began = time.monotonic()
        look_until(began + 15)
        healed = time.monotonic()
        _, seconds = heal(cluster)
        equal = healed + max(seconds, 3)
        look_until(equal)
    check_keys(cluster, keys, changed)
    before, meanwhile = readers.p99_ms(began, healed), readers.p99_ms(healed, equal)
    return [Row("clients: GET p99", "before: {:.2f} ms".format(before), "meanwhile: {:.2f} ms".format(meanwhile),
                meanwhile / before)]


def lose_disk(cluster: Cluster, keys: int) -> int:
    """Returns how many bytes reach us until all regions are equal."""
    cluster.dev("kill", "us")
    data = os.path.join(cluster.directory, "us-1")
    for name in set(os.listdir(data)) - {"node.key"}:
        path = os.path.join(data, name)
        if os.path.isdir(path):
            shutil.rmtree(path)
        else:
            os.remove(path)
    link, began = cluster.link("us"), time.monotonic()
    cluster.dev("start", "us")
    cluster.wait_until_equal(link.count)
    count = link.count()
    say("equal after {:.1f} s and {:,} bytes".format(time.monotonic() - began, count))
    check_keys(cluster, keys, {})
    return count


def measure_lost(cluster: Cluster, keys: int) -> list[Row]:
    say("emptying the disk of us, which reaches eu alone")
    cluster.dev("cut", "us", "ap")
    copy = lose_disk(cluster, keys)
    cluster.dev("heal")
    cluster.settle()
    say("emptying it once more, while both others are there")
    count = lose_disk(cluster, keys)
    return [Row("lost: bytes until equal", "one copy, from eu: {:,}".format(copy), "from both: {:,}".format(count),
                count / copy)]


def bytes_a_set(cluster: Cluster) -> float:
    cluster.settle()
    source, link = random.Random(6), cluster.link()
    before = link.count()
    with cluster.client("eu") as client:
        for n in range(SETS):
            write(client, [(key(n), value(source, 100))])
    cluster.settle()
    return (link.count() - before) / SETS


def measure_restarts(cluster: Cluster) -> list[Row]:
    say("writing to a new cluster")
    new = bytes_a_set(cluster)
    for restart in range(1, RESTARTS + 1):
        cluster.dev("down")
        cluster.dev("up")
        for region in cluster.regions:
            with cluster.client(region) as client:
                write(client, [("{}:{}".format(region, n), str(restart)) for n in range(2000)])
        if restart % 10 == 0:
            say("restarted {} times".format(restart))
    old = bytes_a_set(cluster)
    return [Row("restarts: bytes of a SET", "new cluster: {:.0f}".format(new),
                "after {} restarts: {:.0f}".format(RESTARTS, old), old / new)]


def measure(options: argparse.Namespace, parts: set[str]) -> Iterable[Row]:
    if parts & {"changed", "clients"}:
        with Cluster(options, ["eu", "us"]) as cluster:
            fill(cluster, options.keys)
            if "changed" in parts:
                yield from measure_changed(cluster, options.keys)
            else:
                cluster.limit_outbox()
            if "clients" in parts:
                yield from measure_clients(cluster, options.keys)
    if "lost" in parts:
        with Cluster(options, ["eu", "us", "ap"]) as cluster:
            fill(cluster, options.keys)
            yield from measure_lost(cluster, options.keys)
    if "restarts" in parts:
        with Cluster(options, ["eu", "us"]) as cluster:
            yield from measure_restarts(cluster)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build, help="folder with atoll and atolld")
    parser.add_argument("--keys", type=int, default=300_000, help="strings of 96 bytes, except in restarts")
    parts = ["changed", "clients", "lost", "restarts"]
    parser.add_argument("--only", action="append", choices=parts, help="may be repeated; default: all parts")
    parser.add_argument("--dir", help="on the disk that is to be measured; default: the system's temporary folder")
    parser.add_argument("--base-port", type=int, default=23000)
    options = parser.parse_args()
    if options.keys < CHANGED:
        parser.error("found --keys {}, expected at least {}".format(options.keys, CHANGED))
    if not os.path.exists(os.path.join(options.build, "atoll")):
        parser.error("found no {}/atoll; say with --build where it is".format(options.build))
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the cluster ends, too
    print("| what | reference | measured | ratio |\n| --- | --- | --- | ---: |", flush=True)
    try:
        for row in measure(options, set(options.only or parts)):
            print("| {} | {} | {} | {:.2f} |".format(*row), flush=True)
    except RuntimeError as error:
        sys.exit("exchange.py: {}".format(error))


if __name__ == "__main__":
    main()
