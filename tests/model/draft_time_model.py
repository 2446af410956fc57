#!/usr/bin/env python3
"""The time at which a draft that pauses sees its keys (rule 49).

A draft reads four keys in order, and may pause before each of them. Time passes only while the draft pauses. The
program tries all expiry times. It checks that one point in time explains which keys the draft has found alive, and
that the draft starts again at most once. Then each condition is left out in turn.
"""

import itertools
import sys
from typing import Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

KEYS, TIME_MAX, NEVER = 4, 3, 99
DECLARED = {"no declared keys": 0, "two declared keys": 2, "all keys declared": KEYS}
NOT_CHECKED = "a draft ignores an expiry in its pause"
STAYS_NARROW = "a restarted draft does not take its group"
NOT_PINNED = "a declared key is seen at its first use"
MUTATIONS = {NOT_CHECKED: "two declared keys", STAYS_NARROW: "no declared keys", NOT_PINNED: "all keys declared"}


class State(NamedTuple):
    now: int = 0
    began: int = 0
    alive: Tuple[bool, ...] = ()  # This says for each key that was read whether the draft has found it.
    has_group: bool = False
    restarts: int = 0


def explore(expiries: Tuple[int, ...], declared: int, mutation: str) -> None:
    def read(state: State) -> State:
        key = len(state.alive)
        is_pinned = state.has_group or (key < declared and mutation != NOT_PINNED)
        return state._replace(alive=(*state.alive, (state.began if is_pinned else state.now) < expiries[key]))

    def is_torn(state: State) -> bool:
        seen = list(zip(expiries, state.alive, strict=False))
        passed = max((time for time, is_alive in seen if not is_alive), default=0)
        return any(is_alive and time <= passed for time, is_alive in seen)

    def moves(state: State) -> Iterator[Tuple[str, State]]:
        require(state.restarts <= (0 if declared == KEYS else 1), "a draft starts again too often")
        if is_torn(state) and mutation != NOT_CHECKED:
            yield "restart", State(state.now, state.now, (), mutation != STAYS_NARROW, state.restarts + 1)
        elif len(state.alive) == KEYS:
            views = {tuple(now < time for time in expiries) for now in range(state.began, state.now + 1)}
            require(state.alive in views, "no single time explains the draft's reads")
        else:
            yield "read", read(state)
            if state.now < TIME_MAX:
                yield "pause", state._replace(now=state.now + 1)

    Graph(State(), moves)


def check(scenario: str, mutation: str) -> None:
    for expiries in itertools.product((*range(1, TIME_MAX + 1), NEVER), repeat=KEYS):
        explore(expiries, DECLARED[scenario], mutation)


if __name__ == "__main__":
    sys.exit(report(check, list(DECLARED), MUTATIONS))
