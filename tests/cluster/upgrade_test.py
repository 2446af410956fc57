#!/usr/bin/env python3
"""Loaded clusters of the releases 0.3.0 to 0.7.0 are upgraded node by node, and no acknowledged write is lost (G14).

A release is built from the project's history, which takes minutes, and is kept in the folder ATOLL_RELEASE_DIR.
ATOLL_RELEASE (0.3.0) and ATOLL_RELEASE_0_4 to ATOLL_RELEASE_0_7 name the `atoll` of a build that exists already."""

import os
import random
import shutil
import subprocess
from pathlib import Path

from backups import pipeline
from cluster import ATOLL, Cluster, ClusterTest, insist, main, wait_until
from continuous_backup_test import FollowerTest, now_ms
from repair_test import are_equal, fill, writing
from resp_client import Client, Error
from string_oracle import KEY, Kind, append, increment, set_bit, set_range
from string_pairs_test import all_races, run_races
from string_races import await_cleanup, await_newest_format, await_second_region, losing_values, stored_pieces
from upgrade_programs import (Counting, Expiring, Program, Queueing, Ranking, Streaming, Transferring,
                              TransferringInTurn, await_progress)

RELEASE, RELEASE_0_4, RELEASE_0_5, RELEASE_0_6 = "4c28141", "6e10b7d8", "223cec8c", "ed3acfc3"
RELEASE_0_7 = "169c5052"
ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
COUNT_IN_SCRIPT = "return redis.call('hincrby', KEYS[1], 'n', 1)"
STORED = [(("SET", "string", "value", "EX", 100_000), ("GET", "string"), b"value"),
          (("INCRBY", "counter", 7), ("GET", "counter"), b"7"),
          (("SADD", "set", *range(2000)), ("SCARD", "set"), 2000),
          (("HSET", "hash", "a", 1, "b", 2), ("HLEN", "hash"), 2),
          (("SET", "large", "x" * 3_000_000), ("STRLEN", "large"), 3_000_000)]
# These keys begin like the hidden records of idempotency keys.
STORED += [(("SET", key, "mine"), ("GET", key), b"mine")
           for key in (b"\xffatoll:reply:" + rest for rest in (b"", b"0123456789abcdefkey", bytes(range(200, 220))))]
STORED_0_4 = [(("RPUSH", "list", *range(2000)), ("LINDEX", "list", -1), b"1999"),
              (("ZADD", "board", 2.5, "a", 1, "b"), ("ZRANGE", "board", 0, -1), [b"b", b"a"]),
              (("INCRBYFLOAT", "decimal", 0.25), ("GET", "decimal"), b"0.25")]
STORED_0_6 = [(("SETRANGE", "extents", 2_000_000, "end"), ("GETRANGE", "extents", -4, -1), b"\0end"),
              (("PFADD", "sketch", "a", "b", "c"), ("PFCOUNT", "sketch"), 3)]


def released_atoll():
    return os.environ.get("ATOLL_RELEASE") or build_release(RELEASE)


def build_release(commit, *options):
    """Returns the path of the release's `atoll`. The options go to Meson."""
    source = os.path.join(os.environ.get("ATOLL_RELEASE_DIR", os.path.join(ROOT, "build")), "release-" + commit)
    build = os.path.join(source, "build")
    if not os.path.exists(os.path.join(build, "build.ninja")):
        os.makedirs(source, exist_ok=True)
        archive = subprocess.run(["git", "-C", ROOT, "archive", commit], check=True, stdout=subprocess.PIPE).stdout
        subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
        # The releases were written for Debian's own GCC.
        subprocess.run(["meson", "setup", build, source, "-Dbatch=true", "-Dtests=false", *options], check=True,
                       env={**os.environ, "CXX": "/usr/bin/g++"})
    subprocess.run(["ninja", "-C", build, "atoll", "atolld"], check=True)
    return os.path.join(build, "atoll")


