#!/usr/bin/env python3
"""A ring of three nodes with a million keys: the memory of each node, and how long it takes from the start of all three, killed
with SIGKILL under load, to the first write that is answered.

    tests/bench/killed_ring.py [--build build] [--keys 1000000] [--rounds 4] [--base-port 22000] [--dir DIR]"""

import argparse
import json
import os
import re
import socket
import statistics
import subprocess
import tempfile
import time

from optimized import optimized_build

SET = b"*3\r\n$3\r\nSET\r\n$5\r\nprobe\r\n$1\r\nx\r\n"


def write_answered(port):
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=10) as connection:
            connection.sendall(SET)
            return connection.recv(100) == b"+OK\r\n"
    except OSError:
        return False


def anonymous_mib(node, dev):
    """Of the daemon that runs as this node on data in `dev`."""
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open("/proc/%s/cmdline" % pid) as line, open("/proc/%s/status" % pid) as status:
                arguments = line.read().split("\0")
                if node in arguments and os.path.join(dev, node) in arguments:
                    return int(re.search(r"RssAnon:\s+(\d+) kB", status.read()).group(1)) / 1024
        except OSError:  # it has just ended
            pass
    raise SystemExit("found no daemon of node " + node)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--base-port", type=int, default=22000)
    parser.add_argument("--dir", default=".", help="on the disk that is to be measured")
    arguments = parser.parse_args()
    atoll = os.path.abspath(os.path.join(arguments.build, "atoll"))

    with tempfile.TemporaryDirectory(prefix="atoll-killed-ring-", dir=arguments.dir) as directory:
        dev = os.path.join(os.path.abspath(directory), "dev")
        topology = os.path.join(dev, "topology.toml")

        def run(*command):
            return subprocess.run([atoll, *command], check=True, stdout=subprocess.PIPE, text=True).stdout

        def load(seconds, *more):
            return subprocess.Popen([atoll, "bench", "-t", topology, "--mix", "set=1", "--keys", str(arguments.keys),
                                     "--in-flight", "800", "--seconds", str(seconds), "--warm-up", "0", *more],
                                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

        run("dev", "up", "--dir", dev, "--regions", "eu", "--base-port", str(arguments.base_port))
        try:
            load(5, "--fill").wait()
            for node in json.loads(run("status", "-t", topology, "--json"))["nodes"]:
                memtables = node["memtable_bytes"] / (1 << 20)
                print("%s: %.0f MiB of anonymous memory, %.0f of it memtables" %
                      (node["node"], anonymous_mib(node["node"], dev), memtables), flush=True)
            took = []
            for _ in range(arguments.rounds):
                under = load(5)
                time.sleep(3)  # so that there is something that no checkpoint contains
                run("dev", "kill", "eu", "--dir", dev)
                under.wait()
                began = time.perf_counter()
                start = subprocess.Popen([atoll, "dev", "start", "eu", "--dir", dev], stdout=subprocess.DEVNULL)
                while not write_answered(arguments.base_port + 1):
                    time.sleep(0.002)
                took.append(time.perf_counter() - began)
                start.wait()
                print("first answered write after %.2f s" % took[-1], flush=True)
            print("median %.2f s" % statistics.median(took))
        finally:
            run("dev", "down", "--wipe", "--dir", dev)


if __name__ == "__main__":
    main()
