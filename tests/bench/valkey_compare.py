#!/usr/bin/env python3
"""Compares Atoll with Valkey 9.1 under valkey-benchmark, with 50 connections. A region of three nodes is compared with
a primary and two replicas, and one node with one server. Valkey runs with `appendfsync always`. With `WAITAOF 1 1 0`
behind each write or pipeline, it promises what W = 2 promises. The systems take turns in each round, each round begins
with another system, and the median round counts. A turn lasts one second, because the speed of a shared machine varies.
Two starts of the same program differ, too, so the rounds are spread over several fresh starts of all systems.

Prints a table in Markdown: the requests per second, the processor time for each request over all processes of a system
and the load generator, and the ratio of Atoll's throughput to Valkey's. A second table gives the latency.

At the cluster port, valkey-benchmark gives all keys of a pipeline the same hash tag. Atoll therefore runs such a
pipeline of writes as one update. Valkey is always loaded through its primary.

    tests/bench/valkey_compare.py --valkey ~/valkey/bin --write docs/reference/performance.md"""

from __future__ import annotations

import argparse
import contextlib
import functools
import hashlib
import os
import random
import re
import shutil
import statistics
import subprocess
from typing import Callable, NamedTuple, Optional, Sequence, TypeVar

from optimized import optimized_build
from paced_load import Request, Tail, describe, explain_tail, percentile, summary
from servers import Client, System, atoll, cpu_seconds, redis_server, say, seconds_to_converge, write_into
from ports import CLUSTER_PORT_OFFSET  # The module servers has added its folder to the path.

KEY = "key:__rand_int__"
SET, GET, INCR = ("SET", KEY, "__data__"), ("GET", KEY), ("INCR", "counter:__rand_int__")
HSET = ("HSET", "hash:__rand_int__", *(word for i in range(5) for word in ("field{}".format(i), "value:__rand_1st__")))
ZADD = ("ZADD", "board", "__rand_int__", "member:__rand_1st__")
LIMITER = """local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - 60000)
if redis.call('ZCARD', KEYS[1]) >= 100 then return 0 end
redis.call('ZADD', KEYS[1], now, ARGV[1])
redis.call('PEXPIRE', KEYS[1], 60000)
return 1"""
LIMIT = ("EVALSHA", hashlib.sha1(LIMITER.encode()).hexdigest(), "1", "window:__rand_int__", "__rand_int__")
WAIT = (";", "WAITAOF", "1", "1", "0")
TAIL_VALUE_BYTES, TAIL_RATE, TAIL_STARTS_MAX = 10_000, 1_000, 2
SLOTS, COLLECTION_KEYS = 16_384, 10_000
Result = TypeVar("Result")


class Setup(NamedTuple):
    nodes: int = 3
    value_bytes: int = 100
    keys: int = 100_000
    reads_one_replica: bool = False


class Row(NamedTuple):
    name: str
    command: Sequence[str]
    depth: int = 1
    writes: bool = False
    keys: int = 0  # the range of __rand_int__, if it is not the setup's
    filled_by: Sequence[str] = ()  # writes the keys that the row reads, unless the setup has them
    cluster_port: bool = False  # Reads at the cluster port are sent after READONLY.


# The rows that leave TTLs come last, so that no other row pays for the expiry of their keys.
ROWS = {
    Setup(): (Row("SET", SET, writes=True), Row("SET 16 deep", SET, 16, writes=True), Row("GET", GET),
              Row("GET 16 deep", GET, 16), Row("MGET of ten", ("MGET",) + (KEY,) * 10),
              Row("GET 16 deep, cluster port with READONLY", GET, 16, filled_by=SET, cluster_port=True),
              Row("SET, cluster port", SET, writes=True, cluster_port=True),
              Row("SET 16 deep, cluster port", SET, 16, writes=True, cluster_port=True),
              Row("HGETALL of five fields", ("HGETALL", HSET[1]), keys=COLLECTION_KEYS, filled_by=HSET),
              Row("HSET of five fields", HSET, writes=True, keys=COLLECTION_KEYS),
              Row("Top ten of a sorted set", ("ZREVRANGE", ZADD[1], "0", "9", "WITHSCORES"), keys=COLLECTION_KEYS,
                  filled_by=ZADD),
              Row("ZADD on one key", ZADD, writes=True, keys=COLLECTION_KEYS),
              Row("SET NX PX", ("SET", "lock:__rand_int__", "owner", "NX", "PX", "600000"), writes=True, keys=10**9),
              Row("Sliding-window limiter in Lua, many keys", LIMIT, writes=True, keys=COLLECTION_KEYS)),
    Setup(value_bytes=10_000, keys=10_000): (Row("SET of 10 KB", SET, writes=True), Row("GET of 10 KB", GET)),
    Setup(reads_one_replica=True): (Row("GET with R = 1", GET),),
    Setup(nodes=1): (Row("One node: INCR", INCR, writes=True), Row("One node: GET 16 deep", GET, 16)),
}


class Figure(NamedTuple):
    per_second: float
    cpu_us: float


