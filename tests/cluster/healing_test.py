#!/usr/bin/env python3
"""A region with five nodes replaces a dead node's replicas by itself, and operators take nodes out and hold them."""

import contextlib
import json
import os
import re
import subprocess
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster, ClusterTest, long_only, main, wait_until
from resp_client import Client, Error
from upgrade_test import released_atoll

HTTP_PORT_OFFSET = 1000


class Healing(ClusterTest):
    def set_out_after(self, seconds):
        path = os.path.join(self.cluster.dir, "atolld.toml")
        with open(path) as file:
            text = file.read()
        self.assertIn("\nout_after_s = 600\n", text)
        with open(path, "w") as file:
            file.write(text.replace("= 600", "= {}".format(seconds)))
        self.cluster.kill("eu")
        self.cluster.dev("up")

    def node(self, *args, check=True):
        return self.cluster.run("node", *args, "-t", self.cluster.topology, check=check)

    def status_text(self):
        return self.cluster.atoll("status", check=False)

    def metrics(self, node="eu-1"):
        url = "http://127.0.0.1:{}/metrics".format(self.cluster.port(node) + HTTP_PORT_OFFSET)
        with urllib.request.urlopen(url) as answer:
            return answer.read().decode()

    def wait_for_ring(self, out, running):
        """Until these nodes are out, no change is under way, and every partition has three replicas that run."""
        partitions = int(re.search(r"([0-9]+) partitions", self.cluster.run("topology", "check",
                                                                            self.cluster.topology).stdout).group(1))

        def is_there():
            found = self.cluster.statuses(*running)
            return all(set(found[node]["nodes_out"]) == set(out) and not found[node]["file_moves"]
                       for node in running) and sum(found[node]["partitions"] for node in running) == 3 * partitions

        wait_until("{} are out, and all partitions have three replicas".format(out), is_there)

    def write_everywhere(self, value):
        with Client(self.cluster.port("eu-1")) as client:
            for key in range(600):
                wait_until("key {} is written".format(key),
                           lambda: not isinstance(client.call("SET", "probe:{}".format(key), value), Error))


class Stewards(Healing):
    def kill_twice(self, out_after_s):
        with Cluster(regions="eu", nodes=5, partitions=16) as self.cluster:
            self.set_out_after(out_after_s)
            names = self.cluster.names()
            with self.cluster.load() as load:
                load.wait(200)
                self.cluster.kill("eu-5")
                began = time.monotonic()
                self.wait_for_ring(["eu-5"], names[:4])
                print("three replicas {:.0f} s after the kill".format(time.monotonic() - began), flush=True)
                self.assertIn("eu-5 was taken out of the ring because it was down", self.status_text())
                self.assertIn("\natoll_nodes_out 1", self.metrics())

                self.cluster.kill("eu-4")
                self.write_everywhere("after two kills")
                wait_until("the steward says why it waits",
                           lambda: 'atoll_healing_waits{reason="too_many_out"} 1' in self.metrics())
                self.assertIn("eu-4 is down, but stays in the ring: more than a third", self.status_text())
                self.assertNotIn("take no writes", self.status_text())

                self.cluster.start("eu-4")
                self.cluster.start("eu-5")
                self.wait_for_ring([], names)
                load.wait(200)
                load.finish()
            with open(os.path.join(self.cluster.node_dir("eu-2"), "log.txt")) as log:
                self.assertRegex(log.read(), r"(?s)a node goes out of the ring.*eu-5.*a node comes back into the ring")

    def test_two_nodes_die_and_return_under_load(self):
        self.kill_twice(10 if "ATOLL_CLUSTER_LONG" in os.environ else 2)


