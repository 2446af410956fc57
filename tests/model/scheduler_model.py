#!/usr/bin/env python3
"""Scheduling of requests that discover their keys while they run (rule 49).

Each client repeats one request for ever. A draft may pause before each key. Scripts, transactions and the bundles of
a pipeline are all drafts. Nothing times out. Small and capital letters are the keys of two groups. The program checks:

- Isolation: nobody else writes a key that a running draft has used, and no draft uses an uncommitted write of
  another batch.
- No deadlock and no starvation: no request waits for ever, if each client that stays able to move does move.
- A request whose keys nobody else uses never waits.

Then each condition is left out in turn.
"""

import sys
from typing import Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

DRAFT, PLAIN, FOREIGN, HOLDER = "draft", "plain", "foreign", "holder"
IDLE, WAITING, RUNNING, LOGGED = range(4)
SCENARIOS = {  # Each client has its kind, and its keys in the order of their use.
    "crossed drafts": ((DRAFT, "xy"), (DRAFT, "yz"), (DRAFT, "zyx")),
    "busy keys": ((DRAFT, "xy"), (PLAIN, "x"), (PLAIN, "y"), (PLAIN, "z")),
    "an unrelated draft": ((DRAFT, "xy"), (DRAFT, "yx"), (DRAFT, "z")),
    "batches": ((DRAFT, "x"), (DRAFT, "xy"), (DRAFT, "xy"), (PLAIN, "y")),
    "another region": ((FOREIGN, "xy"), (DRAFT, "x"), (DRAFT, "y"), (DRAFT, "yx")),
    "holds": ((HOLDER, "xyX"), (HOLDER, "Xy"), (DRAFT, "yx"), (FOREIGN, "xy")),
}
MUTATIONS = {
    "a draft keeps its keys while it waits": "crossed drafts",
    "a draft yields to younger waiters": "crossed drafts",
    "a draft waits only for the busy key": "busy keys",
    "plain writes pass waiting drafts": "busy keys",
    "a draft has only its first key": "another region",
    "a draft checks only its first key": "busy keys",
    "a group has one queue": "an unrelated draft",
    "a foreign update checks only its first key": "another region",
    "a foreign update reserves nothing": "another region",
    "holds are taken key by key": "holds",
    "groups are held in any order": "holds",
}


class Client(NamedTuple):
    phase: int = IDLE
    places: str = ""  # The request stands in the queues of these keys.
    used: str = ""


class State(NamedTuple):
    clients: Tuple[Client, ...]
    tickets: Tuple[int, ...] = ()  # The oldest request is the first.

    def put(self, i: int, client: Client, is_new: bool = False) -> "State":
        tickets = self.tickets
        if is_new or not client.places:
            tickets = tuple(j for j in tickets if j != i) + (i,) * is_new
        return State(self.clients[:i] + (client,) + self.clients[i + 1:], tickets)


def share(keys: str, others: str) -> bool:
    return any(key in others for key in keys)


