"""Runs the programs in applications/, which connect with the settings of docs/reference/libraries.md.

A program takes the arguments MODE PREFIX RATE PORT..., and works on the keys PREFIX:0 to PREFIX:99. The environment
variables APP_USER, APP_PASSWORD and APP_CA make it authenticate and use TLS. The modes are:

features  Tries what the library offers in cluster mode, and leaves the value 4 in each key.
count     Increments the keys in turn, up to RATE times a second, until standard input ends. It uses single commands,
          scripts, pipelines and transactions. For each increment, it prints the key's number, the Unix times in
          milliseconds at which the request began and ended, and "ok" or the error.
incr      Is like count, but uses only INCR."""

import contextlib
import glob
import os
import shutil
import subprocess
import sys
import tempfile
from typing import NamedTuple

import npm
from cluster import WAIT_SECONDS_MAX, wait_until
from library_errors import DEBIAN_GO

FOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "applications")
KEYS = 100
RECENT_REDIS_PY = "redis-py=7.4.0"


def node_folder():
    return npm.installed(*glob.glob(FOLDER + "/*.mjs"))


def install_recent_redis_py(folder):
    """Returns the words that make a command use that version."""
    subprocess.run(["micromamba", "create", "-qy", "--no-deps", "-p", folder + "/python", "-c", "conda-forge",
                    RECENT_REDIS_PY], check=True)
    found, = glob.glob(folder + "/python/**/redis-*.dist-info", recursive=True)
    return ["env", "PYTHONPATH=" + os.path.dirname(found)]


@contextlib.contextmanager
def installed():
    """Yields the command of each library that this machine can run, by the library's name."""
    with node_folder() as folder:
        python = [sys.executable, FOLDER + "/redis_py.py"]
        node_redis = ["node", folder + "/node_redis.mjs"]
        commands = {"ioredis": ["node", folder + "/ioredis.mjs"], "redis-py-debian": python, "node-redis": node_redis,
                    "node-redis-multi": ["env", "APP_ONLY_MULTI=1", *node_redis]}
        if shutil.which("micromamba"):
            commands["redis-py"] = [*install_recent_redis_py(folder), *python]
        if glob.glob("/usr/lib/php/*/redis.so"):
            commands["phpredis"] = ["php", FOLDER + "/phpredis.php"]
        if shutil.which("go") and os.path.isdir(DEBIAN_GO + "/src/github.com/mna/redisc"):
            subprocess.run(["go", "build", "-o", folder + "/redisc", FOLDER + "/redisc.go"], check=True,
                           env={**os.environ, "GO111MODULE": "off", "GOPATH": DEBIAN_GO})
            commands["redisc"] = [folder + "/redisc"]
        print("libraries:", ", ".join(commands), flush=True)
        yield commands


class Request(NamedTuple):
    key: int
    began: float  # in seconds, like time.time()
    ended: float
    error: str  # empty after a success


class Counter:
    """A program that increments in the background."""

    def __init__(self, command, environment=None):
        self.output = tempfile.NamedTemporaryFile()
        self.process = subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE, stdout=self.output,
                                        env=environment)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()
        self.output.close()

    def requests(self):
        """Returns the requests that have ended."""
        assert not self.process.poll(), f"{self.process.args} has failed"
        with open(self.output.name) as file:
            lines = [line[:-1].split(" ", 3) for line in file if line.endswith("\n")]
        return [Request(int(key), int(began) / 1000, int(ended) / 1000, "" if outcome == "ok" else outcome)
                for key, began, ended, outcome in lines]

    def wait_for_all_keys(self, since):
        wait_until(f"{self.process.args} increments every key",
                   lambda: len({one.key for one in self.requests() if one.began > since and not one.error}) == KEYS)

    def finish(self):
        self.process.stdin.close()
        self.process.wait(WAIT_SECONDS_MAX)
        return self.requests()
