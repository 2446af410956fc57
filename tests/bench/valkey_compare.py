#!/usr/bin/env python3
"""Compares Atoll with Valkey 9 under valkey-benchmark, with 50 connections. A region of three nodes is compared with a
primary and two replicas, and one node with one server. Valkey runs with `appendfsync always`. With `WAITAOF 1 1 0`
behind each SET, it promises what W = 2 promises. The systems take turns in each round, each round begins with
another system, and the median round counts. The rounds are short, because the speed of a shared machine varies. Two
starts of the same program differ, too, so the rounds are spread over several fresh starts of all systems.

Prints a table in Markdown: the requests per second, the processor time for each request over all processes of a system
and the load generator, and the ratio of Atoll's throughput to Valkey's. The last row is the latency at a fixed rate.

With --cluster-port, Atoll is loaded through its cluster port, and the baseline is the plain port of the same nodes.

    tests/bench/valkey_compare.py --valkey ~/valkey/bin --write docs/reference/performance.md"""

from __future__ import annotations

import argparse
import contextlib
import functools
import itertools
import os
import random
import re
import shutil
import statistics
import subprocess
from typing import Callable, NamedTuple, Sequence, TypeVar

from paced_load import Request, percentile, run_paced
from servers import Client, System, atoll, cpu_seconds, redis_server, say, seconds_to_converge, write_into
from ports import CLUSTER_PORT_OFFSET  # The module servers has added its folder to the path.

KEY = "key:__rand_int__"
SET, GET, INCR = ("SET", KEY, "__data__"), ("GET", KEY), ("INCR", "counter:__rand_int__")
WAIT = (";", "WAITAOF", "1", "1", "0")
TAIL = "Latency at 1,000 requests a second, values of 10 KB, half of them reads"
TAIL_VALUE_BYTES, TAIL_RATE, TAIL_STARTS = 10_000, 1_000, 2
SLOTS = 16_384
# In cluster mode, valkey-benchmark has a thread for each node, and rounds the measured time up to quarter seconds.
# For a fair comparison, all systems then get as many threads, and longer runs.
THREADED_RUN_FACTOR = 5
Result = TypeVar("Result")


class Setup(NamedTuple):
    nodes: int = 3
    value_bytes: int = 100
    keys: int = 100_000
    reads_one_replica: bool = False


class Row(NamedTuple):
    name: str
    command: Sequence[str]
    requests: int
    depth: int = 1
    valkey_waits: bool = False


ROWS = {
    Setup(): (Row("SET, Valkey with WAITAOF", SET, 12_000, valkey_waits=True),
              Row("SET 16 deep, Valkey without waiting", SET, 40_000, 16), Row("GET", GET, 25_000),
              Row("GET 16 deep", GET, 160_000, 16)),
    Setup(value_bytes=10_000, keys=10_000): (Row("SET of 10 KB, Valkey with WAITAOF", SET, 3_000, valkey_waits=True),
                                             Row("GET of 10 KB", GET, 15_000)),
    Setup(reads_one_replica=True): (Row("GET with R = 1", GET, 25_000),),
    Setup(nodes=1): (Row("One node: INCR", INCR, 25_000), Row("One node: GET 16 deep", GET, 240_000, 16)),
}


class Figure(NamedTuple):
    per_second: float
    cpu_us: float


