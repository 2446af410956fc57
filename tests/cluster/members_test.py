#!/usr/bin/env python3
"""Nodes come, go and are replaced while clients write; a file that may not follow is refused and changes nothing."""

import json
import os
import re
import shutil
import subprocess
from contextlib import closing

from cluster import ATOLL, WAIT_SECONDS_MAX, Cluster, ClusterTest, main, wait_until
from newcomer import Newcomer
from resp_client import Client

SLOWLY = ("--rate", "5")  # With a fixed rate, a node moves only about four partitions a second.


class Members(ClusterTest):
    def test_changes_under_load(self):
        with Cluster(regions="eu", nodes=3, partitions=32) as cluster:
            drill = ["drill", "members", "--dir", cluster.dir, "--json", "--rest", "1", "--megabytes", "2"]
            if "ATOLL_CLUSTER_ROUNDS" not in os.environ:
                drill += ["--only", "replace a dead one"]
            report = json.loads(cluster.run(*drill).stdout)
            self.assertTrue(report["passed"])
            self.assertEqual((report["lost"], report["doubled"]), (0, 0))
            self.assertGreater(report["increments"], 100)
            for change in report["changes"][1:-1]:
                self.assertEqual(change["errors"], 0, change)
                self.assertTrue(change["killed"], change)

    def test_what_may_not_follow(self):
        with Cluster(regions="eu", nodes=3) as cluster:
            with open(cluster.topology) as source:
                text = source.read()
            changed = os.path.join(cluster.root, "changed.toml")
            for old, new, why in (('name = "dev"', 'name = "other"', "for the cluster's life"),
                                  ('"eu"', '"us"', "keep their names"),
                                  ("n = 3", "n = 4", "expected at most one replica a node")):
                with open(changed, "w") as target:
                    target.write(text.replace(old, new))
                refused = cluster.run("topology", "apply", "-t", cluster.topology, changed, check=False)
                self.assertEqual(refused.returncode, 1)
                self.assertIn(why, refused.stderr)
            cluster.atoll("set", "a", "1")
            self.assertEqual({status["file_number"] for status in cluster.statuses().values()}, {0})

    def test_somebody_takes_back_what_another_follows(self):
        with Cluster(regions="eu", nodes=3) as cluster, Newcomer(cluster) as fourth:
            self.assertIn("first: the new node eu-4 does not answer: start it with --join", fourth.plan())
            fourth.start()
            wait_until("eu-4 waits for its file", lambda: "The nodes will take this file: " in fourth.plan())
            with subprocess.Popen([ATOLL, "topology", "apply", *SLOWLY, "-t", cluster.topology, fourth.file],
                                  stderr=subprocess.PIPE, text=True) as first:
                wait_until("the change is told of",
                           lambda: "partitions are on their way" in cluster.atoll("status", check=False))
                fourth.topology("apply", "--undo")
                told = first.communicate(timeout=WAIT_SECONDS_MAX)[1]
            self.assertEqual(first.returncode, 1, told)
            self.assertIn("the nodes use another topology file since", told)
            self.assertNotEqual(fourth.process.wait(timeout=WAIT_SECONDS_MAX), 0)  # it is not needed any more

            fourth.start()
            wait_until("eu-4 may come back", lambda: "The nodes will take this file: " in fourth.plan())
            fourth.topology("apply", *SLOWLY, "--no-wait", fourth.file)
            self.assertIn("the nodes use another topology file than -t", cluster.atoll("status"))
            self.assertIn('name = "eu-4"', fourth.topology("show").stdout)
            self.refuse_what_forgets_the_fourth(cluster)
            fourth.topology("apply", "--undo", "--no-wait")
            fourth.topology("apply", "--resume")
            self.assertNotEqual(fourth.process.wait(timeout=WAIT_SECONDS_MAX), 0)
            self.assertNotIn("topology", cluster.atoll("status"))

    def test_a_node_that_was_down_is_started_with_the_newest_file(self):
        with Cluster(regions="eu", nodes=3) as cluster, Newcomer(cluster) as fourth:
            cluster.atoll("set", "a", "1")
            cluster.kill("eu-3")
            fourth.start()
            wait_until("eu-4 waits for its file", lambda: "The nodes will take this file: " in fourth.plan())
            fourth.topology("apply", *SLOWLY, "--no-wait", fourth.file)
            self.keep_what_is_the_clusters_own(cluster)

            with open(cluster.topology) as source:
                old = source.read()
            shutil.copy(fourth.file, cluster.topology)
            cluster.start("eu-3")
            wait_until("eu-3 has a vote", lambda: cluster.status("eu-3").get("standing") == "vote")
            self.assertGreater(cluster.status("eu-3")["file_number"], 0)

            cluster.kill("eu-3")
            with open(cluster.topology, "w") as target:  # nobody has applied this one: n is another
                target.write(re.sub("^n = 3", "n = 2", re.sub("^([rw]) = 2", r"\1 = 1", old, flags=re.M), flags=re.M))
            refused = cluster.dev("start", "eu-3", check=False)
            self.assertNotEqual(refused.returncode, 0)
            self.assertIn("was changed by hand", refused.stdout + refused.stderr)

    def test_a_node_moves_to_other_ports_and_back(self):
        with Cluster(regions="eu", nodes=3) as cluster:
            files = [os.path.join(cluster.root, name) for name in ("here.toml", "there.toml")]
            with open(cluster.topology) as source:
                here = source.read()
            ports = re.search(r'name = "eu-3".*?ports = ({[^}]*})', here, re.S).group(1)
            moved = re.sub("([0-9]+)", lambda number: str(int(number.group()) + 50), ports)
            for file, text in zip(files, (here, here.replace(ports, moved))):
                with open(file, "w") as target:
                    target.write(text)
            for old, new in (files, reversed(files)):
                with cluster.load("eu") as load:
                    told = cluster.run("topology", "apply", "-t", old, new)
                    self.assertIn("now stop eu-3, and start it with this file", told.stdout + told.stderr)
                    self.assertIn("3 of 3 nodes", told.stdout + told.stderr)
                    load.wait(300, "eu")
                    self.assertIn("eu-3 has another address", cluster.run("status", "-t", old, check=False).stdout)
                    self.assert_untouched(load.finish(), "eu")
                cluster.kill("eu-3")
                shutil.copy(new, cluster.topology)
                cluster.start("eu-3")
                wait_until("eu-3 has a vote", lambda: cluster.status("eu-3").get("standing") == "vote")
                self.assertNotIn("eu-3 has another", cluster.atoll("status"))
                with closing(Client(cluster.base_port + 1)) as client:
                    client.call("FLUSHALL")  # the next load begins anew

    def keep_what_is_the_clusters_own(self, cluster):
        """The file that the nodes have agreed on is no key of their users."""
        number = cluster.status("eu-1")["file_number"]
        key = "atoll:topology:{}:eu".format(number)
        client = Client(cluster.base_port + 1)
        client.call("FLUSHALL")
        self.assertEqual(client.call("DBSIZE"), 0)
        self.assertEqual(client.call("KEYS", "*"), [])
        for words in (("SET", key, "x"), ("GET", key), ("DEL", "a", key), ("MSET", "b", "1", key, "x")):
            self.assertIn("NOPERM", str(client.call(*words)))
        self.assertEqual(client.call("GET", "b"), None)
        client.close()
        for verb, *words in (("set", key, "x"), ("del", key)):
            refused = cluster.run(verb, "-t", cluster.topology, *words, check=False)
            self.assertIn("belong to the cluster itself", refused.stderr)
        self.assertIn(b"eu-4", cluster.run("get", "-t", cluster.topology, key).stdout.encode(errors="replace"))

    def refuse_what_forgets_the_fourth(self, cluster):
        """A file that was made from the one before it."""
        changed = os.path.join(cluster.root, "changed.toml")
        with open(cluster.topology) as source, open(changed, "w") as target:
            target.write(re.sub("outbox_bytes_max = .*", "outbox_bytes_max = 1073741825", source.read()))
        for verb in ("plan", "apply"):
            refused = cluster.run("topology", verb, "-t", cluster.topology, changed, check=False)
            self.assertEqual(refused.returncode, 1)
            self.assertIn("the cluster has nodes that neither -t nor the changed file has (eu-4)",
                          refused.stdout + refused.stderr)


if __name__ == "__main__":
    main()
