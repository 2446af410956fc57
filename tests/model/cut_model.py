#!/usr/bin/env python3
"""A cut of the change feed holds whole transactions (rule 118 of docs/internals/replication/commit.md).

One transaction is prepared in partition P, and decided in partition D. A reader asks both partitions for the same cut.
Each partition's clock passes the cut's time by itself, and an election may bring a slower clock. Only the order
matters, so a time is either EARLY or LATE. The model explores every order of these steps, and checks:

- If both answers count as parts of the cut, they hold the whole transaction or none of it.
- Both partitions answer, and the transaction ends without waiting for the reader.

Each condition is then left out in turn.
"""

import sys
from typing import Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

MUTATIONS = {
    "a later part does not close the cut": "cut",
    "a cut omits the open parts": "cut",
    "the decision ignores the prepare's timestamp": "cut",
    "a late request counts": "cut",
    "the answer needs no watermark": "cut",
}
EARLY, LATE = 0, 1
P, D = 0, 1


class Partition(NamedTuple):
    clock: int = EARLY
    logged_clock: int = EARLY  # A new coordinator's clock is at least this late.
    part: str = "absent"  # This becomes "open", and then "merged".
    stamp: int = EARLY  # An open part has its lowest possible timestamp, and a merged part its real timestamp.
    cut: str = "unasked"  # This becomes "armed", "closed", and then "sent" or "failed".
    awaits_part: bool = False
    has_part: bool = False  # The pages of the cut hold the part.


class State(NamedTuple):
    partitions: Tuple[Partition, Partition] = (Partition(), Partition())
    stamp: Optional[int] = None  # This is the transaction's timestamp.
    elections: int = 0


class Cut:
    def __init__(self, mutation: str) -> None:
        self.mutation = mutation

    def close(self, p: Partition) -> Partition:
        awaits = p.part == "open" and p.stamp == EARLY and self.mutation != "a cut omits the open parts"
        return p._replace(cut="closed", clock=LATE, awaits_part=awaits, has_part=p.part == "merged")

    def begin_part(self, p: Partition, stamp: int) -> Partition:
        if p.cut == "armed" and stamp == LATE and self.mutation != "a later part does not close the cut":
            p = self.close(p)
        return p._replace(clock=max(p.clock, stamp))

    @staticmethod
    def end_part(p: Partition, stamp: int) -> Partition:
        has_part = p.has_part or (p.awaits_part and stamp == EARLY)
        return p._replace(part="merged", stamp=stamp, awaits_part=False, has_part=has_part)

    def reader_moves(self, p: Partition) -> Iterator[Tuple[str, Partition]]:
        if p.clock == EARLY:
            yield "read: time passes", p._replace(clock=LATE)
        if p.cut == "unasked":
            is_late = p.part != "absent" and p.stamp == LATE and self.mutation != "a late request counts"
            yield "read: ask", p._replace(cut="failed" if is_late else "armed")
        if p.cut == "armed" and p.clock == LATE:
            yield "read: close", self.close(p)
        if p.cut == "closed" and not p.awaits_part:
            logged = p.logged_clock if self.mutation == "the answer needs no watermark" else LATE
            yield "read: send", p._replace(cut="sent", logged_clock=logged)

    def transaction_moves(self, s: State) -> Iterator[Tuple[str, State]]:
        p, d = s.partitions
        if p.part == "absent":
            prepared = p._replace(part="open", stamp=p.clock, logged_clock=p.clock)
            yield "work: prepare", s._replace(partitions=(prepared, d))
        elif s.stamp is None:
            stamp = d.clock if self.mutation.startswith("the decision ignores") else max(d.clock, p.stamp)
            d = self.begin_part(d, stamp)
            logged = d._replace(part="open", stamp=stamp)
            yield "work: log the decision", s._replace(partitions=(p, logged), stamp=stamp)
        elif d.part == "open":
            yield "work: commit the decision", s._replace(partitions=(p, self.end_part(d, s.stamp)))
        elif p.part == "open":
            yield "work: apply", s._replace(partitions=(self.end_part(self.begin_part(p, s.stamp), s.stamp), d))

    def moves(self, s: State) -> Iterator[Tuple[str, State]]:
        p, d = s.partitions
        require(not p.cut == d.cut == "sent" or p.has_part == d.has_part, "a cut holds a part of a transaction")
        yield from self.transaction_moves(s)
        for index, one in enumerate(s.partitions):
            def replaced(after: Partition, at: int = index) -> State:
                return s._replace(partitions=(after, d) if at == P else (p, after))

            for name, after in self.reader_moves(one):
                yield f"{name} {'PD'[index]}", replaced(after)
            if s.elections == 0:
                cut = "failed" if one.cut in ("armed", "closed") else one.cut
                elected = one._replace(clock=one.logged_clock, cut=cut, awaits_part=False)
                yield f"elect {'PD'[index]}", replaced(elected)._replace(elections=1)


def check(_scenario: str, mutation: str) -> None:
    graph = Graph(State(), Cut(mutation).moves)
    graph.require_progress(lambda s: s.partitions[P].part == "merged", ("work",))
    graph.require_progress(lambda s: all(one.cut in ("sent", "failed") for one in s.partitions), ("work", "read"))


if __name__ == "__main__":
    sys.exit(report(check, ("cut",), MUTATIONS))
