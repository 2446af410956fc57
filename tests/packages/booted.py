"""A test case that boots the Debian in its `root` with a real systemd, in a container that has only loopback."""

import subprocess
import time
from pathlib import Path
from typing import Callable

from debian import ENVIRONMENT
from fixture import FolderTest


class BootedTest(FolderTest):
    root: Path

    def boot(self) -> None:
        container = subprocess.Popen(
            ["systemd-nspawn", "--quiet", "--boot", "--register=no", "--keep-unit", "--private-network",
             "--console=pipe", "--directory={}".format(self.root)],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, start_new_session=True)
        self.addCleanup(self.halt, container)
        children = Path("/proc/{0}/task/{0}/children".format(container.pid))
        self.wait_until(lambda: children.read_text().split() != [])
        self.leader = children.read_text().split()[0]
        self.wait_until(lambda: self.run_inside("systemctl", "is-system-running")[1].strip() in ("running", "degraded"))

    def halt(self, container: subprocess.Popen) -> None:
        try:
            self.run_inside("systemctl", "poweroff", "--no-block")
            container.wait(timeout=60)
        finally:
            container.kill()
            container.wait()

    def wait_until(self, condition: Callable[[], bool], seconds: float = 120) -> None:
        end = time.monotonic() + seconds
        while not condition():
            self.assertLess(time.monotonic(), end, "waited for {} s".format(seconds))
            time.sleep(0.2)

    def start(self, *command: str) -> subprocess.Popen:
        inside = ["nsenter", "--target", self.leader, "--mount", "--uts", "--ipc", "--net", "--pid", "--"]
        return subprocess.Popen([*inside, *command], env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True)

    def run_inside(self, *command: str, seconds: int = 90) -> tuple[int, str]:
        process = self.start(*command)
        try:
            printed, _ = process.communicate(timeout=seconds)
        finally:
            process.kill()
        return process.returncode, printed

    def done(self, *command: str, seconds: int = 90) -> str:
        status, printed = self.run_inside(*command, seconds=seconds)
        self.assertEqual(status, 0, "{}: {}".format(" ".join(command), printed))
        return printed.strip()

    def show(self, unit: str, name: str) -> str:
        return self.done("systemctl", "show", "--value", "--property=" + name, unit)
