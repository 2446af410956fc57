#!/usr/bin/env python3
"""A string in extents merges concurrent changes, and loses nothing silently (rule 84).

An extent is modelled as two cells. A bit is a cell that holds 0 or 1, and an append fills cells with its own dot.
Two regions change the string, delete it, and receive each other's updates. The oracle sees only the operations.
"""
import sys
from typing import Dict, FrozenSet, Iterator, List, NamedTuple, Set, Tuple

from state_graph import Graph, report, require

UPDATES_MAX = 4 if "--deep" in sys.argv else 3
TAIL = -1
MUTATIONS = {"only the winning sibling is read": "bits", "only the winning head is read": "bits",
             "regions share a lane": "bits", "rows outlive their head": "bits", "orphans are not listed": "bits",
             "the longest tail wins": "appends", "losing lines are not journalled": "appends"}
Counts = Dict[Tuple[int, int], int]  # The key is a lane and a bit.


class Value(NamedTuple):
    layer: int
    slot: int
    line: Tuple[int, int] = (0, 0)  # The rank of the writer's region comes first.
    cells: Tuple[int, ...] = ()
    counts: Tuple[Tuple[Tuple[int, int], int], ...] = ()


class Update(NamedTuple):
    dot: int
    seen: FrozenSet[int]
    kind: str
    bit: int = 0
    is_head: bool = False
    values: Tuple[Value, ...] = ()
    journal: FrozenSet[int] = frozenset()
    removed: FrozenSet[Tuple[int, int]] = frozenset()
    log: Tuple[int, ...] = ()


Region = FrozenSet[Update]


class View:
    def __init__(self, region: Region, mutation: str) -> None:
        self.region, self.mutation = region, mutation
        self.deleted = {dot for u in region if u.kind == "delete" for dot in u.seen}
        self.heads = sorted(u.dot for u in region if u.is_head and u.dot not in self.deleted)
        self.live = [v for u in region if u.dot not in self.deleted for v in u.values
                     if not any(u.dot in o.seen and v[:2] in o.removed for o in region)]
        read = self.heads[-1:] if mutation == "only the winning head is read" else self.heads
        self.shown = sorted(v for v in self.live if v.layer in read or mutation == "rows outlive their head")
        self.has_orphans = mutation != "orphans are not listed" and any(
            v.layer not in self.heads and v not in self.shown for v in self.live)

    def counts(self) -> Counts:
        merged: Counts = {}
        for value in self.shown[-1 if self.mutation == "only the winning sibling is read" else 0:]:
            merged.update({at: max(count, merged.get(at, 0)) for at, count in value.counts})
        return merged

    def bits(self) -> Set[int]:
        return {bit for (_, bit), count in self.counts().items() if count % 2}

    def cells(self, slot: int) -> Tuple[int, ...]:
        by_length = slot == TAIL and self.mutation == "the longest tail wins"
        return max([Value(0, 0)] + [v for v in self.shown if v.slot == slot],
                   key=lambda v: v.cells if by_length else v.line).cells

    def log(self) -> Tuple[int, ...]:
        return tuple((self.cells(at // 2) + (-1, -1))[at % 2] for at in range(sum(self.cells(TAIL))))

    def write(self, update: Update, values: List[Value]) -> Update:
        """Each value goes to the winning layer, and to every other layer that has its slot."""
        first = self.heads[-1] if self.heads else update.dot
        rows = tuple(v._replace(layer=layer) for v in values
                     for layer in sorted({first} | {o.layer for o in self.shown if o.slot == v.slot}))
        return update._replace(is_head=not self.heads, values=rows, removed=update.removed | {v[:2] for v in rows})

    def flip(self, update: Update, region: int, bit: int) -> Update:
        counts = self.counts()
        own = 0 if self.mutation == "regions share a lane" else 2 * (self.heads or [update.dot])[-1] + region
        for at in [at for at in counts if at[1] == bit and counts[at] % 2] or [(own, bit)]:
            counts[at] = counts.get(at, 0) + 1
        return self.write(update._replace(kind="clear" if bit in self.bits() else "set", bit=bit),
                          [Value(0, 0, counts=tuple(sorted(counts.items())))])

    def append(self, update: Update, region: int, size: int) -> Update:
        log, first, line = self.log() + (update.dot,) * size, len(self.log()) // 2, (2 - region, update.dot)
        old = [v for v in self.shown if v.slot >= first]
        lost = [] if self.mutation == "losing lines are not journalled" else old
        values = [Value(0, slot, line, log[2 * slot:2 * slot + 2]) for slot in range(first, (len(log) + 1) // 2)]
        return self.write(update._replace(kind="append", log=log, removed=frozenset(v[:2] for v in old),
                                          journal=frozenset(c for v in lost for c in v.cells if c not in log)),
                          values + [Value(0, TAIL, line, (len(log),))])

    def judge(self) -> None:
        journal = {dot for u in self.region for dot in u.journal}
        added = {u.bit for u in self.region if u.kind == "set" and u.dot not in self.deleted
                 and not any(o.kind == "clear" and o.bit == u.bit and u.dot in o.seen for o in self.region)}
        require(self.bits() == added or self.has_orphans or bool(journal), "bits differ from a set, without a conflict")
        require(self.log() in {()} | {u.log for u in self.region}, "no region has written this log")
        kept = journal | {cell for v in self.live if v.slot != TAIL for cell in v.cells}
        require(all(u.dot in kept for u in self.region if u.kind == "append"), "an append has vanished")


def check(scenario: str, mutation: str) -> None:
    def moves(state: Tuple[Region, ...]) -> Iterator[Tuple[str, Tuple[Region, ...]]]:
        for at, region in enumerate(state):
            view = View(region, mutation)
            view.judge()
            new = Update(len(state[0] | state[1]), frozenset(u.dot for u in region), "delete")
            steps = {"receive": u for u in sorted(state[1 - at] - region)[:1]}
            if new.dot < UPDATES_MAX and scenario == "bits":
                steps.update({f"flip {bit}": view.flip(new, at, bit) for bit in (0, 1)})
                steps["delete"] = new._replace(journal=frozenset([new.dot] if view.has_orphans else []))
            elif new.dot < UPDATES_MAX:
                steps.update({f"append {size}": view.append(new, at, size) for size in (1, 3)})
            for name, update in steps.items():
                yield f"{name} in {at}", (*state[:at], region | {update}, *state[at + 1:])

    first: Tuple[Region, ...] = (frozenset(),) * 2
    Graph(first, moves)


if __name__ == "__main__":
    sys.exit(report(check, ["bits", "appends"], MUTATIONS))
