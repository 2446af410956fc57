#!/usr/bin/env python3
"""`atoll access` on the users that a cluster keeps, and those users in backups."""

import base64
import http.client
import json
import os
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

from cluster import ATOLL, ClusterTest, main, wait_until
from continuous_backup_test import text_of
from installation import Installation


class AccessTest(ClusterTest):
    def begin(self, *names, with_file=False):
        self.site = self.enterContext(Installation())
        self.environment = {**os.environ, "XDG_CONFIG_HOME": self.site.root, "ATOLL_ROOT": self.site.root}
        if with_file:
            self.site.make_users_and_certificate()
        self.site.topology("cluster.toml", *names)
        for name in names:
            self.site.start(name, "cluster.toml", *(["--config", "users.toml"] if with_file else []))
        self.environment["ATOLL_TOPOLOGY"] = "cluster.toml"
        if with_file:
            self.environment["ATOLL_KEY"] = "ops.key"
        wait_until("the nodes serve", lambda: self.run_atoll("status").returncode == 0)

    def run_atoll(self, line, given=""):
        return subprocess.run([ATOLL, *line.split()], cwd=self.site.root, env=self.environment, input=given, text=True,
                              capture_output=True, timeout=120)

    def done(self, line, given=""):
        result = self.run_atoll(line, given)
        self.assertEqual(result.returncode, 0, (line, result.stderr))
        self.said = result.stderr
        return result.stdout.strip()

    def refused(self, line):
        result = self.run_atoll(line)
        self.assertEqual(result.returncode, 1, (line, result.stdout, result.stderr))
        return result.stderr

    def use(self, name, credential):
        self.environment.pop("ATOLL_TOPOLOGY", None)
        self.done("context add %s 127.0.0.1:%d" % (name, self.site.port("eu-1", "client")), credential)
        self.environment["ATOLL_CONTEXT"] = name

    def admits(self, user, password, node="eu-1"):
        return self.site.call(node, "AUTH", user, password) == "OK"

    def users(self):
        return {user["name"]: user for user in json.loads(self.done("access list --cluster --json"))["users"]}


class Verbs(AccessTest):
    def test_a_change_among_many_users_is_on_disk_when_it_is_confirmed(self):
        self.begin("eu-1")
        self.use("ops", self.done("access init --cluster"))
        self.site.write("users.acl", "".join("user u%d on >secret ~a +@all\n" % n for n in range(500)))
        self.done("access import users.acl")
        self.done("access remove u1")
        self.site.start("eu-1", "cluster.toml")
        self.assertGreater(os.path.getsize(self.site.path("eu-1", "users")), 64 << 10)
        self.assertEqual([self.admits(name, "secret") for name in ("u1", "u2")], [False, True])

    def test_an_open_cluster_gets_users_and_every_verb_changes_them(self):
        self.begin("eu-1")
        for line in ("add shop --write a", "list", "check"):
            self.assertRegex(self.refused("access " + line), "no access.toml.*init --cluster")
        self.use("ops", self.done("access init --cluster --open"))
        self.assertIn("already", self.refused("access init --cluster"))
        self.assertEqual(self.site.call("eu-1", "SET", "a", 1), "OK")
        self.done("access remove default")
        self.assertIn("NOAUTH", str(self.site.call("eu-1", "GET", "a")))
        self.done("access add default --read a --no-secret")
        self.assertEqual(self.site.call("eu-1", "GET", "a"), b"1")

        passwords = [self.done("access add shop --write shop:* --read motd"), self.done("access add shop")]
        self.assertIn("All nodes of cluster test have the change", self.said)
        self.done("access remove shop --secret 1 --read motd")
        self.assertEqual([self.admits("shop", one) for one in passwords], [False, True])
        passwords.append(self.done("access add shop --replace"))
        self.assertEqual([self.admits("shop", one) for one in passwords], [False, False, True])
        self.done("access limit shop --connections 5")
        self.done("access plain local")
        self.assertEqual(json.loads(self.done("access check --json"))["plain"], "local")
        self.site.write("users.acl", "user cache on >from-redis ~cache:* +@all\n")
        self.done("access import users.acl")
        self.assertTrue(self.admits("cache", "from-redis"))

        before = self.users()
        self.assertEqual(before["shop"], {"name": "shop", "write": ["shop:*"], "read": [], "may": [],
                                          "secrets": ["password"], "connections_max": 5})
        for line in ("add a:b --read a", "add shop --read a*b --key", "add shop --no-secret", "add ops --replace",
                     "remove shp", "remove shop --secret 2", "import users.acl"):
            self.refused("access " + line)
        self.assertEqual(self.users(), before)
        self.assertFalse(os.path.exists(self.site.path("shop.key")))
        self.use("ada", self.done("access add ada --may operate --credential"))
        self.assertIn("permission `users`", self.refused("access remove shop"))

    def test_an_adopted_file_and_its_copies_are_refused(self):
        self.begin("eu-1", with_file=True)
        shutil.copy(self.site.path("access.toml"), self.site.path("copy.toml"))
        password = self.done("access add shop --write shop:*")
        wait_until("the node has read the file", lambda: self.admits("shop", password))
        self.assertIn("root on a node", self.refused("access adopt"))
        root = " --key eu-1/node.key"
        self.assertIn("access adopt", self.refused("access remove shop --cluster" + root))
        self.assertIn("may have revoked passwords", self.refused("access adopt copy.toml" + root))
        self.done("access adopt" + root)
        for line in ("remove shop", "remove ops --secret 1 --file copy.toml",
                     "add ops --file copy.toml --as eu-1/node.key"):
            self.assertIn("keeps its own users", self.refused("access " + line))
        self.done("access add ops --file copy.toml --force")
        self.assertTrue(self.admits("shop", password))
        self.done("access add ops --may users --cluster --as eu-1/node.key")
        self.done("access remove shop --cluster")
        self.assertFalse(self.admits("shop", password))
        self.site.kill("eu-1")
        self.assertIn("keeps its own users", self.refused("access remove shop"))


