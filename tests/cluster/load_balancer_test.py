#!/usr/bin/env python3
"""The manual's settings for HAProxy and Prometheus work from another machine, on a cluster with users and TLS.

The other machine is a second network namespace. Only the addresses and file names of the manual are replaced. Nodes
take IPv4 loopback addresses for their own machine, unless those arrive at an IPv6 socket, so they listen on "::"."""

import json
import os
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import sys
import textwrap
from contextlib import closing
from http.client import HTTPConnection

from cluster import HTTP_PORT_OFFSET, SKIPPED, Cluster, ClusterTest, insist, main, wait_until
from resp_client import Client

ROOT = pathlib.Path(__file__).resolve().parents[2]
ISOLATED = ["unshare", "--map-root-user", "--net"]
NODES, BALANCER = "127.1.0.1", "127.1.0.2"  # These are the addresses of the two machines.
CERTIFICATE = ("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30 -subj /CN=shop "
               f"-addext subjectAltName=IP:127.0.0.1,IP:{NODES},IP:{BALANCER} -keyout tls.key -out tls.pem")


def snippet(page, language, part):
    blocks = re.findall(rf"(?s)```{language}\n(.*?) *```", (ROOT / "docs/operations" / page).read_text())
    block, = (block for block in blocks if part in block)
    return textwrap.dedent(block)


class SecureClient(Client):
    def __init__(self, port, authority):
        plain = socket.create_connection((BALANCER, port), 120)
        self.socket = ssl.create_default_context(cafile=authority).wrap_socket(plain, server_hostname=BALANCER)
        self.file = self.socket.makefile("rb")


