#!/usr/bin/env python3
"""The numbers of a node stream say nothing that an Ack or a Progress could not say (rule 72).

A leader sends conditional writes of two partitions to one follower. A message stays in the network for ever, so it
can arrive late, repeatedly or never. A third replica can commit any write. A restarted leader reuses its numbers.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Set, Tuple

from state_graph import Graph, report, require

# Each write has a process, a number and a partition.
SCENARIOS = {"two partitions": ((1, 1, "a"), (1, 2, "b"), (1, 3, "a")), "restart": ((1, 1, "a"), (2, 1, "b"))}
MUTATIONS = {
    "a run spans a gap": "two partitions",
    "logged counts as applied": "two partitions",
    "a commit is reported before its predecessor": "two partitions",
    "a write is acknowledged as applied before its predecessor": "two partitions",
    "version vectors are never sent": "two partitions",
    "numbers name no process": "restart",
}
Write = Tuple[int, int, str]


class State(NamedTuple):
    logged: FrozenSet[Write] = frozenset()
    numbered: FrozenSet[Write] = frozenset()  # The follower still knows the numbers of these writes.
    committed: FrozenSet[Write] = frozenset()
    applied: FrozenSet[Write] = frozenset()
    released: FrozenSet[Write] = frozenset()  # The leader will not send these writes again.


def check(scenario: str, mutation: str) -> None:
    writes: Tuple[Write, ...] = SCENARIOS[scenario]

    def through(last: Write) -> Set[Write]:
        return {w for w in writes if (w[0], w[2]) == (last[0], last[2]) and w <= last}

    def understood(said: Set[Write]) -> Iterator[Write]:
        for w in writes:
            numbers = [one[1] for one in said if one[0] == w[0] or mutation == "numbers name no process"]
            if w[1] in numbers or (mutation == "a run spans a gap" and numbers and min(numbers) < w[1] < max(numbers)):
                yield w

    def complete(among: FrozenSet[Write], fault: str) -> Set[Write]:
        return {w for w in among if through(w) <= among or mutation == fault}

    def moves(s: State) -> Iterator[Tuple[str, State]]:
        require(s.applied <= s.committed, "an uncommitted write is applied")
        require(s.released <= s.applied, "the backlog drops a write that the follower has not applied")
        require(set(understood(set(s.logged))) <= s.logged, "a write counts in a log that lacks it")
        for w in writes:
            yield f"append {w}", s._replace(logged=s.logged | {w}, numbered=s.numbered | {w})
            yield f"resend {w}", s._replace(logged=s.logged | {w})
            yield f"expire {w}", s._replace(numbered=s.numbered - {w})
            yield f"commit {w}", s._replace(committed=s.committed | {w})
        for w in understood(complete(s.committed, "a commit is reported before its predecessor")):
            if w in s.numbered:
                yield f"report {w}", s._replace(applied=s.applied | (through(w) & s.logged))
        done = s.logged if mutation == "logged counts as applied" else s.applied
        for w in understood(complete(done, "a write is acknowledged as applied before its predecessor")):
            yield f"acknowledge {w}", s._replace(released=s.released | through(w))
        if mutation != "version vectors are never sent":
            yield "Progress", s._replace(applied=s.applied | (s.committed & s.logged))
            yield "Ack", s._replace(released=s.released | s.applied)

    Graph(State(), moves).require_progress(lambda s: len(s.released) == len(writes),
                                           ("resend", "commit", "report", "acknowledge", "Progress", "Ack"))


if __name__ == "__main__":
    sys.exit(report(check, SCENARIOS, MUTATIONS))
