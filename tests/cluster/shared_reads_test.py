#!/usr/bin/env python3
"""Reads that share one request (rule 66) are answered, checked and counted like single reads."""

import os
import re
import signal

from cluster import Cluster, ClusterTest, insist, main, wait_until
from limited_users import Users
from resp_client import Client

KEYS = [f"shop:{number}".encode() for number in range(40)]


def gets(keys):
    return [("GET", key) for key in keys]


def pipeline(client, commands, replies=None):
    client.raw(b"".join(Client.encode(*words) for words in commands))
    return [client.read() for _ in range(len(commands) if replies is None else replies)]


class SharedReads(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", secure=True, partitions=8))
        cls.users = Users(cls.cluster)
        cls.users.add("shop", "--write", "shop:*")
        cls.users.wait_for_reload()

    def connect(self, user="ops"):
        return self.enterContext(self.users.redis(user, "eu-1")[0])

    def setUp(self):
        self.client = self.connect()
        for key in KEYS:
            insist(self.client, "SET", key, key)

    def test_keys_of_all_kinds_get_the_replies_of_single_reads(self):
        pipeline(self.client, [("SET", "large", "v" * 5000), ("INCRBY", "counter", 7), ("SADD", "set", "a"),
                               ("SET", "dated", 1, "EX", 999), ("SET", "expired", 1, "PX", 1), ("SET", "k" * 500, 1)])
        wait_until("the key expires", lambda: self.client.call("GET", "expired") is None)
        for odd in ("large", "counter", "set", "dated", "expired", "k" * 500, "", "atoll:topology:1"):
            commands = gets([*KEYS[:20], odd, *KEYS[20:]]) + [("MGET", KEYS[0], odd), ("GET",)]
            client = self.connect()
            expected = [client.call(*words) for words in commands]
            self.assertEqual(pipeline(client, commands), expected)
        self.assertEqual(pipeline(self.client, gets(KEYS * 60)), KEYS * 60)

    def test_a_pipeline_sees_its_earlier_writes_and_not_its_later_ones(self):
        commands = gets(KEYS) + [("SET", KEYS[0], "new")] + gets(KEYS)
        self.assertEqual(pipeline(self.client, commands), [*KEYS, "OK", b"new", *KEYS[1:]])

    def test_each_node_shows_a_write_that_another_has_acknowledged(self):
        clients = [self.enterContext(self.users.redis("ops", node)[0]) for node in self.cluster.names()]
        for turn in range(120):
            key, value = KEYS[turn % len(KEYS)], b"%d" % turn
            insist(clients[turn % 3], "SET", key, value)
            self.assertEqual(clients[(turn + 1) % 3].call("GET", key), value)
            self.assertEqual(clients[(turn + 2) % 3].call("MGET", key, "absent"), [value, None])

    def test_a_forbidden_key_fails_only_its_own_command(self):
        replies = pipeline(self.connect("shop"), gets([*KEYS, "secret"]) + [("MGET", KEYS[0], "secret")] + gets(KEYS))
        self.assertEqual(replies[:40] + replies[42:], KEYS * 2)
        self.assertRegex(str(replies[40:42]), "NOPERM.*NOPERM")

    def test_a_skipped_reply_does_not_shift_the_others(self):
        self.assertEqual(pipeline(self.client, [("CLIENT", "REPLY", "SKIP")] + gets(KEYS), 39), KEYS[1:])

    def test_each_key_is_counted_once(self):
        def counts():
            metrics = self.users.http("ops", "/metrics").body.decode()
            found = (re.search(r'duration_seconds_count\{.*"resp".*op="get"\} (\d+)', metrics),
                     re.search(rb"cmdstat_get:calls=(\d+)", self.client.call("INFO", "commandstats")))
            return [int(one.group(1)) if one else 0 for one in found]
        pipeline(self.connect(), gets(KEYS))
        before = counts()
        pipeline(self.client, gets(KEYS))
        self.assertEqual(counts(), [count + len(KEYS) for count in before])

    def test_with_a_frozen_node_all_reads_succeed(self):
        # The placement is random, so a given node may coordinate none of the eight partitions.
        busiest = max(("eu-2", "eu-3"), key=lambda node: self.cluster.status(node)["epochs_held"])
        process = self.cluster.processes()[busiest]["pid"]
        os.kill(process, signal.SIGSTOP)
        self.addCleanup(os.kill, process, signal.SIGCONT)
        self.assertEqual(pipeline(self.client, [("MGET", *KEYS)] + gets(KEYS)), [KEYS, *KEYS])


if __name__ == "__main__":
    main()
