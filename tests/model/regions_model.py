#!/usr/bin/env python3
"""How regions are added, removed and given up, as an executable specification: rules 27 to 29 of COORDINATOR.md.

A region is one store here; the simulator covers its replicas. Regions learn of revisions late, messages are delayed and
lost, a region that is given up may still run, and the operator reads one report at a time and is interrupted. After a
failover, acknowledged writes are uncommitted or pending again, and an update that was never acknowledged is lost.

    python3 regions_model.py              runs, then the rules without each of their parts
    python3 regions_model.py --runs 3000  so many runs
"""

from __future__ import annotations

import random
import sys
from dataclasses import dataclass, field
from typing import Optional

Write = tuple[int, int]  # the place of its region, and the time at which it was made
Steps = dict[int, str]  # by place: arriving, serving, closed, levelling or gone

PRESENT = ("arriving", "serving", "closed")
PARTS = ("a place is never used again", "a new region catches up first", "a closed region refuses clients",
         "a region leaves once the others have its writes", "only reports under the revision count",
         "writes of a departed region are passed on", "levelling waits for all regions",
         "only acknowledged shipments are safe", "uncommitted updates are awaited",
         "inherited pending writes are awaited", "a lost update is not awaited")


@dataclass
class Region:
    revision: int
    has: set[Write] = field(default_factory=set)
    runs: bool = True
    safe_before: dict[int, int] = field(default_factory=dict)  # by place: it has that region's earlier writes
    uncommitted: set[Write] = field(default_factory=set)  # A new coordinator has yet to commit these writes of `has`.
    is_pending: bool = False  # Those writes are conditional, so its version vector lacks them, too.
    unacknowledged: set[Write] = field(default_factory=set)  # Only the coordinator has these updates.


@dataclass
class Report:
    held: set[Write]
    committed: set[Write]
    is_busy: bool


