#!/usr/bin/env python3
"""docs/operations/three-regions.md works as printed, from the certificates to the loss and the return of a region.

The machines are folders in a network namespace, and the bucket is in a real SeaweedFS. This test stands in for systemd,
and kills the nodes that the page stops. tests/packages/three_regions_test.py uses the real packages."""

import json
import os
import re
import shlex
import shutil
import socket
import sys
import time
import unittest

from cluster import LONG_RUN, SKIPPED, long_only, main, wait_until
from machines import Machine, MachinesTest
from object_store import ObjectStore, isolate
from walkthrough import EXPORT, NODES, PAGES, Operator, address_of, steps


def listens(address: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


class Deployment(MachinesTest):
    def setUp(self) -> None:
        super().setUp()
        self.base = 7000
        self.store = ObjectStore()
        self.store.create()
        self.addCleanup(self.store.close)
        self.store.start()
        self.machine("work").environment.update(self.store.variables)
        for machine, folder in (("app", "etc/haproxy"), ("app", "etc/ssl")):
            (self.machine(machine).root / folder).mkdir()

    def systemctl(self, machine: Machine, verb: str, unit: str) -> None:
        if unit == "haproxy":
            machine.start(["haproxy", "-q", "-n", "100", "-f", machine.local("/etc/haproxy/haproxy.cfg")])
            wait_until("HAProxy listens", lambda: listens("127.0.0.1", 7000))
        else:
            self.assertEqual(unit, "atoll@" + machine.name)
            {"stop": machine.kill_node, "start": lambda: machine.start_node(machine.node_words)}[verb]()

    def run_on(self, name: str, command: str, typed: str) -> tuple[int, str, str]:
        machine, words = self.machine(name), shlex.split(command)
        if words[0] == "systemctl":
            self.systemctl(machine, words[1], words[-1])
            return 0, "", ""
        if words[:2] != ["atoll", "node"]:
            words = ["bash", "-c", machine.local(re.sub("^python3", sys.executable, command))]
        done = machine.start(words, machine.local(typed)).finish()
        if words[:3] == ["atoll", "node", "init"]:  # With systemd, the command waits for its node.
            wait_until("the first node listens", lambda: listens(address_of(name), 12000))
        return done.status, done.out, done.err

    def test_an_application_survives_the_loss_of_its_region(self) -> None:
        operator = Operator(self, self.run_on)
        try:
            operator.install_three_regions()
            if LONG_RUN:
                operator.add_and_lose_a_region(lambda name: self.machine(name).kill())
        except AssertionError:
            print(self.logs())
            raise

    def call(self, operator: Operator, node: str, command: str) -> list[str]:
        client = f"redis-cli -h {address_of(node)} -p 7000 --user shop --askpass "
        tls = "--tls --cacert ca.pem " if (self.machine(node).etc / "tls.pem").exists() else ""
        return self.run_on("work", client + tls + command, operator.fill_in("PASSWORD-OF-shop\n"))[1].split()

    def await_successor(self, operator: Operator, dead: list[str]) -> str:
        """Kills the machines, and returns the node that has saved a later write within two minutes."""
        for name in dead:
            self.machine(name).kill()
        began, survivor = time.monotonic(), next(name for name in NODES[:9] if self.machine(name).is_running())
        wait_until("a survivor takes a write",
                   lambda: self.call(operator, survivor, "sadd shop:cart after-" + dead[0])[-1:] in (["0"], ["1"]))
        while "after-" + dead[0] not in self.run_on("work", EXPORT, "")[1]:
            self.assertLess(time.monotonic() - began, 120, self.logs())
            time.sleep(2)
        print(f"the backup goes on {time.monotonic() - began:.0f} s after the loss of {dead}")
        return self.writer()

    def writer(self) -> str:
        name: str = json.loads(self.run_on("work", "atoll status --json", "")[1])["backups"][0]["writer"]
        return name

    @long_only
    def test_empty_machines_recover_after_the_loss_of_the_writer_and_of_its_region(self) -> None:
        operator = Operator(self, self.run_on)
        operator.follow(steps(0, 7))
        first = self.writer()
        region = [name for name in NODES if name[:2] == first[:2]]
        second = self.await_successor(operator, [first])
        self.assertIn(second, region)
        self.await_successor(operator, [second, *region])
        for name in NODES[:9]:
            self.machines.pop(name).kill()
            shutil.rmtree(self.folder / name)
        self.machine("eu-1").environment.update(self.store.variables)
        shutil.copy(self.machine("work").root / "backups.secret", self.machine("eu-1").root)
        operator.follow((PAGES / "recovery.md").read_text().split("\n## Recovering\n")[1])
        cart = self.call(operator, "eu-1", "smembers shop:cart")
        self.assertLessEqual({"after-" + first, "after-" + second}, set(cart))


class Settings(unittest.TestCase):
    def test_haproxy_has_the_settings_that_the_page_on_failover_explains(self) -> None:
        own, explained = (re.findall(r"(?s)```haproxy.*?  bind .*?\n(.*?)```", page)
                          for page in (steps(6, 6), (PAGES / "failover.md").read_text()))
        self.assertEqual(own, explained)


if __name__ == "__main__":
    os.environ["PATH"] += ":/usr/sbin"
    if not all(map(shutil.which, ("haproxy", "redis-cli"))):
        print("skipped: this test needs HAProxy and redis-cli")
        sys.exit(SKIPPED)
    isolate()
    main()
