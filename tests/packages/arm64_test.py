#!/usr/bin/env python3
"""Cross-compiles Atoll for arm64, and runs it under qemu-user: the unit tests, a cluster, and a cluster with x86-64.

    [ATOLL_PROGRAMS=BUILD_DIR] PYTHONPATH=tests/cluster arm64_test.py [TEST]

qemu has no io_uring, and keeps the page size and the stronger memory ordering of its host. Without a binfmt handler, an
arm64 program can start another one only through a script."""

import json
import os
import platform
import shlex
import shutil
import struct
import subprocess
import unittest
from pathlib import Path

from cluster import Cluster, insist
from debian import build_archive
from fixture import SOURCE, FolderTest, require
from resp_client import Client

WORK = SOURCE / "build-archive/arm64"
QEMU = ["qemu-aarch64", "-cpu", "neoverse-n1", "-L", str(WORK / "sysroot")]
UNIT_TESTS = ("access_test", "audit_test", "client_test", "crdt_test", "diagnosis_test", "health_test", "http_test",
              "protection_test", "reach_test", "resp_test", "script_test", "storage_test", "streams_test",
              "topology_tests")
# This library reports pages of 64 KiB to Atoll and LMDB, but not to jemalloc, which would rely on aligned maps. With
# qemu's own option -p, a map does not show what is later appended to its file.
LARGE_PAGES = """#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>
#include <unistd.h>
long __sysconf(int name);
long sysconf(int name) {
  Dl_info caller;
  if (name != _SC_PAGESIZE || !dladdr(__builtin_return_address(0), &caller)) return __sysconf(name);
  return strstr(caller.dli_fname, "jemalloc") ? __sysconf(name) : 65536;
}
int getpagesize(void) { return 65536; }
"""
HIGH_BYTES = bytes(range(126, 256))
# The results of these commands could depend on the sign of char, on long double, or on fused multiply-adds.
WRITES = (
    ("SET", "string", HIGH_BYTES * 2000), ("EXPIREAT", "string", 4_000_000_000), ("INCRBY", "counter", -2**62),
    ("INCRBYFLOAT", "float", "0.1"), ("INCRBYFLOAT", "hex", "0x1.23456789abcdef0123p-3"),
    ("SADD", "set", HIGH_BYTES, b"\xff", "a"), ("HSET", "hash", b"\x80", HIGH_BYTES), ("RPUSH", "list", b"\xe9", "z"),
    ("ZADD", "zset", 0.1, b"\xe9", 0.1, "z", 1e300, "far", 0.7, "near"), ("ZINCRBY", "zset", 0.2, "near"),
    ("XADD", "stream", "1-1", b"\xfe", "v"), ("PFADD", "sketch", *(HIGH_BYTES[i:] for i in range(130))),
    ("GEOADD", "places", 8.5417, 47.3769, "Zurich", -58.3816, -34.6037, "Buenos Aires"),
    ("BITFIELD", "bits", "SET", "i8", 0, -100),
)
READS = (
    *(("GET", key) for key in ("string", "counter", "float", "hex", "sketch")), ("EXPIRETIME", "string"),
    ("SORT", "set", "ALPHA"), ("HGETALL", "hash"), ("LRANGE", "list", 0, -1), ("DUMP", "zset"),
    ("ZUNION", 2, "zset", "zset", "WEIGHTS", 0.3, -0.3, "WITHSCORES"), ("XLEN", "stream"), ("PFCOUNT", "sketch"),
    ("GEOPOS", "places", "Zurich"), ("GEODIST", "places", "Zurich", "Buenos Aires"),
    ("BITFIELD_RO", "bits", "GET", "i8", 0), ("SSCAN", "set", 0, "MATCH", b"[a-\xff]"),
    ("EVAL", "return {1e30, bit.tohex(-1), cjson.encode({0.1, ARGV[1]}), struct.pack('b', -1), (pcall(error))}", 0,
     HIGH_BYTES),
)


def write_script(path: Path, line: str) -> None:
    path.write_text("#!/bin/sh\n" + line + "\n")
    path.chmod(0o755)


def page_bytes(cluster: Cluster, node: str) -> int:
    with open(Path(cluster.node_dir(node)) / "rows/data.mdb", "rb") as file:
        return struct.unpack("<40xI", file.read(44))[0]


