#!/usr/bin/env python3
"""A put-back merges a saved HyperLogLog or score as another region's write would (rule 9 of put-backs).

Two regions write, delete, put one saved value back, and receive each other's updates. A sketch is the set of its
elements. After a put-back, a region must show what the commands of its siblings make of the saved value. A put-back
that changes no read must write nothing, and no put-back may remove a client's write in any region.
"""

import sys
from typing import Any, FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

UPDATES_MAX = 3
SAVED = {"sketches": ("PFADD", frozenset("ab")), "scores": ("SET", 2)}
WRITES: dict[str, list[Tuple[str, Any]]] = {
    "sketches": [("PFADD", frozenset(elements)) for elements in ("a", "c", "abc")] + [("SET", "text")],
    "scores": [(command, score) for command in ("SET", "GT", "LT") for score in (1, 2, 3)]}
MUTATIONS = {"a present value always stays": "sketches", "an included sketch is written again": "sketches",
             "the saved value replaces the siblings": "scores", "a losing score is written": "scores"}
KEEPS, REPEATS, REPLACES, WRITES_LOSER = MUTATIONS


class Update(NamedTuple):
    stamp: int  # The saved value has the stamp 0.
    dot: int
    command: str
    value: Any
    seen: FrozenSet[int] = frozenset()


Region = FrozenSet[Update]
State = Tuple[Region, ...]


def siblings(region: Region) -> list[Update]:
    return sorted(u for u in region if u.command != "DEL" and not any(u.dot in other.seen for other in region))


def winner(live: list[Update]) -> Update:
    """The latest plain value is lowered by LT scores, and then raised by GT scores (rule 54)."""
    best = [u for u in live if u.command not in ("GT", "LT")][-1:]
    for command, sign in (("LT", 1), ("GT", -1)):
        if bounds := [u for u in live if u.command == command]:
            best = [min(best + bounds, key=lambda u: sign * u.value)]
    return best[0]


def read(live: list[Update]) -> Any:
    if live and winner(live).command == "PFADD":
        return frozenset(element for u in live if u.command == "PFADD" for element in u.value)
    return winner(live).value if live else None


def put_back(live: list[Update], saved: Update, mutation: str) -> list[Update]:
    if not live or mutation == KEEPS:
        writes = not live
    elif saved.command == "PFADD":
        writes = winner(live).command == "PFADD" and (mutation == REPEATS or not saved.value <= read(live))
    else:
        writes = all(u.command != "SET" for u in live) and (
            mutation == WRITES_LOSER or read([saved, *live]) != read(live))
    return [saved._replace(seen=frozenset(u.dot for u in live if mutation == REPLACES))] if writes else []


def check(scenario: str, mutation: str) -> None:
    def moves(state: State) -> Iterator[Tuple[str, State]]:
        dot = len(state[0] | state[1])
        for at, region in enumerate(state):
            live, saved = siblings(region), Update(0, dot, *SAVED[scenario])
            written = put_back(live, saved, mutation)
            after = siblings(region.union(written))
            require(set(live) <= set(after), "a put-back removes a value")
            require(read(after) == read([saved, *live]), "the result differs from a merge of two regions")
            require(not written or read(after) != read(live), "a put-back writes without changing a read")
            steps = {"receive": sorted(state[1 - at] - region, key=lambda u: u.dot)[:1]}
            if dot < UPDATES_MAX:
                steps["put back"] = written
                for command, value in [*WRITES[scenario], ("DEL", None)]:
                    seen = frozenset(u.dot for u in region)
                    steps[f"{command} {value}"] = [Update(dot + 1, dot, command, value, seen)]
            for name, updates in steps.items():
                yield f"{name} in {at}", (*state[:at], region.union(updates), *state[at + 1:])

    first: State = (frozenset(),) * 2
    Graph(first, moves)


if __name__ == "__main__":
    sys.exit(report(check, list(SAVED), MUTATIONS))