class Model:
    def __init__(self, scenario: str, mutation: str) -> None:
        self.kinds = [kind for kind, _ in SCENARIOS[scenario]]
        self.keys = [keys for _, keys in SCENARIOS[scenario]]
        self.names = [f"{kind} {i}" for i, kind in enumerate(self.kinds)]
        self.mutation = mutation

    def is_taken(self, state: State, i: int, keys: str, j: int) -> bool:
        other = state.clients[j]
        if other.phase == LOGGED and (self.kinds[i] == FOREIGN or self.kinds[i] == self.kinds[j] == PLAIN):
            return False
        return share(keys, other.used[:1] if self.mutation == "a draft has only its first key" else other.used)

    def is_queued(self, state: State, i: int, keys: str) -> bool:
        if self.kinds[i] == FOREIGN or (self.kinds[i] == PLAIN and self.mutation == "plain writes pass waiting drafts"):
            return False
        end = None if self.mutation == "a draft yields to younger waiters" else state.tickets.index(i)
        return any(share(keys, state.clients[j].places) or self.mutation == "a group has one queue"
                   for j in state.tickets[:end] if j != i
                   if not (self.kinds[j] == FOREIGN and self.mutation == "a foreign update reserves nothing"))

    def is_busy(self, state: State, i: int, keys: str, batch: Tuple[int, ...] = ()) -> bool:
        return self.is_queued(state, i, keys) or any(self.is_taken(state, i, keys, j) for j in range(len(self.keys))
                                                     if j != i and j not in batch)

    def next_keys(self, i: int, used: str) -> str:
        left = [key for key in self.keys[i] if key not in used]
        if self.kinds[i] == HOLDER and self.mutation != "groups are held in any order":
            left.sort(key=str.swapcase)
        if self.kinds[i] == DRAFT or (self.kinds[i] == HOLDER and self.mutation == "holds are taken key by key"):
            return "".join(left[:1])
        return "".join(key for key in left if key.islower() == left[0].islower())

    def use(self, state: State, i: int, keys: str) -> None:
        for j, other in enumerate(state.clients):
            if j != i and share(keys, other.used):
                require(other.phase == LOGGED and self.kinds[i] in (PLAIN, FOREIGN), f"{self.names[i]} is not isolated")

    def end_batch(self, state: State, batch: Tuple[int, ...]) -> Iterator[State]:
        state = state.put(batch[-1], Client(LOGGED, used=self.keys[batch[-1]]))
        yield state
        for j in state.tickets:
            client = state.clients[j]
            if self.kinds[j] == DRAFT and client.phase == WAITING and share(client.places, self.keys[batch[-1]]):
                if not self.is_busy(state, j, self.keys[j], batch):
                    yield from self.end_batch(state, batch + (j,))

    def run_draft(self, state: State, i: int) -> Iterator[State]:
        client = state.clients[i]
        key = self.next_keys(i, client.used)
        places = client.places if key in client.places else client.places + key
        if not key:
            yield from self.end_batch(state, (i,))
        elif not self.is_busy(state, i, key) or self.mutation == "a draft checks only its first key":
            self.use(state, i, key)
            yield state.put(i, Client(RUNNING, places, client.used + key))
        elif self.mutation == "a draft waits only for the busy key":
            yield state.put(i, Client(WAITING, key))
        elif self.mutation != "a draft keeps its keys while it waits":
            yield state.put(i, Client(WAITING, places))

    def steps(self, state: State, i: int) -> Iterator[State]:
        client, kind = state.clients[i], self.kinds[i]
        is_careless = kind == FOREIGN and self.mutation == "a foreign update checks only its first key"
        if client.phase == LOGGED:
            yield state.put(i, Client())
        elif client.phase == IDLE or (client.phase == RUNNING and kind == HOLDER):
            keys = self.next_keys(i, client.used)
            yield state.put(i, Client(WAITING if keys else LOGGED, keys, client.used), is_new=bool(keys))
        elif client.phase == WAITING and self.is_busy(state, i, client.places[:1] if is_careless else client.places):
            require(sum(share(self.keys[i], keys) for keys in self.keys) > 1, "an unrelated request waits")
        elif kind == DRAFT:
            yield from self.run_draft(state, i)
        else:
            self.use(state, i, client.places)
            after = Client(RUNNING if kind == HOLDER else LOGGED, used=client.used + client.places)
            yield state.put(i, Client() if kind == FOREIGN else after)

    def moves(self, state: State) -> Iterator[Tuple[str, State]]:
        return ((name, after) for i, name in enumerate(self.names) for after in self.steps(state, i))


def check(scenario: str, mutation: str) -> None:
    """A fair run can stay in a component if each client moves inside it, or is blocked in one of its states."""
    model = Model(scenario, mutation)
    graph = Graph(State((Client(),) * len(model.names)), model.moves)
    able = [{name for name, _ in edges} for edges in graph.edges]
    for i, victim in enumerate(model.names):
        for component in graph.components({n for n, one in enumerate(graph.states) if one.clients[i].phase != IDLE}):
            moving = {name for n in component for name, target in graph.edges[n] if target in component}
            if set.intersection(*(able[n] for n in component)) <= moving:
                raise graph.violation(f"{victim} {'starves' if moving else 'is deadlocked'}", min(component))


if __name__ == "__main__":
    sys.exit(report(check, SCENARIOS, MUTATIONS))
