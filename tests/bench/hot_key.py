#!/usr/bin/env python3
"""Reads 100,000 keys through all nodes of a region at a steady rate, with 5 % of the requests on one key. Compares the
rate that `atoll hot` reports for that key with the rate that was sent. Exits with status 1 unless the key is listed
first, and its rate is right within 25 %.

    ATOLL=build/atoll tests/bench/hot_key.py [--rate 10000]"""

import argparse
import json
import os
import random
import sys
import time

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from cluster import Cluster  # noqa: E402
from resp_client import Client  # noqa: E402

KEYS, SHARE, SECONDS, BATCH = 100_000, 0.05, 12, 100


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rate", type=int, default=10_000)
    rate = parser.parse_args().rate
    with Cluster(regions="eu") as cluster:
        clients = [Client(cluster.port(node)) for node in cluster.names()]
        began, batches, hot = time.monotonic(), 0, 0
        while time.monotonic() - began < SECONDS:
            keys = ["hot" if random.random() < SHARE else f"key:{random.randrange(KEYS)}" for _ in range(BATCH)]
            client = clients[batches % len(clients)]
            client.raw(b"".join(Client.encode("GET", key) for key in keys))
            for _ in keys:
                client.read()
            batches, hot = batches + 1, hot + keys.count("hot")
            time.sleep(max(0, began + batches * BATCH / rate - time.monotonic()))
        sent = hot / (time.monotonic() - began)
        first = json.loads(cluster.atoll("hot", "--json"))["regions"][0]["keys"][0]
        print(cluster.atoll("hot", "--count", "3"))
    print(f"\nsent {sent:.1f}/s to the key hot; listed first is {first['key']} with {first['reads_per_second']}/s")
    return 0 if first["key"] == "hot" and abs(first["reads_per_second"] - sent) <= sent / 4 else 1


if __name__ == "__main__":
    optimized_build()
    sys.exit(main())
