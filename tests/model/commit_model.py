#!/usr/bin/env python3
"""One commit across groups (rule 108 of docs/internals/replication/commit.md).

The model takes two facts from coordinator_model.py. Only the current coordinator commits an update or confirms a
read. A new coordinator has all committed updates and any of the uncommitted ones, but no locks. A restart, a ring
change and the loss of a minority of disks are all such an election.

In the scenario "commit", one transaction reads the group R, and writes the groups P and D, of which D decides. The
model explores every order of its steps among plain reads and writes, elections, expired locks, a duplicated request,
a deposed coordinator of P, a full disk, and the death of the client's node. It checks:

- Atomicity: P applies its update if and only if D commits.
- Strict serializability: no plain request orders the transaction both before and after itself.
- The transaction may lock D while an earlier update of D is uncommitted, but never outlives that update.
- P's reserved dot names only one update.
- Progress: all locks and records go, without the client's node and without free disk space.

The scenario "lost quorum" also erases the records of one group, and checks progress alone. The scenario "locks" lets
three transactions lock overlapping groups, and checks that none deadlocks or starves.

In the scenario "expiry", a transaction removes the TTL of a key that it has locked alive, while that TTL ends. No
read may see the key expired if the transaction commits, and no other region may remove the key's value.

Then each condition is left out in turn, and the program shows what goes wrong without it.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

MUTATIONS = {
    "reads pass the locks of written groups": "commit",
    "a read group is not validated": "commit",
    "a read group is validated before all groups are locked": "commit",
    "an election forgets the prepared keys": "commit",
    "a ring change drops the records": "commit",
    "an inquiry ignores the decider's lock": "commit",
    "a lock has no grant": "commit",
    "the decision does not wait for earlier updates": "commit",
    "an abort needs no confirmed record": "commit",
    "the decision is forgotten before the apply commits": "commit",
    "a full disk refuses the apply": "commit",
    "only the client's node ends a transaction": "commit",
    "parallel requests wait for locks": "locks",
    "higher locks are kept during a wait": "locks",
    "a transaction never waits": "locks",
    "reads pass a lock whose key has expired": "expiry",
    "a watermark passes a lock whose key has expired": "expiry",
    "a watermark forgets the update of that lock": "expiry",
}
FAULTS_MAX = 2
R, P, D = range(3)


class State(NamedTuple):
    client: str = "running"  # This becomes "done" or "dead".
    granted: Tuple[int, int, int] = (0, 0, 0)  # These are the grants that the client has received.
    locks: Tuple[int, int, int] = (0, 0, 0)  # These are the grants of the locks that the coordinators keep.
    is_validated: bool = False
    prepare: str = "unsent"  # This becomes "pending", and then "committed" or "superseded".
    decide: str = "unsent"  # This takes the same values.
    has_record: bool = False
    blocks: bool = False  # P's coordinator keeps the prepared keys locked.
    ending: str = ""  # P's coordinator has merged this uncommitted update: "apply" or "abort".
    ended: str = ""  # The same update is committed.
    has_decision: bool = False
    inquiry: str = ""  # P's coordinator has heard this answer: "none", and then "confirmed".
    deposed: str = ""  # A deposed coordinator of P still has the record: "waits", or an answer like `inquiry`.
    issued: FrozenSet[str] = frozenset()  # These updates have had the reserved dot.
    is_past: bool = False  # A finished request follows the transaction in every serial order.
    is_torn: bool = False  # A later request precedes the transaction, which must therefore never commit.
    earlier: str = "uncommitted"  # This earlier update of D becomes "settled", or "lost" after it was read.
    is_full: bool = False
    faults: int = 0


Moves = Iterator[Tuple[str, State]]


def replaced(values: Tuple[int, int, int], group: int, value: int) -> Tuple[int, int, int]:
    r, p, d = (value if one == group else old for one, old in enumerate(values))
    return r, p, d


class Commit:
    def __init__(self, scenario: str, mutation: str) -> None:
        self.loses_quorum = scenario == "lost quorum"
        self.mutation = mutation

    def holds(self, s: State, group: int) -> bool:
        return s.locks[group] != 0 and (s.locks[group] == s.granted[group] or self.mutation == "a lock has no grant")

    def client_moves(self, s: State) -> Moves:
        for group in R, P, D:
            if s.granted[group] == 0 and s.locks[group] == 0:
                yield f"lock {group}", s._replace(granted=replaced(s.granted, group, 1),
                                                  locks=replaced(s.locks, group, 1))
        has_all = 0 not in s.granted
        may_validate = has_all or self.mutation == "a read group is validated before all groups are locked"
        is_valid = self.holds(s, R) or self.mutation == "a read group is not validated"
        if may_validate and s.granted[R] and is_valid and not s.is_validated:
            yield "validate", s._replace(is_validated=True, locks=replaced(s.locks, R, 0))
        if has_all and s.prepare == "unsent" and self.holds(s, P) and not s.is_full:
            yield "prepare", s._replace(prepare="pending", locks=replaced(s.locks, P, 0), blocks=True)
        follows = s.earlier != "uncommitted" or self.mutation == "the decision does not wait for earlier updates"
        if s.is_validated and s.prepare == "committed" and s.decide == "unsent" and self.holds(s, D) and follows:
            yield "decide", s._replace(decide="pending", locks=replaced(s.locks, D, 0))
        if s.decide == "committed":
            yield "reply", s._replace(client="done", is_past=True)
        if s.decide in ("unsent", "superseded"):
            yield "give up", self.end(s, "abort")._replace(client="done")
        if s.decide == "committed" and self.mutation == "only the client's node ends a transaction":
            yield "client applies", self.end(s, "apply")
        yield "the client's node dies", s._replace(client="dead")

    def end(self, s: State, how: str) -> State:
        """Both updates are unconditional, so P's coordinator merges them before their commit."""
        if not s.has_record or s.ending or (s.is_full and self.mutation == "a full disk refuses the apply"):
            return s
        return s._replace(ending=how, blocks=False, issued=s.issued | {how})

    def answer_to_inquiry(self, s: State) -> Optional[str]:
        is_locked = s.locks[D] != 0 and self.mutation != "an inquiry ignores the decider's lock"
        if is_locked or s.decide == "pending":
            return None
        return "committed" if s.has_decision else "none"

    def coordinator_moves(self, s: State) -> Moves:
        if s.earlier == "uncommitted":
            yield "work: commit the earlier update", s._replace(earlier="settled")
        if s.prepare == "pending":
            yield "work: commit the record", s._replace(prepare="committed", has_record=True)
        if s.decide == "pending":
            yield "work: commit the decision", s._replace(decide="committed", has_decision=True)
        if s.ending:
            yield "work: commit the ending", s._replace(ended=s.ending, ending="", has_record=False, inquiry="")
        for group in R, P, D:
            if s.locks[group]:
                yield f"work: lock {group} expires", s._replace(locks=replaced(s.locks, group, 0))
        forgets_early = s.ending and self.mutation.startswith("the decision is forgotten")
        if s.has_decision and (not s.has_record or forgets_early):
            yield "work: forget the decision", s._replace(has_decision=False)
        if self.mutation != "only the client's node ends a transaction":
            yield from self.settling_moves(s)

    def settling_moves(self, s: State) -> Moves:
        answer = self.answer_to_inquiry(s)
        if s.has_decision:
            yield "work: apply", self.end(s, "apply")
        if s.has_record and not s.inquiry and answer == "none":
            yield "work: inquire", s._replace(inquiry="none")
        if s.has_record and s.inquiry == "none" and not s.ending:
            yield "work: confirm the record", s._replace(inquiry="confirmed")
        if s.inquiry == "confirmed":
            yield "work: abort", self.end(s, "abort")
        if s.deposed == "waits" and answer == "none":
            yield "the deposed coordinator inquires", s._replace(deposed="none")
        if s.deposed == "none" and self.mutation == "an abort needs no confirmed record":
            yield "the deposed coordinator aborts", s._replace(issued=s.issued | {"abort"}, deposed="")

    def plain_moves(self, s: State) -> Moves:
        """A request that precedes the transaction tears it if an earlier request has followed it."""
        precedes = s._replace(is_torn=s.is_torn or s.is_past)
        if s.locks[R] == 0:
            yield "write R", s._replace(is_past=True) if s.granted[R] else precedes
        for group, is_new, is_blocked in (P, s.ended == "apply", s.blocks or s.ending), \
                                         (D, s.decide == "committed", s.decide == "pending"):
            if is_blocked:
                continue
            if s.locks[group] == 0 or self.mutation == "reads pass the locks of written groups":
                yield f"read {group}", s._replace(is_past=True) if is_new else precedes
            if s.locks[group] == 0 and not is_new:
                # The transaction would overwrite this write without having read it.
                yield f"write {group}", s._replace(is_torn=True) if s.granted[group] else precedes

    def elections_of_participant(self, s: State) -> Iterator[State]:
        s = s._replace(locks=replaced(s.locks, P, 0), inquiry="", deposed="waits" if s.has_record else s.deposed)
        kept = [s]
        if s.prepare == "pending":
            kept.append(s._replace(prepare="superseded"))
        if s.ending:
            kept.append(s._replace(ending=""))
        if self.mutation == "a ring change drops the records":
            kept.append(s._replace(has_record=False))
        for one in kept:
            is_prepared = one.prepare == "pending" or (one.has_record and not one.ending)
            yield one._replace(blocks=is_prepared and self.mutation != "an election forgets the prepared keys")

    def faults(self, s: State) -> Moves:
        s = s._replace(faults=s.faults + 1)
        for after in self.elections_of_participant(s):
            yield "elect P", after
        if s.decide == "pending":
            yield "elect D", s._replace(decide="superseded")
        if s.earlier == "uncommitted" and s.granted[D]:
            yield "elect D without the earlier update", s._replace(earlier="lost", locks=replaced(s.locks, D, 0))
        for group in R, P, D:
            if s.granted[group] and s.locks[group] == 0 and not (group == P and s.blocks):
                yield f"a duplicate locks {group}", s._replace(locks=replaced(s.locks, group, 2))
        yield "P's disks fill up", s._replace(is_full=True)
        if self.loses_quorum:
            yield "D loses its records", s._replace(has_decision=False)
            if s.prepare == "committed":
                yield "P loses its records", s._replace(has_record=False, blocks=False, ending="")

    def moves(self, s: State) -> Moves:
        if not self.loses_quorum:
            is_committed = s.decide == "committed"
            require(not (is_committed and s.is_torn), "a committed transaction has no place in a serial order")
            require(not (is_committed and s.earlier == "lost"), "a committed transaction has read a lost update")
            require(len(s.issued) <= 1, "the reserved dot names two updates")
            require(s.ended != "apply" or is_committed, "P has applied an aborted transaction")
            require(not is_committed or s.has_record or s.ended == "apply", "P has lost a committed transaction")
            yield from self.plain_moves(s)
        if s.client == "running":
            yield from self.client_moves(s)
        yield from self.coordinator_moves(s)
        if s.faults < FAULTS_MAX:
            yield from self.faults(s)


