"""One write or read through any of a region's doors: Redis clients, HTTP, and the `atoll` command, a program of the C++
library. Each goes on with a session's token, and returns the new one."""

from __future__ import annotations

import base64
import http.client
import json
import re
import select
import shlex
import subprocess
import time
from dataclasses import dataclass
from typing import Any, Callable, Optional, Union
from urllib.parse import quote

from cluster import ATOLL
from resp_client import Client, Error

TIMEOUT_SECONDS = 60
HTTP_PORTS, REGION_PORTS = 1000, 100
FIT_FOR_A_LINE = 32 << 10  # of a value that the command is given
Word = Union[str, int, bytes]


class Refused(AssertionError):
    """A door has refused what it should take."""


@dataclass(frozen=True)
class Place:
    """A key of one combination."""
    database: int
    key: bytes


@dataclass(frozen=True)
class Step:
    """What a client asks for. `life`: "keep", or how many seconds. `form`: which of the commands that do the same."""
    verb: str
    name: bytes = b""
    value: Union[bytes, int] = b""
    life: Union[None, str, float] = None
    form: int = 0


@dataclass(frozen=True)
class Seen:
    """What a door shows of a key. `ends`: seconds since 1970, or None."""
    value: Union[None, bytes, frozenset[bytes], dict[bytes, bytes]]
    ends: Optional[float]


def text_of(word: Word) -> str:
    """As a person types it into bash, without the zeros that fill long names and values."""
    data = word if isinstance(word, bytes) else str(word).encode(errors="surrogateescape")
    parts = re.split(b"(0{100,})", data)
    if len(parts) > 1:
        return "".join('"$(printf %0{}d 0)"'.format(len(part)) if at % 2 else text_of(part)
                       for at, part in enumerate(parts) if part)
    if data.isascii() and data.decode().isprintable():
        return shlex.quote(data.decode())
    return "$'" + "".join(chr(b) if 32 <= b < 127 and b not in b"'\\" else "\\x%02x" % b for b in data) + "'"


