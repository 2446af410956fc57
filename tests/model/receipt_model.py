#!/usr/bin/env python3
"""Rule 46 of docs/internals/replication.md: receipts and inquiries, explored exhaustively.

A client sends one write to a partition with three replicas and quorums of two. Whenever it likes, it stops waiting and
inquires instead, and it repeats the write under a new id if the first id is cancelled. Each message may reach any
coordinator at any later time, or never, and a deposed coordinator goes on until it hears of its successor. An election
and its closed phase are one step here, because coordinator_model.py specifies them.

The write must never take effect twice, must have taken effect when the client is told so, and may end as unknown only
after a receipt was forgotten. Each mutation removes one condition of the rule, and must break one of these
properties."""

import itertools
import sys
from collections import deque
from typing import Deque, Dict, FrozenSet, Iterator, NamedTuple, Optional, Tuple

MUTATIONS = ("the write has no verdict", "the receipt stays at its coordinator", "a superseded receipt counts",
             "an inquiry passes a pending write", "a cancellation is answered before its commit",
             "a cancelled write runs", "a forgotten receipt cancels", "a forgotten cancellation bars nothing",
             "a sync brings no receipts", "a cancellation hides a receipt")
REPLICAS = range(3)
EPOCHS = 3


class Replica(NamedTuple):
    """What one replica knows about the first id."""
    promised: int = 1
    entered: int = 1
    leads: bool = False
    pending: int = 0  # the epoch in which the write was logged, while it awaits its verdict
    outcome: str = ""  # "holds" or "superseded"
    receipt: bool = False
    cancelled: int = 0  # the epoch of the latest cancellation
    forgot: FrozenSet[str] = frozenset()


class State(NamedTuple):
    replicas: Tuple[Replica, ...] = (Replica(leads=True), Replica(), Replica())
    is_in_flight: bool = True
    told: str = ""  # "done", "unknown", or "cancelled", after which the repeated write takes effect

    def put(self, index: int, replica: Replica) -> "State":
        return self._replace(replicas=self.replicas[:index] + (replica,) + self.replicas[index + 1:])


Steps = Iterator[Tuple[str, State]]


