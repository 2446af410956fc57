#!/usr/bin/env python3
"""Streams: their commands against Valkey, consumers while coordinators die, and consumer groups over real cuts
between three regions."""

import json
import os
import random
import shlex
import tempfile
from concurrent.futures import ThreadPoolExecutor

from cluster import ATOLL, LONG_RUN, Cluster, ClusterTest, SharedClusterTest, insist, long_only, main, wait_until
from limited_users import Users
from redis_server import await_blocked, compare_with_redis
from resp_client import Client
from stream_commands import LISTED, RandomCommands, comparable_after_removals, without_times
from upgrade_test import released_atoll

ROUNDS = int(os.environ.get("ATOLL_RESP_ROUNDS", "4000" if LONG_RUN else "200"))
SEED = int(os.environ.get("ATOLL_RESP_SEED", "1"))


def connect(test, cluster, node):
    client = test.enterContext(Client(cluster.port(node)))
    test.assertEqual(insist(client, "XLEN", "nothing"), 0)
    return client


def values(entries):
    return [fields[1].decode() for _, fields in entries]


def deliver(client, key, *options):
    reply = client.call("XREADGROUP", "GROUP", "g", "c", *options, "STREAMS", key, ">")
    return reply[0][1] if reply else []


class OneRegion(SharedClusterTest):
    regions, nodes = "eu", 1

    def compare(self, protocol, database, pipelines, normalize=without_times):
        own = connect(self, self.cluster, "eu-1")
        compare_with_redis(own, [["HELLO", protocol], ["FLUSHALL"], ["SELECT", database]], pipelines, normalize)

    def test_listed_commands_agree_with_redis(self):
        for protocol in (2, 3):
            self.compare(protocol, 0, [[shlex.split(line)] for line in LISTED.strip().split("\n")])

    def test_random_commands_agree_with_redis(self):
        draw = RandomCommands(random.Random(SEED))
        for protocol, database in ((2, 0), (3, 1)):
            self.compare(protocol, database, [draw.next() for _ in range(ROUNDS)], comparable_after_removals)

    def test_the_lag_counts_the_entries_that_a_group_will_get(self):
        client, dice = connect(self, self.cluster, "eu-1"), random.Random(SEED)
        client.call("XGROUP", "CREATE", "capped", "g", 0, "MKSTREAM")
        for _ in range(ROUNDS // 2):
            if dice.random() < 0.7:
                client.call("XADD", "capped", "MAXLEN", dice.choice([0, 2, 5, 5]), "*", "f", "v")
            else:
                deliver(client, "capped", "COUNT", dice.choice([1, 9]))
            *_, last, _, _, _, lag = client.call("XINFO", "GROUPS", "capped")[0]
            self.assertEqual(lag, len(client.call("XRANGE", "capped", b"(" + last, "+")))

    def test_a_long_stream_is_read_and_removed_in_portions(self):
        additions = [[["XADD", "x", f"{ms}-{seq}", "f", seq] for seq in range(500)] for ms in range(1, 22)]
        self.compare(2, 0, additions + [[line.split()] for line in (
            "XRANGE x - +", "XREVRANGE x 20 2 COUNT 5000", "XREAD STREAMS none x 0 9", "XREAD BLOCK 1 STREAMS x 9",
            "XGROUP CREATE x g 0", *(f"XREADGROUP GROUP g {name} COUNT 2100 STREAMS x >" for name in "abab"),
            "XPENDING x g", "XPENDING x g - + 9000 b", "XGROUP DELCONSUMER x g a", "XGROUP DESTROY x g",
            "XGROUP CREATE x g 0", "XREADGROUP GROUP g a COUNT 4097 STREAMS x >", "XREADGROUP GROUP g a STREAMS x 0",
            "XREADGROUP GROUP g a NOACK STREAMS x >", "XTRIM x MAXLEN 3", "XINFO STREAM x FULL")])

    @long_only
    def test_the_exact_trim_of_an_addition_is_complete_or_refused(self):
        client = connect(self, self.cluster, "eu-1")
        fill = "for i = 1, 1000 do redis.call('XADD', KEYS[1], ARGV[1], 'f', i) end"
        for ms in range(1, 102):
            client.call("EVAL", fill, 1, "t", f"{ms}-*")
        for trim in (["MAXLEN", 1000], ["MINID", "101-1"]):
            self.assertRegex(str(client.call("XADD", "t", *trim, 200, "f", "v")), "^TOOLARGE")
        self.assertEqual(client.call("XADD", "t", "MAXLEN", 1001, 200, "f", "v"), b"200-0")
        self.assertEqual(client.call("XLEN", "t"), 1001)

    @long_only
    def test_a_blocking_reader_catches_up_with_more_than_one_reply_can_hold(self):
        client = connect(self, self.cluster, "eu-1")
        added, read = [client.call("XADD", "backlog", "*", "f", b"x" * 2**20) for _ in range(70)], [0]
        while reply := client.call("XREAD", "BLOCK", 1, "COUNT", 100, "STREAMS", "backlog", read[-1]):
            self.assertIsInstance(reply, list)
            read += [entry[0] for entry in reply[0][1]]
        self.assertEqual(read[1:], added)

    def test_a_stream_begins_again_after_it_was_deleted_or_has_expired(self):
        client = connect(self, self.cluster, "eu-1")
        for ending in (["DEL", "again"], ["PEXPIRE", "again", 1], ["DEL", "again"]):
            self.assertEqual(client.call("XGROUP", "CREATE", "again", "g", "$", "MKSTREAM"), "OK")
            client.call("EVAL", "for i = 1, 1100 do redis.call('XADD', KEYS[1], i, 'f', i) end", 1, "again")
            self.assertEqual(values(deliver(client, "again", "COUNT", 100))[-1], "100")
            self.assertEqual(values(client.call("XREVRANGE", "again", 7, 6)), ["7", "6"])
            self.assertEqual(client.call("XPENDING", "again", "g"), [100, b"1-0", b"100-0", [[b"c", b"100"]]])
            self.assertGreater(client.call("MEMORY", "USAGE", "again"), 11_000)
            client.call(*ending)
            wait_until("the key is gone", lambda: client.call("EXISTS", "again") == 0)

    def test_a_group_delivers_trimmed_entries_that_are_imported_again(self):
        client = connect(self, self.cluster, "eu-1")
        client.call("FLUSHALL")
        client.call("XGROUP", "CREATE", "back", "g", 0, "MKSTREAM")
        for value in "abc":
            client.call("XADD", "back", "*", "f", value)
        with tempfile.NamedTemporaryFile("w") as file:
            print(self.cluster.atoll("export"), file=file, flush=True)
            client.call("XTRIM", "back", "MAXLEN", 1)
            self.assertEqual(values(deliver(client, "back")), ["c"])
            self.cluster.atoll("import", file.name)
        self.assertEqual(client.call("XINFO", "GROUPS", "back")[0][-2:], [b"lag", 2])
        self.assertEqual([values(deliver(client, "back", "COUNT", 1)) for _ in range(3)], [["a"], ["b"], []])
        self.assertEqual(client.call("XINFO", "GROUPS", "back")[0][-4:], [b"entries-read", 3, b"lag", 0])

    def test_a_group_and_its_copy_deliver_entries_that_return_between_others(self):
        client = connect(self, self.cluster, "eu-1")
        client.call("FLUSHALL")
        client.call("XGROUP", "CREATE", "gap", "g", 0, "MKSTREAM")
        ids = [client.call("XADD", "gap", "*", "f", value) for value in "abcd"]
        with tempfile.NamedTemporaryFile("w") as file:
            print(self.cluster.atoll("export"), file=file, flush=True)
            client.call("XDEL", "gap", *ids[1:3])
            self.assertEqual(values(deliver(client, "gap")), ["a", "d"])
            self.cluster.atoll("import", file.name)
        client.call("EVAL", "for i = 1, 2 do redis.call('XADD', KEYS[1], '*', 'f', i) end", 1, "gap")
        client.call("COPY", "gap", "copy")
        self.assertEqual([values(deliver(client, "gap")) for _ in range(2)], [list("bc12"), []])
        self.assertEqual(values(deliver(client, "copy")), list("bcd12"))

    def test_a_group_keeps_its_position_in_a_stream_that_is_copied_in_several_pieces(self):
        client = connect(self, self.cluster, "eu-1")
        client.call("FLUSHALL")
        client.call("XGROUP", "CREATE", "big", "g", 0, "MKSTREAM")
        for _ in range(40):
            client.call("XADD", "big", "*", "f", "x" * 100_000)
        deliver(client, "big")
        client.call("XADD", "big", "*", "f", "new")
        with tempfile.NamedTemporaryFile("w") as file:
            print(self.cluster.atoll("export"), file=file, flush=True)
            client.call("RESTORE", "restored", 0, client.call("DUMP", "big"))
            client.call("RENAME", "big", "renamed")
            self.cluster.atoll("import", file.name)
        for key in ("big", "restored", "renamed"):
            self.assertEqual([value[:3] for value in values(deliver(client, key))], ["new"], key)

    def test_an_entry_wakes_all_plain_readers_and_one_consumer(self):
        client, *readers = (connect(self, self.cluster, "eu-1") for _ in range(5))
        client.call("XGROUP", "CREATE", "w", "g", "$", "MKSTREAM")
        reads = ["XREAD BLOCK 0 STREAMS none w $ $", "XREADGROUP GROUP g c BLOCK 0 STREAMS w >"]
        for blocked, line in enumerate(reads * 2):
            readers[blocked].send(*line.split())
            await_blocked(client, blocked + 1)
        client.call("XADD", "w", "*", "f", "job")
        self.assertEqual([values(reader.read()[0][1]) for reader in readers[:3]], [["job"]] * 3)
        client.call("DEL", "w")
        self.assertRegex(readers[3].read().args[0], "^NOGROUP No such key")

    def test_blocked_readers_get_the_last_entry_of_a_stream_that_is_deleted_at_once(self):
        client, *readers = (connect(self, self.cluster, "eu-1") for _ in range(3))
        for key in ("reply", "{tagged}reply"):
            client.call("XGROUP", "CREATE", key, "g", "$", "MKSTREAM")
            readers[0].send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", key, ">")
            readers[1].send("XREAD", "BLOCK", 0, "STREAMS", key, "$")
            await_blocked(client, 2)
            pipeline = ["XLEN", key], ["XADD", key, 1, "f", "end"], ["DEL", key]
            client.raw(b"".join(Client.encode(*words) for words in pipeline))
            self.assertEqual([client.read() for _ in range(3)], [0, b"1-0", 1])
            for reader in readers:
                self.assertEqual(reader.read(), [[key.encode(), [[b"1-0", [b"f", b"end"]]]]])


class Rights(ClusterTest):
    def test_a_reader_can_wait_but_not_consume_and_needs_the_right_to_each_stream(self):
        with Cluster(regions="eu", nodes=1, secure=True) as cluster:
            users = Users(cluster)
            users.add("app", "--write", "own*", "--read", "shared*")
            users.wait_for_reload()
            ops, app = (self.enterContext(users.redis(name)[0]) for name in ("ops", "app"))
            for database in (0, 1):
                for client in (ops, app):
                    client.call("SELECT", database)
                for key in ("own", "shared", "secret"):
                    insist(ops, "XGROUP", "CREATE", key, "g", 0, "MKSTREAM")
                    ops.call("XADD", key, 1, "f", key)
                for line in ("XREAD STREAMS own secret 0 0", "XINFO STREAM secret", "XGROUP DESTROY shared g",
                             "XREADGROUP GROUP g c STREAMS own shared > >", "XAUTOCLAIM shared g c 0 0",
                             "XREADGROUP GROUP streams own STREAMS secret >"):
                    self.assertRegex(app.call(*line.split()).args[0], "^NOPERM", line)
                self.assertEqual(values(deliver(app, "own")), ["own"])
                app.send("XREAD", "BLOCK", 0, "STREAMS", "shared", "own", 1, 1)
                await_blocked(ops, 1)
                ops.call("XADD", "shared", 2, "f", "news")
                self.assertEqual(values(app.read()[0][1]), ["news"])


class Failures(ClusterTest):
    def test_a_group_misses_no_entry_of_regions_that_are_cut_off_or_given_up(self):
        with Cluster(regions="eu,us,ap", nodes=1, partitions=8) as cluster:
            eu, us, ap, worker = (connect(self, cluster, region + "-1") for region in ("eu", "us", "ap", "eu"))
            for key in ("jobs", "reused", "twins"):
                eu.call("XGROUP", "CREATE", key, "g", "$", "MKSTREAM")
            eu.call("XADD", "reused", 9, "f", "old")
            cluster.atoll("digest", "--wait", "100")
            for pair in (("eu", "us"), ("eu", "ap"), ("us", "ap")):
                cluster.cut(*pair)
            for ms in (1, 2):
                for name, client in (("ap", ap), ("us", us), ("eu", eu)):
                    client.call("XADD", "jobs", f"{ms}-*", "f", f"{name}{ms}")
            eu.call("XADD", "jobs", "*", "f", "eu3")
            self.assertEqual(values(deliver(eu, "jobs", "NOACK")), ["eu1", "eu2", "eu3"])
            self.assertEqual(values(deliver(ap, "jobs")), ["ap1", "ap2"])
            self.assertEqual(values(deliver(us, "reused")), ["old"])
            for line in ("DEL reused", "XGROUP CREATE reused g 0 MKSTREAM", "XADD reused 1 f new", "SET hidden text"):
                eu.call(*line.split())
            us.call("XADD", "hidden", 1, "f", "behind")
            for name, client in (("eu", eu), ("us", us)):
                client.call("XADD", "twins", 1, "f", name)
                self.assertEqual(values(deliver(client, "twins")), [name])
            cluster.heal("eu", "ap")
            wait_until("the deliveries of ap arrive", lambda: eu.call("XPENDING", "jobs", "g")[0] == 2)
            worker.send("XREADGROUP", "GROUP", "g", "w", "BLOCK", 0, "COUNT", 1, "NOACK", "STREAMS", "jobs", ">")
            cluster.kill("ap")
            cluster.heal("eu", "us")
            self.assertEqual(values(worker.read()[0][1]), ["us1"])
            cluster.dev("remove", "ap", "--dead")
            cluster.atoll("digest", "--wait", "100")
            self.assertEqual(cluster.status("eu-1")["stream_entries_late"], 5)
            self.assertEqual(eu.call("XACK", "twins", "g", 1), 1)
            self.assertCountEqual(values(eu.call("XAUTOCLAIM", "twins", "g", "heir", 0, 0)[1]), ["eu", "us"])
            self.assertEqual(eu.call("XACK", "twins", "g", 1, 1, 1), 2)
            cluster.kill("us")
            cluster.start("us")
            us = connect(self, cluster, "us-1")
            ordered = "eu1 us1 ap1 eu2 us2 ap2 eu3".split()
            self.assertEqual(values(insist(us, "XRANGE", "jobs", "-", "+")), ordered)
            self.assertEqual(values(us.call("XREVRANGE", "jobs", "+", "-")), ordered[::-1])
            self.assertEqual(us.call("XINFO", "GROUPS", "jobs")[0][-2:], [b"lag", 1])
            self.assertEqual(values(us.call("XAUTOCLAIM", "jobs", "g", "heir", 0, 0)[1]), ["ap1", "ap2"])
            self.assertEqual(values(deliver(us, "jobs")), ["us2"])
            self.assertEqual(values(deliver(eu, "reused")), ["new"])
            self.assertEqual(eu.call("XAUTOCLAIM", "reused", "g", "heir", 0, 0)[2], [b"9-0"])
            self.assertEqual(json.loads(cluster.atoll("conflicts", "--json", "--region", "eu"))["key"], "hidden")
            eu.call("DEL", "hidden")
            lost = json.loads(cluster.atoll("conflicts", "--json", "--region", "eu"))
            self.assertEqual(eu.call("ATOLL.CONFLICTS", "RESTORE", lost["id"]), 1)
            self.assertEqual(values(eu.call("XRANGE", "hidden", "-", "+")), ["behind"])

    @long_only
    def test_entries_that_two_regions_restore_under_one_id_are_conflicts(self):
        with Cluster(regions="eu,us", nodes=1, partitions=8) as cluster:
            eu, us = (connect(self, cluster, region + "-1") for region in ("eu", "us"))
            cluster.cut("eu", "us")
            for name, client in (("eu", eu), ("us", us)):
                for ms, value in enumerate((name + "1", name + "2", "same"), 1):
                    client.call("XADD", name, ms, "f", value)
                client.call("RESTORE", "both", 0, client.call("DUMP", name))
            cluster.heal()
            cluster.atoll("digest", "--wait", "100")
            eu.call("XGROUP", "CREATE", "both", "g", 0)
            delivered = values(deliver(eu, "both"))
            self.assertEqual(cluster.atoll("export").count('"hidden"'), 2)
            self.assertEqual(eu.call("XDEL", "both", 1), 1)
            for line in cluster.atoll("conflicts", "--json", "--region", "eu").splitlines():
                found = json.loads(line)
                resolve = ["conflicts", "resolve", "both", "--field", found["field"], "-t", cluster.topology]
                self.assertIn("atoll conflicts restore", cluster.run(*resolve, check=False).stderr)
                self.assertEqual(eu.call("ATOLL.CONFLICTS", "RESTORE", found["id"]), 1)
            self.assertCountEqual(delivered + values(deliver(eu, "both")), ["eu1", "us1", "eu2", "us2", "same"])
            cluster.atoll("digest", "--wait", "100")
            self.assertEqual((us.call("XLEN", "both"), cluster.atoll("conflicts", "--json")), (4, ""))

    @long_only
    def test_each_entry_is_added_and_delivered_once_while_coordinators_die(self):
        keys = [f"jobs{number}" for number in range(6)]
        with Cluster(regions="eu", nodes=3, partitions=8) as cluster, ThreadPoolExecutor(2 * len(keys)) as pool:
            running, added, delivered = True, {key: [] for key in keys}, {key: [] for key in keys}

            def produce(client, key):
                while running:
                    added[key].append(client.call("XADD", key, "*", "f", "job"))

            def work(client, key):
                while (entries := deliver(client, key, "BLOCK", 500)) or running:
                    delivered[key] += [entry[0] for entry in entries]

            first = connect(self, cluster, "eu-1")
            for key in keys:
                insist(first, "XGROUP", "CREATE", key, "g", 0, "MKSTREAM")
            clients = [pool.submit(step, connect(self, cluster, "eu-1"), key)
                       for key in keys for step in (produce, work)]
            try:
                for node in ("eu-2", "eu-3"):
                    for change in (cluster.kill, cluster.start):
                        change(node)
                        goals = {key: len(delivered[key]) + 50 for key in keys}
                        wait_until("workers get jobs", lambda: all(len(delivered[key]) > goals[key] for key in keys))
            finally:
                running = False
            for client in clients:
                client.result()
            for key in keys:
                work(first, key)
                self.assertEqual(delivered[key], added[key])

    @long_only
    def test_no_stream_is_written_until_every_node_can_read_it(self):
        script = "return redis.call('XADD', KEYS[1], '*', 'f', 'v')"
        writes = [["XADD", "x", "*", "f", "v"], ["EVAL", script, 1, "x"], ["XGROUP", "CREATE", "x", "g", 0, "MKSTREAM"]]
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
                for words in writes:
                    insist(eu, *words)
            cluster.atoll("digest", "--wait", "80")
            self.assertEqual(values(deliver(connect(self, cluster, "us-1"), "x")), ["v", "v"])


if __name__ == "__main__":
    main()
