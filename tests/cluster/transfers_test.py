#!/usr/bin/env python3
"""Transfers between the accounts of one group keep their sum for the readers of all regions, while coordinators are
killed, a region catches up by a sync, and the ring changes (G15)."""

import json
import random
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import LONG_RUN, Cluster, ClusterTest, insist, main, timed_out, wait_until
from newcomer import Newcomer
from resp_client import Client, Error

ACCOUNTS, BALANCE = 32, 1000  # With few accounts, the scripts would let nearly every WATCH fail.
# Balances are set and not incremented, so transfers that arrive out of order change the sum, too.
TRANSFER = """
local from, to = redis.call('GET', KEYS[1]), redis.call('GET', ARGV[1])
redis.call('SET', KEYS[1], from - ARGV[2])
for i = 1, tonumber(ARGV[3]) do end
redis.call('SET', ARGV[1], to + ARGV[2])
return redis.call('INCR', ARGV[4])"""
AUDIT = "local all = {} for i, key in ipairs(ARGV) do all[i] = redis.call('GET', key) end return all"
LOOPS_THAT_PAUSE = 1200000


class Interrupted(Exception):
    """A fault has left a request without its result."""


def ask(client, *words):
    reply = client.call(*words)
    for one in reply if isinstance(reply, list) else [reply]:
        if isinstance(one, Error):
            raise Interrupted if timed_out(one) or one.args[0].startswith("BUSY") else one
    return reply


class Bank:
    """The accounts of one group. Each writer also counts its transfers in a key of that group."""

    def __init__(self, database, prefix):
        self.database, self.prefix = database, prefix
        self.accounts = [prefix + str(i) for i in range(ACCOUNTS)]

    def by_script(self, client, counter):
        source, target = random.sample(self.accounts, 2)
        loops = LOOPS_THAT_PAUSE if random.random() < 0.03 else 0
        return ask(client, "EVAL", TRANSFER, 1, source, target, random.randint(1, 99), loops, counter)

    def by_transaction(self, client, counter):
        pair, amount = random.sample(self.accounts, 2), random.randint(1, 99)
        ask(client, "WATCH", *pair)
        source, target = [int(ask(client, "GET", key)) for key in pair]
        ask(client, "MULTI")
        ask(client, "SET", pair[0], source - amount)
        ask(client, "SET", pair[1], target + amount)
        ask(client, "INCR", counter)
        replies = ask(client, "EXEC")
        return replies and replies[-1]

    def audit(self, client, _):
        balances = ask(client, *random.choice([["MGET"], ["EVAL_RO", AUDIT, 0]]), *self.accounts)
        assert sum(map(int, balances)) == ACCOUNTS * BALANCE, "the sum has changed: {}".format(balances)
        return balances


class Worker:
    """Repeats one action of a bank in one region, and counts how often its result has changed."""

    def __init__(self, bank, action, region, number):
        self.bank, self.action, self.region = bank, action, region
        self.counter = "{}count{}".format(bank.prefix, number)
        self.changes, self.interruptions, self.latest, self.running = 0, 0, 0, True

    def run(self, cluster):
        while self.running:
            try:
                with Client(cluster.port(random.choice(cluster.names(self.region)))) as client:
                    ask(client, "SELECT", self.bank.database)
                    while self.running:
                        self.note(self.action(self.bank, client, self.counter))
                        time.sleep(0.003)
            except (Interrupted, ConnectionError, EOFError):
                self.interruptions += 1
                time.sleep(0.05)

    def note(self, result):
        if result is None:
            return
        if isinstance(result, int):
            assert 1 <= result - self.latest <= 1 + self.interruptions, \
                "a transfer is lost or doubled: number {} follows {}".format(result, self.latest)
        self.changes += result != self.latest
        self.latest, self.interruptions = result, 0


