"""The slot map of the cluster port (rule 56): redirections form no loop, however outdated each node's news is.

Three nodes share one partition. Any node may win the next election, and any node may begin to stop. Crashes are left
to the simulator, because a restarted node relies on a timeout."""

import sys
from itertools import permutations
from typing import Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

NODES = range(3)
LIMITS = {"elections": (4, 0), "one stop": (3, 1), "two stops": (2, 2)}  # the highest epoch, and the stops


class Leads(NamedTuple):
    epoch: int = 0
    withdraws: bool = False
    knows_withdrawal: bool = False


# Row a, column b holds what node a has heard from node b. The diagonal holds each node's own state.
State = Tuple[Tuple[Leads, ...], ...]


def put(state: State, node: int, about: int, leads: Leads) -> State:
    row = state[node][:about] + (leads,) + state[node][about + 1:]
    return state[:node] + (row,) + state[node + 1:]


def redirect(state: State, node: int, mutation: str) -> Optional[int]:
    heard = state[node]
    peers = [other for other in NODES if other != node]
    others = [other for other in peers if not heard[other].withdraws]
    asked = {"withdraws unheard": [], "stopping peers are not asked": others}.get(mutation, peers)
    is_withdrawn = heard[node].withdraws and bool(others) and all(heard[other].knows_withdrawal for other in asked)
    owner = max(others if is_withdrawn else others + [node], key=lambda one: (heard[one].epoch, -one))
    return owner if owner != node and (is_withdrawn or heard[owner].epoch > 0) else None


def check(scenario: str, mutation: str) -> None:
    epoch_max, stops_max = LIMITS[scenario]

    def moves(state: State) -> Iterator[Tuple[str, State]]:
        targets = [redirect(state, node, mutation) for node in NODES]
        ends = targets
        for _ in NODES:
            ends = [None if end is None else targets[end] for end in ends]
        require(ends == [None] * len(NODES), "a loop of redirections")
        own = [state[node][node] for node in NODES]
        latest = max(leads.epoch for leads in own)
        for node in NODES:
            if latest < epoch_max:
                yield f"elect {node}", put(state, node, node, own[node]._replace(epoch=latest + 1))
            if sum(leads.withdraws for leads in own) < stops_max:
                yield f"stop {node}", put(state, node, node, own[node]._replace(withdraws=True))
            if mutation == "claims are retracted" and own[node].epoch < latest:
                yield f"depose {node}", put(state, node, node, own[node]._replace(epoch=0))
        for sender, to in permutations(NODES, 2):
            leads = own[sender]._replace(knows_withdrawal=state[sender][to].withdraws)
            yield f"tell {sender} {to}", put(state, to, sender, leads)

    start: State = ((Leads(),) * len(NODES),) * len(NODES)
    Graph(start, moves)


if __name__ == "__main__":
    sys.exit(report(check, LIMITS, {"claims are retracted": "elections", "withdraws unheard": "one stop",
                                    "stopping peers are not asked": "two stops"}))
