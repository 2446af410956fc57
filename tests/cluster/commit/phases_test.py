#!/usr/bin/env python3
"""The phases of a commit across groups (rule 108). The tests stop a phase by holding the syncs of a node's log."""

import contextlib
import json
import os
import re
import urllib.request
from pathlib import Path
from typing import Iterator
from unittest import mock

from executing import begin

from cluster import ClusterTest, insist, main, timed_out, wait_until
from installation import Installation
from resp_client import Client

SLOW_DISK = os.environ.get("SLOW_DISK", "build/tests/cluster/libslow_disk.so")
NODES, PARTITIONS = ("eu-1", "eu-2"), 16
UNDECIDED = r"transaction \d+ has kept keys of partition {} locked at eu-1 for \d+ s, .* decision of partition {}\b"


class Phases(ClusterTest):
    """Each partition has one replica, so no election takes a partition away from a held node. The region has two
    nodes, because a single node may sync its log in the event loop, where the tests do not hold the sync."""

    def setUp(self) -> None:
        self.site = self.enterContext(Installation())
        self.file = self.site.topology("topology.toml", *NODES)
        os.mkdir(self.site.path("holds"))
        self.enterContext(mock.patch.dict(os.environ, {
            "LD_PRELOAD": os.path.abspath(SLOW_DISK), "ATOLL_HELD_SYNCS": self.site.path("holds"),
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}))
        for node in NODES:
            self.site.start(node, self.file)
        self.site.wait_until_ready(*NODES)
        wait_until("all partitions serve", lambda: self.site.call("eu-1", "DBSIZE") == 0)

    def connect(self) -> Client:
        return self.enterContext(Client(self.site.port("eu-1")))

    @contextlib.contextmanager
    def held_log(self, node: str) -> Iterator[None]:
        hold = Path(self.site.path("holds", node + ".log"))
        hold.touch()
        try:
            yield
        finally:
            hold.unlink()

    def uncommitted_updates(self, node: str) -> int:
        with urllib.request.urlopen(f"http://127.0.0.1:{self.site.port(node, 'http')}/metrics") as page:
            return int(re.findall(rb"\natoll_unsettled_entries (\d+)", page.read())[0])

    def key_at(self, node: str) -> tuple[str, int]:
        """Returns a key that the node stores, and the key's partition."""
        for key in map(str, range(100)):
            report = json.loads(self.site.atoll("inspect", key, "--json", "-t", self.file).stdout)
            if report["replicas"][0]["node"] == node:
                return key, report["partition"]
        self.fail(f"found no key at {node}")

    def status(self) -> str:
        return " ".join(self.site.atoll("status", "-t", self.file, check=False).stdout.split())

    def test_all_partitions_prepare_without_waiting_for_each_other(self) -> None:
        client, keys = self.connect(), [f"user:{number}" for number in range(500)]
        with self.held_log("eu-1"), self.held_log("eu-2"):
            begin(client, [words for key in keys for words in (["HSET", key, "name", key], ["EXPIRE", key, 6000])])
            wait_until("all partitions but one have prepared",
                       lambda: sum(map(self.uncommitted_updates, NODES)) >= PARTITIONS - 1)
        reply = client.read()
        has_timed_out = str(reply).startswith("EXECABORT nothing was done")
        if not has_timed_out:
            self.assertEqual(reply, [1] * 2 * len(keys))
        wait_until("no record is left", lambda: client.call("DBSIZE") == (0 if has_timed_out else len(keys)))

    def test_the_status_names_an_undecided_transaction_until_its_decider_returns(self) -> None:
        (prepared, partition), (deciding, deciding_partition) = self.key_at("eu-1"), self.key_at("eu-2")
        sentence = UNDECIDED.format(partition, deciding_partition)
        writer, reader, large = self.connect(), self.connect(), b"new" * 1000  # The largest update decides.
        self.assertEqual(reader.call("MSET", prepared, "old", deciding, "old"), "OK")
        with self.held_log("eu-2"):
            begin(writer, [["SET", prepared, "new"], ["SET", deciding, large]])
            wait_until("the status names the transaction", lambda: re.search(sentence, self.status()))
            self.site.kill("eu-2")
        self.assertRegex(str(writer.read()), "UNKNOWN")
        self.site.start("eu-1", self.file)
        wait_until("the restarted node names the transaction", lambda: re.search(sentence, self.status()))
        reader = self.connect()
        reader.send("GET", prepared)  # This read has to wait for the decision.
        self.site.start("eu-2", self.file)
        value = reader.read()
        if timed_out(value):
            value = insist(reader, "GET", prepared)
        self.assertIn([value, insist(reader, "GET", deciding)], ([b"old", b"old"], [b"new", large]))
        self.assertNotIn("waits for the decision", self.status())


if __name__ == "__main__":
    main()
