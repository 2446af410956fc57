#!/usr/bin/env python3
"""An operator gets the disk space of deleted keys back, while the node serves."""

import json
import os
import resource
import subprocess
from pathlib import Path

from cluster import ATOLL, Cluster, ClusterTest, insist, main
from resp_client import Client

KEYS, VALUE = 40, b"v" * 500_000


class Compaction(ClusterTest):
    def test_g1_the_file_shrinks_and_no_write_is_lost(self) -> None:
        with Cluster(regions="eu", nodes=1, partitions=16) as cluster:
            compact = ["node", "compact", "eu-1", "-t", cluster.topology]
            rows = os.path.join(cluster.node_dir("eu-1"), "rows")
            with Client(cluster.port("eu-1")) as client:
                for key in range(KEYS):
                    insist(client, "SET", key, VALUE)
                self.assertGreater(json.loads(cluster.run(*compact, "--json").stdout)["bytes_after"], KEYS * len(VALUE))
                self.assertEqual(client.call("DEL", *range(1, KEYS)), KEYS - 1)

                with open(os.path.join(rows, "compacting"), "w"):  # This file is in the way of the copy.
                    refused = cluster.run(*compact, check=False)
                self.assertEqual(refused.returncode, 1)
                self.assertIn("eu-1 keeps its data file", refused.stderr)
                self.assertIn("the last compaction of eu-1 has failed", cluster.atoll("status"))
                self.assertGreater(cluster.status("eu-1")["reclaimable_bytes"], (KEYS - 2) * len(VALUE))
                self.assertIn("would free about", cluster.run(*compact, "--dry-run").stdout)

                commands, count = [subprocess.Popen([ATOLL, *compact]) for _ in range(2)], 0
                while any(command.poll() is None for command in commands):
                    count += 1
                    self.assertEqual(client.call("INCR", "counter"), count)
                self.assertEqual([command.returncode for command in commands], [0, 0])
            self.assertLess(os.path.getsize(os.path.join(rows, "data.mdb")), 4 * len(VALUE))
            self.assertEqual(sorted(os.listdir(rows)), ["data.mdb", "lock.mdb"])
            self.assertNotIn("compact", cluster.atoll("status"))
            self.assertIn("No compaction is running", cluster.run(*compact, "--cancel").stdout)

            cluster.kill("eu-1")
            cluster.start("eu-1")
            with Client(cluster.port("eu-1")) as client:
                self.assertEqual(insist(client, "MGET", 0, 1, "counter"), [VALUE, None, b"%d" % count])

    def test_the_address_space_need_not_hold_two_maps_of_the_usual_size(self) -> None:
        """An arm64 kernel with addresses of 39 bits leaves about 400 GiB to a process."""
        with Cluster(regions="eu", nodes=1, partitions=16) as cluster, Client(cluster.port("eu-1")) as client:
            pid = cluster.processes()["eu-1"]["pid"]
            mapped = int(Path(f"/proc/{pid}/statm").read_text().split()[0]) * resource.getpagesize()
            limit = mapped + (100 << 30)
            resource.prlimit(pid, resource.RLIMIT_AS, (limit, limit))
            insist(client, "SET", "key", VALUE)
            cluster.run("node", "compact", "eu-1", "-t", cluster.topology)
            self.assertEqual(insist(client, "GET", "key"), VALUE)


if __name__ == "__main__":
    main()
