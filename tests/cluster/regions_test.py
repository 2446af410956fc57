#!/usr/bin/env python3
"""Regions are added, removed and given up while the cluster serves (docs/operations/regions.md).

The class Operators is part of the ordinary run. The others take minutes, and belong to the suite `long`."""

import calendar
import json
import os
import re
import socket
import subprocess
import tempfile
import time

from cluster import ATOLL, Cluster, ClusterTest, main, wait_until
from resp_client import Client
from upgrade_programs import Counting
from upgrade_test import released_atoll

KEYS = ["key:%d" % i for i in range(200)]


class RegionsTest(ClusterTest):
    def port(self, node):
        return self.cluster.processes()[node]["resp"]

    def call(self, node, *command):
        with Client(self.port(node)) as client:
            return client.call(*command)

    def store(self, node, value="v"):
        with Client(self.port(node)) as client:
            for key in KEYS:
                client.call("SET", key, value)

    def holds(self, node, value=b"v"):
        return self.call(node, "MGET", *KEYS) == [value] * len(KEYS)

    def file_without(self, *regions):
        """Writes the cluster's file without these regions, as an operator would, and returns its path."""
        with open(self.cluster.topology) as file:
            sections = re.split(r"(?m)^(?=\[)", file.read())
        path = os.path.join(self.cluster.dir, "without-%s.toml" % "-".join(regions))
        with open(path, "w") as file:
            file.write("".join(one for one in sections if not any('"%s"' % name in one for name in regions)))
        return path

    def topology(self, verb, *args, known=None, fails=False):
        result = self.cluster.run("topology", verb, "-t", known or self.cluster.topology, *args, check=not fails)
        self.assertEqual(result.returncode != 0, fails, result.stdout + result.stderr)
        return result.stdout + result.stderr

    def has_ended(self, node):
        return not self.cluster.processes()[node]["running"]

    def log(self, node):
        with open(os.path.join(self.cluster.node_dir(node), "log.txt")) as log:
            return log.read()

    def pids(self, *regions):
        return {node: one["pid"] for node, one in self.cluster.processes().items() if node.split("-")[0] in regions}

    def count_in(self, region):
        ports = [one["resp"] for node, one in self.cluster.processes().items() if node.startswith(region + "-")]
        program = Counting(ports, region + ":count", [("HINCRBY", region + ":count", "n", 1)])
        self.addCleanup(program.ending.set)
        program.go_on()
        return program

    def check_counts(self, programs, node):
        for program in programs:
            counted = int(self.call(node, "HGET", program.key, "n"))
            self.assertTrue(program.done <= counted <= program.done + program.unsure,
                            (program.key, program.done, counted, program.unsure))

    @staticmethod
    def end(*programs):
        for program in programs:
            program.ending.set()
            program.join()

    def await_rest(self):
        """Within a minute, all nodes are equal and nothing waits for another region."""
        began = time.monotonic()
        self.cluster.atoll("digest", "--wait", "60")
        wait_until("the outboxes are empty", lambda: all(
            one["unsettled"] == 0 and one["outbox_bytes"] == 0 for one in self.cluster.statuses().values()))
        self.assertLess(time.monotonic() - began, 60)


class Operators(RegionsTest):
    def test_removal_is_taken_back_and_completed_and_the_name_returns(self):
        with Cluster(regions="eu,us", nodes=1, partitions=8) as self.cluster:
            self.store("eu-1")
            self.cluster.cut("eu", "us")
            for region in ("eu", "us"):
                self.call(region + "-1", "SET", "both", region)
            self.cluster.heal()
            without = self.file_without("eu")
            self.assertIn("its node eu-1 answers", self.topology("apply", without, "--dead", "eu", fails=True))
            self.assertIn("removes region eu", self.topology("plan", without))
            self.topology("apply", without, "--no-wait")
            self.assertIn("region eu is being removed", self.cluster.atoll("status", check=False))
            self.assertIn("region eu serves clients", self.topology("apply", "--undo"))
            wait_until("eu is ready again", lambda: self.cluster.processes()["eu-1"]["ready"])
            self.store("eu-1", "last")
            old = self.file_without("none")
            self.assertIn("the other regions have all its writes", self.cluster.dev("remove", "eu").stderr)
            self.assertTrue(self.holds("us-1", b"last"))
            self.assertIn("already", self.topology("apply", without))
            self.assertIn("refused", self.topology("plan", old, fails=True))
            listed = json.loads(self.cluster.atoll("conflicts", "--json", "--between", "eu", "us"))
            self.assertEqual(listed["regions"], ["eu", "us"])
            self.assertIn([b"eu", b"us"], self.call("us-1", "ATOLL.CONFLICTS", "GET", listed["id"]))
            self.assertIn("number = 3\n", self.section_for("sa-1"))  # Node eu-1 had the number 1.
            self.cluster.dev("add", "eu")
            self.assertTrue(self.holds("eu-1", b"last"))
            self.await_rest()

    def section_for(self, node):
        """Takes the first steps of the manual for a node of a new region."""
        with tempfile.TemporaryDirectory() as machine:
            path = os.path.join(machine, "new.toml")
            with open(path, "w") as file:
                file.write(self.topology("show"))
            return self.cluster.run("node", "init", node, "--topology", path, "--data", machine, "--region", "sa",
                                    "--address", "127.0.61.9", "--section").stdout