class FromAnotherMachine(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.machine = cls.spawn("unshare", "--net", "sleep", "3600").pid
        wait_until("the second namespace exists",
                   lambda: os.readlink(f"/proc/{cls.machine}/ns/net") != os.readlink("/proc/self/ns/net"))
        cls.there = ["nsenter", "--net", "--target", str(cls.machine)]
        subprocess.run(f"ip link add wire type veth peer name wire netns {cls.machine}".split(), check=True)
        for prefix, address in (([], NODES), (cls.there, BALANCER)):
            subprocess.run([*prefix, "sh", "-ec", f"""
                ip link set lo up; ip address del 127.0.0.1/8 dev lo; ip address add 127.0.0.1/32 dev lo
                echo 1 > /proc/sys/net/ipv4/conf/wire/route_localnet
                ip address add {address}/24 dev wire scope global; ip link set wire up"""], check=True)
        cls.cluster = cls.enterClassContext(Cluster(regions="eu,us", secure=True, partitions=8))
        cls.folder = pathlib.Path(cls.cluster.dir)
        cls.passwords = {}
        for user, *rights in (("shop", "--write", "*", "--may", "status"), ("prometheus", "--may", "status")):
            printed = cls.cluster.run("access", "add", user, *rights, "--file", str(cls.folder / "access.toml")).stdout
            cls.passwords[user] = re.search(r"\b[a-z2-7]{32}\b", printed)[0]
        cls.cluster.dev("down")
        subprocess.run(CERTIFICATE.split(), cwd=cls.folder, check=True, capture_output=True)
        with open(cls.folder / "atolld.toml", "a") as settings:
            settings.write('\n[listen]\nresp = "::"\nhttp = "::"\n')
        cls.cluster.dev("up")

    @classmethod
    def spawn(cls, *command):
        process = cls.enterClassContext(subprocess.Popen(command, stdout=subprocess.DEVNULL))
        cls.addClassCleanup(process.kill)
        return process

    def with_own_addresses(self, text):
        """The manual gives the node eu-3 the address 10.1.0.3, and the node us-1 the address 10.2.0.1."""
        def replace(found):
            port = self.cluster.port(f"{('eu', 'us')[int(found[1]) - 1]}-{found[2]}")
            if found[3] == "8000":
                return f"{NODES}:{port + HTTP_PORT_OFFSET}"
            return f"{NODES}:{port}" + (f" port {port + HTTP_PORT_OFFSET}" if found[4] else "")
        return re.sub(r"10\.(\d)\.0\.(\d):(\d+)( port 8000)?", replace, text)

    def start_haproxy(self, text):
        (self.folder / "haproxy.cfg").write_text("global\n  maxconn 100\n" + self.with_own_addresses(text))
        self.addCleanup(self.spawn(*self.there, "haproxy", "-q", "-f", str(self.folder / "haproxy.cfg")).kill)

    def connect_to(self, region, port=7000):
        """Returns a connection through HAProxy, as soon as a new connection leads to this region."""
        found = []

        def arrives():
            try:
                while found:
                    found.pop().close()
                found.append(self.enterContext(SecureClient(port, self.folder / "tls.pem")))
                found[0].call("AUTH", "shop", self.passwords["shop"])
                return f"region:{region}".encode() in found[0].call("INFO", "atoll")
            except (OSError, EOFError, TypeError):
                return False

        wait_until("HAProxy leads to " + region, arrives)
        return found[0]

    def expect_closed(self, client):
        with self.assertRaises((EOFError, ConnectionError, ssl.SSLError)):
            client.read()

    def test_health_checks_need_no_tls_but_data_does(self):
        def status_of(path):
            url = f"http://{NODES}:{self.cluster.port('eu-1') + HTTP_PORT_OFFSET}{path}"
            curl = ["curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", url]
            return int(subprocess.run([*self.there, *curl], capture_output=True, check=True).stdout)

        wait_until("the node is ready", lambda: status_of("/readyz") == 200)
        self.assertEqual([status_of(path) for path in ("/healthz", "/v1/kv/a", "/metrics", "/v1/status")],
                         [200, 403, 403, 403])

    def test_haproxy_leaves_a_region_without_a_quorum_and_returns(self):
        self.start_haproxy(snippet("failover.md", "haproxy", "backup"))
        self.cluster.kill("eu-2")
        self.cluster.kill("eu-3")
        abroad = self.connect_to("us")
        self.assertEqual(insist(abroad, "SET", "stock", 2), "OK")
        self.cluster.start("eu-2")
        self.expect_closed(abroad)
        self.assertEqual(insist(self.connect_to("eu"), "GET", "stock"), b"2")
        self.cluster.start("eu-3")

    def test_haproxy_checks_the_redis_port(self):
        text = snippet("failover.md", "haproxy", "backup").replace(" port 8000", "").replace("bind :7000", "bind :7001")
        text = text.replace("option httpchk GET /readyz", snippet("failover.md", "text", "tcp-check"))
        self.start_haproxy(text.replace("default-server", f"default-server check-ssl ca-file {self.folder}/tls.pem"))
        self.cluster.kill("eu")
        abroad = self.connect_to("us", 7001)
        self.cluster.start("eu")
        self.expect_closed(abroad)
        self.connect_to("eu", 7001)

    def test_prometheus_scrapes_the_nodes(self):
        (self.folder / "atoll.password").write_text(self.passwords["prometheus"])
        shutil.copy(self.folder / "tls.pem", self.folder / "atoll-ca.pem")
        text = self.with_own_addresses(snippet("monitoring.md", "yaml", "scrape_configs"))
        text = text.replace("/usr/share/atoll", str(ROOT / "tools")).replace("/etc/prometheus", str(self.folder))
        (self.folder / "prometheus.yml").write_text("global: {scrape_interval: 1s}\n" + text)
        self.addCleanup(self.spawn(
            *self.there, "prometheus", f"--config.file={self.folder}/prometheus.yml", "--log.level=error",
            f"--storage.tsdb.path={self.folder}/prometheus", f"--web.listen-address={BALANCER}:9090").kill)

        def serving_nodes():
            try:
                with closing(HTTPConnection(BALANCER, 9090, timeout=60)) as connection:
                    connection.request("GET", "/api/v1/query?query=atoll_health{state='serving'}")
                    return len(json.load(connection.getresponse())["data"]["result"])
            except (OSError, ValueError):
                return 0

        wait_until("Prometheus has the health of three nodes", lambda: serving_nodes() == 3)


if __name__ == "__main__":
    if "ATOLL_ISOLATED" not in os.environ:
        os.environ["PATH"] += ":/usr/sbin"
        has_programs = all(map(shutil.which, ("haproxy", "prometheus", "ip")))
        if not has_programs or subprocess.run([*ISOLATED, "true"], check=False).returncode != 0:
            print("skipped: this test needs HAProxy, Prometheus, ip and a network namespace")
            sys.exit(SKIPPED)
        os.execvpe(ISOLATED[0], [*ISOLATED, sys.executable, "-B", *sys.argv], {**os.environ, "ATOLL_ISOLATED": "1"})
    main()