class OutdatedFiles(AccessTest):
    def assert_cannot_judge(self, user, password):
        for words in (("AUTH",), ("HELLO", 3, "AUTH")):
            self.assertRegex(str(self.site.call("eu-1", *words, user, password)), "^UNAVAILABLE .* check passwords")
        with closing(http.client.HTTPConnection("127.0.0.1", self.site.port("eu-1", "http"))) as connection:
            secret = base64.b64encode(f"{user}:{password}".encode()).decode()
            connection.request("GET", "/v1/me", headers={"Authorization": "Basic " + secret})
            self.assertEqual(connection.getresponse().status, 503)

    def test_an_empty_disk_does_not_bring_an_adopted_file_back(self):
        self.begin("eu-1", "us-1", with_file=True)
        password = self.done("access add shop --write shop:*")
        wait_until("the nodes have read the file",
                   lambda: all(self.admits("shop", password, node) for node in self.site.processes))
        self.environment["ATOLL_KEY"] = "eu-1/node.key"
        self.done("access adopt")
        self.done("access remove shop --cluster")
        current = self.done("access add cart --write cart:* --cluster")
        for node in self.site.processes:
            wait_until("the node ignores the file", Path(self.site.path(node, "users.imported")).exists)
        self.site.kill("eu-1", "us-1")
        self.site.wipe("eu-1")
        self.site.start("eu-1", "cluster.toml", "--config", "users.toml")
        self.assertFalse(self.admits("shop", password))
        self.assert_cannot_judge("cart", current)
        self.site.kill("eu-1")
        self.site.wipe("eu-1")
        os.remove(self.site.path("access.toml.adopted"))
        for _ in range(2):
            self.site.start("eu-1", "cluster.toml", "--config", "users.toml")
            self.assertFalse(self.admits("shop", password))
        self.assert_cannot_judge("shop", password)
        self.assertIn("users.unconfirmed", self.run_atoll("set k 1 --region eu --deadline 500 --key ops.key").stderr)
        self.site.start("us-1", "cluster.toml", "--config", "users.toml")
        wait_until("eu-1 has the users again", lambda: self.admits("cart", current))
        self.assertRegex(str(self.site.call("eu-1", "AUTH", "shop", password)), "^WRONGPASS")

    def test_a_file_that_a_peer_has_confirmed_counts_after_a_restart_without_peers(self):
        self.begin("eu-1", "us-1", with_file=True)
        password = self.done("access add shop --write shop:*")
        self.site.kill("us-1")
        self.site.start("eu-1", "cluster.toml", "--config", "users.toml")
        self.assertTrue(self.admits("shop", password))

    def test_a_node_with_an_outdated_file_does_not_just_call_a_new_token_ended(self):
        self.begin("eu-1", "us-1", with_file=True)
        shutil.copy(self.site.path("access.toml"), self.site.path("old.toml"))
        self.site.write("lagging.toml", '[access]\nfile = "%s"\n' % self.site.path("old.toml"))
        self.done("access add anna --may operate --key anna.key")
        wait_until("the nodes know anna", lambda: self.run_atoll("status --key anna.key").returncode == 0)
        token = json.loads(self.done("node invite eu-2 --json --key anna.key"))[0]["token"]
        self.site.start("us-1", "cluster.toml", "--config", "lagging.toml")
        os.makedirs(self.site.path("new", "data"))
        join = "node join 127.0.0.1:%d --address 127.0.0.2 -t new/topology.toml --data new/data"
        self.assertIn("users are outdated", self.run_atoll(join % self.site.port("us-1", "client"), token).stderr)

    def test_status_reports_an_adopted_file_until_it_is_deleted(self):
        self.begin("eu-1", with_file=True)
        self.done("access adopt --key eu-1/node.key")
        wait_until("the status warns", lambda: "revoked" in self.run_atoll("status").stdout)
        os.remove(self.site.path("access.toml"))
        wait_until("the warning ends", lambda: "revoked" not in self.run_atoll("status").stdout)

    def test_a_removed_machine_learns_only_that_it_has_left(self):
        self.begin("eu-1", "eu-2", with_file=True)
        self.done("node remove eu-2 --yes")
        left = self.site.processes["eu-2"].wait(120)
        self.assertIn("has left the cluster", self.refused("topology show --key eu-2/node.key"))
        self.site.wipe("eu-2")
        self.site.topology("old.toml", "eu-1", "eu-2")
        again = subprocess.run([ATOLL + "d", *"--topology old.toml --node eu-2 --data eu-2".split()],
                               cwd=self.site.root, capture_output=True, timeout=120)
        self.assertEqual(again.returncode, left)
        self.assertIn(b"has left the cluster", again.stderr)
        self.assertNotIn(self.site.keys["eu-1"].encode(), Path(self.site.path("eu-2", "topology")).read_bytes())

    def test_the_first_node_finds_its_peers_after_the_loss_of_its_disk(self):
        self.begin("eu-1")
        self.site.replicas = 3
        for node in ("eu-2", "eu-3"):
            self.site.start(node, self.site.topology("next.toml", "eu-1", "eu-2", "eu-3"), "--join")
        self.done("topology apply next.toml")
        self.done("set kept 1")
        self.site.kill("eu-1")
        self.site.wipe("eu-1")
        self.site.start("eu-1", "cluster.toml")
        self.site.wait_until_ready("eu-1")
        self.assertEqual(self.site.call("eu-1", "GET", "kept"), b"1")


