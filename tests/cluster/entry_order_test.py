#!/usr/bin/env python3
"""Across groups, no queue entry is visible before its job, also while a node is paused (rule 50)."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from urllib.request import urlopen

from cluster import SharedClusterTest, insist, main, wait_until
from resp_client import Client

# "#" stands for the number of the client. The job is the key job#, and the entry makes the key queue# exist.
TRANSACTIONS = ("RPUSH job# a; SADD queue# a; RPUSH job# b",
                "HSET job# f a; SADD all# a; LPUSH queue# a; EXPIRE job# 999",
                "DEL queue#; RPUSH job# a; LPUSH queue# a; RPUSH job# b",
                "SADD new# a; RPUSH job# a; SMOVE new# queue# a; EXPIRE job# 999",
                "RPUSH draft# a; RENAME draft# job#; SADD queue# a; RPUSH job# b")


def encoded(lines):
    return b"".join(Client.encode(*line.split()) for line in lines)


def send_transaction(client, lines):
    client.raw(encoded(["MULTI", *lines, "EXEC"]))


def result_of_transaction(client, lines):
    return [client.read() for _ in range(len(lines) + 2)][-1]


class EntryOrder(SharedClusterTest):
    regions, nodes = "eu", 3

    def connect(self, node="eu-1"):
        return self.enterContext(Client(self.cluster.port(node)))

    @contextmanager
    def paused_node(self):
        # A node's share is about 85 partitions, but the ring's random seed can make it as small as 45.
        wait_until("eu-3 coordinates partitions", lambda: self.cluster.status("eu-3")["epochs_held"] > 40)
        insist(self.connect(), "FLUSHALL")
        process = self.cluster.processes()["eu-3"]["pid"]
        os.kill(process, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(process, signal.SIGCONT)

    def finds_job(self, worker, name):
        wait_until("the entry is visible", lambda: worker.call("EXISTS", "queue" + name) == 1)
        return worker.call("EXISTS", "job" + name) == 1

    def test_a_pipeline_alternates_between_kinds_of_entries(self):
        writer = self.connect()
        writer.raw(encoded(["EXISTS nothing"] * 400))  # A new connection begins only a few commands at a time.
        self.assertEqual([writer.read() for _ in range(400)], [0] * 400)
        lines = [line for n in range(150) for line in (f"RPUSH job{n} a", f"SADD queue{n} a")]
        workers = {str(n): self.connect() for n in range(100, 130)}
        with self.paused_node(), ThreadPoolExecutor(len(workers)) as pool:
            writer.raw(encoded(lines))
            self.assertNotIn(False, list(pool.map(self.finds_job, workers.values(), workers)))
            self.assertEqual([writer.read() for _ in lines], [1] * len(lines))
        with urlopen(f"http://127.0.0.1:{self.cluster.port('eu-1') + 1000}/metrics") as page:
            self.assertRegex(page.read(), b"\natoll_pipeline_entries_delayed_total [1-9]")

    def test_a_transaction_shows_its_entry_together_with_its_job(self):
        def run(number):
            # The further keys make some update wait for the paused node between the entry and the job.
            *head, last = TRANSACTIONS[number % len(TRANSACTIONS)].replace("#", str(number)).split("; ")
            lines = [*head, *(f"SET other{number}-{n} a" for n in range(4)), last]
            writer = self.connect()
            send_transaction(writer, lines)
            has_job = self.finds_job(self.connect("eu-2"), str(number))
            self.assertNotIn("Error", repr(result_of_transaction(writer, lines)))
            return has_job

        with self.paused_node(), ThreadPoolExecutor(32) as pool:
            self.assertNotIn(False, list(pool.map(run, range(32))))

    def test_a_blocked_worker_finds_the_job(self):
        writer, worker = self.connect(), self.connect("eu-2")
        worker.raw(encoded(["BRPOP awaited 0", "SCARD parts"]))
        lines = ["SADD parts a", "LPUSH awaited a", *(f"SET between{n} a" for n in range(30)), "SADD parts b"]
        send_transaction(writer, lines)
        self.assertEqual([worker.read(), worker.read()], [[b"awaited", b"a"], 2])

    def test_transactions_write_the_same_keys_in_opposite_orders(self):
        def run(number):
            client, (a, b) = self.connect(f"eu-{1 + number % 3}"), ("xy", "yx")[number % 2]
            lines = [f"RPUSH {a} 1", f"LPUSH {b} 1", f"RPUSH {a} 1"]
            for _ in range(10):
                send_transaction(client, lines)
                first, _, second = result_of_transaction(client, lines)
                self.assertEqual(second, first + 1)

        with ThreadPoolExecutor(6) as pool:
            list(pool.map(run, range(6)))
        self.assertEqual([self.connect().call("LLEN", key) for key in "xy"], [90, 90])

    def test_transactions_use_each_others_locked_keys_in_one_command(self):
        def run(own, other):
            client = self.connect()
            for command in ("MGET # none", "SUNION # none", "SUNIONSTORE copy# # none", "DEL # none") * 3:
                lines = [f"RPUSH job{own} 1", f"SADD {own} 1", command.replace("#", other), f"RPUSH job{own} 2"]
                send_transaction(client, lines)
                self.assertNotIn("Error", repr(result_of_transaction(client, lines)))

        with ThreadPoolExecutor(2) as pool:
            list(pool.map(run, "uv", "vu"))

    def test_transactions_write_each_others_combined_keys_in_one_command(self):
        def run(own, other):
            client = self.connect()
            for command in ("MSET # 1 spare# 1", "DEL # spare#") * 5:
                lines = [command.replace("#", other), f"COPY {own} copy{own} REPLACE"]
                send_transaction(client, lines)
                self.assertNotIn("Error", repr(result_of_transaction(client, lines)))

        with ThreadPoolExecutor(2) as pool:
            list(pool.map(run, "mn", "nm"))


if __name__ == "__main__":
    main()
