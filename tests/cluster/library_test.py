#!/usr/bin/env python3
"""The client library against real nodes: one that stands still, a region that dies and comes back. It prints how long
a read took at most; the test itself judges outcomes, not times."""

import json
import os
import signal
import subprocess

from cluster import Cluster, ClusterTest, Failed, main, wait_until

READER = os.environ.get("LIBRARY_READER", "build/tests/cluster/library_reader")
CONFLICTS = os.environ.get("LIBRARY_CONFLICTS", "build/tests/cluster/library_conflicts")
READS = 50


class Reader:
    """library_reader, and what it says."""

    def __init__(self, topology, region):
        self.process = subprocess.Popen([READER, topology, region], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        text=True)

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        self.process.stdin.close()
        self.process.wait(timeout=60)
        self.process.stdout.close()

    def since_then(self):
        self.process.stdin.write("\n")
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())

    def wait_for_reads(self, what, avoided=None):
        """Waits for READS new reads in a row that the region `avoided` has not answered. Returns the regions that have
        answered them. No read may fail meanwhile."""
        reports, row = [self.since_then()], []

        def enough():
            reports.append(self.since_then())
            row.append(reports[-1])
            if avoided in reports[-1]["regions"]:
                row.clear()
            return sum(report["reads"] for report in row) > READS

        wait_until(what, enough)
        print("{}: the longest read took {:.0f} ms".format(what, max(report["longest_ms"] for report in reports)))
        errors = [report["last_error"] for report in reports if report["failed"]]
        if errors:
            raise Failed("{}: reads failed: {}".format(what, errors))
        return {region for report in row for region in report["regions"]}


class LibraryTest(ClusterTest):
    def pid(self, cluster, node):
        with open(os.path.join(cluster.node_dir(node), "pid")) as file:
            return int(file.read().split()[0])

    def test_a_node_that_stands_still(self):
        with Cluster(regions="eu,us") as cluster, Reader(cluster.topology, "eu") as reader:
            for i in range(64):
                cluster.atoll("set", "--region", "eu", "key:%d" % i, "v")
            reader.wait_for_reads("reads flow")
            pid = self.pid(cluster, "eu-1")
            os.kill(pid, signal.SIGSTOP)
            try:
                reader.wait_for_reads("a node stands still")
            finally:
                os.kill(pid, signal.SIGCONT)

    def test_a_node_that_is_killed(self):
        with Cluster(regions="eu,us") as cluster, Reader(cluster.topology, "eu") as reader:
            reader.wait_for_reads("reads flow")
            cluster.kill("eu-1")
            reader.wait_for_reads("a node is killed")

    def test_its_region_dies_and_comes_back(self):
        with Cluster(regions="eu,us") as cluster, Reader(cluster.topology, "eu") as reader:
            self.assertEqual(reader.wait_for_reads("reads flow"), {"eu"})
            cluster.kill("eu")
            self.assertEqual(reader.wait_for_reads("the next region answers", avoided="eu"), {"us"})
            cluster.start("eu")
            self.assertEqual(reader.wait_for_reads("the first region answers again", avoided="us"), {"eu"})

    def test_conflicts_are_found_and_put_right_g4(self):
        with Cluster(regions="eu,us", nodes=1) as cluster:
            cluster.cut("eu", "us")
            for region, value in (("eu", "longer"), ("us", "short")):
                for key in ("a", "b"):
                    cluster.atoll("set", "--region", region, key, value)
                cluster.atoll("hset", "--region", region, "m", "f", value[::-1])
            cluster.heal()
            cluster.atoll("digest", "--wait", "60")
            cluster.atoll("set", "--region", "us", "b", "over both")
            cluster.atoll("digest", "--wait", "60")
            done = subprocess.run([CONFLICTS, cluster.topology, "eu"], capture_output=True, text=True, timeout=60)
            self.assertEqual((done.returncode, done.stderr), (0, ""))
            self.assertEqual(sorted(done.stdout.splitlines()), [
                "a string longer: restored", "b string longer: restored", "m field regnol: restored"])
            again = subprocess.run([CONFLICTS, cluster.topology, "us"], capture_output=True, text=True, timeout=60)
            cluster.atoll("digest", "--wait", "60")
            self.assertEqual(cluster.atoll("conflicts", "--json"), "", again.stdout)
            for region in cluster.regions:
                self.assertEqual(cluster.atoll("get", "--region", region, "b"), "longer")

    def test_a_client_of_one_database_puts_conflicts_of_others_right(self):
        with Cluster(regions="eu,us", nodes=1) as cluster:
            databases = ("0", "3", "5")
            cluster.cut("eu", "us")
            for region, value in (("eu", "longer"), ("us", "short")):
                for database in databases:
                    cluster.atoll("set", "--region", region, "--database", database, "k", value)
            cluster.heal()
            cluster.atoll("digest", "--wait", "60")
            done = subprocess.run([CONFLICTS, cluster.topology, "eu", "3"], capture_output=True, text=True, timeout=60)
            self.assertEqual(done.stdout.splitlines(), ["k string longer: restored"] * 3, done.stderr)
            for database in databases:
                self.assertEqual(cluster.atoll("get", "--region", "eu", "--database", database, "k"), "longer")


if __name__ == "__main__":
    main()
