#!/usr/bin/env python3
"""Moved data outlasts its region (rule 117 of docs/internals/replication/commit.md).

The origin commits one transaction by rule 108, and streams the updates of each partition to another region. That
region takes the streams in any interleaving. The origin can be destroyed at any moment, and is then given up. The
model explores every order of these steps, and checks:

- After the survivor has settled the origin's records, every item is in some partition, and no record is left.
- Unless a partition both adds and removes, every item is in some partition at all times.
- While the origin lives, all its updates arrive, so the prerequisites form no cycle.

The model takes from commit_model.py that the origin's transaction is atomic, and from order_model.py that each
partition's updates arrive in their order. Each condition is then left out in turn.
"""

import sys
from typing import Dict, FrozenSet, Iterator, NamedTuple, Set, Tuple

from state_graph import Graph, report, require

# Each scenario lists its moves. A move takes one item from the first partition to the second.
SCENARIOS = {
    "move": ((0, 1),),
    "two destinations": ((0, 1), (0, 2)),
    "swap": ((0, 1), (1, 0)),
    "chain": ((0, 1), (1, 2)),
    "circle": ((0, 1), (1, 2), (2, 0)),
}
MUTATIONS = {
    "the source decides": "move",
    "a removal does not wait for the decision": "move",
    "a removal does not wait for the other additions": "two destinations",
    "the decision does not wait for the records": "swap",
    "the decision is forgotten before the additions": "swap",
    "the survivors drop all records": "swap",
    "the survivors keep the records": "move",
}

Name = Tuple[str, int]  # This is "record", "decide", "apply" or "forget", and a partition.


class Update(NamedTuple):
    name: Name
    prerequisites: FrozenSet[Name]


class State(NamedTuple):
    streams: Tuple[Tuple[Update, ...], ...] = ((), (), ())  # The origin has committed these updates.
    arrived: FrozenSet[Name] = frozenset()
    origin: str = "alive"  # This becomes "destroyed", and then "gone".
    dropped: FrozenSet[int] = frozenset()  # The survivor has removed the records of these partitions.


class Transaction:
    def __init__(self, scenario: str, mutation: str) -> None:
        self.items = SCENARIOS[scenario]
        self.mutation = mutation
        self.removing = {source for source, _ in self.items}
        self.adding = {destination for _, destination in self.items}
        candidates = self.removing if mutation == "the source decides" else self.adding - self.removing or self.adding
        self.decider = min(candidates)
        self.prepared = (self.adding | self.removing) - {self.decider}

    def unless(self, mutation: str, kind: str, partitions: Set[int]) -> Set[Name]:
        return set() if mutation == self.mutation else {(kind, partition) for partition in partitions}

    def next_updates(self, done: Set[Name]) -> Iterator[Tuple[Name, Set[Name]]]:
        """Yields what the origin can commit. A prerequisite is always an update that is committed already."""
        decision, only_adding = ("decide", self.decider), self.prepared - self.removing
        for partition in self.prepared:
            yield ("record", partition), set()
        if all(("record", partition) in done for partition in self.prepared):
            yield decision, self.unless("the decision does not wait for the records", "record",
                                        self.prepared & self.adding)
        if decision not in done:
            return
        for partition in only_adding:
            yield ("apply", partition), set()
        if all(("apply", partition) in done for partition in only_adding):
            for partition in self.prepared & self.removing:
                yield ("apply", partition), (
                    self.unless("a removal does not wait for the decision", "decide", {self.decider})
                    | self.unless("a removal does not wait for the other additions", "apply", only_adding))
        if all(("apply", partition) in done for partition in self.prepared):
            yield ("forget", self.decider), self.unless("the decision is forgotten before the additions", "apply",
                                                        self.prepared & self.adding)

    def has_written(self, s: State, partition: int) -> bool:
        return ("decide" if partition == self.decider else "apply", partition) in s.arrived

    def has_all_items(self, s: State) -> bool:
        return all(not self.has_written(s, source) or self.has_written(s, destination)
                   for source, destination in self.items)

    def records(self, s: State) -> Dict[int, str]:
        ends = {"record": "apply", "decide": "forget"}
        return {partition: kind for kind, partition in s.arrived
                if kind in ends and (ends[kind], partition) not in s.arrived and partition not in s.dropped}

    def settling_moves(self, s: State) -> Iterator[Tuple[str, State]]:
        records = self.records(s)
        is_decided = self.decider in records and self.mutation != "the survivors drop all records"
        for partition, kind in records.items():
            if kind == "record" and is_decided:
                yield f"settle: apply {partition}", s._replace(arrived=s.arrived | {("apply", partition)})
            elif kind == "record" or len(records) == 1:
                yield f"settle: drop {partition}", s._replace(dropped=s.dropped | {partition})

    def moves(self, s: State) -> Iterator[Tuple[str, State]]:
        if not self.adding & self.removing and s.origin != "gone":
            require(self.has_all_items(s), "an item is in no partition")
        if s.origin == "gone":
            require(bool(self.records(s)) or self.has_all_items(s), "an item is lost")
            if self.mutation != "the survivors keep the records":
                yield from self.settling_moves(s)
            return
        for stream in s.streams:
            waiting = [update for update in stream if update.name not in s.arrived]
            if waiting and waiting[0].prerequisites <= s.arrived:
                yield f"work: {waiting[0].name} arrives", s._replace(arrived=s.arrived | {waiting[0].name})
        if s.origin == "destroyed":
            yield "settle: give up", s._replace(origin="gone")
            return
        yield "the origin is destroyed", s._replace(origin="destroyed")
        done = {update.name for stream in s.streams for update in stream}
        for name, prerequisites in self.next_updates(done):
            if name not in done:
                streams = list(s.streams)
                streams[name[1]] += (Update(name, frozenset(prerequisites)),)
                yield f"work: commit {name}", s._replace(streams=tuple(streams))

    def has_ended(self, s: State) -> bool:
        return not self.records(s) and (s.origin == "gone" or ("forget", self.decider) in s.arrived)


def check(scenario: str, mutation: str) -> None:
    transaction = Transaction(scenario, mutation)
    Graph(State(), transaction.moves).require_progress(transaction.has_ended, ("work", "settle"))


if __name__ == "__main__":
    sys.exit(report(check, SCENARIOS, MUTATIONS))
