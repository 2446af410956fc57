"""A toy cluster for each test, and the programs that the command line names: atoll and the toy."""

import os
import subprocess
import sys
import tempfile
import unittest

ATOLL, TOY = (os.path.abspath(path) for path in sys.argv[1:3])
del sys.argv[1:3]


class WithToyCluster(unittest.TestCase):
    """`dir` is a folder of its own, with the cluster's topology."""

    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.toy = self.enterContext(subprocess.Popen([TOY, self.dir], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                      text=True))
        self.addCleanup(self.toy.kill)
        self.assertEqual(self.toy.stdout.readline(), "ok\n")

    def tell(self, line):
        self.toy.stdin.write(line + "\n")
        self.toy.stdin.flush()
        self.assertEqual(self.toy.stdout.readline(), "ok\n")
