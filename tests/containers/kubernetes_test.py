#!/usr/bin/env python3
"""Nodes that run in the image with the commands and files of the manifests form a cluster, move, and grow."""

import itertools
import re
import shutil
import signal
import subprocess

from pods import Pod, read_objects
from runtime import FOREIGN, ContainerTest, main, redis, wait_until


class Pods(ContainerTest):
    def setUp(self):
        super().setUp()
        self.pods = {}
        self.addresses = ("127.64.2.{}".format(number) for number in itertools.count(1))
        self.files = self.volume("operator") / "shop"

    def atoll(self, *arguments):
        """Runs the image's own command on the operator's machine."""
        container = self.start(["atoll", *arguments], {"/var/lib/atoll": (self.volume("operator"), True)})
        self.assertEqual(container.wait(), 0, container.log)
        return container.log

    def apply(self, *options, publish=True):
        """Runs `atoll kubernetes`, and does what `kubectl apply` leads to, except for a rolling update."""
        printed = self.atoll("kubernetes", "shop", *options)
        objects = read_objects(self.files / "manifests")
        wanted = {"{}-{}".format(name, index): found for (kind, name), found in objects.items() if kind == "StatefulSet"
                  for index in range(found["spec"]["replicas"])}
        for name in self.pods.keys() - wanted.keys():
            self.pods.pop(name).container.stop(signal.SIGKILL)
        for name, stateful_set in sorted(wanted.items()):
            pod = self.pods.setdefault(name, Pod(self, name, next(self.addresses)))
            pod.apply(stateful_set, objects)
            if publish:
                pod.publish()
            if pod.container is None:
                pod.start()
        return printed

    def wait_for_pods(self, *names):
        for name in names or self.pods:
            for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
                wait_until("{} passes its {}".format(name, probe), lambda: self.pods[name].passes(probe))

    def add(self, name, amount):
        reply = redis(self.pods[name].address, "incrby", "visits", str(amount))
        self.assertTrue(reply.isdigit(), reply)

    def check_all_have(self, value):
        self.wait_for_pods()
        self.succeed(self.pods["atoll-eu-0"].container, "atoll", "digest", "--wait", "120")
        self.assertEqual({redis(pod.address, "get", "visits") for pod in self.pods.values()}, {value})
        for name, pod in self.pods.items():
            self.assertRegex(redis(pod.address, "cluster", "nodes", port=13000), name + r"\.\S+:13000@\S+ myself")

    def test_two_regions_converge_while_pods_change_their_addresses(self):
        self.apply("--regions", "eu,us", publish=False)
        for pod in self.pods.values():
            pod.container.wait_for("cannot be resolved")
        for pod in self.pods.values():
            pod.publish()
        self.wait_for_pods()
        self.add("atoll-eu-0", 2)
        self.add("atoll-us-1", 40)
        self.check_all_have("42")
        for pod in self.pods.values():
            self.assertNotRegex(pod.container.log, "readable by others|no token secret")

        # One pod stops cleanly and returns elsewhere, while its name still has an address of another machine.
        moved = self.pods["atoll-eu-1"]
        self.assertEqual(moved.container.stop(), 0)
        self.add("atoll-eu-2", 100)
        self.publish({moved.host: FOREIGN})
        moved.start()
        moved.container.wait_for("does not belong to this machine")
        moved.address = next(self.addresses)
        moved.publish()
        self.check_all_have("142")

        # A whole region dies, and each pod gets the former address of another one.
        region = [self.pods["atoll-us-{}".format(index)] for index in range(3)]
        for pod in region:
            pod.container.stop(signal.SIGKILL)
        self.add("atoll-eu-1", 1000)
        for pod, address in zip(region, [pod.address for pod in region[1:] + region[:1]]):
            pod.address = address
            pod.publish()
        for pod in region:
            pod.start()
        self.wait_for_pods()
        self.add("atoll-us-0", 10000)
        self.restart("atoll-eu-0", loses_disk=True)
        self.check_all_have("11142")

    def change(self, *options, meanwhile=lambda: None):
        """Follows the steps that the command prints."""
        name, command = re.search(r"exec (\S+) -- (atoll topology apply .*)", self.apply(*options)).groups()
        meanwhile()
        for pod in self.pods.values():
            pod.container.wait_for(" ready ")
        self.succeed(self.pods[name].container, *command.split())
        self.apply("--applied")

    def restart(self, name, loses_disk=False):
        pod = self.pods[name]
        pod.container.stop(signal.SIGKILL)
        if loses_disk:
            shutil.rmtree(pod.volume("data"))
        pod.start()
        self.wait_for_pods(name)

    def test_nodes_and_regions_come_and_go(self):
        self.atoll("kubernetes", "shop", "--regions", "eu", "--nodes", "1")
        topology = self.files / "topology.toml"
        topology.write_text(topology.read_text().replace("partitions = 256", "partitions = 8"))
        self.apply()
        self.wait_for_pods()
        self.add("atoll-eu-0", 42)
        self.change("--nodes", "3", meanwhile=lambda: self.restart("atoll-eu-0"))
        self.check_all_have("42")
        self.restart("atoll-eu-2", loses_disk=True)
        self.change("--regions", "eu,us")
        self.wait_for_pods()
        self.add("atoll-us-2", 100)
        self.check_all_have("142")
        self.change("--regions", "eu")
        self.change("--nodes", "2")
        self.assertEqual(sorted(self.pods), ["atoll-eu-0", "atoll-eu-1"])
        self.restart("atoll-eu-0")
        self.check_all_have("142")

    def test_a_change_that_was_completed_too_early_can_still_be_applied(self):
        self.apply("--regions", "eu")
        self.wait_for_pods()
        self.add("atoll-eu-0", 42)
        self.apply("--nodes", "4")
        self.apply("--applied")
        restarted = self.pods["atoll-eu-2"]
        restarted.container.stop()
        restarted.start()
        self.assertEqual(restarted.container.wait(), 3)
        self.succeed(self.pods["atoll-eu-0"].container, "atoll", "topology", "apply", "/etc/atoll/topology.toml",
                     "--dead", restarted.name)
        restarted.start()
        self.check_all_have("42")

    def test_users_and_tls_come_from_the_secret(self):
        self.atoll("kubernetes", "shop", "--regions", "eu", "--nodes", "1")
        self.start(["sh", "-c", "cd shop && atoll access init"], {"/var/lib/atoll": (self.files.parent, True)}).wait()
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=atoll-eu",
                        "-keyout", "tls.key", "-out", "tls.pem"], cwd=self.files, capture_output=True, check=True)
        (self.files / "tls.key").chmod(0o644)
        self.assertNotIn("has no users", self.apply())
        self.wait_for_pods()
        address = self.pods["atoll-eu-0"].address
        self.assertIn("NOAUTH", redis(address, "--tls", "--insecure", "get", "a"))
        printed = self.atoll("access", "add", "shop", "--write", "*", "--file", "shop/access.toml")
        password = re.search(r"\b[a-z2-7]{32}\b", printed)[0]
        self.apply()
        command = ("--tls", "--insecure", "--no-auth-warning", "--user", "shop", "--pass", password, "set", "a", "1")
        wait_until("the running node knows the new user", lambda: redis(address, *command) == "OK")


if __name__ == "__main__":
    main(__doc__)
