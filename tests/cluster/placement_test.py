#!/usr/bin/env python3
"""Clusters with slots and whole databases, what released programs do with them, and the way over to such a cluster."""

import json
import os
import random
import re
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path

import upgrade_test
from backups import BackupTest, content, every_kind, ordered_kinds, pipeline, write
from cluster import ATOLL, Cluster, main, wait_until
from installation import Installation
from redis_server import RedisServer, unused_port
from resp_client import Client


def without_slots(cluster):
    """Returns the path of a copy of the cluster's topology file that lacks the keys of slots."""
    edited = Path(cluster.root, "edited.toml")
    text = Path(cluster.topology).read_text()
    edited.write_text(re.sub("(?m)^(placement|whole_databases|first_format) = .*$", "", text))
    return str(edited)


def scanned(client):
    cursor, keys = client.call("SCAN", 0)
    while cursor != b"0":
        cursor, more = client.call("SCAN", cursor)
        keys += more
    return keys


def listed_by_http(port, database):
    keys, query = [], {"database": database}
    while query.get("cursor", "") is not None:
        url = "http://127.0.0.1:{}/v1/keys?{}".format(port, urllib.parse.urlencode(query))
        with urllib.request.urlopen(url) as answer:
            page = json.load(answer)
        keys += [one["key"].encode() for one in page["keys"]]
        query["cursor"] = page["cursor"]
    return keys


class PlacementTest(BackupTest):
    def assert_refused(self, reason, *command):
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
        self.assertGreater(done.returncode, 0, command)
        self.assertRegex(done.stdout + done.stderr, reason, command)

    def assert_node_refused(self, reason, program, cluster, topology):
        self.assert_refused(reason, program + "d", "--topology", topology, "--node", "eu-1", "--data",
                            cluster.node_dir("eu-1"))

    def move(self, old, new):
        """Follows "Changing the placement" in docs/operations/backup.md."""
        folder = os.path.join(old.root, "backups")
        self.atoll(old, "backup", "--to", folder)
        self.atoll(new, "restore", folder, "--yes")
        write(old, [("DEL", "string"), ("INCR", "counter"), ("SELECT", 3), ("SET", "{late}", 1)])
        self.atoll(old, "digest", "--wait", 60)
        self.atoll(old, "backup", "--to", folder)
        self.atoll(new, "restore", folder, "--replace", "--delete", "--yes")
        self.assert_same(content(new), content(old))


