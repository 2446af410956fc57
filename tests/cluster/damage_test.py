#!/usr/bin/env python3
"""Bits that flip in a stopped node's files. Started again it never says what is wrong: what does not verify counts as
lost memory and comes back from the others, and every acknowledged write is on all replicas in the end (G1, G3, HAZARDS
17, 30, 38)."""

import os
import random
import re
import subprocess

from cluster import Cluster, ClusterTest, insist, main, wait_until
from resp_client import Client

MARKER = b"value of "  # in every text that the load writes (load.cc)
SEED = 7


def flip(path, offsets):
    draw = random.Random(SEED)
    with open(path, "r+b") as file:
        for offset in offsets:
            file.seek(offset)
            byte = file.read(1)[0]
            file.seek(offset)
            file.write(bytes([byte ^ 1 << draw.randrange(8)]))


def places(path, pattern):
    """Where the pattern ends."""
    with open(path, "rb") as file:
        return [match.end() for match in re.finditer(pattern, file.read())]


def values_in(path):
    """Maps the offsets of the load's padded texts to their names."""
    with open(path, "rb") as file:
        return {match.start(1): match[1] for match in re.finditer(MARKER + rb"([ -~]{1,40}?)\.{8}", file.read())}


def last_segment(cluster, node):
    """The log file that holds the newest records."""
    log = os.path.join(cluster.node_dir(node), "log")
    files = [os.path.join(log, name) for name in os.listdir(log)]
    return max((file for file in files if places(file, MARKER)), key=os.path.getmtime)


def is_refused(port, *words):
    try:
        with Client(port) as client:
            reply = client.call(*words)
    except (EOFError, ConnectionError):
        return False
    assert isinstance(reply, Exception), reply
    return True


