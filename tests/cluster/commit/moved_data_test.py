#!/usr/bin/env python3
"""Data that moves between groups outlasts its region (rule 117), and a restore to a point in time holds whole
transactions (rule 118). The tests judge as an application would: every job exists, and the balances add up."""

import collections
import contextlib
import json
import os
import random
import signal
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Callable, Iterator

from executing import execute

from cluster import Cluster, ClusterTest, insist, main, wait_until
from continuous_backup_test import FollowerTest, now_ms
from resp_client import Client

QUEUES, JOBS, ACCOUNTS = 12, 240, 40
CLIENTS = 3  # Two clients of one node could share a commit, in which a queue both gains and loses jobs.
MAKERS = {
    "string": [["SET", "value"]],
    "counter": [["INCRBY", 5], ["INCRBY", 7]],
    "bitmap": [["SETBIT", 7, 1], ["SETBIT", 800_000, 1]],
    "appended": [["SET", "a" * 5000], ["APPEND", "b" * 3000], ["SETRANGE", 2000, "c"]],
    "set": [["SADD", *range(6000)]],
    "hash": [["HSET", "f1", "a", "f2", "b"], ["HINCRBY", "n", 3], ["HEXPIRE", 1800, "FIELDS", 1, "f1"]],
    "sorted": [["ZADD", 1, "a", 2, "b"], ["ZINCRBY", 5, "a"]],
    "list": [["RPUSH", *range(2500)]],
    "stream": [["XADD", "1-1", "f", "a"], ["XADD", "2-1", "f", "b"], ["XGROUP", "CREATE", "group", 0]],
}
READS = {"string": ["GET"], "set": ["SMEMBERS"], "hash": ["HVALS"], "zset": ["ZRANGE", 0, -1, "WITHSCORES"],
         "list": ["LRANGE", 0, -1], "stream": ["XRANGE", "-", "+"]}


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


