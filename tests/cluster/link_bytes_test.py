#!/usr/bin/env python3
"""Traffic between regions is compressed, and a backlog of overwrites travels as its result."""

import json
import os
import re
import urllib.request

from cluster import ATOLL, Cluster, ClusterTest, insist, long_only, main, wait_until
from resp_client import Client
from upgrade_test import released_atoll

HTTP_PORTS = 1000  # above the Redis ports


class LinkBytes(ClusterTest):
    def metric(self, node, name):
        with urllib.request.urlopen("http://127.0.0.1:{}/metrics".format(self.cluster.port(node) + HTTP_PORTS)) as page:
            return float(re.search("^" + re.escape(name) + r" (\S+)$", page.read().decode(), re.M).group(1))

    def sent(self, node):
        """Returns the bytes that the node has sent, and what they would have been without compression."""
        return [self.metric(node, name + '{direction="sent"}')
                for name in ("atoll_wan_bytes_total", "atoll_wan_uncompressed_bytes_total")]

    def compresses(self, node):
        before = self.sent(node)
        with Client(self.cluster.port(node)) as client:
            for number in range(100):
                insist(client, "SET", "{}:{}".format(node, number), json.dumps([{"sku": number, "state": "paid"}] * 40))
        self.cluster.atoll("digest", "--wait", "120")
        compressed, plain = (after - earlier for after, earlier in zip(self.sent(node), before))
        return compressed < 0.6 * plain

    def restart(self, node):
        self.cluster.kill(node)
        self.cluster.start(node)

    def test_traffic_is_compressed_until_one_node_turns_that_off(self):
        with Cluster(regions="eu,us", nodes=1, partitions=4) as self.cluster:
            self.assertTrue(self.compresses("eu-1"))
            with open(os.path.join(self.cluster.dir, "atolld.toml"), "a") as settings:
                settings.write("\n[replication]\ncompression = false\n")
            self.restart("us-1")
            self.assertFalse(self.compresses("eu-1"))
            self.assertFalse(self.compresses("us-1"))

    def test_increments_during_a_cut_travel_as_their_sum_g4(self):
        with Cluster(regions="eu,us", nodes=1, partitions=4) as self.cluster:
            with Client(self.cluster.port("eu-1")) as eu, Client(self.cluster.port("us-1")) as us:
                wait_until("the nodes agree on their formats", lambda: eu.call("WATCH", "key") == "OK")
                self.cluster.cut("eu", "us")
                for _ in range(10):
                    eu.raw(Client.encode("INCR", "counter") * 1000)
                    counted = [eu.read() for _ in range(1000)][-1]
                self.assertEqual((counted, us.call("INCR", "counter")), (10_000, 1))
                before = self.sent("eu-1")[1]
                self.cluster.heal()
                syncs = 'atoll_region_backlog_syncs_total{from="eu",to="us"}'
                wait_until("a sync replaces the backlog", lambda: self.metric("eu-1", syncs) == 1)
                self.assertLess(self.sent("eu-1")[1] - before, 20_000)
                self.assertEqual(insist(us, "GET", "counter"), b"10001")

    @long_only
    def test_a_region_of_the_last_release_gets_what_it_can_read_g14(self):
        with Cluster(regions="eu,us,ap", nodes=1, program=released_atoll()) as self.cluster:
            self.cluster.program = ATOLL
            for node in ("eu-1", "us-1"):
                self.restart(node)
            self.compresses("eu-1")
            self.cluster.cut("eu", "ap")
            with Client(self.cluster.port("eu-1")) as eu, Client(self.cluster.port("ap-1")) as ap:
                for number in range(200):
                    insist(eu, "SET", "key", os.urandom(300) if number < 199 else "last")
                insist(ap, "SET", "other", "value")
                self.cluster.heal()
                self.cluster.atoll("digest", "--wait", "120")
                self.assertEqual((insist(ap, "GET", "key"), insist(eu, "GET", "other")), (b"last", b"value"))
            compressed, plain = self.sent("eu-1")
            self.assertLess(compressed, plain)  # by the traffic with us
            with open(os.path.join(self.cluster.node_dir("ap-1"), "log.txt")) as log:
                self.assertNotIn("peer frame refused", log.read())


if __name__ == "__main__":
    main()
