#!/usr/bin/env python3
"""After any combination of disasters, the survivors serve, at the latest after the steps that `atoll status` prints."""

import contextlib
import itertools
import os
import re
import unittest
from pathlib import Path
from typing import Optional
from unittest import mock

from clocks_test import HOUR, Site
from cluster import LONG_RUN, main, wait_until
from small_disk import SmallDisk

FAULTS = ("dead", "reboot", "lost", "full", "clocks")
EU, US = ["eu-1", "eu-2", "eu-3"], ["us-1", "us-2", "us-3"]
KEYS = [f"order:{i}" for i in range(16)]


class Disaster(Site):
    small_disk: Optional[SmallDisk] = None

    def describe(self, names: list[str], home: str = "") -> None:
        """With a home, the cluster is stretched."""
        text = Path(self.path(self.topology("t.toml", *names))).read_text()
        if home:
            nodes = text[text.index("[[node]]"):].replace("region = ", 'region = "world"\nzone = ')
            region = f'[[region]]\nname = "world"\nstretched = true\nhome_zone = "{home}"\n'
            self.write("t.toml", text[:text.index("[[region]]")] + region + nodes)

    def store_keys(self, name: str) -> None:
        for key in KEYS:
            self.do(name, "SET", key, "paid")
        self.atoll("digest", "--wait", "60")

    def empty(self, *names: str) -> None:
        self.kill(*names)
        for name in names:
            self.wipe(name)

    def await_finding(self, text: str) -> str:
        wait_until("the status says: " + text, lambda: text in self.say("status"))
        return str(self.say("status"))

    def follow_advice(self) -> None:
        said = self.say("status")
        if "Correct the clocks" in said:
            for name in self.processes:
                self.shift(name, 0)
        if "more space" in said and self.small_disk:
            self.small_disk.enlarge()
            self.small_disk = None
        for command in re.findall(r"`atoll ((?:node|region) [^`]*)`", said)[:1]:
            print("$ atoll", command, "\n" + self.atoll(*command.split(), check=False).stdout, flush=True)

    def recover(self, name: str) -> None:
        def serves() -> bool:
            if self.is_ready(name) and all(self.call(name, "SET", "{%s}:new" % key, 1, "EX", HOUR) == "OK"
                                           for key in KEYS):
                return True
            self.follow_advice()
            return False

        try:
            wait_until(name + " serves", serves)
        except AssertionError:
            print(self.atoll("status", check=False).stdout)
            raise


class DisastersTest(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(mock.patch.dict(os.environ, ATOLL_TOPOLOGY="t.toml"))

    def begin(self, names: list[str], home: str = "") -> Disaster:
        site: Disaster = self.enterContext(Disaster(replicas=3))
        site.describe(names, home)
        site.run(*names)
        site.store_keys(names[0])
        return site

    def assert_recovers(self, site: Disaster, name: str, value: Optional[bytes] = b"paid") -> None:
        site.recover(name)
        self.assertEqual({site.do(name, "GET", key) for key in KEYS}, {value})

    def strike(self, faults: tuple[str, ...], near: list[str], far: list[str], home: str) -> None:
        """`far` is the region or site that may die. The last node of `near` always keeps its data."""
        with Disaster(replicas=3) as site, contextlib.ExitStack() as stack:
            site.describe(far + near, home)
            site.run(*far, *near)
            site.store_keys(near[-1])
            if "full" in faults:
                site.kill(near[-1])
                site.small_disk = stack.enter_context(SmallDisk(site.path(near[-1])))
                site.run(near[-1])
                site.small_disk.fill()
            if "dead" in faults:
                site.kill(*far)
            if "clocks" in faults:
                site.shift(near[0], 2 * HOUR)
                site.shift(near[-1], -HOUR)
            survivors = far + near if home and "dead" not in faults else near
            if "lost" in faults:
                site.empty(*survivors[:-1])
            if "reboot" in faults:
                site.kill(*set(survivors) & set(site.processes))
            site.boot("second", *(name for name in reversed(survivors) if name not in site.processes))
            self.assert_recovers(site, near[0])

    def combine(self, usual: list[tuple[str, ...]], near: list[str], far: list[str], home: str = "") -> None:
        every = [some for count in range(len(FAULTS)) for some in itertools.combinations(FAULTS, count + 1)]
        for faults in every if LONG_RUN else usual:
            with self.subTest(faults=faults):
                self.strike(faults, near, far, home)

    def test_combinations_in_an_active_active_cluster(self) -> None:
        self.combine([("dead", "reboot", "lost", "clocks")], US, EU)

    def test_combinations_in_a_stretched_cluster(self) -> None:
        self.combine([("dead", "lost"), ("dead", "full"), ("reboot", "lost", "full")], ["us-1", "ap-1"], ["eu-1"], "eu")

    def test_an_emptied_home_serves_only_after_the_loss_is_accepted(self) -> None:
        site = self.begin(EU + ["us-1"], "eu")
        site.atoll("topology", "home", "eu", "--fixed")
        site.empty(*EU)
        site.boot("second", *EU)
        self.assertNotIn("start eu", site.await_finding("`atoll node forget-disk eu-1 eu-2 eu-3`"))
        self.assertIn("running, but waiting", str(site.call("us-1", "INCR", "id")))
        self.assert_recovers(site, "eu-1", None)
        self.assertIn("may have lost acknowledged writes", site.say("events"))

    def test_a_region_that_has_lost_writes_serves_but_fails_the_status(self) -> None:
        site = self.begin(EU + US)
        site.empty(*US[:2])
        site.run(*US[:2])
        site.await_finding("us: acknowledged writes may be lost")
        self.assertEqual(site.atoll("status", check=False).returncode, 1)
        site.follow_advice()
        wait_until("the status passes", lambda: site.atoll("status", check=False).returncode == 0)

    def test_one_node_of_six_has_kept_its_disk_and_one_machine_is_gone(self) -> None:
        site = self.begin(EU + US)
        self.assertIn("us-2 answers", site.say("node", "forget-disk", "us-2", "--dead"))
        site.kill(*EU, "us-2")
        site.empty("us-1")
        site.boot("second", "us-1")
        self.assertIn("start us-2; us-1 runs, but does not vote", site.await_finding("us-1 runs, but waits for us-2"))
        site.follow_advice()
        site.await_finding("`atoll region remove eu --dead --yes`")
        self.assertNotIn("have reached another region", site.atoll("region", "remove", "eu", "--dead", "--yes").stdout)
        self.assert_recovers(site, "us-1")

    def test_the_last_machine_stands_in_for_machines_whose_keys_are_lost(self) -> None:
        site = self.begin(EU)
        site.empty(*EU[:2])
        self.assertNotIn("lower w", site.await_finding("run their nodes elsewhere with empty directories"))
        for name in EU[:2]:
            os.remove(site.path(name, "node.key"))
            site.keys[name] = site.atoll("topology", "keygen", "--out", name + "/node.key").stdout.strip()
            site.places[name] += len(EU)
        site.describe(EU)
        site.boot("first", *reversed(EU))
        self.assert_recovers(site, "eu-3")


if __name__ == "__main__":
    main()
