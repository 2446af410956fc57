#!/usr/bin/env python3
"""Compares the hit rate of a cache with that of Valkey's allkeys-lru, for the same number of entries.

    tests/bench/cache_hit_rate.py [--build build] [--valkey DIR] [--nodes 3]

Both servers get the same pipelines of reads at the same time, and each miss is followed by a SET. Keys follow
Zipf's law. Database 0 spreads over the nodes. The others are whole, and one of them is read in transactions. Valkey's
maxmemory is adjusted until Valkey holds as many entries as Atoll. Valkey measures a key's idle time in whole seconds,
so the load is slow enough for an unused entry to stay for several seconds. An exact LRU cache is computed as well.

The benchmark fails if Atoll reaches less than 0.95 of Valkey's hit rate."""

from __future__ import annotations

import argparse
import collections
import contextlib
import itertools
import os
import random
import re
import shutil
import subprocess
import sys
import time
from typing import Any

from servers import Client, atoll, redis_server

# Each load has a database of its own: the exponent, and whether the reads run in MULTI and EXEC.
LOADS = ((0.7, False), (0.9, False), (1.1, False), (0.7, True))
KEYS, CACHE_SIZE, VALUE = 50_000, "1MiB", random.Random(0).randbytes(200)
VALKEY_ENTRY_BYTES = 300  # This estimate only sets the size of a correction.
BATCH, BATCHES_PER_ROUND = 50, 20  # A paced round takes one second.
FILLING_ROUNDS, WARMING_ROUNDS, MEASURED_ROUNDS = 15, 12, 15
RATIO_MIN, ENTRIES_ERROR_MAX = 0.95, 0.03


def pipeline(client: Client, *commands: tuple[Any, ...]) -> list[Any]:
    client.raw(b"".join(Client.encode(*command) for command in commands))
    replies = [client.read() for _ in commands]
    for reply in replies:
        if isinstance(reply, Exception):
            raise SystemExit(f"a command has failed: {reply}")
    return replies


def read_through(client: Client, keys: list[str], in_transaction: bool) -> int:
    """Fills the missing keys, and returns the number of hits."""
    reads = [("GET", key) for key in keys]
    values = pipeline(client, ("MULTI",), *reads, ("EXEC",))[-1] if in_transaction else pipeline(client, *reads)
    missing = [key for key, value in zip(keys, values) if value is None]
    pipeline(client, *(("SET", key, VALUE) for key in missing))
    return len(keys) - len(missing)


class Comparison:
    def __init__(self, exponent: float, in_transaction: bool, ours: Client, valkey: Client) -> None:
        self.exponent, self.in_transaction, self.ours, self.valkey = exponent, in_transaction, ours, valkey
        self.random = random.Random(1)
        self.weights = list(itertools.accumulate(rank ** -exponent for rank in range(1, KEYS + 1)))
        self.exact: collections.OrderedDict[str, None] = collections.OrderedDict()
        self.entries = KEYS
        self.sums: collections.Counter[str] = collections.Counter()

    def read_batch(self) -> None:
        keys = [f"page:{rank:05}" for rank in self.random.choices(range(KEYS), cum_weights=self.weights, k=BATCH)]
        self.sums.update(reads=BATCH, ours=read_through(self.ours, keys, self.in_transaction),
                         valkey=read_through(self.valkey, keys, self.in_transaction),
                         exact=sum(key in self.exact for key in keys))
        for key in keys:
            self.exact[key] = None
            self.exact.move_to_end(key)
        while len(self.exact) > self.entries:
            self.exact.popitem(last=False)

    def match_sizes(self) -> None:
        self.entries, = pipeline(self.ours, ("DBSIZE",))
        entries, info = pipeline(self.valkey, ("DBSIZE",), ("INFO", "memory"))
        limit, used = (int(re.findall(rf"\n{name}:(\d+)", info.decode())[0]) for name in ("maxmemory", "used_memory"))
        limit = (limit or used) + (self.entries - entries) * VALKEY_ENTRY_BYTES
        pipeline(self.valkey, ("CONFIG", "SET", "maxmemory", limit))
        self.sums.update(our_entries=self.entries, valkey_entries=entries)

    def report(self) -> bool:
        sums = self.sums
        ratio = sums["ours"] / sums["valkey"]
        is_fair = abs(sums["our_entries"] / sums["valkey_entries"] - 1) <= ENTRIES_ERROR_MAX
        verdict = "FAILED: the sizes differ" if not is_fair else "ok" if ratio >= RATIO_MIN else "FAILED"
        print(f"{self.exponent:8}", f"{'MULTI' if self.in_transaction else 'pipeline':8}",
              *(f"{sums[name] / sums['reads']:9.3f}" for name in ("ours", "valkey", "exact")),
              f"{ratio:6.2f}", *(f"{sums[name] // MEASURED_ROUNDS:17}" for name in ("our_entries", "valkey_entries")),
              "", verdict)
        return verdict == "ok"


def run_rounds(comparisons: list[Comparison], rounds: int, is_paced: bool) -> None:
    for comparison in comparisons:
        comparison.sums.clear()
    began = time.monotonic()
    for batch in range(1, rounds * BATCHES_PER_ROUND + 1):
        for comparison in comparisons:
            comparison.read_batch()
            if is_paced and batch % BATCHES_PER_ROUND == 0:
                comparison.match_sizes()
        if is_paced:
            time.sleep(max(0, began + batch / BATCHES_PER_ROUND - time.monotonic()))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build")
    parser.add_argument("--valkey", metavar="DIR", help="the folder of Valkey's programs (default: PATH)")
    parser.add_argument("--nodes", type=int, default=3, help="the client uses the first node (default: 3)")
    parser.add_argument("--base-port", type=int, default=21000)
    options = parser.parse_args()
    valkey = shutil.which("valkey-server", path=options.valkey)
    if valkey is None:
        parser.error("found no valkey-server; pass its folder as --valkey")
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(
            atoll(options.build, ["eu"], options.nodes, options.base_port, ["--partitions", "8"]))
        comparisons = []
        for database, (exponent, in_transaction) in enumerate(LOADS):
            subprocess.run([os.path.join(options.build, "atoll"), "topology", "database", str(database), "--cache",
                            CACHE_SIZE, "-t", str(cluster.topology)], check=True, stdout=subprocess.DEVNULL)
            server = stack.enter_context(
                redis_server(valkey, more=["--appendonly", "no", "--maxmemory-policy", "allkeys-lru"]))
            ours, theirs = (stack.enter_context(Client(system.port)) for system in (cluster, server))
            pipeline(ours, ("SELECT", database))
            comparisons.append(Comparison(exponent, in_transaction, ours, theirs))
        run_rounds(comparisons, FILLING_ROUNDS, is_paced=False)
        run_rounds(comparisons, WARMING_ROUNDS, is_paced=True)
        run_rounds(comparisons, MEASURED_ROUNDS, is_paced=True)
    print("exponent reads        Atoll    Valkey exact LRU  ratio   Atoll's entries  Valkey's entries")
    return 0 if all([comparison.report() for comparison in comparisons]) else 1


if __name__ == "__main__":
    sys.exit(main())
