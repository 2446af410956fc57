"""One combination: a key of some type in some database, and what its clients do to it through random doors."""

from __future__ import annotations

import math
import random
import re
import time
from typing import Any, Callable, Optional

from crossed_doors import Place, Refused, Seen, Step, text_of
from crossed_model import Deadline, Key, Told, join

TYPES = ("string", "string", "string", "string", "counter", "set", "map", "map")
# Around the limits of a reply's buffer, a row's chunk, a batch and a record.
SIZES = (0, 1, 9, 1024, 1025, 16 << 10, (64 << 10) - 129, (64 << 10) - 128, (64 << 10) + 1, 300 << 10)
LARGE_SIZES = ((512 << 10) + 1, (1 << 20) + 1)
NAMES = (b"plain", b"two words", b"sl/ash?a=b&c#%2F", b"'single' \"double\" \\", "\u00fcml\u00e4ut \u2603".encode(),
         b"line\r\nfeed\t", b"\xff\xfe\x80", b"*[a-z]?", b"{tag}", b"-dash", b"0" * 470)
MEMBERS = (b"a", b"b", "\u00fc".encode(), b"d/e?f", b"\xff\r\n", b"with blank", b"0" * 2000)
NAMES_IN_A_ROUND = 60
LIFE_STEP = 1000  # seconds between two deadlines, far more than a slow machine takes
SOON = 1.0
BEHIND = re.compile(r"BEHIND region|: 503 .*\"code\":\"behind\"")
NOTHING_HAPPENED = re.compile(r": (BUSY|BEHIND|UNAVAILABLE|TIMEOUT|503) |done .(busy|behind|unavailable|timeout)")
MAY_HAVE_HAPPENED = re.compile(r": (UNKNOWN|504) |outcome unknown")
ATTEMPTS_MAX = 4  # on a slow machine, while a partition changes hands


class Wrong(AssertionError):
    """A door has shown something else than the rules say."""


def draw_names(draw: random.Random, number: int) -> list[bytes]:
    return [b"%d:%d:" % (number, i) + draw.choice(NAMES) for i in range(NAMES_IN_A_ROUND)]


def short(value: Any) -> str:
    """Without the zeros that fill long names and values."""
    return re.sub("0{100,}", lambda zeros: "<{} zeros>".format(len(zeros[0])), repr(value))


def patiently(ask: Callable[..., Any], *words: Any) -> Any:
    """Asks again where a region was behind or busy for longer than a node waits."""
    for _ in range(ATTEMPTS_MAX - 1):
        try:
            return ask(*words)
        except Refused as error:
            if not NOTHING_HAPPENED.search(str(error)):
                raise
            print("asked again:", str(error)[-200:], flush=True)
    return ask(*words)


def apply(key: Key, step: Step) -> None:
    """What the step does to a key that its region knows so."""
    key.pass_time(time.time())
    deadline = Deadline(time.time() + step.life) if isinstance(step.life, (int, float)) else None
    if step.verb == "set":
        key.set(step.value, deadline, keep=step.life == "keep")
    elif step.verb == "append":
        if step.value or not key.is_there():
            key.set((key.shown() or b"") + step.value, keep=True)
    elif step.verb == "add":
        key.put(b"", step.value)
    elif step.verb in ("sadd", "hset"):
        key.replace(step.name, step.value)
    elif step.verb in ("srem", "hdel"):
        key.take({step.name})
    elif step.verb in ("expire", "getex", "persist"):
        key.expire(deadline or Deadline(math.inf))
    else:
        key.delete()


def is_about_to_expire(key: Key) -> bool:
    """Or has just done so: what doors show depends on the moment."""
    ends = [key.ends(), *(write.ends() for write in key.writes.values())]
    return any(-0.3 < end - time.time() < LIFE_STEP / 2 for end in ends)


def depends_on_timing(step: Step, mine: Key, other: Key) -> bool:
    """A created value takes the short TTL of a concurrent value only if it was created before that TTL ended."""
    if step.life == SOON:
        return any(write.takes_any_ttl() and number not in mine.writes for number, write in other.writes.items())
    keeps_ttl = step.verb == "append" or step.life == "keep"
    return (keeps_ttl and all(write.takes_any_ttl() for write in mine.writes.values())
            and other.ends() < time.time() + LIFE_STEP / 2)


