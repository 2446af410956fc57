#!/usr/bin/env python3
"""How the nodes of a given-up region are retired, as an executable specification: rule 30 of COORDINATOR.md.

Region B sets one key, and region A deletes what it has seen of that key. Both are given up, and all of A's deletes have
arrived. Any replica of the remaining regions may hold a write of B that no other replica has heard of. A replica that
has a delete without the write keeps the write's dot as a context, so that the write stays void if it arrives late.

    python3 retirement_model.py [RUNS]    runs, then the rule without each of its parts
"""

from __future__ import annotations

import random
import sys
from dataclasses import dataclass, field
from typing import Optional

WRITES = range(3)
PARTS = ("the nodes are retired at all", "every replica has promised", "every replica refuses the region",
         "a replica has all surviving writes first")


@dataclass
class Replica:
    context: set[int]  # deleted writes that have not arrived
    clock: set[int] = field(default_factory=set)
    live: set[int] = field(default_factory=set)
    refuses: bool = False  # It uses the revision that gives B up.

    def merge(self, writes: set[int]) -> None:
        self.live |= writes - self.clock - self.context
        self.clock |= writes
        self.context -= self.clock


class Cluster:
    def __init__(self, dice: random.Random, off: str) -> None:
        self.dice, self.off = dice, off
        self.deleted = {one for one in WRITES if dice.random() < 0.7}
        self.replicas = [Replica(set(self.deleted)) for _ in range(dice.randint(2, 4))]
        self.reports: dict[int, set[int]] = {}  # of the present round, by replica
        self.horizons: list[set[int]] = []  # They may arrive at any later time.

    def report(self, index: int) -> None:
        replica = self.replicas[index]
        if replica.refuses or self.off == "every replica refuses the region":
            self.reports.setdefault(index, set(replica.clock))
        if len(self.reports) >= len(self.replicas) - (self.off == "every replica has promised"):
            self.horizons.append(set().union(*self.reports.values()))
            self.reports = {}

    def retire(self, replica: Replica, issued: set[int]) -> None:
        has_all = issued <= replica.clock or self.off == "a replica has all surviving writes first"
        if has_all and self.off != "the nodes are retired at all":
            replica.context.clear()

    def act(self) -> None:
        index, chance = self.dice.randrange(len(self.replicas)), self.dice.random()
        replica = self.replicas[index]
        if chance < 0.1 and not replica.refuses:
            replica.merge({self.dice.choice(WRITES)})
        elif chance < 0.25:
            replica.refuses = True
        elif chance < 0.35:
            replica.merge(self.dice.choice(self.replicas).clock)
        elif chance < 0.8:
            self.report(index)
        elif self.horizons:
            self.retire(replica, self.dice.choice(self.horizons))

    def heal(self) -> None:
        survivors = set().union(*(replica.clock for replica in self.replicas))
        self.reports = {}
        for index, replica in enumerate(self.replicas):
            replica.refuses = True
            replica.merge(survivors)
            self.report(index)
        for replica in self.replicas:
            self.retire(replica, self.horizons[-1])
            assert replica.live == survivors - self.deleted, "a deleted value is back"
            assert not replica.context, "a row waits for ever"


def run(seed: int, off: str = "") -> Optional[str]:
    cluster = Cluster(random.Random(seed), off)
    try:
        for _ in range(60):
            cluster.act()
        cluster.heal()
    except AssertionError as wrong:
        return str(wrong)
    return None


def main(args: list[str]) -> int:
    count, bad = int(args[0]) if args else 3000, 0
    for seed in range(count):
        if (wrong := run(seed)) is not None:
            print("seed %d: %s" % (seed, wrong))
            bad += 1
    print("%d runs, %d wrong\n\nThe rule without one of its parts" % (count, bad))
    for part in PARTS:
        found = next((seed for seed in range(3000) if run(seed, part) is not None), None)
        print("%-45s %s" % (part, "MISSED" if found is None else "seed %d: %s" % (found, run(found, part))))
        bad += found is None
    return bad


if __name__ == "__main__":
    sys.exit(1 if main(sys.argv[1:]) else 0)
