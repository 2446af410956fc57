#!/usr/bin/env python3
"""Measures what compression between regions costs when it gains nothing.

Two regions of one node each take SETs of random bytes, with and without compression in turn. A round lasts until the
second region has all writes. The script fails if compression loses 10 % of the rate or more.

    tests/bench/compression.py [--build build] [--sizes 100,1000,100000] [--megabytes 256] [--rounds 3] [--dir DIR]"""

import argparse
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time

from optimized import optimized_build

WRITES_MAX = 200_000
PIPELINE_BYTES = 256 << 10


def pipelines(size, count):
    """Returns the commands in portions, each with the number of its commands."""
    depth = max(1, min(500, PIPELINE_BYTES // size))
    form = b"*3\r\n$3\r\nSET\r\n$8\r\n%08d\r\n$%d\r\n%s\r\n"
    commands = [form % (key, size, os.urandom(size)) for key in range(count)]
    return [(b"".join(commands[at:at + depth]), len(commands[at:at + depth])) for at in range(0, count, depth)]


def rate(arguments, compresses, portions):
    with tempfile.TemporaryDirectory(prefix="atoll-compression-", dir=arguments.dir) as dev:
        def run(*command):
            subprocess.run([os.path.join(arguments.build, "atoll"), *command], check=True, capture_output=True)

        with open(os.path.join(dev, "atolld.toml"), "w") as settings:
            settings.write("[replication]\ncompression = {}\n".format("true" if compresses else "false"))
        run("dev", "up", "--regions", "eu,us", "--nodes", "1", "--base-port", str(arguments.base_port), "--dir", dev)
        try:
            with socket.create_connection(("127.0.0.1", arguments.base_port + 1)) as eu, eu.makefile("rb") as replies:
                began = time.monotonic()
                for commands, count in portions:
                    eu.sendall(commands)
                    if any(replies.readline() != b"+OK\r\n" for _ in range(count)):
                        sys.exit("a SET has failed")
            run("digest", "-t", os.path.join(dev, "topology.toml"), "--wait", "300")
            return sum(count for _, count in portions) / (time.monotonic() - began)
        finally:
            run("dev", "down", "--dir", dev)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--sizes", default="100,1000,100000", help="of the values, in bytes")
    parser.add_argument("--megabytes", type=int, default=256, help="written in each round, in at most 200,000 values")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--base-port", type=int, default=22000)
    parser.add_argument("--dir", default=".", help="on the disk that is to be measured")
    arguments = parser.parse_args()
    worst = 1.0
    for size in map(int, arguments.sizes.split(",")):
        portions = pipelines(size, min(WRITES_MAX, (arguments.megabytes << 20) // size))
        rounds = [[rate(arguments, on, portions) for on in (False, True)] for _ in range(arguments.rounds)]
        plain, compressed = map(statistics.median, zip(*rounds))
        print("%7d bytes: %8.0f SETs/s without compression, %8.0f with it: %.2f" % (
            size, plain, compressed, compressed / plain))
        worst = min(worst, compressed / plain)
    return worst <= 0.9


if __name__ == "__main__":
    sys.exit(main())
