#!/usr/bin/env python3
"""The Debian packages under a real systemd, in a container with loopback alone: a machine that is not configured yet,
one node, three, a backup, an upgrade of one after the other under load, wrong settings, and the end.

    [ATOLL_PROGRAMS=BUILD_DIR] booted_test.py"""

import shutil
import unittest

from booted import BootedTest
from debian import Debian, build_packages
from fixture import SOURCE, require_root_and

NODES = ("eu-1", "eu-2", "eu-3")
UNITS = ["atoll@" + node for node in NODES]
TOPOLOGY = "/etc/atoll/topology.toml"
# One client that retries prints a line for each increment. With the padding, few commands wait in the pipe at the end.
LOAD = "while [ ! -e /stop ]; do printf '%-4000s\\n' 'incr visits'; done | atoll shell >/sums 2>/problems"


class Booted(BootedTest):
    def setUp(self) -> None:
        build_packages(SOURCE, "1", self.folder / "1")
        build_packages(SOURCE, "2", self.folder / "2")
        debian = Debian(self.folder / "root")
        debian.run("apt-get", "install", "-y", "--no-install-recommends", "systemd-sysv", "redis-tools")
        debian.install(self.folder / "1")
        shutil.copytree(self.folder / "2", debian.root / "packages/2")
        self.root = debian.root
        self.boot()

    def wait_for_votes(self) -> None:
        self.wait_until(lambda: self.run_inside("atoll", "status")[1].count(" vote ") == len(NODES))

    def add_nodes(self) -> None:
        """As `atoll node init` says it on the next machine."""
        topology = self.root / TOPOLOGY[1:]
        for number, node in enumerate(NODES[1:], 2):
            section = self.done("sh", "-c", "atoll node init {} --address 127.0.1.{} 2>/dev/null".format(node, number))
            self.assertIn("number = {}".format(number), section)
            topology.write_text(topology.read_text() + "\n" + section + "\n")
        text = "".join(line for line in topology.read_text().splitlines(True) if not line.startswith("n = 1 "))
        topology.write_text(text)
        (self.root / "etc/default/atoll").write_text("ATOLL_OPTIONS=--join\n")
        self.done("systemctl", "enable", "--now", *UNITS[1:])
        self.done("atoll", "topology", "apply", TOPOLOGY, seconds=400)

    def back_up_and_restore(self) -> None:
        self.done("mkdir", "-p", "/var/lib/prometheus/node-exporter")
        self.done("systemctl", "enable", "--now", "atoll-backup.timer")
        self.done("systemctl", "start", "atoll-backup.service")
        metrics = self.done("runuser", "-u", "nobody", "cat", "/var/lib/prometheus/node-exporter/atoll-backup.prom")
        self.assertIn('atoll_backup_keys{target="/var/lib/atoll-backup/backups"} 1', metrics)
        self.done("atoll", "del", "greeting")
        self.done("atoll", "restore", "/var/lib/atoll-backup/backups")
        self.done("sh", "-c", "echo ATOLL_BACKUP_DIR=/var/tmp/backups >/etc/default/atoll-backup")
        self.done("systemctl", "start", "atoll-backup.service")
        self.done("atoll", "backup", "verify", "/var/tmp/backups")

    def back_up_continuously(self) -> None:
        (self.root / "etc/default/atoll-backup").unlink()
        self.done("systemctl", "disable", "--now", "atoll-backup.timer")
        self.done("sh", "-c", "atoll backup keygen /secret >/etc/atoll/backup.pub")
        self.done("atoll", "topology", "feed", "24")
        self.done("systemctl", "enable", "--now", "atoll-backup-follow")
        self.wait_until(lambda: "can be restored" in self.done("journalctl", "-u", "atoll-backup-follow"))
        self.done("atoll", "set", "late", "value")
        source = ["/var/lib/atoll-backup/backups", "--at", "latest", "--decrypt-with", "/secret"]
        self.wait_until(lambda: '"late"' in self.run_inside("atoll", "export", "--from", *source)[1])
        self.done("systemctl", "stop", "atoll-backup-follow")
        self.done("atoll", "del", "late")
        self.done("atoll", "restore", *source, "--yes")
        self.assertEqual(self.done("atoll", "get", "late"), "value")
        self.done("systemctl", "enable", "--now", "atoll-backup.timer")

    def add_stretched_cluster(self) -> None:
        chosen = "--topology=/etc/atoll-stretched/topology.toml"
        self.assertIn(":7500", self.done("atoll", "node", "init", "eu-1", "--stretched", "--address", "127.0.1.1"))
        self.done("atoll", "set", "greeting", "other", chosen)
        self.done("sh", "-c", f"atoll node invite us-1 {chosen} | atoll node join 127.0.1.1 --address 127.0.1.2")
        self.assertEqual(self.done("redis-cli", "-h", "127.0.1.2", "-p", "7500", "get", "greeting"), "other")
        self.done("atoll", "topology", "home", "us", chosen)
        self.wait_until(lambda: 'home_zone = "us"' in (self.root / "etc/atoll-stretched/topology.toml").read_text())
        self.done("systemctl", "start", "atoll-stretched-backup.service")
        self.done("atoll", "backup", "verify", "/var/lib/atoll-stretched-backup/backups")

    def test_a_machine_from_its_first_node_to_the_removed_package(self) -> None:
        # Not configured yet: the unit waits.
        self.done("systemctl", "enable", "--now", UNITS[0])
        self.assertEqual(self.show(UNITS[0], "ActiveState"), "inactive")

        # One command later it serves.
        self.assertIn("127.0.1.1:7000", self.done("atoll", "node", "init", NODES[0], "--region", "eu", "--address",
                                                  "127.0.1.1"))
        self.assertEqual(self.done("redis-cli", "-h", "127.0.1.1", "-p", "7000", "set", "greeting", "hello"), "OK")
        self.add_nodes()
        self.wait_for_votes()

        self.back_up_and_restore()
        self.back_up_continuously()
        self.add_stretched_cluster()

        # An upgrade restarts nothing, and says what to restart.
        load = self.start("sh", "-c", LOAD)
        self.addCleanup(load.kill)  # A running nsenter would hold up the shutdown.
        before = [self.show(unit, "MainPID") for unit in UNITS]
        said = self.done("sh", "-c", "dpkg --install /packages/2/*.deb")
        self.assertEqual([self.show(unit, "MainPID") for unit in UNITS], before)
        for unit in UNITS:
            self.assertIn("systemctl restart " + unit, said)
            self.done("systemctl", "restart", unit)
            self.wait_for_votes()
            self.assertEqual(self.done("atoll", "get", "greeting"), "hello")

        # Clients that retry have seen nothing of it.
        (self.root / "stop").touch()
        load.communicate(timeout=60)
        sums = (self.root / "sums").read_text().split()
        self.assertEqual((self.root / "problems").read_text(), "")
        self.assertEqual(sums, [str(number) for number in range(1, len(sums) + 1)])
        self.assertGreater(len(sums), len(NODES))

        # A mistake in the settings does not go away by itself.
        settings = self.root / "etc/atoll/atolld.toml"
        settings.write_text("[listen]\nresp = 7\n")
        self.run_inside("systemctl", "restart", UNITS[0])
        self.wait_until(lambda: self.show(UNITS[0], "ActiveState") == "failed")
        self.assertEqual((self.show(UNITS[0], "ExecMainStatus"), self.show(UNITS[0], "NRestarts")), ("2", "0"))
        settings.unlink()

        self.done("dpkg", "--remove", "atoll-server")
        self.assertEqual(self.show(UNITS[1], "ActiveState"), "inactive")
        self.assertEqual(self.show("atoll-stretched@us-1", "ActiveState"), "inactive")
        self.assertEqual(self.show("atoll-backup.timer", "ActiveState"), "inactive")
        self.assertTrue((self.root / "var/lib/atoll/eu-2/identity").exists())


if __name__ == "__main__":
    require_root_and("mmdebstrap", "systemd-nspawn")
    unittest.main()