def run_load(options: argparse.Namespace, system: System, setup: Setup, row: Row, more: Sequence[str] = ()) -> Figure:
    """A command and the WAITAOF behind it count as one request."""
    waits = row.valkey_waits and system.topology is None
    if options.cluster_port and not more:
        row, more = row._replace(requests=row.requests * THREADED_RUN_FACTOR), ["--threads", str(setup.nodes)]
    if system.cluster_mode:  # The load generator replaces {tag} with the hash tag of a random slot.
        row = row._replace(command=[word.replace(":", ":{tag}:") for word in row.command])
        setup, more = setup._replace(keys=max(1, setup.keys // SLOTS)), ["--cluster"]
    before, own_before = sum(map(cpu_seconds, system.pids)), os.times()
    result = subprocess.run(
        [program(options, "valkey-benchmark"), "-p", str(system.port), "-c", "50", "-P", str(row.depth), "-n",
         str(row.requests * (2 if waits else 1)), "-d", str(setup.value_bytes), "-r", str(setup.keys), "--csv", *more,
         "--", *row.command, *(WAIT if waits else ())], capture_output=True, text=True)
    if result.returncode != 0 or "Error" in result.stdout + result.stderr:
        raise SystemExit("valkey-benchmark: " + result.stdout + result.stderr)
    own = os.times()
    seconds = sum(map(cpu_seconds, system.pids)) - before + sum(own[2:4]) - sum(own_before[2:4])
    rate = float(re.findall(r'"([^"]*)"', result.stdout.splitlines()[-1])[1])
    return Figure(rate / (2 if waits else 1), seconds / row.requests * 1e6)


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


def start(options: argparse.Namespace, stack: contextlib.ExitStack, setup: Setup, number: int) -> list[System]:
    """Starts and fills Valkey, Atoll and the baseline, which has no reads of one replica. Every other start fills them
    in reverse order, because a machine that trims its page cache takes most from the system that was filled first."""
    systems = [stack.enter_context(redis_server(program(options, "valkey-server"), setup.nodes - 1))]
    builds = [options.build] + ([options.baseline] if options.baseline and not setup.reads_one_replica else [])
    for i, build in enumerate(builds):
        systems.append(stack.enter_context(atoll(build, ["eu"], setup.nodes, options.base_port + 300 * i)))
        if setup.reads_one_replica:
            use_one_replica(build, str(systems[-1].topology))
    if options.cluster_port:
        systems.insert(1, systems[1]._replace(port=systems[1].port + CLUSTER_PORT_OFFSET, cluster_mode=True))
    for system in systems[::-1] if number % 2 else systems:
        fill(options, system, setup)
    os.sync()  # Otherwise the first rounds would share the disk with the data of the filling.
    return systems


def fill(options: argparse.Namespace, system: System, setup: Setup) -> None:
    writes = 4 * max(setup.keys, SLOTS) if system.cluster_mode else setup.keys  # Random writes reach 98 % of the keys.
    run_load(options, system, setup, Row("", SET, writes, 16 if setup.value_bytes < 1000 else 1), ["--sequential"])
    if system.topology:
        seconds_to_converge(options.build, system.topology)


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
            systems = start(options, stack, setup, number)
            for row in rows:
                say("start {} of {}: {}".format(number + 1, options.starts, row.name))
                measure = functools.partial(run_load, options, setup=setup, row=row)
                rounds[row] += take_turns(max(1, options.rounds // options.starts), systems, measure)
    return rounds


def compare(row: Row, rounds: list[list[Figure]]) -> str:
    def cell(i: int) -> str:
        return "{:,.0f}/s, {:.1f} µs".format(statistics.median(one[i].per_second for one in rounds),
                                             statistics.median(one[i].cpu_us for one in rounds))

    def ratio(i: int) -> float:
        return statistics.median(one[1].per_second / one[i].per_second for one in rounds)
    to_baseline = " {:.2f} |".format(ratio(2)) if len(rounds[0]) > 2 else ""
    return "| {} | {} | {} | **{:.2f}** |{}".format(row.name, cell(0), cell(1), ratio(0), to_baseline)


def compare_tails(options: argparse.Namespace) -> str:
    """The percentiles are those of all rounds together. Valkey's writes wait for no replica here."""
    setup = Setup(value_bytes=TAIL_VALUE_BYTES, keys=options.tail_megabytes * 1_000_000 // TAIL_VALUE_BYTES)
    draw = random.Random(1)
    value = draw.randbytes(TAIL_VALUE_BYTES)

    def next_request(number: int) -> Request:
        key = "key:{:012}".format(draw.randrange(setup.keys))
        return "", Client.encode("GET", key) if number % 2 else Client.encode("SET", key, value)

    def measure(system: System) -> list[float]:
        return run_paced(system.port, TAIL_RATE, options.tail_seconds / options.rounds, next_request)[""]

    rounds: list[list[list[float]]] = []
    for number in range(TAIL_STARTS):
        with contextlib.ExitStack() as stack:
            systems = start(options, stack, setup, number)
            rounds += take_turns(max(1, options.rounds // TAIL_STARTS), systems, measure)
    cells = []
    for of_system in zip(*rounds):
        latencies = sorted(itertools.chain(*of_system))
        median, p99 = percentile(latencies, 0.5), percentile(latencies, 0.99)
        cells.append("median {:.2f} ms, p99 {:.1f} ms".format(median, p99))
    baseline = " The baseline has {} |".format(cells[2]) if len(cells) > 2 else ""
    return "| {} | {} | {} | |{}".format(TAIL, cells[0], cells[1], baseline)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build")
    third = parser.add_mutually_exclusive_group()
    third.add_argument("--baseline", metavar="BUILD", help="the programs of an earlier Atoll, which take part too")
    third.add_argument("--cluster-port", action="store_true", help="compare the cluster port with the plain port")
    parser.add_argument("--valkey", metavar="DIR", help="the folder of Valkey's programs (default: PATH)")
    parser.add_argument("--rounds", type=int, default=18)
    parser.add_argument("--starts", type=int, default=6, help="of each system; the last row has two")
    parser.add_argument("--only", metavar="PATTERN", default="", help="a regular expression for the names of the rows")
    parser.add_argument("--tail-megabytes", type=int, default=1000, help="the size of the data for the last row")
    parser.add_argument("--tail-seconds", type=float, default=30, help="for each system, over all rounds")
    parser.add_argument("--base-port", type=int, default=21000)
    parser.add_argument("--write", metavar="FILE", help="a document whose table is replaced")
    return parser.parse_args()


def main() -> None:
    options = parse()
    columns = ["Load", "Valkey", "Atoll", "Atoll's throughput relative to Valkey's"]
    if options.baseline:
        columns.append("Atoll's throughput relative to the baseline's")
    if options.cluster_port:
        columns.append("The cluster port's throughput relative to the plain port's")
    lines = ["| {} |".format(" | ".join(columns)), "| --- " * len(columns) + "|"]
    for setup, rows in ROWS.items():
        if options.cluster_port and setup.nodes == 1:
            continue
        wanted = [row for row in rows if re.search(options.only, row.name)]
        for row, rounds in measure_rows(options, setup, wanted).items():
            lines.append(compare(row, rounds))
            say(lines[-1])
    if re.search(options.only, TAIL) and not options.cluster_port:
        lines.append(compare_tails(options))
    print("\n".join(lines))
    if options.write:
        write_into(options.write, "cluster_port" if options.cluster_port else "valkey_compare", lines)


if __name__ == "__main__":
    main()
