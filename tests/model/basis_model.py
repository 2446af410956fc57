#!/usr/bin/env python3
"""Siblings that name their basis (rule 54 of replication.md, and rule 12 of EXPIRY.md).

Two regions write one value, and receive each other's updates. A score that all commands raise must never fall. A value
that has kept "no TTL" must get the TTL of a concurrent EXPIRE, unless that EXPIRE has missed a SET or PERSIST.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

UPDATES_MAX = 5
MUTATIONS = {"a bound removes the increments that it has seen": "scores",
             "all increments count on top of a bound": "scores",
             "a timer reaches only what it has seen": "TTLs",
             "a PERSIST is no root": "TTLs",
             "a sibling does not stand for the timer that it replaces": "TTLs"}
REMOVES, COUNTS_ALL, ONLY_SEEN, NO_PERSIST, NO_GIVER = MUTATIONS


class Update(NamedTuple):
    dot: int
    kind: str
    seen: FrozenSet[int] = frozenset()
    number: int = 0  # This is a score, an increment, or 1 for a TTL.
    basis: FrozenSet[int] = frozenset()  # For a timer, these are its names.


Region = FrozenSet[Update]
State = Tuple[Region, ...]
VALUES, TIMERS = ("set", "keep", "bound"), ("expire", "persist")


def live(region: Region, kinds: Tuple[str, ...]) -> list[Update]:
    return sorted(u for u in region
                  if u.kind in kinds and not any(by.kind in VALUES + kinds and u.dot in by.seen for by in region))


def check(scope: str, mutation: str) -> None:
    def score(region: Region) -> int:
        removed = {dot for u in region for dot in u.basis if mutation == REMOVES}
        added = [u for u in region if u.kind == "add" and u.dot not in removed]
        return max(v.number + sum(u.number for u in added if u.dot not in v.basis or mutation == COUNTS_ALL)
                   for v in live(region, VALUES))

    def raises(region: Region, new: Update) -> Iterator[Update]:
        yield new._replace(kind="add", number=10)
        for step in (1, 100):
            bound = new._replace(kind="bound", number=score(region) + step, basis=new.seen)
            require(score(region | {bound}) == bound.number, "ZADD GT gives another score than in Redis")
            yield bound

    def has_ttl(region: Region, value: Update) -> int:
        root = frozenset() if value.number or mutation == ONLY_SEEN else value.basis
        givers = live(region, TIMERS) + [v for v in live(region, VALUES) if v.number and mutation != NO_GIVER]
        return min((g.number for g in givers if g.basis & (root | {value.dot})), default=value.number)

    def ttl_commands(region: Region, new: Update) -> Iterator[Update]:
        values, timers = live(region, VALUES), live(region, TIMERS)
        persists = frozenset(t.dot for t in timers if t.kind == "persist" and mutation != NO_PERSIST)
        names = persists.union([v.dot for v in values], *[u.basis for u in values + timers])
        yield new._replace(kind="set")
        yield new._replace(kind="expire", number=1, basis=names)
        if has_ttl(region, values[-1]):
            yield new._replace(kind="persist", basis=names)
            yield new._replace(kind="keep", number=1, basis=names)
        else:
            root = persists or values[-1].basis or frozenset([values[-1].dot])
            yield new._replace(kind="keep", basis=root if len(root) == 1 else frozenset())

    def judge_ttls(region: Region) -> None:
        resets = [u for u in region if u.kind in ("set", "persist")]
        expires = [u for u in region if u.kind == "expire"]
        if any(a.dot < b.dot and a.dot not in b.seen for a in resets for b in resets):
            return
        for value in [v for v in live(region, VALUES) if v.kind == "keep" and max(resets).dot in v.seen]:
            if any(max(resets).dot in e.seen for e in expires):
                require(bool(has_ttl(region, value)) or len(resets) > 1, "a value ignores a concurrent EXPIRE")
            elif all(e.dot not in value.seen or e.dot in max(resets).seen for e in expires) and all(
                    v.dot in max(resets).seen or max(resets).dot in v.seen for v in region if v.kind == "keep"):
                require(not has_ttl(region, value), "an EXPIRE ends a value after a SET or PERSIST that it has missed")

    def moves(state: State) -> Iterator[Tuple[str, State]]:
        now = len(state[0] | state[1])
        for at, region in enumerate(state):
            new = Update(now, "", frozenset(u.dot for u in region))
            made = list((raises if scope == "scores" else ttl_commands)(region, new)) if now < UPDATES_MAX else []
            if scope == "TTLs":
                judge_ttls(region)
            for u in made + sorted(state[1 - at] - region)[:1]:
                require(scope != "scores" or score(region | {u}) >= score(region), "a score falls")
                yield f"{u.kind} {u.dot} in {at}", (*state[:at], region | {u}, *state[at + 1:])

    first: State = (frozenset([Update(0, "set")]),) * 2
    Graph(first, moves)


if __name__ == "__main__":
    sys.exit(report(check, ["scores", "TTLs"], MUTATIONS))
