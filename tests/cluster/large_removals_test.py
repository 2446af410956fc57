#!/usr/bin/env python3
"""Keys that exceed one update are deleted, overwritten and trimmed, while the node serves another client.

ITEMS in the environment changes the size of the keys."""

import contextlib
import os
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ports import free_ports
from resp_client import Client

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "bench"))
from command_costs import BATCH, Bench, adding, read_cases  # noqa: E402
from servers import atoll  # noqa: E402

ITEMS = int(os.environ.get("ITEMS", 1_120_000))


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
        for first in range(1, size, BATCH):
            self.call(*adding(kind, "key", range(first, first + BATCH)))

    def fill_list(self, *items: str) -> None:
        """Lets the node repeat the items, which is much faster than sending them."""
        script = "local all = {} for i = 1, 4000 do all[i] = ARGV[1 + i % #ARGV] end "
        for _ in range(ITEMS // 4000):
            self.call("EVAL", script + "redis.call('RPUSH', KEYS[1], unpack(all))", 1, "key", *items)

    def cpu_seconds(self) -> float:
        return int(self.bench.meter.words(self.bench.meter.loop, "schedstat")[0]) / 1e9

    def remove(self, *words: Any) -> Any:
        """Returns the reply to the command, and reports the most CPU time that another client has waited for."""
        def remove_and_merge() -> Any:
            reply = self.call(*words)
            self.call("EXISTS", "key")
            return reply

        with Client(self.node.port, timeout=600) as other, ThreadPoolExecutor() as pool:
            times = [self.cpu_seconds()]
            removal = pool.submit(remove_and_merge)
            while not removal.done():
                time.sleep(0.01)
                self.assertEqual(other.call("PING"), "PONG")
                times.append(self.cpu_seconds())
        longest = max((after - before for before, after in zip(times, times[1:])), default=0)
        print(*words, f"took {times[-1] - times[0]:.1f} CPU seconds, and at most {longest:.2f} at once", flush=True)
        return removal.result()

    def test_a_sorted_set_of_counters_is_overwritten(self) -> None:
        self.fill("ranking", min(ITEMS, 302_000))
        self.assertEqual(self.remove("SET", "key", "value"), "OK")
        self.assertEqual(self.call("GET", "key"), b"value")

    def test_a_hash_of_counters_is_flushed(self) -> None:
        self.fill("counters", ITEMS)
        self.assertEqual(self.remove("FLUSHALL"), "OK")
        self.assertEqual(self.remove("SET", "key", "value", "NX"), "OK")

    def test_a_list_is_trimmed(self) -> None:
        self.fill_list("old")
        self.call("RPUSH", "key", "new")
        self.assertEqual(self.remove("LTRIM", "key", ITEMS, -1), "OK")
        self.assertEqual(self.call("LRANGE", "key", 0, -1), [b"new"])

    def test_every_second_item_is_removed(self) -> None:
        self.fill_list("even", "odd")
        self.assertEqual(self.remove("LREM", "key", 0, "odd"), ITEMS // 2)
        self.assertEqual(self.call("LLEN", "key"), ITEMS // 2)

    def test_an_addition_trims_a_stream(self) -> None:
        self.fill("stream", min(ITEMS, 120_000))
        self.remove("XADD", "key", "MAXLEN", 2, "*", "field", "value")
        self.assertEqual(self.call("XLEN", "key"), 2)


if __name__ == "__main__":
    unittest.main()
