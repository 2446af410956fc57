#!/usr/bin/env python3
"""Two of five nodes are dead, so some keys have one replica left. Clients with weak quorums go on through every port
(docs/concepts/weak-quorums.md)."""

import json

from cluster import Cluster, ClusterTest, insist, main, wait_until
from http_node import Node
from resp_client import Client, Error

HTTP_PORT_OFFSET = 1000  # from a node's Redis port
KEYS = range(100)
ALIVE, DEAD = ("eu-1", "eu-2", "eu-3"), ("eu-4", "eu-5")


def pipeline(client, command, prefix, *arguments):
    client.raw(b"".join(Client.encode(command, f"{prefix}{key}", *arguments) for key in KEYS))
    return [client.read() for _ in KEYS]


class WeakTest(ClusterTest):
    def figures(self, cluster, field, nodes=ALIVE):
        statuses = cluster.statuses(*nodes)
        return {name: statuses[name]["weak"][field] for name in nodes}

    def kill_two(self, cluster, client, alive=ALIVE, dead=DEAD):
        """Returns a key that has lost its quorum, and its last replica."""
        wait_until("the nodes agree on their format", lambda: all(
            status["data_format"] == status["data_format_max"] for status in cluster.statuses().values()))
        for key in KEYS:
            insist(client, "SET", f"k{key}", "old")
        cluster.atoll("digest", "--wait", "60")
        for key in KEYS:
            copies = json.loads(cluster.atoll("inspect", "--json", f"k{key}"))
            left = {copy["node"] for copy in copies["replicas"]} - set(dead)
            if len(left) == 1:
                break
        for name in dead:
            cluster.kill(name)
        wait_until("the others have noticed", lambda: all(
            not cluster.status(name)["peers"][peer]["up"] for name in alive for peer in dead))
        return f"k{key}", left.pop()

    def test_g1_g4_weak_clients_go_on_and_sloppy_writes_survive_a_lost_disk(self):
        with Cluster(regions="eu", nodes=5) as cluster, Client(cluster.port("eu-1")) as client:
            lone_key, last_replica = self.kill_two(cluster, client)
            self.check_redis(client)
            self.check_other_ports(cluster, lone_key, last_replica)
            self.assertIn("weak write", cluster.atoll("status", check=False))
            cluster.start("eu")
            cluster.atoll("digest", "--wait", "100")
            self.assertEqual(client.call("ATOLL.QUORUM", 0, 0), "OK")
            self.assertEqual({insist(client, "GET", f"k{key}") for key in KEYS}, {b"new"})
            self.assertEqual({insist(client, "GET", f"c{key}") for key in KEYS}, {b"1"})
            self.check_sloppy(cluster, client)

    def check_redis(self, client):
        self.assertEqual(client.call("ATOLL.QUORUM", 1, 1), "OK")
        self.assertEqual(set(pipeline(client, "GET", "k")), {b"old"})
        self.assertEqual(set(pipeline(client, "SET", "k", "new")), {"OK"})
        self.assertEqual(set(pipeline(client, "INCR", "c")), {1})

    def check_other_ports(self, cluster, key, last_replica):
        http = Node(cluster.port(last_replica) + HTTP_PORT_OFFSET, [])
        self.assertEqual(http.put(f"/v1/kv/{key}?w=1", b"by HTTP").status, 204)
        self.assertEqual(cluster.atoll("get", key, "--read-quorum", "1"), "by HTTP")
        self.assertEqual(http.put(f"/v1/kv/{key}?sloppy=true", b"sloppy").status, 204)
        cluster.atoll("del", key, "--sloppy")
        self.assertEqual(cluster.atoll("incr", key, "2", "--write-quorum", "1"), "2")
        cluster.atoll("set", key, "new", "--write-quorum", "1")
        self.assertEqual(http.get(f"/v1/kv/{key}?r=1").body, b"new")
        self.assertEqual(http.get(f"/v1/kv/{key}?deadline_ms=200").status // 100, 5)
        self.assertEqual(http.put(f"/v1/kv/{key}?w=1&deadline_ms=200", b"no", {"If-Match": "*"}).status // 100, 5)
        self.assertRegex(http.get("/metrics").body.decode(), r"\natoll_weak_writes [1-9]")

    def check_sloppy(self, cluster, client):
        self.kill_two(cluster, client)
        self.assertIsInstance(client.call("ATOLL.QUORUM", 0, 0, "SLOP"), Error)
        self.assertEqual(client.call("ATOLL.QUORUM", 0, 0, "SLOPPY"), "OK")
        self.assertEqual(client.call("ATOLL.QUORUM"), [2, 2, b"sloppy"])
        self.assertEqual(set(pipeline(client, "SET", "k", "sloppy")), {"OK"})
        self.assertIn(" hint", cluster.atoll("status", check=False))
        writes = self.figures(cluster, "writes")
        loser = max(writes, key=writes.get)
        self.assertGreater(writes[loser], 0)
        cluster.kill(loser)
        cluster.wipe(loser)
        cluster.start("eu")
        wait_until("all hints are handed off", lambda: not any(self.figures(cluster, "hints", ALIVE + DEAD).values()))
        with Client(cluster.port("eu-4")) as reader:
            self.assertEqual({insist(reader, "GET", f"k{key}") for key in KEYS}, {b"sloppy"})

    def test_g9_missing_replicas_and_full_stand_ins_are_named(self):
        with Cluster(regions="eu", nodes=3) as cluster, Client(cluster.port("eu-1")) as client:
            wait_until("the nodes agree on their format", lambda: all(
                status["data_format"] == status["data_format_max"] for status in cluster.statuses().values()))
            cluster.kill("eu-3")
            wait_until("the others have noticed", lambda: not any(
                cluster.status(name)["peers"]["eu-3"]["up"] for name in ("eu-1", "eu-2")))
            insist(client, "SET", "k", "v")
            client.call("ATOLL.QUORUM", 3, 3)
            self.assertIn("too few replicas of the key are up", str(client.call("SET", "k", "w")))

        with Cluster(regions="eu", nodes=4) as cluster, Client(cluster.port("eu-1")) as client:
            key, _ = self.kill_two(cluster, client, ("eu-1", "eu-2"), ("eu-3", "eu-4"))
            client.call("ATOLL.QUORUM", 0, 0, "SLOPPY")
            replies = []
            while len(replies) < 100 and not any(str(reply).startswith("BUSY too few") for reply in replies):
                replies.append(client.call("SET", key, bytes(4 << 20)))
            self.assertRegex(str(replies[-1]), "^BUSY .*room for hints")
            self.assertEqual([reply for reply in replies if str(reply).startswith("UNKNOWN")], [])


if __name__ == "__main__":
    main()
