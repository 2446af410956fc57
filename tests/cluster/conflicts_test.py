#!/usr/bin/env python3
"""What an operator does who hears "my cart is wrong": count, list, tell, restore, resolve and drop conflicts."""

import json

from cluster import Cluster, ClusterTest, main

KEYS = 50


class Conflicts(ClusterTest):
    def conflicts(self, cluster, *args):
        """The conflicts as JSON objects."""
        return [json.loads(line) for line in cluster.atoll("conflicts", "--json", *args).splitlines()]

    def count(self, cluster, *args):
        return json.loads(cluster.atoll("conflicts", "--json", "--count", *args))

    def test_fifty_keys_are_written_on_both_sides_of_a_cut_g4(self):
        with Cluster(nodes=1) as cluster:
            cluster.cut("eu", "us")
            for region in ("eu", "us"):
                for i in range(KEYS):
                    cluster.atoll("set", "--region", region, "cart:{}".format(i), "{}'s {}".format(region, i))
                cluster.atoll("hset", "--region", region, "profile", "name", "of " + region)
                cluster.atoll("incr", "--region", region, "sold")
                cluster.atoll("sadd", "--region", region, "basket", region)
            cluster.heal()
            cluster.atoll("digest", "--wait", "60")
            for region in cluster.regions:
                total = self.count(cluster, "--region", region)
                self.assertEqual((total["open"], total["lost"]), (KEYS + 1, 0), region)
            self.assertEqual(len(self.conflicts(cluster, "--between", "eu", "us")), KEYS + 1)
            self.assertEqual(self.conflicts(cluster, "--between", "eu", "ap"), [])

            told = self.conflicts(cluster, "--prefix", "cart:7")[0]
            story = cluster.atoll("conflicts", "show", told["id"])
            self.assertIn("cart:7", story)
            self.assertIn("node eu-1", story)
            self.assertIn("node us-1", story)

            for one in self.conflicts(cluster, "--prefix", "cart:1"):
                cluster.atoll("conflicts", "restore", "--yes", one["id"])
                self.assertEqual(cluster.atoll("get", one["key"]), one["value"])
            cluster.atoll("conflicts", "resolve", "--yes", "cart:2")
            cluster.atoll("digest", "--wait", "60")
            for region in cluster.regions:
                self.assertEqual(self.count(cluster, "--region", region)["open"], KEYS + 1 - 11 - 1, region)

    def test_every_type_comes_back_in_every_region_g4(self):
        with Cluster(nodes=1) as cluster:
            cluster.cut("eu", "us")
            for command in (("incr", "sum", "5"), ("sadd", "set", "a", "b"), ("hset", "map", "f", "v")):
                cluster.atoll(*command, "--region", "eu")
            for key in ("sum", "set", "lost sum"):
                cluster.atoll("set", "--region", "us", key, "text")
            cluster.atoll("incr", "--region", "eu", "lost sum", "7")
            cluster.atoll("sadd", "--region", "us", "map", "m")
            cluster.heal()
            cluster.atoll("digest", "--wait", "60")
            cluster.atoll("set", "--region", "us", "lost sum", "1")
            cluster.atoll("digest", "--wait", "60")
            found = {one["key"]: one for one in self.conflicts(cluster)}
            self.assertEqual({key: (one["state"], one["type"]) for key, one in found.items()}, {
                "sum": ("open", "sum"), "set": ("open", "set"), "map": ("open", "map"), "lost sum": ("lost", "sum")})
            for one in found.values():
                self.assertIn("restored", cluster.atoll("conflicts", "restore", "--yes", "--region", "us", one["id"]))
            cluster.atoll("digest", "--wait", "60")
            for region in cluster.regions:
                self.assertEqual(cluster.atoll("get", "sum", "--region", region), "5")
                self.assertEqual(cluster.atoll("get", "lost sum", "--region", region), "8")
                self.assertEqual(cluster.atoll("smembers", "set", "--region", region).split(), ["a", "b"])
                self.assertEqual(cluster.atoll("hget", "map", "f", "--region", region), "v")
                self.assertEqual(self.conflicts(cluster, "--region", region), [])

    def test_a_value_is_overwritten_unseen_and_comes_back(self):
        with Cluster(regions="eu,us", nodes=1) as cluster:
            strange = "a key\nwith 'quotes' and \u00fcmlauts \x07" + "x" * 400
            cluster.cut("eu", "us")
            for region, value in (("eu", "first"), ("us", "second")):
                cluster.atoll("set", "--region", region, strange, value)
            cluster.heal()
            cluster.atoll("digest", "--wait", "60")
            cluster.atoll("set", "--region", "us", strange, "third")
            cluster.atoll("digest", "--wait", "60")
            lost = self.conflicts(cluster, "--lost")
            self.assertEqual([(one["key"], one["value"]) for one in lost], [(strange, "first")])
            cluster.atoll("conflicts", "restore", "--yes", "--as", "copy", lost[0]["id"])
            self.assertEqual(cluster.atoll("get", "copy"), "first")
            self.assertEqual(len(self.conflicts(cluster, "--lost")), 1)
            for older, count in ((lost[0]["time"], 1), ("9999999d", 1), ("2999-01-01T00:00Z", 0)):
                cluster.atoll("conflicts", "drop", "--yes", "--region", "eu", "--older", older)
                self.assertEqual(len(self.conflicts(cluster, "--lost", "--region", "eu")), count)
            cluster.atoll("digest", "--wait", "60")
            for region in cluster.regions:
                self.assertEqual(self.conflicts(cluster, "--region", region), [])
            gone = cluster.run("conflicts", "-t", cluster.topology, "restore", lost[0]["id"], check=False)
            self.assertEqual(gone.returncode, 1)
            self.assertIn("there is no conflict", gone.stderr)


if __name__ == "__main__":
    main()
