"""Installs the libraries that package.json pins into a folder that is gone after the test."""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import tempfile

from cluster import SKIPPED

HERE = os.path.dirname(os.path.abspath(__file__))
INSTALL = ["npm", "install", "--engine-strict", "--no-package-lock", "--ignore-scripts", "--no-audit", "--no-fund",
           "--fetch-retries=1", "--fetch-retry-mintimeout=1000"]
UNREACHABLE = re.compile(r"ENOTFOUND|EAI_\w+|ECONN\w+|ENET\w+|EHOST\w+|\w*TIMEDOUT|\w*TIMEOUT")


def skip(reason):
    print("skipped: " + reason)
    sys.exit(SKIPPED)


@contextlib.contextmanager
def installed(*programs):
    """Yields a folder with the libraries and copies of `programs`. The test is skipped where npm is missing or reaches
    no registry, and fails on any other complaint of npm."""
    if shutil.which("npm") is None:
        skip("found no npm, expected that of Node.js 26")
    with tempfile.TemporaryDirectory(prefix="atoll-node-") as folder:
        for name in ("package.json", *programs):
            shutil.copy(os.path.join(HERE, name), folder)
        done = subprocess.run(INSTALL, cwd=folder, capture_output=True, text=True)
        if done.returncode != 0 and UNREACHABLE.search(done.stderr):
            skip("npm reaches no registry, expected one to install the libraries from")
        if done.returncode != 0:
            sys.exit("npm install failed:\n" + done.stderr)
        yield folder
