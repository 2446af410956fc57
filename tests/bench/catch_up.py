#!/usr/bin/env python3
"""Clients of a region that catches up: two regions write the same keys while the link between them is cut, it heals, and
requests go on at a fixed rate. Prints how they fared, beside the same requests while the link was still cut.

    tests/bench/catch_up.py [--build build] [--keys 50000] [--rate 400] [--seconds 15] [--outbox BYTES] [--dir DIR]

An --outbox smaller than what was written makes the regions exchange whole partitions instead of deltas."""

import argparse
import json
import os
import re
import subprocess
import tempfile

from optimized import optimized_build


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--keys", type=int, default=50_000)
    parser.add_argument("--rate", type=int, default=400)
    parser.add_argument("--seconds", type=int, default=15)
    parser.add_argument("--outbox", type=int, default=1 << 30)
    parser.add_argument("--base-port", type=int, default=22000)
    parser.add_argument("--dir", default=".", help="on the disk that is to be measured")
    arguments = parser.parse_args()
    atoll = os.path.join(arguments.build, "atoll")

    def run(*command, check=True):
        return subprocess.run([atoll, *command], check=check, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)

    with tempfile.TemporaryDirectory(prefix="atoll-catch-up-", dir=arguments.dir) as directory:
        dev, topology = os.path.join(directory, "dev"), os.path.join(directory, "dev", "topology.toml")
        bench = ["bench", "-t", topology, "--value-size", "1000", "--keys", str(arguments.keys), "--json"]

        def fare():
            out = run(*bench, "--region", "eu", "--mix", "get=50,set=50", "--rate", str(arguments.rate), "--seconds",
                      str(arguments.seconds), "--warm-up", "0", "--deadline", "2000", check=False)
            return json.loads(out.stdout)["all"]

        up = ["dev", "up", "--regions", "eu,us", "--nodes", "3", "--base-port", str(arguments.base_port), "--dir", dev]
        run(*up)
        try:
            run("dev", "down", "--dir", dev)
            with open(topology) as file:
                text = file.read()
            with open(topology, "w") as file:
                file.write(re.sub(r"outbox_bytes_max = \d+", "outbox_bytes_max = %d" % arguments.outbox, text))
            run("dev", "up", "--dir", dev)
            run("dev", "cut", "eu", "us", "--dir", dev)
            for region in ("eu", "us"):
                run(*bench, "--region", region, "--mix", "set=1", "--in-flight", "128", "--fill", "--requests", "1")
            before = fare()
            run("dev", "heal", "--dir", dev)
            after = fare()
        finally:
            run("dev", "down", "--wipe", "--dir", dev, check=False)
    for name, all_of_it in (("cut", before), ("catching up", after)):
        latency = all_of_it["latency_us"]
        print("%-12s %6d done, %5d failed, p50 %7.1f ms, p99 %7.1f ms" % (
            name, all_of_it["done"], all_of_it["rejected"] + all_of_it["unknown"], latency["p50"] / 1e3,
            latency["p99"] / 1e3))
    print("catching up / cut: done %.2f, p50 %.2f, p99 %.2f" % (
        after["done"] / max(1, before["done"]),
        *(after["latency_us"][rank] / max(1, before["latency_us"][rank]) for rank in ("p50", "p99"))))


if __name__ == "__main__":
    main()