def now(key: Key) -> Key:
    """Without what has expired."""
    out = key.copy()
    out.pass_time(time.time())
    return out


class Combination:
    def __init__(self, cluster: Any, seed: str, database: int, name: bytes) -> None:
        self.draw = random.Random(seed)
        self.cluster, self.place = cluster, Place(database, name)
        self.key = Key(self.draw.choice(TYPES))
        self.doors: list[Any] = []  # those of the thread that is at work
        self.steps: list[str] = []
        self.token: Optional[str] = None
        self.apart: list[Key] = []
        self.base = self.key
        self.conflicts: dict[str, Told] = {}  # by id, as they were listed last

    def wrong(self, when: str, expected: Any, seen: Any) -> Wrong:
        return Wrong("{}: {} {} of database {}\n  {}\nexpected {}\nseen     {}".format(
            when, self.key.type, text_of(self.place.key), self.place.database, "\n  ".join(self.steps), short(expected),
            short(seen)))

    # ---- steps

    def draw_value(self) -> bytes:
        size = self.draw.choice(SIZES[:5] if self.draw.random() < 0.8 else SIZES)
        if self.draw.random() < 0.01:
            size = self.draw.choice(LARGE_SIZES)
        head = b"%x" % self.draw.randrange(16 ** 4, 16 ** 5) + self.draw.choice((b"", b" \xff\r\n'"))
        return head[:size] + b"0" * (size - len(head))

    def draw_life(self) -> int:
        return LIFE_STEP * self.draw.randint(2, 90)

    def draw_step(self, key: Key, writes: int = 3) -> Step:
        """`writes`: how many of them there are for five other steps."""
        verb = self.draw.choice(("write",) * writes + ("remove", "expire", "expire", "persist", "delete"))
        if verb == "expire":
            if key.type == "string" and self.draw.random() < 0.2:
                verb = "getex"
            return Step(verb, life=self.draw_life(), form=self.draw.randrange(12))
        if verb in ("persist", "delete"):
            return Step(verb)
        if key.type == "counter":
            return Step("add", value=self.draw.choice((1, -3, 10 ** 12)))
        if key.type == "string":
            if verb == "remove":
                return Step("append", value=self.draw_value())
            form = self.draw.randrange(12)
            return Step("set", b"", self.draw_value(), self.draw.choice((None, "keep", self.draw_life())), form)
        name = self.draw.choice(MEMBERS)
        if verb == "remove":
            return Step("srem" if key.type == "set" else "hdel", name)
        return Step("sadd", name) if key.type == "set" else Step("hset", name, self.draw_value())

    def do(self, region: int, key: Key, step: Step, token: Optional[str] = None) -> Optional[str]:
        """Through a random door that takes it, to what its region knows as `key`; the session's token behind it."""
        door = self.draw.choice([door for door in self.doors if door.takes(self.place, step)])
        self.steps.append(door.typed(region, self.place, step))
        token = self.write_once(door, region, key, step, token)
        apply(key, step)  # now, so that it does not expire here before it does there
        return token

    def write_once(self, door: Any, region: int, key: Key, step: Step, token: Optional[str]) -> Optional[str]:
        try:
            return patiently(door.write, region, self.place, step, token)
        except Refused as error:
            if not MAY_HAVE_HAPPENED.search(str(error)):
                raise
        # The partition changed hands. Repeating is harmless, unless it counts or appends once more.
        seen = patiently(self.doors[0].read, region, self.place, key.type, token)
        if step.verb not in ("add", "append") or seen.value == key.shown():
            return patiently(door.write, region, self.place, step, token)
        return token

    @staticmethod
    def text(word: bytes) -> str:
        """For a command line: any bytes, as Python hands them over."""
        return word.decode(errors="surrogateescape")

    # ---- the phases of a round

    def begin(self) -> None:
        """A session that goes from region to region: each step follows the one before."""
        for _ in range(self.draw.randint(0, 4)):
            region, step = self.draw.randrange(2), self.draw_step(self.key)
            self.token = self.do(region, self.key, step, self.token)
        self.look(self.draw.randrange(2), self.key, "in the same session", self.token)

    def write_apart(self, side: int) -> None:
        """While the link is cut: up to two steps in each region, one region behind the other."""
        if side == 0:
            self.base, self.apart = self.key, [self.key.copy(), self.key.copy()]
            self.first = self.draw.randrange(2)
            if self.key.type == "string" and not self.key.is_there() and self.draw.random() < 0.5:
                self.apart[self.draw.randrange(2)].type = self.draw.choice(("set", "map"))
            self.steps.append("atoll digest --wait 60; atoll dev cut eu us")
        region = self.first ^ side
        self.write_in(region)
        mine, before = self.apart[region], self.base
        changed = (mine.writes, mine.deadline) != (before.writes, before.deadline)
        if changed and self.token and self.draw.random() < 0.2:
            self.look_behind(region ^ 1, self.token)

    def go_on(self, gone: int) -> None:
        """While the region `gone` is dead. What a session has seen there last may not have come here."""
        self.base, self.apart, here = self.key, [self.key.copy(), self.key.copy()], gone ^ 1
        self.steps.append("atoll digest --wait 60; atoll dev kill " + self.cluster.regions[gone])
        try:
            self.look(here, self.key, "with a token of the dead region", self.token, "fail")
        except Refused as error:
            if not BEHIND.search(str(error)):
                raise
        self.write_in(here)

    def write_in(self, region: int) -> None:
        """Up to two steps; the last one may be a value that expires before the regions meet again."""
        mine, self.token = self.apart[region], None
        for _ in range(self.draw.choice((0, 1, 1, 1, 1, 2, 2))):
            step = self.draw_step(mine, writes=8)  # of which conflicts come
            if mine.type == "string" and self.draw.random() < 0.1:
                step = Step("set", value=self.draw_value(), life=SOON)
            if depends_on_timing(step, mine, self.apart[region ^ 1]):
                step = Step("set", value=step.value)
            self.token = self.do(region, mine, step)
            if step.life == SOON:
                return
            # What begins anew behind a delete is another key to the other region. And no rule for users says whether a
            # deadline goes with the last member, if the other region adds one.
            if not mine.is_there() or (mine.type != "string" and step.verb in ("expire", "persist")):
                break
        self.look(region, mine, "on its own")

    def join(self) -> None:
        self.key = join(self.base, *self.apart)
        self.steps.append("atoll dev heal; atoll dev up; atoll digest --wait 60")

    def write_again(self) -> None:
        self.do(self.draw.randrange(2), self.key, self.draw_step(self.key, writes=8))

    def expire_soon(self) -> None:
        if self.draw.random() < 0.3:
            self.do(self.draw.randrange(2), self.key, Step("expire", life=SOON))

    def deleted(self, how: str) -> None:
        self.steps.append(how)
        self.key.delete()

    # ---- what is seen

    def now(self) -> Key:
        return now(self.key)

    def is_about_to_expire(self) -> bool:
        return is_about_to_expire(self.key)

    def look(self, region: int, key: Key, when: str, token: Optional[str] = None, behind: str = "wait") -> None:
        door = self.draw.choice(self.doors if behind == "wait" else self.doors[:2])
        if is_about_to_expire(key):
            return
        key = now(key)
        words = region, self.place, key.type, token, behind
        seen = door.read(*words) if behind == "fail" else patiently(door.read, *words)
        expected = Seen(key.shown(), None if key.ends() == math.inf else key.ends())
        near = seen.ends is None if expected.ends is None else (
            seen.ends is not None and abs(seen.ends - expected.ends) < LIFE_STEP / 2)
        if seen.value != expected.value or not near:
            raise self.wrong("{}, region {} by {}".format(when, self.cluster.regions[region], door.name), expected,
                             seen)

    def look_behind(self, region: int, token: str) -> None:
        """Here is less than the session has seen on the other side of the cut."""
        door = self.draw.choice(self.doors[:2])
        try:
            seen = door.read(region, self.place, self.apart[region].type, token, "fail")
        except Refused as error:
            if not BEHIND.search(str(error)):
                raise
        else:
            raise self.wrong("by {}, with a token from the other side".format(door.name), "behind", seen)
        self.look(region, self.apart[region], "stale", token, "stale")

    def check(self, when: str) -> None:
        for region in range(2):
            self.look(region, self.key, when)
