#!/usr/bin/env python3
"""Lists and blocking pops: their commands against Valkey, workers while coordinators die, and concurrent
writes over a real cut between two regions (G3, G4, G7)."""

import json
import os
import random
import shlex
import signal
import socket
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import ATOLL, LONG_RUN, Cluster, ClusterTest, SharedClusterTest, insist, long_only, main, wait_until
from list_commands import LISTED, RandomCommands
from redis_server import await_blocked, compare_with_redis
from resp_client import Client, Error
from upgrade_test import released_atoll

ROUNDS = int(os.environ.get("ATOLL_RESP_ROUNDS", "10000" if LONG_RUN else "400"))
SEED = int(os.environ.get("ATOLL_RESP_SEED", "1"))


def offers_lists(client):
    return insist(client, "LLEN", "nothing") == 0


class TwoRegions(SharedClusterTest):
    regions, nodes = "eu,us", 1

    def setUp(self):
        super().setUp()
        self.eu, self.us = self.connect("eu-1"), self.connect("us-1")
        self.assertTrue(offers_lists(self.eu) and offers_lists(self.us))

    def connect(self, node):
        return self.enterContext(Client(self.cluster.port(node)))

    def equal(self):
        self.cluster.atoll("digest", "--wait", "100")

    def compare(self, protocol, pipelines):
        compare_with_redis(self.eu, [["HELLO", protocol], ["FLUSHALL"]], pipelines)

    def test_listed_commands_agree_with_redis(self):
        for protocol in (2, 3):
            self.compare(protocol, [[shlex.split(line)] for line in LISTED.strip().split("\n")])

    def test_random_commands_agree_with_redis(self):
        draw = RandomCommands(random.Random(SEED))
        for protocol in (2, 3):
            self.compare(protocol, [draw.next() for _ in range(ROUNDS // 2)])

    def test_a_long_list_is_read_and_cut(self):
        size = 200_000 if LONG_RUN else 6_000
        self.compare(2, [[words] for words in (
            ["LPUSH", "long", *(n % 1000 for n in range(size))], ["LRANGE", "long", 5, -5], ["LLEN", "long"],
            ["LINDEX", "long", size // 2], ["LPOS", "long", 7, "RANK", -2, "COUNT", 0],
            ["LREM", "long", -3, 7], ["RPOP", "long", 4_500], ["LTRIM", "long", 20, 30], ["LRANGE", "long", 0, -1],
            ["RPUSH", "long", *(bytes([n]) * (1 << 20) for n in range(10))], ["LRANGE", "long", 3, -2], ["DEL", "long"],
            ["RPUSH", "long", "again"], ["LRANGE", "long", 0, -1])])

    def test_an_item_moves_between_two_groups(self):
        self.eu.call("RPUSH", "source", "first", "second", "third")
        self.assertEqual(self.eu.call("LMOVE", "source", "target", "LEFT", "LEFT"), b"first")
        self.assertEqual(self.eu.call("BRPOPLPUSH", "source", "target", 0), b"third")
        self.assertEqual([self.eu.call("LRANGE", key, 0, -1) for key in ("source", "target")],
                         [[b"second"], [b"third", b"first"]])

    def test_a_wait_ends_by_request_or_with_its_connection(self):
        timed_out, unblocked, closed, half_closed = waiters = [self.connect("eu-1") for _ in range(4)]
        ids = [waiter.call("CLIENT", "ID") for waiter in waiters]
        for waiter in waiters:
            waiter.send("BLPOP", "awaited", 0)
        await_blocked(self.eu, 4)
        self.assertEqual((self.eu.call("CLIENT", "UNBLOCK", ids[0]), timed_out.read()), (1, None))
        self.assertEqual(self.eu.call("CLIENT", "UNBLOCK", ids[1], "ERROR"), 1)
        self.assertRegex(unblocked.read().args[0], "^UNBLOCKED")
        closed.close()
        half_closed.socket.shutdown(socket.SHUT_WR)
        await_blocked(self.eu, 0)
        self.assertRegex(half_closed.read().args[0], "^UNAVAILABLE nothing was popped")
        self.eu.call("RPUSH", "awaited", "job")
        self.assertEqual(timed_out.call("BLPOP", "awaited", 0), [b"awaited", b"job"])

    def test_concurrent_writes_merge_as_documented(self):
        eu, us, worker = self.eu, self.us, self.connect("us-1")
        eu.call("FLUSHALL")
        for key in ("inserted", "deleted", "popped", "pushed", "trimmed", "set"):
            eu.call("RPUSH", key, "a", "b")
        self.equal()
        self.cluster.cut("eu", "us")
        worker.send("BRPOP", "jobs", 0)
        eu.call("LPUSH", "jobs", "from eu")
        for client, item in ((eu, "eu"), (us, "us")):
            client.call("LINSERT", "inserted", "AFTER", "a", item)
            self.assertEqual(client.call("LPOP", "popped"), b"a")
            client.call("RPUSH", "pushed", item + "1", item + "2")
            client.call("LSET", "set", 0, item)
        us.call("RPUSH", "deleted", "new")
        eu.call("DEL", "deleted")
        us.call("RPUSH", "trimmed", "new")
        eu.call("LTRIM", "trimmed", 0, 0)
        self.cluster.heal()
        self.assertEqual(worker.read(), [b"jobs", b"from eu"])
        self.equal()
        self.cluster.kill("us")
        self.cluster.start("us")
        us = self.connect("us-1")
        expected = {"deleted": ["new"], "popped": ["b"], "pushed": ["a b eu1 eu2 us1 us2"], "trimmed": ["a new"],
                    "set": ["us b"], "inserted": ["a eu us b", "a us eu b"], "jobs": [""]}
        for key, allowed in expected.items():
            items = insist(us, "LRANGE", key, 0, -1)
            self.assertIn(b" ".join(items).decode(), allowed, key)
            self.assertEqual(eu.call("LRANGE", key, 0, -1), items, key)
        conflict = json.loads(self.cluster.atoll("conflicts", "--json"))
        self.assertEqual((conflict["key"], conflict["value"], conflict["shown"]), ("set", "eu", "us"))
        self.assertEqual(eu.call("ATOLL.CONFLICTS", "RESTORE", conflict["id"]), 1)
        self.assertEqual(eu.call("LRANGE", "set", 0, -1), [b"eu", b"b"])


class Failures(ClusterTest):
    def test_a_stopping_node_lets_its_waiting_clients_go(self):
        with Cluster(regions="eu", nodes=1) as cluster:
            with Client(cluster.port("eu-1")) as client, Client(cluster.port("eu-1")) as waiter:
                self.assertTrue(offers_lists(client))
                waiter.send("BZPOPMIN", "z", 0)
                await_blocked(client, 1)
                os.kill(cluster.processes()["eu-1"]["pid"], signal.SIGTERM)
                self.assertTrue(waiter.at_end())

    @long_only
    def test_each_job_goes_to_one_worker_while_coordinators_die(self):
        """A client that does not know the outcome of its command counts that, and sends its next command."""
        with Cluster(regions="eu", nodes=3) as cluster, ThreadPoolExecutor(8) as pool:
            running, acknowledged, popped, unsure_pops = True, [], [], []

            def repeat(node, step):
                while running:
                    try:
                        with Client(cluster.port(node)) as client:
                            while running:
                                step(client)
                    except (OSError, EOFError):
                        time.sleep(0.05)

            def produce(client):
                job = os.urandom(12)
                if not isinstance(client.call("LPUSH", "jobs", job), Error):
                    acknowledged.append(job)

            def work(client):
                unsure_pops.append(1)
                reply = client.call("BRPOP", "urgent", "jobs", 0.5)
                if not (isinstance(reply, Error) and reply.args[0].startswith("UNKNOWN")):
                    unsure_pops.pop()
                if isinstance(reply, list):
                    popped.append(reply[1])

            nodes = ["eu-1", "eu-2", "eu-3"]
            clients = [pool.submit(repeat, node, step) for node in nodes for step in (produce, work)]
            try:
                for node in nodes * 2:
                    for change in (cluster.kill, cluster.start):
                        change(node)
                        goal = len(popped) + 300
                        wait_until("workers get jobs", lambda: len(popped) > goal)
            finally:
                running = False
            for client in clients:
                client.result()
            with Client(cluster.port("eu-1")) as client:
                seen = popped + insist(client, "LRANGE", "jobs", 0, -1)
            self.assertEqual(len(seen), len(set(seen)))
            self.assertLessEqual(len(set(acknowledged) - set(seen)), len(unsure_pops))

    @long_only
    def test_nothing_is_written_until_every_node_can_read_it(self):
        writes = [["RPUSH", "l", "a"], ["EVAL", "return redis.call('RPUSH', KEYS[1], 'a')", 1, "l"], ["BLPOP", "l", 0]]
        with Cluster(regions="eu,us", nodes=1, program=released_atoll()) as cluster:
            cluster.program = ATOLL
            cluster.kill("eu")
            cluster.start("eu")
            with Client(cluster.port("eu-1")) as eu:
                wait_until("scripts write", lambda: eu.call("EVAL", "return redis.call('del', KEYS[1])", 1, "k") == 0)
                for words in writes:
                    self.assertRegex(eu.call(*words).args[0], "^UNAVAILABLE .* once every node of all regions", words)
                self.assertEqual(eu.call("DBSIZE"), 0)
                cluster.kill("us")
                cluster.start("us")
                self.assertTrue(offers_lists(eu))
                for words in writes:
                    self.assertNotIsInstance(insist(eu, *words), Error)
            cluster.atoll("digest", "--wait", "80")


if __name__ == "__main__":
    main()