class UnfinishedRepair(ClusterTest):
    """An outage overflows the backlog, so the other region needs syncs. The origin is destroyed as soon as some
    removals have arrived."""

    def begin(self, regions: str = "eu,us") -> None:
        self.cluster = self.enterContext(Cluster(regions, nodes=1, partitions=64, wan_delay="200ms",
                                                 outbox_bytes_max=1 << 20, memtable_bytes=4 << 20))
        self.origin, self.survivor = (self.connect(node) for node in ("eu-1", "us-1"))
        self.cluster.program = os.path.abspath(self.cluster.program)
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def connect(self, node: str) -> Client:
        return self.enterContext(Client(self.cluster.port(node)))

    def cut_when_replicated(self) -> None:
        wait_until("both regions have all data", lambda: self.cluster.metrics("eu-1")["atoll_outbox_entries"] == 0)
        for region in self.cluster.regions[1:]:
            self.cluster.cut("eu", region)

    def overflow_backlog(self, writer: Client) -> None:
        for number in range(600):
            insist(writer, "SET", f"noise:{number}", os.urandom(100_000))

    def destroy_origin_when(self, has_lost_data: Callable[[], bool], *healed_link: str) -> None:
        self.overflow_backlog(self.origin)
        pid = self.cluster.processes()["eu-1"]["pid"]
        self.cluster.heal(*healed_link)
        wait_until("the repair has removed moved data", has_lost_data)
        os.kill(pid, signal.SIGKILL)

    def give_up_origin(self, *options: str) -> str:
        words = ("region", "remove", "eu", "--dead", "--yes", "-t", self.cluster.topology, *options)
        results = []

        def succeeds() -> bool:
            with contextlib.chdir(self.folder):
                results.append(self.cluster.run(*words, check=False))
            return bool(results[-1].returncode == 0)

        wait_until("the dead region is given up", succeeds)
        return "".join(result.stdout + result.stderr for result in results)

    def content_of(self, name: str) -> object:
        kind = insist(self.survivor, "TYPE", name)
        if kind not in READS:
            return None
        command, *arguments = READS[kind]
        value = insist(self.survivor, command, name, *arguments)
        return (sorted(value) if command in ("SMEMBERS", "HVALS") else value,
                insist(self.survivor, "PEXPIRETIME", name),
                insist(self.survivor, "HPEXPIRETIME", name, "FIELDS", 1, "f1") if command == "HVALS" else None,
                insist(self.survivor, "XPENDING", name, "group") if command == "XRANGE" else None)

    def test_renamed_keys_of_every_type_outlast_the_repair(self) -> None:
        self.begin()
        names = []
        for copy in range(8):
            for kind, commands in MAKERS.items():
                names.append(f"{kind}:{copy}" + ("-long" * 200 if copy == 7 else ""))
                for command, *arguments in commands:
                    words = [command, arguments[0], names[-1], *arguments[1:]] if command == "XGROUP" else None
                    insist(self.origin, *(words or [command, names[-1], *arguments]))
                if kind == "stream":
                    insist(self.origin, "XREADGROUP", "GROUP", "group", "worker", "COUNT", 1, "STREAMS", names[-1], ">")
                if copy % 2 == 1:
                    insist(self.origin, "EXPIRE", names[-1], 3600)
            insist(self.origin, "SET", f"deleted:{copy}", "value")
        self.cut_when_replicated()
        before = {name: self.content_of(name) for name in names}
        for name in names:
            insist(self.origin, "RENAME", name, f"new:{name}")
        deleted = [f"deleted:{copy}" for copy in range(8)]
        insist(self.origin, "DEL", *deleted)

        def missing() -> list[str]:
            return [name for name in names if insist(self.survivor, "EXISTS", name, f"new:{name}") == 0]

        def removed_names() -> list[str]:
            return [name for name in names if insist(self.survivor, "EXISTS", name) == 0]

        self.destroy_origin_when(lambda: {name.split(":")[0] for name in removed_names()} == set(MAKERS))
        self.cluster.kill("us-1")
        self.cluster.start("us-1")
        self.survivor = self.connect("us-1")
        removed = removed_names()
        self.assertNotEqual(missing(), [])
        deletes_left = insist(self.survivor, "EXISTS", *deleted)
        self.assertIn("has not finished a repair", self.give_up_origin())
        self.assertEqual(missing(), [])
        for name in removed:
            with self.subTest(name[:20]):
                self.assertTrue(self.content_of(name) == before[name])
        self.assertLessEqual(insist(self.survivor, "EXISTS", *deleted), deletes_left)
        self.assertNotIn("set aside", self.cluster.run("status", "-t", self.cluster.topology, check=False).stdout)

    def test_moved_jobs_return_to_queues_that_are_in_use(self) -> None:
        self.begin()
        fill_queues(self.origin)
        self.cut_when_replicated()
        for job in range(JOBS):
            insist(self.origin, "LMOVE", queue(job % QUEUES), f"worker:{job}", "LEFT", "RIGHT")

        def jobs() -> set[bytes]:
            lists = [queue(number) for number in range(QUEUES)] + [f"worker:{job}" for job in range(JOBS)]
            return {job for name in lists for job in insist(self.survivor, "LRANGE", name, 0, -1)}

        self.destroy_origin_when(lambda: len(jobs()) < JOBS)
        for number in range(QUEUES):
            insist(self.survivor, "RPUSH", queue(number), "consumed", "later")
            insist(self.survivor, "LREM", queue(number), 1, "consumed")
        self.give_up_origin()
        self.assertEqual(jobs(), {f"job-{job}".encode() for job in range(JOBS)} | {b"later"})

    def test_overwritten_sources_are_saved(self) -> None:
        self.begin()
        names = [f"report:{number}" for number in range(40)]
        for name in names:
            insist(self.origin, "SET", name, f"old {name}")
        self.cut_when_replicated()
        for name in names:
            insist(self.origin, "RENAME", name, f"archive:{name}")
            insist(self.origin, "SET", name, "new")
        self.destroy_origin_when(lambda: b"new" in insist(self.survivor, "MGET", *names))
        overwritten = [name for name in names if insist(self.survivor, "GET", name) == b"new"]
        self.give_up_origin()
        saved = self.cluster.run("export", "--from", *map(str, self.folder.iterdir())).stdout
        for name in overwritten:
            self.assertEqual(insist(self.survivor, "GET", name), b"new")
            self.assertIn(f'"old {name}"', saved)

    def test_values_that_a_survivor_has_written_and_deleted_stay_deleted(self) -> None:
        self.begin("eu,us,ap")
        names = [f"report:{number}" for number in range(200)]
        for name in names:
            insist(self.origin, "SET", name, "old")
        self.cut_when_replicated()
        for name in names:
            insist(self.origin, "RENAME", name, f"archive:{name}")
        third = self.connect("ap-1")

        def removed() -> list[str]:
            return [name for name, value in zip(names, insist(third, "MGET", *names)) if value is None]

        # Only the third region gets syncs from the origin.
        self.cluster.cut("us", "ap")
        self.destroy_origin_when(lambda: len(removed()) >= 10, "eu", "ap")
        reused = removed()
        for name in reused:
            insist(third, "SET", name, "temporary")
        self.cluster.heal("us", "ap")
        wait_until("the values have arrived", lambda: set(insist(self.survivor, "MGET", *reused)) == {b"temporary"})
        # The deletes reach the second region by syncs, which pass the origin's moves on.
        self.cluster.cut("us", "ap")
        insist(third, "DEL", *reused)
        self.overflow_backlog(third)
        self.cluster.heal("us", "ap")
        self.assertIn("has not finished a repair", self.give_up_origin())
        self.assertNotIn(b"temporary", insist(self.survivor, "MGET", *reused))

    def test_a_complete_repair_leaves_no_copies(self) -> None:
        self.begin()
        fill_queues(self.origin)
        self.cut_when_replicated()
        for _ in range(50):
            move(self.origin)
        self.overflow_backlog(self.origin)

        def kept() -> bool:
            status = json.loads(self.cluster.run("status", "--json", "-t", self.cluster.topology, check=False).stdout)
            return '"has_copies": true' in json.dumps(status)

        self.cluster.heal()
        wait_until("the survivor keeps moved data", kept)
        wait_until("the survivor has dropped the copies", lambda: not kept())
        self.cluster.kill("eu-1")
        self.assertNotIn("moved data", self.give_up_origin())
        self.assertIn("No running node", self.cluster.run("region", "recover", "-t", self.cluster.topology).stdout)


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
