#!/usr/bin/env python3
"""The C++ library's transactions, waits, subscriptions and feed (library_calls.cc), and client/examples/shop.cc while
each node is killed in turn."""

import os
import re
import subprocess
from pathlib import Path

from cluster import ATOLL, Cluster, ClusterTest, main, wait_until
from installed import Installed
from resp_client import Client
from upgrade_test import RELEASE_0_7, build_release

LIBRARY = os.environ.get("LIBRARY_CALLS", "build/tests/cluster/library_calls")
SHOP = Path(__file__).resolve().parents[2] / "client/examples/shop.cc"
USERS = """plain = "any"
[[user]]
name = "shop"
read = ["seen:*"]
write = ["own:*"]
secrets = ["curve:{}"]
[[user]]
name = "default"
may = ["operate", "status"]
secrets = ["none"]
"""


class LibraryTest(ClusterTest):
    def passes(self, part: str, cluster: Cluster, *more: str) -> None:
        done = subprocess.run([LIBRARY, part, cluster.topology, *more], capture_output=True, text=True, timeout=300)
        self.assertEqual((done.returncode, done.stderr), (0, ""))


class Calls(LibraryTest):
    def test_every_call_in_a_database_of_many_groups(self) -> None:
        cluster = Cluster(regions="eu", partitions=8, whole="none")
        cluster.placement += ["--feed-hours", "1"]
        with cluster:
            self.passes("all", cluster)

    def test_waits_and_subscriptions_have_the_rights_of_their_user(self) -> None:
        with Cluster(regions="eu", nodes=1, partitions=4) as cluster:
            key, users = str(Path(cluster.root, "shop.key")), Path(cluster.root, "access.toml")
            users.write_text(USERS.format(cluster.run("topology", "keygen", "--out", key).stdout.strip()))
            Path(cluster.dir, "atolld.toml").write_text(f'[access]\nfile = "{users}"\n')
            cluster.kill("eu")
            cluster.start("eu")
            self.passes("rights", cluster, key)

    def test_mget_counts_siblings(self) -> None:
        with Cluster(regions="eu,us", nodes=1, partitions=4) as cluster:
            cluster.cut("eu", "us")
            for node, pairs in ("eu-1", ("both", "eu", "one", 1)), ("us-1", ("both", "us")):
                with Client(cluster.port(node)) as client:
                    client.call("SELECT", 2)
                    self.assertEqual(client.call("MSET", *pairs), "OK")
            cluster.heal()
            cluster.atoll("digest", "--wait", "60")
            self.passes("siblings", cluster)

    def test_a_subscription_reports_that_another_region_is_cut_off(self) -> None:
        with Cluster(regions="eu,us", nodes=1, partitions=4) as cluster:
            cluster.atoll("digest", "--wait", "60")
            with subprocess.Popen([LIBRARY, "gap", cluster.topology], stdout=subprocess.PIPE, text=True) as program:
                assert program.stdout
                self.assertEqual(program.stdout.readline(), "subscribed\n")
                cluster.cut("eu", "us")
                self.assertEqual(program.stdout.readline(), "a link between two nodes was interrupted\n")


class Shop(ClusterTest):
    def test_the_totals_agree_after_each_node_was_killed(self) -> None:
        installed = Installed(os.path.dirname(os.path.abspath(ATOLL)))
        self.addCleanup(installed.remove)
        program = installed.compile(str(SHOP))
        with Cluster(regions="eu", partitions=4) as cluster:
            log = Path(cluster.root, "shop.txt")
            with log.open("w") as file, subprocess.Popen([program, cluster.topology], stdin=subprocess.PIPE,
                                                         stdout=file, env=installed.environment()) as shop:
                def await_shipments() -> None:
                    before = log.read_text().count("shipped")
                    wait_until("orders are shipped",
                               lambda: shop.poll() is not None or log.read_text().count("shipped") > before + 20)

                for node in cluster.names():
                    await_shipments()
                    cluster.kill(node)
                    await_shipments()
                    cluster.start(node)
                    wait_until("the node has rejoined",
                               lambda: cluster.run("status", "-t", cluster.topology, check=False).returncode == 0)
            output = log.read_text()
            self.assertEqual(shop.returncode, 0, output[-500:])
            (sold,) = re.findall(r"^sold (\d+), taken from stock \1, paid \1, shipped \1$", output, re.M)
            with Client(cluster.port("eu-1")) as client:
                self.assertEqual(client.call("GET", "{shop}:revenue"), str(35 * int(sold)).encode())
            self.assertRegex(output, r"eu-\d: \d+ attempts, \d+ retries, [1-9]\d* errors")
            # The dashboard has seen every count, or was told of a gap. A repeated message has the same count.
            seen = 0
            for kind, count in re.findall(r"^(shipped|reloaded) (\d+)", output, re.M):
                self.assertTrue(kind == "reloaded" or int(count) <= seen + 1, f"{count} follows {seen}")
                seen = max(seen, int(count))
            self.assertIn("after a gap: eu-", output)


class OlderNodes(LibraryTest):
    def test_nodes_of_version_0_7_refuse_only_waits_and_subscriptions(self) -> None:
        released = os.environ.get("ATOLL_RELEASE") or build_release(RELEASE_0_7)
        with Cluster(regions="eu", nodes=1, partitions=4, program=released, whole="none") as cluster:
            self.passes("older", cluster)


if __name__ == "__main__":
    main()
