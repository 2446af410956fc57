#!/usr/bin/env python3
"""Clients keep half of a slow disk's remaining room, and every stream of another region advances (rule 81).

The model has one memtable and two endless streams. Each logged unit earns one credit, and a stream's unit costs two."""

import sys
from typing import Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

BEHIND, FULL, COST, CREDIT_MAX, DEBT_MAX = 10, 16, 2, 1, 2
MUTATIONS = dict.fromkeys(("streams have no limit", "credit piles up", "time earns nothing", "no turns"), "two streams")


class State(NamedTuple):
    filled: int = 0
    credit: int = 0
    lead: int = 0  # Since the disk fell behind, streams have got this much more than clients and time have earned.
    turn: int = 0


def check(_scenario: str, mutation: str) -> None:
    credit_max = FULL if mutation == "credit piles up" else CREDIT_MAX

    def earn(state: State) -> State:
        return state._replace(credit=min(state.credit + 1, credit_max), lead=max(state.lead - 1, 0))

    def moves(state: State) -> Iterator[Tuple[str, State]]:
        require(state.lead <= CREDIT_MAX + 1, "the streams take the room of clients")
        yield "checkpoint", state._replace(filled=0, lead=0)
        if mutation != "time earns nothing":
            yield "second", earn(state)
        if state.filled == FULL:
            return
        yield "client", earn(state)._replace(filled=state.filled + 1)
        is_behind = state.filled >= BEHIND
        if not is_behind or state.credit >= 0 or mutation == "streams have no limit":
            yield "stream", State(state.filled + 1, max(state.credit + 1 - COST, -DEBT_MAX), state.lead + is_behind,
                                  0 if mutation == "no turns" else 1 - state.turn)

    graph = Graph(State(), moves)
    graph.require_progress(lambda state: state.filled == FULL, ("second", "stream"))  # No client has to help.
    for stream in (0, 1):
        graph.require_progress(lambda state: state.turn == stream, ("second", "stream", "checkpoint"))


if __name__ == "__main__":
    sys.exit(report(check, ["two streams"], MUTATIONS))
