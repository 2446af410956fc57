#!/usr/bin/env python3
"""What people get a cluster into while they change it, and the way out of each state (docs/operations/nodes.md)."""

import os
import re
import subprocess

from cluster import ATOLL, WAIT_SECONDS_MAX, Cluster, ClusterTest, main, wait_until
from newcomer import Newcomer


class WaysOut(ClusterTest):
    def apply(self, cluster, *words, check=True):
        return cluster.run("topology", "apply", "-t", cluster.topology, *words, check=check)

    def status(self, cluster):
        """Also where somebody does not answer."""
        return cluster.atoll("status", check=False)

    def wait_until_begun(self, cluster, change):
        """Nodes move partitions at a fixed rate, so a very slow machine may not look before the change is over."""
        wait_until("the change has begun",
                   lambda: "partitions are on their way" in self.status(cluster) or change.poll() is not None)

    def wait_for_vote(self, cluster, node):
        wait_until(node + " has a vote", lambda: cluster.status(node).get("standing") == "vote")

    def test_every_copy_is_wanted_and_one_machine_is_dead(self):
        with Cluster(regions="eu", nodes=3, partitions=64) as cluster:
            every = os.path.join(cluster.root, "every.toml")
            with open(cluster.topology) as source, open(every, "w") as target:
                target.write(re.sub(r"(?m)^r = 2", "r = 1", re.sub(r"(?m)^w = 2", "w = 3", source.read())))
            self.apply(cluster, every)
            cluster.atoll("set", "before", "1")
            cluster.kill("eu-3")
            self.assertIn("take no writes, which need w = 3", cluster.run("status", "-t", every, check=False).stdout)
            outdated = self.apply(cluster, cluster.topology, check=False)
            self.assertIn("would take back changes that -t does not have (r of region eu, w of region eu)",
                          outdated.stderr)
            refused = cluster.run("topology", "apply", "-t", every, cluster.topology, check=False)
            self.assertIn("would wait without end for eu-3", refused.stderr)
            answers = cluster.run("topology", "apply", "-t", every, cluster.topology, "--dead", "eu-1", check=False)
            self.assertIn("eu-1: it answers", answers.stderr)
            with subprocess.Popen([ATOLL, "topology", "apply", "-t", every, cluster.topology, "--dead",
                                   "eu-3"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as change:
                self.wait_until_begun(cluster, change)
                cluster.start("eu-3")  # somebody did not know
                self.wait_for_vote(cluster, "eu-3")
                self.assertEqual(change.wait(timeout=WAIT_SECONDS_MAX), 0)
            cluster.atoll("set", "after", "2")
            self.assertEqual(cluster.atoll("get", "before"), "1")
            cluster.kill("eu-1")
            self.assertEqual(cluster.atoll("get", "after"), "2")

    def test_a_second_machine_dies_while_the_first_is_replaced(self):
        with Cluster(regions="eu", nodes=4, partitions=64) as cluster, Newcomer(cluster, 5) as fifth:
            fifth.leave_out("eu-1")
            fifth.start()
            wait_until("eu-5 waits for its file", lambda: "The nodes will take this file: " in fifth.plan())
            cluster.atoll("set", "before", "1")
            with subprocess.Popen([ATOLL, "topology", "apply", "-t", cluster.topology, fifth.file],
                                  stderr=subprocess.PIPE, text=True) as first:
                self.wait_until_begun(cluster, first)
                cluster.kill("eu-4")
                wait_until("eu-4 is waited for", lambda: "eu-4 does not answer" in self.status(cluster))
                resumed = fifth.topology("apply", "--resume", "--dead", "eu-4", check=False)
                if resumed.returncode != 0:  # The first command can complete the change at the same moment.
                    self.assertIn("have begun to agree on another file", resumed.stderr)
                self.assertEqual(first.wait(timeout=WAIT_SECONDS_MAX), 0)
            fifth.leave_out("eu-4")
            fifth.topology("apply", fifth.file)
            self.assertEqual(cluster.run("get", "-t", fifth.file, "before").stdout.strip(), "1")

    def test_a_node_comes_while_a_region_is_dead(self):
        with Cluster(regions="eu,us,ap", nodes=3, partitions=16) as cluster, Newcomer(cluster) as fourth:
            cluster.kill("ap")
            fourth.start()
            wait_until("eu-4 waits for its file", lambda: "The nodes will take this file: " in fourth.plan())
            fourth.topology("apply", fourth.file)
            cluster.start("ap")
            self.wait_for_vote(cluster, "ap-1")
            wait_until("ap-1 knows the file", lambda: cluster.status("ap-1")["file_number"] == 2)


if __name__ == "__main__":
    main()