class Upgrade:
    """The upgrade from one release. A subclass names the release, its data format, and what to store beforehand."""

    cluster_options = []
    layout = {"regions": "eu,us"}
    order = ("us-1", "eu-1", "eu-2", "us-2", "us-3", "eu-3")

    def test_release_is_upgraded_node_by_node_under_load_g14(self):
        old = self.release()
        self.cluster = Cluster(**self.layout, program=old)
        self.cluster.placement += self.cluster_options
        with self.cluster:
            self.store()
            programs = [program for region in self.cluster.regions
                        for program in self.programs_in(region, self.ports_of(region))]
            try:
                with self.cluster.load() as load:
                    self.upgrade(old, load, programs)
                    self.end(programs)
                    load.finish()
            finally:
                self.end(programs)
            self.cluster.atoll("digest", "--wait", "60")
            self.check(programs)
            self.assertEqual(subprocess.check_output([old, "get", "string", "-t", self.cluster.topology]), b"value\n")
            self.refuse(old)
            self.check(programs)

    def store(self):
        with Client(self.cluster.port("eu-1")) as client:
            for database in (0, 5):
                client.call("SELECT", database)
                for write, _, _ in self.stored:
                    wait_until("the release takes " + write[0], lambda: not isinstance(client.call(*write), Error))

    def ports_of(self, region):
        return [self.cluster.port(node) for node in self.cluster.names(region)]

    def programs_in(self, region, ports):
        plain, script, block = (region + ":" + way for way in ("plain", "script", "transaction"))
        return [Counting(ports, plain, [("HINCRBY", plain, "n", 1)]),
                Counting(ports, script, [("EVAL", COUNT_IN_SCRIPT, 1, script)]),
                Counting(ports, block, [("MULTI",), ("HINCRBY", block, "n", 1), ("EXPIRE", block, 100_000), ("EXEC",)])]

    def upgrade(self, old, load, programs):
        def restart(node, program):
            self.cluster.program = program
            self.cluster.kill(node)
            self.cluster.start(node)
            load.wait(100)
            await_progress(programs)

        restart("eu-1", ATOLL)
        restart("eu-1", old)  # A node can go back until all nodes have been upgraded.
        for node in self.order[:-1]:
            restart(node, ATOLL)
        self.assertEqual(self.formats(), {self.format})
        self.await_last_node(self.order[-1])
        restart(self.order[-1], ATOLL)
        wait_until("all nodes have a newer format", lambda: min(self.formats()) > self.format)
        restart("us-1", ATOLL)

    def await_last_node(self, node):
        wait_until("the status names the older node", lambda: self.cluster.status("us-1")["older_nodes"] == [node])

    def formats(self):
        found = set()
        for node in self.cluster.names():
            with open(os.path.join(self.cluster.node_dir(node), "identity")) as identity:
                found.update(int(line.split()[1]) for line in identity if line.startswith("format "))
        return found

    @staticmethod
    def end(programs):
        for program in programs:
            program.ending.set()
            program.join()

    def check(self, programs):
        for node in self.cluster.names():
            with Client(self.cluster.port(node)) as client:
                for program in programs:
                    self.assertEqual(program.errors, set(), program.key)
                    program.check(self, client)
                for database in (0, 5):
                    client.call("SELECT", database)
                    for _, read, value in self.stored:
                        self.assertEqual(client.call(*read), value, (node, read))
                    self.assertGreater(client.call("TTL", "string"), 90_000)

    def refuse(self, old):
        """The release cannot come back, with the upgraded data or with an empty directory."""
        self.cluster.kill("us-2")
        directory = self.cluster.node_dir("us-2")
        command = [old + "d", "--topology", self.cluster.topology, "--node", "us-2", "--data", directory]
        self.assertEqual(subprocess.run(command, capture_output=True, timeout=60).returncode, 3)
        for name in set(os.listdir(directory)) - {"node.key"}:
            path = os.path.join(directory, name)
            (shutil.rmtree if os.path.isdir(path) else os.remove)(path)
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
            try:
                wait_until("the status names the node",
                           lambda: "upgrade and restart them: us-2" in self.cluster.atoll("status", check=False))
                self.check_refused(process)
            finally:
                process.kill()
        self.cluster.start("us-2")
        self.cluster.atoll("digest", "--wait", "60")


