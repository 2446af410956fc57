#!/usr/bin/env python3
"""Restored keys replicate to a region of release 0.3.0, and the commands name the nodes that are too old for them.

upgrade_test.py says where the release comes from."""

import os

from backups import BackupTest, content, every_kind, write
from cluster import ATOLL, Cluster, main
from upgrade_test import released_atoll


class OldRegion(BackupTest):
    def test_restored_keys_replicate_to_old_nodes(self):
        with Cluster(regions="eu,us", nodes=1, program=released_atoll()) as cluster:
            folder = os.path.join(cluster.root, "backups")
            write(cluster, every_kind(1500), "us-1")
            cluster.cut("eu", "us")
            for region in cluster.regions:
                write(cluster, [("SET", "siblings", region), ("INCRBY", "counter", 1)], region + "-1")
            cluster.heal()
            cluster.program = ATOLL
            cluster.kill("eu")
            cluster.start("eu")
            cluster.atoll("digest", "--wait", "80")
            expected = content(cluster, "us-1")
            self.atoll(cluster, "backup", "--to", folder, "--region", "eu")
            for words in (["backup", "--to", folder], ["restore", folder], ["export"], ["import", "-"]):
                self.assertIn("without online backups (us-1)", self.refusal(cluster, *words, "--region", "us"))
            write(cluster, [("FLUSHALL",), ("INCRBY", "counter", 3)], "us-1")
            cluster.atoll("digest", "--wait", "80")
            self.assertTrue(self.result(cluster, "restore", folder, "--region", "eu", "--yes")["replicated"])
            self.assert_same(content(cluster, "us-1"), {**expected, (0, b"counter"): (-1, [b"1005"])})
            cluster.atoll("digest", "--wait", "80")

    def test_the_old_nodes_of_a_mixed_region_are_named_before_any_write(self):
        with Cluster(regions="eu", program=released_atoll()) as cluster:
            cluster.program = ATOLL
            cluster.kill("eu-2")
            cluster.start("eu-2")
            feed = b"".join(b'{"key":"%d","value":"1"}\n' % n for n in range(100))
            for words in (["export"], ["import", "-"]):
                self.assertIn("without online backups (eu-1, eu-3)", self.refusal(cluster, *words, feed=feed))
            self.assertEqual(cluster.atoll("keys"), "")


if __name__ == "__main__":
    main()
