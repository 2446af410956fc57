#!/usr/bin/env python3
"""Checks that three regions reach a steady state under a lasting load, and that they report their lag truly.

    tests/bench/endurance.py [--build build] [--minutes 20] [--out build/endurance]
    tests/bench/endurance.py --replay       # judges and plots the saved samples again

The regions have three nodes each, and are 40 ms apart. They take the mixture of endurance_loads.py at 70 % of their
capacity, which the benchmark measures first. A continuous backup runs in us. Each quarter of the run has a burst at
full speed, a time in which the link into us is throttled, and a crash and restart of ap-3. Afterwards, a new cluster
has a long outage (endurance_outage.py).

The benchmark writes samples.jsonl and endurance.svg, and prints a verdict for each series (endurance_verdict.py).
It fails if a series keeps growing, if transfers between accounts change their total, if healthy links lag by more
than 3 s, or if a reported lag differs from the measured lag by more than 2 s and more than a fifth. It runs in a
network namespace of its own, and needs `tc`. The nodes keep their data in TMPDIR, which should be a disk."""

from __future__ import annotations

import argparse
import contextlib
import gc
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Iterator

from endurance_loads import CACHE_MIB, DATABASE_SETTINGS, next_pipeline
from endurance_outage import measure_outage
from endurance_plot import plot
from endurance_sampler import MIB, Sampler
from endurance_verdict import CYCLES, PHASES, Run, judge
from lag_probe import PARTITIONS, LagProbe
from optimized import optimized_build
from pipelined_load import FULL_SPEED, PipelinedLoad
from servers import say

from cluster import PEER_PORT_OFFSET, Cluster, wait_until  # The module servers has added their folder to the path.

LOAD_SHARE = 0.7
BACKUP_METRICS = "backup.prom"
THROTTLED_REGION, RESTARTED_NODE = "us", "ap-3"
THROTTLED_SHARE = 0.4  # The throttled link carries this share of the bytes that the steady load needs.
# With their default sizes, these buffers would take most of the run to fill, which would look like growth.
# A full feed gives each partition an equal share, which must hold several seconds of the cache's writes for the backup.
MEMTABLE_BYTES, FEED_BYTES = 8 * MIB, 32 * MIB


def isolate() -> None:
    """Restarts the program in a new network namespace, so that the throttle affects no other program."""
    if os.environ.get("ATOLL_ISOLATED") != str(os.getpid()):
        os.execvpe("unshare", ["unshare", "--map-root-user", "--net", sys.executable, *sys.argv],
                   {**os.environ, "ATOLL_ISOLATED": str(os.getpid()), "PATH": os.environ["PATH"] + ":/usr/sbin"})
    subprocess.run("ip link set lo up mtu 1500".split(), check=True)
    with throttle([], MIB):  # A kernel that cannot throttle should end the run now.
        pass


@contextlib.contextmanager
def throttle(ports: list[int], bytes_per_second: float) -> Iterator[None]:
    def tc(command: str) -> None:
        subprocess.run(["tc", *command.split()], check=True)

    tc("qdisc add dev lo root handle 1: htb")
    try:
        tc("class add dev lo parent 1: classid 1:1 htb rate 10gbit quantum 1500")
        tc(f"qdisc add dev lo parent 1:1 tbf rate {8 * bytes_per_second:.0f}bit burst 16k latency 1s")
        for port in ports:
            tc(f"filter add dev lo parent 1: protocol ip u32 match ip dport {port} 0xffff flowid 1:1")
        yield
    finally:
        tc("qdisc del dev lo root")


@contextlib.contextmanager
def burst(load: PipelinedLoad) -> Iterator[None]:
    steady, load.rate = load.rate, FULL_SPEED
    yield
    load.rate = steady


@contextlib.contextmanager
def restart(cluster: Cluster) -> Iterator[None]:
    cluster.kill(RESTARTED_NODE)
    yield
    cluster.start(RESTARTED_NODE)


def restorable_until(cluster: Cluster) -> float:
    """Returns the latest Unix time that the continuous backup can restore, or 0."""
    with contextlib.suppress(FileNotFoundError, IndexError):
        metrics = Path(cluster.root, BACKUP_METRICS).read_text()
        return float(re.findall(r"^atoll_backup_restorable_timestamp_seconds.* (\S+)$", metrics, re.M)[0])
    return 0


@contextlib.contextmanager
def continuous_backup(cluster: Cluster, out: Path) -> Iterator[subprocess.Popen[bytes]]:
    command = [cluster.program, "backup", "--to", f"{cluster.root}/backup", "--follow", "-t", cluster.topology,
               "--region", THROTTLED_REGION, "--metrics-file", f"{cluster.root}/{BACKUP_METRICS}"]
    with open(out / "backup.txt", "w") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            wait_until("the backup follows", lambda: restorable_until(cluster) or process.poll() is not None)
            if process.poll() is not None:
                raise SystemExit("the backup has failed: " + (out / "backup.txt").read_text())
            yield process
        finally:
            process.kill()


