#!/usr/bin/env python3
"""The audit trail on real processes: who is recorded, what stays hidden, and what survives."""

import json
import subprocess
from pathlib import Path

from cluster import ATOLL, Cluster, ClusterTest, insist, long_only, main, wait_until
from http_node import Node
from limited_users import HTTP_PORT_OFFSET, Users
from resp_client import Client
from small_disk import SmallDisk


def texts(events):
    return [event["text"] for event in events]


class WithUsers(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", nodes=1, secure=True, partitions=8, whole="1"))
        cls.users = Users(cls.cluster)
        cls.users.add("shop", "--write", "shop:*")
        cls.users.add("owner", "--write", "*")
        cls.users.add("watcher", "--may", "status")
        cls.users.wait_for_reload()

    def atoll(self, user, *args, check=True):
        return self.cluster.run(*args, "-t", self.cluster.topology, "--key", self.users.key(user), check=check)

    def events(self, *args, user="ops"):
        return [json.loads(line) for line in self.atoll(user, "events", "--json", *args).stdout.splitlines()]

    def log(self):
        return Path(self.cluster.node_dir("eu-1"), "log.txt").read_text()

    def test_flushes_are_recorded_at_every_port(self):
        script = "redis.call('FLUSHDB') return 7"
        with self.users.redis("shop")[0] as client:
            self.assertIn("NOPERM", str(client.call("FLUSHALL")))
        with self.users.redis("ops")[0] as client:
            for words in "FLUSHDB wrong,MULTI,FLUSHALL,DISCARD,FLUSHDB,MULTI,SELECT 1,FLUSHDB,EXEC".split(","):
                client.call(*words.split())
            client.call("EVAL", "redis.call('FLUSHDB') error('undone')", 0)
            self.assertEqual(client.call("EVAL", script, 0), 7)
            client.call("MULTI")
            client.call("EVAL", script, 1, "key")
            self.assertEqual(client.call("EXEC"), [7])
        self.assertEqual(self.users.http("ops", "/v1/redis", "POST", b'["FLUSHALL"]').status, 200)
        self.cluster.run("redis", "-t", self.cluster.topology, "--key", self.users.key("ops"), "FLUSHALL")
        self.assertEqual(self.events("--user", "(script)"), [])
        by_script = ["began to flush database 1", "ran FLUSHDB for database 1 in a script"]
        events = self.events("--kind", "flush", "--since", "1h", "--user", "ops")
        self.assertEqual(texts(events), ["sent FLUSHDB for database 0", "sent FLUSHDB for database 1 in a transaction",
                                         *by_script * 2, *["sent FLUSHALL"] * 2])
        self.assertEqual({(event["user"], event["address"][:9]) for event in events}, {("ops", "127.0.0.1")})
        wait_until("the flushes are logged", lambda: self.log().count("kind=flush user=ops address=127.") == 8)

    def test_an_aborted_flush_is_corrected(self):
        with self.users.redis("owner")[0] as client:
            for words in "WATCH kept,SET kept 1,MULTI,FLUSHDB".split(","):
                client.call(*words.split())
            self.assertEqual((client.call("EXEC"), client.call("DEL", "kept")), (None, 1))
        self.assertEqual(texts(self.events("--user", "owner")), [
            "sent FLUSHDB for database 0 in a transaction", "flushed nothing, because the transaction was aborted"])

    def test_a_write_with_a_context_is_recorded_if_it_replaces_siblings(self):
        with self.users.redis("ops")[0] as client:
            client.call("SET", "pair", "first")
            context = client.call("ATOLL.CONTEXT", "pair")
            for sibling in ("left", "right"):
                client.call("ATOLL.SET", "pair", sibling, context)
            self.assertEqual(self.events("--kind", "conflict"), [])
            client.call("ATOLL.SET", "pair", "both", client.call("ATOLL.CONTEXT", "pair"))
            client.call("ATOLL.SET", "pair", "late", context)
            resolve = ("ATOLL.SET", "pair", "all", client.call("ATOLL.CONTEXT", "pair"))
            for words in (("MULTI",), resolve, ("GET", "pair")):
                client.call(*words)
            self.assertEqual(client.call("EXEC"), ["OK", b"all"])
            client.call("ATOLL.SET", "pair", "later", context)
            headers = {**self.users.authorization("ops"), "Idempotency-Key": "once",
                       "Atoll-Context": self.users.http("ops", "/v1/kv/pair?siblings=true").json()["context"]}
            http = Node(self.cluster.port("eu-1") + HTTP_PORT_OFFSET, [])
            self.assertLess(http.call("PUT", "/v1/kv/pair", b"last", headers).status, 300)
            client.call("DEL", "pair")
        self.assertEqual(texts(self.events("--kind", "conflict", "--user", "ops")), [
            "resolved a conflict in database 0", *["sent the resolution of a conflict in database 0"] * 2])

    def test_backups_are_recorded_and_their_prefixes_are_hidden(self):
        part, whole = self.cluster.dir + "/part\x1b[2J", self.cluster.dir + "/whole"
        self.atoll("shop", "set", "shop:private", "1")
        self.atoll("shop", "backup", "--to", part, "--prefix", "shop:private")
        self.assertIn("last backup: none recorded", self.atoll("ops", "status").stdout)
        self.assertEqual(self.users.metric("atoll_last_backup_age_seconds"), float("inf"))
        self.atoll("ops", "backup", "--to", whole)
        self.assertRegex(self.atoll("ops", "status").stdout, r"last backup: \d+s ago")
        self.assertLess(self.users.metric("atoll_last_backup_age_seconds"), 3600)
        exported = Path(self.cluster.dir, "keys.jsonl")
        exported.write_text(self.atoll("ops", "export").stdout)
        self.atoll("ops", "del", "shop:private")
        self.atoll("ops", "restore", whole, "--yes")
        self.atoll("ops", "import", str(exported))
        self.assertLessEqual({"backup", "export", "restore", "import"},
                             {event["kind"] for event in self.events("--user", "ops")})
        self.assertCountEqual(texts(self.events("--kind", "bulk", "--user", "ops")),
                              ["dumps keys", "reads the change feed", "loads keys"])
        self.assertEqual({event["key"] for event in self.events("--user", "shop")}, {"shop:private"})
        self.atoll("shop", "export", "--prefix", "shop:other")
        self.assertNotEqual(self.events("--user", "shop", "--kind", "bulk")[-1]["key"], "shop:private")
        shown = self.atoll("watcher", "events").stdout
        self.assertIn(r"part\x1b[2J", shown)
        self.assertNotIn("shop:private", shown + self.users.http("watcher", "/v1/events").body.decode() + self.log())

    def test_refusals_say_what_to_do(self):
        self.assertIn('"status" under `may`', self.atoll("shop", "events", check=False).stderr)
        self.assertEqual(self.users.http("shop", "/v1/events").status, 403)
        self.assertIn("one of: users", self.atoll("ops", "events", "--kind", "flash", check=False).stderr)
        self.assertIn("such as 2h", self.atoll("ops", "events", "--since", "noon", check=False).stderr)


@long_only
class Faults(ClusterTest):
    def at(self, node, kind):
        return Node(self.cluster.port(node) + HTTP_PORT_OFFSET, []).get("/v1/events?kind=" + kind).json()["events"]

    def flush(self, node):
        with Client(self.cluster.port(node)) as client:
            insist(client, "FLUSHALL")

    def test_a_changed_setting_is_named(self):
        with Cluster(regions="eu", nodes=1, partitions=1) as self.cluster:
            shown = self.cluster.run("topology", "show", "-t", self.cluster.topology).stdout
            edited = Path(self.cluster.root, "new.toml")
            edited.write_text(shown.replace("[defaults]", "[defaults]\nfeed_hours = 24"))
            self.cluster.run("topology", "apply", "-t", self.cluster.topology, str(edited))
            self.assertIn("changed feed_hours from 0 to 24 (revision 1)", texts(self.at("eu-1", "topology")))

    def test_events_that_a_full_disk_has_lost_leave_a_gap(self):
        with Cluster(regions="eu", nodes=1, partitions=1) as self.cluster:
            self.cluster.kill("eu-1")
            with SmallDisk(self.cluster.node_dir("eu-1")) as disk:
                self.cluster.start("eu-1")
                disk.fill()
                self.cluster.atoll("redis", "FLUSHALL", check=False)
                wait_until("the write fails", lambda: "events cannot be stored" in Path(disk.at, "log.txt").read_text())
                self.cluster.kill("eu-1")
                disk.make_room()
                self.cluster.start("eu-1")
                self.assertRegex(str(self.at("eu-1", "automatic")), "eu-1 could not store its events")
                self.assertGreater(len(self.at("eu-1", "start")), 1)
                self.cluster.kill("eu-1")

    def test_a_failover_is_one_event_and_events_outlive_their_node(self):
        with Cluster(regions="eu", partitions=8, whole="none") as self.cluster:
            self.cluster.run("node", "hold", "eu-2", "--for", "1h", "-t", self.cluster.topology)
            self.flush("eu-1")
            wait_until("the flush is copied", lambda: self.at("eu-3", "flush"))
            self.cluster.kill("eu-1")
            wait_until("the failover is recorded", lambda: self.at("eu-3", "failover"))
            listed = self.cluster.run("events", "-t", self.cluster.topology, check=False)
            self.assertEqual((listed.returncode, listed.stdout.count("sent FLUSHALL")), (1, 1))
            self.assertIn("may be incomplete, because there is no answer from eu-1", listed.stderr)
            self.cluster.wipe("eu-1")
            self.cluster.start("eu-1")
            wait_until("the events return", lambda: self.at("eu-1", "flush"))
            self.cluster.kill("eu-3")
            wait_until("a later failover is recorded", lambda: "eu-3 stopped" in str(self.at("eu-2", "failover")))
            self.assertEqual([text for text in texts(self.at("eu-2", "failover")) if text.startswith("eu-1")],
                             ["eu-1 stopped answering; its partitions fail over to other nodes", "eu-1 answers again"])
            self.assertEqual([(event["user"], event["text"]) for event in self.at("eu-2", "topology")],
                             [("default", "put a hold on eu-2 (revision 1)")])

    def test_the_stewards_changes_are_automatic(self):
        with Cluster(regions="eu", nodes=4, partitions=8, whole="none") as self.cluster:
            settings = Path(self.cluster.dir, "atolld.toml")
            settings.write_text(settings.read_text().replace("out_after_s = 600", "out_after_s = 3"))
            self.cluster.kill("eu")
            self.cluster.dev("up")
            self.cluster.kill("eu-4")
            wait_until("the node is out", lambda: "took eu-4 out of the ring" in str(self.at("eu-2", "automatic")))
            self.cluster.start("eu-4")
            wait_until("the node is back", lambda: "took eu-4 back into" in str(self.at("eu-4", "automatic")))
            self.assertEqual(self.at("eu-4", "topology"), [])

    def test_a_follower_prints_each_event_once_across_a_cut_and_restarts(self):
        with Cluster(regions="eu,us", nodes=1, partitions=8, whole="none") as self.cluster:
            command = [ATOLL, "events", "--follow", "--json", "--kind", "flush", "-t", self.cluster.topology]
            follower = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
            self.addCleanup(follower.kill)
            self.cluster.cut("eu", "us")
            self.flush("us-1")
            self.assertEqual(json.loads(follower.stdout.readline())["node"], "us-1")
            self.assertEqual(self.at("eu-1", "flush"), [])
            stored = {node: next(Path(self.cluster.node_dir(node)).rglob("events")) for node in ("eu-1", "us-1")}
            wait_until("the event is stored", lambda: b"FLUSHALL" in stored["us-1"].read_bytes())
            for node in stored:
                self.cluster.kill(node)
            stored["eu-1"].write_bytes(b"damaged")
            for node in stored:
                self.cluster.start(node)
            self.cluster.heal()
            wait_until("the other region has the event", lambda: self.at("eu-1", "flush"))
            self.assertIn("eu-1 set its damaged file of events aside", texts(self.at("eu-1", "automatic")))
            self.flush("eu-1")
            self.assertEqual(json.loads(follower.stdout.readline())["node"], "eu-1")


if __name__ == "__main__":
    main()