class Operators(Healing):
    def test_a_node_is_taken_out_held_and_brought_back(self):
        with Cluster(regions="eu", nodes=4, partitions=8) as self.cluster:
            wait_until("all nodes know the format", lambda: self.cluster.status("eu-1")["data_format"] >= 6)
            self.assertIn("did you mean eu-4?", self.node("out", "eu-44", check=False).stderr)
            self.assertIn("would have 2 nodes for n = 3", self.node("out", "eu-3", "eu-4", check=False).stderr)
            self.assertEqual(self.node("hold", "eu-4", "--for", "soon", check=False).returncode, 2)
            self.cluster.atoll("set", "a", "1")
            self.assertIn("eu-4 is out of the ring", self.node("out", "eu-4").stdout)
            self.assertEqual(self.cluster.status("eu-4")["partitions"], 0)
            self.assertEqual(self.cluster.atoll("get", "--node", "eu-4", "a"), "1")
            for key in "abcdef":  # The client's ring still has eu-4.
                self.cluster.atoll("set", key, "1")
                wait_until("a replica answers", lambda: self.cluster.atoll("get", "--local", key, check=False) == "1")
                wait_until("the replicas agree", lambda: self.cluster.run(
                    "inspect", key, "-t", self.cluster.topology, check=False).returncode == 0)

            self.change_quorums()
            self.node("hold", "eu-2", "--for", "2h")
            self.assertIn("eu-4 was taken out of the ring by hand", self.status_text())
            self.assertIn("eu-2 is held for another 120 min", self.status_text())
            self.node("hold", "eu-2", "--for", "0")

            self.cluster.kill("eu-4")
            self.assertIn("is not a voting member", self.node("in", "eu-4", check=False).stderr)
            self.cluster.start("eu-4")
            self.assertEqual(json.loads(self.node("in", "eu-4", "--json").stdout)["out"], [])
            self.wait_for_ring([], self.cluster.names())
            self.assertNotRegex(self.status_text(), "held|out of the ring")

    def test_a_node_that_is_out_is_removed_and_answers_every_command_until_it_closes_the_connection(self):
        with Cluster(regions="eu", nodes=5, partitions=8) as self.cluster:
            wait_until("all nodes know the format", lambda: self.cluster.status("eu-1")["data_format"] >= 6)
            self.node("out", "eu-4", "eu-5")
            self.cluster.kill("eu-5")
            self.node("remove", "eu-5", "--dead", "--yes")
            self.assertFalse(self.cluster.status("eu-1")["file_moves"])

            with ThreadPoolExecutor() as pool, Client(self.cluster.port("eu-4")) as client:
                acknowledged = client.call("INCR", "a")
                removal = pool.submit(self.node, "remove", "eu-4", "--yes")
                with contextlib.suppress(ConnectionError, EOFError):
                    while True:
                        self.assertEqual(client.call("INCR", "a"), acknowledged + 1)
                        acknowledged += 1
                self.assertIn("no longer has eu-4", removal.result().stdout)
            self.assertEqual(self.cluster.atoll("get", "a"), str(acknowledged))
            self.wait_for_ring([], ["eu-1", "eu-2", "eu-3"])

    def change_quorums(self):
        shown = self.cluster.run("topology", "show", "-t", self.cluster.topology).stdout
        self.assertIn("# Note: node eu-4 is out of the ring", shown)
        changed = os.path.join(self.cluster.root, "changed.toml")
        with open(self.cluster.topology) as source, open(changed, "w") as target:
            target.write(re.sub("(?m)^r = 2", "r = 3", source.read()))
        plan = self.cluster.run("topology", "plan", "-t", self.cluster.topology, changed).stdout
        self.assertIn("node eu-4 stays out of the ring", plan)
        self.cluster.run("topology", "apply", "-t", self.cluster.topology, changed)
        self.assertEqual(self.cluster.status("eu-1")["nodes_out"], {"eu-4": "by_hand"})

    @long_only
    def test_the_released_command_works_beside_a_node_that_is_out_and_changes_no_ring(self):
        old = released_atoll()
        with Cluster(regions="eu", nodes=4, placement="hash") as self.cluster:
            def run_old(*args):
                return subprocess.run([old, *args, "-t", self.cluster.topology], capture_output=True, text=True)

            wait_until("all nodes know the format", lambda: self.cluster.status("eu-1")["data_format"] >= 6)
            self.node("out", "eu-4")
            for key in "abcdefghijkl":
                self.assertEqual(run_old("set", key, "1").returncode, 0)
                self.cluster.atoll("digest", "--wait", "60")
                self.assertEqual(run_old("get", "--local", key).stdout, "1\n")
            changed = os.path.join(self.cluster.root, "changed.toml")
            with open(self.cluster.topology) as source, open(changed, "w") as target:
                target.write(re.sub("(?m)^r = 2", "r = 3", source.read()))
            self.assertEqual(run_old("topology", "apply", changed).returncode, 1)
            self.assertEqual(self.cluster.status("eu-1")["nodes_out"], {"eu-4": "by_hand"})


if __name__ == "__main__":
    main()
