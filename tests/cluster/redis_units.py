#!/usr/bin/env python3
"""Runs units of Redis 7.0's own test suite in a whole database of a one-node cluster. It needs tclsh.

    ATOLL=build/atoll tests/cluster/redis_units.py REDIS_CHECKOUT [UNIT ...]

redis_units_skipped.txt lists the tests that are left out, with their reasons. The checkout is not changed."""

import re
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path

from cluster import Cluster, insist
from resp_client import Client

UNITS = ["multi", "scripting", "keyspace", "sort", "type/list", "type/stream", "type/stream-cgroups"]
UNITS += ["bitops", "bitfield", "hyperloglog", "geo", "dump", "pubsub"]
SILENCE_SECONDS_MAX = 300  # The unit sort makes 30,000 durable writes between two tests.

# The suite chooses encodings and removes functions between its tests, and would stop at a refusal. Its tests of COPY
# compare digests from DEBUG, for which the values themselves stand in here.
ADAPTER = """
rename ::redis::__dispatch__ ::redis::send_to_server
proc ::redis::__dispatch__ {id method args} {
    set start [string tolower "$method [lrange $args 0 1]"]
    if {[regexp {^(function flush|config set (save|sanitize-|stream-|list-|(z?set|hash)-max-))} $start]} {return OK}
    tailcall ::redis::send_to_server $id $method {*}$args
}
proc assert_refcount {count key} {}
proc debug_digest_value {key} {
    switch [r type $key] {
        list {r lrange $key 0 -1}
        set {lsort [r smembers $key]}
        zset {r zrange $key 0 -1 withscores}
        hash {lsort -stride 2 [r hgetall $key]}
        stream {r xrange $key - +}
        default {r get $key}
    }
}
proc find_available_port {start count} {
    set probe [socket -server {} -myaddr 127.0.0.1 0]
    set port [lindex [fconfigure $probe -sockname] 2]
    close $probe
    return $port
}
"""
EDITS = [
    # This unit runs its tests once with FCALL and once with EVAL, under the same names.
    ("scripting.tcl", b"is_eval {0 1}", b"is_eval {1}"),
    # This test relies on the FLUSHDB of a skipped test.
    ("keyspace.tcl", b"test {MOVE basic", b"r flushdb; test {MOVE basic"),
]


def copy_suite(checkout: Path, folder: Path) -> None:
    shutil.copytree(checkout / "tests", folder / "tests")
    with open(folder / "tests/support/util.tcl", "a") as file:
        file.write(ADAPTER)
    for name, old, new in EDITS:
        unit = folder / "tests/unit" / name
        unit.write_bytes(unit.read_bytes().replace(old, new, 1))


def skip_options() -> list[str]:
    options = []
    for line in Path(__file__).with_name("redis_units_skipped.txt").read_text().splitlines():
        if line.startswith("tag "):
            options += ["--tags", "-" + line.removeprefix("tag ")]
        elif line and not line.startswith("#"):
            options += ["--skiptest", line]
    return options


def run_unit(unit: str, folder: Path, port: int) -> bool:
    result = subprocess.run(
        ["tclsh", "tests/test_helper.tcl", "--host", "127.0.0.1", "--port", str(port), "--single", "unit/" + unit,
         "--durable", "--ignore-encoding", "--ignore-digest", "--timeout", str(SILENCE_SECONDS_MAX), *skip_options()],
        cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    output = re.sub(r"\x1b\[[0-9;]*m", "", result.stdout)
    counts = Counter(re.findall(r"^\[(\w+)\]: ", output, re.M))
    if result.returncode != 0:
        print(re.sub(r"^\[(ok|skip|ignore)\]: .*\n", "", output, flags=re.M))
    print("{}: {} passed, {} failed, {} skipped by name, {} tests or blocks skipped by tag".format(
        unit, counts["ok"], counts["err"], counts["skip"], counts["ignore"]), flush=True)
    return result.returncode == 0 and counts["ok"] > 0


def main() -> int:
    if len(sys.argv) < 2 or not Path(sys.argv[1], "tests/test_helper.tcl").is_file():
        sys.exit(__doc__)
    with Cluster(regions="eu", nodes=1) as cluster:
        folder, port = Path(cluster.root), cluster.port("eu-1")
        copy_suite(Path(sys.argv[1]), folder)
        with Client(port) as client:
            insist(client, "FLUSHALL")
        passed = [run_unit(unit, folder, port) for unit in sys.argv[2:] or UNITS]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
