"""An S3 store in memory whose bucket can have the rules of real services, and a server for canned replies."""

import hashlib
import hmac
import http.server
import os
import re
import subprocess
import tempfile
import threading
import time
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.sax.saxutils import escape

from cluster import ATOLL
from continuous_backup_test import FollowerTest
from object_store import is_isolated

SECRETS_END_WITH = "/hush+hush"


def secret_of(key_id):
    return key_id + SECRETS_END_WITH


def token_of(key_id):
    """Only a key whose id begins with "role" is temporary."""
    return f"token={key_id}{SECRETS_END_WITH}" if key_id.startswith("role") else None


def xml(root, *children, **fields):
    inner = "".join(f"<{name}>{escape(str(value))}</{name}>" for name, value in fields.items())
    return f"<{root}>{inner}{''.join(children)}</{root}>"


def error(status, code):
    return status, xml("Error", Code=code, Message="no")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.reply_headers = {}
        with self.server.lock:
            self.server.requests.append(self.server.summary(self))
            status, body = self.server.reply(self)
        body = body.encode() if isinstance(body, str) else body
        self.send_response_only(status)
        for name, value in {**self.reply_headers, "Content-Length": len(body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_POST = do_DELETE = answer


class Server(http.server.ThreadingHTTPServer):
    """`reply` gets a request, and returns a status and a body."""

    daemon_threads = True

    def __init__(self, reply):
        assert is_isolated(), "a command under test must not reach any network"
        super().__init__(("127.0.0.1", 0), Handler)
        self.reply, self.requests, self.lock = reply, [], threading.RLock()
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.02,)).start()

    def summary(self, request):
        return f"{request.command} {unquote(request.path)}"

    def handle_error(self, request, address):
        """Tests kill commands in the middle of a request."""

    def server_close(self):
        self.shutdown()
        super().server_close()


@dataclass
class Item:
    content: bytes
    time: float
    storage: str = "STANDARD"


