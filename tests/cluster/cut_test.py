#!/usr/bin/env python3
"""Links between regions cut during load: both sides go on (G2), and converge after the heal (G3)."""

import json

from cluster import LONG_RUN, Cluster, ClusterTest, main

BACKLOG_KEYS = 40_000 if LONG_RUN else 4_000


class Cut(ClusterTest):
    def test_a_link_is_cut_and_healed_hazard_21_g2(self):
        with Cluster(regions="eu,us") as cluster, cluster.load() as load:
            load.wait(100)
            cluster.cut("eu", "us")
            load.wait(500)
            cluster.heal("eu", "us")
            load.wait(100)
            self.assert_untouched(load.finish(), "eu", "us")

    def test_one_side_of_a_triangle_g3(self):
        with Cluster() as cluster, cluster.load() as load:
            load.wait(100)
            cluster.cut("eu", "us")
            load.wait(300)
            cluster.heal()
            self.assert_untouched(load.finish(), "eu", "us", "ap")

    def test_a_node_dies_and_returns_while_the_link_is_cut(self):
        """The cut is in force for a node that starts meanwhile."""
        with Cluster(regions="eu,us") as cluster:
            cluster.cut("us", "eu")
            cluster.kill("us")
            cluster.start("us")
            cluster.atoll("set", "--region", "eu", "there", "only")
            self.assertEqual(cluster.run("get", "-t", cluster.topology, "--region", "us", "there",
                                         check=False).returncode, 1)
            with cluster.load() as load:
                load.wait(200)
                cluster.kill("eu-1")
                load.wait(100)
                cluster.start("eu-1")
                cluster.heal()
                load.finish()
            self.assertEqual(cluster.atoll("get", "--region", "us", "there"), "only")

    def test_a_region_catches_up_and_answers_hazard_79(self):
        """Every request is answered while the regions exchange their backlogs. tests/bench/catch_up.py measures how
        long the requests wait, and tests/region/streams_room_test.cc checks the bound that keeps this time short."""
        with Cluster(regions="eu,us") as cluster:
            def bench(*options):
                return json.loads(cluster.atoll("bench", "--value-size", "1000", "--keys", str(BACKLOG_KEYS), "--json",
                                                "--warm-up", "0", "--deadline", "240000", *options))["all"]

            cluster.cut("eu", "us")
            for region in ("eu", "us"):
                bench("--region", region, "--mix", "get=1", "--fill", "--requests", "1")
            cluster.heal()
            # The client repeats reads and increments, so not even a leader election makes one of them fail.
            answers = bench("--region", "eu", "--mix", "get=50,incr=50", "--in-flight", "8", "--requests", "500")
            self.assertEqual((answers["done"], answers["rejected"], answers["unknown"]), (500, 0, 0))
            cluster.atoll("digest", "--wait", "240")


if __name__ == "__main__":
    main()