class Transfers(ClusterTest):
    def call(self, node, bank, *words):
        with Client(self.cluster.port(node)) as client:
            ask(client, "SELECT", bank.database)
            return insist(client, *words)

    def await_equal_regions(self, bank):
        wait_until("both regions have the same balances", lambda: self.call(
            "eu-1", bank, "MGET", *bank.accounts) == self.call("us-1", bank, "MGET", *bank.accounts))

    def await_progress(self, regions=("eu", "us")):
        goals = {worker: worker.changes + 10 for worker in self.workers if worker.region in regions}

        def are_reached():
            for run in self.runs:
                if run.done():
                    run.result()
            return all(worker.changes >= goal for worker, goal in goals.items())

        wait_until("transfers go on in " + " and ".join(regions), are_reached)

    def kill_coordinators(self, bank, regions):
        found = {}

        def are_known():
            report = self.cluster.atoll("inspect", bank.accounts[0], "--database", str(bank.database), "--json",
                                        check=False)
            for replica in json.loads(report)["replicas"]:
                if replica.get("coordinator") == replica["node"]:
                    found[replica["node"].split("-")[0]] = replica["node"]
            return set(regions) <= set(found)

        wait_until("the coordinators are known", are_known)
        for region in regions:
            self.cluster.kill(found[region])
        self.await_progress()
        for region in regions:
            self.cluster.start(found[region])
        self.await_progress()

    def count_syncs(self):
        links = [self.cluster.status(node)["regions"]["us"] for node in self.cluster.names("eu")]
        return sum(link["exchanges"] for link in links)

    def cut_until_sync_is_needed(self, bank):
        syncs = self.count_syncs()
        self.cluster.cut("eu", "us")
        self.await_progress(["eu"])
        for i in range(48):  # The backlog loses its oldest updates in log segments of 16 MiB.
            self.call("eu-1", bank, "SET", "{}filler{}".format(bank.prefix, i % 8), random.randbytes(1 << 20))
        self.await_progress(["eu"])
        self.cluster.heal()
        self.await_progress()
        self.assertGreater(self.count_syncs(), syncs)

    def replace_node(self):
        with Newcomer(self.cluster) as fourth:
            fourth.leave_out("eu-3")  # Each partition thus gets a new replica.
            fourth.start()
            wait_until("eu-4 waits for its file", lambda: "The nodes will take this file: " in fourth.plan())
            fourth.topology("apply", fourth.file)
            self.await_progress()
        self.await_progress()

    def run_faults(self, banks):
        self.await_progress()
        for bank in banks if LONG_RUN else banks[:1]:
            for regions in (["eu"], ["us"], ["eu", "us"]) if LONG_RUN else (["eu", "us"],):
                self.kill_coordinators(bank, regions)
            self.cut_until_sync_is_needed(bank)
        if LONG_RUN:
            self.replace_node()

    def test_faults_keep_the_sum(self):
        banks = [Bank(1, "account"), Bank(0, "{bank}")]
        roles = [(Bank.by_script, "eu"), (Bank.by_script, "eu"), (Bank.by_transaction, "eu"), (Bank.audit, "eu"),
                 (Bank.audit, "us")]
        self.workers = [Worker(bank, *role, number) for bank in banks for number, role in enumerate(roles)]
        with Cluster("eu,us", partitions=4, outbox_bytes_max=1 << 20, memtable_bytes=4 << 20) as self.cluster:
            for bank in banks:
                self.call("eu-1", bank, "MSET", *(word for key in bank.accounts for word in (key, BALANCE)))
                self.await_equal_regions(bank)
            with ThreadPoolExecutor(len(self.workers)) as pool:
                self.runs = [pool.submit(worker.run, self.cluster) for worker in self.workers]
                try:
                    self.run_faults(banks)
                finally:
                    for worker in self.workers:
                        worker.running = False
            for run in self.runs:
                run.result()
            for bank in banks:
                self.await_equal_regions(bank)


if __name__ == "__main__":
    main()
