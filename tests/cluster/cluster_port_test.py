"""The cluster port at the level of the protocol (docs/reference/cluster-port.md)."""

import binascii
import os
import random
import re
import shutil
import signal
import subprocess
import unittest
import urllib.request
from pathlib import Path

from cluster import Cluster, ClusterTest, long_only, main, wait_until
from resp_client import Client, Error

SLOTS = 16384
KEYS = [b"key%d" % number for number in range(200)]


def slot_of(key):
    tag, brace, _ = key.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if tag and brace else key, 0) % SLOTS


def call(port, *words):
    with Client(port) as client:
        return client.call(*words)


def owners(port):
    """Returns the port of each slot's owner, or nothing while the node has no map."""
    ranges = call(port, "CLUSTER", "SLOTS")
    return [] if isinstance(ranges, Error) else [one[2][1] for one in ranges for _ in range(one[0], one[1] + 1)]


def is_moved(reply):
    return isinstance(reply, Error) and reply.args[0].startswith("MOVED ")


def follow(port, *words):
    for _ in range(4):
        reply = call(port, *words)
        if not is_moved(reply):
            break
        port = int(reply.args[0].rsplit(":", 1)[1])
    return reply


def scan(client, cursor=b"0"):
    found = []
    while True:
        cursor, keys = client.call("SCAN", cursor)
        found += keys
        if cursor == b"0":
            return found


class PortTest(ClusterTest):
    options: dict = {}

    @classmethod
    def setUpClass(cls):
        # Each node must own slots. With fewer partitions, the ring's random seed may leave a node out.
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", partitions=48, room_for=1, **cls.options))
        cls.ports = [cls.cluster.cluster_port(node) for node in cls.cluster.names()]
        # The first coordinators hand over to the preferred ones after 3 s.
        wait_until("the handovers are over", lambda: all(
            not re.search(rb"uptime_in_seconds:[0-4]\r", call(port, "INFO", "server")) for port in cls.ports))

    def setUp(self):
        wait_until("the maps agree", self.maps_agree)
        self.assertEqual(call(self.ports[0], "FLUSHALL"), "OK")
        self.assertEqual(follow(self.ports[0], "MSET", *(word for key in KEYS for word in (key, key))), "OK")

    def maps_agree(self):
        self.owners = owners(self.ports[0])
        return len(self.owners) == SLOTS and all(owners(port) == self.owners for port in self.ports)

    def key_at(self, port, prefix=b"key"):
        keys = (b"%s%d" % (prefix, number) for number in range(SLOTS))
        return next(key for key in keys if self.owners[slot_of(key)] == port)

    def client(self, port):
        return self.enterContext(Client(port))

    def assert_shares_add_up(self):
        self.assertEqual(sum(call(port, "DBSIZE") for port in self.ports), len(KEYS))
        self.assertCountEqual([key for port in self.ports for key in call(port, "KEYS", "*")], KEYS)
        self.assertCountEqual([key for port in self.ports for key in scan(self.client(port))], KEYS)


