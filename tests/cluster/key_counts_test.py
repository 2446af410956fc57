#!/usr/bin/env python3
"""DBSIZE reads counters, and must agree with KEYS, which walks all keys."""

import random
import time
from pathlib import Path
from typing import Any

from cluster import Cluster, ClusterTest, insist, main, rounds, wait_until
from newer_commands_test import SHOP
from resp_client import Client
from wait_test import USERS, pipeline

WRITES = ("SET K v", "SET K v PX T", "INCR K", "DEL K", "DEL K", "PEXPIRE K T", "PEXPIRE K T", "PERSIST K", "SADD K N",
          "SPOP K", "HSET K N v", "HINCRBY K N 1", "HPEXPIRE K T FIELDS 2 0 1", "RPUSH K N", "LPOP K", "ZADD K 1 N",
          "XADD K * f v", "SETBIT K N 1", "MOVE K N")


def random_write(dice: random.Random) -> str:
    words = {"K": f"k{dice.randrange(60)}", "T": str(dice.randrange(1, 150)), "N": str(dice.randrange(2))}
    return " ".join(words.get(word, word) for word in dice.choice(WRITES).split())


class KeyCounts(ClusterTest):
    cluster: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(regions="eu,us", nodes=1, partitions=3))
        users = Path(cls.cluster.root, "users.toml")
        users.touch(0o600)
        users.write_text(USERS + SHOP.replace('["*"]', "[]"))
        cls.cluster.add_settings(f'[access]\nfile = "{users}"\n')

    def connect(self, database: int, node: str = "eu-1", keys: int = 0) -> Any:
        client = self.enterContext(Client(self.cluster.port(node)))
        client.call("SELECT", database)
        if keys:
            self.assertEqual(insist(client, "MSET", *(i // 2 for i in range(2 * keys))), "OK")
        return client

    def test_random_writes_in_two_regions(self) -> None:
        dice = random.Random(1)
        clients = [self.connect(database, node, 100) for node in ("eu-1", "us-1") for database in (0, 1)]
        for _ in range(rounds(2)):
            self.cluster.cut("eu", "us")
            for step in range(100):
                client = dice.choice(clients)
                if step % 50 < 35:
                    pipeline(client, *(random_write(dice) for _ in range(20)))
                time.sleep(0.005)  # Only expiry can change the keys between the next three commands.
                most, size, least = insist(client, "KEYS", "*"), insist(client, "DBSIZE"), insist(client, "KEYS", "*")
                self.assertIn(size, range(len(least), len(most) + 1))
            self.cluster.heal()
            wait_until("all counts agree", lambda: all(
                eu.call("DBSIZE") == us.call("DBSIZE") == len(insist(eu, "KEYS", "*"))
                for eu, us in zip(clients, clients[2:])))
            for client in clients:
                self.assertEqual(client.call("ATOLL.WAIT", 2, 60_000), 2)

    def test_rights_transactions_scripts_and_large_deletes(self) -> None:
        client, shop = self.connect(2, keys=1500), self.connect(2)
        client.call("SADD", "large", *range(5000))
        self.assertEqual(pipeline(client, "DBSIZE", "DEL large", "DBSIZE"), [1501, 1, 1500])
        self.assertEqual(pipeline(shop, "AUTH shop password-of-shop", "SET shop v", "DBSIZE")[-1], 1)
        self.assertEqual(pipeline(client, "MULTI", "DEL 0", "DBSIZE", "SET 0 v", "EXEC")[-1][1], 1500)
        self.assertEqual(client.call("EVAL", "redis.call('DEL', 0) return redis.call('DBSIZE')", 1, 0), 1500)

    def test_partitions_that_are_too_large_to_list(self) -> None:
        large, small = self.connect(6), self.connect(7, keys=10)
        for first in range(0, 24_000, 1000):
            self.assertEqual(insist(large, "MSET", *(first + i // 2 for i in range(2000))), "OK")
        large.call("SADD", "large", *range(5000))
        self.assertEqual(pipeline(large, "DBSIZE", "DEL large 0", "DBSIZE"), [24_001, 2, 23_999])
        small.call("PEXPIRE", 0, 20)
        wait_until("the key has expired", lambda: small.call("EXISTS", 0) == 0)
        self.assertEqual(small.call("DBSIZE"), 9)

    def test_a_page_of_scan_follows_its_count(self) -> None:
        client = self.connect(5, keys=600)
        self.assertLess(len(client.call("SCAN", 0)[1]), 110)


if __name__ == "__main__":
    main()
