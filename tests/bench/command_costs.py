#!/usr/bin/env python3
"""Runs every data command on keys of 10,000 and of 100,000 items, and reports the CPU time of the node's event loop and
the bytes written to its log. The exit status is 1 if a cost grows more than 1.5 times as fast as Redis documents, if a
command fails, or if a data command has no case in command_costs.txt. That file also lists the known misses, which
are printed with their reasons, and fail only if they grow faster than linearly.

A case that must not read its large key runs alone, in a script and in a transaction; without TTLs and with TTLs of keys
and fields; and within one group of keys and across groups. The table shows the variant that has grown the most.

    tests/bench/command_costs.py [--build build] [--only 'ZINTER|SDIFF'] [--all-variants]"""

import argparse
import contextlib
import glob
import itertools
import math
import os
import re
import statistics
import subprocess
import sys
import time
from collections import Counter
from typing import Any, Callable, Iterator, NamedTuple, Sequence

from optimized import optimized_build
from servers import System, atoll

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from resp_client import Client, Error  # noqa: E402

TOLERANCE, ATTEMPTS, CALLS = 1.5, 4, 3
BATCH, FEW, TTL_SECONDS = 2000, 10, 999_999
SPARE_BYTES = 256  # The log may get a record of the node itself meanwhile.
PORTS_OF_NODE = 5000
WITHOUT_DATA = ("info", "pubsub", "spublish", "ssubscribe", "sunsubscribe")
NOT_IN_SCRIPTS = ("eval", "watch", "atoll.")
GROWTH: dict[str, Callable[[int], float]] = {
    "O(1)": lambda n: 1, "O(log N)": math.log, "O(N)": float, "O(N log N)": lambda n: n * math.log(n)}
Words = Sequence[Any]


class Case(NamedTuple):
    growth: str
    text: str
    missed_costs: str = ""  # A known miss names the costs that grow linearly.
    reason: str = ""

    def is_small(self) -> bool:
        return self.growth in ("O(1)", "O(log N)") and "!" not in self.text

    def is_about_all_keys(self) -> bool:
        return self.text.startswith("EXISTS") and ";" in self.text

    def measured(self) -> list[str]:
        return self.text.split(";")[-1].lower().split()


class Variant(NamedTuple):
    way: str = "alone"
    has_ttls: bool = False
    across_groups: bool = False

    def __str__(self) -> str:
        return self.way + ", TTLs" * self.has_ttls + ", across groups" * self.across_groups


class Cost(NamedTuple):
    microseconds: float
    written: float


def expanded(line: str) -> list[str]:
    pieces = re.split(r"\[([^][]*,[^][]*)]", line)
    choices = [piece.split(",") if i % 2 else [piece] for i, piece in enumerate(pieces)]
    return ["".join(chosen) for chosen in itertools.product(*choices)]


def read_cases() -> Iterator[Case]:
    with open(os.path.splitext(__file__)[0] + ".txt") as file:
        for line in file.read().splitlines():
            if heading := re.fullmatch(r"(O\(.*?\))(?:, missed in (time|time and bytes): (.+))?", line):
                growth, missed_costs, reason = heading.groups("")
            elif line and not line.startswith("#"):
                yield from (Case(growth, text, missed_costs, reason) for text in expanded(line))