class WithSlots(PortTest):
    def test_only_the_cluster_port_reports_cluster_mode(self):
        plain, port = self.cluster.port("eu-1"), self.ports[0]
        self.assertIn(b"cluster_enabled:0", call(plain, "INFO"))
        self.assertRegex(str(call(plain, "CLUSTER", "SLOTS")), "^ERR This instance has cluster support disabled$")
        self.assertEqual(call(plain, "MGET", *KEYS), KEYS)
        self.assertIn(b"cluster_enabled:1", call(port, "INFO"))
        self.assertIn(b"cluster_state:ok", call(port, "CLUSTER", "INFO"))
        self.assertEqual(call(port, "HELLO", 3)[b"mode"], b"cluster")
        self.assertEqual([call(port, "SELECT", 0), call(port, "ASKING")], ["OK", "OK"])
        self.assertEqual(call(port, "SELECT", 1), Error("ERR SELECT is not allowed in cluster mode"))
        self.assertRegex(str(call(port, "CLUSTER", "FAILOVER")), "^NOTOFFERED ")

    def test_keyslot_follows_the_rules_for_tags(self):
        client, dice = self.client(self.ports[0]), random.Random(1)
        for _ in range(300):
            key = bytes(dice.choices(b"{}ab\xff", k=dice.randrange(9)))
            self.assertEqual(client.call("CLUSTER", "KEYSLOT", key), slot_of(key), key)

    def test_shards_and_nodes_agree_with_slots(self):
        client = self.client(self.ports[0])
        client.call("HELLO", 3)
        lines = client.call("CLUSTER", "NODES").splitlines()
        for shard, line in zip(client.call("CLUSTER", "SHARDS"), lines, strict=True):
            node, ranges = shard[b"nodes"][0], list(zip(shard[b"slots"][::2], shard[b"slots"][1::2]))
            self.assertEqual([slot for first, last in ranges for slot in range(first, last + 1)],
                             [slot for slot in range(SLOTS) if self.owners[slot] == node[b"port"]])
            self.assertEqual(line.split()[:2],
                             [call(node[b"port"], "CLUSTER", "MYID"), b"127.0.0.1:%d@0" % node[b"port"]])
            self.assertEqual(line.split()[8:], [b"%d-%d" % one for one in ranges])

    @unittest.skipIf(shutil.which("redis-cli") is None, "needs redis-cli")
    def test_redis_cli_finds_nothing_wrong(self):
        text = subprocess.check_output(["redis-cli", "--cluster", "check", f"127.0.0.1:{self.ports[0]}"],
                                       text=True, timeout=60)
        self.assertIn(f"[OK] {len(KEYS)} keys in 3 masters", text)
        self.assertNotRegex(text, "ERR|WARNING")

    def test_commands_are_redirected_and_transactions_forwarded(self):
        own, other = self.key_at(self.ports[0]), self.key_at(self.ports[1])
        moved = Error(f"MOVED {slot_of(other)} 127.0.0.1:{self.ports[1]}")
        wait_until("the node redirects", lambda: call(self.ports[0], "GET", other) == moved)
        self.assertEqual(call(self.ports[0], "EVAL", "return 1", 1, other), moved)
        waiter = self.client(self.ports[0])
        waiter.raw(b"SET %s 1\r\nWAIT 1 0\r\n" % other)
        self.assertEqual(waiter.read(), moved)
        self.assertRegex(str(waiter.read()), "^TRYAGAIN ")
        client = self.client(self.ports[0])
        client.raw(b"GET %s\r\nMULTI\r\nGET %s\r\nEXEC\r\nREADONLY\r\nGET %s\r\nREADWRITE\r\nDEL %s\r\n"
                   % (own, other, other, other))
        replies = [client.read() for _ in range(8)]
        self.assertIn(replies.pop(5), (other, None))  # One replica may lag.
        self.assertEqual(replies, [own, "OK", "QUEUED", [other], "OK", "OK", moved])
        with urllib.request.urlopen(f"http://127.0.0.1:{self.cluster.port('eu-1') + 1000}/metrics") as page:
            metrics = page.read().decode()
        for route in ("local", "forwarded", "redirected"):
            self.assertRegex(metrics, 'atoll_cluster_port_commands_total{route="%s"} [1-9]' % route)

    def test_a_failed_transaction_leaves_no_read_quorum_of_its_middle(self):
        key, client = self.key_at(self.ports[0]), self.client(self.ports[0])

        def run_between_quorums(*commands):
            for words in (["MULTI"], ["READONLY"], *commands, ["READWRITE"]):
                self.assertIn(client.call(*words), ("OK", "QUEUED"))
            return client.call("EXEC")

        self.assertIn("TOOLARGE", str(run_between_quorums(["SETRANGE", key, 600_000_000, "x"])))
        self.assertEqual(client.call("ATOLL.QUORUM"), [2, 2])
        client.call("WATCH", key)
        follow(self.ports[0], "SET", key, "changed")
        self.assertIsNone(run_between_quorums(["DBSIZE"], ["EVAL", "return 1", 1, key]))
        self.assertEqual(client.call("ATOLL.QUORUM"), [2, 2])

    def test_recent_node_redis_gets_transactions_redirected_by_their_first_key(self):
        own, other = self.key_at(self.ports[0]), self.key_at(self.ports[1])
        wait_until("the node redirects", lambda: is_moved(call(self.ports[0], "GET", other)))
        for version, keys, moves in (("6.2.0", [other], False), ("6.2.1", [other], True),
                                     ("10.0.0", [other], True), ("6.4.0", [own, other], False)):
            client = self.client(self.ports[0])
            client.call("CLIENT", "SETINFO", "LIB-NAME", "node-redis")
            client.call("CLIENT", "SETINFO", "LIB-VER", version)
            client.call("MULTI")
            self.assertEqual([is_moved(client.call("GET", key)) for key in keys], [moves] * len(keys), version)
            self.assertEqual(isinstance(client.call("EXEC"), Error), moves, version)

    def test_the_error_of_a_script_is_never_made_retryable(self):
        self.assertEqual(follow(self.ports[0], "EVAL", "return {err='BUSY mine'}", 1, "key"), Error("BUSY mine"))

    def test_each_node_lists_its_share(self):
        self.assert_shares_add_up()

    def test_shard_channels_work_at_every_node(self):
        subscriber = self.client(self.ports[0])
        subscriber.call("SSUBSCRIBE", "news")
        for port in self.ports:
            self.assertEqual(call(port, "SPUBLISH", "news", port), 1)
            self.assertEqual(subscriber.read(), [b"smessage", b"news", b"%d" % port])
        self.assertEqual([call(port, "PUBSUB", "SHARDNUMSUB", "news")[1] for port in self.ports], [1, 0, 0])

    def test_stop_redirects_clients_and_return_hides_no_key_from_scans(self):
        first, *rest = self.ports
        lister, blocked, queue = self.client(first), self.client(first), self.key_at(first, b"queue")
        blocked.send("BLPOP", queue, 0)
        wait_until("the pop waits", lambda: b"blocked_clients:1" in call(first, "INFO", "clients"))
        os.kill(self.cluster.processes()["eu-1"]["pid"], signal.SIGTERM)
        self.assertRegex(str(blocked.read()), "^MOVED ")
        self.assertIn(self.key_at(first), lister.call("KEYS", "*"))
        self.assertRegex(str(blocked.call("LPUSH", queue, "job")), "^MOVED ")
        for port in self.ports:
            self.assertEqual(set(owners(port)), set(rest))
        self.assertTrue(blocked.at_end())
        self.cluster.dev("kill", "eu-1", check=False)

        outdated = [self.client(port) for port in rest]
        pages = [client.call("SCAN", 0) for client in outdated]
        reader = self.client(owners(rest[0])[slot_of(queue)])  # This node will lose a slot.
        reader.call("CLUSTER", "SLOTS")
        self.cluster.start("eu-1")
        wait_until("the node has its slots again", lambda: all(owners(port) == self.owners for port in self.ports))
        self.assertEqual({key for client in outdated for key in scan(client)}, set(KEYS))
        for begun in (pages, [client.call("SCAN", 0) for client in outdated]):
            continued = [keys + scan(self.client(port), cursor) for port, (cursor, keys) in zip(rest, begun)]
            self.assertEqual(set(sum(continued, [])), set(KEYS))
        self.assertRegex(str(reader.call("KEYS", "*")), "^CLUSTERDOWN .* reload")
        for client in (reader, self.client(first)):
            self.assertRegex(str(client.call("DBSIZE")), "^NOTOFFERED slots have moved")
            client.call("CLUSTER", "SLOTS")
            self.assertIsInstance(client.call("DBSIZE"), int)
        self.assertCountEqual(call(first, "KEYS", "*"), KEYS)
        self.assertCountEqual(scan(self.client(first)), KEYS)