class Cluster:
    def __init__(self, dice: random.Random, off: str) -> None:
        self.dice, self.off, self.time = dice, off, 0
        self.regions = {place: Region(0) for place in range(dice.randint(2, 3))}
        self.revisions: list[Steps] = [dict.fromkeys(self.regions, "serving")]
        self.flying: list[tuple[int, int, set[Write], int]] = []
        self.acknowledged: set[Write] = set()
        self.due_on_arrival: set[Write] = set()
        self.lost_from: dict[int, int] = {}  # by place that was given up: the safe moment
        self.reports: dict[int, Report] = {}
        self.snapshot: Optional[set[Write]] = None

    def places(self, *steps: str, revision: int = -1) -> list[int]:
        return [place for place, step in self.revisions[revision].items() if step in steps]

    def revise(self, place: int, step: str) -> None:
        self.revisions.append({**self.revisions[-1], place: step})
        self.reports, self.snapshot = {}, None

    # -- regions

    def write(self, place: int) -> None:
        region = self.regions[place]
        step = self.revisions[region.revision][place]
        if region.runs and (step == "serving" or step == "closed" and self.off == "a closed region refuses clients"):
            region.unacknowledged.add((place, self.time))
            if self.dice.random() < 0.7:
                self.commit(place)

    def commit(self, place: int) -> None:
        region = self.regions[place]
        if region.runs:
            region.has |= region.unacknowledged
            self.acknowledged |= region.unacknowledged
            region.uncommitted, region.unacknowledged, region.is_pending = set(), set(), False

    def fail_over(self, place: int) -> None:
        region = self.regions[place]
        region.uncommitted = {one for one in region.has if one[0] == place}
        region.unacknowledged, region.is_pending = set(), self.dice.random() < 0.5

    def learn(self, place: int) -> None:
        region = self.regions[place]
        region.revision = len(self.revisions) - 1
        region.runs &= place in self.places(*PRESENT)

    def send(self, place: int, to: int) -> None:
        region = self.regions[place]
        present = self.places(*PRESENT, revision=region.revision)
        if not region.runs or to == place or to not in present:
            return
        passes_on = self.off != "writes of a departed region are passed on"
        writes = {one for one in region.has if one[0] == place or passes_on and one[0] not in present}
        complete_before = min((one[1] for one in region.uncommitted | region.unacknowledged), default=self.time)
        self.flying.append((place, to, writes - region.uncommitted, complete_before))
        if self.off == "only acknowledged shipments are safe":
            self.regions[to].safe_before[place] = self.time

    def deliver(self, index: int) -> None:
        place, to, writes, sent = self.flying.pop(index)
        region = self.regions[to]
        if region.runs and place in self.places(*PRESENT, revision=region.revision):
            region.has |= writes
            region.safe_before[place] = max(sent, region.safe_before.get(place, 0))

    # -- the operator

    def begin(self, place: int) -> None:
        what, is_idle = self.dice.randrange(3), not self.places("arriving", "closed", "levelling")
        others = [other for other in self.places("serving") if other != place]
        if what == 0 and is_idle and len(self.regions) < 5:
            new = len(self.regions)
            if self.off == "a place is never used again":
                new = min(self.places("gone"), default=new)
            assert new not in self.regions or not any(one[0] == new for one in self.acknowledged), \
                "a session token of place %d means two regions" % new
            self.revise(new, "arriving")
            self.regions[new] = Region(len(self.revisions) - 1)
            self.due_on_arrival = {one for one in self.acknowledged if one[0] not in self.lost_from}
        elif what == 1 and is_idle and others and place in self.places("serving"):
            self.revise(place, "closed")
        elif what == 2 and others and place in self.places("serving", "closed"):
            self.regions[place].runs = self.dice.random() < 0.5
            self.lost_from[place] = 0
            self.revise(place, "levelling")

    def is_complete(self, place: int, step: str) -> bool:
        present = self.places(*PRESENT)
        if any(other not in self.reports for other in present):
            return False
        reports = [self.reports[other] for other in present]
        if any(one.is_busy for one in reports) and self.off != "inherited pending writes are awaited":
            return False
        only_committed = self.off == "uncommitted updates are awaited"
        held = set().union(*(one.committed if only_committed else one.held for one in reports))
        if self.snapshot is None or not self.snapshot <= held and self.off != "a lost update is not awaited":
            self.snapshot = held
        if step == "arriving":
            return self.snapshot <= self.reports[place].committed or self.off == "a new region catches up first"
        if self.off == ("a region leaves once the others have its writes" if step == "closed"
                        else "levelling waits for all regions"):
            return True
        needed = self.snapshot | {one for one in held if one[0] == place}
        return all(needed <= one.committed for one in reports)

    def look(self, asked: int) -> None:
        region = self.regions[asked]
        if region.revision == len(self.revisions) - 1 or self.off == "only reports under the revision count":
            committed = region.has - region.uncommitted
            held = (committed if region.is_pending else region.has) | region.unacknowledged
            self.reports[asked] = Report(held, committed, region.is_pending)
        for place in (self.places("levelling") or self.places("arriving", "closed"))[:1]:
            step = self.revisions[-1][place]
            if self.is_complete(place, step):
                self.revise(place, {"arriving": "serving", "closed": "levelling", "levelling": "gone"}[step])
                self.check_step(place, step)

    def check_step(self, place: int, step: str) -> None:
        present = [self.regions[other] for other in self.places(*PRESENT)]
        if step == "arriving":
            due = {one for one in self.due_on_arrival if one[0] not in self.lost_from}
            assert due <= self.regions[place].has, "a new region answers without an earlier write"
        if step == "levelling":
            held = [{one for one in region.has if one[0] == place} for region in present]
            assert all(one == held[0] for one in held), "regions differ in the writes of one that is gone"
            if place in self.lost_from:
                self.lost_from[place] = max(region.safe_before.get(place, 0) for region in present)

    def act(self) -> None:
        self.time += 1
        place, other = self.dice.choice(list(self.regions)), self.dice.choice(list(self.regions))
        chance = self.dice.random()
        if chance < 0.15:
            self.write(place)
        elif chance < 0.18:
            self.commit(place) if chance < 0.165 else self.fail_over(place)
        elif chance < 0.45:
            self.send(place, other)
        elif chance < 0.7 and self.flying:
            index = self.dice.randrange(len(self.flying))
            self.deliver(index) if chance < 0.67 else self.flying.pop(index)
        elif chance < 0.75:
            self.learn(place)
        elif chance < 0.97:
            self.look(place)
        elif chance < 0.995:
            self.begin(place)
        else:
            self.reports, self.snapshot = {}, None

    def heal(self) -> None:
        for _ in range(12):
            for place in self.places(*PRESENT):
                self.learn(place)
                self.commit(place)
                for to in self.places(*PRESENT):
                    self.send(place, to)
            while self.flying:
                self.deliver(0)
            for place in self.places(*PRESENT):
                self.look(place)
        assert not self.places("arriving", "closed", "levelling"), "a change does not end"
        due = {one for one in self.acknowledged if one[1] < self.lost_from.get(one[0], self.time + 1)}
        held = [self.regions[place].has for place in self.places(*PRESENT)]
        assert all(one == held[0] for one in held), "regions differ in the end"
        assert due <= held[0], "an acknowledged write is lost"


def run(seed: int, off: str = "") -> Optional[str]:
    cluster = Cluster(random.Random(seed), off)
    try:
        for _ in range(200):
            cluster.act()
        cluster.heal()
    except AssertionError as wrong:
        return str(wrong)
    return None


def main(args: list[str]) -> int:
    count, bad = int(args[1]) if args[:1] == ["--runs"] else 20000, 0
    for seed in range(count):
        if (wrong := run(seed)) is not None:
            print("seed %d: %s" % (seed, wrong))
            bad += 1
    print("%d runs, %d wrong\n\nThe rules without one of their parts" % (count, bad))
    for part in PARTS:
        found = next((seed for seed in range(3000) if run(seed, part) is not None), None)
        print("%-50s %s" % (part, "MISSED" if found is None else "seed %d: %s" % (found, run(found, part))))
        bad += found is None
    return bad


if __name__ == "__main__":
    sys.exit(1 if main(sys.argv[1:]) else 0)
