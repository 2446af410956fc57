#!/usr/bin/env python3
"""`atoll node invite` and `atoll node join`. manual_test.py installs three regions with them."""

import json
import os
import re
import shutil
import signal
import socket
import time
import tomllib

import redis

from cluster import main, wait_until
from upgrade_test import RELEASE_0_5, build_release
from walkthrough import address_of
from machines import Command, MachinesTest


class JoinTest(MachinesTest):
    def done(self, command: Command) -> str:
        command.finish()
        self.assertEqual(command.status, 0, command.out + command.err + self.logs())
        return command.out

    def refused(self, command: Command, why: str) -> None:
        command.finish()
        self.assertEqual((command.status, why in command.err), (1, True), command.out + command.err + self.logs())
        self.assertNotRegex(command.out + command.err, r"atoll-join:\S{40}")

    def atoll(self, *words: str, on: str = "eu-1") -> Command:
        return self.machine(on).start(["atoll", *words])

    def found(self, *options: str, on: str = "eu-1") -> None:
        self.done(self.atoll("node", "init", on, "--region", on[:2], "--address", address_of(on), *options, on=on))
        self.await_health(on)

    def await_health(self, on: str = "eu-1") -> None:
        wait_until("the cluster is healthy", lambda: self.atoll("status", on=on).finish().status == 0)

    def invite(self, *words: str, on: str = "eu-1") -> list[str]:
        return [one["token"] for one in json.loads(self.done(self.atoll("node", "invite", "--json", *words, on=on)))]

    def states(self) -> dict[str, str]:
        listed = json.loads(self.done(self.atoll("node", "invite", "--list", "--json")))
        return {one["name"]: one["state"] for one in listed}

    def join(self, name: str, token: str, *options: str, at: str = "eu-1") -> Command:
        own = [] if "--address" in options else ["--address", address_of(name)]
        contact = f"{address_of(at)}:{self.base + 3000}"
        return self.machine(name).start(["atoll", "node", "join", contact, *own, *options], token + "\n")

    def grow(self, *names: str) -> None:
        tokens = self.invite(*names, "--new-region", ",".join(name[:2] for name in names))
        for command in [self.join(name, token) for name, token in zip(names, tokens)]:
            self.done(command)

    def regions(self) -> dict[str, tuple[int, str]]:
        file = tomllib.loads(self.done(self.atoll("topology", "show")))
        return {region["name"]: (region.get("n", 3), " ".join(sorted(
            node["name"] for node in file["node"] if node["region"] == region["name"]))) for region in file["region"]}

    def client(self, name: str) -> redis.Redis:
        return self.enterContext(redis.Redis(address_of(name), self.base))

    def claim_and_stop(self, name: str, token: str) -> None:
        """Interrupts a join that has the secrets, before its node starts."""
        machine = self.machine(name)
        machine.starts_node = False
        command = self.join(name, token)
        wait_until("the node may start", lambda: "atolld" in command.out or command.process.poll() is not None)
        command.kill()
        self.assertIn("token.key", machine.files(), command.err)
        machine.starts_node = True


