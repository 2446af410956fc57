#!/usr/bin/env python3
"""The string fences of version 0.7, which only an upgrade still writes, on top of the regions of expiry_region.py.

Three regions write one string with TTLs. Their updates arrive in any order, or by syncs. Each part of the rule is then
left out, and some run must fail."""

from __future__ import annotations

import random
import sys
from typing import Any, NamedTuple

from data_model import NOTHING, Delta, Part
from expiry_region import NEVER, Dot, Dots, Parts, Region

KEY = "k"
STRING = ("s", KEY)
PARTS = ("an absent key gets a fence", "updates carry fences", "a new value follows the fences", "syncs carry fences",
         "a horizon waits for concurrent writes", "hidden values go with their fence", "a removal keeps timers")
Fences = dict[Dot, Dots]  # Each fence lists its followers.


class Update(NamedTuple):
    delta: Any
    fences: Fences
    has_context: bool
    kind: str
    past: Dots  # The writer had heard of these updates, directly or through other updates.


class FencedRegion(Region):
    """The inherited rules never see the hidden values."""

    def __init__(self, name: str, without: str, log: dict[Dot, Update]) -> None:
        super().__init__(name, 0)
        self.without, self.log, self.kind = without, log, ""
        self.fences: Fences = {}
        self.hidden: dict[Dot, Any] = {}
        self.passed: Dots = NOTHING

    def has(self, part: str) -> bool:
        assert part in PARTS
        return part != self.without

    def heard(self) -> Dots:
        return frozenset(self.clock.union(*(self.log[dot].past for dot in self.clock)))

    def reveal(self) -> None:
        self.put(STRING, self.row(STRING)._replace(live={**self.live(STRING), **self.hidden}))

    def hide(self) -> None:
        values = self.siblings(KEY)
        self.fences = {dot: frozenset(followers & values.keys()) for dot, followers in self.fences.items()}
        self.hidden = {dot: v for dot, v in values.items() if any(dot not in one for one in self.fences.values())}
        shown = {dot: v for dot, v in self.live(STRING).items() if dot not in self.hidden}
        self.put(STRING, self.row(STRING)._replace(live=shown))

    def merge_fences(self, carried: Fences, seen: Dots) -> None:
        self.fences = {dot: one for dot, one in self.fences.items() if dot in carried or dot not in seen}
        for dot, followers in carried.items():
            if dot in self.fences or dot not in self.clock | self.row(STRING).ctx:
                self.fences[dot] = self.fences.get(dot, NOTHING) | followers

    def deliver(self, update: Update) -> None:
        self.reveal()
        self.merge_fences(update.fences, update.delta.parts[STRING].seen if update.has_context else NOTHING)
        self.apply(update.delta)
        self.hide()

    def sync_from(self, sender: FencedRegion) -> None:
        self.reveal()
        sender.reveal()
        self.merge_fences(sender.fences if self.has("syncs carry fences") else {}, sender.seen(STRING))
        self.take_all(sender)
        self.hide()
        sender.hide()

    def commit(self, k: str, parts: Parts) -> Any:
        self.n += 1
        dot, part = (self.actor, self.n), parts[STRING]
        has_context = self.kind != "expire"
        ended = (frozenset(self.fences) if self.kind == "delete" else self.passed) if has_context else NOTHING
        if has_context:
            part = part._replace(seen=part.seen.union(ended, self.hidden))
        kept = self.fences.keys() - ended if self.has("updates carry fences") else set()
        followers = frozenset([dot] if self.kind == "set" and self.has("a new value follows the fences") else [])
        fences = dict.fromkeys([dot] if self.kind == "delete" else kept, followers)
        self.log[dot] = Update(Delta(frozenset([dot]), {STRING: part}, k), fences, has_context, self.kind, self.heard())
        self.deliver(self.log[dot])
        return self.log[dot].delta

    def run(self, kind: str, time: int, until: int) -> None:
        self.kind = kind
        if self.command("delete" if kind == "evict" else kind, KEY, time, time, until) is not None or kind != "delete":
            return
        if not self.has("an absent key gets a fence"):
            self.kind = "evict"
        (dot,) = self.commit(KEY, {STRING: Part({}, self.seen(STRING), None)}).dots
        self.log[dot] = self.log[dot]._replace(kind="delete")

    def remove_fences(self, regions: list[FencedRegion], time: int) -> None:
        """A horizon passes the updates that all regions have, once this region has all that they have issued."""
        if self.clock >= self.log.keys() or not self.has("a horizon waits for concurrent writes"):
            self.passed = frozenset.intersection(*(one.clock for one in regions))
        if not self.passed & self.fences.keys():
            return
        kept = [*self.siblings(KEY), *(self.timers(KEY) if self.has("a removal keeps timers") else ()),
                *(() if self.has("hidden values go with their fence") else self.hidden)]
        self.kind, before = "remove", self.expires(KEY, time)
        self.commit(KEY, {STRING: Part(dict.fromkeys(kept), self.seen(STRING), None)})
        assert self.expires(KEY, time) == before, "the removal of a fence changes the key"

    def check(self) -> None:
        heard = self.heard()
        deletes = {dot for dot in self.clock if self.log[dot].kind == "delete"}
        assert all(deletes <= self.log[dot].past for dot in self.siblings(KEY)), "a deleted value shows"
        for dot in self.clock:
            later = [self.log[other] for other in heard - self.log[dot].past - {dot}]
            is_replaced = any(one.kind == "delete" or one.kind in ("set", "evict") and dot in one.past for one in later)
            assert self.log[dot].kind != "set" or is_replaced or dot in self.siblings(KEY), "a good value is lost"


def run(seed: int, without: str) -> None:
    dice = random.Random(seed)
    log: dict[Dot, Update] = {}
    regions = [FencedRegion(name, without, log) for name in "abc"]
    for time in range(1, 60):
        region, other = dice.sample(regions, 2)
        move = dice.choice(("set", "set", "delete", "expire", "evict", "remove", "sync", *["deliver"] * (seed % 12)))
        if move == "sync":
            region.sync_from(other)
        elif move == "remove":
            region.remove_fences(regions, time)
        elif move != "deliver":
            region.run(move, time, dice.choice((time + 3, time + 20, NEVER)))
        elif missing := sorted(log.keys() - region.clock):
            region.deliver(log[dice.choice(missing)])
        region.check()
    for _ in range(2):
        for region in regions:
            for dot in sorted(log.keys() - region.clock):
                region.deliver(log[dot])
            region.check()
        states = [(one.rows, one.fences, one.hidden) for one in regions]
        assert states.count(states[0]) == len(states), "the regions differ"
        regions[0].remove_fences(regions, 60)
    assert not regions[-1].fences and not regions[-1].hidden, "a fence remains"


def first_failure(without: str) -> str:
    for seed in range(500):
        try:
            run(seed, without)
        except AssertionError as error:
            return f"seed {seed}: {error}"
    return ""


def main() -> int:
    failures = {part: first_failure(part) for part in ("", *PARTS)}
    for part, failure in failures.items():
        print(f"without '{part}':" if part else "the whole rule:", failure or "no run fails")
    return int(any(bool(part) != bool(failure) for part, failure in failures.items()))


if __name__ == "__main__":
    sys.exit(main())
