#!/usr/bin/env python3
"""Data that moves between groups outlasts its region (rule 117), and a restore to a point in time holds whole
transactions (rule 118). The tests judge as an application would: every job exists, and the balances add up."""

import collections
import contextlib
import json
import os
import random
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, Iterator

from executing import execute

from cluster import Cluster, ClusterTest, insist, main, wait_until
from continuous_backup_test import FollowerTest, now_ms
from resp_client import Client

QUEUES, JOBS, ACCOUNTS = 12, 240, 40
CLIENTS = 3  # Two clients of one node could share a commit, in which a queue both gains and loses jobs.


def queue(number: int) -> str:
    return f"queue:{number}"


def fill_queues(client: Client) -> None:
    for job in range(JOBS):
        insist(client, "RPUSH", queue(job % QUEUES), f"job-{job}")


def move(client: Client) -> None:
    source, target = map(queue, random.sample(range(QUEUES), 2))
    client.call("LMOVE", source, target, "LEFT", "RIGHT")


def swap(client: Client) -> None:
    one, other = map(queue, random.sample(range(QUEUES), 2))
    execute(client, [["LMOVE", one, other, "LEFT", "RIGHT"], ["LMOVE", other, one, "LEFT", "RIGHT"]])


def transfer(client: Client) -> None:
    source, target = random.sample(range(ACCOUNTS), 2)
    execute(client, [["DECRBY", f"account:{source}", 7], ["INCRBY", f"account:{target}", 7]])


@contextlib.contextmanager
def running(cluster: Cluster, *steps: Callable[[Client], None]) -> Iterator[Callable[[int], None]]:
    """Repeats the steps in the region eu until that region fails. Yields a function that awaits further steps."""
    ended, done = threading.Event(), [0] * CLIENTS

    def work(number: int) -> None:
        with contextlib.suppress(ConnectionError, EOFError), Client(cluster.port(f"eu-{1 + number}")) as client:
            while not ended.is_set():
                steps[number % len(steps)](client)
                done[number] += 1

    def await_steps(count: int) -> None:
        goal = sum(done) + count
        wait_until("the clients make progress", lambda: sum(done) >= goal)

    with ThreadPoolExecutor(CLIENTS) as pool:
        workers = [pool.submit(work, number) for number in range(CLIENTS)]
        try:
            yield await_steps
        finally:
            ended.set()
    for worker in workers:
        worker.result()


