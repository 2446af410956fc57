#!/usr/bin/env python3
"""Limits of users on the three client ports, and hot keys, on real processes. The limits are so low that no machine
is slow enough to stay within them. tests/bench/limited_user.py and hot_key.py measure the rates."""

import contextlib
import http.client
import json

from cluster import WAIT_SECONDS_MAX, Cluster, ClusterTest, main, wait_until
from limited_users import HTTP_PORT_OFFSET, Users

BINARY = b"shop:\xff\x1b[2J"


class UserLimitsTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", secure=True, partitions=8, whole="none"))
        cls.users = users = Users(cls.cluster)
        for name in ("shop", "slow", "few"):
            users.add(name, "--write", name + ":*")
        users.add("watcher", "--may", "status")
        users.access("limit", "slow", "--bytes-per-second", "1")
        users.access("limit", "watcher", "--bytes-per-second", "1")
        users.access("limit", "few", "--connections", "1")
        users.wait_for_reload()

    def atoll(self, user, *args):
        return self.cluster.run(*args, "-t", self.cluster.topology, "--key", self.users.key(user), check=False)

    def redis(self, user, node="eu-1"):
        client, reply = self.users.redis(user, node)
        self.addCleanup(client.close)
        self.assertEqual(reply, "OK")
        return client

    def test_1_a_rate_holds_on_all_ports_until_the_limit_is_removed(self):
        self.assertEqual(self.users.http("slow", "/v1/kv/slow:a", "PUT", b"x" * 10_000).status, 204)
        answer = self.users.http("slow", "/v1/kv/slow:a", "DELETE")
        self.assertEqual((answer.status, answer.json()["code"]), (429, "limited"))
        self.assertGreater(int(answer.headers["Retry-After"]), 9_000)
        refused = self.atoll("slow", "del", "slow:a", "--node", "eu-1", "--deadline", "1000")
        self.assertNotEqual(refused.returncode, 0)
        wait_until("the C++ client is told why", lambda: "bytes_per_second_max = 1" in self.atoll(
            "slow", "get", "slow:a", "--node", "eu-1", "--deadline", "300").stderr)
        limited = 'atoll_user_limited_total{user="slow",limit="bytes"}'
        before = self.users.metric(limited)
        client = self.redis("slow")
        client.send("STRLEN", "slow:a")
        client.send("PING")
        wait_until("the Redis client waits", lambda: self.users.metric(limited) > before)
        self.assertEqual(self.users.http("slow", "/v1/kv/slow:a", node="eu-2").status, 200)
        self.users.access("limit", "slow", "--bytes-per-second", "none")
        self.assertEqual((client.read(), client.read()), (10_000, "PONG"))
        with open(self.cluster.node_dir("eu-1") + "/log.txt", errors="replace") as log:
            self.assertRegex(log.read(), "a user has reached a limit.*slow.*bytes_per_second_max")

    def test_2_monitoring_is_not_limited(self):
        self.users.http("watcher", "/v1/openapi.json")
        self.assertEqual(self.users.http("watcher", "/v1/hot").status, 429)
        for path in ("/metrics", "/v1/status", "/readyz"):
            self.assertEqual(self.users.http("watcher", path).status, 200)
        wait_until("status answers", lambda: self.atoll("watcher", "status").returncode == 0)

    def test_3_the_ports_share_the_connections(self):
        def wait_for(count):
            wait_until("connections", lambda: self.users.metric('atoll_user_connections{user="few"}') == count)

        port = self.cluster.port("eu-1") + HTTP_PORT_OFFSET
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS_MAX)) as web:
            web.request("GET", "/v1/kv/few:a", headers=self.users.authorization("few"))
            self.assertEqual(web.getresponse().status, 404)
            client, reply = self.users.redis("few")
            with client:
                self.assertRegex(str(reply), "^ERR max number of clients reached.*connections_max = 1")
                self.assertRaises(EOFError, client.read)
        wait_for(0)
        with self.redis("few"):
            self.assertEqual(self.users.http("few", "/v1/kv/few:a").status, 429)
            wait_until("the C++ client is told why", lambda: "connections_max = 1" in self.atoll(
                "few", "get", "few:a", "--node", "eu-1", "--deadline", "300").stderr)
        wait_for(0)
        self.assertEqual(self.atoll("few", "set", "few:a", "1", "--node", "eu-1").returncode, 0)
        wait_for(0)

    def test_4_hot_keys(self):
        # A key has one partition in all databases, so exactly one of these nodes does not forward its requests.
        clients = [self.redis("ops", node) for node in self.cluster.names()]
        for database, client in enumerate(clients):
            client.call("SELECT", database)
        shop, found = self.redis("shop"), {}

        def load():
            for client, key, count in [*((client, "secret", 400) for client in clients), (shop, BINARY, 100)]:
                client.raw(client.encode("GET", key) * count)
                for _ in range(count):
                    client.read()

        def counted_once():
            load()
            found.update(json.loads(self.atoll("ops", "hot", "--json").stdout)["regions"][0])
            rates = [key["reads_per_second"] for key in found.get("keys", []) if key.get("key") == "secret"]
            return len(rates) == 3 and max(rates) < 1.25 * min(rates) and not found["missing"]

        wait_until("each database has the same rate", counted_once)
        self.assertEqual({key["database"] for key in found["keys"][:3]}, {0, 1, 2})
        self.assertIn(found["keys"][0]["coordinator"], self.cluster.names())
        self.assertEqual(found["partitions"][0]["partition"], found["keys"][0]["partition"])

        def shop_sees_its_key():
            load()
            found.update(self.users.http("shop", "/v1/hot?count=1").json())
            found["text"] = self.atoll("shop", "hot").stdout
            return found["keys"] and "shop:" in found["text"]

        wait_until("the shop sees its key", shop_sees_its_key)
        self.assertEqual([key["key"] for key in found["keys"]], [{"base64": "c2hvcDr/G1sySg=="}])
        self.assertEqual((found["all_keys"], found["partitions"], found["total"]), (False, None, None))
        self.assertIn("shop:\\xff\\x1b[2J", found["text"])
        self.assertNotRegex(found["text"], "secret|Hottest partitions")
        for target in ("/v1/hot?count=0", "/v1/hot?database=16", "/v1/hot?limit=1"):
            self.assertEqual(self.users.http("shop", target).status, 400)
        self.assertIn("eu", self.atoll("ops", "hot", "--region", "mars").stderr)

    def test_5_a_dead_node_is_named(self):
        self.cluster.kill("eu-1")
        wait_until("the node is named", lambda: "eu-1 is down" in self.atoll("ops", "hot").stderr)
        self.assertEqual(self.atoll("ops", "hot").returncode, 1)


if __name__ == "__main__":
    main()
