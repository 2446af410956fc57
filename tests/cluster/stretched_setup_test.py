#!/usr/bin/env python3
"""Founding and growing a stretched cluster, moving its home, and the requests and settings that it refuses."""

import json
import tomllib
import urllib.error
import urllib.request

import redis

from cluster import main
from join_test import JoinTest
from walkthrough import address_of


class StretchedTest(JoinTest):
    def stretch(self, *names: str) -> str:
        self.done(self.atoll("node", "init", "eu-1", "--stretched", "--address", address_of("eu-1")))
        self.await_health()
        self.done(self.atoll("set", "greeting", "hello"))
        return self.add(*names)

    def add(self, *names: str) -> str:
        return "".join(self.done(self.join(name, token)) for name, token in zip(names, self.invite(*names)))

    def check(self) -> str:
        return self.done(self.atoll("topology", "check", str(self.machine("eu-1").data / "eu-1/current-topology.toml")))


class ThreeSites(StretchedTest):
    def refuses_weak_requests(self) -> None:
        client = self.client("us-1")
        for quorums in ("1 0", "0 1", "2 2 SLOPPY"):
            with self.assertRaisesRegex(redis.ResponseError, "stretched cluster refuses"):
                client.execute_command("ATOLL.QUORUM", *quorums.split())
        self.assertEqual(client.eval("redis.call('set', 'a', 1) return redis.call('incr', 'b')", 0), 1)
        with redis.Redis(address_of("us-1"), self.base + 6000) as port:
            port.execute_command("READONLY")
            self.assertEqual(port.execute_command("ATOLL.QUORUM"), [2, 2])
        http = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"http://{address_of('ap-1')}:{self.base + 1000}/v1/kv/"
        for query, body in (("r=1", None), ("local=true", None), ("w=1", b"x"), ("sloppy=true", b"x")):
            with self.assertRaises(urllib.error.HTTPError) as raised:
                http.open(urllib.request.Request(url + "greeting?" + query, body, method="PUT" if body else "GET"))
            with raised.exception as reply:
                self.assertEqual((reply.code, b"stretched cluster refuses" in reply.read()), (400, True))
        http.open(urllib.request.Request(url + "a", b"2", method="PUT")).close()
        for words in ("get a --local", "get a --read-quorum 1", "incr b --write-quorum 1", "del a --sloppy"):
            self.assertIn("stretched cluster refuses", self.atoll(*words.split()).finish().err)
        self.assertEqual(client.mget("greeting", "a", "b"), [b"hello", b"2", b"1"])

    def test_three_machines_found_a_cluster_that_refuses_what_is_unsafe(self) -> None:
        said = self.stretch("us-1", "ap-1")
        self.assertIn("the loss of site us stops the cluster", said)
        self.assertIn("survives the loss of any one site", self.check())
        self.refused(self.atoll("node", "invite", "sa-1", "--new-region", "sa"), "only one region")
        self.refused(self.atoll("node", "invite", "spare"), "--zone")
        self.refused(self.atoll("node", "invite", "spare", "--replace", "ap-1"), "--zone")
        self.refuses_weak_requests()

        self.refused(self.atoll("topology", "home", "sa"), "expected one of eu, us, ap")
        self.refused(self.atoll("topology", "home", "us", "--fixed"), "site us has 1 node")
        self.done(self.atoll("topology", "home", "us"))
        self.assertEqual(tomllib.loads(self.done(self.atoll("topology", "show")))["region"],
                         [{"name": "sites", "stretched": True, "home_zone": "us"}])

        self.done(self.atoll("backup", "--to", "saved"))
        self.done(self.atoll("del", "greeting"))
        self.done(self.atoll("restore", "saved", "--yes"))
        machine = self.machine("eu-1")
        machine.kill_node()
        self.assertEqual(self.client("ap-1").get("greeting"), b"hello")
        (machine.etc / "atolld.toml").write_text("[replication]\nguard_plain_sets = false\n")
        node = machine.start(machine.node_words).finish()
        self.assertEqual((node.status, "guard_plain_sets = false in a stretched" in node.err), (2, True), node.err)


class TwoSites(StretchedTest):
    def home(self, *words: str) -> list[str]:
        return json.loads(self.done(self.atoll("topology", "home", "--json", *words)))["out"]

    def test_a_fixed_home_takes_forwarding_nodes_and_moves_with_its_data(self) -> None:
        self.stretch("eu-2", "eu-3", "us-1")
        self.assertIn("site eu stops the cluster, and can lose acknowledged writes", self.check())
        self.assertEqual(self.home("eu", "--fixed"), ["us-1"])
        self.add("us-2", "us-3")
        self.assertEqual(self.client("us-3").incr("id"), 1)
        self.assertIn("site eu stops the cluster, and loses all data that has no backup\nsite us only forwards",
                      self.check())
        self.await_health()
        self.assertEqual(self.home("us"), ["eu-1", "eu-2", "eu-3"])
        self.assertEqual(self.client("eu-2").incr("id"), 2)
        self.assertIn("site eu blocks topology changes", self.check())
        for name in ("eu-1", "eu-2", "eu-3"):
            self.machine(name).kill_node()
        self.assertEqual(self.client("us-1").incr("id"), 3)


if __name__ == "__main__":
    main()
