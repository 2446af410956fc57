#!/usr/bin/env python3
"""No node serves clients with less protection than its cluster has, unless the operator says so (G11)."""

import os

from cluster import ClusterTest, main, wait_until
from installation import Installation
from resp_client import Client, Error

USERS, BOTH, KEY = ("--config", "users.toml"), ("--config", "both.toml"), ("--key", "ops.key")
NODES = ("eu-1", "eu-2", "eu-3")


class ProtectionTest(ClusterTest):
    def assert_refuses(self, site, name, why):
        wait_until(name + " refuses clients", lambda: why in str(site.call(name, "GET", "card")))
        for words in (("GET", "card"), ("SET", "card", "stolen"), ("KEYS", "*"), ("PUBLISH", "c", "m"),
                      ("SUBSCRIBE", "c"), ("EVAL", "return redis.call('get', KEYS[1])", 1, "card")):
            self.assertIsInstance(site.call(name, *words), Error, words)
        with Client(site.port(name)) as client:
            for words in (("MULTI",), ("GET", "card")):
                client.call(*words)
            self.assertNotIn("private", str(client.call("EXEC")))
        self.assertIn(b"ready:0", site.call(name, "INFO", "replication"))

    def wait_until_open(self, site, name):
        wait_until(name + " serves everybody", lambda: site.call(name, "GET", "card") == b"private")

    def test_new_nodes_and_regions_need_the_users_and_a_certificate(self):
        with Installation() as site:
            site.make_users_and_certificate()
            old = ("-t", site.topology("old.toml", "eu-1"), *KEY)
            site.start("eu-1", "old.toml", *BOTH)
            site.atoll("set", "card", "private", "--deadline", "60000", *old)
            site.start("eu-2", site.topology("node.toml", "eu-1", "eu-2"), "--join", *USERS)
            self.assertIn("first: the new node eu-2 has no TLS certificate",
                          site.atoll("topology", "plan", "node.toml", *old).stdout)
            site.start("eu-2", "node.toml", "--join", *BOTH)
            self.assertNotIn("first:", site.atoll("topology", "plan", "node.toml", *old).stdout)
            site.kill("eu-2")

            site.start("sa-1", site.topology("region.toml", "eu-1", "sa-1"), "--join")
            refused = site.atoll("topology", "apply", "region.toml", *old, check=False)
            self.assertNotEqual(refused.returncode, 0)
            self.assertIn("the new node sa-1 admits everybody, and the cluster requires users", refused.stdout)
            site.start("sa-1", "region.toml", "--join", "--allow-unprotected")
            site.atoll("topology", "apply", "region.toml", *old)
            self.wait_until_open(site, "sa-1")
            status = site.atoll("status", "-t", "region.toml", *KEY).stdout
            self.assertRegex(status, "these nodes admit everybody.*sa-1")
            self.assertRegex(status, "these nodes have no TLS certificate.*sa-1")

    def test_users_come_node_by_node_and_then_no_node_returns_without_them(self):
        with Installation(replicas=3) as site:
            site.make_users_and_certificate()
            file = site.topology("topology.toml", *NODES)
            for name in NODES:
                site.start(name, file)
            wait_until("the key is written", lambda: site.call("eu-1", "SET", "card", "private") == "OK")
            site.start("eu-1", file, *USERS)
            site.wait_until_ready(*NODES)
            site.start("eu-2", file)  # It crashes before its turn.
            self.wait_until_open(site, "eu-2")
            site.start("eu-2", file, *USERS)
            site.wait_until_ready(*NODES)
            self.wait_until_open(site, "eu-3")

            site.start("eu-3", file)
            self.assert_refuses(site, "eu-3", "no users file")
            status = site.atoll("status", *KEY, check=False)
            self.assertNotEqual(status.returncode, 0)
            self.assertRegex(status.stdout, r"eu-3: this node refuses clients.*\[access\].*--allow-unprotected")

            site.start("eu-3", file, *USERS)
            wait_until("all nodes remember that users are required",
                       lambda: all(os.path.exists(site.path(name, "protection")) for name in NODES))
            self.check_request_that_waits_for_the_start(site, file)
            site.kill(*NODES)
            for name in NODES[:2]:  # The third node may still have users.
                site.start(name, file)
            for name in NODES[:2]:
                self.assert_refuses(site, name, "no users file")
            site.start("eu-3", file)
            for name in NODES:
                self.wait_until_open(site, name)
            site.kill("eu-3")
            site.start("eu-1", file)
            self.wait_until_open(site, "eu-1")

    def test_the_only_node_of_a_cluster_may_drop_its_users(self):
        with Installation() as site:
            site.make_users_and_certificate()
            file = site.topology("topology.toml", "eu-1")
            site.start("eu-1", file, *BOTH)
            site.atoll("set", "card", "private", "--deadline", "60000", *KEY)
            site.start("eu-1", file)
            self.wait_until_open(site, "eu-1")

    def check_request_that_waits_for_the_start(self, site, file):
        """A node with an empty disk accepts a request before it can know anything about its cluster."""
        site.kill(*NODES)
        site.wipe("eu-3")
        site.start("eu-3", file)
        with Client(site.port("eu-3")) as client:
            client.send("GET", "card")
            site.start("eu-1", file, *USERS)
            site.start("eu-2", file, *USERS)
            self.assertIsInstance(client.read(), Error)
        self.assert_refuses(site, "eu-3", "no users file")
        wait_until("eu-3 has copied the data", lambda: site.statuses(*KEY)["eu-3"].get("standing") == "vote")


if __name__ == "__main__":
    main()
