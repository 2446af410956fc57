#!/usr/bin/env python3
"""What others notice when very many keys expire in the same second: a region of three nodes under a steady load, and
the latencies of that load before the deadline and from then on, while the keys are removed.

    tests/bench/expire_million.py [--build build] [--keys 1000000] [--rate 1000] [--follow] [--dir DIR]"""

import argparse
import json
import os
import socket
import subprocess
import sys
import tempfile
import time

from optimized import optimized_build

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from clear_hold import cluster  # noqa: E402

BATCH = 1000


def fill(port, first, count, until_ms):
    """SET with one deadline for all, in pipelines."""
    with socket.create_connection(("127.0.0.1", port), timeout=120) as connection, connection.makefile("rb") as answers:
        for at in range(first, first + count, BATCH):
            names = ["expiring:%08d" % i for i in range(at, min(at + BATCH, first + count))]
            connection.sendall(b"".join(
                b"*5\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$5\r\nvalue\r\n$4\r\nPXAT\r\n$13\r\n%d\r\n" %
                (len(name), name.encode(), until_ms) for name in names))
            for name in names:
                answer = answers.readline()
                assert answer == b"+OK\r\n", (name, answer)


def load(options, topology, seconds):
    """Milliseconds at p50 and p99, and of the longest answer."""
    result = subprocess.run(
        [os.path.join(options.build, "atoll"), "bench", "-t", topology, "--json", "--mix", "get=50,set=50", "--rate",
         str(options.rate), "--seconds", str(seconds), "--keys", "1000"], check=True, capture_output=True, text=True)
    return json.loads(result.stdout)


def waiting(options, topology):
    """Keys whose deadline has passed and that are still to be removed, in all nodes."""
    result = subprocess.run([os.path.join(options.build, "atoll"), "status", "-t", topology, "--json"], check=True,
                            capture_output=True, text=True)
    return sum(node.get("expired_waiting", 0) for node in json.loads(result.stdout)["nodes"])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--rate", type=int, default=1000)
    parser.add_argument("--seconds", type=int, default=30)
    parser.add_argument("--follow", action="store_true", help="go on until all keys are removed")
    parser.add_argument("--base-port", type=int, default=21000)
    parser.add_argument("--dir")
    options = parser.parse_args()
    directory = options.dir or os.path.join(tempfile.mkdtemp(prefix="atoll-expire-"), "cluster")
    topology = os.path.join(directory, "topology.toml")
    with cluster(options.build, options.base_port, directory) as ports:
        time.sleep(5)  # until every node is known to know deadlines
        began = time.time()
        fill(ports[0], 0, BATCH, int(1000 * (began + 3600)))
        per_key = (time.time() - began) / BATCH
        until = time.time() + 1.5 * per_key * options.keys + options.seconds + 20
        fill(ports[0], 0, options.keys, int(1000 * until))
        print("%d keys written in %.0f s" % (options.keys, time.time() - began), flush=True)
        print("before:", json.dumps(load(options, topology, options.seconds)), flush=True)
        time.sleep(max(0.0, until - time.time()))
        print("from the deadline on:", json.dumps(load(options, topology, options.seconds)), flush=True)
        while options.follow and (left := waiting(options, topology)):
            print("%.0f s behind the deadline: %d to be removed" % (time.time() - until, left), flush=True)
            time.sleep(10)


if __name__ == "__main__":
    main()
