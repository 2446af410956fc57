"""Takes the samples of the endurance benchmark. Sizes are those of the largest node."""

from __future__ import annotations

import concurrent.futures
import contextlib
import http.client
import json
import re
import threading
import time
from pathlib import Path
from typing import Any, Callable, TextIO

from endurance_loads import CACHE_DATABASE, DATABASE_SETTINGS, DATABASES, accounts_of
from lag_probe import LagProbe
from paced_load import percentile
from pipelined_load import PipelinedLoad
from servers import Client, say
from stored_rows import stored_rows

from cluster import Cluster  # The module servers has added this module's folder to the path.

MIB = 1 << 20
TIMEOUT_SECONDS = 5


def memory_mib(node_dir: str) -> float:
    """Leaves out the page cache. A node that is down has no memory."""
    with contextlib.suppress(OSError, IndexError):
        pid = Path(node_dir, "pid").read_text().split()[0]
        return int(re.findall(r"RssAnon:\s*(\d+)", Path("/proc", pid, "status").read_text())[0]) / 1024
    return 0


def disk_mib(node_dir: str) -> float:
    blocks = 0
    for path in Path(node_dir).rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            blocks += path.stat().st_blocks
    return blocks * 512 / MIB


class Sampler:
    """Appends records to `out` while its context lasts. A measurement that fails leaves a gap, and the run goes on."""

    def __init__(self, cluster: Cluster, load: PipelinedLoad, probe: LagProbe, out: TextIO, seconds: float) -> None:
        self._cluster, self._load, self._probe, self._out = cluster, load, probe, out
        self._began, self._tallied_at = time.monotonic(), 0.0
        self._lock, self._stop = threading.Lock(), threading.Event()
        self._pool = concurrent.futures.ThreadPoolExecutor(len(cluster.regions))
        rarely = max(10, seconds / 60)  # Counting keys and conflicts costs the nodes a scan.
        tasks = [(self._sample_lags, 1), (self._sample_load, 2), (self._sample_sizes, 4), (self._sample_rows, 4),
                 (self._sample_totals, 10), (self._sample_keys, rarely), (self._sample_journal, rarely)]
        self._threads = [threading.Thread(target=self._repeat, args=task, daemon=True) for task in tasks]

    def __enter__(self) -> Sampler:
        self._load.take_tally()
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()
        self._pool.shutdown()

    def now(self) -> float:
        return time.monotonic() - self._began

    def record(self, t: float, **figures: Any) -> None:
        rounded = {name: round(value, 3) if isinstance(value, float) else value for name, value in figures.items()}
        with self._lock:
            print(json.dumps({"t": round(t, 2), **rounded}), file=self._out, flush=True)

    def _repeat(self, sample: Callable[[float], None], period: float) -> None:
        t = 0.0
        while not self._stop.wait(t + period - self.now()):
            t = self.now()
            try:
                sample(t)
            except Exception as error:
                say(f"{t:.0f} s: a sample is missing: {error!r}")

    def _sample_lags(self, t: float) -> None:
        list(self._pool.map(lambda region: self._sample_region(t, region), self._cluster.regions))

    def _sample_region(self, t: float, region: str) -> None:
        reports = []
        for node in self._cluster.names(region):
            with contextlib.suppress(OSError, http.client.HTTPException):
                reports.append(self._cluster.metrics(node, TIMEOUT_SECONDS))

        def largest(name: str, metric: str, unit: int = 1) -> dict[str, float]:
            values = [report[metric] / unit for report in reports if metric in report]
            return {name: max(values)} if values else {}

        for origin, lag in self._probe.lags_of(region).items():
            self.record(t, link=f"{origin} to {region}", lag=lag.least, lag_max=lag.most,
                        **largest("reported_lag", f'atoll_region_behind_seconds{{from="{region}",to="{origin}"}}'))
        self.record(t, region=region, **largest("backlog", "atoll_outbox_bytes", MIB),
                    **largest("cache", f'atoll_database_bytes{{database="{CACHE_DATABASE}"}}', MIB))
        if reports:
            self.record(t, region=region, fences=max(
                sum(report.get(f'atoll_fenced_keys{{database="{number}"}}', 0) for number in DATABASE_SETTINGS)
                for report in reports))

    def _sample_load(self, t: float) -> None:
        tally, seconds, self._tallied_at = self._load.take_tally(), t - self._tallied_at, t
        self.record(t, commands=tally.done / seconds, failed=tally.failed / seconds, last_error=tally.last_error)
        if tally.latencies:
            self.record(t, latency=1000 * percentile(sorted(tally.latencies), 0.99))

    def _sample_sizes(self, t: float) -> None:
        for node in self._cluster.names():
            folder = self._cluster.node_dir(node)
            self.record(t, node=node, memory=memory_mib(folder), disk=disk_mib(folder))

    def _sample_rows(self, t: float) -> None:
        """Every node holds all data, so the first node of each region is enough. Those nodes never restart."""
        self.record(t, rows=max(stored_rows(self._cluster.node_dir(region + "-1")) for region in self._cluster.regions))

    def _sample_totals(self, t: float) -> None:
        """Only the region that makes the transfers sees them atomically."""
        for region in self._cluster.regions:
            with Client(self._cluster.port(region + "-1")) as client:
                client.call("MULTI")
                client.call("MGET", *accounts_of(region))
                if isinstance(replies := client.call("EXEC"), Exception):
                    raise replies
            self.record(t, region=region, imbalance=abs(sum(int(balance or 0) for balance in replies[0])))

    def _sample_keys(self, t: float) -> None:
        keys = 0
        with Client(self._cluster.port(self._cluster.names()[0])) as client:
            for database in DATABASES:
                client.call("SELECT", database)
                if isinstance(count := client.call("DBSIZE"), Exception):
                    raise count
                keys += count
        self.record(t, live_keys=keys)

    def _sample_journal(self, t: float) -> None:
        self.record(t, journal=json.loads(self._cluster.atoll("conflicts", "--count", "--json"))["lost"])