class RedisDoor:
    name = "redis"

    def __init__(self, cluster: Any) -> None:
        self.base_port = cluster.base_port
        self.clients: dict[int, Client] = {}

    def port(self, region: int) -> int:
        return self.base_port + REGION_PORTS * region + 1

    def forget(self, region: int) -> None:
        """Its node has been killed."""
        if region in self.clients:
            self.clients.pop(region).close()

    def close(self) -> None:
        for region in list(self.clients):
            self.forget(region)

    def takes(self, place: Place, step: Step) -> bool:
        return True

    def words(self, place: Place, step: Step) -> list[Word]:
        key, name, value, life = place.key, step.name, step.value, step.life
        if isinstance(life, (int, float)):
            return self.dated_words(step, key, round(life * 1000), round((time.time() + life) * 1000))
        if step.verb == "set":
            return ["SET", key, value, *(["KEEPTTL"] if life == "keep" else [])]
        return {"append": ["APPEND", key, value], "add": ["INCRBY", key, value], "sadd": ["SADD", key, name],
                "srem": ["SREM", key, name], "hset": ["HSET", key, name, value], "hdel": ["HDEL", key, name],
                "persist": ["PERSIST", key], "delete": ["DEL", key]}[step.verb]

    @staticmethod
    def dated_words(step: Step, key: bytes, ms: int, at_ms: int) -> list[Word]:
        """With a deadline in `ms`, at `at_ms`."""
        if step.verb == "set":
            forms = [["SET", key, step.value, "PX", ms], ["SET", key, step.value, "PXAT", at_ms],
                     ["PSETEX", key, ms, step.value], ["SET", key, step.value, "EX", ms // 1000]]
        else:
            forms = [["PEXPIRE", key, ms], ["PEXPIREAT", key, at_ms], ["EXPIRE", key, ms // 1000]]
            if step.verb == "getex":
                forms = [["GETEX", key, "PX", ms], ["GETEX", key, "EXAT", at_ms // 1000]]
        return forms[step.form % len(forms)]

    def ask(self, region: int, database: int, token: Optional[str], *commands: list[Word],
            behind: str = "wait") -> list[Any]:
        """Their replies, and the token behind them. `behind`: what to do where the region lacks some of it."""
        if region not in self.clients:
            self.clients[region] = Client(self.port(region), TIMEOUT_SECONDS)
        client = self.clients[region]
        before = [["RESET"], ["SELECT", database]] + ([["ATOLL.TOKEN", token, behind]] if token else [])
        client.raw(b"".join(Client.encode(*words) for words in [*before, *commands, ["ATOLL.TOKEN"]]))
        replies = [client.read() for _ in range(len(before) + len(commands) + 1)]
        for words, reply in zip([*before, *commands], replies):
            if isinstance(reply, Error):
                raise Refused("{}: {}".format(" ".join(map(text_of, words)), reply))
        return replies[len(before):]

    def typed(self, region: int, place: Place, step: Step) -> str:
        words = " ".join(map(text_of, self.words(place, step)))
        return "redis-cli -p {} -n {} {}".format(self.port(region), place.database, words)

    def write(self, region: int, place: Place, step: Step, token: Optional[str]) -> str:
        return self.ask(region, place.database, token, self.words(place, step))[-1].decode()

    def read(self, region: int, place: Place, kind: str, token: Optional[str], behind: str = "wait") -> Seen:
        get = {"string": "GET", "counter": "GET", "set": "SMEMBERS", "map": "HGETALL"}[kind]
        value, ends, _ = self.ask(region, place.database, token, [get, place.key], ["PEXPIRETIME", place.key],
                                  behind=behind)
        if isinstance(value, list):
            pairs = zip(value[::2], value[1::2])
            value = (frozenset(value) if kind == "set" else dict(pairs)) or None
        return Seen(value, ends / 1000 if ends >= 0 else None)


def bytes_of(told: Any) -> bytes:
    return told.encode() if isinstance(told, str) else base64.b64decode(told["base64"])


def json_of(data: bytes) -> Any:
    return {"base64": base64.b64encode(data).decode()}


class HttpDoor:
    name = "http"

    def __init__(self, cluster: Any) -> None:
        self.base_port = cluster.base_port
        self.connections: dict[int, http.client.HTTPConnection] = {}

    def port(self, region: int) -> int:
        return self.base_port + HTTP_PORTS + REGION_PORTS * region + 1

    def forget(self, region: int) -> None:
        if region in self.connections:
            self.connections.pop(region).close()

    def close(self) -> None:
        for region in list(self.connections):
            self.forget(region)

    def takes(self, place: Place, step: Step) -> bool:
        return step.verb != "getex"

    def call(self, region: int, method: str, target: str, body: Optional[bytes] = None, token: Optional[str] = None,
             life: Union[None, str, float] = None, missing: bool = False,
             context: Optional[str] = None) -> tuple[Any, Optional[bytes]]:
        """The headers and the body of an answer. `missing`: 404 will do, too, and has no body."""
        idle = self.connections[region].sock if region in self.connections else None
        if idle is not None and select.select([idle], [], [], 0)[0]:
            self.forget(region)  # The node has closed the connection, because it was idle for too long.
        if region not in self.connections:
            self.connections[region] = http.client.HTTPConnection("127.0.0.1", self.port(region),
                                                                  timeout=TIMEOUT_SECONDS)
        headers = {"Atoll-Session": token or "new"}
        if context is not None:
            headers["Atoll-Context"] = context
        if life is not None:
            headers["Atoll-Expires-In"] = life if isinstance(life, str) else "%.3f" % life
        self.connections[region].request(method, target, body, headers)
        answer = self.connections[region].getresponse()
        content = answer.read()
        if answer.status >= 300 and not (missing and answer.status == 404):
            raise Refused("{} {}: {} {!r}".format(method, target, answer.status, content[:300]))
        return answer.headers, None if answer.status == 404 else content

    def request(self, place: Place, step: Step) -> tuple[str, str, Optional[bytes]]:
        key, name = quote(place.key, safe=""), quote(step.name, safe="")
        method, path, body = {
            "set": ("PUT", "kv/" + key, step.value), "append": ("POST", "kv/" + key, step.value),
            "add": ("POST", "counter/" + key, b'{"amount": %d}' % step.value if step.verb == "add" else None),
            "sadd": ("POST", "set/" + key, json.dumps([json_of(step.name)]).encode()),
            "srem": ("DELETE", "set/" + key + "/" + name, None), "hset": ("PUT", "map/" + key + "/" + name, step.value),
            "hdel": ("DELETE", "map/" + key + "/" + name, None), "expire": ("PUT", "expiry/" + key, None),
            "persist": ("DELETE", "expiry/" + key, None), "delete": ("DELETE", "kv/" + key, None)}[step.verb]
        return method, "/v1/{}?database={}".format(path, place.database), body

    def typed(self, region: int, place: Place, step: Step) -> str:
        method, target, body = self.request(place, step)
        life = "" if step.life is None else " -H 'Atoll-Expires-In: {}'".format(step.life)
        data = "" if body is None else " --data-binary " + text_of(body)
        url = text_of("localhost:{}{}".format(self.port(region), target))
        return "curl -X {}{}{} {}".format(method, life, data, url)

    def write(self, region: int, place: Place, step: Step, token: Optional[str]) -> str:
        method, target, body = self.request(place, step)
        missing = step.verb in ("srem", "hdel", "expire", "persist", "delete")
        headers, _ = self.call(region, method, target, body, token, step.life, missing)
        return headers["Atoll-Session"]

    def read(self, region: int, place: Place, kind: str, token: Optional[str], behind: str = "wait") -> Seen:
        key, query = quote(place.key, safe=""), "?database={}&on_behind={}".format(place.database, behind)
        path = "/v1/{}/{}".format({"string": "kv", "counter": "counter"}.get(kind, kind), key)
        headers, content = self.call(region, "GET", path + query, token=token, missing=True)
        _, expiry = self.call(region, "GET", "/v1/expiry/" + key + query, token=headers["Atoll-Session"], missing=True)
        ends = None if expiry is None else json.loads(expiry)["expires_ms"]
        value: Any = content
        if content is None:
            pass
        elif kind == "counter":
            value = b"%d" % json.loads(content)["value"]
        elif kind == "set":
            value = frozenset(map(bytes_of, self.pages(region, path + query, "members", content)))
        elif kind == "map":
            value = {bytes_of(one["field"]): bytes_of(one["value"])
                     for one in self.pages(region, path + query, "fields", content)}
        return Seen(value, None if ends is None else ends / 1000)

    def pages(self, region: int, target: str, what: str, content: bytes) -> list[Any]:
        page = json.loads(content)
        out = page[what]
        while page["cursor"] is not None:
            page = json.loads(self.call(region, "GET", target + "&cursor=" + quote(page["cursor"], safe=""))[1])
            out += page[what]
        return out


def named(told: Any, name: str) -> bytes:
    """As the command's JSON has it."""
    return told[name].encode() if name in told else base64.b64decode(told[name + "_base64"])


class CommandDoor:
    """`atoll shell`, which takes the same words as `atoll` and need not connect for each."""
    name = "atoll"

    def __init__(self, cluster: Any) -> None:
        self.regions, self.topology = cluster.regions, cluster.topology
        self.shell = subprocess.Popen([ATOLL, "shell", "-t", self.topology], stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def forget(self, region: int) -> None:
        """The library connects anew by itself."""

    def close(self) -> None:
        self.shell.stdin.close()
        self.shell.wait(timeout=TIMEOUT_SECONDS)
        self.shell.stdout.close()

    def takes(self, place: Place, step: Step) -> bool:
        """No append and no KEEPTTL; whole seconds; no words that are cut at a zero byte."""
        value = step.value if isinstance(step.value, bytes) else b""
        return (step.verb not in ("append", "getex") and step.life != "keep" and len(value) < FIT_FOR_A_LINE
                and b"\0" not in place.key + value + step.name and (step.life is None or step.life == int(step.life)))

    @staticmethod
    def words(place: Place, step: Step) -> list[Word]:
        key, name, value = place.key, step.name, step.value
        options = ["--database", place.database]
        if step.verb == "set":
            return ["set", *options, *([] if step.life is None else ["--expires-in", "%ds" % step.life]), "--", key,
                    value]
        verb, *words = {"add": ["incr", key, value], "sadd": ["sadd", key, name], "srem": ["srem", key, name],
                        "hset": ["hset", key, name, value], "hdel": ["hdel", key, name],
                        "expire": ["expire", key, "%ds" % (step.life or 0)], "persist": ["persist", key],
                        "delete": ["del", key]}[step.verb]
        return [verb, *options, "--", *words]

    @staticmethod
    def line_word(word: Word) -> bytes:
        """Quoted as the shell takes it, any bytes on one line."""
        data = word if isinstance(word, bytes) else str(word).encode()
        return b'"' + b"".join(b"%c" % b if 32 <= b < 127 and b not in b'"\\' else b"\\x%02x" % b for b in data) + b'"'

    def say(self, *lines: list[Word]) -> tuple[list[str], str]:
        """What the commands print, and the session's token behind them."""
        told = b"".join(b" ".join(map(self.line_word, words)) + b"\n" for words in [*lines, ["token"]])
        self.shell.stdin.write(told)
        self.shell.stdin.flush()
        out: list[str] = []
        while True:
            line = self.shell.stdout.readline().decode(errors="replace")
            if not line.endswith("\n"):
                raise Refused("atoll shell has ended: " + "\n".join(out))
            if " " not in line and not line.startswith("{"):
                return out, line.strip()
            out.append(line.strip())

    def in_session(self, region: int, token: Optional[str], *lines: list[Word]) -> tuple[list[str], str]:
        begin: list[list[Word]] = [["session", "off"], ["use", self.regions[region]], ["session", "on"]]
        return self.say(*begin, *([["session", "join", token]] if token else []), *lines)

    def typed(self, region: int, place: Place, step: Step) -> str:
        verb, *words = map(text_of, self.words(place, step))
        return "atoll {} --region {} {}".format(verb, self.regions[region], " ".join(words))

    def write(self, region: int, place: Place, step: Step, token: Optional[str]) -> str:
        verb, *words = self.words(place, step)
        said, after = self.in_session(region, token, [verb, "--json", *words])
        if any(line.startswith("atoll ") for line in said):
            raise Refused("\n".join(said))
        return after

    def read(self, region: int, place: Place, kind: str, token: Optional[str], behind: str = "wait") -> Seen:
        verb = {"string": "get", "counter": "get", "set": "smembers", "map": "hgetall"}[kind]
        options = ["--json", "--database", place.database, "--", place.key]
        said, _ = self.in_session(region, token, [verb, *options], ["ttl", *options])
        told = [json.loads(line) for line in said if line.startswith("{")]  # between them, notes on siblings
        if [one["outcome"] for one in told] != ["done", "done"]:
            raise Refused("\n".join(line[-300:] for line in said))
        value, life = told
        ends = life["expires_in_ms"]
        return Seen(self.value_of(kind, value), None if ends is None else time.time() + ends / 1000)

    @staticmethod
    def value_of(kind: str, told: Any) -> Any:
        if kind == "map":
            return {named(one, "field"): named(one, "value") for one in told["fields"]} or None
        if kind == "set":
            whole = told.get("members_base64")
            return frozenset(m.encode() for m in told["members"]) or None if whole is None else frozenset(
                map(base64.b64decode, whole))
        return named(told, "value") if told["found"] else None


DOORS: tuple[Callable[[Any], Any], ...] = (RedisDoor, HttpDoor, CommandDoor)
