"""A small tmpfs for a node of a test cluster, which can be filled. Tests are skipped where mounting is not allowed."""

import errno
import os
import shutil
import subprocess
import time
import unittest

DISK_BYTES = 136 << 20  # four log segments of 16 MiB, what LMDB needs, and the reserve of 32 MiB for deletes
ROOM_BYTES = 64 << 20  # that can be made; less may leave a node with its reserve alone
LOG = "log.txt"  # belongs to the harness, which goes on writing when the disk is full


class SmallDisk:
    """The data directory of a stopped node lies on a small disk from then on."""

    def __init__(self, node_dir, size=DISK_BYTES):
        self.size = size
        self.at, self.before = node_dir, node_dir + ".before"

    def __enter__(self):
        os.rename(self.at, self.before)
        os.mkdir(self.at)
        mounted = subprocess.run(["mount", "-t", "tmpfs", "-o", "size={}".format(self.size), "tmpfs", self.at],
                                 capture_output=True, text=True)
        if mounted.returncode != 0:
            self._return()
            raise unittest.SkipTest("cannot mount a small tmpfs: " + mounted.stderr.strip())
        for name in os.listdir(self.before):
            if name != LOG:
                shutil.move(os.path.join(self.before, name), self.at)
        os.symlink(os.path.join(self.before, LOG), os.path.join(self.at, LOG))
        with open(os.path.join(self.at, "first"), "wb") as file:
            os.posix_fallocate(file.fileno(), 0, ROOM_BYTES)
        return self

    def __exit__(self, kind, error, trace):
        subprocess.run(["umount", "--lazy", self.at], check=True)
        self._return()

    def _return(self):
        os.rmdir(self.at)
        os.rename(self.before, self.at)

    def fill(self):
        """Somebody else takes what room there is, and what the node gives back when a file of its own did not fit."""
        refused = 0
        with open(os.path.join(self.at, "second"), "wb", buffering=0) as file:
            while refused < 10:
                try:
                    file.write(bytes(4096))
                    refused = 0
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
                    refused += 1
                    time.sleep(0.05)

    def enlarge(self) -> None:
        """The disk then has room for memtables of the default size, too."""
        subprocess.run(["mount", "-o", "remount,size=1G", self.at], check=True)

    def make_room(self):
        for name in ("first", "second"):
            os.remove(os.path.join(self.at, name))