def is_settled(s: State) -> bool:
    return not (any(s.locks) or s.blocks or s.has_record or s.has_decision or s.decide == "pending")


# -- Taking the locks

WANTED = ((0, 1), (1, 2), (0, 1, 2))


class Locker(NamedTuple):
    unsent: Tuple[int, ...]  # The requests of this round for these groups are in flight.
    waits: bool = False  # The round is one request, which waits in its group's queue.


class Locks(NamedTuple):
    lockers: Tuple[Locker, ...]
    queues: Tuple[Tuple[int, ...], ...] = ((), (), ())  # The first transaction of a queue has the group's lock.


def without(queues: Tuple[Tuple[int, ...], ...], number: int, first_group: int) -> Tuple[Tuple[int, ...], ...]:
    return tuple(tuple(one for one in queue if one != number or group < first_group)
                 for group, queue in enumerate(queues))


def lock_moves(s: Locks, mutation: str) -> Iterator[Tuple[str, Locks]]:
    """Each transaction begins again after its commit, so that a cycle of states shows starvation."""
    for number, (unsent, waits) in enumerate(s.lockers):
        def after(locker: Locker, queues: Tuple[Tuple[int, ...], ...], at: int = number) -> Locks:
            return Locks(s.lockers[:at] + (locker,) + s.lockers[at + 1:], queues)

        for group in unsent:
            joins = waits or not s.queues[group] or mutation == "parallel requests wait for locks"
            queues = tuple(queue + (number,) if joins and one == group else queue for one, queue in enumerate(s.queues))
            yield f"{number} asks", after(Locker(tuple(one for one in unsent if one != group), waits), queues)
        if unsent or any(number in queue[1:] for queue in s.queues):
            continue
        missing = tuple(group for group in WANTED[number] if number not in s.queues[group])
        if not missing:
            yield f"{number} commits", after(Locker(WANTED[number]), without(s.queues, number, 0))
        elif waits:
            yield f"{number} goes on", after(Locker(missing), s.queues)
        elif mutation == "a transaction never waits":
            yield f"{number} retries", after(Locker(WANTED[number]), without(s.queues, number, 0))
        else:
            keeps_all = mutation == "higher locks are kept during a wait"
            kept = s.queues if keeps_all else without(s.queues, number, missing[0])
            yield f"{number} waits", after(Locker(missing[:1], True), kept)