class NewClusters(PlacementTest):
    def test_all_features_work_although_a_node_has_never_started(self):
        with Installation(replicas=3) as site:
            file = site.topology("topology.toml", "eu-1", "eu-2", "eu-3")
            for node in ("eu-1", "eu-2"):
                site.start(node, file)
                self.assertIn("format 17", Path(site.path(node, "identity")).read_text())
            site.wait_until_ready("eu-1", "eu-2")
            with Client(site.port("eu-1"), timeout=120) as client, Client(site.port("eu-2"), timeout=120) as listener:
                pipeline(client, [*every_kind(3), *ordered_kinds(3), ("SET", "k" * 1000, 1)])
                self.assertEqual(pipeline(client, [("XADD", "log", "1-1", "a", 1), ("PFADD", "seen", 1)]), [b"1-1", 1])
                replies = pipeline(client, [("MULTI",), ("SADD", "a", 1), ("SMOVE", "a", "b", 1), ("EXEC",)])
                self.assertEqual(replies[-1], [1, 1])
                pipeline(listener, [("SUBSCRIBE", "news")])
                pipeline(client, [("PUBLISH", "news", "first")])
                self.assertEqual(listener.read(), [b"message", b"news", b"first"])

    def test_without_a_first_format_all_nodes_have_to_report_theirs(self):
        with Installation(first_format=None) as site:
            file, identity = site.topology("topology.toml", "eu-1", "us-1"), Path(site.path("eu-1", "identity"))
            site.start("eu-1", file)
            site.wait_until_ready("eu-1")
            self.assertIn("format 14", identity.read_text())
            site.first_format = 17
            edited = site.path(site.topology("edited.toml", "eu-1", "us-1"))
            site.start("us-1", file)
            wait_until("the nodes agree", lambda: "format 17" in identity.read_text())
            self.assert_refused("first_format", ATOLL, "topology", "apply", edited, "-t", site.path(file))
            site.kill("eu-1")
            self.assert_refused("first_format", ATOLL + "d", "--topology", edited, "--node", "eu-1", "--data",
                                site.path("eu-1"))

    def test_walks_of_a_whole_database_need_only_its_partition(self):
        keys = sorted(b"key:%d" % i for i in range(700))
        with Installation() as site:
            names = ("eu-1", "eu-2")
            file = site.topology("topology.toml", *names)
            for node in names:
                site.start(node, file)
            site.wait_until_ready(*names)
            holder = json.loads(site.atoll("inspect", "k", "--database", "5", "--json", "-t", file).stdout)
            own = holder["replicas"][0]["node"]
            with Client(site.port(own), timeout=120) as client:
                pipeline(client, [("SELECT", 5), *(("SET", key, 1) for key in keys)])
                for node in names:
                    wait_until(node + " estimates the keys",
                               lambda: re.search(rb"db5:keys=[67]\d\d,", site.call(node, "INFO", "keyspace")))
                self.assertEqual(site.atoll("keys", "--count", "--database", "5", "-t", file).stdout, "700\n")
                site.kill(*set(names) - {own})
                self.assertEqual((client.call("DBSIZE"), sorted(client.call("KEYS", "*"))), (len(keys), keys))
                self.assertEqual(sorted(scanned(client)), keys)
                self.assertEqual(sorted(listed_by_http(site.port(own, "http"), 5)), keys)
                self.assertIn(client.call("RANDOMKEY"), keys)
                self.assertEqual(pipeline(client, [("FLUSHDB",), ("RANDOMKEY",)]), ["OK", None])

    def test_data_moves_between_placements_and_a_cluster_keeps_its_own(self):
        with Cluster("eu", 1, partitions=4, placement="hash") as old, \
                Cluster("eu", 1, partitions=20, whole="0-15") as new:
            write(old, every_kind(3) + ordered_kinds(3))
            self.move(old, new)
            write(old, [("FLUSHALL",)])
            self.move(new, old)
            self.assertEqual(write(new, [("FLUSHALL",), ("DBSIZE",), ("SELECT", 15), ("DBSIZE",)])[1::2], [0, 0])

            self.assertIn("first_format = 17", Path(new.topology).read_text())
            old.dev("up")
            self.assertEqual(json.loads(old.atoll("status", "--json"))["placement"], "hash")
            self.assertIn("placement by slots, whole databases 0-15", new.atoll("status", check=False))
            self.assertIn("which cannot change", old.dev("up", "--placement", "slots", check=False).stderr)
            self.assertIn("whole databases 0-15", new.dev("up", "--whole", "0", check=False).stderr)
            for wrong in ("16", "3-1", "1,", "-1", "1 2"):
                self.assertIn("expected database numbers", new.dev("up", "--whole=" + wrong, check=False).stderr)
            edited = without_slots(new)
            self.assert_refused("changing-the-placement", ATOLL, "topology", "apply", edited, "-t", new.topology)
            self.assert_refused("use the cluster's file", ATOLL, "get", "k", "-t", edited)
            new.kill("eu")
            self.assert_node_refused("changing-the-placement", ATOLL, new, edited)

    def test_keys_with_tags(self):
        dice = random.Random(1)
        keys = {bytes(dice.choices(b"{{}}ab\0\xff", k=dice.randrange(1, 24))) for _ in range(500)}
        with Cluster("eu", 1, partitions=12) as cluster, \
                RedisServer("--cluster-enabled", "yes", "--cluster-port", unused_port()) as server, \
                Client(server.port) as redis:
            write(cluster, [("SET", key, 1) for key in keys])
            for key in keys:
                url = "http://127.0.0.1:{}/v1/inspect?key=".format(cluster.port("eu-1") + 1000)
                slot = redis.call("CLUSTER", "KEYSLOT", key)
                with urllib.request.urlopen(url + urllib.parse.quote(key)) as answer:
                    self.assertEqual(json.load(answer)["partition"], slot * 12 // 16384)
            wrong = Path(cluster.root, "wrong.toml")
            wrong.write_text(Path(cluster.topology).read_text().replace("whole_databases = [", "whole_databases = [0,"))
            self.assertEqual(int(cluster.run("keys", "--count", "-t", str(wrong)).stdout), len(keys))

            write(cluster, [("INCR", "{tag}%d" % i) for i in range(1000)])
            wait_until("the estimate includes the tag",
                       lambda: re.search(rb"db0:keys=1[2-7]\d\d,", write(cluster, [("INFO", "keyspace")])[0]))
            folder = os.path.join(cluster.root, "backups")
            self.atoll(cluster, "backup", "--to", folder)
            write(cluster, [("DEL", "{tag}1")])
            self.atoll(cluster, "restore", folder, "--prefix", "{tag}", "--yes")
            self.assertEqual(cluster.atoll("get", "{tag}1"), "1")


class Folds(PlacementTest):
    def test_starts_are_folded_when_all_databases_are_whole(self):
        with Cluster("eu,us", 1, partitions=20, whole="0-15") as cluster:
            for _ in range(6):
                cluster.kill("eu")
                cluster.start("eu")
                write(cluster, [("SELECT", 3), ("SET", "k", 1)])
            wait_until("the starts are folded", lambda: cluster.atoll(
                "inspect", "k", "--database", "3", "--json", check=False).count('"all"') >= 2)


class Releases(PlacementTest):
    def setUp(self):
        self.releases = [upgrade_test.released_atoll(), upgrade_test.From04().release()]

    def test_their_programs_refuse_a_cluster_with_slots(self):
        with Cluster("eu", 1, partitions=8) as cluster:
            edited = without_slots(cluster)
            for old in self.releases:
                self.assert_refused('unknown key "placement"', old, "get", "k", "-t", cluster.topology)
                for words in (["set", "k", "v"], ["keys"], ["status"], ["inspect", "k"]):
                    self.assert_refused("version 0.5 or later", old, *words, "-t", edited)
            self.assert_refused("version 0.5 or later", self.releases[-1], "export", "-t", edited)
            cluster.kill("eu")
            for old in self.releases:
                self.assert_node_refused("unknown key ..placement", old, cluster, cluster.topology)
                self.assert_node_refused("has format 17", old, cluster, edited)

    def test_their_commands_use_a_new_cluster_without_slots(self):
        with Cluster("eu", 1, partitions=8, placement="hash") as cluster:
            for old in self.releases:
                subprocess.run([old, "set", "k", old, "-t", cluster.topology], check=True)
                self.assertEqual(cluster.atoll("get", "k"), old)

    def test_their_clusters_move_over(self):
        for program in self.releases:
            with Cluster("eu", 1, program=program) as old, Cluster("eu", 1, partitions=8) as new:
                write(old, every_kind(1500))
                if program == self.releases[0]:  # Version 0.3 has no online backups.
                    old.program = ATOLL
                    old.kill("eu")
                    old.dev("up")
                self.move(old, new)

    def test_version_0_4_restores_all_keys_of_a_backup_with_slots(self):
        with Cluster("eu", 1, program=self.releases[1]) as old, Cluster("eu", 1, partitions=8) as new:
            folder = os.path.join(new.root, "backups")
            write(new, every_kind(3))
            write(old, [])
            self.atoll(new, "backup", "--to", folder)
            old.atoll("restore", folder, "--yes")
            self.assert_same(content(old), content(new))


if __name__ == "__main__":
    main()
