"""Service names and SENTINEL FAILOVER (rule 56): all nodes come to know each name, and to name the same primary.

Three nodes agree on the usual primary and its epoch, which slots_model.py specifies. Clients ask any node for new
names, operators fail over at any node, and a node may restart without its memory. A message may be lost, and it
carries the sender's names only if the receiver's last reported digest differs."""

import sys
from itertools import permutations
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

NODES = range(3)
Names = FrozenSet[str]
# Each scenario gives the names, and the numbers of failovers, elections and restarts.
SCENARIOS = {"names": (("shop", "jobs"), 0, 0, 1), "failovers": ((), 3, 2, 1)}
MUTATIONS = {
    "names stay at the node that was asked": "names",
    "names are sent only once": "names",
    "the epoch does not order failovers": "failovers",
    "the new primary does not order failovers": "failovers",
    "a failover outlasts an election": "failovers",
}


class Failover(NamedTuple):
    number: int = 0
    epoch: int = -1
    to: int = 0


class Node(NamedTuple):
    names: Names = frozenset()
    failover: Failover = Failover()
    peer_names: Names = frozenset()  # The next node in the circle has reported the digest of these names.


class State(NamedTuple):
    nodes: Tuple[Node, ...] = (Node(),) * len(NODES)
    epoch: int = 0  # The usual primary is the node with this number.
    failovers: int = 0
    restarts: int = 0

    def put(self, index: int, node: Node) -> "State":
        return self._replace(nodes=self.nodes[:index] + (node,) + self.nodes[index + 1:])


class Model:
    def __init__(self, scenario: str, mutation: str) -> None:
        self.names, self.failovers_max, self.elections_max, self.restarts_max = SCENARIOS[scenario]
        self.mutation = mutation

    def primary_at(self, state: State, index: int) -> int:
        failover = state.nodes[index].failover
        outlasts = self.mutation == "a failover outlasts an election" and failover.number > 0
        return failover.to if failover.epoch == state.epoch or outlasts else state.epoch

    def rank_of(self, failover: Failover) -> Tuple[int, ...]:
        partial = {"the epoch does not order failovers": (failover.number, failover.to),
                   "the new primary does not order failovers": (failover.number, failover.epoch)}
        return partial.get(self.mutation, failover)

    def deliver(self, state: State, source: int, target: int) -> State:
        """Names travel only along a circle of the nodes, which is harder than along all links, and has fewer states."""
        sender, receiver = state.nodes[source], state.nodes[target]
        sends_once = self.mutation == "names are sent only once"
        if target == (source + 1) % len(NODES):
            if sender.peer_names != sender.names and self.mutation != "names stay at the node that was asked":
                receiver = receiver._replace(names=receiver.names | sender.names)
                state = state.put(source, sender._replace(peer_names=sender.names)) if sends_once else state
        elif not sends_once:
            receiver = receiver._replace(peer_names=sender.names)
        if self.rank_of(sender.failover) > self.rank_of(receiver.failover):
            receiver = receiver._replace(failover=sender.failover)
        return state.put(target, receiver)

    def moves(self, state: State) -> Iterator[Tuple[str, State]]:
        for source, target in permutations(NODES, 2):
            yield f"deliver {source} to {target}", self.deliver(state, source, target)
        if state.epoch < self.elections_max:
            elected = state._replace(epoch=state.epoch + 1)
            require(all(self.primary_at(elected, index) == elected.epoch for index in NODES),
                    "clients avoid a newly elected coordinator")
            yield "elect", elected
        for index, node in enumerate(state.nodes):
            for name in self.names:
                yield f"ask {index} for {name}", state.put(index, node._replace(names=node.names | {name}))
            if state.restarts < self.restarts_max:
                yield f"restart {index}", state.put(index, Node())._replace(restarts=state.restarts + 1)
            for chosen in NODES:
                if state.failovers < self.failovers_max and chosen != self.primary_at(state, index):
                    after = node._replace(failover=Failover(node.failover.number + 1, state.epoch, chosen))
                    yield f"fail over at {index}", state.put(index, after)._replace(failovers=state.failovers + 1)

    def is_agreed(self, state: State) -> bool:
        return len({(node.names, self.primary_at(state, index)) for index, node in enumerate(state.nodes)}) == 1


def check(scenario: str, mutation: str) -> None:
    model = Model(scenario, mutation)
    Graph(State(), model.moves).require_progress(model.is_agreed, ("deliver",))


if __name__ == "__main__":
    sys.exit(report(check, SCENARIOS, MUTATIONS))
