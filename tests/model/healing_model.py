#!/usr/bin/env python3
"""Nodes that go out of the ring and come back, as an executable specification: rules 32 and 33 of COORDINATOR.md.

One region runs in steps of a second. Nodes die and return, links fail, and an operator takes nodes out and holds them.
Any node may act as the steward. Revisions are agreed on at once (files_model.py), and a partition moves in one step if
the nodes that rule 21 needs can reach each other (ring_model.py). The other regions are taken to agree to everything,
so that nothing but these rules stops a minority.

    python3 healing_model.py                      runs, then the rules without each of their parts
    python3 healing_model.py --runs 300 [FIRST]   so many runs, from this seed
"""

from __future__ import annotations

import itertools
import random
import sys
from typing import Optional

N, W, OUT_AFTER, BACK_AFTER = 3, 2, 4, 2
PARTS = ("most nodes must miss it", "time in a minority does not count", "n nodes remain", "at most a third",
         "no whole zone", "holds count", "what is out by hand stays out", "the change must be able to end",
         "the old ring keeps its list", "a change ends when all have arrived", "a stalled change is undone",
         "a node is back for a while")
EVENTS = ("die", "die", "return", "return", "link", "split", "outage", "heal", "heal", "hold", "order")
Out = dict[int, bool]  # by node: whether an operator has taken it out


