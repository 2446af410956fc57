#!/usr/bin/env python3
"""A loaded cluster of release 0.3.0 is upgraded node by node, and no acknowledged write is lost (G14).

The release is built from the project's history, which takes minutes, and is kept in the folder ATOLL_RELEASE_DIR.
ATOLL_RELEASE names the `atoll` of a build that exists already."""

import os
import shutil
import socket
import subprocess
import threading

from cluster import ATOLL, Cluster, ClusterTest, main, wait_until
from resp_client import Client, Error

RELEASE = "4c28141"
ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
WHILE_NODES_DIE = ("UNAVAILABLE", "UNKNOWN", "TIMEOUT", "EXECABORT not begun")
COUNT_IN_SCRIPT = "return redis.call('hincrby', KEYS[1], 'n', 1)"
STORED = [(("SET", "string", "value", "EX", 100_000), ("GET", "string"), b"value"),
          (("INCRBY", "counter", 7), ("GET", "counter"), b"7"),
          (("SADD", "set", *range(2000)), ("SCARD", "set"), 2000),
          (("HSET", "hash", "a", 1, "b", 2), ("HLEN", "hash"), 2),
          (("SET", "large", "x" * 3_000_000), ("STRLEN", "large"), 3_000_000)]


def released_atoll():
    return os.environ.get("ATOLL_RELEASE") or build_release(RELEASE)


def build_release(commit, *options):
    """Returns the path of the release's `atoll`. The options go to Meson."""
    source = os.path.join(os.environ.get("ATOLL_RELEASE_DIR", os.path.join(ROOT, "build")), "release-" + commit)
    build = os.path.join(source, "build")
    if not os.path.exists(os.path.join(build, "build.ninja")):
        os.makedirs(source, exist_ok=True)
        archive = subprocess.run(["git", "-C", ROOT, "archive", commit], check=True, stdout=subprocess.PIPE).stdout
        subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
        subprocess.run(["meson", "setup", build, source, "-Dbatch=true", "-Dtests=false", *options], check=True)
    subprocess.run(["ninja", "-C", build, "atoll", "atolld"], check=True)
    return os.path.join(build, "atoll")


class Counting(threading.Thread):
    """A Redis program that counts in one way, at the nodes of one region in turn."""

    def __init__(self, ports, key, commands):
        super().__init__()
        self.ports, self.key, self.commands = ports, key, commands
        self.done, self.unsure, self.errors, self.ending = 0, 0, set(), threading.Event()
        self.start()

    def run(self):
        turn = 0
        while not self.ending.wait(0.005):
            turn += 1
            try:
                with Client(self.ports[turn % len(self.ports)]) as client:
                    self.take([client.call(*command) for command in self.commands][-1])
            except ConnectionRefusedError:
                pass
            except (OSError, EOFError, socket.timeout):
                self.unsure += 1

    def take(self, reply):
        errors = [str(one) for one in (reply if isinstance(reply, list) else [reply]) if isinstance(one, Error)]
        errors = [error for error in errors if not error.startswith("COUNTED")]
        self.done += not errors
        self.unsure += bool(errors)
        self.errors.update(error for error in errors if not error.startswith(WHILE_NODES_DIE))

    def go_on(self):
        before = self.done
        wait_until(self.key + " is counted on", lambda: self.done >= before + 30)


class UpgradeTest(ClusterTest):
    def test_release_is_upgraded_node_by_node_under_load_g14(self):
        old = released_atoll()
        with Cluster(regions="eu,us", program=old) as self.cluster:
            self.store()
            programs = [program for region in self.cluster.regions for program in self.count_in(region)]
            try:
                with self.cluster.load() as load:
                    self.upgrade(old, load, programs)
                    self.end(programs)
                    load.finish()
            finally:
                self.end(programs)
            self.cluster.atoll("digest", "--wait", "60")
            self.check(programs)
            self.assertEqual(subprocess.check_output([old, "get", "string", "-t", self.cluster.topology]), b"value\n")
            self.refuse(old)
            self.check(programs)

    def store(self):
        with Client(self.cluster.port("eu-1")) as client:
            for database in (0, 5):
                client.call("SELECT", database)
                for write, _, _ in STORED:
                    wait_until("the release takes " + write[0], lambda: not isinstance(client.call(*write), Error))

    def count_in(self, region):
        ports = [self.cluster.port(node) for node in self.cluster.names(region)]
        plain, script, block = (region + ":" + way for way in ("plain", "script", "transaction"))
        return [Counting(ports, plain, [("HINCRBY", plain, "n", 1)]),
                Counting(ports, script, [("EVAL", COUNT_IN_SCRIPT, 1, script)]),
                Counting(ports, block, [("MULTI",), ("HINCRBY", block, "n", 1), ("EXPIRE", block, 100_000), ("EXEC",)])]

    def upgrade(self, old, load, programs):
        def restart(node, program):
            self.cluster.program = program
            self.cluster.kill(node)
            self.cluster.start(node)
            load.wait(100)
            for one in programs:
                one.go_on()

        restart("eu-1", ATOLL)
        restart("eu-1", old)  # A node can go back until all nodes have been upgraded.
        for node in ("us-1", "eu-1", "eu-2", "us-2", "us-3"):
            restart(node, ATOLL)
        self.assertEqual(self.formats(), {3})
        restart("eu-3", ATOLL)
        wait_until("all nodes have a newer format", lambda: min(self.formats()) > 3)
        restart("us-1", ATOLL)

    def formats(self):
        found = set()
        for node in self.cluster.names():
            with open(os.path.join(self.cluster.node_dir(node), "identity")) as identity:
                found.update(int(line.split()[1]) for line in identity if line.startswith("format "))
        return found

    @staticmethod
    def end(programs):
        for program in programs:
            program.ending.set()
            program.join()

    def check(self, programs):
        for node in self.cluster.names():
            with Client(self.cluster.port(node)) as client:
                for program in programs:
                    self.assertEqual(program.errors, set(), program.key)
                    counted = int(client.call("HGET", program.key, "n"))
                    self.assertTrue(program.done <= counted <= program.done + program.unsure,
                                    (node, program.key, program.done, counted, program.unsure))
                for database in (0, 5):
                    client.call("SELECT", database)
                    self.assertEqual([client.call(*read) for _, read, _ in STORED], [value for _, _, value in STORED])
                    self.assertGreater(client.call("TTL", "string"), 90_000)

    def refuse(self, old):
        """The release cannot come back, with the upgraded data or with an empty directory."""
        self.cluster.kill("us-2")
        directory = self.cluster.node_dir("us-2")
        command = [old + "d", "--topology", self.cluster.topology, "--node", "us-2", "--data", directory]
        self.assertEqual(subprocess.run(command, capture_output=True, timeout=60).returncode, 3)
        for name in set(os.listdir(directory)) - {"node.key"}:
            path = os.path.join(directory, name)
            (shutil.rmtree if os.path.isdir(path) else os.remove)(path)
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
            try:
                wait_until("the status names the node",
                           lambda: "upgrade and restart them: us-2" in self.cluster.atoll("status", check=False))
                self.assertEqual(self.cluster.status("us-2")["standing"], "joining")
            finally:
                process.kill()
        self.cluster.start("us-2")
        self.cluster.atoll("digest", "--wait", "60")


if __name__ == "__main__":
    main()