class Joins(JoinTest):
    def test_a_token_admits_one_machine_with_the_protections_and_settings_of_its_cluster(self) -> None:
        first, second, other = map(self.machine, ("eu-1", "eu-2", "eu-3"))
        self.refused(self.atoll("node", "init", "--users", "--tls", "--address", address_of("eu-1")), "tls.pem")
        self.assertEqual(first.files(), [])
        first.install_certificate()
        second.install_certificate()
        (first.etc / "atolld.toml").write_text(f'[listen]\nresp = "{address_of("eu-1")}"\n[http]\nhosts = ["a", "b"]\n')
        self.found("--users", "--tls", "--partitions", "1")
        self.refused(self.atoll("node", "invite", "eu-1"), "already a member")
        self.refused(self.atoll("node", "invite", "ue-2"), "--new-region ue")
        self.refused(self.atoll("node", "invite", "eu-2", "--new-region", "us"), "--region us")
        brief, = self.invite("eu-3", "--valid-for", "1s")
        token, = self.invite("eu-2")

        self.refused(self.join("eu-3", token[:-3]), "token")
        self.refused(self.join("eu-3", token, at="us-1"), "cannot reach")
        self.refused(self.join("eu-3", token, "--tls-certificate", "no.pem", "--tls-key", "no.key"), "TLS certificate")
        self.refused(self.join("eu-1", token), "already a member")
        self.claim_and_stop("eu-2", token)
        self.refused(self.join("eu-3", token), "used by another machine")
        self.refused(self.atoll("node", "init", "eu-2", on="eu-2"), "repeat `atoll node join`")
        self.refused(self.atoll("node", "remove", "eu-2"), "--revoke eu-2")
        self.assertEqual(self.regions(), {"eu": (1, "eu-1")})

        self.done(self.join("eu-2", "eu-2  " + token))
        self.assertEqual(self.regions(), {"eu": (2, "eu-1 eu-2")})
        self.assertRaises(redis.AuthenticationError, self.client("eu-2").get, "key")
        self.assertEqual(*((machine.etc / "token.key").read_text() for machine in (first, second)))
        settings = tomllib.loads((second.etc / "atolld.toml").read_text())
        self.assertEqual((settings["http"], settings.get("listen")), ({"hosts": ["a", "b"]}, None))
        self.refused(self.join("eu-3", token, at="eu-2"), "has been used")
        wait_until("the token expires", lambda: self.states() == {"eu-2": "used", "eu-3": "expired"})
        self.refused(self.join("eu-3", brief), "has expired")
        self.assertEqual(other.files(), [])
        self.done(self.join("eu-2", token))
        self.done(self.atoll("access", "add", "shop", "--write", "shop:*"))
        events = self.done(self.atoll("events", on="eu-2"))
        for event in ("root@eu-1 .* invited eu-2", "root@eu-2 .* added node eu-2", "root@eu-1 .* user shop: added"):
            self.assertRegex(events, event)
        self.assertRegex(events, r"\(token\) \(127\.\S+\) accepted the join token of eu-2")
        self.assertIn('"eu-2"', (first.etc / "topology.toml").read_text())
        self.assertIn("eu-2", self.done(self.atoll("topology", "show", "-t", "topology.toml")))
        self.refused(self.atoll("topology", "check", "topology.toml"), "topology.toml")

    def test_the_tokens_of_a_removed_user_end(self) -> None:
        first, second = self.machine("eu-1"), self.machine("eu-2")
        first.install_certificate()
        for name in ("tls.pem", "tls.key"):
            shutil.copy(first.etc / name, second.etc)
        self.found("--users", "--tls", "--partitions", "1")
        self.done(self.atoll("access", "add", "anna", "--may", "operate", "--read", "hr:*", "--key", "anna.key"))
        self.done(self.atoll("access", "add", "watcher", "--may", "status", "--key", "watcher.key"))
        claimed, unused = self.invite("eu-2", "eu-3", "--key", "anna.key")
        self.invite("eu-4")
        self.claim_and_stop("eu-2", claimed)
        self.assertIn("does not name " + address_of("eu-2"), second.commands[-1].err)
        self.assertNotIn("does not name", first.commands[0].err)
        root = ("--as", str(first.data / "eu-1/node.key"))
        removal = self.atoll("access", "remove", "anna", "--may", "operate", *root).finish()
        self.assertIn("The join token of eu-3 has ended", removal.err)
        self.done(self.atoll("access", "add", "anna", "--may", "operate"))
        self.invite("eu-5", "--key", "anna.key")
        self.assertEqual(self.states(), {"eu-2": "ended", "eu-3": "ended", "eu-4": "open", "eu-5": "open"})
        self.refused(self.join("eu-2", claimed), "has ended")
        self.refused(self.join("eu-3", unused), "has ended")
        self.assertIn("The join token of eu-5 has ended", self.atoll("access", "remove", "anna").finish().err)
        self.assertIn('granted read access to "hr:*"', self.done(self.atoll("events")))
        self.assertNotIn("hr:", self.done(self.atoll("events", "--key", "watcher.key")))


