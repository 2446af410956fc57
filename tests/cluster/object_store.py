"""A real SeaweedFS, and a relay that spoils chosen requests to it. Both run only where loopback is the only network."""

import contextlib
import http.client
import http.server
import json
import os
import shutil
import socket
import ssl
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Callable, Optional

from cluster import SKIPPED, wait_until

WEED = os.environ.get("ATOLL_WEED") or str(Path(__file__).resolve().parents[2] / "build-seaweedfs/bin/weed")
KEY_ID, SECRET = "test-key", "test/secret+of-the-store"


def is_isolated() -> bool:
    """A new namespace may also have the kernel's tunnel devices, which are down."""
    links = json.loads(subprocess.check_output(["ip", "-json", "link", "show", "up"]))
    return [link["ifname"] for link in links if link] == ["lo"]


def isolate(programs: tuple[str, ...] = (WEED, "rclone"), may_mount: bool = False) -> None:
    """Runs this program again in a network namespace, without the user's settings for stores and proxies."""
    unshare = ["unshare", "--map-root-user", "--net", *(["--mount"] if may_mount else [])]
    if "ATOLL_ISOLATED" not in os.environ:
        if not all(map(shutil.which, (*programs, "ip"))) or subprocess.run([*unshare, "true"]).returncode != 0:
            print("skipped: this test needs a network namespace, ip", *programs, "(see tools/servers --help)")
            sys.exit(SKIPPED)
        kept = {name: value for name, value in os.environ.items()
                if not name.startswith(("AWS_", "RCLONE_")) and not name.lower().endswith("_proxy")}
        os.execvpe(unshare[0], [*unshare, sys.executable, "-B", *sys.argv], {**kept, "ATOLL_ISOLATED": "1"})
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


class ObjectStore:
    """Has the bucket "backups"."""

    def create(self) -> None:
        assert is_isolated(), "SeaweedFS must not reach any network"
        # SeaweedFS names sockets in /tmp after its ports, so the stores of all namespaces need different ports.
        for port in range(2000, 10000, 10):
            self.port, self.root = port, Path(f"/tmp/atoll-store-{port}")
            with contextlib.suppress(FileExistsError):
                self.root.mkdir(0o700)
                break
        self.variables = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.port}", "AWS_ACCESS_KEY_ID": KEY_ID,
                          "AWS_SECRET_ACCESS_KEY": SECRET}
        self.process: Optional[subprocess.Popen] = None
        (self.root / "users.json").write_text(json.dumps({"identities": [
            {"name": name, "credentials": [{"accessKey": name, "secretKey": SECRET}], "actions": actions}
            for name, actions in ((KEY_ID, ["Admin"]), ("reader", ["Read", "List"]))]}))

    def start(self, *options: str) -> None:
        ports = [f"-{part}.port{kind}" for part in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]
        with (self.root / "log.txt").open("a") as log:
            self.process = subprocess.Popen(
                [WEED, "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false",
                 "-master.peers=none", "-master.volumeSizeLimitMB=1000", "-volume.max=50", "-volume.minFreeSpace=0",
                 "-filer.localSocket=filer.sock", "-s3", "-s3.config=users.json", "-s3.port.iceberg=0",
                 "-s3.localSocket=s3.sock", "-master.electionTimeout=500ms",
                 *(f"{name}={self.port + i}" for i, name in enumerate(ports)), *options],
                cwd=self.root, env={"HOME": str(self.root)}, stdout=log, stderr=log)
        wait_until("the store listens", self.listens)
        self.rclone("mkdir", ":s3:backups")

    def listens(self) -> bool:
        assert self.process and self.process.poll() is None, (self.root / "log.txt").read_text()[-3000:]
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def close(self) -> None:
        self.kill()
        for path in Path("/tmp").glob(f"seaweedfs-*-{self.port // 10}?.sock"):
            path.unlink()
        shutil.rmtree(self.root)

    def rclone(self, *words: object) -> str:
        settings = {"PATH": os.environ["PATH"], "HOME": str(self.root), "RCLONE_S3_PROVIDER": "Other",
                    "RCLONE_S3_ENDPOINT": self.variables["AWS_ENDPOINT_URL"], "RCLONE_S3_ACCESS_KEY_ID": KEY_ID,
                    "RCLONE_S3_SECRET_ACCESS_KEY": SECRET}
        arguments = [str(word).replace("s3://", ":s3:") for word in words]
        return subprocess.check_output(["rclone", "--config", "", *arguments], env=settings, text=True, timeout=300)

    def names(self, location: str) -> list[str]:
        return sorted(self.rclone("lsf", "-R", "--files-only", "--use-server-modtime", location).splitlines())


# A fault gets the method, the target, and a function that passes the request on. It may return a status and a code.
Fault = Callable[[str, str, Callable[[], object]], Optional[tuple[int, str]]]


class Relay(http.server.ThreadingHTTPServer):
    def __init__(self, store: ObjectStore, fault: Fault, tls: Optional[ssl.SSLContext] = None) -> None:
        super().__init__(("127.0.0.1", 0), RelayedRequest)
        self.store, self.fault, self.url = store, fault, f"http://127.0.0.1:{self.server_port}"
        self.completion_seconds = 0
        if tls:
            self.socket, self.url = tls.wrap_socket(self.socket, server_side=True), self.url.replace("http", "https")
        threading.Thread(target=self.serve_forever, args=(0.02,)).start()

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()


class RelayedRequest(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Relay

    def pass_on(self, body: bytes) -> tuple[int, dict[str, str], bytes]:
        store = http.client.HTTPConnection("127.0.0.1", self.server.store.port)
        try:
            store.request(self.command, self.path, body, dict(self.headers.items()))
            reply = store.getresponse()
            return reply.status, {name: reply.getheader(name, "") for name in ("ETag", "Content-Range")}, reply.read()
        finally:
            store.close()

    def relay(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if fault := self.server.fault(self.command, self.path, lambda: self.pass_on(body)):
            status, headers = fault[0], dict[str, str]()
            reply = f"<Error><Code>{fault[1]}</Code><Message>{SECRET}</Message></Error>".encode()
        else:
            status, headers, reply = self.pass_on(body)
        # Amazon sends spaces while it completes an upload.
        spaces = self.server.completion_seconds // 5 if self.command == "POST" and "uploadId" in self.path else 0
        self.send_response_only(status)
        for name, value in {**headers, "Content-Length": str(spaces + len(reply))}.items():
            if value:
                self.send_header(name, value)
        self.end_headers()
        for _ in range(spaces):
            self.wfile.write(b" ")
            time.sleep(5)
        self.wfile.write(reply)

    do_GET = do_PUT = do_POST = do_DELETE = relay
