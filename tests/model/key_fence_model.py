#!/usr/bin/env python3
"""Fences that remove whole keys (docs/internals/replication/caches.md, rule 107), on top of the regions of
expiry_region.py.

Three regions with skewed clocks create, change, delete and evict a number and a hash with TTLs, and erase the range
that holds both keys. Their updates arrive in any order, or by syncs, and each region forgets fences by itself. Each
part of the rule is then left out, and some run must fail.

Two oracles judge each step. The first knows no rule: where updates arrive in causal order, no read may find a change
without the base of its key. The second derives from the history which writes lack a fence."""

from __future__ import annotations

import random
import sys
from typing import Any, Iterable, NamedTuple, Optional

from data_model import NOTHING, Delta, Replica
from expiry_region import NEVER, Dot, Dots, Parts, Region

NUMBER, HASH = KEYS = "n", "h"
BASE = 1000
PARTS = ("an eviction leaves a fence", "a replacement leaves a fence", "a fence erases its key",
         "a write that lacks a fence is dropped", "updates carry fences", "a version vector shows forgotten fences",
         "syncs carry fences", "a fence follows all earlier fences", "a horizon waits for concurrent writes",
         "a range erases all its keys", "a range replaces the fences of its keys", "each node has its own deletes")


class Fence(NamedTuple):
    stamp: int
    dot: Dot
    kind: str  # "range", "replace", "delete", or the name of the node that has deleted a key outside a cache

    def outranks(self, other: Fence) -> bool:
        return self >= other and self.kind in ("range", other.kind)


Fences = frozenset[Fence]


def strongest(fences: Iterable[Fence]) -> Fences:
    given = set(fences)
    return frozenset(one for one in given if not any(other.outranks(one) for other in given - {one}))


class Update(NamedTuple):
    delta: Any
    carried: Fences
    clock: Dots
    had: dict[str, Fences]  # Only the oracle reads the fences that the writer had heard of, with their true kinds.


class FencedRegion(Region):
    def __init__(self, name: str, skew: int, is_cache: bool, without: str, log: dict[Dot, Update]) -> None:
        super().__init__(name, skew)
        self.is_cache, self.without, self.log = is_cache, without, log
        self.fences: dict[str, Fences] = dict.fromkeys(KEYS, frozenset())  # These include the fence of the range.
        self.last_stamp, self.now, self.cause = 0, 0, ""

    def has(self, part: str) -> bool:
        assert part in PARTS
        return part != self.without

    # -- The rule
    def erase(self, key: str) -> None:
        self.rows = {rid: row for rid, row in self.rows.items() if rid[1] != key or rid[0] == "j"}

    def learn(self, key: str, fence: Fence) -> None:
        self.last_stamp = max(self.last_stamp, fence.stamp)
        for one in KEYS if fence.kind == "range" else (key,):
            if fence.dot in self.clock or any(held.outranks(fence) for held in self.fences[one]):
                continue
            joined = self.fences[one] | {fence}
            keeps_all = fence.kind == "range" and not self.has("a range replaces the fences of its keys")
            self.fences[one] = joined if keeps_all else strongest(joined)
            if self.has("a fence erases its key") and (one == key or self.has("a range erases all its keys")):
                self.erase(one)

    def counts(self, key: str, carried: Fences, clock: Dots) -> bool:
        """Merges the fences of the other side, and returns whether that side has all fences of the key."""
        for fence in sorted(carried):
            self.learn(key, fence)
        seen = clock if self.has("a version vector shows forgotten fences") else NOTHING
        lacks = any(held.dot not in seen and not any(one.outranks(held) for one in carried)
                    for held in self.fences[key])
        return not lacks or not self.has("a write that lacks a fence is dropped")

    def deliver(self, update: Update) -> None:
        counts = self.counts(update.delta.key, update.carried, update.clock)
        self.apply(update.delta if counts else only_records(update.delta))

    def sync_from(self, sender: FencedRegion) -> None:
        self.last_stamp = max(self.last_stamp, sender.last_stamp)
        sent = {key: sender.fences[key] if self.has("syncs carry fences") else frozenset() for key in KEYS}
        dropped = [key for key in KEYS if not self.counts(key, sent[key], sender.clock)]
        kept = {rid: row for rid, row in self.rows.items() if rid[1] in dropped and rid[0] != "j"}
        self.take_all(sender)
        for key in dropped:
            self.erase(key)
        self.rows.update(kept)
        self.join_clock(NOTHING)

    def forget(self, regions: list[FencedRegion]) -> None:
        """A horizon passes the updates that all regions have, once this region has all that they have issued."""
        if self.clock >= self.log.keys() or not self.has("a horizon waits for concurrent writes"):
            passed = frozenset.intersection(*(one.clock for one in regions))
            self.fences = {key: frozenset(f for f in held if f.dot not in passed) for key, held in self.fences.items()}

    # -- Writes
    def commit(self, k: str, parts: Parts) -> Any:
        self.n += 1
        dot, had = (self.actor, self.n), self.heard()
        carried = self.fences[k] if self.has("updates carry fences") else frozenset()
        if self.cause:
            stamp = self.now + self.skew
            if self.has("a fence follows all earlier fences"):
                stamp = max(stamp, self.last_stamp + 1)
            fence = Fence(stamp, dot, self.cause if self.is_cache else self.node)
            assert all(one < fence for one in had[k]), "a fence precedes its cause"
            had = {key: had[key] | {fence} if key == k or fence.kind == "range" else had[key] for key in KEYS}
            own_kind = self.is_cache or self.has("each node has its own deletes")
            carried = strongest(carried | {fence if own_kind else fence._replace(kind="delete")})
            parts = {rid: part for rid, part in parts.items() if dot in part.live}
        ranges = {key: frozenset(one for one in had[key] & had[k] if one.kind == "range") for key in KEYS}
        self.log[dot] = Update(Delta(frozenset([dot]), parts, k), carried, self.clock, {**ranges, k: had[k]})
        self.deliver(self.log[dot])
        return self.log[dot].delta

    def run(self, move: str, key: str, until: int) -> None:
        ends = self.expires(key, self.now)
        replaces = self.is_cache and self.holds(key)
        self.cause = move if move in ("delete", "range") else ""
        if move in ("delete", "range"):
            self.commit(key, {})
        elif move == "evict" and replaces:
            self.cause = "replace" if self.has("an eviction leaves a fence") else ""
            self.command("delete", key, None, self.now)
        elif move == "create" and key == NUMBER and (self.is_cache or not self.holds(key)):
            self.cause = "replace" if replaces and self.has("a replacement leaves a fence") else ""
            self.command("set", key, BASE, self.now, until if self.is_cache else NEVER)
        elif move == "create" and key == HASH and ends is None:
            self.command("hset", key, ("base", BASE), self.now)
        elif move == "expire":
            self.command("expire", key, None, self.now, until)
        elif move == "change" and ends is not None:
            change = ("add", 1) if key == NUMBER else ("hadd", ("count", 1))
            self.command(change[0], key, change[1], self.now, ends)

    # -- The oracles
    def heard(self) -> dict[str, Fences]:
        return {key: frozenset().union(*(self.log[dot].had[key] for dot in self.clock)) for key in KEYS}

    def check_wholeness(self) -> None:
        _, dots, number = self.at(NUMBER, self.now).read(NUMBER)
        assert not dots or number >= BASE, "a number has lost its base"
        _, dots, fields = self.at(HASH, self.now).read(HASH)
        assert not dots or "base" in dict(fields), "a hash has lost its base"

    def check_rows(self) -> None:
        heard, expected = self.heard(), Replica("oracle", 0)
        for dot, update in self.log.items():
            key = update.delta.key
            if dot in self.clock:
                lacks = any(not any(one.outranks(fence) for one in update.had[key]) for fence in heard[key])
                expected.apply(only_records(update.delta) if lacks else update.delta)
        assert live_dots(self) == live_dots(expected), "the rows are not those that the updates imply"
        assert all(held == strongest(held) for held in self.fences.values()), "fences pile up"


