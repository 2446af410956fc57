#!/usr/bin/env python3
"""A node is taken away: its clients lose no write, and it ends by itself, now and whenever it is started again."""

import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from cluster import ATOLL, WAIT_SECONDS_MAX, Cluster, ClusterTest, main
from resp_client import Client

LEFT = 6  # the exit code of a node that has left


def take_away(cluster, node):
    """Applies the topology file without this node, and returns it."""
    with open(cluster.topology) as source:
        sections = re.split(r"(?m)^(?=\[)", source.read())
    after = os.path.join(cluster.root, "without.toml")
    with open(after, "w") as target:
        target.writelines(one for one in sections if 'name = "{}"'.format(node) not in one)
    cluster.run("topology", "apply", "-t", cluster.topology, after)
    return after


def count_until_closed(port):
    """Increments a key over one connection, and returns the replies that came before the node closed it."""
    replies = []
    with closing(Client(port)) as client:
        try:
            while True:
                replies.append(client.call("INCR", "counted"))
        except (OSError, EOFError):
            return replies


class Leaving(ClusterTest):
    def run_again(self, cluster, node):
        """As a service manager does, with the file that lies on the machine; returns what the node logged last."""
        done = subprocess.run([os.path.join(os.path.dirname(ATOLL), "atolld"), "--topology", cluster.topology, "--node",
                               node, "--data", cluster.node_dir(node)], stderr=subprocess.PIPE, text=True,
                              timeout=WAIT_SECONDS_MAX)
        self.assertEqual(done.returncode, LEFT, done.stderr)
        return done.stderr.splitlines()[-1]

    def test_clients_notice_nothing(self):
        with Cluster(regions="eu", nodes=4, partitions=32) as cluster, cluster.load() as load:
            load.wait(200)
            with ThreadPoolExecutor() as pool:
                counting = pool.submit(count_until_closed, cluster.base_port + 4)
                after = take_away(cluster, "eu-4")
            replies = counting.result()
            self.assertEqual([reply for reply in replies if not isinstance(reply, int)], [])
            self.assertEqual(cluster.atoll("get", "counted"), str(replies[-1]))
            cluster.atoll("del", "counted")
            load.wait(200)
            self.assert_untouched(load.finish(after), "eu")
            self.assertIn("has left the cluster", self.run_again(cluster, "eu-4"))

    def test_a_dead_node_that_comes_back(self):
        with Cluster(regions="eu", nodes=4, partitions=32) as cluster:
            cluster.kill("eu-4")
            take_away(cluster, "eu-4")
            self.assertIn("has left the cluster", self.run_again(cluster, "eu-4"))
            cluster.wipe("eu-4")
            self.assertIn("has left the cluster", self.run_again(cluster, "eu-4"))


if __name__ == "__main__":
    main()
