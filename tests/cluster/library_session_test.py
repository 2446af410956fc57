#!/usr/bin/env python3
"""client/examples/session.cc: it writes in eu, eu is killed with SIGKILL, and from us it reads its own writes, or is
told that us lacks them (G8)."""

import os
import shutil
import subprocess
import sys
import unittest

from cluster import ATOLL, Cluster, ClusterTest, main, wait_until
from installed import Installed

EXAMPLE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "client", "examples", "session.cc")
NOTES = 100


@unittest.skipIf(shutil.which("meson") is None or shutil.which("pkg-config") is None, "no meson or no pkg-config")
class LibrarySessionTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.installed = Installed(os.path.dirname(os.path.abspath(ATOLL)))
        cls.program = cls.installed.compile(EXAMPLE)

    @classmethod
    def tearDownClass(cls):
        cls.installed.remove()

    def start(self, cluster, *more):
        """The example, when it has written; its token."""
        process = subprocess.Popen([self.program, cluster.topology, "eu", *more], stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE, text=True, env=self.installed.environment())
        self.addCleanup(process.stdout.close)
        written = process.stdout.readline()
        self.assertRegex(written, r"^written, token [-_A-Za-z0-9]+\n$")
        return process, written.split()[-1]

    def read(self, process):
        """What became of its reads: text -> how many."""
        out, _ = process.communicate("\n", timeout=120)
        self.assertEqual(process.returncode, 0, out)
        told = {}
        for line in out.splitlines():
            count, text = line.split(" ", 1)
            told[text] = int(count)
        self.assertEqual(sum(told.values()), NOTES, out)
        print(told, flush=True)
        return told

    def test_its_region_is_killed(self):
        with Cluster() as cluster:
            process, token = self.start(cluster)
            cluster.kill("eu")
            for told in self.read(process):
                self.assertRegex(told, r"^(own write, read from us|not answered: a region lacks what the session saw of eu)$")
            # And another process goes on with the token.
            with open(os.path.join(cluster.root, "token"), "w") as file:
                file.write(token + "\n")
            result = None

            def answered():  # on a busy machine the reason may come after the deadline
                nonlocal result
                result = cluster.run("get", "-t", cluster.topology, "note:0", "--region", "us", "--session", file.name,
                                     "--deadline", "1000", check=False)
                return "(timeout)" not in result.stderr

            wait_until("us answers in time", answered)
            if result.returncode == 0:
                self.assertEqual(result.stdout, "written 0\n")
            else:
                self.assertIn("(behind)", result.stderr)

    def lacks_nothing(self, cluster, region, token):
        """Whether the region has what the session has seen, without asking others for it: stale reads say so."""
        lines = ["use " + region, "session stale", "session join " + token] + ["get note:%d" % i for i in range(NOTES)]
        shell = subprocess.run([ATOLL, "shell", "-t", cluster.topology], input="\n".join(lines) + "\n",
                               capture_output=True, text=True, timeout=120)
        values = shell.stdout.splitlines()
        self.assertEqual(shell.returncode, 1 if "(nil)" in values else 0, shell.stderr)
        print("{} keys are missing; {}".format(values.count("(nil)"), shell.stderr[:200]), file=sys.stderr)
        return "stale" not in shell.stderr and values == ["written %d" % i for i in range(NOTES)]

    def test_its_region_is_killed_when_the_next_one_has_it_all(self):
        with Cluster() as cluster:
            cluster.cut("eu", "us")
            process, token = self.start(cluster)
            self.assertFalse(self.lacks_nothing(cluster, "us", token))
            cluster.heal()
            wait_until("us has what eu has shown", lambda: self.lacks_nothing(cluster, "us", token))
            cluster.kill("eu")
            self.assertEqual(self.read(process), {"own write, read from us": NOTES})

    def test_its_region_is_killed_before_it_could_tell_anybody(self):
        with Cluster() as cluster:
            cluster.cut("eu", "us")
            cluster.cut("eu", "ap")
            process, token = self.start(cluster)
            cluster.kill("eu")
            self.assertEqual(self.read(process), {"not answered: a region lacks what the session saw of eu": NOTES})

            with open(os.path.join(cluster.root, "token"), "w") as file:
                file.write(token + "\n")
            session = ["--region", "us", "--session", file.name]
            stale = cluster.run("get", "-t", cluster.topology, "note:0", *session, "--when-behind", "stale",
                                check=False)
            self.assertEqual((stale.returncode, stale.stdout), (1, ""))
            self.assertIn("stale", stale.stderr)
            cluster.heal()
            cluster.start("eu")
            self.assertEqual(cluster.atoll("get", "note:0", *session, "--deadline", "60000"), "written 0")

    def test_it_takes_what_is_there(self):
        with Cluster() as cluster:
            cluster.cut("eu", "us")
            process, _ = self.start(cluster, "stale")
            cluster.kill("eu")
            self.assertEqual(self.read(process), {"stale, and marked so": NOTES})

    def test_its_region_lives(self):
        with Cluster(regions="eu,us", nodes=1) as cluster:
            process, _ = self.start(cluster)
            self.assertEqual(self.read(process), {"own write, read from eu": NOTES})


if __name__ == "__main__":
    main()
