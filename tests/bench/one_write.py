#!/usr/bin/env python3
"""One write in flight through a ring of three nodes on this machine, N=3 W=2: its latency, and in the same run that of three
bare processes that write 512 bytes each and fdatasync them, as the ring's three logs do at the same time on the same disk.
They take turns; medians over the rounds.

    tests/bench/one_write.py [--build build] [--rounds 5] [--seconds 2] [--base-port 22000] [--dir DIR] [--json]"""

import argparse
import json
import multiprocessing
import os
import statistics
import subprocess
import sys
import tempfile
import time

from optimized import optimized_build

FILE_BYTES = 16 << 20
RECORD = b"r" * 512


def keep_syncing(path, seconds, started, out):
    """Microseconds of the median sync."""
    file = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    os.write(file, b"x" * FILE_BYTES)
    os.fsync(file)
    started.wait()
    took = []
    until = time.perf_counter() + seconds
    while time.perf_counter() < until:
        began = time.perf_counter()
        os.pwrite(file, RECORD, len(took) * len(RECORD) % FILE_BYTES)
        os.fdatasync(file)
        took.append(time.perf_counter() - began)
    os.close(file)
    out.put(1e6 * statistics.median(took))


def bare_syncs(directory, seconds):
    started, out = multiprocessing.Barrier(3), multiprocessing.Queue()
    processes = [multiprocessing.Process(target=keep_syncing,
                                         args=(os.path.join(directory, "bare-%d" % i), seconds, started, out))
                 for i in range(3)]
    for process in processes:
        process.start()
    medians = [out.get() for _ in processes]
    for process in processes:
        process.join()
    return statistics.median(medians)


def one_write(atoll, topology, seconds):
    """Microseconds of the median SET."""
    done = subprocess.run([atoll, "bench", "-t", topology, "--region", "eu", "--mix", "set=1", "--in-flight", "1",
                           "--seconds", str(seconds), "--warm-up", "0.5", "--json"],
                          check=True, capture_output=True, text=True)
    return json.loads(done.stdout)["all"]["latency_us"]["p50"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--base-port", type=int, default=22000)
    parser.add_argument("--dir", default=".", help="on the disk that is to be measured")
    parser.add_argument("--json", action="store_true")
    arguments = parser.parse_args()
    atoll = os.path.join(arguments.build, "atoll")
    writes, syncs = [], []
    with tempfile.TemporaryDirectory(prefix="atoll-one-write-", dir=arguments.dir) as directory:
        dev = os.path.join(directory, "dev")
        command = [atoll, "dev"]
        subprocess.run([*command, "up", "--regions", "eu", "--nodes", "3", "--base-port", str(arguments.base_port),
                        "--dir", dev], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            for number in range(arguments.rounds):
                writes.append(one_write(atoll, os.path.join(dev, "topology.toml"), arguments.seconds))
                syncs.append(bare_syncs(directory, arguments.seconds))
                print("round %d: a write %.0f us, a sync of three %.0f us" % (number + 1, writes[-1], syncs[-1]),
                      file=sys.stderr, flush=True)
        finally:
            subprocess.run([*command, "down", "--wipe", "--dir", dev], stdout=subprocess.DEVNULL,
                           stderr=subprocess.DEVNULL)
    write, sync = statistics.median(writes), statistics.median(syncs)
    ratio = statistics.median(w / s for w, s in zip(writes, syncs))
    if arguments.json:
        print(json.dumps({"write_p50_us": write, "sync_p50_us": sync, "ratio": round(ratio, 2)}))
    else:
        print("one write in flight, p50 %.0f us; one of three bare syncs, p50 %.0f us; ratio %.2f" % (write, sync, ratio))


if __name__ == "__main__":
    main()
