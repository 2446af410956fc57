#!/usr/bin/env python3
"""Updates of several keys, which lie in one group or in several groups, under elections that stop halfway (rule 47).

Three replicas have R = W = 2. Records travel one by one, and an election may follow any step. A deposed coordinator
does nothing more; coordinator_model.py covers its messages. A key's content is the set of the writes that it reflects.
The program checks that no acknowledged update is superseded, and that the requests which have taken effect have a
serial order that respects real time. Then each condition is left out in turn. --long allows one more election.

A late write waits for nothing, so a dump can show it without a pending script that has read the older value. This is
part of the exception that G7 names, and the scenario with a dump has no late writes.
"""

import functools
import itertools
import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

Ids = FrozenSet[int]
APPLIED = 99  # An outcome outranks the verdicts of all epochs.


class Request(NamedTuple):
    name: str
    reads: str
    writes: str
    group: str = "g"  # A wide update has the group "*".


X_TO_Y, Y_TO_X, SET_X = Request("y:=x", "x", "y"), Request("x:=y", "y", "x"), Request("SET x", "", "x")
MGET, DUMP = Request("MGET", "xy", ""), Request("dump", "xy", "")
SCENARIOS = {  # each with its number of epochs
    "crossed scripts": (4, (X_TO_Y, Y_TO_X)),
    "unrelated scripts": (4, (X_TO_Y, Request("INCR z", "z", "z"))),
    "crossed wide updates": (4, (X_TO_Y._replace(group="*"), Y_TO_X._replace(group="*"))),
    "a wide update and another group": (4, (X_TO_Y._replace(group="*"), Request("INCR z", "z", "z", "z"))),
    "a transfer": (2, (Request("transfer", "xy", "xy"), Y_TO_X, MGET)),
    "a dump": (2, (X_TO_Y, SET_X, DUMP)),
    "a passing read": (2, (X_TO_Y, SET_X, Request("GET x", "x", ""), MGET)),
}
MUTATIONS = {
    "rivals must share a written key": "crossed scripts",
    "updates of one epoch can be rivals": "unrelated scripts",
    "writes pass inherited updates of other keys": "unrelated scripts",
    "writes pass an update that has read their key": "a dump",
    "a wide update has rivals only in the groups that it writes": "crossed wide updates",
    "writes of other groups pass an inherited wide update": "a wide update and another group",
    "a script reads uncommitted writes": "a dump",
    "a read waits only for its first key": "a passing read",
}


class Record(NamedTuple):
    judged: int = 0  # This is 0 if the replica lacks the update.
    holds: bool = False


class Replica(NamedTuple):
    log: Tuple[Record, ...]
    entered: int = 0


class Run(NamedTuple):
    epoch: int = 0  # This is 0 until the request runs.
    seen: Ids = frozenset()
    follows: Ids = frozenset()  # These requests had been answered before.


class State(NamedTuple):
    replicas: Tuple[Replica, ...]  # The coordinator is the first.
    runs: Tuple[Run, ...]
    epoch: int = 1
    is_open: bool = True
    done: Ids = frozenset()


Move = Tuple[str, State]


def share(keys: str, others: str) -> bool:
    return any(key in others for key in keys)


def share_group(one: Request, other: Request) -> bool:
    return one.group == other.group or "*" in (one.group, other.group)


@functools.lru_cache(maxsize=None)
def is_serializable(requests: Tuple[Request, ...], runs: Tuple[Run, ...], ids: Ids) -> bool:
    def fits(i: int, earlier: Ids) -> bool:
        return runs[i].follows <= earlier and not any(share(requests[i].reads, requests[j].writes)
                                                      for j in earlier ^ runs[i].seen)
    return any(all(fits(i, frozenset(order[:at])) for at, i in enumerate(order))
               for order in itertools.permutations(ids))


def logged(state: State, at: int, i: int, record: Record, entered: int) -> State:
    replicas = list(state.replicas)
    log = replicas[at].log
    replicas[at] = Replica(log[:i] + (record,) + log[i + 1:], max(entered, replicas[at].entered))
    return state._replace(replicas=(replicas[0], *sorted(replicas[1:])))


def entered_by_quorum(state: State) -> Iterator[State]:
    """An opening or a read records the epoch at the coordinator and at one other replica."""
    own = state.replicas[0]._replace(entered=state.epoch)
    for one, other in itertools.permutations(state.replicas[1:]):
        yield state._replace(replicas=(own, *sorted((one._replace(entered=state.epoch), other))))


