#!/usr/bin/env python3
"""Compares the latency of writes that wait for a second region with the link's round trip, on an idle cluster.

    ATOLL=build/atoll tests/bench/region_wait.py [--one-way-ms 40] [--writes 100]"""

import argparse
import os
import sys
import time

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from cluster import Cluster  # noqa: E402
from resp_client import Client  # noqa: E402


def milliseconds_of(client, commands):
    data = b"".join(Client.encode(*command) for command in commands)
    began = time.perf_counter()
    client.raw(data)
    for _ in commands:
        if (reply := client.read()) not in ("OK", 2):
            sys.exit(f"a command has failed: {reply}")
    return 1000 * (time.perf_counter() - began)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--one-way-ms", type=int, default=40)
    parser.add_argument("--writes", type=int, default=100)
    args = parser.parse_args()
    with Cluster(regions="eu,us", wan_delay=f"{args.one_way_ms}ms") as cluster, Client(cluster.port("eu-1")) as client:
        milliseconds_of(client, [*(("SET", i, "v") for i in range(2000)), ("ATOLL.WAIT", 2, 0)])
        print(f"round trip: {2 * args.one_way_ms} ms")
        for name, regions, count, behind in (("SET and ATOLL.WAIT 2", 1, 1, [("ATOLL.WAIT", 2, 0)]), ("SET", 1, 1, []),
                                             ("SET with 2 regions", 2, 1, []),
                                             ("100 pipelined SETs with 2 regions", 2, 100, [])):
            client.call("ATOLL.REGIONS", regions)
            took = sorted(milliseconds_of(client, [("SET", i + j, "v") for j in range(count)] + behind)
                          for i in range(args.writes))
            print(f"{name}: least {took[0]:.1f} ms, median {took[len(took) // 2]:.1f} ms, most {took[-1]:.1f} ms",
                  flush=True)


if __name__ == "__main__":
    optimized_build()
    main()
