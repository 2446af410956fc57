"""Follows docs/operations/three-regions.md and "Adding a region" as an operator would, and counts the commands.

A line "MACHINE$ COMMAND" runs on that machine, and a line such as "Token: TOKEN-OF-eu-2" is pasted into the command
above it. The machine 10.R.0.N has the address 127.55.R.N."""

import os
import re
import subprocess
import unittest
from pathlib import Path
from typing import Callable

from cluster import wait_until
from pages import SOURCE, pattern

REGIONS = ("eu", "us", "ap", "sa")
NODES = [f"{region}-{number}" for region in REGIONS for number in (1, 2, 3)]
SECRET_NAME = re.compile(r"[A-Z]+-OF-[\w-]+")
SECRET = re.compile(r"atoll-(?:user|join):\S+")
# Takes the machine, the command and its input. Returns the exit status, the output and the error output.
Run = Callable[[str, str, str], tuple[int, str, str]]


def address_of(node: str) -> str:
    region, number = node.split("-")
    return f"127.55.{REGIONS.index(region) + 1}.{number}"


def make_certificate(node: str, folder: Path) -> str:
    """Writes tls.pem and tls.key, and returns the certificate for clients to trust."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-days", "90", "-subj", "/CN=" + node,
                    "-addext", "subjectAltName=IP:" + address_of(node), "-out", "tls.pem", "-keyout", "tls.key"],
                   cwd=folder, check=True, capture_output=True)
    return (folder / "tls.pem").read_text()


class Operator:
    def __init__(self, test: unittest.TestCase, run: Run) -> None:
        self.test, self.run = test, run
        self.secrets: dict[str, str] = {}

    def type(self, machine: str, command: str, lines: list[str]) -> None:
        print(f"{machine}$ {command}", flush=True)
        # No editor, no scp, no redirection, and no loop or list that would hide further commands.
        self.test.assertRegex(command, r"^(atoll|redis-cli) [^;&|<>$`]*$")
        command = re.sub(r"\b10\.(\d)\.0\.(\d)\b", r"127.55.\1.\2", command)
        typed = self.secrets[lines.pop(0).split()[1]] + "\n" if re.match(r"\w+: [A-Z]+-OF-", lines[0]) else ""
        if command == "atoll status":
            wait_until("the cluster is healthy", lambda: self.run(machine, command, "")[0] == 0)
        status, out, err = self.run(machine, command, typed)
        self.test.assertEqual(status, 0, out + err)
        for name, secret in zip(SECRET_NAME.findall("\n".join(lines)), SECRET.findall(out)):
            self.secrets[name] = secret
            out = out.replace(secret, name)
        if command.startswith("atoll access add "):
            self.secrets["PASSWORD-OF-" + command.split()[3]] = re.findall(r"\b[a-z2-7]{32}\b", out)[0]
        self.test.assertRegex(out, r"\A" + pattern(lines) + r"\Z")

    def follow(self, text: str) -> int:
        """Runs all commands of the text, and returns their number."""
        count = 0
        for block in re.findall(r"(?s)```\w*\n(.*?)```", text):
            before, *steps = re.split(r"(?m)^(?=[\w-]+\$ )", block)
            self.test.assertEqual(before, "", "a block that is not run")
            for step in steps:
                first, *lines = step.splitlines()
                machine, command = first.split("$ ", 1)
                self.type(machine, command, lines)
            count += len(steps)
        return count

    def check(self, nodes: list[str]) -> None:
        """All nodes vote and hold every key, and serve the application's user, but nobody else."""
        row = r" vote .* {0}/{0} ".format(len(nodes) - 1)
        wait_until("all nodes vote",
                   lambda: len(re.findall(row, self.run("work", "atoll status", "")[1])) == len(nodes))
        status, topology, _ = self.run("work", "atoll topology show", "")
        self.test.assertEqual((status, re.findall(r"(?m)^n = [^3]", topology)), (0, []))
        for node in nodes:
            client = f"redis-cli --tls -h {address_of(node)} -p 7000 "
            self.test.assertIn("NOAUTH", self.run("work", client + "get shop:greeting", "")[1])
            wait_until(node + " has the key", lambda: "hello" in self.run(
                "work", client + "--user shop --askpass get shop:greeting", self.secrets["PASSWORD-OF-shop"] + "\n")[1])


def follow_manual(test: unittest.TestCase, run: Run, destroy: Callable[[str], None]) -> list[str]:
    """Returns the secrets that the commands have printed."""
    pages = Path(os.path.join(SOURCE, "docs/operations"))
    operator = Operator(test, run)
    installing = operator.follow((pages / "three-regions.md").read_text())
    test.assertLessEqual(installing, 15)
    operator.check(NODES[:9])

    adding = operator.follow((pages / "regions.md").read_text().split("\n## Adding a region\n")[1].split("\n## ")[0])
    test.assertLessEqual(adding, 5)
    operator.check(NODES)

    for node in NODES[9:]:
        destroy(node)
    operator.type("work", "atoll region remove sa --dead --yes", ["..."])
    operator.check(NODES[:9])
    print(f"commands: {installing} to install three regions, {adding} to add a region, 1 to give it up")
    return list(operator.secrets.values())
