#!/usr/bin/env python3
"""Measures what replication between regions costs, and fails if a figure misses its target. Use an idle machine.

    tests/bench/region_costs.py [--build build] [--only writes|lag|cut|new] [--rounds 3] [--seconds 30]

writes  One region takes SETs of 100 random bytes, at 1,000 a second and at full speed. Compares the CPU time of the
        origin, of a second region and of a region alone, and the bytes on the link with those of Valkey's stream.
lag     Three regions write values of 1 KB at full speed. Finds the largest lag of any partition.
cut     A region catches up on 120 MB after a cut. Compares the bytes on the link with the data.
new     A region is added to a cluster whose database 1 holds 30 MB. Measures the bytes on the link, and the time.

Regions are 40 ms apart, or 75 ms for the last two parts. The benchmark needs `ss`, and keeps its data in TMPDIR."""

from __future__ import annotations

import argparse
import itertools
import os
import random
import re
import statistics
import subprocess
import sys
import time
from typing import Iterator, NamedTuple

from lag_probe import LagProbe
from optimized import optimized_build
from pipelined_load import FULL_SPEED, Pipeline, PipelinedLoad, random_value
from servers import Client, cpu_seconds, say

from cluster import PEER_PORT_OFFSET, Cluster, wait_until  # The module servers has added their folder to the path.

KEYS, MODERATE_RATE, NEAR_MS, FAR_MS = 20_000, 1000, 40, 75
PACKET_HEADER_BYTES, PACKET_PAYLOAD_BYTES = 52, 1448


class Figure(NamedTuple):
    name: str
    value: float
    target: float


class Cost(NamedTuple):
    """The microseconds of CPU time in each region, and the bytes on the link, for one write."""
    origin: float
    receiver: float
    link_bytes: float


def start(options: argparse.Namespace, regions: str, delay_ms: int, nodes: int = 3) -> Cluster:
    return Cluster(regions, nodes, f"{delay_ms}ms", program=os.path.join(options.build, "atoll"))


def ports_of(cluster: Cluster, region: str | None = None) -> list[int]:
    return [cluster.port(node) for node in cluster.names(region)]


def sets(depth: int, size: int = 100, prefix: object = "key", keys: int = KEYS) -> Pipeline:
    return Pipeline([Client.encode("SET", f"{prefix}:{random.randrange(keys):012}", random_value(size))
                     for _ in range(depth)])


def link_bytes(cluster: Cluster, with_headers: bool = False) -> float:
    """Returns the traffic of the open connections between regions. Headers count as on Ethernet."""
    accepted = " or ".join(f"sport = :{port + PEER_PORT_OFFSET}" for port in ports_of(cluster))
    listing = subprocess.check_output(["ss", "--tcp", "--info", "--numeric", accepted], text=True)
    payload, packets = (sum(map(int, re.findall(rf"\b(?:{counters}):(\d+)", listing)))
                        for counters in ("bytes_sent|bytes_received", "segs_out|segs_in"))
    return payload + (PACKET_HEADER_BYTES * max(packets, payload / PACKET_PAYLOAD_BYTES) if with_headers else 0)


def await_replication(cluster: Cluster) -> None:
    def has_arrived() -> bool:
        time.sleep(0.3)  # Each look costs the origin CPU time.
        return not any(value for node in cluster.names("eu") for name, value in cluster.metrics(node).items()
                       if name.startswith("atoll_region_lag_entries"))

    wait_until("the other regions have the writes of eu", has_arrived)


def complete(load: PipelinedLoad) -> int:
    """Returns the number of commands that have succeeded."""
    with load:
        load.wait()
    return load.take_tally().done


def cost_of_sets(cluster: Cluster, rate: float, rounds: int) -> Cost:
    processes = cluster.processes()
    depth, count = (16, 30_000) if rate == FULL_SPEED else (1, 4 * rate)

    def totals() -> Cost:
        eu, us = (sum(cpu_seconds(processes[node]["pid"]) for node in cluster.names(name)) for name in ("eu", "us"))
        return Cost(1e6 * eu, 1e6 * us, link_bytes(cluster, with_headers=True))

    def one_round() -> list[float]:
        before = totals()
        done = complete(PipelinedLoad(ports_of(cluster, "eu"), lambda _: sets(depth), rate, commands_max=count))
        await_replication(cluster)
        return [(new - old) / done for old, new in zip(before, totals())]

    cost = Cost(*map(statistics.median, zip(*(one_round() for _ in range(rounds)))))
    say("{}, {}: a SET takes {:.0f} µs in eu, {:.0f} µs in us, and {:.0f} bytes on the link".format(
        " and ".join(cluster.regions), "full speed" if rate == FULL_SPEED else f"{rate} a second", *cost))
    return cost


def warm_up(cluster: Cluster) -> None:
    complete(PipelinedLoad(ports_of(cluster), lambda _: sets(16), commands_max=KEYS))
    cluster.atoll("digest", "--wait", "120")


