#!/usr/bin/env python3
"""Which concurrent writes an EXPIRE covers (created strings in rule 12, and rule 13 of EXPIRY.md).

Two regions write one key, and one of them runs EXPIRE. Unless the EXPIRE has missed a delete, the whole key must get
the TTL, as in every serial order. A value that follows a delete of all that the EXPIRE had found must not get it.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

UPDATES_MAX = {"set": 4, "string": 5}
MUTATIONS = {"a timer always needs its anchor": "set",
             "the removal of the last item leaves no mark": "set",
             "a mark goes before all concurrent updates have arrived": "set",
             "a mark does not wait for its timer": "set",
             "a created string ignores the TTL of its siblings": "string",
             "a write keeps only the root of the winning value": "string"}
ONLY_ANCHOR, NO_MARK, EARLY_DROP, NO_WAIT, IGNORES, ONE_ROOT = MUTATIONS


class Update(NamedTuple):
    dot: int
    kind: str
    seen: FrozenSet[int]
    found: FrozenSet[int]  # These are the values that the update removes, or that an EXPIRE applies to.
    roots: FrozenSet[int]
    has_ttl: bool


class Region(NamedTuple):
    updates: FrozenSet[Update] = frozenset()
    marks: FrozenSet[int] = frozenset()

    def of(self, kind: str) -> list[Update]:
        return sorted(u for u in self.updates if u.kind == kind)

    def values(self) -> list[Update]:
        return [v for v in self.of("write") if not any(v.dot in u.found and u.kind != "expire" for u in self.updates)]


State = Tuple[Region, ...]


def check(scope: str, mutation: str) -> None:
    def timers(region: Region) -> list[Update]:
        return [t for t in region.of("expire") if not any(t.dot in u.seen for u in region.of("delete"))]

    def expires(region: Region, value: Update) -> bool:
        values = region.values()
        if scope == "string":
            roots = {root for t in timers(region) for root in t.roots}
            return any(v.has_ttl or v.roots & roots for v in ([value] if mutation == IGNORES else values))
        return value.has_ttl or any(value.dot in t.seen or min(t.found) in [v.dot for v in values]
                                    or (region.marks <= t.seen and mutation != ONLY_ANCHOR) for t in timers(region))

    def commands(region: Region, dot: int, may_expire: bool) -> Iterator[Update]:
        values = region.values()
        roots = frozenset(root for v in (values[-1:] if mutation == ONE_ROOT else values) for root in v.roots)
        new = Update(dot, "write", frozenset(u.dot for u in region.updates), frozenset(v.dot for v in values),
                     roots or frozenset([dot]), bool(values) and all(expires(region, v) for v in values))
        yield new
        if values:
            yield new._replace(kind="delete")
        if values and may_expire:
            yield new._replace(kind="expire")
        if values and scope == "set":
            yield new._replace(found=frozenset())
            yield new._replace(kind="remove" if values[1:] else "empty", found=frozenset([values[0].dot]))

    def judge(region: Region) -> None:
        values = region.values()
        for timer in region.of("expire"):
            missed = [u for u in region.of("delete") + region.of("empty") if u.dot not in timer.seen]
            require(bool(missed) or all(expires(region, v) for v in values), "a value ignores a concurrent EXPIRE")
            if any(timer.found <= u.found and all(u.dot in v.seen for v in values) for u in missed):
                require(all(v.has_ttl or not expires(region, v) for v in values), "an EXPIRE ends the next life")

    def moves(state: State) -> Iterator[Tuple[str, State]]:
        issued = state[0].updates | state[1].updates
        for at, region in enumerate(state):
            judge(region)
            made = commands(region, len(issued), at == 0 and not region.of("expire"))
            for u in (list(made) if len(issued) < UPDATES_MAX[scope] else []) + sorted(issued - region.updates)[:1]:
                is_marked = scope == "set" and (u.kind == "delete" or (u.kind == "empty" and mutation != NO_MARK))
                after = Region(region.updates | {u}, region.marks | {u.dot} if is_marked else region.marks)
                yield f"{u.kind} {u.dot} in {at}", (*state[:at], after, *state[at + 1:])
            for mark in region.marks & {u.dot for u in state[1 - at].updates}:
                is_needed = any(mark not in t.seen for t in timers(region)) and mutation != NO_WAIT
                if (region.updates == issued or mutation == EARLY_DROP) and not is_needed:
                    after = region._replace(marks=region.marks - {mark})
                    yield f"drop {mark} in {at}", (*state[:at], after, *state[at + 1:])

    first: State = (Region(), Region())
    Graph(first, moves)


if __name__ == "__main__":
    sys.exit(report(check, ["set", "string"], MUTATIONS))
