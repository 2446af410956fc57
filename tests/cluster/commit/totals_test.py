#!/usr/bin/env python3
"""Transfers and queues across the groups of database 0 keep their totals, also while nodes are killed (rule 108).

The suite long makes 100 kills, adds a second region, and replaces a node. ATOLL_CLUSTER_ROUNDS sets the kills."""

import contextlib
import itertools
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Iterator, Sequence

from executing import Commands, execute

from cluster import LONG_RUN, Cluster, ClusterTest, insist, main, rounds, wait_until
from newcomer import Newcomer
from resp_client import Client, Error

BALANCE = 1000
WITHOUT_EFFECT = ("BUSY", "TIMEOUT", "UNAVAILABLE")
PAUSE_SECONDS, RECONNECT_SECONDS = 0.01, 0.05


class Interrupted(Exception):
    """A fault has left a request without its result."""

    def __init__(self, may_have_effect: bool) -> None:
        self.may_have_effect = may_have_effect


def result_of(reply: Any) -> Any:
    """Raises Interrupted for the errors that a fault may cause, and fails on all other errors."""
    replies = reply if isinstance(reply, list) else [reply]
    errors = [str(one).removeprefix("EXECABORT nothing was done: ") for one in replies if isinstance(one, Error)]
    if not errors:
        return reply
    assert len(errors) == len(replies), f"only some commands have failed: {reply}"
    assert all(error.startswith((*WITHOUT_EFFECT, "UNKNOWN")) for error in errors), reply
    raise Interrupted(any(error.startswith("UNKNOWN") for error in errors))


class Worker:
    """Repeats step() at any node. `done` counts the steps that have succeeded, and `unsure` those that may have."""

    def __init__(self) -> None:
        self.done = self.unsure = 0

    def step(self, client: Client) -> bool:
        raise NotImplementedError

    def run(self, ports: Sequence[int], ended: threading.Event) -> None:
        while not ended.wait(RECONNECT_SECONDS):
            with contextlib.suppress(ConnectionRefusedError), Client(random.choice(ports)) as client:
                try:
                    for _ in itertools.takewhile(lambda _: not ended.wait(PAUSE_SECONDS), range(50)):
                        self.done += self.step(client)
                except Interrupted as interruption:
                    self.unsure += interruption.may_have_effect
                except (ConnectionError, EOFError):
                    self.unsure += 1


class Auditor(Worker):
    """Reads numbers in one transaction, and checks their total."""

    def __init__(self, reads: Commands, total: int) -> None:
        super().__init__()
        self.reads, self.total = reads, total

    def step(self, client: Client) -> bool:
        numbers = [int(reply) for reply in result_of(execute(client, self.reads))]
        assert sum(numbers) == self.total, f"found the total {sum(numbers)}, expected {self.total}: {numbers}"
        return True


class Teller(Worker):
    """Moves amounts between accounts, and counts its transfers in a key of a further group."""

    def __init__(self, accounts: list[str], counter: str, watches: bool) -> None:
        super().__init__()
        self.accounts, self.counter, self.watches = accounts, counter, watches

    def step(self, client: Client) -> bool:
        (source, target), amount = random.sample(self.accounts, 2), random.randint(1, 99)
        writes = [["DECRBY", source, amount], ["INCRBY", target, amount]]
        if self.watches:  # These balances are set and not incremented, so a missed write changes the total, too.
            result_of(client.call("WATCH", source, target))
            writes = [["SET", key, int(result_of(client.call("GET", key))) + change]
                      for key, change in ((source, -amount), (target, amount))]
        replies = result_of(execute(client, [*writes, ["INCR", self.counter]]))
        if replies is not None:
            self.check_count(replies[-1] - 1)
        return replies is not None

    def check_count(self, count: int) -> None:
        assert self.done <= count <= self.done + self.unsure, \
            f"found {count} transfers in {self.counter}, expected {self.done} and at most {self.unsure} more"


class Mover(Worker):
    """Waits for a job in one list, and moves the job into another list."""

    def __init__(self, *words: object) -> None:
        super().__init__()
        self.words = words

    def step(self, client: Client) -> bool:
        return result_of(client.call(*self.words)) is not None


