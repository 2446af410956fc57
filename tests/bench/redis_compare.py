#!/usr/bin/env python3
"""redis-benchmark against Debian's redis-server with `appendfsync always` and against Atoll, in turn on this machine: 50
connections, values of 100 bytes, a million keys, without pipelining and 16 deep. All systems are up throughout, and take
turns within each round of each test. Prints a table in Markdown: requests a second, the processor time that all processes
of a system spent on one request (the load generator's included), and the ratio of the throughput to Redis in the same
round; where regions write to each other, how long the others took to have everything.

    tests/bench/redis_compare.py [--build build] [--requests 100000] [--rounds 3] [--only NAME] [--json FILE]
        [--beside NAME=PORT:PID,PID]...

--beside takes part with whatever else speaks Redis's protocol and runs on this machine: a port, and its processes."""

import argparse
import contextlib
import json
import os
import re
import shutil
import statistics
import subprocess

from optimized import optimized_build
from servers import atoll, cpu_seconds, redis_server, say, seconds_to_converge

TESTS = ("set", "get", "incr")
DEPTHS = (1, 16)


def measure(port, pids, test, depth, requests):
    before = sum(map(cpu_seconds, pids))
    usage = os.times()
    result = subprocess.run(["redis-benchmark", "-p", str(port), "-t", test, "-n", str(requests), "-c", "50", "-d", "100",
                             "-r", "1000000", "-P", str(depth), "--csv"], capture_output=True, text=True)
    if result.returncode != 0 or "Error" in result.stdout + result.stderr:
        raise SystemExit("redis-benchmark: " + result.stdout + result.stderr)
    after = os.times()
    line = [row for row in result.stdout.splitlines() if row.lower().startswith('"' + test)][0]
    rate = float(re.findall(r'"([^"]*)"', line)[1])
    own = after.children_user + after.children_system - usage.children_user - usage.children_system
    return rate, (sum(map(cpu_seconds, pids)) - before + own) / requests * 1e6


SYSTEMS = {
    "Redis, appendfsync always": lambda options: redis_server(),
    "Atoll, one node": lambda options: atoll(options.build, ["eu"], 1, options.base_port),
    "Atoll, ring of three, R=2 W=2": lambda options: atoll(options.build, ["eu"], 3, options.base_port + 300),
    "Atoll, three regions of one node": lambda options: atoll(options.build, ["eu", "us", "ap"], 1,
                                                             options.base_port + 600),
}


def running_already(text):
    found = re.fullmatch(r"(.+)=(\d+):(\d+(?:,\d+)*)", text)
    if not found:
        raise SystemExit("--beside: found \"{}\", expected NAME=PORT:PID,PID".format(text))
    return found[1], (int(found[2]), [int(pid) for pid in found[3].split(",")], None)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--requests", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=3, help="the median of so many runs counts")
    parser.add_argument("--only", action="append", help="a part of a system's name; Redis runs in any case")
    parser.add_argument("--beside", action="append", default=[], metavar="NAME=PORT:PID,PID", help="may be repeated")
    parser.add_argument("--base-port", type=int, default=21000)
    parser.add_argument("--json", help="a file for all figures")
    options = parser.parse_args()
    for program in ("redis-server", "redis-benchmark"):
        if shutil.which(program) is None:
            raise SystemExit(program + " is not installed: apt-get install redis-server redis-tools")
    wanted = [name for name in SYSTEMS if name.startswith("Redis") or not options.only or
              any(part in name for part in options.only)]
    figures, behind = {}, {}
    with contextlib.ExitStack() as stack:
        running = {name: stack.enter_context(SYSTEMS[name](options)) for name in wanted}
        running.update(map(running_already, options.beside))
        for depth in DEPTHS:
            for test in TESTS:
                runs = {name: [] for name in running}
                for _ in range(options.rounds):
                    for name, (port, pids, topology) in running.items():
                        runs[name].append(measure(port, pids, test, depth, options.requests * (3 if depth > 1 else 1)))
                        if topology:
                            behind[name] = max(behind.get(name, 0), seconds_to_converge(options.build, topology))
                for name, figure in figures_of(runs).items():
                    figures[name, test, depth] = figure
                    say("{:5} {:2} deep {:9.0f}/s {:6.1f} us CPU {:5.2f}  {}".format(test.upper(), depth, *figure, name))
    lines = table_of(figures, behind)
    print("\n".join(lines))
    if options.json:
        with open(options.json, "w") as file:
            json.dump([{"system": name, "test": test, "depth": depth, "per_second": rate, "cpu_us": cpu, "ratio": ratio}
                       for (name, test, depth), (rate, cpu, ratio) in figures.items()], file, indent=1)


def figures_of(runs):
    """Of each system the medians of its requests a second, microseconds a request, and of the ratios to Redis in the same
    round: a disk that changes its pace between two rounds does so for both."""
    redis = next(iter(runs.values()))
    return {name: (statistics.median(rate for rate, _ in own), statistics.median(cpu for _, cpu in own),
                   statistics.median(rate / of_redis for (rate, _), (of_redis, _) in zip(own, redis)))
            for name, own in runs.items()}


def table_of(figures, behind):
    tests = [(test, depth) for depth in DEPTHS for test in TESTS]
    lines = ["| system | {} | all nodes equal after |".format(
        " | ".join("{}{}".format(test.upper(), "" if depth == 1 else ", 16 deep") for test, depth in tests)),
        "| --- |" + " --- |" * (len(tests) + 1)]
    names = list(dict.fromkeys(name for name, _, _ in figures))
    for name in names:
        cells = []
        for test, depth in tests:
            rate, cpu, ratio = figures[name, test, depth]
            cells.append("{:,.0f}/s, {:.1f} µs{}".format(rate, cpu, "" if name == names[0] else ", **{:.2f}**".format(ratio)))
        cells.append("{:.2f} s at most".format(behind[name]) if name in behind else "")
        lines.append("| {} | {} |".format(name, " | ".join(cells)))
    return lines


if __name__ == "__main__":
    main()
