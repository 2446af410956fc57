#!/usr/bin/env python3
"""Backups and restores under load, with dying nodes, cut regions, restricted users and a full disk."""

import json
import os
import random
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from backups import BackupTest, OtherShape, content, every_kind, write
from cluster import Cluster, main, wait_until
from resp_client import Client

COUNTERS = 40


class Incrementing:
    """Increments counters and the fields of a hash in every region, and counts the acknowledged increments."""

    def __init__(self, cluster):
        self.ending, self.failures = threading.Event(), []
        self.added = {region: [0] * (2 * COUNTERS) for region in cluster.regions}
        self.threads = [threading.Thread(target=self.run, args=(cluster.port(region + "-1"), added))
                        for region, added in self.added.items()]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.go_on()
        return self

    def __exit__(self, *_):
        self.ending.set()
        for thread in self.threads:
            thread.join()
        assert not self.failures, self.failures

    def run(self, port, added):
        with Client(port, timeout=120) as client:
            while not self.ending.wait(0.01):
                n = random.randrange(2 * COUNTERS)
                reply = client.call(*(("INCR", "c:%d" % n) if n < COUNTERS else ("HINCRBY", "fields", n, 1)))
                if not isinstance(reply, int):
                    self.failures.append(reply)
                added[n] += 1

    def go_on(self):
        before = {region: sum(added) for region, added in self.added.items()}
        wait_until("all regions increment", lambda: all(sum(self.added[one]) > before[one] + 30 for one in before))

    def totals(self):
        return [sum(each) for each in zip(*self.added.values())]


def counters(cluster, region):
    reads = [("GET", "c:%d" % n) if n < COUNTERS else ("HGET", "fields", n) for n in range(2 * COUNTERS)]
    return [int(value or 0) for value in write(cluster, reads, region + "-1")]


def converge(cluster):
    cluster.atoll("digest", "--wait", "80")


