#!/usr/bin/env python3
"""A string in extents merges concurrent changes, survives a concurrent delete, and loses nothing silently (rule 84).

An extent is modelled as two cells. A bit is a cell that holds 0 or 1, and a write of bytes fills cells with its dot.
Regions change, replace and delete the string, and collect its retired layers. A region receives the updates of each
other region in their order. Dots also serve as timestamps. The oracle sees only the operations.
"""
import sys
from typing import Dict, FrozenSet, Iterator, List, NamedTuple, Set, Tuple

from state_graph import Graph, report, require

DEEPER = "--deep" in sys.argv
TAIL, ROOT, ZERO = -1, -2, -1
# A scenario has its regions, its number of updates, the update that all regions begin with, and its operations.
SCENARIOS = {"bits": (2, 3, "", ("flip 0", "flip 1", "delete")),
             "appends": (2, 4, "append 1", ("append 1", "append 3", "overwrite")),
             "deletes": (2, 4, "append 3", ("append 1", "delete", "set", "collect", "drop")),
             "third region": (3, 3, "append 1", ("append 3", "delete", "collect")),
             "overtaken bits": (3, 5, "flip 0", ("in turn",)),
             "padding": (3, 4, "append 1", ("padding in turn",))}
TURNS = {"in turn": {1: (0, "flip 1"), 2: (1, "flip 2"), 3: (2, "delete"), 4: (2, "collect")},
         "padding in turn": {1: (1, "append 3"), 2: (2, "pad"), 3: (0, "patch")}}
MUTATIONS = {"only the winning sibling is read": "bits", "only the winning head is read": "bits",
             "regions share a lane": "bits", "the longest tail wins": "appends",
             "losing lines are not journalled": "appends", "a tail wins without its bytes": "appends",
             "a change keeps its head": "deletes", "a change keeps losing values": "deletes",
             "a delete clears the layer": "deletes", "layers are collected at once": "deletes",
             "a head needs no root": "deletes", "deleted lines keep their rank": "deletes",
             "gaps are shown": "third region", "unseen changes are dropped": "overtaken bits",
             "a write builds on padding": "padding"}
Counts = Dict[Tuple[int, int], int]  # The key is a lane and a bit.


class Value(NamedTuple):
    slot: int
    line: Tuple[int, int] = (0, 0)  # The rank of the writer's region comes first.
    cells: Tuple[int, ...] = ()
    counts: Tuple[Tuple[Tuple[int, int], int], ...] = ()
    layer: int = 0
    dot: int = 0


class Update(NamedTuple):
    dot: int
    region: int
    seen: FrozenSet[int]
    kind: str = ""
    bit: int = 0
    family: int = -1  # Bitmaps that begin on an absent key share this family.
    layers: FrozenSet[int] = frozenset()  # The update's head names these layers.
    replaced: FrozenSet[int] = frozenset()  # The update removes these siblings.
    retired: FrozenSet[int] = frozenset()
    values: Tuple[Value, ...] = ()
    removed: FrozenSet[Value] = frozenset()
    journal: FrozenSet[int] = frozenset()
    log: Tuple[int, ...] = ()


Region = FrozenSet[Update]


def writes_in(values: List[Value]) -> FrozenSet[int]:
    return frozenset(dot for v in values if v.slot >= 0 for dot in (v.dot, *v.cells))


