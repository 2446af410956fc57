#!/usr/bin/env python3
"""Checks the pace of cleanup, removals between full regions, eviction, and the expiry index (rules 104 to 106, 112)."""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

MUTATIONS = {
    "a step has a fixed size": "pace",
    "a waiting partition saves its allowance": "pace",
    "a full region waits for updates": "full",
    "an answer ignores extensions": "full",
    "a region answers before its time is logged": "full",
    "only timers evict": "cache",
    "eviction goes on during a sweep": "cache",
    "each partition keeps to its share": "pool",
    "a key may outgrow its pool": "pool",
    "the walk spares every key that has rows": "index",
    "the walk erases an early entry without a new one": "index",
}
WRITES_MAX, SHARE, LARGE = 4, 10, 4


class Pace(NamedTuple):
    backlog: int = 0
    earned: int = 0


def pace_moves(state: Pace, mutation: str) -> Iterator[Tuple[str, Pace]]:
    for writes in range(WRITES_MAX + 1):
        due, earned = state.backlog + writes, state.earned + (3 * writes + 1) // 2
        removed = min(due, 1 if mutation == "a step has a fixed size" else 1 + earned)
        require(removed > writes or removed == due, "the backlog does not shrink")
        require(removed <= 1 + 2 * writes, "a burst of removals")
        yield f"write {writes}", Pace(due - removed)
        if due <= 5 * WRITES_MAX:
            saves = mutation == "a waiting partition saves its allowance"
            yield f"write {writes} during a cut", Pace(due, earned if saves else 0)


class Full(NamedTuple):
    """The key has expired in a full region, which takes no update of the other region."""
    clock_has_passed: bool = False
    time_is_logged: bool = False
    extended: bool = False
    allowed: bool = False
    removed: bool = False


def full_moves(state: Full, mutation: str) -> Iterator[Tuple[str, Full]]:
    require(not (state.extended and state.removed), "an extension is lost")
    yield "tick", state._replace(clock_has_passed=True)
    yield "fail over to a slow clock", state._replace(clock_has_passed=state.time_is_logged)
    if state.clock_has_passed:
        yield "log the time", state._replace(time_is_logged=True)
    else:
        yield "extend", state._replace(extended=True)
    if state.clock_has_passed if mutation == "a region answers before its time is logged" else state.time_is_logged:
        yield "answer", state._replace(allowed=not state.extended or mutation == "an answer ignores extensions")
    if state.allowed and mutation != "a full region waits for updates":
        yield "remove", state._replace(removed=True)


class Cache(NamedTuple):
    live: int = SHARE
    unswept: int = 0


def evictions(state: Cache, mutation: str) -> Iterator[Cache]:
    """Yields each way to get back to the share."""
    if state.live + state.unswept <= SHARE:
        yield state
    elif state.unswept and mutation != "eviction goes on during a sweep":
        yield from evictions(Cache(state.live, state.unswept - 1), mutation)
    else:
        yield from evictions(Cache(state.live - 1, state.unswept), mutation)
        if not state.unswept:
            yield from evictions(Cache(state.live - LARGE, LARGE), mutation)


def cache_moves(state: Cache, mutation: str) -> Iterator[Tuple[str, Cache]]:
    require(state.live + state.unswept <= SHARE + 1, "the cache is too large")
    require(state.live > SHARE - LARGE, "the cache has evicted more than one key too many")
    for after in evictions(state, mutation):
        yield "step", after
        before = state if mutation == "only timers evict" else after
        yield "write", before._replace(live=before.live + 1)


class Pool(NamedTuple):
    """A client keeps adding to one key. Older keys lie in the pool's second partition."""
    key: int = 0
    acknowledged: int = 0
    others: int = SHARE


def pool_moves(state: Pool, mutation: str) -> Iterator[Tuple[str, Pool]]:
    require(state.key == state.acknowledged, "a key is evicted while it is written")
    if mutation == "each partition keeps to its share" and state.key > SHARE:
        yield "evict", state._replace(key=0)
    elif state.key + state.others > 2 * SHARE:
        yield "evict", state._replace(others=state.others - 1) if state.others else state._replace(key=0)
    else:
        yield "write another key", state._replace(others=state.others + 1)
        if state.key < 2 * SHARE or mutation == "a key may outgrow its pool":
            yield "add", state._replace(key=state.key + 1, acknowledged=state.acknowledged + 1)


class Index(NamedTuple):
    """One key and its entries in the expiry index. The expiry time 0 stands for an absent key."""
    expires: int = 0
    entries: FrozenSet[int] = frozenset()


def index_moves(state: Index, mutation: str) -> Iterator[Tuple[str, Index]]:
    require(not state.expires or any(at <= state.expires for at in state.entries), "a key would never be removed")
    yield "delete", state._replace(expires=0)
    for at in (1, 2, 3):
        yield f"set {at}", Index(at, state.entries | {at} if not state.expires or at < state.expires else state.entries)
    for at in state.entries:
        if not state.expires or mutation != "the walk spares every key that has rows":
            moves = state.expires and mutation != "the walk erases an early entry without a new one"
            yield f"walk {at}", state._replace(entries=state.entries - {at} | ({state.expires} if moves else set()))


def check(scenario: str, mutation: str) -> None:
    if scenario == "pace":
        Graph(Pace(), lambda state: pace_moves(state, mutation))
    elif scenario == "cache":
        Graph(Cache(), lambda state: cache_moves(state, mutation))
    elif scenario == "pool":
        Graph(Pool(), lambda state: pool_moves(state, mutation))
    elif scenario == "index":
        Graph(Index(), lambda state: index_moves(state, mutation)).require_progress(
            lambda state: state.entries <= {state.expires}, ("walk",))
    else:
        Graph(Full(), lambda state: full_moves(state, mutation)).require_progress(
            lambda state: state.removed or state.extended, ("tick", "log", "answer", "remove"))


if __name__ == "__main__":
    sys.exit(report(check, ["pace", "full", "cache", "pool", "index"], MUTATIONS))
