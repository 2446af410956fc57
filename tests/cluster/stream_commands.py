"""Commands on streams, for comparisons with Valkey. Their ids are explicit, and no read waits for long."""

import random
from typing import Any

from zset_commands import RUN_ALL

Words = list[Any]
TOP = 2**64 - 1

# One after another. Errors are compared to the letter.
LISTED = f"""
SET s text
XADD s 1 a b
XADD x 0-0 a b
XADD x 1 a b c
XADD x 1-x a b
XADD x MAXLEN -1 1 a b
XADD x MAXLEN 1 MINID 1 1 a b
XADD x LIMIT 5 1 a b
XADD x MAXLEN 1 LIMIT 5 1 a b
XADD x NOMKSTREAM 1 a b
XGROUP CREATE x g $
XGROUP CREATE x g $ OTHER
XGROUP CREATE x g - MKSTREAM
XGROUP CREATE x g 0 MKSTREAM ENTRIESREAD -2
XGROUP CREATE x g 0 MKSTREAM
XGROUP NOTHING x g
XADD x 0-* "" ""
XADD x 7-{2**63} a b
XADD x 1700000000000-{2**51} a b
XADD x 1700000000000-{TOP} a b
XADD x {2**63}-{2**29} a b
XADD x {TOP}-{TOP} a b
XADD x * a b
XRANGE x 1700000000000-{2**60} {2**63}-{2**60}
XREVRANGE x 1700000000000-{2**60} -
XREADGROUP GROUP g c STREAMS x >
XPENDING x g
XACK x g 1700000000000-{2**60} {TOP}-{TOP}
XACK x g nothing
XACK x other nothing
XDEL x 0-1 nothing
XRANGE x - + COUNT 0
XRANGE none - + COUNT 0
XRANGE x (- +
XRANGE x - (0-0
XRANGE x - + COUNT
XTRIM x LIMIT 0
XTRIM x OTHER 0
XREAD STREAMS x s 0 0
XREAD STREAMS x y 0
XREAD STREAMS x >
XREAD COUNT 5 STREAMS none x + +
XREAD BLOCK 1 STREAMS x +
XREAD BLOCK 1 STREAMS none +
XREADGROUP GROUP g c STREAMS x y >
XREAD NOACK STREAMS x 0
XREAD BLOCK -1 STREAMS x 0
XREAD BLOCK x STREAMS x 0
XREADGROUP COUNT 1 NOACK STREAMS x >
XREADGROUP GROUP streams streams STREAMS x >
XPENDING x g -
XPENDING x g IDLE 5 - +
XCLAIM x g c x 1
XCLAIM x g c 0 1 OTHER
XAUTOCLAIM x g c 0 - COUNT 0
XDEL x 0-1
XSETID x 0
XINFO STREAM x OTHER
XINFO GROUPS s
OBJECT ENCODING x
LPUSH x a
GET x
"""


def without_times(words: Words, reply: Any) -> Any:
    """Blanks what depends on the clock, or on the layout of Redis's memory."""
    if isinstance(reply, dict):
        reply = [item for pair in reply.items() for item in pair] if words[0] == "XINFO" else reply
    if not isinstance(reply, list) or words[0] not in ("XINFO", "XPENDING"):
        return 0 if isinstance(reply, int) and reply > 10**12 else reply
    if words[0] == "XPENDING":
        return [[row[0], row[1], row[3]] for row in reply] if len(words) > 3 else reply
    blanked = (b"idle", b"inactive", b"active-time", b"radix-tree-keys", b"radix-tree-nodes")
    return [0 if name in blanked else without_times(words, item) for name, item in zip([None, *reply], reply)]


def without_fields(reply: Any, names: tuple[bytes, ...]) -> Any:
    if not isinstance(reply, list):
        return reply
    return [without_fields(item, names) for before, item in zip([None, *reply], reply)
            if before not in names and item not in names]


def comparable_after_removals(words: Words, reply: Any) -> Any:
    """Until a group reads again, Valkey counts trimmed entries in its lag. streams_test.py checks the lag by itself."""
    return without_fields(without_times(words, reply), (b"lag",) if words[0] == "XINFO" else ())