def check_locks(mutation: str) -> None:
    graph = Graph(Locks(tuple(Locker(groups) for groups in WANTED)), lambda s: lock_moves(s, mutation))
    for number, edges in enumerate(graph.edges):
        if not edges:
            raise graph.violation("a deadlock", number)
    # A cycle is fair if every transaction that can always move does move. No such cycle may omit a commit.
    all_edges = graph.edges
    for victim in range(len(WANTED)):
        graph.edges = [[edge for edge in edges if edge[0] != f"{victim} commits"] for edges in all_edges]
        sources = graph.sources
        graph.sources = [[edge for edge in edges if edge[0] != f"{victim} commits"] for edges in sources]
        components = list(graph.components(set(range(len(graph.states)))))
        inner_edges, graph.sources = graph.edges, sources
        for states in components:
            moving = {name[0] for n in states for name, target in inner_edges[n] if target in states}
            always_able = set.intersection(*({name[0] for name, _ in all_edges[n]} for n in states))
            if moving and always_able <= moving:
                raise graph.violation(f"transaction {victim} starves", min(states))


# -- A key that expires under its lock

class Expiry(NamedTuple):
    transaction: str = "unsent"  # This becomes "locked", "logged" and "committed", or else "ended".
    has_passed: bool = False  # The time of the key's expiry has passed.
    is_seen_expired: bool = False
    watermark: str = ""  # A watermark above that time "awaits the lock", "awaits the update", or is "sent".
    is_removed: bool = False  # Another region has removed the key without having the transaction's update.


