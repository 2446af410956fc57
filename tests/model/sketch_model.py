#!/usr/bin/env python3
"""Concurrent HyperLogLogs are one value (rule 53).

A sketch is modelled as the set of its elements. Two regions add elements, extend the key's TTL, and receive each
other's updates. All this happens before the first TTL ends. From then on, a region must count every element that it
has received, until the latest expiry time that it has received, and no element afterwards.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

UPDATES_MAX = 5
MUTATIONS = ("only the winner is read", "an addition builds on the winner", "a sibling extends no other sibling",
             "a timer extends only what it names")


class Update(NamedTuple):
    dot: int
    until: int
    elements: Optional[FrozenSet[int]]  # None for a timer
    seen: FrozenSet[int] = frozenset()  # A sibling replaces these dots, and a timer names them.


Region = FrozenSet[Update]
State = Tuple[Region, ...]


def check(_: str, mutation: str) -> None:
    def siblings(region: Region) -> list[Update]:
        """Returns the live siblings with their effective expiry times. The winner comes last."""
        live = [u for u in region if not any(later.elements and u.dot in later.seen for later in region)]

        def extends(other: Update, sibling: Update) -> bool:
            if other.elements:
                return other == sibling or mutation != MUTATIONS[2]
            return sibling.dot in other.seen or mutation != MUTATIONS[3]
        return sorted(u._replace(until=max(o.until for o in live if extends(o, u))) for u in live if u.elements)

    def union(sketches: list[Update], only_winner: bool) -> FrozenSet[int]:
        return frozenset(e for u in sketches[-1 if only_winner else 0:] for e in u.elements or ())

    def moves(state: State) -> Iterator[Tuple[str, State]]:
        dot = len(state[0] | state[1])
        for at, region in enumerate(state):
            held, seen = siblings(region), frozenset(u.dot for u in region)
            for now in range(UPDATES_MAX + 1):
                added = {u.dot for u in region if u.elements and now < max(o.until for o in region)}
                counted = union([u for u in held if now < u.until], mutation == MUTATIONS[0])
                require(counted == added, "a region counts other elements than were added")
            steps = {"receive": sorted(state[1 - at] - region)[:1]}
            if dot < UPDATES_MAX:
                steps["add"] = [Update(dot, held[-1].until, union(held, mutation == MUTATIONS[1]) | {dot}, seen)]
                steps["extend"] = [Update(dot, dot + 1, None, seen)]
            for name, updates in steps.items():
                yield f"{name} in {at}", (*state[:at], region.union(updates), *state[at + 1:])

    first: State = (frozenset([Update(0, 1, frozenset([0]))]),) * 2
    Graph(first, moves)


if __name__ == "__main__":
    sys.exit(report(check, ["two regions"], dict.fromkeys(MUTATIONS, "two regions")))