class Model:
    def __init__(self, mutation: str) -> None:
        self.mutation = mutation

    def decide(self, replica: Replica, outcome: str) -> Replica:
        counts = outcome == "holds" or self.mutation == "a superseded receipt counts"
        is_kept = replica.leads or self.mutation != "the receipt stays at its coordinator"
        return replica._replace(pending=0, outcome=outcome, receipt=counts and is_kept)

    def sync(self, source: Replica, target: Replica) -> Replica:
        """Brings the updates that are not pending, together with their receipts."""
        target = target._replace(entered=max(target.entered, source.entered), forgot=target.forgot | source.forgot,
                                 cancelled=max(target.cancelled, source.cancelled))
        if not source.outcome or target.outcome:
            return target
        return target._replace(pending=0, outcome=source.outcome,
                               receipt=source.receipt and self.mutation != "a sync brings no receipts")

    def elect(self, state: State, winner: int, voter: int, epoch: int) -> State:
        pair = state.replicas[winner], state.replicas[voter]
        pending = max(replica.pending for replica in pair)
        for index, replica in ((winner, self.sync(pair[1], pair[0])), (voter, self.sync(pair[0], pair[1]))):
            replica = replica._replace(promised=epoch, leads=index == winner)
            if pending and not replica.outcome:
                outcome = "superseded" if pending < replica.entered else "holds"
                replica = self.decide(replica, outcome)._replace(entered=epoch)
            state = state.put(index, replica)
        return state

    def write(self, leader: Replica) -> Replica:
        if leader.cancelled and self.mutation != "a cancelled write runs":
            return leader
        if "cancellation" in leader.forgot and self.mutation != "a forgotten cancellation bars nothing":
            return leader
        leader = leader._replace(pending=leader.promised, entered=leader.promised)
        return self.decide(leader, "holds") if self.mutation == "the write has no verdict" else leader

    def inquire(self, state: State, index: int) -> Steps:
        leader = state.replicas[index]
        if state.told or (leader.pending and self.mutation != "an inquiry passes a pending write"):
            return
        if leader.receipt and not (leader.cancelled and self.mutation == "a cancellation hides a receipt"):
            yield f"{index} finds the receipt", state._replace(told="done")
        elif leader.forgot and self.mutation != "a forgotten receipt cancels":
            yield f"{index} cannot tell", state._replace(told="unknown")
        else:
            state = state.put(index, leader._replace(cancelled=leader.promised, entered=leader.promised))
            yield f"{index} logs a cancellation", state
            copies = sum(replica.cancelled == leader.promised == replica.promised for replica in state.replicas)
            if copies >= 2 or self.mutation == "a cancellation is answered before its commit":
                yield f"{index} answers that the id is cancelled", state._replace(told="cancelled")

    def replicate(self, state: State, index: int, other: int) -> Steps:
        leader, follower = state.replicas[index], state.replicas[other]
        if follower.promised > leader.promised:
            return
        appended = self.sync(leader, follower)._replace(promised=leader.promised, leads=False)
        if leader.pending and not appended.outcome:
            appended = appended._replace(pending=leader.pending)
            yield f"{index} commits", state.put(other, appended).put(index, self.decide(leader, "holds"))
        yield f"{index} appends to {other}", state.put(other, appended)
        if follower.cancelled and follower.cancelled < leader.promised:
            late = leader._replace(cancelled=max(leader.cancelled, follower.cancelled), entered=leader.promised)
            yield f"a cancellation reaches {index} late", state.put(index, late)

    def steps(self, state: State) -> Steps:
        epoch = max(replica.promised for replica in state.replicas) + 1
        for index, other in itertools.permutations(REPLICAS, 2):
            if epoch <= EPOCHS:
                yield f"{other} elects {index}", self.elect(state, index, other, epoch)
            if state.replicas[index].leads:
                yield from self.replicate(state, index, other)
        for index, replica in enumerate(state.replicas):
            if replica.receipt:
                forgetful = replica._replace(receipt=False, forgot=replica.forgot | {"receipt"})
                yield f"{index} forgets the receipt", state.put(index, forgetful)
            if replica.cancelled:
                forgetful = replica._replace(cancelled=0, forgot=replica.forgot | {"cancellation"})
                yield f"{index} forgets the cancellation", state.put(index, forgetful)
            if replica.leads and state.is_in_flight:
                yield f"the write reaches {index}", state.put(index, self.write(replica))._replace(is_in_flight=False)
            if replica.leads:
                yield from self.inquire(state, index)

    @staticmethod
    def wrong(state: State) -> str:
        holds = any(replica.outcome == "holds" for replica in state.replicas)
        if state.told == "cancelled" and holds:
            return "the write takes effect twice"
        if state.told == "unknown" and not any(replica.forgot for replica in state.replicas):
            return "the outcome is unknown"
        return "the write is lost" if state.told == "done" and not holds else ""

    def explore(self) -> Optional[str]:
        """Returns a shortest run that goes wrong."""
        runs: Dict[State, Tuple[str, ...]] = {State(): ()}
        queue: Deque[State] = deque(runs)
        while queue:
            state = queue.popleft()
            if self.wrong(state):
                return f"{self.wrong(state)} after " + ", ".join(runs[state])
            for name, after in self.steps(state):
                if after not in runs:
                    runs[after] = runs[state] + (name,)
                    queue.append(after)
        return None if {"done", "cancelled"} <= {state.told for state in runs} else "no inquiry is answered"


def main() -> int:
    wrong = Model("").explore()
    print("the rule:", wrong or "holds")
    missed = 0
    for mutation in MUTATIONS:
        found = Model(mutation).explore()
        print(f"{mutation}: {found or 'NOT NOTICED'}")
        missed += found is None
    return 1 if wrong or missed else 0


if __name__ == "__main__":
    sys.exit(main())