class RandomCommands:
    def __init__(self, dice: random.Random) -> None:
        self.dice, self.ms = dice, 1

    def id(self) -> str:
        return str(max(0, self.ms - self.dice.randrange(12))) + self.dice.choice(["", "-0", "-0", "-1"])

    def bound(self, end: str) -> str:
        return self.dice.choice([end, end, self.id(), "(" + self.id()])

    def some(self, *options: str) -> Words:
        return [word for option in options if self.dice.random() < 0.3 for word in option.split()]

    def on_one_key(self, key: str) -> Words:
        choice = self.dice.choice
        group, consumer, count = choice("ggh"), choice("abc"), f"COUNT {choice([1, 2, 5])}"
        ids = [self.id() for _ in range(choice([1, 3, 8]))]
        trim = choice([f"MAXLEN {choice([0, 3, 9, 30])}", "MINID = " + self.id()])
        if self.dice.random() < 0.25:
            self.ms += choice([0, 1])
            return ["XADD", key, *self.some("NOMKSTREAM", trim), f"{self.ms}-{choice('**01')}", "f", self.ms]
        rare: list[Words] = [
            ["DEL", key], ["TYPE", key], ["EXPIRE", key, 5000], ["PERSIST", key], ["XTRIM", key, *trim.split()],
            ["XGROUP", "DESTROY", key, group], ["XGROUP", "SETID", key, group, choice(["$", "0"])],
            ["XGROUP", "DELCONSUMER", key, group, consumer], ["XGROUP", "CREATECONSUMER", key, group, consumer],
            ["XSETID", key, f"{self.ms}-1000"], ["XDEL", key, *ids]]
        read = ["XREADGROUP", "GROUP", group, consumer, *self.some(count, "NOACK"), "STREAMS", key]
        usual: list[Words] = [
            choice(rare), choice(rare), [*read, ">"], [*read, ">"], [*read, choice(["0", ids[0]])], ["XLEN", key],
            ["XRANGE", key, self.bound("-"), self.bound("+"), *self.some(count)], ["XACK", key, group, *ids],
            ["XREVRANGE", key, self.bound("+"), self.bound("-"), *self.some(count)], ["XPENDING", key, group],
            ["XREAD", *self.some(count), "STREAMS", key, choice(["$", *ids])],
            ["XGROUP", "CREATE", key, group, choice(["$", "0", ids[0]]), *self.some("MKSTREAM")],
            ["XCLAIM", key, group, consumer, choice([0, 0, 10**7]), *ids,
             *self.some("FORCE", "JUSTID", "RETRYCOUNT 7")],
            ["XAUTOCLAIM", key, group, consumer, choice([0, 10**7]), self.bound("-"), *self.some(count, "JUSTID")]]
        return choice(usual)

    def next(self) -> list[Words]:
        """Returns commands that stand alone, in a transaction, or in a script, and then a report on their key."""
        key = self.dice.choice(["x1", "x1", "x2"])
        commands = [self.on_one_key(key) for _ in range(self.dice.choice([1, 2, 4, 9]))]
        form = self.dice.random()
        if form < 0.2:
            commands = [["EVAL", RUN_ALL, 1, key, *(word for command in commands for word in [*command, ";"])]]
        elif self.dice.random() < 0.3:
            read, ids = self.dice.choice([("XREAD", "$ " + self.id()), ("XREADGROUP GROUP g a", "> >")])
            commands.append([*read.split(), *self.some("BLOCK 1"), "STREAMS", "x2", "x1", *ids.split()])
        reports: list[Words] = [
            ["XINFO", "STREAM", key], ["XINFO", "STREAM", key, "FULL"], ["XINFO", "GROUPS", key],
            ["XINFO", "CONSUMERS", key, "g"],
            ["XPENDING", key, "g", self.bound("-"), self.bound("+"), 5, *self.some("a")]]
        return [*([["MULTI"], *commands, ["EXEC"]] if form > 0.8 else commands), self.dice.choice(reports)]
