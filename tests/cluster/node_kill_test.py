#!/usr/bin/env python3
"""kill -9 of single nodes during load: every acknowledged write is on every node afterwards (G1, G3, G4)."""

from cluster import LONG_RUN, Cluster, ClusterTest, long_only, main


class NodeKill(ClusterTest):
    def test_each_role_hazard_7_hazard_20_g1_g2(self):
        """Four nodes, N=3: the node that dies coordinates some keys, is a replica of others, and only forwards the
        rest. No client sees an error, because the library inquires about the writes that the kill has met."""
        coordinator, replica, without = ("eu,{}=eu-1".format(role) for role in ("coordinator", "replica", "without"))
        forwarded = without + ",via=eu-1"
        with Cluster(regions="eu,us", nodes=4) as cluster:
            with cluster.load("us", coordinator, replica, without, forwarded, placed=True) as load:
                load.wait(200)
                load.hurry(coordinator, forwarded)  # The kill meets their writes, however late it comes.
                cluster.kill("eu-1")
                load.wait(200, "us", coordinator, replica, without)
                cluster.start("eu-1")
                load.wait(200)
                result = load.finish()
        self.assert_untouched(result, "us", coordinator, replica, without)
        # This load may use only eu-1, so its requests time out if a busy machine restarts that node slowly.
        self.assertGreater(result["loads"][forwarded]["done"], 0)
        for reason in result["loads"][forwarded]["reasons"]:
            self.assertRegex(reason, "timed out.* eu-1 ")

    @long_only
    def test_one_node_in_every_region_at_once(self):
        with Cluster() as cluster, cluster.load() as load:
            load.wait(100)
            for node in ("eu-1", "us-2", "ap-3"):
                cluster.kill(node)
            load.wait(200)
            for node in ("eu-1", "us-2", "ap-3"):
                cluster.start(node)
            load.wait(100)
            load.finish()

    def test_the_same_node_again_and_again(self):
        with Cluster(regions="eu,us") as cluster, cluster.load() as load:
            for _ in range(5 if LONG_RUN else 2):
                load.wait(100, "eu")
                cluster.kill("eu-2")
                cluster.start("eu-2")
            load.wait(100)
            self.assert_untouched(load.finish(), "us")


if __name__ == "__main__":
    main()