def programs_of_0_4(region, ports):
    return [Queueing(ports, region + ":queue"),
            Ranking(ports, region + ":board"),
            Expiring(ports, region + ":session", ttl=5, in_transaction=True),
            Expiring(ports, region + ":plain session", ttl=2, in_transaction=False),
            Expiring(ports, region + ":window", ttl=0.3, in_transaction=True, rests_after=10),
            Expiring(ports, region + ":plain window", ttl=0.3, in_transaction=False, rests_after=10)]


class From03(Upgrade, ClusterTest):
    format, stored = 3, STORED

    def release(self):
        return released_atoll()

    def check_refused(self, process):
        self.assertEqual(self.cluster.status("us-2")["standing"], "joining")


class From04(Upgrade, ClusterTest):
    format, stored = 7, STORED + STORED_0_4

    def release(self):
        return os.environ.get("ATOLL_RELEASE_0_4") or build_release(RELEASE_0_4)

    def check_refused(self, process):
        self.assertIn("version 0.4.0 reads formats up to 7: install version", process.communicate(timeout=60)[1])

    def programs_in(self, region, ports):
        return super().programs_in(region, ports) + programs_of_0_4(region, ports)

    def test_transaction_that_combines_keys_in_a_mixed_region_is_never_torn_g14(self):
        with Cluster(regions="eu", program=self.release()) as cluster:
            cluster.program = ATOLL
            for upgraded in ("eu-1", "eu-2"):
                cluster.kill(upgraded)
                cluster.start(upgraded)
            for node in cluster.names():
                with self.subTest(node), Client(cluster.port(node)) as client:
                    for turn in range(30):
                        self.combine(client, "{}:{}:".format(node, turn), may_refuse=node != "eu-3")

    def combine(self, client, prefix, may_refuse):
        first, source, copy = (prefix + name for name in ("first", "source", "copy"))
        client.call("SADD", source, *range(20))
        self.assertEqual(client.call("SMOVE", source, copy, 0), 1)
        self.assertEqual(client.call("SUNIONSTORE", source, source, copy), 20)
        for command in (("MULTI",), ("SET", first, 1), ("ATOLL.QUORUM", 2, 2), ("SPOP", source, 5),
                        ("SUNIONSTORE", copy, source)):
            client.call(*command)
        reply = client.call("EXEC")
        is_refused = may_refuse and isinstance(reply, Error) and "finish the upgrade" in str(reply)
        found = [client.call("EXISTS", first), client.call("SCARD", source), client.call("SINTERCARD", 2, source, copy)]
        self.assertEqual(found, [0, 20, 1] if is_refused else [1, 15, 15], reply)


class From05(Upgrade, FollowerTest):
    """The cluster keeps users, and the release's own command takes a continuous backup throughout the upgrade."""

    format, stored = 14, STORED + STORED_0_4
    cluster_options = ["--feed-hours", "1", "--partitions", "32"]

    def release(self):
        return os.environ.get("ATOLL_RELEASE_0_5") or build_release(RELEASE_0_5)

    def command(self, cluster, *words):
        return [cluster.program, *super().command(cluster, *words)[1:]]

    def check_refused(self, process):
        self.assertIn("version 0.5.0 reads formats up to 14: install version", process.communicate(timeout=60)[1])

    def programs_in(self, region, ports):
        return [*super().programs_in(region, ports), *programs_of_0_4(region, ports),
                Streaming(ports, region + ":events")]

    def store(self):
        super().store()
        self.cluster.run("access", "init", "--cluster", "--open", "-t", self.cluster.topology)
        self.cluster.run("access", "add", "default", "--may", "users", "-t", self.cluster.topology,
                         "--as", os.path.join(self.cluster.node_dir("eu-1"), "node.key"))
        self.set_user("eu-1", "on >kept >first >second ~shop:* +@all")
        self.folder, self.metrics = Path(self.cluster.root, "backups"), Path(self.cluster.root, "backup.prom")
        self.follower = self.follow("--region", "eu")
        self.began_ms = self.restorable_after(now_ms())
        self.at_the_beginning = self.export_at(self.began_ms)

    def set_user(self, node, rules):
        with Client(self.cluster.port(node)) as client:
            self.assertEqual(client.call("ACL", "SETUSER", "shop", *rules.split()), "OK")

    def await_last_node(self, node):
        super().await_last_node(node)
        self.set_user(node, "<first")
        for name in self.cluster.names():
            with Client(self.cluster.port(name)) as client:
                for rule in ("-flushall", "-config"):
                    self.assertNotEqual(client.call("ACL", "SETUSER", "shop", rule), "OK")
                for rules in ("~* +@read", "reset +ping", "+@all -@admin -debug -publish -spublish"):
                    self.assertEqual(client.call("ACL", "SETUSER", "reader-" + name, *rules.split()), "OK")
        self.set_user("us-1", "<second >added")

    def check(self, programs):
        super().check(programs)
        for node in self.cluster.names():
            with Client(self.cluster.port(node)) as client:
                self.assertEqual([word for word in ("kept", "first", "second", "added")
                                  if client.call("AUTH", "shop", word) == "OK"], ["kept", "added"], node)
                self.assertIn("NOPERM", str(client.call("GET", "string")))
        self.assertIsNone(self.follower.poll())
        self.assert_follows()
        self.assert_same(self.export_at(self.began_ms), self.at_the_beginning)
        self.cluster.run("backup", "verify", str(self.folder))