class Disasters(RegionsTest):
    def test_survivor_of_two_regions_goes_on(self):
        with Cluster(regions="eu,us", partitions=8) as self.cluster:
            self.store("eu-1")
            stored = time.time()
            time.sleep(4)  # The safe moment is exchanged every few seconds.
            self.cluster.kill("eu")
            killed = time.time()
            without = self.file_without("eu")
            self.assertIn("--dead eu", self.topology("apply", without, fails=True))
            self.assertIn("have reached another region", self.topology("plan", without, "--dead", "eu"))
            said = self.cluster.dev("remove", "eu", "--dead").stderr
            moment = calendar.timegm(time.strptime(re.search("before (.*) UTC", said).group(1), "%Y-%m-%d %H:%M:%S"))
            self.assertTrue(stored - 1 <= moment <= killed, (stored, moment, killed))
            self.assertTrue(self.holds("us-1"))
            self.add_node("us-4", "us-3")
            self.call("us-1", "SET", "brief", "v", "PX", 5000)
            self.assertTrue(self.is_stored("brief"))
            wait_until("the expired key is removed", lambda: not self.is_stored("brief"))
            self.cluster.dev("add", "ap")
            self.assertTrue(self.holds("ap-2"))
            self.await_rest()

    def is_stored(self, key):
        return '"string"' in self.cluster.atoll("inspect", "--json", key, check=False)

    def add_node(self, name, model):
        """Adds a node beside `model`, whose ports are one lower."""
        directory = self.cluster.node_dir(name)
        key = self.cluster.run("topology", "keygen", "--out", directory + "/node.key").stdout.strip()
        with open(self.cluster.topology) as file:
            text = file.read()
        section = next(one for one in re.split(r"(?m)^(?=\[)", text) if '"%s"' % model in one).replace(model, name)
        section = re.sub(r"(?m)(?<== )\d+(?=[, ]|$)", lambda found: str(int(found.group()) + 1), section)
        section = re.sub(r"(?m)^public_key = .*$", lambda _: 'public_key = "%s"' % key, section)
        changed = os.path.join(self.cluster.dir, "changed.toml")
        with open(changed, "w") as file:
            file.write(text + "\n" + section)
        command = [ATOLL + "d", "--node", name, "--data", directory, "--notice", "0", "--topology", changed, "--join"]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
            try:
                self.topology("apply", changed)
            finally:
                process.terminate()
        os.replace(changed, self.cluster.topology)
        self.cluster.start(name)

    def test_removal_names_a_node_that_stays_down(self):
        with Cluster(regions="eu,us", nodes=3, partitions=8) as self.cluster:
            self.store("eu-1")
            self.cluster.kill("eu-3")
            self.assertRegex(self.topology("apply", self.file_without("eu")),
                             "(?s)eu-3 does not answer: to keep.*has left.*warning: eu-3 did not answer")
            self.assertTrue(self.holds("us-1"))

    def test_removal_does_not_begin_while_a_region_lacks_its_quorum(self):
        with Cluster(regions="eu,us", nodes=3, partitions=8) as self.cluster:
            without = self.file_without("eu")
            self.cluster.kill("us-1")
            self.assertIn("removes region eu", self.topology("plan", without))
            self.cluster.kill("us-2")
            self.assertIn("first: region us may lack a quorum", self.topology("plan", without))
            self.assertIn("region us may lack a quorum", self.topology("apply", without, fails=True))
            self.assertIn("File number 0 ", self.topology("show"))

    def test_regions_change_with_users_tls_and_the_default_partitions(self):
        with Cluster(regions="eu,us", room_for=3, secure=True) as self.cluster:
            self.cluster.atoll("set", "k", "v", "--region", "eu")
            self.cluster.dev("add", "sa")
            self.cluster.dev("remove", "us")
            self.cluster.kill("eu")
            self.cluster.dev("remove", "eu", "--dead")
            self.assertEqual(self.cluster.atoll("get", "k", "--region", "sa").strip(), "v")
            self.await_rest()

    def test_dev_down_stops_the_nodes_of_a_region_that_was_not_added(self):
        with Cluster(regions="eu,us", nodes=1, room_for=3, partitions=8) as self.cluster:
            self.cluster.kill("us")
            self.assertNotEqual(self.cluster.dev("add", "sa", check=False).returncode, 0)
            port = self.cluster.base_port + 201
            socket.create_connection(("127.0.0.1", port)).close()
            self.cluster.dev("down", "--wipe")
            self.assertRaises(ConnectionRefusedError, socket.create_connection, ("127.0.0.1", port))
            self.assertFalse(os.path.exists(self.cluster.dir))

    def test_region_that_is_being_removed_stays_when_the_other_dies(self):
        with Cluster(regions="eu,us", nodes=1, partitions=8) as self.cluster:
            self.topology("apply", self.file_without("us"), "--no-wait")
            self.cluster.kill("eu")
            self.assertIn("region eu is given up", self.topology("apply", "--undo", "--dead", "eu"))
            wait_until("us is ready again", lambda: self.cluster.processes()["us-1"]["ready"])

    def test_region_that_was_given_up_is_told_so_when_it_returns(self):
        with Cluster(regions="eu,us", nodes=1, partitions=8) as self.cluster:
            self.cluster.kill("eu")
            self.topology("apply", self.file_without("eu"), "--dead", "eu")
            self.cluster.dev("start", "eu", check=False)
            wait_until("eu-1 stops", lambda: self.has_ended("eu-1"))
            self.assertIn("left", self.log("eu-1"))

    def test_regions_that_gave_each_other_up_say_so(self):
        with Cluster(regions="eu,us", nodes=1, partitions=8) as self.cluster:
            self.cluster.kill("eu")
            self.topology("apply", self.file_without("eu"), "--dead", "eu")
            self.call("us-1", "SET", "side", "us")
            self.cluster.kill("us")
            self.cluster.start("eu")
            self.topology("apply", self.file_without("us"), "--dead", "us")
            self.call("eu-1", "SET", "side", "eu")
            self.cluster.start("us")
            for region, other in (("eu", "us"), ("us", "eu")):
                wait_until(region + " notices", lambda: "runs as a separate cluster" in self.log(region + "-1"))
                status = self.cluster.run("status", "-t", self.file_without(other), check=False).stdout
                self.assertIn("region %s was given up, but runs" % other, status)
                self.assertEqual(self.call(region + "-1", "GET", "side"), region.encode())
            self.assertIn("separate clusters", self.topology("show", fails=True))
            backup = self.cluster.run("backup", "-t", self.cluster.topology, "--to", self.cluster.root + "/b")
            self.assertIn("separate clusters", backup.stderr)


