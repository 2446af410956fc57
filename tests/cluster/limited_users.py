"""Users for a dev cluster with `secure=True`. user_limits_test.py and the benchmarks of limits share them."""

import base64
import os
import re

from cluster import wait_until
from http_node import Node
from resp_client import Client

HTTP_PORT_OFFSET = 1000  # from a node's Redis port


class Users:
    def __init__(self, cluster):
        self.cluster, self.file = cluster, os.path.join(cluster.dir, "access.toml")
        self.passwords = {}
        self.add("ops", "--may", "operate", "--write", "*")

    def access(self, *args):
        return self.cluster.run("access", *args, "--file", self.file).stdout.strip()

    def key(self, name):
        return os.path.join(self.cluster.dir, name + ".key")

    def add(self, name, *rights):
        self.passwords[name] = self.access("add", name, *rights)
        self.access("add", name, "--key", self.key(name))

    def wait_for_reload(self):
        digest = self.cluster.run("access", "check", self.file).stdout.split()[-1]
        wait_until("the nodes use the users file",
                   lambda: all(status["access"] == digest for status in self.cluster.statuses().values()))

    def redis(self, name, node="eu-1"):
        """Returns a new connection, and the reply to its AUTH."""
        client = Client(self.cluster.port(node))
        return client, client.call("AUTH", name, self.passwords[name])

    def authorization(self, name):
        return {"Authorization": "Basic " + base64.b64encode(f"{name}:{self.passwords[name]}".encode()).decode()}

    def http(self, name, target, method="GET", body=None, node="eu-1"):
        return Node(self.cluster.port(node) + HTTP_PORT_OFFSET, []).call(method, target, body, self.authorization(name))

    def metric(self, name):
        """The value of a series of the node eu-1, which `name` gives with its labels."""
        text = self.http("ops", "/metrics").body.decode()
        return float(re.search("^{} (.*)$".format(re.escape(name)), text, re.M)[1])
