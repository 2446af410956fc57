#!/usr/bin/env python3
"""Keys that expire, as Node.js libraries write them with their defaults: connect-redis with express-session, keyv,
cache-manager, ioredis and node-redis.  Each writes in one region; then that region is killed, and another one has
everything.  The last two also raise what Atoll refuses.  package.json pins the libraries, which npm installs into a
folder that is gone after the test."""

import os
import subprocess

import library_errors
import npm
from cluster import SharedClusterTest, main, wait_until
from resp_client import Client

DAY = 24 * 60 * 60  # how long connect-redis keeps a session whose cookie has no deadline


class ExpiryNodeTest(SharedClusterTest):
    regions = "eu,us"
    folder = ""  # where the libraries are

    @classmethod
    def prepare(cls):
        cls.eu, cls.us = (cls.cluster.base_port + 100 * i + 1 for i in range(2))
        cls.written = []  # library, database and name of each value that is to outlive its region
        for port in (cls.eu, cls.us):
            with Client(port) as client:
                client.call("SELECT", 1)
                wait_until("deadlines and databases are taken",
                           lambda: client.call("SET", "first", "v", "EX", 1) == "OK")
                wait_until("it expires", lambda: client.call("DBSIZE") == 0)

    def node(self, library, port, database, *words):
        url = "redis://127.0.0.1:{}{}".format(port, "/%d" % database if database else "")
        result = subprocess.run(["node", "expiry_node.mjs", library, url, *words], cwd=self.folder,
                                capture_output=True, text=True, timeout=60)
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        return result.stdout.strip()

    def check(self, library, database=0, seconds=600):
        """`seconds`: None leaves the deadline to the library."""
        with Client(self.eu) as eu, Client(self.us) as us:
            for client in (eu, us):
                self.assertEqual(client.call("SELECT", database), "OK")
            before = set(eu.call("KEYS", "*"))
            name = self.node(library, self.eu, database, "set", *([str(seconds)] if seconds else []))
            keys = set(eu.call("KEYS", "*")) - before
            self.assertEqual(len(keys), 1, "keys that {} wrote into database {}".format(library, database))
            self.node(library, self.eu, database, "set", "2")
            wait_until("us has the value", lambda: self.node(library, self.us, database, "get", name) == "tea")
            for client in (eu, us):
                wait_until("the short one expires", lambda: set(client.call("KEYS", "*")) == before | keys)
                self.assert_ttl(client.call("TTL", *keys), seconds or DAY)
        self.written.append((library, database, name))

    def test_1_connect_redis(self):
        self.check("connect-redis", seconds=None)

    def test_2_keyv(self):
        self.check("keyv")

    def test_3_cache_manager(self):
        self.check("cache-manager")

    def test_4_ioredis(self):
        self.check("ioredis", database=1)

    def test_5_node_redis(self):
        self.check("node-redis", database=1)

    def test_6_what_is_refused_is_raised(self):
        for name in ("ioredis", "node-redis"):
            library_errors.check(self, name, self.eu, os.path.join(self.folder, "node_modules"))

    def test_9_the_region_is_gone(self):
        """Runs last."""
        self.cluster.kill("eu")
        self.assertTrue(self.written or self.any_failed)
        for library, database, name in self.written:
            self.assertEqual(self.node(library, self.us, database, "get", name), "tea", library)


if __name__ == "__main__":
    with npm.installed("expiry_node.mjs") as ExpiryNodeTest.folder:
        main()