class Damage(ClusterTest):
    def count_in_log(self, cluster, node, phrase):
        with open(os.path.join(cluster.node_dir(node), "log.txt"), errors="replace") as log:
            return log.read().count(phrase)

    def test_in_the_synced_part_of_the_log_g1(self):
        with Cluster(regions="eu,us") as cluster, cluster.load() as load:
            load.wait(500)
            cluster.kill("eu-2")
            segment = last_segment(cluster, "eu-2")
            ends = places(segment, MARKER)
            flip(segment, ends[len(ends) // 3::len(ends) // 9])
            cluster.start("eu-2")
            load.wait(200)
            self.assert_untouched(load.finish(), "us")
            self.assertEqual(self.count_in_log(cluster, "eu-2", "standing=lost"), 1)
            self.assertEqual(self.count_in_log(cluster, "eu-2", "memory regained"), 1)

    def test_in_the_last_records_of_the_log_hazard_38(self):
        """To the node itself this looks like a torn tail; the others know how far it had synced. More records than a
        disk that is busy syncs at once: those of the last sync are nobody's loss."""
        with Cluster(regions="eu,us") as cluster, cluster.load() as load:
            load.wait(500)
            cluster.kill("eu-2")
            segment = last_segment(cluster, "eu-2")
            flip(segment, places(segment, MARKER)[-300:])
            cluster.start("eu-2")
            load.wait(200)
            self.assert_untouched(load.finish(), "us")
            self.assertEqual(self.count_in_log(cluster, "eu-2", "standing=lost"), 1)

    def test_a_node_without_replicas_serves_older_values_only_with_consent(self):
        with Cluster(regions="eu", nodes=1, partitions=4) as cluster:
            with Client(cluster.port("eu-1")) as client:
                for version in range(9):
                    insist(client, "SET", "key", MARKER + b"%d" % version)
            cluster.kill("eu-1")
            segment = last_segment(cluster, "eu-1")
            flip(segment, places(segment, MARKER + b"(?=4)"))
            with subprocess.Popen([cluster.program, "dev", "start", "eu-1", "--dir", cluster.dir]):
                wait_until("the node asks for consent", lambda: self.count_in_log(cluster, "eu-1", "forget-disk eu-1"))
                status = cluster.run("status", "-t", cluster.topology, check=False)
                self.assertEqual(status.returncode, 1)
                self.assertIn("atoll node forget-disk eu-1", status.stdout + status.stderr)
                # A node that stays down closes its connections once, after five seconds.
                wait_until("a read fails", lambda: is_refused(cluster.port("eu-1"), "GET", "key"))
                cluster.run("node", "forget-disk", "eu-1", "-t", cluster.topology)
                wait_until("the node is ready", lambda: cluster.status("eu-1")["ready"])
                with Client(cluster.port("eu-1")) as client:
                    self.assertEqual(insist(client, "GET", "key"), MARKER + b"3")

    def test_short_reads_verify_only_their_part_of_a_large_string_hazard_30(self) -> None:
        """An answer beside a damaged chunk proves that the command has not read the whole string."""
        value = random.Random(SEED).randbytes(200_000) + MARKER + bytes(200_000) + b"\1"
        end, keys = 99_999_999_999, (b"plain", b"dated", b"timer")
        answers: list[tuple[str, object]] = [
            ("TYPE", "string"), ("EXISTS", 1), ("STRLEN", len(value)), ("SETNX other", 0),
            ("GETRANGE 60000 139999", value[60_000:140_000]), ("GETRANGE -2 999999", b"\0\1"),
            (f"GETBIT {8 * len(value) - 1}", 1), (f"GETBIT {8 * len(value)}", 0),
            ("BITPOS 1 -99 -1", 8 * len(value) - 1),
            ("BITCOUNT 65000 65999", sum(bin(byte).count("1") for byte in value[65_000:66_000]))]

        def check_answers(client: Client) -> None:
            for key in keys:
                for command, answer in answers + [("EXPIRETIME", -1 if key == b"plain" else end)]:
                    name, *rest = command.split()
                    for way in ([], ["EVAL", "return redis.call(unpack(ARGV))", "1", key]):
                        self.assertEqual(client.call(*way, name, key, *rest), answer, (key, command, way))
            self.assertCountEqual(client.call("KEYS", "*"), keys)

        with Cluster(regions="eu", nodes=1, partitions=4) as cluster:
            with Client(cluster.port("eu-1")) as client:
                for key in keys:
                    insist(client, "SET", key, value, *(["EXAT", end] if key == b"dated" else []))
                insist(client, "EXPIREAT", "timer", end)
                check_answers(client)
                cluster.run("node", "compact", "eu-1", "-t", cluster.topology)
                self.assertEqual(client.call("GETRANGE", "timer", 0, -1), value)
                rows = os.path.join(cluster.node_dir("eu-1"), "rows", "data.mdb")
                flip(rows, places(rows, MARKER))
                check_answers(client)
                self.assertIsInstance(client.call("GETRANGE", "timer", 200_000, 200_020), Exception)
            wait_until("the damage is logged", lambda: self.count_in_log(cluster, "eu-1", "a damaged row was found"))

    def test_in_values_that_are_written_once_hazard_17_hazard_30(self):
        """Only the values of earlier checkpoints are damaged. A newer value may be a pending write in its partition's
        state, and a node with a damaged state refuses to start."""
        with Cluster(regions="eu,us", memtable_bytes=1 << 20) as cluster, cluster.load("us", "eu,bytes=2000") as load:
            def pass_checkpoints(count):
                goal = cluster.status("eu-2")["checkpoints"] + count
                while cluster.status("eu-2")["checkpoints"] < goal:
                    load.wait(100)

            rows = os.path.join(cluster.node_dir("eu-2"), "rows", "data.mdb")
            pass_checkpoints(2)
            earlier = set(values_in(rows).values())
            pass_checkpoints(3)
            cluster.kill("eu-2")
            found = [at for at, name in values_in(rows).items() if name in earlier]
            flip(rows, random.Random(SEED).sample(found, min(100, len(found))))
            cluster.start("eu-2")
            load.wait(200)
            self.assert_untouched(load.finish(), "us")
            self.assertGreater(self.count_in_log(cluster, "eu-2", "a damaged row was found"), 0)


if __name__ == "__main__":
    main()