class Faults(BackupTest):
    def test_a_backup_under_load_with_a_killed_node_restores_into_other_partitions(self):
        with OtherShape(256, regions="eu,us") as source:
            folder = os.path.join(source.root, "backups")
            write(source, [*every_kind(3000), *(("SET", "key:%d" % n, n) for n in range(1000)),
                           ("SET", "large", os.urandom(16 << 20)), ("HSET", "large field", "f", "\n" * (16 << 20))])
            converge(source)
            source.cut("eu", "us")
            for region, seconds in (("eu", 200_000), ("us", 100_000)):
                write(source, [("SET", "siblings", region, "EX", seconds),
                               ("HSET", "user", "city", region), ("INCRBY", "counter", 5)], region + "-1")
            _, said = self.atoll(source, "export", "--region", "eu", "--prefix", "x")
            self.assertIn("is cut off from region us", said)
            source.heal()
            converge(source)
            expected = content(source)
            self.assertEqual((len(expected[0, b"siblings"][1]), len(expected[0, b"user"][1][b"city"])), (2, 2))
            with source.load("eu") as load:
                load.wait(50)
                backup = self.start(source, "backup", "--to", folder, "--region", "eu", "--rate", 1000)
                self.wait_for_progress(backup, "backing up")
                source.kill("eu-2")
                self.assertIsNone(backup.poll())
                self.finish(backup)
            source.dev("down")
            with OtherShape(7, regions="eu") as target:
                restore = self.start(target, "restore", folder, "--rate", 1000)
                self.wait_for_progress(restore, "restoring")
                target.kill("eu-3")
                self.assertIsNone(restore.poll())
                self.finish(restore)
                restored = content(target)
                self.assertGreater(len(restored), len(expected))  # It has keys of the load, too.
                self.assert_same({key: restored.get(key) for key in expected}, expected)
                plan = self.result(target, "restore", folder, "--dry-run")["plan"]
                self.assertEqual({name for name, count in plan.items() if count}, {"equal"})

    def test_counters_survive_a_flush_and_killed_repeated_and_concurrent_restores(self):
        with Cluster(nodes=1, wan_delay="40ms") as cluster:
            folder = os.path.join(cluster.root, "backups")
            write(cluster, [("INCRBY", "c:%d" % n, 10_000) if n < COUNTERS else ("HINCRBY", "fields", n, 10_000)
                            for n in range(2 * COUNTERS)])
            with Incrementing(cluster) as load:
                self.atoll(cluster, "backup", "--to", folder, "--region", "eu")
                load.go_on()
                write(cluster, [("FLUSHALL",)])
                load.go_on()
            converge(cluster)
            unseen = counters(cluster, "eu")
            self.assertLess(max(unseen), 10_000)
            with Incrementing(cluster) as load:
                killed = self.start(cluster, "restore", folder, "--yes", "--region", "us", "--rate", 10)
                self.wait_for_progress(killed, "restoring")
                killed.kill()
                for _ in range(2):
                    both = [self.start(cluster, "restore", folder, "--yes", "--region", one) for one in ("eu", "ap")]
                    for restore in both:
                        self.assertIn("all regions have the keys", self.finish(restore))
                    load.go_on()
            converge(cluster)
            saved = {}
            for line in map(json.loads, self.atoll(cluster, "export", "--from", folder)[0].splitlines()):
                for item in line.get("fields", [line]):
                    saved[int(item.get("field", line["key"][2:]))] = int(item["value"])
            expected = [saved[n] + unseen[n] + later for n, later in enumerate(load.totals())]
            for region in cluster.regions:
                self.assertEqual(counters(cluster, region), expected, region)

    def test_a_region_that_lacks_increments_of_the_backup_waits_for_them(self):
        with Cluster(regions="eu,us", nodes=1) as cluster:
            folder = os.path.join(cluster.root, "backups")
            cluster.cut("eu", "us")
            write(cluster, [("INCRBY", "counter", 400), ("SET", "string", 1)])
            self.atoll(cluster, "backup", "--to", folder, "--region", "eu")
            in_us = ["restore", folder, "--region", "us", "--yes", "--retry-limit", 3, "--wait", 1]
            self.assertIn("--lost-region eu", self.refusal(cluster, *in_us))
            self.assertEqual(content(cluster, "us-1"), {})
            self.assertIn("region eu has not confirmed", self.atoll(cluster, *in_us, "--prefix", "string")[1])
            cluster.kill("eu")
            self.atoll(cluster, *in_us, "--lost-region", "eu")
            self.assertEqual(write(cluster, [("GET", "counter")], "us-1"), [b"400"])

    def back_up_counter_that_us_has(self, cluster):
        folder = os.path.join(cluster.root, "backups")
        cluster.atoll("get", "counter", "--region", "eu", check=False)  # This waits for a failover.
        write(cluster, [("INCRBY", "counter", 400)])
        wait_until("us has the counter", lambda: write(cluster, [("GET", "counter")], "us-1") == [b"400"])
        self.atoll(cluster, "backup", "--to", folder, "--region", "eu")
        return folder

    def assert_waits_for_us(self, cluster, folder, region, *options):
        """Only the stopped region us has the saved increment."""
        restore = ["restore", folder, "--region", region, "--yes", "--wait", 0, *options]
        wait_until("the region serves", lambda: "plan for" in cluster.atoll(
            *map(str, restore), "--lost-region", "us", "--dry-run", check=False))
        early = cluster.run(*self.command(cluster, *restore, "--retry-limit", 5)[1:], check=False)
        cluster.start("us")
        self.atoll(cluster, *restore)
        write(cluster, [("INCR", "counter")], region + "-1")
        wait_until("us has the new increment", lambda: int(write(cluster, [("GET", "counter")], "us-1")[0]) % 2)
        for node in (region + "-1", "us-1"):
            self.assertEqual(write(cluster, [("GET", "counter")], node), [b"401"])
        self.assertEqual(early.returncode, 1)
        self.assertIn("--lost-region us", early.stderr)

    def test_a_region_with_new_disks_waits_for_increments_that_other_regions_still_have(self):
        with Cluster(regions="eu,us", nodes=1) as cluster:
            folder = self.back_up_counter_that_us_has(cluster)
            cluster.kill("us")
            cluster.kill("eu")
            cluster.wipe("eu-1")
            cluster.dev("start", "eu", check=False)
            self.assert_waits_for_us(cluster, folder, "eu")

    def test_a_region_that_has_lost_two_of_three_disks_waits_for_increments_of_other_regions(self):
        with OtherShape(4) as cluster:
            cluster.kill("ap")
            cluster.kill("eu-3")
            folder = self.back_up_counter_that_us_has(cluster)
            cluster.kill("us")
            for node in ("eu-1", "eu-2"):
                cluster.kill(node)
                cluster.wipe(node)
            for region in ("ap", "eu"):
                cluster.dev("start", region, check=False)
            self.assert_waits_for_us(cluster, folder, "eu")

    def test_a_restore_without_the_lost_region_waits_for_its_increments_in_a_third_region(self):
        with Cluster(nodes=1) as cluster:
            cluster.kill("ap")
            folder = self.back_up_counter_that_us_has(cluster)
            cluster.kill("us")
            cluster.kill("eu")
            cluster.dev("start", "ap", check=False)
            self.assert_waits_for_us(cluster, folder, "ap", "--lost-region", "eu")

    def assert_waits_for_node(self, cluster, survivor):
        """Only the stopped node `survivor` keeps its disk, and with it the saved increment."""
        folder = os.path.join(cluster.root, "backups")
        write(cluster, [("INCRBY", "counter", 400)])
        converge(cluster)
        self.atoll(cluster, "backup", "--to", folder, "--region", "eu")
        cluster.dev("down")
        emptied = [node for node in cluster.names() if node != survivor]
        for node in emptied:
            cluster.wipe(node)
        with ThreadPoolExecutor(len(emptied)) as pool:
            list(pool.map(lambda node: cluster.dev("start", node, check=False), emptied))
        restore = ["restore", folder, "--region", "eu", "--yes"]
        early = cluster.run(*self.command(cluster, *restore, "--retry-limit", 10)[1:], check=False)
        plan = cluster.atoll(*restore, "--lost-node", survivor, "--dry-run", check=False)
        cluster.dev("down")  # Running nodes would exit when the survivor tells them of their earlier starts.
        with ThreadPoolExecutor(1) as pool:
            started = pool.submit(cluster.dev, "up")
            while not started.done():
                cluster.accept_losses()
            started.result()
        late = cluster.run(*self.command(cluster, *restore)[1:], check=False)
        converge(cluster)
        self.assertEqual((write(cluster, [("GET", "counter")]), late.returncode), ([b"400"], 0), late.stderr)
        self.assertIn("--lost-node {}\nNothing was written".format(survivor), early.stderr)
        self.assertIn("1 missing", plan)
        self.assertIn("expected a node", self.refusal(cluster, *restore, "--lost-node", "eu"))

    def test_a_restore_waits_for_a_stopped_node_of_its_region_that_may_have_saved_increments(self):
        with OtherShape(4, regions="eu") as cluster:
            self.assert_waits_for_node(cluster, "eu-3")

    def test_a_restore_waits_for_a_stopped_node_of_another_region_that_may_have_saved_increments(self):
        with OtherShape(4, regions="eu,us") as cluster:
            self.assert_waits_for_node(cluster, "us-3")

    def test_a_region_that_has_the_saved_increments_restores_while_another_region_is_down(self):
        with OtherShape(4, regions="eu,us") as cluster:
            folder = self.back_up_counter_that_us_has(cluster)
            write(cluster, [("DEL", "counter"), ("INCR", "counter")])
            cluster.kill("us")
            cluster.kill("eu-3")
            self.atoll(cluster, "restore", folder, "--region", "eu", "--yes", "--wait", 0, "--retry-limit", 15)
            self.assertEqual(write(cluster, [("GET", "counter")]), [b"401"])

    def test_saved_increments_beneath_a_floor_need_no_other_region(self):
        with Cluster(regions="eu,us", nodes=1) as cluster:
            folder = self.back_up_counter_that_us_has(cluster)
            for _ in range(5):
                cluster.kill("eu")
                cluster.start("eu")
                write(cluster, [("DEL", "counter"), ("INCR", "counter")])
            wait_until("the starts are folded", lambda: cluster.atoll(
                "inspect", "counter", "--json", check=False).count('"all"') >= 2)
            cluster.kill("us")
            self.atoll(cluster, "restore", folder, "--region", "eu", "--yes", "--wait", 0, "--retry-limit", 15)
            self.assertEqual(write(cluster, [("GET", "counter")]), [b"401"])

    def test_counters_are_restored_after_the_token_secret_was_replaced(self):
        with Cluster(regions="eu", nodes=1) as cluster:
            folder = os.path.join(cluster.root, "backups")
            write(cluster, [("INCRBY", "counter", 400)])
            self.atoll(cluster, "backup", "--to", folder)
            write(cluster, [("FLUSHALL",)])
            cluster.kill("eu")
            with open(os.path.join(cluster.dir, "token.key"), "w") as secret:
                secret.write(os.urandom(32).hex() + "\n")
            cluster.start("eu")
            self.atoll(cluster, "restore", folder)
            self.assertEqual(write(cluster, [("GET", "counter")]), [b"400"])

    def test_a_backup_from_a_removed_region_is_restored_with_an_old_or_a_new_topology_file(self):
        with Cluster(nodes=1) as cluster:
            folder, remaining = (os.path.join(cluster.dir, name) for name in ("backups", "remaining.toml"))
            write(cluster, [("INCRBY", "counter", 400)])
            self.atoll(cluster, "backup", "--to", folder, "--region", "eu")
            with open(cluster.topology) as old, open(remaining, "w") as new:
                new.writelines(part for part in re.split(r"(?m)^(?=\[)", old.read()) if '"eu"' not in part)
            cluster.run("topology", "apply", "-t", cluster.topology, remaining)
            for cluster.topology in (cluster.topology, remaining):
                write(cluster, [("DEL", "counter"), ("INCR", "counter")], "ap-1")
                self.assertTrue(self.result(cluster, "restore", folder, "--region", "ap", "--yes")["replicated"])
                self.assertEqual(write(cluster, [("GET", "counter")], "us-1"), [b"401"])
            self.atoll(cluster, "backup", "--to", folder, "--region", "us")
            self.assertIn('"region":"us"', cluster.run("backup", "list", folder, "--json").stdout)

    def test_counters_are_restored_with_a_topology_file_that_lacks_a_node(self):
        with Cluster(regions="eu", nodes=4, partitions=16) as cluster:
            folder, outdated = (os.path.join(cluster.dir, name) for name in ("backups", "outdated.toml"))
            write(cluster, [("INCRBY", n, 400) for n in range(COUNTERS)])
            self.atoll(cluster, "backup", "--to", folder)
            write(cluster, [("FLUSHALL",)])
            with open(cluster.topology) as new, open(outdated, "w") as old:
                old.writelines(part for part in re.split(r"(?m)^(?=\[)", new.read()) if '"eu-4"' not in part)
            cluster.kill("eu-4")  # A client would learn of a node that coordinates.
            for n in range(COUNTERS):
                cluster.atoll("get", str(n), check=False)  # This waits for a failover.
            cluster.run("restore", "-t", outdated, folder)
            self.assertEqual(write(cluster, [("GET", n) for n in range(COUNTERS)]), [b"400"] * COUNTERS)

    def test_a_user_reaches_only_its_own_keys_and_is_refused_before_any_write(self):
        with Cluster(regions="eu", nodes=1, secure=True) as cluster:
            folder, key = os.path.join(cluster.root, "backups"), os.path.join(cluster.root, "shop.key")
            cluster.run("access", "add", "shop", "--write", "shop:*", "--write", "motd", "--read", "s*", "--key", key,
                        "--file", os.path.join(cluster.dir, "access.toml"))
            wait_until("shop is known", lambda: cluster.atoll("set", "motd", "1", "--key", key, check=False) == "OK")
            for name in ("shop:1", "secret"):
                cluster.atoll("set", name, "1")
            self.assertIn("may not read all keys", self.refusal(cluster, "backup", "--to", folder, "--key", key))
            self.assertEqual(self.result(cluster, "backup", "--to", folder, "--key", key, "--prefix", "s")["keys"], 2)
            cluster.atoll("del", "shop:1", "secret", "motd")
            self.assertIn('may not write the key "secret"', self.refusal(cluster, "restore", folder, "--key", key))
            own = b'{"key":"shop:2","value":"1"}\n{"key":"motd","value":"1"}\n'
            self.atoll(cluster, "import", "-", "--key", key, feed=own + b'{"key":"secret","value":"1"}', status=1)
            self.assertEqual(cluster.atoll("keys"), "")
            self.atoll(cluster, "import", "-", "--key", key, feed=own)
            self.atoll(cluster, "restore", folder, "--key", key, "--prefix", "shop:", "--delete", "--yes")
            self.assertEqual(sorted(cluster.atoll("keys").split()), ["motd", "shop:1"])

    def test_a_full_disk_leaves_the_earlier_backups_and_no_other_file(self):
        with Cluster(regions="eu", nodes=1) as cluster:
            folder = os.path.join(cluster.root, "backups")
            os.mkdir(folder)
            if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256k", "tmpfs", folder]).returncode != 0:
                self.skipTest("cannot mount a small tmpfs")
            try:
                self.atoll(cluster, "backup", "--to", folder)
                files = os.listdir(folder)
                write(cluster, [("SET", "noise", os.urandom(500_000))])
                self.assertIn("No space left", self.refusal(cluster, "backup", "--to", folder))
                self.assertEqual(os.listdir(folder), files)
                cluster.run("backup", "verify", folder)
            finally:
                subprocess.run(["umount", "--lazy", folder], check=True)


if __name__ == "__main__":
    main()
