#!/usr/bin/env python3
"""Follows docs/operations/three-regions.md with the Debian packages. Then a fourth region is added and given up. Each
machine is a container with its own files and its own systemd. The containers share a network that has only loopback
addresses, and a SeaweedFS with the bucket.

    [ATOLL_PROGRAMS=BUILD_DIR] [ATOLL_PARTITIONS=N] three_regions_test.py

ATOLL_PARTITIONS shortens the test, because each join then moves fewer partitions."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import unittest
from pathlib import Path

from debian import ENVIRONMENT, Debian, build_packages
from fixture import SOURCE, FolderTest, require_root_and

sys.path.append(str(SOURCE / "tests/cluster"))

import walkthrough  # noqa: E402
from cluster import wait_until  # noqa: E402

# This program serves the bucket until its input ends.
STORE = """import json, sys, object_store
store = object_store.ObjectStore()
store.create()
try:
    store.start()
    print(json.dumps(store.variables), flush=True)
    sys.stdin.read()
finally:
    store.close()"""


def own_cgroups() -> list[Path]:
    """Returns the groups of this process in the hierarchies by which systemd tracks its services."""
    top = Path("/sys/fs/cgroup")
    mounts = {"": top} if (top / "cgroup.procs").exists() else {"": top / "unified", "name=systemd": top / "systemd"}
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    return [mounts[kind] / path[1:] for _, kind, path in lines if kind in mounts and mounts[kind].exists()]


def remove_cgroup(group: Path) -> None:
    for folder, _, _ in os.walk(group, topdown=False):
        os.rmdir(folder)


class ThreeRegions(FolderTest):
    def setUp(self) -> None:
        build_packages(SOURCE, "1", self.folder / "packages")
        debian = Debian(self.folder / "image")
        debian.run("apt-get", "install", "-y", "--no-install-recommends", "systemd-sysv", "redis-tools", "openssl",
                   "haproxy", "python3-redis")
        debian.run("systemctl", "disable", "haproxy")
        debian.install(self.folder / "packages")
        for unneeded in ("packages", "var/cache/apt", "var/lib/apt/lists"):
            shutil.rmtree(debian.root / unneeded)
        self.containers: dict[str, subprocess.Popen] = {}
        self.store_variables: dict[str, str] = {}
        for name in ("work", "app", *walkthrough.NODES):
            self.boot(name, debian.root)
        store = self.enterContext(subprocess.Popen(
            ["nsenter", f"--net=/proc/{self.init_of('work')}/ns/net", sys.executable, "-B", "-c", STORE],
            cwd=SOURCE / "tests/cluster", stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert store.stdout
        self.store_variables = json.loads(store.stdout.readline())

    def init_of(self, name: str) -> str:
        """Returns the process id of the container's systemd."""
        return Path("/proc/{0}/task/{0}/children".format(self.containers[name].pid)).read_text().strip()

    def boot(self, name: str, image: Path) -> None:
        root = self.folder / name
        root.mkdir()
        subprocess.run(["cp", "--archive", "--link", image / "usr", root], check=True)
        subprocess.run(["cp", "--archive", *(path for path in image.iterdir() if path.name != "usr"), root], check=True)
        network = "--private-network"
        if self.containers:
            network = f"--network-namespace-path=/proc/{self.init_of('work')}/ns/net"
        # In a shared group, each systemd would take the services of the other containers for its own.
        groups = [parent / f"{self.folder.name}-{name}" for parent in own_cgroups()]
        for group in groups:
            group.mkdir()
            self.addCleanup(remove_cgroup, group)
        self.containers[name] = subprocess.Popen(
            ["systemd-nspawn", "--quiet", "--boot", "--register=no", "--keep-unit", network, "--console=pipe",
             f"--directory={root}"],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, start_new_session=True,
            preexec_fn=lambda: [(group / "cgroup.procs").write_text("0") for group in groups])
        self.addCleanup(self.destroy, name)
        wait_until(name + " has its own files",
                   lambda: Path(f"/proc/{self.init_of(name)}/root/run/systemd/system").exists())
        wait_until(name + " has booted",
                   lambda: self.run_on(name, "systemctl is-system-running")[1].strip() in ("running", "degraded"))

    def destroy(self, name: str) -> None:
        if self.containers[name].poll() is None:
            os.kill(int(self.init_of(name)), signal.SIGKILL)
        self.containers[name].wait(timeout=60)

    def run_on(self, name: str, command: str, typed: str = "") -> tuple[int, str, str]:
        if command.startswith("atoll node init") and "ATOLL_PARTITIONS" in os.environ:
            command += " --partitions " + os.environ["ATOLL_PARTITIONS"]
        variables = self.store_variables if name == "work" else {}
        done = subprocess.run(["nsenter", "--target", self.init_of(name), "--mount", "--uts", "--ipc", "--net", "--pid",
                               "--", "bash", "-c", "cd; " + command], input=typed, capture_output=True, text=True,
                              timeout=600, env={**ENVIRONMENT, **variables, "HOME": "/root"})
        return done.returncode, done.stdout, done.stderr

    def test_the_manual(self) -> None:
        operator = walkthrough.Operator(self, self.run_on)
        operator.install_three_regions()
        operator.add_and_lose_a_region(self.destroy)
        secrets = [text for name, text in operator.pasted.items() if name != "PUBLIC-KEY"]
        secrets.append((self.folder / "eu-1/etc/atoll/token.key").read_text().strip())
        for node in walkthrough.NODES[:9]:
            self.assertEqual(self.run_on(node, "systemctl is-enabled atoll@" + node)[1], "enabled\n")
            journal = self.run_on(node, "journalctl --no-pager")[1]
            self.assertIn("node=" + node, journal)
            self.assertEqual([secret for secret in secrets if secret in journal], [])
            file = self.folder / node / "etc/atoll/topology.toml"
            wait_until(node + " has a current topology file",
                       lambda: re.findall(r'name = "(..-\d)"', file.read_text()) == walkthrough.NODES[:9])
            self.assertEqual(self.run_on(node, "systemctl --failed --no-legend list-units atoll*")[1], "")
        self.assertEqual(self.run_on("us-1", "systemctl restart atoll@us-1")[0], 0)
        wait_until("root on a node finds the cluster healthy", lambda: self.run_on("us-1", "atoll status")[0] == 0)


if __name__ == "__main__":
    require_root_and("mmdebstrap", "systemd-nspawn")
    unittest.main()
