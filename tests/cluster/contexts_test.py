#!/usr/bin/env python3
"""An operator works without a topology file: with a context or as root on a node, and removes nodes and regions."""

import base64
import contextlib
import hashlib
import hmac
import json
import os
import shutil
import signal
import string
import subprocess
from pathlib import Path

from cluster import ATOLL, COMMAND_SECONDS_MAX, ClusterTest, long_only, main, wait_until
from installation import Installation

Z85 = string.digits + string.ascii_letters + ".-:+=^!/*?&<>()[]{}@%$#"
X25519_SECRET_HEAD = bytes.fromhex("302e020100300506032b656e04220420")
LEFT = 6


def credential_of(token_secret: str, secret_key: str) -> str:
    """Follows docs/internals/formats/credential.md, for the name and the seed of an Installation."""
    token_key = hmac.digest(token_secret.strip().encode(), b"atoll token key 1\ntest\n" + b"\1" * 16, "sha256")
    secret = X25519_SECRET_HEAD + hmac.digest(token_key, b"atoll cluster key 1", "sha256")
    body = b"\1" + subprocess.check_output("openssl pkey -inform DER -pubout -outform DER".split(), input=secret)[-32:]
    for at in range(0, 40, 5):
        body += sum(Z85.index(secret_key[at + i]) * 85 ** (4 - i) for i in range(5)).to_bytes(4, "big")
    head = "atoll-user:test:"
    body += hashlib.sha256(head.encode() + body).digest()[:4]
    return head + base64.urlsafe_b64encode(body).decode().rstrip("=")


