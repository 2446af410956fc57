#!/usr/bin/env python3
"""A repair keeps the data that moves remove (rule 117 of docs/internals/replication/moves.md, "Repairs").

Both regions have one item. The origin moves it along a path of partitions. The other region takes each partition's
updates one by one from a stream, or all at once by a sync, which ignores prerequisites. The origin can be destroyed
at any moment. The model explores every order of these steps, and checks:

- The other region always has the item in a partition, or has kept a copy of it.
- While the origin lives, every copy is dropped in the end.

The model takes from moved_data_model.py that a hop is an addition, and then a removal whose prerequisite is that
addition. The two arrive together if the hop stays within its partition. An update's number is its time.
Each condition is then left out in turn.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

SCENARIOS = {
    "one hop": (0, 1),
    "chain": (0, 1, 2),
    "long chain": (0, 1, 2, 3),
    "return": (0, 1, 0, 2),
    "inner hops": (0, 0, 1, 1, 2),
}
MUTATIONS = {
    "a sync keeps nothing": "one hop",
    "a sync keeps nothing of a hop within its partition": "inner hops",
    "a stream trusts a prerequisite that a sync has brought": "chain",
    "a copy goes when the updates before it have arrived": "chain",
}


class State(NamedTuple):
    made: int = 0  # The origin has committed so many updates.
    arrived: FrozenSet[int] = frozenset()
    unordered: FrozenSet[int] = frozenset()  # A sync with a removal has brought these updates.
    kept_at: int = 0  # If this is not 0, the region has a copy, which it has made at this time.
    unordered_until: int = 0  # This is the time of the latest sync with a removal.


class Repair:
    def __init__(self, scenario: str, mutation: str) -> None:
        self.path = SCENARIOS[scenario]
        self.mutation = mutation
        self.updates = 2 * (len(self.path) - 1)

    def partition_of(self, update: int) -> int:
        """An even update adds the item to the next partition of the path, and an odd update removes it."""
        return self.path[update // 2 + 1 - update % 2]

    def holds(self, arrived: FrozenSet[int], hop: int) -> bool:
        return (hop == 0 or 2 * hop - 2 in arrived) and 2 * hop + 1 not in arrived

    def is_inner(self, update: int) -> bool:
        return self.path[update // 2] == self.path[update // 2 + 1]

    def take(self, s: State, updates: FrozenSet[int], watched: FrozenSet[int]) -> State:
        """The region keeps a copy if one of the `watched` updates removes the item."""
        keeps = any(update % 2 == 1 and self.holds(s.arrived, update // 2) for update in watched)
        return s._replace(arrived=s.arrived | updates, kept_at=s.made if keeps else s.kept_at)

    def sync(self, s: State, lacking: FrozenSet[int]) -> State:
        leaving = frozenset(update for update in lacking if update % 2 == 1 and not self.is_inner(update))
        if not leaving:
            return self.take(s, lacking, frozenset())
        watched = {"a sync keeps nothing": frozenset(),
                   "a sync keeps nothing of a hop within its partition": leaving}.get(self.mutation, lacking)
        return self.take(s, lacking, watched)._replace(unordered=s.unordered | lacking, unordered_until=s.made)

    def arrivals(self, s: State, partition: int) -> Iterator[Tuple[str, State]]:
        lacking = frozenset(update for update in range(s.made) if self.partition_of(update) == partition) - s.arrived
        if not lacking:
            return
        first = min(lacking)
        if first % 2 == 0 or first - 1 in s.arrived:
            updates = frozenset({first, first + 1} if self.is_inner(first) else {first})
            trusts = self.mutation == "a stream trusts a prerequisite that a sync has brought"
            is_watched = first % 2 == 1 and first - 1 in s.unordered and not trusts
            yield f"work: {first} arrives", self.take(s, updates, updates if is_watched else frozenset())
        yield f"sync {partition}", self.sync(s, lacking)

    def moves(self, s: State) -> Iterator[Tuple[str, State]]:
        require(s.kept_at > 0 or any(self.holds(s.arrived, hop) for hop in range(len(self.path))), "the item is lost")
        if s.made < self.updates:
            yield f"work: commit {s.made}", s._replace(made=s.made + (2 if self.is_inner(s.made) else 1))
        for partition in sorted(set(self.path)):
            yield from self.arrivals(s, partition)
        is_hasty = self.mutation == "a copy goes when the updates before it have arrived"
        awaited = s.kept_at if is_hasty else max(s.kept_at, s.unordered_until)
        if s.kept_at > 0 and s.arrived >= frozenset(range(awaited)):
            yield "work: drop the copy", s._replace(kept_at=0)

    def has_ended(self, s: State) -> bool:
        return len(s.arrived) == self.updates and s.kept_at == 0


def check(scenario: str, mutation: str) -> None:
    repair = Repair(scenario, mutation)
    Graph(State(), repair.moves).require_progress(repair.has_ended, ("work",))


if __name__ == "__main__":
    sys.exit(report(check, SCENARIOS, MUTATIONS))