class Totals(ClusterTest):
    def start_cluster(self, regions: str = "eu") -> Client:
        self.cluster = self.enterContext(Cluster(regions, partitions=16))
        return self.connect("eu-1")

    def connect(self, node: str) -> Client:
        client = self.enterContext(Client(self.cluster.port(node)))
        insist(client, "DBSIZE")
        return client

    @contextlib.contextmanager
    def running(self, *workers: Worker) -> Iterator[None]:
        ports, ended = [self.cluster.port(node) for node in self.cluster.names("eu")], threading.Event()
        with ThreadPoolExecutor(len(workers)) as pool:
            self.runs = {worker: pool.submit(worker.run, ports, ended) for worker in workers}
            try:
                yield
            finally:
                ended.set()
        for run in self.runs.values():
            run.result()

    def await_progress(self, steps: int = 3) -> None:
        goals = {worker: worker.done + steps for worker in self.runs}

        def are_reached() -> bool:
            for run in self.runs.values():
                if run.done():
                    run.result()
            return all(worker.done >= goal for worker, goal in goals.items())

        wait_until("all workers make progress", are_reached)

    def kill_nodes(self, kills: int) -> None:
        """The rounds alternate between a failover, an immediate restart, and the loss of the quorum."""
        for count, awaits_failover in itertools.cycle([(1, True), (1, False), (2, False), (1, True), (3, False)]):
            nodes = random.sample(self.cluster.names("eu"), min(count, kills))
            if not nodes:
                return
            kills -= len(nodes)
            for node in nodes:
                self.cluster.kill(node)
            if awaits_failover:
                self.await_progress()
            self.cluster.dev("up")
            self.await_progress()

    def replace_node(self) -> None:
        fourth = self.enterContext(Newcomer(self.cluster))
        fourth.leave_out("eu-3")  # Each partition thus gets a new replica.
        fourth.start()
        wait_until("eu-4 waits for its file", lambda: "The nodes will take this file: " in fourth.plan())
        fourth.topology("apply", fourth.file)
        self.await_progress()

    def open_accounts(self, client: Client, count: int) -> tuple[list[str], Auditor]:
        accounts = [f"account:{number}" for number in range(count)]
        self.assertEqual(insist(client, "MSET", *(word for key in accounts for word in (key, BALANCE))), "OK")
        return accounts, Auditor([["GET", key] for key in accounts], count * BALANCE)

    def test_a_reader_never_sees_half_of_a_transfer(self) -> None:
        accounts, auditor = self.open_accounts(self.start_cluster(), 2)
        with self.running(auditor, *(Teller(accounts, f"count:{number}", False) for number in range(3))):
            self.await_progress(100)

    def test_transfers_keep_the_total_of_100_accounts_through_kills(self) -> None:
        accounts, auditor = self.open_accounts(self.start_cluster("eu,us" if LONG_RUN else "eu"), 100)
        tellers = [Teller(accounts, f"count:{number}", watches=number % 2 == 0) for number in range(6)]
        with self.running(auditor, *tellers):
            self.await_progress()
            self.kill_nodes(rounds(100 if LONG_RUN else 4))
            if LONG_RUN:
                self.replace_node()
        print(f"{sum(one.done for one in tellers)} transfers, {sum(one.unsure for one in tellers)} interrupted "
              f"transfers, {auditor.done} audits", flush=True)
        client, keys = self.connect("eu-1"), accounts + [teller.counter for teller in tellers]
        self.assertEqual(sum(map(int, insist(client, "MGET", *accounts))), auditor.total)
        for teller in tellers:
            teller.check_count(int(insist(client, "GET", teller.counter)))
        for other in (self.connect(region + "-2") for region in self.cluster.regions):
            wait_until("the region has all transfers", lambda: other.call("MGET", *keys) == client.call("MGET", *keys))
            self.assertEqual(sorted(insist(other, "KEYS", "*")), sorted(key.encode() for key in keys))

    def test_a_reliable_queue_has_each_job_in_exactly_one_list(self) -> None:
        client, jobs = self.start_cluster(), [b"job%d" % number for number in range(2)]
        lists = ["waiting", "active:0", "active:1", "active:2"]
        self.assertEqual(client.call("RPUSH", "waiting", *jobs), len(jobs))
        # There are fewer jobs than workers, so most moves have to wait for an earlier move.
        takers = [Mover("BLMOVE", "waiting", active, "LEFT", "RIGHT", 1) for active in lists[1:]]
        returners = [Mover("BRPOPLPUSH", active, "waiting", 1) for active in lists[1:]]
        reads = [["LRANGE", key, 0, -1] for key in lists]
        with self.running(Auditor([["LLEN", key] for key in lists], len(jobs)), *takers, *returners):
            self.await_progress(20)
            self.kill_nodes(7 if LONG_RUN else 1)
        self.assertEqual(sorted(itertools.chain(*result_of(execute(self.connect("eu-1"), reads)))), jobs)


if __name__ == "__main__":
    main()
