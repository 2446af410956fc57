#!/usr/bin/env python3
"""Unchanged libraries broadcast from one region to another. Each program takes the ports of two nodes, and exits with
status 0 when its messages have arrived."""

import os
import shutil
import subprocess
import sys

import npm
from cluster import Cluster, main
from subscribers import PubsubTest

HERE = os.path.dirname(os.path.abspath(__file__))


class PubsubPrograms(PubsubTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu,us", nodes=1, wan_delay="40ms"))

    def run_program(self, *command, folder=HERE):
        self.wait_for_pubsub()
        ports = [str(self.cluster.port(node)) for node in self.cluster.names()]
        subprocess.run([*command, *ports], cwd=folder, check=True, timeout=300)

    def require(self, package, *probe):
        if shutil.which(probe[0]) is None or subprocess.run(probe, capture_output=True).returncode != 0:
            self.skipTest("found no {0}, expected it; apt-get install {0} installs it".format(package))

    def test_action_cable(self):
        self.require("ruby-actioncable", "ruby", "-e", "require 'action_cable'")
        self.run_program("ruby", "pubsub/action_cable.rb")

    def test_django_channels(self):
        self.require("python3-channels-redis", sys.executable, "-c", "import channels_redis")
        self.run_program(sys.executable, "pubsub/django_channels.py")

    def test_socket_io(self):
        with npm.installed("pubsub/socket_io.mjs") as folder:
            self.run_program("node", "socket_io.mjs", folder=folder)


if __name__ == "__main__":
    main()
