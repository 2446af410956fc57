#!/usr/bin/env python3
"""Executable specification of the contexts that a staged sync needs (docs/internals/data-model.md, Exchanges).

Sender and receiver get the updates of one row in any order, also during the sync. The sync ends with the updates that
the sender has merged during its scan. The sender retains no context for those updates, and the receiver does not retain
the chunk's version vector. Afterwards, the receiver's row must always be what its version vector implies.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

Dots = FrozenSet[int]
NONE: Dots = frozenset()
# Each update has seen these updates. The updates in DELETES add no value.
SEEN = {1: NONE, 2: frozenset({1}), 3: frozenset({1, 2}), 4: frozenset({1})}
DELETES = {3}


class Replica(NamedTuple):
    clock: Dots = NONE
    live: Dots = NONE
    context: Dots = NONE

    def apply(self, dot: int, strips: bool = True, gone: Dots = NONE) -> "Replica":
        if dot in self.clock:
            return self
        clock, context = self.clock | {dot}, self.context | (SEEN[dot] - self.clock)
        live = (self.live - SEEN[dot]) | ({dot} - DELETES - self.context - gone)
        return Replica(clock, live, context - clock if strips else context)


class State(NamedTuple):
    phase: str = "before"
    sender: Replica = Replica()
    receiver: Replica = Replica()
    scan_clock: Dots = NONE
    trailing: Dots = NONE


def moves(s: State, mutation: str) -> Iterator[Tuple[str, State]]:
    sent, own = s.sender, s.receiver
    gone = s.scan_clock if s.phase == "merged" and mutation != "merged ranges forget the scan's clock" else NONE
    for dot in SEEN:
        yield f"{dot} at the receiver", s._replace(receiver=own.apply(dot, gone=gone))
        if s.phase in ("before", "scanning"):
            strips = s.phase == "before" or mutation == "the sender strips during its scan"
            yield f"{dot} at the sender", s._replace(sender=sent.apply(dot, strips))
    if s.phase == "before":
        yield "begin", s._replace(phase="scanning", scan_clock=sent.clock)
    elif s.phase == "scanning":
        live = (own.live - ((sent.clock | sent.context) - sent.live)) | (sent.live - own.clock - own.context)
        merged = Replica(own.clock, live, (own.context | sent.context) - own.clock)
        trailing = NONE if mutation == "no trailing updates" else sent.clock - s.scan_clock
        yield "merge", State("merged", Replica(), merged, s.scan_clock, trailing)
    elif s.phase == "merged":
        joined = Replica(own.clock | s.scan_clock, own.live, own.context - s.scan_clock)
        yield "join", State("joined", receiver=joined, trailing=s.trailing)
    elif s.trailing <= own.clock:
        require(own.live == own.clock.difference(DELETES, *(SEEN[dot] for dot in own.clock)), "a wrong row")


if __name__ == "__main__":
    sys.exit(report(lambda _, mutation: Graph(State(), lambda s: moves(s, mutation)), ["one row"], {
        "the sender strips during its scan": "one row",
        "merged ranges forget the scan's clock": "one row",
        "no trailing updates": "one row",
    }))
