"""Nodes that are installed as the manual says, each with its own topology file, settings and options."""

import functools
import json
import os
import shutil
import subprocess
import tempfile

import ports
from cluster import ATOLL, COMMAND_SECONDS_MAX, Failed, wait_until
from resp_client import Client

PORT_NAMES = ("resp", "http", "peer", "client", "ring")
CERTIFICATE = ("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30 -subj /CN=localhost "
               "-keyout tls.key -out tls.pem")


class Installation:
    """The name of a node, such as eu-2, begins with the name of its region."""

    def __init__(self, replicas=1, first_format=17, defaults=""):
        self.first_format, self.defaults = first_format, defaults
        self.replicas, self.root = replicas, tempfile.mkdtemp(prefix="atoll-installation-")
        self.ports, self.keys, self.places, self.processes = ports.free_ports(), {}, {}, {}
        self.write("token.key", os.urandom(32).hex() + "\n")

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        self.kill(*self.processes)
        if kind is not None:
            for name in self.keys:
                print("---- {}\n{}".format(name, self.log(name)[-4000:]))
        shutil.rmtree(self.root, ignore_errors=True)
        self.ports.close()

    def path(self, *names):
        return os.path.join(self.root, *names)

    def write(self, name, text):
        with open(os.open(self.path(name + ".new"), os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
            file.write(text)
        os.rename(self.path(name + ".new"), self.path(name))

    def atoll(self, *args, check=True):
        """Returns the finished command, with both of its outputs in `stdout`."""
        result = subprocess.run([ATOLL, *args], cwd=self.root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                text=True, timeout=COMMAND_SECONDS_MAX)
        if check and result.returncode != 0:
            raise Failed("atoll {}: status {}\n{}".format(" ".join(args), result.returncode, result.stdout))
        return result

    def make_users_and_certificate(self):
        """Afterwards, nodes can start with the settings users.toml, tls.toml or both.toml."""
        self.atoll("access", "init")
        self.atoll("access", "add", "ops", "--write", "*")
        subprocess.run(CERTIFICATE.split(), cwd=self.root, check=True, capture_output=True)
        users = '[access]\nfile = "{}"\n'.format(self.path("access.toml"))
        tls = '[tls]\ncertificate = "{}"\nkey = "{}"\n'.format(self.path("tls.pem"), self.path("tls.key"))
        for name, text in (("users.toml", users), ("tls.toml", tls), ("both.toml", users + tls)):
            self.write(name, text)

    def topology(self, file, *names):
        text = '[cluster]\nname = "test"\nseed = "{}"\npartitions = 16\nplacement = "slots"\n'.format("01" * 16)
        text += "first_format = {}\n".format(self.first_format) if self.first_format else ""
        text += "[defaults]\nn = {}\n".format(self.replicas) + self.defaults
        for region in dict.fromkeys(name.split("-")[0] for name in names):
            text += '[[region]]\nname = "{}"\n'.format(region)
        for name in names:
            if name not in self.keys:
                self.keys[name] = self.atoll("topology", "keygen", "--out", name + "/node.key").stdout.strip()
            number = list(self.keys).index(name) + 1
            self.places.setdefault(name, number)
            numbers = ", ".join("{} = {}".format(port, self.port(name, port)) for port in PORT_NAMES)
            text += ('[[node]]\nname = "{}"\nnumber = {}\nregion = "{}"\naddress = "127.0.0.1"\nports = {{ {} }}\n'
                     'public_key = "{}"\n').format(name, number, name.split("-")[0], numbers, self.keys[name])
        self.write(file, text)
        return file

    def port(self, name, kind="resp"):
        return self.ports.base + 1000 * PORT_NAMES.index(kind) + self.places[name]

    def start(self, name, topology, *options):
        """Restarts a node that runs. Returns when the node accepts connections."""
        if name in self.processes:
            self.kill(name)
        starts = self.log(name).count(" ready ")
        self.processes[name] = subprocess.Popen(
            [ATOLL + "d", "--topology", self.path(topology), "--node", name, "--data", self.path(name), "--notice", "0",
             "--log-file", self.path(name + ".log"), *options], cwd=self.root)
        wait_until(name + " has started",
                   lambda: self.log(name).count(" ready ") > starts or self.processes[name].poll() is not None)
        if self.processes[name].poll() is not None:
            raise Failed(name + " has exited")

    def kill(self, *names):
        for name in names:
            process = self.processes.pop(name)
            process.kill()
            process.wait()

    def wipe(self, name):
        """Gives a stopped node an empty disk."""
        os.rename(self.path(name, "node.key"), self.path("moved.key"))
        shutil.rmtree(self.path(name))
        os.mkdir(self.path(name), 0o700)
        os.rename(self.path("moved.key"), self.path(name, "node.key"))

    def log(self, name):
        try:
            with open(self.path(name + ".log"), errors="replace") as file:
                return file.read()
        except FileNotFoundError:
            return ""

    def call(self, name, *words):
        """Sends one Redis command without credentials."""
        with Client(self.port(name)) as client:
            return client.call(*words)

    def is_ready(self, name):
        """A node that has been down for five seconds closes its connections once, even during this call."""
        try:
            return b"ready:1" in self.call(name, "INFO", "replication")
        except (EOFError, BrokenPipeError, ConnectionResetError):
            return False

    def wait_until_ready(self, *names):
        for name in names:
            wait_until(name + " is ready", functools.partial(self.is_ready, name))

    def statuses(self, *options):
        report = self.atoll("status", "--json", *options, check=False).stdout.splitlines()[-1]
        return {status["node"]: status for status in json.loads(report)["nodes"]}
