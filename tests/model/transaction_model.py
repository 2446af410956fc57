#!/usr/bin/env python3
"""Transactions and watches on one key, across a failover (rule 24).

The model takes two facts from coordinator_model.py. A coordinator commits only while no later coordinator is
elected. It confirms a read only while no later coordinator has committed an update. A new coordinator starts with all
committed updates, and with any of the uncommitted ones.

The content of the key is the set of updates that it reflects. One client runs one transaction of two writes, either
alone, or after WATCH and a read, or after a read of its open draft. The program explores every order of its steps
among a plain write, an update from another region, an anti-entropy sync, the key's expiry and a failover. It checks:

- All or nothing: both writes of the transaction are committed, or neither is.
- Isolation: when the transaction's update enters, the key is as the transaction has found it.
- No lost input: a committed transaction has read no write of its region that a failover has lost.
- Compare-and-set: a committed transaction has found what its client had read after WATCH, or from the draft.

Then each condition is left out in turn, and the program shows what goes wrong without it.
"""

import itertools
import sys
from collections import deque
from typing import Deque, Dict, FrozenSet, Iterator, NamedTuple, Optional, Tuple

Content = FrozenSet[str]
PLAIN, FOREIGN, SYNCED, EXPIRED = "plain", "foreign", "synced", "expired"
FIRST, SECOND = "first write", "second write"
CLIENTS = ("alone", "watches", "opens")
MUTATIONS = {  # each with the client that shows it
    "a large transaction commits in parts": "alone",
    "updates enter during a transaction": "alone",
    "a transaction goes on after a sync": "alone",
    "an expiry passes a draft": "alone",
    "a transaction begins on uncommitted rows": "alone",
    "a watch is not answered like a read": "watches",
    "an update keeps the key's version": "watches",
    "a token has no epoch": "watches",
    "a token does not count syncs": "watches",
    "a token has no expiry time": "watches",
    "a commit does not need its open draft": "opens",
}


class Token(NamedTuple):
    epoch: int
    version: int
    syncs: int
    expired: bool


class Leader(NamedTuple):
    rows: Content = frozenset()
    version: int = 0  # of the key, in the table of watches
    syncs: int = 0
    draft: Optional[Content] = None  # what the paused transaction has found
    pending: Optional[Content] = None  # the same, once the transaction's update waits for its verdict


class State(NamedTuple):
    leaders: Tuple[Leader, ...] = (Leader(),)  # by epoch
    committed: Content = frozenset()
    committer: int = 0  # the latest epoch that has committed an update
    used: Content = frozenset()  # the events that happen only once
    token: Optional[Token] = None
    seen: Optional[Content] = None  # by the client
    wrong: str = ""


Move = Tuple[str, State]


