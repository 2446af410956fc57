#!/usr/bin/env python3
"""The real API server, controllers and scheduler of Kubernetes work with the manifests, and Docker Compose accepts
compose.yaml. No pod runs here."""

import argparse
import json
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from control_plane import ControlPlane
from image import SOURCE
from runtime import leave_the_network, skip_unless, wait_until

PACKAGES = ("kubernetes-server", "kubernetes-client", "etcd", "docker-compose")
PODS = ["atoll-eu-0", "atoll-eu-1", "atoll-eu-2"]


class Validation(unittest.TestCase):
    atoll = tools = None

    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="atoll-validation-")
        cls.addClassCleanup(folder.cleanup)
        cls.folder = Path(folder.name)
        cls.plane = ControlPlane(cls.tools, cls.folder)
        cls.addClassCleanup(cls.plane.stop)
        cls.plane.start()

    def write(self, space, *options):
        """Each cluster has a folder and a namespace of the same name."""
        return self.plane.run(self.atoll, "kubernetes", space, "--namespace", space, *options).stdout

    def apply(self, space, *options):
        printed = self.write(space, *options)
        self.plane.kubectl("apply", "--validate=strict", "-f", space + "/manifests")
        return printed

    def follow(self, printed):
        for command in re.findall(r"(?m)^  (kubectl .*)", printed):
            self.plane.run("sh", "-c", command)

    def pods(self, space, program="atoll"):
        found = self.plane.items("pods", space, "-l", "app.kubernetes.io/name=" + program)
        return {pod["metadata"]["name"]: pod for pod in found}

    def updated(self, space):
        return [name for name, pod in self.pods(space).items() if pod["spec"]["containers"][0]["image"] == "atoll:2"]

    def wait_for_pods(self, space, count):
        wait_until("the pods exist", lambda: len(self.pods(space)) == count)

    def wait_for_budget(self, space, healthy):
        wait_until("the budget counts the ready pods", lambda: [
            (budget["status"]["currentHealthy"], budget["status"]["expectedPods"])
            for budget in self.plane.items("pdb", space)] == [(healthy, 3)])

    def start(self, space, *options):
        """Starts a region whose pod 0 is not ready."""
        self.plane.add_namespace(space)
        self.apply(space, "--regions", "eu", *options)
        self.wait_for_pods(space, 3)
        for name in PODS:
            self.plane.report(space, name, name != PODS[0])
        self.wait_for_budget(space, 2)

    def is_guarded(self, space, name):
        """Whether the API server would refuse the request with which the StatefulSet controller deletes the pod."""
        path = "/api/v1/namespaces/{}/pods/{}?dryRun=All".format(space, name)
        return "is not ready" in self.plane.kubectl("delete", "--raw", path, check=False).stderr

    def check_update_waits(self, space):
        wait_until("the policies are in effect", lambda: self.is_guarded(space, PODS[2]))
        self.apply(space, "--image", "atoll:2")
        wait_until("the controller has tried to delete a pod", lambda: self.updated(space) or self.plane.items(
            "events", space, "--field-selector=reason=FailedDelete"))
        self.assertEqual(self.updated(space), [])

    def test_the_api_server_accepts_the_manifests_and_their_pods(self):
        # The second cluster has names that YAML takes for a boolean and for numbers unless they are quoted.
        for space, options in (("atoll", ("--regions", "eu,us")),
                               ("123", ("--cluster", "no", "--regions", "on,1e3", "--spread", "preferred", "--storage",
                                        "1Ti", "--storage-class", "true", "--image", "a@b", "--zones", "1,no,2",
                                        "--zone-label", "on", "--clients", "4,off", "--peers", "127.2.0.0/16",
                                        "--backup", "1Ti", "--backup-class", "false"))):
            self.plane.add_namespace(space)
            self.apply(space, *options)
            self.wait_for_pods(space, 6)
            topology = (self.folder / space / "topology.toml").read_text()
            for pod in self.pods(space).values():
                self.assertIn('"{hostname}.{subdomain}.{}.svc.cluster.local"'.format(space, **pod["spec"]), topology)
        self.plane.kubectl("create", "job", "now", "-n", "123", "--from=cronjob/no-on-backup")
        self.plane.kubectl("scale", "deployment/no-on-restore", "-n", "123", "--replicas=1")
        wait_until("the other pods exist", lambda: [
            len(self.pods("123", program)) for program in ("atoll-backup", "atoll-anchor")] == [2, 6])
        wait_until("each budget covers the nodes of its region", lambda: [
            budget["status"]["expectedPods"] for budget in self.plane.items("pdb", "123")] == [3, 3])
        self.follow(self.write("123", "--backup", "none", "--clients", "none", "--peers", "none"))
        self.assertEqual(self.plane.items("cronjobs,networkpolicies", "123"), [])
        self.assertIn("no-on-backup", [claim["metadata"]["name"] for claim in self.plane.items("pvc", "123")])

        def templates():
            return [found["spec"]["template"] for found in self.plane.items("statefulsets", "atoll")]

        before = templates()
        self.apply("atoll", "--nodes", "4")
        self.wait_for_pods("atoll", 8)
        self.apply("atoll", "--applied")
        self.assertEqual(templates(), before)  # A change of the topology replaces no pod.
        self.assertNotIn("topology.next.toml", self.plane.items("configmaps", "atoll")[0]["data"])

        manifest = self.folder / "atoll/manifests/eu.yaml"
        manifest.write_text(manifest.read_text().replace("minReadySeconds", "minReadySecond"))
        refused = self.plane.kubectl("apply", "--validate=strict", "-f", manifest, check=False)
        self.assertIn("unknown field", refused.stderr)

    def test_an_update_waits_for_a_pod_that_is_down_and_then_completes(self):
        self.start("down")
        self.check_update_waits("down")
        # The controller creates a missing pod, and tries to delete the next pod in the same pass.
        self.plane.kubectl("delete", "pod", PODS[0], "-n", "down")
        for name, updated in zip((PODS[0], PODS[2], PODS[1]), (PODS[:1], PODS[::2], PODS)):
            wait_until(name + " is replaced", lambda: name in self.updated("down"))
            self.assertEqual(self.updated("down"), updated)
            self.plane.report("down", name, True)

    def test_an_update_waits_for_a_pod_that_cannot_be_created(self):
        self.start("missing")
        wait_until("the policies are in effect", lambda: self.is_guarded("missing", PODS[2]))
        self.plane.kubectl("patch", "statefulset", "atoll-eu", "-n", "missing", "-p", json.dumps({
            "spec": {"template": {"spec": {"serviceAccountName": "absent"}}}}))
        wait_until("the controller has seen the new template", lambda: [
            found["status"]["observedGeneration"] for found in self.plane.items("statefulsets", "missing")] == [2])
        self.plane.kubectl("delete", "pod", PODS[0], "-n", "missing")
        wait_until("the budget alone protects the pods", lambda: self.is_guarded("missing", PODS[2]))
        self.assertEqual(sorted(self.pods("missing")), PODS[1:])

    def test_an_update_waits_if_the_api_server_does_not_see_the_budget(self):
        self.start("unseen")
        self.plane.kubectl("delete", "validatingadmissionpolicybinding", "unseen.atoll-eu.budget")
        wait_until("the list of pods alone protects the pods", lambda: "unseen.atoll-eu.pods" in self.plane.kubectl(
            "delete", "--raw", "/api/v1/namespaces/unseen/pods/atoll-eu-2?dryRun=All", check=False).stderr)

    def test_the_guard_lets_operators_and_removals_pass(self):
        self.start("pass")
        wait_until("the policies are in effect", lambda: self.is_guarded("pass", PODS[2]))
        self.assertFalse(self.is_guarded("pass", PODS[0]))
        self.plane.kubectl("delete", "pod", PODS[2], "-n", "pass", "--dry-run=server")
        # The pods of removed nodes are not ready, and none of them may wait for another.
        self.apply("pass", "--nodes", "5")
        self.wait_for_pods("pass", 5)
        for name in ("atoll-eu-3", "atoll-eu-4"):
            self.plane.report("pass", name, False)
        for options in (("--applied",), ("--nodes", "3"), ("--applied",)):
            self.apply("pass", *options)
        self.wait_for_pods("pass", 3)
        self.plane.kubectl("delete", "statefulset/atoll-eu", "-n", "pass")
        self.wait_for_pods("pass", 0)

    def test_manual_updates_leave_pods_to_evictions(self):
        self.start("manual")
        self.follow(self.write("manual", "--updates", "manual", "--image", "atoll:2"))
        self.assertNotIn("manual.", self.plane.kubectl("get", "validatingadmissionpolicy", "-o", "name").stdout)

        def evict(name):
            eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
            return self.plane.kubectl("create", "--raw", "/api/v1/namespaces/manual/pods/{}/eviction".format(name),
                                      "-f", "-", stdin=eviction, check=False)

        self.assertIn("disruption budget", evict(PODS[2]).stderr)
        wait_until("the pod that is down is evicted", lambda: evict(PODS[0]).returncode == 0)
        wait_until("that pod alone is replaced", lambda: self.updated("manual") == PODS[:1])

    def test_a_cluster_of_version_0_4_takes_new_manifests_and_larger_volumes(self):
        self.plane.add_namespace("old")
        self.plane.kubectl("apply", "-f", SOURCE / "tests/containers/stateful_set_0_4.yaml")
        self.wait_for_pods("old", 3)
        self.apply("old", "--regions", "eu", "--zones", "a,b,c", "--clients", "shop", "--backup", "1Gi")

        self.plane.add_namespace("grown")
        self.apply("grown", "--regions", "eu")
        self.wait_for_pods("grown", 3)
        before = {pod["metadata"]["uid"] for pod in self.pods("grown").values()}
        # Only a bound claim can grow, and nothing binds claims here.
        self.follow(re.sub(r".* patch pvc .*", "", self.write("grown", "--storage", "20Gi", "--recreate")))
        wait_until("the new StatefulSet adopts the pods", lambda: before == {
            pod["metadata"]["uid"] for pod in self.pods("grown").values() if "ownerReferences" in pod["metadata"]})

    def test_zones_hold_the_pods_of_their_nodes_even_while_a_zone_is_lost(self):
        # This test runs last, because a pod on a machine cannot be deleted without a kubelet.
        for zone in "abcd":
            for number in range(3):
                self.plane.add_machine("{}{}".format(zone, number), zone)
        self.plane.add_namespace("zones")
        self.apply("zones", "--regions", "eu", "--nodes", "5", "--zones", "c,a,b")

        def zones():
            return "".join(pod["spec"].get("nodeName", "-")[0] for _, pod in sorted(self.pods("zones").items()))

        wait_until("the pods are scheduled", lambda: re.fullmatch("[a-d]{5}", zones()))
        self.assertEqual(zones(), "cabca")
        self.assertEqual(re.findall(r'zone = "(.)"', (self.folder / "zones/topology.toml").read_text()), list("cabca"))
        self.plane.kubectl("delete", "nodes", "-l", "topology.kubernetes.io/zone=c")
        for number in range(3):
            self.plane.kubectl("delete", "pods", "-n", "zones", "--grace-period=0", "--force",
                               "--field-selector=spec.nodeName=c{}".format(number))
        wait_until("the scheduler finds no machine", lambda: [
            "conditions" in pod["status"] for pod in self.pods("zones").values()] == [True] * 5)
        self.assertEqual(zones(), "-ab-a")
        for number in range(2):
            self.plane.add_machine("c{}".format(number), "c")
        wait_until("the pods return to their zone", lambda: zones() == "cabca")

    def test_compose_accepts_its_file(self):
        done = self.plane.run(self.tools / "docker-compose", "-f", SOURCE / "compose.yaml", "config", "--format=json")
        self.assertEqual(done.stderr, "")
        services = json.loads(done.stdout)["services"]
        ports = [port for service in services.values() for port in service.get("ports", [])]
        self.assertEqual(({port["host_ip"] for port in ports}, len({port["published"] for port in ports})),
                         ({"127.0.0.1"}, 27))
        self.assertTrue(all(service["read_only"] for service in services.values()))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("atoll", type=Path, help="the atoll command")
    parser.add_argument("tools", type=Path, help="a conda environment with {}; micromamba creates it if it is "
                        "missing".format(", ".join(PACKAGES)))
    chosen, rest = parser.parse_known_args()
    Validation.atoll, Validation.tools = chosen.atoll.resolve(), chosen.tools.resolve() / "bin"
    skip_unless(["ip", "openssl"] + ([] if Validation.tools.exists() else ["micromamba"]))
    if not Validation.tools.exists():
        subprocess.run(["micromamba", "create", "-q", "-y", "-p", Validation.tools.parent, "-c", "conda-forge",
                        *PACKAGES], check=True)
    leave_the_network()
    unittest.main(argv=[sys.argv[0], *rest], verbosity=2)
