#!/usr/bin/env python3
"""`atoll export --rdb` and `atoll export --follow`, against real Redis servers and a second cluster."""

import os
import resource
import subprocess
import tempfile
from pathlib import Path

import backups
from backups import write
from cluster import Cluster, SharedClusterTest, long_only, main
from imports import (Follower, ImportTest, RedisCluster, content, every_encoding, every_stream, fill,
                     large_keys, newest_server, set_feed_hours, timed_hashes)
from redis_server import unused_port

MARK = "atoll:export:incomplete"
MANUAL_RIGHTS = "~* +@connection +@read +@write +info +config|get".split()


class ExportTest(ImportTest, SharedClusterTest):
    nodes, partitions = 1, 8

    @classmethod
    def prepare(cls):
        set_feed_hours(cls.cluster, 1)

    def setUp(self):
        super().setUp()
        self.flush()
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, *commands, node="eu-1"):
        return write(self.cluster, commands, node)

    def rdb(self, *words):
        return self.atoll(self.cluster, "export", "--rdb", "-", *words)[0]

    def follow(self, target, *words):
        follower = Follower(self.command(self.cluster, "export", "--region", "eu", *words), target)
        self.addCleanup(follower.close)
        return follower


class Basics(ExportTest):
    def test_redis_loads_the_file_of_a_cluster_and_of_a_backup(self):
        self.write(*every_encoding(), *every_stream(), *large_keys(), ("SET", "k" * 9000, 1))
        self.assertIn("exactly 16378 bytes", self.refusal(self.cluster, "export", "--rdb", "-"))
        expected, file, sizes = self.held(), self.folder / "dump.rdb", ("--rdb-sizes", "padded")
        self.assertEqual(self.result(self.cluster, "export", "--rdb", file, *sizes)["keys"], len(expected))
        self.atoll(self.cluster, "backup", "--to", self.folder / "backups")
        self.flush()
        for data in (file.read_bytes(), self.rdb("--from", self.folder / "backups", *sizes)):
            self.assert_same(content(self.redis("--sanitize-dump-payload", "yes", data=data).port), expected)
        self.assertEqual(content(self.redis(data=self.rdb()).port), {})

    def test_a_failed_export_leaves_no_file_and_keeps_the_old_one(self):
        def limit_files():
            resource.setrlimit(resource.RLIMIT_FSIZE, (50_000, 50_000))

        self.write(("SET", "k", "v" * 100_000))
        file = self.folder / "dump.rdb"
        file.write_text("old")
        self.assertIn("pass --replace", self.refusal(self.cluster, "export", "--rdb", file))
        self.assertIn("not a regular file", self.refusal(self.cluster, "export", "--rdb", self.folder, "--replace"))
        said = self.refusal(self.cluster, "export", "--rdb", file, "--replace", preexec_fn=limit_files)
        self.assertIn("dump.rdb was not written", said)
        self.assertEqual((os.listdir(self.folder), file.read_text()), (["dump.rdb"], "old"))

    def test_ttls_of_fields_are_never_dropped_silently(self):
        self.write(*timed_hashes())
        expected = self.held()
        self.assertIn("--drop-field-ttls", self.refusal(self.cluster, "export", "--rdb", "-"))
        data, said = self.atoll(self.cluster, "export", "--rdb", "-", "--drop-field-ttls")
        self.assertIn("the TTLs of 22 hash fields", said)
        server = self.redis(data=data)
        self.assertEqual(server.call("HGETALL", "all timed"), [b"1", b"2"])
        if server.call("COMMAND", "INFO", "HPEXPIREAT") == [None]:
            self.assert_stops(self.follow(server.url, "--replace"), "its fields have TTLs")
        for name in ("redis-7.4", "valkey-9"):
            data = self.rdb("--rdb-for", name)
            self.flush()
            self.imported(data)
            self.assert_same(self.held(), expected)

    def test_keys_are_compared_before_the_writes_stop(self):
        self.write(*fill(200, "cold:"))
        server, writer = self.redis(), self.writer(self.cluster.port("eu-1"), rate=300)
        follower = self.following(server.url, "--last-comparison", 0)
        writer.stop()
        self.cut_over(follower, server)
        self.assertNotIn("differs", follower.said)
        self.assertFalse(follower.states[-1]["compared_at_cut_over"])
        self.assertGreaterEqual(follower.states[-1]["keys"], 200)

    def test_an_empty_selection_gets_a_warning(self):
        self.write(("SET", "shop:1", 1))
        for form in ((), ("--rdb", "-")):
            self.assertIn("warning: found no key", self.atoll(self.cluster, "export", *form, "--database", 3)[1])
            self.assertNotIn("warning", self.atoll(self.cluster, "export", *form, "--prefix", "shop:")[1])

    def test_unfit_targets_are_refused_and_left_alone(self):
        server = self.redis("--databases", 2)
        server.run(("SET", "theirs", 1))
        self.assert_stops(self.follow(server.url, "--replace"), "would only delete")
        self.write(("SELECT", 3), ("SET", "mine", "in 3"))
        for target, reason in ((server.url, '"theirs"'), (self.cluster.topology, "the source itself"),
                               ("redis://127.0.0.1:{}".format(self.cluster.port("eu-1")), "a node of Atoll"),
                               (self.redis("--replicaof", "127.0.0.1", unused_port()).url, "is a replica"),
                               ("127.0.0.1:1", "a URL such as")):
            self.assert_stops(self.follow(target), reason, "Nothing was written.")
        self.assertEqual(server.call("KEYS", "*"), [b"theirs"])
        self.assert_stops(self.follow(server.url, "--replace"), 'cannot hold the key "mine" in database 3')
        self.assertEqual((server.call("EXISTS", "mine"), server.call("EXISTS", MARK)), (0, 1))

    @long_only
    def test_a_cluster_of_another_shape_gets_all_types(self):
        self.write(*every_encoding(), *every_stream(), *timed_hashes())
        with backups.OtherShape(3, regions="eu", nodes=1, placement="hash") as new:
            write(new, [("SET", "surplus", 1), ("RPUSH", "large list", "other")])
            self.assert_stops(self.follow(new.topology), "is not empty")
            follower = self.following(new.topology, "--replace")
            self.write(("INCR", "counter"), ("RPOP", "large list"), ("DEL", "small set"),
                       ("XREADGROUP", "GROUP", "half", "a", "COUNT", 5, "STREAMS", "large stream", ">"))
            self.cut_over(follower)
            self.assert_same(content(new.port("eu-1")), self.held())


