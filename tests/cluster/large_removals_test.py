#!/usr/bin/env python3
"""Keys are deleted, overwritten and trimmed on both sides of the real limit of one update."""

import contextlib
import os
import sys
import unittest

from ports import free_ports
from resp_client import Client

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "bench"))
from command_costs import BATCH, Bench, adding, read_cases  # noqa: E402
from servers import atoll  # noqa: E402


class OneNode(unittest.TestCase):
    def setUp(self) -> None:
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        ports = stack.enter_context(contextlib.closing(free_ports()))
        self.node = stack.enter_context(atoll(os.path.dirname(os.environ["ATOLL"]), ["eu"], 1, ports.base))
        self.bench = Bench(self.node, stack.enter_context(Client(self.node.port, timeout=600)), [])
        self.call = self.bench.call


class Cases(OneNode):
    def test_each_data_command_has_a_case_in_the_benchmark(self) -> None:
        self.assertEqual(self.bench.missing(list(read_cases())), [])


class FullSize(OneNode):
    def fill(self, kind: str, size: int) -> None:
        for first in range(0, size, BATCH):
            self.call(*adding(kind, "key", range(first, first + BATCH)))

    def test_a_sorted_set_of_counters_is_overwritten(self) -> None:
        self.fill("ranking", 302_000)
        self.assertEqual(self.call("SET", "key", "value"), "OK")
        self.assertEqual(self.call("GET", "key"), b"value")

    def test_a_hash_of_counters_is_flushed(self) -> None:
        self.fill("counters", 1_002_000)
        self.assertEqual(self.call("FLUSHALL"), "OK")
        self.assertEqual(self.call("SET", "key", "value", "NX"), "OK")

    def test_a_list_is_trimmed(self) -> None:
        self.fill("list", 1_002_000)
        self.assertEqual(self.call("LTRIM", "key", -1, -1), "OK")
        self.assertEqual(self.call("LRANGE", "key", 0, -1), [b"1001999"])


if __name__ == "__main__":
    unittest.main()