class From06(Upgrade, ClusterTest):
    format, stored = 15, STORED + STORED_0_4 + STORED_0_6

    def release(self) -> str:
        return os.environ.get("ATOLL_RELEASE_0_6") or build_release(RELEASE_0_6)

    def check_refused(self, process: subprocess.Popen) -> None:
        self.assertIn("version 0.6.0 reads formats up to 15: install version", process.communicate(timeout=60)[1])

    def programs_in(self, region: str, ports: list[int]) -> list[Program]:
        transferring = TransferringInTurn if self.format < 16 else Transferring
        return [*super().programs_in(region, ports), *programs_of_0_4(region, ports),
                Streaming(ports, region + ":events"), transferring(ports, region + ":bank")]


class StretchedFrom06(From06):
    layout = {"sites": "eu,us,ap", "nodes": [2, 2, 1]}
    order = ("us-1", "eu-1", "ap-1", "us-2", "eu-2")


class From07(From06):
    format = 16

    def release(self) -> str:
        return os.environ.get("ATOLL_RELEASE_0_7") or build_release(RELEASE_0_7)

    def check_refused(self, process: subprocess.Popen) -> None:
        self.assertIn("version 0.7.0 reads formats up to 16: install version", process.communicate(timeout=60)[1])


class StretchedFrom07(From07):
    layout, order = StretchedFrom06.layout, StretchedFrom06.order


class ReturnFrom07(ClusterTest):
    """The release ignores a request to relay the writes of a dead region (rule 109)."""

    def is_ready(self, node: str) -> bool:
        with Client(self.cluster.port(node)) as client:
            return b"ready:1" in client.call("INFO", "replication")

    def test_a_returning_region_awaits_no_relay_from_a_partly_upgraded_region(self) -> None:
        release = os.environ.get("ATOLL_RELEASE_0_7") or build_release(RELEASE_0_7)
        self.cluster = self.enterContext(Cluster(partitions=8, program=release))
        self.cluster.program = ATOLL
        for node in (*self.cluster.names("eu"), "ap-1", "ap-2"):
            self.cluster.kill(node)
            self.cluster.start(node)
            wait_until(f"{node} is ready", lambda: self.is_ready(node))
        self.cluster.kill("eu")
        self.cluster.kill("us")
        keys = [f"order:{number}" for number in range(50)]
        with Client(self.cluster.port("ap-1")) as ap:
            for key in keys:
                self.assertEqual(insist(ap, "SET", key, "paid"), "OK")
        self.cluster.start("eu")
        wait_until("eu has returned", lambda: self.is_ready("eu-1"))
        with Client(self.cluster.port("eu-1")) as eu:
            self.assertEqual(insist(eu, "EXISTS", *keys), len(keys))
        for node in self.cluster.names("eu"):  # Only the node that gives up first logs the warning.
            log = Path(self.cluster.node_dir(node), "log.txt").read_text()
            self.assertFalse("has not caught up within return_wait_s" in log, node)