def only_records(delta: Any) -> Any:
    return delta._replace(parts={rid: part for rid, part in delta.parts.items() if rid[0] == "j"})


def live_dots(replica: Any) -> dict[Any, Dots]:
    return {rid: frozenset(row.live) for rid, row in replica.rows.items() if row.live}


def run(seed: int, without: str) -> None:
    dice = random.Random(seed)
    log: dict[Dot, Update] = {}
    is_cache, is_causal = seed % 4 != 0, seed % 3 != 0
    regions = [FencedRegion(name, dice.randrange(20), is_cache, without, log) for name in "abc"]
    moves = ["create", "change"] * 3 + ["expire", "sync", "forget"] + ["deliver"] * dice.randrange(2, 14)
    moves += dice.sample(["delete", "delete", *(["evict", "evict", "range"] if is_cache else [])], dice.randrange(3))
    for now in range(1, 70):
        (region, other), move = dice.sample(regions, 2), dice.choice(moves)
        region.now = now
        if move == "sync":
            region.sync_from(other)
        elif move == "forget":
            region.forget(regions)
        elif move != "deliver":
            region.run(move, dice.choice(KEYS), dice.choice((now + 4, now + 30, NEVER)))
        elif missing := [one for dot, one in log.items() if dot not in region.clock and
                         (not is_causal or one.clock <= region.clock)]:
            region.deliver(dice.choice(missing))
        region.check_rows()
        if is_causal:
            region.check_wholeness()
    for region in regions:
        for dot, update in log.items():
            if dot not in region.clock:
                region.deliver(update)
        region.check_rows()
    for region in regions:
        region.forget(regions)
        assert not any(region.fences.values()), "a fence remains"


def first_failure(without: str, runs: int) -> Optional[str]:
    for seed in range(runs):
        try:
            run(seed, without)
        except AssertionError as error:
            return f"seed {seed}: {error}"
    return None


def main() -> int:
    runs = int(sys.argv[1]) if sys.argv[1:] else 300
    failures = {part: first_failure(part, 3000 if part else runs) for part in ("", *PARTS)}
    for part, failure in failures.items():
        print(f"without '{part}':" if part else "the whole rule:", failure or "no run fails")
    return int(any(bool(part) != bool(failure) for part, failure in failures.items()))


if __name__ == "__main__":
    sys.exit(main())