class Region:
    def __init__(self, dice: random.Random, off: str) -> None:
        self.dice, self.off = dice, off
        self.nodes = range(dice.choice((3, 4, 5, 5, 6, 7)))
        zones = dice.choice((3, len(self.nodes)))
        self.zone = [node % zones for node in self.nodes]
        self.orders = [dice.sample(self.nodes, len(self.nodes)) for _ in range(dice.randint(1, 4))]
        self.out: Out = {}
        self.other: Optional[Out] = None  # who was out before the change that is under way
        self.automatic = False
        self.data = self.ring({})  # by partition, the nodes that have its data
        self.held: set[int] = set()
        self.dead: set[int] = set()
        self.cuts: set[frozenset[int]] = set()
        self.missed = {pair: 0 for pair in itertools.product(self.nodes, repeat=2)}
        self.heard = dict(self.missed)
        # The judge's own records: for how long most of the region has gone on without the node, and has had it.
        self.absent, self.present = [0 for _ in self.nodes], [0 for _ in self.nodes]

    def ring(self, out: Out) -> list[set[int]]:
        return [set([node for node in order if node not in out][:N]) for order in self.orders]

    def near(self, node: int) -> set[int]:
        return set() if node in self.dead else {
            other for other in self.nodes if other not in self.dead and frozenset((node, other)) not in self.cuts}

    def is_most(self, count: int) -> bool:
        return 2 * count > len(self.nodes)

    def can_move(self, old: set[int], new: set[int], able: set[int]) -> bool:
        return old == new or (new - old <= able and len(old & able) >= W)

    def pass_second(self) -> None:
        for node in self.nodes:
            near = self.near(node)
            counts = self.is_most(len(near)) or (bool(near) and self.off == "time in a minority does not count")
            for other in self.nodes:
                self.heard[node, other] = self.heard[node, other] + 1 if other in near else 0
                self.missed[node, other] = 0 if other in near or not near else self.missed[node, other] + counts
            apart = [other for other in self.nodes if other not in near and self.is_most(len(self.near(other)))]
            self.absent[node] = 0 if self.is_most(len(near)) else self.absent[node] + bool(apart)
            self.present[node] = self.present[node] + 1 if near else 0
        if self.other is None:
            return
        old = self.ring({} if self.off == "the old ring keeps its list" else self.other)
        for p, new in enumerate(self.ring(self.out)):
            if old[p] != new and any(self.can_move(self.data[p], new, self.near(node)) for node in self.data[p]):
                self.data[p] = new if self.dice.random() < 0.7 else self.data[p]

    def has_arrived(self) -> bool:
        old = self.ring({} if self.off == "the old ring keeps its list" or self.other is None else self.other)
        return all(old[p] == new or self.data[p] == new for p, new in enumerate(self.ring(self.out)))

    def end_change(self) -> None:
        self.other = None
        assert self.data == self.ring(self.out), "a ring counts alone without its data"

    # ---- rule 33

    def is_overdue(self, node: int, near: set[int]) -> bool:
        count = sum(self.missed[one, node] >= OUT_AFTER for one in near)
        return self.is_most(count) or (count > 0 and self.off == "most nodes must miss it")

    def is_back(self, node: int, near: set[int]) -> bool:
        least = 1 if self.off == "a node is back for a while" else BACK_AFTER
        return node in near and self.is_most(sum(self.heard[one, node] >= least for one in near))

    def can_end(self, out: Out, able: set[int]) -> bool:
        return all(self.can_move(old, new, able) for old, new in zip(self.ring(self.out), self.ring(out)))

    def broken_limit(self, node: int, able: set[int], off: str) -> Optional[str]:
        zone = {other for other in self.nodes if self.zone[other] == self.zone[node]}
        broken = {"n nodes remain": len(self.nodes) - len(self.out) - 1 < N,
                  "at most a third": 3 * (len(self.out) + 1) > len(self.nodes),
                  "no whole zone": len(zone) > 1 and not zone & able}
        return next((part for part, is_broken in broken.items() if is_broken and part != off), None)

    def act(self, steward: int) -> None:
        near = self.near(steward)
        if not self.is_most(len(near)):
            return
        overdue = {node for node in self.nodes if self.is_overdue(node, near)}
        able = near - overdue
        free = [node for node in self.nodes if node not in self.held or self.off == "holds count"]
        back = [node for node in free if node in self.out and self.is_back(node, near)
                and (not self.out[node] or self.off == "what is out by hand stays out")]
        gone = [node for node in free if node in overdue and node not in self.out]
        if self.other is not None:
            self.follow(self.other, set(free) & overdue, able, bool(back or gone))
            return
        for node in back + gone:
            out = {one: by_hand for one, by_hand in self.out.items() if one != node}
            if node in gone:
                if self.broken_limit(node, able, self.off):
                    continue
                out[node] = False
            if self.can_end(out, able) or self.off == "the change must be able to end":
                self.judge(node, out, able)
                self.other, self.out, self.automatic = self.out, out, True
                return

    def follow(self, other: Out, overdue: set[int], able: set[int], has_work: bool) -> None:
        if self.has_arrived() or self.off == "a change ends when all have arrived":
            if self.automatic or has_work:
                self.end_change()
            return
        newcomers = set().union(*(new - old for old, new in zip(self.ring(other), self.ring(self.out))))
        if self.automatic and newcomers & overdue and self.can_end(other, able):
            if self.off != "a stalled change is undone":
                self.other, self.out = self.out, other

    def judge(self, node: int, out: Out, able: set[int]) -> None:
        assert node not in self.held, "a node that is held changes sides"
        assert self.can_end(out, set(self.nodes) - self.dead), "a change begins that cannot end"
        if node in self.out:
            assert not self.out[node], "an operator's order is taken back"
            assert self.present[node] >= BACK_AFTER, "a node comes in as soon as it is seen"
        else:
            assert self.absent[node] >= OUT_AFTER, "a node goes out that most of its region has not missed"
            assert self.broken_limit(node, able, "") is None, "a limit is exceeded"

    # ---- the world

    def disturb(self) -> None:
        dice, node = self.dice, self.dice.choice(self.nodes)
        kind = dice.choice(EVENTS)
        if kind in ("die", "return"):
            (self.dead.add if kind == "die" else self.dead.discard)(node)
        elif kind == "link":
            self.cuts.add(frozenset(dice.sample(self.nodes, 2)))
        elif kind in ("split", "outage"):
            side = [dice.random() < 0.5 if kind == "split" else one for one in self.nodes]
            self.cuts = {frozenset((a, b)) for a, b in itertools.combinations(self.nodes, 2) if side[a] != side[b]}
        elif kind == "heal":
            self.cuts = {cut for cut in self.cuts if node in cut and len(self.cuts) > len(self.nodes)}
        elif kind == "hold":
            self.held ^= {node}
        elif self.other is None and node not in self.out and len(self.nodes) - len(self.out) > N:
            self.other, self.out, self.automatic = self.out, {**self.out, node: True}, False

    def run_for(self, seconds: int) -> None:
        for _ in range(seconds):
            self.pass_second()
            for steward in self.dice.sample(self.nodes, 2):
                self.act(steward)

    def check_recovery(self) -> None:
        """All nodes return, and then one node of the ring dies, perhaps while it is still coming in."""
        self.dead, self.cuts, self.held = set(), set(), set()
        self.run_for(self.dice.choice((BACK_AFTER, 60)))
        is_coming_in = self.other is not None and self.automatic and len(self.other) > len(self.out)
        if not is_coming_in:
            self.run_for(60)
            assert all(self.out.values()), "a node that has returned stays out"
        coming = [node for node in self.other or {} if node not in self.out] if is_coming_in else []
        victim = self.dice.choice(coming or [node for node in self.nodes if node not in self.out])
        self.dead = {victim}
        self.run_for(80)
        if victim in self.out or not self.broken_limit(victim, set(self.nodes) - self.dead, ""):
            assert all(len(nodes - self.dead) == N for nodes in self.data), "a partition stays short of a replica"


def run(seed: int, off: str = "") -> Optional[str]:
    region = Region(random.Random(seed), off)
    try:
        for _ in range(12):
            region.disturb()
            region.run_for(region.dice.choice((1, 2, 8)))
        region.check_recovery()
    except AssertionError as wrong:
        return str(wrong)
    return None


def main(args: list[str]) -> int:
    count, first = (int(args[1]), int(args[2]) if len(args) > 2 else 0) if args[:1] == ["--runs"] else (2000, 0)
    bad = 0
    for seed in range(first, first + count):
        if (wrong := run(seed)) is not None:
            print("seed %d: %s" % (seed, wrong))
            bad += 1
    print("%d runs, %d wrong\n\nThe rules without one of their parts" % (count, bad))
    for part in PARTS:
        found = next((seed for seed in range(600) if run(seed, part) is not None), None)
        print("%-40s %s" % (part, "MISSED" if found is None else "seed %d: %s" % (found, run(found, part))))
        bad += found is None
    return bad


if __name__ == "__main__":
    sys.exit(1 if main(sys.argv[1:]) else 0)
