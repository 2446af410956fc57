#!/usr/bin/env python3
"""`atoll topology` as a person and a script meet it: what it prints where, and its exit status."""

import json
import os
import stat
import subprocess
import sys
import tempfile
import unittest

ATOLL = os.path.abspath(sys.argv.pop(1))
EXAMPLE = "docs/examples/three-regions.toml"


def atoll(*args, environment=None):
    done = subprocess.run([ATOLL, *args], capture_output=True, text=True, timeout=60, env=environment)
    return done.returncode, done.stdout, done.stderr


class Check(unittest.TestCase):
    def test_valid_file_prints_a_table(self):
        status, out, err = atoll("topology", "check", EXAMPLE)
        self.assertEqual((status, err), (0, ""))
        self.assertIn("cluster shop: 3 regions, 9 nodes, 256 partitions", out)
        self.assertIn("remark: region ap: w = n, so one node that is down stops writes", out)

    def test_valid_file_as_json(self):
        status, out, _ = atoll("topology", "check", "-t", EXAMPLE, "--json")
        self.assertEqual(status, 0)
        report = json.loads(out)
        self.assertTrue(report["valid"])
        self.assertEqual([region["name"] for region in report["regions"]], ["eu", "us", "ap"])
        for region in report["regions"]:
            self.assertEqual(sum(node["first_of_partitions"] for node in region["nodes"]), 256)
            self.assertEqual(sum(node["replica_of_partitions"] for node in region["nodes"]), 3 * 256)

    def test_the_environment_names_the_file_unless_the_command_line_does(self):
        with_file = dict(os.environ, ATOLL_TOPOLOGY=EXAMPLE)
        self.assertEqual(atoll("topology", "check", environment=with_file)[0], 0)
        status, _, err = atoll("topology", "check", "-t", "no-such.toml", environment=with_file)
        self.assertEqual(status, 1)
        self.assertIn("no-such.toml: cannot read", err)

    def test_wrong_file_names_the_place(self):
        with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
            file.write('[cluster]\nnmae = "shop"\n')
            file.flush()
            status, out, err = atoll("topology", "check", file.name)
            self.assertEqual((status, out), (1, ""))
            self.assertEqual(err, file.name + ':2:1: found unknown key "nmae" in [cluster], expected name, seed, '
                             'partitions, placement, whole_databases, first_format or strict_disks; did you mean "name"?\n')
            status, out, _ = atoll("topology", "check", file.name, "--json")
            self.assertEqual(status, 1)
            self.assertFalse(json.loads(out)["valid"])