class UnderLoad(RegionsTest):
    def change_regions(self, loads):
        """Adds a fourth region, removes the second, gives the first up, and adds another. Region ap stays."""
        self.store("eu-1")
        pids = self.pids("ap")
        in_us, in_ap = self.count_in("us"), self.count_in("ap")
        self.cluster.dev("add", "sa")
        self.assertTrue(self.holds("sa-1"))
        pids.update(self.pids("sa"))
        in_sa = self.count_in("sa")
        self.cluster.dev("remove", "us")
        self.end(in_us)
        self.cluster.kill("eu")
        self.cluster.dev("remove", "eu", "--dead")
        self.cluster.dev("add", "af")
        self.assertTrue(self.holds("af-1"))
        loads.wait(100)
        self.end(in_ap, in_sa)
        self.assert_untouched(loads.finish(self.cluster.topology), "ap")
        self.assertEqual([(one.unsure, one.errors) for one in (in_ap, in_sa)], [(0, set())] * 2)
        self.assertEqual(self.pids("ap", "sa"), pids)
        return [in_us, in_ap, in_sa]

    def check_rest(self, programs):
        self.await_rest()
        self.check_counts(programs, "af-2")

    def test_four_regions_change_under_load(self):
        with Cluster(regions="eu,us,ap", room_for=4, partitions=8) as self.cluster, self.cluster.load("ap") as load:
            reader = self.read_from("eu", os.environ["LIBRARY_READER"])
            self.check_rest(self.change_regions(load))
            self.assertEqual(self.told(reader)["failed"], 0)
            self.cluster.kill("ap")  # The reader's file has no other region that is left.
            time.sleep(3)
            self.assertGreater(self.told(reader)["regions"].get("new", 0), 0)

    def test_upgraded_release_changes_its_regions(self):
        old = released_atoll()
        with Cluster(regions="eu,us,ap", room_for=4, partitions=8, program=old) as self.cluster:
            self.cluster.program = ATOLL
            self.assertIn("first: upgrade", self.topology("plan", self.file_without("us")))
            for node in self.cluster.names():
                self.cluster.kill(node)
                self.cluster.start(node)
            first = self.file_without("none")
            bench = [old, "bench", "-t", first, "--region", "ap", "--rate", "50", "--seconds", "3600", "--json"]
            with subprocess.Popen(bench, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as client, \
                    self.cluster.load("ap") as load:
                try:
                    programs = self.change_regions(load)
                finally:
                    client.send_signal(2)
                progress = client.communicate(timeout=60)[1]
            self.assertEqual(set(re.findall(r"(\d+) failed", progress)), {"0"})
            self.check_rest(programs)
            for file, region in ((first, "ap"), (self.cluster.topology, "af")):
                got = subprocess.check_output([old, "get", KEYS[0], "-t", file, "--region", region])
                self.assertEqual(got, b"v\n")

    def read_from(self, region, program):
        reader = subprocess.Popen([program, self.cluster.topology, region], stdin=subprocess.PIPE,
                                  stdout=subprocess.PIPE, text=True)
        self.addCleanup(reader.communicate)
        return reader

    @staticmethod
    def told(reader):
        print(file=reader.stdin, flush=True)
        return json.loads(reader.stdout.readline())


if __name__ == "__main__":
    main()
