#!/usr/bin/env python3
"""The removal of a timer does not overtake the concurrent delete of the timer's value (rule 48, point 7).

The removing region and a third region hold a value and its timer, and both are about to receive the delete. The third
region must not hold the value without the timer. A round ends when that region has all that the removing region had at
the round's beginning.
"""

import sys
from typing import Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

MUTATIONS = dict.fromkeys(["an idle timer goes at once", "a round that has begun earlier counts"], "three regions")
AT_ONCE, ANY_ROUND = MUTATIONS


class State(NamedTuple):
    at_remover: bool = False
    at_third: bool = False
    is_awaited: bool = False
    timer: str = "unnoticed"


def check(_: str, mutation: str) -> None:
    def moves(state: State) -> Iterator[Tuple[str, State]]:
        require(state.timer != "removed" or state.at_third, "a value has lost its TTL")
        yield "deliver to the remover", state._replace(at_remover=True)
        yield "deliver to the third region", state._replace(at_third=True)
        if state.at_third or not state.is_awaited:
            steps = {"found": "released" if mutation == ANY_ROUND else "in round", "in round": "released"}
            yield "end a round", state._replace(is_awaited=state.at_remover, timer=steps.get(state.timer, state.timer))
        if state.at_remover and state.timer in ("unnoticed", "released"):
            may_go = state.timer == "released" or mutation == AT_ONCE
            yield "examine", state._replace(timer="removed" if may_go else "found")
        if state.timer != "removed":
            yield "forget", state._replace(timer="unnoticed")

    Graph(State(), moves).require_progress(lambda state: state.timer == "removed", ("deliver", "end", "examine"))


if __name__ == "__main__":
    sys.exit(report(check, ["three regions"], MUTATIONS))