def calibrate(cluster: Cluster, load: PipelinedLoad, probe: LagProbe, seconds: float) -> tuple[float, float]:
    """Returns the commands a second at full speed, and the bytes that each command sends to the throttled region.
    Both figures include the probe's writes."""
    def received() -> float:
        return sum(cluster.metrics(node)['atoll_wan_bytes_total{direction="received"}']
                   for node in cluster.names(THROTTLED_REGION))

    time.sleep(seconds / 2)  # A new cluster is faster, because it has nothing to expire or to merge yet.
    before, probed, _, began = received(), probe.count_writes(), load.take_tally(), time.monotonic()
    time.sleep(seconds / 2)
    tally = load.take_tally()
    if tally.done == 0:
        raise SystemExit("no command has succeeded: " + tally.last_error)
    done = tally.done + probe.count_writes() - probed
    return done / (time.monotonic() - began), (received() - before) / done


def run_cycles(cluster: Cluster, load: PipelinedLoad, sampler: Sampler, seconds: float, link_rate: float) -> None:
    def sleep_until(cycles: float) -> None:
        time.sleep(max(0, cycles * seconds / CYCLES - sampler.now()))

    ports = [cluster.port(node) + PEER_PORT_OFFSET for node in cluster.names(THROTTLED_REGION)]
    actions = {"burst": lambda: burst(load), "throttle": lambda: throttle(ports, link_rate),
               "restart": lambda: restart(cluster)}
    for cycle, (phase, (begin, end)) in itertools.product(range(CYCLES), PHASES.items()):
        sleep_until(cycle + begin)
        say(f"{sampler.now():.0f} s: {phase}")
        try:
            with actions[phase]():
                sleep_until(cycle + end)
        except Exception as error:
            sampler.record(sampler.now(), problem=f"a {phase} has failed: {error}")
    sleep_until(CYCLES)


def measure(build: str, seconds: float, rate: float, out: Path) -> None:
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(
            Cluster(wan_delay="40ms", program=os.path.join(build, "atoll"), memtable_bytes=MEMTABLE_BYTES))
        for node in cluster.names():
            stack.callback(shutil.copy, Path(cluster.node_dir(node), "log.txt"), out / f"{node}.txt")
        cluster.add_to_topology("[defaults]", f"feed_hours = 1\nfeed_bytes_max = {FEED_BYTES}")
        for database, setting in DATABASE_SETTINGS.items():
            cluster.run("topology", "database", str(database), *setting, "-t", cluster.topology)
        backup = stack.enter_context(continuous_backup(cluster, out))
        probe = stack.enter_context(LagProbe({region: cluster.port(region + "-1") for region in cluster.regions}))
        regions = {cluster.port(node): region for region in cluster.regions for node in cluster.names(region)}
        load = stack.enter_context(PipelinedLoad(list(regions), lambda port: next_pipeline(regions[port])))
        capacity, bytes_per_command = calibrate(cluster, load, probe, min(60, seconds / 4))
        probe_rate = PARTITIONS * len(cluster.regions)
        load.rate = rate or LOAD_SHARE * capacity - probe_rate
        if load.rate <= 0:
            raise SystemExit(f"a capacity of {capacity:.0f} commands a second is too low; use an idle machine")
        say(f"of a capacity of {capacity:,.0f} commands a second, the loads take {load.rate:,.0f}, "
            f"and the lag probe takes {probe_rate}")
        file = stack.enter_context(open(out / "samples.jsonl", "w"))
        print(json.dumps({"seconds": seconds, "rate": load.rate, "capacity": capacity,
                          "version": cluster.run("--version").stdout.strip()}), file=file, flush=True)
        sampler, cpu_before = stack.enter_context(Sampler(cluster, load, probe, file, seconds)), time.process_time()
        run_cycles(cluster, load, sampler, seconds, THROTTLED_SHARE * load.rate * bytes_per_command)
        say(f"the load and the measurements took {(time.process_time() - cpu_before) / seconds:.0%} of one core")
        if backup.poll() is not None:
            sampler.record(seconds, problem="the backup has exited")
        elif (age := time.time() - restorable_until(cluster)) > seconds / CYCLES:
            sampler.record(seconds, problem=f"the backup cannot restore the last {age:.0f} s")
        for node, process in cluster.processes().items():
            if not process.get("pid"):
                sampler.record(seconds, problem=node + " has exited")
        sampler.record(seconds, finished=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--minutes", type=float, default=20, help="the length of the run (default: 20)")
    parser.add_argument("--rate", type=float, default=0, help="commands a second, instead of 70 %% of the capacity")
    parser.add_argument("--out", type=Path, default="build/endurance", help="the folder for samples, plot and logs")
    parser.add_argument("--replay", action="store_true", help="use the samples in that folder instead of a new run")
    options = parser.parse_args()
    samples = options.out / "samples.jsonl"
    if options.minutes < 1 or options.rate < 0:
        parser.error("--minutes must be at least 1, and --rate must not be negative")
    if options.replay and not samples.exists():
        parser.error(f"found no {samples}; pass the folder of an earlier run as --out")
    if not options.replay:
        isolate()
        options.out.mkdir(parents=True, exist_ok=True)
        gc.set_threshold(100_000)  # Frequent collections of the probe's history would show as latency.
        measure(options.build, 60 * options.minutes, options.rate, options.out)
        with open(samples, "a") as file:
            for record in measure_outage(options.build, CACHE_MIB):
                print(json.dumps({"t": 60 * options.minutes, **record}), file=file)
    run = Run.load(samples)
    verdicts = judge(run)
    for name, verdict in verdicts.items():
        print(f"{'ok' if verdict.passed else 'FAILED':7}{name:14}{verdict.text}")
    (options.out / "endurance.svg").write_text(plot(run, verdicts))
    return 0 if all(verdict.passed for verdict in verdicts.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