class Arm64(FolderTest):
    @classmethod
    def setUpClass(cls) -> None:
        """Each archive's atolld becomes a script that starts the daemon that the variable DAEMON names."""
        super().setUpClass()
        for arch in ("amd64", "arm64"):
            top = cls.folder / arch
            archive = build_archive(SOURCE, top, arch if arch == "arm64" else "")
            subprocess.run(["tar", "-xf", archive, "-C", top, "--strip-components=1"], check=True)
            (top / "bin/atolld").rename(top / "bin/daemon")
            write_script(top / "bin/atolld", 'exec "$DAEMON" "$@"')
        library = cls.folder / "large_pages.so"
        subprocess.run(["aarch64-linux-gnu-gcc", "-shared", "-fPIC", "-x", "c", "-", "-o", library], input=LARGE_PAGES,
                       text=True, check=True)
        for name, emulator in (("amd64", []), ("arm64", QEMU), ("arm64-64k", [*QEMU, "-E", f"LD_PRELOAD={library}"])):
            for program in ("atoll", "daemon"):
                words = [*emulator, str(cls.folder / name.split("-")[0] / "bin" / program)]
                write_script(cls.folder / f"{program}-{name}", f'exec {shlex.join(words)} "$@"')

    def cluster(self, machine: str, regions: str = "eu", nodes: int = 1) -> Cluster:
        cluster = Cluster(regions, nodes, program=str(self.folder / f"atoll-{machine}"),
                          environment={"DAEMON": str(self.folder / f"daemon-{machine}")})
        cluster.placement = ["--partitions", "16"]
        return cluster

    def move(self, cluster: Cluster, node: str, machine: str) -> None:
        cluster.kill(node)
        cluster.environment["DAEMON"] = str(self.folder / f"daemon-{machine}")
        cluster.start(node)
        program = os.readlink(f"/proc/{cluster.processes()[node]['pid']}/exe")
        self.assertEqual("qemu" in os.path.basename(program), machine != "amd64")

    def replies(self, cluster: Cluster, node: str, commands: tuple, database: int = 0) -> list:
        with Client(cluster.port(node)) as client:
            client.call("SELECT", database)
            insist(client, "DBSIZE")  # This waits until every partition has a coordinator.
            replies = [client.call(*command) for command in commands]
        self.assertEqual([reply for reply in replies if isinstance(reply, Exception)], [])
        return replies

    def test_unit_tests_pass(self) -> None:
        build = WORK / "build"
        subprocess.run(["meson", "setup", "--reconfigure", "-Dtests=true", build, SOURCE], check=True)
        tests = [test for test in json.loads((build / "meson-info/intro-tests.json").read_text())
                 if "atoll:fast" in test["suite"] and Path(test["cmd"][0]).name in UNIT_TESTS
                 and "[crash]" not in test["cmd"]]  # The forked stores of these cases time out under qemu.
        targets = {os.path.relpath(test["cmd"][0], build) for test in tests}
        self.assertEqual(len(targets), len(UNIT_TESTS))
        subprocess.run(["ninja", "-C", str(build), *targets], check=True)
        for test in tests:
            with self.subTest(test["name"]):
                # Without a limit on the address space, qemu needs gigabytes to describe each map of LMDB.
                subprocess.run([*QEMU, "-R", "8G", *test["cmd"]], cwd=test["workdir"] or build, check=True,
                               timeout=1800)

    def test_the_bundled_jemalloc_accepts_large_pages(self) -> None:
        done = subprocess.run([self.folder / "daemon-arm64", "--version"], capture_output=True, text=True, check=True,
                              env={**os.environ, "MALLOC_CONF": "stats_print:true"})
        self.assertIn("Page size: 65536", done.stderr)

    def test_two_regions_converge_after_a_cut(self) -> None:
        with self.cluster("arm64", "eu,us") as cluster:
            cluster.cut("eu", "us")
            self.replies(cluster, "eu-1", (*WRITES, ("INCRBY", "visits", 2)))
            self.replies(cluster, "us-1", (("INCRBY", "visits", 40),))
            cluster.heal()
            cluster.atoll("digest", "--wait", "100")
            self.assertEqual(cluster.atoll("get", "visits"), "42")
            self.assertEqual(self.replies(cluster, "us-1", READS), self.replies(cluster, "eu-1", READS))

    def test_both_architectures_form_one_cluster(self) -> None:
        with self.cluster("amd64", "eu,us", 2) as cluster:
            for node in ("eu-2", "us-2"):
                self.move(cluster, node, "arm64")
            self.replies(cluster, "eu-1", WRITES, database=0)
            self.replies(cluster, "us-2", WRITES, database=1)
            cluster.atoll("digest", "--wait", "100")
            expected = self.replies(cluster, "eu-1", READS)
            for node in cluster.names():
                for database in (0, 1):
                    self.assertEqual(self.replies(cluster, node, READS, database), expected)

    def test_backups_move_in_both_directions(self) -> None:
        with self.cluster("amd64") as amd64, self.cluster("arm64") as arm64:
            for cluster in (amd64, arm64):
                self.replies(cluster, "eu-1", WRITES)
                cluster.atoll("backup", "--to", cluster.root + "/backups")
            expected = self.replies(amd64, "eu-1", READS)
            self.assertEqual(self.replies(arm64, "eu-1", READS), expected)
            for source, machine in ((amd64, "arm64"), (arm64, "amd64")):
                with self.cluster(machine) as target:
                    target.atoll("restore", source.root + "/backups")
                    self.assertEqual(self.replies(target, "eu-1", READS), expected)

    def test_a_data_directory_moves_between_architectures_and_page_sizes(self) -> None:
        """Each machine leaves one database in the data file and one in the log. LMDB's pages have at most 32 KiB."""
        with self.cluster("amd64") as cluster:
            self.replies(cluster, "eu-1", WRITES)
            expected = self.replies(cluster, "eu-1", READS)
            machines = (("amd64", 4096), ("arm64-64k", 32768), ("amd64", 4096), ("arm64", 4096), ("amd64", 4096))
            for moves, (machine, page) in enumerate(machines, 1):
                self.move(cluster, "eu-1", machine)
                for database in range(moves):
                    self.assertEqual(self.replies(cluster, "eu-1", READS, database), expected)
                cluster.run("node", "compact", "eu-1", "-t", cluster.topology)
                self.assertEqual(page_bytes(cluster, "eu-1"), page)
                self.replies(cluster, "eu-1", WRITES, moves)


if __name__ == "__main__":
    require(platform.machine() == "x86_64", "x86-64, on which it emulates arm64")
    require(shutil.which("aarch64-linux-gnu-g++") is not None, "GCC 16 as aarch64-linux-gnu-g++")
    unittest.main()