class RepairFrom07(ClusterTest):
    """The second pull of a recovery consists of deltas (rule 114), also if the release receives it."""

    def test_a_node_of_the_release_refills_from_upgraded_nodes_g14(self) -> None:
        release = os.environ.get("ATOLL_RELEASE_0_7") or build_release(RELEASE_0_7)
        cluster = self.cluster = self.enterContext(Cluster("eu", 3, partitions=2, program=release))
        fill(cluster.port("eu-1"))
        cluster.program = ATOLL
        for node in "eu-1", "eu-2":
            cluster.kill(node)
            cluster.start(node)
        cluster.kill("eu-3")
        cluster.wipe("eu-3")
        cluster.program = release
        with writing(cluster.port("eu-1")):
            cluster.start("eu-3")
            wait_until("eu-3 votes", lambda: cluster.status("eu-3")["standing"] == "vote")
        wait_until("the replicas are equal", lambda: are_equal(cluster))
        self.assertEqual(cluster.status("eu-3")["data_format_max"], 16)


class StringsFrom06(ClusterTest):
    """The release merges every pair of commands on strings. A stopped region makes it keep the deleted pieces, too."""

    def connect(self, node: str) -> Client:
        client = self.enterContext(Client(self.cluster.port(node)))
        insist(client, "DBSIZE")
        return client

    def upgrade(self, node: str) -> Client:
        self.cluster.program = ATOLL
        self.cluster.kill(node)
        self.cluster.start(node)
        return self.connect(node)

    def check(self, *clients: Client) -> None:
        for client in clients:
            found = pipeline(client, [("GET", key) for key in self.values])
            self.assertEqual([key for key, value in zip(self.values, found) if value != self.values[key]][:20], [])
            listed = set(losing_values(client, is_complete=False))
            self.assertEqual(sorted(self.listed_by_both - listed | listed - self.listed_by_any)[:20], [])

    def change(self, client: Client, keys: list[str]) -> None:
        commands = [append(b"more"), set_bit(3), set_range(1020, b"changed"), increment(16, 8184), set_bit(0, 0),
                    set_range(14_000, b"far"), append(b"long" * 600)]
        lines = []
        for key in keys:
            command = self.dice.choice(commands)
            lines += [[key if word == KEY else word for word in line] for line in command.lines]
            self.values[key] = command.apply(self.values[key])
        pipeline(client, lines)
        await_second_region(client)

    def test_strings_read_the_same_and_can_be_changed_throughout_g14(self) -> None:
        release = os.environ.get("ATOLL_RELEASE_0_6") or build_release(RELEASE_0_6)
        # Only the release lists equal values as a conflict.
        races = [race for race in all_races() if {race.earlier.kind, race.later.kind} != {Kind.INCREMENT}]
        self.cluster = self.enterContext(Cluster(regions="eu,us,ap", nodes=1, partitions=4, program=release))
        self.dice, keys = random.Random(1), [race.key for race in races]
        eu, us = self.connect("eu-1"), self.connect("us-1")
        for client in (eu, us):
            wait_until("the release stores pieces", lambda: client.call("SETBIT", "probe", 1 << 30, 0) == 0)
        run_races(self.cluster, [eu, us], races)
        self.values = dict(zip(keys, pipeline(eu, [("GET", key) for key in keys])))
        # The release lists a few losses in only one region.
        in_eu, in_us = (set(losing_values(client, is_complete=False)) for client in (eu, us))
        self.listed_by_both, self.listed_by_any = in_eu & in_us, in_eu | in_us
        deleted = [key for key in keys if self.values[key] is None]
        self.assertTrue(self.listed_by_both and stored_pieces(self.cluster, deleted[-1]))

        eu = self.upgrade("eu-1")
        self.check(eu)
        for client in (eu, us, eu):
            self.change(client, keys[::3])
        self.check(eu, us)
        us = self.upgrade("us-1")
        self.cluster.start("ap")
        await_newest_format(self.cluster)
        self.cluster.atoll("digest", "--wait", "200")
        for key in deleted:
            wait_until(f"{key} is collected", lambda: self.values[key] or not stored_pieces(self.cluster, key))
        self.check(us)
        for client in (us, eu):
            self.change(client, keys)
            self.cluster.atoll("digest", "--wait", "200")
            self.check(client)
        await_cleanup(self.cluster, keys[::11])
        self.check(self.connect("ap-1"))


if __name__ == "__main__":
    main()
