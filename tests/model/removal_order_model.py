#!/usr/bin/env python3
"""The removal of an expired key does not tear another region's updates at a third region (rule 48, point 6).

The writing region makes updates, each of which replaces a key and changes the key's neighbour. Any value may have a
TTL that ends at once. The removing region deletes an expired value together with all values that it has seen. The
third region receives both streams in their order. It must show the key whenever the neighbour's update gave it no TTL.
A number stands for a prefix of the writing region's updates.
"""

import sys
from typing import Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

UPDATES = 3
MUTATIONS = {"a removal waits for nobody": "three regions", "the awaited updates are taken only once": "three regions"}


class State(NamedTuple):
    expires: Tuple[bool, ...] = ()
    at_remover: int = 0
    at_third: int = 0
    reported: int = 0  # The third region's last watermark has named these updates.
    awaited: int = 0
    spread: int = 0
    removed: int = 0
    removed_at_third: int = 0

    def has_expired(self, update: int) -> bool:
        return update > 0 and self.expires[update - 1]


def moves(state: State, mutation: str) -> Iterator[Tuple[str, State]]:
    require(not 0 < state.at_third <= state.removed_at_third or state.has_expired(state.at_third),
            "a key without a TTL is missing")
    if len(state.expires) < UPDATES:
        for expires in (False, True):
            yield "write with a TTL" if expires else "write", state._replace(expires=state.expires + (expires,))
    if state.at_remover < len(state.expires):
        yield "deliver to the remover", state._replace(at_remover=state.at_remover + 1)
    if state.at_third < len(state.expires):
        yield "deliver to the third region", state._replace(at_third=state.at_third + 1)
    yield "deliver a watermark", state._replace(reported=state.at_third)
    yield "deliver a removal", state._replace(removed_at_third=state.removed)
    yield "fail over", state._replace(reported=0, awaited=0, spread=0)
    if state.reported >= state.awaited:
        is_stuck = mutation == "the awaited updates are taken only once" and state.awaited > 0
        yield "advance", state._replace(spread=state.awaited, awaited=state.awaited if is_stuck else state.at_remover)
    may_remove = state.spread == state.at_remover or mutation == "a removal waits for nobody"
    if state.has_expired(state.at_remover) and may_remove:
        yield "remove", state._replace(removed=state.at_remover)


def check(_: str, mutation: str) -> None:
    def is_clean(state: State) -> bool:
        return not state.has_expired(len(state.expires)) or state.removed_at_third == len(state.expires)

    Graph(State(), lambda state: moves(state, mutation)).require_progress(is_clean, ("deliver", "advance", "remove"))


if __name__ == "__main__":
    sys.exit(report(check, ["three regions"], MUTATIONS))
