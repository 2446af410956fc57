"""A node that joins a dev cluster while it serves."""

import os
import re
import shutil
import subprocess

from cluster import ATOLL

PORTS = ("resp", "http", "peer", "client", "ring")


class Newcomer:
    """The next node of region eu, eu-4 for a dev cluster of three nodes a region, in a topology file of its own."""

    def __init__(self, cluster, place=4):
        self.cluster, self.process, self.name = cluster, None, "eu-{}".format(place)
        self.data, self.key = os.path.join(cluster.root, self.name), os.path.join(cluster.root, self.name + ".key")
        self.file = os.path.join(cluster.root, "four.toml")
        shutil.copy(os.path.join(cluster.dir, "token.key"), cluster.root)  # nodes look for it beside their file
        public_key = cluster.run("topology", "keygen", "--out", self.key).stdout.strip()
        with open(cluster.topology) as source:
            text = source.read()
        ports = ", ".join("{} = {}".format(name, cluster.base_port + 1000 * i + place) for i, name in enumerate(PORTS))
        with open(self.file, "w") as target:
            target.write(text + """
[[node]]
name = "{}"
number = {}
region = "eu"
address = "127.0.0.1"
ports = {{ {} }}
public_key = "{}"
""".format(self.name, 10 * place, ports, public_key))

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def start(self, *options):
        """With nothing but its key."""
        shutil.rmtree(self.data, ignore_errors=True)
        os.mkdir(self.data, 0o700)
        shutil.copy(self.key, os.path.join(self.data, "node.key"))
        self.process = subprocess.Popen([ATOLL + "d", "--topology", self.file, "--node", self.name, "--data", self.data,
                                         "--join", "--log-file", os.path.join(self.cluster.root, self.name + ".log"),
                                         *options])

    def topology(self, *args, check=True):
        return self.cluster.run("topology", *args, "-t", self.cluster.topology, check=check)

    def plan(self):
        return self.topology("plan", self.file).stdout

    def leave_out(self, node):
        """Its file has this one no more."""
        with open(self.file) as source:
            parts = re.split(r"(?m)^(?=\[)", source.read())
        with open(self.file, "w") as target:
            target.write("".join(part for part in parts if 'name = "{}"'.format(node) not in part))
