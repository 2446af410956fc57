"""Checks rule 84 of docs/internals/replication/types.md: how concurrent changes of a long string merge.

A string is a tuple of cells, and each cell names the update that has written it. A region is the set of updates that
it has received, which may overtake those of a third. The first region folds. The oracle reads the same updates without
the folds, and knows which string each writer had found.
"""
import functools
import sys
from typing import FrozenSet, Iterator, List, NamedTuple, Set, Tuple

from state_graph import Graph, report, require

DEEPER = "--deep" in sys.argv
ZERO, ORIGINAL = -1, 0
START = (ORIGINAL, ORIGINAL, ZERO)
BITS = ("set", "clear")
# Each scenario has its regions, its number of writes, its number of folds, and its commands with their cells.
SCENARIOS = {
    "ranges": (2, 3, 2, (("range", 0, 2), ("range", 1, 3))),
    "rewrites": (2, 3, 0, (("rewrite", 0, 2), ("rewrite", 1, 3))),
    "appends": (2, 3, 2, (("append", 0, 0),)),
    "overtaking": (3, 3, 0, (("append", 0, 0),)),
    "appends and ranges": (2, 3, 1, (("append", 0, 0), ("range", 3, 5))),
    "bits": (2, 3, 1, (("set", 2, 3), ("clear", 2, 3), ("delete", 0, 0))),
    "deletes": (2, 3, 1, (("range", 0, 2), ("set", 2, 3), ("delete", 0, 0))),
}
MUTATIONS = {
    "loser_shows_in_part": "ranges",
    "fold_before_stable": "ranges",
    "fold_out_of_order": "ranges",
    "winner_brings_no_copy": "rewrites",
    "earlier_append_wins": "appends",
    "run_loses_alone": "overtaking",
    "fold_leaves_no_cut": "appends",
    "clear_beats_set": "bits",
    "bits_die_with_root": "bits",
    "conversion_outlives_delete": "deletes",
    "head_needs_no_root": "deletes",
    "lost_extents_not_journalled": "deletes",
}


class Update(NamedTuple):
    dot: int  # This is also the timestamp.
    region: int
    seen: FrozenSet[int]
    kind: str
    cells: range = range(0)
    parent: int = 0  # This is the unfolded append on which the write rests.
    string: Tuple[int, ...] = ()  # A write has left this string in its region, and a fold writes it as the base.
    removes: FrozenSet[int] = frozenset()
    cuts: FrozenSet[int] = frozenset()
    journals: FrozenSet[int] = frozenset()
    replaces: FrozenSet[int] = frozenset()  # A rewrite removes these versions, unless some write has a copy.
    copies: FrozenSet[int] = frozenset()


Region = FrozenSet[Update]


def overlap(a: Update, b: Update) -> bool:
    return a.cells.start < b.cells.stop and b.cells.start < a.cells.stop


def are_rivals(a: Update, b: Update) -> bool:
    return a.region != b.region and overlap(a, b) and a.dot not in b.seen and b.dot not in a.seen


def overlay(base: Tuple[int, ...], patches: List[Update]) -> Tuple[int, ...]:
    cells = dict(enumerate(base))
    cells.update((cell, ZERO if p.kind == "clear" else p.dot) for p in patches for cell in p.cells)
    return tuple(cells.get(cell, ZERO) for cell in range(max(cells, default=-1) + 1))


