"""Two small web servers: a node that only pretends to have a cluster, and a proxy with a path prefix.

Run this file to work on the page without building the daemon. It serves the console's sources as they are saved:

    /usr/bin/python3 tests/console/servers.py 4 15      # four regions of 15 nodes"""

import http.client
import http.server
import json
import math
import sys
import threading
import time
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
sys.path.append(str(SOURCE / "region/http"))

from embed import console_page  # noqa: E402

REGIONS = ["eu", "us", "ap", "sa", "af", "me", "ca", "au"]


class Server:
    """Serves in a thread. answer() returns the status, the headers and the body."""

    def __enter__(self):
        server = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                status, headers, body = server.answer(self)
                self.send_response(status)
                for name, value in {**headers, "Content-Length": str(len(body))}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

            do_POST = do_DELETE = do_GET

            def log_message(self, *_):
                pass

        self.http = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.address = "http://127.0.0.1:{}".format(self.http.server_port)
        threading.Thread(target=self.http.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.http.shutdown()
        self.http.server_close()


class Proxy(Server):
    """Offers a node below PREFIX, and nothing outside it."""

    PREFIX = "/some/prefix"

    def __init__(self, port):
        self.port = port

    def answer(self, request):
        if not request.path.startswith(self.PREFIX + "/"):
            return 404, {}, b""
        node = http.client.HTTPConnection("127.0.0.1", self.port)
        try:
            body = request.rfile.read(int(request.headers.get("Content-Length", 0)))
            node.request(request.command, request.path[len(self.PREFIX):], body or None, dict(request.headers))
            answer = node.getresponse()
            return answer.status, dict(answer.headers), answer.read()
        except OSError:
            return 502, {}, b"Bad Gateway"
        finally:
            node.close()


class SimulatedNode(Server):
    """Answers /v1/cluster for a cluster of any size. A test describes faults through the attributes."""

    def __init__(self, regions, nodes):
        self.regions, self.nodes = regions, nodes
        self.unheard, self.findings = set(), []
        self.links = {}  # (region, region) -> what differs from a healthy link
        self.changes = {}  # node -> what differs from a healthy report
        self.databases = []
        self.fails = False
        self.began = time.monotonic() - 1000

    def report(self, name, region):
        seconds = time.monotonic() - self.began
        requests = int(100 * seconds + 60 * math.sin(seconds / 4))

        def histogram(*bounds_ms):
            return {"bounds_ms": bounds_ms, "counts": [requests - requests // 50, requests // 50, 0]}

        links = {other: {"connected": True, "cut": False, "via": [], "lag_entries": 3, "behind_ms": 0,
                         "convergence": histogram(100, 150),
                         **self.links.get((other, region), {}), **self.links.get((region, other), {})}
                 for other in self.regions if other != region}
        return {"start": 1, "clock_ms": int(seconds * 1000), "standing": "vote", "ready": True, "leaving": False,
                "region_step": "serving", "epochs_held": 256 // self.nodes, "partitions": min(256, 768 // self.nodes),
                "unserved": 0, "unsettled": 0, "peers_silent": len(self.unheard), "moving": [],
                "leaving_partitions": [], "conflicts_open": 0,
                "outbox_entries": 12, "outbox_bytes": 3000, "memtable_bytes": 5 << 20,
                "log_bytes": 16 << 20, "map_bytes": 9 << 30, "disk_bytes": 100 << 30, "disk_free_bytes": 62 << 30,
                "disk_low": False, "disk_full": False, "regions": links,
                "traffic": {"requests": requests, "errors": 0, "latency": histogram(1, 2.5)},
                **self.changes.get(name, {})}

    def node(self, region, number):
        name = "{}-{}".format(region, number)
        node = {"node": name, "region": region, "zone": "", "http": "127.0.0.1:1", "version": "0.4.0"}
        if name in self.unheard:
            return {**node, "state": "unheard", "why": "not heard by eu-1 for 12 s", "age_ms": None, "report": None}
        return {**node, "state": "reported", "why": "", "age_ms": 0, "report": self.report(name, region)}

    def cluster(self):
        return {"cluster": "simulated", "node": self.regions[0] + "-1", "partitions": 256, "complete": True,
                "findings": [{"details": [], "advice": "", **finding} for finding in self.findings],
                "databases": self.databases,
                "regions": [{"name": name, "n": 3, "r": 2, "w": 2} for name in self.regions],
                "nodes": [self.node(region, number + 1) for region in self.regions for number in range(self.nodes)]}

    def answer(self, request):
        if request.path == "/console":
            page, policy = console_page(SOURCE / "region/http/console")
            return 200, {"Content-Type": "text/html", "Content-Security-Policy": policy}, page.encode()
        if request.path == "/v1/me":
            me = {"user": "watcher", "has_users": True, "status": True, "read": [], "write": []}
            return 200, {}, json.dumps(me).encode()
        if request.path == "/v1/cluster" and not self.fails:
            return 200, {}, json.dumps(self.cluster()).encode()
        return 503, {}, b'{"error": "the node did not reply before the timeout"}'


if __name__ == "__main__":
    with SimulatedNode(REGIONS[:int(sys.argv[1])], int(sys.argv[2])) as simulated:
        input("{}/console\nPress Enter to stop.".format(simulated.address))
