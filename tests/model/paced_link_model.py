#!/usr/bin/env python3
"""Two nodes of different regions share one stream of numbered parcels, whose window the receiver grants (rule 97).

The scenarios "numbers" and "restart" check safety. Their messages stay in the network for ever, so they can arrive
late, repeatedly or never. The other scenarios check the window: two partitions write without end, and the link keeps
its order, but can lose any message.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

Parcel = Tuple[int, int]  # The sender's process, and the parcel's number.
PARCELS = {"numbers": ((1, 1), (1, 2), (1, 3)), "restart": ((1, 1), (2, 1))}
MUTATIONS = {
    "a received parcel counts as committed": "numbers",
    "a run spans a gap": "numbers",
    "a receipt names no process": "restart",
    "version vectors are never sent": "numbers",
    "the sender ignores the grant": "busy",
    "the first partition is always served first": "busy",
    "the newest parcel is admitted first": "busy",
    "the sender never probes": "busy",
    "a blocked partition holds the inbox": "blocked",
    "a blocked partition has no limit": "blocked",
}
WINDOW = 2


class Numbers(NamedTuple):
    tracked: FrozenSet[Parcel] = frozenset()
    logged: FrozenSet[Parcel] = frozenset()
    committed: FrozenSet[Parcel] = frozenset()
    released: FrozenSet[Parcel] = frozenset()  # The sender will not send these updates again.


def check_numbers(parcels: Tuple[Parcel, ...], mutation: str) -> None:
    def moves(s: Numbers) -> Iterator[Tuple[str, Numbers]]:
        require(s.released <= s.committed, "the backlog drops an update that the other region can lose")
        yield "failover", s._replace(logged=s.committed, tracked=frozenset())
        named = s.tracked & (s.logged if mutation == "a received parcel counts as committed" else s.committed)
        for p in parcels:
            yield f"deliver {p}", s._replace(tracked=s.tracked | {p}, logged=s.logged | {p})
            yield f"relay {p}", s._replace(logged=s.logged | {p})
            yield f"commit {p}", s._replace(committed=s.committed | (s.logged & {p}))
            numbers = [n for process, n in named if process == p[0] or mutation == "a receipt names no process"]
            if p[1] in numbers or (mutation == "a run spans a gap" and numbers and min(numbers) < p[1] < max(numbers)):
                yield f"receipt {p}", s._replace(released=s.released | {p})
        if mutation != "version vectors are never sent":
            yield "Ack", s._replace(released=s.released | s.committed)

    Graph(Numbers(), moves).require_progress(lambda s: len(s.released) == len(parcels),
                                             ("relay", "commit", "receipt", "Ack"))


class Link(NamedTuple):
    """Each letter is a parcel with one update of that partition, and "?" is a probe."""
    turns: str = "ab"
    room: int = WINDOW
    in_flight: int = 0
    wire: str = ""  # A "-" is a lost parcel.
    passed: int = 0  # The receiver knows that this many parcels of `in_flight` have left the wire.
    inbox: str = ""
    parked: str = ""
    owes_receipt: bool = False
    receipt: Optional[Tuple[int, int]] = None


def check_window(blocked: str, mutation: str) -> None:
    def send(s: Link) -> Iterator[Tuple[str, Link]]:
        limit = WINDOW + (mutation == "a blocked partition has no limit")
        ready = [p for p in s.turns if (s.wire + s.inbox + s.parked).count(p) < limit or p not in blocked]
        if s.in_flight < (WINDOW if mutation == "the sender ignores the grant" else s.room):
            p = ready[0]
            turns = s.turns if mutation == "the first partition is always served first" else s.turns.replace(p, "") + p
            yield f"send {p}", s._replace(turns=turns, in_flight=s.in_flight + 1, wire=s.wire + p)
        elif "?" not in s.wire and mutation != "the sender never probes":
            yield "probe", s._replace(wire=s.wire + "?")

    def receive(s: Link) -> Iterator[Tuple[str, Link]]:
        rest = s.wire.lstrip("-")
        if rest:
            lost, parcel = len(s.wire) - len(rest), rest[0].strip("?")
            yield "deliver", s._replace(wire=rest[1:], passed=s.passed + lost + len(parcel), inbox=s.inbox + parcel,
                                        owes_receipt=True)
            yield "lose parcel", s._replace(wire="-" * (lost + len(parcel)) + rest[1:])
        if s.inbox:
            at = len(s.inbox) - 1 if mutation == "the newest parcel is admitted first" else 0
            p, taken = s.inbox[at], s._replace(inbox=s.inbox[:at] + s.inbox[at + 1:], owes_receipt=True)
            if p not in blocked:
                yield f"admit {p}" + (" first" if at == 0 else ""), taken
            elif mutation != "a blocked partition holds the inbox":
                yield "park", taken._replace(parked=s.parked + p)

    def moves(s: Link) -> Iterator[Tuple[str, Link]]:
        require(len(s.inbox) <= WINDOW and len(s.parked) <= WINDOW, "the receiver's queue exceeds the window")
        yield from send(s)
        yield from receive(s)
        if s.receipt:
            passed, room = s.receipt
            yield "read", s._replace(receipt=None, room=room, in_flight=s.in_flight - passed, passed=s.passed - passed)
            yield "lose receipt", s._replace(receipt=None)
        elif s.owes_receipt:
            yield "grant", s._replace(receipt=(s.passed, WINDOW - len(s.inbox)), owes_receipt=False)

    graph = Graph(Link(), moves)
    graph.require_progress(lambda s: s.inbox.startswith("b"),
                           ("send", "probe", "deliver", "admit", "park", "read", "grant"))
    # Without losses, no endless run may admit updates while the oldest parcel of partition b stays in the inbox.
    for edges in graph.edges + graph.sources:
        edges[:] = [(name, other) for name, other in edges if not name.startswith(("lose", "admit b first"))]
    for loop in graph.components(set(range(len(graph.states)))):
        require(not any(name.startswith("admit") and to in loop for at in loop for name, to in graph.edges[at]),
                "a partition starves")


def check(scenario: str, mutation: str) -> None:
    if scenario in PARCELS:
        check_numbers(PARCELS[scenario], mutation)
    else:
        check_window("a" if scenario == "blocked" else "", mutation)


if __name__ == "__main__":
    sys.exit(report(check, [*PARCELS, "busy", "blocked"], MUTATIONS))