@long_only
class RedisTargets(ExportTest):
    def test_a_target_that_is_too_small_stops_the_export(self):
        self.write(*large_keys(), ("SET", "string", "v" * 1_100_000))
        for options, reason in ((("--maxmemory", "4mb"), "OOM"), (("--proto-max-bulk-len", "1mb"), '"string"'),
                                (("--maxmemory", "9mb", "--maxmemory-policy", "allkeys-lru"), "has evicted")):
            self.assert_stops(self.follow(self.redis(*options).url), reason, "no complete copy")

    def test_a_redis_cluster_gets_database_0_although_a_slot_moves(self):
        self.write(*fill(200), ("SELECT", 3), ("SET", "k", 3))
        target = RedisCluster(self, 2)
        self.assert_stops(self.follow(target.servers[0].url), "in database 3", "--database")
        self.write(("SELECT", 3), ("DEL", "k"))
        follower = self.following(target.servers[0].url)
        slot = target.begin_move("b", *target.servers)
        self.write(*fill(5, "{b}"))
        follower.hear("is moving")
        target.end_move(slot, *target.servers)
        self.cut_over(follower, *target.servers)

    def test_a_prefix_goes_through_tls_with_the_rights_of_the_manual(self):
        key, certificate, password = (self.folder / name for name in ("key", "certificate", "password"))
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=new-host", "-keyout",
                        key, "-out", certificate], check=True, capture_output=True)
        password.write_text("secret\n")
        port = unused_port()
        server = self.redis("--tls-port", port, "--tls-cert-file", certificate, "--tls-key-file", key,
                            "--tls-auth-clients", "no")
        server.run(("SET", "theirs", 1), ("ACL", "SETUSER", "writer", "on", ">secret", *MANUAL_RIGHTS))
        self.write(("SET", "{a}1", 1), ("SET", "b", 1))
        self.cut_over(self.following("rediss://writer@127.0.0.1:{}".format(port), "--password-from", password,
                                     "--cacert", certificate, "--tls-name", "new-host", "--prefix", "{a}"))
        self.assertCountEqual(server.call("KEYS", "*"), [b"theirs", b"{a}1"])

    def test_newer_servers_get_the_ttls_of_fields(self):
        for package, name in (("redis-server", "redis-7.4"), ("valkey-server", "valkey-9")):
            self.flush()
            self.write(*every_encoding(), *every_stream(), *timed_hashes(), ("XADD", "sizes", "*", 1, "v" * 2_097_146))
            program = newest_server(package)
            server = self.redis(program=program)
            self.cut_over(self.following(server.url), server)
            self.assert_copied(self.redis(program=program, data=self.rdb("--rdb-for", name, "--rdb-sizes", "shortest")))


