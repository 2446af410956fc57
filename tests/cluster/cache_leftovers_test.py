#!/usr/bin/env python3
"""Where deletes win, only deletes leave fences. What deletes leave behind does not crowd the entries out of a cache."""

import contextlib
from http.client import HTTPConnection

from cluster import HTTP_PORT_OFFSET, Cluster, ClusterTest, main, wait_until
from resp_client import Client

LIMIT = 64 << 10


class CacheLeftovers(ClusterTest):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(regions="eu,us", nodes=1, partitions=1))
        self.eu, self.us = (self.enterContext(Client(self.cluster.port(node))) for node in ("eu-1", "us-1"))

    def configure(self, *setting: str) -> None:
        self.cluster.run("topology", "database", "0", *setting, "-t", self.cluster.topology)

    def http(self, method: str, key: str, headers: dict[str, str]) -> int:
        with contextlib.closing(HTTPConnection("127.0.0.1", self.cluster.port("eu-1") + HTTP_PORT_OFFSET)) as link:
            link.request(method, "/v1/kv/" + key, "value" if method == "PUT" else None, headers)
            return link.getresponse().status

    def assert_keeps_new_entries(self) -> None:
        wait_until("the cache has its size", lambda: self.cluster.status("eu-1")["databases"][0]["bytes"] <= LIMIT)
        keys = [f"new:{number}" for number in range(20)]
        for key in keys:
            self.eu.call("SET", key, "value")
        self.assertGreater(self.eu.call("EXISTS", *keys), 15)

    def test_indirect_deletes_win_and_replacements_do_not_hide_each_other(self) -> None:
        self.configure("--deletes-win")
        self.cluster.cut("eu", "us")
        for number, client in enumerate((self.eu, self.us)):
            client.call("MSET", "matched", "value", "past", "value", f"{{key}}{number}", "x" * 100_000)
            client.call("APPEND", f"{{key}}{number}", number)
            client.call("RENAME", f"{{key}}{number}", "key")
        self.assertEqual(self.http("DELETE", "matched", {"If-Match": "*"}), 204)
        self.eu.call("SET", "past", "value", "PXAT", 1)
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "60")
        self.assertEqual([self.us.call("STRLEN", key) for key in ("key", "matched", "past")], [100_001, 0, 0])

    def test_the_timers_of_emptied_collections_are_evicted(self) -> None:
        self.configure("--cache", "64KiB")
        for key in range(800):
            for command in (("SADD", key, 1), ("EXPIRE", key, 86_400), ("SREM", key, 1)):
                self.assertIsInstance(self.eu.call(*command), int)
        self.assert_keeps_new_entries()

    def test_reply_records_take_no_room(self) -> None:
        self.configure("--cache", "64KiB")
        for number in range(300):
            self.assertLess(self.http("PUT", "k" * 300, {"Idempotency-Key": str(number)}), 300)
        self.assert_keeps_new_entries()

    def test_the_fences_of_a_flush_end_and_those_of_long_keys_are_bounded_in_a_cut(self) -> None:
        self.configure("--cache", "64KiB")
        for key in range(800):
            self.eu.call("SET", key, 1)
        self.eu.call("FLUSHDB")
        wait_until("no fence remains", lambda: self.cluster.status("eu-1")["fenced_keys"] == 0)
        self.assertEqual([self.cluster.status(node)["fences_dropped"] for node in ("eu-1", "us-1")], [0, 0])
        self.cluster.cut("eu", "us")
        for key in range(200):
            self.eu.call("DEL", f"{key:2000}")
        wait_until("ranges have replaced most fences", lambda: self.cluster.status("eu-1")["fenced_keys"] < 20)
        self.assert_keeps_new_entries()


if __name__ == "__main__":
    main()
