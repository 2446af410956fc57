#!/usr/bin/env python3
"""Commands on a machine that has an active-active and a stretched cluster."""

import json
import os
import subprocess
import tempfile
from pathlib import Path

from backups import write
from cluster import ATOLL, COMMAND_SECONDS_MAX, Cluster, ClusterTest, main, wait_until
from resp_client import Client

QUEUES = " -t etc/atoll-stretched/topology.toml"


class TwoClusters(ClusterTest):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.shop = self.install("atoll", Cluster(regions="eu", nodes=1, partitions=4))
        self.queues = self.install("atoll-stretched", Cluster(sites="eu,us,ap", wan_delay="1ms", partitions=4))

    def install(self, instance: str, cluster: Cluster) -> Cluster:
        self.enterContext(cluster)
        for link, target in ((f"etc/{instance}/topology.toml", cluster.topology),
                             (f"var/lib/{instance}/eu-1", cluster.node_dir("eu-1"))):
            (self.root / link).parent.mkdir(parents=True)
            (self.root / link).symlink_to(target)
        return cluster

    def atoll(self, line: str, status: int | None = 0) -> subprocess.CompletedProcess[str]:
        environment = {**os.environ, "ATOLL_ROOT": str(self.root), "XDG_CONFIG_HOME": str(self.root)}
        done = subprocess.run([ATOLL, *line.split()], cwd=self.root, env=environment, input="", text=True,
                              capture_output=True, timeout=COMMAND_SECONDS_MAX, check=False)
        self.assertIn(status, (None, done.returncode), (line, done.stdout, done.stderr))
        return done

    def add_administrator(self, key: str, where: str = "") -> None:
        self.atoll("access init --cluster --open" + where)
        self.atoll(f"access add {key} --write * --may operate --may users --key {key}.key" + where)

    def test_another_clusters_users_and_settings_need_the_name_of_a_used_target(self) -> None:
        write(self.queues, [("RPUSH", "jobs", "a")])
        self.add_administrator("ada", QUEUES)
        password = self.atoll("access add worker --write *" + QUEUES).stdout.strip()
        self.atoll("backup --to saved --users --key ada.key" + QUEUES)
        self.atoll("topology feed 24")

        def restored() -> list[bool]:
            with Client(self.shop.port("eu-1")) as client:
                return [client.call("EXISTS", "jobs") == 1, client.call("AUTH", "worker", password) == "OK",
                        "feed_hours = 24" not in self.atoll("topology show").stdout]

        def assert_refused(restore: str, has: str) -> None:
            for options in ("--users --prefix jobs", "--settings --database 0", "--only-users"):
                self.assertRegex(self.atoll(restore + options, 1).stderr,
                                 f"from stretched cluster dev-stretched.* has {has}.* --into-cluster dev\n")
            self.assertIn("found cluster dev,", self.atoll(restore + "--into-cluster dev-stretched", 1).stderr)
            self.assertEqual(restored(), [False] * 3)

        self.atoll("restore saved --users --settings --dry-run")
        write(self.shop, [("SELECT", 9), ("SET", "cart", "book")])
        assert_refused("restore saved --yes ", "keys")
        write(self.shop, [("FLUSHALL",)])
        self.add_administrator("bob")
        restore = "restore saved --yes --key bob.key "
        assert_refused(restore, "users")
        self.atoll(restore)
        self.assertEqual(restored(), [True, False, False])
        self.atoll(restore + "--users --settings --into-cluster dev")
        self.assertEqual(restored(), [True] * 3)

    def test_commands_that_change_a_cluster_name_it_first(self) -> None:
        self.atoll("backup --to saved")
        for line in ("restore saved", "import -", "topology feed 1", "topology database 2 --plain", "topology home x",
                     "topology apply --resume", "node out x", "node in x", "node hold x --for 1h", "node compact x",
                     "node remove x", "node forget-disk x", "node repair-time x", "node invite x", "region remove x",
                     "conflicts drop --older 1d -y", "conflicts resolve x", "conflicts restore x", "access remove x"):
            done = self.atoll(line, None)
            self.assertEqual(done.stderr.splitlines()[:1], ["atoll: using cluster dev"], line)
            self.assertNotIn("using cluster", done.stdout)
        self.assertIn("using stretched cluster dev-stretched\n", self.atoll("import -" + QUEUES).stderr)
        for line in ("export", "topology database", "access list", "conflicts show x", "node invite --list", "set k v"):
            self.assertNotIn("using cluster", self.atoll(line, None).stderr)

    def test_status_reports_the_other_cluster_and_keeps_its_exit_status(self) -> None:
        def health(where: str = "") -> str:
            return str(json.loads(self.atoll("status --json" + where, None).stdout)["other_cluster"]["health"])

        self.atoll("access init --cluster" + QUEUES)
        wait_until("both are healthy", lambda: health() == health(QUEUES) == "healthy")
        wait_until("a healthy cluster is not mentioned", lambda: "other cluster" not in self.atoll("status").stdout)
        self.queues.kill("ap")
        self.assertRegex(self.atoll("status").stdout, "dev-stretched, is UNHEALTHY.* -t .*/etc/atoll-stretched/")
        (self.root / "var/lib/atoll-stretched/eu-1").unlink()
        wait_until("the health is unknown without root's key", lambda: health() == "unknown")


if __name__ == "__main__":
    main()