class Model:
    def __init__(self, scenario: str, mutation: str) -> None:
        self.epochs, self.requests = SCENARIOS[scenario]
        self.epochs += "--long" in sys.argv
        self.mutation = mutation

    def are_rivals(self, state: State, i: int, j: int) -> bool:
        if i in state.runs[j].seen or j in state.runs[i].seen:
            return False
        if not share_group(self.requests[i], self.requests[j]):
            return False
        if self.mutation == "rivals must share a written key" or self.mutation.startswith("a wide update has rivals"):
            return share(self.requests[i].writes, self.requests[j].writes)
        return state.runs[i].epoch != state.runs[j].epoch or self.mutation == "updates of one epoch can be rivals"

    def elections(self, state: State) -> Iterator[Move]:
        for own, voter, absent in itertools.permutations(state.replicas):
            log = [max(pair) for pair in zip(own.log, voter.log)]
            entered = max(own.entered, voter.entered)
            alive = {i: one.judged for i, one in enumerate(log) if one.holds and entered <= one.judged < APPLIED}
            for i, record in enumerate(log):
                if 0 < record.judged < APPLIED:
                    loses = any(judged > record.judged and self.are_rivals(state, i, j) for j, judged in alive.items())
                    log[i] = Record(state.epoch + 1, i in alive and not loses)
            replicas = (Replica(tuple(log), entered), *sorted((voter, absent)))
            yield "election", state._replace(replicas=replicas, epoch=state.epoch + 1, is_open=False)

    def waits_for(self, state: State, request: Request, i: int) -> bool:
        record, other = state.replicas[0].log[i], self.requests[i]
        if not record.judged:
            return False
        if record.judged == APPLIED:
            if request.writes and self.mutation == "a script reads uncommitted writes":
                return False
            return record.holds and i not in state.done and share(request.reads, other.writes)
        is_inherited = state.runs[i].epoch < state.epoch
        if request == DUMP:
            return is_inherited and record.holds
        if not request.writes:
            count = 1 if self.mutation == "a read waits only for its first key" else None
            return share(request.reads[:count], other.writes)
        if share(request.reads + request.writes, other.writes):
            return True
        if is_inherited:  # Only the coordinator that made an update knows which keys it has read.
            if self.mutation.startswith("writes of other groups") and other.group == "*":
                return False
            return record.holds and share_group(request, other) and self.mutation != \
                "writes pass inherited updates of other keys"
        return share(request.writes, other.reads) and self.mutation != "writes pass an update that has read their key"

    def run(self, state: State, i: int, rows: Ids) -> Iterator[Move]:
        request = self.requests[i]
        if any(self.waits_for(state, request, j) for j in range(len(self.requests))):
            return
        after = state._replace(runs=state.runs[:i] + (Run(state.epoch, rows, state.done),) + state.runs[i + 1:])
        if request.writes:
            record = Record(state.epoch if request.reads else APPLIED, True)
            yield request.name, logged(after, 0, i, record, state.epoch)
        else:
            yield from ((request.name, one) for one in entered_by_quorum(after._replace(done=state.done | {i})))

    def replicate(self, state: State, i: int) -> Iterator[Move]:
        record, name = state.replicas[0].log[i], self.requests[i].name
        for at in (1, 2):
            if state.replicas[at].log[i] < record:
                yield f"append {name}", logged(state, at, i, record, state.runs[i].epoch)
        if state.is_open and any(other.log[i] >= record for other in state.replicas[1:]):
            after = state._replace(done=state.done | {i}) if record.holds else state
            if record.judged == APPLIED:
                yield f"commit {name}", after
            else:
                for opened in entered_by_quorum(after) if state.runs[i].epoch < state.epoch else (after,):
                    yield f"apply {name}", logged(opened, 0, i, Record(APPLIED, record.holds), state.epoch)

    def moves(self, state: State) -> Iterator[Move]:
        """Only elections read the followers' logs, so the last epoch replicates at once, which saves most states."""
        for name, after in self.steps(state):
            yield name, after._replace(replicas=after.replicas[:1] * 3) if after.epoch == self.epochs else after

    def steps(self, state: State) -> Iterator[Move]:
        log = state.replicas[0].log
        rows = frozenset(i for i, record in enumerate(log) if record == (APPLIED, True))
        require(all(log[i].holds for i in state.done if self.requests[i].writes), "an acknowledged update is lost")
        require(is_serializable(self.requests, state.runs, state.done | rows), "no serial order")
        if not state.is_open and all(any(other.log[i] >= record for other in state.replicas[1:])
                                     for i, record in enumerate(log) if self.requests[i].reads):
            yield "open", state._replace(is_open=True)
        for i, request in enumerate(self.requests):
            if log[i].judged:
                yield from self.replicate(state, i)
            elif state.is_open and not state.runs[i].epoch:
                yield from self.run(state, i, rows)
            elif state.is_open and not request.reads and DUMP not in self.requests:
                yield f"late {request.name}", logged(state, 0, i, Record(APPLIED, True), state.epoch)
        if state.epoch < self.epochs and any(run.epoch for run in state.runs):
            yield from self.elections(state)


def check(scenario: str, mutation: str) -> None:
    model = Model(scenario, mutation)
    count = len(model.requests)
    graph = Graph(State((Replica((Record(),) * count),) * 3, (Run(),) * count), model.moves)
    require(any(len(state.done) == count for state in graph.states), "no run answers all requests")


if __name__ == "__main__":
    sys.exit(report(check, SCENARIOS, MUTATIONS))