class Faults(JoinTest):
    def test_a_removal_names_the_tokens_of_version_0_5_and_the_way_to_end_them(self) -> None:
        release = os.environ.get("ATOLL_RELEASE_0_5") or build_release(RELEASE_0_5)
        first = self.machine("eu-1")
        path = first.environment["PATH"]
        first.environment["PATH"] = os.path.dirname(release) + ":" + path
        self.found("--users", "--partitions", "1")
        self.done(self.atoll("access", "add", "anna", "--may", "operate", "--key", "anna.key"))
        token, = self.invite("eu-2", "--key", "anna.key")
        first.environment["PATH"] = path
        first.start_node(first.node_words)
        self.await_health()
        self.assertEqual(self.states(), {"eu-2": "open"})
        advice, = re.findall("eu-2 still works.*`atoll (.*)`", self.atoll("access", "remove", "anna").finish().err)
        self.done(self.atoll(*advice.split()))
        self.refused(self.join("eu-2", token), "revoked")

    def test_a_token_does_not_found_a_removed_region_again(self) -> None:
        self.found("--partitions", "1")
        self.grow("us-1")
        token, = self.invite("us-2")
        self.done(self.atoll("region", "remove", "us", "--yes"))
        self.refused(self.join("us-2", token), "has ended")

    def test_the_key_of_a_node_is_replaced_as_the_manual_says(self) -> None:
        self.found("--users")
        self.grow("eu-2", "eu-3")
        machine = self.machine("eu-2")
        token, = self.invite("eu-4", on="eu-2")
        machine.kill()
        key = machine.data / "eu-2/node.key"
        printed = self.done(self.atoll("topology", "keygen", "--out", f"{key}.new", on="eu-2"))
        text = self.done(self.atoll("topology", "show"))
        old, = (node["public_key"] for node in tomllib.loads(text)["node"] if node["name"] == "eu-2")
        edited = self.folder / "new.toml"
        edited.write_text(text.replace(old, re.findall(r'[^\s"]{40}', printed)[-1]))
        self.done(self.atoll("topology", "apply", str(edited)))
        (machine.etc / "topology.toml").write_text(self.done(self.atoll("topology", "show")))
        shutil.move(f"{key}.new", key)
        machine.start_node(machine.node_words)
        self.await_health("eu-2")
        self.refused(self.join("eu-4", token), "has ended")

    def test_eight_machines_join_at_once(self) -> None:
        self.found("--users")
        self.grow("eu-2", "eu-3", "us-1", "us-2", "us-3", "ap-1", "ap-2", "ap-3")
        self.assertEqual(self.regions(), {name: (3, f"{name}-1 {name}-2 {name}-3") for name in ("eu", "us", "ap")})
        for machine in self.machines.values():
            machine.start_node(machine.node_words)
        self.await_health("ap-3")

    def test_two_machines_present_one_token_in_two_regions(self) -> None:
        self.found()
        self.grow("us-1")
        token, = self.invite("eu-2")
        rivals = [self.join("eu-2", token), self.join("eu-3", token, at="us-1")]
        winner, loser = sorted(rivals, key=lambda command: command.finish().status)
        self.done(winner)
        self.refused(loser, "has been used")
        self.assertNotIn("token.key", loser.machine.files())

    def test_a_node_that_has_missed_the_claim_yields_no_secrets(self) -> None:
        self.found()
        self.grow("us-1")
        token, = self.invite("eu-2")
        lagging = self.machine("us-1")
        lagging.kill()
        self.claim_and_stop("eu-2", token)
        self.machine("eu-1").kill()
        lagging.start_node(lagging.node_words)
        wait_until("us-1 answers", lambda: "open" in self.atoll("node", "invite", "--list", on="us-1").finish().out)
        self.refused(self.join("eu-3", token, at="us-1"), "did not agree")
        self.assertEqual(self.machine("eu-3").files(), ["node.key"])

    def test_a_join_is_killed_later_and_later_until_it_completes(self) -> None:
        self.found()
        self.client("eu-1").set("key", "value")
        for name, token in zip(("eu-2", "us-1"), self.invite("eu-2", "us-1", "--new-region", "us")):
            for attempt in range(60):
                command = self.join(name, token)
                time.sleep(0.02 * 1.25 ** attempt)
                command.kill()
                if command.status != -signal.SIGKILL:
                    break
                if attempt % 3 == 0:
                    self.machine(name).kill()
            self.done(command)
            self.await_health(name)
            self.assertEqual(self.client(name).get("key"), b"value")
        self.assertEqual(self.client("eu-1").keys(), [b"key"])

    def test_an_abandoned_machine_loses_its_rights_and_can_be_invited_again(self) -> None:
        self.found("--users")

        def may_operate(name: str) -> bool:
            return self.atoll("status", "--key", str(self.machine(name).data / name / "node.key")).finish().status == 0

        token, = self.invite("eu-2")
        self.claim_and_stop("eu-2", token)
        self.assertTrue(may_operate("eu-2"))
        self.done(self.atoll("node", "invite", "--revoke", "eu-2"))
        self.assertFalse(may_operate("eu-2"))
        self.refused(self.join("eu-2", token), "revoked")
        self.claim_and_stop("eu-3", *self.invite("eu-3", "--valid-for", "5s"))
        wait_until("the rights expire", lambda: not may_operate("eu-3"))
        self.done(self.join("eu-2", *self.invite("eu-2", "--replicas", "1")))
        self.grow("eu-3")
        self.assertEqual(self.regions(), {"eu": (1, "eu-1 eu-2 eu-3")})

    def test_a_node_that_nobody_reaches_is_taken_back(self) -> None:
        self.found("--users")
        for name in ("eu-2", "us-1"):
            machine = self.machine(name)
            (machine.etc / "atolld.toml").write_text('[listen]\nring = "127.55.9.9"\npeer = "127.55.9.9"\n')
            token, = self.invite(name, "--new-region", name[:2])
            self.refused(self.join(name, token, "--connect-within", "8s"), "The cluster is as it was")
            self.assertEqual(self.regions(), {"eu": (1, "eu-1")})
            self.await_health()
            machine.kill()
        shutil.rmtree(machine.data / name)
        (machine.etc / "atolld.toml").unlink()
        self.grow(name)

    def test_a_dead_machine_is_replaced(self) -> None:
        self.found()
        self.client("eu-1").set("key", "value")
        self.grow("eu-2", "eu-3")
        self.machine("eu-2").kill()
        self.done(self.join("eu-4", *self.invite("eu-4", "--replace", "eu-2"), at="eu-3"))
        self.assertEqual(self.regions(), {"eu": (3, "eu-1 eu-3 eu-4")})
        self.done(self.atoll("digest", "--wait", "60"))
        self.assertEqual(self.client("eu-4").get("key"), b"value")

        self.machine("eu-3").kill()
        token, = self.invite("eu-5", "--replace", "eu-3")
        self.refused(self.join("eu-5", token, "--address", address_of("eu-3")), "atoll node remove eu-3 --dead")
        self.done(self.atoll("node", "remove", "eu-3", "--dead", "--yes"))
        self.done(self.join("eu-5", token, "--address", address_of("eu-3")))
        self.assertEqual(self.regions(), {"eu": (3, "eu-1 eu-4 eu-5")})

    def test_the_first_node_loses_its_disk_and_does_not_run_alone(self) -> None:
        self.found()
        self.client("eu-1").set("key", "value")
        self.grow("eu-2", "eu-3")
        first = self.machine("eu-1")
        first.kill()
        (first.data / "eu-1").rename(first.root / "lost")
        (first.data / "eu-1").mkdir()
        shutil.copy(first.root / "lost/node.key", first.data / "eu-1")
        first.start_node(first.node_words)
        self.await_health()
        self.assertEqual(self.client("eu-1").get("key"), b"value")

    def test_a_join_that_another_command_completes_leaves_a_current_file(self) -> None:
        self.found()
        second = self.machine("eu-2")
        command = self.join("eu-2", *self.invite("eu-2"))
        wait_until("the change has begun", lambda: " has reached " in command.err)
        command.kill()
        self.grow("eu-3")
        wait_until("the file is current", lambda: '"eu-3"' in (second.etc / "topology.toml").read_text())
        second.start_node(second.node_words)
        self.await_health("eu-2")
        self.assertEqual(self.client("eu-2").info()["config_file"], str(second.etc / "topology.toml"))

    def test_a_users_file_reaches_a_new_region(self) -> None:
        first = self.machine("eu-1")
        users = first.etc / "access.toml"
        users.write_text('plain = "any"\n[[user]]\nname = "shop"\nsecrets = ["password:{}"]\n'.format("ab" * 32))
        (first.etc / "atolld.toml").write_text(f'[access]\nfile = "{users}"\n')
        self.found("--placement", "hash")
        self.grow("us-1")
        copy = self.machine("us-1").etc / "access.toml"
        self.assertEqual((copy.read_text(), copy.stat().st_mode & 0o077), (users.read_text(), 0))
        self.assertRaises(redis.AuthenticationError, self.client("us-1").get, "key")
        self.await_health("us-1")

    def test_foreign_tokens_machines_and_ports_are_refused(self) -> None:
        self.found()
        self.found(on="us-1")
        token, = self.invite("eu-2")
        self.refused(self.join("eu-2", token, at="us-1"), "the token belongs to another cluster")
        self.refused(self.join("us-1", token), "this machine belongs to another cluster")
        self.assertNotIn(token, self.atoll("node", "join", token, on="eu-2").finish().err)
        self.refused(self.atoll("node", "init", "eu-1", "--users"), "only a new cluster")
        with socket.create_server((address_of("eu-2"), self.base + 3000)):
            self.refused(self.join("eu-2", token), "holds port")
            self.refused(self.join("eu-2", token, at="eu-2"), "cannot reach")
        self.assertEqual((self.machine("eu-2").files(), self.states()), ([], {"eu-2": "open"}))
        self.assertIsNone(re.search("atoll-join", self.logs()))


if __name__ == "__main__":
    main()
