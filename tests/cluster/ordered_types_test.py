#!/usr/bin/env python3
"""Sorted sets, lists and decimal increments outside the Redis port, and together with other features.

http_test.py has their HTTP paths, and backup_test.py their way through a backup and an export."""

import hashlib
import json
import os
import subprocess
from pathlib import Path

from backups import BackupTest, content, ordered_kinds, write
from cluster import ATOLL, Cluster, main, wait_until
from http_node import Node
from resp_client import Client, Error
from upgrade_test import released_atoll

LIBRARY = os.environ.get("LIBRARY_ORDERED", "build/tests/cluster/library_ordered")
HTTP_OFFSET = 1000  # from a node's Redis port
USERS = """plain = "any"
[[user]]
name = "shop"
read = ["seen:*"]
write = ["own:*"]
secrets = ["password:{}"]
[[user]]
name = "default"
may = ["operate", "status"]
secrets = ["none"]
"""


def lines(*objects):
    return "".join(json.dumps(one) + "\n" for one in objects).encode()


class TwoRegions(BackupTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu,us", nodes=1, partitions=8))
        for node in cls.cluster.names():
            with Client(cls.cluster.port(node)) as client:
                wait_until("lists can be used", lambda: client.call("LLEN", "none") == 0)

    def setUp(self):
        self.cluster.heal()
        self.settle()
        self.eu(("FLUSHALL",))
        self.settle()

    def eu(self, *commands):
        return write(self.cluster, commands, "eu-1")

    def us(self, *commands):
        return write(self.cluster, commands, "us-1")

    def settle(self):
        self.cluster.atoll("digest", "--wait", "100")

    def concurrently(self, in_eu, in_us):
        """The writes of us are the later ones."""
        self.settle()
        self.cluster.cut("eu", "us")
        self.eu(*in_eu)
        self.us(*in_us)
        self.cluster.heal()
        self.settle()

    def everywhere(self, *commands):
        self.settle()
        replies = self.eu(*commands)
        self.assertEqual(self.us(*commands), replies)
        return replies

    def conflicts(self, *options):
        listed = self.cluster.atoll("conflicts", "--json", "--region", "eu", *options)
        return {one["key"]: one for one in map(json.loads, listed.splitlines())}

    def act(self, verb, *words):
        return self.cluster.run("conflicts", verb, "-t", self.cluster.topology, "--region", "eu", *words).stdout


class Doors(TwoRegions):
    def test_the_commands_in_a_shell(self):
        script = [("zadd z 1 a 2.5 b -3 '' +inf c", "4"), ("zincrby z -0.25 a", "0.75"), ("zscore z c", "inf"),
                  ("zscore z x", "(nil)"), ("zrank z b --reverse", "1"), ("zrange z 1 -2", "a\t0.75\nb\t2.5"),
                  ("zrange z --min '(0.75' --reverse --limit 1", "c\tinf"), ("zpopmin z", "\t-3"),
                  ("zpopmax z --json", '{"key":"z","outcome":"done","members":[{"member":"c","score":"inf"}]}'),
                  ("zadd z 1 x nan y", None), ("zrem z a x", "1"), ("zcard z", "1"),
                  ("rpush l a '[b]' a", "3"), ("lpush l ''", "4"), (r'lset l -1 "x\ny"', "OK"), ("lset l 9 x", None),
                  ("lrange l", "\na\n[b]\nx\\x0ay"), ("lindex l -2", "[b]"), ("lrem l 0 a", "1"),
                  ("ltrim l 0 -2", "1"), ("llen z", None), ("rpop l", "[b]"), ("llen l", "1"),
                  ("incrbyfloat n 0.1", "0.1"), ("incrbyfloat n 0.2", "0.3"), ("hincrbyfloat h f -1.5", "-1.5"),
                  ("keys --type zset", "z"), ("keys --type list", "l")]
        feed = "\n".join(["use eu", *(line for line, _ in script)]).encode()
        printed, complaints = self.atoll(self.cluster, "shell", feed=feed, status=1)
        self.assertEqual(printed.decode(), "".join(text + "\n" for _, text in script if text is not None), complaints)
        self.assertEqual(len(complaints.splitlines()), 3, complaints)
        self.assertEqual(self.atoll(self.cluster, "lpop", "none", status=1), (b"", ""))
        self.assertEqual(self.everywhere(("ZRANGE", "z", 0, -1), ("LRANGE", "l", 0, -1)), [[b"b"], [b""]])
        self.assertIn("member b, score 2.5", self.cluster.atoll("inspect", "z"))
        self.assertIn("1 items from left to right", self.cluster.atoll("inspect", "l"))

    def test_the_library(self):
        done = subprocess.run([LIBRARY, self.cluster.topology], capture_output=True, text=True, timeout=300)
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_conflicts_are_listed_restored_and_resolved(self):
        self.eu(("RPUSH", "restored item", "a", "b"), ("RPUSH", "kept item", "a"))

        def writes(n):
            return [("ZADD", "restored score", n, "m"), ("ZADD", "kept score", n, "m"), ("SET", "kept decimal", n),
                    ("ZINCRBY", "kept score", "0.25", "m"), ("INCRBYFLOAT", "kept decimal", "0.25"),
                    ("LSET", "restored item", 0, n), ("LSET", "kept item", 0, n)]

        self.concurrently([*writes(1), ("RPUSH", "mixed", "x")], [*writes(2), ("ZADD", "mixed", 1, "m")])
        found = self.conflicts()
        self.assertEqual({key: (one["type"], one["value"], one["shown"]) for key, one in found.items()}, {
            "restored score": ("score", "1", "2"), "kept score": ("score", "1", "2.5"), "mixed": ("list", "", ""),
            "kept decimal": ("string", "1", "2.5"), "restored item": ("item", "1", "2"),
            "kept item": ("item", "1", "2")})
        self.assertRegex(self.act("show", found["restored score"]["id"]), "member m\n\neu wrote the score 1")
        self.assertIn("us wrote a zset", self.act("show", found["mixed"]["id"]))
        self.act("restore", found["restored score"]["id"], "--yes")
        for key in ("restored item", "mixed"):
            self.assertEqual(self.eu(("ATOLL.CONFLICTS", "RESTORE", found[key]["id"])), [1])
        self.act("resolve", "kept score", "--field", "m", "--yes")
        http = Node(self.cluster.port("eu-1") + HTTP_OFFSET, [])
        for key in ("kept item", "kept decimal"):
            answer = http.call("POST", "/v1/conflicts/{}/resolve".format(found[key]["id"]))
            self.assertEqual(answer.status, 204, answer.body)
        self.assertEqual(self.everywhere(("ZSCORE", "restored score", "m"), ("ZSCORE", "kept score", "m"),
                                         ("GET", "kept decimal"), ("LRANGE", "restored item", 0, -1),
                                         ("LRANGE", "kept item", 0, -1), ("LRANGE", "mixed", 0, -1)),
                         [b"1", b"2.5", b"2.5", [b"1", b"b"], [b"2"], [b"x"]])
        self.assertEqual(self.conflicts("--open"), {})

    def test_an_import_completes_its_own_list_and_keeps_any_other(self):
        items = [str(n % 7) for n in range(1200)]
        self.eu(("RPUSH", "pushed", *items[:2]))
        self.result(self.cluster, "import", "-", feed=lines({"key": "begun", "items": items[:1000]},
                                                            {"key": "other", "items": ["0", "x"]}))
        whole = lines(*({"key": key, "items": items} for key in ("begun", "other", "pushed")))
        for written in (1, 0):
            result = self.result(self.cluster, "import", "-", feed=whole)
            self.assertEqual((result["written"], result["kept"]), (written, 2))
        self.assertEqual(self.eu(("LRANGE", "begun", 0, -1), ("LLEN", "other"), ("LLEN", "pushed")),
                         [[item.encode() for item in items], 2, 2])


class Crossed(TwoRegions):
    def back_up(self, name):
        folder = os.path.join(self.cluster.root, name)
        self.atoll(self.cluster, "backup", "--to", folder, "--region", "eu")
        self.cluster.run("backup", "verify", folder)
        return folder

    def restore(self, folder, *options, region="eu", status=0):
        return self.result(self.cluster, "restore", folder, "--yes", "--region", region, *options, status=status)

    def test_a_restore_adds_items_and_increments_once(self):
        self.eu(("RPUSH", "jobs", "a", "b"), ("RPUSH", "rebuilt", "a", "b"), ("ZINCRBY", "board", "1.5", "m"),
                ("INCRBYFLOAT", "balance", "0.1"), ("HINCRBYFLOAT", "account", "f", "0.1"),
                ("INCRBYFLOAT", "mixed", "0.1"))
        folder = self.back_up("once")
        self.eu(("FLUSHALL",), ("RPUSH", "jobs", "c"), ("LPUSH", "jobs", "first"), ("RPUSH", "rebuilt", "a", "b"),
                ("ZINCRBY", "board", 2, "m"), ("INCRBYFLOAT", "balance", "0.2"), ("HINCRBYFLOAT", "account", "f", 1),
                ("INCR", "mixed"))
        reads = [("LRANGE", "jobs", 0, -1), ("LLEN", "rebuilt"), ("ZSCORE", "board", "m"), ("GET", "balance"),
                 ("HGET", "account", "f"), ("GET", "mixed")]
        self.settle()
        self.restore(folder, "--dry-run", region="us")  # This waits until us knows that it has the increments.
        self.cluster.cut("eu", "us")
        for region in ("eu", "us", "eu"):
            self.assertEqual(self.restore(folder, "--wait", 0, region=region, status=1)["refused"], 1)
        self.cluster.heal()
        # Integer increments cannot count on top of a fraction, so "mixed" was refused, and stays as it is.
        self.assertEqual(self.everywhere(*reads), [[b"first", b"a", b"b", b"c"], 2, b"3.5", b"0.3", b"1.1", b"1"])
        self.restore(folder, "--replace")
        self.assertEqual(self.everywhere(*reads), [[b"a", b"b"], 2, b"1.5", b"0.1", b"0.1", b"0.1"])

    def test_large_collections_are_replaced_and_keep_ttls_databases_and_siblings(self):
        self.eu(*ordered_kinds(2100))
        self.concurrently(*([("ZADD", "zset", n, "both"), ("LSET", "list", 1500, n), ("ZADD", "mixed", 1, "m")
                             if n == 1 else ("RPUSH", "mixed", "hidden")] for n in (1, 2)))
        expected, folder = content(self.cluster), self.back_up("large")
        exported = self.atoll(self.cluster, "export", "--from", folder)[0]
        self.assertIn(b'"key":"mixed","state":"hidden","items":[{"value":"hidden"', exported)
        # Only a restore writes the hidden list back, and with it the conflict of the two types.
        for words, feed, of_types in ((["restore", folder], b"", {"mixed": ""}), (["import", "-"], exported, {})):
            self.eu(("DEL", "mixed"), ("LTRIM", "list", 5, -5), ("RPUSH", "list", "new"),
                    ("ZADD", "zset", 7, 1, 7, "new"))
            self.result(self.cluster, *words, "--replace", "--yes", "--region", "eu", feed=feed)
            self.assert_same(content(self.cluster, "us-1"), expected)
            self.assertEqual({key: one["value"] for key, one in self.conflicts("--open").items()},
                             {"zset": "1", "list": "1", **of_types})

    def test_keys_expire_in_their_database_in_every_region(self):
        both = [("ZADD", "z", 1, "m"), ("RPUSH", "l", "a")]
        self.eu(*both, ("SELECT", 3), *both)
        for key in "zl":
            self.cluster.atoll("expire", key, "1s", "--database", "3", "--region", "eu")
        wait_until("the keys expire", lambda: self.eu(("SELECT", 3), ("EXISTS", "z", "l"))[1] == 0)
        self.settle()
        self.assertEqual(self.us(("EXISTS", "z", "l"), ("SELECT", 3), ("ZCARD", "z"), ("LLEN", "l"),
                                 ("RPUSH", "l", "b"), ("TTL", "l"), ("LRANGE", "l", 0, -1)),
                         [2, "OK", 0, 0, 1, -1, [b"b"]])

    def test_a_dead_region_catches_up_also_on_large_items(self):
        large = bytes(range(256)) * (3 << 12)
        self.eu(("RPUSH", "l", "popped", "replaced"), ("ZADD", "z", 1, "removed", 2, "m"))
        self.settle()
        self.cluster.kill("us")
        self.eu(("LPOP", "l"), ("RPUSH", "l", large, large), ("ZREM", "z", "removed"), ("ZINCRBY", "z", "0.5", "m"))
        self.atoll(self.cluster, "lset", "l", 0, "-", "--region", "eu", feed=large[1:])
        self.cluster.start("us")
        replies = self.everywhere(("LRANGE", "l", 0, -1), ("ZRANGE", "z", 0, -1, "WITHSCORES"))
        self.assertTrue(replies == [[large[1:], large, large], [b"m", b"2.5"]])
        exported = self.atoll(self.cluster, "export", "--region", "us")[0]
        self.eu(("FLUSHALL",))
        self.result(self.cluster, "import", "-", "--region", "eu", feed=exported)
        self.assertTrue(self.atoll(self.cluster, "lindex", "l", -1, "--raw", "--region", "us")[0] == large)

    def test_order_and_counts_move_with_their_partitions(self):
        keys = range(24)
        with Cluster(regions="eu", nodes=4, partitions=8) as cluster:
            with Client(cluster.port("eu-2")) as client:
                wait_until("lists can be used", lambda: client.call("LLEN", "none") == 0)
            write(cluster, [words for n in keys for words in (("LPUSH", "l%d" % n, "c", "b", "a"),
                                                              ("ZADD", "z%d" % n, 3, "a", 2, "b", 1, "c"))], "eu-2")
            cluster.run("node", "out", "eu-1", "-t", cluster.topology)
            cluster.kill("eu-1")
            reads = [words for n in keys for words in (("RPOP", "l%d" % n), ("LLEN", "l%d" % n),
                                                       ("ZRANGE", "z%d" % n, 0, 0), ("ZCARD", "z%d" % n))]
            self.assertEqual(write(cluster, reads, "eu-2"), [b"c", 2, [b"c"], 3] * len(keys))

    def test_other_doors_read_what_a_script_has_written(self):
        script = "redis.call('{}', KEYS[1], 2, 1); return redis.call('{}', KEYS[1], 0.5, 1)"
        self.eu(("EVAL", script.format("ZADD", "ZINCRBY"), 1, "z"), ("EVAL", script.format("RPUSH", "LPUSH"), 1, "l"))
        self.settle()
        self.assertEqual(self.cluster.atoll("zrange", "z", "--region", "us"), "1\t2.5")
        self.assertEqual(self.cluster.atoll("lrange", "l", "--region", "us").split(), ["1", "0.5", "2", "1"])

    def test_a_session_reads_its_items_in_another_region(self):
        session = os.path.join(self.cluster.root, "session")
        self.cluster.cut("eu", "us")
        self.cluster.atoll("rpush", "l", "a", "--region", "eu", "--session", session)
        self.cluster.atoll("zadd", "z", "1", "m", "--region", "eu", "--session", session)
        for words, text in ((["lrange", "l"], "a"), (["zrange", "z"], "m\t1")):
            self.assertEqual(self.cluster.atoll(*words, "--region", "us", "--session", session, "--when-behind",
                                                "elsewhere"), text)

    def test_users_need_the_rights_to_the_key(self):
        with Cluster(regions="eu", nodes=1, partitions=8) as cluster:
            file = Path(cluster.dir, "access.toml")
            file.write_text(USERS.format(hashlib.sha256(b"secret").hexdigest()))
            Path(cluster.dir, "atolld.toml").write_text('[access]\nfile = "{}"\n'.format(file))
            cluster.kill("eu")
            cluster.start("eu")
            with Client(cluster.port("eu-1")) as client:
                self.assertEqual(client.call("AUTH", "shop", "secret"), "OK")
                wait_until("lists can be used", lambda: client.call("LLEN", "own:l") == 0)
                for verb, words, reads in [("ZADD", [1, "m"], False), ("ZCARD", [], True), ("ZPOPMIN", [], False),
                                           ("RPUSH", ["a"], False), ("LLEN", [], True), ("BLPOP", [1], False)]:
                    replies = [client.call(verb, prefix + verb[0].replace("B", "R"), *words)
                               for prefix in ("own:", "seen:", "other:")]
                    self.assertEqual([isinstance(reply, Error) and "NOPERM" in str(reply) for reply in replies],
                                     [False, not reads, True], (verb, replies))


class Upgrade(BackupTest):
    def test_the_types_wait_for_the_last_node_and_the_old_command_keeps_working(self):
        def old(*words):
            done = subprocess.run([released, *words, "-t", cluster.topology], capture_output=True, text=True,
                                  timeout=120)
            return done.returncode, done.stdout + done.stderr

        def upgrade(region):
            cluster.program = ATOLL
            cluster.kill(region)
            cluster.start(region)

        released = released_atoll()
        feed = lines({"key": "s", "value": 1}, {"key": "l", "items": ["a"]}, {"key": "z", "scores": {"m": 1}})
        with Cluster(regions="eu,us", nodes=1, partitions=8, program=released) as cluster:
            upgrade("eu")
            self.assertRegex(self.refusal(cluster, "import", "-", "--region", "eu", "--retry-limit", 2, feed=feed),
                             'list "l": .*once every node.*\nNothing was written')
            self.assertIn("once every node", self.refusal(cluster, "rpush", "l", "a", "--region", "eu"))
            self.assertEqual(cluster.atoll("keys"), "")
            upgrade("us")
            self.assertEqual(self.result(cluster, "import", "-", feed=feed)["written"], 3)
            cluster.cut("eu", "us")
            write(cluster, [("ZADD", "z", 2, "m"), ("RPUSH", "mixed", "a")], "eu-1")
            write(cluster, [("ZADD", "z", 3, "m"), ("SET", "mixed", "text")], "us-1")
            cluster.heal()
            cluster.atoll("digest", "--wait", "100")
            self.assertEqual(sorted(old("keys", "--types")[1].splitlines()),
                             ["list\tl", "string\tmixed", "string\ts", "zset\tz"])
            for words in (["get", "l"], ["smembers", "l"], ["hgetall", "z"], ["incr", "z"]):
                self.assertRegex("{} {}".format(*old(*words)), "^1 .*wrong")
            for words in (["inspect", "z"], ["inspect", "l"], ["ttl", "l"], ["del", "l"]):
                self.assertEqual(old(*words)[0], 0, words)
            found = {one["key"]: one for one in map(json.loads, old("conflicts", "--json")[1].splitlines())}
            self.assertEqual({key: one["type"] for key, one in found.items()}, {"z": "field", "mixed": "?"})
            for one in found.values():
                self.assertEqual(old("conflicts", "restore", one["id"], "--yes", "--region", "eu")[0], 0)
            self.assertEqual(write(cluster, [("ZSCORE", "z", "m"), ("LLEN", "mixed")]), [b"2", 1])


if __name__ == "__main__":
    main()