class Model:
    def __init__(self, client: str, mutation: str) -> None:
        self.client = client
        self.mutation = mutation

    @staticmethod
    def with_leader(state: State, epoch: int, leader: Leader) -> State:
        return state._replace(leaders=state.leaders[:epoch] + (leader,) + state.leaders[epoch + 1:])

    @staticmethod
    def view(state: State, leader: Leader) -> Content:
        return leader.rows | (state.used & {EXPIRED})

    def token_of(self, state: State, epoch: int) -> Token:
        leader = state.leaders[epoch]
        return Token(0 if self.mutation == "a token has no epoch" else epoch, leader.version,
                     0 if self.mutation == "a token does not count syncs" else leader.syncs,
                     EXPIRED in state.used and self.mutation != "a token has no expiry time")

    def updates(self, state: State, epoch: int) -> Iterator[Move]:
        """Other regions and syncs bring their updates to every coordinator that lacks them."""
        leader = state.leaders[epoch]
        if SYNCED not in leader.rows:
            synced = leader._replace(rows=leader.rows | {SYNCED}, syncs=leader.syncs + 1)
            if self.mutation != "a transaction goes on after a sync":
                synced = synced._replace(draft=None)
            if leader.pending is None:
                yield "sync", self.with_leader(state, epoch, synced)
        if leader.pending is not None:
            return
        if leader.draft is not None and self.mutation != "updates enter during a transaction":
            return
        version = leader.version + (self.mutation != "an update keeps the key's version")
        for update in sorted({PLAIN, FOREIGN} - leader.rows - state.used):
            after = self.with_leader(state, epoch, leader._replace(rows=leader.rows | {update}, version=version))
            yield update, after._replace(used=state.used | ({update} & {PLAIN}))

    def reads(self, state: State, epoch: int) -> Iterator[Move]:
        leader = state.leaders[epoch]
        if self.client == "opens" and leader.draft is not None:
            yield "the hold ends", self.with_leader(state, epoch, leader._replace(draft=None))
        if self.client == "alone" or state.seen is not None:
            return
        is_confirmed = leader.rows <= state.committed and epoch >= state.committer
        if self.client == "watches" and state.token is None:
            if is_confirmed or self.mutation == "a watch is not answered like a read":
                yield "watch", state._replace(token=self.token_of(state, epoch))
        elif is_confirmed:
            seen = self.view(state, leader)
            after = self.with_leader(state, epoch, leader._replace(draft=seen if self.client == "opens" else None))
            yield "read", after._replace(seen=seen)

    def may_begin(self, state: State, epoch: int) -> bool:
        leader = state.leaders[epoch]
        if PLAIN in leader.rows - state.committed and self.mutation != "a transaction begins on uncommitted rows":
            return False
        if self.client == "watches":
            return state.seen is not None and state.token == self.token_of(state, epoch)
        if self.client == "opens":
            return state.seen is not None and self.mutation == "a commit does not need its open draft"
        return True

    def transaction(self, state: State, epoch: int) -> Iterator[Move]:
        leader = state.leaders[epoch]
        if "sent" in state.used:
            return
        if leader.draft is None:
            if self.may_begin(state, epoch) and all(other.draft is None for other in state.leaders):
                yield "begin", self.with_leader(state, epoch, leader._replace(draft=self.view(state, leader)))
            return
        if self.mutation == "a large transaction commits in parts" and FIRST not in leader.rows:
            part = leader._replace(rows=leader.rows | {FIRST}, draft=leader.draft | {FIRST})
            yield "enter a part", self.with_leader(state, epoch, part)
        after = self.with_leader(state, epoch, leader._replace(draft=None, pending=leader.draft))
        is_isolated = leader.draft == self.view(state, leader)
        yield "end", after._replace(used=state.used | {"sent"}, wrong="" if is_isolated else "not isolated")

    def commit(self, state: State) -> Iterator[Move]:
        """An update that waits for its verdict can be committed before the updates that it has read."""
        epoch = len(state.leaders) - 1
        leader = state.leaders[epoch]
        if not leader.rows <= state.committed:
            wrong = "torn" if len(leader.rows & {FIRST, SECOND}) == 1 else ""
            yield "commit", state._replace(committed=state.committed | leader.rows, committer=epoch, wrong=wrong)
        if leader.pending is None:
            return
        wrong = ""
        if PLAIN in leader.pending - leader.rows:
            wrong = "the transaction has read a lost write"
        elif state.seen is not None and state.seen != leader.pending:
            wrong = "the transaction has found another content than its client"
        after = self.with_leader(state, epoch, leader._replace(rows=leader.rows | {FIRST, SECOND}, pending=None))
        yield "commit the transaction", after._replace(committed=state.committed | {FIRST, SECOND}, committer=epoch,
                                                       wrong=wrong)

    def failovers(self, state: State) -> Iterator[Move]:
        if len(state.leaders) > 1:
            return
        old = state.leaders[0]
        doubtful = sorted(old.rows - state.committed)
        for count in range(len(doubtful) + 1):
            for kept in itertools.combinations(doubtful, count):
                for pending in dict.fromkeys((None, old.pending)):
                    new = Leader(rows=state.committed | set(kept), pending=pending)
                    yield f"failover keeps {list(kept)}", state._replace(leaders=(old, new))

    def expiry(self, state: State) -> Iterator[Move]:
        if EXPIRED in state.used:
            return
        if all(leader.draft is None for leader in state.leaders) or self.mutation == "an expiry passes a draft":
            yield "expiry", state._replace(used=state.used | {EXPIRED})

    def moves(self, state: State) -> Iterator[Move]:
        for epoch in range(len(state.leaders)):
            for name, after in itertools.chain(self.updates(state, epoch), self.reads(state, epoch),
                                               self.transaction(state, epoch)):
                yield f"{name} at {epoch}", after
        yield from itertools.chain(self.commit(state), self.failovers(state), self.expiry(state))

    def explore(self) -> Optional[str]:
        """Returns a shortest run that goes wrong."""
        runs: Dict[State, Tuple[str, ...]] = {State(): ()}
        queue: Deque[State] = deque(runs)
        while queue:
            state = queue.popleft()
            for name, after in self.moves(state):
                if after.wrong:
                    return f"{after.wrong} after " + ", ".join(runs[state] + (name,))
                if after not in runs:
                    runs[after] = runs[state] + (name,)
                    queue.append(after)
        return None if any(SECOND in state.committed for state in runs) else "no transaction is ever committed"


def main() -> int:
    wrong = next(filter(None, (Model(client, "").explore() for client in CLIENTS)), None)
    print("the rule:", wrong or "holds")
    missed = 0
    for mutation, client in MUTATIONS.items():
        found = Model(client, mutation).explore()
        print(f"{mutation}: {found or 'NOT NOTICED'}")
        missed += found is None
    return 1 if wrong or missed else 0


if __name__ == "__main__":
    sys.exit(main())
