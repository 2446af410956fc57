#!/usr/bin/env python3
"""The Debian packages in a bare Debian: installed, upgraded, removed and purged. lintian finds no errors."""

import os
import shutil
import subprocess
import unittest

from debian import Debian, build_packages
from fixture import SOURCE, FolderTest, require_root_and

DATA = "var/lib/atoll/eu-1/identity"


class Packages(FolderTest):
    debian: Debian

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        for revision in ("1", "2"):
            build_packages(SOURCE, revision, cls.folder / revision)
        cls.debian = Debian(cls.folder / "root")

    def setUp(self) -> None:
        self.debian.install(self.folder / "1")
        data = self.debian.root / DATA
        data.parent.mkdir(exist_ok=True)
        data.write_text("data")

    def tearDown(self) -> None:
        self.debian.run("apt-get", "purge", "-y", "?name(atoll)")
        for folder in ("var/lib/atoll", "etc/atoll", "usr/local/bin", "etc/systemd/system"):
            shutil.rmtree(self.debian.root / folder, ignore_errors=True)

    def has(self, path: str) -> bool:
        return (self.debian.root / path).exists()

    def test_lintian_finds_no_errors(self) -> None:
        packages = [str(path) for path in (self.folder / "1").glob("*.deb")]
        self.assertEqual(len(packages), 2 if "ATOLL_PROGRAMS" in os.environ else 4)
        done = subprocess.run(["lintian", "--allow-root", "--fail-on=error", *packages], capture_output=True, text=True,
                              check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_installed_programs_run(self) -> None:
        self.assertIn("atolld ", self.debian.run("atolld", "--version"))
        owner = self.debian.run("stat", "--format=%U", "/var/lib/atoll").strip()
        self.assertEqual(owner, "atoll")
        self.debian.run("runuser", "-u", "atoll", "--", "atoll", "topology", "keygen", "--out",
                        "/var/lib/atoll/eu-2/node.key")

    def test_upgrade_keeps_what_the_administrator_wrote(self) -> None:
        topology = self.debian.root / "etc/atoll/topology.toml"
        topology.write_text("mine")
        self.debian.install(self.folder / "2")
        self.assertIn("-2", self.debian.run("dpkg-query", "-W", "atoll-server"))
        self.assertEqual((topology.read_text(), self.has(DATA)), ("mine", True))

    def test_remove_and_purge_without_a_terminal_keep_the_data(self) -> None:
        self.debian.run("apt-get", "remove", "-y", "atoll-server")
        self.assertEqual((self.has("usr/bin/atolld"), self.has(DATA)), (False, True))
        self.assertIn("are kept", self.debian.run("apt-get", "purge", "-y", "atoll-server"))
        self.assertTrue(self.has(DATA))

    def test_purge_asks_at_a_terminal(self) -> None:
        for answer, kept in (("no", True), ("yes", False)):
            with self.subTest(answer):
                self.debian.install(self.folder / "1")
                printed = self.debian.run_at_terminal("dpkg", "--purge", "atoll-server", answer=answer + "\n")
                self.assertIn("Delete the data and keys", printed)
                self.assertEqual(self.has(DATA), kept, printed)

    def test_tells_whoever_installed_by_hand_what_to_do(self) -> None:
        (self.debian.root / "usr/local/bin").mkdir(parents=True, exist_ok=True)
        (self.debian.root / "usr/local/bin/atolld").touch()
        unit = self.debian.root / "etc/systemd/system/atoll.service"
        unit.parent.mkdir(parents=True, exist_ok=True)
        unit.write_text("[Service]\nExecStart=/usr/local/bin/atolld --node eu-7 --data /var/lib/atoll\n")
        (self.debian.root / "var/lib/atoll/identity").touch()
        printed = self.debian.install(self.folder / "2")
        for wanted in ("node=eu-7\n", "systemctl disable --now atoll", "mv -t", "systemctl enable --now atoll@$node"):
            self.assertIn(wanted, printed)
        self.assertTrue(unit.exists())


if __name__ == "__main__":
    require_root_and("mmdebstrap", "lintian")
    unittest.main()
