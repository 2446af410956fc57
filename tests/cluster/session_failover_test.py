#!/usr/bin/env python3
"""A session goes on in another region unless it has seen a write that is missing there (G8, rule 110)."""

import time
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster, ClusterTest, main, wait_until
from resp_client import Client, Error

GET_BOTH = "return {redis.call('GET', KEYS[1]), redis.call('GET', ARGV[1])}"
HANDOVER_SECONDS = 4  # A node that has started late gets its partitions after 3 s (rule 20).


def await_last_handover(cluster):
    """All keys of a partition count as changed when it gets a new coordinator."""
    shares, since = None, 0.0

    def are_shares_stable():
        nonlocal shares, since
        present = [cluster.metrics(node)["atoll_partitions_coordinated"] for node in cluster.names("eu")]
        if present != shares or 0 in present:
            shares, since = present, time.monotonic()
        return time.monotonic() - since > HANDOVER_SECONDS

    wait_until("the coordinators stay the same", are_shares_stable)


def reads_of(age):
    """Returns the commands of sessions that each read one key of this age, and perhaps an old key as well."""
    string = age + ":string"
    return [[("GET", string)], [("GET", age + ":deleted")], [("EXISTS", age + ":deleted")], [("GET", age + ":counter")],
            [("GET", age + ":second of MSET")], [("HGETALL", age + ":hash")], [("LRANGE", age + ":list", 0, -1)],
            [("TTL", age + ":dated")], [("LPOP", age + ":deleted")], [("SET", string, "x", "NX")],
            [("MGET", "first", string)], [("EVAL_RO", GET_BOTH, 1, "first", string)],
            [("MULTI",), ("GET", "first"), ("GET", string), ("EXEC",)],
            [("SELECT", 0), ("GET", string)], [("SELECT", 0), ("MGET", "first", string)],
            [("SELECT", 2 if age == "old" else 3), ("GET", "flushed")]]


class Failover(ClusterTest):
    def token_after(self, cluster, node, commands):
        with Client(cluster.port(node)) as client:
            for command in [("SELECT", 1), *commands]:
                self.assertNotIsInstance(client.call(*command), Error, command)
            return client.call("ATOLL.TOKEN")

    def is_served(self, cluster, *token):
        with Client(cluster.port("us-1")) as client:
            client.call("SELECT", 1)
            self.assertEqual(client.call("ATOLL.TOKEN", *token, "FAIL"), "OK")
            return client.call("GET", "first") == b"1"

    def change(self, cluster, age, value):
        self.token_after(cluster, "eu-1", [
            ("SET", age + ":string", value), ("INCR", age + ":counter"), ("DEL", age + ":deleted"),
            ("MSET", age + ":first of MSET", value, age + ":second of MSET", value),
            ("HSET", age + ":hash", "field", value), ("RPUSH", age + ":list", value),
            ("EXPIRE", age + ":dated", 1000 * value), ("SELECT", 0), ("SET", age + ":string", value),
            ("SELECT", 2 if age == "old" else 3), ("FLUSHDB",)])

    def test_only_sessions_that_saw_lost_writes_are_refused(self):
        for nodes in 1, 3:
            with self.subTest(nodes=nodes), Cluster(regions="eu,us", nodes=nodes) as cluster:
                self.token_after(cluster, "eu-1",
                                 [("MSET", "first", 1, "old:deleted", 1, "old:dated", 1, "new:dated", 1)])
                for age in "old", "new":
                    self.change(cluster, age, 1)
                self.token_after(cluster, "eu-1", [("SET", "new:deleted", 1), ("SELECT", 3), ("SET", "flushed", 1)])
                cluster.atoll("digest", "--wait", "60")
                await_last_handover(cluster)
                for node in cluster.names("eu") * 3:  # A follower learns from its first read which keys are old.
                    for commands in reads_of("old"):
                        self.token_after(cluster, node, commands)
                latest = self.token_after(cluster, "eu-1", [("SET", "latest", 1)])
                wait_until("us covers all writes", lambda: self.is_served(cluster, latest))

                cluster.cut("eu", "us")
                self.change(cluster, "new", 2)
                tokens = [(age, node, commands, self.token_after(cluster, node, commands))
                          for age in ("old", "new") for node in cluster.names("eu") for commands in reads_of(age)]
                tokens.append(("new", "eu-1", "SCAN", self.token_after(cluster, "eu-1", [("SCAN", 0)])))
                cluster.kill("eu")
                for age, node, commands, token in tokens:
                    self.assertEqual(self.is_served(cluster, token), age == "old", (node, commands))

    def test_the_surviving_region_restarts(self):
        for nodes in 1, 3:
            with self.subTest(nodes=nodes), Cluster(regions="eu,us", nodes=nodes) as cluster:
                token = self.token_after(cluster, "eu-1", [("SET", "first", 1)])
                wait_until("us covers the write", lambda: self.is_served(cluster, token))
                cluster.kill("eu")
                cluster.dev("down")  # A node that stops logs its watermarks at once.
                for _ in range(2):
                    cluster.start("us")
                    wait_until("us serves", lambda: self.is_served(cluster))
                    self.assertTrue(self.is_served(cluster, token))
                    cluster.kill("us")

    def test_a_recovering_region_takes_no_earlier_token(self):
        def pass_token():
            try:
                with Client(cluster.port("eu-1")) as client:
                    return client.call("ATOLL.TOKEN", token)
            except OSError:
                return None

        with Cluster(regions="eu,us", nodes=3) as cluster, ThreadPoolExecutor() as pool:
            token = self.token_after(cluster, "eu-1", [("SET", "first", 1)])
            wait_until("us covers the write", lambda: self.is_served(cluster, token))
            cluster.kill("eu")
            for node in cluster.names("eu"):
                cluster.wipe(node)
            pool.submit(cluster.start, "eu-1")  # The node cannot recover without the other two.
            wait_until("eu-1 listens", pass_token)
            early = pass_token()
            cluster.start("eu")
            self.assertRegex(str(early), "UNAVAILABLE region eu is recovering its disks")
            self.assertEqual(pass_token(), "OK")


if __name__ == "__main__":
    main()
