#!/usr/bin/env python3
"""`atoll node init` without systemd: the files that it makes, and whoever gives it again, elsewhere, or half way."""

import os
import re
import socket
import subprocess
import sys
import tempfile
import unittest

ATOLL = os.path.abspath(sys.argv.pop(1))
ADDRESS = "127.0.61.1"


class NodeInit(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        os.mkdir(self.path("data"))

    def path(self, name):
        return os.path.join(self.folder, name)

    def run_atoll(self, *args):
        done = subprocess.run([ATOLL, *args], cwd=self.folder, capture_output=True, text=True, timeout=60)
        return done.returncode, done.stdout, done.stderr

    def init(self, *args):
        return self.run_atoll("node", "init", *args, "-t", "etc/topology.toml", "--data", "data")

    def done(self, *args):
        status, out, err = self.init(*args)
        self.assertEqual(status, 0, err)
        return out

    def refused(self, *args):
        before = self.files()
        status, out, err = self.init(*args)
        self.assertEqual((status, out), (1, ""), err)
        self.assertEqual(self.files(), before)
        return err

    def files(self):
        found = {}
        for folder, _, names in os.walk(self.folder):
            for name in names:
                with open(os.path.join(folder, name), encoding="utf-8") as file:
                    found[os.path.relpath(os.path.join(folder, name), self.folder)] = file.read()
        return found

    def test_makes_a_cluster_of_one_node(self):
        out = self.done("eu-1", "--region", "eu", "--address", ADDRESS)
        self.assertEqual(set(self.files()),
                         {"etc/topology.toml", "etc/token.key", "etc/atolld.toml", "data/eu-1/node.key"})
        self.assertIn("\nout_after_s = 600\n", self.files()["etc/atolld.toml"])
        self.assertEqual([os.stat(self.path(name)).st_mode & 0o777
                          for name in ("etc/topology.toml", "etc/token.key", "data/eu-1", "data/eu-1/node.key")],
                         [0o644, 0o600, 0o700, 0o600])
        self.assertIn("atolld --topology etc/topology.toml --node eu-1 --data data/eu-1 --config etc/atolld.toml", out)
        self.assertIn(ADDRESS + ":7000", out)
        self.assertEqual(self.run_atoll("topology", "check", "etc/topology.toml")[0], 0)

    def test_settings_that_exist_are_kept(self):
        os.makedirs(self.path("etc"), exist_ok=True)
        sections = "[cluster_port]\n[sentinel_port]\n[replica_port]\n"
        for text, is_extended in ((sections + "[healing]\nout_after_s = 0\n", False),
                                  ("[http]\nidle_s = 9", True)):
            with open(self.path("etc/atolld.toml"), "w", encoding="utf-8") as file:
                file.write(text)
            self.done("--address", ADDRESS)
            written = self.files()["etc/atolld.toml"]
            self.assertTrue(written.startswith(text + "\n\n[cluster_port]\n") if is_extended else written == text,
                            written)
            os.unlink(self.path("etc/topology.toml"))

    def test_given_again_changes_nothing(self):
        first = self.done("--address", ADDRESS)
        files = self.files()
        self.assertEqual(self.done("--address", ADDRESS), first)
        self.assertEqual(self.files(), files)

    def test_goes_on_with_the_key_of_an_interrupted_one(self):
        self.done("--address", ADDRESS)
        key = self.files()["data/node-1/node.key"]
        os.unlink(self.path("etc/topology.toml"))
        self.done("--address", ADDRESS)
        self.assertEqual(self.files()["data/node-1/node.key"], key)

    def test_next_machine_gets_a_section_that_fits(self):
        self.done("eu-1", "--region", "eu", "--address", ADDRESS)
        section = self.done("eu-2", "--address", "127.0.61.2")
        topology = self.path("etc/topology.toml")
        with open(topology, encoding="utf-8") as file:
            text = file.read()
        with open(topology, "w", encoding="utf-8") as file:
            file.write(text + section)
        self.assertEqual(self.run_atoll("topology", "check", "etc/topology.toml")[0], 0)
        self.assertIn("--node eu-2", self.done("eu-2"))

    def test_section_that_would_not_fit_is_refused(self):
        self.done("eu-1", "--region", "eu", "--address", ADDRESS)
        self.assertIn("has no region us", self.refused("us-1", "--region", "us", "--address", "127.0.61.2"))
        self.assertIn("0.0.0.0", self.refused("eu-2", "--address", "0.0.0.0"))
        self.assertIn(ADDRESS, self.refused("eu-1", "--address", "127.0.61.2"))

    def test_two_at_once_take_turns(self):
        commands = [subprocess.Popen([ATOLL, "node", "init", name, "--address", address, "-t", "etc/topology.toml",
                                      "--data", "data"], cwd=self.folder, stdout=subprocess.PIPE,
                                     stderr=subprocess.PIPE, text=True)
                    for name, address in (("a", ADDRESS), ("b", "127.0.61.2"))]
        said = [command.communicate(timeout=60)[0] for command in commands]
        self.assertEqual(sorted("To start it" in text for text in said), [False, True])
        self.assertEqual(sorted("[[node]]" in text for text in said), [False, True])

    def test_section_without_a_cluster(self):
        section = self.done("us-1", "--section", "--region", "us", "--number", "12", "--address", "127.0.61.2")
        self.assertEqual(re.findall("number = (.*)", section), ["12"])
        self.assertEqual(set(self.files()), {"data/us-1/node.key", "etc/atolld.toml"})

    def test_sections_without_a_cluster_get_different_numbers(self):
        numbers = ["1"]  # The cluster's first node has this number.
        for name in ("eu-2", "eu-3", "us-1", "us-2", "us-3", "ap-1", "ap-2", "ap-3", "alpha", "beta"):
            section = self.done(name, "--section", "--region", name[:2], "--address", "127.0.61.2")
            numbers += re.findall("number = (.*)", section)
        self.assertEqual(len(set(numbers)), 11, numbers)

    def test_sections_of_a_new_region_fit_the_file(self):
        self.done("eu-1", "--region", "eu", "--address", ADDRESS)
        for name, address in (("us-1", "127.0.61.2"), ("us-2", "127.0.61.3")):
            section = self.done(name, "--region", "us", "--address", address, "--section")
            with open(self.path("etc/topology.toml"), "a", encoding="utf-8") as file:
                file.write(section)
        self.assertIn("2 regions, 3 nodes", self.run_atoll("topology", "check", "etc/topology.toml")[1])

    def test_number_that_is_taken_or_changed_is_refused(self):
        self.done("eu-1", "--region", "eu", "--number", "7", "--address", ADDRESS)
        self.assertIn("number", self.refused("eu-2", "--number", "7", "--address", "127.0.61.2"))
        self.assertIn("cannot change", self.refused("eu-1", "--number", "8"))
        self.assertEqual(self.init("eu-2", "--number", "0")[0], 2)

    def test_refused_before_anything_is_written(self):
        with socket.socket() as other:
            other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            other.bind((ADDRESS, 9000))
            other.listen()
            self.assertIn("9000", self.refused("--address", ADDRESS))
        self.assertIn("expected letters", self.refused("two words"))
        self.assertIn("--region", self.refused("eu-2", "--section", "--address", ADDRESS))
        self.assertIn("--address", self.refused("eu-2", "--section", "--region", "eu"))
        self.assertIn("region", self.refused("--region", "a b", "--address", ADDRESS))
        self.assertIn("address", self.refused("eu-2", "--section", "--region", "eu", "--address", "two words"))
        self.assertEqual(self.init("--base-port", "80")[0], 2)

    def test_data_without_its_topology_is_not_given_to_a_new_cluster(self):
        os.mkdir(self.path("data/node-1"))
        with open(self.path("data/node-1/identity"), "w", encoding="utf-8") as file:
            file.write("1")
        self.assertIn("etc/topology.toml is missing", self.refused("--address", ADDRESS))

    def test_topology_of_another_machine(self):
        self.done("--address", ADDRESS)
        os.rename(self.path("data/node-1"), self.path("data/node-9"))
        self.assertIn("another machine's node", self.refused("node-1"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
