"""Runs the examples of a page of the manual from top to bottom, and compares their output with the page.

A fenced block with a file name is written to that file, and a text block is skipped. In a console block, "$ " starts a
command, and the lines below it are the expected output. There, "..." stands for any lines, or for the rest of a line.
A line that starts with "atoll> " is typed into the command above it."""

import glob
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

from cluster import ATOLL, wait_until
from ports import free_ports

SOURCE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
BUILD = os.path.dirname(os.path.abspath(ATOLL))
SECONDS_MAX = 240
PORT = re.compile(r"\b(7[0-9]{3}|8[0-9]{3})\b")


def blocks(page):
    """(language, file or "", lines) of each fenced block."""
    with open(page) as file:
        lines = file.read().split("\n")
    found, block = [], None
    for line in lines:
        if block is None and line.startswith("```"):
            language, _, name = line[3:].partition(" ")
            block = (language, name, [])
        elif line == "```":
            found.append(block)
            block = None
        elif block is not None:
            block[2].append(line)
    return found


def commands(lines):
    """(command, what is typed into it, expected lines) of a console block."""
    found = []
    for line in lines:
        if line.startswith("$ "):
            found.append((line[2:], [], []))
        elif re.match(r"^atoll> ", line):
            found[-1][1].append(line.split("> ", 1)[1])
        else:
            found[-1][2].append(line)
    return found


def pattern(expected):
    """What the output must match as a whole."""
    parts = []
    for line in expected:
        if line == "...":
            parts.append(r"(?:.*\n)*?")
        elif line.endswith("..."):
            parts.append(re.escape(line[:-3]) + r".*\n")
        else:
            parts.append(re.escape(line) + r"\n")
    return "".join(parts)


class PageTest(unittest.TestCase):
    """Gives each test a directory that stands for the source tree, and free ports for a local cluster."""

    LOGS = ".atoll-dev/*/log.txt"  # The ends of these files are printed when a command fails.
    MUST_SUCCEED = False  # Some tutorials show commands that fail.
    WAN_DELAY = "5ms"

    def setUp(self):
        self.ports = free_ports()
        self.addCleanup(self.ports.close)
        self.base = self.ports.base
        self.dir = tempfile.mkdtemp(prefix="atoll-page-")
        self.addCleanup(shutil.rmtree, self.dir)
        self.addCleanup(subprocess.run, ["build/atoll", "dev", "down"], cwd=self.dir, capture_output=True)
        os.symlink(BUILD, os.path.join(self.dir, "build"))
        os.symlink(os.path.join(SOURCE, "docs"), os.path.join(self.dir, "docs"))
        os.mkdir(os.path.join(self.dir, "bin"))
        # The pages show what redis-cli prints on a terminal.
        self.add_program("redis-cli", 'exec {} --no-raw "$@"'.format(shutil.which("redis-cli")))
        path = ":".join((self.dir + "/bin", os.path.dirname(sys.executable), os.environ["PATH"]))
        self.environment = {**os.environ, "ATOLL_HISTORY": "", "PATH": path}
        self.environment.pop("ATOLL_TOPOLOGY", None)

    def add_program(self, name, script):
        """Puts a shell script on the PATH of the page's commands."""
        with open(os.path.join(self.dir, "bin", name), "w") as file:
            file.write("#!/bin/bash\n" + script + "\n")
            os.chmod(file.fileno(), 0o755)

    def port_for(self, port):
        return port - 7000 + self.base

    def here(self, text):
        """Returns the page's text with the ports of this test's cluster."""
        text = PORT.sub(lambda match: str(self.port_for(int(match.group(1)))), text)
        options = " --wan-delay " + self.WAN_DELAY
        if "--base-port" not in text:
            options += " --base-port {}".format(self.base)
        return text.replace("atoll dev up", "atoll dev up" + options)

    def run_command(self, command, typed, expected):
        done = None

        def in_time():
            """On a busy machine, a reply can miss a short --deadline, and `atoll status` can meet a leader election.
            A command that has done nothing is repeated."""
            nonlocal done
            done = subprocess.run(["bash", "-c", self.here(command)], cwd=self.dir, capture_output=True, text=True,
                                  timeout=SECONDS_MAX, env=self.environment,
                                  input="".join(self.here(line) + "\n" for line in typed))
            if command == "atoll status" and self.MUST_SUCCEED:
                return done.returncode == 0
            return "--deadline" not in command or "nothing was done (timeout)" not in done.stdout + done.stderr

        wait_until(command + " is answered in time", in_time)
        print("$ " + command, flush=True)
        shown = done.stdout if done.stdout.endswith("\n") or not done.stdout else done.stdout + "\n"
        shown = re.sub(r"(?m)^\(\d+\.\d+s\)\n", "", shown)  # redis-cli prints the duration of slow commands.
        must_succeed = self.MUST_SUCCEED or "atoll dev up" in command
        if not re.fullmatch(pattern(expected), shown) or (must_succeed and done.returncode != 0):
            for log in sorted(glob.glob(os.path.join(self.dir, self.LOGS))):
                with open(log) as lines:
                    print("---- {}\n{}".format(log, "".join(lines.readlines()[-20:])))
            self.fail("$ {}\nexpected:\n{}\nfound:\n{}{}".format(command, "\n".join(expected), shown, done.stderr))

    def run_page(self, name, commands_min=6):
        ran = 0
        for language, file, lines in blocks(os.path.join(SOURCE, name)):
            if file:
                with open(os.path.join(self.dir, file), "w") as out:
                    out.write(self.here("\n".join(lines)) + "\n")
            self.assertTrue(file or language in ("console", "text"), "a block that is not run: " + "\n".join(lines))
            for command, typed, expected in commands(lines) if language == "console" else []:
                self.run_command(command, typed, expected)
                ran += 1
        self.assertGreaterEqual(ran, commands_min)

    def run_page_after_quickstart(self, name, commands_min=6):
        self.run_command("build/atoll dev up", [], ["..."])  # tools/quickstart ends with this command.
        self.run_page(name, commands_min)