class LostRegion(ClusterTest):
    def lose_region_during(self, step: Callable[[Client], None]) -> Client:
        """One node of the surviving region is paused first, so the streams of its partitions lag behind the others."""
        self.cluster = self.enterContext(Cluster("eu,us", partitions=16))
        origin, survivor = (self.enterContext(Client(self.cluster.port(node))) for node in ("eu-1", "us-1"))
        fill_queues(origin)
        wait_until("both regions have all jobs", lambda: len(self.jobs_at(survivor)) == JOBS)
        pids = {node: process["pid"] for node, process in self.cluster.processes().items()}
        with running(self.cluster, step) as await_steps:
            await_steps(200)
            os.kill(pids["us-3"], signal.SIGSTOP)
            try:
                await_steps(60)
                for node in self.cluster.names("eu"):
                    os.kill(pids[node], signal.SIGKILL)
            finally:
                os.kill(pids["us-3"], signal.SIGKILL)
        self.cluster.start("us-3")
        return survivor

    @staticmethod
    def jobs_at(client: Client) -> collections.Counter[bytes]:
        lists = (insist(client, "LRANGE", queue(number), 0, -1) for number in range(QUEUES))
        return collections.Counter(job for jobs in lists for job in jobs)

    def give_up_origin(self) -> str:
        """Returns what the command has printed."""
        results = []

        def succeeds() -> bool:
            words = ("region", "remove", "eu", "--dead", "--yes", "-t", self.cluster.topology)
            results.append(self.cluster.run(*words, check=False))
            return bool(results[-1].returncode == 0)

        wait_until("the dead region is given up", succeeds)
        return str(results[-1].stdout)

    def test_jobs_of_interrupted_moves_stay_visible(self) -> None:
        survivor = self.lose_region_during(move)
        self.assertEqual(len(self.jobs_at(survivor)), JOBS)
        self.assertNotIn("repair", self.give_up_origin())
        self.assertEqual(len(self.jobs_at(survivor)), JOBS)

    def test_survivors_complete_interrupted_swaps(self) -> None:
        survivor = self.lose_region_during(swap)
        self.give_up_origin()
        wait_until("the survivors have all jobs", lambda: len(self.jobs_at(survivor)) == JOBS)

    def test_the_operator_hears_of_an_unfinished_repair_of_moves(self) -> None:
        self.cluster = self.enterContext(Cluster("eu,us", nodes=1, partitions=32, wan_delay="200ms",
                                                 outbox_bytes_max=1 << 20, memtable_bytes=4 << 20))
        origin, survivor = (self.enterContext(Client(self.cluster.port(node))) for node in ("eu-1", "us-1"))
        fill_queues(origin)
        wait_until("both regions have all jobs", lambda: len(self.jobs_at(survivor)) == JOBS)
        self.cluster.cut("eu", "us")
        for _ in range(50):
            move(origin)
        for number in range(600):
            insist(origin, "SET", f"noise:{number}", os.urandom(100_000))
        pid = self.cluster.processes()["eu-1"]["pid"]
        self.cluster.heal()
        wait_until("the repair has begun", lambda: insist(survivor, "DBSIZE") > QUEUES)
        os.kill(pid, signal.SIGKILL)
        self.assertIn("has not finished a repair", self.give_up_origin())


class Backlog(ClusterTest):
    def test_large_backlog_of_moves_drains(self) -> None:
        """The updates that wait for other partitions are several times as large as the receiver's queue."""
        self.cluster = self.enterContext(Cluster("eu,us", nodes=1))
        origin, other = (self.enterContext(Client(self.cluster.port(node))) for node in ("eu-1", "us-1"))
        names, value = [f"document:{number}" for number in range(1000)], os.urandom(40_000)

        def replace_documents(_client: int) -> None:
            with Client(self.cluster.port("eu-1")) as client:
                for _ in range(60):
                    chosen = random.sample(names, 3)
                    execute(client, [words for name in chosen for words in (["DEL", name], ["HSET", name, "v", value])])

        self.cluster.cut("eu", "us")
        with ThreadPoolExecutor(12) as pool:
            list(pool.map(replace_documents, range(12)))
        self.cluster.heal()
        wait_until("the backlog is empty", lambda: self.cluster.metrics("eu-1")["atoll_outbox_entries"] == 0)
        self.assertEqual(insist(other, "EXISTS", *names), insist(origin, "EXISTS", *names))


class PointInTime(FollowerTest):
    def test_every_restorable_time_holds_whole_transactions(self) -> None:
        self.begin(nodes=3, partitions=16)
        fill_queues(self.enterContext(Client(self.cluster.port("eu-1"))))
        self.follow()
        times = []
        with running(self.cluster, move, transfer) as await_steps:
            for _ in range(6):
                await_steps(100)
                times.append(self.restorable_after(now_ms() + 1))
        for time_ms in times:
            keys = self.export_at(time_ms)
            jobs = [job["value"] for (_, name), key in keys.items() if name.startswith("queue") for job in key["items"]]
            balances = [int(key["value"]) for (_, name), key in keys.items() if name.startswith("account")]
            self.assertEqual(sorted(jobs), sorted(f"job-{job}" for job in range(JOBS)))
            self.assertTrue(any(balances), json.dumps(balances))
            self.assertEqual(sum(balances), 0)


if __name__ == "__main__":
    main()
