#!/usr/bin/env python3
"""A cluster with a users file and TLS is installed as the manual of version 0.4 says. It is upgraded, keeps working
with its files, and then takes the steps of docs/operations/upgrading-from-0.4.md#moving-from-files-to-commands.

upgrade_test.py explains where the programs of version 0.4 come from."""

import json
import os
import re
import shlex
import shutil
from pathlib import Path

import redis

from cluster import main, wait_until
from join_test import JoinTest, address_of
from machines import Command
from upgrade_test import RELEASE_0_4, ROOT, build_release

NODES = ("eu-1", "eu-2", "eu-3", "us-1")


def steps_of_the_manual() -> list[tuple[str, str]]:
    """Returns the machine and the arguments of each command."""
    page = Path(ROOT, "docs/operations/upgrading-from-0.4.md").read_text()
    section = page.split("## Moving from files to commands")[1].split("\n## ")[0]
    return re.findall(r"^ *(\S+)\$ atoll (.*)$", section, re.M)


class FromFilesToCommands(JoinTest):
    def test_cluster_of_version_0_4_keeps_its_files_and_then_does_without_them(self) -> None:
        self.old = os.environ.get("ATOLL_RELEASE_0_4") or build_release(RELEASE_0_4)
        self.work = self.machine("work").root
        self.written: list[str] = []
        self.install()
        for name in NODES:
            self.start(name, "atolld")
            self.await_votes("--key", "ops.key")
            self.check_data(name)
        self.work_with_files()
        self.move_to_commands()
        self.change_by_commands()

    def run_old(self, line: str, on: str = "work") -> str:
        return self.done(Command(self.machine(on), [self.old, *shlex.split(line)], ""))

    def run_new(self, line: str, on: str = "work", typed: str = "") -> str:
        return self.done(self.machine(on).start(["atoll", *shlex.split(line)], typed))

    def init(self, name: str, options: str) -> str:
        machine = self.machine(name)
        machine.starts_node = False
        return self.run_old(f"node init {name} --region {name[:2]} --address {address_of(name)} {options} "
                            f"-t {machine.etc}/topology.toml --data {machine.data} --base-port {self.base}", name)

    def distribute(self, *files: str) -> None:
        for name in NODES:
            for file in files:
                os.rename(shutil.copy(self.work / file, self.work / "copy"), self.machine(name).etc / file)

    def install(self) -> None:
        self.init("eu-1", "--cluster shop --no-start")
        shutil.copy(self.machine("eu-1").etc / "token.key", self.work)
        text = re.sub(r"(?m)^n = 1.*\n", "", (self.machine("eu-1").etc / "topology.toml").read_text())
        text = text.replace("partitions = 256", "partitions = 8") + '\n[[region]]\nname = "us"\nn = 1\n'
        text += "".join(self.init(name, f"--number {number} --section") for number, name in enumerate(NODES[1:], 2))
        (self.work / "topology.toml").write_text(text)
        self.run_old("access init")
        self.password = self.run_old("access add shop --write 'shop:*'").strip()
        self.distribute("topology.toml", "token.key", "access.toml")
        for machine in map(self.machine, NODES):
            machine.install_certificate()
            with (machine.etc / "atolld.toml").open("a") as settings:
                settings.write(f'[access]\nfile = "{machine.etc}/access.toml"\n'
                               f'[tls]\ncertificate = "{machine.etc}/tls.pem"\nkey = "{machine.etc}/tls.key"\n')
            self.start(machine.name, self.old + "d")
        self.await_votes("--key", "ops.key")
        self.check_data(*NODES)

    def start(self, name: str, program: str) -> None:
        machine = self.machine(name)
        machine.start_node([program, "--topology", f"{machine.etc}/topology.toml", "--node", name,
                            "--data", f"{machine.data}/{name}", "--config", f"{machine.etc}/atolld.toml"])

    def await_votes(self, *options: str) -> None:
        wait_until("all nodes are ready", lambda: all(node.get("ready") for node in json.loads(
            self.atoll("status", "--json", *options, on="work").finish().out)["nodes"]))

    def call(self, name: str, user: str, password: str, *words: str) -> object:
        try:
            with redis.Redis(address_of(name), self.base, username=user, password=password, ssl=True,
                             ssl_ca_certs=str(self.machine(name).trusted), decode_responses=True) as client:
                return client.execute_command(*words)
        except redis.RedisError as error:
            return str(error)

    def check_data(self, *names: str) -> None:
        """The application's first password writes another key over TLS, and reads all earlier keys."""
        for name in names:
            key = f"shop:{len(self.written)}"
            self.written.append(key)
            wait_until(name + " takes a write", lambda: self.call(name, "shop", self.password, "SET", key, key) is True)
            wait_until(name + " has all keys",
                       lambda: self.call(name, "shop", self.password, "MGET", *self.written) == self.written)
            self.assertRaises(redis.AuthenticationError, self.client(name).get, key)

    def await_reader(self, reply: str, *names: str) -> None:
        for name in names:
            wait_until(f"{name} tells the user reader: {reply}",
                       lambda: reply in str(self.call(name, "reader", self.reader_password, "GET", "shop:0")))

    def work_with_files(self) -> None:
        self.reader_password = self.run_new("access add reader --read 'shop:*'").strip()
        self.distribute("access.toml")
        self.await_reader("shop:0", *NODES)
        (self.work / "new.toml").write_text(self.run_new("topology show --key ops.key") +
                                            '[[link]]\nbetween = ["eu", "us"]\ndelay_ms = 1\n')
        self.run_new("topology apply new.toml --key ops.key")
        self.assertIn("delay_ms = 1", self.run_old("topology show -t new.toml --key ops.key"))

    def move_to_commands(self) -> None:
        self.await_health()
        for machine, line in steps_of_the_manual():
            printed = self.run_new(line, machine)
        for file in ("topology.toml", "token.key", "access.toml", "ops.key"):
            (self.work / file).unlink()
        for machine in map(self.machine, NODES):
            settings = machine.etc / "atolld.toml"
            settings.write_text(re.sub(r"(?m)^file = .*", 'users = "cluster"', settings.read_text()))
            (machine.etc / "access.toml").unlink()
        self.start("us-1", "atolld")
        self.await_votes()
        self.check_data(*NODES)
        self.credential = printed

    def change_by_commands(self) -> None:
        token, = self.invite("eu-4", on="work")
        self.machine("eu-4").install_certificate()
        self.done(self.join("eu-4", token))
        self.await_reader("shop:0", "eu-4")
        self.run_new("access remove reader")
        self.await_reader("invalid username-password", "eu-4", *NODES)
        self.run_new(f"context add shop {address_of('eu-4')}:{self.base + 3000}", "laptop", self.credential)
        self.run_new("node remove eu-1 --yes", "laptop")
        self.run_new("region remove us --yes", "eu-2")
        self.start("eu-3", "atolld")
        self.await_votes()
        self.check_data("eu-2", "eu-3", "eu-4")
        self.assertEqual(re.findall(r'name = "(..-\d)"', self.run_new("topology show")), ["eu-2", "eu-3", "eu-4"])


if __name__ == "__main__":
    main()
