#!/usr/bin/env python3
"""Measures backups and restores in a region of three nodes, each beside a reference from the same run.

    tests/bench/backup.py [--build build] [--keys 200000] [--memory-keys 1000000] [--only speed|memory] [--dir DIR]
                          [--variant="OPTIONS OF atoll backup"]... [--repeated-dir DIR]

Each variant, such as --variant="--nice 0 --page-keys 40", adds a line with the speed of such backups and the latency of
other clients. With --repeated-dir on another disk, these backups do not share the disk of the nodes' logs.
The exit status is 1 if a figure misses its target."""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import shlex
import socket
import subprocess
import sys
import tempfile
import time
from typing import Any, Iterator

from optimized import optimized_build

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from clear_hold import cluster  # noqa: E402
from resp_client import Client  # noqa: E402

BATCH = 1000
MEGABYTES_MAX = 200


class Pipeline:
    """A Redis client that only counts the lines of replies, so that Python does not slow the references down."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=120)

    def exchange(self, commands: bytes, lines: int) -> None:
        self.socket.sendall(commands)
        while lines > 0:
            chunk = self.socket.recv(1 << 20)
            assert chunk and not chunk.startswith(b"-") and b"\n-" not in chunk, chunk[:200]
            lines -= chunk.count(b"\n")

    def set(self, numbers: list[int]) -> float:
        """Writes strings of 100 bytes that compress to half their size, and returns the seconds that this took."""
        commands = [b"*3\r\n$3\r\nSET\r\n$12\r\nkey:%08d\r\n$100\r\n%s\r\n" % (n, os.urandom(50).hex().encode())
                    for n in numbers]
        began = time.perf_counter()
        for first in range(0, len(commands), BATCH):
            batch = commands[first:first + BATCH]
            self.exchange(b"".join(batch), len(batch))
        return time.perf_counter() - began

    def scan_and_get(self) -> float:
        began, cursor = time.perf_counter(), b"0"
        while True:
            self.socket.sendall(Client.encode("SCAN", cursor, "COUNT", BATCH))
            reply = self.socket.recv(1 << 20)
            while (lines := reply.count(b"\n")) < 4 or lines < 4 + 2 * int(reply.split(b"\r\n", 4)[3][1:]):
                reply += self.socket.recv(1 << 20)
            _, _, cursor, count, keys = reply.split(b"\r\n", 4)
            self.exchange(keys.replace(b"$", b"*2\r\n$3\r\nGET\r\n$"), 2 * int(count[1:]))
            if cursor == b"0":
                return time.perf_counter() - began


class Bench:
    def __init__(self, options: argparse.Namespace, directory: str) -> None:
        self.options, self.directory, self.missed = options, directory, 0
        self.topology = os.path.join(directory, "cluster", "topology.toml")

    @contextlib.contextmanager
    def new_cluster(self) -> Iterator[Pipeline]:
        with cluster(self.options.build, self.options.base_port, os.path.dirname(self.topology)) as ports:
            pipeline = Pipeline(ports[0])
            pipeline.scan_and_get()  # Every partition has a coordinator afterwards.
            with pipeline.socket:
                yield pipeline

    def start(self, verb: str, *words: str) -> subprocess.Popen[bytes]:
        command = [os.path.join(self.options.build, "atoll"), verb, "-t", self.topology, "--json", *words]
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)

    def run(self, verb: str, *words: str) -> dict[str, Any]:
        """Returns the command's JSON, with its seconds and the peak of its resident memory."""
        began, peak = time.perf_counter(), 0.0
        with self.start(verb, *words) as process:
            # The peak that wait4() reports would include this script's own memory from before the exec.
            while process.poll() is None:
                with contextlib.suppress(OSError), open("/proc/%d/status" % process.pid) as status:
                    peak = max([peak, *(int(line.split()[1]) / 1024 for line in status if line.startswith("VmHWM"))])
                time.sleep(0.005)
            assert process.returncode == 0 and process.stdout, "atoll %s has failed" % verb
            return {**json.load(process.stdout), "seconds": time.perf_counter() - began, "megabytes": peak}

    def report(self, name: str, figures: str, target: str, met: bool) -> None:
        self.missed += not met
        print("%-34s %-66s %s: %s" % (name, figures, target, "met" if met else "MISSED"), flush=True)

    def p99_ms(self, folder: str | None, *variant: str) -> float:
        """Measures other clients. With a folder, full backups run one after the other meanwhile."""
        with self.start("bench", "--rate", "1000", "--keys", "1000", "--seconds", str(self.options.seconds)) as load:
            while folder and load.poll() is None:
                with self.start("backup", "--to", folder, "--full", "--keep", "1s", *variant) as backup:
                    assert backup.wait() == 0, "atoll backup has failed"
            assert load.stdout
            return json.load(load.stdout)["all"]["latency_us"]["p99"] / 1000

    def latency(self) -> None:
        with tempfile.TemporaryDirectory(dir=self.options.repeated_dir or self.directory) as folder:
            alone, beside = self.p99_ms(None), self.p99_ms(folder)
            self.report("p99 of other clients", "%.2f ms during backups; %.2f ms without; ratio %.2f" % (
                beside, alone, beside / alone), "at most 2", beside <= 2 * alone)
            for variant in self.options.variant:
                full = self.run("backup", "--to", folder, "--full", *shlex.split(variant))
                beside = self.p99_ms(folder, *shlex.split(variant))
                print("  %-32s %.2f ms during backups; ratio %.2f; backup %.0f keys/s" % (
                    variant, beside, beside / alone, full["keys"] / full["seconds"]), flush=True)

    def speed(self) -> None:
        keys, folder = self.options.keys, os.path.join(self.directory, "speed")
        with self.new_cluster() as pipeline:
            set_rate = keys / pipeline.set(list(range(keys)))
            scan_rate = keys / min(pipeline.scan_and_get() for _ in range(3))
            full = min((self.run("backup", "--to", folder, "--full") for _ in range(3)), key=lambda one: one["seconds"])
            rate = full["keys"] / full["seconds"]
            self.report("backup", "%.0f keys/s; SCAN with GET %.0f keys/s; ratio %.2f" % (
                rate, scan_rate, rate / scan_rate), "above 1", rate > scan_rate)
            pipeline.set(random.sample(range(keys), keys // 100))
            increment = self.run("backup", "--to", folder)
            share = increment["file_bytes"] / full["file_bytes"]
            self.report("increment after 1 % of changes", "%d bytes in %.2f s; full backup %d bytes; %.2f %%" % (
                increment["file_bytes"], increment["seconds"], full["file_bytes"], 100 * share),
                "below 2 %", share < 0.02)
            self.latency()
        with self.new_cluster():
            restore = self.run("restore", folder)
            rate = restore["written"] / restore["seconds"]
            self.report("restore", "%.0f keys/s; pipelined SET %.0f keys/s; ratio %.2f" % (
                rate, set_rate, rate / set_rate), "at least 0.4", restore["written"] == keys and rate >= 0.4 * set_rate)

    def memory(self) -> None:
        count = self.options.memory_keys
        strings = ('{"key":"key:%08d","value":"%s"}\n' % (n, os.urandom(50).hex()) for n in range(count))
        members = [json.dumps({"key": "set", "members": ["member:%08d" % n for n in range(count)]})]
        for name, lines in (("%d keys" % count, strings), ("a set of %d" % count, members)):
            folder, path = os.path.join(self.directory, name), os.path.join(self.directory, "import.jsonl")
            with open(path, "w") as file:
                file.writelines(lines)
            with self.new_cluster():
                peaks = {step: self.run(*words)["megabytes"] for step, words in (
                    ("import", ["import", path]), ("backup", ["backup", "--to", folder]),
                    ("increment", ["backup", "--to", folder]), ("restore", ["restore", folder, "--yes"]))}
            self.report("memory with " + name, ", ".join("%s %.0f MB" % each for each in peaks.items()),
                        "below %d MB" % MEGABYTES_MAX, max(peaks.values()) < MEGABYTES_MAX)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--keys", type=int, default=200_000)
    parser.add_argument("--memory-keys", type=int, default=1_000_000)
    parser.add_argument("--seconds", type=int, default=10, help="of each measurement of latency")
    parser.add_argument("--only", choices=("speed", "memory"))
    parser.add_argument("--base-port", type=int, default=21000)
    parser.add_argument("--dir", help="the folder in which a temporary folder holds the clusters and backups")
    parser.add_argument("--variant", action="append", default=[], help="further options of `atoll backup` to compare")
    parser.add_argument("--repeated-dir", help="the folder for the backups during which the latency is measured")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="atoll-backup-", dir=options.dir) as directory:
        bench = Bench(options, directory)
        if options.only != "memory":
            bench.speed()
        if options.only != "speed":
            bench.memory()
    sys.exit(1 if bench.missed else 0)


if __name__ == "__main__":
    main()