class Faults(AccessTest):
    def test_a_revocation_names_the_region_that_lacks_it(self):
        self.begin("eu-1", "us-1")
        self.use("ops", self.done("access init --cluster"))
        password = self.done("access add shop --write shop:*")
        self.assertTrue(self.admits("shop", password, "us-1"))
        self.site.kill("eu-1")
        self.assertEqual(json.loads(self.done("access remove shop --json"))["lacking"], ["eu-1"])
        self.assertIn("NOT YET reached region eu", self.said)
        self.assertIn("region eu", self.refused("access check"))
        self.site.start("eu-1", "cluster.toml")
        wait_until("the nodes agree", lambda: self.run_atoll("access check").returncode == 0)
        self.assertFalse(self.admits("shop", password))

    def test_the_administrator_replaces_the_credential_in_use(self):
        self.begin("eu-1", "us-1")
        self.use("old", self.done("access init --cluster"))
        self.use("new", self.done("access add ops --credential --replace"))
        self.done("access check")
        self.refused("access check --context old")

    def test_root_adds_a_node_by_a_topology_file_after_the_adoption(self):
        self.begin("eu-1", with_file=True)
        root = " --key eu-1/node.key"
        self.done("access adopt" + root)
        self.site.write("kept.toml", '[access]\nusers = "cluster"\n')
        self.site.start("eu-2", self.site.topology("next.toml", "eu-1", "eu-2"), "--join", "--config", "kept.toml")
        self.assertIn("as root on a node", self.done("topology plan next.toml"))
        self.done("topology apply next.toml" + root)
        wait_until("eu-2 has the users", lambda: self.run_atoll("set a 1 -t next.toml --node eu-2").returncode == 0)
        wait_until("eu-1 has read the marked file", Path(self.site.path("eu-1", "users.imported")).exists)
        self.assertNotIn("was changed", self.run_atoll("status").stdout)

    def test_a_change_on_one_disk_is_not_confirmed(self):
        self.begin("eu-1", "eu-2")
        self.use("ops", self.done("access init --cluster"))
        self.site.kill("eu-2")
        added = self.run_atoll("access add shop --write a")
        self.assertEqual(added.returncode, 3)
        self.assertIn("NOT CONFIRMED", added.stderr)
        self.assertTrue(self.admits("shop", added.stdout.strip()))

    def test_a_restore_does_not_promise_to_require_encryption(self):
        self.begin("eu-1")
        self.use("ops", self.done("access init --cluster"))
        for line in ("access plain local", "access add ops --read *", "backup --to b --users"):
            self.done(line)
        folder = self.site.path("b")
        self.begin("eu-1")
        self.use("ops", self.done("access init --cluster"))
        self.assertNotIn("unencrypted", self.done("restore %s --only-users --yes" % folder))
        self.assertIn("atoll access plain local", self.said)
        self.assertEqual(json.loads(self.done("access check --json"))["plain"], "any")

    def test_a_restore_of_the_users_undoes_no_revocation(self):
        self.begin("eu-1")
        self.done("set a 1")
        self.assertIn("does not keep its users", self.refused("backup --to b --users"))
        self.use("ops", self.done("access init --cluster"))
        stolen, gone = self.done("access add shop --write a"), self.done("access add gone --read a")
        self.done("access add backup --read * --may operate --key")
        back_up = "backup --to b --users --key backup.key --encrypt-to " + self.done("backup keygen secret")
        restore = "restore b --decrypt-with secret "
        self.assertIn("--may backup-users", self.refused(back_up))
        self.done("access add backup --may backup-users")
        first = json.loads(self.done(back_up + " --json"))
        header = subprocess.run(["zstd", "-dc", Path(self.site.root, first["file"])], capture_output=True).stdout
        self.assertNotIn("users", json.loads(header))
        fresh = self.done("access add shop --replace")
        self.done("access remove gone")

        def admitted():
            return [self.admits("shop", stolen), self.admits("gone", gone), self.admits("shop", fresh)]

        self.assertIn("permission `users`", self.refused(restore + "--only-users --key backup.key"))
        self.assertIn("nothing changes", self.done(restore + "--only-users"))
        self.assertIn("the user gone was removed", self.said)
        self.assertEqual(admitted(), [False, False, True])

        self.done(back_up)
        folder, secret = self.site.path("b"), self.site.path("secret")
        self.begin("eu-1")
        restore = "restore %s --decrypt-with %s " % (folder, secret)
        self.assertIn("--yes", self.refused(restore + "--users"))
        self.done(restore + "--users --dry-run")
        self.assertIn("only --users restores", self.done(restore))
        self.assertEqual(self.users(), {})
        self.done(restore + "--users --yes --before " + text_of(first["ended_ms"] + 1))
        self.assertEqual(admitted(), [False, False, True])


if __name__ == "__main__":
    main()