class OperatorTest(ClusterTest):
    def install(self, *names: str, replicas: int = 1, users: bool = True) -> None:
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.site = stack.enter_context(Installation(replicas))
        self.home = Path(self.site.path("home"))
        self.home.mkdir()
        self.settings = ["--config", "users.toml"] if users else []
        if users:
            self.site.make_users_and_certificate()
            self.credential = credential_of(self.read("token.key"), self.read("ops.key"))
        self.file = self.site.path(self.site.topology("first.toml", *names))
        for name in names:
            self.site.start(name, self.file, *self.settings)
        self.atoll("context", "add", "shop", self.address(names[0]), *([] if users else ["--no-credential"]),
                   given=self.credential if users else "")
        wait_until("all nodes are ready", lambda: all(node.get("ready") for node in self.nodes().values()))

    def read(self, *names: str) -> str:
        return Path(self.site.path(*names)).read_text()

    def address(self, node: str) -> str:
        return f"127.0.0.1:{self.site.port(node, 'client')}"

    def begin(self, *args: str, **variables: str) -> "subprocess.Popen[str]":
        environment = {**os.environ, "XDG_CONFIG_HOME": str(self.home), "ATOLL_ROOT": str(self.home), **variables}
        process = subprocess.Popen([os.path.abspath(ATOLL), *args], cwd=self.home, env=environment, text=True,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.addCleanup(process.kill)
        return process

    def atoll(self, *args: str, given: str = "", status: int | None = 0, **variables: str) -> str:
        process = self.begin(*args, **variables)
        output = process.communicate(given, COMMAND_SECONDS_MAX)[0]
        self.assertIn(status, (None, process.returncode), output)
        return output

    def nodes(self) -> dict[str, dict[str, object]]:
        return {node["node"]: node for node in json.loads(self.atoll("status", "--json", status=None))["nodes"]}

    def write_keys(self, region: str) -> None:
        self.atoll("shell", given="".join(f"set {region}{i} kept --region {region}\n" for i in range(30)))

    def assert_keys(self, region: str) -> None:
        self.assertEqual(self.atoll("keys", region + "*").count(region), 30)

    def interrupt(self, *args: str) -> None:
        process = self.begin(*args)
        assert process.stdout
        self.assertTrue(any(" has reached " in line for line in process.stdout))
        process.send_signal(signal.SIGINT)
        self.assertIn("Repeat this command", process.communicate()[0])


class Contexts(OperatorTest):
    def test_context_authenticates_its_cluster_and_outlives_its_address(self) -> None:
        self.install("eu-1", "eu-2", "eu-3", replicas=3)
        self.atoll("set", "greeting", "hello", "--context", "shop", "--expires-in", "1h")
        self.assertEqual((self.home / "atoll/contexts/shop").stat().st_mode & 0o077, 0)
        self.check_bad_credentials()
        self.check_choice_of_cluster()
        self.site.kill("eu-1")
        self.assertIn("is a region", self.atoll("node", "remove", "eu", status=1))
        self.assertIn("at least one region", self.atoll("region", "remove", "eu", status=1))
        self.assertIn("it answers", self.atoll("node", "remove", "eu-2", "--dead", status=1))
        self.assertRegex(self.atoll("node", "remove", "eu-1", "--dead", status=1), "(?s)at risk.*pass --yes")
        self.assertIn("File number 0 ", self.atoll("topology", "show"))

    def check_bad_credentials(self) -> None:
        add = ("context", "add", "other", self.address("eu-2"))
        for line, words in ((credential_of("x" * 32, self.read("ops.key")), "did not prove"),
                            (credential_of(self.read("token.key"), "1" * 40), "refuses this credential"),
                            (self.credential[:-3], "incomplete"), ("", "--no-credential")):
            self.assertIn(words, self.atoll(*add, given=line, status=1))
        self.assertIn("has users", self.atoll(*add, "--no-credential", status=1))
        self.assertNotIn(self.credential[-20:], self.atoll(*add, self.credential, status=2))
        self.assertIn("exists already", self.atoll("context", "add", "shop", self.address("eu-2"), status=1))
        self.assertIn("invalid name", self.atoll("context", "remove", "..", status=1))
        self.assertEqual([one["name"] for one in json.loads(self.atoll("context", "list", "--json"))], ["shop"])

    def check_choice_of_cluster(self) -> None:
        get, file = ("get", "greeting"), self.home / "topology.toml"
        self.assertIn("no context live", self.atoll("set", "a", "b", "--context", "live", status=1))
        self.assertIn("topology.toml", self.atoll(*get, "-t", "topology.toml", status=1))
        self.assertIn("both", self.atoll(*get, ATOLL_CONTEXT="shop", ATOLL_TOPOLOGY=self.file, status=1))
        file.write_text(self.read(self.file).replace("127.0.0.1", "127.0.0.2"))
        self.assertIn("which cluster?", self.atoll(*get, status=1))
        self.assertEqual(self.atoll("shell", "--context", "shop", given="get greeting\n"), "hello\n")
        file.write_text(self.read(self.file))
        self.assertEqual(self.atoll(*get), "hello\n")

    @long_only
    def test_all_nodes_are_replaced_and_an_outdated_edit_is_refused(self) -> None:
        self.install("eu-1")
        self.write_keys("eu")
        self.atoll("context", "add", "unused", "-t", self.file, "--key", self.site.path("ops.key"))
        (self.home / "old.toml").write_text(self.atoll("topology", "show"))
        self.site.start("eu-2", self.site.topology("second.toml", "eu-1", "eu-2"), "--join", *self.settings)
        self.site.atoll("topology", "apply", "second.toml", "-t", self.file, "--key", "ops.key")
        for verb in ("plan", "apply"):
            self.assertIn("addition of node eu-2", self.atoll("topology", verb, "old.toml", status=1))
        (self.home / "new.toml").write_text(self.atoll("topology", "show").rsplit("[[node]]", 1)[0])
        self.atoll("topology", "plan", "new.toml")
        self.atoll("node", "remove", "eu-1", "--yes")
        self.assertEqual(self.site.processes["eu-1"].wait(60), LEFT)
        self.assert_keys("eu")
        self.assertIn("--keep-credential", self.atoll("status", "--context", "unused", status=1))
        self.atoll("context", "add", "unused", self.address("eu-2"), "--keep-credential")
        self.assertEqual(self.atoll("get", "eu0", ATOLL_CONTEXT="unused"), "kept\n")

    @long_only
    def test_another_cluster_at_the_same_address_is_not_written_to(self) -> None:
        self.install("eu-1", users=False)
        self.site.kill("eu-1")
        self.site.wipe("eu-1")
        self.site.write("other.toml", self.read(self.file).replace('"test"', '"other"'))
        self.site.start("eu-1", "other.toml")
        self.assertIn("another cluster", self.atoll("set", "a", "b", status=1))
        self.assertIn("another cluster", self.atoll("node", "hold", "eu-1", "--for", "1h", "-t", self.file, status=1))

    @long_only
    def test_root_needs_nothing_while_its_node_is_down_and_its_file_is_being_edited(self) -> None:
        self.install("eu-1", "eu-2", "eu-3", "eu-4", replicas=3)
        self.atoll("context", "remove", "shop")
        for folder in ("etc/atoll", "var/lib/atoll"):
            (self.home / folder).mkdir(parents=True)
        (self.home / "var/lib/atoll/eu-1").symlink_to(self.site.path("eu-1"))
        system_file = Path(shutil.copy(self.file, self.home / "etc/atoll/topology.toml"))
        self.assertIn("a node that stays", self.atoll("node", "remove", "eu-1", "--yes", status=1))
        self.atoll("node", "remove", "eu-4", "--yes")
        self.assertNotIn("eu-4", self.read("eu-1", "current-topology.toml"))
        self.assertEqual(self.read(self.file), system_file.read_text())
        self.assertNotRegex(self.atoll("status", status=None), "eu-4|outdated|another topology")
        self.check_refresh(system_file)
        self.site.kill("eu-1")
        system_file.write_text("[[node")
        self.assertEqual([name for name, node in self.nodes().items() if "standing" in node], ["eu-2", "eu-3"])
        self.site.wipe("eu-1")
        self.site.start("eu-1", self.file, "--join", *self.settings)
        wait_until("a node with an empty disk and an old file votes", lambda: self.nodes()["eu-1"].get("ready"))
        self.assertNotIn("eu-4", self.read("eu-1", "current-topology.toml"))

    def check_refresh(self, file: Path) -> None:
        def refreshed(text: str) -> str:
            file.write_text(text)
            subprocess.run([ATOLL + "d", "--refresh-topology", "--topology", file, "--node", "eu-1",
                            "--data", self.site.path("eu-1")], check=True)
            return file.read_text()

        first = "# Ask Anna before you change this.\n" + self.read(self.file)
        for edit in (first.replace("n = 3", "n = 2"), first + "[[no"):
            self.assertEqual(refreshed(edit), edit)
        os.mkfifo(self.home / "topology")
        self.assertEqual(subprocess.run([ATOLL + "d", "--refresh-topology", "--topology", file, "--node", "eu-1",
                                         "--data", self.home], timeout=COMMAND_SECONDS_MAX).returncode, 2)
        file.chmod(0o640)
        self.assertNotIn("eu-4", refreshed(first))
        self.assertEqual((self.read(f"{file}.previous"), file.stat().st_mode & 0o777), (first, 0o640))
        self.site.start("eu-1", str(file), *self.settings)
        self.assertIn("would take back", self.atoll("topology", "plan", self.file, status=1))


@long_only
class Removals(OperatorTest):
    def test_region_shrinks_to_one_node_through_an_interruption_and_a_death(self) -> None:
        self.install("eu-1", "eu-2", "eu-3", "eu-4", replicas=3)
        self.write_keys("eu")
        self.interrupt("node", "remove", "eu-1", "--yes")
        for _ in range(2):
            self.assertIn("no longer has eu-1", self.atoll("node", "remove", "eu-1", "--yes"))
        self.assertIn("has no node eu-9", self.atoll("node", "remove", "eu-9", "--yes", status=1))
        for name, replicas in (("eu-2", 2), ("eu-4", 1)):
            self.site.kill(name)
            for _ in range(2):
                self.atoll("node", "remove", name, "--dead", "--yes")
            self.assertIn(f"n = {replicas}\n", self.atoll("topology", "show"))
            self.assert_keys("eu")

    def test_removals_at_the_same_time_all_take_effect(self) -> None:
        self.install("eu-1", "eu-2", "eu-3", "eu-4", users=False)
        self.write_keys("eu")
        for process in [self.begin("node", "remove", name, "--yes") for name in ("eu-1", "eu-2", "eu-3")]:
            output = process.communicate(timeout=COMMAND_SECONDS_MAX)[0]
            self.assertEqual(process.returncode, 0, output)
        self.assertEqual(list(self.nodes()), ["eu-4"])
        self.assert_keys("eu")

    def test_one_region_is_removed_and_another_is_given_up(self) -> None:
        self.install("eu-1", "us-1", "ap-1")
        self.write_keys("eu")
        self.assertIn("answers", self.atoll("region", "remove", "eu", "--dead", "--yes", status=1))
        self.interrupt("region", "remove", "eu", "--yes")
        self.assertNotIn("outdated", self.atoll("status", status=None))
        self.atoll("region", "remove", "eu", "--yes")
        self.assertEqual(self.site.processes["eu-1"].wait(60), LEFT)
        self.site.kill("us-1")
        self.assertIn("--dead", self.atoll("region", "remove", "us", "--yes", status=1))
        self.assertIn("lost", self.atoll("region", "remove", "us", "--dead", "--dry-run"))
        self.interrupt("region", "remove", "us", "--dead", "--yes")
        for _ in range(2):
            self.assertIn("no longer has us", self.atoll("region", "remove", "us", "--dead", "--yes"))
        self.assertEqual(list(self.nodes()), ["ap-1"])
        self.assert_keys("eu")


if __name__ == "__main__":
    main()