def expiry_moves(s: Expiry, mutation: str) -> Iterator[Tuple[str, Expiry]]:
    is_locked, is_logged = s.transaction == "locked", s.transaction == "logged"
    if s.transaction == "committed":
        require(not s.is_seen_expired, "an expired key has come back")
        require(not s.is_removed, "another region has removed a key that has no TTL")
    if s.transaction == "unsent":
        yield "work: lock", s._replace(transaction="ended" if s.has_passed else "locked")
    if is_locked:
        yield "work: log the update", s._replace(transaction="logged")
    if is_logged:
        yield "work: commit", s._replace(transaction="committed")
    if is_locked or is_logged:
        yield "an election loses the transaction", s._replace(transaction="ended")
    if not s.has_passed:
        yield "work: the TTL ends", s._replace(has_passed=True)
        return
    if s.transaction == "ended" or (is_locked and mutation.startswith("reads pass")):
        yield "read", s._replace(is_seen_expired=True)
    if not s.watermark:
        awaits_lock = is_locked and not mutation.startswith("a watermark passes")
        step = "awaits the lock" if awaits_lock else "awaits the update" if is_logged else "sent"
        yield "work: begin a watermark", s._replace(watermark=step)
    if s.watermark == "awaits the lock" and not is_locked:
        step = "sent" if mutation.startswith("a watermark forgets") else "awaits the update"
        yield "work: the lock has ended", s._replace(watermark=step)
    if s.watermark == "awaits the update" and not is_logged:
        yield "work: send the watermark", s._replace(watermark="sent")
    if s.watermark == "sent" and s.transaction != "committed":
        yield "another region removes the key", s._replace(is_removed=True)


def check(scenario: str, mutation: str) -> None:
    if scenario == "locks":
        check_locks(mutation)
    elif scenario == "expiry":
        graph = Graph(Expiry(), lambda s: expiry_moves(s, mutation))
        graph.require_progress(lambda s: s.watermark == "sent", ("work",))
    else:
        Graph(State(), Commit(scenario, mutation).moves).require_progress(is_settled, ("work",))


if __name__ == "__main__":
    sys.exit(report(check, ("commit", "lost quorum", "locks", "expiry"), MUTATIONS))
