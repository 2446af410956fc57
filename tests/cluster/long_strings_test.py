#!/usr/bin/env python3
"""Copies of long strings need bounded memory, and BITOP lets the node serve other clients."""

import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Iterable

from backups import pipeline
from cluster import LONG_RUN, Cluster, ClusterTest, insist, long_only, main, wait_until
from large_copies_test import loop_seconds_of, memory_of
from resp_client import Client
from string_races import await_cleanup, stored_pieces

MIB = 1 << 20


class LongStrings(ClusterTest):
    def start(self, nodes: int = 1, regions: str = "eu") -> None:
        self.cluster = self.enterContext(Cluster(regions=regions, nodes=nodes))
        wait_until("the nodes agree on their format",
                   lambda: all(one["data_format"] == one["data_format_max"]
                               for one in self.cluster.statuses().values()))
        self.clients = [self.connect(name) for name in self.cluster.names()]
        self.client = self.clients[0]
        self.pids = [int(one.call("INFO", "server").split(b"process_id:")[1].split()[0]) for one in self.clients]

    def connect(self, node: str = "eu-1") -> Any:
        client = self.enterContext(Client(self.cluster.port(node), timeout=300))
        insist(client, "DBSIZE")
        return client

    def set_bits(self, key: str, bits: Iterable[int]) -> None:
        words = [word for bit in bits for word in ("SET", "u1", bit, 1)]
        pipeline(self.client, [["BITFIELD", key, *words[at:at + 8000]] for at in range(0, len(words), 8000)])

    def assert_bits(self, key: str, bits: set[int]) -> None:
        self.assertEqual(insist(self.client, "BITCOUNT", key), len(bits))
        found = self.client.call("BITFIELD_RO", key, *(word for bit in bits for word in ("GET", "u1", bit)))
        self.assertEqual(sum(found), len(bits))

    def check_memory_of_copies(self, nodes: int) -> None:
        self.start(nodes)
        size, last = 120 if LONG_RUN else 64, b""
        for _ in range(size):
            last = os.urandom(MIB)
            pipeline(self.client, [["APPEND", "{log}", last]])

        def run(command: str, database: int, key: str) -> None:
            pipeline(self.client, [command.split()])
            for client in self.clients:
                client.call("SELECT", database)
                self.assertTrue(insist(client, "GETRANGE", key, (size - 1) * MIB, -1) == last)

        cases = [("RENAME {log} {log}.1", 0, "{log}.1"), ("COPY {log}.1 copy", 0, "copy"), ("MOVE copy 1", 1, "copy")]
        for case in cases if LONG_RUN else cases[:1]:
            before, rise = [memory_of(pid) for pid in self.pids], 0
            with ThreadPoolExecutor(1) as pool:
                running = pool.submit(run, *case)
                while not running.done():
                    rise = max(rise, *(memory_of(pid) - start for pid, start in zip(self.pids, before)))
                    time.sleep(0.01)
                running.result()
            self.assertLessEqual(rise // MIB, 2 * size + 64, case)

    def test_a_log_is_rotated_and_the_node_needs_twice_its_size(self) -> None:
        self.check_memory_of_copies(1)

    @long_only
    def test_a_log_is_rotated_and_each_replica_needs_twice_its_size(self) -> None:
        self.check_memory_of_copies(3)

    @long_only
    def test_a_log_takes_appends_while_its_changes_are_folded(self) -> None:
        self.start(3, "eu,us")
        work = [sum(map(loop_seconds_of, self.pids))]
        for _ in range(150):
            pipeline(self.client, [["APPEND", "log", os.urandom(MIB)]])
            work.append(sum(map(loop_seconds_of, self.pids)))
        self.assertLess(max(b - a for a, b in zip(work, work[1:])) / (work[-1] - work[0]), 0.1)
        await_cleanup(self.cluster, ["log"])

    def test_the_largest_value_moves_to_another_database(self) -> None:
        self.start()
        replies = pipeline(self.client, [["SET", "k", bytes(16 * MIB)], ["MOVE", "k", 1], ["SELECT", 1],
                                         ["STRLEN", "k"]])
        self.assertEqual(replies[-1], 16 * MIB)

    def test_a_long_whole_value_is_copied_in_pieces(self) -> None:
        self.start(3)
        value = bytes(MIB) + os.urandom(4 * MIB + 1) + bytes(4 * MIB)
        script = ["EVAL", "return redis.call('COPY', KEYS[1], KEYS[2])", 2, "{k}", "{k}script"]
        pipeline(self.client, [["SET", "{k}", value, "EXAT", 1 << 33], ["SADD", "copy", "m"],
                               ["COPY", "{k}", "copy", "REPLACE"], script, ["RENAME", "{k}", "{k}renamed"]])
        for key in "copy", "{k}script", "{k}renamed":
            self.assertTrue(self.client.call("GET", key) == value, key)
            self.assertEqual(self.client.call("EXPIRETIME", key), 1 << 33)
            self.assertTrue(stored_pieces(self.cluster, key))

    def test_sparse_bitmaps_are_combined_and_the_node_answers_meanwhile(self) -> None:
        self.start()
        bits, other = set(random.Random(1).sample(range(1 << 32), 60_000)), self.connect()
        self.set_bits("{a}", bits)
        for key, absent in ("{a}union", 0), ("union", 0), ("year", 365):
            # The event loop's processor time measures its work, however busy the machine is.
            work = [loop_seconds_of(self.pids[0])]
            with ThreadPoolExecutor(1) as pool:
                running = pool.submit(self.client.call, "BITOP", "OR", key, "{a}", *range(absent))
                while not running.done():
                    other.call("PING")
                    work.append(loop_seconds_of(self.pids[0]))
                self.assertEqual(running.result(), max(bits) // 8 + 1)
            self.assertLess(max(b - a for a, b in zip(work, work[1:])) / (work[-1] - work[0]), 0.4, key)
            self.assert_bits(key, bits)

    def test_bitmaps_of_many_portions_combine_like_sets(self) -> None:
        self.start()
        places = random.Random(1).sample(range(1 << 32), 7000)
        a, b = set(places[:6000]), set(places[1000:])
        self.set_bits("{t}a", a)
        self.set_bits("{t}b", b)
        pipeline(self.client, [["SADD", "d", "m"], ["EXPIRE", "d", 600], ["SADD", "set", "m"], ["SET", "one", b"\x80"]])
        script = ["EVAL", "return redis.call('BITOP', 'XOR', unpack(KEYS))", 3, "{t}d", "{t}a", "{t}b"]
        cases: list[tuple[Any, str, set[int]]] = [
            ([["BITOP", "AND", "d", "{t}a", "{t}b"]], "d", a & b),
            ([["BITOP", "XOR", "d", "d", "{t}a", "one"]], "d", a - b | {0}),
            ([["BITOP", "OR", "d", "{t}b", *range(300)]], "d", b),
            ([["MULTI"], ["BITOP", "OR", "d", "{t}a", "{t}b"], ["SETBIT", "d", 3, 1], ["EXEC"]], "d", a | b | {3}),
            ([script], "{t}d", a ^ b)]
        for commands, key, expected in cases:
            pipeline(self.client, commands)
            self.assert_bits(key, expected)
        self.assertRegex(str(self.client.call("BITOP", "OR", "d", "{t}a", "set")), "^WRONGTYPE Operation against")
        self.assertRegex(str(self.client.call("BITOP", "NOT", "d", "{t}a")), "^TOOLARGE")
        self.assertEqual(pipeline(self.client, [["BITCOUNT", "d"], ["TTL", "d"]]), [7001, -1])
        inverted = pipeline(self.client, [["SETBIT", "e", 40_000_007, 1], ["BITOP", "NOT", "d", "e"],
                                          ["BITCOUNT", "d"]])
        self.assertEqual(inverted[1:], [5_000_001, 40_000_007])

    def test_two_sources_change_together_and_bitop_never_sees_them_differ(self) -> None:
        self.start(3)
        writer = self.connect()
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(pipeline, self.client, [["BITOP", "XOR", "d", "a", "b"], ["BITCOUNT", "d"]] * 100)
            while not running.done():
                pipeline(writer, [["MULTI"], ["INCR", "a"], ["INCR", "b"], ["DEL", "d"], ["EXEC"]])
            self.assertEqual(set(running.result()[1::2]), {0})

    def test_a_source_changes_meanwhile_and_bitop_reads_one_state(self) -> None:
        self.start(3)
        self.set_bits("source", range(1 << 16, 1 << 28, 1 << 16))
        writer, ends = self.connect(), (0, 1 << 28)
        combine = [["BITOP", "OR", "d", "source"], ["BITFIELD_RO", "d", "GET", "u32", ends[0], "GET", "u32", ends[1]]]
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(pipeline, self.client, combine * 5)
            while not running.done():
                pipeline(writer, [["BITFIELD", "source", "INCRBY", "u32", ends[0], 1, "INCRBY", "u32", ends[1], 1]])
            for first, last in running.result()[1::2]:
                self.assertEqual(first, last)

    def test_a_node_runs_out_of_snapshots_and_bitop_stays_exact(self) -> None:
        self.start()
        bits = set(range(0, 1 << 26, 1 << 14))
        self.set_bits("source", bits)
        pipeline(self.client, [["SETBIT", "one", 1, 1], ["SADD", "set", *range(5000)]])
        # Each refused command leaves the snapshot of the set behind.
        for _ in range(70):
            self.assertRegex(str(self.client.call("BITOP", "OR", "d", "d", "set")), "^WRONGTYPE")
        pipeline(self.client, [["BITOP", "XOR", "d", "one", "source"]])
        self.assert_bits("d", bits | {1})


if __name__ == "__main__":
    main()
