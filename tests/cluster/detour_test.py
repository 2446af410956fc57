#!/usr/bin/env python3
"""The direct link between eu and us is cut, and ap carries their traffic (G3).

The class Detour runs with the ordinary tests. The class HardDetours needs minutes, and a build of the last release."""

import os
import re
import time
import urllib.request

from cluster import ATOLL, Cluster, ClusterTest, main, wait_until
from resp_client import Client
from upgrade_test import released_atoll


class DetourTest(ClusterTest):
    def call(self, node, *command):
        with Client(self.cluster.port(node)) as client:
            return client.call(*command)

    def send(self, key, value=b"v"):
        self.assertEqual(self.call("eu-1", "SET", key, value), "OK")
        wait_until(key + " arrives in us", lambda: self.call("us-1", "EXISTS", key) == 1)
        self.assertTrue(self.call("us-1", "GET", key) == value)

    def stays_away(self, key):
        """Waits three times as long as a detour takes to begin."""
        self.call("eu-1", "SET", key, "v")
        time.sleep(10)
        self.assertEqual(self.call("us-1", "EXISTS", key), 0)

    def via(self, node, peer):
        return self.cluster.status(node)["peers"][peer].get("via")

    def metric(self, node, name):
        with urllib.request.urlopen("http://127.0.0.1:{}/metrics".format(self.cluster.port(node) + 1000)) as page:
            return float(re.search("^" + re.escape(name) + r" (\S+)$", page.read().decode(), re.M).group(1))

    def cut_link(self):
        self.cluster.dev("cut", "--link", "eu", "us")

    def cap_links(self, rate, *regions):
        """Caps the links between ap and these regions, and restarts all nodes."""
        with open(self.cluster.topology) as file:
            text = file.read()
        for region in regions:
            text, count = re.subn(r'^between = \["{}", "ap"\]$'.format(region),
                                  r"\g<0>\nbytes_per_second_max = {}".format(rate), text, flags=re.M)
            self.assertEqual(count, 1)
        with open(self.cluster.topology, "w") as file:
            file.write(text)
        for node in self.cluster.names():
            self.restart(node)

    def assert_detours_stayed(self):
        for node in ("eu-1", "us-1"):
            with open(os.path.join(self.cluster.node_dir(node), "log.txt")) as log:
                self.assertNotIn("the detour to a peer has ended", log.read())

    def restart(self, node, program=ATOLL):
        self.cluster.program = program
        self.cluster.kill(node)
        self.cluster.start(node)
        self.cluster.program = ATOLL


class Detour(DetourTest):
    def test_a_third_region_carries_a_cut_link_but_not_a_full_cut_g3(self):
        samples = 'atoll_convergence_seconds_count{from="eu",to="us"}'
        with Cluster(nodes=1) as self.cluster:
            self.cut_link()
            self.send("relayed")
            wait_until("eu has timed the write", lambda: self.metric("eu-1", samples) > 0)
            self.assertIn("between eu and us is cut, and its traffic goes through ap", self.cluster.atoll("status"))
            self.assertEqual(self.metric("eu-1", "atoll_peers_unreached"), 1)
            self.assertGreater(self.metric("ap-1", "atoll_relayed_bytes_total"), 0)

            self.cluster.cut("eu", "us")
            self.call("eu-1", "SET", "held back", "v")
            wait_until("us misses eu", lambda: not self.cluster.status("us-1")["regions"]["eu"]["connected"])
            self.assertEqual(self.call("us-1", "EXISTS", "held back"), 0)
            self.cluster.heal()
            self.cluster.atoll("digest", "--wait", "60")


class HardDetours(DetourTest):
    def test_the_largest_value_crosses_and_the_cut_survives_a_restart(self):
        with Cluster(nodes=1) as self.cluster:
            self.cut_link()
            self.restart("us-1")
            self.send("largest", os.urandom(16 << 20))
            self.assertEqual(self.via("us-1", "eu-1"), "ap-1")
            self.cluster.heal()
            wait_until("the detour ends", lambda: self.via("eu-1", "us-1") is None)
            self.send("direct")

    def test_a_value_waits_under_two_bandwidth_caps_and_is_relayed_once(self):
        size, rate = 1_000_000, 100_000
        with Cluster(nodes=1) as self.cluster:
            self.cap_links(rate, "eu", "us")
            self.cut_link()
            self.send("first")
            self.send("large", os.urandom(size))
            wait_until("us confirms the value", lambda: self.cluster.status("eu-1")["outbox_entries"] == 0)
            self.assertLess(self.cluster.status("ap-1")["relayed_bytes"], 1.5 * size)
            self.assert_detours_stayed()

    def test_more_is_relayed_than_the_queue_of_the_forwarder_holds_g9(self):
        """The queue of the capped link holds 192 MiB. What ap drops arrives when the direct link is back."""
        value = os.urandom(4 << 20)
        with Cluster(nodes=1) as self.cluster:
            self.cap_links(100_000, "us")
            self.cut_link()
            self.send("first")
            for number in range(70):
                wait_until("eu takes a value", lambda: self.call("eu-1", "SET", number, value) == "OK")
            wait_until("ap is handed more than it can queue",
                       lambda: self.cluster.status("ap-1")["relayed_bytes"] > 210 << 20)
            self.assertEqual(self.call("ap-1", "SET", "own", "v"), "OK")
            wait_until("ap's write reaches eu", lambda: self.call("eu-1", "EXISTS", "own") == 1)
            self.cluster.heal()
            wait_until("us has all values", lambda: self.call("us-1", "EXISTS", *range(70)) == 70)

    def test_the_forwarder_is_killed_and_another_node_takes_over(self):
        with Cluster() as self.cluster:
            self.cut_link()
            self.send("before")
            wait_until("eu-1 has a detour", lambda: self.via("eu-1", "us-1"))
            forwarder = self.via("eu-1", "us-1")
            self.cluster.kill(forwarder)
            for number in range(20):
                self.send("after {}".format(number))
            wait_until("another node forwards", lambda: self.via("eu-1", "us-1") not in (None, forwarder))

    def test_regions_come_and_go_while_the_link_is_cut(self):
        with Cluster(nodes=1) as self.cluster:
            self.cut_link()
            self.send("through ap")
            self.cluster.dev("add", "sa")
            self.cluster.kill("ap")
            self.cluster.dev("remove", "ap", "--dead")
            self.send("through the new region")
            self.assertEqual(self.via("eu-1", "us-1"), "sa-1")
            self.assertEqual(self.call("us-1", "SET", "last write of us", "v"), "OK")
            self.cluster.dev("remove", "us")
            self.assertEqual(self.call("eu-1", "GET", "last write of us"), b"v")

    def test_nodes_of_the_last_release_take_no_part_and_do_no_harm_g14(self):
        old = released_atoll()
        with Cluster(nodes=1, program=old) as self.cluster:
            self.restart("eu-1")
            self.restart("ap-1")
            self.cut_link()
            self.stays_away("the target is old")
            self.assertEqual(self.cluster.status("ap-1")["relayed_bytes"], 0)
            self.cluster.heal()
            self.send("direct")

            self.restart("ap-1", old)
            self.restart("us-1")
            self.cut_link()
            self.stays_away("the forwarder is old")
            self.restart("ap-1")
            self.send("all are upgraded")
            self.cluster.atoll("digest", "--wait", "60")


if __name__ == "__main__":
    main()
