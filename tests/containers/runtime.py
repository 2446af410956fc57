"""Runs containers from the unpacked image with systemd-nspawn, which reads an OCI bundle and needs no engine.

Each container has a read-only root, no capabilities, and process ids and a host name of its own. All containers share
one network namespace with nothing but loopback, and one file /etc/hosts, which stands in for DNS."""

import argparse
import ctypes
import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request
from pathlib import Path

import image

SKIPPED = 77
SECONDS_MAX = 180
FOREIGN = "127.66.0.1"  # No node can listen at this address.
CLONE_NEWNET = 0x40000000


def wait_until(what, condition):
    end = time.monotonic() + SECONDS_MAX
    while not condition():
        if time.monotonic() > end:
            raise AssertionError("waited in vain until " + what)
        time.sleep(0.3)


def answers(url):
    """Whether a GET succeeds. Like a probe of Kubernetes, this accepts any certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        with opener.open(url, timeout=10):
            return True
    except OSError:
        return False


def redis(address, *command, port=7000):
    done = subprocess.run(["redis-cli", "-h", address, "-p", str(port), *command], capture_output=True, text=True,
                          timeout=SECONDS_MAX)
    return (done.stdout + done.stderr).strip()


def leave_the_network():
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot make a network namespace")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "route", "add", "unreachable", FOREIGN, "table", "local"], check=True)


def skip_unless(programs):
    missing = [name for name in programs if shutil.which(name) is None]
    if missing or os.geteuid() != 0:
        print("skipped: found no {}, expected it".format(", ".join(missing) or "root"))
        sys.exit(SKIPPED)


class Container:
    def __init__(self, test, arguments, mounts, hostname="container", user=None, groups=()):
        """`mounts` maps each path in the container to a folder outside, and whether the container may write to it."""
        config = test.image.config
        self.uid, self.gid = user or map(int, config["User"].split(":"))
        self.groups = list(groups)
        self.environment = config["Env"]
        self.bundle = Path(tempfile.mkdtemp(dir=test.folder))
        mounts = {"/etc/hosts": (test.hosts, False), **mounts}
        for path, (source, _) in mounts.items():
            target = test.image.root / path[1:]
            target.mkdir(parents=True, exist_ok=True) if source.is_dir() else target.touch()
        (self.bundle / "config.json").write_text(json.dumps({
            "ociVersion": "1.0.0", "hostname": hostname,
            "root": {"path": str(test.image.root)},
            "process": {"args": arguments, "env": self.environment, "cwd": config["WorkingDir"],
                        "user": {"uid": self.uid, "gid": self.gid, "additionalGids": self.groups},
                        "capabilities": dict.fromkeys(("bounding", "effective", "permitted", "inheritable"), [])},
            "linux": {"namespaces": [{"type": kind} for kind in ("pid", "ipc", "uts", "mount", "cgroup")]}}))
        # Everything that is read-only is an option, because systemd 252 does not take that from a bundle.
        binds = ["--bind{}={}:{}".format("" if writable else "-ro", source, path)
                 for path, (source, writable) in mounts.items()]
        with open(self.bundle / "log", "w") as log:
            self.process = subprocess.Popen(
                ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--console=pipe", "--resolv-conf=off",
                 "--read-only", "--no-new-privileges=yes", "--timezone=off", "--link-journal=no",
                 "--machine=atoll-{}".format(len(test.containers)), "--oci-bundle", self.bundle, *binds],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, env={**os.environ, "SYSTEMD_NSPAWN_TMPFS_TMP": "0"})
        self.name = hostname
        test.containers.append(self)

    @property
    def log(self):
        return (self.bundle / "log").read_text()

    @property
    def pid(self):
        """The id that the container's process 1 has outside."""
        return int(Path("/proc/{0}/task/{0}/children".format(self.process.pid)).read_text().split()[-1])

    def wait_for(self, text):
        wait_until("{} logs {}".format(self.name, text), lambda: text in self.log or self.process.poll() is not None)
        assert text in self.log, self.log

    def execute(self, *command):
        return subprocess.run(
            ["nsenter", "--target", str(self.pid), "--mount", "--uts", "--pid", "--wd", "--setuid", str(self.uid),
             "--setgid", str(self.gid), "/usr/bin/env", "-i", *self.environment, *command],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            timeout=SECONDS_MAX + 20)

    def wait(self):
        return self.process.wait(SECONDS_MAX)

    def stop(self, number=signal.SIGTERM):
        if self.process.poll() is None:
            os.kill(self.pid, number)
        return self.wait()


class ContainerTest(unittest.TestCase):
    image = None

    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(prefix="atoll-containers-"))
        self.addCleanup(shutil.rmtree, self.folder)
        self.hosts = self.folder / "hosts"
        self.names = {}
        self.publish({"localhost": "127.0.0.1"})
        self.containers = []
        self.addCleanup(self.remove_containers)

    def remove_containers(self):
        for container in self.containers:
            container.stop(signal.SIGKILL)
            print("---- {}\n{}".format(container.name, "".join(container.log.splitlines(True)[-8:])), end="")

    def publish(self, addresses):
        """The file keeps its inode, because it is mounted."""
        self.names.update(addresses)
        self.hosts.write_text("".join("{} {}\n".format(address, name) for name, address in self.names.items()))
        self.hosts.chmod(0o644)

    def volume(self, name):
        """A named volume starts as a copy of the image's folder."""
        if not (self.folder / name).exists():
            subprocess.run(["cp", "--archive", self.image.root / "var/lib/atoll", self.folder / name], check=True)
        return self.folder / name

    def start(self, arguments, mounts, **options):
        return Container(self, self.image.config["Entrypoint"] + arguments, mounts, **options)

    def is_healthy(self, container):
        self.assertIsNone(container.process.poll(), container.log)
        return container.execute(*self.image.config["Healthcheck"]["Test"][1:]).returncode == 0

    def succeed(self, container, *command):
        done = container.execute(*command)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout


def main(description):
    parser = argparse.ArgumentParser(description=description)
    image.add_options(parser)
    parser.add_argument("--built", action="store_true", help="use the image that the work folder already has")
    options, rest = parser.parse_known_args()
    skip_unless((*image.PROGRAMS, "systemd-nspawn", "nsenter", "ip", "openssl", "redis-cli"))
    with tempfile.TemporaryDirectory(prefix="atoll-image-") as temporary:
        ContainerTest.image = image.Image(options.work or Path(temporary))
        if not options.built:
            ContainerTest.image.build(options.programs)
        leave_the_network()
        unittest.main(argv=[sys.argv[0], *rest], buffer=True, verbosity=2)