class TwoRegions(ClusterTest):
    def test_a_wait_covers_the_writes_of_other_connections(self):
        with Cluster(regions="eu,us", nodes=1, room_for=2) as cluster:
            port = cluster.cluster_port("eu-1")
            self.assertRegex(str(call(port, "ATOLL.REGIONS", 2)), "^NOTOFFERED ")
            cluster.cut("eu", "us")
            self.assertEqual(call(port, "SET", "payment", 1), "OK")
            self.assertEqual(call(port, "ATOLL.WAIT", 2, 200), 1)
            cluster.heal()
            self.assertEqual(call(port, "ATOLL.WAIT", 2, 0), 2)
            self.assertEqual(call(cluster.port("us-1"), "GET", "payment"), b"1")


@long_only
class AfterRestarts(PortTest):
    def test_new_connections_get_each_key_once_minutes_after_a_node_has_returned(self):
        for node in self.cluster.names():
            self.cluster.kill(node)
            self.cluster.start(node)
        for seconds in range(10, 160, 5):
            wait_until("time passes", lambda: seconds <= int(
                re.search(rb"uptime_in_seconds:(\d+)", call(self.ports[2], "INFO", "server"))[1]))
        self.assertCountEqual([key for port in self.ports for key in call(port, "KEYS", "*")], KEYS)
        self.assertEqual(sum(call(port, "DBSIZE") for port in self.ports), len(KEYS))


