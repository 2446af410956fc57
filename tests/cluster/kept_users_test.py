#!/usr/bin/env python3
"""The cluster keeps its users (rule 61): revocations across regions, lost and old disks, and the ACL commands.
The simulator checks how long a revocation takes. --long adds the tests that restart nodes."""

import hashlib
import os
import pathlib
import socket
import subprocess
import sys
import unittest
from typing import Any

from cluster import COMMAND_SECONDS_MAX, Cluster, ClusterTest, insist, main, wait_until
from resp_client import Client, Error

ADMIN = ("admin", "the-password-of-the-admin")
IS_LONG = "--long" in sys.argv
KEYED_PORT_OFFSET = 5000  # from a node's Redis port


def users_file(**passwords: str) -> str:
    return 'plain = "any"\n' + "".join(
        f'[[user]]\nname = "{name}"\nwrite = ["*"]\n'
        f'secrets = ["password:{hashlib.sha256(word.encode()).hexdigest()}"]\n'
        for name, word in passwords.items())


class KeptUsersTest(ClusterTest):
    cluster: Any

    def connect(self, node: str, *credentials: str) -> Any:
        client = Client(self.cluster.port(node))
        self.addCleanup(client.close)
        if credentials:
            self.assertEqual(client.call("AUTH", *credentials), "OK")
        return client

    def accepts(self, node: str, user: str, password: str) -> bool:
        with Client(self.cluster.port(node)) as client:
            return bool(client.call("AUTH", user, password) == "OK")

    def root_environment(self) -> dict[str, str]:
        return dict(os.environ, ATOLL_KEY=os.path.join(self.cluster.node_dir("eu-1"), "node.key"))

    def as_root(self, *args: str, check: bool = True, typed: str = "") -> str:
        result = subprocess.run([self.cluster.program, *args, "-t", self.cluster.topology], env=self.root_environment(),
                                input=typed, capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX)
        self.assertFalse(check and result.returncode, result.stderr)
        return result.stdout + result.stderr

    def status(self) -> str:
        return " ".join(self.as_root("status", check=False).split())

    def add_admin(self) -> Any:
        self.as_root("access", "add", "admin", "--may", "users", "--password-from", "-", typed=ADMIN[1])
        return self.connect("eu-1", *ADMIN)

    def found(self) -> None:
        self.cluster.run("access", "init", "--cluster", "-t", self.cluster.topology)
        self.cluster.environment = self.root_environment()

    def test_revocations_win_in_all_regions(self) -> None:
        with Cluster(nodes=1, partitions=2) as self.cluster:
            anonymous = self.connect("us-1")
            self.assertEqual(anonymous.call("ACL", "LIST"), [b"user default on nopass ~* &* +@all"])
            self.assertIn("atoll access init", str(anonymous.call("ACL", "SETUSER", "shop")))
            self.found()
            self.assertIn("NOAUTH", str(self.connect("us-1").call("GET", "shop:1")))
            eu = self.add_admin()
            self.check_acl_commands(eu)
            self.assertEqual(eu.call(*"ACL SETUSER shop on >stolen >kept ~shop:* &news +@all".split()), "OK")
            thieves = [self.connect(node, "shop", "stolen") for node in ("us-1", "ap-1")]
            listener, worker = self.connect("us-1", "shop", "kept"), self.connect("us-1", "shop", "kept")
            listener.call("SUBSCRIBE", "news")
            self.cluster.cut("ap", "eu")
            self.cluster.cut("ap", "us")
            ap = self.connect("ap-1", *ADMIN)
            ap.send(*"ACL SETUSER shop <stolen".split())
            ap.send(*"ACL SETUSER shop >stolen >newer".split())
            self.assertEqual(eu.call(*"ACL SETUSER shop <stolen resetchannels -@write".split()), "OK")
            self.assertEqual([ap.read(), ap.read()], ["OK", "OK"])
            wait_until("us refuses the password", lambda: not self.accepts("us-1", "shop", "stolen"))
            self.assertIn("NOPERM", str(worker.call("SET", "shop:1", "x")))
            self.assertTrue(self.accepts("ap-1", "shop", "stolen"))
            if IS_LONG:
                wait_until("the status shows the lag", lambda: "latest change of users" in self.status())
            self.cluster.heal()
            wait_until("ap refuses the password", lambda: not self.accepts("ap-1", "shop", "stolen"))
            wait_until("eu has the change of ap", lambda: self.accepts("eu-1", "shop", "newer"))
            self.assertFalse(self.accepts("eu-1", "shop", "stolen"))
            for client in (*thieves, listener):
                with self.assertRaises((EOFError, ConnectionError)):
                    self.assertIsInstance(client.read(), Error)
                    client.read()
            log = pathlib.Path(self.cluster.node_dir("eu-1"), "log.txt").read_text()
            self.assertRegex(log, "root@eu-1.*user admin: added")
            self.assertRegex(log, "admin.*user shop: .*revoked a password")
            self.assertNotIn("stolen", log)

    def check_acl_commands(self, admin: Any) -> None:
        for rules in ("", "~a:* %R~b", ">one", "&c*", "+@all", "on"):
            self.assertEqual(admin.call("ACL", "SETUSER", "app", *rules.split()), "OK")
        line = f"user app on #{hashlib.sha256(b'one').hexdigest()} ~a:* %R~b resetchannels &c* +@all".encode()
        for rules in ("-config|gett", "+@admin", "%W~w", "~a?b", "&a*b",
                      "nopass", "+gett", "(+get)", "<hunter2", "hunter2", "#12", "", "+", "%",
                      "-@all +@read +select|1", "-@all +publish|c1", "-@all +@read +evalsha|abc"):
            reply = str(admin.call("ACL", "SETUSER", "app", "off", *rules.split(" ")))
            self.assertIn("Error in ACL SETUSER", reply, rules)
            self.assertNotIn("hunter2", reply)
        for name in ("", "a b", "a:b", "root@eu-1"):
            self.assertIsInstance(admin.call("ACL", "SETUSER", name), Error)
        self.assertIn(line, admin.call("ACL", "LIST"))
        self.assertEqual(admin.call("ACL", "GETUSER", "app")[4:],
                         [b"commands", b"+@all", b"keys", b"~a:* %R~b", b"channels", b"&c*", b"selectors", []])
        self.assertEqual(admin.call(*"ACL DRYRUN app GET b".split()), "OK")
        self.assertIn(b"no permissions", admin.call(*"ACL DRYRUN app SET b 1".split()))
        app = self.connect("eu-1", "app", "one")
        for command in ("LIST", "SETUSER app ~*", "DELUSER admin"):
            self.assertIn("NOPERM", str(app.call("ACL", *command.split())))
        self.assertIsInstance(app.call("EVAL", "return redis.call('ACL', 'GENPASS')", 0), Error)
        for command in ("MULTI", "SET a:1 x", "ACL WHOAMI", "ACL DELUSER admin"):
            app.call(*command.split())
        self.assertRegex(str(app.call("EXEC")), "OK.*app.*NOPERM")
        self.assertNotEqual(app.call("ACL", "GENPASS"), app.call("ACL", "GENPASS"))
        self.assertEqual(len(app.call("ACL", "GENPASS", 5)), 2)
        self.assertIn(b"hset", app.call("ACL", "CAT", "hash"))
        self.assertEqual(admin.call("ACL", "SETUSER", "app", "off"), "OK")
        self.assertFalse(self.accepts("eu-1", "app", "one"))
        self.assertEqual(admin.call("ACL", "DELUSER", "app", "absent"), 1)
        self.assertEqual(admin.call("ACL", "USERS"), [b"admin", b"ops"])
        self.assertEqual(admin.call("ACL", "SAVE"), "OK")

    def first_reply(self, node: str, *words: str) -> str:
        """Starts the node, and sends a command as soon as its port accepts a connection."""
        with subprocess.Popen([self.cluster.program, "dev", "start", node, "--dir", self.cluster.dir],
                              env=self.cluster.environment, stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL) as starting:
            while True:
                try:
                    return str(self.connect(node).call(*words))
                except ConnectionRefusedError:
                    self.assertIn(starting.poll(), (None, 0))

    @unittest.skipUnless(IS_LONG, "runs in the suite long")
    def test_old_and_empty_disks_let_nobody_in(self) -> None:
        with Cluster(regions="eu", nodes=3, partitions=2) as self.cluster:
            with socket.create_server(("127.0.0.1", self.cluster.port("eu-2") + KEYED_PORT_OFFSET)):
                self.found()
            wait_until("eu-2 opens its port",
                       lambda: "ops" in self.as_root("access", "list", "--node", "eu-2", check=False))
            admin = self.add_admin()
            admin.call(*"ACL SETUSER shop on >stolen >kept ~* +@all".split())
            stored = pathlib.Path(self.cluster.node_dir("eu-3"), "users")
            old = stored.read_bytes()
            admin.call(*"ACL SETUSER shop <stolen".split())
            self.cluster.kill("eu-3")
            stored.write_bytes(old)
            self.assertIn("WRONGPASS", self.first_reply("eu-3", "AUTH", "shop", "stolen"))
            self.cluster.kill("eu-3")
            self.cluster.wipe("eu-3")
            self.assertRegex(self.first_reply("eu-3", "SET", "anonymous", "1"), "NOAUTH|UNAVAILABLE")
            self.assertIsNone(insist(self.connect("eu-3", "shop", "kept"), "GET", "anonymous"))
            self.assertEqual(admin.call("ACL", "DELUSER", "admin", "ops", "shop"), 3)
            self.assertIn("NOAUTH", str(self.connect("eu-1").call("GET", "anonymous")))
            self.add_admin()

    @unittest.skipUnless(IS_LONG, "runs in the suite long")
    def test_a_file_counts_until_it_is_adopted(self) -> None:
        with Cluster(regions="eu", nodes=1, partitions=2) as self.cluster:
            file, settings = (pathlib.Path(self.cluster.dir, name) for name in ("users.toml", "atolld.toml"))
            file.write_text(users_file(shop="first"))
            self.cluster.environment = self.root_environment()
            self.cluster.add_settings(f'[access]\nfile = "{file}"\n')
            shop = self.connect("eu-1", "shop", "first")
            self.as_root("access", "adopt")
            self.assertNotIn("ignored", self.status())
            file.write_text(users_file(shop="edited"))
            wait_until("the status shows the edit", lambda: "the file is ignored" in self.status())
            self.assertEqual(shop.call("SET", "key", "1"), "OK")
            self.cluster.kill("eu-1")
            self.assertIn("WRONGPASS", self.first_reply("eu-1", "AUTH", "shop", "edited"))
            wait_until("the status still shows the edit", lambda: "the file is ignored" in self.status())
            self.cluster.kill("eu-1")
            self.cluster.wipe("eu-1")
            settings.write_text('[access]\nusers = "cluster"\n')
            self.assertIn("NOAUTH", self.first_reply("eu-1", "GET", "key"))
            self.assertIn("only root is admitted", self.status())
            self.as_root("access", "init", "--cluster")
            self.add_admin()


if __name__ == "__main__":
    if IS_LONG:
        sys.argv.remove("--long")
    main()
