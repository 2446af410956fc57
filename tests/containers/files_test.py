#!/usr/bin/env python3
"""What containers need, without a container: the files of `atoll kubernetes` and `atoll topology init`, and the options
of atolld for them.

    files_test.py ATOLL ATOLLD"""

import base64
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ATOLLD = Path(sys.argv.pop(2)).resolve()
ATOLL = Path(sys.argv.pop(1)).resolve()
NO_NAME = "x" * 64  # The resolver refuses so long a label without asking a name server.


class Files(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        self.shop = self.folder / "shop"

    def run_program(self, *command):
        return subprocess.run(command, cwd=self.folder, capture_output=True, text=True, timeout=120)

    def done(self, *arguments):
        done = self.run_program(ATOLL, *arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def files(self):
        return {path: path.read_bytes() for path in self.folder.rglob("*") if path.is_file()}

    def refused(self, reason, *options, command=("kubernetes", "shop")):
        before = self.files()
        done = self.run_program(ATOLL, *command, *options)
        self.assertEqual((done.returncode, self.files()), (1, before), done.stderr)
        self.assertIn(reason, done.stderr)

    def test_a_second_run_keeps_secrets_and_options(self):
        self.assertIn("has no users", self.done("kubernetes", "shop", "--regions", "eu,us", "--image", "mine:1"))
        before = self.files()
        self.done("kubernetes", "shop")
        self.assertEqual(self.files(), before)
        secret = self.shop / "manifests/eu.secret.yaml"
        self.assertEqual(secret.stat().st_mode & 0o777, 0o600)
        found = {name: base64.b64decode(text) for name, text in re.findall(r'(\S+\.key): "(.*)"', secret.read_text())}
        paths = [self.shop / "token.key", *self.shop.glob("keys/atoll-eu-*")]
        self.assertEqual((found, len(found)), ({path.name: path.read_bytes() for path in paths}, 4))

    def test_mistakes_change_nothing(self):
        for options in (("--namespace", "My"), ("--storage", "10"), ("--image", "a b"), ("--domain", "a..b"),
                        ("--spread", "no")):
            self.refused(options[0], *options)
        self.refused("for a StatefulSet", "--cluster", "My_shop")
        self.refused("for a StatefulSet", "--regions", "eu,eu-nodes")
        self.refused("named twice", "--regions", "eu,eu")
        self.done("kubernetes", "shop", "--regions", "eu,us")
        self.refused("cannot change", "--namespace", "other")
        self.refused("cannot change", "--cluster", "other")
        self.refused("lists all regions", "--regions", "ap")
        self.refused("lists all regions", "--regions", "eu,us,ap", "--nodes", "4")
        self.refused("no change is pending", "--applied")
        (self.shop / "keys/atoll-us-1.key").write_bytes((self.shop / "keys/atoll-us-2.key").read_bytes())
        self.refused("expected the public_key", "--nodes", "4")
        (self.shop / "topology.toml").unlink()
        self.refused("but no topology.toml")

    def test_a_node_that_returns_gets_a_new_number(self):
        self.done("kubernetes", "shop", "--regions", "eu", "--nodes", "4")
        self.assertIn("removes node atoll-eu-3", self.done("kubernetes", "shop", "--nodes", "3"))
        self.assertIn("replicas: 4", (self.shop / "manifests/eu.yaml").read_text())
        self.refused("is pending", "--nodes", "5")
        self.done("kubernetes", "shop", "--applied")
        self.assertRegex((self.shop / "manifests/eu.yaml").read_text(), r"(?s)replicas: 3.* - --join\n")
        self.done("kubernetes", "shop", "--nodes", "4")
        self.assertIn('name = "atoll-eu-3"\nnumber = 5\n', (self.shop / "topology.next.toml").read_text())

    def test_a_lost_users_file_does_not_open_the_cluster(self):
        self.done("kubernetes", "shop")
        self.done("access", "init", "--file", "shop/access.toml")
        self.assertNotIn("has no users", self.done("kubernetes", "shop"))
        users = self.shop / "access.toml"
        users.write_text(users.read_text().replace('plain = "any"', 'plain = "local"'))
        self.refused("the probes of Kubernetes would fail")
        users.unlink()
        self.refused("access.toml is missing")

    def daemon(self, *options):
        self.done("topology", "init", "shop", "--regions", "eu", "--nodes", "1", "--address", NO_NAME + "{node}")
        return [ATOLLD, "--topology=shop/topology.toml", "--node=eu-1", "--data=data", "--secret-key",
                "shop/keys/eu-1.key", *options]

    def test_a_node_waits_for_its_name_until_it_is_stopped_or_the_time_is_over(self):
        command = self.daemon("--token-key=elsewhere")
        self.refused("differs from these options", "--nodes", "2", command=("topology", "init", "shop"))
        done = self.run_program(*command)
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertIn("found no file elsewhere", done.stderr)
        (self.shop / "token.key").rename(self.folder / "elsewhere")
        with subprocess.Popen(command, cwd=self.folder, stderr=subprocess.PIPE, text=True) as node:
            lines = []
            for line in node.stderr:
                lines.append(line)
                if "waiting for this node's address" in line:
                    node.terminate()
        self.assertEqual(node.returncode, 0, lines)
        self.assertNotIn("no token secret", "".join(lines))
        done = self.run_program(*command, "--address-wait=0")
        self.assertEqual(done.returncode, 4, done.stderr)
        self.assertIn("cannot be resolved", done.stderr)


if __name__ == "__main__":
    unittest.main()
