"""What Atoll refuses, libraries raise: none takes the error for a result, and the connection goes on.

Each library makes the same calls by the methods that its users call. The programs in calls/ read a JSON list of calls,
[method, word...] or ["pipeline", call...], and print a line for each: the answer, or "raised" and the message."""

import glob
import json
import os
import shutil
import subprocess
import sys
from typing import NamedTuple

CALLS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "calls")
DEBIAN_NODE, DEBIAN_GO = "/usr/share/nodejs", "/usr/share/gocode"
LARGE = "v" * (17 << 20)


class Library(NamedTuple):
    program: str  # in calls/
    files: str  # of Debian's package; empty: npm has it
    script: list  # how a script without keys is run
    typo: list  # how a command is sent that no library has a method for
    false: bool = False  # is the answer to errors that begin with ERR or WRONGTYPE, from Redis, too


LIBRARIES = {
    "phpredis": Library("php calls.php", "/usr/lib/php/*/redis.so", ["eval", "return 1"],
                        ["rawCommand", "GETT", "x"], false=True),
    "Predis": Library("php calls.php", "/usr/share/php/Predis", ["eval", "return 1", 0], ["executeRaw", ["GETT", "x"]]),
    "redis-py": Library(sys.executable + " calls.py", "/usr/lib/python3/dist-packages/redis", ["eval", "return 1", 0],
                        ["execute_command", "GETT", "x"]),
    "redis-rb": Library("ruby calls.rb", "/usr/share/rubygems-integration/all/gems/redis-*", ["eval", "return 1"],
                        ["call", "GETT", "x"]),
    "go-redis": Library("go run calls.go", DEBIAN_GO + "/src/gopkg.in/redis.v5", ["eval", "return 1", 0],
                        ["GETT", "x"]),
    "node-redis": Library("node calls.js", DEBIAN_NODE + "/redis", ["eval", "return 1"],
                          ["sendCommand", ["GETT", "x"]]),
    "ioredis": Library("node calls.js", "", ["eval", "return 1", 0], ["call", "GETT", "x"]),
}


def with_text(script, text):
    return [script[0], text, *script[2:]]


def calls_of(library, key):
    """Each call, and how its answer begins."""
    append, lastsave = ["append", key, "x"], ["lastsave"]
    return [
        (library.script, "1$"),
        (with_text(library.script, "return string.rep('x', 2^30)"), "raised .*TOOLARGE"),
        (lastsave, "raised .*NOTOFFERED"),
        (["set", "large", LARGE], "raised .*TOOLARGE"),
        (["get", "k" * 65537], "raised .*TOOLARGE"),
        (append, "1$"),
        (["sadd", key, "x"], "false" if library.false else "raised .*WRONGTYPE"),
        (library.typo, "false" if library.false else ".*unknown command 'GETT'"),
        (["pipeline", append, lastsave, append], "raised .*NOTOFFERED"),
        (["pipeline", append, ["set", "large", LARGE], append], "raised .*TOOLARGE"),
        (["strlen", key], "5$"),
    ]


def check(test, name, port, node_modules=DEBIAN_NODE):
    """Skips the test where Debian's package is not installed."""
    library = LIBRARIES[name]
    command = library.program.split()
    if shutil.which(command[0]) is None or (node_modules == DEBIAN_NODE and not glob.glob(library.files)):
        test.skipTest(name + " is not installed")
    calls = calls_of(library, name)
    environment = {**os.environ, "NODE_PATH": node_modules, "GO111MODULE": "off", "GOPATH": DEBIAN_GO}
    done = subprocess.run([*command, name, str(port)], cwd=CALLS, env=environment,
                          input=json.dumps([call for call, _ in calls]), capture_output=True, text=True, timeout=120)
    answers = done.stdout.splitlines()
    test.assertEqual((done.returncode, len(answers)), (0, len(calls)), done.stdout + done.stderr)
    for (call, expected), answer in zip(calls, answers):
        test.assertRegex(answer, "^" + expected, "{}: {:.60}".format(name, str(call)))
