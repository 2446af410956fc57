#!/usr/bin/env python3
"""Loads one node with 5 million small keys and another with 50 million, and compares their rates, latency, memory,
restart, backup, compaction and replacement. Only one of the nodes runs at a time. The script needs
redis-benchmark. With --keep, the data stays for further runs, and an interrupted load continues.

    tests/bench/many_keys.py [--build build] [--keys 5000000,50000000] [--phases get,restart] [--keep DIR]

This scale model compares the rates of pipelined SET in about two minutes:

    tests/bench/many_keys.py --shrink 16 --keys 300000,3000000 --phases set16"""

from __future__ import annotations

import argparse
import binascii
import contextlib
import ctypes
import mmap
import os
import random
import resource
import statistics
import subprocess
import tempfile
import time
from functools import partial
from pathlib import Path
from typing import Callable, Iterator

from kept_node import PARTITIONS, KeptNode
from optimized import optimized_build
from paced_load import Request, percentile, run_paced
from servers import Client, cpu_seconds, say, write_into

SLOTS, SUFFIX_DIGITS = 16384, 5
KEYS_PER_PREFIX = 10 ** SUFFIX_DIGITS
VALUE, OK = b"0123456789abcdef" * 2, b"+OK\r\n"
WRITES_IN_FLIGHT, PACED_RATE = 4000, 1000
READ_BYTES = 128 << 10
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


@contextlib.contextmanager
def cached(node: KeptNode, lock: bool) -> Iterator[None]:
    """Brings the data file into the page cache. The kernel's own read-ahead is avoided, because it would create large
    folios, which the node's reads never create, and in which writing one page costs much more."""
    with open(node.data_file, "r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
        pages.madvise(mmap.MADV_RANDOM)
        for offset in range(0, len(pages), READ_BYTES):
            os.posix_fadvise(file.fileno(), offset, READ_BYTES, os.POSIX_FADV_WILLNEED)
        address = ctypes.c_void_p(ctypes.addressof(ctypes.c_char.from_buffer(pages)))
        if lock and ctypes.CDLL(None).mlock(address, ctypes.c_size_t(len(pages))) != 0:
            raise SystemExit("cannot lock the data file in memory; raise `ulimit -l`, or omit --lock")
        yield


def own_mebibytes(node: KeptNode) -> float:
    return node.process_figure("status", "RssAnon") / 1024


def benchmark(node: KeptNode, keys: int, command: str, requests: int, depth: int) -> None:
    subprocess.run(["redis-benchmark", "-h", "127.0.0.1", "-p", str(node.port), "-c", "50", "-t", command, "-r",
                    str(keys), "-d", str(len(VALUE)), "-n", str(requests), "-P", str(depth)],
                   check=True, capture_output=True)


def rate(command: str, depth: int, node: KeptNode, keys: int, options: argparse.Namespace) -> Figures:
    """The rounds must fill several generations of runs, or the rates would leave out the merges into the tree."""
    name, count = command + (" 16 deep" if depth > 1 else ""), options.requests * (2 if depth > 1 else 1)
    cpu, written, began = cpu_seconds(node.pid), node.process_figure("io", "wchar"), time.monotonic()
    benchmark(node, keys, command, count, depth)
    figures = {name + ", requests per second": count / (time.monotonic() - began),
               name + ", µs of the node's CPU": 1e6 * (cpu_seconds(node.pid) - cpu) / count}
    if command == "SET" and depth > 1:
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
    benchmark(node, keys, "SET", 40_000, 16)
    node.kill()
    began = time.monotonic()
    node.start()
    return {"Restart after a kill, s": time.monotonic() - began,
            "Restart after a kill, s of CPU": cpu_seconds(node.pid),
            "Own memory after a restart, MiB": own_mebibytes(node)}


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
    "get": partial(rate, "GET", 1), "get16": partial(rate, "GET", 16), "latency": latency,
    "set": partial(rate, "SET", 1), "set16": partial(rate, "SET", 16), "restart": restart,
    "backup": backup, "replace": replace, "compact": compact}