class Plan(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.TemporaryDirectory()
        self.addCleanup(self.folder.cleanup)
        with open(EXAMPLE) as file:
            self.text = file.read().replace('"10.', '"127.')  # nobody is asked outside this machine
        self.present = self.write("present.toml", self.text)

    def write(self, name, text):
        path = os.path.join(self.folder.name, name)
        with open(path, "w") as file:
            file.write(text)
        return path

    def test_a_changed_file_is_compared_with_the_old_one_when_no_node_answers(self):
        changed = self.write("changed.toml", self.text.replace("resp = 7000", "resp = 7009", 1))
        status, out, err = atoll("topology", "plan", "-t", self.present, changed)
        self.assertEqual((status, err), (0, ""))
        self.assertIn("node eu-1: resp 127.1.0.1:7009, was 127.1.0.1:7000\n", out)
        self.assertIn("No node answers: this compares with -t, and nobody knows whether the nodes would take", out)
        self.assertNotIn("will take this file", out)
        status, out, _ = atoll("topology", "plan", "-t", changed, self.present, "--json")
        report = json.loads(out)
        self.assertEqual((status, report["accepted"], report["answered"]), (0, True, False))

    def test_a_file_that_may_not_follow_is_refused(self):
        changed = self.write("changed.toml", self.text.replace('seed = "5f1d', 'seed = "0000', 1))
        status, out, _ = atoll("topology", "plan", "-t", self.present, changed)
        self.assertEqual(status, 1)
        self.assertIn("refused: name, seed and partitions of [cluster] stay for the cluster's life", out)

    def test_a_new_address_that_a_region_depends_on_is_a_risk(self):
        changed = self.write("changed.toml", self.text.replace('127.3.0.1', '127.3.0.9', 1))
        status, out, _ = atoll("topology", "plan", "-t", self.present, changed)
        self.assertEqual(status, 0)
        self.assertIn("at risk: region ap: if the new address, ports or public key of ap-1 are wrong, keys that it "
                      "holds cannot be written\n", out)

    def test_show_says_when_nobody_answers(self):
        status, out, err = atoll("topology", "show", "-t", self.present)
        self.assertEqual((status, out), (1, ""))
        self.assertIn("atoll topology show: no node answers", err)


class Keygen(unittest.TestCase):
    def test_keys_differ_and_the_secret_is_private(self):
        with tempfile.TemporaryDirectory() as folder:
            keys = set()
            for name in ("a", "b"):
                path = os.path.join(folder, name)
                status, out, err = atoll("topology", "keygen", "--out", path)
                self.assertEqual((status, err), (0, ""))
                self.assertEqual(len(out), 41)
                self.assertEqual(stat.S_IMODE(os.stat(path).st_mode), 0o600)
                with open(path) as file:
                    secret = file.read()
                self.assertEqual(len(secret), 41)
                self.assertNotEqual(secret, out)
                keys.add(out)
            self.assertEqual(len(keys), 2)

    def test_an_existing_file_is_kept(self):
        with tempfile.TemporaryDirectory() as folder:
            path = os.path.join(folder, "key")
            with open(path, "w") as file:
                file.write("precious")
            status, out, err = atoll("topology", "keygen", "--out", path)
            self.assertEqual((status, out), (1, ""))
            self.assertIn("a key is never overwritten", err)
            with open(path) as file:
                self.assertEqual(file.read(), "precious")

    def test_a_folder_that_is_missing_is_made(self):
        with tempfile.TemporaryDirectory() as folder:
            path = os.path.join(folder, "data", "eu-1", "node.key")
            status, _, err = atoll("topology", "keygen", "--out", path)
            self.assertEqual((status, err), (0, ""))
            self.assertTrue(os.path.exists(path))

    def test_no_key_whose_public_half_cannot_be_told(self):
        with tempfile.TemporaryDirectory() as folder, open("/dev/full", "wb") as full:
            path = os.path.join(folder, "key")
            done = subprocess.run([ATOLL, "topology", "keygen", "--out", path], stdout=full, stderr=subprocess.PIPE,
                                  timeout=60)
            self.assertEqual(done.returncode, 1)
            self.assertIn(b"no key was made", done.stderr)
            self.assertFalse(os.path.exists(path))

    def test_a_folder_that_cannot_be_made_is_named(self):
        with tempfile.NamedTemporaryFile() as file:
            status, out, err = atoll("topology", "keygen", "--out", file.name + "/node.key")
            self.assertEqual((status, out), (1, ""))
            self.assertEqual(err, file.name + "/node.key: cannot create the directory: Not a directory\n")


class CommandLine(unittest.TestCase):
    def test_version(self):
        status, out, _ = atoll("--version")
        self.assertEqual(status, 0)
        self.assertRegex(out, r"^atoll \d+\.\d+\.\d+\n(.* quick profile.* --optimized.*\n)?$")

    def test_misspelt_commands_get_a_suggestion(self):
        status, out, err = atoll("toplogy", "check")
        self.assertEqual((status, out), (2, ""))
        self.assertIn('did you mean "topology"?', err)
        status, _, err = atoll("topology", "chek")
        self.assertEqual(status, 2)
        self.assertIn('atoll topology: found "chek", expected one of check, show, feed, database, plan, apply, home, keygen, init; did you mean "check"?', err)

    def test_what_is_missing_is_named(self):
        status, out, err = atoll("topology", "keygen")
        self.assertEqual((status, out), (2, ""))
        self.assertIn("atoll topology keygen: --out is required", err)


if __name__ == "__main__":
    unittest.main()
