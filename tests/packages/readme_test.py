#!/usr/bin/env python3
"""Both commands of the README in a bare Debian 13 with GCC 16, on a copy of the source files that git tracks. The
tests run as an ordinary user without a network."""

import shutil
import subprocess
import unittest
from pathlib import Path

from debian import ENVIRONMENT, Debian, copy_compiler
from fixture import SOURCE, FolderTest, require, require_root_and

# The mounts and all processes end with their namespaces. The network is shared, because the commands install packages.
ISOLATED = ["unshare", "--mount", "--pid", "--fork", "--kill-child"]
ENTER = """
mount --bind "$0" "$0"
mount -t proc proc "$0/proc"
mount --rbind /dev "$0/dev"
mount --rbind /sys "$0/sys"
chroot "$0" env -C /atoll sh -exc "$1"
"""
COMMANDS = """
PATH=/usr/local/bin:$PATH
tools/quickstart
build/atoll set greeting hello --region eu -t .atoll-dev/topology.toml
build/atoll digest --wait 60 -t .atoll-dev/topology.toml
test "$(build/atoll get greeting --region ap -t .atoll-dev/topology.toml)" = hello
build/atoll dev down --wipe
apt-get install -y --no-install-recommends iproute2
useradd --create-home newcomer
chown -R newcomer .
unshare --net sh -ec 'ip link set lo up; runuser -u newcomer env PATH="$PATH" tools/test'
"""


def copy_source(target: Path) -> None:
    for name in subprocess.check_output(["git", "-C", SOURCE, "ls-files", "-z"], text=True).split("\0"):
        if (SOURCE / name).is_file():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(SOURCE / name, target / name, follow_symlinks=False)


def run_in(root: Path, script: str) -> int:
    return subprocess.run([*ISOLATED, "sh", "-ec", ENTER, root, script], env=ENVIRONMENT, stdin=subprocess.DEVNULL,
                          check=False).returncode


class Readme(FolderTest):
    def test_quickstart_and_tests_succeed_on_debian_13(self) -> None:
        root = Debian(self.folder / "root", "trixie").root
        copy_compiler(root)
        copy_source(root / "atoll")
        self.assertEqual(run_in(root, COMMANDS), 0)


if __name__ == "__main__":
    require_root_and("mmdebstrap")
    require(subprocess.call([*ISOLATED, "true"]) == 0, "the right to create namespaces")
    unittest.main()
