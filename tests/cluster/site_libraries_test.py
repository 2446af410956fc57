#!/usr/bin/env python3
"""The checks of locks, rate limiters and sessions hold with one client at each site of a stretched cluster."""

import locks_node_test
import locks_test
import npm
import queue_programs_test
from cluster import SharedClusterTest, main


class AtThreeSites:
    sites, nodes = "eu,us,ap", 1


class Locks(AtThreeSites, locks_test.LocksTest):
    pass


class NodeLocks(AtThreeSites, locks_node_test.LocksNodeTest):
    pass


class Programs(AtThreeSites, queue_programs_test.Programs, SharedClusterTest):
    @classmethod
    def prepare(cls):
        cls.ports = [cls.cluster.port(node) for node in ("us-1", "ap-1")]


if __name__ == "__main__":
    with npm.installed("locks_node.mjs") as NodeLocks.folder:
        main()