@long_only
class Regions(ExportTest):
    regions = "eu,us"

    def test_the_cut_over_waits_for_the_writes_of_other_regions(self):
        server = self.redis()
        follower = self.following(server.url, "--retry-limit", 6)
        self.cluster.cut("eu", "us")
        self.write(("SET", "late", 1), node="us-1")
        follower.press_enter()
        follower.hear("region us may have writes")
        self.cut_over(self.following(self.redis().url, "--lost-region", "us"))
        self.cluster.heal()
        self.cut_over(follower, server)
        self.assertEqual(server.call("GET", "late"), b"1")

    def test_conflicts_and_lanes_are_merged_for_redis_and_kept_for_atoll(self):
        self.cluster.atoll("digest", "--wait", "60")
        self.cluster.cut("eu", "us")
        for n, node in enumerate(("eu-1", "us-1")):
            self.write(("SET", "conflict", node), ("XADD", "equal ids", "1-1", "from", node),
                       *(("XADD", "lanes", "{}-{}".format(ms, n), "from", node) for ms in range(1, 700)), node=node)
        self.write(("XGROUP", "CREATE", "lanes", "g", 0), ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "lanes", ">"))
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "60")
        self.assertIn('"equal ids"', self.refusal(self.cluster, "export", "--rdb", "-"))
        server = self.redis()
        self.assert_stops(self.follow(server.url), '"equal ids"')
        follower = self.following(server.url, "--skip-unsupported")
        self.cut_over(follower)
        self.assertIn('"conflict" has conflicting values', follower.said)
        self.assertEqual([follower.states[-1][name] for name in ("keys", "skipped", "siblings_left_out")], [2, 1, 1])
        self.assert_same(content(self.redis(data=self.rdb("--skip-unsupported")).port), content(server.port))
        reads = [("GET", "conflict"), ("XRANGE", "lanes", "-", "+")]
        self.assertEqual(server.run(*reads), self.write(*reads))
        self.assertEqual(server.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "lanes", ">")[0][1][0][0], b"1-1")
        with Cluster(regions="eu", nodes=1) as new:
            self.cut_over(self.following(new.topology))
            self.assert_same(content(new.port("eu-1")), self.held())
            self.assertCountEqual(write(new, [("ATOLL.SIBLINGS", "conflict")])[0][1], [b"eu-1", b"us-1"])


if __name__ == "__main__":
    main()
