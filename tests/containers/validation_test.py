#!/usr/bin/env python3
"""A real API server of Kubernetes accepts the manifests, and Docker Compose accepts compose.yaml. No pod runs here."""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from image import SOURCE
from runtime import answers, leave_the_network, skip_unless, wait_until

PACKAGES = ("kubernetes-server", "kubernetes-client", "etcd", "docker-compose")
SERVER = "https://127.0.0.1:6443"
TOKEN = "token-of-this-test"


class Validation(unittest.TestCase):
    atoll = tools = None

    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(prefix="atoll-validation-"))
        self.addCleanup(shutil.rmtree, self.folder)

    def run_program(self, *command, check=True):
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, timeout=300,
                              env={"HOME": str(self.folder), "KUBECONFIG": str(self.folder / "kubeconfig")})
        self.assertFalse(check and done.returncode, done.stderr)
        return done

    def kubectl(self, *arguments, check=True):
        return self.run_program(self.tools / "kubectl", "--warnings-as-errors", *arguments, check=check)

    def items(self, kind, namespace):
        return json.loads(self.kubectl("get", kind, "-n", namespace, "-o", "json").stdout)["items"]

    def serve(self, name, *arguments):
        with open(self.folder / (name + ".log"), "w") as log:
            server = subprocess.Popen([self.tools / name, *arguments], cwd=self.folder, stdout=log, stderr=log, env={})
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)

    def start_control_plane(self):
        self.run_program(shutil.which("openssl"), "genrsa", "-out", "accounts.key", "2048")
        (self.folder / "tokens").write_text(TOKEN + ",admin,admin,system:masters\n")
        (self.folder / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": SERVER, "insecure-skip-tls-verify": True}}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        self.serve("etcd", "--data-dir=etcd", "--unsafe-no-fsync", "--listen-peer-urls=http://127.0.0.1:2380",
                   "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379")
        self.serve("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir=certificates",
                   "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
                   "--service-cluster-ip-range=127.65.0.0/24", "--token-auth-file=tokens", "--authorization-mode=RBAC",
                   "--service-account-issuer=" + SERVER, "--service-account-key-file=accounts.key",
                   "--service-account-signing-key-file=accounts.key")
        wait_until("the API server is ready", lambda: answers(SERVER + "/readyz"))
        self.serve("kube-controller-manager", "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0",
                   "--controllers=statefulset,serviceaccount,disruption")

    def apply(self, name, *options):
        self.run_program(self.atoll, "kubernetes", name, *options)
        return self.kubectl("apply", "--validate=strict", "-f", name + "/manifests").stdout

    def test_the_api_server_accepts_the_manifests_and_their_pods(self):
        self.start_control_plane()
        # The second cluster has names that YAML takes for a boolean and for numbers unless they are quoted.
        for space, options in (("atoll", ("--regions", "eu,us")),
                               ("123", ("--namespace", "123", "--cluster", "no", "--regions", "on,1e3", "--spread",
                                        "preferred", "--storage", "1Ti", "--storage-class", "true", "--image", "a@b"))):
            self.kubectl("create", "namespace", space)
            self.kubectl("label", "namespace", space, "pod-security.kubernetes.io/enforce=restricted",
                         "pod-security.kubernetes.io/warn=restricted")
            self.apply(space, *options)
            wait_until("all pods exist, although none is ready", lambda: len(self.items("pods", space)) == 6)
            topology = (self.folder / space / "topology.toml").read_text()
            for pod in self.items("pods", space):
                self.assertIn('"{hostname}.{subdomain}.{}.svc.cluster.local"'.format(space, **pod["spec"]), topology)
            wait_until("each budget covers its region", lambda: [
                budget["status"]["expectedPods"] for budget in self.items("pdb", space)] == [3, 3])

        def templates():
            return [found["spec"]["template"] for found in self.items("statefulsets", "atoll")]

        before = templates()
        self.apply("atoll", "--nodes", "4")
        wait_until("the new pods exist", lambda: len(self.items("pods", "atoll")) == 8)
        self.assertEqual(templates(), before)  # No old pod is replaced while the change is pending.
        self.apply("atoll", "--applied", "--image", "atoll:next")
        self.assertNotIn("topology.next.toml", self.items("configmaps", "atoll")[0]["data"])

        manifest = self.folder / "atoll/manifests/eu.yaml"
        manifest.write_text(manifest.read_text().replace("minReadySeconds", "minReadySecond"))
        self.assertIn("unknown field", self.kubectl("apply", "--validate=strict", "-f", manifest, check=False).stderr)

    def test_compose_accepts_its_file(self):
        done = self.run_program(self.tools / "docker-compose", "-f", SOURCE / "compose.yaml", "config", "--format=json")
        self.assertEqual(done.stderr, "")
        services = json.loads(done.stdout)["services"]
        ports = [port for service in services.values() for port in service.get("ports", [])]
        self.assertEqual(({port["host_ip"] for port in ports}, len({port["published"] for port in ports})),
                         ({"127.0.0.1"}, 18))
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
