"""Follows docs/operations/three-regions.md and "Adding a region" as an operator would, and counts the commands.

A line "MACHINE$ COMMAND" runs in a shell on that machine, and a line such as "Token: TOKEN-OF-eu-2" is pasted into the
command above it. A block whose language is followed by "MACHINE:FILE" is appended to that file. The machine 10.R.0.N
has the address 127.55.R.N. The machines have no SSH servers, so the operator carries the files of `scp` over."""

import re
import unittest
from pathlib import Path
from typing import Callable

from cluster import wait_until
from pages import SOURCE, pattern

PAGES = Path(SOURCE, "docs/operations")
REGIONS = ("eu", "us", "ap", "sa")
NODES = [f"{region}-{number}" for region in REGIONS for number in (1, 2, 3)]
PLACEHOLDER = re.compile(r"[A-Z]+-OF-[\w-]+|PUBLIC-KEY")
SECRET = re.compile(r"atoll-(?:user|join):\S+")
EXPORT = "atoll export --from s3://backups/shop --at latest --decrypt-with backups.secret"
SCP = """scp() {
  local target=${*: -1} file
  for file in "${@:1:$#-1}"; do
    cp "$file" "$(mktemp sent.XXXXXX | tee -a sent)"
    if [[ $target == */ ]]; then echo "$target$file"; else echo "$target"; fi >>sent
  done
}; export -f scp; """
# Takes the machine, the command and its input. Returns the exit status, the output and the error output.
Run = Callable[[str, str, str], tuple[int, str, str]]


def address_of(node: str) -> str:
    region, number = node.split("-")
    return f"127.55.{REGIONS.index(region) + 1}.{number}"


def steps(first: int, last: int) -> str:
    """Returns these numbered sections of the page."""
    return "\n".join((PAGES / "three-regions.md").read_text().split("\n## ")[first:last + 1])


