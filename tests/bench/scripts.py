#!/usr/bin/env python3
"""How many scripts a cluster runs, and how long other clients wait beside a long script.

The first table compares the rate of scripts from eight clients on one key with that of a Redis that syncs every write.
The second table has the latency of GETs of another key while one long script runs. The benchmark fails if a single
node runs 30 HSETs at less than a third of Redis's rate, or if a GET beside an endless script takes more than 50 ms.

    tests/bench/scripts.py [--build build] [--rounds 3] [--nodes 1,3] [--base-port 22000]
"""

import argparse
import concurrent.futures
import csv
import statistics
import subprocess
import sys
import time

from optimized import optimized_build
from servers import Client, atoll, redis_server

CLIENTS, REQUESTS, WAIT_MS_MAX = 8, 4000, 50
SHORT = {
    "30 HSETs": "for i = 1, 30 do redis.call('HSET', KEYS[1], 'field' .. i, ARGV[1]) end",
    "limiter": "if redis.call('INCR', KEYS[1]) == 1 then redis.call('EXPIRE', KEYS[1], 600) end",
}
# These run in order on one key.
LONG = {
    "endless loop": "while true do end",
    "endless comparator": "pcall(table.sort, {1, 2}, function() while true do end end)",
    "endless pattern": "('a'):rep(4000):find('.-.-.-.-b')",
    "endless INCRs": "while true do redis.call('INCR', KEYS[1]) end",
    "endless HSETs": "for i = 1, 1e9 do redis.call('HSET', KEYS[1], i, i) end",
    "100,000 ZADDs": "for i = 1, 1e5 do redis.call('ZADD', KEYS[1], i, i) end",
    "ZREMRANGEBYSCORE of 100,000": "redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, 1e5)",
}


def rate(port, name):
    done = subprocess.run(["redis-benchmark", "-p", str(port), "-c", str(CLIENTS), "-n", str(REQUESTS), "-r", "1000000",
                           "--csv", "EVAL", SHORT[name], "1", name, "__rand_int__"], capture_output=True, text=True,
                          timeout=600)
    if done.returncode != 0 or "Error" in done.stdout + done.stderr:
        raise SystemExit("redis-benchmark: " + done.stdout + done.stderr)
    (row,) = csv.DictReader(line for line in done.stdout.splitlines() if line.startswith('"'))
    return float(row["rps"])


def waits_beside(port, script):
    """Returns the script's reply, and the milliseconds that each GET has taken meanwhile."""
    with Client(port) as sender, Client(port) as reader, concurrent.futures.ThreadPoolExecutor() as pool:
        reply, waits = pool.submit(sender.call, "EVAL", script, 1, "long"), []
        while not waits or not reply.done():
            began = time.monotonic()
            if (value := reader.call("GET", "other:{}".format(len(waits)))) is not None:
                raise SystemExit("found {!r}, expected no value".format(value))
            waits.append(1000 * (time.monotonic() - began))
        return reply.result(), waits


def print_row(*cells):
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def print_head(*names):
    print()
    print_row(*names)
    print_row(*["---"] * len(names))


def compare_rates(port, nodes, rounds):
    """Yields the goals that were missed."""
    print_head("nodes", "script", "Redis, per second", "Atoll, per second", "ratio")
    with redis_server() as redis:
        for name in SHORT:
            pairs = [(rate(redis.port, name), rate(port, name)) for _ in range(rounds)]
            ratio = statistics.median(ours / theirs for theirs, ours in pairs)
            print_row(nodes, name, *(round(statistics.median(rates)) for rates in zip(*pairs)), round(ratio, 2))
            if nodes == 1 and name == "30 HSETs" and ratio < 1 / 3:
                yield "30 HSETs reach less than a third of Redis's rate"


def measure_waits(port, nodes):
    """Yields the goals that were missed."""
    print_head("nodes", "script", "seconds", "median GET, ms", "slowest GET, ms")
    for name, script in LONG.items():
        reply, waits = waits_beside(port, script)
        figures = sum(waits) / 1000, statistics.median(waits), max(waits)
        print_row(nodes, name, *(round(figure, 1) for figure in figures))
        is_endless = name.startswith("endless")
        if not (str(reply).startswith("TOOLARGE") if is_endless else reply is None):
            yield "{}: found the reply {!r}".format(name, reply)
        if is_endless and max(waits) > WAIT_MS_MAX:
            yield "{}: a GET took more than {} ms".format(name, WAIT_MS_MAX)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--nodes", default="1,3", help="the sizes of the rings")
    parser.add_argument("--base-port", type=int, default=22000)
    arguments, missed = parser.parse_args(), []
    for nodes in map(int, arguments.nodes.split(",")):
        with atoll(arguments.build, ["eu"], nodes, arguments.base_port) as cluster:
            missed += compare_rates(cluster.port, nodes, arguments.rounds)
            missed += measure_waits(cluster.port, nodes)
    sys.exit("\n".join(missed) or None)


if __name__ == "__main__":
    main()
