#!/usr/bin/env python3
"""Runs another project's test suite against a one-node cluster whose database 0 is whole.

    ATOLL=build/atoll tests/cluster/client_suites.py CHECKOUT

CHECKOUT is the source folder of redis-py or of tair-opensource/resp-compatibility, and is not changed. The tests of
redis-py need python3-pytest and python3-pytest-timeout. The exit status is 0 if client_suites_failing.txt lists every
test that fails."""

import contextlib
import fnmatch
import importlib
import re
import subprocess
import sys
import tracemalloc
from pathlib import Path
from typing import Any

from cluster import Cluster, insist
from resp_client import Client

FILES = [f"tests/test_{name}.py" for name in ("commands", "pipeline", "scripting", "pubsub")]
# These tests connect to fixed ports, whichever URL they are given.
OTHER_SERVERS = {"test_client_setinfo", "test_client_setinfo_with_driver_info", "test_sync", "test_psync",
                 "test_channel_subscribe"}
# These tests deadlock by themselves if their main thread is not scheduled within 10 ms.
RACING = {"test_reconnect_socket_error[listen]", "test_reconnect_disconnect[listen]"}


class Results:
    """Collects the outcomes of tests. Its methods make it a plugin of pytest."""

    def __init__(self) -> None:
        self.passed = 0
        self.failures: dict[str, str] = {}

    def pytest_collection_modifyitems(self, items: list[Any]) -> None:
        items[:] = [item for item in items if item.originalname not in OTHER_SERVERS and item.name not in RACING]
        for item in items:  # The other method ends the process, which would leave the cluster running.
            item.add_marker(importlib.import_module("pytest").mark.timeout(60, method="signal"), append=False)

    def pytest_runtest_logreport(self, report: Any) -> None:
        tracemalloc.stop()  # The suite traces all allocations, which makes it several times slower.
        self.passed += report.passed and report.when == "call"
        if report.failed:
            reason = " ".join(re.findall(r"^[\w.]+: .*", report.longreprtext, re.M))
            self.failures.setdefault(report.nodeid.split("::")[-1], reason)


def run_redis_py(checkout: Path, port: int) -> Results:
    def forbid_other_servers(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "socket.connect" and is_running and arguments[1] != ("127.0.0.1", port):
            raise RuntimeError(f"the test would connect to {arguments[1]}; add it to OTHER_SERVERS")

    results, url, is_running = Results(), f"redis://127.0.0.1:{port}/0", True
    sys.addaudithook(forbid_other_servers)
    sys.dont_write_bytecode = True
    sys.path.insert(0, str(checkout))
    with contextlib.chdir(checkout):
        status = importlib.import_module("pytest").main(
            [*FILES, "-q", "--tb=native", "--no-summary", "-p", "no:cacheprovider", "-o", "filterwarnings=",
             "--redis-url", url, "--redis-mod-url", url, "-m", "not onlycluster and not redismod and not ssl"],
            [results])
    is_running = False
    if status > 1:
        results.failures["pytest"] = f"the run has ended with the status {status}"
    return results


def run_resp_compatibility(checkout: Path, port: int) -> Results:
    output = subprocess.check_output([sys.executable, "resp_compatibility.py", "--testfile", "cts.json", "--host",
                                      "127.0.0.1", "--port", str(port), "--show-failed"], cwd=checkout, text=True)
    results = Results()
    results.passed = len(re.findall(r" passed$", output, re.M))
    results.failures = dict(re.findall(r"^FailedTest\(name='(.*?)', reason=(.*)\)$", output, re.M))
    results.failures.update(re.findall(r"^test: (.*) run test error (.*)$", output, re.M))
    return results


def is_listed(test: str) -> bool:
    lines = Path(__file__).with_name("client_suites_failing.txt").read_text().splitlines()
    return any(fnmatch.fnmatchcase(test, line) for line in lines if line and not line.startswith("#"))


def main() -> int:
    checkout = Path(sys.argv[-1]).resolve()
    is_redis_py = (checkout / FILES[0]).is_file()
    if len(sys.argv) != 2 or not (is_redis_py or (checkout / "cts.json").is_file()):
        sys.exit(__doc__)
    with Cluster(regions="eu", nodes=1, whole="0-15", partitions=2) as cluster:
        port = cluster.port("eu-1")
        with Client(port) as client:
            insist(client, "FLUSHALL")
        results = (run_redis_py if is_redis_py else run_resp_compatibility)(checkout, port)
    unexpected = [test for test in results.failures if not is_listed(test)]
    for test, reason in results.failures.items():
        print(f"{'FAILED' if test in unexpected else 'listed'} {test}: {reason:.200}")
    print(f"{results.passed} passed, {len(results.failures) - len(unexpected)} failed as listed, "
          f"{len(unexpected)} failed unexpectedly")
    return 0 if results.passed and not unexpected else 1


if __name__ == "__main__":
    sys.exit(main())
