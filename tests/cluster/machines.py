"""Machines for `atoll node init` and `atoll node join`. Each machine is a directory and a loopback address.

Without systemd, both commands print how to start the node. A machine does so in place of systemd."""

import os
import re
import shlex
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path
from typing import Optional

from cluster import COMMAND_SECONDS_MAX, wait_until
from pages import BUILD, SOURCE
from ports import free_ports
from walkthrough import address_of


class Command:
    def __init__(self, machine: "Machine", words: list[str], typed: str) -> None:
        self.machine, self.out, self.err, self.status = machine, "", "", -1
        self.process = subprocess.Popen(words, cwd=machine.root, env=machine.environment, text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        assert self.process.stdin
        with self.process.stdin as keyboard:
            keyboard.write(typed)
        self.readers = [threading.Thread(target=read) for read in (self.read_out, self.read_err)]
        for reader in self.readers:
            reader.start()

    def read_out(self) -> None:
        for line in self.process.stdout or ():
            if line.startswith("  atolld ") and self.machine.starts_node:
                self.machine.start_node(shlex.split(line))
            self.out += line

    def read_err(self) -> None:
        for line in self.process.stderr or ():
            self.err += line

    def finish(self) -> "Command":
        try:
            self.status = self.process.wait(COMMAND_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            self.process.kill()
        with self.process:
            for reader in self.readers:
                reader.join()
        return self

    def kill(self) -> None:
        self.process.kill()
        self.finish()


class Machine:
    def __init__(self, root: Path, base: int) -> None:
        self.root, self.name, self.base, self.starts_node = root, root.name, base, True
        self.etc, self.data, self.log = root / "etc/atoll", root / "var/lib/atoll", root / "log.txt"
        self.trusted = root.parent / "trusted.pem"
        self.etc.mkdir(parents=True)
        self.data.mkdir(parents=True)
        self.environment = {"PATH": BUILD + ":" + os.environ["PATH"], "HOME": str(root), "ATOLL_ROOT": str(root),
                            "SSL_CERT_FILE": str(self.trusted)}
        self.node: Optional[subprocess.Popen] = None
        self.node_words: list[str] = []
        self.commands: list[Command] = []

    def install_certificate(self) -> None:
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-days", "90", "-subj",
                        "/CN=" + self.name, "-addext", "subjectAltName=IP:" + address_of(self.name), "-out", "tls.pem",
                        "-keyout", "tls.key"], cwd=self.etc, check=True, capture_output=True)
        with self.trusted.open("a") as trusted:
            trusted.write((self.etc / "tls.pem").read_text())

    def local(self, text: str) -> str:
        """Moves the manual's paths into this machine's folder. A path behind a colon is that of another machine."""
        text = text.replace("/usr/bin/atoll", "atoll")
        return re.sub(r"(?<!:)/(etc/(atoll|default|haproxy|ssl)|var/lib/atoll)", str(self.root) + r"\g<0>", text)

    def start_backup_unit(self, name: str) -> Command:
        unit = self.local(Path(SOURCE, "tools/debian", name + ".service").read_text())
        settings = dict(re.findall(r"(?m)^(\w+)=(.*)", unit.replace("\\\n", "").replace("$$", "$")))
        (self.root / "var/lib" / settings["StateDirectory"]).mkdir()
        variables, file = re.findall("(?m)^Environment=(.*)", unit), Path(settings["EnvironmentFile"].lstrip("-"))
        variables += file.read_text().split() if file.exists() else []
        service = self.start(["env", *shlex.split(" ".join([*variables, settings["ExecStart"]]))])
        wait_until("the service follows", lambda: "can be restored" in service.out or service.process.poll())
        assert service.process.poll() is None, service.finish().err
        return service

    def start(self, words: list[str], typed: str = "") -> Command:
        if words[1:3] in (["node", "init"], ["node", "join"]):
            words = [*words, "-t", str(self.etc / "topology.toml"), "--data", str(self.data),
                     "--base-port", str(self.base)]
            if words[2] == "init" and "--partitions" not in words:
                words += ["--partitions", "4"]
            if (self.etc / "tls.pem").exists() and words[2] == "join":
                words += ["--tls-certificate", str(self.etc / "tls.pem"), "--tls-key", str(self.etc / "tls.key")]
        self.commands.append(Command(self, words, typed))
        return self.commands[-1]

    def start_node(self, words: list[str]) -> None:
        self.kill_node()
        self.node_words = words
        with self.log.open("a") as log:
            self.node = subprocess.Popen([*words, "--notice", "0"], env=self.environment, stdout=log, stderr=log)

    def is_running(self) -> bool:
        return self.node is not None and self.node.poll() is None

    def kill_node(self) -> None:
        if self.node:
            self.node.kill()
            self.node.wait()

    def kill(self) -> None:
        for command in self.commands:
            command.kill()
        self.kill_node()

    def files(self) -> list[str]:
        return sorted(path.name for path in self.root.rglob("*") if path.is_file())


class MachinesTest(unittest.TestCase):
    def setUp(self) -> None:
        ports = free_ports()
        self.addCleanup(ports.close)
        self.base = ports.base
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="atoll-machines-")))
        self.machines: dict[str, Machine] = {}

    def machine(self, name: str) -> Machine:
        if name not in self.machines:
            self.machines[name] = Machine(self.folder / name, self.base)
            self.addCleanup(self.machines[name].kill)
        return self.machines[name]

    def logs(self) -> str:
        return "".join("\n---- {}\n{}".format(name, "\n".join(machine.log.read_text().splitlines()[-8:]))
                       for name, machine in self.machines.items() if machine.log.exists())
