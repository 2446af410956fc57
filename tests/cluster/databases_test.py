#!/usr/bin/env python3
"""Databases 0 to 15: what is written in one is there in every region, and in no other database."""

import json
import subprocess

from cluster import Cluster, ClusterTest, main, wait_until
from resp_client import Client

FIRST_RESP, REGION_PORTS = 1, 100


class Databases(ClusterTest):
    def client(self, region, database):
        """A connection to the region's first node, behind SELECT."""
        client = Client(self.cluster.base_port + FIRST_RESP + REGION_PORTS * region)
        self.assertEqual(client.call("SELECT", database), "OK")
        return client

    def test_each_has_its_own_keys_in_every_region(self):
        with Cluster(regions="eu,us", nodes=3, placement="hash") as self.cluster:
            with self.client(0, 1) as one, self.client(0, 0) as zero, self.client(1, 1) as far:
                wait_until("all nodes know databases", lambda: one.call("SET", "k", "one") == "OK")
                zero.call("SET", "k", "zero")
                for i in range(50):
                    one.call("SADD", "set:%d" % i, "m")
                self.cluster.atoll("digest", "--wait", "60")
                for client in (one, far):
                    self.assertEqual(client.call("GET", "k"), b"one")
                    self.assertEqual(client.call("DBSIZE"), 51)
                    self.assertEqual(len(client.call("KEYS", "set:*")), 50)
                self.assertEqual((zero.call("GET", "k"), zero.call("DBSIZE")), (b"zero", 1))
                self.assertEqual(self.cluster.atoll("get", "k", "--database", "1"), "one")
                keyspace = one.call("INFO", "keyspace").decode()
                self.assertRegex(keyspace, r"(?s)db0:keys=1,.*db1:keys=\d\d,")

                self.assertEqual(far.call("FLUSHDB"), "OK")
                self.cluster.atoll("digest", "--wait", "60")
                self.assertEqual((one.call("DBSIZE"), zero.call("GET", "k")), (0, b"zero"))
                one.call("SET", "again", "1")
                self.assertEqual(zero.call("FLUSHALL"), "OK")
                self.assertEqual((one.call("DBSIZE"), zero.call("DBSIZE")), (0, 0))

    def test_conflicts_are_listed_with_their_database(self):
        with Cluster(regions="eu,us", nodes=1) as self.cluster:
            with self.client(0, 4) as eu, self.client(1, 4) as us:
                wait_until("all nodes know databases", lambda: eu.call("SET", "k", "0") == "OK")
                self.cluster.atoll("digest", "--wait", "60")
                self.cluster.cut("eu", "us")
                for key in ("k", "other"):
                    eu.call("SET", key, "eu")
                    us.call("SET", key, "us")
                self.cluster.heal()
                self.cluster.atoll("digest", "--wait", "60")
                self.cluster.atoll("conflicts", "resolve", "--yes", "--database", "4", "other", "--value", "both")
                self.assertEqual(eu.call("GET", "other"), b"both")
                found = json.loads(self.cluster.atoll("conflicts", "--json"))
                self.assertEqual((found["key"], found["database"]), ("k", 4))
                self.cluster.atoll("conflicts", "restore", "--yes", found["id"])
                self.assertEqual(eu.call("GET", "k").decode(), found["value"])
                self.assertEqual(self.cluster.atoll("conflicts", "--json"), "")

    def test_redis_cli_goes_on_in_the_database_of_its_url(self):
        with Cluster(regions="eu", nodes=1) as self.cluster:
            url = "redis://127.0.0.1:%d/2" % (self.cluster.base_port + FIRST_RESP)

            def cli(*words):
                return subprocess.run(["redis-cli", "-u", url, *words], capture_output=True, text=True,
                                      timeout=30).stdout.strip()

            wait_until("the node takes writes", lambda: cli("SET", "k", "two") == "OK")
            self.assertEqual(cli("GET", "k"), "two")
            self.assertEqual(self.cluster.atoll("get", "k", "--database", "2"), "two")


if __name__ == "__main__":
    main()
