#!/usr/bin/env python3
"""Twenty clients add to one number by WATCH, GET and SET while a node dies every 10 s; the largest transactions; and
transactions while a node of release 0.3.0 remains (upgrade_test.py says where the release comes from)."""

import collections
import contextlib
import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import ATOLL, Cluster, ClusterTest, main, wait_until
from resp_client import Client, Error
from transactions_test import encoded, execute, wait_for_watch
from upgrade_test import released_atoll

CLIENTS, DEATHS, PERIOD_SECONDS, DEAD_SECONDS, PAUSE_SECONDS = 20, 6, 10, 3, 0.02


def add_one(client):
    """What the client knows afterwards: acknowledged, unanswered, or that nothing was done."""
    if client.call("WATCH", "sum") != "OK" or isinstance(value := client.call("GET", "sum"), Error):
        client.call("UNWATCH")
        return "refused"
    try:
        reply = execute(client, [["SET", "sum", int(value or 0) + 1]])
    except (OSError, EOFError):
        return "unanswered"
    if isinstance(reply, list):
        return "acknowledged" if reply == ["OK"] else "unanswered"
    return "null" if reply is None else "refused"


class TransactionsLongTest(ClusterTest):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(regions="eu", nodes=3))
        wait_for_watch(self.cluster)

    def client(self, node):
        return self.enterContext(Client(self.cluster.port(node), timeout=600))

    def test_no_commit_is_lost_while_nodes_die(self):
        ended = threading.Event()

        def add_until_the_end(_):
            outcomes = collections.Counter()
            while not ended.wait(PAUSE_SECONDS):
                port = self.cluster.port(random.choice(self.cluster.names()))
                with contextlib.suppress(OSError, EOFError), Client(port) as client:
                    for _ in range(20):
                        outcomes[add_one(client)] += 1
                        time.sleep(random.uniform(0, 2 * PAUSE_SECONDS))
            return outcomes

        with ThreadPoolExecutor(CLIENTS) as pool:
            results = pool.map(add_until_the_end, range(CLIENTS))
            try:
                for node in itertools.islice(itertools.cycle(self.cluster.names()), DEATHS):
                    time.sleep(PERIOD_SECONDS - DEAD_SECONDS)
                    self.cluster.kill(node)
                    time.sleep(DEAD_SECONDS)
                    self.cluster.start(node)
            finally:
                ended.set()
            outcomes = sum(results, collections.Counter())
        total = int(self.client("eu-1").call("GET", "sum"))
        print("total {}, {}".format(total, dict(outcomes)))
        self.assertGreater(outcomes["null"], 0, "the clients have competed")
        self.assertGreaterEqual(total, outcomes["acknowledged"])
        self.assertLessEqual(total, outcomes["acknowledged"] + outcomes["unanswered"])

    def check_whole(self, commands, count, expected):
        """A reader sees nothing of the transaction, or all of it."""
        writer, reader = self.client("eu-1"), self.client("eu-2")
        with ThreadPoolExecutor(2) as pool:
            pool.submit(writer.raw, encoded(commands))
            reply = pool.submit(lambda: [writer.read() for _ in range(len(commands) + 2)][-1])
            while not reply.done():
                seen = reader.call(*count)
                self.assertTrue(seen in (0, expected) or isinstance(seen, Error), seen)
                time.sleep(PAUSE_SECONDS)
        self.assertIsInstance(reply.result(), list)
        self.assertEqual([one for one in reply.result() if isinstance(one, Error)][:1], [])
        self.assertEqual(reader.call(*count), expected)

    def test_many_commands(self):
        self.check_whole([["HSET", "h", field, 1] for field in range(100_000)], ["HLEN", "h"], 100_000)
        fields, deleted = execute(self.client("eu-3"), [["HGETALL", "h"], ["DEL", "h"]])
        self.assertEqual((len(fields), deleted), (200_000, 1))

    def test_nearly_as_many_members_as_can_be_queued(self):
        self.check_whole([["SADD", "s", *range(850_000)]], ["SCARD", "s"], 850_000)

    def test_many_members_are_popped(self):
        client = self.client("eu-1")
        self.assertEqual(client.call("SADD", "s", *range(330_000)), 330_000)
        replies = execute(client, [["SPOP", "s", 65_536]] * 5 + [["SCARD", "s"]])
        self.assertIsInstance(replies, list)
        self.assertEqual([one for one in replies if isinstance(one, Error)][:1], [])
        self.assertEqual([len(members) for members in replies[:5]] + replies[5:], [65_536] * 5 + [2_320])

    def test_large_replies(self):
        values = [bytes([number]) * (15 << 20) for number in range(12)]
        for number, value in enumerate(values):
            self.assertEqual(self.client("eu-1").call("HSET", "h", number, value), 1)
        reads = [["HGET", "h", number] for number in range(len(values))]
        for node, commands, expected in (("eu-2", reads, values), ("eu-3", reads + [["DEL", "h"]], values + [1])):
            replies = execute(self.client(node), commands)
            self.assertIsInstance(replies, list)
            self.assertEqual([one for one in replies if isinstance(one, Error)], [])
            self.assertTrue(replies == expected)

    def test_largest_values(self):
        value = b"v" * ((16 << 20) - 200)
        for node in self.cluster.names():
            client, key = self.client(node), "k" * 20
            self.assertEqual(execute(client, [["SET", key, value], ["SET", key, value]]), ["OK", "OK"])
            self.assertTrue(execute(client, [["GET", key]] * 8 + [["GETRANGE", key, 1, -1], ["GETDEL", key]]) ==
                            [value] * 8 + [value[1:], value])


class MixedClusterTest(ClusterTest):
    def test_exec_works_as_before_and_watch_waits_for_the_last_node(self):
        def upgrade(node):
            cluster.kill(node)
            cluster.start(node)

        def serves(client):
            return not isinstance(client.call("DBSIZE"), Error)

        with Cluster(regions="eu", nodes=3, program=released_atoll()) as cluster:
            cluster.program = ATOLL
            upgrade("eu-1")
            upgrade("eu-2")
            for node in cluster.names():
                with Client(cluster.port(node)) as client:
                    wait_until(node + " serves", lambda: serves(client))
                    self.assertIn("NOTOFFERED", str(client.call("WATCH", "key")))
                    for key in range(20):
                        commands = [["HSET", key, "f", 1], ["DBSIZE"], ["ATOLL.QUORUM", 0, 0], ["HINCRBY", key, "f", 2],
                                    ["SADD", "s", "x"], ["SPOP", "s", 65_536], ["DEL", key]]
                        self.assertEqual(execute(client, commands), [1, 1, "OK", 3, 1, [b"x"], 1])
            upgrade("eu-3")
            wait_for_watch(cluster)


if __name__ == "__main__":
    main()