class MemoryStore(Server):
    """Has the bucket "backups". A hook gets a request, and may return a reply in place of the store's."""

    def __init__(self):
        super().__init__(self.serve)
        self.items, self.uploads, self.deleted = {}, {}, set()
        self.region, self.valid_keys, self.expired_keys = "us-east-1", {"key"}, set()
        self.signers, self.replaced, self.part_sizes = [], [], []
        self.lock_seconds, self.seconds_ahead, self.needs_host = 0, 0, False
        self.before = self.after = lambda request: None

    def now(self):
        return time.time() + self.seconds_ahead

    def names(self, text=""):
        with self.lock:
            return sorted(name for name in self.items if text in name)

    def add(self, name, content=b"", age=0):
        with self.lock:
            self.items[name] = Item(content, self.now() - age)

    def is_locked(self, name):
        return name in self.items and self.now() - self.items[name].time < self.lock_seconds

    def serve(self, request):
        target = urlsplit(request.path)
        request.query = dict(parse_qsl(target.query, keep_blank_values=True))
        path, host = unquote(target.path), request.headers["Host"]
        if refusal := self.authenticate(request, path):
            return refusal
        if self.needs_host != host.startswith("backups."):
            return error(403, "SecondLevelDomainForbidden")
        request.name = path.removeprefix("/" if self.needs_host else "/backups/")
        if refusal := self.before(request):
            return refusal
        reply = getattr(self, request.command.lower() if request.name else "list")(request)
        return self.after(request) or reply

    def authenticate(self, request, path):
        given = dict(re.findall(r"(\w+)=([^,]+)", request.headers["Authorization"]))
        key_id, day, region, *_ = given["Credential"].split("/")
        self.signers.append(key_id)
        if key_id in self.expired_keys:
            return error(400, "ExpiredToken")
        if key_id not in self.valid_keys or request.headers["x-amz-security-token"] != token_of(key_id):
            return error(403, "InvalidAccessKeyId")
        if region != self.region:
            return error(400, "AuthorizationHeaderMalformed")
        signed = sorted({"host", *given["SignedHeaders"].split(";"),
                         *(name for name in request.headers if name.startswith("x-amz-"))})
        query = "&".join(f"{name}={quote(value, safe='')}" for name, value in sorted(request.query.items()))
        lines = [request.command, quote(path), query, *(f"{name}:{request.headers[name]}" for name in signed), "",
                 ";".join(signed), hashlib.sha256(request.body).hexdigest()]
        scope = [day, region, "s3", "aws4_request"]
        text = ["AWS4-HMAC-SHA256", request.headers["x-amz-date"], "/".join(scope),
                hashlib.sha256("\n".join(lines).encode()).hexdigest()]
        digest = b"AWS4" + secret_of(key_id).encode()
        for message in (*scope, "\n".join(text)):
            digest = hmac.new(digest, message.encode(), hashlib.sha256).digest()
        return None if digest.hex() == given["Signature"] else error(403, "SignatureDoesNotMatch")

    def create(self, request, content, reply):
        if self.is_locked(request.name):
            return error(403, "RetentionPolicyNotMet")
        if request.name in self.items:
            if request.headers["If-None-Match"]:
                return error(412, "PreconditionFailed")
            self.replaced.append(request.name)
        self.add(request.name, content)
        return 200, reply

    def put(self, request):
        request.reply_headers["ETag"] = hashlib.md5(request.body).hexdigest()
        if "uploadId" not in request.query:
            return self.create(request, request.body, "")
        self.uploads[request.query["uploadId"]][int(request.query["partNumber"])] = request.body
        return 200, ""

    def post(self, request):
        if "uploads" in request.query:
            self.uploads[upload := f"a+b/{len(self.requests)}="] = {}
            return 200, xml("InitiateMultipartUploadResult", UploadId=upload)
        parts = [part for _, part in sorted(self.uploads[request.query["uploadId"]].items())]
        self.part_sizes = [len(part) for part in parts]
        return self.create(request, b"".join(parts), xml("CompleteMultipartUploadResult"))

    def get(self, request):
        if request.name not in self.items:
            return error(404, "NoSuchKey")
        item = self.items[request.name]
        if item.storage == "GLACIER":
            return error(403, "InvalidObjectState")
        request.reply_headers["ETag"] = str(item.time)
        if "Range" not in request.headers:
            return 200, item.content
        first, last = map(int, re.findall(r"\d+", request.headers["Range"]))
        if not (content := item.content[first:last + 1]):
            return error(416, "InvalidRange")
        request.reply_headers["Content-Range"] = f"bytes {first}-{first + len(content) - 1}/{len(item.content)}"
        return 206, content

    def delete(self, request):
        if "uploadId" not in request.query:
            if self.is_locked(request.name):
                return error(403, "RetentionPolicyNotMet")
            self.items.pop(request.name, None)
        return 204, ""

    def list(self, request):
        """The names in `deleted` take up room in a page, as the delete markers of a bucket with versions do."""
        prefix, query = request.query["prefix"], request.query
        after = query.get("continuation-token", "").removeprefix("+/=") or query.get("start-after", "")
        names = sorted(name for name in {*self.items, *self.deleted}
                       if name > after and name.startswith(prefix) and "/" not in name[len(prefix):])
        page = names[:int(query["max-keys"])]
        contents = [xml("Contents", Key=name, Size=len(item.content), ETag=item.time, StorageClass=item.storage,
                        LastModified=time.strftime("%FT%T.000Z", time.gmtime(item.time)))
                    for name in page if (item := self.items.get(name))]
        more = {"IsTruncated": "true", "NextContinuationToken": "+/=" + page[-1]} if page != names else {}
        return 200, xml("ListBucketResult", *contents, **more)


class StoreTest(FollowerTest):
    """Commands get only the environment `self.variables`, whose HOME is empty."""

    def setUp(self):
        self.store = self.enterContext(MemoryStore())
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.variables = {"PATH": "/usr/bin:/bin", "HOME": str(self.home), "AWS_EC2_METADATA_DISABLED": "true",
                          "AWS_ENDPOINT_URL": self.store.url, "LD_LIBRARY_PATH": os.environ.get("LD_LIBRARY_PATH"),
                          "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": secret_of("key")}

    def begin(self, **options):
        super().begin(**options)
        self.variables["ATOLL_TOPOLOGY"] = self.cluster.topology
        self.folder = "s3://backups/shop"

    def spawn(self, *words, **variables):
        """A variable with the value None is unset."""
        environment = {name: str(value) for name, value in {**self.variables, **variables}.items() if value is not None}
        process = subprocess.Popen([ATOLL, *map(str, words)], env=environment, text=True, stdin=subprocess.DEVNULL,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def run_atoll(self, *words, status=0, **variables):
        """Returns both outputs, which must have no secret."""
        process = self.spawn(*words, **variables)
        said = process.communicate(timeout=200)[0]
        self.assertEqual(process.returncode, status, said)
        self.assertNotIn("hush", said)
        return said

    def back_up(self, *words, **options):
        return self.run_atoll("backup", "--to", self.folder, "--nice", 0, *words, **options)

    def follow(self, *words, **variables):
        follower = self.spawn("backup", "--to", self.folder, "--follow", "--nice", 0, *words, **variables)
        self.expect(follower.stdout, "can be restored")
        return follower

    def saved(self, **variables):
        return self.run_atoll("export", "--from", self.folder, "--at", "latest", **variables)