def visible_after_ms(cluster: Cluster) -> float:
    """Returns the median time from a write's reply until us shows the write, beside a moderate load."""
    delays = []
    with PipelinedLoad(ports_of(cluster, "eu"), lambda _: sets(1), MODERATE_RATE), \
            Client(cluster.port("eu-1")) as writer, Client(cluster.port("us-1")) as reader:
        for number in range(40):
            time.sleep(random.random() / 20)  # The writes must not fall into step with the senders' beat.
            writer.call("SET", f"visible:{number}", 1)
            written = time.monotonic()
            while reader.call("EXISTS", f"visible:{number}") != 1 and time.monotonic() - written < 5:
                time.sleep(0.001)
            delays.append(1000 * (time.monotonic() - written))
    return statistics.median(delays)


def writes(options: argparse.Namespace) -> Iterator[Figure]:
    with start(options, "eu", NEAR_MS) as cluster:
        warm_up(cluster)
        alone = cost_of_sets(cluster, FULL_SPEED, options.rounds)
    with start(options, "eu,us", NEAR_MS) as cluster:
        warm_up(cluster)
        moderate, full = (cost_of_sets(cluster, rate, options.rounds) for rate in (MODERATE_RATE, FULL_SPEED))
        yield Figure("CPU time of the receiver / the origin, at 1,000/s", moderate.receiver / moderate.origin, 0.5)
        yield Figure("CPU time of the receiver / the origin, at full speed", full.receiver / full.origin, 0.75)
        yield Figure("CPU time of two regions / one, at full speed", (full.origin + full.receiver) / alone.origin, 2.5)
        # Valkey's replication stream repeats the command as the client has sent it.
        yield Figure("Bytes on the link / Valkey's stream", moderate.link_bytes / len(sets(1).commands[0]), 1.2)
        yield Figure("Delay beyond that of the link, ms", visible_after_ms(cluster) - NEAR_MS, 25)


def lag(options: argparse.Namespace) -> Iterator[Figure]:
    measured: list[float] = []
    only_here: list[float] = []
    with start(options, "eu,us,ap", NEAR_MS) as cluster, \
            LagProbe({region: cluster.port(region + "-1") for region in cluster.regions}) as probe, \
            PipelinedLoad(ports_of(cluster), lambda port: sets(16, 1000, port, 2000)) as load:
        began = time.monotonic()
        while time.monotonic() - began < options.seconds:
            time.sleep(1)
            measured += [one.least for region in cluster.regions for one in probe.lags_of(region).values()]
            only_here += [cluster.metrics(node)["atoll_only_here_seconds"] for node in cluster.names()]
        say(f"three regions take {load.take_tally().done / (time.monotonic() - began):,.0f} SETs of 1 KB a second")
    yield Figure("Largest lag that a client sees at full speed, s", max(measured), 3)
    yield Figure("Oldest write in one region only at full speed, s", max(only_here), 3)


def store(cluster: Cluster, total_bytes: int, database: int) -> int:
    size, keys = 10_000, itertools.count()
    return size * complete(PipelinedLoad(
        ports_of(cluster, "eu"), lambda _: Pipeline([Client.encode("SET", next(keys), random_value(size))], database),
        commands_max=total_bytes // size))


def cut(options: argparse.Namespace) -> Iterator[Figure]:
    with start(options, "eu,us", FAR_MS, nodes=1) as cluster:
        cluster.cut("eu", "us")
        stored, before = store(cluster, 120_000_000, 0), link_bytes(cluster)
        cluster.heal()
        await_replication(cluster)
        yield Figure("Bytes on the link / the data, after a cut", (link_bytes(cluster) - before) / stored, 1.05)


def new(options: argparse.Namespace) -> Iterator[Figure]:
    with start(options, "eu", FAR_MS) as cluster:
        stored, began = store(cluster, 30_000_000, 1), time.monotonic()
        cluster.dev("add", "us")
        yield Figure("Time to add a region to 30 MB, s", time.monotonic() - began, 9)
        cluster.regions.append("us")
        yield Figure("Bytes on the link / the data, for a new region", link_bytes(cluster) / stored, 1.1)


def main() -> int:
    parts = {part.__name__: part for part in (writes, lag, cut, new)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--only", choices=list(parts), action="append")
    parser.add_argument("--rounds", type=int, default=3, help="each cost is the median of this many rounds")
    parser.add_argument("--seconds", type=int, default=30, help="the length of the part `lag`")
    options = parser.parse_args()
    if min(options.rounds, options.seconds) < 1:
        parser.error("--rounds and --seconds must be at least 1")
    print("| Figure | Measured | Target |\n| --- | --- | --- |", flush=True)
    has_missed = False
    for part in options.only or parts:
        for name, value, target in parts[part](options):
            print(f"| {name} | {value:.2f} | {target:g}{', missed' if value > target else ''} |", flush=True)
            has_missed |= value > target
    return int(has_missed)


if __name__ == "__main__":
    sys.exit(main())
