#!/usr/bin/env python3
"""Loads one node with 5 million small keys and another with 50 million, and compares their rates, latency, memory,
restart, backup, compaction and replacement. Only one of the nodes runs at a time. The phase `rates` needs
redis-benchmark. With --keep, the data stays for further runs, and an interrupted load continues.

    tests/bench/many_keys.py [--build build] [--keys 5000000,50000000] [--phases rates,restart] [--keep DIR]"""

from __future__ import annotations

import argparse
import binascii
import contextlib
import random
import resource
import statistics
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Callable, Iterator

from kept_node import KeptNode
from paced_load import Request, percentile, run_paced
from servers import Client, cpu_seconds, say, write_into

PARTITIONS, SLOTS, SUFFIX_DIGITS = 256, 16384, 5
KEYS_PER_PREFIX = 10 ** SUFFIX_DIGITS
VALUE, OK = b"0123456789abcdef" * 2, b"+OK\r\n"
WRITES_IN_FLIGHT, PACED_RATE, RESTARTS = 4000, 1000, 3
Figures = dict[str, float]


def partition_of(key: bytes) -> int:
    return binascii.crc_hqx(key, 0) % SLOTS * PARTITIONS // SLOTS


def load(node: KeptNode, keys: int) -> None:
    """Writes the keys that redis-benchmark uses, one partition after another, so that merges touch few pages.
    A slot is a CRC, so the partition of a key is the XOR of the partitions of its prefix and its suffix."""
    progress = node.folder / "loaded_partitions"
    endings: list[list[bytes]] = [[] for _ in range(PARTITIONS)]
    for suffix in (b"%05d" % number for number in range(KEYS_PER_PREFIX)):
        endings[partition_of(suffix)].append(b"%s\r\n$%d\r\n%s\r\n" % (suffix, len(VALUE), VALUE))
    with Client(node.port) as client:
        def confirm(writes: int) -> None:
            replies = client.file.read(writes * len(OK))
            if replies != OK * writes:
                raise SystemExit("a SET has failed: {!r}".format(replies.replace(OK, b"")[:200]))
        for partition in range(int(progress.read_text()) if progress.exists() else 0, PARTITIONS):
            in_flight = 0
            for prefix in (b"key:%07d" % number for number in range(keys // KEYS_PER_PREFIX)):
                head = b"*3\r\n$3\r\nSET\r\n$16\r\n" + prefix
                chosen = endings[partition ^ partition_of(prefix + bytes(SUFFIX_DIGITS))]
                client.raw(head.join([b"", *chosen]))
                confirm(max(0, in_flight + len(chosen) - WRITES_IN_FLIGHT))
                in_flight = min(in_flight + len(chosen), WRITES_IN_FLIGHT)
            confirm(in_flight)
            progress.write_text(str(partition + 1))
            say("loaded {} of {} partitions, with {:.1f} s of CPU".format(partition + 1, PARTITIONS,
                                                                          cpu_seconds(node.pid)))


def warm(node: KeptNode) -> None:
    """Brings as much of the data file into the page cache as fits."""
    buffer = bytearray(1 << 20)
    with open(node.data_file, "rb", buffering=0) as file:
        while file.readinto(buffer):
            pass


def own_mebibytes(node: KeptNode) -> float:
    return node.process_figure("status", "RssAnon") / 1024


def benchmark(node: KeptNode, keys: int, command: str, requests: int, depth: int) -> None:
    subprocess.run(["redis-benchmark", "-h", "127.0.0.1", "-p", str(node.port), "-c", "50", "-t", command, "-r",
                    str(keys), "-d", str(len(VALUE)), "-n", str(requests), "-P", str(depth)],
                   check=True, capture_output=True)


def rates(node: KeptNode, keys: int, options: argparse.Namespace) -> Figures:
    """The writes must fill several generations of runs, or the rates would leave out the merges into the tree."""
    figures = {}
    for command, depth in [("GET", 1), ("GET", 16), ("SET", 1), ("SET", 16)]:
        name, count = command + (" 16 deep" if depth > 1 else ""), options.requests
        cpu, written, began = cpu_seconds(node.pid), node.process_figure("io", "wchar"), time.monotonic()
        benchmark(node, keys, command, count, depth)
        figures[name + ", requests per second"] = count / (time.monotonic() - began)
        figures[name + ", µs of the node's CPU"] = 1e6 * (cpu_seconds(node.pid) - cpu) / count
    figures["Bytes written for each SET"] = (node.process_figure("io", "wchar") - written) / count
    figures["Own memory after the writes, MiB"] = own_mebibytes(node)
    return figures


def latency(node: KeptNode, keys: int, options: argparse.Namespace) -> Figures:
    draw = random.Random()

    def request(number: int) -> Request:
        key = "key:{:012}".format(draw.randrange(keys))
        return ("GET", Client.encode("GET", key)) if number % 2 else ("SET", Client.encode("SET", key, VALUE))
    times = run_paced(node.port, PACED_RATE, options.seconds, request)
    return {"{} at 1,000 requests a second, {} in ms".format(kind, name): percentile(times[kind], share)
            for kind in ("GET", "SET") for name, share in (("median", 0.5), ("p99", 0.99))}


def restart(node: KeptNode, keys: int, _: argparse.Namespace) -> Figures:
    """A restart reads the log and the runs, so the writes before each restart vary how full these are."""
    rounds = []
    for _round in range(RESTARTS):
        benchmark(node, keys, "SET", 40_000, 16)
        node.kill()
        began = time.monotonic()
        node.start()
        rounds.append((time.monotonic() - began, cpu_seconds(node.pid), own_mebibytes(node)))
    names = ["Restart after a kill, s", "Restart after a kill, s of CPU", "Own memory after a restart, MiB"]
    return dict(zip(names, map(statistics.mean, zip(*rounds))))


@contextlib.contextmanager
def timed(node: KeptNode, name: str) -> Iterator[Figures]:
    """Yields the figures that will hold the duration, and the CPU time of all nodes and commands."""
    def cpu() -> float:
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        return ended.ru_utime + ended.ru_stime + cpu_seconds(node.pid)
    figures: Figures = {}
    began, cpu_before = time.monotonic(), cpu()
    yield figures
    figures.update({name + ", s": time.monotonic() - began, name + ", s of CPU": cpu() - cpu_before})


def backup(node: KeptNode, _keys: int, _: argparse.Namespace) -> Figures:
    with tempfile.TemporaryDirectory(dir=node.folder) as folder, timed(node, "Full backup") as figures:
        node.atoll("backup", "--nice", "0", "--to", folder)
    return figures


def compact(node: KeptNode, keys: int, _: argparse.Namespace) -> Figures:
    with timed(node, "Compaction") as figures:
        node.atoll("node", "compact", node.name)
    return {**figures, "Data file after the compaction, bytes for each key": node.data_file.stat().st_size / keys}


def replace(node: KeptNode, _keys: int, _: argparse.Namespace) -> Figures:
    with timed(node, "Moving all data to a new node") as figures:
        node.replace()
    return {**figures, "Own memory of the new node, MiB": own_mebibytes(node)}


PHASES: dict[str, Callable[[KeptNode, int, argparse.Namespace], Figures]] = {
    phase.__name__: phase for phase in (latency, rates, restart, backup, compact, replace)}


def measure(folder: Path, keys: int, options: argparse.Namespace) -> Figures:
    node = KeptNode(options.build, folder / str(keys), options.base_port)
    try:
        node.start()
        load(node, keys)
        figures = {"Data file, bytes for each key": node.data_file.stat().st_size / keys}
        for phase in options.phases:
            began = time.monotonic()
            warm(node)
            found = PHASES[phase](node, keys, options)
            say("{} with {:,} keys took {:.0f} s: {}".format(phase, keys, time.monotonic() - began, found))
            figures.update(found)
        return figures
    finally:
        node.kill()


def table(sizes: list[int], columns: list[Figures]) -> list[str]:
    rows = [["Measurement", *("{:,} keys".format(keys) for keys in sizes), "Ratio"], ["---"] * (len(sizes) + 2)]
    for name in columns[0]:
        values = [column[name] for column in columns]
        cells = [("{:,.0f}" if value >= 100 else "{:.3g}").format(value) for value in values]
        rows.append([name, *cells, "{:.2f}".format(values[-1] / values[0])])
    return ["| " + " | ".join(row) + " |" for row in rows]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build")
    parser.add_argument("--keys", default="5000000,50000000", help="multiples of 100,000")
    parser.add_argument("--phases", default=",".join(PHASES), help="of %(default)s; or load, which only loads")
    parser.add_argument("--keep", metavar="DIR", help="keep the loaded nodes in this folder, and reuse them")
    parser.add_argument("--requests", type=int, default=600_000, help="for each rate")
    parser.add_argument("--seconds", type=float, default=10, help="of the phase `latency`")
    parser.add_argument("--write", metavar="PAGE", help="put the table into this page, such as sizing.md")
    parser.add_argument("--base-port", type=int, default=21000)
    options = parser.parse_args()
    options.phases = [phase for phase in options.phases.split(",") if phase != "load"]
    sizes = [int(keys) for keys in options.keys.split(",")]
    if not set(options.phases) <= set(PHASES) or any(keys <= 0 or keys % KEYS_PER_PREFIX for keys in sizes):
        parser.error("found an unknown phase, or a number of keys that is no multiple of 100,000")
    with contextlib.ExitStack() as stack:
        folder = options.keep or stack.enter_context(tempfile.TemporaryDirectory(prefix="atoll-bench-", dir="."))
        lines = table(sizes, [measure(Path(folder).absolute(), keys, options) for keys in sizes])
    print("\n".join(lines))
    if options.write:
        write_into(options.write, "many_keys", lines)


if __name__ == "__main__":
    main()