def run_load(options: argparse.Namespace, system: System, setup: Setup, row: Row,
             length: Sequence[str] = ("--duration", "1")) -> Figure:
    """WAITAOF does not count as a request."""
    keys, words, counted_share = row.keys or setup.keys, ["-P", str(row.depth), "--", *row.command], 1.0
    if row.writes and system.topology is None and setup.nodes > 1:
        words, counted_share = ["--", str(row.depth), *row.command, *WAIT], row.depth / (row.depth + 1)
    if system.cluster_mode:  # The load generator replaces {tag} with the hash tag of a random slot.
        words = ["--cluster", "--rfr", "no" if row.writes else "all", *(word.replace(":", ":{tag}:") for word in words)]
        keys = max(1, keys // SLOTS)
    before, own_before = sum(map(cpu_seconds, system.pids)), os.times()
    result = subprocess.run([program(options, "valkey-benchmark"), "-p", str(system.port), "-c", "50", "-d",
                             str(setup.value_bytes), "-r", str(keys), *length, *words], capture_output=True, text=True)
    found = re.search(r"(\d+) requests completed.*throughput summary: ([\d.]+)", result.stdout, re.S)
    if result.returncode != 0 or found is None or "Error" in result.stdout + result.stderr:
        raise SystemExit("valkey-benchmark: " + result.stdout + result.stderr)
    seconds = sum(map(cpu_seconds, system.pids)) - before + sum(os.times()[2:4]) - sum(own_before[2:4])
    return Figure(float(found[2]) * counted_share, seconds / (int(found[1]) * counted_share) * 1e6)


def program(options: argparse.Namespace, name: str) -> str:
    found = shutil.which(name, path=options.valkey)
    if found is None:
        raise SystemExit(name + " was not found: install Valkey 9, and name the folder of its programs with --valkey")
    return found


def use_one_replica(build: str, topology: str) -> None:
    with open(topology) as file:
        text = re.sub(r"(?m)^r = 2\b", "r = 1", file.read())
    with open(topology + ".new", "w") as file:
        file.write(text)
    subprocess.run([os.path.join(build, "atoll"), "topology", "apply", "-t", topology, topology + ".new"], check=True,
                   stdout=subprocess.DEVNULL)


def start(options: argparse.Namespace, stack: contextlib.ExitStack, setup: Setup, number: int,
          baseline: Optional[str]) -> list[System]:
    """Starts and fills Valkey, Atoll and the baseline. Every other start fills them in reverse order, because a machine
    that trims its page cache takes most from the system that was filled first."""
    systems = [stack.enter_context(redis_server(program(options, "valkey-server"), setup.nodes - 1))]
    builds = [options.build] + ([baseline] if baseline else [])
    for i, build in enumerate(builds):
        systems.append(stack.enter_context(atoll(build, ["eu"], setup.nodes, options.base_port + 300 * i)))
        if setup.reads_one_replica:
            use_one_replica(build, str(systems[-1].topology))
    for system in systems[::-1] if number % 2 else systems:
        fill(options, system, setup, SET, setup.keys)
        with Client(system.port) as client:
            client.call("SCRIPT", "LOAD", LIMITER)
    os.sync()  # Otherwise the first rounds would share the disk with the data of the filling.
    return systems


def fill(options: argparse.Namespace, system: System, setup: Setup, command: Sequence[str], keys: int) -> None:
    writes, depth = keys, 16 if setup.value_bytes < 1000 else 1
    if system.cluster_mode:  # Each pipeline writes all keys of a random slot. Together they reach 95 % of the slots.
        writes, depth = 3 * keys, keys // SLOTS
    run_load(options, system, setup, Row("", command, depth, system.cluster_mode, keys),
             ["-n", str(writes), "--sequential"])
    if system.topology:
        seconds_to_converge(options.build, system.topology)


def at_cluster_ports(systems: list[System]) -> list[System]:
    """Leaves out a baseline that has no cluster port."""
    moved = [system._replace(port=system.port + CLUSTER_PORT_OFFSET, cluster_mode=True) for system in systems[1:]]
    with contextlib.suppress(OSError), Client(moved[-1].port):
        return systems[:1] + moved
    return systems[:1] + moved[:1]


def take_turns(rounds: int, systems: list[System], measure: Callable[[System], Result]) -> list[list[Result]]:
    """Returns the results of each round, in the order of the systems."""
    results = []
    for first in range(rounds):
        order = [(first + i) % len(systems) for i in range(len(systems))]
        measured = {i: measure(systems[i]) for i in order}
        results.append([measured[i] for i in range(len(systems))])
    return results


def measure_rows(options: argparse.Namespace, setup: Setup, rows: list[Row]) -> dict[Row, list[list[Figure]]]:
    """Returns the rounds of each row."""
    rounds: dict[Row, list[list[Figure]]] = {row: [] for row in rows}
    for number in range(options.starts if rows else 0):
        with contextlib.ExitStack() as stack:
            started = start(options, stack, setup, number, options.baseline)
            for row in rows:
                say("start {} of {}: {}".format(number + 1, options.starts, row.name))
                systems = at_cluster_ports(started) if row.cluster_port else started
                for system in systems if row.filled_by else ():
                    fill(options, system, setup, row.filled_by, row.keys or setup.keys)
                measure = functools.partial(run_load, options, setup=setup, row=row)
                rounds[row] += take_turns(max(1, options.rounds // options.starts), systems, measure)
    return rounds


def compare(row: Row, rounds: list[list[Figure]]) -> list[str]:
    def cell(i: int) -> str:
        return "{:,.0f}/s, {:.1f} µs".format(statistics.median(one[i].per_second for one in rounds),
                                             statistics.median(one[i].cpu_us for one in rounds))

    def ratio(i: int) -> float:
        return statistics.median(one[1].per_second / one[i].per_second for one in rounds)
    to_baseline = ["{:.2f}".format(ratio(2))] if len(rounds[0]) > 2 else []
    return [row.name, cell(0), cell(1), "**{:.2f}**".format(ratio(0)), *to_baseline]


def compare_tails(options: argparse.Namespace, megabytes: int) -> dict[str, str]:
    """The percentiles are those of all rounds together. Valkey's writes wait for no replica here."""
    setup = Setup(value_bytes=TAIL_VALUE_BYTES, keys=megabytes * 1_000_000 // TAIL_VALUE_BYTES)
    draw = random.Random(1)
    value = draw.randbytes(TAIL_VALUE_BYTES)

    def next_request(number: int) -> Request:
        key = "key:{:012}".format(draw.randrange(setup.keys))
        return "", Client.encode("GET", key) if number % 2 else Client.encode("SET", key, value)

    def measure(system: System) -> Tail:
        return explain_tail([system.port], TAIL_RATE, options.tail_seconds / options.rounds, next_request)

    rounds: list[list[Tail]] = []
    starts = min(options.starts, TAIL_STARTS_MAX)
    for number in range(starts):
        with contextlib.ExitStack() as stack:
            systems = start(options, stack, setup, number, None if options.quick else options.baseline)
            rounds += take_turns(max(1, options.rounds // starts), systems, measure)
    valkey, own, *baseline = (sorted(ms for tail in tails for ms in tail.latencies) for tails in zip(*rounds))
    return {"Valkey": summary(valkey), **{"The baseline": summary(times) for times in baseline}, "Atoll": summary(own),
            "Atoll's p99 divided by its median": "**{:.1f}**".format(percentile(own, 0.99) / percentile(own, 0.5)),
            **describe([one[1] for one in rounds])}


def latency_table(options: argparse.Namespace) -> list[list[str]]:
    sizes = options.tail_megabytes if re.search(options.only, "Latency") else []
    columns = [compare_tails(options, megabytes) for megabytes in sizes]
    head = ["Latency", *("{:,} MB of data".format(megabytes) for megabytes in sizes)]
    return [head, *([name, *(column[name] for column in columns)] for name in (columns[0] if columns else ()))]


def throughput_table(options: argparse.Namespace) -> list[list[str]]:
    table = [["Load", "Valkey", "Atoll", "Atoll's throughput relative to Valkey's"]]
    if options.baseline:
        table[0].append("Atoll's throughput relative to the baseline's")
    for setup in [Setup()] if options.quick else ROWS:
        wanted = [row for row in ROWS[setup] if re.search(options.only, row.name)]
        table += [compare(row, rounds) for row, rounds in measure_rows(options, setup, wanted).items()]
    return table


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--baseline", metavar="BUILD", help="the programs of Atoll 0.4 or later, which take part too")
    parser.add_argument("--quick", action="store_true", help="about five minutes: one start, three rounds, only the "
                        "throughput of three nodes with small values, and shorter latency runs without the baseline")
    parser.add_argument("--valkey", metavar="DIR", help="the folder of Valkey's programs (default: PATH)")
    parser.add_argument("--rounds", type=int, default=18)
    parser.add_argument("--starts", type=int, default=6, help="of each system; the latency runs have at most two")
    parser.add_argument("--only", metavar="PATTERN", default="", help="a regular expression for the rows, or Latency")
    parser.add_argument("--tail-megabytes", type=int, nargs="*", default=[100, 1000], help="one for each latency run")
    parser.add_argument("--tail-seconds", type=float, default=30, help="for each system, over all rounds")
    parser.add_argument("--base-port", type=int, default=21000)
    parser.add_argument("--write", metavar="FILE", help="a document whose tables are replaced")
    if parser.parse_args().quick:
        parser.set_defaults(rounds=3, starts=1, tail_seconds=9)
    return parser.parse_args()


def main() -> None:
    options = parse()
    for mark, measure in (("valkey_compare", throughput_table), ("valkey_latency", latency_table)):
        head, *rows = measure(options)
        if not rows:
            continue
        lines = ["| {} |".format(" | ".join(cells)) for cells in (head, ["---"] * len(head), *rows)]
        print("\n".join(lines), end="\n\n", flush=True)
        if options.write:
            write_into(options.write, mark, lines)


if __name__ == "__main__":
    main()