class Operator:
    def __init__(self, test: unittest.TestCase, run: Run) -> None:
        self.test, self.run = test, run
        self.pasted: dict[str, str] = {}
        self.commands: list[str] = []

    def fill_in(self, text: str) -> str:
        text = re.sub(r"\b10\.(\d)\.0\.(\d)\b", r"127.55.\1.\2", text)
        return PLACEHOLDER.sub(lambda name: self.pasted[name[0]], text)

    def succeed(self, machine: str, command: str, typed: str = "") -> str:
        status, out, err = self.run(machine, command, typed)
        self.test.assertEqual(status, 0, f"{machine}$ {command}\n{out}{err}")
        return out

    def send_files(self, machine: str, command: str) -> str:
        out = self.succeed(machine, SCP + command)
        machines = {address_of(node): node for node in NODES} | {address_of("eu-9"): "app"}
        for copy, address, path in re.findall(r"(.*)\nroot@(.*):(.*)", self.succeed(machine, "cat sent && rm sent")):
            mode, content = self.succeed(machine, f"stat -c %a {copy} && cat {copy}").split("\n", 1)
            self.succeed(machines[address], f"cat >{path} && chmod {mode} {path}", content)
        return out

    def repeat_until_shown(self, machine: str, command: str, lines: list[str]) -> None:
        """Waits where the page lets time pass. The application must see its whole cart in every region."""
        def is_as_shown() -> bool:
            status, out, err = self.run(machine, command, "")
            if command.startswith("python3 "):
                self.test.assertEqual(out.partition(":")[2].strip(), lines[0].partition(":")[2].strip(), out + err)
            return status == 0 and re.fullmatch(pattern(lines), out) is not None

        wait_until(f"{command} prints {lines}", is_as_shown)

    def type(self, machine: str, command: str, lines: list[str]) -> None:
        print(f"{machine}$ {command}", flush=True)
        self.commands.append(command)
        command = self.fill_in(command)
        asks = lines and re.match(r"\w+: [A-Z]+-OF-", lines[0])
        typed = self.fill_in(lines.pop(0).split()[1]) + "\n" if asks else ""
        if re.match("atoll status|python3 ", command):
            return self.repeat_until_shown(machine, command, lines)
        sends_files = re.match("scp |bash ", command)
        out = self.send_files(machine, command) if sends_files else self.succeed(machine, command, typed)
        for name, secret in zip(PLACEHOLDER.findall("\n".join(lines)), SECRET.findall(out) or out.split()):
            self.pasted[name] = secret
            out = out.replace(secret, name)
        self.test.assertRegex(out, r"\A" + pattern(lines) + r"\Z")

    def follow(self, text: str) -> list[str]:
        """Runs all blocks of the text, and returns their commands."""
        self.commands = []
        for machine, file, block in re.findall(r"(?s)```\w*(?: ([\w-]+):(\S+))?\n(.*?)```", text):
            if file:
                self.succeed(machine, "cat >>" + file, self.fill_in(block))
                continue
            before, *typed = re.split(r"(?m)^(?=[\w-]+\$ )", block)
            self.test.assertEqual(before, "", "a block that is not run")
            for step in typed:
                first, *lines = step.splitlines()
                machine, command = first.split("$ ", 1)
                self.type(machine, command, lines)
        return self.commands

    def follow_few(self, text: str, commands_max: int) -> None:
        """The text needs no editor, no scp, no redirection, and no loop or list that would hide further commands."""
        self.test.assertNotRegex(text, r"```\w+ ")
        commands = self.follow(text)
        self.test.assertLessEqual(len(commands), commands_max)
        for command in commands:
            self.test.assertRegex(command, r"^atoll [^;&|<>$`]*$")

    def check(self, nodes: list[str]) -> None:
        """All nodes vote and hold the whole cart, and serve the application's user, but nobody else."""
        row = r" vote .* {0}/{0} ".format(len(nodes) - 1)
        wait_until("all nodes vote",
                   lambda: len(re.findall(row, self.run("work", "atoll status", "")[1])) == len(nodes))
        self.test.assertEqual(re.findall(r"(?m)^n = [^3]", self.succeed("work", "atoll topology show")), [])
        for node in nodes:
            client = f"redis-cli --tls --cacert ca.pem -h {address_of(node)} -p 7000 "
            self.test.assertIn("NOAUTH", self.run("work", client + "scard shop:cart", "")[1])
            wait_until(node + " has the cart", lambda: self.run(
                "work", client + "--user shop --askpass scard shop:cart", self.fill_in("PASSWORD-OF-shop\n"),
            )[1].split()[-1:] == ["3"])

    def install_three_regions(self) -> None:
        """The caller has done step 1 of the page."""
        self.follow(steps(0, 2))
        self.follow_few(steps(3, 5), 15)
        self.follow(steps(6, 99))
        self.check(NODES[:9])
        wait_until("the backup has the writes of the outage and of the return",
                   lambda: re.search("(?s)(?=.*milk).*rice", self.run("work", EXPORT, "")[1]))
        self.type("work", "bash certify.sh 10.1.0.1", ["..."])
        renewed, show = self.succeed("eu-1", "cat /etc/atoll/tls.pem"), self.fill_in("openssl s_client 10.1.0.1:7000")
        wait_until("the node uses its renewed certificate", lambda: renewed in self.run("work", show, "")[1])

    def add_and_lose_a_region(self, destroy: Callable[[str], None]) -> None:
        self.type("work", "bash certify.sh " + " ".join(map(address_of, NODES[9:])), ["..."])
        self.follow_few((PAGES / "regions.md").read_text().split("\n## Adding a region\n")[1].split("\n## ")[0], 5)
        self.check(NODES)
        for node in NODES[9:]:
            destroy(node)
        self.type("work", "atoll region remove sa --dead --yes", ["..."])
        self.check(NODES[:9])