class View:
    def __init__(self, region: Region, mutation: str) -> None:
        self.region, self.mutation = region, mutation
        self.clock = frozenset(u.dot for u in region)
        self.removed = {v for u in region for v in u.removed}
        self.live = sorted({v for u in region for v in u.values} - self.removed)
        replaced = {dot for u in region for dot in u.replaced}
        self.stored = sorted(u for u in region if (u.layers or u.kind == "set") and u.dot not in replaced)
        rooted = {v.layer for v in self.live if v.slot == ROOT or mutation == "a head needs no root"}
        self.siblings = [u for u in self.stored if u.kind == "set" or u.layers & rooted]
        self.heads = [u for u in self.siblings if u.family == self.siblings[-1].family]
        read = self.heads[-1:] if mutation == "only the winning head is read" else self.heads
        self.layers = frozenset(layer for u in read for layer in u.layers)
        self.shown = [v for v in self.live if v.layer in self.layers]

    def deletes_of(self, value: Value) -> int:
        return sum(value.layer in u.retired and value.dot in u.seen for u in self.region)

    def counts(self, slot: int) -> Counts:
        merged: Counts = {}
        values = [v for v in self.shown if v.slot == slot]
        for value in values[-1 if self.mutation == "only the winning sibling is read" else 0:]:
            merged.update({at: max(count, merged.get(at, 0)) for at, count in value.counts})
        return merged

    def bits(self) -> Set[int]:
        return {bit for slot in (0, 1) for (_, bit), count in self.counts(slot).items() if count % 2}

    def cells(self, slot: int) -> Tuple[int, ...]:
        by_length = slot == TAIL and self.mutation == "the longest tail wins"
        demotes = self.mutation != "deleted lines keep their rank"
        return max((v for v in self.shown if v.slot == slot), default=Value(0),
                   key=lambda v: (-demotes * self.deletes_of(v), v.cells if by_length else v.line)).cells

    def awaits_tail(self) -> bool:
        return any(v.slot == TAIL and v.dot not in self.clock for v in self.removed)

    def log(self) -> Tuple[int, ...]:
        """Gaps are searched only if tails compete, or if a replaced tail has not arrived."""
        log = tuple((self.cells(at // 2) + (ZERO, ZERO))[at % 2] for at in range(sum(self.cells(TAIL))))
        is_unsettled = sum(v.slot == TAIL for v in self.shown) > 1 or self.awaits_tail()
        return log[:(log + (ZERO,)).index(ZERO)] if is_unsettled and self.mutation != "gaps are shown" else log

    def replace(self, update: Update, kept: FrozenSet[int] = frozenset()) -> Update:
        """Removes the visible siblings, retires their layers, and journals the values that had lost."""
        old = self.heads if kept and self.mutation == "a change keeps losing values" else self.siblings
        retired = frozenset(layer for u in old for layer in u.layers) - kept
        lost = writes_in([v for v in self.live if v.layer in retired]) | {u.dot for u in old if u not in self.heads}
        return update._replace(replaced=frozenset(u.dot for u in old), retired=retired, journal=update.journal | lost)

    def write(self, update: Update, values: List[Value]) -> Update:
        """Each value goes to the first layer, and to every other layer that has its slot."""
        layers = self.layers or frozenset([update.dot])
        rows = tuple(v._replace(layer=layer, dot=update.dot) for v in values + [Value(ROOT)] * (not self.layers)
                     for layer in sorted({min(layers)} | {o.layer for o in self.shown if o.slot == v.slot}))
        old = {o for o in self.shown if any(o.slot == v.slot for v in values)}
        update = update._replace(values=rows, removed=update.removed | old)
        if self.layers and self.mutation == "a change keeps its head":
            return update
        family = self.heads[-1].family if self.layers else update.dot if update.log else -1
        return self.replace(update._replace(layers=layers, family=family), layers)

    def flip(self, update: Update, bit: int) -> Update:
        counts = self.counts(bit // 2)
        own = 0 if self.mutation == "regions share a lane" else 3 * min(self.layers, default=update.dot) + update.region
        for at in [at for at in counts if at[1] == bit and counts[at] % 2] or [(own, bit)]:
            counts[at] = counts.get(at, 0) + 1
        return self.write(update._replace(kind="off" if bit in self.bits() else "on", bit=bit),
                          [Value(bit // 2, counts=tuple(sorted(counts.items())))])

    def write_end(self, update: Update, start: int, size: int) -> Update:
        log, line = self.log()[:start] + (update.dot,) * size, (3 - update.region, update.dot)
        old = [v for v in self.shown if v.slot >= start // 2]
        lost = [] if self.mutation == "losing lines are not journalled" else old
        values = [Value(slot, line, log[2 * slot:2 * slot + 2]) for slot in range(start // 2, (len(log) + 1) // 2)]
        if update.kind == "append" or self.mutation != "a tail wins without its bytes":
            values.append(Value(TAIL, line, (len(log),)))
        return self.write(update._replace(log=log, removed=frozenset(old), journal=writes_in(lost) - set(log)), values)

    def collect(self, update: Update, state: Tuple[Region, ...]) -> Iterator[Update]:
        """A collection waits until all regions have the deletes, and their earlier updates are here."""
        named = {layer for u in self.siblings for layer in u.layers}
        for layer in sorted({layer for u in self.region for layer in u.retired} - named):
            marks = {u.dot for u in self.region if layer in u.retired}
            is_stable = all(marks <= {u.dot for u in other} and all(marks <= u.seen for u in other - self.region)
                            for other in state)
            rows = [v for v in self.live if v.layer == layer]
            unseen = [v for v in rows if not self.deletes_of(v) and self.mutation != "unseen changes are dropped"]
            if rows and (is_stable or update.kind == "drop" or self.mutation == "layers are collected at once"):
                yield update._replace(removed=frozenset(rows), journal=writes_in(unseen))

    def run(self, update: Update, operation: str, state: Tuple[Region, ...]) -> Iterator[Update]:
        kind, _, number = operation.partition(" ")
        update = update._replace(kind=kind)
        if kind == "flip":
            yield self.flip(update, int(number))
        elif kind == "append":
            yield self.write_end(update, len(self.log()), int(number))
        elif kind == "overwrite" and len(self.log()) % 2:
            yield self.write_end(update, len(self.log()) - 1, 1)
        elif kind == "pad" and len(self.log()) == 4:  # The string grows behind its two full extents.
            yield self.write(update, [Value(TAIL)])
        elif kind == "patch" and any(u.kind == "pad" for u in self.region):
            if not self.awaits_tail() or self.mutation == "a write builds on padding":
                cells = ((self.cells(1) + (ZERO,))[0], update.dot)
                yield self.write(update, [Value(1, (3 - update.region, update.dot), cells)])
        elif kind == "set" or (kind == "delete" and self.siblings):
            cleared = self.live if self.mutation == "a delete clears the layer" else []
            yield self.replace(update._replace(family=update.dot, removed=frozenset(cleared)))
        elif kind in ("collect", "drop"):
            yield from self.collect(update, state)

    def judge(self, regions: int) -> None:
        require(ZERO not in self.log(), "a read shows bytes that nobody has written")
        if any(u.seen - self.clock for u in self.region):
            return
        require(ZERO not in self.cells(1), "padding has replaced appended bytes")
        kinds = {u.kind for u in self.region}
        deleted = {dot for u in self.region if u.kind in ("delete", "set", "overwrite") for dot in u.seen}
        journal = {dot for u in self.region for dot in u.journal}
        added = {u for u in self.region if u.kind == "on"
                 and not any(o.kind == "off" and o.bit == u.bit and u.dot in o.seen for o in self.region)}
        kept = deleted | journal | writes_in(self.live)
        stored_bits = {bit for v in self.live for (_, bit), count in v.counts if count % 2}
        require(all(u.dot in kept for u in self.region if u.log or (u in added and u.bit not in stored_bits)),
                "a write has vanished")
        if regions > 2 or "drop" in kinds:
            return
        require({u.bit for u in added if u.dot not in deleted} <= self.bits(), "a bit is missing")
        require("delete" in kinds or self.bits() <= {u.bit for u in added}, "a cleared bit is set")
        require("delete" in kinds or "set" in kinds or self.log() in {()} | {u.log for u in self.region},
                "no region has written this log")
        writes = [u for u in self.region if u.kind != "collect"]
        latest = sorted(u for u in writes if u.kind != "delete" and not any(u.dot in o.seen for o in writes))
        require(self.siblings == latest, "the siblings differ from those of a whole string")
        require(len(latest) != 1 or not latest[0].log or latest[0].dot in self.log(), "a change does not survive")


def check(scenario: str, mutation: str) -> None:
    regions, updates_max, first, operations = SCENARIOS[scenario]
    views: Dict[Region, View] = {}

    def moves(state: Tuple[Region, ...]) -> Iterator[Tuple[str, Tuple[Region, ...]]]:
        everything = sorted(frozenset().union(*state))
        dot = len(everything)
        for at, region in enumerate(state):
            if region not in views:
                views.setdefault(region, View(region, mutation)).judge(regions)
            view = views[region]
            steps = {f"receive from {u.region}": u for u in reversed(everything) if u not in region}
            for operation in operations if dot < updates_max + (DEEPER and scenario != "deletes") else ():
                where, name = TURNS[operation].get(dot, (-1, "")) if operation in TURNS else (at, operation)
                steps.update({name: u for u in view.run(Update(dot, at, view.clock), name, state) if where == at})
            for name, update in steps.items():
                yield f"{name} in {at}", (*state[:at], region | {update}, *state[at + 1:])

    start: Tuple[Region, ...] = (frozenset(View(frozenset(), "").run(Update(0, 0, frozenset()), first, ())),) * regions
    Graph(start, moves)


if __name__ == "__main__":
    sys.exit(report(check, SCENARIOS, MUTATIONS))