@long_only
class WithoutSlots(PortTest):
    options = {"placement": "hash"}

    def test_every_key_is_served_and_listed(self):
        self.assertEqual([follow(self.ports[0], "GET", key) for key in KEYS], KEYS)
        self.assert_shares_add_up()

    def test_nodes_announce_other_addresses(self):
        settings = Path(self.cluster.dir, "atolld.toml")
        text = settings.read_text()
        self.cluster.kill("eu-2")
        settings.write_text(text.replace("[cluster_port]", '[cluster_port]\nannounce = "{node}.localhost:99"'))
        self.cluster.start("eu-2")
        wait_until("the address is known",
                   lambda: "eu-2.localhost:99@0" in str(call(self.ports[0], "CLUSTER", "NODES")))
        self.cluster.kill("eu-2")
        settings.write_text(text[text.index("[healing]"):])
        self.cluster.start("eu-2")
        self.assertRegex(self.cluster.atoll("status", check=False), r"no \[cluster_port\][^:]*:\s+eu-2")
        self.assertEqual([follow(self.ports[0], "GET", key) for key in KEYS], KEYS)


@long_only
class WholeDatabase(PortTest):
    options = {"whole": "0"}

    def test_one_node_owns_all_slots_until_it_dies(self):
        (first, last, *nodes), = call(self.ports[0], "CLUSTER", "SLOTS")
        self.assertEqual((first, last, sorted(node[1] for node in nodes)), (0, SLOTS - 1, self.ports))
        self.assert_shares_add_up()
        owner, second, third = (node[1] for node in nodes)
        self.cluster.kill(self.cluster.names()[self.ports.index(owner)])
        wait_until("the maps follow", lambda: owner not in owners(second) + owners(third))
        self.assertEqual(follow(third, "RENAME", KEYS[0], "other"), "OK")
        self.cluster.kill(self.cluster.names()[self.ports.index(second)])
        wait_until("the last node offers no map", lambda: not owners(third))
        self.assertRegex(str(call(third, "GET", "other")), "^CLUSTERDOWN (UNAVAILABLE|TIMEOUT) ")


if __name__ == "__main__":
    main()