class View:
    def __init__(self, region: Region, mutation: str) -> None:
        self.mutation, self.updates = mutation, sorted(region)
        self.clock = frozenset(u.dot for u in region)
        self.deletes = [u for u in self.updates if u.kind == "delete"]
        self.deleted = {dot for u in self.deletes for dot in u.seen}
        self.writes = [u for u in self.updates if u.cells]
        self.replaced = {dot for u in region for dot in u.replaces} - {dot for u in region for dot in u.copies}
        self.patches = [p for p in self.writes
                        if p.dot not in self.replaced and not any(p.dot in u.removes for u in region)]
        folds = [u for u in self.updates if u.kind == "fold" and u.dot not in self.deleted]
        self.cuts = {dot for u in folds for dot in u.cuts}
        # The root depends on the stub of the start value, which every delete has seen.
        self.has_root = not self.deletes or (mutation == "head_needs_no_root" and bool(folds)) or (
            mutation == "conversion_outlives_delete" and any(not p.seen for p in self.patches))
        self.base = (folds[-1].string if folds else START) if self.has_root else ()
        self.fates = {p.dot: self.fate(p) for p in self.patches}
        self.shown = [p for p in self.patches if self.fates[p.dot] == "shown"]
        self.string = overlay(self.base, self.shown)
        self.listed = {p.dot for p in self.patches if self.fates[p.dot] in ("lost", "waiting")}
        self.listed |= {dot for u in region for dot in u.journals}

    def support(self, p: Update) -> str:
        if not p.parent or self.mutation == "run_loses_alone":
            return "shown"
        if p.parent in self.cuts:
            return "lost"
        for parent in self.patches:
            if parent.dot == p.parent:
                return self.fate(parent)
        return "shown" if p.string.index(p.dot) + (p.kind != "append") <= len(self.base) else "waiting"

    def fate(self, p: Update) -> str:
        if not self.has_root:
            return "shown" if p.kind == "set" and self.mutation != "bits_die_with_root" else "lost"
        if p.dot in self.cuts:
            return "lost"
        if self.support(p) != "shown":
            return self.support(p)
        for q in (q for q in self.patches if q != p and overlap(p, q)):
            if p.kind == q.kind == "append":
                if (q.dot > p.dot) != (self.mutation == "earlier_append_wins") and self.support(q) == "shown":
                    return "lost"
            elif p.kind in BITS and q.kind in BITS:
                if are_rivals(p, q) and p.kind < q.kind and self.mutation != "clear_beats_set":
                    return "moot"
            elif are_rivals(p, q) and q.dot > p.dot and self.mutation != "loser_shows_in_part":
                if (self.fate(q) if q.kind == "append" else self.support(q)) == "shown":
                    return "lost"
        return "shown"

    def write(self, u: Update) -> Iterator[Update]:
        if u.kind == "delete":
            yield u._replace(removes=self.clock, journals=frozenset(self.listed))
            return
        if u.kind == "append":
            u = u._replace(cells=range(len(self.string), len(self.string) + 1))
        if u.kind in BITS:
            if (self.string[2:3] in ((), (ZERO,))) == (u.kind == "clear"):
                return
            u = u._replace(removes=frozenset(p.dot for p in self.patches if p.kind in BITS))
        elif not self.has_root:
            return
        if u.kind == "rewrite":
            own = [p for p in self.shown if p.region == u.region and p.cells == u.cells]
            foreign = [p for p in self.shown if p.region != u.region and overlap(p, u)]
            u = u._replace(replaces=frozenset(p.dot for p in own if not any(are_rivals(p, q) for q in self.patches)),
                           copies=frozenset(p.dot for p in foreign if self.mutation != "winner_brings_no_copy"))
        beneath = [p.dot for p in self.shown if p.kind == "append" and (overlap(p, u) or p.cells.stop == u.cells.start)]
        yield u._replace(parent=max(beneath, default=0), string=overlay(self.string, [u]))

    def fold(self, u: Update, stable: Set[int]) -> Iterator[Update]:
        cuts = frozenset(p.dot for p in self.patches if p.kind == "append" and self.fates[p.dot] == "lost")
        for p in self.patches if self.has_root else ():
            taken = {p}
            for q in reversed(self.patches if self.mutation != "fold_out_of_order" else []):
                if any(q.dot < t.dot and (overlap(q, t) or q.dot == t.parent) for t in taken):
                    taken.add(q)
            if all(t.dot in stable for t in taken):
                dots = frozenset(q.dot for q in self.patches if q in taken or self.fates[q.dot] == "moot")
                yield u._replace(string=overlay(self.base, [q for q in self.shown if q in taken]), removes=dots,
                                 cuts=frozenset() if self.mutation == "fold_leaves_no_cut" else cuts,
                                 journals=dots & self.listed)
        if not self.has_root and self.listed & stable:
            lost = frozenset(self.listed & stable)
            yield u._replace(removes=lost, journals=frozenset() if "journalled" in self.mutation else lost)

    def judge(self, kinds: Set[str]) -> None:
        require(not self.deletes or not set(self.string) & (self.deleted | {ORIGINAL}), "deleted bytes have returned")
        if kinds == {"append"}:
            require(self.string in [START] + [u.string for u in self.writes], "no region has written this log")
        if any(not u.seen <= self.clock for u in self.updates):
            return
        writes = frozenset(u._replace(replaces=frozenset()) for u in self.updates if u.kind != "fold")
        require(self.string == view_of(writes, self.mutation).string, "a fold or a rewrite has changed the string")
        for u in (u for u in self.writes if u.dot not in self.deleted | self.replaced):
            followers = [o for o in self.writes if u.dot in o.seen and overlap(o, u)]
            if u.kind in BITS:
                require(u.kind == "clear" or bool(followers) or self.string[2:] not in ((), (ZERO,)), "a bit is lost")
            elif u.dot in self.listed:
                require(u.dot not in self.string, "a loser is visible")
                require(bool(self.deletes) or any(are_rivals(u, o) and o.dot > u.dot for o in self.writes)
                        or bool(self.listed & u.seen), "a write has lost although no later write overlaps it")
            else:
                cells = self.string[u.cells.start:u.cells.stop]
                require(len(cells) == len(u.cells) and set(cells) <= {u.dot} | {o.dot for o in followers},
                        "a write is neither whole nor listed")


view_of = functools.lru_cache(maxsize=None)(View)


def check(scenario: str, mutation: str) -> None:
    regions, writes_max, folds_max, commands = SCENARIOS[scenario]
    writes_max += DEEPER and regions == 2
    judged: Set[Region] = set()

    def moves(state: Tuple[Region, ...]) -> Iterator[Tuple[str, Tuple[Region, ...]]]:
        everything = sorted(frozenset().union(*state))
        folds = sum(u.kind == "fold" for u in everything)
        for at, region in enumerate(state):
            view = view_of(region, mutation)
            if region not in judged:
                judged.add(region)
                view.judge({command[0] for command in commands})
            steps = list({u.region: u for u in reversed(everything) if u not in region}.values())
            blank = Update(len(everything) + 1, at, view.clock, "fold")
            for kind, first, end in commands if len(everything) - folds < writes_max else ():
                steps += view.write(blank._replace(kind=kind, cells=range(first, end)))
            if at == 0 and folds < folds_max:
                stable = {u.dot for u in frozenset.intersection(*state)
                          if all(o in region or u.dot in o.seen for o in everything)}
                steps += view.fold(blank, set(view.clock) if mutation == "fold_before_stable" else stable)
            for u in steps:
                yield f"{u.kind} {u.dot} in {at}", (*state[:at], region | {u}, *state[at + 1:])

    start: Tuple[Region, ...] = (frozenset(),) * regions
    Graph(start, moves)
    view_of.cache_clear()


if __name__ == "__main__":
    sys.exit(report(check, SCENARIOS, MUTATIONS))
