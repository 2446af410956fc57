#!/usr/bin/env python3
"""The cluster runs its own backup into a real SeaweedFS, and notices when any backup stops."""

import contextlib
import json
import os
import subprocess
import time
import unittest
from pathlib import Path

from cluster import ATOLL, Cluster, insist, long_only, main, wait_until
from object_store import SECRET, ObjectStore, isolate
from resp_client import Client

store = ObjectStore()


def setUpModule():
    store.create()
    unittest.addModuleCleanup(store.close)
    store.start()


def wait_minutes(what, holds, minutes):
    deadline = time.monotonic() + 60 * minutes
    while not holds():
        assert time.monotonic() < deadline, "waited in vain: " + what
        time.sleep(1)


class ClusterBackup(unittest.TestCase):
    def begin(self, regions="eu", nodes=3, **options):
        self.cluster = self.enterContext(Cluster(regions=regions, nodes=nodes, partitions=2, **options))
        self.location = "s3://backups/" + self._testMethodName[:40]

    def backup(self, *words, check=True, **variables):
        return self.cluster.run("backup", *words, "-t", self.cluster.topology, check=check,
                                env={**os.environ, **store.variables, **variables})

    def folders(self):
        return json.loads(self.cluster.atoll("status", "--json", check=False))["backups"]

    def write(self, node, key):
        with Client(self.cluster.port(node)) as client:
            insist(client, "SET", key, "value")

    def await_saved(self, key, minutes=1):
        words = ["export", "--from", self.location, "--at", "latest"]
        wait_minutes(key + " is saved", lambda: f'"{key}"' in self.cluster.run(
            *words, check=False, env={**os.environ, **store.variables}).stdout, minutes)

    def writers(self):
        """Returns the command lines of this cluster's writers."""
        lines = []
        for path in Path("/proc").glob("[0-9]*/cmdline"):
            with contextlib.suppress(OSError):
                lines.append(path.read_text(errors="replace"))
        return [line for line in lines if "--setting=" in line and self.cluster.dir in line]

    def test_one_command_starts_the_backup_and_the_secret_stays_hidden(self):
        self.begin()
        self.write("eu-1", "early")
        self.assertIn("is the writer", self.backup("start", self.location, "--keep", "14d").stdout)
        self.assertRegex(self.cluster.atoll("status"), rf"backup: {self.location}, by eu-\d; can restore \S+Z until")
        self.write("eu-2", "late")
        self.await_saved("late")
        self.await_saved("early")
        for node, status in self.cluster.statuses().items():
            self.assertLess(status["backup_age_ms"], 20_000)
            self.assertEqual(self.cluster.metrics(node)["atoll_backups_behind"], 0)
        self.assertIn("started the cluster's backup to " + self.location, self.cluster.atoll("events"))

        shown = [*self.writers(), *(self.cluster.atoll(*words) for words in (["status", "--json"], ["events"]))]
        self.assertEqual([SECRET in text for text in shown], [False] * 3)
        holders = [path for path in Path(self.cluster.dir).rglob("*")
                   if path.is_file() and path.stat().st_size < 1 << 26 and SECRET.encode() in path.read_bytes()]
        self.assertEqual([(path.name, path.stat().st_mode & 0o777) for path in holders], [("backups", 0o600)] * 3)

        self.backup("start", self.location, "--keep", "30d")
        self.backup("stop")
        wait_until("the writer has ended", lambda: not self.writers())
        self.assertEqual([name for name in store.names(self.location) if name.startswith(".lock")], [])
        self.assertEqual(self.folders(), [])
        self.assertFalse(any(SECRET.encode() in path.read_bytes() for path in holders))

    def test_a_mistake_is_named_and_changes_nothing(self):
        self.begin(nodes=1)
        for location, variables, text in ((self.location, {"AWS_ACCESS_KEY_ID": "nobody"}, "refuses the credentials"),
                                          (self.location, {"AWS_ACCESS_KEY_ID": "reader"}, "access is denied"),
                                          ("s3://missing/shop", {}, "bucket does not exist"),
                                          (self.cluster.root, {}, "expected s3://")):
            done = self.backup("start", location, check=False, **variables)
            self.assertEqual((done.returncode, text in done.stderr), (1, True), done.stderr)
        self.assertIn("before `start`", self.backup("--keep", "14d", "start", self.location, check=False).stderr)
        self.assertEqual(self.folders(), [])
        self.assertNotIn("feed_hours", Path(self.cluster.topology).read_text())

    def test_the_writer_dies_with_its_node_and_returns_with_it(self):
        self.begin(nodes=1)
        self.backup("start", self.location)
        self.cluster.kill("eu-1")
        wait_until("the writer has ended", lambda: not self.writers())
        self.cluster.start("eu-1")
        self.write("eu-1", "restarted")
        self.await_saved("restarted")

    def test_root_reads_keys_only_while_the_cluster_takes_backups(self):
        self.begin(nodes=1)
        self.write("eu-1", "guarded")
        self.cluster.run("access", "init", "--cluster", "-t", self.cluster.topology)
        root, reader = self.cluster.node_dir("eu-1") + "/node.key", self.cluster.root + "/reader.key"
        self.cluster.run("access", "add", "reader", "--read", "*", "--may", "status", "--may", "operate", "--key",
                         reader, "-t", self.cluster.topology, env={**os.environ, "ATOLL_KEY": root})

        def root_reads():
            return self.cluster.atoll("get", "guarded", "--key", root, check=False) == "value"

        self.assertIn("may not manage users", self.backup("start", self.location, "--key", reader, check=False).stderr)
        self.assertFalse(root_reads())
        self.backup("start", self.location, "--key", root)
        self.await_saved("guarded")
        self.assertTrue(root_reads())
        self.backup("stop", "--key", root)
        wait_until("root has lost the right", lambda: not root_reads())

    def test_the_death_of_an_operators_backup_is_a_finding_until_it_is_forgotten(self):
        self.begin(nodes=1)
        self.cluster.run("topology", "feed", "1", "-t", self.cluster.topology)
        words = [ATOLL, "backup", "-t", self.cluster.topology, "--to", self.cluster.root + "/own", "--follow"]
        with subprocess.Popen(words, stdout=subprocess.DEVNULL) as follower:
            try:
                wait_until("the backup reports", lambda: [one["state"] for one in self.folders()] == ["ok"])
            finally:
                follower.kill()
        wait_minutes("the status names the backup", lambda: "has not reported" in self.cluster.atoll("status"), 1)
        self.assertEqual(self.cluster.metrics("eu-1")["atoll_backups_behind"], 1)
        self.backup("forget")
        self.assertEqual(self.folders(), [])

    @long_only
    def test_the_outage_of_the_store_is_named_and_the_backup_goes_on(self):
        self.begin()
        self.backup("start", self.location)
        store.kill()
        try:
            self.write("eu-1", "during")
            wait_minutes("the status names the cause",
                         lambda: "The last error" in self.cluster.atoll("status"), 3)
            wait_until("all nodes alert", lambda: all(
                self.cluster.metrics(node)["atoll_backups_behind"] == 1 for node in self.cluster.names()))
        finally:
            store.start()
        self.await_saved("during", 2)
        wait_until("the finding has ended", lambda: [one["state"] for one in self.folders()] == ["ok"])


if __name__ == "__main__":
    isolate()
    main()
