#!/usr/bin/env python3
"""A disk that is full under a running node: writes that need it are refused with the reason, reads go on, the other
nodes serve, and writes resume by themselves when there is room. Nothing acknowledged is lost (G1, G9, hazard 28).

Mounts a small tmpfs, and is skipped where that is not allowed."""

import contextlib
import itertools
import json

from cluster import Cluster, ClusterTest, insist, long_only, main, wait_until
from http_node import Node
from resp_client import Client
from small_disk import SmallDisk


def count_full_disks(cluster):
    return sum(cluster.status(node)["disk_full"] for node in cluster.names("eu"))


class DiskFull(ClusterTest):
    def keys_led_by(self, cluster, node, count):
        """That many keys with a value whose preference list the node leads."""
        keys = []
        for i in range(1000):
            key = "before:{}".format(i)
            inspected = json.loads(cluster.atoll("inspect", key, "--json", check=False))
            in_region = [replica["node"] for replica in inspected["replicas"] if node.startswith(replica["region"])]
            if in_region[0] == node:
                cluster.atoll("set", "--region", node.split("-")[0], key, key)
                keys.append(key)
                if len(keys) == count:
                    return keys
        self.fail(node + " leads too few keys")

    def assert_refused_for_room(self, told):
        """What was rejected was so because of the disk, and the answers say that."""
        self.assertGreater(told["rejected"], 0)
        self.assertTrue(any("its disk or its memtables are full" in reason or "have a full disk" in reason
                            for reason in told["reasons"]),
                        told["reasons"])

    def test_one_node_hazard_28(self):
        """Others coordinate what it did, and it catches up when there is room."""
        small, beside = "eu,coordinator=eu-1", "eu,replica=eu-1"
        large = "eu,coordinator=eu-1,bytes=65536,deadline_ms=1000"
        with Cluster(regions="eu,us", memtable_bytes=1 << 20) as cluster:
            keys = self.keys_led_by(cluster, "eu-1", 5)
            cluster.kill("eu-1")
            with SmallDisk(cluster.node_dir("eu-1")) as disk:
                cluster.start("eu-1")
                with cluster.load("us", small, beside, large, placed=True) as load:
                    load.wait_rejected(1, large)
                    disk.fill()
                    wait_until("eu-1 is full", lambda: cluster.status("eu-1")["disk_full"])
                    load.end(large)
                    load.wait(200)
                    for key in keys:
                        self.assertEqual(cluster.atoll("get", "--node", "eu-1", "--local", key), key)
                        self.assertEqual(cluster.atoll("get", "--node", "eu-1", key), key)
                    self.assertTrue(cluster.status("eu-1")["disk_full"])
                    disk.make_room()
                    wait_until("eu-1 has room", lambda: cluster.status("eu-1")["has_room"])
                    load.wait_placed()
                    load.wait(200)
                    result = load.finish()
                self.assert_untouched(result, "us", beside)
                self.assert_refused_for_room(result["loads"][large])
                cluster.kill("eu-1")

    @long_only
    def test_all_nodes_of_a_region_hazard_28_g1_g9(self):
        """Nobody is left to take writes there: they are refused, reads go on, and so does the other region."""
        small, large = "eu,deadline_ms=1000", "eu,bytes=65536,deadline_ms=1000"
        with Cluster(regions="eu,us", memtable_bytes=1 << 20) as cluster, contextlib.ExitStack() as stack:
            cluster.atoll("set", "--region", "eu", "before", "it")
            cluster.kill("eu")
            disks = [stack.enter_context(SmallDisk(cluster.node_dir(node))) for node in cluster.names("eu")]
            stack.callback(cluster.kill, "eu")
            cluster.start("eu")
            with cluster.load("us", small, large) as load:
                load.wait_rejected(1, large)
                for disk in disks:
                    disk.fill()
                wait_until("no quorum has room", lambda: count_full_disks(cluster) >= 2)
                load.end(large)
                load.wait_rejected(8, small)
                load.wait(200, "us")
                self.assertEqual(cluster.atoll("get", "--region", "eu", "before"), "it")
                for disk in disks:
                    disk.make_room()
                load.wait(200, "us", small)
                result = load.finish()
            self.assertEqual(cluster.atoll("get", "--region", "us", "before"), "it")
            self.assert_untouched(result, "us")
            for refused in (small, large):
                self.assert_refused_for_room(result["loads"][refused])

    def test_deletes_make_room_hazard_28(self):
        """With every disk of a region full, deletes are done, and what they free is room for writes: nothing is given
        to the disks, and nothing restarts."""
        with Cluster(regions="eu", memtable_bytes=1 << 20) as cluster, contextlib.ExitStack() as stack:
            def write(key):
                return cluster.run("set", "-t", cluster.topology, "--region", "eu", key, "v" * 60000, check=False)

            cluster.kill("eu")
            disks = [stack.enter_context(SmallDisk(cluster.node_dir(node))) for node in cluster.names("eu")]
            stack.callback(cluster.kill, "eu")
            cluster.start("eu")
            written = ["room:{}".format(i) for i in range(100)]
            for key in written:
                self.assertEqual(write(key).returncode, 0)
            for disk in disks:
                disk.fill()
            for i in range(2000):
                result = write("more:{}".format(i))
                if "full" in result.stderr:
                    break
                if result.returncode == 0:
                    written.append("more:{}".format(i))
                else:  # its coordinator has room, and two of the three have none
                    self.assertIn("unknown", result.stderr)
            self.assertIn("full", result.stderr)
            starts = [cluster.status(node)["start"] for node in cluster.names("eu")]
            wait_until("no quorum has room",
                       lambda: "full" in write("another").stderr and count_full_disks(cluster) >= 2)
            for removed, key in enumerate(written):
                cluster.atoll("del", "--region", "eu", key)
                if removed % 10 == 9 and all(cluster.status(node)["has_room"] for node in cluster.names("eu")):
                    break
            for node in cluster.names("eu"):
                wait_until(node + " has room", lambda: cluster.status(node)["has_room"])
            wait_until("the coordinator has heard of the room", lambda: cluster.run(
                "set", "-t", cluster.topology, "--region", "eu", "another", "value", check=False).returncode == 0)
            self.assertEqual(cluster.atoll("get", "--region", "eu", "another"), "value")
            self.assertNotEqual(cluster.run("get", "-t", cluster.topology, "--region", "eu", written[0],
                                            check=False).returncode, 0)
            self.assertEqual(starts, [cluster.status(node)["start"] for node in cluster.names("eu")])
            print("removed", removed + 1, "of", len(written), flush=True)

    def test_removals_with_an_idempotency_key_go_on(self):
        with Cluster(regions="eu", nodes=1, partitions=1, memtable_bytes=1 << 20) as cluster, \
                contextlib.ExitStack() as stack:
            def call(method, target, body=None):
                answer = Node(cluster.port("eu-1") + 1000, []).call(
                    method, "/v1" + target, body, {"Idempotency-Key": target})
                return answer.status < 300, answer.headers.get("Atoll-Idempotency")

            cluster.kill("eu")
            disk = stack.enter_context(SmallDisk(cluster.node_dir("eu-1")))
            stack.callback(cluster.kill, "eu")
            cluster.start("eu")
            wait_until("the list is written", lambda: call("POST", "/list/l", json.dumps(list("abcdef")))[0])
            call("POST", "/zset/z", json.dumps({"a": 1, "b": 2, "c": 3}))
            self.assertEqual(call("POST", "/pop/list/l?end=right"), (True, "recorded"))
            disk.fill()
            for i in range(2000):
                if not call("PUT", "/kv/{}".format(i), "v" * 60000)[0] and count_full_disks(cluster):
                    break
            self.assertEqual(call("POST", "/pop/list/l?end=right"), (True, "replayed"))
            for removal in ("POST /pop/list/l?end=left", "DELETE /list/l?item=c", "POST /trim/list/l?start=1",
                            "POST /pop/zset/z?end=min", "DELETE /zset/z?start=0&stop=0", "DELETE /kv/z"):
                self.assertEqual(call(*removal.split()), (True, "ignored"), removal)

    def test_pending_writes_block_neither_reads_nor_deletes(self):
        with Cluster(regions="eu", partitions=1, memtable_bytes=1 << 20) as cluster, contextlib.ExitStack() as stack:
            cluster.kill("eu")
            disks = [stack.enter_context(SmallDisk(cluster.node_dir(node))) for node in ("eu-2", "eu-3")]
            stack.callback(cluster.kill, "eu")
            cluster.start("eu")
            client = stack.enter_context(Client(cluster.port("eu-1"), timeout=120))
            client.call("SELECT", 1)
            insist(client, "SET", "before", "it")
            for disk in disks:
                disk.fill()
            keys = itertools.count()
            wait_until("the node with room refuses writes", lambda: any(
                "replicas have a full disk" in str(client.call("SET", next(keys), "v" * 200_000)) for _ in range(4)))
            self.assertEqual(insist(client, "GET", "before"), b"it")
            self.assertIn(b"before", insist(client, "KEYS", "*"))
            self.assertEqual(insist(client, "FLUSHDB"), "OK")
            wait_until("writes resume", lambda: client.call("SET", "after", "it") == "OK")


if __name__ == "__main__":
    main()
