#!/usr/bin/env python3
"""What encryption costs: GET and SET of 100 bytes over 50 connections without pipelining, by the Redis and the HTTP
port of one node, plain and encrypted in turn within each round. Prints requests a second, the median of the rounds, and
the ratio.

    tests/bench/encrypted.py [--build build] [--requests 50000] [--rounds 5]

It needs redis-benchmark (redis-tools) and ab (apache2-utils)."""

import argparse
import base64
import os
import re
import shutil
import statistics
import subprocess
import tempfile

from optimized import optimized_build

CONNECTIONS = "50"
PORTS_FROM = 21000
HTTP_OFFSET = 1000  # from a node's Redis port
NUMBER = re.compile(r"([\d.]+) requests per second|Requests per second: +([\d.]+)")


class Node:
    def __init__(self, build: str) -> None:
        self.atoll = os.path.join(build, "atoll")
        self.folder = tempfile.mkdtemp(prefix="atoll-bench-")
        self.dir = os.path.join(self.folder, "dev")
        self.port = PORTS_FROM + 1

    def __enter__(self) -> "Node":
        self.run(self.atoll, "dev", "up", "--secure", "--regions", "eu", "--nodes", "1", "--base-port", str(PORTS_FROM),
                 "--dir", self.dir)
        with open(os.path.join(self.dir, "password"), encoding="utf-8") as file:
            self.password = file.read().strip()
        with open(os.path.join(self.folder, "value"), "w", encoding="utf-8") as value:
            value.write("x" * 100)
        return self

    def __exit__(self, *error: object) -> None:
        subprocess.run([self.atoll, "dev", "down", "--dir", self.dir], check=False, stdout=subprocess.DEVNULL)
        shutil.rmtree(self.folder)

    def run(self, *words: str) -> str:
        done = subprocess.run(words, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise SystemExit("{}: {}{}".format(words[0], done.stdout, done.stderr))
        return done.stdout

    def redis(self, test: str, encrypted: bool, requests: int) -> str:
        more = ["--tls", "--cacert", os.path.join(self.dir, "tls.pem")] if encrypted else []
        return self.run("redis-benchmark", "-h", "localhost", "-p", str(self.port), "--user", "dev", "-a",
                        self.password, "-c", CONNECTIONS, "-n", str(requests), "-d", "100", "-r", "10000", "-t", test,
                        "--csv", *more)

    def http(self, test: str, encrypted: bool, requests: int) -> str:
        more = ["-u", os.path.join(self.folder, "value"), "-T", "text/plain"] if test == "set" else []
        user = base64.b64encode("dev:{}".format(self.password).encode()).decode()
        return self.run("ab", "-q", "-k", "-c", CONNECTIONS, "-n", str(requests), "-H",
                        "Authorization: Basic " + user, *more, "{}://localhost:{}/v1/kv/benched".format(
                            "https" if encrypted else "http", self.port + HTTP_OFFSET))


def rate(printed: str) -> float:
    found = NUMBER.search(printed)
    if found:
        return float(found.group(1) or found.group(2))
    return float(printed.splitlines()[-1].split(",")[1].strip('"'))  # redis-benchmark's table


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--requests", type=int, default=50_000)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    with Node(os.path.abspath(options.build)) as node:
        print("| port | | plain, 1/s | encrypted, 1/s | ratio |\n| --- | --- | --- | --- | --- |")
        for name, door in (("redis", node.redis), ("http", node.http)):
            for test in ("set", "get"):
                rates: dict[bool, list[float]] = {False: [], True: []}
                for number in range(options.rounds):
                    for encrypted in (number % 2 == 0, number % 2 == 1):
                        rates[encrypted].append(rate(door(test, encrypted, options.requests)))
                ratio = statistics.median(b / a for a, b in zip(rates[False], rates[True]))
                print("| {} | {} | {:.0f} | {:.0f} | {:.2f} |".format(
                    name, test, statistics.median(rates[False]), statistics.median(rates[True]), ratio), flush=True)


if __name__ == "__main__":
    main()