def adding(kind: str, key: str, items: range) -> Words:
    """Returns the command that adds the items to a key of that kind."""
    looped = {"counters": "'HINCRBY', KEYS[1], i, 1", "ranking": "'ZINCRBY', KEYS[1], i, i",
              "stream": "'XADD', KEYS[1], i, 'field', 'value'"}
    if kind in looped:
        return ["EVAL", f"for i = {items[0]}, {items[-1]} do redis.call({looped[kind]}) end", 1, key]
    if kind == "bitmap":
        return ["APPEND", key, "ten bytes." * len(items)]
    if kind == "keys":
        return ["MSET", *(word for i in items for word in (i, i))]
    if kind in ("text", "recent"):
        return ["SET", key, "ten bytes." * items[-1]]
    if kind == "number":
        return ["SET", key, 1]
    if kind == "places":
        return ["GEOADD", key, *(word for i in items for word in (i // 100 / 10 % 180, i % 100 / 10, i))]
    if kind in ("hash", "zset", "names"):
        pairs = (word for i in items for word in (0 if kind == "names" else i, i))
        return ["HSET" if kind == "hash" else "ZADD", key, *pairs]
    return [{"set": "SADD", "other": "SADD", "list": "RPUSH", "sketch": "PFADD"}[kind], key, *items]


class Meter:
    """Reads the counters of the node's threads. Checkpoints are left out, because they serve many commands at once."""

    def __init__(self, pid: int) -> None:
        self.loop = f"/proc/{pid}/task/{pid}"
        self.log = [task for task in glob.glob(f"/proc/{pid}/task/*") if self.words(task, "comm") == ["log"]]
        if not self.log:
            sys.exit("the node has no thread named log")

    @staticmethod
    def words(task: str, name: str) -> list[str]:
        with open(f"{task}/{name}", "rb", buffering=0) as file:
            return file.read(512).decode().split()

    def read(self) -> Cost:
        while self.words(self.loop, "stat")[2] == "R":  # The CPU time of a running thread is not up to date.
            time.sleep(0.0002)
        # Under many writes, the event loop of a lone node writes the log itself. Its replies do not count here.
        written = sum(int(self.words(task, "io")[3]) for task in (self.loop, *self.log))
        return Cost(int(self.words(self.loop, "schedstat")[0]) / 1000, written)

    def read_when_idle(self) -> Cost:
        """Waits for the work that continues in the background, such as erasing the rows of a deleted key."""
        while True:
            before = self.read()
            # An idle node ticks every 100 ms, and may skip its search for such work in one tick.
            if self.stays_idle() and self.stays_idle():
                return before

    def stays_idle(self) -> bool:
        before = self.read()
        time.sleep(0.1)
        return self.read().microseconds - before.microseconds < 3000


class Bench:
    def __init__(self, node: System, client: Client, sizes: Sequence[int], build: str = "build") -> None:
        self.compaction = [os.path.join(build, "atoll"), "node", "compact", "eu-1", "-t", str(node.topology)]
        self.small_node = self  # Commands on all keys need a node that has only the smaller size.
        self.client, self.sizes, self.meter = client, sizes, Meter(node.pids[0])
        self.keys: dict[tuple[str, str, int], str] = {}
        self.numbers = itertools.count()
        self.named_items: Counter[str] = Counter()
        self.commands = {name.decode(): self.call("COMMAND", "INFO", name)[0] for name in self.call("COMMAND", "LIST")}

    def call(self, *words: Any) -> Any:
        reply = self.client.call(*words)
        for one in reply[:1] if isinstance(reply, list) else [reply]:
            if isinstance(one, Error):
                raise one
        return reply

    def missing(self, cases: Sequence[Case]) -> list[str]:
        covered = {"|".join(case.measured()[:length]) for case in cases for length in (1, 2)}
        return sorted(name for name, info in self.commands.items()
                      if name not in covered and name.split("|")[0] not in WITHOUT_DATA and "|help" not in name
                      and (info[3] or {"write", "readonly", "movablekeys"} & set(info[2])))

    def fill(self, kind: str, key: str, size: int, has_ttls: bool) -> None:
        batch = size if kind in ("text", "recent") else BATCH
        for first in range(1, size + 1, batch):
            items = range(first, min(first + batch, size + 1))
            self.call(*adding(kind, key, items))
            if has_ttls and kind == "hash":
                self.call("HEXPIRE", key, TTL_SECONDS, "FIELDS", len(items[::2]), *items[::2])
        if kind == "stream":
            self.call("XGROUP", "CREATE", key, "group", 0)
            for _ in range(size // BATCH):
                self.call("EVAL", "redis.call(unpack(ARGV))", 1, key,
                          "XREADGROUP", "GROUP", "group", "reader", "COUNT", BATCH // 2, "STREAMS", key, ">")
        if has_ttls:
            self.call("EXPIRE", key, TTL_SECONDS)
        if kind == "text":
            subprocess.run(self.compaction, check=True, capture_output=True)
        self.meter.read_when_idle()

    def key_for(self, word: str, size: int, variant: Variant) -> str:
        sign, kind = word[0], word[1:]
        tag = f"{size:09}:{variant.has_ttls:d}:{sign == '@' and variant.across_groups:d}"
        place, key = (tag, kind, FEW if sign == "@" else size), f"{{{tag}}}{kind}:{next(self.numbers):06}"
        if kind == "new":
            return key
        if place not in self.keys:
            self.fill(kind, key, place[2], variant.has_ttls)
            self.keys[place] = key
        return self.keys.pop(place) if sign == "!" else self.keys[place]

    def run_once(self, case: Case, size: int, variant: Variant) -> Cost:
        keys = {word: self.key_for(word, size, variant) for word in re.findall(r"[$!@][a-z]+", case.text)}
        first_key = next(iter(keys.values()))
        self.named_items[first_key] += "%" in case.text
        item = str(self.sizes[0] // 4 + self.named_items[first_key])
        steps, reply = case.text.replace("%", item).split(";"), None
        for left, step in zip(reversed(range(len(steps))), steps):
            words = [reply if word == "<reply>" else keys.get(word, word) for word in step.split()]
            reply = self.call(*words) if left else None
        if variant.way == "script":
            words = ["EVAL", "return redis.call(unpack(ARGV))", len(keys), *keys.values(), *words]
        elif variant.way == "MULTI":
            for queued in (["MULTI"], words, ["TYPE", first_key]):
                self.call(*queued)
            words = ["EXEC"]
        read = self.meter.read if case.is_small() else self.meter.read_when_idle
        read()
        before = self.meter.read()
        self.call(*words)
        after = read()
        if words[0] == "WATCH":
            self.call("UNWATCH")
        if words[0] in ("FLUSHALL", "FLUSHDB"):
            self.keys.clear()
        return Cost(after.microseconds - before.microseconds, after.written - before.written)

    def variants(self, case: Case) -> Iterator[Variant]:
        """Yields the variants that Atoll offers for the case."""
        name = case.measured()[0]
        has_large_key = any(word[0] in "$!" for word in case.measured())
        if not has_large_key:
            yield Variant()
            return
        ways = ["alone"] + ["MULTI"] * (name != "watch") + ["script"] * (not name.startswith(NOT_IN_SCRIPTS))
        for way, has_ttls in itertools.product(ways, (False, True)):
            yield Variant(way, has_ttls)
            if "@" in case.text and way != "script":
                yield Variant(way, has_ttls, True)

    def excess(self, case: Case, small: Cost, large: Cost) -> float:
        """Returns the growth as a multiple of the allowed growth."""
        def allowed(cost: str) -> float:
            growth = GROWTH["O(N)" if cost in case.missed_costs else case.growth]
            return growth(self.sizes[1]) / growth(self.sizes[0])

        return max(large.microseconds / small.microseconds / allowed("time"),
                   large.written / (small.written + SPARE_BYTES) / allowed("bytes"))

    def measure(self, case: Case, variant: Variant) -> tuple[float, Cost, Cost]:
        """Returns the excess and both costs. Only a lasting excess counts."""
        nodes = (self.small_node if case.is_about_all_keys() else self, self)
        for attempt in range(1, ATTEMPTS + 1):
            pairs = [[node.run_once(case, size, variant) for node, size in zip(nodes, self.sizes)]
                     for _ in range(attempt * CALLS if case.is_small() else 1)]
            small, large = (Cost(*map(statistics.median, zip(*costs))) for costs in zip(*pairs))
            excess = self.excess(case, small, large)
            if excess <= TOLERANCE or excess > 3 * TOLERANCE and attempt > 1:
                break
        return excess, small, large

    def report(self, case: Case, all_variants: bool) -> bool:
        results = []
        for variant in self.variants(case) if all_variants or case.is_small() else [Variant()]:
            try:
                results.append((*self.measure(case, variant), variant))
            except Error as error:
                if not (variant.across_groups and str(error).startswith("CROSSSLOT")):
                    print(f"| {case.text} | {case.growth} | {variant} | | | FAILED: {error} |", flush=True)
                    return False
                self.client.call("DISCARD")
            if results[-1][0] > TOLERANCE:
                break
        excess, small, large, variant = max(results)
        documented = self.excess(case._replace(missed_costs=""), small, large)
        verdict = " FAILED" if excess > TOLERANCE else " KNOWN MISS" * bool(case.reason)
        print(f"| {case.text} | {case.growth} | {variant} | {small.microseconds:,.0f} / {large.microseconds:,.0f} | "
              f"{small.written:,.0f} / {large.written:,.0f} | {documented:.2f}{verdict} |", flush=True)
        return excess <= TOLERANCE


@contextlib.contextmanager
def open_bench(arguments: argparse.Namespace, port_offset: int) -> Iterator[Bench]:
    with atoll(arguments.build, ["eu"], 1, arguments.base_port + port_offset) as node, Client(node.port) as client:
        yield Bench(node, client, arguments.items, arguments.build)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--only", default="", help="a regular expression for the growth, a blank and the case")
    parser.add_argument("--items", type=int, nargs=2, default=[10_000, 100_000], help="the two sizes")
    parser.add_argument("--all-variants", action="store_true", help="vary the linear cases too, which takes long")
    parser.add_argument("--base-port", type=int, default=22000)
    arguments, cases = parser.parse_args(), list(read_cases())
    with open_bench(arguments, 0) as bench, open_bench(arguments, PORTS_OF_NODE) as bench.small_node:
        failed = [f"{name} has no case" for name in bench.missing(cases)]
        print("| case | Redis | variant | CPU time, µs | written bytes | growth / Redis |\n" + "| --- " * 6 + "|")
        chosen = [case for case in cases if re.search(arguments.only, f"{case.growth} {case.text}")]
        failed += [case.text for case in chosen if not bench.report(case, arguments.all_variants)]
    for reason, missed in itertools.groupby(chosen, lambda case: case.reason):
        if reason:
            print(f"\nKNOWN MISS: {', '.join(case.text for case in missed)}. {reason}")
    for text in failed:
        print("FAILED:", text, file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
