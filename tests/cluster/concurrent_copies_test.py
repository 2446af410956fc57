#!/usr/bin/env python3
"""Twenty clients store or copy large keys at once. They share one bound on the node's memory (G9)."""

import random
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster, ClusterTest, insist, main
from large_copies_test import memory_of
from resp_client import Client, Error

CLIENTS, MEMBERS, MEMBER_BYTES = 20, 12_000, 2000


class ConcurrentCopies(ClusterTest):
    def setUp(self) -> None:
        self.port = self.enterContext(Cluster("eu", 1)).port("eu-1")
        self.client = self.enterContext(Client(self.port, timeout=600))
        self.pid = int(self.client.call("INFO", "server").split(b"process_id:")[1].split()[0])

    def fill(self, command: str, keys: list[str]) -> None:
        for first in range(0, MEMBERS, 2000):
            members = [random.Random(i).randbytes(MEMBER_BYTES) for i in range(first, first + 2000)]
            for key in keys:
                insist(self.client, command, key, *members)

    def run_all(self, command: str, mib_max: int) -> list[object]:
        """Each client replaces # by its number. Small commands have to succeed meanwhile."""
        def run(number: int) -> object:
            with Client(self.port, timeout=600) as client:
                return client.call(*command.replace("#", str(number)).split())

        insist(self.client, "SADD", "{s}1", "m")
        peak = before = memory_of(self.pid)
        with ThreadPoolExecutor(CLIENTS) as pool:
            running = [pool.submit(run, number) for number in range(CLIENTS)]
            while not all(one.done() for one in running):
                time.sleep(0.02)
                peak = max(peak, memory_of(self.pid))
                self.assertEqual([self.client.call("SUNIONSTORE", key, "{s}1") for key in ("{s}2", "t")], [1, 1])
        replies = [one.result() for one in running]
        refused = sum(isinstance(reply, Error) for reply in replies)
        print(f"{command}: {(peak - before) >> 20} MiB more, {refused} refused", flush=True)
        with self.subTest(command):
            self.assertLess((peak - before) >> 20, mib_max)
        return replies

    def test_sorts_in_one_group_wait(self) -> None:
        self.fill("RPUSH", [f"{{{number}}}a" for number in range(CLIENTS)])
        self.assertEqual(self.run_all("SORT {#}a ALPHA LIMIT 0 5 STORE {#}b", 250), [5] * CLIENTS)

    def test_copies_in_one_group_wait(self) -> None:
        self.fill("RPUSH", [f"{{{number}}}a" for number in range(CLIENTS)])
        self.assertEqual(self.run_all("RENAME {#}a {#}b", 350), ["OK"] * CLIENTS)
        for number in range(CLIENTS):
            self.assertEqual([insist(self.client, "LLEN", f"{{{number}}}{key}") for key in "ab"], [0, MEMBERS])

    def test_commands_across_groups_succeed_or_change_nothing(self) -> None:
        self.fill("SADD", ["a"])
        replies = self.run_all("SUNIONSTORE b# a", 500)
        self.assertIn(MEMBERS, replies)
        for number, reply in enumerate(replies):
            self.assertRegex(str(reply), f"^({MEMBERS}$|BUSY)")
            self.assertEqual(insist(self.client, "SCARD", f"b{number}"), MEMBERS if reply == MEMBERS else 0)


if __name__ == "__main__":
    main()
