#!/usr/bin/env python3
"""Executable specification of the watermarks for sessions (rule 110 of docs/internals/replication.md).

Both scenarios check one invariant: a watermark at or above the timestamp of a reply names every update that the reply
has shown. Another region serves the session on the strength of that watermark.

- In "rounds", node A coordinates two partitions, and raises both with one message to the follower C. Meanwhile node B,
  whose clock is slow, may take over either partition with C's promise, and C may restart.
- In "reads", a coordinator and a follower give each read the timestamp of its key's last change. Updates of the key
  reach both by every way: in the present epoch, from an earlier coordinator, and by a sync.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

MUTATIONS = {
    "a follower confirms a round for an outdated epoch": "rounds",
    "one confirmed partition confirms all": "rounds",
    "a follower does not log the round": "rounds",
    "a promise omits the round's timestamp": "rounds",
    "an election raises no floor": "reads",
    "a sync raises no floor": "reads",
    "a follower needs no floor": "reads",
    "a follower's floor outlasts a sync": "reads",
    "a follower's floor outlasts an election": "reads",
}
(ANY_EPOCH, ONE_FOR_ALL, NOT_LOGGED, NOT_PROMISED, NO_ELECTION_FLOOR, NO_SYNC_FLOOR, NO_FOLLOWER_FLOOR, OUTLASTS_SYNC,
 OUTLASTS_ELECTION) = MUTATIONS
ROUND_STAMP, CLOCK_MAX = 10, 6

Updates = FrozenSet[str]
Stamped = FrozenSet[Tuple[int, Updates]]


def require_covered(watermarks: Stamped, replies: Stamped) -> None:
    for stamp, shown in replies:
        require(all(shown <= named for at, named in watermarks if at >= stamp), "a watermark misses a shown update")


class Partition(NamedTuple):
    has_successor: bool = False  # C has promised the epoch of B.
    stamp_at_b: int = 0
    stamp_at_c: int = 0
    logged_at_c: int = 0
    is_confirmed: bool = False
    watermarks: Stamped = frozenset()
    replies: Stamped = frozenset()


Partitions = Tuple[Partition, ...]


def round_moves(state: Partitions, mutation: str) -> Iterator[Tuple[str, Partitions]]:
    def raised(one: Partition) -> Partition:
        if one.has_successor and mutation != ANY_EPOCH:
            return one
        logged = one.logged_at_c if mutation == NOT_LOGGED else max(one.logged_at_c, ROUND_STAMP)
        return one._replace(stamp_at_c=max(one.stamp_at_c, ROUND_STAMP), logged_at_c=logged, is_confirmed=True)

    yield "C gets the round", tuple(map(raised, state))
    yield "C restarts", tuple(one._replace(stamp_at_c=one.logged_at_c) for one in state)
    for number, one in enumerate(state):
        require_covered(one.watermarks, one.replies)
        changes = []
        if one.is_confirmed or (mutation == ONE_FOR_ALL and any(other.is_confirmed for other in state)):
            changes.append(("A sends the watermark", one._replace(watermarks=frozenset({(ROUND_STAMP, frozenset())}))))
        if not one.has_successor:
            promised = 0 if mutation == NOT_PROMISED else one.stamp_at_c
            changes.append(("B takes over", one._replace(has_successor=True, stamp_at_b=promised + 1)))
        elif not one.replies:
            changes.append(("B writes", one._replace(replies=frozenset({(one.stamp_at_b + 1, frozenset("w"))}))))
        for name, after in changes:
            yield f"{name} in {number}", state[:number] + (after,) + state[number + 1:]


class Replica(NamedTuple):
    updates: Updates = frozenset()
    slot: int = 0
    floor: int = 0

    def noting(self, update: str, stamp: int) -> "Replica":
        return self._replace(updates=self.updates | {update}, slot=max(self.slot, stamp))


class Reads(NamedTuple):
    clock: int = 1
    committed: int = 1
    leader: Replica = Replica(floor=1)
    follower: Replica = Replica()
    has_adopted: bool = False
    in_flight: Optional[Tuple[str, int]] = None
    watermarks: Stamped = frozenset()


def read_moves(state: Reads, mutation: str) -> Iterator[Tuple[str, Reads]]:
    def read(replica: Replica) -> None:
        stamp = min(state.committed, max(replica.slot, replica.floor))
        require_covered(state.watermarks, frozenset({(stamp, replica.updates)}))

    leader, follower = state.leader, state.follower
    read(leader)
    if follower.updates == leader.updates:
        if not state.has_adopted and mutation != NO_FOLLOWER_FLOOR:
            follower = follower._replace(floor=max(follower.floor, state.committed))
        read(follower)
        yield "the follower reads", state._replace(follower=follower, has_adopted=True)
        follower = state.follower
    yield "the follower restarts", state._replace(follower=Replica(follower.updates), has_adopted=False)
    if not leader.updates <= follower.updates:
        synced = follower._replace(updates=follower.updates | leader.updates)
        yield "the follower syncs", state._replace(follower=synced,
                                                   has_adopted=state.has_adopted and mutation == OUTLASTS_SYNC)
    if state.in_flight:
        update, stamp = state.in_flight
        delivered = follower if update in follower.updates else follower.noting(update, stamp)
        yield "deliver", state._replace(in_flight=None, follower=delivered)
    if state.clock == CLOCK_MAX:
        return
    now = state.clock + 1
    later = state._replace(clock=now, committed=now)
    yield "watermark", state._replace(clock=now, watermarks=state.watermarks | {(now, leader.updates)})
    elected = later._replace(leader=Replica(leader.updates, 0, 0 if mutation == NO_ELECTION_FLOOR else now),
                             in_flight=None, has_adopted=state.has_adopted and mutation == OUTLASTS_ELECTION)
    yield "election", elected
    for update in sorted({"u", "v"} - leader.updates):
        if update not in follower.updates:
            yield f"an election misses {update}", elected._replace(follower=follower.noting(update, state.clock))
        yield f"admit {update}", later._replace(leader=leader.noting(update, now), in_flight=(update, now))
        floor = leader.floor if mutation == NO_SYNC_FLOOR else now
        yield f"sync {update}", later._replace(leader=leader._replace(updates=leader.updates | {update}, floor=floor))


def check(scenario: str, mutation: str) -> None:
    if scenario == "rounds":
        start: Partitions = (Partition(), Partition())
        Graph(start, lambda state: round_moves(state, mutation))
    else:
        Graph(Reads(), lambda state: read_moves(state, mutation))


if __name__ == "__main__":
    sys.exit(report(check, ["rounds", "reads"], MUTATIONS))