REPEATED_PHASES = set(PHASES) - {"backup", "replace", "compact"}


def run_phase(phase: str, nodes: dict[int, KeptNode], options: argparse.Namespace) -> dict[int, Figures]:
    """The nodes take turns, because the machine's speed drifts. The first round of several only warms them up."""
    rounds: dict[int, list[Figures]] = {keys: [] for keys in nodes}
    for _round in range(1 + options.rounds if phase in REPEATED_PHASES else 1):
        for keys, node in nodes.items():
            with node.resumed():
                rounds[keys].append(PHASES[phase](node, keys, options))
            say("{} with {:,} keys: {}".format(phase, keys, rounds[keys][-1]))
    return {keys: {name: mean_of(name, found[-options.rounds:]) for name in found[0]} for keys, found in rounds.items()}


def mean_of(name: str, rounds: list[Figures]) -> float:
    values = [figures[name] for figures in rounds]
    return statistics.harmonic_mean(values) if name.endswith("per second") else statistics.mean(values)


def measure(folder: Path, sizes: list[int], options: argparse.Namespace) -> list[Figures]:
    nodes, columns = {}, {}
    with contextlib.ExitStack() as stack:
        for number, keys in enumerate(sizes):
            node = nodes[keys] = KeptNode(options.build, folder / str(keys), options.base_port + 20 * number,
                                          options.shrink)
            stack.callback(node.kill)
            node.start()
            with node.resumed():
                load(node, keys)
            columns[keys] = {"Data file, bytes for each key": node.data_file.stat().st_size / keys}
            stack.enter_context(cached(node, options.lock))
        for phase in options.phases:
            for keys, found in run_phase(phase, nodes, options).items():
                columns[keys].update(found)
    return list(columns.values())


def table(sizes: list[int], columns: list[Figures]) -> list[str]:
    rows = [["Measurement", *("{:,} keys".format(keys) for keys in sizes), "Ratio"], ["---"] * (len(sizes) + 2)]
    for name in columns[0]:
        values = [column[name] for column in columns]
        cells = [("{:,.0f}" if value >= 100 else "{:.3g}").format(value) for value in values]
        rows.append([name, *cells, "{:.2f}".format(values[-1] / values[0])])
    return ["| " + " | ".join(row) + " |" for row in rows]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--keys", default="5000000,50000000", help="multiples of 100,000")
    parser.add_argument("--shrink", type=int, default=1, choices=[1, 2, 4, 8, 16, 32],
                        help="divide the memtable and the partitions by this, for a scale model with fewer keys")
    parser.add_argument("--phases", default=",".join(PHASES), help="of %(default)s; or load, which only loads")
    parser.add_argument("--keep", metavar="DIR", help="keep the loaded nodes in this folder, and reuse them")
    parser.add_argument("--lock", action="store_true", help="lock the data in memory, if the system evicts idle pages")
    parser.add_argument("--requests", type=int, default=120_000, help="in a round; pipelines send twice as many")
    parser.add_argument("--rounds", type=int, default=4, help="of the rates, the latency and the restart")
    parser.add_argument("--seconds", type=float, default=3, help="of each round of the phase `latency`")
    parser.add_argument("--write", metavar="PAGE", help="put the table into this page, such as performance.md")
    parser.add_argument("--base-port", type=int, default=21000)
    options = parser.parse_args()
    options.phases = [phase for phase in options.phases.split(",") if phase != "load"]
    sizes = [int(keys) for keys in options.keys.split(",")]
    if not set(options.phases) <= set(PHASES) or any(keys <= 0 or keys % KEYS_PER_PREFIX for keys in sizes):
        parser.error("found an unknown phase, or a number of keys that is no multiple of 100,000")
    with contextlib.ExitStack() as stack:
        folder = options.keep or stack.enter_context(tempfile.TemporaryDirectory(prefix="atoll-bench-", dir="."))
        lines = table(sizes, measure(Path(folder).absolute(), sizes, options))
    print("\n".join(lines))
    if options.write:
        write_into(options.write, "many_keys", lines)


if __name__ == "__main__":
    main()
