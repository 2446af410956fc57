#!/usr/bin/env python3
"""Executable specification of delegated syncs (rule 51 of docs/internals/replication.md).

Another region has a growing sequence of updates that only a sync can bring, so a number describes what a replica has.
Three replicas pull and merge in separate steps. Requests wait while the coordinator merges, or has updates that no
other replica has. That must never happen while the followers can fetch, and the sync must always be able to arrive.
While a replica is down, requests may wait only after the time for postponing the sync has passed.
"""

import sys
from typing import Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

REPLICAS, W, UPDATES, ATTEMPTS = range(3), 2, 3, 2


class State(NamedTuple):
    source: int = 1
    leader: int = 0
    has: Tuple[int, ...] = (0, 0, 0)
    merging: Tuple[int, ...] = (0, 0, 0)  # what the replica has after its present sync, or 0
    goal: int = 0
    failures: int = 0
    down: bool = False  # The last replica does not run.
    is_overdue: bool = False


def put(values: Tuple[int, ...], at: int, value: int) -> Tuple[int, ...]:
    return values[:at] + (value,) + values[at + 1:]


def delegate(s: State, scenario: str, mutation: str) -> Iterator[Tuple[str, State]]:
    followers = [node for node in REPLICAS if node != s.leader]
    idle = [node for node in followers if not s.merging[node]]
    goal = s.goal if mutation == "the goal does not grow" else max(s.goal, *s.has)
    for node in idle:
        ahead = [s.has[other] for other in idle if s.has[other] > s.has[node]]
        if s.has[node] < goal and (ahead or scenario != "followers cut off"):
            yield f"pull at {node}", s._replace(merging=put(s.merging, node, max(ahead, default=s.source)))
    holders = [node for node in idle if s.has[node] >= goal]
    if len(holders) >= (1 if mutation == "one holder is enough" else W):
        for node in holders:
            yield f"hand over to {node}", s._replace(leader=node, goal=0, failures=0)
    if scenario == "followers cut off" and mutation != "no timeout":
        yield "time out", s._replace(goal=0, failures=s.failures + 1)
    if mutation == "the ring moves on" and max(s.has) > s.has[s.leader]:
        yield "elect in the next stage", s._replace(merging=put(s.merging, s.leader, max(s.has)), goal=0)
    if mutation == "the coordinator takes offers" and max(s.has) > s.has[s.leader]:
        yield "pull an offer", s._replace(merging=put(s.merging, s.leader, max(s.has)))


def moves(s: State, scenario: str, mutation: str) -> Iterator[Tuple[str, State]]:
    shown = s.has[s.leader]
    waits = s.merging[s.leader] > 0 or sum(has >= shown for has in s.has) < W
    require(not waits or s.is_overdue or scenario not in ("healthy", "replica down"), "requests wait for a sync")
    if s.source < UPDATES:
        yield "write", s._replace(source=s.source + 1)
    if s.down:
        yield "restart", s._replace(down=False)
    for node in REPLICAS[:-1] if s.down else REPLICAS:
        if s.merging[node]:
            yield f"merge at {node}", s._replace(has=put(s.has, node, s.merging[node]), merging=put(s.merging, node, 0))
        elif s.has[node] < shown and not s.merging[s.leader]:
            yield f"pull from the coordinator at {node}", s._replace(merging=put(s.merging, node, shown))
        elif scenario == "failovers" and node != s.leader:
            for promised in {s.has[other] for other in REPLICAS if other != node}:
                fetched = put(s.merging, node, promised if promised > s.has[node] else 0)
                yield f"elect {node}", s._replace(leader=node, merging=fetched, goal=0, failures=0)
    if s.goal:
        yield from delegate(s, scenario, mutation)
    elif shown < s.source and not s.merging[s.leader]:
        itself = s._replace(merging=put(s.merging, s.leader, s.source), failures=0)
        if not s.down:
            yield "offer", s._replace(goal=s.source) if s.failures < ATTEMPTS else itself
        elif s.is_overdue or mutation == "no postponement":
            yield "offer", itself
        elif mutation != "postponed for ever":
            yield "time passes", s._replace(is_overdue=True)


def check(scenario: str, mutation: str) -> None:
    graph = Graph(State(down=scenario == "replica down"), lambda s: moves(s, scenario, mutation))
    graph.require_progress(lambda s: min(s.has[:-1] if s.down else s.has) == s.source,
                           ("pull", "merge", "hand", "time", "offer"))


if __name__ == "__main__":
    sys.exit(report(check, ["healthy", "failovers", "followers cut off", "replica down"], {
        "no postponement": "replica down",
        "postponed for ever": "replica down",
        "the ring moves on": "healthy",
        "one holder is enough": "healthy",
        "the goal does not grow": "healthy",
        "the coordinator takes offers": "healthy",
        "no timeout": "followers cut off",
    }))
