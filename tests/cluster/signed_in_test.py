#!/usr/bin/env python3
"""Users sign in with CURVE keys: those whose key the file of users has, for as long as it has it; everybody else is
`default`. Nodes ask each other with keys of their own."""

import os
import re
import select
import shutil
import subprocess
import tempfile
import unittest

from cluster import ATOLL, WAIT_SECONDS_MAX, main, wait_until

NODES = 4
NO_TIMEOUT = ("--deadline", "600000")  # A command that waits for this timeout exceeds WAIT_SECONDS_MAX.
LEFT = 6  # the exit code of a node that has left
# No other test listens at addresses of this process, so that every port is free.
HOST = "127.{}.{}".format(100 + os.getpid() % 100, os.getpid() // 100 % 250) + ".{}"
PORTS = "{ resp = 7000, http = 8000, peer = 9000, client = 10000, ring = 11000 }"

TOPOLOGY = """[cluster]
name = "users"
seed = "5f1d3c0b9a7e48d2861c0e4b7f92a6d3"
partitions = 8
[defaults]
n = 3
r = 2
w = 2
[[region]]
name = "eu"
"""
NODE = """[[node]]
name = "eu-{0}"
number = {0}
region = "eu"
address = "{1}"
ports = {2}
public_key = "{3}"
"""
USERS = """plain = "{plain}"
[[user]]
name = "default"
read = ["motd"]
secrets = ["none"]
[[user]]
name = "ops"
write = ["*"]
may = ["status", "operate"]
secrets = ["curve:{ops}"]
[[user]]
name = "{name}"
write = ["shop:*"]
read = [{read}]
secrets = [{shop}]
"""


def run(*command, **environment):
    return subprocess.run([ATOLL, *command], capture_output=True, text=True, timeout=WAIT_SECONDS_MAX,
                          env={**os.environ, **environment})


class SignedIn(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir, cls.nodes = tempfile.mkdtemp(prefix="atoll-users-"), {}
        cls.addClassCleanup(cls.end)
        cls.public = {name: cls.make_key(name) for name in ("ops", "shop", "stranger")}
        cls.topology, cls.users = cls.path("topology.toml"), cls.path("access.toml")
        text = TOPOLOGY
        for number in range(1, NODES + 1):
            os.mkdir(cls.path("eu-{}".format(number)), 0o700)
            key = cls.make_key("eu-{}/node".format(number))
            text += NODE.format(number, HOST.format(number), PORTS, key)
        cls.write(cls.topology, text)
        cls.write(cls.path("atolld.toml"), '[access]\nfile = "{}"\n'.format(cls.users))
        cls.set_users(cls.public["shop"])
        for number in range(1, NODES + 1):
            cls.start("eu-{}".format(number))

        def serve():
            assert all(process.poll() is None for process in cls.nodes.values()), cls.read(cls.path("eu-1.log"))
            return run("set", "-t", cls.topology, "--key", cls.path("ops.key"), "motd", "hello").returncode == 0

        wait_until("the nodes serve", serve)

    @classmethod
    def end(cls):
        for process in cls.nodes.values():
            process.kill()
            process.wait()
        shutil.rmtree(cls.dir)

    @classmethod
    def path(cls, name):
        return os.path.join(cls.dir, name)

    @staticmethod
    def read(path):
        with open(path) as file:
            return file.read()

    @staticmethod
    def write(path, text):
        with open(path + ".new", "w") as file:
            file.write(text)
        os.replace(path + ".new", path)

    @classmethod
    def make_key(cls, name):
        made = run("topology", "keygen", "--out", cls.path(name + ".key"))
        assert made.returncode == 0, made.stderr
        return made.stdout.strip()

    @classmethod
    def set_users(cls, *keys_of_shop, plain="any", name="shop", read='"prices:*"'):
        cls.write(cls.users, USERS.format(plain=plain, name=name, read=read, ops=cls.public["ops"],
                                          shop=", ".join('"curve:{}"'.format(key) for key in keys_of_shop)))

    @classmethod
    def start(cls, node):
        cls.nodes[node] = subprocess.Popen([ATOLL + "d", "--topology", cls.topology, "--node", node, "--data",
                                            cls.path(node), "--config", cls.path("atolld.toml"), "--log-file",
                                            cls.path(node + ".log")])
        return cls.nodes[node]

    def atoll(self, verb, *words, key=None, **environment):
        return run(verb, "-t", self.topology, *(["--key", self.path(key + ".key")] if key else []), *words,
                   **environment)

    def refused(self, why, verb, *words, **more):
        """The command does not wait for its timeout. `status` has no such option, and prints each node's refusal."""
        done = self.atoll(verb, *words, *(() if verb == "status" else NO_TIMEOUT), **more)
        self.assertEqual(done.returncode, 1, done)
        self.assertRegex(done.stderr, why)

    def restore_users(self):
        self.set_users(self.public["shop"])
        for node in self.nodes:  # The user `store`, which may read "motd", is gone.
            wait_until(node + " has the first users again",
                       lambda: "forbidden" in self.atoll("get", "motd", "--node", node, key="shop").stderr)

    def test_a_user(self):
        self.assertEqual(self.atoll("set", "shop:1", "apples", key="shop").stderr, "")
        self.assertEqual(self.atoll("get", "shop:1", ATOLL_KEY=self.path("shop.key")).stdout, "apples\n")
        self.refused("forbidden.*no permissions", "set", "motd", "mine", key="shop")
        self.refused("eu-1: this user may not ask for the node's state", "status", key="shop")
        status = self.atoll("status", key="ops")
        self.assertEqual(status.returncode, 0, status)

    def test_an_unknown_key(self):
        self.refused("forbidden.*refused the key.*no user has the public key " + re.escape(self.public["stranger"]),
                     "get", "motd", key="stranger")
        logged = "public_key={} reason=\"the key belongs to no user".format(self.public["stranger"])

        def is_logged():  # one refusal a second, whoever it was
            self.atoll("get", "motd", key="stranger")
            return logged in self.read(self.path("eu-1.log"))

        wait_until("eu-1 logs the refusal", is_logged)

    def test_the_key_of_a_node(self):
        """Root on a node has only the keys of the user `default`."""
        self.assertEqual(self.atoll("get", "motd", key="eu-1/node").stdout, "hello\n")
        self.refused("forbidden", "set", "motd", "mine", key="eu-1/node")

    def test_without_a_key(self):
        self.assertEqual(self.atoll("get", "motd").stdout, "hello\n")
        self.refused("forbidden.*--key FILE.*port 12000", "set", "motd", "mine")

    def test_a_removed_key(self):
        """An open connection is refused, too: the shell keeps one."""
        fresh = self.make_key("fresh")
        self.addCleanup(self.restore_users)
        self.set_users(self.public["shop"], fresh)
        wait_until("the new key counts", lambda: self.atoll("set", "shop:2", "x", key="fresh").returncode == 0)
        with subprocess.Popen([ATOLL, "shell", "-t", self.topology, "--key", self.path("fresh.key")], text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as shell:
            def hears(key, expected):
                def is_answer():
                    print("get", key, *NO_TIMEOUT, file=shell.stdin, flush=True)
                    assert select.select([shell.stdout], [], [], WAIT_SECONDS_MAX)[0], "the shell does not answer"
                    return re.search(expected, shell.stdout.readline())

                wait_until("the shell answers " + expected, is_answer)

            hears("shop:2", "^x$")
            self.set_users(self.public["shop"], fresh, name="store", read='"motd"')
            hears("motd", "^hello$")  # as another user, who may read that
            self.set_users(self.public["shop"])
            hears("shop:2", "forbidden.*belongs to no user any more")
            shell.stdin.close()
        for node in self.nodes:
            wait_until(node + " has read the file",
                       lambda: "forbidden" in self.atoll("get", "shop:2", "--node", node, key="fresh").stderr)
        self.refused("forbidden.*(no user has the public key|belongs to no user)", "get", "shop:2", key="fresh")

    def test_z_a_node_that_was_removed_is_told(self):
        """Also where nobody may ask without a key. The last test: the cluster is smaller behind it."""
        self.set_users(self.public["shop"], plain="local")
        text = self.read(self.users)
        self.write(self.users, re.sub(r'(?s)\[\[user\]\]\nname = "default".*?(?=\[\[user)', "", text))
        wait_until("nobody is asked without a key", lambda: self.atoll("get", "motd").returncode != 0)
        self.nodes["eu-4"].kill()
        self.nodes["eu-4"].wait()
        sections = re.split(r"(?m)^(?=\[\[)", self.read(self.topology))
        after = self.path("without.toml")
        self.write(after, "".join(one for one in sections if '"eu-4"' not in one))
        applied = run("topology", "apply", "-t", self.topology, "--key", self.path("ops.key"), after)
        self.assertEqual(applied.returncode, 0, applied)
        self.assertEqual(self.start("eu-4").wait(timeout=WAIT_SECONDS_MAX), LEFT)


if __name__ == "__main__":
    main()
